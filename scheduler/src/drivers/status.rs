//! Translates between [`ApiError`] and gRPC's status, for the calls that this server answers and for those that it makes.

use prost::Message as _;
use rebound_proto::v1;
use rebound_service::backend::{ApiError, ErrorCode};
use tonic::{Code, Status};

use crate::telemetry;

/// The status with which a call is refused. Also counts the refusal.
pub fn to_status(error: impl Into<ApiError>) -> Status {
    let error = error.into();
    if let Some(kind) = error.metric {
        telemetry::refused(kind);
    }
    let details = error.details.map(|details| details.encode_to_vec());
    Status::with_details(
        Code::from(error.code as i32),
        error.message,
        details.unwrap_or_default().into(),
    )
}

/// The error of a call that this server has passed on to another.
pub fn from_status(status: Status) -> ApiError {
    let code = match status.code() {
        Code::InvalidArgument => ErrorCode::InvalidArgument,
        Code::DeadlineExceeded => ErrorCode::DeadlineExceeded,
        Code::NotFound => ErrorCode::NotFound,
        Code::PermissionDenied => ErrorCode::PermissionDenied,
        Code::ResourceExhausted => ErrorCode::ResourceExhausted,
        Code::FailedPrecondition => ErrorCode::FailedPrecondition,
        Code::Aborted => ErrorCode::Aborted,
        Code::Unimplemented => ErrorCode::Unimplemented,
        Code::Internal => ErrorCode::Internal,
        Code::Unavailable => ErrorCode::Unavailable,
        Code::DataLoss => ErrorCode::DataLoss,
        Code::Unauthenticated => ErrorCode::Unauthenticated,
        Code::Cancelled => ErrorCode::Cancelled,
        Code::OutOfRange => ErrorCode::OutOfRange,
        Code::Ok | Code::Unknown | Code::AlreadyExists => ErrorCode::Unknown,
    };
    let error = ApiError::new(code, status.message());
    if status.details().is_empty() {
        return error;
    }
    error.with_details(refusal_of(&status))
}

/// The typed details of a refused call; empty if the status has none.
pub fn refusal_of(status: &Status) -> v1::Refusal {
    v1::Refusal::decode(status.details()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_that_is_passed_on_stays_as_it_is() {
        let details = to_status(ApiError::overloaded("too much")).details().to_vec();
        for code in (1..=16)
            .map(Code::from)
            .filter(|code| *code != Code::AlreadyExists)
        {
            for details in [details.clone(), Vec::new()] {
                let again = to_status(from_status(Status::with_details(
                    code,
                    "why",
                    details.clone().into(),
                )));
                assert_eq!(
                    (again.code(), again.message(), again.details()),
                    (code, "why", &details[..])
                );
            }
        }
    }
}
