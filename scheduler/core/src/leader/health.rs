//! The leader's one idea of health: which part is broken, and what follows from that.
//!
//! | part | judged in | remedy |
//! |---|---|---|
//! | a server's ways out | [`servers`] | the leader hands over |
//! | the file store, a source, a worker's set-up | [`blockages`] | photos wait, and one tests |
//! | a recogniser's memory | [`memory`] | fewer processes, or a larger machine |
//! | a worker | [`streaks`], [`crawls`], [`readers`] | photos go elsewhere, and a bought machine ends |
//! | a part of the cloud | [`starts`], [`readers`], [`unfit`](mod@unfit) | the policy buys elsewhere |
//!
//! Parts of the cloud have three rules:
//!
//! 1. A failure counts against all that the machine belongs to: its region, zone, market, processor, family and pool.
//! 2. A success counts for all of them, and ends their doubt.
//! 3. The policy buys where there is least doubt, and sends probes to the rest (`plan/capacity/learn/probe.rs`).
//!
//! Start with [`Health::review`], which sees each report of a worker, and [`Health::judge`].

use std::collections::{BTreeMap, BTreeSet};

use super::Leader;
use crate::command::{AheadReason, Command, NotChosen, Scale, Spec, TaskResults};
use crate::event::{Cause, Event};
use crate::limits::{DOUBT_KEPT_FOR, DOUBT_WORDS_MAX, DOUBTS_MAX};
use crate::plan::fleet::{Fleet, MINUTE, Unit};
use crate::plan::market::MarketView;
use crate::policy::BuyingPolicy;
use crate::state::generations::GenerationState;
use crate::state::{Doubt, Doubts, EndReason, Fault, Job, Launch, Machine, Part, State};
use crate::types::{EnvId, InstanceId, LaunchId, Pool, SECOND, SpecId, Time, WorkerId};
use crate::version::{BLAME, HEALTH};

pub(crate) mod blockages;
pub(crate) mod crawls;
pub(crate) mod failed_photos;
mod memory;
mod readers;
pub(crate) mod servers;
mod starts;
pub(crate) mod streaks;
mod tries;
mod unfit;

use failed_photos::{Attempts, FailedPhotos, Trust, may_be_worker_fault};
use servers::{Outlet, Servers};
use streaks::Streaks;
use tries::{TRIES_MAX, Tries};
pub(crate) use unfit::unfit;

/// A machine that has ended still counts as a failure or a success for this many µs.
const WITNESS_FOR: u64 = 5 * MINUTE;
/// A photo that was read up to this many µs before a failure speaks for its parts.
const MEANWHILE: u64 = 5 * SECOND;

/// One failure of a launch or a machine.
struct Failure<'a> {
    fault: Fault,
    words: &'a str,
    pool: &'a Pool,
    /// When the cluster asked for the machine.
    asked: Time,
    template: u32,
    spec: SpecId,
    /// True if only the machine's hardware can be the cause, and not its place or its market.
    is_of_hardware: bool,
}

impl<'a> Failure<'a> {
    fn of_launch(fault: Fault, words: &'a str, pool: &'a Pool, launch: &Launch) -> Failure<'a> {
        Failure {
            fault,
            words,
            pool,
            asked: launch.at,
            template: launch.wanted.template,
            spec: SpecId::default(),
            is_of_hardware: false,
        }
    }

    fn of_machine(fault: Fault, words: &'a str, state: &State, machine: &'a Machine) -> Failure<'a> {
        Failure {
            fault,
            words,
            pool: &machine.pool,
            asked: machine.asked(),
            template: state.generation_of(machine),
            spec: SpecId::default(),
            is_of_hardware: false,
        }
    }
}

/// What one round of judging looks at.
#[derive(Clone, Copy)]
pub(crate) struct Round<'a> {
    pub state: &'a State,
    pub policy: &'a BuyingPolicy,
    pub now: Time,
}

