//! Finds workers that have joined and do not read photos: they lack the recogniser, fail, or crawl.
//!
//! The photos may be at fault as well, and only another machine can tell. So such a worker is distrusted: it counts as
//! no capacity, and the policy buys one that differs. If that reads the photos, the first is condemned and ends. If
//! [`TRIES_MAX`] machines in a row do no better, the photos are at fault, and nobody is distrusted for them any more.

use super::*;
use crate::state::SessionState;
use crate::state::work::workers::Worker;
use crate::types::{JobId, WorkerId};

/// A worker crawls if a photo takes this many times as long as usual, and at least [`SLOW_BY`] µs more. Families differ
/// by up to five times.
const SLOW: u64 = 6;
const SLOW_BY: u64 = 3 * SECOND;
/// A worker's speed counts after this many photos.
const MEASURED_AFTER: u64 = 3;
/// A worker that has read photos before is condemned only after this many µs of distrust. Short outages pass meanwhile.
const CONDEMNED_AFTER: u64 = 30 * SECOND;
/// A photo waits at most this many µs for another machine. Tries are forgotten after as long without a failure.
const PATIENCE: u64 = 10 * MINUTE;
/// Where all downloads crawl, the next one shows within this many µs.
const CRAWLS_AGAIN_WITHIN: u64 = 2 * MINUTE;

/// How the photos of one spec fare.
#[derive(Default)]
struct SpecHealth {
    /// The usual µs of a photo in a slot; 0 if unknown.
    usual: u64,
    output: BTreeMap<WorkerId, Output>,
    /// Purchases in a row that became distrusted.
    tries: Tries,
    /// When a photo last failed, or a worker was last distrusted.
    troubled: Time,
    /// Since when a failed photo has had no worker that may take it.
    stranded: Option<Time>,
    /// When a download last crawled, as long as that may be so on every machine.
    crawled: Option<Time>,
}

/// The photos of a spec that a worker has read under this leader. They are timed in laps of one photo for each slot. One
/// very slow photo raises the worker's mean time for long, but slows only one lap, or none.
#[derive(Clone, Copy)]
struct Output {
    photos: u64,
    /// When the present lap began, and the photos before it.
    lap: (Time, u64),
    /// The photos of the last laps in a row that were slow.
    slow: u64,
}

impl SpecHealth {
    /// Counts the photos that a worker has read. `slots` is the worker's number of slots.
    fn count(&mut self, worker: WorkerId, slots: u32, at: Time, photos: u64) {
        let Some(Output {
            photos: before,
            lap,
            slow,
        }) = self.output.get(&worker).copied()
        else {
            self.output.insert(
                worker,
                Output {
                    photos,
                    lap: (at, photos),
                    slow: 0,
                },
            );
            return;
        };
        let (photos, slots) = (before + photos, u64::from(slots.max(1)));
        let (lap, slow) = match photos - lap.1 {
            read if read < slots => (lap, slow),
            read if self.is_slow(at.0.saturating_sub(lap.0.0) * slots / read) => ((at, photos), slow + read),
            _ => ((at, photos), 0),
        };
        self.output.insert(worker, Output { photos, lap, slow });
    }

    /// Ends the doubts of the present tries, because the photos were at fault.
    fn forgive(&self, spec: SpecId, doubts: &mut Doubts) {
        doubts.0.retain(|_, doubt| {
            !(self.tries.count > 0
                && doubt.spec == spec
                && doubt.fault.needs_photo()
                && doubt.since >= self.tries.first)
        });
    }

    fn is_slow(&self, took: u64) -> bool {
        self.usual > 0 && took > self.usual.saturating_mul(SLOW).max(self.usual + SLOW_BY)
    }
}

/// The workers that do not read photos, and those that do.
#[derive(Default)]
pub(crate) struct Readers {
    specs: BTreeMap<SpecId, SpecHealth>,
    /// Since when each worker is distrusted for a spec.
    distrusted: BTreeMap<(WorkerId, SpecId), Time>,
    /// Bought workers that get no more photos, and end.
    pub condemned: BTreeSet<WorkerId>,
    /// When each worker last read a photo.
    read: BTreeMap<WorkerId, Time>,
    /// The same, as long as nothing speaks against the worker or its speed.
    read_well: BTreeMap<WorkerId, Time>,
    pub trust: BTreeMap<SpecId, Trust>,
}

