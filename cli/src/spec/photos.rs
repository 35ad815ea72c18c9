//! Turns paths, URIs, directories, globs and lists into the URIs of a job's photos. Start with [`PhotoCollector`].

use std::fs;
use std::path::{Path, PathBuf};

use rebound_client::file_uri;
use rebound_console::photo::ENDINGS;
use rebound_core::limits::URI_BYTES_MAX;
use rebound_text::NoPhoto;

use super::format::{OddFiles, is_any_photo, is_readable_photo, no_photo};
use super::{SpecError, ValueError, list, read_file, s3};
use crate::limits::{PHOTO_FOLDERS_DEEP_MAX, SUBMIT_PHOTOS_MAX};

/// One source of photos.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Photos {
    /// The path of a photo, directory or list, the URI of a photo, or a glob.
    Any(String),
    /// All photos in a directory and its subdirectories, except hidden files, thumbnails and formats that the built-in
    /// recognisers cannot read.
    Dir(PathBuf),
    /// All files whose paths match this pattern, except those that only a wildcard finds and that are no photos.
    Glob(String),
    /// A file with the paths or URIs of photos, in any form that [`list::entries`] reads.
    List(PathBuf),
}

/// Collects photos in the order of their sources. Photos of a directory or glob are sorted by path.
#[derive(Debug)]
pub struct PhotoCollector {
    /// The directory against which relative paths are resolved.
    base: PathBuf,
    uris: Vec<String>,
    odd: OddFiles,
}

impl PhotoCollector {
    /// Starts without photos. Relative paths are resolved against `base`, which must be absolute.
    pub fn new(base: PathBuf) -> Self {
        Self {
            base,
            uris: Vec::new(),
            odd: OddFiles::default(),
        }
    }

    /// Returns the URIs of all gathered photos, and notes for the user. The notes are about files that the job leaves
    /// out, and about photos that the recogniser may be unable to read.
    pub fn finish(self) -> (Vec<String>, Vec<String>) {
        (self.uris, self.odd.notes())
    }

    /// Adds the photos of one source.
    pub fn add(&mut self, photos: &Photos) -> Result<(), SpecError> {
        let blame = |error: ValueError| SpecError::of_file("", error.0);
        match photos {
            Photos::Any(text) | Photos::Glob(text) if s3::is_listing(text) => {
                self.add_s3(text).map_err(blame)
            }
            Photos::Any(text) => {
                let path = self.base.join(text);
                if text.is_empty() || has_scheme(text) || (path.is_file() && is_any_photo(&path)) {
                    self.add_one(text).map_err(blame)
                } else if path.is_dir() {
                    self.add_dir(&path).map_err(blame)
                } else if path.exists() {
                    self.add(&Photos::List(path))
                } else if looks_like_glob(text) {
                    self.add_glob(text).map_err(blame)
                } else {
                    // No file has exactly this path. `add_one` tries it as a Windows path, with `\` as separator, and
                    // otherwise returns an error for the user.
                    self.add_one(text).map_err(blame)
                }
            }
            Photos::Dir(path) => self.add_dir(path).map_err(blame),
            Photos::Glob(pattern) => self.add_glob(pattern).map_err(blame),
            Photos::List(path) => {
                let path = self.base.join(path);
                let text = read_file(&path)?;
                let base = path.parent().unwrap_or(&self.base).to_path_buf();
                self.add_list(&path.display().to_string(), &text, base)
            }
        }
    }

    /// Adds the photos of a list. Relative paths in it are resolved against `base`.
    pub fn add_list(&mut self, file: &str, text: &str, base: PathBuf) -> Result<(), SpecError> {
        let entries = list::entries(file, text)?;
        let outer = std::mem::replace(&mut self.base, base);
        let added = entries.iter().try_for_each(|entry| {
            self.add_one(&entry.photo).map_err(|mistake| SpecError {
                file: file.into(),
                line: entry.line,
                column: 1,
                field: String::new(),
                message: mistake.0,
            })
        });
        self.base = outer;
        added
    }

