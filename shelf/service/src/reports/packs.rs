//! The packs of a visit. A stored report lacks their candidates and categories, so they are computed anew.

use std::sync::Arc;

use rebound_core::query::{GetVisit, VisitView};
use rebound_core::state::visits::VisitRef;
use rebound_service::backend::NodeError;
use rebound_shelf::read::Index;
use rebound_shelf::report::{ListedPack, Report};

use super::Reports;
use super::step::Situation;
use crate::answers::all_answers;

/// The packs of a visit, with the preliminary report that counts them and its catalogue.
pub struct VisitPacks {
    pub report: Report,
    pub packs: Vec<ListedPack>,
    pub index: Arc<Index>,
}

impl Reports {
    /// `None`: the visit's results are deleted.
    pub async fn packs(&self, environment: &str, id: &str) -> Result<Option<VisitPacks>, NodeError> {
        let view = self.view(environment, id).await?;
        if view.row.record.archived {
            return Ok(None);
        }
        let catalogue = Situation::of(&view, false)
            .kept_catalogue()
            .unwrap_or(view.catalogue());
        let (_, said) = all_answers(&self.documents, environment, id).await?;
        self.compute(environment, &view, catalogue, said, true)
            .await
            .map(Some)
    }

    pub(super) async fn view(&self, environment: &str, id: &str) -> Result<VisitView, NodeError> {
        let visit = VisitRef::Id(id.to_owned());
        self.documents.read(environment, GetVisit { visit }).await
    }
}
