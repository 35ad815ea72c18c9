//! Reads the sources of `rebound submit`: the specification, photos, directories, globs or lists on its command line.

use std::path::{Path, PathBuf};

use rebound_console::exit::Failure;
use rebound_console::photo::ending;
use rebound_core::limits::NAME_BYTES_MAX;
use rebound_tables::{Format, beginning};
use rebound_text::hide_signature;
use tempfile::NamedTempFile;

use crate::spec::{self, Base, JobFile, Listing, PhotoCollector, Photos, PhotosField, SpecError};

/// The source that stands for stdin on the command line.
const STDIN: &str = "-";

/// The sources on the command line.
pub struct Sources<'a> {
    names: &'a [String],
    /// The current directory.
    pub here: PathBuf,
    /// Copies of stdin and of pipes, by their source. A table is read more than once.
    copies: Vec<(&'a str, NamedTempFile)>,
    /// The field `photos`, if the only source is a specification, and what its relative paths start from.
    field: Option<(PhotosField, PathBuf)>,
}

impl<'a> Sources<'a> {
    /// Checks that the named files are there.
    pub fn new(names: &'a [String]) -> Result<Sources<'a>, Failure> {
        let here = std::env::current_dir()
            .map_err(|error| Failure::failed(format!("no current directory: {error}")))?;
        let mut copies = Vec::new();
        for name in names.iter().filter(|name| !spec::has_scheme(name)) {
            let path = Path::new(name);
            if name == STDIN || (path.exists() && !path.is_file() && !path.is_dir()) {
                let mut copy = NamedTempFile::new().map_err(spec::no_room)?;
                let copied = match name.as_str() {
                    STDIN => std::io::copy(&mut std::io::stdin().lock(), &mut copy),
                    _ => std::fs::File::open(path).and_then(|mut pipe| std::io::copy(&mut pipe, &mut copy)),
                };
                copied.map_err(|error| SpecError::of_file(name, format!("cannot be read: {error}")))?;
                copies.push((name.as_str(), copy));
            } else if !path.exists() && !spec::looks_like_glob(name) && !is_named_spec(name) {
                return Err(Failure::usage(format!("{name}: no such file or directory")).at("source"));
            }
        }
        Ok(Sources {
            names,
            here,
            copies,
            field: None,
        })
    }

    /// The file that a source names, unless the source is a task, a directory, a pattern or a URI.
    fn listing(&self, source: &str, collector: &PhotoCollector) -> Option<Listing> {
        let path = self.here.join(source);
        if let Some((_, copy)) = self.copies.iter().find(|(name, _)| *name == source) {
            let name = if source == STDIN { "<stdin>" } else { source }.to_owned();
            return Some(Listing {
                name,
                path: copy.path().to_owned(),
                base: Base::Folder(self.here.clone()),
            });
        }
        let is_other =
            spec::has_scheme(source) || path.is_dir() || (spec::looks_like_glob(source) && !path.exists());
        (!is_other && !collector.is_task(&path)).then(|| Listing::local(source.to_owned(), path))
    }

    /// Reads the specification, if that is the only source. `has_recogniser` is true if an option names one.
    pub fn job(&mut self, collector: &PhotoCollector, has_recogniser: bool) -> Result<JobFile, Failure> {
        let name = name_from(self.names);
        for source in self.names {
            let Some(listing) = self.listing(source, collector) else {
                continue;
            };
            if !is_spec(&listing) && (has_recogniser || source != STDIN) {
                continue;
            } else if self.names.len() > 1 {
                return Err(Failure::usage(format!(
                    "{source} is a job specification, which has to be the only argument"
                )));
            }
            let text = spec::read_file(&listing.name, &listing.path)?;
            let json = match &*ending(Path::new(source)) {
                "json" => true,
                "yaml" | "yml" => false,
                _ => text.trim_start().starts_with('{'),
            };
            let (job, field) = spec::parse(&listing.name, &text, json)?;
            let base = if let Base::Folder(folder) = listing.base {
                folder
            } else {
                self.here.clone()
            };
            self.field = Some((field, base));
            return Ok(JobFile {
                name: job.name.or(name),
                ..job
            });
        }
        Ok(JobFile {
            name,
            ..JobFile::default()
        })
    }

    /// Adds the tasks of all sources.
    pub fn add_to(&self, collector: &mut PhotoCollector) -> Result<(), Failure> {
        if let Some((field, base)) = &self.field {
            collector.base.clone_from(base);
            return Ok(field.add_to(collector)?);
        }
        for source in self.names {
            let added = match self.listing(source, collector) {
                Some(listing) => collector.add_listing(&listing),
                None => collector.add(&Photos::Any(source.clone())),
            };
            added.map_err(|error| match error.file.as_str() {
                "" => SpecError {
                    file: hide_signature(source).into_owned(),
                    ..error
                },
                _ => error,
            })?;
        }
        if collector.is_empty() {
            return Err(Failure::usage(format!("{} names no photo", self.names.join(" "))));
        }
        Ok(())
    }
}

fn is_named_spec(name: &str) -> bool {
    ["yaml", "yml", "json"].contains(&&*ending(Path::new(name)))
}

/// True if a file is a specification, and no list or table. Its name does not always tell.
fn is_spec(listing: &Listing) -> bool {
    if Format::of_name(&listing.name).is_some() {
        return false;
    }
    let text = spec::read_file(&listing.name, &listing.path).ok();
    let text = text.or_else(|| beginning(&listing.path)).unwrap_or_default();
    spec::is_spec(&text) || (is_named_spec(&listing.name) && !text.trim_start().starts_with(['[', '{']))
}

/// The name for a job whose photos come from a single source: the name of that file or directory without its extension.
/// For a pattern, such as `monday/*.jpg`, it is the name of the directory. None if there are several sources, and for a
/// list from standard input.
fn name_from(sources: &[String]) -> Option<String> {
    let [source] = sources else { return None };
    if source == STDIN {
        return None;
    }
    // Everybody who may list jobs sees the name.
    let full = std::path::absolute(&*hide_signature(source)).ok()?;
    let has_pattern = |path: &Path| path.to_string_lossy().contains(['*', '?', '[']);
    let plain = full.ancestors().find(|path| !has_pattern(path))?;
    let stem: String = plain
        .file_stem()?
        .to_str()?
        .chars()
        .filter(|c| !c.is_control())
        .collect();
    let mut end = stem.len().min(NAME_BYTES_MAX);
    while !stem.is_char_boundary(end) {
        end -= 1;
    }
    stem.get(..end).filter(|name| !name.is_empty()).map(String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_named_after_its_only_source() {
        let cases = [
            ("photos/monday.txt", Some("monday")),
            ("photos/monday/", Some("monday")),
            ("photos/monday/*.jpg", Some("monday")),
            ("photos/*/shelf-?.jpg", Some("photos")),
            ("https://ada:secret@photos.example", Some("photos")),
            ("https://ada:secret@photos.example/a*.jpg", Some("photos")),
            ("https://photos.example/monday.jpg?sig=a/secret", Some("monday")),
            ("https://photos.example/monday#secret", Some("monday")),
            (STDIN, None),
            ("/", None),
        ];
        for (source, name) in cases {
            assert_eq!(name_from(&[source.to_owned()]).as_deref(), name, "{source}");
        }
        assert_eq!(name_from(&["a.jpg".to_owned(), "b.jpg".to_owned()]), None);
    }
}
