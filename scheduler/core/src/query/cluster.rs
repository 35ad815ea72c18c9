//! Reads of the cluster itself: its settings, environments and servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Context, Query};
use crate::reply::CommandError;
use crate::state::cluster::access::{Role, Subject};
use crate::state::cluster::environments::{Environment, Quota};
use crate::state::cluster::members::Member;
use crate::state::cluster::settings::Settings;
use crate::state::past::Lookup;
use crate::types::{EnvId, Index, ReplicaId};
use crate::version::Build;

/// The replicated settings.
#[derive(Clone, Debug)]
pub struct GetSettings;

impl Query for GetSettings {
    type Output = Settings;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        Ok(cx.state.meta().settings.clone())
    }
}

/// All environments.
#[derive(Clone, Debug)]
pub struct ListEnvironments;

impl Query for ListEnvironments {
    type Output = Vec<EnvironmentView>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let state = cx.state;
        let view = |(id, one): (EnvId, &Environment)| EnvironmentView {
            record: one.clone(),
            quota: state.quota(id),
            keys: state.keys.count(id),
            places: state.places_of(id).map(str::to_owned).collect(),
        };
        Ok(state.environments.iter().map(view).collect())
    }
}

/// An environment, with the limits that apply to it.
#[derive(Clone, Debug)]
pub struct EnvironmentView {
    /// The environment's record in the state.
    pub record: Environment,
    /// Its weight and limits.
    pub quota: Quota,
    /// How many idempotency keys it remembers.
    pub keys: u64,
    /// The places of its photos.
    pub places: Vec<String>,
}

/// The names of all environments that exist or have a user below admin. With each: true if it may use only places of
/// its own.
#[derive(Clone, Debug)]
pub struct ListTenants;

impl Query for ListTenants {
    type Output = BTreeMap<String, bool>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let state = cx.state;
        let users = state
            .access()
            .holders()
            .map_while(|(subject, holder)| match subject {
                Subject::User { environment, .. } => Some((environment, holder)),
                Subject::Worker { .. } => None,
            });
        let of_users = users.filter(|(_, user)| !user.revoked && !user.role.is_some_and(Role::spans_cluster));
        let existing = state.environments.iter().map(|(_, one)| &one.name);
        let names: BTreeSet<&String> = existing.chain(of_users.map(|(name, _)| name)).collect();
        let tenant = |name: &String| (name.clone(), state.is_confined(name));
        Ok(names.into_iter().map(tenant).collect())
    }
}

/// All servers of the cluster. It cannot be a stale read.
#[derive(Clone, Debug)]
pub struct ListMembers;

impl Query for ListMembers {
    type Output = MembersView;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let replication = cx.replication.ok_or_else(|| CommandError::Invalid {
            field: "stale",
            why: "only the leader knows how the servers are; ask without it".to_owned(),
        })?;
        Ok(replication.members())
    }
}

/// The part of a replica that knows how far each server is.
pub(crate) trait Replication {
    /// All members, with what this leader knows of each.
    fn members(&self) -> MembersView;
}

/// The servers as the leader sees them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersView {
    /// All servers.
    pub members: Vec<MemberView>,
    /// The last index of the leader's log.
    pub last: Index,
    /// The version that the cluster runs at.
    pub version: u16,
}

/// A server as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The server's id.
    pub id: ReplicaId,
    /// The server's record in the state.
    pub member: Member,
    /// True if the server is the leader that gives this answer.
    pub leads: bool,
    /// True if the server is this leader, or spoke to it within the last [`crate::limits::MEMBER_SILENT`] µs.
    pub alive: bool,
    /// Time since the server's last message to this leader; `None` if it sent none.
    pub heard_ago: Option<Duration>,
    /// Last log index that the server is known to have.
    pub matched: Index,
    /// Another data directory that appeared under this server's id: its incarnation, and how long ago it appeared.
    pub stranger: Option<(u64, Duration)>,
    /// The build that the server runs; `None` if it has not reported one.
    pub build: Option<MemberBuild>,
}

/// Which build a server runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberBuild {
    /// The server's build.
    pub build: Build,
    /// True if the server is silent, so `build` is the last one recorded. False if the server reported it to this
    /// leader.
    pub is_recorded: bool,
}
