//! What a leader remembers besides the replicated state: when it last heard each worker (which decides when leases
//! end), how fast workers are, and which calls to the cloud are under way. This memory is created when the leader is
//! elected and dropped when the leader steps down. The next leader needs none of it. What a leader decides is in
//! `plan.rs`, and what it does is in `replica/`.
//!
//! Start with [`Leader`].

pub(crate) mod admission;
pub(crate) mod calls;
pub(crate) mod cost_limits;
pub(crate) mod dry_run;
pub(crate) mod health;
pub(crate) mod load;
pub(crate) mod observe;
pub(crate) mod outlook;
pub(crate) mod pace;
pub mod recording;
pub(crate) mod refusals;
pub(crate) mod shadow;
pub mod sleep;
pub(crate) mod speed;
mod troubles;
mod type_speeds;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::command::Spec;
use crate::event::Event;
use crate::limits::{
    CLOCK_OFF_MAX, CLOCK_SLEW_DIVISOR, SCALING_ROUND_EACH, SCALING_ROUND_EVERY, WORKER_HEARTBEAT,
};
use crate::plan::fleet::{Fleet, Unit};
use crate::plan::market::MarketView;
use crate::plan::observation::Demand;
use crate::policy::Mode;
use crate::state::State;
use crate::state::fleet::machines::EndReason;
use crate::state::work::jobs::Job;

use crate::types::{EnvId, Index, JobId, Mono, Now, ReplicaId, SpecId, Term, Time, WorkerId};
use crate::version::{Build, IDS};

use admission::Admission;
use calls::CloudCalls;
use dry_run::DryRunLog;
use health::{Health, Round};

pub use health::crawls::{Awaited, Underway};
pub use health::failed_photos::FailedPhotos;
pub use health::servers::{Outlet, SelfTest};
pub use observe::fleet::fleet;
pub use observe::quoted::SpeedBasis;
pub use observe::tails::Cursors;
pub use observe::{ObserveFor, WorkerInfo, observe};
pub use outlook::Outlook;
pub use pace::Pace;
pub use shadow::{Difference, ShadowLog, Tally};
pub use troubles::Trouble;

/// µs of silence after which a worker gets no new work, long before the worker's lease ends.
const QUIET: u64 = 3 * WORKER_HEARTBEAT;

/// Stamps log entries with the cluster's time: the last stamp plus the time that has passed since. The stamps slowly
/// converge to the wall clock, but only if it is within [`CLOCK_OFF_MAX`] of the cluster's time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    last: Time,
    at: Mono,
    rate: u64,
}

impl Clock {
    /// Continues from the replicated state's clock; a new cluster starts with the wall clock. `rate`: cluster µs per
    /// real µs. It is 1, except in a sped-up replay of a recorded spot market, where the wall clock is sped up too.
    pub fn new(state_now: Time, now: Now, rate: u64) -> Clock {
        let last = if state_now == Time(0) { now.wall } else { state_now };
        Clock {
            last,
            at: now.mono,
            rate,
        }
    }

    fn passed(&self, now: Now) -> u64 {
        now.mono.0.saturating_sub(self.at.0).saturating_mul(self.rate)
    }

    /// The time that the clock shows now.
    pub fn stamp(&mut self, now: Now) -> Time {
        let passed = self.passed(now);
        let plain = self.last.0.saturating_add(passed);
        let slew = passed / CLOCK_SLEW_DIVISOR;
        let behind = now.wall.0.saturating_sub(plain);
        let ahead = plain.saturating_sub(now.wall.0);
        let stamp = if behind.max(ahead) > CLOCK_OFF_MAX.saturating_mul(self.rate) {
            plain
        } else {
            plain
                .saturating_add(behind.min(slew))
                .saturating_sub(ahead.min(slew))
        };
        self.last = Time(stamp.max(self.last.0));
        self.at = now.mono;
        self.last
    }

    /// The time stamp for a log entry that is proposed now. From cluster version [`IDS`] on, stamps increase strictly.
    /// An entry's id is its time, so the id is then known before the entry is applied.
    pub fn stamp_entry(&mut self, now: Now, version: u16) -> Time {
        let earliest = self.last.0.saturating_add(u64::from(version >= IDS));
        self.last = self.stamp(now).max(Time(earliest));
        self.last
    }

    /// Estimates the time stamp of a log entry proposed now, without a change to the clock.
    pub fn peek(&self, now: Now) -> Time {
        Time(self.last.0.saturating_add(self.passed(now)))
    }