    /// Adds a photo by its URI, or by its path if the file is there.
    fn add_one(&mut self, text: &str) -> Result<(), ValueError> {
        if text.is_empty() || has_scheme(text) {
            return self.push(uri(text)?);
        }
        let path = found(&self.base, text)?;
        self.odd.take(&path);
        self.push(file_uri(&path))
    }

    fn add_dir(&mut self, path: &Path) -> Result<(), ValueError> {
        let root = self.base.join(path);
        let mut found = Vec::new();
        walk(&root, PHOTO_FOLDERS_DEEP_MAX, &mut found, &mut self.odd)?;
        if found.is_empty() {
            let why = self.skipped();
            return Err(format!("{} has no photos ({}){why}", root.display(), ENDINGS.join(", ")).into());
        }
        found.sort();
        found.iter().try_for_each(|path| self.push(file_uri(path)))
    }

    fn add_s3(&mut self, source: &str) -> Result<(), ValueError> {
        let uris = s3::list(source, &mut self.odd)?;
        if uris.is_empty() {
            return Err(format!("has no photos ({}){}", ENDINGS.join(", "), self.skipped()).into());
        }
        uris.into_iter().try_for_each(|uri| self.push(uri))
    }

    /// What was skipped so far, as the end of an error message.
    fn skipped(&self) -> String {
        let notes = self.odd.notes();
        notes.iter().flat_map(|note| ["; ", note.as_str()]).collect()
    }

    fn add_glob(&mut self, pattern: &str) -> Result<(), ValueError> {
        // Escape the base folder: its path may contain characters that have a special meaning in patterns.
        let base = glob::Pattern::escape(&format!("{}/", self.base.display()));
        let whole = if pattern.starts_with('/') {
            pattern.to_string()
        } else {
            format!("{base}{pattern}")
        };
        let paths =
            glob::glob(&whole).map_err(|error| format!("{pattern} is not a pattern: {}", error.msg))?;
        let before = self.uris.len();
        for path in paths {
            let path = path.map_err(|error| format!("{}: {}", error.path().display(), error.error()))?;
            if !path.is_file() {
                continue;
            }
            match unwanted_match(&self.base.join(pattern), &path) {
                Some(NoPhoto::OtherType) => self.odd.skip(&path),
                Some(why) => self.odd.skip_as(why),
                None => {
                    self.odd.take(&path);
                    self.push(file_uri(&path))?;
                }
            }
        }
        if self.uris.len() == before {
            return Err(format!("no file matches {pattern}{}", self.skipped()).into());
        }
        Ok(())
    }

    fn push(&mut self, uri: String) -> Result<(), ValueError> {
        if uri.len() > URI_BYTES_MAX {
            return Err(format!(
                "a URI of {} bytes; at most {URI_BYTES_MAX} are allowed",
                uri.len()
            )
            .into());
        }
        if self.uris.len() >= SUBMIT_PHOTOS_MAX {
            return Err(format!("more than {SUBMIT_PHOTOS_MAX} photos; submit them in parts").into());
        }
        self.uris.push(uri);
        Ok(())
    }
}

/// Why a file that matches `pattern` is left out. What the pattern spells out is wanted, as in `thumbs/*` or `*.json`.
fn unwanted_match(pattern: &Path, path: &Path) -> Option<NoPhoto> {
    let folders = path.parent()?.iter();
    let mut unnamed = folders.filter(|folder| !pattern.iter().any(|part| part == *folder));
    let name = pattern.file_name()?.to_string_lossy();
    let of_file = no_photo(path).filter(|why| match why {
        NoPhoto::Hidden => !name.starts_with('.'),
        NoPhoto::OtherType => name.ends_with('*') && !is_readable_photo(path),
        NoPhoto::Thumbnail | NoPhoto::Unfinished => name.ends_with('*'),
    });
    unnamed
        .find_map(|folder| NoPhoto::of_folder(&folder.to_string_lossy()))
        .or(of_file)
}

