//! A gallery: one descriptor for each picture of an environment's products. A recogniser compares the packs on a photo
//! with it. Start with [`Gallery`].
//!
//! The file begins with [`MAGIC`] and the number of entries. Each entry has one byte for its kind, then its SKU, its
//! picture's digest and its descriptor, each after its length in bytes. All numbers are `u32`, little-endian.
//!
//! A file may also be a [`Layer`] of changes on another. It then has three things in place of [`MAGIC`]: [`LAYER_MAGIC`],
//! the other file's digest after its length, and the positions of the removed entries after their number.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The first bytes of a gallery's file. They name the format.
const MAGIC: &[u8; 8] = b"RBGALL01";
const LAYER_MAGIC: &[u8; 8] = b"RBGALL02";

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
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The product that the picture shows; empty: one that is not in the catalogue.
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
    /// The files of the layers below it, the lowest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bases: Vec<PathBuf>,
}

/// The content of one file: a whole gallery, or the changes to another.
pub struct Layer {
    /// The digest of the file below; empty: there is none.
    base: String,
    /// Positions in the gallery below.
    removed: BTreeSet<usize>,
    added: Vec<Entry>,
}

impl Gallery {
    /// Writes the whole gallery to one file. Equal galleries give equal files.
    pub fn write(&self, path: &Path) -> io::Result<GalleryFile> {
        write(path, "", &[], &self.entries.iter().collect::<Vec<_>>())
    }

    /// Writes the gallery as a layer on `previous` or on one of its bases, or else whole. New entries come last.
    ///
    /// A layer has less than half as many changes as the one below it, or takes that one in. So there are at most 16
    /// layers, and over time each change is written only a few times.
    pub fn write_on(&self, previous: &GalleryFile, path: &Path) -> io::Result<GalleryFile> {
        let layers: Vec<Layer> = previous
            .paths()
            .map(|path| Layer::read(path))
            .collect::<io::Result<_>>()?;
        let mut base = &previous.digest;
        for (top, layer) in layers.iter().enumerate().rev() {
            let mut below = Vec::new();
            for layer in &layers[..=top] {
                below = changed(below, &layer.removed, &layer.added);
            }
            let (removed, added) = changes(below, &self.entries);
            if 2 * (removed.len() + added.len()) < layer.removed.len() + layer.added.len() {
                return Ok(GalleryFile {
                    bases: previous.paths().take(top + 1).cloned().collect(),
                    ..write(path, base, &removed, &added)?
                });
            }
            base = &layer.base;
        }
        self.write(path)
    }
}

impl GalleryFile {
    /// Reads the gallery from all its layers.
    pub fn read(&self) -> io::Result<Gallery> {
        let mut entries = Vec::new();
        for (at, path) in self.paths().enumerate() {
            let layer = Layer::read(path)?;
            if layer.base.is_empty() != (at == 0) {
                return Err(invalid("its layers do not fit together"));
            }
            entries = changed(entries, &layer.removed, layer.added);
            checked(entries.len(), MAX_ENTRIES)?;
        }
        Ok(Gallery { entries })
    }

    fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.bases.iter().chain([&self.path])
    }
}

impl Layer {
    /// The digest of the file below this one; empty if there is none. Reads only the file's beginning.
    pub fn base_of(path: &Path) -> io::Result<String> {
        base(&mut File::open(path)?)
    }

    fn read(path: &Path) -> io::Result<Layer> {
        let from = &mut BufReader::new(File::open(path)?);
        let (base, mut removed) = (base(from)?, BTreeSet::new());
        if !base.is_empty() {
            for _ in 0..length(from, MAX_ENTRIES)? {
                removed.insert(length(from, MAX_ENTRIES)?);
            }
        }
        let added = (0..length(from, MAX_ENTRIES)?).map(|_| entry(from));
        let added = added.collect::<io::Result<_>>()?;
        if from.read(&mut [0])? > 0 {
            return Err(invalid("it has bytes after its last entry"));
        }
        Ok(Layer { base, removed, added })
    }
}

fn changed<T>(below: Vec<T>, removed: &BTreeSet<usize>, added: impl IntoIterator<Item = T>) -> Vec<T> {
    let kept = below
        .into_iter()
        .enumerate()
        .filter(|(at, _)| !removed.contains(at));
    kept.map(|(_, entry)| entry).chain(added).collect()
}

/// The positions of the entries that only `old` has, and the entries that only `new` has.
fn changes<'a>(old: Vec<&Entry>, new: &'a [Entry]) -> (Vec<usize>, Vec<&'a Entry>) {
    let mut left: BTreeMap<&Entry, Vec<usize>> = BTreeMap::new();
    for (at, entry) in old.into_iter().enumerate() {
        left.entry(entry).or_default().push(at);
    }
    let added = new
        .iter()
        .filter(|entry| left.get_mut(*entry).and_then(Vec::pop).is_none());
    let added = added.collect();
    (left.into_values().flatten().collect(), added)
}

