//! Who may make which call. [`RULES`] lists every call with its rule; a call without a rule is refused. [`Gate`]
//! authenticates the caller and applies the rule. If the caller has credentials, the gate overwrites the name and the
//! environment in the request's metadata with those from the credentials; only admins may act in another environment.
//! So handlers use the name and the environment in the metadata. Those of a [`Principal::Local`] are not checked.

use std::convert::Infallible;
use std::task::{Context, Poll};

use rebound_core::command::AuditedCall;
use rebound_proto::{ACTOR_KEY, ENVIRONMENT_KEY};
use rebound_tls::{Proof, Refusal, Role, Who};
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;
use tonic::{Code, Status};

use crate::access::Known;
use crate::api::{ENVIRONMENT, FROM_KEY};
use crate::config::TlsMode;
use crate::entrance::{Place, Remote};
use crate::notes::Notes;
use crate::telemetry;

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

const SUBMIT: Rule = Rule::Own(Role::Submitter);
const READ: Rule = Rule::Own(Role::Reader);
const OPERATE: Rule = Rule::Own(Role::Operator);

/// Every call of every service, with its rule.
pub const RULES: &[(&str, Rule)] = &[
    ("/rebound.v1.Jobs/Open", SUBMIT),
    ("/rebound.v1.Jobs/Append", SUBMIT),
    ("/rebound.v1.Jobs/Close", SUBMIT),
    ("/rebound.v1.Jobs/Cancel", SUBMIT),
    ("/rebound.v1.Jobs/Get", READ),
    ("/rebound.v1.Jobs/Watch", READ),
    ("/rebound.v1.Jobs/List", READ),
    ("/rebound.v1.Jobs/Results", READ),
    ("/rebound.v1.Jobs/Task", READ),
    ("/rebound.v1.Operator/Ping", READ),
    ("/rebound.v1.Operator/Environments", READ),
    ("/rebound.v1.Fleet/Costs", READ),
    ("/rebound.v1.Access/Enrol", Rule::Anyone),
    ("/rebound.v1.Access/WhoAmI", READ),
    ("/rebound.v1.Access/Holders", Rule::Cluster),
    ("/rebound.v1.Access/SetUser", Rule::Cluster),
    ("/rebound.v1.Access/RevokeUser", Rule::Cluster),
    ("/rebound.v1.Access/AddToken", Rule::Cluster),
    ("/rebound.v1.Access/Audit", Rule::Cluster),
    ("/rebound.v1.Access/KeepAudit", Rule::Cluster),
    ("/rebound.v1.Shelf/WriteCatalogue", OPERATE),
    ("/rebound.v1.Shelf/ReadCatalogue", READ),
    ("/rebound.v1.Shelf/Catalogues", READ),
    ("/rebound.v1.Shelf/Visits", READ),
    ("/rebound.v1.Shelf/Report", READ),
    ("/rebound.v1.Shelf/Answer", SUBMIT),
    ("/rebound.v1.Shelf/Pictures", READ),
    ("/rebound.v1.Shelf/RemovePictures", OPERATE),
    ("/rebound.v1.Shelf/Webhook", READ),
    ("/rebound.v1.Shelf/SetWebhook", OPERATE),
    ("/rebound.v1.Shelf/TestWebhook", OPERATE),
    ("/rebound.v1.Files/Put", SUBMIT),
    ("/rebound.v1.Files/Get", READ),
    ("/rebound.v1.Files/Missing", READ),
    ("/rebound.v1.Files/Galleries", READ),
    ("/rebound.v1.Operator/Status", Rule::Cluster),
    ("/rebound.v1.Operator/Workers", READ),
    ("/rebound.v1.Operator/DrainWorker", Rule::Cluster),
    ("/rebound.v1.Operator/ResumeWorker", Rule::Cluster),
    ("/rebound.v1.Operator/AcceptClock", Rule::Cluster),
    ("/rebound.v1.Operator/Settings", Rule::Cluster),
    ("/rebound.v1.Operator/ChangeSettings", Rule::Cluster),
    ("/rebound.v1.Operator/SetEnvironment", Rule::Cluster),
    ("/rebound.v1.Operator/Members", Rule::Cluster),
    ("/rebound.v1.Operator/AddMember", Rule::Cluster),
    ("/rebound.v1.Operator/MoveMember", Rule::Cluster),
    ("/rebound.v1.Operator/RemoveMember", Rule::Cluster),
    ("/rebound.v1.Operator/TransferLeader", Rule::Cluster),
    ("/rebound.v1.Operator/Finalize", Rule::Cluster),
    ("/rebound.v1.Operator/Backup", Rule::Cluster),
    ("/rebound.v1.Fleet/Policy", Rule::Cluster),
    ("/rebound.v1.Fleet/ApplyPolicy", Rule::Cluster),
    ("/rebound.v1.Fleet/ScaleStatus", Rule::Cluster),
    ("/rebound.v1.Fleet/Freeze", Rule::Cluster),
    ("/rebound.v1.Fleet/Thaw", Rule::Cluster),
    ("/rebound.v1.Fleet/Forecast", Rule::Cluster),
    ("/rebound.v1.Fleet/Pools", Rule::Cluster),
    ("/rebound.v1.Fleet/Ban", Rule::Cluster),
    ("/rebound.v1.Fleet/Decisions", Rule::Cluster),
    ("/rebound.v1.Fleet/Policies", Rule::Cluster),
    ("/rebound.v1.Fleet/Shadow", Rule::Cluster),
    ("/rebound.v1.Fleet/Flights", Rule::Cluster),
    ("/rebound.v1.Agents/Session", Rule::Worker),
    ("/rebound.v1.Galleries/Ask", Rule::Worker),
    ("/rebound.v1.Galleries/Put", Rule::Worker),
    ("/rebound.v1.Galleries/Get", Rule::Worker),
    ("/rebound.v1.Operator/Join", Rule::Server),
    ("/rebound.v1.Peers/Raft", Rule::Server),
    ("/rebound.v1.Peers/Snapshot", Rule::Server),
    ("/rebound.v1.Peers/Relay", Rule::Server),
    ("/rebound.v1.Peers/Write", Rule::Server),
    ("/rebound.v1.Copies/Put", Rule::Server),
    ("/rebound.v1.Copies/Get", Rule::Server),
    ("/rebound.v1.Copies/Missing", Rule::Server),
    ("/rebound.v1.Copies/Delete", Rule::Server),
    ("/rebound.v1.Copies/List", Rule::Server),
    ("/rebound.v1.Copies/Ask", Rule::Server),
];

