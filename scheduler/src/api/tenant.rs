//! Removes from answers what would tell a tenant about other environments. A tenant is a caller who sees only its own
//! environment. Start with [`From::job`].

use rebound_core::replica::{JobView, Outlook};
use rebound_core::reply::{Refused, Rejected};
use rebound_core::types::Index;

use super::From;
use crate::gate::Scope;

impl From {
    /// A position in the log as the caller may see it. All environments share the log, so positions tell how much others
    /// write. Callers who see only their own environment get 0.
    pub(super) fn position(&self, index: Index) -> Index {
        match self.scope {
            Scope::All => index,
            Scope::Own => 0,
        }
    }

    /// The fence of an attempt as the caller may see it. Callers for whom [`position`](Self::position) hides log
    /// positions get 1 for every attempt, because 0 means that there is no attempt.
    pub(super) fn fence(&self, given: Index) -> Index {
        self.position(given).max(given.min(1))
    }

    /// A job as the caller may see it. For a tenant, the job's estimated end and its reason for waiting are filtered,
    /// because they could reveal the work of other environments.
    pub(super) fn job(&self, view: JobView) -> JobView {
        match self.scope {
            Scope::All => view,
            Scope::Own => view.for_tenant(),
        }
    }

    /// Whether a worker could run a new job, and the job's estimate, as the caller may see them; see [`Self::job`].
    pub(super) fn prospects(&self, placeable: bool, outlook: Option<Outlook>) -> (bool, Option<Outlook>) {
        match (self.scope, outlook.map(Outlook::for_tenant)) {
            (Scope::Own, Some(own)) => (placeable && own.is_some(), own),
            _ => (placeable, outlook),
        }
    }

    /// A refusal as the caller may see it. If the cluster is full, a tenant is not told how much work the whole cluster
    /// holds.
    pub(super) fn refusal(&self, refused: Refused) -> Refused {
        match refused {
            Refused::Rejected(Rejected::Full { retry_after, .. }) if self.scope == Scope::Own => {
                Refused::Overloaded {
                    what: "the cluster has no room for more work",
                    retry_after,
                }
            }
            other => other,
        }
    }
}
