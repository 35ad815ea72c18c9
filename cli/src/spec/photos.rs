//! Turns paths, URIs, directories, globs and lists into the tasks of a job. Start with [`PhotoCollector`].

use std::fs;
use std::path::{Path, PathBuf};

use rebound_client::file_uri;
use rebound_console::photo::{ENDINGS, is_photo};
use rebound_proto::v1::Inputs;
use rebound_tables::{Format, beginning};
use rebound_text::{NoPhoto, hide_signature};

use super::format::{OddFiles, is_any_photo, is_readable_photo, no_photo};
use super::table::{Base, Listing, is_parquet};
use super::tasks::Tasks;
use super::{SpecError, ValueError, s3};
use crate::limits::PHOTO_FOLDERS_DEEP_MAX;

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
    /// A table, or a file with the paths or URIs of photos.
    List(PathBuf),
}

/// What becomes of a table's columns beside its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rows {
    /// They are kept. A list that is no clean table loses them, with a warning.
    Kept,
    /// They are kept, or the table is refused.
    Needed,
    /// The job cannot have them, for this reason.
    Dropped(&'static str),
}

/// Collects tasks in the order of their sources. Files of a directory or glob are sorted by path.
#[derive(Debug)]
pub struct PhotoCollector {
    /// The directory against which relative paths are resolved.
    pub base: PathBuf,
    /// What the recogniser's manifest says that it takes; `None`: photos.
    pub(super) inputs: Option<Inputs>,
    pub(super) rows: Rows,
    pub(super) tasks: Tasks,
    odd: OddFiles,
    notes: Vec<String>,
}

impl PhotoCollector {
    /// Starts without tasks. Relative paths are resolved against `base`, which must be absolute.
    pub fn new(base: PathBuf, inputs: Option<Inputs>, rows: Rows) -> Self {
        let odd = OddFiles::new(inputs.is_some());
        Self {
            base,
            inputs,
            rows,
            tasks: Tasks::default(),
            odd,
            notes: Vec::new(),
        }
    }

    /// Returns the tasks, and notes for the user: on columns, on files that the job leaves out, and on photos that the
    /// recogniser may be unable to read.
    pub fn finish(mut self) -> (Tasks, Vec<String>) {
        self.notes.extend(self.odd.notes());
        (self.tasks, self.notes)
    }

    /// True if nothing has been added.
    pub fn is_empty(&self) -> bool {
        self.tasks.count == 0
    }

    /// Adds the tasks of one source.
    pub fn add(&mut self, photos: &Photos) -> Result<(), SpecError> {
        match photos {
            Photos::Any(text) | Photos::Glob(text) if s3::is_listing(text) => self.add_s3(text),
            Photos::Any(text) if has_scheme(text) && self.is_table(&hide_signature(text)) => {
                match text.split_once("://") {
                    Some(("s3", _)) => self.add_s3_table(text),
                    None => self.add_one(text),
                    Some(_) => Err(ValueError::from(
                        "is a table; name it by its path on this machine, or put it into S3",
                    )
                    .into()),
                }
            }
            Photos::Any(text) => {
                let path = self.base.join(text);
                if text.is_empty() || has_scheme(text) || (path.is_file() && self.is_task(&path)) {
                    self.add_one(text)
                } else if path.is_dir() {
                    self.add_dir(&path)
                } else if path.exists() {
                    self.add(&Photos::List(path))
                } else if looks_like_glob(text) {
                    self.add_glob(text)
                } else {
                    // No file has exactly this path. `add_one` tries it as a Windows path, with `\` as separator, and
                    // otherwise returns an error for the user.
                    self.add_one(text)
                }
            }
            Photos::Dir(path) => self.add_dir(path),
            Photos::Glob(pattern) => self.add_glob(pattern),
            Photos::List(path) => {
                let path = self.base.join(path);
                self.add_listing(&Listing::local(path.display().to_string(), path))
            }
        }
    }

    /// True if a file that the user has named is a task's input, and not a list, a table or a specification.
    pub fn is_task(&self, path: &Path) -> bool {
        let name = path.to_string_lossy();
        let is_binary = || {
            path.is_file()
                && beginning(path).is_none()
                && Format::of_name(&name).is_none()
                && !is_parquet(path)
        };
        is_any_photo(path) || self.is_of_its_kind(&name) || is_binary()
    }

    /// True if the name ends as those of the recogniser's files do.
    pub(super) fn is_of_its_kind(&self, name: &str) -> bool {
        match &self.inputs {
            Some(inputs) if inputs.endings != [Inputs::ANY] => inputs.names(name),
            _ => is_photo(Path::new(name)),
        }
    }

