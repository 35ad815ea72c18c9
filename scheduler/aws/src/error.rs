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

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::Access;
    use crate::s3::Buckets;

    #[tokio::test]
    async fn a_busy_s3_is_told_from_one_that_refuses() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let buckets = Buckets::new("eu-west-1", Access::local(listener.local_addr().unwrap()));
        for (status, code, passes) in [
            (503, "SlowDown", true),
            (400, "RequestTimeout", true),
            (0, "ThisIsNoHttp", true),
            (403, "AccessDenied", false),
            (404, "NoSuchBucket", false),
        ] {
            let serve = async {
                let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
                while lines
                    .next_line()
                    .await
                    .unwrap()
                    .is_some_and(|line| !line.is_empty())
                {}
                let answer = format!("HTTP/1.0 {status} No\r\n\r\n<Error><Code>{code}</Code></Error>");
                lines.into_inner().write_all(answer.as_bytes()).await.unwrap();
            };
            let (answer, ()) = tokio::join!(buckets.download("shelf", "a"), serve);
            let error = answer.map(drop).unwrap_err();
            assert_eq!(
                matches!(error, AwsError::Unreachable(_)),
                passes,
                "{code}: {error}"
            );
        }
    }
}
