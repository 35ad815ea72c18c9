//! Past visits: those that wait for nothing, and have left memory with their jobs, photos and documents. Their records and
//! indexes are only on disk, and `apply` never reads them. Start with [`PastCommand`].
//!
//! Other code sees a visit only while it is in memory. So a request first says what it needs (`needs`), and the replica's
//! caller reads that from the disk (`lookup`). A query then [borrows](State::lend) these visits for a moment. For a write,
//! the leader recalls them through the log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::visits::VisitKey;
use crate::records::table::{Change, Digest, Settles, Table, record_hash};
use crate::reply::{CommandError, Reply};
use crate::state::State;
use crate::types::{EnvId, SpecId};

mod keys;
mod lookup;
mod needs;
mod retirement;
#[cfg(test)]
mod tests;
mod visit;

pub(crate) use keys::{Kind, PastKey};
pub use lookup::{Found, Lookup, PastInMemory, PastRecords};
pub(crate) use lookup::{Scan, Take};
pub(crate) use needs::visit_of_document;
pub(crate) use visit::DOCUMENTS;
pub use visit::PastVisit;

/// Moves visits between memory and disk. Only a leader proposes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PastCommand {
    /// Moves those of the visits to disk that still wait for nothing.
    Retire(Vec<VisitKey>),
    /// Brings back visits that were read at this [epoch](Past::epoch). In another epoch it does nothing.
    Recall { epoch: u64, visits: Vec<PastVisit> },
}

impl PastCommand {
    /// Estimated size in the log, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            PastCommand::Retire(keys) => keys.iter().map(|(_, id)| id.len()).sum(),
            PastCommand::Recall { visits, .. } => visits.iter().map(PastVisit::bytes).sum(),
        }
    }
}

/// Sums over the past visits of one environment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The environment's part of [`Past::epoch`].
    epoch: u64,
    pub visits: u64,
    pub jobs: u64,
    /// How many of the jobs use each spec.
    pub(crate) specs: BTreeMap<SpecId, u64>,
    /// How many of their tasks ended in each way.
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    pub(crate) cancelled: u64,
    /// The uploaded files that are kept.
    pub(crate) photos: u64,
    pub(crate) photo_bytes: u64,
    /// Sums of the hashes of the jobs' kept records, of the documents' contents, and of the past records themselves.
    pub(crate) kept_of_jobs: u128,
    pub(crate) kept_of_documents: u128,
    records: u128,
}

impl Tally {
    pub(crate) fn tasks(&self) -> u64 {
        self.succeeded + self.failed + self.cancelled
    }
}

/// All that memory has of past visits.
pub struct Past {
    pub(crate) tallies: Table<EnvId, Tally>,
    /// For the disk, in this order.
    changes: Vec<Change>,
    /// While a state is loaded: the sum of the hashes of the past records so far.
    loaded: Digest,
}

impl Past {
    pub(crate) fn new(number: u8) -> Past {
        Past {
            tallies: Table::new(number),
            changes: Vec::new(),
            loaded: Digest::default(),
        }
    }

    /// Rises whenever a visit leaves memory. So within one epoch, a visit that was read from the disk is either still there,
    /// unchanged, or in memory. And no other visit has come to the disk.
    pub fn epoch(&self) -> u64 {
        self.sum(|tally| tally.epoch)
    }

    /// A sum over all environments.
    pub fn sum(&self, of: impl Fn(&Tally) -> u64) -> u64 {
        self.tallies.iter().map(|(_, tally)| of(tally)).sum()
    }

    /// Likewise for hashes.
    pub(crate) fn digest(&self, of: impl Fn(&Tally) -> u128) -> Digest {
        Digest(
            self.tallies
                .iter()
                .map(|(_, tally)| of(tally))
                .fold(0, u128::wrapping_add),
        )
    }

    /// An environment's sums; `None` if it has no past visit.
    pub(crate) fn of(&self, env: EnvId) -> Option<&Tally> {
        self.tallies.get(&env).filter(|tally| tally.visits > 0)
    }

    /// Notes that a visit was retired or deleted.
    pub(super) fn begin_epoch(&mut self, env: EnvId) {
        if let Some(tally) = self.tallies.get_mut(&env) {
            tally.epoch += 1;
        }
    }

