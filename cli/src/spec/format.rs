//! Recognises photos by their extension or first bytes, and counts the files that are left out of a job.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use rebound_console::photo::{ending, is_photo};
use rebound_text::NoPhoto;

/// Extensions of photos that the built-in recognisers cannot read, each group with a command that converts such photos.
const OTHERS: [(&[&str], &str); 2] = [
    (&["heic", "heif", "hif"], "heif-convert photo.heic photo.jpg"),
    (
        &[
            "tif", "tiff", "avif", "gif", "bmp", "jp2", "jxl", "dng", "cr2", "cr3", "nef", "arw", "raf",
            "orf", "rw2",
        ],
        "convert photo.tif photo.jpg",
    ),
];

/// Whether a file is a photo of any format, by its extension or its first bytes.
pub fn is_any_photo(path: &Path) -> bool {
    converter(&ending(path)).is_some() || is_readable_photo(path)
}

/// Whether a file is a JPEG, PNG or WebP, by its extension or its first bytes.
pub fn is_readable_photo(path: &Path) -> bool {
    if is_photo(path) {
        return true;
    }
    let mut first = [0; 12];
    let read = File::open(path).and_then(|mut file| file.read_exact(&mut first));
    let begins = |bytes: &[u8]| read.is_ok() && first.starts_with(bytes);
    begins(b"\xff\xd8\xff") || begins(b"\x89PNG\r\n\x1a\n") || (begins(b"RIFF") && first.ends_with(b"WEBP"))
}

/// Why a file is no photo of the user's, as far as its name tells.
pub fn no_photo(path: &Path) -> Option<NoPhoto> {
    NoPhoto::of_file(&path.file_name()?.to_string_lossy())
}

/// The command that converts photos with this extension. `None` if the built-in recognisers read such photos, or if
/// this is not the extension of a photo.
fn converter(ending: &str) -> Option<&'static str> {
    let known = OTHERS.iter().find(|(endings, _)| endings.contains(&ending));
    known.map(|(_, command)| *command)
}

/// Counts two kinds of files by extension, for notes to the user: files that were found in a folder but left out of the
/// job, and photos in the job that the recogniser may be unable to read.
#[derive(Debug, Default)]
pub struct OddFiles {
    skipped: BTreeMap<String, u64>,
    /// Files that are skipped whatever their extension is, by the reason.
    unwanted: BTreeMap<&'static str, u64>,
    /// Folders that are not searched, by the reason.
    folders: BTreeMap<&'static str, u64>,
    unread: BTreeMap<String, u64>,
    /// True if the recogniser's manifest says which files it takes.
    is_stated: bool,
}

impl OddFiles {
    /// Starts to count. `is_stated` is true if the recogniser's manifest says which files it takes.
    pub fn new(is_stated: bool) -> OddFiles {
        OddFiles {
            is_stated,
            ..OddFiles::default()
        }
    }

    /// Counts a file that was found in a folder but is left out of the job. Such a file is hidden, is not a photo, or
    /// is a photo that the built-in recognisers cannot read.
    pub fn skip(&mut self, path: &Path) {
        match no_photo(path) {
            None | Some(NoPhoto::OtherType) => *self.skipped.entry(ending(path)).or_default() += 1,
            Some(why) => self.skip_as(why),
        }
    }

    /// Counts a file that is left out of the job for this reason.
    pub fn skip_as(&mut self, why: NoPhoto) {
        *self.unwanted.entry(why.as_str()).or_default() += 1;
    }

    /// Counts a folder that is not searched for this reason.
    pub fn skip_folder(&mut self, why: &'static str) {
        *self.folders.entry(why).or_default() += 1;
    }

    /// Call this for each photo that the user chose by path, list or pattern. If its extension is in [`OTHERS`], no
    /// built-in recogniser reads it, and it is counted for a note to the user. The photo stays in the job, because the
    /// user's own recogniser may read it.
    pub fn take(&mut self, path: &Path) {
        let ending = ending(path);
        if !self.is_stated && converter(&ending).is_some() {
            *self.unread.entry(ending).or_default() += 1;
        }
    }

    /// Notes for people about the counted files.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (ending, count) in &self.unread {
            notes.push(format!(
                "{count} of the photos: the recognisers that ship do not read .{ending}{}",
                how(ending)
            ));
        }
        let mut skipped = Vec::new();
        for (ending, count) in &self.skipped {
            skipped.push(match (ending.as_str(), converter(ending)) {
                ("", _) => format!("{count} without an extension"),
                _ if self.is_stated => format!("{count} .{ending}, not in the recogniser's `inputs`"),
                (_, None) => format!("{count} .{ending}, no photo"),
                (_, Some(_)) => format!("{count} .{ending}, which is not read{}", how(ending)),
            });
        }
        let counted = |(why, count): (&&str, &u64)| format!("{count} {why}");
        skipped.extend(self.unwanted.iter().map(counted));
        if !skipped.is_empty() {
            let count = self.skipped.values().chain(self.unwanted.values()).sum::<u64>();
            let files = if count == 1 { "file" } else { "files" };
            notes.push(format!("{count} {files} skipped: {}", skipped.join("; ")));
        }
        if !self.folders.is_empty() {
            let count = self.folders.values().sum::<u64>();
            let folders = if count == 1 { "folder" } else { "folders" };
            let reasons: Vec<String> = self.folders.iter().map(counted).collect();
            notes.push(format!("{count} {folders} skipped: {}", reasons.join("; ")));
        }
        notes
    }
}

fn how(ending: &str) -> String {
    converter(ending).map_or_else(String::new, |command| {
        format!(" (convert them, as with `{command}`)")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn photos_are_known_by_extension_or_content() {
        let dir = tempfile::tempdir().unwrap();
        let is = |name: &str, bytes: &[u8]| {
            let path = dir.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            (is_photo(&path), is_any_photo(&path))
        };
        assert_eq!(is("a.JFIF", b""), (true, true));
        assert_eq!(is("a.HEIC", b""), (false, true));
        assert_eq!(is("download", b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01"), (false, true));
        assert_eq!(is("a.txt", b"a.jpg\nb.jpg\nc.jpg\n"), (false, false));
    }

    #[test]
    fn what_is_left_out_is_counted_with_its_cause() {
        let mut odd = OddFiles::default();
        assert_eq!(odd.notes(), [""; 0]);
        for name in ["a.HEIC", "b.heic", "notes.txt", ".DS_Store", "README"] {
            odd.skip(Path::new(name));
        }
        odd.take(Path::new("c.tif"));
        odd.take(Path::new("c.jpg"));
        assert_eq!(
            odd.notes(),
            [
                "1 of the photos: the recognisers that ship do not read .tif (convert them, as with `convert photo.tif \
                 photo.jpg`)",
                "5 files skipped: 1 without an extension; 2 .heic, which is not read (convert them, as with \
                 `heif-convert photo.heic photo.jpg`); 1 .txt, no photo; 1 hidden"
            ]
        );
    }
}