    /// Wall clock minus cluster clock, in µs.
    pub fn offset(&self, now: Now) -> i64 {
        let plain = self.last.0.saturating_add(self.passed(now));
        let off = i128::from(now.wall.0) - i128::from(plain);
        i64::try_from(off).unwrap_or(if off < 0 { i64::MIN } else { i64::MAX })
    }

    /// Advances this clock to the replicated state's time, after a log entry has set that time forward.
    pub fn follow(&mut self, state_now: Time) {
        self.last = self.last.max(state_now);
    }
}

/// What a worker last reported to this leader. The fields `ago` and `failing` are filled in only when a read is
/// answered; the leader's own copy leaves them empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerStatus {
    /// When the worker's last message arrived, in µs since the leader's replica started.
    pub at: u64,
    /// Time since the worker's last message.
    pub ago: Duration,
    /// Number of the worker's photos that are in recognisers.
    pub running: u32,
    /// Number of results that the worker still has to deliver.
    pub spooled: u32,
    /// True if the worker takes no new work, because its spool is full.
    pub full: bool,
    /// True if the worker said that it is about to end. Stays false if the worker ends only because it was drained.
    pub leaving: bool,
    /// True if there is a raised risk that the cloud takes the worker's machine back.
    pub at_risk: bool,
    /// A spec for which the worker was paused, because photos failed on it that succeed on others, and the number of
    /// failures in a row.
    pub failing: Option<(SpecId, u32)>,
}

/// What this leader knows and does. None of it is in the log.
pub struct Leader {
    /// The raft term in which this server leads.
    pub term: Term,
    /// True once this leader has applied an entry of its own term: its state then has all that earlier leaders
    /// committed.
    pub ready: bool,
    /// When `ready` became true, in µs since this server started.
    pub ready_at: u64,
    /// The clock that stamps new log entries.
    pub clock: Clock,
    /// What each worker last said to this leader.
    pub heard: BTreeMap<WorkerId, WorkerStatus>,
    /// How fast each worker is, by its own measurements.
    pub paces: BTreeMap<WorkerId, Pace>,
    /// How far each worker is in its runs, as the worker reported on its current stream.
    pub cursors: BTreeMap<WorkerId, Cursors>,
    /// Admission control: decides which new jobs are accepted, and estimates when jobs will be done.
    pub(crate) admission: Admission,
    /// When the leader last began to look for tasks that another worker would finish sooner, in µs since this server
    /// started.
    pub looked_back: u64,
    /// True if the next plan may move tasks from a slow worker to one that would finish them sooner.
    pub look_back: bool,
    /// Workers whose `WorkerLost` is proposed and not applied yet.
    pub losing: BTreeSet<WorkerId>,
    /// The recognisers of the last quotes, newest first, each with its resources. The market must price them too.
    pub quoted: Vec<(String, crate::types::Resources)>,
    /// What does not work.
    pub(crate) health: Health,
    /// How attempts have ended lately, for monitoring.
    pub(crate) outcomes: troubles::RecentOutcomes,
    /// Jobs whose `CloseExpired` is proposed and not applied yet.
    pub closing: BTreeSet<JobId>,
    /// The cluster's clock when this leader last proposed an entry only to record the time.
    pub clock_written: Time,
    /// The minute since 1970 in which this leader last looked who must sleep, and the index of the policy then.
    pub(crate) sleep_checked: (u64, Index),
    /// The index of the last `Sleep` that this leader has proposed.
    pub(crate) sleep_proposed: Index,
    /// True while an `Expire` is proposed and not applied yet.
    pub expiring: bool,
    /// True while an `Overdue` is proposed and not applied yet.
    pub counting_late: bool,
    /// True once this leader has proposed a `Begin`.
    pub beginning: bool,
    /// True while a plan is being made, or is proposed and not applied yet.
    pub planning: bool,
    /// True if something changed that may require a new plan.
    pub plan_wanted: bool,
    /// Jobs that are proposed but not applied yet. The next plan may already assign their photos. The list's length is
    /// bounded by a limit that is local to this server.
    pub coming: Vec<Demand>,
    /// When each other server last spoke to this leader, in µs since the leader's server started.
    pub peers: BTreeMap<ReplicaId, u64>,
    /// True until this leader has proposed its first entry, if that records an outage.
    pub ends_outage: bool,
    /// The last change of addresses that this leader has proposed by itself.
    pub moving: Option<crate::state::Founder>,
    /// Servers for which this leader has proposed a `MemberMet`.
    pub meeting: BTreeSet<ReplicaId>,
    /// For each server, the last build that this leader has proposed in a `MemberBuild`.
    pub noted: BTreeMap<ReplicaId, Build>,
    /// When this leader learnt that its server is no longer a member, in µs since the server started.
    pub removed_at: Option<u64>,
    /// Visits for which this leader has requested a report that is not written yet. The value is the time of the
    /// request, in µs since this server started.
    pub(crate) reporting: BTreeMap<(EnvId, String), u64>,
    /// True once this leader has ordered its server to send the document revisions that had not reached their receivers
    /// when it took over.
    pub(crate) is_sending: bool,
    /// This leader's calls to the cloud.
    pub(crate) calls: CloudCalls,
    /// Market prices and speeds of machines.
    pub market: Arc<MarketView>,
    /// True if something changed that may require a decision about machines.
    pub round_wanted: bool,
    /// When the leader last decided which machines to buy or release, in µs since this server started. If the cluster's
    /// clock runs faster than real time, so does this time.
    pub last_round: Option<u64>,
    /// When the periodic timer last triggered a decision about machines, on the same time scale as `last_round`.
    pub fleet_ticked: u64,
    /// When the leader last compared the measured speeds of machines with those in the replicated state, on the same
    /// time scale as `last_round`.
    pub measured: u64,
    /// The speeds that machines have reported to this leader.
    pub(crate) speeds: type_speeds::MeanSpeeds,
    /// What the shadow policy would have done.
    pub shadow: ShadowLog,
    /// What a policy in `observe` mode, which buys nothing, would have done.
    pub dry_run: DryRunLog,
    /// True while a decision about machines is proposed and not applied yet.
    pub is_scaling: bool,
    /// How many photos have come and ended lately.
    pub load: load::Load,
}