fn write(path: &Path, base: &str, removed: &[usize], added: &[&Entry]) -> io::Result<GalleryFile> {
    let (mut file, mut hash) = (BufWriter::new(File::create(path)?), Sha256::new());
    let mut put = |bytes: &[u8]| {
        hash.update(bytes);
        file.write_all(bytes)
    };
    let length = |length: usize, max: usize| checked(length, max).map(|_| (length as u32).to_le_bytes());
    if base.is_empty() {
        put(MAGIC)?;
    } else {
        put(LAYER_MAGIC)?;
        put(&length(base.len(), MAX_DESCRIPTOR_BYTES)?)?;
        put(base.as_bytes())?;
        for number in [removed.len()].iter().chain(removed) {
            put(&length(*number, MAX_ENTRIES)?)?;
        }
    }
    put(&length(added.len(), MAX_ENTRIES)?)?;
    for entry in added {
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
        bases: Vec::new(),
    })
}

fn base(from: &mut impl Read) -> io::Result<String> {
    match &array::<8>(from)? {
        MAGIC => Ok(String::new()),
        LAYER_MAGIC => text(from),
        _ => Err(invalid("it is not a gallery")),
    }
}

fn entry(from: &mut impl Read) -> io::Result<Entry> {
    let kind = match array(from)? {
        [0] => PictureKind::PackShot,
        [1] => PictureKind::Crop,
        [2] => PictureKind::Name,
        _ => return Err(invalid("it has a picture of an unknown kind")),
    };
    Ok(Entry {
        sku: text(from)?,
        picture: text(from)?,
        kind,
        descriptor: field(from)?,
    })
}

fn text(from: &mut impl Read) -> io::Result<String> {
    String::from_utf8(field(from)?).map_err(|_| invalid("it has a name that is not UTF-8"))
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
        assert_eq!(file.read().unwrap(), gallery());
        assert_eq!(
            file.digest,
            hex::encode(Sha256::digest(std::fs::read(&path).unwrap()))
        );
    }

    #[test]
    fn a_whole_gallery_has_the_bytes_that_earlier_versions_write() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let bytes = b"RBGALL01\x01\0\0\0\x01\x01\0\0\0s\x01\0\0\0p\x01\0\0\0d";
        let file = Gallery::default().write(&path).unwrap();
        std::fs::write(&path, bytes).unwrap();
        file.read().unwrap().write(&path).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), bytes);
    }

    #[test]
    fn changes_cost_bytes_in_proportion_and_their_layers_give_the_whole_gallery() {
        let dir = tempfile::tempdir().unwrap();
        let entry = |sku: usize| Entry {
            sku: sku.to_string(),
            ..gallery().entries.remove(0)
        };
        let mut all = Gallery {
            entries: (0..500).map(entry).collect(),
        };
        let mut file = all.write(&dir.path().join("whole")).unwrap();
        let bytes = |file: &GalleryFile| file.path.metadata().unwrap().len();
        let (whole, mut written) = (bytes(&file), 0);
        for step in 0..60 {
            match step % 6 {
                0 => drop(all.entries.remove(step)),
                3 => drop(all.entries.pop()),
                _ => all.entries.push(entry(1000 + step / 2)),
            }
            file = all.write_on(&file, &dir.path().join(step.to_string())).unwrap();
            assert!(
                file.read().unwrap() == all && file.bases.len() <= 6,
                "step {step}"
            );
            let below = Sha256::digest(std::fs::read(file.bases.last().unwrap()).unwrap());
            assert_eq!(Layer::base_of(&file.path).unwrap(), hex::encode(below));
            written += bytes(&file);
        }
        assert!(written < whole / 2, "{written} of {whole} bytes");
        let other = gallery().write_on(&file, &dir.path().join("other")).unwrap();
        assert!(other.bases.is_empty(), "a large change is written whole");
        file.bases.clear();
        assert!(file.read().is_err());
    }

    #[test]
    fn a_cut_or_longer_or_foreign_file_is_refused() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let file = gallery().write(&path).unwrap();
        let whole = std::fs::read(&path).unwrap();
        let cut = (0..whole.len()).map(|length| whole[..length].to_vec());
        let others = [
            [&whole[..], b"x"].concat(),
            [&MAGIC[..], &[0xff; 4]].concat(),
            vec![0; 12],
        ];
        for bytes in cut.chain(others) {
            std::fs::write(&path, &bytes).unwrap();
            assert!(file.read().is_err(), "{} bytes", bytes.len());
        }
    }
}
