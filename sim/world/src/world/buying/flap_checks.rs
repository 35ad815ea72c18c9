//! Checks two invariants. M5: while demand stays the same, the cluster does not alternate between buying and releasing
//! machines; nor does it release idle ones too early. M6: it does not flood the cloud with calls or act on old prices.

use rebound_core::event::{Event, Fact};
use rebound_core::limits::{BILLED_MIN, CALL_BACKOFF, CALL_BACKOFF_MAX};
use rebound_core::plan::Fleet;
use rebound_core::plan::{AheadReason, Scale};
use rebound_core::policy::WHOLE;
use rebound_core::state::ClosureReason;
use rebound_core::state::{EndReason, Termination};
use rebound_sim::cloud::BEYOND;

use super::failed_tasks::FailedTasks;
use super::*;

/// How many times the fleet may switch between growing and shrinking while demand stays the same. It may buy machines
/// and release them, but not buy again.
const TURNS_MAX: u32 = 1;
/// How many machines may be bought in turn for photos that fail, before the photos get the blame.
const TRIES_MAX: u32 = 3;

/// While the cloud answers, at most one call in this many may repeat an earlier call.
const AGAIN_PART: u64 = 10;
/// This many repeated calls are always allowed, whatever share of all calls they are.
const AGAIN_LEAST: u64 = 5;
/// For this many µs after a closed pool reopens, the cluster may ask it for only one machine.
const PROBED_FOR: u64 = 60 * SECOND;
/// How fast the cluster's clock may run at most, relative to virtual time, as (numerator, denominator). It runs fast
/// while it catches up with the servers' clocks, even if those are right. So it may overstate how long a machine ran.
const PAID: (u64, u64) = (21, 20);

/// The trend of the fleet's size while demand stays the same: whether the number of machines last grew or shrank, and
/// how often that direction has changed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Trend {
    grows: Option<bool>,
    turns: u32,
    /// Launches for photos that have failed.
    retries: u32,
}

/// What an event of an applied entry (a fact) says about the number of machines, for [`Trend`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Signal {
    /// The number of machines grows (`true`) or shrinks.
    Goes(bool),
    /// A machine is bought to replace another one.
    Replaces,
    /// A machine is bought for photos that have failed on the others.
    Retries,
    /// Demand may have changed: the count of changes of direction starts again.
    Asks,
    Nothing,
}

impl Trend {
    /// Updates the trend with what one event says. Returns how often the fleet has switched between growing and
    /// shrinking since demand last changed.
    fn update(&mut self, signal: Signal) -> u32 {
        match signal {
            Signal::Nothing => {}
            Signal::Asks => *self = Trend::default(),
            // The policy tries a few machines before it blames the photos. Under a cap, each must go before the next comes.
            Signal::Retries if self.retries < TRIES_MAX => {
                (self.grows, self.turns) = (Some(true), 0);
                self.retries += 1;
            }
            Signal::Retries => return self.update(Signal::Goes(true)),
            Signal::Replaces => {
                // If the fleet has only shrunk so far, buying a replacement does not count as a change of direction.
                if self.turns == 0 && self.grows == Some(false) {
                    self.grows = None;
                }
                return self.update(Signal::Goes(true));
            }
            Signal::Goes(grows) => {
                self.turns += u32::from(self.grows.is_some_and(|before| before != grows));
                self.grows = Some(grows);
            }
        }
        self.turns
    }
}

