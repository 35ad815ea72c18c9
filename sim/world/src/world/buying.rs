//! Simulates the machines that the cluster buys: calls to the cloud and their answers, and machines that boot, are
//! taken back and end. Checks the invariants of these machines.

use std::collections::BTreeMap;
use std::sync::Arc;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::command::Command;
use rebound_core::plan::{MarketView as Prices, Quote, Speed};
use rebound_core::policy::Schedule;
use rebound_core::policy::{BuyingPolicy, Caps, Foresight, LaunchBrakes, Mode, Spares, Threshold};
use rebound_core::replica::{Input, Request};
use rebound_core::state::EndReason;
use rebound_core::state::State;
use rebound_core::types::*;
use rebound_core::version::SLEEP;
use rebound_sim::cloud::{CloudFault, MISMATCH, SimCloud};
use rebound_sim::rng::Rng;

use super::{SimEvent, World};
use crate::agents::Agent;
use crate::crash_points::CrashPoint;
use crate::faults::FaultKind;
use crate::faults::cloud::{Cloud, SpendCaps};
use crate::faults::features::Night;
use crate::hosts::Clocks;
use crate::net::FIRST_AGENT;

mod account_checks;
mod arrivals;
mod checks;
mod failed_tasks;
mod faults;
mod flap_checks;
mod interruption_checks;
mod joins;
mod money;
mod prices;

use arrivals::Arrivals;
use flap_checks::FlapChecks;
use interruption_checks::InterruptionChecks;
use money::TrueCosts;
use prices::Feed;

/// A call to the cloud that gets no answer fails after this time, in µs.
const CALL_TIMEOUT: u64 = 10 * SECOND;
/// Share of calls without an answer that fail at once, not only after `CALL_TIMEOUT`, in ppm.
const FAILS_AT_ONCE: u64 = 300_000;
/// The price threshold of the policy, in seeds that use one: it says when a spot pool is dear. The times are short, so
/// that pools often become dear and cheap again.
const THRESHOLD: Threshold = Threshold {
    high: 700,
    high_for: 2 * SECOND,
    low: 600,
    low_for: 5 * SECOND,
    hold: 10 * SECOND,
};
/// Spending caps so high that no simulation reaches them, in millionths of USD. The cost of running each machine for
/// `committed` µs counts against the caps.
const PLENTY: SpendCaps = SpendCaps {
    hour: 10_000_000,
    day: 50_000_000,
    committed: 300 * SECOND,
};
const REGION: &str = "us-east-1";
const ZONES: [&str; 3] = ["use1-az1", "use1-az2", "use1-az3"];
/// Instance types: name, vCPUs, and on-demand price in millionths of USD an hour. Two types have the same size and
/// price. So a launch may name both, and get machines of one type when the other has run out.
const TYPES: [(&str, u32, u64); 3] = [
    ("c5.large", 2, 85_000),
    ("c6i.large", 2, 85_000),
    ("c5.xlarge", 4, 170_000),
];

/// An event of the cloud or of the machines bought there.
pub(crate) enum Step {
    /// A server's call reaches the cloud, or is lost.
    Called {
        server: u64,
        epoch: u64,
        term: Term,
        id: CallId,
        call: Box<CloudCall>,
    },
    /// The cloud's answer to a call, or the call's failure, reaches the server.
    Answered {
        server: u64,
        epoch: u64,
        term: Term,
        id: CallId,
        call: Box<CloudCall>,
        outcome: Box<CloudOutcome>,
    },
    /// A bought machine's agent starts.
    Boots(InstanceId),
    /// A bought machine fails before its agent starts.
    Dies(InstanceId),
    /// The machine's agent receives the notice that the cloud will take the machine back in this many µs.
    Noticed(InstanceId, u64),
    /// An agent reads an interruption notice that its machine got before the agent started.
    Reads(InstanceId),
    /// The cloud takes the machine back.
    Taken(InstanceId),
    /// New prices of machines reach the servers.
    Prices,
    /// The cloud's bill reaches the servers.
    Bill,
    /// A periodic check. It notes which hosts are healthy, and checks that spending stays within its caps (invariant
    /// M3). It also checks that machines that the cloud takes back get no new work and give up their photos (P1).
    Check,
}