impl Leader {
    /// The state of a leader that was just elected.
    pub fn new(term: Term, state_now: Time, now: Now, clock_rate: u64) -> Leader {
        Leader {
            term,
            ready: false,
            ready_at: 0,
            clock: Clock::new(state_now, now, clock_rate),
            heard: BTreeMap::new(),
            paces: BTreeMap::new(),
            cursors: BTreeMap::new(),
            admission: Admission::new(clock_rate),
            looked_back: 0,
            look_back: false,
            losing: BTreeSet::new(),
            health: Health::default(),
            outcomes: Default::default(),
            closing: BTreeSet::new(),
            clock_written: Time(0),
            sleep_checked: (0, 0),
            sleep_proposed: 0,
            expiring: false,
            counting_late: false,
            beginning: false,
            planning: false,
            plan_wanted: true,
            coming: Vec::new(),
            peers: BTreeMap::new(),
            ends_outage: false,
            moving: None,
            meeting: BTreeSet::new(),
            noted: BTreeMap::new(),
            removed_at: None,
            reporting: BTreeMap::new(),
            is_sending: false,
            calls: CloudCalls::of(term),
            market: Arc::default(),
            round_wanted: true,
            last_round: None,
            fleet_ticked: 0,
            measured: 0,
            speeds: Default::default(),
            shadow: ShadowLog::default(),
            dry_run: DryRunLog::default(),
            is_scaling: false,
            load: Default::default(),
            quoted: Default::default(),
        }
    }

    /// Notes that a worker spoke, `elapsed` µs after this server started. `said`: how many of its photos are in
    /// recognisers, and how many results it still has to deliver; `None` if the message does not tell.
    pub fn heard_from(&mut self, worker: WorkerId, elapsed: u64, said: Option<(u32, u32)>) {
        let heard = self.heard.entry(worker).or_default();
        heard.at = elapsed;
        if let Some((running, spooled)) = said {
            heard.running = running;
            heard.spooled = spooled;
        }
    }

    /// True if a worker may get work: it has spoken to this leader within the last three heartbeat intervals, its spool
    /// is not full, and it is not shutting down.
    pub fn may_assign_to(&self, worker: WorkerId, elapsed: u64) -> bool {
        may_assign_to(&self.heard, worker, elapsed)
    }

