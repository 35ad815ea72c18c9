//! Snapshots as raft sees them: their descriptions, which followers are being sent a snapshot, and the snapshot that
//! this server has received. `scheduler/src/drivers/peers.rs` sends them.
//!
//! A snapshot has two parts: raft's message, and the records of the state, which are sent beside it. The message
//! describes the records and has their digest. The records are read from disk only after the replica's pending changes
//! are written, so the description is of the state at that point. A receiver rejects everything that does not match the
//! description exactly.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry as RaftEntry, HardState, Message, MessageType, Snapshot};
use serde::{Deserialize, Serialize};

use super::Replica;
use super::members::{conf_state, voters_of};
use crate::command::Entry;
use crate::records::table::{Digest, decode, encode};
use crate::replica::io::{Output, Persist, SendSnapshot};
use crate::state::State;
use crate::types::*;

/// Format of snapshots and backups: their description and the content of their chunks.
pub const SNAPSHOT_FORMAT: u16 = 6;

/// Describes a snapshot. It travels in raft's message and is the head of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The snapshot's format; see [`SNAPSHOT_FORMAT`].
    pub format: u16,
    /// The cluster that the snapshot is of.
    pub cluster: ClusterId,
    /// The version that the cluster runs at.
    pub version: u16,
    /// Index of the last applied entry.
    pub index: Index,
    /// Term of the last applied entry.
    pub term: Term,
    /// The ids of the cluster's servers.
    pub members: Vec<ReplicaId>,
    /// Digest of the state at `index`, kept records included.
    pub digest: u128,
}

impl SnapshotMeta {
    /// Describes a state. Its digest must already include all changes.
    pub fn of(state: &State) -> SnapshotMeta {
        let meta = state.meta();
        SnapshotMeta {
            format: SNAPSHOT_FORMAT,
            cluster: meta.cluster.clone(),
            version: meta.version,
            index: meta.applied,
            term: meta.applied_term,
            members: state.members.iter().map(|(id, _)| id).collect(),
            digest: state.digest().0,
        }
    }

    /// Compares a received state with this description. `kept` is the sum of the hashes of its kept records. Returns
    /// the first difference.
    pub fn differs(&self, state: &State, kept: Digest) -> Option<String> {
        let found = SnapshotMeta::of(state);
        if found.index != self.index {
            return Some(format!(
                "the state is at entry {}, not {}",
                found.index, self.index
            ));
        }
        if found.digest != self.digest {
            let (found, said) = (Digest(found.digest), Digest(self.digest));
            return Some(format!("the live records add up to {found:?}, not to {said:?}"));
        }
        let said = state.kept_digest();
        if kept != said {
            return Some(format!("the kept records add up to {kept:?}, not to {said:?}"));
        }
        (found != *self).then(|| format!("the state is of {found:?}, not of {self:?}"))
    }
}

/// Reads the description of a snapshot in raft's message; the error says what is wrong with it.
pub fn read_meta(message: &[u8]) -> Result<SnapshotMeta, String> {
    let message = Message::parse_from_bytes(message).map_err(|_| "no message of raft".to_owned())?;
    if message.get_msg_type() != MessageType::MsgSnapshot {
        return Err("raft's message contains no snapshot".to_owned());
    }
    let meta: SnapshotMeta =
        decode(&message.get_snapshot().data).map_err(|why| format!("its description: {why}"))?;
    if meta.format != SNAPSHOT_FORMAT {
        let found = meta.format;
        return Err(format!("format {found}; this build reads {SNAPSHOT_FORMAT}"));
    }
    Ok(meta)
}

/// The first log entry after a restored state, encoded for the disk, and the hard state of a server that has committed
/// it. All servers of the restored cluster get the same entry and hard state.
pub fn first_entry(index: Index, term: Term, entry: &Entry) -> (Bytes, Bytes) {
    let raft = RaftEntry {
        index,
        term,
        data: super::encode_entry(entry).into(),
        ..RaftEntry::default()
    };
    let hard = HardState {
        term,
        commit: index,
        ..HardState::default()
    };
    (write(&raft), write(&hard))
}

/// A snapshot on its way to a follower.
pub(super) struct Sending {
    index: Index,
    /// When the send of the snapshot began, in µs since the replica started.
    since: u64,
}

