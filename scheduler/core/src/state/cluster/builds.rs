//! The build that each server last reported to a leader. Operators can see it even while the server is silent. Builds
//! are recorded from cluster version [`version::BUILDS`] on.
//!
//! [`version::BUILDS`]: crate::version::BUILDS

use crate::event::Fact;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, ReplicaId};
use crate::version::{Build, FIRST, VISITS};

impl State {
    /// The version at which the cluster runs; [`FIRST`] until the cluster has begun.
    pub fn version(&self) -> u16 {
        self.meta().version.max(FIRST)
    }

    /// The build that a server last reported, if it is recorded.
    pub fn build_of(&self, server: ReplicaId) -> Option<&Build> {
        self.builds.get(&server)
    }

    pub(crate) fn member_build(
        &mut self,
        context: &mut Context,
        server: ReplicaId,
        build: &Build,
    ) -> Result<Reply, CommandError> {
        if self.members.get(server).is_none() {
            return Err(CommandError::NotFound {
                what: "server",
                id: server.0,
            });
        }
        if self.builds.get(&server) != Some(build) {
            self.builds.insert(server, build.clone());
            let build = build.clone();
            context.emit(EnvId::default(), None, Fact::MemberBuild { server, build });
        }
        Ok(Reply::Done)
    }

    /// Raises the cluster's version, from the next entry on. The leader has checked before that all servers know the
    /// new version. A server that does not know the version stops before it applies this entry.
    pub(crate) fn upgrade(&mut self, context: &mut Context, to: u16) -> Result<Reply, CommandError> {
        let from = self.version();
        if to > from {
            self.meta_mut().version = to;
            self.begin_ids(context.id);
            if from < VISITS && to >= VISITS {
                self.record_visits();
            }
            context.emit(EnvId::default(), None, Fact::Upgraded { from, to });
        }
        Ok(Reply::Done)
    }

    /// Removes the build records of servers that are no longer members.
    pub(crate) fn forget_builds(&mut self) {
        let members = &self.members;
        let gone = self.builds.iter().map(|(id, _)| *id);
        let gone: Vec<ReplicaId> = gone.filter(|id| members.get(*id).is_none()).collect();
        gone.iter().for_each(|id| drop(self.builds.remove(id)));
    }

    pub(crate) fn check_builds(&self) {
        self.builds.check();
        for (server, _) in self.builds.iter() {
            assert!(
                self.members.get(*server).is_some(),
                "the build of server {server}"
            );
        }
    }
}