impl Step {
    /// Describes the event for people.
    pub fn describe(&self) -> String {
        match self {
            Step::Called { server, id, call, .. } => match &**call {
                CloudCall::Launch { launch, wanted, .. } => {
                    format!(
                        "s{server} calls {id}: launch {launch} of {} {:?}",
                        wanted.count, wanted.market
                    )
                }
                CloudCall::Terminate { machines, .. } => format!("s{server} calls {id}: end {machines:?}"),
                CloudCall::Stop { machines, .. } => format!("s{server} calls {id}: stop {machines:?}"),
                CloudCall::Start { machine, .. } => format!("s{server} calls {id}: start {machine}"),
                CloudCall::List { .. } => format!("s{server} calls {id}: list"),
            },
            Step::Answered {
                server, id, outcome, ..
            } => format!("s{server} hears of {id}: {outcome:?}"),
            Step::Boots(machine) => format!("{machine} boots"),
            Step::Dies(machine) => format!("{machine} dies"),
            Step::Reads(machine) => format!("{machine} reads whether it goes"),
            Step::Noticed(machine, within) => {
                format!("{machine} hears that it goes in {} s", within / SECOND)
            }
            Step::Taken(machine) => format!("{machine} is taken back"),
            Step::Prices => "prices".into(),
            Step::Bill => "the bill comes".into(),
            Step::Check => "a look round".into(),
        }
    }
}

/// The additional state of a simulation whose cluster buys machines.
pub(crate) struct Buying {
    pub cloud: SimCloud,
    drawn: Cloud,
    pub rng: Rng,
    /// The agent of each machine that has one, as an index into the world's list of agents.
    agents: BTreeMap<InstanceId, usize>,
    /// Machines that got an interruption notice, and when the cloud takes each one back, in µs.
    noticed: BTreeMap<InstanceId, u64>,
    /// Stopped machines that were started again, and when each begins to run, in µs.
    starting: BTreeMap<InstanceId, u64>,
    feed: Feed,
    heard: Time,
    recent_prices: Vec<(Time, u64)>,
    /// True if an outage begins with the next launch: the cloud then answers neither the call for this launch nor later
    /// calls for a while.
    cut_at_launch: bool,
    /// The end of the last long outage of the cloud, in µs; 0 if there was none. A long outage begins with a launch,
    /// and lasts until the cluster may no longer retry the call for that launch.
    cut_until: u64,
    interruption_checks: InterruptionChecks,
    true_costs: TrueCosts,
    flap_checks: FlapChecks,
    arrivals: Arrivals,
    /// Machines that are idle after all jobs are done, and since when, in µs.
    idle: BTreeMap<InstanceId, u64>,
}

impl Buying {
    pub fn new(drawn: Cloud, root: &Rng) -> Buying {
        Buying {
            cloud: SimCloud::new(drawn.behaviour.clone(), root.branch("cloud calls")),
            drawn,
            rng: root.branch("cloud weather"),
            agents: BTreeMap::new(),
            noticed: BTreeMap::new(),
            starting: BTreeMap::new(),
            feed: Feed::default(),
            heard: Time(0),
            recent_prices: Vec::new(),
            cut_at_launch: false,
            cut_until: 0,
            interruption_checks: InterruptionChecks::default(),
            true_costs: TrueCosts::new(),
            flap_checks: FlapChecks::default(),
            arrivals: Arrivals::default(),
            idle: BTreeMap::new(),
        }
    }

    /// The operator's buying policy at the time `now`. Once faults have stopped (`calm`), it has no schedules and no
    /// spares, so that all machines can be released.
    fn policy(&self, calm: bool, now: u64) -> BuyingPolicy {
        let (mut instances, mut vcpus) = self.drawn.caps;
        let recap = self.drawn.recap;
        if recap > 0 && !calm && now / recap % 2 == 1 {
            (instances, vcpus) = (instances.div_ceil(2), vcpus.div_ceil(2));
        }
        let money = self.drawn.money.filter(|_| !calm).unwrap_or(PLENTY);
        let floor = Schedule {
            name: "odd minutes".into(),
            cron: "1-59/2 * * * *".into(),
            time_zone: "UTC".into(),
            lasts: 60 * SECOND,
            recogniser: "noop".into(),
            at_least: self.drawn.floor,
            at_most: None,
            types: Vec::new(),
        };
        BuyingPolicy {
            mode: Mode::Act,
            within: self.drawn.hurry,
            late_within: self.drawn.hurry,
            threshold: self.drawn.threshold.then_some(THRESHOLD),
            schedules: if calm || self.drawn.floor == 0 {
                Vec::new()
            } else {
                vec![floor]
            },
            spot: self.drawn.spot,
            foresight: Foresight::Act,
            spares: self
                .drawn
                .spares
                .filter(|_| !calm)
                .map(|(photos, within)| Spares {
                    recogniser: "noop".into(),
                    photos,
                    within,
                    start: 10 * SECOND,
                }),
            // With spares (machines that are kept for a burst of photos), an idle machine stops as soon as its minimum
            // billed minute is over.
            keep: match self.drawn.spares.filter(|_| !calm) {
                Some(_) => 0,
                None => BuyingPolicy::default().keep,
            },
            ready: 30 * SECOND,
            caps: Caps {
                instances,
                vcpus,
                hour: money.hour,
                day: money.day,
                committed: money.committed,
            },
            brakes: LaunchBrakes {
                join_within: self.drawn.join_within,
                ..BuyingPolicy::default().brakes
            },
            stale_after: self.drawn.stale_after,
            ..BuyingPolicy::default()
        }
    }
}