    /// What the placement policy may know of a worker; `None` if the worker may not get work.
    pub fn worker_info(&self, worker: WorkerId, elapsed: u64) -> Option<WorkerInfo<'_>> {
        let (pace, cursors) = (self.paces.get(&worker), self.cursors.get(&worker));
        let failures = self.health.workers.of(worker);
        let at_risk = self.heard.get(&worker).is_some_and(|heard| heard.at_risk);
        self.may_assign_to(worker, elapsed).then_some(WorkerInfo {
            pace,
            cursors,
            failures,
            at_risk,
            is_condemned: self.health.readers.condemned.contains(&worker),
            elapsed,
        })
    }

    /// True from this leader's election until it has been ready for one lease plus the grace. In this time, workers and
    /// clients may still be searching for the leader. So the leader terminates no machine for a silent or missing
    /// agent, and closes no job for being open too long. `elapsed`: µs since this server started.
    pub fn is_new(&self, state: &State, elapsed: u64) -> bool {
        let settings = &state.meta().settings;
        !self.ready || elapsed.saturating_sub(self.ready_at) <= settings.lease + settings.grace
    }

    /// The state's [`fleet`], with what only this leader knows of health and quotas.
    pub(crate) fn fleet(&self, state: &State, now: Time, clock_rate: u64) -> Option<Fleet> {
        let mut fleet =
            observe::fleet::with_health(state, now, &self.market, &self.health, clock_rate, |worker| {
                self.paces.get(&worker)
            })?;
        fleet.control.doubts.clone_from(&self.health.doubts);
        self.health.withhold(state, &mut fleet);
        fleet.quotas = self.calls.quotas.view(now, state, &self.market.quotas);
        Some(fleet)
    }

    /// The buying policy's input: a view of machines and spending. `None` if the policy is off, if no decision about
    /// machines is due, or if the last decision is not applied yet. `running`: µs since this server started.
    pub fn request_round(&mut self, state: &State, now: Now, running: u64, clock_rate: u64) -> Option<Fleet> {
        let elapsed = running.saturating_mul(clock_rate);
        let control = state.control.stored()?;
        if control.policy.mode != Mode::Act {
            // No other machine will come, so no photo may wait for one.
            self.plan_wanted |= !std::mem::take(&mut self.health.failed.trust).is_empty();
            self.health.readers = Default::default();
        }
        let every = SCALING_ROUND_EVERY.max(SCALING_ROUND_EACH * state.machines.live_count() as u64);
        let soon = self
            .last_round
            .is_some_and(|at| elapsed.saturating_sub(at) < every);
        if control.policy.mode == Mode::Off || !self.round_wanted || self.is_scaling || soon {
            return None;
        }
        (self.round_wanted, self.last_round) = (false, Some(elapsed));
        // Use the leader's clock: the state's clock stops while nothing is written, but buying schedules must still
        // start and end on time.
        let now = self.clock.peek(now).max(state.now());
        self.calls.quotas.refresh(now, state);
        if control.policy.mode == Mode::Act {
            let (mut health, policy) = (std::mem::take(&mut self.health), &control.policy);
            health.judge(Round { state, policy, now }, self, clock_rate);
            self.health = health;
            self.plan_wanted |= self.health.failed.trust != self.health.readers.trust;
            self.health.failed.trust.clone_from(&self.health.readers.trust);
        }
        let mut fleet = self.fleet(state, now, clock_rate)?;
        let is_stopped = |recogniser: &str| self.health.is_stopped(state, recogniser);
        self.load.tell(&mut fleet, state, now, is_stopped);
        if self.is_new(state, running) {
            let silent = |unit: &&mut Unit| unit.over == Some(EndReason::Silent);
            fleet
                .units
                .iter_mut()
                .filter(silent)
                .for_each(|unit| unit.over = None);
        }
        Some(fleet)
    }

    /// True if the worker's last message to this leader is at most three heartbeats old.
    pub fn heard_recently(&self, worker: WorkerId, elapsed: u64) -> bool {
        self.heard
            .get(&worker)
            .is_some_and(|heard| is_recent(heard, elapsed))
    }

    /// True if the worker was heard recently, or this leader is too new to tell.
    pub fn may_be_running(&self, worker: WorkerId, elapsed: u64) -> bool {
        self.heard_recently(worker, elapsed) || elapsed.saturating_sub(self.ready_at) <= QUIET
    }

    /// Workers whose lease has ended. The lease is counted from a worker's last message or from when this leader became
    /// ready, whichever is later. A worker that has not spoken to this leader yet gets the grace on top.
    pub fn expired_workers(&self, state: &State, elapsed: u64, lease: u64, grace: u64) -> Vec<WorkerId> {
        let over = |worker: &WorkerId| match self.heard.get(worker) {
            Some(heard) => elapsed.saturating_sub(heard.at.max(self.ready_at)) > lease,
            None => elapsed.saturating_sub(self.ready_at) > lease + grace,
        };
        let live = state.workers.iter_live().map(|(id, _)| id);
        live.filter(|id| !self.losing.contains(id) && over(id)).collect()
    }
}

