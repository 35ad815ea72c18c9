//! What the leader does about visits without a call. Each step is safe to repeat: if a leader dies before it has
//! finished, the next one does the same work again.

use std::sync::Arc;

use rebound_core::replica::DocumentTask;
use rebound_service::backend::ReportWork;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::service::ShelfService;

impl ShelfService {
    /// Makes and sends the reports that the core asks for. Runs until the node has ended.
    pub async fn make_reports(self: Arc<Self>, mut told: mpsc::UnboundedReceiver<ReportWork>) {
        let mut work = JoinSet::new();
        while let Some(one) = told.recv().await {
            while work.try_join_next().is_some() {}
            let service = self.clone();
            match one {
                ReportWork::StopAll => {
                    work.abort_all();
                    self.deliveries.lanes.clear();
                }
                ReportWork::Do(DocumentTask::Report { environment, visit }) => {
                    work.spawn(async move {
                        // No retry is needed here: if the report is not written, the core asks for it again.
                        if let Err(why) = service.reports.make(&environment, &visit).await {
                            tracing::warn!(environment, visit, %why, "a report could not be made; it is tried again");
                        }
                    });
                }
                ReportWork::Do(DocumentTask::Send {
                    environment,
                    name,
                    revision,
                }) => {
                    work.spawn(async move { service.deliveries.deliver(environment, name, revision).await });
                }
            }
        }
    }

    /// Keeps the facts of the last `days` days up to date. This server must lead.
    pub async fn keep_facts(&self, days: u32) {
        self.facts.lead(&self.reports, days).await;
    }
}
