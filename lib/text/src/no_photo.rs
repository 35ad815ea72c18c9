//! Tells by their names which files lie beside a user's photos without being any. Start with [`NoPhoto`].
//!
//! The lists name what is surely no photo. An unknown extension, or none, says nothing: apps store photos under ids.

use std::fmt;

/// Folders in which apps and file servers keep small copies of photos, without the `_`, `@` or `.` before the name.
const THUMBNAIL_FOLDERS: [&str; 5] = ["eadir", "previews", "thumbnail", "thumbnails", "thumbs"];
/// Folders that operating systems hide, although their names begin with no dot.
const HIDDEN_FOLDERS: [&str; 4] = [
    "#recycle",
    "$recycle.bin",
    "__macosx",
    "system volume information",
];
/// Extensions of notes, tables, documents, side files, archives, sound and videos.
const OTHER_TYPES: &str = "cfg conf csv db geojson gpx htm html ini json jsonl kml log md ndjson parquet plist \
    properties sqlite toml tsv txt xml yaml yml doc docx ods odt pdf ppt pptx rtf xls xlsx aae crc lnk lock md5 meta \
    sha1 sha256 sig url xmp 7z bz2 gz rar tar tgz xz zip zst aac amr caf flac m4a mp3 oga ogg opus wav 3g2 3gp avi \
    flv lrv m4v mkv mov mp4 mpeg mpg mts webm wmv";
/// Extensions that programs put behind a file's name while they copy it.
const UNFINISHED: [&str; 7] = [
    "_copying_",
    "crdownload",
    "download",
    "filepart",
    "part",
    "partial",
    "tmp",
];
/// Extensions of what cameras write.
const PHOTOS: [&str; 7] = ["heic", "heif", "jfif", "jpeg", "jpg", "png", "webp"];

/// Why a file, or all that is in a folder, is no photo of the user's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoPhoto {
    /// An operating system or an app keeps it for itself, such as `.DS_Store` or `._1.jpg`.
    Hidden,
    /// A small copy of a photo.
    Thumbnail,
    /// A copy that is under way, such as `1.jpg.part`.
    Unfinished,
    /// Something else, such as `visit.json`, a video or a marker of a folder.
    OtherType,
}

impl NoPhoto {
    /// Judges a folder by its name. `None`: it may have photos.
    pub fn of_folder(name: &str) -> Option<NoPhoto> {
        let name = name.to_lowercase();
        let has_dot = name.starts_with('.') && !matches!(name.as_str(), "." | "..");
        if THUMBNAIL_FOLDERS.contains(&name.trim_start_matches(['_', '@', '.'])) {
            Some(NoPhoto::Thumbnail)
        } else if has_dot || HIDDEN_FOLDERS.contains(&name.as_str()) {
            Some(NoPhoto::Hidden)
        } else {
            None
        }
    }

    /// Judges a file by its name. `None`: it may be a photo.
    pub fn of_file(name: &str) -> Option<NoPhoto> {
        let name = name.to_lowercase();
        let (stem, extension) = split(&name);
        if name.starts_with('.') {
            Some(NoPhoto::Hidden)
        } else if extension == "thm" {
            Some(NoPhoto::Thumbnail)
        } else if UNFINISHED.contains(&extension) && is_known(split(stem).1) {
            // Android's temporary files end in `.tmp` too, and apps upload photos under such names.
            Some(NoPhoto::Unfinished)
        } else if is_other_type(extension) || name.ends_with("$folder$") || name == "readme" {
            Some(NoPhoto::OtherType)
        } else {
            None
        }
    }

    /// Judges a file of 0 bytes. With a photo's extension it is a failed upload, of which its sender must hear.
    pub fn of_empty_file(name: &str) -> Option<NoPhoto> {
        let is_named_as_photo = PHOTOS.contains(&split(&name.to_lowercase()).1);
        NoPhoto::of_file(name).or((!is_named_as_photo).then_some(NoPhoto::OtherType))
    }

    /// The reason in a few words.
    pub fn as_str(self) -> &'static str {
        match self {
            NoPhoto::Hidden => "hidden",
            NoPhoto::Thumbnail => "thumbnail",
            NoPhoto::Unfinished => "unfinished copy",
            NoPhoto::OtherType => "no photo",
        }
    }
}

impl fmt::Display for NoPhoto {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A name's stem and its extension, which may be empty.
fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or((name, ""))
}

fn is_other_type(extension: &str) -> bool {
    OTHER_TYPES.split_ascii_whitespace().any(|one| one == extension)
}

fn is_known(extension: &str) -> bool {
    PHOTOS.contains(&extension) || is_other_type(extension)
}

#[cfg(test)]
mod tests {
    use super::NoPhoto::*;
    use super::*;

    #[test]
    fn only_what_is_surely_no_photo_is_named() {
        for (why, names) in [
            (Some(Hidden), ".DS_Store ._1.jpg .nomedia .trashed-17-1.jpg"),
            (Some(Thumbnail), "MVI_1.THM"),
            (Some(Unfinished), "1.jpg.part 1.JPG.tmp visit.json.crdownload"),
            (
                Some(OtherType),
                "visit.json Thumbs.db IMG_1.MOV 1.jpg.xmp 17_$folder$ README",
            ),
            (
                None,
                "1.jpg 1.HEIC 7f3a9c IMG_17.tmp 1.bin 2026.12.28 json thumbs.jpg PXL_1.MP.jpg",
            ),
        ] {
            for name in names.split(' ') {
                assert_eq!(NoPhoto::of_file(name), why, "{name}");
            }
        }
        for (why, names) in [
            (Some(Hidden), ".git __MACOSX $RECYCLE.BIN"),
            (Some(Thumbnail), "Thumbnails .thumbnails _thumbs @eaDir"),
            (None, "visits . .. thumbsville 4711.json"),
        ] {
            for name in names.split(' ') {
                assert_eq!(NoPhoto::of_folder(name), why, "{name}");
            }
        }
        assert_eq!(NoPhoto::of_empty_file("_SUCCESS"), Some(OtherType));
        assert_eq!(NoPhoto::of_empty_file("1.JPG"), None);
    }
}
