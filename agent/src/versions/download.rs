//! Downloads the files of a pushed version, from S3 or else from a server. Start with [`Download`].
//!
//! The parts of a layer are downloaded, verified and decompressed side by side, while one thread unpacks them in order.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{Buf as _, Bytes};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use rebound_agent_protocol::layer::{self, PART_BYTES};
use rebound_agent_protocol::manifest::Layer;
use rebound_progress::Progress;
use ring::digest::{SHA256, digest};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tonic::Status;
use tracing::warn;

use crate::crawl::unless_crawling;
use crate::data_dir::OwnFolder;
use crate::fetch::signed::SignedUrls;
use crate::remote::Remote;

/// How many parts of a layer are on their way at once. Each takes up to twice [`PART_BYTES`] of memory.
const PARTS_AT_ONCE: usize = 4;
/// Largest file of a version, in bytes. Compression makes random data a little longer.
const MAX_FILE_BYTES: usize = PART_BYTES + PART_BYTES / 64;
/// How often a file is asked of S3, and of a server, before the next source or the failure.
const TRIES: u32 = 3;

/// How much of a version is there, in bytes of its layers.
#[derive(Default)]
pub(super) struct Arrived {
    pub bytes: AtomicU64,
    /// 0 until its manifest has come.
    pub of: AtomicU64,
}

impl Arrived {
    pub fn percent(&self) -> u32 {
        let [bytes, of] = [&self.bytes, &self.of].map(|count| count.load(Ordering::Relaxed));
        (bytes.min(of) * 100).checked_div(of).unwrap_or(0) as u32
    }
}

/// The download of one version.
pub(super) struct Download<'a> {
    remote: &'a Remote,
    version: &'a str,
    s3: &'a SignedUrls,
    /// False once the store has turned out not to be in S3, or S3 has failed.
    tries_s3: AtomicBool,
    pub arrived: &'a Arrived,
}

impl<'a> Download<'a> {
    pub fn new(remote: &'a Remote, version: &'a str, s3: &'a SignedUrls, arrived: &'a Arrived) -> Self {
        let tries_s3 = AtomicBool::new(true);
        Download {
            remote,
            version,
            s3,
            tries_s3,
            arrived,
        }
    }

    /// Unpacks a layer into an empty folder.
    pub async fn layer(&self, layer: &Layer, into: Arc<OwnFolder>) -> Result<(), Status> {
        let (sender, parts) = mpsc::channel(1);
        let (bytes, target) = (layer.bytes, layer.target);
        let archive = Parts {
            parts,
            rest: Bytes::new(),
        };
        let unpacking = spawn_blocking(move || layer::unpack(archive, bytes, target, into.path()));
        let all = Vec::from_iter(layer.parts.iter().map(|digest| self.part(digest)));
        let mut parts = stream::iter(all).buffered(PARTS_AT_ONCE);
        while let Some(part) = parts.next().await {
            // If the thread has ended, it says why.
            if sender.send(part?).await.is_err() {
                break;
            }
        }
        drop(sender);
        let unpacked = unpacking.await.map_err(io::Error::other)?;
        unpacked.map_err(|why| Status::failed_precondition(format!("a layer cannot be unpacked: {why}")))
    }

    async fn part(&self, digest: &str) -> Result<Bytes, Status> {
        let frame = self.file(digest).await?;
        let part = spawn_blocking(move || zstd::bulk::decompress(&frame, PART_BYTES)).await;
        let unreadable =
            |why| Status::failed_precondition(format!("part {digest} cannot be decompressed: {why}"));
        let part = part.map_err(io::Error::other).flatten().map_err(unreadable)?;
        self.arrived.bytes.fetch_add(part.len() as u64, Ordering::Relaxed);
        Ok(part.into())
    }

    /// A file's verified content.
    pub async fn file(&self, digest: &str) -> Result<Bytes, Status> {
        for tried in 1..=TRIES {
            if !self.tries_s3.load(Ordering::Relaxed) {
                break;
            }
            let progress = Progress::default();
            let Some(loaded) =
                unless_crawling(tried - 1, &progress, self.file_in_s3(digest, &progress)).await
            else {
                continue;
            };
            match loaded {
                Ok(Some(content)) => return Ok(content),
                Err(_) if tried < TRIES => continue,
                Err(why) => warn!(
                    why = why.message(),
                    "S3 does not give a version's file, so a server must"
                ),
                Ok(None) => {}
            }
            self.tries_s3.store(false, Ordering::Relaxed);
        }
        let mut tried = 1;
        loop {
            let content = self
                .remote
                .version_file(self.version, digest, MAX_FILE_BYTES)
                .await?;
            match verified(content, digest).await {
                Err(_) if tried < TRIES => tried += 1,
                checked => return checked,
            }
        }
    }

    /// `None` if the file store is not in S3.
    async fn file_in_s3(&self, digest: &str, progress: &Progress) -> Result<Option<Bytes>, Status> {
        let signed = self.remote.version_file_url(self.version, digest).await?;
        if signed.url.is_empty() {
            return Ok(None);
        }
        let mut pieces = std::pin::pin!(self.s3.get(&signed.url, signed.headers).await?);
        let mut content = Vec::new();
        while let Some(piece) = pieces.try_next().await? {
            progress.moved(piece.len());
            content.extend_from_slice(&piece);
            if content.len() > MAX_FILE_BYTES {
                return Err(Status::out_of_range("the file is too long"));
            }
        }
        verified(content, digest).await.map(Some)
    }
}

async fn verified(content: Vec<u8>, expected: &str) -> Result<Bytes, Status> {
    let hashed = spawn_blocking(move || (hex::encode(digest(&SHA256, &content)), content));
    match hashed.await.map_err(io::Error::other)? {
        (found, content) if found == expected => Ok(content.into()),
        _ => Err(Status::data_loss(format!("file {expected} arrived damaged"))),
    }
}

/// A layer's archive, as its parts arrive.
struct Parts {
    parts: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for Parts {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(part) = self.parts.blocking_recv() else {
                return Ok(0);
            };
            self.rest = part;
        }
        let count = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
