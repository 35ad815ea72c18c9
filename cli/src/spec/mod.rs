//! Job specifications in YAML or JSON, and the photos that they name.
//!
//! [`node`] parses a file into a tree of values that know their line and column. [`job`] then reads the fields from
//! that tree one by one, so that an error can name the place and the field.

mod format;
mod job;
mod list;
mod node;
mod photos;
mod read;
mod s3;
mod table;
mod tasks;
mod value;

use std::fmt;

use rebound_console::exit::{Exit, Failure};

pub use job::{JobFile, PhotosField, key_text, label, parameters, parse, recogniser, region};
pub use list::is_spec;
pub use photos::{PhotoCollector, Photos, Rows, has_scheme, looks_like_glob};
pub use read::{read_as, read_file};
pub use s3::{buckets, download, list};
pub use table::{Base, Listing};
pub use tasks::{Tasks, no_room};
pub use value::{deadline, dollars, job_name};

/// An error in a specification, in a list of photos, or in the photos themselves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpecError {
    /// The file with the error; empty if the error is not in a file.
    pub file: String,
    /// The line of the error, from 1; 0 if the error has no place in a file.
    pub line: u64,
    /// The column of the error, from 1; 0 if it is unknown, or the error has no place in a file.
    pub column: u64,
    /// The field with the error, such as `resources.cpu` or `photos[3]`; empty if the error is not in a field.
    pub field: String,
    /// What is wrong, and how to fix it.
    pub message: String,
}

impl SpecError {
    /// An error about a file as a whole.
    pub fn of_file(file: &str, message: impl Into<String>) -> Self {
        Self {
            file: file.into(),
            line: 0,
            column: 0,
            field: String::new(),
            message: message.into(),
        }
    }
}

impl fmt::Display for SpecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        match (self.line, self.column) {
            (0, _) => parts.extend((!self.file.is_empty()).then(|| self.file.clone())),
            (line, 0) => parts.push(format!("{}:{line}", self.file)),
            (line, column) => parts.push(format!("{}:{line}:{column}", self.file)),
        }
        parts.extend((!self.field.is_empty()).then(|| self.field.clone()));
        parts.push(self.message.clone());
        f.write_str(&parts.join(": "))
    }
}

impl std::error::Error for SpecError {}

impl From<SpecError> for Failure {
    fn from(error: SpecError) -> Self {
        let field = (!error.field.is_empty()).then(|| error.field.clone());
        Self {
            exit: Exit::Usage,
            kind: "specification",
            message: error.to_string(),
            field,
        }
    }
}

/// What is wrong with one value. The caller adds the value's place to make a [`SpecError`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueError(pub String);

impl<T: Into<String>> From<T> for ValueError {
    fn from(message: T) -> Self {
        Self(message.into())
    }
}

impl From<ValueError> for SpecError {
    /// An error that has no place yet.
    fn from(ValueError(message): ValueError) -> Self {
        Self::of_file("", message)
    }
}

impl From<ValueError> for Failure {
    fn from(ValueError(message): ValueError) -> Self {
        Self::failed(message)
    }
}