/// The rule for the call with this path; `None`: the call is refused.
pub fn rule(path: &str) -> Option<Rule> {
    let found = RULES.iter().find(|(known, _)| *known == path);
    found.map(|(_, rule)| *rule)
}

/// Who makes a call, as far as the caller has proved it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Principal {
    /// A process on this machine, if this server does not require credentials yet. It may do everything, and the name
    /// and environment that it claims are not checked.
    Local,
    /// Somebody without credentials. Only calls that check a secret themselves accept such callers.
    Stranger,
    /// The holder of a certificate or a token.
    Holder(Who),
}

/// Which environments the answer to a call may show. The gate puts it into the request's extensions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// All environments.
    #[default]
    All,
    /// Only the caller's environment.
    Own,
}

impl Scope {
    /// Which environments the answer to this request may show.
    pub fn of<M>(request: &tonic::Request<M>) -> Scope {
        request.extensions().get().copied().unwrap_or_default()
    }
}

/// Checks calls; see the module.
#[derive(Clone, Default)]
pub struct Gate {
    mode: TlsMode,
    known: Known,
    notes: Notes,
}

impl Gate {
    /// The gate of a server with this TLS mode. `known` are the users and secrets in the state.
    pub fn new(mode: TlsMode, known: Known) -> Gate {
        let notes = Notes::default();
        Gate { mode, known, notes }
    }

    /// The notes that wait to be written to the cluster's log. This gate adds a note when it refuses a call or when a
    /// token is used.
    pub fn notes(&self) -> &Notes {
        &self.notes
    }

    /// Puts the gate in front of a service.
    pub fn guard<S>(&self, service: S) -> Gated<S> {
        Gated {
            gate: self.clone(),
            service,
        }
    }

