//! A gallery: one descriptor for each picture of an environment's products. A recogniser compares the packs on a photo
//! with it. Start with [`Gallery`].
//!
//! The file begins with [`MAGIC`] and the number of entries. Each entry has one byte for its kind, then its SKU, its
//! picture's digest and its descriptor, each after its length in bytes. All numbers are `u32`, little-endian.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The first bytes of a gallery's file. They name the format.
const MAGIC: &[u8; 8] = b"RBGALL01";

/// Maximum number of entries in a gallery.
pub const MAX_ENTRIES: usize = 20_000;

/// Largest descriptor, in bytes. A full gallery of such descriptors still fits into one file of the file store.
pub const MAX_DESCRIPTOR_BYTES: usize = 12 * 1024;

/// What a picture shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PictureKind {
    /// The pack alone, usually on white.
    PackShot,
    /// A part of a shelf photo that a rep has confirmed.
    Crop,
    /// No picture, but the product's name as text in UTF-8.
    Name,
}

/// One picture of a product, as a recogniser has described it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The product that the picture shows.
    pub sku: String,
    /// The sha256 of the picture's file, in hex.
    pub picture: String,
    /// What the picture shows.
    pub kind: PictureKind,
    /// Only the version of the recogniser that made these bytes can read them.
    pub descriptor: Vec<u8>,
}

/// The descriptors of an environment's pictures. A product may have several entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gallery {
    /// At most [`MAX_ENTRIES`].
    pub entries: Vec<Entry>,
}

/// A gallery's file on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GalleryFile {
    /// The sha256 of the file, in hex.
    pub digest: String,
    /// Where the file is.
    pub path: PathBuf,
}

impl Gallery {
    /// Reads a gallery's file.
    pub fn read(path: &Path) -> io::Result<Gallery> {
        let mut from = BufReader::new(File::open(path)?);
        if array(&mut from)? != *MAGIC {
            return Err(invalid("it is not a gallery"));
        }
        let entries = (0..length(&mut from, MAX_ENTRIES)?).map(|_| entry(&mut from));
        let entries = entries.collect::<io::Result<_>>()?;
        if from.read(&mut [0])? > 0 {
            return Err(invalid("it has bytes after its last entry"));
        }
        Ok(Gallery { entries })
    }

    /// Writes the gallery to a file. Equal galleries give equal files.
    pub fn write(&self, path: &Path) -> io::Result<GalleryFile> {
        let (mut file, mut hash) = (BufWriter::new(File::create(path)?), Sha256::new());
        let mut put = |bytes: &[u8]| {
            hash.update(bytes);
            file.write_all(bytes)
        };
        let length = |length: usize, max: usize| checked(length, max).map(|_| (length as u32).to_le_bytes());
        put(MAGIC)?;
        put(&length(self.entries.len(), MAX_ENTRIES)?)?;
        for entry in &self.entries {
            put(&[entry.kind as u8])?;
            for field in [entry.sku.as_bytes(), entry.picture.as_bytes(), &entry.descriptor] {
                put(&length(field.len(), MAX_DESCRIPTOR_BYTES)?)?;
                put(field)?;
            }
        }
        file.flush()?;
        Ok(GalleryFile {
            digest: hex::encode(hash.finalize()),
            path: path.to_owned(),
        })
    }
}

fn entry(from: &mut impl Read) -> io::Result<Entry> {
    let kind = match array(from)? {
        [0] => PictureKind::PackShot,
        [1] => PictureKind::Crop,
        [2] => PictureKind::Name,
        _ => return Err(invalid("it has a picture of an unknown kind")),
    };
    let text = |bytes| String::from_utf8(bytes).map_err(|_| invalid("it has a name that is not UTF-8"));
    Ok(Entry {
        sku: text(field(from)?)?,
        picture: text(field(from)?)?,
        kind,
        descriptor: field(from)?,
    })
}

fn field(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length(from, MAX_DESCRIPTOR_BYTES)?];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn length(from: &mut impl Read, max: usize) -> io::Result<usize> {
    checked(u32::from_le_bytes(array(from)?) as usize, max)
}

fn checked(length: usize, max: usize) -> io::Result<usize> {
    if length > max {
        return Err(invalid(&format!(
            "it has a length of {length} where at most {max} is allowed"
        )));
    }
    Ok(length)
}

fn array<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gallery() -> Gallery {
        let entry = |sku: &str, kind| Entry {
            sku: sku.to_owned(),
            picture: "ab".repeat(32),
            kind,
            descriptor: vec![7; 40],
        };
        Gallery {
            entries: vec![
                entry("4711", PictureKind::PackShot),
                entry("é", PictureKind::Crop),
            ],
        }
    }

    #[test]
    fn a_gallery_survives_its_file_and_is_named_by_its_sha256() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let file = gallery().write(&path).unwrap();
        assert_eq!(Gallery::read(&path).unwrap(), gallery());
        assert_eq!(
            file.digest,
            hex::encode(Sha256::digest(std::fs::read(&path).unwrap()))
        );
    }

    #[test]
    fn a_cut_or_longer_or_foreign_file_is_refused() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        gallery().write(&path).unwrap();
        let whole = std::fs::read(&path).unwrap();
        let cut = (0..whole.len()).map(|length| whole[..length].to_vec());
        let others = [
            [&whole[..], b"x"].concat(),
            [&MAGIC[..], &[0xff; 4]].concat(),
            vec![0; 12],
        ];
        for bytes in cut.chain(others) {
            std::fs::write(&path, &bytes).unwrap();
            assert!(Gallery::read(&path).is_err(), "{} bytes", bytes.len());
        }
    }
}
