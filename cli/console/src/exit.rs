//! How a command ends: the exit codes that scripts may rely on, and [`Failure`], which maps every error to one of them.

use std::io;

use rebound_client::ClientError;
use rebound_pricer::error::FileError;
use rebound_pricer::money::sanitised;
use serde::Serialize;

use crate::output::Format;

/// The exit codes of the process. Their meanings never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// The command did what was asked.
    Ok = 0,
    /// The command failed for a reason without an exit code of its own.
    Failed = 1,
    /// The command line, a specification or a request is invalid.
    Usage = 2,
    /// The job was accepted, but no connected worker can run it at the moment.
    NotPlaceable = 3,
    /// What the caller named does not exist, such as a job, a task or a worker.
    NotFound = 4,
    /// The caller has no permission for this request.
    Denied = 5,
    /// The request contradicts an earlier one. For example, its idempotency key was used with other content, or
    /// somebody else changed the policy meanwhile.
    Conflict = 6,
    /// No server could be reached, the cluster has no leader, or the outcome of the call is unknown.
    NoLeader = 7,
    /// The cluster is overloaded, or a quota of the caller's environment is used up.
    Overloaded = 8,
    /// The jobs that the command waited for have ended, and at least one of their tasks failed.
    TasksFailed = 9,
    /// This server must not be started again: it was removed from its cluster, it lost its disk, a second copy of it is
    /// running, or its state has diverged from that of the other servers.
    Dismissed = 10,
    /// This build does not support the version of the cluster or of the backup: start another build.
    OtherVersion = 11,
    /// A time limit passed before the command was done.
    Timeout = 124,
}

impl From<Exit> for std::process::ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// Why a command failed.
#[derive(Debug)]
pub struct Failure {
    /// The exit code with which the process ends.
    pub exit: Exit,
    /// The kind of failure as a fixed word for programs, such as `not_found`.
    pub kind: &'static str,
    /// A sentence for people: what is wrong, and how to fix it.
    pub message: String,
    /// The option or the specification's field that caused the failure.
    pub field: Option<String>,
}

impl Failure {
    /// A mistake by the caller: exit 2.
    pub fn usage(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Usage,
            kind: "usage",
            message: message.into(),
            field: None,
        }
    }

    /// A failure for a reason without an exit code of its own: exit 1.
    pub fn failed(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Failed,
            kind: "failed",
            message: message.into(),
            field: None,
        }
    }

    /// What the caller named does not exist: exit 4.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::NotFound,
            kind: "not_found",
            message: message.into(),
            field: None,
        }
    }

    /// A time limit of this program passed: exit 124.
    pub fn timeout(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Timeout,
            kind: "timeout",
            message: message.into(),
            field: None,
        }
    }

    /// Adds the option or field that caused the failure.
    pub fn at(mut self, field: impl Into<String>) -> Self {
        self.field = Some(field.into());
        self
    }

    /// The message for people. It begins with the option or field at fault, unless the message names that itself.
    pub fn text(&self) -> String {
        match &self.field {
            Some(field) if !self.message.contains(field.as_str()) => sentence(field, &self.message),
            _ => self.message.clone(),
        }
    }

    /// Prints the failure as text on stderr. With the format `json` or `jsonl`, also prints it as one JSON value on
    /// stdout. Prints nothing if the failure is a broken pipe on stdout.
    pub fn report(&self, program: &str, format: Format) {
        if self.kind == BROKEN_PIPE {
            return;
        }
        // Indent all lines after the first, so that none looks like a separate message.
        let text = self.text();
        let lines: Vec<String> = text.lines().map(crate::output::clean).collect();
        eprintln!("{program}: {}", lines.join("\n  "));
        if matches!(format, Format::Json | Format::Jsonl) {
            let body = ErrorBody {
                error: ErrorDetail {
                    code: self.exit as u8,
                    kind: self.kind,
                    message: &self.message,
                    field: self.field.as_deref(),
                },
            };
            if let Ok(text) = serde_json::to_string(&body) {
                use io::Write;
                // Ignore errors: if stdout is closed as well, there is nowhere left to report the failure.
                let _ = writeln!(io::stdout(), "{text}");
            }
        }
    }
}

/// Joins the name of a field and what is wrong with it, as a sentence if possible: `--jobs must be 1 to 9`. Otherwise
/// there is a colon between them: `--from: no such file`.
pub fn sentence(field: &str, why: &str) -> String {
    const GOES_ON: [&str; 12] = [
        "and", "are", "has", "have", "is", "makes", "must", "names", "need", "needs", "of", "wants",
    ];
    if GOES_ON.contains(&why.split(' ').next().unwrap_or(why)) {
        format!("{field} {why}")
    } else {
        format!("{field}: {why}")
    }
}

