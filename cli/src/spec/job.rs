//! Reads the fields of a job specification. `docs/job-spec.schema.json` describes the same fields for editors. Start
//! with [`parse`].

use rebound_core::limits::{ATTEMPTS_MAX, KEY_BYTES_MAX, LABELS_MAX, NAME_BYTES_MAX, PRIORITY_MAX};
use rebound_proto::limits::PARAMETERS_BYTES_MAX;
use rebound_proto::v1::job_spec::Deadline;
use rebound_proto::v1::{Label, Resources};

use super::node::{self, Key, Node, Value};
use super::photos::{PhotoCollector, Photos};
use super::value;
use super::{SpecError, ValueError};

/// The only version of the format of job specifications so far.
const VERSION: u32 = 1;
/// Maximum number of GPUs that one photo may ask for.
const GPUS_MAX: u32 = 64;

/// The names of all top-level fields of a job specification.
pub(super) const FIELDS: [&str; 15] = [
    "version",
    "name",
    "recogniser",
    "parameters",
    "region",
    "resources",
    "priority",
    "deadline",
    "drop_late",
    "minute_usd",
    "photo_timeout",
    "max_attempts",
    "labels",
    "idempotency_key",
    "photos",
];
/// The names of all fields of `resources` in a job specification.
const RESOURCES: [&str; 3] = ["cpu", "memory", "gpus"];
/// The keys with which a single entry of a specification's `photos` list can name many photos.
const SOURCES: [&str; 3] = ["dir", "glob", "list"];

/// The contents of a job specification. Fields that the file leaves out are `None`, empty or false.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JobFile {
    /// The job's name.
    pub name: Option<String>,
    /// The recogniser's name, with `@` and its digest if it is pinned.
    pub recogniser: Option<String>,
    /// The JSON object that the recogniser's program gets with each photo.
    pub parameters: Option<String>,
    /// The region of the photos' bucket.
    pub region: Option<String>,
    /// The resources that each photo needs.
    pub resources: Option<Resources>,
    /// The job's priority, 0 to 100; jobs with a higher one run first.
    pub priority: Option<u32>,
    /// When the whole job should be done.
    pub deadline: Option<Deadline>,
    /// Whether photos whose deadline has passed are dropped instead of run.
    pub drop_late: bool,
    /// How much it is worth to finish a thousand photos one minute sooner, in millionths of USD.
    pub minute_micro_usd: Option<u64>,
    /// Longest time that the recogniser may spend on one photo, in µs.
    pub photo_timeout_us: Option<u64>,
    /// Maximum number of failed attempts of a task; then it fails permanently. Attempts that were lost with their
    /// worker do not count.
    pub max_attempts: Option<u32>,
    /// The job's labels, in the order of the file.
    pub labels: Vec<Label>,
    /// The idempotency key: submitting the same photos again with the same key returns the same job.
    pub idempotency_key: Option<String>,
}

/// The place of a value in a specification file, for error messages.
struct Location<'a> {
    file: &'a str,
    field: String,
    line: u64,
    column: u64,
}

impl Location<'_> {
    fn error(&self, mistake: impl Into<ValueError>) -> SpecError {
        let ValueError(message) = mistake.into();
        SpecError {
            file: self.file.into(),
            line: self.line,
            column: self.column,
            field: self.field.clone(),
            message,
        }
    }
}

/// The field `photos` of a specification. What it stands for depends on the recogniser, so it is read last.
#[derive(Debug)]
pub struct PhotosField {
    file: String,
    node: Node,
}

/// Parses the specification `text` of `file`: as JSON if `json`, else as YAML.
pub fn parse(file: &str, text: &str, json: bool) -> Result<(JobFile, PhotosField), SpecError> {
    let root = node::parse(file, text, json)?;
    let Value::Map(fields) = &root.value else {
        let message = format!(
            "a job specification is a mapping that begins with `version: 1`, not {}",
            { root.value.describe() }
        );
        return Err(SpecError {
            line: root.line,
            column: root.column,
            ..SpecError::of_file(file, message)
        });
    };
    let mut job = JobFile::default();
    let (mut has_version, mut photos) = (false, None);
    for (key, node) in fields {
        let location = Location {
            file,
            field: key.name.clone(),
            line: node.line,
            column: node.column,
        };
        match key.name.as_str() {
            "version" => {
                has_version = version(&node.value)
                    .map(|()| true)
                    .map_err(|m| location.error(m))?
            }
            "name" => job.name = Some(text_of(node, value::job_name).map_err(|m| location.error(m))?),
            "recogniser" => job.recogniser = Some(text_of(node, recogniser).map_err(|m| location.error(m))?),
            "parameters" => {
                job.parameters = Some(json_object(&node.value.to_json()).map_err(|m| location.error(m))?)
            }
            "region" => job.region = Some(text_of(node, region).map_err(|m| location.error(m))?),
            "resources" => job.resources = Some(resources(file, node)?),
            "priority" => {
                job.priority = Some(
                    node.value
                        .as_integer(0, PRIORITY_MAX)
                        .map_err(|m| location.error(m))?,
                )
            }
            "deadline" => {
                job.deadline = Some(with_unit(node, value::deadline).map_err(|m| location.error(m))?)
            }
            "drop_late" => job.drop_late = node.value.as_bool().map_err(|m| location.error(m))?,
            "minute_usd" => {
                job.minute_micro_usd = Some(with_unit(node, value::dollars).map_err(|m| location.error(m))?);
            }
            "photo_timeout" => {
                job.photo_timeout_us =
                    Some(with_unit(node, value::photo_timeout).map_err(|m| location.error(m))?);
            }
            "max_attempts" => {
                job.max_attempts = Some(
                    node.value
                        .as_integer(1, ATTEMPTS_MAX)
                        .map_err(|m| location.error(m))?,
                )
            }
            "labels" => job.labels = labels(file, node)?,
            "idempotency_key" => {
                job.idempotency_key = Some(text_of(node, key_text).map_err(|m| location.error(m))?)
            }
            "photos" => photos = Some(node.clone()),
            _ => return Err(unknown_field(file, "", key, &FIELDS)),
        }
    }
    match photos {
        _ if !has_version => Err(missing(file, &root, "version", "is missing; write `version: 1`")),
        None => Err(missing(
            file,
            &root,
            "photos",
            "is missing; name the photos by path, {dir: …}, {glob: …} or {list: …}",
        )),
        Some(node) => Ok((
            job,
            PhotosField {
                file: file.to_owned(),
                node,
            },
        )),
    }
}

