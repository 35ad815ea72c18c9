//! Who makes a call, in which environment, and within which time. Start with [`CallContext::new`].

use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::Duration;

use rebound_core::limits::{NAME_BYTES_MAX, REQUEST_TIMEOUT};
use rebound_core::query::Freshness;
use rebound_core::types::{Caller, TraceId};
use rebound_tls::{Role, Who};

use crate::backend::Origin;
use crate::error::ApiError;
pub use crate::principal::{Login, Principal};

/// The environment of workers, and of callers for whom neither the request nor their credentials name one.
pub const DEFAULT_ENVIRONMENT: &str = rebound_core::state::DEFAULT_ENVIRONMENT;
/// The environment of pings, which only increment a counter to test whether the cluster commits. A caller who sees only
/// its own environment pings in that environment instead.
pub const PROBE_ENVIRONMENT: &str = rebound_core::state::PROBE_ENVIRONMENT;

/// Which environments the answer to a call may show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All environments.
    All,
    /// Only the caller's environment.
    Own,
}

/// What a caller says beside its request. Nothing of it is proved.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    /// The environment in which the caller wants to act.
    pub environment: Option<String>,
    /// The caller's name. It counts only for a [`Principal::Local`].
    pub actor: Option<String>,
    /// How long the caller waits at most.
    pub timeout: Option<Duration>,
    /// True if the caller accepts a stale answer, so that any server may reply.
    pub accepts_stale: bool,
}

/// One call's caller, environment and time limit. Name, environment and scope follow from the credentials, so a door
/// cannot set them.
#[derive(Clone, Debug)]
pub struct CallContext {
    principal: Principal,
    login: Login,
    claims: Claims,
    environment: String,
    actor: String,
    /// The caller's IP address; empty if it is unknown, or the call comes from this server itself.
    address: String,
    freshness: OnceLock<Freshness>,
}

impl CallContext {
    /// The context of a call from `address`. Only admins, monitors, servers and local callers act in the environment that they
    /// name.
    pub fn new(principal: Principal, address: Option<IpAddr>, claims: Claims) -> CallContext {
        let named = claims.environment.as_deref();
        let server;
        let (actor, environment) = match &principal {
            Principal::Local => (claims.actor.as_deref(), named),
            Principal::Stranger => (None, None),
            Principal::Guest { environment, .. } => (Some("guest"), Some(environment.as_str())),
            Principal::Holder(Who::Server(id)) => {
                server = format!("server {id}");
                (Some(server.as_str()), named)
            }
            Principal::Holder(Who::Worker(machine)) => (Some(machine.as_str()), None),
            Principal::Holder(Who::Client {
                name,
                environment,
                role,
            }) => {
                let named = named.filter(|_| role.includes(Role::Monitor));
                (Some(name.as_str()), named.or(Some(environment.as_str())))
            }
        };
        CallContext {
            environment: environment.unwrap_or(DEFAULT_ENVIRONMENT).to_owned(),
            actor: actor.filter(|name| is_name(name)).unwrap_or("unknown").to_owned(),
            address: address
                .map(|ip| ip.to_canonical().to_string())
                .unwrap_or_default(),
            principal,
            login: Login::None,
            claims,
            freshness: OnceLock::new(),
        }
    }

    /// The context of work that a server does for `by`, whom it trusts: one of its queues, or an agent whose stream
    /// another server has checked and relays.
    pub fn on_behalf_of(by: Caller) -> CallContext {
        let claims = Claims {
            environment: Some(by.environment),
            actor: Some(by.actor),
            ..Claims::default()
        };
        CallContext {
            address: by.from,
            ..CallContext::new(Principal::Local, None, claims)
        }
    }

    /// Says how the principal was proved.
    #[must_use]
    pub fn with_login(self, login: Login) -> CallContext {
        CallContext { login, ..self }
    }

    pub(crate) fn login(&self) -> Login {
        self.login
    }

    /// Who calls.
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The environment in which the call acts.
    pub fn environment(&self) -> &str {
        &self.environment
    }

    /// The environment that the caller has asked for, whether or not it may.
    pub(crate) fn named_environment(&self) -> Option<&str> {
        self.claims.environment.as_deref()
    }

    /// The environment to which the caller belongs. It differs from [`Self::environment`] if an admin acts in another.
    pub fn home(&self) -> &str {
        match &self.principal {
            Principal::Holder(Who::Client { environment, .. }) => environment,
            _ => &self.environment,
        }
    }

    /// The caller's name in the log.
    pub fn actor(&self) -> &str {
        &self.actor
    }

    /// The caller's IP address; empty if it is unknown.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Which environments the answer may show.
    pub fn scope(&self) -> Scope {
        match &self.principal {
            Principal::Holder(Who::Client { role, .. }) if !role.includes(Role::Monitor) => Scope::Own,
            Principal::Holder(Who::Worker(_)) | Principal::Guest { .. } => Scope::Own,
            _ => Scope::All,
        }
    }

