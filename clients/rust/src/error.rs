//! Errors of a call to the cluster.

use std::time::Duration;

use prost::Message;
use rebound_proto::v1::{Refusal, refusal::Kind};
use tonic::{Code, Status};

/// Why a call failed. Most calls are retried until their time limit, if retrying is safe. Backups and calls to one
/// specific server are not retried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The request is invalid. Usually the server says so, sometimes the client itself.
    #[error("{}", with_field(field, message))]
    Rejected {
        /// What is wrong with the request.
        message: String,
        /// Name of the request's field at fault; may be empty.
        field: String,
        /// If an append skipped photos: the index of the photo that the server expects next; else 0.
        expected_offset: u64,
    },
    /// The request contradicts what the cluster already has: for example, its idempotency key was used before with
    /// different content.
    #[error("conflict: {message}")]
    Conflict {
        /// What the request contradicts.
        message: String,
    },
    /// Something that the request names, such as a job or a worker, does not exist.
    #[error("not found: {message}")]
    NotFound {
        /// The server's message.
        message: String,
    },
    /// A limit of the environment was reached.
    #[error("{}", with_field(field, message))]
    Quota {
        /// The server's message.
        message: String,
        /// Name of the limited quantity.
        field: String,
        /// The time at which the quota may allow a retry, in µs since 1970; 0 if unknown.
        retry_at_us: u64,
    },
    /// The caller may not make this request, or has not proved who it is.
    #[error("denied: {message}")]
    Denied {
        /// The server's message.
        message: String,
    },
    /// The server or the cluster is overloaded.
    #[error("the cluster is overloaded: {message}; try again in {retry_after:?}")]
    Overloaded {
        /// The server's message.
        message: String,
        /// How long the server asked to wait before the next try; zero if it did not say.
        retry_after: Duration,
    },
    /// The server that answered last is not the leader.
    #[error("no server leads the cluster: {message}")]
    NoLeader {
        /// Which server answered, with its message, and which servers could not be reached.
        message: String,
    },
    /// No connection to a server could be opened.
    #[error("no server could be reached: {message}")]
    Unreachable {
        /// Each address that was tried, with its error.
        message: String,
    },
    /// The request may or may not have taken effect.
    #[error("the outcome is not known: {message}")]
    Unknown {
        /// Which server was asked, and what went wrong.
        message: String,
    },
    /// The time limit passed without a result. The request may still have taken effect.
    #[error("no answer in time: {message}")]
    Timeout {
        /// Error message that names the server that was asked last. If no server was asked, it states the time limit.
        message: String,
    },
    /// The server failed, or sent an answer that this program cannot read.
    #[error("the server failed: {message}")]
    Internal {
        /// The server's message.
        message: String,
    },
}

fn with_field(field: &str, message: &str) -> String {
    if field.is_empty() {
        message.to_string()
    } else {
        format!("{field}: {message}")
    }
}

/// How one try of a call failed, before the decision whether to try again.
#[derive(Debug)]
pub(super) enum AttemptError {
    /// The server is not the leader. `leader` is the leader's address, if the server knows it.
    NotLeader { leader: Option<String>, message: String },
    /// The server is overloaded: try again after `retry_after`.
    Overloaded { retry_after: Duration, message: String },
    /// The request may or may not have taken effect.
    Unknown { message: String },
    /// The server did not finish within the time limit that the request gave it.
    Timeout { message: String },
    /// The call ends with this error, without another try.
    Final(ClientError),
}

/// Interprets a gRPC status: by the [`Refusal`] in its details, or by its code if there is none.
pub(super) fn attempt_error(status: &Status) -> AttemptError {
    let message = status.message().to_string();
    let refusal = if status.details().is_empty() {
        None
    } else {
        Refusal::decode(status.details()).ok()
    };
    match refusal.as_ref().map(Refusal::kind) {
        None | Some(Kind::Unspecified) => by_code(status.code(), message),
        Some(kind) => by_kind(kind, refusal.unwrap_or_default(), message),
    }
}