const BROKEN_PIPE: &str = "broken_pipe";

#[derive(Serialize)]
struct ErrorBody<'a> {
    error: ErrorDetail<'a>,
}

#[derive(Serialize)]
struct ErrorDetail<'a> {
    code: u8,
    kind: &'static str,
    message: &'a str,
    field: Option<&'a str>,
}

impl From<io::Error> for Failure {
    /// Converts an error while writing to stdout. A closed pipe, as after `| head`, is a normal end: exit 0.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self {
                exit: Exit::Ok,
                kind: BROKEN_PIPE,
                message: String::new(),
                field: None,
            };
        }
        Self::failed(format!("cannot write the output: {error}"))
    }
}

impl From<FileError> for Failure {
    /// Converts an error in a file that the caller named: exit 2.
    fn from(error: FileError) -> Self {
        // The message may quote the file's content.
        let message = error
            .to_string()
            .replace(|c: char| c != '\n' && c.is_control(), "");
        Self {
            kind: "file",
            field: (!error.field.is_empty()).then(|| sanitised(&error.field)),
            ..Self::usage(message)
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let (exit, kind) = match &error {
            ClientError::Rejected { .. } => (Exit::Usage, "rejected"),
            ClientError::NotFound { .. } => (Exit::NotFound, "not_found"),
            ClientError::Denied { .. } => (Exit::Denied, "denied"),
            ClientError::Conflict { .. } => (Exit::Conflict, "conflict"),
            ClientError::NoLeader { .. } => (Exit::NoLeader, "no_leader"),
            ClientError::Unreachable { .. } => (Exit::NoLeader, "unreachable"),
            ClientError::Unknown { .. } => (Exit::NoLeader, "unknown_outcome"),
            ClientError::Overloaded { .. } => (Exit::Overloaded, "overloaded"),
            ClientError::Quota { .. } => (Exit::Overloaded, "quota"),
            ClientError::Timeout { .. } => (Exit::Timeout, "timeout"),
            ClientError::Internal { .. } => (Exit::Failed, "internal"),
        };
        let field = match &error {
            ClientError::Rejected { field, .. } | ClientError::Quota { field, .. } if !field.is_empty() => {
                Some(field.clone())
            }
            _ => None,
        };
        Self {
            exit,
            kind,
            message: error.to_string(),
            field,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn every_client_error_has_its_code() {
        let m = || "m".to_string();
        let table = [
            (
                ClientError::Rejected {
                    message: m(),
                    field: "spec.name".into(),
                    expected_offset: 0,
                },
                2,
                "rejected",
            ),
            (ClientError::NotFound { message: m() }, 4, "not_found"),
            (ClientError::Denied { message: m() }, 5, "denied"),
            (ClientError::Conflict { message: m() }, 6, "conflict"),
            (ClientError::NoLeader { message: m() }, 7, "no_leader"),
            (ClientError::Unreachable { message: m() }, 7, "unreachable"),
            (ClientError::Unknown { message: m() }, 7, "unknown_outcome"),
            (
                ClientError::Overloaded {
                    message: m(),
                    retry_after: Duration::from_secs(1),
                },
                8,
                "overloaded",
            ),
            (
                ClientError::Quota {
                    message: m(),
                    field: "idempotency_key".into(),
                    retry_at_us: 1,
                },
                8,
                "quota",
            ),
            (ClientError::Timeout { message: m() }, 124, "timeout"),
            (ClientError::Internal { message: m() }, 1, "internal"),
        ];
        for (error, code, kind) in table {
            let failure = Failure::from(error);
            assert_eq!((failure.exit as u8, failure.kind), (code, kind));
        }
    }

    #[test]
    fn a_rejection_names_its_field() {
        let error = ClientError::Rejected {
            message: "no".into(),
            field: "priority".into(),
            expected_offset: 0,
        };
        assert_eq!(Failure::from(error).field.as_deref(), Some("priority"));
    }

    #[test]
    fn people_read_which_option_is_wrong() {
        let text = |message: &str| Failure::usage(message).at("--jobs").text();
        assert_eq!(text("must be 1 to 9"), "--jobs must be 1 to 9");
        assert_eq!(text("--jobs must be 1 to 9"), "--jobs must be 1 to 9");
        assert_eq!(text("no such file"), "--jobs: no such file");
        assert_eq!(Failure::failed("no disk").text(), "no disk");
    }

    #[test]
    fn a_reader_that_went_away_is_no_failure() {
        let failure = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!(failure.exit, Exit::Ok);
    }
}