impl Readers {
    /// Notes attempts that have ended `at` this time. `slots` is their worker's number of slots.
    pub(super) fn record(&mut self, attempts: &Attempts, slots: u32, at: Time, doubts: &mut Doubts) {
        // Without a policy that acts there are no rounds, and so no specs here.
        let Some(health) = self.specs.get_mut(&attempts.spec) else {
            return;
        };
        let failed_elsewhere = attempts.failed_elsewhere().next().is_some();
        let Some(cause) = attempts.cause else {
            self.read.insert(attempts.worker, at);
            health.count(attempts.worker, slots, at, attempts.photos);
            if failed_elsewhere {
                health.tries.count = 0;
            }
            return;
        };
        if may_be_worker_fault(cause) {
            health.troubled = at;
        }
        // An excused photo never fails for good, so its second failure must speak for the first machine.
        if failed_elsewhere && (attempts.is_last || cause.is_excusable()) {
            health.forgive(attempts.spec, doubts);
        }
    }

    /// False if the photos of this spec need another machine than this worker's.
    pub(super) fn counts_on(&self, worker: WorkerId, spec: SpecId) -> bool {
        let is_stranded = self.trust.contains_key(&spec)
            && self
                .specs
                .get(&spec)
                .is_some_and(|health| health.stranded.is_some());
        !is_stranded && !self.distrusted.contains_key(&(worker, spec))
    }

    /// True if the worker has read a photo at a usual speed, at `from` or later.
    pub(super) fn reads_well(&self, worker: WorkerId, from: Time) -> bool {
        self.read_well.get(&worker).is_some_and(|at| *at >= from)
    }

    /// True if a photo's time in a slot, in µs, says more about its machine than about the machine's type.
    pub fn is_slow(&self, spec: SpecId, took: u64) -> bool {
        self.specs.get(&spec).is_some_and(|health| health.is_slow(took))
    }

    /// `None` unless the downloads of a spec crawl. Otherwise for how many of its photos machines may be bought.
    pub fn worth_buying_for(&self, spec: SpecId) -> Option<u64> {
        // One other machine shows whether the machines are at fault, or what they download from.
        let health = self.specs.get(&spec).filter(|health| health.crawled.is_some())?;
        Some((!health.tries.are_spent()).into())
    }

    pub(super) fn judge(&mut self, round: Round, evidence: Evidence, doubts: &mut Doubts) {
        let (state, leader, clock_rate) = (round.state, evidence.leader, evidence.clock_rate);
        self.specs.retain(|spec, _| state.specs.get(*spec).is_some());
        self.read
            .retain(|worker, _| state.workers.live(*worker).is_some());
        self.condemned
            .retain(|worker| state.workers.live(*worker).is_some());
        self.read_well.clone_from(&self.read);
        self.read_well
            .retain(|worker, _| evidence.workers.of(*worker).is_none() && !self.condemned.contains(worker));
        self.trust.clear();
        for health in self.specs.values_mut() {
            health.output.retain(|worker, _| self.read.contains_key(worker));
            health
                .crawled
                .take_if(|at| round.since(*at) > CRAWLS_AGAIN_WITHIN);
        }
        let before = self.distrusted.clone();
        // Only active workers are judged anew. One that drains stays distrusted, or its times would count as the
        // photos'.
        self.distrusted.retain(|(worker, _), _| {
            let worker = state.workers.live(*worker);
            worker.is_some_and(|worker| worker.state != SessionState::Active)
        });
        let failed = evidence.failed.samples(state);
        let specs: BTreeSet<SpecId> = state
            .jobs
            .unended_specs()
            .chain(before.keys().map(|(_, spec)| *spec))
            .collect();
        let workers: Vec<_> = state
            .workers
            .iter_live()
            .filter(|(_, worker)| worker.state == SessionState::Active)
            .collect();
        for spec in specs {
            let can_buy = state
                .specs
                .get(spec)
                .and_then(|spec| {
                    leader
                        .market
                        .speeds_for(state.market_name(spec), Some(&spec.resources))
                })
                .is_some_and(|pools| !pools.is_empty());
            if can_buy && state.control.may_buy() && !evidence.failed.blockages.waits_for_store(spec) {
                let failed = failed.get(&spec).map_or(&[][..], Vec::as_slice);
                let case = Case {
                    round,
                    evidence,
                    spec,
                    workers: &workers,
                    failed,
                };
                self.judge_workers(&case, &before, doubts);
                // No machine is bought for an unfit spec, so its failed photos must not wait for one.
                if failed.is_empty() || !(evidence.is_unfit)(spec) {
                    self.judge_retries(&case);
                }
            }
        }
        // A probe's first photos must not end a doubt before their time is known.
        self.read_well.retain(|worker, _| {
            let times = leader
                .paces
                .get(worker)
                .into_iter()
                .flat_map(|pace| &pace.service)
                .filter(|(_, us)| **us > 0);
            let is_odd = |(spec, us): (&SpecId, &u64)| {
                self.specs
                    .get(spec)
                    .is_some_and(|health| health.is_slow(us.saturating_mul(2 * clock_rate)))
            };
            times.map(is_odd).max() == Some(false)
        });
    }

