//! raft's log in memory, as raft reads it. The replica's caller writes the log to disk.

use std::collections::{BTreeSet, VecDeque};

use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::storage::GetEntriesContext;
use raft::util::limit_size;
use raft::{RaftState, Storage, StorageError};

use crate::types::{Index, ReplicaId, Term};

/// raft's log in memory: the entries that are not cut off yet, and what else raft reads from its storage.
pub struct LogCache {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Index and term of the last entry that was cut from the log.
    compacted: (Index, Term),
    /// Index and term of the last applied entry: a snapshot made at this moment would cover it.
    pub applied: (Index, Term),
    /// raft's hard state (term, vote and commit index).
    pub hard_state: HardState,
    /// The cluster's voters and learners, by the state at the applied index.
    pub conf_state: ConfState,
    /// The followers that may get a snapshot; `None`: all. The others [catch up](super::catch_up).
    pub snapshots_for: Option<BTreeSet<ReplicaId>>,
}

impl LogCache {
    /// A log whose earlier entries, up to `compacted`, were cut off.
    pub fn new(
        compacted: (Index, Term),
        entries: Vec<Entry>,
        hard_state: HardState,
        conf_state: ConfState,
    ) -> LogCache {
        let mut log = LogCache {
            entries: VecDeque::new(),
            bytes: 0,
            compacted,
            applied: compacted,
            hard_state,
            conf_state,
            snapshots_for: None,
        };
        log.append(&entries);
        log
    }

    /// Index of the first entry in the log, or of the next one if the log is empty.
    pub fn first(&self) -> Index {
        self.compacted.0 + 1
    }

    /// Index of the last entry in the log.
    pub fn last(&self) -> Index {
        self.compacted.0 + self.entries.len() as u64
    }

    /// Total size of the entries' data, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The cluster's voters and learners, in raft's form.
    pub fn conf_state(&self) -> &ConfState {
        &self.conf_state
    }

    /// Adds entries to the log. They replace everything from the first one's index on.
    pub fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        assert!(
            first.index >= self.first(),
            "entry {} is before the log's first {}",
            first.index,
            self.first()
        );
        assert!(
            first.index <= self.last() + 1,
            "entry {} leaves a gap after {}",
            first.index,
            self.last()
        );
        while self.last() >= first.index {
            let cut = self.entries.pop_back().expect("not empty");
            self.bytes -= cut.data.len();
        }
        for entry in entries {
            assert_eq!(entry.index, self.last() + 1);
            self.bytes += entry.data.len();
            self.entries.push_back(entry.clone());
        }
    }

    /// The least index up to which to cut, so that at most `bytes` are left; `most` if that is not enough.
    pub fn cut_leaving(&self, bytes: usize, most: Index) -> Index {
        let (mut left, mut index) = (self.bytes, self.compacted.0);
        for entry in &self.entries {
            if left <= bytes || index >= most {
                break;
            }
            (left, index) = (left - entry.data.len(), entry.index);
        }
        index
    }

    /// Cuts off all entries up to `index`. Returns index and term of the last entry cut, if any was.
    pub fn compact(&mut self, index: Index) -> Option<(Index, Term)> {
        let before = self.compacted;
        while self.first() <= index {
            let Some(entry) = self.entries.pop_front() else {
                break;
            };
            self.bytes -= entry.data.len();
            self.compacted = (entry.index, entry.term);
        }
        (self.compacted != before).then_some(self.compacted)
    }

    /// Empties the log after a snapshot of this index and term was accepted.
    pub fn reset(&mut self, index: Index, term: Term) {
        self.entries.clear();
        self.bytes = 0;
        self.compacted = (index, term);
        self.applied = (index, term);
    }

    fn at(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.first())? as usize)
    }
}

impl Storage for LogCache {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.conf_state.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low < self.first() {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        assert!(
            high <= self.last() + 1,
            "raft asks up to {high} of a log that ends at {}",
            self.last()
        );
        let max_size: Option<u64> = max_size.into();
        let (mut found, mut size) = (Vec::new(), 0);
        for index in low..high {
            let entry = self.at(index).expect("within the log");
            size += u64::from(entry.compute_size());
            if max_size.is_some_and(|max| size > max) && !found.is_empty() {
                break;
            }
            found.push(entry.clone());
        }
        limit_size(&mut found, max_size);
        Ok(found)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.compacted.0 {
            return Ok(self.compacted.1);
        }
        if index < self.first() {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        self.at(index)
            .map(|entry| entry.term)
            .ok_or(raft::Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.first())
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// Returns only the description of a snapshot. The replica's caller adds the records.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let is_allowed = self
            .snapshots_for
            .as_ref()
            .is_none_or(|all| all.contains(&ReplicaId(to)));
        if !is_allowed || self.applied.0 == 0 || self.applied.0 < request_index {
            return Err(raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut snapshot = Snapshot::default();
        let meta = snapshot.mut_metadata();
        meta.index = self.applied.0;
        meta.term = self.applied.1;
        *meta.mut_conf_state() = self.conf_state.clone();
        Ok(snapshot)
    }
}
