//! Reads of users, secrets and the audit log.

use super::{Context, Query, page_size};
use crate::limits::AUDIT_PAGE_MAX;
use crate::reply::CommandError;
use crate::state::cluster::access::{Holder, Secret, SigningKey, Subject};
use crate::state::cluster::audit::Span;
use crate::state::past::Lookup;

/// Users, workers and secrets.
#[derive(Clone, Debug)]
pub struct GetAccess;

impl Query for GetAccess {
    type Output = AccessView;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let access = cx.state.access();
        let holders = access
            .holders()
            .map(|(one, holder)| (one.clone(), holder.clone()));
        let secrets = access.secrets().map(|(hash, secret)| (*hash, secret.clone()));
        Ok(AccessView {
            holders: holders.collect(),
            secrets: secrets.collect(),
        })
    }
}

/// Who may use the cluster.
#[derive(Clone, Debug)]
pub struct AccessView {
    /// All users and workers.
    pub holders: Vec<(Subject, Holder)>,
    /// All secrets, each identified by its SHA-256 hash.
    pub secrets: Vec<([u8; 32], Secret)>,
}

/// A page of the audit log.
#[derive(Clone, Debug)]
pub struct GetAudit {
    /// The number of the first record.
    pub first: u64,
    /// At most [`AUDIT_PAGE_MAX`]; 0 means that maximum.
    pub limit: u32,
}

impl Query for GetAudit {
    type Output = FetchAudit;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let span = cx.state.audit().span();
        Ok(FetchAudit {
            first: self.first.max(span.first),
            limit: page_size(self.limit, AUDIT_PAGE_MAX),
            span,
        })
    }
}

/// Which audit records to read from the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchAudit {
    /// Where the audit log begins and ends.
    pub span: Span,
    /// The number of the first record.
    pub first: u64,
    /// The size of the page.
    pub limit: u32,
}

/// Whether the caller's environment may submit only photos in its own places.
#[derive(Clone, Debug)]
pub struct IsConfined;

impl Query for IsConfined {
    type Output = bool;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<bool, CommandError> {
        Ok(cx.state.is_confined(cx.environment))
    }
}

/// One user or worker; `None` if the state does not know the subject.
#[derive(Clone, Debug)]
pub struct GetHolder(pub Subject);

impl Query for GetHolder {
    type Output = Option<Holder>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        Ok(cx.state.access().holder(&self.0).cloned())
    }
}

/// The secret with this hash. It may have expired.
#[derive(Clone, Debug)]
pub struct GetSecret(pub [u8; 32]);

impl Query for GetSecret {
    type Output = Option<Secret>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        Ok(cx.state.access().secret(&self.0).cloned())
    }
}

/// The key that signs sessions, if the cluster has one. No answer to a caller may contain it.
#[derive(Clone, Debug)]
pub struct GetSigningKey;

impl Query for GetSigningKey {
    type Output = Option<SigningKey>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        Ok(cx.state.meta().signing_key)
    }
}
