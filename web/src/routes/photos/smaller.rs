//! Makes a small copy of a photo for a page. None is stored, so deleting the photo deletes everything.

use std::sync::LazyLock;

use rebound_memory::Lease;
use rebound_proto::v1;
use rebound_proto::v1::uploads_client::UploadsClient;
use rebound_turns::Turns;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::routes::blocking;
use crate::{Caller, Problem};

/// One photo at a time, which leaves the server's other processors to scheduling.
static TURNS: LazyLock<Turns> = LazyLock::new(|| Turns::new(1));

/// The longer side has at most 160 pixels for `tiny`, and 640 for `small`.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum PhotoSize {
    Tiny = 160,
    Small = 640,
}

/// The photo as an upright JPEG of this size. `None` if it cannot be decoded, or not within the budget of memory.
pub(super) async fn copy(
    caller: &Caller,
    request: v1::GetUploadRequest,
    size: PhotoSize,
) -> Result<Option<Vec<u8>>, Problem> {
    let environment = caller.acts_in().await?;
    let mut parts = UploadsClient::new(caller.channel())
        .get(request)
        .await?
        .into_inner();
    let (mut lease, mut photo) = (Lease::new(&environment), Vec::new());
    while let Some(part) = parts.message().await? {
        // A list that grows may have twice the room that it needs.
        lease.grow(2 * part.content.len())?;
        photo.extend_from_slice(&part.content);
    }
    let turn = TURNS.take(&environment, 1).await;
    blocking(move || {
        let _turn = turn;
        let fits = lease.grow(rebound_pictures::memory(&photo)).is_ok();
        Ok(fits
            .then(|| rebound_pictures::preview(&photo, size as u32).ok())
            .flatten())
    })
    .await
}
