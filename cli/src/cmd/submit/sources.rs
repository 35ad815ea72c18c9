//! Reads the sources of `rebound submit`: the specification, photos, directories, globs or lists on its command line.

use std::path::{Path, PathBuf};

use rebound_console::exit::Failure;
use rebound_console::photo::ending;
use rebound_core::limits::{NAME_BYTES_MAX, TASKS_PER_JOB_MAX};
use rebound_text::hide_signature;

use super::JobArgs;
use crate::limits::SUBMIT_PHOTOS_MAX;
use crate::spec::{self, JobFile, PhotoCollector, Photos, SpecError};

/// The source that stands for stdin on the command line.
const STDIN: &str = "-";

/// What a source on the command line is.
enum Source {
    /// A job specification.
    Spec(Text),
    /// A list of photos.
    List(Text),
    /// The path or URI of a photo, a directory or a glob.
    Photos(String),
}

/// The text of a file or of stdin.
struct Text {
    /// The file's name for messages.
    name: String,
    text: String,
    /// The directory against which relative paths in this specification or list are resolved.
    base: PathBuf,
}

/// Reads the job specification, or gathers the photos, that the command line names.
pub fn read(args: &JobArgs) -> Result<JobFile, Failure> {
    let here =
        std::env::current_dir().map_err(|error| Failure::failed(format!("no current directory: {error}")))?;
    let photos_max = if args.batch.is_some() || args.sources.iter().any(|source| spec::is_listing(source)) {
        SUBMIT_PHOTOS_MAX
    } else {
        photos_per_job()
    };
    let mut collector = PhotoCollector::new(here.clone());
    for source in &args.sources {
        match classify(source, &here, args)? {
            Source::Spec(text) if args.sources.len() == 1 => return Ok(read_spec(source, text, photos_max)?),
            Source::Spec(_) => {
                return Err(Failure::usage(format!(
                    "{source} is a job specification, which has to be the only argument"
                )));
            }
            Source::List(Text { name, text, base }) => collector.add_list(&name, &text, base)?,
            Source::Photos(source) => {
                let named = |error: SpecError| {
                    if error.file.is_empty() {
                        SpecError {
                            file: hide_signature(&source).into_owned(),
                            ..error
                        }
                    } else {
                        error
                    }
                };
                collector.add(&Photos::Any(source.clone())).map_err(named)?;
            }
        }
    }
    let (photos, notes) = collector.finish();
    match photos.len() {
        0 => Err(Failure::usage(format!(
            "{} names no photo",
            args.sources.join(" ")
        ))),
        n if n > photos_max => Err(Failure::usage(format!(
            "{n} photos; a job has at most {photos_max}: make several jobs of them with --batch N"
        ))
        .at("photos")),
        _ => Ok(JobFile {
            name: name_from(&args.sources),
            photos,
            notes,
            ..JobFile::default()
        }),
    }
}

fn photos_per_job() -> usize {
    usize::try_from(TASKS_PER_JOB_MAX).unwrap_or(usize::MAX)
}

/// Decides what a source is: a specification, a list or photos. Reads files that are not photos, because a name does
/// not always tell what the file contains.
fn classify(source: &str, here: &Path, args: &JobArgs) -> Result<Source, Failure> {
    if source == STDIN {
        let text = Text {
            name: spec::STDIN.to_owned(),
            text: spec::read_stdin()?,
            base: here.to_owned(),
        };
        return Ok(if args.recogniser.is_none() || spec::is_spec(&text.text) {
            Source::Spec(text)
        } else {
            Source::List(text)
        });
    }
    let path = Path::new(source);
    let is_named_spec = ["yaml", "yml", "json"].contains(&&*ending(path));
    let is_pattern = spec::looks_like_glob(source);
    if spec::has_scheme(source) || path.is_dir() || (is_pattern && !path.exists()) {
        return Ok(Source::Photos(source.to_owned()));
    }
    if !path.exists() && !is_named_spec {
        return Err(Failure::usage(format!("{source}: no such file or directory")).at("source"));
    }
    if !is_named_spec && spec::is_any_photo(path) {
        return Ok(Source::Photos(source.to_owned()));
    }
    let text = Text {
        name: source.to_owned(),
        text: spec::read_file(path)?,
        base: here.join(path).parent().unwrap_or(here).to_owned(),
    };
    let is_json_list = || text.text.trim_start().starts_with(['[', '{']) && !spec::is_spec(&text.text);
    let is_spec = if is_named_spec {
        !is_json_list()
    } else {
        spec::is_spec(&text.text)
    };
    Ok(if is_spec {
        Source::Spec(text)
    } else {
        Source::List(text)
    })
}

fn read_spec(source: &str, text: Text, photos_max: usize) -> Result<JobFile, SpecError> {
    let Text { name, text, base } = text;
    let json = match &*ending(Path::new(source)) {
        "json" => true,
        "yaml" | "yml" => false,
        _ => text.trim_start().starts_with('{'),
    };
    let mut job = spec::parse(&name, &text, json, base, photos_max)?;
    if source != STDIN {
        job.name = job.name.or_else(|| name_from(&[source.to_string()]));
    }
    Ok(job)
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
