//! Removes from answers what would tell a tenant about other environments. A tenant is a caller who sees only its own
//! environment. Start with [`CallContext::job`].

use rebound_core::query::JobView;
use rebound_core::replica::Outlook;
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::state::visits::REPLACES_LABEL;
use rebound_core::types::Index;
use rebound_text::hide_signature;

use crate::authz::{SUBMIT, allow};
use crate::backend::{NodeError, incidents};
use crate::context::{CallContext, Scope};

/// Takes the secrets out of the label that names a replaced photo. Every reader sees labels.
pub(crate) fn hide_replaced(labels: &mut [(String, String)]) {
    for (_, value) in labels.iter_mut().filter(|(key, _)| key == REPLACES_LABEL) {
        *value = hide_signature(value).into_owned();
    }
}

impl CallContext {
    /// A position in the log as the caller may see it. All environments share the log, so positions tell how much others
    /// write. Callers who see only their own environment get 0.
    pub(crate) fn position(&self, index: Index) -> Index {
        match self.scope() {
            Scope::All => index,
            Scope::Own => 0,
        }
    }

    /// The fence of an attempt as the caller may see it. Callers for whom [`position`](Self::position) hides log
    /// positions get 1 for every attempt, because 0 means that there is no attempt.
    pub(crate) fn fence(&self, given: Index) -> Index {
        self.position(given).max(given.min(1))
    }

    /// A task's input as the caller may see it. Only those who may submit get its signature, which opens the photo.
    pub(crate) fn uri(&self, input: String) -> String {
        if allow(SUBMIT, self).is_ok() {
            return input;
        }
        let (uri, row) = rebound_proto::input::split(&input);
        rebound_proto::input::join(&hide_signature(uri), row).into_owned()
    }

    /// A job as the caller may see it. For a tenant, the job's estimated end and its reason for waiting are filtered,
    /// because they could reveal the work of other environments.
    pub(crate) fn job(&self, mut view: JobView) -> JobView {
        // Earlier builds stored labels as they came.
        hide_replaced(&mut view.job.labels);
        match self.scope() {
            Scope::All => view,
            Scope::Own => view.for_tenant(),
        }
    }

    /// Whether a worker could run a new job, and the job's estimate, as the caller may see them; see [`Self::job`].
    pub(crate) fn prospects(&self, placeable: bool, outlook: Option<Outlook>) -> (bool, Option<Outlook>) {
        match (self.scope(), outlook.map(Outlook::for_tenant)) {
            (Scope::Own, Some(own)) => (placeable && own.is_some(), own),
            _ => (placeable, outlook),
        }
    }

    /// A refusal as the caller may see it. If the cluster is full, a tenant is not told how much work the whole cluster
    /// holds. Notes a lack of room for the alarms first.
    pub(crate) fn node_error(&self, error: NodeError) -> NodeError {
        if let NodeError::Refused(RequestError::Rejected(why)) = &error {
            incidents::rejected(self.environment(), why);
        }
        match error {
            NodeError::Refused(RequestError::Rejected(CommandError::Full { retry_after, .. }))
                if self.scope() == Scope::Own =>
            {
                let what = "the cluster has no room for more work";
                RequestError::Overloaded { what, retry_after }.into()
            }
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use rebound_proto::v1;
    use rebound_tls::Role;

    use super::*;
    use crate::context::tests::{ada, naming};
    use crate::error::ApiError;

    #[test]
    fn readers_get_no_signature() {
        let signed = "https://img.example/1.jpg?sig=f00";
        let seen_by = |role| naming(&ada(role), None).uri(signed.to_owned());
        assert_eq!(seen_by(Role::Reader), "https://img.example/1.jpg");
        assert_eq!(seen_by(Role::Submitter), signed);
    }

    #[test]
    fn callers_of_one_environment_do_not_learn_what_all_do_together() {
        let full = RequestError::Rejected(CommandError::Full {
            field: "photos",
            what: "photos waiting",
            have: 7_000,
            more: 1,
            limit: 7_000,
            retry_after: std::time::Duration::from_micros(9),
        });
        let admin = naming(&ada(Role::Admin), None);
        assert_eq!(admin.position(5), 5);
        assert_eq!(
            ApiError::from(admin.node_error(full.clone().into())),
            ApiError::from(full.clone())
        );
        let tenant = naming(&ada(Role::Operator), None);
        let told = ApiError::from(tenant.node_error(full.into())).details.unwrap();
        assert_eq!(tenant.position(5), 0);
        assert_eq!((tenant.fence(5), tenant.fence(0)), (1, 0), "0 means none");
        assert_eq!(
            (told.kind(), told.retry_after_us),
            (v1::refusal::Kind::Overloaded, 9)
        );
        assert_eq!((told.have, told.limit), (0, 0));
        assert!(!told.message.contains("7000"), "{told:?}");
    }
}