impl<'a> Round<'a> {
    /// The machines that exist or have just ended.
    fn machines(self) -> impl Iterator<Item = (&'a InstanceId, &'a Machine)> {
        let machines = &self.state.machines;
        machines
            .live()
            .chain(machines.ended_since(Time(self.now.0.saturating_sub(WITNESS_FOR))))
    }

    fn since(self, then: Time) -> u64 {
        self.now.0.saturating_sub(then.0)
    }

    fn is_probe(self, machine: &Machine) -> bool {
        self.state
            .launches
            .get(machine.launch)
            .is_some_and(Launch::is_probe)
    }
}

/// What the review of one report looks at.
#[derive(Clone, Copy)]
pub(crate) struct Review<'a> {
    state: &'a State,
    market: &'a MarketView,
    now: Time,
    worker: WorkerId,
    env: EnvId,
    job: &'a Job,
}

/// What a leader knows of broken parts. Only the doubts go into the log. A new leader finds the rest again.
#[derive(Default)]
pub(crate) struct Health {
    pub doubts: Doubts,
    pub starts: starts::Starts,
    pub readers: readers::Readers,
    /// Workers on which photos of some spec keep failing. Such a worker gets no photos of that spec for a while.
    pub workers: Streaks,
    /// Photos that failed, and on which workers. Such a photo goes to another worker if one can run it.
    pub failed: FailedPhotos,
    pub servers: Servers,
    memory: memory::Memory,
    /// The doubts that were last proposed, and when.
    proposed: (Doubts, Time),
    /// When this leader first judged, and the policy's `template` in the last round.
    began: Option<(Time, u32)>,
}

impl Health {
    /// Goes on from the doubts of the last leader.
    pub fn of(state: &State, servers: Servers) -> Health {
        let mut doubts = state.control.get().doubts;
        let proposed = (doubts.clone(), Time(0));
        // Calls that failed on another server's way out say nothing about the cloud.
        if servers.another_lacks_cloud() {
            doubts
                .0
                .retain(|_, doubt| !matches!(doubt.fault, Fault::Refused | Fault::Unanswered));
        }
        let mut health = Health {
            proposed,
            doubts,
            failed: FailedPhotos::of(state),
            servers,
            ..Health::default()
        };
        let is_store_down = health.servers.lacks(&Outlet::StoreReads);
        health.failed.blockages.tick(state, state.now(), is_store_down);
        health
    }

    /// Decides whether the attempts of a worker's report are excused, before it is proposed. The command that it may
    /// return must be proposed first.
    pub fn review(
        &mut self,
        (state, market, now): (&State, &MarketView, Time),
        worker: WorkerId,
        report: &mut TaskResults,
    ) -> Option<Command> {
        if report.cause.is_none() && self.failed.blockages.is_empty() && self.workers.of(worker).is_none() {
            return None;
        }
        let (env, job) = state.jobs.get(report.job)?;
        let holds = |task| {
            let run = state.runs.of_task(env, report.job, task);
            run.is_some_and(|(_, run)| (run.fence, run.worker) == (report.fence, worker))
        };
        if !(report.first..report.end()).any(holds) {
            return None;
        }
        if report.cause.is_none() {
            if self.failed.blockages.was_outage(job.spec, report.job, worker) {
                self.workers.forgive(job.spec);
            } else if !report.steps.last().is_some_and(crawls::was_slow) {
                self.workers.end_crawl(worker, job.spec);
            }
        }
        let review = Review {
            state,
            market,
            now,
            worker,
            env,
            job,
        };
        report.is_excused = self.failed.blockages.review(review, report);
        let lacks_memory = report.cause == Some(Cause::Memory) && state.version() >= BLAME;
        lacks_memory
            .then(|| self.memory.review(review, report))?
            .map(Command::SetMemory)
    }

    /// Notes the outcomes of attempts that an event reports. `elapsed`: µs since this server started.
    pub fn record(&mut self, state: &State, event: &Event, elapsed: u64) {
        self.memory.record(state, event);
        let Some(attempts) = self.failed.record(state, event) else {
            return;
        };
        self.workers.record(&attempts, elapsed);
        // A photo that has crawled to its end does not show that its worker reads.
        if attempts.cause.is_some() || !self.workers.crawls(attempts.worker, attempts.spec) {
            let slots = state
                .workers
                .get(attempts.worker)
                .map_or(1, |worker| worker.join.slots);
            self.readers.record(&attempts, slots, event.at, &mut self.doubts);
        }
    }

