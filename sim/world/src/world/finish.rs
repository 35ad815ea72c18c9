//! Ends a simulated run once everything has converged, and checks whether all servers agree on what happened.

use std::collections::BTreeSet;

use rebound_core::records::result_key;
use rebound_core::records::result_of;
use rebound_core::replica::{changes_members, decode_entry, parse_log_entry};
use rebound_core::state::Phase;
use rebound_core::state::Settings;
use rebound_core::state::State;
use rebound_core::state::{Counts, Quota};
use rebound_core::types::*;
use rebound_sim::model::Model;

use super::{Counters, SimEvent, World};
use crate::agents::{answer, time_hanging};
use crate::check::records;
use crate::check::replay::Replay;
use crate::check::versions::Versions;
use crate::faults::FaultKind;

const MINUTE: u64 = 60 * SECOND;
/// How long one photo keeps a slot busy, in µs: a generous average.
const WORK: u64 = 250 * MILLISECOND;

/// The result of one seed's run. After a panic, `trace` and `virtual_us` are 0, and `counters` is empty.
pub struct Outcome {
    /// The run's seed.
    pub seed: u64,
    /// The load and the faults that were drawn from the seed, in words.
    pub faults: String,
    /// Kinds of faults that were drawn from the seed.
    pub kinds: BTreeSet<FaultKind>,
    /// Hash of all events of the run, in order.
    pub trace: u64,
    /// How long the run took in virtual time, in µs.
    pub virtual_us: u64,
    /// How many times each counted event happened, by name.
    pub counters: Counters,
    /// The type of record that was wrong, if a consistency check of the cluster's state ended the run.
    pub tripped: Option<&'static str>,
    /// Broken invariants; empty after a good run.
    pub violations: Vec<String>,
    /// What the one broken part has cost, in the liveness mode.
    pub toll: Option<crate::liveness::Toll>,
}

impl World {
    /// Called once a second after faults have stopped: ends the run when everything has converged, or when that takes
    /// too long.
    pub(super) fn finish_if_converged(&mut self) {
        let photos_within = self.faults.load.storm + self.converge_within() + self.left_open();
        self.check_rest();
        if self.converged() {
            self.ended = true;
        } else if self.buying.is_some() && self.now > photos_within && self.photos_wait() {
            let within = (self.now - self.faults.load.storm) / SECOND;
            self.checks
                .violated(format!("P2: photos wait {within} s after the faults stopped"));
        } else if self.now > photos_within + self.buying_allowance() {
            let (why, within) = (self.unfinished(), (self.now - self.faults.load.storm) / SECOND);
            self.checks.violated(format!(
                "J7: not converged {within} s after the faults stopped: {why}"
            ));
        } else {
            self.schedule_after(SECOND, SimEvent::CheckConverged);
        }
    }