fn missing(file: &str, root: &Node, field: &str, message: &str) -> SpecError {
    Location {
        file,
        field: field.into(),
        line: root.line,
        column: root.column,
    }
    .error(message)
}

fn unknown_field(file: &str, parent: &str, key: &Key, known: &[&str]) -> SpecError {
    let field = if parent.is_empty() {
        key.name.clone()
    } else {
        format!("{parent}.{}", key.name)
    };
    let location = Location {
        file,
        field,
        line: key.line,
        column: key.column,
    };
    location.error(format!("no such field; there are: {}", known.join(", ")))
}

fn version(value: &Value) -> Result<(), ValueError> {
    match value {
        Value::Whole(n) if *n == i128::from(VERSION) => Ok(()),
        other => Err(format!("must be {VERSION}, the only version, not {}", other.describe()).into()),
    }
}

fn text_of<T>(node: &Node, read: impl Fn(&str) -> Result<T, ValueError>) -> Result<T, ValueError> {
    read(node.value.text()?)
}

/// Like [`text_of`], but also accepts a bare number, and passes it to the callback `read` as text. A bare number is
/// valid for `cpu` and `minute_usd`. For other fields, the callback returns an error that asks for a unit.
fn with_unit<T>(node: &Node, read: impl Fn(&str) -> Result<T, ValueError>) -> Result<T, ValueError> {
    match &node.value {
        Value::Whole(number) => read(&number.to_string()),
        Value::Number(number) => read(&number.to_string()),
        other => read(other.text()?),
    }
}

/// Checks the parameters of a job, and writes them without spaces.
pub fn parameters(text: &str) -> Result<String, String> {
    json_object(&serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?)
}