fn signal(fact: &Fact) -> Signal {
    match fact {
        // A launch for a new period of a schedule, or of spares for a burst of photos, counts as a change of demand.
        // The number of spares that are needed may change whenever the cluster measures its machines again.
        Fact::Launched { because, .. }
            if matches!(
                because.ahead,
                Some(
                    AheadReason::Schedule { .. }
                        | AheadReason::Burst { .. }
                        | AheadReason::Visit
                        | AheadReason::Canary
                        | AheadReason::Try
                )
            ) =>
        {
            Signal::Asks
        }
        Fact::Launched { because, .. }
            if matches!(
                because.ahead,
                Some(AheadReason::Cheaper { .. } | AheadReason::Smaller { .. })
            ) =>
        {
            Signal::Replaces
        }
        // A machine of another generation goes although it may be needed.
        Fact::MachineLetGo {
            why: EndReason::Outdated,
            ..
        } => Signal::Asks,
        Fact::Launched { .. } | Fact::SpareStarting { .. } => Signal::Goes(true),
        Fact::MachineLetGo {
            why: EndReason::Idle | EndReason::Spare,
            ..
        }
        | Fact::SpareStopping { .. } => Signal::Goes(false),
        // These facts count neither as a change of demand nor as growing or shrinking. They follow from earlier
        // decisions or from prices, report finished photos, or do not concern demand. For example, a machine that has
        // become too dear is only replaced by one in another pool.
        Fact::RunAssigned { .. }
        | Fact::RunReassigned { .. }
        | Fact::PieceDropped { .. }
        | Fact::Recorded { .. }
        | Fact::JobDone { .. }
        | Fact::JobClosed { .. }
        | Fact::JobDeleted { .. }
        | Fact::KeysForgotten { .. }
        | Fact::WorkerJoined { .. }
        | Fact::WorkerDraining { .. }
        | Fact::WorkerResumed { .. }
        | Fact::MachineKnown { .. }
        | Fact::MachineRunning { .. }
        | Fact::MachineStopped { .. }
        | Fact::MachineEnding { .. }
        | Fact::MachineLetGo { .. }
        | Fact::LaunchDropped { .. }
        | Fact::Shadowed { .. }
        | Fact::UserSet { .. }
        | Fact::UserRevoked { .. }
        | Fact::SecretAdded { .. }
        | Fact::Enrolled { .. }
        | Fact::SecretUsed { .. }
        | Fact::Short { .. } => Signal::Nothing,
        Fact::MachineGone {
            how: Termination::Ended,
            ..
        } => Signal::Nothing,
        Fact::LaunchSettled { got, of, .. } if got == of => Signal::Nothing,
        _ => Signal::Asks,
    }
}

/// A pool that is closed because it had no machine: how many times in a row it had none, until when it is closed, and
/// the index of the entry that closed it.
#[derive(Clone, Copy, Debug)]
struct Closed {
    refusals: u32,
    until: Time,
    since: Index,
}

impl Closed {
    /// True if the pool may be asked for `count` machines at the time `now`.
    fn allows(&self, now: Time, count: u32) -> bool {
        now >= self.until && (count <= 1 || now.0 - self.until.0 >= PROBED_FOR)
    }
}

/// True if a machine's shortest billed time is over, as far as the policy can know. `ran` is in virtual µs, and
/// `joined_for` in µs of the cluster's clock. That clock falls behind while leaders keep changing, and leaps when a
/// restarted server takes the lead. The policy cannot tell such a leap from an outage.
fn has_had_its_minute(ran: u64, joined_for: u64) -> bool {
    ran * PAID.0 / PAID.1 >= BILLED_MIN || joined_for >= BILLED_MIN
}

/// What identifies a call to the cloud: server, term and subject. A call that has all three in common with an earlier
/// one repeats it.
type CallKey = (u64, Term, CallSubject);

/// The subject of a call to the cloud.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CallSubject {
    Launch(LaunchId),
    End(InstanceId),
}

fn about(call: &CloudCall) -> Vec<CallSubject> {
    match call {
        CloudCall::Launch { launch, .. } => vec![CallSubject::Launch(*launch)],
        CloudCall::Terminate { machines, .. } => machines.iter().cloned().map(CallSubject::End).collect(),
        _ => Vec::new(),
    }
}

/// What this module's checks remember.
#[derive(Default)]
pub(super) struct FlapChecks {
    trend: Trend,
    closed: BTreeMap<Pool, Closed>,
    failed: FailedTasks,
    /// Events up to this log index have been checked.
    judged: Index,
    /// For each call to the cloud: how many of its tries were answered or timed out, and when the calling server learns
    /// the outcome of the last one, in µs.
    answered: BTreeMap<CallKey, (u32, u64)>,
    /// Number of calls made while the cloud answered, and how many of them were repeats.
    calls: (u64, u64),
}

