//! The photos of a visit, and an environment's uploads.

use rebound_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

use crate::text::{text_opt, time, time_opt};

/// A photo of a visit.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct VisitPhoto {
    /// The client's own id.
    pub id: String,
    pub state: PhotoState,
    /// The job that reads the photo.
    pub job: String,
    /// When the visit got the photo.
    #[schema(format = DateTime)]
    pub added_at: String,
    /// The length of the stored file; null if the photo was deleted, or given by its URL.
    pub bytes: Option<u64>,
    /// When the stored file is deleted.
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
    /// The id of the photo that this one replaces.
    pub replaces: Option<String>,
    /// `main`, `display` or `cooler`; null: none was named, or the photo is archived.
    pub scene: Option<String>,
    /// Why the photo should be taken again: `blurred`, `dark`, `glare`, `cropped`, `no-shelf` or `unreadable`.
    pub faults: Vec<String>,
    /// The faults in words for the rep.
    pub reason: Option<String>,
    /// Why the photo has failed, in words for an engineer.
    pub error: Option<String>,
}

/// How far a photo is. `retake` and `failed` ask for another photo. An `archived` photo's result is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PhotoState {
    Waiting,
    Reading,
    Good,
    Retake,
    Failed,
    Replaced,
    Deleted,
    Archived,
}

impl From<v1::VisitPhoto> for VisitPhoto {
    fn from(photo: v1::VisitPhoto) -> VisitPhoto {
        use v1::visit_photo::State;
        VisitPhoto {
            state: match photo.state() {
                State::Unspecified | State::Waiting => PhotoState::Waiting,
                State::Reading => PhotoState::Reading,
                State::Good => PhotoState::Good,
                State::Retake => PhotoState::Retake,
                State::Failed => PhotoState::Failed,
                State::Replaced => PhotoState::Replaced,
                State::Deleted => PhotoState::Deleted,
                State::Archived => PhotoState::Archived,
            },
            id: photo.id,
            job: photo.job.to_string(),
            added_at: time(photo.added_at_us),
            bytes: (photo.bytes > 0).then_some(photo.bytes),
            expires_at: time_opt(photo.expires_at_us),
            replaces: text_opt(photo.replaces),
            scene: text_opt(photo.scene),
            faults: photo.faults,
            reason: text_opt(photo.reason),
            error: text_opt(photo.error),
        }
    }
}

/// What an environment has uploaded, and may upload.
#[derive(Clone, Debug, Serialize)]
pub struct UploadUsageView {
    pub environment: String,
    /// The uploaded photos that are kept.
    pub photos: u64,
    /// Their length together.
    pub bytes: u64,
    pub quota_bytes: u64,
    /// How long after its upload a photo is deleted.
    pub retention_seconds: u64,
}

impl From<v1::UploadUsage> for UploadUsageView {
    fn from(usage: v1::UploadUsage) -> UploadUsageView {
        UploadUsageView {
            environment: usage.environment,
            photos: usage.photos,
            bytes: usage.bytes,
            quota_bytes: usage.quota_bytes,
            retention_seconds: usage.retention_us / 1_000_000,
        }
    }
}
