//! Keeps a rep to her own visits, and a guest to the shared one. Every call about a visit begins with [`Service::visit`].

use rebound_core::query::{GetVisit, IsConfined, ListRevisions, VisitView};
use rebound_core::reply::CommandError;
use rebound_core::state::visits::{CATALOGUE, Visit, VisitRef};
use rebound_proto::v1;
use rebound_tls::{Role, Who};

use crate::context::{CallContext, Principal};
use crate::error::ApiError;
use crate::service::Service;

impl CallContext {
    /// The caller's name, if her role is `rep`.
    pub(crate) fn rep(&self) -> Option<&str> {
        match self.principal() {
            Principal::Holder(Who::Client {
                role: Role::Rep,
                name,
                ..
            }) => Some(name),
            _ => None,
        }
    }

    fn sees_all_visits(&self) -> bool {
        self.rep().is_none() && !matches!(self.principal(), Principal::Guest { .. })
    }

    /// True if the caller may know of the visit with this id and record.
    pub(crate) fn sees_visit(&self, id: &str, record: &Visit) -> bool {
        match self.principal() {
            Principal::Guest { visit, .. } => visit == id,
            _ => self.rep().is_none_or(|rep| rep == record.rep),
        }
    }
}

impl Service {
    /// Reads a visit. One that the caller may not know of gets the same error as one that does not exist.
    pub(crate) async fn visit(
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

    /// Keeps a rep and a guest to the pictures of the newest catalogue: other files may show the photos of others.
    pub(crate) async fn check_file(&self, call: &CallContext, digest: &str) -> Result<(), ApiError> {
        if call.sees_all_visits() {
            return Ok(());
        }
        let name = CATALOGUE.to_owned();
        let revisions = self.view(call, 0, ListRevisions { name }).await?;
        let newest = revisions.iter().map(|(_, number, _)| *number).max();
        let index = self
            .catalogues
            .index(call.environment(), newest.unwrap_or(0))
            .await?;
        let mut pictures = index.catalogue().products.iter().flat_map(|one| &one.pictures);
        if !pictures.any(|picture| picture == digest) {
            let what = format!("picture {digest} in the catalogue");
            return Err(CommandError::Missing { what }.into());
        }
        Ok(())
    }

    /// Refuses a rep who chooses a spec, or who names photos by URI while her environment may name any URI.
    pub(crate) async fn check_photos_of_rep(
        &self,
        call: &CallContext,
        request: &v1::AddPhotosRequest,
    ) -> Result<(), ApiError> {
        if call.rep().is_none() {
            return Ok(());
        }
        if request
            .spec
            .as_ref()
            .is_some_and(|spec| *spec != v1::JobSpec::default())
        {
            return Err(ApiError::denied(
                "spec: a rep's photos run with the environment's recogniser",
            ));
        }
        if !self.read(call, request.timeout_us, IsConfined).await? {
            return Err(ApiError::denied(
                "a rep may add photos by URL only from the environment's places, and it has none; upload the photo",
            ));
        }
        Ok(())
    }
}