/// True if a worker may get work; see [`Leader::may_assign_to`].
pub fn may_assign_to(heard: &BTreeMap<WorkerId, WorkerStatus>, worker: WorkerId, elapsed: u64) -> bool {
    heard
        .get(&worker)
        .is_some_and(|heard| !heard.full && !heard.leaving && is_recent(heard, elapsed))
}

/// The job of an event, and the spec that runs its photos.
fn work_of<'a>(event: &Event, state: &'a State) -> Option<(&'a Job, &'a Spec)> {
    let (_, job) = state.jobs.get(event.job?)?;
    Some((job, state.specs.get(job.spec)?))
}

/// True if the worker's last message is at most `QUIET` old.
fn is_recent(status: &WorkerStatus, elapsed: u64) -> bool {
    elapsed.saturating_sub(status.at) <= QUIET
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SECOND;

    fn now(mono: u64, wall: u64) -> Now {
        Now {
            mono: Mono(mono),
            wall: Time(wall),
        }
    }

    #[test]
    fn stamps_lean_to_the_wall_clock_by_a_twentieth() {
        let mut clock = Clock::new(Time(1_000 * SECOND), now(0, 1_001 * SECOND), 1);
        // The cluster's clock is one second behind the wall clock. In ten seconds it catches up by half a second.
        assert_eq!(
            clock.stamp(now(10 * SECOND, 1_011 * SECOND)),
            Time(1_010 * SECOND + SECOND / 2)
        );
        // The wall clock went back, so the cluster's clock is 1.5 s ahead. In ten seconds it loses half a second.
        let stamp = clock.stamp(now(20 * SECOND, 1_019 * SECOND));
        assert_eq!(stamp, Time(1_020 * SECOND));
    }

    #[test]
    fn a_far_wall_clock_is_reported_and_not_followed() {
        let mut clock = Clock::new(Time(1_000 * SECOND), now(0, 5_000 * SECOND), 1);
        assert_eq!(clock.stamp(now(SECOND, 5_001 * SECOND)), Time(1_001 * SECOND));
        assert_eq!(clock.offset(now(SECOND, 5_001 * SECOND)), 4_000 * SECOND as i64);
        clock.follow(Time(5_001 * SECOND));
        assert_eq!(clock.offset(now(SECOND, 5_001 * SECOND)), 0);
        // The cluster's clock also ignores a wall clock that is far behind.
        assert_eq!(clock.stamp(now(2 * SECOND, 1_000 * SECOND)), Time(5_002 * SECOND));
        assert_eq!(clock.offset(now(2 * SECOND, 0)), -5_002 * SECOND as i64);
    }

    #[test]
    fn the_farthest_wall_clock_that_is_followed() {
        let (begin, second_later) = (Time(10_000 * SECOND), Time(10_001 * SECOND));
        let stamp = |wall: u64| Clock::new(begin, now(0, 1), 1).stamp(now(SECOND, wall));
        let slew = SECOND / CLOCK_SLEW_DIVISOR;
        let (ahead, behind) = (second_later.0 + CLOCK_OFF_MAX, second_later.0 - CLOCK_OFF_MAX);
        assert_eq!(stamp(ahead), Time(second_later.0 + slew));
        assert_eq!(stamp(ahead + 1), second_later);
        assert_eq!(stamp(behind), Time(second_later.0 - slew));
        assert_eq!(stamp(behind - 1), second_later);
    }

    #[test]
    fn a_fast_clock_goes_as_fast_as_its_wall_clock() {
        let mut clock = Clock::new(Time(10 * SECOND), now(0, 10 * SECOND), 60);
        assert_eq!(clock.peek(now(SECOND, 0)), Time(70 * SECOND));
        assert_eq!(clock.stamp(now(2 * SECOND, 130 * SECOND)), Time(130 * SECOND));
        assert_eq!(clock.offset(now(3 * SECOND, 190 * SECOND)), 0);
    }

    #[test]
    fn stamps_never_go_back() {
        let mut clock = Clock::new(Time(10), now(0, 0), 1);
        let first = clock.stamp(now(100, 0));
        assert!(clock.stamp(now(100, 0)) >= first);
        assert!(clock.stamp(now(50, 0)) >= first);
        let entry = clock.stamp_entry(now(50, 0), IDS);
        assert!(entry > first && clock.stamp_entry(now(50, 0), IDS) > entry);
    }
}