    /// The caller as log entries store it. They have no field for [`Self::home`], so it follows the address.
    pub fn caller(&self) -> Caller {
        let mut from = self.address.clone();
        if self.home() != self.environment {
            from = format!("{from} {}", self.home());
        }
        Caller {
            environment: self.environment.clone(),
            actor: self.actor.clone(),
            from,
        }
    }

    /// The origin of this call's requests to the node. `timeout_us` is the request's time limit, or 0 for the default.
    /// A shorter limit of the transport counts instead.
    pub fn origin(&self, timeout_us: u64) -> Origin {
        let asked = Duration::from_micros(if timeout_us == 0 {
            REQUEST_TIMEOUT
        } else {
            timeout_us
        });
        let timeout = self.claims.timeout.map_or(asked, |limit| asked.min(limit));
        Origin {
            by: self.caller(),
            is_tenant: self.scope() == Scope::Own,
            trace: TraceId(rand::random()),
            timeout,
        }
    }

    pub(crate) fn accepts_stale(&self) -> bool {
        self.claims.accepts_stale
    }

    /// After a call that gave a stale answer: how fresh it is.
    pub fn freshness(&self) -> Option<Freshness> {
        self.freshness.get().copied()
    }

    /// Notes how fresh the answer is. Of several stale reads, the first is the oldest, and counts.
    pub(crate) fn set_freshness(&self, freshness: Freshness) {
        self.freshness.get_or_init(|| freshness);
    }
}

impl Login {
    /// Refuses a browser's session what could lead to a certificate, or to another's session.
    pub(crate) fn refuse_session(self) -> Result<(), ApiError> {
        match self {
            Login::Session { .. } => Err(ApiError::denied(
                "a browser's session may not do this; use the command line",
            )),
            _ => Ok(()),
        }
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_BYTES_MAX && !name.chars().any(char::is_control)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The user `ada` of the environment `north`.
    pub(crate) fn ada(role: Role) -> Principal {
        Principal::Holder(Who::Client {
            environment: "north".into(),
            role,
            name: "ada".into(),
        })
    }

    /// A call that names this environment, and claims to be somebody else's.
    pub(crate) fn naming(principal: &Principal, environment: Option<&str>) -> CallContext {
        let claims = Claims {
            environment: environment.map(str::to_owned),
            actor: Some("somebody else".into()),
            ..Claims::default()
        };
        CallContext::new(principal.clone(), Some([10, 0, 0, 7].into()), claims)
    }

    #[test]
    fn calls_see_what_the_caller_has_proved_and_not_what_it_says() {
        let worker = Principal::Holder(Who::Worker("i-1".into()));
        for (principal, named, expected) in [
            (ada(Role::Reader), None, ["north", "ada", "10.0.0.7"]),
            (ada(Role::Operator), Some("south"), ["north", "ada", "10.0.0.7"]),
            (ada(Role::Admin), None, ["north", "ada", "10.0.0.7"]),
            (
                ada(Role::Admin),
                Some("south"),
                ["south", "ada", "10.0.0.7 north"],
            ),
            (worker, Some("south"), ["default", "i-1", "10.0.0.7"]),
            (
                Principal::Stranger,
                Some("south"),
                ["default", "unknown", "10.0.0.7"],
            ),
            (
                Principal::Local,
                Some("south"),
                ["south", "somebody else", "10.0.0.7"],
            ),
            (Principal::Local, None, ["default", "somebody else", "10.0.0.7"]),
        ] {
            let by = naming(&principal, named).caller();
            assert_eq!([by.environment, by.actor, by.from], expected, "{principal:?}");
        }
    }

    #[test]
    fn the_shorter_limit_counts() {
        let limit = |transport, asked| {
            let claims = Claims {
                timeout: Some(Duration::from_micros(transport)),
                ..Claims::default()
            };
            let origin = CallContext::new(Principal::Local, None, claims).origin(asked);
            origin.timeout.as_micros() as u64
        };
        assert_eq!(limit(200_000, 0), 200_000);
        assert_eq!(limit(200_000, 100), 100);
        assert_eq!(limit(REQUEST_TIMEOUT * 2, 0), REQUEST_TIMEOUT);
    }

    #[test]
    fn actors_are_bounded() {
        let actor = |actor| {
            let claims = Claims {
                actor,
                ..Claims::default()
            };
            CallContext::new(Principal::Local, None, claims).actor
        };
        assert_eq!(actor(Some("x".repeat(NAME_BYTES_MAX + 1))), "unknown");
        assert_eq!(actor(None), "unknown");
    }
}