/// Whether a path has wildcard characters.
pub fn looks_like_glob(text: &str) -> bool {
    text.contains(['*', '?', '['])
}

/// Collects the photos in `dir` and its subdirectories. Fails if the subdirectories are nested more than `deep` levels.
/// All that it leaves out is counted in `odd`: links to directories, and what is no photo of the user's.
fn walk(dir: &Path, deep: usize, found: &mut Vec<PathBuf>, odd: &mut OddFiles) -> Result<(), ValueError> {
    let unreadable = |error: std::io::Error| ValueError(format!("{} cannot be read: {error}", dir.display()));
    for entry in fs::read_dir(dir).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let path = entry.path();
        let is_dir = entry.file_type().map_err(unreadable)?.is_dir();
        let may_be_photo = matches!(no_photo(&path), None | Some(NoPhoto::OtherType));
        if is_dir && let Some(why) = NoPhoto::of_folder(&entry.file_name().to_string_lossy()) {
            odd.skip_folder(why.as_str());
        } else if is_dir {
            if deep == 0 {
                return Err(format!(
                    "{} is more than {PHOTO_FOLDERS_DEEP_MAX} folders deep",
                    path.display()
                )
                .into());
            }
            walk(&path, deep - 1, found, odd)?;
        } else if may_be_photo && path.is_file() && is_readable_photo(&path) {
            if found.len() >= SUBMIT_PHOTOS_MAX {
                return Err(format!("more than {SUBMIT_PHOTOS_MAX} photos; submit them in parts").into());
            }
            found.push(path);
        } else if path.is_dir() {
            odd.skip_folder("link");
        } else {
            odd.skip(&path);
        }
    }
    Ok(())
}

/// Finds the file that a path names. Also accepts paths with `\` between the folders, as programs on Windows write
/// them.
fn found(base: &Path, text: &str) -> Result<PathBuf, ValueError> {
    let path = base.join(text);
    let other = base.join(text.replace('\\', "/"));
    let is_drive =
        matches!(text.as_bytes(), [letter, b':', b'\\' | b'/', ..] if letter.is_ascii_alphabetic());
    if path.is_file() {
        Ok(path)
    } else if path.is_dir() {
        Err(format!("{} is a folder, not a photo", path.display()).into())
    } else if other.is_file() {
        Ok(other)
    } else if is_drive {
        Err(
            format!("{text} is a Windows path; write the path that the file has on this machine, such as /photos/1.jpg")
                .into(),
        )
    } else {
        let hint = if text.contains([',', ';', '\t']) {
            "; above several columns, write a header that calls one `photo`"
        } else {
            ""
        };
        Err(format!("{}: no such file or directory{hint}", path.display()).into())
    }
}

/// Whether a text is a URI, not a path.
pub fn has_scheme(text: &str) -> bool {
    text.split_once("://").is_some_and(|(scheme, _)| {
        scheme.starts_with(|c: char| c.is_ascii_alphabetic())
            && scheme
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
    })
}

