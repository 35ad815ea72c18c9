//! The resumable uploads that this server knows, and their limits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use rebound_proto::v1;
use rebound_service::ApiError;
use rebound_service::backend::Spool;
use tokio::time::Instant;

/// Most uploads. Their bytes count towards the quotas of the file store.
const UPLOADS_MAX: usize = 4_096;
/// An upload without a call is forgotten after this time.
const IDLE_MAX: Duration = Duration::from_secs(3600);
/// After this time without a call, an upload makes room for a new one of the same environment.
const STALLED_AFTER: Duration = Duration::from_secs(60);

/// What has arrived of a photo.
pub(crate) struct Receiver {
    /// `None`: the photo is only compared with one that the visit has.
    pub spool: Option<Box<dyn Spool>>,
    pub hash: ring::digest::Context,
    /// The first bytes, which tell the format.
    pub head: Vec<u8>,
    pub bytes: u64,
}

pub(crate) enum Progress {
    Receiving(Box<Receiver>),
    /// The visit has the photo. A client that has missed that answer may ask again.
    Added,
    Failed,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub environment: String,
    pub person: String,
    pub upload: String,
}

pub(crate) struct Upload {
    pub photo: v1::CheckUploadRequest,
    pub progress: tokio::sync::Mutex<Progress>,
}

/// Each upload with the time of its last call.
type Table = BTreeMap<Key, (Arc<Upload>, Instant)>;

pub(crate) struct OpenUploads {
    table: Arc<Mutex<Table>>,
    sweeper: Once,
}

impl OpenUploads {
    pub(crate) fn new() -> OpenUploads {
        OpenUploads {
            table: Arc::default(),
            sweeper: Once::new(),
        }
    }

    pub(crate) fn insert(
        &self,
        key: Key,
        photo: v1::CheckUploadRequest,
        progress: Progress,
    ) -> Result<(), ApiError> {
        self.sweeper.call_once(|| {
            let table = Arc::downgrade(&self.table);
            tokio::spawn(async move {
                loop {
                    tokio::time::sleep(STALLED_AFTER).await;
                    let Some(table) = table.upgrade() else { return };
                    lock(&table).retain(|_, (_, used)| used.elapsed() < IDLE_MAX);
                }
            });
        });
        let mut table = lock(&self.table);
        if table.len() >= UPLOADS_MAX {
            let busy = || ApiError::unavailable("too many uploads are under way; try again");
            let spare = least_needed(&table, &key.environment).ok_or_else(busy)?.clone();
            table.remove(&spare);
        }
        let progress = progress.into();
        table.insert(key, (Arc::new(Upload { photo, progress }), Instant::now()));
        Ok(())
    }

    pub(crate) fn get(&self, key: &Key) -> Option<Arc<Upload>> {
        let mut table = lock(&self.table);
        let (upload, used) = table.get_mut(key)?;
        *used = Instant::now();
        Some(upload.clone())
    }
}

fn lock(table: &Mutex<Table>) -> MutexGuard<'_, Table> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The upload that makes room for one of `environment`: one that has ended, or else one of the environment with most.
fn least_needed<'a>(table: &'a Table, environment: &str) -> Option<&'a Key> {
    let has_ended = |upload: &Upload| {
        let progress = upload.progress.try_lock();
        progress.is_ok_and(|progress| !matches!(*progress, Progress::Receiving(_)))
    };
    let ended = table.iter().filter(|(_, (upload, _))| has_ended(upload));
    if let Some((key, _)) = ended.min_by_key(|(_, (_, used))| *used) {
        return Some(key);
    }
    let mut counts = BTreeMap::from([(environment, 1)]);
    for key in table.keys() {
        *counts.entry(&key.environment).or_default() += 1;
    }
    let count = |key: &Key| counts[key.environment.as_str()];
    let (key, (_, used)) = table
        .iter()
        .max_by_key(|(key, (_, used))| (count(key), std::cmp::Reverse(*used)))?;
    (count(key) > counts[environment] || used.elapsed() >= STALLED_AFTER).then_some(key)
}

#[cfg(test)]
mod tests {
    use rebound_service::backend::Digest;
    use tokio::time::advance;

    use super::*;

    fn key(environment: &str, number: usize) -> Key {
        Key {
            environment: environment.into(),
            person: "rep".into(),
            upload: number.to_string(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_table_gives_each_environment_its_share_and_forgets_idle_uploads() {
        let uploads = OpenUploads::new();
        let begin = |environment, number| {
            let receiver = Receiver {
                spool: None,
                hash: Digest::hasher(),
                head: Vec::new(),
                bytes: 0,
            };
            let progress = Progress::Receiving(Box::new(receiver));
            uploads
                .insert(key(environment, number), Default::default(), progress)
                .is_ok()
        };
        let taken = |environment| (0..).take_while(|number| begin(environment, *number)).count();
        assert_eq!(taken("north"), UPLOADS_MAX);
        assert_eq!(taken("south"), UPLOADS_MAX / 2);

        *uploads.get(&key("south", 0)).unwrap().progress.lock().await = Progress::Added;
        assert!(begin("north", 10_000), "an upload that has ended makes room");
        assert!(!begin("north", 10_001));
        advance(STALLED_AFTER).await;
        assert!(begin("north", 10_001), "a stalled one too");

        tokio::task::yield_now().await;
        advance(IDLE_MAX - STALLED_AFTER).await;
        tokio::task::yield_now().await;
        assert_eq!(lock(&uploads.table).len(), 1);
    }
}