    fn judge_workers(
        &mut self,
        case: &Case,
        before: &BTreeMap<(WorkerId, SpecId), Time>,
        doubts: &mut Doubts,
    ) {
        let (round, spec, state) = (case.round, case.spec, case.round.state);
        let health = self.specs.entry(spec).or_default();
        let reads = |(id, _): &(WorkerId, &Worker)| self.read.contains_key(id) && !case.waits(*id);
        if !health.tries.are_spent() && case.workers.iter().any(reads) {
            health.crawled = None;
        } else if case.workers.iter().any(|(id, _)| case.waits(*id)) {
            (health.crawled, health.troubled) = (Some(round.now), round.now);
        }
        // What fails on every machine is no machine's fault, however long it lasts.
        let crawls_everywhere = health.crawled.is_some() && health.tries.are_spent();
        if crawls_everywhere || case.evidence.failed.blockages.is_everywhere(spec) {
            (health.tries.count, health.troubled) = (TRIES_MAX, round.now);
            case.forgive_all(doubts);
        } else if round.since(health.troubled) > PATIENCE {
            health.tries = Tries::default();
        }
        let present = case.lower_quartile(health);
        if let Some(took) =
            present.filter(|took| health.tries.are_spent() || !health.is_slow(took.saturating_mul(2)))
        {
            health.usual = took;
        }
        for &(id, worker) in case.workers {
            let fault = case.fault(id, worker, health);
            let Some(fault) = fault.filter(|fault| *fault == Fault::Lacks || !health.tries.are_spent())
            else {
                continue;
            };
            let since = before.get(&(id, spec)).copied();
            self.distrusted.insert((id, spec), since.unwrap_or(round.now));
            self.read_well.remove(&id);
            let Some((name, machine)) = state.machines.of_worker(id) else {
                continue;
            };
            let Some(since) = since else {
                doubts.blame(
                    round,
                    &Failure {
                        spec,
                        // Then it lacks a driver for its GPU.
                        is_of_hardware: fault == Fault::Lacks
                            && state
                                .specs
                                .get(spec)
                                .is_some_and(|spec| worker.join.has_recogniser(spec)),
                        ..Failure::of_machine(fault, &name.0, state, machine)
                    },
                );
                if fault != Fault::Lacks && health.tries.record(machine.asked(), round.now) {
                    health.troubled = round.now;
                }
                if health.tries.are_spent() {
                    health.forgive(spec, doubts);
                }
                continue;
            };
            let does_better = |(other, _): &(WorkerId, &Worker)| {
                *other != id
                    && self.read.get(other) >= Some(&since)
                    && case
                        .service(*other)
                        .is_some_and(|took| !health.is_slow(took.saturating_mul(2)))
            };
            let is_proven = match fault {
                Fault::Fails => {
                    case.streak(id).1 > 0 && (worker.succeeded == 0 || round.since(since) > CONDEMNED_AFTER)
                }
                // Nothing is bought for the photos of a machine that is about to end.
                _ if case.waits(id) && state.runs.held_by(id) > 0 => false,
                _ => case.workers.iter().any(does_better),
            };
            if is_proven && self.condemned.insert(id) {
                health.tries.count = 0;
            }
        }
    }