    /// How long everything may take to converge after faults have stopped (invariant J7), in µs. The sum contains a
    /// lease, the grace after a failover, the work divided by the usable slots, and the longest time that a visit takes
    /// to end after its last message. If the limits admit only a few jobs at once, the jobs run in rounds. Each round
    /// adds all backoffs between attempts, the time until abandoned jobs close, and a minute.
    fn converge_within(&self) -> u64 {
        let settings = self.faults.settings();
        let waits: u64 = (1..=settings.max_attempts as u32)
            .map(|attempt| settings.backoff(attempt))
            .sum();
        let photos: u64 = self.clients.iter().map(|client| client.photos).sum();
        let announced = self.intake.as_ref().map_or(0, |intake| intake.photos());
        let photos = photos + announced + self.files.len() as u64;
        let (agents, slots) = self.usable_agents();
        // A limit caps the number of photos that are assigned at once. In the worst case, a few workers hold all these
        // photos: up to `credit` for each slot. The other slots then have no work.
        let credit = self.servers[0].config.placement.credit_per_slot;
        let wants = || self.faults.load.tenants.iter().map(|tenant| tenant.quota);
        let least = |own: fn(&Quota) -> u64, setting: u64| {
            let or = |one: Quota| if own(&one) == 0 { setting } else { own(&one) };
            wants().map(or).min().unwrap_or(setting)
        };
        let given_max = least(|one| one.assigned, settings.given_max);
        let slots = slots.min(given_max / u64::from(credit)).max(1);
        // In the worst case, each photo that the queue announced has a job of its own.
        let turns =
            (self.clients.len() as u64 + announced) / least(|one| one.jobs, settings.live_jobs_max) + 1;
        let turns = turns.max(photos / settings.photos_waiting_max + 1);
        // From its second attempt on, a photo that hangs has its worker to itself.
        let hanging = time_hanging(photos, self.faults.ppm(FaultKind::Poison));
        let alone = hanging * (settings.max_attempts - 1) / agents.max(1);
        let work = photos * WORK / slots + alone;
        let abandoned = if settings.open_for <= MINUTE {
            settings.open_for
        } else {
            0
        };
        let silence = self
            .intake
            .as_ref()
            .map_or(0, |intake| intake.silence(settings.key_for));
        settings.lease + settings.grace + work + silence + turns * (waits + abandoned + MINUTE)
    }

    /// The agents and slots that can take photos. Bad photos may have raised the memory of all, so that fewer fit.
    fn usable_agents(&self) -> (u64, u64) {
        let (agents, slots) = (self.faults.load.agents, u64::from(self.faults.load.slots));
        let learnt = |state: &rebound_core::state::State| {
            let environments = self
                .faults
                .load
                .tenants
                .iter()
                .filter_map(|tenant| state.environments.find(tenant.name));
            environments.map(|env| state.learnt_memory(env, "noop").mib).max()
        };
        let mib = self.newest_state().and_then(learnt).unwrap_or(0).max(1);
        match self
            .agents
            .first()
            .map_or(slots, |agent| u64::from(agent.memory_mib / mib))
        {
            // Only an agent that has overstated its memory is left.
            0 => (1, 1),
            fitting => (agents, agents * fitting.min(slots)),
        }
    }

    /// Extra time to wait for an abandoned job to close by itself, in µs. A client may give up without knowing that it
    /// opened a job. A job gets its timeout (`open_for`) when it opens. This seed may shorten that setting, but a job
    /// that opened before the change keeps the longer default.
    fn left_open(&self) -> u64 {
        let states = self.servers.iter().filter_map(|server| server.replica.as_ref());
        let waits = states.map(|replica| replica.state()).any(|state| {
            let mut open = state.jobs.to_close(Time(u64::MAX));
            open.any(|id| {
                state
                    .jobs
                    .get(id)
                    .is_some_and(|(_, job)| job.close_at > state.now())
            })
        });
        if waits && self.clients_done() {
            Settings::default().open_for
        } else {
            0
        }
    }

    fn photos_wait(&self) -> bool {
        let waits = |state: &State| state.environments.waiting() + state.environments.assigned() > 0;
        self.newest_state().is_some_and(waits)
    }

    fn converged(&self) -> bool {
        self.unfinished().is_empty()
    }

