//! Tells the failures that may pass from those that need a person.

use std::error::Error;
use std::fmt;
use std::iter::successors;

use aws_credential_types::provider::error::CredentialsError;
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};

use crate::chain;

/// Why a request to AWS has failed. Each variant has a message for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AwsError {
    /// No whole answer came, or AWS is busy or broken. The same request may work later.
    Unreachable(String),
    /// The request, its credentials or their permissions are wrong.
    Refused(String),
}

impl<E: ProvideErrorMetadata + Error + 'static> From<SdkError<E>> for AwsError {
    fn from(error: SdkError<E>) -> AwsError {
        let may_pass = match &error {
            SdkError::ConstructionFailure(_) => false,
            SdkError::ServiceError(answer) => {
                may_pass(answer.raw().status().as_u16(), error.code().unwrap_or_default())
            }
            _ => successors(error.source(), |&cause| cause.source())
                .find_map(|cause| cause.downcast_ref::<CredentialsError>())
                .is_none_or(|cause| matches!(cause, CredentialsError::ProviderTimedOut(_))),
        };
        let why = match (error.code(), error.message()) {
            (Some(code), Some(message)) => format!("{code}: {message}"),
            _ => chain(&error),
        };
        if may_pass {
            AwsError::Unreachable(why)
        } else {
            AwsError::Refused(why)
        }
    }
}

/// S3 can fail after it has sent the status 200. Its time-outs and the throttling of KMS come with 400.
fn may_pass(status: u16, code: &str) -> bool {
    matches!(status, 200 | 408 | 429 | 500 | 502..) || code == "RequestTimeout" || code.contains("Throttl")
}

impl fmt::Display for AwsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (AwsError::Unreachable(why) | AwsError::Refused(why)) = self;
        f.write_str(why)
    }
}

impl Error for AwsError {}