    /// Decides who may try failed photos again, and whether these need a new machine.
    fn judge_retries(&mut self, case: &Case) {
        let (round, spec, state) = (case.round, case.spec, case.round.state);
        let health = self.specs.entry(spec).or_default();
        if case.failed.is_empty() {
            health.stranded = None;
            return;
        }
        // `soon` also trusts busy workers: they will prove themselves without a purchase.
        let (mut trust, mut soon) = (Trust::default(), Trust::default());
        for &(id, worker) in case.workers {
            if state.may_run(&worker.join, spec)
                && !self.distrusted.contains_key(&(id, spec))
                && !self.condemned.contains(&id)
            {
                let is_busy = state.runs.held_by(id) > 0;
                // A new machine may be sick too. If it has other photos, these show that first.
                let differs = |(_, machine): (_, &Machine)| {
                    !is_busy
                        && machine.asked() >= health.tries.last
                        && !round.is_probe(machine)
                        && !state.is_outdated(machine)
                };
                let is_proven = health.tries.are_spent()
                    || self.read.get(&id) >= Some(&health.tries.last)
                    || state.machines.of_worker(id).is_none_or(differs);
                trust.0.insert(id, is_proven);
                soon.0.insert(id, is_proven || is_busy);
            }
        }
        let is_stranded = |photo: &(JobId, u64)| {
            !soon
                .0
                .keys()
                .any(|id| soon.allows(state, *id, *photo, case.evidence.failed.on(photo.0, photo.1)))
        };
        health.stranded = case
            .failed
            .iter()
            .any(is_stranded)
            .then(|| health.stranded.unwrap_or(round.now));
        if health.stranded.is_none_or(|since| round.since(since) <= PATIENCE) {
            self.trust.insert(spec, trust);
        }
    }
}

/// What the leader has heard of workers and photos.
#[derive(Clone, Copy)]
pub(super) struct Evidence<'a> {
    pub leader: &'a Leader,
    pub clock_rate: u64,
    /// True for a spec that is [`unfit`].
    pub is_unfit: &'a dyn Fn(SpecId) -> bool,
    pub workers: &'a Streaks,
    pub failed: &'a FailedPhotos,
}

/// The evidence about one spec.
struct Case<'a> {
    round: Round<'a>,
    evidence: Evidence<'a>,
    spec: SpecId,
    /// All workers that take photos.
    workers: &'a [(WorkerId, &'a Worker)],
    /// Some of the spec's photos that have failed and not ended.
    failed: &'a [(JobId, u64)],
}

