//! Who may make which call. Each call has a [`Rule`] in the table at the top of its module.

use rebound_tls::{Role, Who};

use crate::context::{CallContext, Principal};
use crate::error::ApiError;

/// Who may make a call. Servers, and callers that need no credentials ([`Principal::Local`]), may make every call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Everybody: the call itself checks a secret or a signed document.
    Anyone,
    /// Every user, and guests.
    SignedIn,
    /// Users whose role includes this one. The call sees and changes only the user's own environment. Admins and
    /// monitors may name another environment, and some calls show them all environments.
    Own(Role),
    /// Like [`Rule::Own`], for users whose role includes one of these two.
    Either(Role, Role),
    /// Those who read visits, and guests.
    Report,
    /// Admins.
    Cluster,
    /// Workers.
    Worker,
    /// Servers of this cluster.
    Server,
}

pub const SUBMIT: Rule = Rule::Own(Role::Submitter);
pub const READ: Rule = Rule::Own(Role::Reader);
pub const OPERATE: Rule = Rule::Own(Role::Operator);
pub const ADMIN: Rule = Rule::Cluster;
/// Changes a visit. The call must keep a rep to her own visits: see `own_visits`.
pub const VISIT: Rule = Rule::Own(Role::Rep);
/// Reads visits, or what a rep needs of the catalogue. The call must keep a rep to her own visits.
pub const READ_VISIT: Rule = Rule::Either(Role::Reader, Role::Rep);
/// Reads one visit, its report or its photos. The call must also keep a guest to the shared visit.
pub const READ_REPORT: Rule = Rule::Report;
/// Reads how the whole cluster is doing.
pub const WATCH: Rule = Rule::Own(Role::Monitor);
/// Reads how the caller's environment is doing; monitors and admins see all environments.
pub(crate) const OVERVIEW: Rule = Rule::Either(Role::Reader, Role::Monitor);
pub(crate) const SIGNED_IN: Rule = Rule::SignedIn;

/// Applies a rule to a caller.
pub fn allow(rule: Rule, call: &CallContext) -> Result<(), ApiError> {
    match (rule, call.principal()) {
        // Servers may make every call. They usually hold the key that signs certificates, so they could get around any
        // rule.
        (Rule::Anyone, _) | (_, Principal::Local | Principal::Holder(Who::Server(_))) => Ok(()),
        (_, Principal::Stranger) => Err(ApiError::unauthenticated(
            "this call needs credentials; run `rebound login`, or present a token",
        )),
        (Rule::SignedIn | Rule::Report, Principal::Guest { .. }) => in_own_environment(call),
        (_, Principal::Guest { .. }) => {
            Err(ApiError::denied("a shared link opens only its report and photos"))
        }
        (_, Principal::Holder(Who::Client { role, .. })) => {
            allow_role(rule, *role).map_err(ApiError::denied)?;
            in_own_environment(call)
        }
        (Rule::Worker, Principal::Holder(Who::Worker(_))) => Ok(()),
        (Rule::Server, _) => Err(ApiError::denied(ONLY_SERVERS)),
        (_, Principal::Holder(Who::Worker(_))) => Err(ApiError::denied("workers may not make this call")),
    }
}

const ONLY_SERVERS: &str = "only servers of the cluster make this call";

/// The error says which role is missing.
fn allow_role(rule: Rule, role: Role) -> Result<(), String> {
    let needed = match rule {
        Rule::Anyone | Rule::SignedIn => return Ok(()),
        Rule::Worker => return Err("only workers make this call".to_owned()),
        Rule::Server => return Err(ONLY_SERVERS.to_owned()),
        Rule::Report => return allow_role(READ_VISIT, role),
        Rule::Either(_, other) if role.includes(other) => return Ok(()),
        Rule::Own(needed) | Rule::Either(needed, _) => needed,
        Rule::Cluster => Role::Admin,
    };
    Err(match needed {
        _ if role.includes(needed) => return Ok(()),
        Role::Admin => format!("this concerns the whole cluster and needs the role admin; yours is {role}"),
        Role::Monitor => {
            format!("this concerns the whole cluster and needs the role monitor or admin; yours is {role}")
        }
        Role::Rep => format!("this needs the role rep or submitter; yours is {role}"),
        _ => format!("this needs the role {needed}; yours is {role}"),
    })
}

/// Refuses a tenant who names another environment. The refusal is the same whether or not that environment exists, so
/// that it does not reveal which ones do.
fn in_own_environment(call: &CallContext) -> Result<(), ApiError> {
    let environment = call.environment();
    match call.named_environment() {
        Some(asked) if asked != environment => Err(ApiError::denied(format!(
            "you belong to environment {environment:?}; only admins may name another one"
        ))),
        _ => Ok(()),
    }
}