/// True if the cluster has this policy, with whatever generation of workers.
fn is_in_force(state: &State, policy: &BuyingPolicy) -> bool {
    let mut present = state.control.get().policy;
    present.template = policy.template;
    present == *policy
}

fn pool(zone: &str, instance_type: &str, market: Market) -> Pool {
    Pool {
        region: REGION.into(),
        zone_id: zone.into(),
        instance_type: instance_type.into(),
        market,
    }
}

/// All pools of this cloud.
pub(super) fn pools() -> impl Iterator<Item = Pool> {
    let types = |zone| TYPES.map(|(instance_type, ..)| (zone, instance_type));
    let both = |(zone, instance_type)| {
        [Market::Spot, Market::OnDemand].map(|market| pool(zone, instance_type, market))
    };
    ZONES.into_iter().flat_map(types).flat_map(both)
}

/// Converts virtual time in µs to the time that the cloud's clock shows.
pub(super) fn wall(at: u64) -> Time {
    Clocks::default().now(at).wall
}

impl World {
    pub(super) fn begin_buying(&mut self) {
        if self.buying.is_some() {
            self.buys(SECOND, Step::Prices);
            self.buys(interruption_checks::CHECK_INTERVAL, Step::Check);
            self.begin_bills();
        }
    }

    fn buys(&mut self, us: u64, step: Step) {
        self.schedule_after(us, SimEvent::Buying(step));
    }

    pub(super) fn buys_again(&mut self, every: u64, step: Step) {
        if every > 0 && !self.calm {
            let wait = self
                .buying
                .as_mut()
                .map_or(every, |one| one.rng.within(every / 4, every * 7 / 4));
            self.buys(wait, step);
        }
    }

    /// The operator sets the buying policy that was drawn from the seed, releases the brake, and sometimes freezes
    /// launches.
    pub(super) fn set_policy(&mut self) {
        let (calm, now) = (self.calm, self.now);
        let night = self.faults.features.night;
        let mut wanted = match &self.buying {
            Some(buying) => buying.policy(calm, now),
            None if night.is_some() => BuyingPolicy::default(),
            None => return,
        };
        if !calm && self.newest_state().is_some_and(|state| state.version() >= SLEEP) {
            wanted.environments.extend(night.map(Night::rule));
        }
        if self
            .newest_state()
            .is_some_and(|state| !is_in_force(state, &wanted))
        {
            let command = Command::SetPolicy {
                policy: Box::new(wanted),
                check: None,
            };
            self.operator_request(Request::command(command).expect("a client's command"));
        }
        let braked = self
            .newest_state()
            .is_some_and(|state| state.control.get().brake.is_some());
        if braked {
            self.count("brakes thawed");
            self.operator_request(Request::command(Command::Thaw).expect("a client's command"));
        }
        self.maybe_freeze();
    }

    /// Sends a server's calls to the cloud. False when the server crashed meanwhile.
    pub(super) fn call_cloud(&mut self, server: u64, epoch: u64, calls: Vec<(CallId, CloudCall)>) -> bool {
        let term = self.term_of(server);
        for (id, call) in calls {
            let launches = matches!(call, CloudCall::Launch { .. });
            if launches && self.crash_if_armed(server, CrashPoint::LaunchUncalled) {
                return false;
            }
            // Check the call now, not when it reaches the cloud: the check needs the calling server's state, and that
            // server may have crashed by then.
            self.check_call(&call);
            if self.liveness.is_some() {
                self.call_broken_cloud((server, epoch, id), call);
                continue;
            }
            self.check_flapping((server, term), &call);
            let Some(buying) = &mut self.buying else {
                return true;
            };
            let way = buying.cloud.latency();
            self.buys(
                way,
                Step::Called {
                    server,
                    epoch,
                    term,
                    id,
                    call: Box::new(call),
                },
            );
            if launches && self.crash_if_armed(server, CrashPoint::LaunchUnsettled) {
                return false;
            }
        }
        true
    }

