//! All calls of a server by name: [`Calls`].

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::application::{Application, ClientService};
use crate::authz::{Rule, SIGNED_IN};
use crate::call::{Call, Group, Row};
use crate::context::CallContext;
use crate::error::{ApiError, ErrorCode};
use crate::files::{self, FileService};
use crate::messages::Messages;
use crate::service::Service;
use crate::{access, fleet, jobs, operator, peers, recognisers};

/// Streams and file copies that a door serves itself, because they belong to the node or a driver.
pub const SERVED_BY_DOORS: &[(&str, Rule)] = &[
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

const GROUPS: &[Group<Service>] = &[
    jobs::Jobs::GROUP,
    fleet::Fleet::GROUP,
    operator::Operator::GROUP,
    access::Access::GROUP,
    peers::Peers::GROUP,
    recognisers::Recognisers::GROUP,
    recognisers::WorkerVersions::GROUP,
];

const FILE_GROUPS: &[Group<FileService>] = &[files::Files::GROUP, files::WorkerFiles::GROUP];

/// The rows of all of the scheduler's tables of calls.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    let of_files = FILE_GROUPS.iter().flat_map(|group| group.rows);
    GROUPS.iter().flat_map(|group| group.rows).chain(of_files)
}

/// The calls of one server's scheduler and application.
pub struct Calls {
    by_name: BTreeMap<&'static str, Call>,
    /// The application's own services.
    pub services: &'static [ClientService],
}

impl Calls {
    /// # Panics
    ///
    /// If the application has a call of the same name as the scheduler.
    pub fn new(service: &Arc<Service>, files: &Arc<FileService>, application: Arc<dyn Application>) -> Calls {
        let services = application.services();
        let own = GROUPS.iter().flat_map(|group| (group.calls)(service));
        let of_files = FILE_GROUPS.iter().flat_map(|group| (group.calls)(files));
        let mut by_name = BTreeMap::new();
        for call in own.chain(of_files).chain(application.calls()) {
            let name = call.row.name;
            assert!(by_name.insert(name, call).is_none(), "two calls are named {name}");
        }
        Calls { by_name, services }
    }

    /// The rule of the call with this name, so that a door can refuse a caller before it reads the request.
    pub fn rule(&self, name: &str) -> Result<Rule, ApiError> {
        let of_doors = || {
            SERVED_BY_DOORS
                .iter()
                .chain(&STANDARD)
                .find(|(known, _)| *known == name)
        };
        let rule = self.by_name.get(name).map(|call| call.row.rule);
        rule.or_else(|| Some(of_doors()?.1))
            .ok_or_else(|| no_such_call(name))
    }

    /// Makes the call with this name.
    pub async fn run(&self, name: &str, call: &CallContext, request: Messages) -> Result<Messages, ApiError> {
        let found = self.by_name.get(name).ok_or_else(|| no_such_call(name))?;
        (found.run)(call, request).await
    }
}

fn no_such_call(name: &str) -> ApiError {
    let why = format!("/rebound.v1.{name}: this server has no such call");
    ApiError::new(ErrorCode::Unimplemented, why)
}

#[cfg(test)]
mod tests;