    fn unfinished(&self) -> String {
        let mut why = Vec::new();
        if !self.clients_done() {
            why.push("clients still ask".to_owned());
        }
        let spooled: usize = self.agents.iter().map(|agent| agent.spool.len()).sum();
        if spooled > 0 {
            why.push(format!("{spooled} results in spools"));
        }
        if let Some(what) = self.intake.as_ref().and_then(|intake| intake.unfinished()) {
            why.push(what);
        }
        if let Some(what) = self.unbought() {
            why.push(what);
        }
        if let Some(what) = self.unreported().or_else(|| self.unclosed()) {
            why.push(what);
        }
        if let Some(what) = self.members_unsettled() {
            why.push(what);
        }
        let states: Vec<_> = self
            .servers
            .iter()
            .filter_map(|server| Some(server.replica.as_ref()?.state()))
            .collect();
        let applied: BTreeSet<Index> = states.iter().map(|state| state.applied()).collect();
        if states.len() != self.present().len() || applied.len() != 1 {
            why.push(format!("{} servers up, applied {applied:?}", states.len()));
        }
        for state in &states {
            let counts = state
                .environments
                .iter()
                .fold((0, 0), |(waiting, given), (_, environment)| {
                    (
                        waiting + environment.counts.waiting,
                        given + environment.counts.assigned,
                    )
                });
            if counts != (0, 0) || state.jobs.open_count() > 0 {
                let open: Vec<JobId> = state.jobs.to_close(Time(u64::MAX)).collect();
                why.push(format!(
                    "{} tasks wait, {} are given, jobs {open:?} are open",
                    counts.0, counts.1
                ));
                break;
            }
        }
        why.join("; ")
    }

    pub(super) fn finish(mut self) -> Outcome {
        if self.checks.violations.is_empty() {
            self.check_acknowledged();
            self.check_announced();
            self.check_quorums();
            self.check_backup();
            self.check_model();
            self.check_histories();
        }
        let cancels = self.checks.cancels_with_runs;
        *self.counters.entry("cancels with runs out").or_default() += cancels;
        self.count_cloud();
        self.count_billing();
        self.outcome()
    }

    pub(super) fn outcome(self) -> Outcome {
        Outcome {
            seed: self.seed,
            faults: self.faults.to_string(),
            kinds: self.faults.kinds.keys().copied().collect(),
            trace: self.hash,
            virtual_us: self.now,
            counters: self.counters,
            tripped: None,
            toll: None,
            violations: self.checks.violations,
        }
    }

    /// Checks invariant C4: any two majorities share a server, across all changes of members.
    fn check_quorums(&mut self) {
        let changes = |at: Index| self.checks.entries.get(&at).is_some_and(changes_members);
        if let Some(broken) = self.checks.quorums.broken(changes) {
            self.checks.violated(broken);
        }
    }

    /// Checks invariant C1: every acknowledged photo is on every server, with its one result, unless its job was
    /// cancelled or deleted.
    fn check_acknowledged(&mut self) {
        let mut violations = Vec::new();
        for server in self.servers.iter().filter(|server| server.is_present()) {
            let (id, image) = (server.id(), server.disk.image());
            let state = server.replica.as_ref().expect("all are up").state();
            records::check(state);
            let whole = (state.past.epoch() > 0).then(|| image.whole_state());
            let state = whole.as_ref().unwrap_or(state);
            for client in self.clients.iter().filter(|client| client.job.is_some()) {
                let job = client.job.expect("filtered");
                let Some((env, record)) = state.jobs.get(job) else {
                    if !self.checks.deleted.contains(&job) {
                        violations.push(format!(
                            "C1: job {job} was acknowledged and is not on server {id}"
                        ));
                    }
                    continue;
                };
                if record.tasks < client.acked
                    || (client.closed && !client.cancels && record.phase != Phase::Done)
                {
                    let (tasks, phase) = (record.tasks, record.phase);
                    violations.push(format!(
                        "C1: job {job} has {tasks} photos and is {phase:?} on server {id}"
                    ));
                }
                for task in (0..client.acked).filter(|_| !client.cancels) {
                    let stored = image.at_or_before(&result_key(env, job, task));
                    let right = stored
                        .and_then(|(key, value)| result_of(key, value, env, job, task).ok()?)
                        .is_some_and(|result| {
                            result.cause.is_some() || result.output.plain() == answer(&client.uri(task))
                        });
                    if !right {
                        violations.push(format!(
                            "C1: result of {job}/{task} is missing or wrong on server {id}"
                        ));
                    }
                }
            }
        }
        violations.truncate(20);
        self.checks.violations.extend(violations);
    }