    /// Finds out who makes a call, from the connection and the headers.
    pub(crate) fn principal(&self, remote: &Remote, headers: &HeaderMap) -> Result<Principal, Status> {
        let is_open = self.mode == TlsMode::Off || (self.mode == TlsMode::Optional && remote.is_local());
        match &*remote.proof {
            Proof::Certificate(certificate) => {
                self.known.admits(certificate).map_err(|why| stranger(&why))?;
                Ok(Principal::Holder(certificate.name.who.clone()))
            }
            Proof::Refused(why @ Refusal::Expired(_)) => Err(stranger(&format!(
                "{why}; get a new one with `rebound login` and a new invitation; agents need --invitation"
            ))),
            Proof::Refused(why) => Err(stranger(&why.to_string())),
            Proof::Plain if !is_open => Err(stranger(
                "this server speaks TLS only; run `rebound login` and leave out --server, or name --credentials; agents need \
                 --invitation",
            )),
            Proof::Anonymous if let Some(token) = bearer(headers) => {
                let holder = self
                    .known
                    .bearer(token, &self.notes)
                    .map_err(|why| stranger(&why))?;
                Ok(Principal::Holder(holder))
            }
            Proof::Plain | Proof::Anonymous if is_open => Ok(Principal::Local),
            Proof::Plain | Proof::Anonymous => Ok(Principal::Stranger),
        }
    }

    /// Checks a call, and writes into its headers who makes it.
    fn admit(&self, request: &mut Request<Body>) -> Result<(), Status> {
        let remote = request
            .extensions()
            .get::<Place>()
            .map(Place::remote)
            .unwrap_or_default();
        let from = remote
            .address
            .map(|address| address.ip().to_canonical().to_string());
        let from = from.unwrap_or_default();
        self.check(request, &remote).inspect_err(|refusal| {
            if matches!(refusal.code(), Code::Unauthenticated | Code::PermissionDenied) {
                self.notes.call(turned(request, &remote, &from, refusal));
            }
        })?;
        // The audit log names the environment that the caller belongs to, even if an admin's call names another one.
        let headers = request.headers();
        let from = match request.extensions().get::<Principal>() {
            Some(Principal::Holder(Who::Client { environment, .. }))
                if headers
                    .get(ENVIRONMENT_KEY)
                    .is_some_and(|named| named.as_bytes() != environment.as_bytes()) =>
            {
                format!("{from} {environment}")
            }
            _ => from,
        };
        match HeaderValue::from_str(&from) {
            Ok(from) => request.headers_mut().insert(FROM_KEY, from),
            Err(_) => request.headers_mut().remove(FROM_KEY),
        };
        Ok(())
    }

    fn check(&self, request: &mut Request<Body>, remote: &Remote) -> Result<(), Status> {
        let principal = self.principal(remote, request.headers())?;
        let path = request.uri().path();
        let Some(rule) = rule(path) else {
            return Err(Status::unimplemented(format!(
                "{path}: this server has no such call"
            )));
        };
        request.extensions_mut().insert(principal.clone());
        let scope = allow(rule, &principal, request.headers())?;
        request.extensions_mut().insert(scope);
        match &principal {
            Principal::Holder(who) => name(who, request.headers_mut()),
            Principal::Local => {}
            // A caller without credentials could claim any name and environment, so remove both headers.
            Principal::Stranger => {
                request.headers_mut().remove(ACTOR_KEY);
                request.headers_mut().remove(ENVIRONMENT_KEY);
            }
        }
        Ok(())
    }
}

/// Describes a refused call for the audit log.
fn turned(request: &Request<Body>, remote: &Remote, from: &str, refusal: &Status) -> AuditedCall {
    let who = match (request.extensions().get::<Principal>(), &*remote.proof) {
        (Some(Principal::Holder(who)), _) => Some(who),
        (_, Proof::Certificate(certificate)) => Some(&certificate.name.who),
        _ => None,
    };
    let (environment, actor) = match who {
        Some(Who::Client {
            environment, name, ..
        }) => (environment.clone(), name.clone()),
        Some(Who::Server(id)) => (String::new(), format!("server {id}")),
        Some(Who::Worker(machine)) => (String::new(), machine.clone()),
        None => Default::default(),
    };
    AuditedCall {
        environment,
        actor,
        from: from.to_owned(),
        call: match rule(request.uri().path()) {
            Some(_) => request.uri().path().trim_start_matches("/rebound.v1.").to_owned(),
            None => "an unknown call".to_owned(),
        },
        why: refusal.message().to_owned(),
        times: 1,
    }
}

