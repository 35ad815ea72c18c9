//! A repeated upload puts back a photo that the store has lost.

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use rebound_core::state::uploads::{UploadedFile, VisitPhoto};
use rebound_service::backend::{FileError, Name};

use crate::service::ShelfService;

/// The name of a photo's file, if the store should have it and has no good copy.
pub(crate) async fn lost(service: &ShelfService, environment: &str, photo: &VisitPhoto) -> Option<Name> {
    let name = Name::of_upload(environment, photo.file()?).ok()?;
    // Each damaged copy fails one read, and counts as missing from then on.
    for _ in 0..=service.host.members().len().max(1) {
        let mut parts = match service.files.get(&name).await {
            Ok(parts) => parts,
            Err(why) => return matches!(why, FileError::Missing(_)).then_some(name),
        };
        while let Ok(part) = parts.try_next().await {
            // A read that reaches the end has found a good copy.
            part?;
        }
    }
    None
}

/// Gives a lost photo the content of the file that was `sent` again.
pub(crate) async fn put_back(
    service: &ShelfService,
    environment: &str,
    photo: &VisitPhoto,
    sent: UploadedFile,
) -> Result<(), FileError> {
    let sent = Name::of_upload(environment, sent)?;
    if let Some(name) = lost(service, environment, photo).await
        && name.digest == sent.digest
        && name != sent
    {
        let parts: Vec<Bytes> = service.files.get(&sent).await?.try_collect().await?;
        service.files.put_back(&name, parts.concat().into()).await?;
    }
    Ok(())
}
