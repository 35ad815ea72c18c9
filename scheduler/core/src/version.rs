//! Versions of a cluster. A version fixes what the log, the state and the servers' messages may contain.
//!
//! Each build knows a range of versions. It can replace any other build as long as it knows the version at which the
//! cluster runs. That version is in the state ([`Meta::version`]). Only the command [`Command::FinalizeUpgrade`]
//! changes it, and it only rises: once all servers know a newer version, an operator finalizes the upgrade. Before
//! that, builds can be swapped freely in both directions. After it, a build that is too old stops with an error that
//! names the version.
//!
//! Each feature that a version brings has a constant here. Code that needs the feature tests for it: `version >=
//! BUILDS`.
//!
//! [`Meta::version`]: crate::state::Meta::version
//! [`Command::FinalizeUpgrade`]: crate::command::Command::FinalizeUpgrade

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::BUILD_BYTES_MAX;

/// The first version of a cluster.
pub const FIRST: u16 = 1;
/// From this version on, the state records which build each server runs, so that operators can see the build of a
/// silent server too ([`crate::state::cluster::builds`]).
pub const BUILDS: u16 = 2;
/// From this version on, a worker's drain can be undone ([`Command::WorkerResume`]).
///
/// [`Command::WorkerResume`]: crate::command::Command::WorkerResume
pub const RESUME: u16 = 2;
/// From this version on, the state knows users and the hashes of secrets ([`crate::state::access`]).
pub const ACCESS: u16 = 3;
/// From this version on, the state has an audit log ([`crate::state::audit`]).
pub const AUDIT: u16 = 4;
/// From this version on, a server's address can change ([`Command::MemberMove`]).
///
/// [`Command::MemberMove`]: crate::command::Command::MemberMove
pub const MOVE: u16 = 4;
/// From this version on, environments have documents, such as catalogues and reports ([`Command::Document`]), and
/// results can have up to [`RESULT_BYTES_MAX`](crate::limits::RESULT_BYTES_MAX) bytes.
///
/// [`Command::Document`]: crate::command::Command::Document
pub const DOCUMENTS: u16 = 5;
/// From this version on, a buying policy can put a price on finishing photos sooner ([`BuyingPolicy::minute`]).
///
/// [`BuyingPolicy::minute`]: crate::policy::BuyingPolicy::minute
pub const MINUTES: u16 = 6;
/// From this version on, each log entry has a unique time, and ids are derived from these times
/// ([`State::id_of`](crate::state::State::id_of)). So an id does not reveal to a user how many entries other
/// environments have written.
pub const IDS: u16 = 7;
/// From this version on, a job can put its own price on finishing its photos sooner ([`Spec::minute`]).
///
/// [`Spec::minute`]: crate::command::Spec::minute
pub const JOB_MINUTES: u16 = 7;
/// From this version on, the state records the start time whenever somebody outside the cluster restarts a stopped
/// machine ([`MachineObservation`](crate::state::MachineObservation)). Also, if the cluster fails to start a stopped
/// machine for an environment, that environment stops paying for the machine.
pub const STARTS: u16 = 7;
/// From this version on, the state records when the cluster did not run, and nothing ages in that time
/// ([`Outages`](crate::state::Outages)).
pub const OUTAGES: u16 = 8;
/// From this version on, each visit to a store has a record ([`crate::state::visits`]).
pub const VISITS: u16 = 8;
/// From this version on, environments can have places of photos ([`crate::place`]).
pub const PLACES: u16 = 8;
/// From this version on, a worker or a single secret can be revoked. The state also knows when certificates expire, and
/// which authority an invitation names.
pub const REVOCATION: u16 = 8;
/// From this version on, the audit log has restores and visits, and says what a document is.
pub const AUDIT_DETAILS: u16 = 8;
/// From this version on, the state knows what the web pages need, such as the roles `rep` and `monitor`, and uploads.
pub const WEB: u16 = 9;
/// From this version on, the state knows rolls of servers, and the working hours of environments.
pub const ROLLS: u16 = 10;
/// From this version on, results can be compressed ([`rebound_proto::compression`]).
pub const COMPRESSION: u16 = 10;
/// From this version on, environments and the cluster can sleep, and the state has the totals for daily reports.
pub const SLEEP: u16 = 10;
/// From this version on, a decision can name an account's quota as its reason, and a policy can allow more types.
pub const VCPU_QUOTAS: u16 = 11;
/// From this version on, visits that have ended leave memory ([`crate::state::past`]).
pub const PAST_VISITS: u16 = 12;
/// From this version on, visits can be moved and deleted, photos have scenes, and a photo of two visits is noticed.
pub const SUPERVISION: u16 = 13;
/// From this version on, signing out ends the session on all servers ([`crate::state::access::SignOuts`]).
pub const SIGN_OUT: u16 = 14;
/// From this version on, work goes on while a part of the cloud stays broken, and the photos of visits go first.
pub const HEALTH: u16 = 15;
/// From this version on, recognisers can be pushed ([`crate::state::recognisers`]), jobs have parameters, and attempts
/// have logs and name their recogniser's version.
pub const PUSH: u16 = 16;
/// From this version on, uploads stay in their region, and decisions can be about unmeasured families, stragglers and
/// the pace of launches.
pub const REAL_WORK: u16 = 16;
/// From this version on, a correction can name another category, and a catalogue can list promotional material.
pub const WHOLE_SHELF: u16 = 16;
/// From this version on, a user can be renamed and forgotten, and have an account at a provider
/// ([`crate::state::access::Person`]).
pub const PEOPLE: u16 = 16;
/// From this version on, a job pays for its attempts on a machine that the cloud does not list as running yet.
pub const UNLISTED_COST: u16 = 16;
/// From this version on, each pushed version has speeds of its own, and workers say how much room their disks have.
pub const VERSION_SPEEDS: u16 = 17;
/// From this version on, failures that a photo cannot have caused use up no attempt. The state also has the steps of
/// each attempt, the memory that recognisers turn out to need, and the retries of uploads.
pub const BLAME: u16 = 18;
/// From this version on, a job can have rows, a destination and a limit on its cost ([`crate::state::bulk`]), and a
/// cancelled job can go on.
pub const BULK: u16 = 19;