/// Applies a rule to a caller. Returns which environments the answer may show.
fn allow(rule: Rule, principal: &Principal, headers: &HeaderMap) -> Result<Scope, Status> {
    let who = match (rule, principal) {
        (Rule::Anyone, _) | (_, Principal::Local) => return Ok(Scope::All),
        (_, Principal::Stranger) => {
            return Err(stranger(
                "this call needs credentials; run `rebound login`, or present a token",
            ));
        }
        // Servers may make every call. They usually hold the key that signs certificates, so they could get around any
        // rule.
        (_, Principal::Holder(Who::Server(_))) => return Ok(Scope::All),
        (_, Principal::Holder(who)) => who,
    };
    match (rule, who) {
        (Rule::Worker, Who::Worker(_)) => Ok(Scope::Own),
        (
            Rule::Own(_) | Rule::Cluster,
            Who::Client {
                role: Role::Admin, ..
            },
        ) => Ok(Scope::All),
        (
            Rule::Own(least),
            Who::Client {
                role, environment, ..
            },
        ) if *role >= least => {
            let asked = headers.get(ENVIRONMENT_KEY).map(HeaderValue::as_bytes);
            match asked {
                // The refusal is the same whether or not the named environment exists, so that it does not reveal which
                // ones do.
                Some(asked) if asked != environment.as_bytes() => Err(denied(format!(
                    "you belong to environment {environment:?}; only admins may name another one"
                ))),
                _ => Ok(Scope::Own),
            }
        }
        (Rule::Own(least), Who::Client { role, .. }) => {
            Err(denied(format!("this needs the role {least}; yours is {role}")))
        }
        (Rule::Cluster, Who::Client { role, .. }) => Err(denied(format!(
            "this concerns the whole cluster and needs the role admin; yours is {role}"
        ))),
        (Rule::Worker, _) => Err(denied("only workers make this call".to_owned())),
        (Rule::Server, _) => Err(denied("only servers of the cluster make this call".to_owned())),
        (Rule::Own(_) | Rule::Cluster | Rule::Anyone, _) => {
            Err(denied("workers may not make this call".to_owned()))
        }
    }
}

/// Writes the caller's proven environment and name into the request's headers, replacing what the caller has claimed.
/// Only admins and servers may name an environment themselves.
fn name(who: &Who, headers: &mut HeaderMap) {
    let value = |text: &str| HeaderValue::from_bytes(text.as_bytes());
    let (actor, environment) = match who {
        Who::Server(id) => (format!("server {id}"), None),
        Who::Worker(machine) => (machine.clone(), Some(ENVIRONMENT)),
        Who::Client {
            role: Role::Admin,
            name,
            environment,
        } => {
            // An admin may name another environment.
            let named = headers.contains_key(ENVIRONMENT_KEY);
            (name.clone(), (!named).then_some(environment.as_str()))
        }
        Who::Client {
            name, environment, ..
        } => (name.clone(), Some(environment.as_str())),
    };
    match value(&actor) {
        Ok(actor) => headers.insert(ACTOR_KEY, actor),
        Err(_) => headers.remove(ACTOR_KEY),
    };
    if let Some(Ok(environment)) = environment.map(value) {
        headers.insert(ENVIRONMENT_KEY, environment);
    }
}

/// The token of an `authorization: Bearer …` header.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    headers
        .get("authorization")?
        .to_str()
        .ok()?
        .strip_prefix("Bearer ")
}

/// Refuses a caller that has not proved who it is.
fn stranger(why: &str) -> Status {
    telemetry::refused("unauthenticated");
    Status::new(Code::Unauthenticated, why)
}

/// Refuses a caller that may not make this call.
fn denied(why: String) -> Status {
    telemetry::refused("denied");
    Status::new(Code::PermissionDenied, why)
}

/// A service with a gate in front of it; see [`Gate::guard`].
#[derive(Clone)]
pub struct Gated<S> {
    gate: Gate,
    service: S,
}

impl<S: NamedService> NamedService for Gated<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Gated<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Response<Body>, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        match self.gate.admit(&mut request) {
            Ok(()) => Box::pin(self.service.call(request)),
            Err(refusal) => Box::pin(async move { Ok(refusal.into_http()) }),
        }
    }
}

#[cfg(test)]
#[path = "gate_tests.rs"]
mod tests;