    /// Once a second. Returns true if workers may get further photos, and the commands to propose.
    pub fn tick(&mut self, state: &State, market: &MarketView, now: Time) -> (bool, Vec<Command>) {
        // After a trial, no further photo of its spec comes with which a worker could clear itself.
        let may_come = |id| {
            let is_trial = |spec: &Spec| spec.pushed.is_some_and(|pushed| pushed.is_trial);
            let has_photos = || state.jobs.unended_specs().any(|unended| unended == id);
            state
                .specs
                .get(id)
                .is_some_and(|spec| !is_trial(spec) || has_photos())
        };
        self.workers
            .retain(|worker| state.workers.live(worker).is_some(), may_come);
        let is_store_down = self.servers.lacks(&Outlet::StoreReads);
        let frees = self.failed.blockages.tick(state, now, is_store_down);
        let changes = self.memory.tick(state, market, now).into_iter();
        (frees, changes.map(Command::SetMemory).collect())
    }

    /// Takes from the policy's view the photos that no further machine would read.
    pub fn withhold(&self, state: &State, fleet: &mut Fleet) {
        for need in &mut fleet.needs {
            self.failed.blockages.withhold(state, need);
            if let Some(photos) = self.readers.worth_buying_for(need.spec) {
                blockages::keep_last(need, photos);
            }
        }
        fleet.needs.retain(|need| !need.due.is_empty());
        let takes_no_uploads = [Outlet::StoreReads, Outlet::StoreWrites]
            .iter()
            .any(|outlet| self.servers.lacks(outlet));
        fleet.expected.retain(|expected| {
            expected.is_canary() || !(takes_no_uploads || self.is_stopped(state, &expected.recogniser))
        });
    }

    /// True if photos that arrive for this recogniser will probably wait, whatever is bought.
    pub fn is_stopped(&self, state: &State, recogniser: &str) -> bool {
        let specs = state.jobs.unended_specs();
        let named = specs.filter(|spec| {
            state
                .specs
                .get(*spec)
                .is_some_and(|spec| spec.name() == recogniser)
        });
        named.map(|spec| self.failed.blockages.is_stopped(spec)).min() == Some(true)
    }

    /// Counts new failures and successes. It runs before each scaling round.
    pub fn judge(&mut self, round: Round, leader: &Leader, clock_rate: u64) {
        let (began, template) = self.began.get_or_insert((round.now, round.policy.template));
        if std::mem::replace(template, round.policy.template) != round.policy.template {
            // Another generation may work where the last one failed.
            self.doubts
                .0
                .values_mut()
                .for_each(|doubt| doubt.retry = round.now);
        }
        self.starts.judge(round, *began, &leader.calls, &mut self.doubts);
        let unfit = std::cell::LazyCell::new(|| unfit(round.state, &leader.market));
        let evidence = readers::Evidence {
            leader,
            clock_rate,
            is_unfit: &|spec| unfit.contains(&spec),
            workers: &self.workers,
            failed: &self.failed,
        };
        self.readers.judge(round, evidence, &mut self.doubts);
        if !self.doubts.0.is_empty() {
            self.acquit(round);
            self.forget(round, &unfit);
        }
    }