/// Checks the URI of a photo.
fn uri(text: &str) -> Result<String, ValueError> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return Err("is empty; write a path, a file:// URI or a URL".into());
    };
    let web = matches!(scheme, "http" | "https");
    if scheme != "file" && scheme != "s3" && !web {
        return Err(format!("{scheme}:// is not supported; file://, http://, https:// and s3:// are").into());
    }
    if scheme == "s3" {
        let key = rest.split_once('/').filter(|(bucket, _)| !bucket.is_empty());
        if key.is_none_or(|(_, key)| key.is_empty() || key.chars().any(char::is_control)) {
            return Err("needs a bucket and a literal key: s3://shelf-photos/visits/1.jpg".into());
        }
        return Ok(text.to_string());
    }
    if web && rest.split(['/', '?', '#']).next().is_none_or(str::is_empty) {
        return Err(format!("{scheme}:// needs a host: {scheme}://photos.example/1.jpg").into());
    }
    if !web && !rest.starts_with('/') {
        return Err("a file:// URI needs an absolute path: file:///folder/photo.jpg".into());
    }
    if text.chars().any(|c| c.is_control() || c == ' ') {
        return Err("a URI with a space or control character; write %20, or give the plain path".into());
    }
    Ok(text.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The URI of the photo that `text` names. Relative paths are resolved against `base`.
    fn one(base: &Path, text: &str) -> Result<String, String> {
        let mut collector = PhotoCollector::new(base.to_path_buf());
        let added = collector.add(&Photos::Any(text.into()));
        added
            .map(|()| collector.finish().0.concat())
            .map_err(|error| error.message)
    }

    #[test]
    fn paths_become_uris() {
        let dir = tempfile::tempdir().expect("a directory");
        let base = file_uri(dir.path());
        let file = |name: &str| {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            fs::write(&path, "x").expect("a file");
            path.display().to_string()
        };
        let whole = file("b.jpg");
        for (text, wanted) in [
            (whole.as_str(), "b.jpg"),
            ("b.jpg", "b.jpg"),
            ("./x/./b c#1.jpg", "x/b%20c%231.jpg"),
            ("x\\b c#1.jpg", "x/b%20c%231.jpg"),
            ("100%.jpg", "100%25.jpg"),
            ("é.jpg", "%C3%A9.jpg"),
            ("a b://c.jpg", "a%20b%3A/c.jpg"),
        ] {
            if !text.contains('\\') && text != whole {
                file(text);
            }
            assert_eq!(one(dir.path(), text), Ok(format!("{base}/{wanted}")), "{text}");
        }
        for text in [
            "file:///a/b%20c.jpg",
            "https://h/a.jpg?sign=x",
            "s3://shelf/a b%20.jpg",
        ] {
            assert_eq!(one(dir.path(), text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn paths_without_a_photo_are_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::create_dir(dir.path().join("sub")).expect("a folder");
        fs::write(dir.path().join("list"), "x").expect("a list");
        let wrong = |text: &str| {
            fs::write(dir.path().join("list"), text).expect("a list");
            one(dir.path(), "list").expect_err(text)
        };
        assert!(wrong("gone.jpg").ends_with("/gone.jpg: no such file or directory"));
        assert!(wrong("sub").ends_with("/sub is a folder, not a photo"));
        assert!(wrong("gone.jpg,Ede").contains("write a header that calls one `photo`"));
        assert!(wrong("C:\\photos\\1.jpg").starts_with("C:\\photos\\1.jpg is a Windows path"));
    }

    #[test]
    fn other_uris_are_refused() {
        let table = [
            (
                "ftp://host/a.jpg",
                "ftp:// is not supported; file://, http://, https:// and s3:// are",
            ),
            (
                "s3://shelf",
                "needs a bucket and a literal key: s3://shelf-photos/visits/1.jpg",
            ),
            (
                "https:///a.jpg",
                "https:// needs a host: https://photos.example/1.jpg",
            ),
            (
                "file://host/a.jpg",
                "a file:// URI needs an absolute path: file:///folder/photo.jpg",
            ),
            (
                "file:///a b.jpg",
                "a URI with a space or control character; write %20, or give the plain path",
            ),
            ("", "is empty; write a path, a file:// URI or a URL"),
        ];
        for (text, message) in table {
            assert_eq!(one(Path::new("/base"), text), Err(message.into()), "{text}");
        }
    }

    #[test]
    fn directories_globs_and_lists() {
        let dir = tempfile::tempdir().expect("a directory");
        let at = |name: &str| dir.path().join(name);
        fs::create_dir_all(at("sub/.hidden")).expect("folders");
        for name in [
            "b.JPG",
            "a [1].png",
            "note.txt",
            "sub/c.webp",
            ".d.jpg",
            "sub/.hidden/e.jpg",
        ] {
            fs::write(at(name), "x").expect("a file");
        }
        fs::write(at("list"), "# shelf 12\nb.JPG\n\n  file:///elsewhere/x.jpg\n").expect("a list");
        let base = file_uri(dir.path());
        let gather = |photos: &Photos| {
            let mut gather = PhotoCollector::new(dir.path().to_path_buf());
            gather.add(photos).map(|()| gather.finish().0)
        };
        let wanted = [
            format!("{base}/a%20%5B1%5D.png"),
            format!("{base}/b.JPG"),
            format!("{base}/sub/c.webp"),
        ];
        assert_eq!(gather(&Photos::Dir(".".into())).as_deref(), Ok(&wanted[..]));
        assert_eq!(
            gather(&Photos::Glob("*/*.webp".into())).as_deref(),
            Ok(&wanted[2..])
        );
        let listed = [format!("{base}/b.JPG"), "file:///elsewhere/x.jpg".to_string()];
        assert_eq!(gather(&Photos::List("list".into())).as_deref(), Ok(&listed[..]));

        let message = |photos: &Photos| gather(photos).expect_err("nothing to find").to_string();
        assert_eq!(message(&Photos::Glob("*.gif".into())), "no file matches *.gif");
        assert!(message(&Photos::Glob("a[".into())).starts_with("a[ is not a pattern: "));
        assert!(message(&Photos::Dir("sub/.hidden/none".into())).contains("cannot be read: No such file"));
        fs::write(at("list"), "b.JPG\nftp://b/c\n").expect("a list");
        let file = at("list").display().to_string();
        let wanted = format!("{file}:2:1: ftp:// is not supported; file://, http://, https:// and s3:// are");
        assert_eq!(message(&Photos::List("list".into())), wanted);
    }

    #[test]
    fn what_is_no_photo_is_counted_and_a_photo_is_taken_whatever_its_extension() {
        let dir = tempfile::tempdir().expect("a directory");
        let jpeg = "1.jpg 7f3a9c 2.upload ._1.jpg 3.jpg.part Thumbnails/1.jpg @eaDir/1.jpg".split(' ');
        let jpeg = jpeg.map(|name| (name, &b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01"[..]));
        let other = ["visit.json", "Thumbs.db", "1.MOV"].map(|name| (name, &b"something else"[..]));
        for (name, content) in jpeg.chain(other) {
            let path = dir.path().join("visit").join(name);
            fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            fs::write(path, content).expect("a file");
        }
        let collect = |text: &str| {
            let mut collector = PhotoCollector::new(dir.path().to_path_buf());
            collector.add(&Photos::Any(text.into())).expect(text);
            let (uris, notes) = collector.finish();
            let folder = format!("{}/visit/", file_uri(dir.path()));
            (uris.join(" ").replace(&folder, ""), notes)
        };
        let files = "5 files skipped: 1 .db, no photo; 1 .json, no photo; 1 .mov, no photo; 1 hidden; 1 unfinished copy";
        let (photos, notes) = collect("visit");
        assert_eq!(photos, "1.jpg 2.upload 7f3a9c");
        assert_eq!(notes, [files, "2 folders skipped: 2 thumbnail"]);
        assert_eq!(collect("visit/*"), (photos, vec![files.to_owned()]));
        assert_eq!(collect("visit/**/*.jpg").0, "1.jpg");
        // What the user names is taken.
        assert_eq!(collect("visit/*.json").0, "visit.json");
        assert_eq!(collect("visit/Thumbnails/*").0, "Thumbnails/1.jpg");
        assert_eq!(collect("visit/Thumbnails").0, "Thumbnails/1.jpg");
    }

    #[test]
    fn the_length_of_a_uri_is_bounded() {
        let mut collector = PhotoCollector::new("/".into());
        let head = "file:///";
        let longest = format!("{head}{}", "x".repeat(URI_BYTES_MAX - head.len()));
        collector
            .add(&Photos::Any(longest.clone()))
            .expect("at the limit");
        let error = collector
            .add(&Photos::Any(format!("{longest}x")))
            .expect_err("one over");
        assert_eq!(error.to_string(), "a URI of 4097 bytes; at most 4096 are allowed");
    }
}