    /// True if the user has a table in mind: the job has a destination, or the manifest states its inputs.
    pub(super) fn needs_rows(&self) -> bool {
        self.rows == Rows::Needed || self.inputs.is_some()
    }

    pub(super) fn note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    fn is_table(&self, name: &str) -> bool {
        Format::of_name(name).is_some() && !self.is_of_its_kind(name)
    }

    /// True for a table that a folder or a pattern stands for. Files of text may as well be the recogniser's input.
    fn is_found_table(&self, name: &str) -> bool {
        self.is_table(name) && (Format::of_name(name) == Some(Format::Parquet) || self.needs_rows())
    }

    /// Adds a photo by its URI, or by its path if the file is there.
    fn add_one(&mut self, text: &str) -> Result<(), SpecError> {
        let uri = self.resolve(&Base::Folder(self.base.clone()), text)?;
        Ok(self.tasks.push(&uri, "")?)
    }

    /// The URI that a path or URI stands for.
    pub(super) fn resolve(&mut self, base: &Base, text: &str) -> Result<String, ValueError> {
        if !has_scheme(text) {
            self.odd.take(Path::new(text));
        }
        self.resolve_quietly(base, text)
    }

    /// As [`Self::resolve`], but counts nothing for the notes.
    pub(super) fn resolve_quietly(&self, base: &Base, text: &str) -> Result<String, ValueError> {
        match base {
            _ if text.is_empty() || has_scheme(text) => uri(text),
            Base::Folder(folder) => Ok(file_uri(&found(folder, text)?)),
            Base::Prefix(_) if text.starts_with('/') => Ok(file_uri(&found(&self.base, text)?)),
            Base::Prefix(prefix) => uri(&format!("{prefix}{}", text.trim_start_matches("./"))),
        }
    }

    /// Adds the files that the recogniser takes. If there are none, adds the tables.
    fn add_dir(&mut self, path: &Path) -> Result<(), SpecError> {
        let (root, before, mut tables) = (self.base.join(path), self.tasks.count, Vec::new());
        self.walk(&root, PHOTO_FOLDERS_DEEP_MAX, &mut tables)?;
        if self.tasks.count > before {
            tables.iter().for_each(|table| self.odd.skip(table));
            return Ok(());
        } else if tables.is_empty() {
            return Err(ValueError(format!("{} {}", root.display(), self.has_nothing())).into());
        }
        tables
            .into_iter()
            .try_for_each(|table| self.add(&Photos::List(table)))
    }

    /// Adds the files in `dir` and its subdirectories. Fails if those are nested more than `deep` levels. Counts all that
    /// it leaves out: links to directories, and what is no input of the user's.
    fn walk(&mut self, dir: &Path, deep: usize, tables: &mut Vec<PathBuf>) -> Result<(), ValueError> {
        let unreadable =
            |error: std::io::Error| ValueError(format!("{} cannot be read: {error}", dir.display()));
        let entries = fs::read_dir(dir).map_err(unreadable)?;
        let entries =
            entries.map(|entry| entry.and_then(|entry| Ok((entry.file_name(), entry.file_type()?.is_dir()))));
        let mut entries = entries.collect::<Result<Vec<_>, _>>().map_err(unreadable)?;
        entries.sort();
        for (name, is_dir) in entries {
            let (path, name) = (dir.join(&name), name.to_string_lossy());
            let is_plain = matches!(no_photo(&path), None | Some(NoPhoto::OtherType)) && path.is_file();
            if is_dir && let Some(why) = NoPhoto::of_folder(&name) {
                self.odd.skip_folder(why.as_str());
            } else if is_dir && deep == 0 {
                return Err(format!(
                    "{} is more than {PHOTO_FOLDERS_DEEP_MAX} folders deep",
                    path.display()
                )
                .into());
            } else if is_dir {
                self.walk(&path, deep - 1, tables)?;
            } else if is_plain && self.takes(&path) {
                self.tasks.push(&file_uri(&path), "")?;
            } else if is_plain && self.is_found_table(&name) {
                tables.push(path);
            } else if path.is_dir() {
                self.odd.skip_folder("link");
            } else {
                self.odd.skip(&path);
            }
        }
        Ok(())
    }

    /// True if the recogniser takes a file that the user has not named.
    fn takes(&self, path: &Path) -> bool {
        let by_manifest = |inputs: &Inputs| inputs.takes(&path.to_string_lossy());
        self.inputs
            .as_ref()
            .map_or_else(|| is_readable_photo(path), by_manifest)
    }

