//! Downloads from addresses in S3 that a server has signed. Start with [`SignedUrls`].

use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::try_unfold;
use reqwest::StatusCode;
use tokio::sync::OnceCell;
use tonic::Status;

/// An HTTP client that is made at its first use.
#[derive(Default)]
pub(crate) struct SignedUrls(OnceCell<Option<reqwest::Client>>);

impl SignedUrls {
    /// The object's content, as it arrives. The code is `NotFound` if S3 lacks it. No error shows the address, which is
    /// a secret.
    pub async fn get(
        &self,
        url: &str,
        headers: impl IntoIterator<Item = (String, String)>,
    ) -> Result<impl Stream<Item = Result<Bytes, Status>>, Status> {
        let client = self.0.get_or_init(async || super::web::s3_client().ok()).await;
        let client = client
            .as_ref()
            .ok_or_else(|| Status::internal("no HTTP client"))?;
        let with =
            |request: reqwest::RequestBuilder, (name, value)| request.header::<String, String>(name, value);
        let response = headers.into_iter().fold(client.get(url), with).send().await;
        let response = response.and_then(reqwest::Response::error_for_status);
        Ok(try_unfold(response.map_err(broken)?, |mut response| async move {
            Ok(response
                .chunk()
                .await
                .map_err(broken)?
                .map(|piece| (piece, response)))
        }))
    }
}

fn broken(error: reqwest::Error) -> Status {
    let is_missing = error.status() == Some(StatusCode::NOT_FOUND);
    let why = error.without_url().to_string();
    if is_missing {
        Status::not_found(why)
    } else {
        Status::unavailable(why)
    }
}