fn by_kind(kind: Kind, refusal: Refusal, status_message: String) -> AttemptError {
    let Refusal {
        message,
        field,
        leader,
        retry_after_us,
        expected_offset,
        retry_at_us,
        ..
    } = refusal;
    let message = if message.is_empty() {
        status_message
    } else {
        message
    };
    match kind {
        Kind::NotLeader => AttemptError::NotLeader {
            leader: (!leader.is_empty()).then_some(leader),
            message,
        },
        Kind::Rejected => AttemptError::Final(ClientError::Rejected {
            message,
            field,
            expected_offset,
        }),
        Kind::Conflict => AttemptError::Final(ClientError::Conflict { message }),
        Kind::NotFound => AttemptError::Final(ClientError::NotFound { message }),
        Kind::Quota => AttemptError::Final(ClientError::Quota {
            message,
            field,
            retry_at_us,
        }),
        Kind::Overloaded => AttemptError::Overloaded {
            retry_after: Duration::from_micros(retry_after_us),
            message,
        },
        Kind::Unknown => AttemptError::Unknown { message },
        Kind::Denied => AttemptError::Final(ClientError::Denied { message }),
        Kind::Timeout => AttemptError::Timeout { message },
        Kind::Unspecified => AttemptError::Final(ClientError::Internal { message }),
    }
}

fn by_code(code: Code, message: String) -> AttemptError {
    let rejected = |message| ClientError::Rejected {
        message,
        field: String::new(),
        expected_offset: 0,
    };
    match code {
        Code::FailedPrecondition => AttemptError::NotLeader {
            leader: None,
            message,
        },
        Code::InvalidArgument | Code::OutOfRange => AttemptError::Final(rejected(message)),
        Code::Aborted | Code::AlreadyExists => AttemptError::Final(ClientError::Conflict { message }),
        Code::NotFound => AttemptError::Final(ClientError::NotFound { message }),
        Code::ResourceExhausted => AttemptError::Overloaded {
            retry_after: Duration::ZERO,
            message,
        },
        Code::PermissionDenied | Code::Unauthenticated => {
            AttemptError::Final(ClientError::Denied { message })
        }
        Code::DeadlineExceeded => AttemptError::Timeout { message },
        // The connection broke or the server stopped while the request was under way.
        Code::Unavailable | Code::Cancelled | Code::Unknown => AttemptError::Unknown { message },
        Code::Unimplemented => AttemptError::Final(ClientError::Internal {
            message: format!("{message} (the server is of another version, or not a Rebound server)"),
        }),
        Code::Ok | Code::Internal | Code::DataLoss => AttemptError::Final(ClientError::Internal {
            message: format!("{code:?}: {message}"),
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn status(code: Code, refusal: Refusal) -> Status {
        Status::with_details(code, "status", refusal.encode_to_vec().into())
    }

    #[test]
    fn the_typed_refusal_wins_over_the_code() {
        let refusal = Refusal {
            kind: Kind::NotLeader as i32,
            message: "ask 3".into(),
            leader: "127.0.0.1:7403".into(),
            ..Default::default()
        };
        let AttemptError::NotLeader { leader, message } = attempt_error(&status(Code::Unavailable, refusal))
        else {
            panic!("a NotLeader is read as one");
        };
        assert_eq!(
            (leader.as_deref(), message.as_str()),
            (Some("127.0.0.1:7403"), "ask 3")
        );
    }

    #[test]
    fn a_gap_says_where_to_go_on() {
        let refusal = Refusal {
            kind: Kind::Rejected as i32,
            message: "a gap".into(),
            field: "offset".into(),
            expected_offset: 12,
            ..Default::default()
        };
        let AttemptError::Final(error) = attempt_error(&status(Code::InvalidArgument, refusal)) else {
            panic!("a rejection is final");
        };
        let wanted = ClientError::Rejected {
            message: "a gap".into(),
            field: "offset".into(),
            expected_offset: 12,
        };
        assert_eq!(error, wanted);
        assert_eq!(error.to_string(), "offset: a gap");
    }

    #[test]
    fn a_status_without_detail_goes_by_its_code() {
        let answer = attempt_error(&Status::resource_exhausted("busy"));
        assert_matches!(
            answer,
            AttemptError::Overloaded {
                retry_after: Duration::ZERO,
                ..
            }
        );
        let answer = attempt_error(&Status::unavailable("broken"));
        assert_matches!(answer, AttemptError::Unknown { .. });
        let answer = attempt_error(&Status::with_details(
            Code::NotFound,
            "gone",
            vec![0xff_u8].into(),
        ));
        assert_matches!(answer, AttemptError::Final(ClientError::NotFound { .. }));
    }
}
