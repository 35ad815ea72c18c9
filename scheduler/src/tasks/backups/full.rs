//! Makes full backups, and deletes those that have expired.

use std::path::Path;
use std::time::Duration;

use futures_util::FutureExt as _;
use rebound_core::command::AuditedCall;
use rebound_core::replica::snapshot::read_meta;
use rebound_core::state::audit::BACKUP_SENT;
use rebound_core::types::{SECOND, Time};
use rebound_core::write::AuditCalls;
use rebound_proto::v1;
use rebound_proto::v1::snapshot_frame::Body;

use super::health::Step;
use super::mend::Inspector;
use super::{Copier, PAUSE, PAUSE_MAX};
use crate::drivers::backup::BackupWriter;
use crate::drivers::backups::{Full, HEAD, History, PIECE_BYTES, PlaceError, TestOutcome, if_whole};

/// Longest pause after a full backup has failed. Each attempt may read and send the whole state.
const FAILED_PAUSE_MAX: Duration = Duration::from_secs(600);
/// How often the copier looks whether a test or an expiry is due, while one is expected.
const FIRST_LOOK_EVERY: Duration = Duration::from_secs(2);

impl Copier<'_> {
    /// Inspects, expires, makes and tests full backups when that is due. One follows the other, so none disturbs another.
    pub(super) async fn keep_fulls(&self) {
        let (config, mut inspector) = (&self.server.config.backups, Inspector::new(self));
        let (mut pause, mut is_wanted, mut may_expire) = (PAUSE, false, true);
        loop {
            is_wanted |= inspector.is_due() && inspector.finds_fault().await;
            // The expiry comes first: a full backup may need its room.
            if may_expire {
                let expired = self.expire(&mut inspector).await;
                may_expire = expired.is_err();
                self.note(Step::Expiry, expired);
            }
            let saved = self.save_if_due(is_wanted).await;
            self.note(Step::Full, saved.clone().map(drop));
            let Ok(is_saved) = saved else {
                tokio::time::sleep(pause).await;
                (pause, may_expire) = (FAILED_PAUSE_MAX.min(pause * 2), true);
                continue;
            };
            (pause, is_wanted) = (PAUSE, false);
            if is_saved {
                // If this one is bad too, the next one waits for the next inspection.
                inspector.finds_fault().await;
                may_expire = true;
            }
            match self.test_if_due().await {
                Ok(Some(TestOutcome::Failed(_))) => is_wanted = true,
                Ok(Some(_)) => may_expire = true,
                Ok(None) => {}
                Err(why) => tracing::debug!(%why, "the test restore waits"),
            }
            let test = self.head.lock().await.test.clone();
            let look_every = if is_saved || test.is_none_or(|test| test.outcome == TestOutcome::Begun) {
                FIRST_LOOK_EVERY
            } else {
                PAUSE_MAX.min(Duration::from_secs(config.full_every_s.min(config.test_every_s)))
            };
            tokio::select! {
                biased;
                () = tokio::time::sleep(look_every.min(inspector.every())), if !is_wanted => {}
                () = self.full_wanted.notified(), if !is_wanted => is_wanted = true,
                else => {}
            }
        }
    }

    /// Returns true if it has saved a full backup.
    async fn save_if_due(&self, is_wanted: bool) -> Result<bool, PlaceError> {
        let (now, head) = (self.now().await?, self.head.lock().await.clone());
        let due = head.full.at.0 + self.server.config.backups.full_every_s * SECOND;
        if !is_wanted && head.begun_us > 0 && now.0 < due {
            return Ok(false);
        }
        self.check_place().await?;
        let (full, bytes) = self.save(now).await?;
        self.update_head(|head| {
            head.full = full;
            // Later, the copy of the log goes on where it is, so that all times before this backup stay restorable.
            if head.begun_us == 0 {
                head.reach(full.index, full.at);
            }
        })
        .await?;
        // A request from while this backup was made is met.
        let _ = self.full_wanted.notified().now_or_never();
        self.log_wanted.notify_one();
        tracing::info!(
            place = self.settings.url,
            index = full.index,
            bytes,
            "a full backup is saved"
        );
        let origin = self.server.origin();
        let calls = vec![AuditedCall {
            environment: origin.by.environment.clone(),
            actor: origin.by.actor.clone(),
            call: BACKUP_SENT.to_owned(),
            times: 1,
            ..AuditedCall::default()
        }];
        if let Err(why) = self.server.node.write(origin, AuditCalls { calls }).await {
            tracing::warn!(%why, "the cluster has not noted the time of its backup");
        }
        Ok(true)
    }

    /// Writes the parts of a full backup, with one in memory at a time. Also returns its size before compression.
    async fn save(&self, at: Time) -> Result<(Full, u64), PlaceError> {
        let stopping = "this server is stopping";
        let (message, mut chunks) = self.server.node.backup().await.ok_or(stopping)?;
        let index = read_meta(&message)?.index;
        let (full, mut parts, mut bytes) = (Full { index, at }, 0, 0);
        let mut writer =
            BackupWriter::in_memory(Path::new(&full.folder())).map_err(|error| error.to_string())?;
        let mut body = Body::Head(v1::SnapshotHead {
            message,
            unconfirmed: false,
        });
        loop {
            writer
                .put(&v1::SnapshotFrame { body: Some(body) })
                .map_err(|error| error.to_string())?;
            let is_last = writer.is_whole();
            if let Some(part) = writer.take(if is_last { 0 } else { PIECE_BYTES }) {
                self.check_mount().await?;
                bytes += part.len() as u64;
                self.history
                    .write(&self.sealer, &full.part(parts, is_last), part)
                    .await?;
                parts += 1;
            }
            if is_last {
                return Ok((full, bytes));
            }
            body = Body::Chunk(chunks.recv().await.ok_or(stopping)?);
        }
    }

    /// Deletes the pieces that are too old, and the histories of ancestors that have ended long enough ago. The
    /// newest full backup that reads well stays, with all that follows it.
    async fn expire(&self, inspector: &mut Inspector<'_>) -> Result<(), PlaceError> {
        let keep = self.server.config.backups.keep_days * 86_400 * SECOND;
        let head = self.head.lock().await.clone();
        let outcome = head.test.map(|test| test.outcome);
        // The list comes before the proof that this server leads, so it has no part of another leader's backup.
        let listing = self.history.listing().await?;
        let mut oldest = Time(self.now().await?.0.saturating_sub(keep));
        if matches!(outcome, Some(TestOutcome::Failed(_))) {
            oldest = oldest.min(head.proven.unwrap_or_default());
        }
        if head.begun_us > 0 {
            oldest = oldest.min(head.full.at);
        }
        let mut expired = listing.expired(oldest.min(inspector.newest_good(&listing).await));
        expired.retain(|path| !path.starts_with(&head.full.folder()));
        self.history.folder.delete(expired).await?;
        self.history.expire_versions().await?;
        self.history.folder.tidy().await?;
        let is_old = |time_us: u64| time_us.saturating_add(keep) < self.server.host.wall_us();
        if outcome != Some(TestOutcome::Passed) || !is_old(head.begun_us) {
            return Ok(());
        }
        for id in &head.ancestors {
            let ancestor = History::new(&self.place, id);
            let has_ended = |written_us| written_us < head.begun_us && is_old(written_us);
            if if_whole(ancestor.head().await)?.is_some_and(|its| has_ended(its.written_us)) {
                let mut paths = ancestor.folder.list("").await?;
                // The head goes last, so that an interrupted deletion is taken up again.
                paths.retain(|path| path != HEAD);
                ancestor.folder.delete(paths).await?;
                ancestor.folder.delete(vec![HEAD.to_owned()]).await?;
                tracing::info!(folder = %ancestor.folder, "the backups from before the restore have expired");
            }
        }
        Ok(())
    }
}