impl Replica {
    /// The head of a backup: the snapshot message that raft would send to a follower, with its `to` field unset. It
    /// describes the state on disk after all writes that were ordered so far.
    pub fn backup_head(&self) -> Bytes {
        let mut message = Message {
            from: self.config.id.0,
            ..Message::default()
        };
        message.set_msg_type(MessageType::MsgSnapshot);
        self.describe(&mut message);
        write(&message)
    }

    /// Returns the instruction to send a snapshot to a follower. `message` describes the state at the time when raft
    /// asked for the snapshot. This function replaces that description with one of the state that will be on disk when
    /// the snapshot is read. Pending changes go into `persist` first, since the digest includes them.
    pub(super) fn send_snapshot_to(&mut self, mut message: Message, persist: &mut Persist) -> SendSnapshot {
        persist.state.extend(self.state.take_changes());
        let (to, index) = (ReplicaId(message.to), self.state.applied());
        self.describe(&mut message);
        let since = self.elapsed;
        self.snapshots_out.insert(to, Sending { index, since });
        SendSnapshot {
            to,
            message: write(&message),
            index,
        }
    }

    fn describe(&self, message: &mut Message) {
        let snapshot = message.mut_snapshot();
        snapshot.data = encode(&SnapshotMeta::of(&self.state)).into();
        let meta = snapshot.mut_metadata();
        meta.index = self.state.applied();
        meta.term = self.state.meta().applied_term;
        *meta.mut_conf_state() = conf_state(&self.state.members.voters());
    }

    pub(super) fn snapshot_sent(&mut self, to: ReplicaId, ok: bool) {
        self.snapshots_out.remove(&to);
        let status = if ok {
            raft::SnapshotStatus::Finish
        } else {
            raft::SnapshotStatus::Failure
        };
        self.raft.report_snapshot(to.0, status);
    }

    /// The index after which log entries must be kept, because followers need them once their snapshots have arrived;
    /// `Index::MAX` if no follower does. Entries are not kept for a snapshot that takes too long to send, or if the log
    /// grows too large. The follower then gets another snapshot.
    pub(super) fn log_needed_after(&self) -> Index {
        let limits = &self.config.limits;
        if self.raft.store().bytes() > limits.snapshot_log_bytes {
            return Index::MAX;
        }
        let lately = |sending: &&Sending| self.elapsed.saturating_sub(sending.since) < limits.snapshot_holds;
        let needed = self.snapshots_out.values().filter(lately);
        needed.map(|sending| sending.index).min().unwrap_or(Index::MAX)
    }

    pub(super) fn snapshot_received(&mut self, bytes: &[u8], state: Box<State>) {
        let mut message = Message::default();
        let parsed = message.merge_from_bytes(bytes).is_ok();
        let meta = message.get_snapshot().get_metadata();
        let fits = parsed
            && read_meta(bytes).is_ok_and(|about| about == SnapshotMeta::of(&state))
            && message.to == self.config.id.0
            && !state.members.is_empty()
            && self.config.build.versions.allow(state.version()).is_ok()
            && meta.index == state.applied()
            && meta.term == state.meta().applied_term
            && state.meta().cluster == self.config.cluster
            && voters_of(meta.get_conf_state()) == state.members.voters();
        // Accept one snapshot at a time: until it is installed others are dropped, and their senders try again.
        if fits && self.incoming.is_none() && self.has_room() {
            let index = state.applied();
            let _ = self.raft.step(message);
            let taken = self.raft.raft.raft_log.unstable.snapshot.as_ref();
            self.incoming = taken
                .is_some_and(|taken| taken.get_metadata().index == index)
                .then_some(state);
        }
    }

    pub(super) fn install(&mut self, snapshot: &Snapshot, persist: &mut Persist, out: &mut Output) {
        let meta = snapshot.get_metadata();
        let state = self.incoming.take().expect("the state came with the message");
        assert_eq!(state.applied(), meta.index);
        assert!(meta.index > self.state.applied(), "a snapshot never goes back");
        out.replaced = Some(Box::new(std::mem::replace(&mut self.state, *state)));
        self.raft.mut_store().reset(meta.index, meta.term);
        self.raft.mut_store().conf_state = conf_state(&self.state.members.voters());
        persist.install = Some((meta.index, meta.term));
        self.unapplied = super::Unapplied::default();
    }
}

fn write(message: &impl protobuf::Message) -> Bytes {
    Bytes::from(message.write_to_bytes().expect("a vector takes any message"))
}
