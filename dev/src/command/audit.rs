//! Audits the data directories of stopped servers. It replays their log twice: with `apply`, as the servers do, and
//! with a separate model that shares no code with `apply`. Start with [`audit()`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use bytes::Bytes;
use rebound_console::exit::Failure;
use rebound_core::command::Command;
use rebound_core::event::Fact;
use rebound_core::limits::DIGEST_EVERY;
use rebound_core::records::result_of;
use rebound_core::records::table::Digest;
use rebound_core::records::{kept_job, result_key};
use rebound_core::replica::{decode_entry, parse_log_entry};
use rebound_core::state::State;
use rebound_core::state::past::PastInMemory;
use rebound_core::types::{Fence, Index, JobId, Term};
use rebound_scheduler::drivers::store::offline::OfflineStore;
use rebound_sim::model::Model;
use serde::Serialize;

use super::burst::Acknowledged;

/// The findings of an audit.
#[derive(Debug, Default, Serialize)]
pub struct Audit {
    /// How many log entries were replayed.
    pub entries: u64,
    /// How many results the servers recorded although the audit's own model of the cluster does not allow them.
    pub recorded_twice: u64,
    /// How many results may be recorded, according to the audit's own model of the cluster.
    pub allowed: u64,
    /// Number of reported results that the servers should have refused, according to the audit's own model of the
    /// cluster.
    pub refused: u64,
    /// Whether each server's state has the same digest as the state that the audit gets by replaying the log. Digests
    /// are compared at each server's last applied index and at every 1 000th index.
    pub digests_equal: bool,
    /// How many digests of the state were compared.
    pub digests_compared: u64,
    /// How many acknowledged jobs and results are missing or changed. A result counts once for each server on which it
    /// is missing or different.
    pub acknowledged_lost: u64,
    /// How many acknowledged results were compared with the disks, counted once per server.
    pub acknowledged_compared: u64,
    /// How many times the leader changed: the number of terms that have log entries, minus one.
    pub leader_changes: u64,
    /// How many worker sessions ended because the worker fell silent.
    pub workers_lost: u64,
    /// The first few problems that the audit found, as text.
    pub findings: Vec<String>,
}

/// Maximum number of problems that an audit keeps as text.
const FINDINGS_MAX: usize = 20;

impl Audit {
    /// Whether the audit found no problem.
    pub fn is_clean(&self) -> bool {
        self.acknowledged_lost == 0
            && self.recorded_twice == 0
            && self.digests_equal
            && self.findings.is_empty()
    }

    /// The most important figures of the audit with their names, for people.
    pub fn facts(&self) -> [(&'static str, String); 2] {
        [
            (
                "recorded twice, acknowledged lost",
                format!("{}, {}", self.recorded_twice, self.acknowledged_lost),
            ),
            (
                "audited",
                format!(
                    "{} entries, {} digests, {} stored results",
                    self.entries, self.digests_compared, self.acknowledged_compared
                ),
            ),
        ]
    }

    fn find(&mut self, what: String) {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(what);
        }
    }
}

/// Audits the data directories of all servers of one cluster. `acked` are the jobs and results that clients saw.
pub fn audit(dirs: &[PathBuf], acked: &[Acknowledged]) -> Result<Audit, Failure> {
    let failed = |error: &dyn std::fmt::Display| Failure::failed(format!("the audit: {error}"));
    let mut stores = Vec::new();
    for dir in dirs {
        stores.push(OfflineStore::open(dir).map_err(|error| failed(&error))?);
    }
    let mut audit = Audit::default();
    let last = stores
        .iter()
        .map(OfflineStore::applied)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|e| failed(&e))?;
    let until = last.iter().copied().max().unwrap_or(0);
    let log = common_log(&stores, until, &mut audit).map_err(|error| failed(&error))?;
    let Replayed {
        state,
        noted,
        deleted,
    } = replay(&log, &last, &mut audit)?;
    compare_digests(&stores, &noted, &mut audit).map_err(|error| failed(&error))?;
    let acked: Vec<&Acknowledged> = acked
        .iter()
        .filter(|one| !deleted.contains(&JobId(one.job)))
        .collect();
    compare_acknowledged(&stores, &acked, &state, &mut audit).map_err(|error| failed(&error))?;
    compare_deleted(&stores, &deleted, &mut audit).map_err(|error| failed(&error))?;
    Ok(audit)
}

type Log = BTreeMap<Index, (Term, Bytes)>;

