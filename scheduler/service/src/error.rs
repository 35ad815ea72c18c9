//! Why a call failed, in terms that every door can translate.

use std::ops::Range;
use std::time::Duration;

use rebound_core::codec::client;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::types::{MILLISECOND, ReplicaId};
use rebound_proto::v1;

/// Range of the random retry delay that callers get with a temporary refusal, in µs. It keeps callers that were refused
/// together from returning together.
const RETRY_AFTER: Range<u64> = 100 * MILLISECOND..300 * MILLISECOND;

/// The kind of a failure. Names and numbers are those of `google.rpc.Code`, which also maps them to HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCode {
    /// A call that this server passed on was cancelled.
    Cancelled = 1,
    /// A call that this server passed on has failed for a reason that it does not know.
    Unknown = 2,
    /// The request breaks a rule.
    InvalidArgument = 3,
    /// The time limit has expired, and nothing was changed.
    DeadlineExceeded = 4,
    /// What the request names does not exist.
    NotFound = 5,
    /// The caller may not make this call.
    PermissionDenied = 7,
    /// A quota or a limit is reached.
    ResourceExhausted = 8,
    /// This server does not lead, or speaks another protocol.
    FailedPrecondition = 9,
    /// The request conflicts with another one.
    Aborted = 10,
    /// A message is too long.
    OutOfRange = 11,
    /// There is no such call.
    Unimplemented = 12,
    /// This server has a bug.
    Internal = 13,
    /// The call may succeed later. It may also have had its effect.
    Unavailable = 14,
    /// Stored data cannot be read.
    DataLoss = 15,
    /// The caller has not proved who it is.
    Unauthenticated = 16,
}

/// Why a call failed. The code is for any client; the details are for Rebound's own.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: ErrorCode,
    pub message: String,
    /// The refused field, the limit, the leader's address, or when to try again.
    pub details: Option<Box<v1::Refusal>>,
    /// The `kind` under which a door counts the error in `rebound_calls_refused_total`; `None`: it is not counted.
    pub metric: Option<&'static str>,
    /// The server to ask instead of this one.
    pub(crate) leader: Option<ReplicaId>,
}

impl ApiError {
    /// An error without details.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> ApiError {
        ApiError {
            code,
            message: message.into(),
            details: None,
            metric: None,
            leader: None,
        }
    }

    /// Adds the details.
    #[must_use]
    pub fn with_details(self, details: v1::Refusal) -> ApiError {
        let details = Some(Box::new(details));
        ApiError { details, ..self }
    }

    pub(crate) fn counted(self, kind: &'static str) -> ApiError {
        let metric = Some(kind);
        ApiError { metric, ..self }
    }

    /// Refuses a field of the request.
    pub fn invalid(field: &'static str, why: impl Into<String>) -> ApiError {
        let why = why.into();
        CommandError::Invalid { field, why }.into()
    }

    /// Refuses a caller that has not proved who it is.
    pub fn unauthenticated(why: impl Into<String>) -> ApiError {
        ApiError::new(ErrorCode::Unauthenticated, why).counted("unauthenticated")
    }

    /// Refuses a caller that may not do this.
    pub fn denied(why: impl Into<String>) -> ApiError {
        ApiError::new(ErrorCode::PermissionDenied, why).counted("denied")
    }

    /// Refuses a call because a limit of this server is reached. The caller should retry a little later, or try another
    /// server.
    pub fn overloaded(what: &'static str) -> ApiError {
        overloaded(what).into()
    }

    /// Refuses a call that may succeed soon, and says after what time to retry it.
    pub fn unavailable(why: &str) -> ApiError {
        let details = v1::Refusal {
            message: why.to_owned(),
            retry_after_us: rand::random_range(RETRY_AFTER),
            ..Default::default()
        };
        let error = ApiError::new(ErrorCode::Unavailable, why);
        error.with_details(details).counted("unavailable")
    }

    /// Use this for the error of a read that follows a successful write. It tells the caller that the outcome is unknown:
    /// the read's own error would wrongly suggest that the write had no effect.
    pub fn after_write(self) -> ApiError {
        use ErrorCode::{DeadlineExceeded, FailedPrecondition, ResourceExhausted};
        match self.code {
            DeadlineExceeded | FailedPrecondition | ResourceExhausted => RequestError::Unknown.into(),
            _ => self,
        }
    }
}

/// Refuses a request because a limit of this server is reached.
pub fn overloaded(what: &'static str) -> RequestError {
    RequestError::Overloaded {
        what,
        retry_after: Duration::from_micros(rand::random_range(RETRY_AFTER)),
    }
}

impl From<RequestError> for ApiError {
    fn from(refused: RequestError) -> ApiError {
        let (code, kind) = match &refused {
            RequestError::NotLeader { .. } => (ErrorCode::FailedPrecondition, "not_leader"),
            RequestError::Overloaded { .. } => (ErrorCode::ResourceExhausted, "overloaded"),
            RequestError::Unknown => (ErrorCode::Unavailable, "unknown"),
            RequestError::Timeout => (ErrorCode::DeadlineExceeded, "timeout"),
            RequestError::Rejected(
                CommandError::NotFound { .. }
                | CommandError::NoSuchUser { .. }
                | CommandError::Missing { .. },
            ) => (ErrorCode::NotFound, "not_found"),
            RequestError::Rejected(
                CommandError::Conflict { .. } | CommandError::Changed { .. } | CommandError::NameTaken,
            ) => (ErrorCode::Aborted, "conflict"),
            RequestError::Rejected(CommandError::Quota { .. }) => (ErrorCode::ResourceExhausted, "quota"),
            RequestError::Rejected(CommandError::Full { .. }) => (ErrorCode::ResourceExhausted, "full"),
            RequestError::Rejected(_) => (ErrorCode::InvalidArgument, "rejected"),
        };
        let details = client::refusal(&refused, String::new());
        let mut error = ApiError::new(code, refused.to_string()).with_details(details);
        if let RequestError::NotLeader { leader } = refused {
            error.leader = leader;
        }
        error.counted(kind)
    }
}

impl From<CommandError> for ApiError {
    fn from(rejected: CommandError) -> ApiError {
        RequestError::Rejected(rejected).into()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn those_who_are_turned_away_are_told_different_times_to_come_back() {
        let overloaded: fn() -> ApiError = || ApiError::overloaded("too much");
        let unavailable: fn() -> ApiError = || ApiError::unavailable("not now");
        for (refuse, code, kind) in [
            (
                overloaded,
                ErrorCode::ResourceExhausted,
                v1::refusal::Kind::Overloaded,
            ),
            (
                unavailable,
                ErrorCode::Unavailable,
                v1::refusal::Kind::Unspecified,
            ),
        ] {
            assert_eq!(refuse().code, code);
            let hints: Vec<_> = (0..50).map(|_| refuse().details.unwrap()).collect();
            assert!(hints.iter().all(|hint| hint.kind() == kind));
            let times: BTreeSet<u64> = hints.iter().map(|hint| hint.retry_after_us).collect();
            assert!(times.iter().all(|time| RETRY_AFTER.contains(time)), "{times:?}");
            assert!(times.len() > 1, "{times:?}");
        }
    }
}
