//! The photos of a measurement.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// File extensions of the photos that recognisers can open.
const ENDINGS: [&str; 4] = ["jpg", "jpeg", "png", "webp"];
/// Built-in synthetic photos of shelves, used if the user gives no photos. Each has 1 600 × 1 200 pixels and about
/// sixty lines of text.
const SHELVES: [&[u8]; 4] = [
    include_bytes!("../../assets/shelves/shelf-0001.jpg"),
    include_bytes!("../../assets/shelves/shelf-0002.jpg"),
    include_bytes!("../../assets/shelves/shelf-0003.jpg"),
    include_bytes!("../../assets/shelves/shelf-0004.jpg"),
];

/// The photos for a benchmark. They are handed out in an order that spreads consecutive photos over the whole folder.
pub struct Photos {
    paths: Vec<PathBuf>,
    /// Distance in `paths` from one photo to the next. It is coprime to the number of photos, so that every photo is
    /// used.
    stride: usize,
    /// Temporary folder with the built-in shelf photos; it is removed when this is dropped.
    _shelves: Option<TempDir>,
}

impl Photos {
    /// The photos in a folder, or those that come with the program.
    ///
    /// # Errors
    ///
    /// If the folder cannot be read or has no photos.
    pub fn open(folder: Option<&Path>) -> Result<Self, String> {
        let Some(folder) = folder else {
            let shelves = unpacked().map_err(|error| format!("the photos cannot be unpacked: {error}"))?;
            return Ok(Self::new(in_folder(shelves.path())?, Some(shelves)));
        };
        match in_folder(folder)? {
            paths if paths.is_empty() => {
                Err(format!("{} has no photo (JPEG, PNG or WebP)", folder.display()))
            }
            paths => Ok(Self::new(paths, None)),
        }
    }

    fn new(paths: Vec<PathBuf>, shelves: Option<TempDir>) -> Self {
        // A stride of 0.618 times the list's length (the golden ratio) spreads successive photos most evenly over the
        // list.
        let golden = (paths.len() as f64 * 0.618) as usize;
        let stride = (golden.max(1)..).find(|stride| divisor(*stride, paths.len()) == 1);
        Self {
            stride: stride.unwrap_or(1),
            paths,
            _shelves: shelves,
        }
    }

    /// The photo at this position in the benchmark's order. Positions past the last photo wrap around to the first.
    pub fn get(&self, number: usize) -> &Path {
        &self.paths[number.wrapping_mul(self.stride) % self.paths.len()]
    }

    /// The number of different photos.
    #[allow(clippy::len_without_is_empty, reason = "there is always a photo")]
    pub fn len(&self) -> usize {
        self.paths.len()
    }
}

/// The greatest common divisor.
fn divisor(a: usize, b: usize) -> usize {
    if b == 0 { a } else { divisor(b, a % b) }
}

fn unpacked() -> std::io::Result<TempDir> {
    let folder = tempfile::tempdir()?;
    for (number, shelf) in SHELVES.iter().enumerate() {
        std::fs::write(folder.path().join(format!("shelf-{number}.jpg")), shelf)?;
    }
    Ok(folder)
}

pub(super) fn in_folder(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = std::fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let is_photo = |path: &PathBuf| {
        let ending = path.extension().map(|ending| ending.to_ascii_lowercase());
        ending.is_some_and(|ending| ENDINGS.iter().any(|known| ending == **known))
    };
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(is_photo)
        .collect();
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_photo_has_its_turn() {
        for count in 1..40 {
            let paths = (0..count).map(|photo| PathBuf::from(photo.to_string())).collect();
            let photos = Photos::new(paths, None);
            let turns: BTreeSet<&Path> = (0..count).map(|number| photos.get(number)).collect();
            assert_eq!(turns.len(), count);
            assert_eq!(photos.get(0), photos.get(count), "then from the start");
        }
    }

    #[test]
    fn photos_come_with_the_program_and_a_folder_must_have_some() {
        assert_eq!(Photos::open(None).unwrap().len(), SHELVES.len());
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("notes.txt"), "").unwrap();
        assert!(Photos::open(Some(folder.path())).is_err());
        std::fs::write(folder.path().join("A.JPG"), "").unwrap();
        assert_eq!(Photos::open(Some(folder.path())).unwrap().len(), 1);
    }
}