/// The state after the log was replayed, with the digests and deleted jobs collected during the replay.
struct Replayed {
    state: State,
    /// Digests of the replayed state, at each server's last applied index and at every 1 000th index.
    noted: BTreeMap<Index, Digest>,
    /// Jobs that were deleted because their retention had ended.
    deleted: BTreeSet<JobId>,
}

/// Merges the logs of all servers. Entries that several servers have must be equal. Fails if an entry is on no disk.
fn common_log(
    stores: &[OfflineStore],
    until: Index,
    audit: &mut Audit,
) -> Result<Log, Box<dyn std::error::Error>> {
    let mut log = Log::new();
    for store in stores {
        for record in store.log_entries() {
            let (index, bytes) = record?;
            if index > until {
                break;
            }
            let (named, term, data) = parse_log_entry(&bytes)?;
            let entry = log.entry(index).or_insert_with(|| (term, data.clone()));
            if named != index || *entry != (term, data) {
                audit.digests_equal = false;
                audit.find(format!("entry {index} differs between servers"));
            }
        }
    }
    if log.len() as u64 == until && log.keys().next_back().copied().unwrap_or(0) == until {
        Ok(log)
    } else {
        Err(format!("{} entries found up to {until}: some are on no disk", log.len()).into())
    }
}

/// Replays the log twice: with `apply`, as the servers do, and with the audit's own model of the cluster. Reports each
/// result that only one of the two replays records.
fn replay(log: &Log, last: &[Index], audit: &mut Audit) -> Result<Replayed, Failure> {
    let (mut state, mut past, mut model) = (State::new(), PastInMemory::default(), Model::default());
    let mut noted = BTreeMap::new();
    let mut deleted = BTreeSet::new();
    let mut recorded = Vec::new();
    let mut terms = BTreeSet::new();
    for (index, (term, data)) in log {
        let entry =
            decode_entry(data).map_err(|why| Failure::failed(format!("the audit: entry {index}: {why}")))?;
        terms.insert(*term);
        let applied = state.apply(*index, *term, entry.as_ref());
        for event in &applied.events {
            let Some(job) = event.job else { continue };
            match event.fact {
                Fact::Recorded {
                    first, count, fence, ..
                } => recorded.extend((first..first + count).map(|task| (job, task, fence, *index))),
                // These photos were dropped for being late. No worker held them, so they have no fence: use the index
                // of the log entry that dropped them instead.
                Fact::Dropped { first, count } => {
                    recorded.extend((first..first + count).map(|task| (job, task, Fence(*index), *index)));
                }
                Fact::JobDeleted { .. } => {
                    deleted.insert(job);
                }
                _ => {}
            }
        }
        if let Some(entry) = entry {
            audit.workers_lost += u64::from(matches!(entry.command, Command::WorkerLost { .. }));
            model.follow(*index, &entry, &applied, &state);
        }
        if index % DIGEST_EVERY == 0 || last.contains(index) {
            past.follow(&mut state);
            noted.insert(*index, state.digest());
        }
    }
    // From here on the state is only read.
    let mut found = past.all(&mut state);
    drop(state.lend(&mut found));
    audit.entries = log.len() as u64;
    audit.leader_changes = terms.len().saturating_sub(1) as u64;
    audit.allowed = model.allowed.len() as u64;
    audit.refused = model.refused;
    let mut allowed: BTreeMap<_, u64> = BTreeMap::new();
    model
        .allowed
        .iter()
        .for_each(|one| *allowed.entry(*one).or_default() += 1);
    for one in recorded {
        match allowed.get_mut(&one).filter(|left| **left > 0) {
            Some(left) => *left -= 1,
            None => {
                let (job, task, fence, index) = one;
                audit.recorded_twice += 1;
                audit.find(format!(
                    "entry {index} recorded a result of {job}/{task} by {fence}, which the model refuses"
                ));
            }
        }
    }
    for ((job, task, fence, index), left) in allowed {
        if left > 0 {
            audit.find(format!(
                "entry {index} should have recorded {job}/{task} by {fence}"
            ));
        }
    }
    Ok(Replayed {
        state,
        noted,
        deleted,
    })
}

fn compare_digests(
    stores: &[OfflineStore],
    noted: &BTreeMap<Index, Digest>,
    audit: &mut Audit,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut equal = audit.findings.iter().all(|finding| !finding.contains("differ"));
    for (at, store) in stores.iter().enumerate() {
        let own = store.state()?;
        audit.digests_compared += 1;
        if noted.get(&own.applied()) != Some(&own.digest()) {
            equal = false;
            audit.find(format!(
                "server {}: the digest at {} differs from the replay's",
                at + 1,
                own.applied()
            ));
        }
        for (index, digest) in store.digests()? {
            audit.digests_compared += 1;
            if noted.get(&index).is_some_and(|replayed| *replayed != digest) {
                equal = false;
                audit.find(format!(
                    "server {}: the digest at {index} differs from the replay's",
                    at + 1
                ));
            }
        }
    }
    audit.digests_equal = equal;
    Ok(())
}