    fn tally(&mut self, env: EnvId) -> &mut Tally {
        if self.tallies.get(&env).is_none() {
            self.tallies.insert(env, Tally::default());
        }
        self.tallies.get_mut(&env).expect("just made")
    }

    /// Writes a visit's records to disk if `sign` is 1, and deletes them if it is -1.
    fn book(&mut self, visit: &PastVisit, sign: i64) {
        let (records, tally) = (visit.records(), self.tally(visit.key().0));
        visit.count(tally, sign);
        for (key, value) in &records {
            tally.records = add_hash(tally.records, record_hash(key, value), sign);
        }
        self.changes.extend(
            records
                .into_iter()
                .map(|(key, value)| (key, (sign > 0).then_some(value))),
        );
    }

    /// Takes a past record while the state is loaded.
    pub(crate) fn load(&mut self, key: &[u8], value: &[u8]) {
        self.loaded.add(record_hash(key, value));
    }

    /// True if the loaded records are exactly those that were written.
    pub(crate) fn is_whole(&self) -> bool {
        self.loaded == self.digest(|tally| tally.records)
    }

    pub(crate) fn check(&self) {
        self.tallies.check();
        for (env, tally) in self.tallies.iter() {
            let nothing = Tally {
                epoch: tally.epoch,
                ..Tally::default()
            };
            assert!(
                tally.visits > 0 || *tally == nothing,
                "sums of environment {env} without past visits"
            );
        }
    }
}

impl Settles for Past {
    fn settle(&mut self, changes: &mut Vec<Change>) {
        changes.append(&mut self.changes);
        self.tallies.settle(changes);
    }

    fn pass_over(&mut self) {
        self.changes.clear();
        self.tallies.pass_over();
    }
}

fn add_hash(sum: u128, hash: u128, sign: i64) -> u128 {
    if sign > 0 {
        sum.wrapping_add(hash)
    } else {
        sum.wrapping_sub(hash)
    }
}

/// What [`State::end_loan`] must undo.
#[derive(Default)]
#[must_use = "apply nothing until the loan has ended"]
pub struct Loan {
    visits: Vec<VisitKey>,
    tallies: BTreeMap<EnvId, Tally>,
    /// What had changed before the loan.
    changes: Vec<Change>,
}

impl State {
    pub(crate) fn past_command(&mut self, command: &PastCommand) -> Result<Reply, CommandError> {
        match command {
            PastCommand::Retire(keys) => keys.iter().for_each(|key| self.retire(key)),
            PastCommand::Recall { epoch, .. } if *epoch != self.past.epoch() => {}
            PastCommand::Recall { visits, .. } => {
                for visit in visits {
                    if !self.is_in_memory(visit.key()) {
                        self.past.book(visit, -1);
                        self.take_in(visit.clone());
                    }
                }
            }
        }
        Ok(Reply::Done)
    }

    fn retire(&mut self, key: &VisitKey) {
        self.note_namesakes(key);
        if let Some(visit) = self.as_past(key, self.now()) {
            self.take_out(key);
            self.past.book(&visit, 1);
            self.past.begin_epoch(key.0);
        }
    }

    pub(crate) fn is_in_memory(&self, key: &VisitKey) -> bool {
        self.visits.table.get(key).is_some()
    }

    /// Puts the visits of a lookup of this epoch into memory, for reading.
    pub fn lend(&mut self, found: &mut Found) -> Loan {
        let mut loan = Loan {
            changes: self.take_changes(),
            ..Loan::default()
        };
        for visit in found.visits.drain(..) {
            if !self.is_in_memory(visit.key()) {
                let tally = self.past.tally(visit.key().0);
                loan.tallies.entry(visit.key().0).or_insert_with(|| tally.clone());
                visit.count(tally, -1);
                loan.visits.push(visit.key().clone());
                self.take_in(visit);
            }
        }
        loan
    }

    /// Makes the state what it was before the loan.
    pub fn end_loan(&mut self, loan: Loan) {
        loan.visits.iter().for_each(|key| self.take_out(key));
        for (env, tally) in loan.tallies {
            self.past.tallies.insert(env, tally);
        }
        self.discard_changes();
        self.past.changes = loan.changes;
    }
}