    /// Ends the doubt of each part in which a machine has got beyond the step that failed.
    fn acquit(&mut self, round: Round) {
        let (state, readers) = (round.state, &self.readers);
        let speaks_for = |doubt: &Doubt, machine: &Machine| {
            let worker = machine.joined.map(|(worker, _)| worker);
            let is_later = machine.asked() >= doubt.counts_from;
            match doubt.fault {
                Fault::Refused | Fault::Unanswered | Fault::Dry => machine.wanted >= doubt.counts_from,
                Fault::NoJoin => is_later && worker.is_some(),
                Fault::Taken => is_later && machine.first_result.is_some() && machine.notice.is_none(),
                Fault::Lacks => {
                    let spec = state
                        .specs
                        .get(doubt.spec)
                        .or_else(|| state.specs.get(state.bought_for(machine)));
                    let join = worker
                        .and_then(|worker| state.workers.get(worker))
                        .map(|worker| &worker.join);
                    is_later && join.is_some_and(|join| spec.is_none_or(|spec| !join.lacks_software(spec)))
                }
                Fault::Silent | Fault::Fails | Fault::Slow => {
                    worker.is_some_and(|worker| readers.reads_well(worker, doubt.counts_from))
                }
            }
        };
        let acquitted = self.doubts.0.extract_if(.., |part, doubt| {
            round
                .machines()
                .any(|(_, machine)| part.covers(&machine.pool) && speaks_for(doubt, machine))
        });
        // A part that failed again and again was the cause. Its pools need no probes of their own.
        let causes: Vec<_> = acquitted.filter(|(_, doubt)| doubt.tries >= TRIES_MAX).collect();
        self.doubts.0.retain(
            |part, _| !matches!(part, Part::Pool(pool) if causes.iter().any(|(cause, _)| cause.covers(pool))),
        );
    }

    /// Forgets doubts that are old, that an operator has thawed, or whose cause was a generation or a job.
    fn forget(&mut self, round: Round, unfit: &BTreeSet<SpecId>) {
        let thawed = round.state.control.stored().and_then(|control| control.thawed);
        self.doubts.0.retain(|_, doubt| {
            let generation = round.state.generations.get(doubt.template);
            round.since(doubt.at) < DOUBT_KEPT_FOR
                && thawed < Some(doubt.at)
                && generation.is_none_or(|generation| generation.state != GenerationState::GivenUp)
                && !(doubt.fault == Fault::Lacks && unfit.contains(&doubt.spec))
        });
        while self.doubts.0.len() > DOUBTS_MAX {
            let least = self
                .doubts
                .0
                .iter()
                .min_by_key(|(part, doubt)| (!matches!(part, Part::Pool(_)), doubt.at));
            let part = least.expect("there are many").0.clone();
            self.doubts.0.remove(&part);
        }
    }

    /// False for a launch whose machines no photo may count on.
    pub fn counts_on(&self, id: LaunchId, launch: &Launch) -> bool {
        !launch.is_probe() && !self.starts.overdue_launches.contains(&id)
    }

    /// Takes from a machine in the policy's view what it will not do.
    pub fn discount(&self, state: &State, unit: &mut Unit) {
        if let Some(worker) = unit.worker {
            unit.speeds
                .retain(|spec, _| self.readers.counts_on(worker, *spec));
            if self.readers.condemned.contains(&worker) && !unit.leaves {
                unit.leaves = true;
                unit.over = (unit.held == 0).then_some(EndReason::Unhealthy);
            }
        } else if let Some((id, machine)) = unit
            .machine
            .as_ref()
            .and_then(|id| Some((id, state.machines.get(id)?)))
        {
            let is_probe = machine.restarted.is_none()
                && state.launches.get(machine.launch).is_some_and(Launch::is_probe);
            unit.leaves |= is_probe || self.starts.failed.contains(id);
            if self.starts.given_up.contains(id) && machine.joined.is_none() && machine.ending.is_none() {
                unit.over = Some(EndReason::NeverJoined);
            }
        }
    }

    /// False if the worker's times with a spec may say more about its machine than about the photos.
    pub fn trusts(&self, state: &State, worker: WorkerId, spec: SpecId) -> bool {
        // A worker may begin to drain before a round has judged its failures.
        let fails = self
            .workers
            .of(worker)
            .is_some_and(|failures| failures.fails(spec));
        // A worker is judged only after some photos. One that was bought before another crawled may share its fault.
        let may_crawl = state.machines.of_worker(worker).is_some_and(|(_, machine)| {
            let mut doubts = self.doubts.of(&machine.pool);
            doubts.any(|(_, doubt)| doubt.fault == Fault::Slow && machine.asked() < doubt.at)
        });
        !fails
            && !may_crawl
            && self.readers.counts_on(worker, spec)
            && !self.readers.condemned.contains(&worker)
    }