    pub(super) fn buying_step(&mut self, step: Step) {
        match step {
            Step::Called {
                server,
                epoch,
                term,
                id,
                call,
            } => self.on_cloud_call((server, epoch, term), id, &call),
            Step::Answered {
                server,
                epoch,
                term,
                id,
                call,
                outcome,
            } => {
                self.check_answer((server, epoch, term), id, &call);
                let outcome = *outcome;
                self.input(server, epoch, Input::CloudDone { call: id, outcome });
            }
            Step::Boots(machine) => self.on_boot(machine),
            Step::Dies(machine) => self.on_boot_failure(&machine),
            Step::Reads(machine) => self.read_notice(&machine),
            Step::Noticed(machine, within) => self.on_notice(&machine, within),
            Step::Taken(machine) => self.on_reclaim(&machine),
            Step::Prices => self.send_prices(),
            Step::Bill => self.send_bill(),
            Step::Check => self.check_interruptions(),
        }
    }

    /// All servers that are not paused. Only these receive the bills and prices that arrive now.
    pub(super) fn listening(&self) -> Vec<u64> {
        let all = self
            .servers
            .iter()
            .filter(|server| server.paused_until <= self.now);
        all.map(|server| server.id().0).collect()
    }

    fn on_cloud_call(&mut self, (server, epoch, term): (u64, u64, Term), id: CallId, call: &CloudCall) {
        let now = self.now;
        let cut = matches!(call, CloudCall::Launch { .. }) && self.is_cut_at_launch();
        let Some(buying) = &mut self.buying else { return };
        let (lost, way) = (
            buying.cloud.is_affected(CloudFault::LostAnswer, now),
            buying.cloud.latency(),
        );
        // The server cannot tell a call that never reached the cloud from one whose answer was lost. Simulate both:
        // half of the calls without an answer still take effect.
        let reached = !lost || cut || buying.rng.chance(500_000);
        let at_once = lost && buying.rng.chance(FAILS_AT_ONCE);
        let before: Vec<InstanceId> = buying.cloud.instances.keys().cloned().collect();
        let outcome = if reached {
            buying.cloud.call(now, call, wall)
        } else {
            CloudOutcome::Unknown
        };
        let new = buying
            .cloud
            .instances
            .iter()
            .filter(|(id, _)| !before.contains(id));
        let new: Vec<(InstanceId, u64)> = new.map(|(id, one)| (id.clone(), one.runs)).collect();
        if lost {
            self.count("calls without an answer");
            self.count(match (reached, at_once) {
                (false, _) => "calls lost",
                (true, false) => "answers lost",
                (true, true) => "calls done that failed",
            });
        }
        for (machine, runs) in new {
            self.on_launched(machine, runs);
        }
        if let (CloudCall::Launch { launch, .. }, CloudOutcome::Refused { why }) = (call, &outcome)
            && why == MISMATCH
        {
            let wrong = format!("M1: launch {launch} has a token that was another request's");
            self.checks.violated(wrong);
        }
        if let CloudCall::Terminate { machines, .. } = call {
            machines.iter().for_each(|machine| self.on_machine_end(machine));
        }
        if let CloudCall::Stop { machines, .. } = call {
            machines.iter().for_each(|machine| self.on_machine_end(machine));
        }
        if let CloudCall::Start { machine, .. } = call {
            self.on_machine_start(machine);
        }
        self.check_machines();
        let (after, outcome) = match (lost, at_once) {
            (true, false) => (CALL_TIMEOUT, CloudOutcome::Unknown),
            (true, true) => (way, CloudOutcome::Unknown),
            (false, _) => (way, outcome),
        };
        self.record_call_answered((server, term), call, after);
        self.buys(
            after,
            Step::Answered {
                server,
                epoch,
                term,
                id,
                call: Box::new(call.clone()),
                outcome: Box::new(outcome),
            },
        );
    }
}