impl World {
    /// Checks the events that applied entries report about machines. Each event is checked once, when the first server
    /// applies its entry.
    pub(in crate::world) fn check_fleet_facts(&mut self, events: &[Event]) {
        let Some(buying) = &mut self.buying else { return };
        let judged = buying.flap_checks.judged;
        for event in events.iter().filter(|event| event.index > judged) {
            self.check_fleet_fact(event);
        }
        if let (Some(buying), Some(last)) = (&mut self.buying, events.last()) {
            buying.flap_checks.judged = judged.max(last.index);
        }
    }

    fn check_fleet_fact(&mut self, event: &Event) {
        let index = event.index;
        if let (Fact::TasksQueued { .. }, Some(buying)) = (&event.fact, &mut self.buying) {
            buying.arrivals.record(event.at, self.now);
        }
        let mut wrong = self.wrong_closure(event);
        if let Fact::MachineGone { machine, .. } = &event.fact
            && let Some(one) = self
                .buying
                .as_ref()
                .and_then(|one| one.cloud.instances.get(machine))
            && one.is_live()
        {
            wrong = Some(format!("M2: {machine} is called gone at {index}, and runs"));
        }
        // The loss of a released machine's worker follows from the release, so it does not mean that demand has
        // changed.
        let follows = match event.fact {
            Fact::WorkerLost { worker, .. } | Fact::WorkerLeft { worker } => {
                let machine = self
                    .newest_state()
                    .and_then(|state| state.machines.of_worker(worker));
                machine.is_some_and(|(_, one)| !one.is_useful())
            }
            _ => false,
        };
        let mut says = if follows {
            Signal::Nothing
        } else {
            signal(&event.fact)
        };
        let Some(buying) = &mut self.buying else { return };
        let mut failed = std::mem::take(&mut buying.flap_checks.failed);
        if let Some(state) = self.newest_state() {
            failed.record(state, event);
            if matches!(&event.fact, Fact::Launched { because, .. } if failed.explain(state, because)) {
                says = Signal::Retries;
            }
        }
        let Some(buying) = &mut self.buying else { return };
        buying.flap_checks.failed = failed;
        let turns = buying.flap_checks.trend.update(says);
        if turns > TURNS_MAX {
            buying.flap_checks.trend = Trend::default();
            wrong = Some(format!(
                "M5: {:?} at {index}: the number of machines turned {turns} times, and nothing else was asked for",
                event.fact
            ));
        }
        if let Some(wrong) = wrong {
            self.checks.violated(wrong);
        }
    }

    /// Returns a violation of invariant M6 if a pool that had no machine is closed for too long or too short a time.
    /// The default policy closes it for 30 s at first, doubles that with each further refusal in a row, and stops at 15
    /// minutes.
    fn wrong_closure(&mut self, event: &Event) -> Option<String> {
        let closed = &mut self.buying.as_mut()?.flap_checks.closed;
        match &event.fact {
            Fact::MachineKnown { pool, .. } | Fact::PoolBanned { pool, banned: false } => {
                closed.remove(pool);
            }
            Fact::PoolClosed {
                pool,
                lack,
                refusals,
                until,
            } => {
                let before = closed.insert(
                    pool.clone(),
                    Closed {
                        refusals: *refusals,
                        until: *until,
                        since: event.index,
                    },
                );
                let plain = BuyingPolicy::default();
                let wait = plain.probe_first << refusals.saturating_sub(1).min(20);
                let wait = wait.min(plain.probe_max);
                let in_a_row = before.is_none_or(|before| *refusals == before.refusals + 1);
                if *lack != ClosureReason::TakenBack && (until.0 - event.at.0 != wait || !in_a_row) {
                    return Some(format!(
                        "M6: {pool:?} had no machine {refusals} times in a row (before that: {before:?}), and is closed for {} s, which is the wrong time",
                        (until.0 - event.at.0) / SECOND
                    ));
                }
            }
            _ => {}
        }
        None
    }