    /// Notes the probes of a plan. In an older cluster, also replaces the reasons that older builds cannot read.
    pub fn adopt(&mut self, round: Round, scale: &mut Scale) {
        let is_old = round.state.version() < HEALTH;
        for buy in &mut scale.buy {
            if let (Some(AheadReason::Probe(_)), Some(choice)) =
                (&buy.reason.ahead, buy.wanted.choices.first())
            {
                let (pool, known_by) = (
                    buy.wanted.pool(choice),
                    Time(round.now.0.saturating_add(2 * buy.reason.ready_in)),
                );
                for (_, doubt) in self.doubts.0.iter_mut().filter(|(part, _)| part.covers(&pool)) {
                    doubt.back_off(known_by, round.policy);
                }
                buy.reason.ahead.take_if(|_| is_old);
            }
            buy.reason
                .instead_of
                .take_if(|(.., why)| is_old && *why == NotChosen::Avoided);
        }
        for release in scale
            .release
            .iter_mut()
            .filter(|release| is_old && release.why == EndReason::Unhealthy)
        {
            release.why = EndReason::Drained;
        }
    }

    /// The command that writes changed doubts to the log, or releases a brake.
    pub fn command(&mut self, round: Round) -> Option<Command> {
        let releases = round.state.has_spent_brake(round.now) && round.since(self.proposed.1) > MEANWHILE;
        (round.state.version() >= HEALTH && (releases || self.doubts != self.proposed.0)).then(|| {
            self.proposed = (self.doubts.clone(), round.now);
            Command::Health(self.doubts.clone())
        })
    }
}

impl Doubts {
    /// Counts a failure against all parts of its pool. But if the region works, and a part was in doubt before the
    /// machine was asked for, then that part explains the failure. Only the pool is added, so that the next probe differs.
    fn blame(&mut self, round: Round, failure: &Failure) {
        let is_explained = !self.0.contains_key(&Part::Region(failure.pool.region.clone()))
            && self
                .of(failure.pool)
                .any(|(_, doubt)| doubt.since <= failure.asked);
        let is_suspect =
            |part: &Part| !failure.is_of_hardware || matches!(part, Part::Family(_) | Part::Pool(_));
        for part in Part::all_of(failure.pool).filter(is_suspect) {
            if !is_explained || self.0.contains_key(&part) || matches!(part, Part::Pool(_)) {
                self.blame_part(round, part, failure);
            }
        }
    }

    /// A probe has found its pool dry, so the next one must take another. It is due at once for the parts about which
    /// this one has told nothing.
    fn probe_elsewhere(&mut self, round: Round, failure: &Failure) {
        self.blame_part(round, Part::Pool(failure.pool.clone()), failure);
        for (part, doubt) in &mut self.0 {
            if part.covers(failure.pool) && doubt.fault != Fault::Dry {
                doubt.retry = round.now;
            }
        }
    }

    fn blame_part(&mut self, Round { policy, now, .. }: Round, part: Part, failure: &Failure) {
        let Failure {
            fault,
            asked,
            template,
            spec,
            ..
        } = *failure;
        let doubt = self.0.entry(part).or_insert(Doubt {
            fault,
            words: String::new(),
            tries: 0,
            since: now,
            at: asked,
            counts_from: Time(0),
            retry: now,
            template,
            spec,
        });
        if asked >= doubt.at {
            (doubt.fault, doubt.tries, doubt.at) = (fault, doubt.tries.saturating_add(1), now);
            doubt.counts_from = if fault.needs_photo() {
                Time(now.0.saturating_sub(MEANWHILE))
            } else {
                asked
            };
            doubt.words = failure.words.chars().take(DOUBT_WORDS_MAX).collect();
            doubt.back_off(now, policy);
        }
    }
}
