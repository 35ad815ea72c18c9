//! The version that the cluster runs at: which versions each server's build knows, when the cluster may be upgraded,
//! and what stops a build that is too old.

use super::{Replica, parse};
use crate::command::{Command, Entry};
use crate::limits::MEMBERS_MAX;
use crate::query::MemberBuild;
use crate::reply::CommandError;
use crate::types::*;
use crate::version::{BUILDS, Build, OtherVersion, Versions};

/// The maximum number of servers whose builds this replica remembers. That includes servers that its state does not
/// list as members yet.
const BUILDS_MAX: usize = 4 * MEMBERS_MAX;

/// The version that a build must know to apply an entry: the entry's own version, or the version to which the entry
/// raises the cluster, whichever is higher.
pub(super) fn needed_by(entry: &Entry) -> u16 {
    let raised = match entry.command {
        Command::Begin { cluster_version, .. } => cluster_version,
        Command::FinalizeUpgrade { to } => to,
        _ => 0,
    };
    raised.max(entry.version)
}

/// Checks that a build knows the version of an encoded entry. An entry that is damaged passes here: the replica stops
/// when it tries to apply that entry.
pub(super) fn allows(knows: Versions, content: &[u8]) -> Result<(), OtherVersion> {
    let too_new = |found: &u16| *found > knows.newest;
    let refuse = |found| Err(OtherVersion { found, knows });
    if let Some(found) = parse::entry_version(content).filter(too_new) {
        return refuse(found);
    }
    match super::decode_entry(content) {
        Ok(Some(entry)) if needed_by(&entry) > knows.newest => refuse(needed_by(&entry)),
        _ => Ok(()),
    }
}

impl Replica {
    /// Remembers the build that a server reported after its connection was accepted.
    pub(super) fn record_peer_build(&mut self, id: ReplicaId, build: Build) {
        if self.builds.len() < BUILDS_MAX || self.builds.contains_key(&id) {
            self.builds.insert(id, build);
        }
    }

    /// The version that a new cluster begins at: the newest that is known to this server and to all founders (the
    /// cluster's first servers) that it has met.
    pub(super) fn first_version(&self) -> u16 {
        let own = self.config.build.versions;
        let founders = self.config.founders.iter().map(|founder| founder.id);
        let others = founders.filter_map(|id| self.builds.get(&id));
        let newest = others.map(|build| build.versions.newest).min();
        newest.map_or(own.newest, |newest| newest.clamp(own.oldest, own.newest))
    }

    /// A server's build: as the server reported it to this leader, or as last recorded in the state if the server is
    /// silent.
    pub(super) fn build_view(&self, id: ReplicaId) -> Option<MemberBuild> {
        let said = if id == self.config.id {
            Some(&self.config.build)
        } else {
            self.builds.get(&id).filter(|_| self.is_alive(id))
        };
        let recorded = || self.state.build_of(id);
        let build = said.or_else(recorded)?.clone();
        let is_recorded = said.is_none();
        Some(MemberBuild { build, is_recorded })
    }

    /// Handles an operator's request to run the cluster at version `to`; `None`: at the newest version that any server
    /// knows. All servers must be alive and know that version.
    pub(super) fn request_upgrade(&mut self, to: Option<u16>) -> Result<Option<Command>, CommandError> {
        let now = self.state.version();
        let ids: Vec<ReplicaId> = self.state.members.iter().map(|(id, _)| id).collect();
        let said = |id: &ReplicaId| self.build_view(*id).filter(|view| !view.is_recorded);
        let newest = ids.iter().filter_map(said).map(|view| view.build.versions.newest);
        let to = to.unwrap_or_else(|| newest.max().unwrap_or(now));
        if to < now {
            let why = format!("the cluster runs at {now}, and there is no way back to {to}");
            return Err(invalid("version", why));
        }
        if to == now {
            return Ok(None);
        }
        for id in &ids {
            let Some(view) = said(id) else {
                let why = format!(
                    "server {id} is silent, so it is not known which build it runs: start it, or remove it"
                );
                return Err(invalid("server", why));
            };
            if let Err(refused) = view.build.versions.allow(to) {
                let (name, knows) = (view.build.name, refused.knows);
                let why = format!(
                    "server {id} runs {name}, which knows {knows} and not {to}: upgrade it first, or remove it"
                );
                return Err(invalid("server", why));
            }
        }
        Ok(Some(Command::FinalizeUpgrade { to }))
    }

    /// Rejects a request for a feature if the cluster's version is too old for it. `since` is the version that
    /// introduces the feature; `what` describes the feature in the error.
    pub(super) fn must_run_at(&self, since: u16, what: &str) -> Result<(), CommandError> {
        let runs = self.state.version();
        if runs >= since {
            return Ok(());
        }
        let why = format!(
            "the cluster runs at version {runs}, and {what} from version {since} on: `rebound operator upgrade \
             finalize` raises it when all servers have a build that knows it"
        );
        Err(invalid("version", why))
    }

    /// Returns commands that record the servers' new or changed builds in the state. Returns none while the cluster's
    /// version is too old for these commands.
    pub(super) fn builds_to_record(&mut self) -> Vec<Command> {
        if self.state.version() < BUILDS {
            return Vec::new();
        }
        let mut commands = Vec::new();
        let ids: Vec<ReplicaId> = self.state.members.iter().map(|(id, _)| id).collect();
        for server in ids {
            let Some(view) = self.build_view(server).filter(|view| !view.is_recorded) else {
                continue;
            };
            let build = view.build;
            let is_known = self.state.build_of(server) == Some(&build);
            let leader = self.leader.as_mut().expect("only a leader has duties");
            if !is_known && leader.noted.insert(server, build.clone()).as_ref() != Some(&build) {
                commands.push(Command::MemberBuild { server, build });
            }
        }
        commands
    }

    /// For an entry that could not be decoded: true if this build does not know the entry's version. The replica then
    /// stops and applies nothing more.
    pub(super) fn halts_at(&mut self, content: &[u8]) -> bool {
        self.halted = allows(self.config.build.versions, content).err();
        self.halted.is_some()
    }

    /// For a decoded entry: true if the entry needs a newer version than this build knows. The replica then stops and
    /// applies nothing more.
    pub(super) fn halts_before(&mut self, entry: &Entry) -> bool {
        let (found, knows) = (needed_by(entry), self.config.build.versions);
        if found > knows.newest {
            self.halted = Some(OtherVersion { found, knows });
        }
        self.halted.is_some()
    }
}

fn invalid(field: &'static str, why: String) -> CommandError {
    CommandError::Invalid { field, why }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::FIRST;

    #[test]
    fn a_build_applies_up_to_the_newest_version_it_knows() {
        let entry = |command| {
            super::super::encode_entry(&Entry {
                version: FIRST,
                at: Time(1),
                by: Caller::default(),
                trace: TraceId::default(),
                command,
            })
        };
        let knows = |newest| Versions {
            oldest: FIRST,
            newest,
        };
        assert_eq!(allows(knows(FIRST), &entry(Command::Ping)), Ok(()));
        let raise = entry(Command::FinalizeUpgrade { to: BUILDS });
        assert_eq!(allows(knows(BUILDS), &raise), Ok(()));
        assert_eq!(allows(knows(FIRST), &raise).unwrap_err().found, BUILDS);
    }
}
