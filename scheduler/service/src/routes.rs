//! All calls by name, for doors that check a caller before they read the request.

use crate::authz::{Rule, SIGNED_IN};
use crate::context::CallContext;
use crate::error::{ApiError, ErrorCode};
use crate::service::Service;
use crate::{access, fleet, jobs, operator, peers, recognisers};

/// Streams and file copies that a door serves itself, because they belong to the node or a driver.
const SERVED_BY_DOORS: &[(&str, Rule)] = &[
    ("Agents/Session", Rule::Worker),
    ("Peers/Raft", Rule::Server),
    ("Peers/Snapshot", Rule::Server),
    ("Peers/Relay", Rule::Server),
    ("Copies/Put", Rule::Server),
    ("Copies/Get", Rule::Server),
    ("Copies/Missing", Rule::Server),
    ("Copies/Delete", Rule::Server),
    ("Copies/List", Rule::Server),
];

/// gRPC's standard calls, by their whole paths. Load balancers have no credentials.
const STANDARD: [(&str, Rule); 4] = [
    ("/grpc.health.v1.Health/Check", Rule::Anyone),
    ("/grpc.health.v1.Health/Watch", Rule::Anyone),
    (
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        SIGNED_IN,
    ),
    (
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
        SIGNED_IN,
    ),
];

/// Every call of the scheduler, such as `Jobs/Open`, with its rule.
pub fn rules() -> impl Iterator<Item = (&'static str, Rule)> {
    let groups = [
        jobs::Jobs::RULES,
        fleet::Fleet::RULES,
        operator::Operator::RULES,
        access::Access::RULES,
        peers::Peers::RULES,
        recognisers::Recognisers::RULES,
        recognisers::WorkerVersions::RULES,
        SERVED_BY_DOORS,
    ];
    groups.into_iter().flatten().copied()
}

impl Service {
    /// Applies the rule of the call with this name. `more` has the calls of other packages. A call without a rule
    /// is refused.
    pub fn authorize(
        &self,
        call: &CallContext,
        name: &str,
        more: impl Iterator<Item = (&'static str, Rule)>,
    ) -> Result<(), ApiError> {
        let mut all = rules().chain(more).chain(STANDARD);
        let Some((name, rule)) = all.find(|(known, _)| *known == name) else {
            let why = format!("/rebound.v1.{name}: this server has no such call");
            return Err(ApiError::new(ErrorCode::Unimplemented, why));
        };
        self.check(call, name, rule)
    }
}

#[cfg(test)]
mod tests;
