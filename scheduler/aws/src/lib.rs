//! Access to AWS, with modules for S3 and SNS. Also checks whether a program may call a URL that a user has supplied. This
//! package depends on no other package of Rebound, so agents can use it too.

use std::error::Error;
use std::iter::successors;

use aws_config::meta::ProviderChainError;
use aws_credential_types::provider::error::CredentialsError;

mod access;
pub mod allowlist;
mod credentials;
mod error;
pub mod s3;
pub mod sns;

pub use access::{Access, Proxy, REQUEST_TIMEOUT};
pub use aws_config::SdkConfig;
pub use error::AwsError;

/// The text from [`chain`] begins with this if a request was not sent because no credentials could be loaded.
pub const CREDENTIALS: &str = "credentials: ";
const NONE: &str = "none were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give this machine \
                    an instance profile";
const EXPORT: &str = "profiles with SSO, `aws login` or credential_process cannot be read; first run \
                      `eval \"$(aws configure export-credentials --format env)\"`";
/// The credential providers whose errors are worth showing. The other providers that the SDK tries merely report that
/// they are not configured.
const TELLING: [&str; 2] = ["Profile", "Ec2InstanceMetadata"];

/// Formats an error and its causes in one line. The SDK's own format dumps the error's fields over several lines.
pub fn chain(error: &dyn Error) -> String {
    let mut behind = successors(error.source(), |&error| error.source());
    match behind.find_map(|error| error.downcast_ref::<CredentialsError>()) {
        // The errors that wrap this one only say that a request could not be sent, so leave them out.
        Some(error) => {
            let why = none(error).unwrap_or_else(|| line(error));
            // The SDK names the feature of its own build that such a profile needs, which helps no user.
            let why = if why.contains("cargo feature") {
                EXPORT
            } else {
                &why
            };
            format!("{CREDENTIALS}{why}")
        }
        None => line(error),
    }
}

/// Explains a failed search for credentials: how to configure them, and the errors of the credential providers in
/// [`TELLING`]. `None` if the error has another cause.
fn none(error: &CredentialsError) -> Option<String> {
    let all: &ProviderChainError<CredentialsError> = error.source()?.downcast_ref()?;
    let telling = all.attempts().iter().filter(|one| TELLING.contains(&one.name()));
    let why = telling.filter_map(|one| Some(format!("{}: {}", one.name(), line(one.error().source()?))));
    Some(format!("{NONE} ({})", why.collect::<Vec<_>>().join("; ")))
}

fn line(error: &dyn Error) -> String {
    let mut all = error.to_string();
    let mut next = error.source();
    while let Some(error) = next {
        let text = error.to_string();
        // Some errors already include the text of their cause.
        if !all.ends_with(&text) {
            all = format!("{all}: {text}");
        }
        next = error.source();
    }
    all.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use std::fmt;

    use aws_config::meta::credentials::CredentialsProviderChain;
    use aws_credential_types::credential_fn::provide_credentials_fn;
    use aws_credential_types::provider::ProvideCredentials;

    use super::*;

    /// Wraps a credentials error as the SDK does.
    #[derive(Debug)]
    struct NotSent(CredentialsError);

    impl fmt::Display for NotSent {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("dispatch failure")
        }
    }

    impl Error for NotSent {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            Some(&self.0)
        }
    }

    #[tokio::test]
    async fn who_has_no_credentials_is_told_how_to_get_some() {
        let lacks = |why: &'static str| {
            provide_credentials_fn(move || async move { Err(CredentialsError::not_loaded(why)) })
        };
        let places = CredentialsProviderChain::first_try("Environment", lacks("not set"))
            .or_else("Profile", lacks("profile `night` was not defined"));
        let error = places.provide_credentials().await.expect_err("there are none");
        let said = chain(&NotSent(error));
        assert_eq!(
            said,
            format!("{CREDENTIALS}{NONE} (Profile: profile `night` was not defined)")
        );
    }

    #[tokio::test]
    async fn who_has_a_profile_that_we_cannot_read_is_told_how_to_export_it() {
        #[allow(deprecated, reason = "the newer name is in a package that we do not name")]
        let files = aws_config::profile::profile_file::ProfileFiles::builder()
            .with_contents(
                aws_config::profile::profile_file::ProfileFileKind::Config,
                "[profile work]\ncredential_process = true",
            )
            .build();
        let config = Access::local(([127, 0, 0, 1], 1).into()).load("eu-west-1").await;
        let parts = aws_config::provider_config::ProviderConfig::without_region();
        let profile = aws_config::profile::ProfileFileCredentialsProvider::builder()
            .configure(&parts.with_http_client(config.http_client().unwrap()))
            .profile_files(files)
            .profile_name("work")
            .build();
        let said = chain(&NotSent(profile.provide_credentials().await.unwrap_err()));
        assert_eq!(said, format!("{CREDENTIALS}{EXPORT}"));
    }

    #[test]
    fn who_has_some_that_fail_is_told_why() {
        let error = CredentialsError::provider_error("the metadata service said no");
        let said = chain(&NotSent(error));
        assert_eq!(
            said,
            "credentials: an error occurred while loading credentials: the metadata service said no"
        );
    }
}