    /// Checks invariant J6: the photo counts of each environment at a log index equal what the model, a second
    /// implementation of the state machine, computes from the log up to that index.
    fn check_counts(&mut self, index: Index, model: &Model) {
        let Some(booked) = self.checks.booked.remove(&index) else {
            return;
        };
        let busy = |(_, counts): &&(String, Counts)| counts.submitted > 0;
        if booked.iter().filter(busy).count() > 1 {
            *self
                .counters
                .entry("books of several environments recounted")
                .or_default() += 1;
        }
        for wrong in booked
            .iter()
            .filter_map(|(name, counts)| model.count_mismatch(name, counts))
        {
            self.checks.violated(format!("J6: at {index} {wrong}"));
        }
    }

    /// Checks invariant C5: what a server answered about a job as of a log index equals what the model, a second
    /// implementation of the state machine, computes from the log up to that index.
    fn check_answers(&mut self, index: Index, model: &Model) {
        for (job, seen) in self.checks.fresh.answers.remove(&index).unwrap_or_default() {
            let right = model.job_state(job);
            if right != Some(seen) {
                let violation = format!("C5: job {job} was told to be {seen:?} at {index}; it was {right:?}");
                self.checks.violated(violation);
            }
            *self
                .counters
                .entry("stale reads compared with the log")
                .or_default() += 1;
        }
    }

    /// Checks invariant J2: the model, a second implementation of the state machine, replays the committed log and must
    /// allow exactly the outcomes that the servers recorded. Also checks acknowledged photos (C1), majorities (C4),
    /// answers (C5), counts (J6), versions (O1), certificates (T2) and all that [`Replay`] checks.
    fn check_model(&mut self) {
        let (mut replay, night) = (Replay::default(), self.faults.features.night);
        let mut log = Versions::default();
        let entries = std::mem::take(&mut self.checks.entries);
        // A removed server may hold entries of its own that were never committed, so only present servers are compared.
        for server in self.servers.iter().filter(|server| server.is_present()) {
            let image = server.disk.image();
            let other = entries
                .iter()
                .find(|(index, bytes)| image.entry(**index).is_some_and(|here| here != *bytes));
            if let Some((index, _)) = other {
                let id = server.id();
                self.checks.violated(format!(
                    "C4: committed entry {index} was overwritten on server {id}"
                ));
            }
        }
        for (at, (index, bytes)) in entries.iter().enumerate() {
            if *index != at as u64 + 1 {
                self.checks
                    .violations
                    .push(format!("C1: entry {} is on no disk", at + 1));
                return;
            }
            let (_, term, data) = parse_log_entry(bytes).expect("readable");
            let entry = decode_entry(&data).expect("readable");
            if let Some(Err(why)) = entry.as_ref().map(|entry| log.check(entry)) {
                return self.checks.violated(format!("O1: entry {index}: {why}"));
            }
            if let Err(why) = replay.apply((*index, term), entry.as_ref(), night, &mut self.counters) {
                return self.checks.violated(format!("{why} (entry {index})"));
            }
            self.check_counts(*index, &replay.model);
            self.check_answers(*index, &replay.model);
        }
        let model = replay.model;
        if let Some(wrong) = self.newest_state().and_then(|state| model.access_mismatch(state)) {
            self.checks.violated(format!("T2: {wrong}"));
        }
        let allowed: BTreeSet<_> = model.allowed.iter().copied().collect();
        let recorded: BTreeSet<_> = self.checks.recorded().collect();
        for (job, task, given, index) in recorded.symmetric_difference(&allowed).take(5) {
            let what = if allowed.contains(&(*job, *task, *given, *index)) {
                "only allowed"
            } else {
                "not allowed"
            };
            let violation =
                format!("J2: the outcome of {job}/{task} by {given} at {index} is {what} by the model");
            self.checks.violations.push(violation);
        }
    }
}
