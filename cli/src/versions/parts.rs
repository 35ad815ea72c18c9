//! Cuts a layer's archive into compressed parts in a folder, and reads it back. Start with [`write`].

use std::collections::VecDeque;
use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;
use std::thread::JoinHandle;

use rebound_agent_protocol::layer::PART_BYTES;
use rebound_agent_protocol::manifest::{Layer, Target};
use rebound_client::file_digest;
use serde::{Deserialize, Serialize};

use super::VersionError;

/// How many parts are compressed at once. Each takes up to twice [`PART_BYTES`] of memory.
const PARTS_AT_ONCE: usize = 6;

/// A layer whose parts are in a folder, each under its digest.
#[derive(Serialize, Deserialize)]
pub struct Stored {
    pub layer: Layer,
    /// The size of its parts together.
    pub bytes: u64,
}

/// Stores the archive that `produce` writes.
pub fn write(
    folder: &Path,
    target: Target,
    produce: impl FnOnce(&mut dyn Write) -> Result<(), VersionError>,
) -> Result<Stored, VersionError> {
    let layer = Layer {
        target,
        bytes: 0,
        parts: Vec::new(),
    };
    let mut cutter = Cutter {
        folder,
        part: Vec::new(),
        in_work: VecDeque::new(),
        stored: Stored { layer, bytes: 0 },
    };
    produce(&mut cutter)?;
    cutter.cut(0)?;
    Ok(cutter.stored)
}

/// The archive of a layer.
pub fn read<'a>(folder: &'a Path, layer: &'a Layer) -> impl Read + 'a {
    Joined {
        folder,
        parts: layer.parts.iter(),
        part: io::Cursor::default(),
    }
}

struct Cutter<'a> {
    folder: &'a Path,
    part: Vec<u8>,
    /// Each gives the digest and the size of its part.
    in_work: VecDeque<JoinHandle<io::Result<(String, u64)>>>,
    stored: Stored,
}

impl Cutter<'_> {
    /// Ends the present part. Then waits until at most `in_work_max` parts are still being compressed.
    fn cut(&mut self, in_work_max: usize) -> io::Result<()> {
        let (part, folder) = (std::mem::take(&mut self.part), self.folder.to_owned());
        if !part.is_empty() {
            self.stored.layer.bytes += part.len() as u64;
            self.in_work.push_back(std::thread::spawn(move || {
                let frame = zstd::bulk::compress(&part, 0)?;
                let digest = file_digest(&frame);
                fs::write(folder.join(&digest), &frame).map(|()| (digest, frame.len() as u64))
            }));
        }
        let excess = self.in_work.len().saturating_sub(in_work_max);
        for thread in self.in_work.drain(..excess) {
            let (digest, bytes) = thread
                .join()
                .map_err(|_| io::Error::other("compression has failed"))??;
            self.stored.layer.parts.push(digest);
            self.stored.bytes += bytes;
        }
        Ok(())
    }
}

impl Write for Cutter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(PART_BYTES - self.part.len());
        self.part.extend_from_slice(&bytes[..count]);
        if self.part.len() == PART_BYTES {
            self.cut(PARTS_AT_ONCE)?;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Joined<'a> {
    folder: &'a Path,
    parts: std::slice::Iter<'a, String>,
    part: io::Cursor<Vec<u8>>,
}

impl Read for Joined<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.position() == self.part.get_ref().len() as u64
            && let Some(digest) = self.parts.next()
        {
            let frame = fs::read(self.folder.join(digest))?;
            self.part = io::Cursor::new(zstd::bulk::decompress(&frame, PART_BYTES)?);
        }
        self.part.read(buffer)
    }
}
