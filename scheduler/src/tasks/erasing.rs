//! Erases the names of forgotten people from this server's disk. Start with [`run`].
//!
//! The state drops a name at once. But the log has the entries that gave it, and the database's files have old records.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rebound_core::replica::Input;
use rebound_service::backend::Users;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use crate::config::Config;
use crate::drivers::store::Disk;
use crate::node::Control;

/// Followers get this long to fetch the entries that will be cut. A later one needs a snapshot.
const FOLLOWERS_WAIT: Duration = Duration::from_secs(3);
/// The pause before the next try while the disk is not ready, and after a failure.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Erases whenever the number of forgotten people differs from the one that the disk has noted. So a restart loses
/// nothing. Every server does this for itself.
pub async fn run(config: Arc<Config>, users: Users, disk: Weak<Disk>, control: UnboundedSender<Control>) {
    // Backups copy the log, and would have a hole if it were cut before their next round.
    let backups_wait =
        Duration::from_secs(2 * config.backups.log_every_s) * u32::from(config.backups.is_on());
    let mut changes = users.changes();
    loop {
        let forgotten = users.forgotten();
        let Some(erased) = disk.upgrade().map(|disk| disk.erased()) else {
            return;
        };
        if erased.is_ok_and(|erased| erased == forgotten) {
            tokio::select! {
                _ = changes.changed() => continue,
                () = control.closed() => return,
            }
        }
        // Taken after the count, so it covers each entry that has forgotten one of these people.
        let index = users.changed_at();
        tokio::select! {
            () = sleep(FOLLOWERS_WAIT + backups_wait) => {}
            () = control.closed() => return,
        }
        let _ = control.send(Input::CutLog(index).into());
        loop {
            let (Some(disk), keeps_archive) = (disk.upgrade(), config.log.archive) else {
                return;
            };
            match tokio::task::spawn_blocking(move || disk.erase(index, forgotten, keeps_archive)).await {
                Ok(Ok(true)) => break,
                Ok(Ok(false)) => sleep(PAUSES.0).await,
                Ok(Err(error)) => {
                    tracing::error!(%error, "this disk still has the name of a forgotten person; trying again");
                    sleep(PAUSES.1).await;
                }
                Err(_) => return,
            }
        }
        tracing::info!(
            forgotten,
            index,
            "the names of forgotten people are erased from this disk"
        );
    }
}
