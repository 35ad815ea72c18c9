//! The gallery of a measurement, made from a folder of pictures.

use std::path::{Path, PathBuf};
use std::time::Instant;

use sha2::{Digest as _, Sha256};

use rebound_agent_protocol::gallery::{Entry, Gallery, GalleryFile, MAX_ENTRIES, PictureKind};

use super::photos::in_folder;
use crate::galleries::build::describe;
use crate::runner::Runner;

/// Describes the pictures in `folder`, and writes their gallery to `to`. Names those that cannot be used on stderr.
pub async fn gallery(
    runner: &Runner,
    recogniser: &str,
    folder: &Path,
    to: &Path,
) -> Result<GalleryFile, String> {
    let (pictures, begun, mut gallery) = (by_sku(folder)?, Instant::now(), Gallery::default());
    if !(1..=MAX_ENTRIES).contains(&pictures.len()) {
        return Err(format!(
            "{} must have 1 to {MAX_ENTRIES} pictures (JPEG, PNG or WebP)",
            folder.display()
        ));
    }
    let version = runner.installed(recogniser).map_err(|failure| failure.message)?;
    for (sku, path) in pictures {
        let kind = PictureKind::PackShot;
        match describe(runner, &version, &path, kind).await {
            Ok(descriptor) => {
                let content = std::fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
                gallery.entries.push(Entry {
                    sku,
                    picture: hex::encode(Sha256::digest(content)),
                    kind,
                    descriptor,
                });
            }
            Err(failure) => eprintln!("{} is left out: {}", path.display(), failure.message),
        }
    }
    eprintln!(
        "Described {} pictures in {:.1?}.",
        gallery.entries.len(),
        begun.elapsed()
    );
    gallery
        .write(to)
        .map_err(|error| format!("the gallery cannot be written: {error}"))
}

/// The pictures in a folder, each with its SKU: `SKU.jpg`, `SKU_2.jpg`, or any picture in the subfolder `SKU`.
fn by_sku(folder: &Path) -> Result<Vec<(String, PathBuf)>, String> {
    let text = |name: Option<&std::ffi::OsStr>| name.unwrap_or_default().to_string_lossy().into_owned();
    let mut all = Vec::new();
    for path in in_folder(folder)? {
        let stem = text(path.file_stem());
        let numbered = stem
            .rsplit_once('_')
            .filter(|(_, number)| number.parse::<u8>().is_ok());
        all.push((numbered.map_or(&stem[..], |(sku, _)| sku).to_owned(), path));
    }
    let entries = std::fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    for inner in entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
    {
        all.extend(
            in_folder(&inner)?
                .into_iter()
                .map(|path| (text(inner.file_name()), path)),
        );
    }
    all.sort();
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_picture_or_of_its_folder_is_the_sku() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("17")).unwrap();
        for name in ["4711.jpg", "4711_2.png", "a_b.webp", "17/front.jpg", "notes.txt"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        let skus: Vec<String> = by_sku(dir.path())
            .unwrap()
            .into_iter()
            .map(|(sku, _)| sku)
            .collect();
        assert_eq!(skus, ["17", "4711", "4711", "a_b"]);
    }
}