impl Case<'_> {
    /// A worker's failures in a row, and how many of these photos another worker has read.
    fn streak(&self, id: WorkerId) -> (u32, u32) {
        self.evidence
            .workers
            .of(id)
            .map_or((0, 0), |failures| failures.streak(self.spec))
    }

    /// True if a download has crawled on a worker, and none has been quick there since.
    fn waits(&self, id: WorkerId) -> bool {
        self.evidence.workers.crawls(id, self.spec)
    }

    /// Ends all doubts that photos of this recogniser have raised, also in its trials and under earlier leaders.
    fn forgive_all(&self, doubts: &mut Doubts) {
        let recogniser = |spec| Some(&self.round.state.specs.get(spec)?.recogniser);
        doubts
            .0
            .retain(|_, doubt| !doubt.fault.needs_photo() || recogniser(doubt.spec) != recogniser(self.spec));
    }

    /// The µs of a photo in a slot of a worker on which none fails.
    fn service(&self, id: WorkerId) -> Option<u64> {
        let took = self.evidence.leader.paces.get(&id)?.service(self.spec)?;
        (self.streak(id).0 == 0).then(|| took.saturating_mul(self.evidence.clock_rate))
    }

    /// A time for a photo that a quarter of the workers reach. So most of them may crawl.
    fn lower_quartile(&self, health: &SpecHealth) -> Option<u64> {
        let measured = self.workers.iter().filter(|(id, _)| {
            health
                .output
                .get(id)
                .is_some_and(|output| output.photos >= MEASURED_AFTER)
        });
        let mut all: Vec<u64> = measured.filter_map(|(id, _)| self.service(*id)).collect();
        all.sort_unstable();
        all.get(all.len() / 4).copied()
    }

    /// What is wrong with a worker.
    fn fault(&self, id: WorkerId, worker: &Worker, health: &SpecHealth) -> Option<Fault> {
        let state = self.round.state;
        let (failures, read_elsewhere) = self.streak(id);
        // A new leader has no streaks yet, but the state has the totals.
        let failures = if worker.succeeded == 0 {
            worker.failed.max(failures.into())
        } else {
            failures.into()
        };
        // One bad photo fails twice in a row on a worker that is alone.
        if failures >= 2 + u64::from(worker.succeeded > 0) && (read_elsewhere > 0 || !self.failed.is_empty())
        {
            return Some(Fault::Fails);
        }
        let ((_, machine), spec) = (state.machines.of_worker(id)?, state.specs.get(self.spec)?);
        if worker.join.lacks_software(spec) {
            let is_listed = self
                .evidence
                .leader
                .market
                .speeds_for(state.market_name(spec), Some(&spec.resources))?
                .contains_key(&machine.pool);
            let is_for_it = [self.spec, SpecId::default()].contains(&state.bought_for(machine));
            return (is_listed && is_for_it && worker.succeeded == 0).then_some(Fault::Lacks);
        }
        let crawls = health
            .output
            .get(&id)
            .is_some_and(|output| output.slow + 1 >= MEASURED_AFTER)
            && self.service(id).is_some_and(|took| health.is_slow(took));
        // The first result may take a minute more than the slowest load of a model.
        let waited = machine
            .first_assigned
            .filter(|_| worker.succeeded == 0)
            .map_or(0, |at| self.round.since(at));
        // Another worker may be building the gallery. If it does not come, the attempt says so.
        let cursors = self.evidence.leader.cursors.get(&id);
        let mut underway = cursors.into_iter().flat_map(|cursors| &cursors.underway);
        let hangs = waited > MINUTE
            && !underway.any(|photo| photo.awaited == crawls::Awaited::Gallery && photo.fetching_ms() > 0)
            && health.is_slow((waited - MINUTE).saturating_sub(slowest_load(state)))
            && state.runs.specs_of(id).all(|held| held == self.spec)
            && state.runs.held_by(id) > 0;
        (crawls || hangs || self.waits(id)).then_some(Fault::Slow)
    }
}

/// The longest time that the machines of a pool take to load a model, in µs.
fn slowest_load(state: &State) -> u64 {
    state
        .pools
        .iter()
        .map(|(_, record)| record.ready_parts().load)
        .max()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_very_slow_photo_makes_no_machine_slow() {
        // A photo usually takes 10 s. These are the seconds at which a worker's results come.
        let slow = |slots, ends: &[u64]| {
            let mut health = SpecHealth {
                usual: 10 * SECOND,
                ..SpecHealth::default()
            };
            ends.iter()
                .for_each(|end| health.count(WorkerId(1), slots, Time(end * SECOND), 1));
            health.output[&WorkerId(1)].slow
        };
        assert_eq!(slow(1, &[10, 900, 910]), 0);
        assert_eq!(slow(2, &[10, 20, 30, 40, 50, 55, 60]), 0);
        assert_eq!(slow(1, &[100, 200, 300]), 2);
        assert_eq!(slow(2, &[100, 101, 200]), 2);
    }
}
