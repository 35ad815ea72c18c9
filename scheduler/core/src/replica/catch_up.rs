//! Sends a follower the entries that it has missed, and that the log has cut, from the leader's archive on disk. A snapshot
//! has all history, so it is only for followers that the archive cannot help. Start with [`Replica::catch_up`].
//!
//! The follower gets ordinary appends, and raft takes its answers. raft itself sends it only heartbeats meanwhile.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{ProgressState, StateRole};

use super::{MissedEntries, Output, Replica};
use crate::limits::{CATCH_UP_AGAIN, CATCH_UP_AGAIN_MAX};
use crate::types::{Index, ReplicaId};

impl Replica {
    /// The followers that need cut entries, each with the last entry that it may have.
    fn laggards(&self) -> impl Iterator<Item = (ReplicaId, Index)> {
        let (raft, first) = (&self.raft.raft, self.raft.store().first());
        let members = self
            .state
            .members
            .iter()
            .filter(|_| raft.state == StateRole::Leader);
        members.filter_map(move |(id, _)| {
            let progress = raft.prs().get(id.0).filter(|_| id.0 != raft.id)?;
            let lags = progress.next_idx < first && progress.state != ProgressState::Snapshot;
            lags.then(|| (id, progress.next_idx.saturating_sub(1)))
        })
    }

    /// Has the next entries read for each follower that has answered the last ones.
    pub(super) fn catch_up(&mut self, out: &mut Output) {
        let laggards = Vec::from_iter(self.laggards());
        let Some(allowed) = &mut self.raft.mut_store().snapshots_for else {
            return;
        };
        allowed.retain(|id| laggards.iter().any(|(to, _)| to == id));
        self.catching_up.retain(|key, _| laggards.contains(key));
        for (to, after) in laggards {
            let is_heard = self
                .raft
                .raft
                .prs()
                .get(to.0)
                .is_some_and(|progress| progress.recent_active);
            if !is_heard {
                continue;
            }
            let (first, again) = self.catching_up.entry((to, after)).or_insert((self.elapsed, 0));
            if self.elapsed >= *again {
                // The wait doubles, or repetitions would fill a slow link.
                *again = self.elapsed + (self.elapsed - *first).clamp(CATCH_UP_AGAIN, CATCH_UP_AGAIN_MAX);
                out.missed.push(MissedEntries {
                    to,
                    after,
                    last: self.raft.store().first() - 1,
                });
            }
        }
    }

    /// Sends what the archive has, or else lets raft send a snapshot.
    pub(super) fn send_missed(
        &mut self,
        MissedEntries { to, after, .. }: MissedEntries,
        found: &[Bytes],
        out: &mut Output,
    ) {
        if !self.laggards().any(|one| one == (to, after)) {
            return;
        }
        let parse = |(index, bytes)| {
            Entry::parse_from_carllerche_bytes(bytes)
                .ok()
                .filter(|entry| entry.index == index)
        };
        let mut entries = Vec::from_iter((after..).zip(found).map_while(parse));
        if entries.len() < 2 {
            self.raft
                .mut_store()
                .snapshots_for
                .get_or_insert_default()
                .insert(to);
            return self.raft.raft.send_append(to.0);
        }
        let raft = &self.raft.raft;
        let append = Message {
            msg_type: MessageType::MsgAppend,
            from: raft.id,
            to: to.0,
            term: raft.term,
            commit: raft.raft_log.committed,
            index: after,
            log_term: entries.remove(0).term,
            entries: entries.into(),
            ..Message::default()
        };
        self.send(vec![append], &mut out.send);
    }
}
