//! What automatic backups must know of the cluster.

use super::{Context, Query};
use crate::reply::CommandError;
use crate::state::past::Lookup;
use crate::types::{ClusterId, Time};

/// The cluster's [`Lineage`]; `None` until the cluster has begun.
#[derive(Clone, Debug)]
pub struct GetLineage;

/// Which cluster this is, and where it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    pub cluster: ClusterId,
    /// The clusters from which it was restored, the oldest first.
    pub ancestors: Vec<ClusterId>,
    /// Tells apart clusters that were founded with the same name and addresses, and so have the same id. A restore does
    /// not change it.
    pub founded: u64,
    /// The cluster's time.
    pub now: Time,
}

impl Query for GetLineage {
    type Output = Option<Lineage>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Option<Lineage>, CommandError> {
        let meta = cx.state.meta();
        Ok((meta.cluster != ClusterId::default()).then(|| Lineage {
            cluster: meta.cluster.clone(),
            ancestors: meta
                .restored
                .iter()
                .flat_map(|last| last.ancestors.clone())
                .collect(),
            founded: cx.state.ids_from(),
            now: cx.estimated_now,
        }))
    }
}
