//! How the program ends: exit codes and error output.

use std::io::{self, Write};
use std::process::ExitCode;

use rebound_pricer::error::FileError;
use rebound_pricer::money::shown;
use serde::Serialize;

use crate::output::Format;

/// Exit code for errors without a code of their own.
pub const FAILED: u8 = 1;
/// Exit code for an invalid command line, and for a file that is invalid or cannot be read.
pub const USAGE: u8 = 2;
/// Exit code if a requested pool, or data for the command, does not exist.
pub const NOT_FOUND: u8 = 4;

/// Why the program failed.
#[derive(Debug)]
pub struct Failure {
    exit: u8,
    kind: &'static str,
    message: String,
    field: Option<String>,
}

impl Failure {
    /// Creates an error about an invalid command line.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(USAGE, "usage", message)
    }

    /// Creates an error about a requested pool or data that does not exist.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(NOT_FOUND, "not_found", message)
    }

    /// Creates an error without an exit code of its own.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(FAILED, "failed", message)
    }

    /// The error message for people.
    pub fn message(&self) -> &str {
        &self.message
    }

    fn new(exit: u8, kind: &'static str, message: impl Into<String>) -> Self {
        Self {
            exit,
            kind,
            // Remove control characters: the message may quote a file's content, and a terminal would interpret them.
            message: message
                .into()
                .chars()
                .filter(|c| *c == '\n' || !c.is_control())
                .collect(),
            field: None,
        }
    }

    /// Prints the error to stderr and, in the JSON formats, also as a JSON value to stdout. Returns the exit code. If
    /// the error is a closed pipe, prints nothing and returns 0.
    pub fn end(self, format: Format) -> ExitCode {
        if self.exit == 0 {
            return ExitCode::SUCCESS;
        }
        eprintln!("rebound-pricer: {}", self.message);
        if format != Format::Table {
            let body = Body {
                error: Detail {
                    code: self.exit,
                    kind: self.kind,
                    message: &self.message,
                    field: self.field.as_deref(),
                },
            };
            if let Ok(text) = serde_json::to_string(&body) {
                // If stdout is gone as well, there is nowhere left to report to.
                let _ = writeln!(io::stdout(), "{text}");
            }
        }
        ExitCode::from(self.exit)
    }
}

#[derive(Serialize)]
struct Body<'a> {
    error: Detail<'a>,
}

#[derive(Serialize)]
struct Detail<'a> {
    code: u8,
    kind: &'static str,
    message: &'a str,
    field: Option<&'a str>,
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        let field = (!error.field.is_empty()).then(|| shown(&error.field));
        Self {
            field,
            ..Self::new(USAGE, "file", error.to_string())
        }
    }
}

impl From<io::Error> for Failure {
    /// A closed pipe (as from `| head`) is not a failure: the reader wants no more output.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(0, "broken_pipe", "");
        }
        Self::failed(format!("cannot write the output: {error}"))
    }
}