    /// Returns a violation of invariant M5 if an idle machine is released too early. Two rules apply. First, the
    /// machine must have been idle for a share (the policy's `keep`) of a new machine's start-up time. This rule does
    /// not apply if the cluster has had no photos for longer than that start-up time. Second, the machine must have run
    /// for the shortest time that the cloud bills.
    fn early_release(&self, now: Time, fleet: &Fleet, machine: &InstanceId) -> Option<String> {
        let unit = fleet
            .units
            .iter()
            .find(|unit| unit.machine.as_ref() == Some(machine))?;
        let policy = &fleet.control.policy;
        let ready = fleet.pools.get(&unit.pool).and_then(|pool| pool.ready_p90());
        let ready = ready.unwrap_or(fleet.ready());
        let is_over = fleet
            .last_work
            .is_some_and(|at| now.0.saturating_sub(at.0) > ready);
        let keep = if is_over {
            0
        } else {
            ready * u64::from(policy.keep) / u64::from(WHOLE)
        };
        let idle = unit.idle.map_or(0, |since| now.0.saturating_sub(since.0));
        let runs = self.buying.as_ref()?.cloud.instances.get(machine)?.runs;
        let ran = self.now.saturating_sub(runs);
        // If the cluster's clock may jump, the cluster may misjudge how long a machine has run, so skip this part of
        // the check.
        let joined_for = unit.since.map_or(0, |joined| now.0.saturating_sub(joined.0));
        let paid = has_had_its_minute(ran, joined_for) || self.faults.of(FaultKind::Clock).is_some();
        (idle < keep || !paid).then(|| {
            format!("M5: {machine} ran {ran} µs and is let go after {idle} idle ones; it is worth keeping for {keep}")
        })
    }

    /// Checks a plan against the fleet as the policy saw it. Records a violation of an invariant if the plan:
    ///
    /// - buys less or releases a machine because of a spending cap, although spending is far below the caps (M3);
    /// - releases an idle machine too early (M5);
    /// - uses old prices to buy spot machines, or to change whether a pool counts as too expensive (M6);
    /// - allows a machine to cost more than its on-demand price (M6);
    /// - buys in a closed pool before its wait is over, or asks it for several machines in the minute after (M6).
    pub(in crate::world) fn check_scale_plan(&mut self, now: Time, fleet: &Fleet, scale: &Scale) {
        self.check_cost_brakes(fleet, scale);
        self.check_account(now, fleet, scale);
        let old = fleet.prices_are_old(now);
        let Some(buying) = &self.buying else { return };
        // Consider only pools that were already closed in the state from which the policy made this plan.
        let closed = |pool: &Pool| {
            let closed = buying.flap_checks.closed.get(pool);
            closed.filter(|closed| closed.since <= scale.at)
        };
        let mut wrong = Vec::new();
        for buy in &scale.buy {
            let wanted = &buy.wanted;
            if old && wanted.market == Market::Spot {
                wrong.push(format!("M6: {wanted:?} is bought by prices that are old"));
            }
            for choice in &wanted.choices {
                let of = |(kind, ..): &&(&str, u32, u64)| *kind == choice.instance_type;
                let on_demand = TYPES.iter().find(of).map_or(0, |(.., price)| *price);
                if choice.bound.0 > on_demand {
                    wrong.push(format!("M6: {choice:?} may cost more than on demand"));
                }
                let Some(closed) = closed(&wanted.pool(choice)) else {
                    continue;
                };
                if !closed.allows(now, wanted.count) {
                    wrong.push(format!(
                        "M6: at {now:?} {} machines of {choice:?} are asked for, and there were none: {closed:?}",
                        wanted.count
                    ));
                }
            }
        }
        let idle = scale.release.iter().filter(|one| one.why == EndReason::Idle);
        wrong.extend(idle.filter_map(|one| self.early_release(now, fleet, &one.machine)));
        if old && !scale.overpriced.is_empty() && fleet.control.policy.threshold.is_some() {
            wrong.push(format!("M6: {:?} by prices that are old", scale.overpriced));
        }
        if old && !fleet.market.pools.is_empty() {
            self.count("plans by old prices");
        }
        wrong.into_iter().for_each(|wrong| self.checks.violated(wrong));
    }