fn json_object(value: &serde_json::Value) -> Result<String, String> {
    match value.to_string() {
        _ if !value.is_object() => Err(r#"must be an object, such as {"threshold": 0.5}"#.to_owned()),
        text if text.len() > PARAMETERS_BYTES_MAX => {
            Err(format!("may have at most {PARAMETERS_BYTES_MAX} bytes"))
        }
        text => Ok(text),
    }
}

/// Checks a recogniser's name: the name alone, or with `@` and at least 8 hex digits of its manifest's sha256.
pub fn recogniser(text: &str) -> Result<String, ValueError> {
    let (name, digest) = text
        .split_once('@')
        .map_or((text, None), |(name, digest)| (name, Some(digest)));
    if name.is_empty()
        || name.len() > NAME_BYTES_MAX
        || !name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    {
        let rule = format!("1 to {NAME_BYTES_MAX} letters, digits, `-`, `_` or `.`");
        return Err(format!("must be a recogniser's name: {rule}, as `rebound worker list` shows it").into());
    }
    if digest.is_some_and(|d| !(8..=64).contains(&d.len()) || !d.chars().all(|c| c.is_ascii_hexdigit())) {
        return Err("after `@` must come 8 to 64 hex digits of the manifest's sha256".into());
    }
    // Servers expect digests in lower case.
    let digest = digest.map(str::to_ascii_lowercase);
    Ok(digest.map_or(name.to_owned(), |digest| format!("{name}@{digest}")))
}

/// Checks whether a text has the form of an AWS region's name.
pub fn region(text: &str) -> Result<String, ValueError> {
    if rebound_core::policy::is_region(text) {
        Ok(text.to_string())
    } else {
        Err("is not a region; write one such as eu-central-1".into())
    }
}

/// Checks an idempotency key.
pub fn key_text(text: &str) -> Result<String, ValueError> {
    match text.len() {
        0 => Err("is empty; leave it out to get a random one".into()),
        n if n > KEY_BYTES_MAX => Err(format!("has {n} bytes; at most {KEY_BYTES_MAX} are allowed").into()),
        _ => Ok(text.to_string()),
    }
}

fn resources(file: &str, node: &Node) -> Result<Resources, SpecError> {
    let location = Location {
        file,
        field: "resources".into(),
        line: node.line,
        column: node.column,
    };
    let Value::Map(fields) = &node.value else {
        return Err(location.error(format!(
            "must be a mapping of {}, not {}",
            RESOURCES.join(", "),
            node.value.describe()
        )));
    };
    let mut resources = Resources::default();
    for (key, node) in fields {
        let field = format!("resources.{}", key.name);
        let location = Location {
            file,
            field,
            line: node.line,
            column: node.column,
        };
        match key.name.as_str() {
            "cpu" => resources.milli_cpu = with_unit(node, value::cpu).map_err(|m| location.error(m))?,
            "memory" => {
                resources.memory_mib = with_unit(node, value::memory).map_err(|m| location.error(m))?
            }
            "gpus" => {
                resources.gpus = node
                    .value
                    .as_integer(0, GPUS_MAX)
                    .map_err(|m| location.error(m))?
            }
            _ => return Err(unknown_field(file, "resources", key, &RESOURCES)),
        }
    }
    Ok(resources)
}

fn labels(file: &str, node: &Node) -> Result<Vec<Label>, SpecError> {
    let location = Location {
        file,
        field: "labels".into(),
        line: node.line,
        column: node.column,
    };
    let Value::Map(fields) = &node.value else {
        return Err(location.error(format!(
            "must be a mapping of names to texts, not {}",
            node.value.describe()
        )));
    };
    if fields.len() > LABELS_MAX {
        return Err(location.error(format!(
            "{} labels; at most {LABELS_MAX} are allowed",
            fields.len()
        )));
    }
    let read = |(key, node): &(Key, Node)| {
        let value_at = Location {
            file,
            field: format!("labels.{}", key.name),
            line: node.line,
            column: node.column,
        };
        let key_at = Location {
            file,
            field: "labels".into(),
            line: key.line,
            column: key.column,
        };
        let key = value::job_name(&key.name)
            .map_err(|ValueError(m)| key_at.error(format!("a label's name {m}")))?;
        let value = text_of(node, label_value).map_err(|m| value_at.error(m))?;
        Ok(Label { key, value })
    };
    fields.iter().map(read).collect()
}

fn label_value(text: &str) -> Result<String, ValueError> {
    match text.len() {
        n if n > NAME_BYTES_MAX => Err(format!("has {n} bytes; at most {NAME_BYTES_MAX} are allowed").into()),
        _ => Ok(text.to_string()),
    }
}

/// Parses a label of the command line, `KEY=VALUE`.
pub fn label(text: &str) -> Result<Label, ValueError> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    let key = value::job_name(key).map_err(|ValueError(why)| format!("the label's name {why}"))?;
    let value = label_value(value).map_err(|ValueError(why)| format!("the label's value {why}"))?;
    Ok(Label { key, value })
}

impl PhotosField {
    /// Adds the tasks that the field names.
    pub fn add_to(&self, collector: &mut PhotoCollector) -> Result<(), SpecError> {
        let PhotosField { file, node } = self;
        match &node.value {
            Value::List(entries) => {
                for (i, entry) in entries.iter().enumerate() {
                    add(file, &format!("photos[{i}]"), entry, collector)?;
                }
            }
            _ => add(file, "photos", node, collector)?,
        }
        if collector.is_empty() {
            return Err(missing(
                file,
                node,
                "photos",
                "names no photo; a job has at least one",
            ));
        }
        Ok(())
    }
}

/// Adds the photos that one entry of the field `photos` names.
fn add(file: &str, field: &str, node: &Node, collector: &mut PhotoCollector) -> Result<(), SpecError> {
    let at = |field: String, line, column| Location {
        file,
        field,
        line,
        column,
    };
    let (photos, at) = match &node.value {
        Value::Map(fields) => {
            let [(key, value)] = fields.as_slice() else {
                let at = at(field.into(), node.line, node.column);
                return Err(at.error(format!("must have exactly one of {}", SOURCES.join(", "))));
            };
            let at = at(format!("{field}.{}", key.name), value.line, value.column);
            let text = value.value.text().map_err(|m| at.error(m))?;
            let photos = match key.name.as_str() {
                "dir" => Photos::Dir(text.into()),
                "glob" => Photos::Glob(text.into()),
                "list" => Photos::List(text.into()),
                _ => return Err(unknown_field(file, field, key, &SOURCES)),
            };
            (photos, at)
        }
        other => {
            let at = at(field.into(), node.line, node.column);
            (
                Photos::Any(other.text().map_err(|m| at.error(m))?.to_string()),
                at,
            )
        }
    };
    // An error inside a list file already names that file and line, so return it unchanged. Other errors get the
    // position of this entry in the specification.
    collector.add(&photos).map_err(|error| {
        if error.file.is_empty() {
            at.error(error.message)
        } else {
            error
        }
    })
}

#[cfg(test)]
#[path = "job_tests.rs"]
mod tests;