/// Checks that each acknowledged job exists, and that every server's disk has each acknowledged result, byte for byte.
fn compare_acknowledged(
    stores: &[OfflineStore],
    acked: &[&Acknowledged],
    state: &State,
    audit: &mut Audit,
) -> Result<(), Box<dyn std::error::Error>> {
    for one in acked {
        let Some((env, job)) = state.jobs.get(JobId(one.job)) else {
            audit.acknowledged_lost += 1;
            audit.find(format!("job {} was acknowledged and is not there", one.job));
            continue;
        };
        if job.tasks != one.photos.len() as u64 {
            audit.acknowledged_lost += 1;
            audit.find(format!(
                "job {} was acknowledged with {} photos and has {}",
                one.job,
                one.photos.len(),
                job.tasks
            ));
        }
        if one.results.len() as u64 != job.succeeded + job.failed {
            audit.acknowledged_lost += 1;
            let (read, ended) = (one.results.len(), job.succeeded + job.failed);
            audit.find(format!(
                "{read} results of job {} were read back, {ended} were recorded",
                one.job
            ));
        }
        for (at, store) in stores.iter().enumerate() {
            for result in &one.results {
                audit.acknowledged_compared += 1;
                let job = JobId(one.job);
                let stored = store.kept_at_or_before(&result_key(env, job, result.task))?;
                let record =
                    stored.and_then(|(key, value)| result_of(&key, &value, env, job, result.task).ok()?);
                let same = record.is_some_and(|record| {
                    record.output.plain() == result.output && record.fence.0 == result.given
                });
                if !same {
                    audit.acknowledged_lost += 1;
                    audit.find(format!(
                        "server {}: the result of {}/{} is not as acknowledged",
                        at + 1,
                        one.job,
                        result.task
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Checks that each server's disk has no records left of the jobs that the server has deleted.
fn compare_deleted(
    stores: &[OfflineStore],
    deleted: &BTreeSet<JobId>,
    audit: &mut Audit,
) -> Result<(), Box<dyn std::error::Error>> {
    if deleted.is_empty() {
        return Ok(());
    }
    for (at, store) in stores.iter().enumerate() {
        let state = store.state()?;
        for record in store.kept_iter(&[]) {
            let job = kept_job(&record?.0).filter(|job| deleted.contains(job));
            // A server that lags behind may not have deleted the job yet.
            if let Some(job) = job.filter(|job| state.jobs.get(*job).is_none()) {
                audit.find(format!(
                    "server {}: a record of deleted job {job} is still there",
                    at + 1
                ));
                break;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rebound_core::command::{Deadline, ENTRY_VERSION, Entry, Open, Spec};
    use rebound_core::replica::encode_entry;
    use rebound_core::types::{Caller, SECOND, Time, TraceId};

    use super::*;

    #[test]
    fn late_photos_that_are_dropped_are_no_finding() {
        let spec = Spec {
            recogniser: "noop".into(),
            drop_late: true,
            ..Spec::default()
        };
        let open = Open {
            priority: 50,
            deadline: Deadline::In(10 * SECOND),
            spec,
            photos: ["file:///1.jpg", "file:///2.jpg"].into_iter().collect(),
            close: true,
            ..Open::default()
        };
        let overdue = Command::Overdue {
            appends: vec![(JobId(1), 0)],
        };
        let entry = |second: u64, command| Entry {
            version: ENTRY_VERSION,
            at: Time(second * SECOND),
            by: Caller::default(),
            trace: TraceId::default(),
            command,
        };
        let entries = [entry(100, Command::Open(Box::new(open))), entry(111, overdue)];
        let log: Log = (1..)
            .zip(&entries)
            .map(|(index, entry)| (index, (1, encode_entry(entry).into())))
            .collect();
        let mut audit = Audit::default();
        let replayed = replay(&log, &[2], &mut audit).expect("a sound log");
        let (_, job) = replayed.state.jobs.get(JobId(1)).expect("it was opened");
        assert_eq!((job.dropped, audit.allowed), (2, 2));
        assert_eq!(audit.findings, Vec::<String>::new());
    }
}
