//! Who may make which call. Each call has a [`Rule`] in the table at the top of its module.

use rebound_tls::{Role, Who};

use crate::context::{CallContext, Principal};
use crate::error::ApiError;

/// Who may make a call. Servers, and callers that need no credentials ([`Principal::Local`]), may make every call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Everybody: the call itself checks a secret or a signed document.
    Anyone,
    /// Clients with at least this role. The call sees and changes only the client's own environment. Admins may name
    /// another environment, and some calls show admins all environments.
    Own(Role),
    /// Admins.
    Cluster,
    /// Workers.
    Worker,
    /// Servers of this cluster.
    Server,
}

pub(crate) const SUBMIT: Rule = Rule::Own(Role::Submitter);
pub(crate) const READ: Rule = Rule::Own(Role::Reader);
pub(crate) const OPERATE: Rule = Rule::Own(Role::Operator);
pub(crate) const ADMIN: Rule = Rule::Cluster;

/// Applies a rule to a caller.
pub(crate) fn allow(rule: Rule, call: &CallContext) -> Result<(), ApiError> {
    let who = match (rule, call.principal()) {
        (Rule::Anyone, _) | (_, Principal::Local) => return Ok(()),
        (_, Principal::Stranger) => {
            return Err(ApiError::unauthenticated(
                "this call needs credentials; run `rebound login`, or present a token",
            ));
        }
        // Servers may make every call. They usually hold the key that signs certificates, so they could get around any
        // rule.
        (_, Principal::Holder(Who::Server(_))) => return Ok(()),
        (_, Principal::Holder(who)) => who,
    };
    match (rule, who) {
        (Rule::Worker, Who::Worker(_)) => Ok(()),
        (
            Rule::Own(_) | Rule::Cluster,
            Who::Client {
                role: Role::Admin, ..
            },
        ) => Ok(()),
        (
            Rule::Own(least),
            Who::Client {
                role, environment, ..
            },
        ) if *role >= least => {
            match call.named_environment() {
                // The refusal is the same whether or not the named environment exists, so that it does not reveal which
                // ones do.
                Some(asked) if asked != environment => Err(ApiError::denied(format!(
                    "you belong to environment {environment:?}; only admins may name another one"
                ))),
                _ => Ok(()),
            }
        }
        (Rule::Own(least), Who::Client { role, .. }) => Err(ApiError::denied(format!(
            "this needs the role {least}; yours is {role}"
        ))),
        (Rule::Cluster, Who::Client { role, .. }) => Err(ApiError::denied(format!(
            "this concerns the whole cluster and needs the role admin; yours is {role}"
        ))),
        (Rule::Worker, _) => Err(ApiError::denied("only workers make this call")),
        (Rule::Server, _) => Err(ApiError::denied("only servers of the cluster make this call")),
        (Rule::Own(_) | Rule::Cluster | Rule::Anyone, _) => {
            Err(ApiError::denied("workers may not make this call"))
        }
    }
}
