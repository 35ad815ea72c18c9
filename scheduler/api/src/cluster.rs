//! The servers of a cluster: their status, their membership and their builds.

use rebound_proto::v1;
use serde::Serialize;

use crate::text::{hex_opt, text_opt, time_opt};

/// The status of all servers, and which of them leads.
#[derive(Debug, Serialize)]
pub struct ClusterView {
    pub leader: Option<u64>,
    pub servers: Vec<ServerView>,
}

/// A server's status, or why it could not be reached.
#[derive(Clone, Debug, Serialize)]
pub struct ServerView {
    pub address: String,
    pub reached: bool,
    pub error: Option<String>,
    #[serde(flatten)]
    pub status: Option<StatusView>,
}

/// The status of a server that answered.
#[derive(Clone, Debug, Serialize)]
pub struct StatusView {
    pub server: u64,
    pub cluster: String,
    pub role: String,
    pub leader: Option<u64>,
    pub leader_address: Option<String>,
    pub ready: bool,
    pub term: u64,
    pub committed: u64,
    pub applied: u64,
    pub not_applied: u64,
    pub first_index: u64,
    pub digest: Option<String>,
    pub tasks_waiting: u64,
    pub tasks_waiting_max: u64,
    pub open_bytes: u64,
    pub open_bytes_max: u64,
    /// What the server has refused in the last seconds because of overload; none if it has refused nothing.
    pub sheds: Option<String>,
    pub refused_deadline: u64,
    pub refused_full: u64,
    pub refused_proposals: u64,
    /// Ids of servers whose state differs from this server's state at the same log index. Such a difference means that
    /// one of the two servers is faulty.
    pub differs_from: Vec<u64>,
    /// Environments that share the cluster and have no places of photos. Only the leader lists them.
    pub environments_without_places: Vec<String>,
    pub tasks_given: u64,
    pub photos_running: u64,
    pub results_spooled: u64,
    pub workers: u64,
    pub jobs_open: u64,
    pub stale_refused: u64,
    pub now: Option<String>,
    pub clock_off_ms: i64,
    /// Until when the server's certificate is valid.
    pub certificate_until: Option<String>,
    pub version: String,
    pub members: Vec<MemberAddressView>,
}

/// A server in the cluster's list of members.
#[derive(Clone, Debug, Serialize)]
pub struct MemberAddressView {
    pub server: u64,
    pub peer_address: String,
    pub client_address: String,
}

impl From<v1::StatusReply> for StatusView {
    fn from(status: v1::StatusReply) -> Self {
        let member = |m: v1::Member| MemberAddressView {
            server: m.server,
            peer_address: m.peer_address,
            client_address: m.client_address,
        };
        Self {
            server: status.server,
            cluster: status.cluster,
            role: status.role,
            leader: (status.leader != 0).then_some(status.leader),
            leader_address: text_opt(status.leader_address),
            ready: status.ready,
            term: status.term,
            committed: status.committed,
            applied: status.applied,
            not_applied: status.proposed,
            first_index: status.first_index,
            digest: hex_opt(&status.digest),
            tasks_waiting: status.tasks_waiting,
            tasks_waiting_max: status.tasks_waiting_max,
            open_bytes: status.open_bytes,
            open_bytes_max: status.open_bytes_max,
            sheds: Some(status.sheds).filter(|sheds| !sheds.is_empty()),
            refused_deadline: status.refused_deadline,
            refused_full: status.refused_full,
            refused_proposals: status.refused_proposals,
            differs_from: status.differs_from,
            environments_without_places: status.environments_without_places,
            tasks_given: status.tasks_given,
            photos_running: status.photos_running,
            results_spooled: status.results_spooled,
            workers: status.workers,
            jobs_open: status.jobs_open,
            stale_refused: status.stale_refused,
            now: time_opt(status.now_us),
            clock_off_ms: status.clock_off_us / 1_000,
            certificate_until: time_opt(status.certificate_until_us),
            version: status.version,
            members: status.members.into_iter().map(member).collect(),
        }
    }
}

/// A server of the cluster, as the leader sees it.
#[derive(Clone, Debug, Serialize)]
pub struct MemberView {
    pub server: u64,
    pub role: String,
    pub leader: bool,
    pub alive: bool,
    pub heard_ms_ago: Option<u64>,
    /// How many entries of the leader's log this server has not confirmed yet.
    pub behind: u64,
    pub peer_address: String,
    pub client_address: String,
    pub incarnation: Option<String>,
    pub replaces: Option<u64>,
    /// The id of a second data directory that tried to join under this server's id, if any. This means that the server
    /// lost its disk, or that two processes use its id.
    pub other_disk: Option<String>,
    pub other_disk_ms_ago: Option<u64>,
}

impl MemberView {
    /// All members in the leader's reply.
    pub fn all(reply: v1::MembersReply) -> Vec<Self> {
        let members = reply.members.into_iter();
        members
            .map(|member| Self::new(member, reply.last_index))
            .collect()
    }

    fn new(member: v1::MemberState, last: u64) -> Self {
        let disk = |id: u64| (id != 0).then(|| format!("{id:016x}"));
        MemberView {
            server: member.server,
            role: member.role,
            leader: member.leader,
            alive: member.alive,
            heard_ms_ago: (member.heard_us_ago != 0 || member.alive && !member.leader)
                .then_some(member.heard_us_ago / 1_000),
            behind: last.saturating_sub(member.matched),
            peer_address: member.peer_address,
            client_address: member.client_address,
            incarnation: disk(member.incarnation),
            replaces: (member.replaces != 0).then_some(member.replaces),
            other_disk: disk(member.stranger),
            other_disk_ms_ago: (member.stranger != 0).then_some(member.stranger_us_ago / 1_000),
        }
    }
}

/// The cluster's version, and the versions that each server supports.
#[derive(Debug, Serialize)]
pub struct UpgradeView {
    /// The cluster's current version.
    pub version: u32,
    /// The newest version that all servers support; none until each server has told the current leader its build.
    pub all_know: Option<u32>,
    pub servers: Vec<BuildView>,
}

/// The build of a server, and the versions of the cluster that it supports.
#[derive(Debug, Serialize)]
pub struct BuildView {
    pub server: u64,
    pub alive: bool,
    pub build: Option<String>,
    pub oldest: u32,
    pub newest: u32,
    /// True if the server's build version was read from the Raft log, because the server has not yet reported it to the
    /// current leader.
    pub recorded: bool,
}

impl From<v1::MembersReply> for UpgradeView {
    fn from(reply: v1::MembersReply) -> Self {
        let build = |member: v1::MemberState| BuildView {
            server: member.server,
            alive: member.alive,
            build: Some(member.build).filter(|build| !build.is_empty()),
            oldest: member.version_min,
            newest: member.version_max,
            recorded: member.build_recorded,
        };
        let servers: Vec<BuildView> = reply.members.into_iter().map(build).collect();
        let known = servers.iter().all(|one| one.build.is_some() && !one.recorded);
        let all_know = servers.iter().map(|one| one.newest).min().filter(|_| known);
        UpgradeView {
            version: reply.version,
            all_know,
            servers,
        }
    }
}
