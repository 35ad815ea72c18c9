//! When corrections become a revision of their report. The current report has them at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rebound_core::query::VisitView;
use rebound_service::backend::NodeError;
use tokio::sync::Mutex;

use super::Reports;
use super::step::Situation;

/// Corrections share a revision until none has come for this long.
const CORRECTIONS_QUIET: Duration = Duration::from_secs(30);

/// How many corrections came within [`CORRECTIONS_QUIET`], by environment and visit.
pub type Unsettled = Mutex<BTreeMap<(String, String), u32>>;

impl Reports {
    /// Gives a stored report the newest catalogue, if its own is gone or `lacks_product`. This comes before a correction
    /// or an undo is written, so that any leader can apply that.
    pub async fn renew_catalogue(
        &self,
        environment: &str,
        view: &VisitView,
        lacks_product: bool,
    ) -> Result<(), NodeError> {
        if view.report.is_some() && (lacks_product || Situation::of(view, false).kept_catalogue().is_none()) {
            self.update(environment, view, true).await?;
        }
        Ok(())
    }

    /// Stores a finished visit's corrections once they have settled. If this fails, the core orders that later.
    pub async fn revise_soon(self: &Arc<Self>, environment: &str, id: &str) {
        let (reports, key) = (Arc::downgrade(self), (environment.to_owned(), id.to_owned()));
        *self.unsettled.lock().await.entry(key.clone()).or_default() += 1;
        tokio::spawn(async move {
            tokio::time::sleep(CORRECTIONS_QUIET).await;
            let Some(reports) = reports.upgrade() else { return };
            if let Err(why) = Box::pin(reports.settle(&key)).await {
                let (environment, visit) = key;
                tracing::debug!(environment, visit, %why, "corrections wait for the next revision");
            }
        });
    }

    async fn settle(&self, key: &(String, String)) -> Result<(), NodeError> {
        let mut unsettled = self.unsettled.lock().await;
        if let Some(count @ 2..) = unsettled.remove(key) {
            unsettled.insert(key.clone(), count - 1);
            return Ok(());
        }
        drop(unsettled);
        let (environment, id) = key;
        let mut view = self.view(environment, id).await?;
        if view.row.state.is_finished() {
            view.changed = view.changed.max(view.answered);
            self.update(environment, &view, false).await?;
        }
        Ok(())
    }
}
