//! The shelf as a server sees it.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use rebound_proto::limits::UPLOAD_BYTES_MAX;
use rebound_proto::v1;
use rebound_service::application::{Application, ClientService, FileKind};
use rebound_service::backend::{Digest, NodeError, ReportWork};
use rebound_service::{ApiError, Call, CallContext, Group, Row};
use tokio::sync::mpsc;

use crate::gallery_calls::GalleryCalls;
use crate::insight::Insight;
use crate::service::ShelfService;
use crate::shelf::Shelf;
use crate::uploads::Uploads;
use crate::used_files;

/// Maximum number of bytes in unfinished uploads of photos: 512 of the largest, so that slow senders keep nobody out.
const PHOTO_BYTES_COMING_MAX: u64 = 512 * UPLOAD_BYTES_MAX;

const SERVICES: &[ClientService] = &[
    ClientService {
        name: "Shelf",
        upload_bytes_max: None,
    },
    ClientService {
        name: "Insight",
        upload_bytes_max: None,
    },
    ClientService {
        name: "Uploads",
        upload_bytes_max: Some(PHOTO_BYTES_COMING_MAX),
    },
];

const GROUPS: &[Group<ShelfService>] = &[Shelf::GROUP, Insight::GROUP, Uploads::GROUP, GalleryCalls::GROUP];

/// The rows of all of the shelf's tables of calls.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    GROUPS.iter().flat_map(|group| group.rows)
}

#[async_trait]
impl Application for ShelfService {
    fn calls(self: Arc<Self>) -> Vec<Call> {
        GROUPS.iter().flat_map(|group| (group.calls)(&self)).collect()
    }

    fn services(&self) -> &'static [ClientService] {
        SERVICES
    }

    fn duties(self: Arc<Self>) -> Vec<BoxFuture<'static, ()>> {
        let own = self.clone();
        vec![
            Box::pin(async move { own.keep_facts().await }),
            Box::pin(async move { self.keep_teaching().await }),
        ]
    }

    async fn carry_out(self: Arc<Self>, orders: mpsc::UnboundedReceiver<ReportWork>) {
        self.make_reports(orders).await;
    }

    async fn used_files(&self, environment: &str) -> Result<Vec<FileKind>, NodeError> {
        used_files::used(self, environment).await
    }

    async fn check_shared_file(&self, call: &CallContext, digest: Digest) -> Result<(), ApiError> {
        used_files::check_shared(self, call, &digest.to_string()).await
    }

    fn leased_environment(&self, claim: &v1::Claim) -> Option<String> {
        self.galleries.leased_environment(claim)
    }
}
