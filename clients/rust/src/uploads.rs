//! Calls of the `Uploads` service: uploaded photos, and an environment's settings for them.

use bytes::Bytes;
use rebound_proto::v1;
use rebound_proto::v1::uploads_client::UploadsClient;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::call::Idempotent;
use crate::limits::ANSWER_BYTES_MAX;
use crate::{Client, ClientError};

impl Client {
    /// The bytes of an uploaded photo. [`ClientError::NotFound`] if it was deleted.
    pub async fn uploaded_photo(&self, visit: &str, photo: &str) -> Result<Bytes, ClientError> {
        let make = |timeout_us| v1::GetUploadRequest {
            timeout_us,
            visit: visit.to_owned(),
            photo: photo.to_owned(),
        };
        self.call(Idempotent::Yes, self.file_limits(), make, download)
            .await
    }

    /// Deletes one photo of the visit with this id, or all.
    pub async fn delete_photos(&self, visit: &str, photo: Option<&str>) -> Result<(), ClientError> {
        let make = |timeout_us| v1::DeleteUploadsRequest {
            timeout_us,
            visit: visit.to_owned(),
            photo: photo.map(str::to_owned),
        };
        let deleted = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            uploads(c).delete(r).await
        });
        deleted.await.map(drop)
    }

    /// What the environment has uploaded, and may upload.
    pub async fn upload_usage(&self) -> Result<v1::UploadUsage, ClientError> {
        let make = |timeout_us| v1::UploadUsageRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            uploads(c).usage(r).await
        })
        .await
    }

    /// Changes the environment's quota for uploads, or how long they are kept.
    pub async fn configure_uploads(
        &self,
        change: v1::ConfigureUploadsRequest,
    ) -> Result<v1::UploadUsage, ClientError> {
        let make = |timeout_us| v1::ConfigureUploadsRequest { timeout_us, ..change };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            uploads(c).configure(r).await
        })
        .await
    }
}

async fn download(
    channel: Channel,
    request: Request<v1::GetUploadRequest>,
) -> Result<Response<Bytes>, Status> {
    let mut parts = uploads(channel).get(request).await?.into_inner();
    let mut content = Vec::new();
    while let Some(part) = parts.message().await? {
        content.extend_from_slice(&part.content);
    }
    Ok(Response::new(content.into()))
}

fn uploads(channel: Channel) -> UploadsClient<Channel> {
    UploadsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