    fn add_s3(&mut self, source: &str) -> Result<(), SpecError> {
        let (before, mut tables) = (self.tasks.count, Vec::new());
        s3::list(source, |uri, found| {
            let path = Path::new(uri);
            let takes = match &self.inputs {
                Some(inputs) => inputs.takes(uri),
                // Apps often store photos under a bare id. Programs mark a folder of tables with `_SUCCESS`.
                None => is_photo(path) || (path.extension().is_none() && !uri.contains("/_SUCCESS")),
            };
            match found {
                s3::Found::Unwanted(why) => self.odd.skip_as(why),
                s3::Found::Below if takes => self.tasks.push(uri, "")?,
                _ if self.is_found_table(uri) => tables.push(uri.to_owned()),
                s3::Found::Below => self.odd.skip(path),
                s3::Found::SpeltOut => self.tasks.push(uri, "")?,
            }
            Ok(())
        })?;
        if self.tasks.count > before {
            tables.iter().for_each(|table| self.odd.skip(Path::new(table)));
            return Ok(());
        } else if tables.is_empty() {
            return Err(ValueError(self.has_nothing()).into());
        }
        tables.iter().try_for_each(|table| self.add_s3_table(table))
    }

    fn has_nothing(&self) -> String {
        let wanted = match &self.inputs {
            None => format!("photos ({})", ENDINGS.join(", ")),
            Some(inputs) if inputs.endings.is_empty() => {
                "tables, and the recogniser takes no files".to_owned()
            }
            Some(inputs) => format!("files that the recogniser takes ({})", inputs.endings.join(", ")),
        };
        format!("has no {wanted}{}", self.skipped())
    }

    /// What was skipped so far, as the end of an error message.
    fn skipped(&self) -> String {
        let notes = self.odd.notes();
        notes.iter().flat_map(|note| ["; ", note.as_str()]).collect()
    }

    fn add_glob(&mut self, pattern: &str) -> Result<(), SpecError> {
        // Escape the base folder: its path may contain characters that have a special meaning in patterns.
        let base = glob::Pattern::escape(&format!("{}/", self.base.display()));
        let whole = if pattern.starts_with('/') {
            pattern.to_string()
        } else {
            format!("{base}{pattern}")
        };
        let paths = glob::glob(&whole)
            .map_err(|error| ValueError(format!("{pattern} is not a pattern: {}", error.msg)))?;
        let (before, is_spelt_out) = (self.tasks.count, !pattern.ends_with('*'));
        for path in paths {
            let path =
                path.map_err(|error| ValueError(format!("{}: {}", error.path().display(), error.error())))?;
            if !path.is_file() {
                continue;
            }
            let is_wanted =
                is_spelt_out || self.takes(&path) || (self.inputs.is_none() && no_photo(&path).is_none());
            match unwanted_match(&self.base.join(pattern), &path) {
                Some(why) => self.odd.skip_as(why),
                None if is_spelt_out && self.is_found_table(&path.to_string_lossy()) => {
                    self.add(&Photos::List(path))?
                }
                None if is_wanted => {
                    self.odd.take(&path);
                    self.tasks.push(&file_uri(&path), "")?;
                }
                None => self.odd.skip(&path),
            }
        }
        if self.tasks.count == before {
            return Err(ValueError(format!("no file matches {pattern}{}", self.skipped())).into());
        }
        Ok(())
    }
}

/// Why a file that matches `pattern` is left out whatever its type. What the pattern spells out is wanted, as in `thumbs/*`.
fn unwanted_match(pattern: &Path, path: &Path) -> Option<NoPhoto> {
    let folders = path.parent()?.iter();
    let mut unnamed = folders.filter(|folder| !pattern.iter().any(|part| part == *folder));
    let name = pattern.file_name()?.to_string_lossy();
    let of_file = no_photo(path).filter(|why| match why {
        NoPhoto::Hidden => !name.starts_with('.'),
        NoPhoto::OtherType => false,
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

/// Whether a text is meant as a URI, not a path. That includes `s3:/x`, which must not become a folder named `s3:`.
pub fn has_scheme(text: &str) -> bool {
    text.get(..3)
        .is_some_and(|start| start.eq_ignore_ascii_case("s3:"))
        || text.split_once("://").is_some_and(|(scheme, _)| {
            scheme.starts_with(|c: char| c.is_ascii_alphabetic())
                && scheme
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
        })
}

/// Checks the URI of a photo.
fn uri(text: &str) -> Result<String, ValueError> {
    let Some((scheme, rest)) = text.split_once("://") else {
        let why = match text {
            "" => "is empty; write a path, a file:// URI or a URL",
            _ => "lacks a slash; write s3://BUCKET/KEY",
        };
        return Err(why.into());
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
#[path = "photos_tests.rs"]
mod tests;