/// The version after the newest one that a release offers. To test upgrades, the Cargo feature `next` makes a build
/// that offers this version too. The version brings nothing new yet.
pub const NEXT: u16 = 20;

/// The range of versions that a build knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest version that the build knows.
    pub oldest: u16,
    /// The newest version that the build knows.
    pub newest: u16,
}

impl Versions {
    /// The versions that this build offers.
    pub const OURS: Versions = Versions {
        oldest: FIRST,
        newest: if cfg!(feature = "next") { NEXT } else { NEXT - 1 },
    };

    /// Whether a cluster that runs at `version` may use this build; the error says in words why not.
    pub fn allow(self, version: u16) -> Result<(), OtherVersion> {
        if (self.oldest..=self.newest).contains(&version) {
            Ok(())
        } else {
            Err(OtherVersion {
                found: version,
                knows: self,
            })
        }
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            write!(f, "version {}", self.newest)
        } else {
            write!(f, "versions {} to {}", self.oldest, self.newest)
        }
    }
}

/// The error of a build that does not know the cluster's version. Its server must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cluster runs at version {found}, but this build only knows {knows}: {}", remedy(*found, *knows))]
pub struct OtherVersion {
    /// The version at which the cluster runs.
    pub found: u16,
    /// The versions that the build knows.
    pub knows: Versions,
}

fn remedy(found: u16, knows: Versions) -> String {
    if found > knows.newest {
        format!(
            "it is too old. Start a build that knows version {found}; since the upgrade was finalized there is no way \
             back to this one but an earlier backup"
        )
    } else {
        format!(
            "it is too new. Upgrade through a build that knows version {found} and version {}, and finalize there",
            knows.oldest
        )
    }
}

/// A build, as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// The build's name for people: the version of its package.
    pub name: String,
    /// The cluster versions that the build knows.
    pub versions: Versions,
}

impl Build {
    /// The build of this process.
    pub fn ours() -> Build {
        let name = if cfg!(feature = "next") {
            concat!(env!("CARGO_PKG_VERSION"), "+next")
        } else {
            env!("CARGO_PKG_VERSION")
        };
        Build::new(name, Versions::OURS)
    }

    /// A build of this name. Spaces, control characters and characters outside ASCII are left out, and the rest is cut
    /// to [`BUILD_BYTES_MAX`].
    pub fn new(name: &str, versions: Versions) -> Build {
        let shown = name.chars().filter(char::is_ascii_graphic);
        Build {
            name: shown.take(BUILD_BYTES_MAX).collect(),
            versions,
        }
    }
}

impl Default for Build {
    fn default() -> Build {
        Build::ours()
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.versions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_says_by_name_what_it_cannot_take() {
        let knows = Versions { oldest: 2, newest: 3 };
        assert_eq!([2, 3].map(|version| knows.allow(version)), [Ok(()), Ok(())]);
        let old = knows.allow(4).unwrap_err().to_string();
        assert!(
            old.contains("runs at version 4, but this build only knows versions 2 to 3: it is too old"),
            "{old}"
        );
        let new = knows.allow(1).unwrap_err().to_string();
        assert!(
            new.contains("knows version 1 and version 2, and finalize"),
            "{new}"
        );
    }

    #[test]
    fn what_a_build_is_called_is_bounded_and_can_be_shown() {
        let named = |name: &str| Build::new(name, Versions::OURS).name;
        assert_eq!(named("1.2\n\x1b[2J"), "1.2[2J");
        assert_eq!(named(&"x".repeat(1_000)).len(), BUILD_BYTES_MAX);
    }
}
