//! Keeps a rep to her own visits, and a guest to the shared one. Every call about a visit begins with [`Service::visit`].

use rebound_core::query::{GetVisit, VisitView};
use rebound_core::state::visits::{Visit, VisitRef};
use rebound_tls::{Role, Who};

use crate::context::{CallContext, Principal};
use crate::error::ApiError;
use crate::service::Service;

impl CallContext {
    /// The caller's name, if her role is `rep`.
    pub fn rep(&self) -> Option<&str> {
        match self.principal() {
            Principal::Holder(Who::Client {
                role: Role::Rep,
                name,
                ..
            }) => Some(name),
            _ => None,
        }
    }

    /// False for a rep and for a guest.
    pub fn sees_all_visits(&self) -> bool {
        self.rep().is_none() && !matches!(self.principal(), Principal::Guest { .. })
    }

    /// True if the caller may know of the visit with this id and record.
    pub fn sees_visit(&self, id: &str, record: &Visit) -> bool {
        match self.principal() {
            Principal::Guest { visit, .. } => visit == id,
            _ => self.rep().is_none_or(|rep| rep == record.rep),
        }
    }
}

impl Service {
    /// Reads a visit. One that the caller may not know of gets the same error as one that does not exist.
    pub async fn visit(
        &self,
        call: &CallContext,
        timeout_us: u64,
        visit: VisitRef,
    ) -> Result<VisitView, ApiError> {
        let visit = match visit {
            // The error for an ambiguous name would list the visits of others.
            VisitRef::Name(id) if !call.sees_all_visits() => VisitRef::Id(id),
            visit => visit,
        };
        let missing = visit.missing();
        let view = self.read(call, timeout_us, GetVisit { visit }).await?;
        if !call.sees_visit(&view.row.id, &view.row.record) {
            return Err(missing.into());
        }
        Ok(view)
    }
}