    /// Checks invariant M6: before a leader repeats a call that had no effect, it must wait; the wait doubles each
    /// time, up to a limit. A new leader may repeat calls at once, because it does not know of the earlier ones.
    pub(super) fn check_flapping(&mut self, by: (u64, Term), call: &CloudCall) {
        let now = self.now;
        let mut again = 0;
        let mut wrong = None;
        for what in about(call) {
            let Some(buying) = &self.buying else { return };
            let key = (by.0, by.1, what);
            let Some((times, heard)) = buying.flap_checks.answered.get(&key).copied() else {
                continue;
            };
            again += 1;
            let backoff = (CALL_BACKOFF << (times - 1).min(16)).min(CALL_BACKOFF_MAX);
            let passed = now.saturating_sub(heard);
            // Require only half of the backoff, because the server measures it by its own clock, which may run fast.
            if passed < backoff / 2 {
                wrong = Some(format!(
                    "M6: {:?} came to nothing {times} times and is called again after {passed} µs",
                    key.2
                ));
            }
        }
        self.count("calls of the cloud");
        if again > 0 {
            self.count("calls of the cloud made again");
        }
        let well = !self.is_hindered();
        if let Some(buying) = self.buying.as_mut().filter(|_| well) {
            let calls = &mut buying.flap_checks.calls;
            *calls = (calls.0 + 1, calls.1 + u64::from(again > 0));
            let (all, again) = *calls;
            if again > AGAIN_LEAST && again * AGAIN_PART > all {
                wrong = Some(format!(
                    "M6: of {all} calls {again} were made before, and the cloud answers"
                ));
            }
        }
        let beyond = |buying: &Buying| buying.cloud.calls.contains_key(BEYOND);
        if self.buying.as_ref().is_some_and(beyond) {
            wrong = Some("M6: more calls were made than any account may make".to_owned());
        }
        if let Some(wrong) = wrong {
            self.checks.violated(wrong);
        }
    }

    /// Notes that a call to the cloud was answered or timed out. The server that made the call learns this `after` µs
    /// from now.
    pub(super) fn record_call_answered(&mut self, by: (u64, Term), call: &CloudCall, after: u64) {
        let heard = self.now.saturating_add(after);
        let Some(buying) = &mut self.buying else { return };
        for what in about(call) {
            let one = buying
                .flap_checks
                .answered
                .entry((by.0, by.1, what))
                .or_insert((0, 0));
            *one = (one.0 + 1, heard);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_bought_may_be_let_go_and_is_not_bought_again_for_nothing() {
        let mut trend = Trend::default();
        let turns = [true, true, false, false].map(|grows| trend.update(Signal::Goes(grows)));
        assert_eq!(turns, [0, 0, 1, 1]);
        assert_eq!(trend.update(Signal::Nothing), 1);
        let mut flaps = trend;
        assert!(flaps.update(Signal::Goes(true)) > TURNS_MAX);
        assert_eq!(trend.update(Signal::Asks), 0);
        let replaced =
            [Signal::Goes(false), Signal::Replaces, Signal::Goes(false)].map(|says| trend.update(says));
        assert_eq!(replaced, [0, 0, 1]);
        assert!(trend.update(Signal::Replaces) > TURNS_MAX, "again and again");
        assert_eq!(trend.update(Signal::Asks), 0);
        assert_eq!(trend.update(Signal::Goes(true)), 0, "there is work for it");
    }

    #[test]
    fn only_a_few_machines_are_tried_in_turn_for_photos_that_fail() {
        let mut trend = Trend::default();
        let mut another = || {
            trend.update(Signal::Goes(false));
            trend.update(Signal::Retries)
        };
        assert!((0..TRIES_MAX).all(|_| another() <= TURNS_MAX));
        assert!(another() > TURNS_MAX);
    }

    #[test]
    fn a_machine_may_go_in_its_first_minute_only_after_a_leap_of_the_clock() {
        assert!(!has_had_its_minute(55 * SECOND, 51 * SECOND));
        assert!(has_had_its_minute(55 * SECOND, 68 * SECOND));
        assert!(has_had_its_minute(60 * SECOND, 31 * SECOND));
    }

    #[test]
    fn a_closed_pool_is_asked_for_one_machine_first_and_a_minute_later_for_more() {
        let closed = Closed {
            refusals: 1,
            until: Time(100 * SECOND),
            since: 1,
        };
        let allows = |second| [1, 2].map(|count| closed.allows(Time(second * SECOND), count));
        assert_eq!(allows(99), [false, false]);
        assert_eq!(allows(100), [true, false]);
        assert_eq!(allows(159), [true, false]);
        assert_eq!(allows(160), [true, true]);
    }
}
