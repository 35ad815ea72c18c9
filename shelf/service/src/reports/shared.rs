//! Shares a visit's current report among all who ask for it, so that it is computed once for each change. Start with
//! [`SharedReports::get`].

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rebound_service::backend::NodeError;
use tokio::sync::OnceCell;

use crate::revisions::Made;

/// Maximum number of visits whose reports are kept.
const VISITS_MAX: usize = 256;
/// A report with more bytes is shared only among those who wait for it.
const REPORT_BYTES_MAX: usize = 512 << 10;

/// The report of one version of a visit; empty while it is computed.
struct Entry {
    environment: String,
    visit: String,
    version: u64,
    report: Arc<OnceCell<Made>>,
}

/// The kept reports, the least recently used first.
#[derive(Default)]
pub struct SharedReports(Mutex<VecDeque<Entry>>);

impl SharedReports {
    /// The report of this version of a visit. `make` runs only if nobody else has made it, or is about to.
    pub(super) async fn get(
        &self,
        environment: &str,
        visit: &str,
        version: u64,
        make: impl Future<Output = Result<Made, NodeError>>,
    ) -> Result<Made, NodeError> {
        let report = self.slot(environment, visit, version);
        let made = report.get_or_try_init(|| make).await?.clone();
        if made.json.len() > REPORT_BYTES_MAX {
            self.lock().retain(|entry| !Arc::ptr_eq(&entry.report, &report));
        }
        Ok(made)
    }

    fn slot(&self, environment: &str, visit: &str, version: u64) -> Arc<OnceCell<Made>> {
        let mut all = self.lock();
        let is_same = |entry: &Entry| entry.visit == visit && entry.environment == environment;
        let known = all.iter().position(is_same).and_then(|at| all.remove(at));
        let known = known.filter(|entry| entry.version == version);
        let report = known.map(|entry| entry.report).unwrap_or_default();
        if all.len() >= VISITS_MAX {
            all.pop_front();
        }
        all.push_back(Entry {
            environment: environment.to_owned(),
            visit: visit.to_owned(),
            version,
            report: report.clone(),
        });
        report
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_report_is_made_once_for_each_version_and_environment() {
        let shared = SharedReports::default();
        let get = async |environment, version, revision| {
            let make = async {
                tokio::task::yield_now().await;
                Ok(Made {
                    revision,
                    json: Vec::new(),
                })
            };
            shared
                .get(environment, "a1", version, make)
                .await
                .unwrap()
                .revision
        };
        assert_eq!(tokio::join!(get("north", 1, 10), get("north", 1, 11)), (10, 10));
        assert_eq!(get("south", 1, 12).await, 12);
        assert_eq!(get("north", 1, 13).await, 10);
        assert_eq!(get("north", 3, 14).await, 14);
    }
}
