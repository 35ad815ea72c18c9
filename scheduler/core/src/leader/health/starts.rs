//! Finds launches that are refused or get no answer, and machines that do not join, fall silent, or are taken
//! back before their first photo.

use super::*;
use crate::cloud::{CallFailure, ListedMachine};
use crate::command::ShortageCause;
use crate::leader::calls::CloudCalls;
use crate::state::fleet::pools::PoolRecord;
use crate::state::{ClosureReason, Outcome, SessionState, Settled, Termination};
use crate::types::Market;

/// A launch is overdue after this many µs without an answer. A throttled one gets three times as long.
const ANSWER_WITHIN: u64 = 30 * SECOND;
/// A new leader finds nothing overdue for this many µs: agents and calls had nobody to answer to.
const SETTLES_IN: u64 = 15 * SECOND;
/// A part is dry once this many of its pools had no machine, each within [`DRY_WITHIN`] µs of the last. Single pools
/// run dry all the time, and close by themselves.
const DRY_POOLS: usize = 8;
const DRY_WITHIN: u64 = 20 * SECOND;
const NO_CAPACITY: &str = "InsufficientInstanceCapacity";
/// A spot machine is taken back early if that happens before its first photo, and within this time of its launch, in µs.
const EARLY: u64 = 10 * MINUTE;
/// Most probes without an answer in one region. Each keeps its money reserved until a list settles it.
const OPEN_PROBES_MAX: usize = 3;

/// The launches and machines that have failed to start.
#[derive(Default)]
pub(crate) struct Starts {
    pub(super) overdue_launches: BTreeSet<LaunchId>,
    /// Machines that are overdue, have ended before they joined, or have fallen silent.
    pub(super) failed: BTreeSet<InstanceId>,
    /// Overdue machines that are not worth waiting for.
    pub(super) given_up: BTreeSet<InstanceId>,
    /// Spot machines that were taken back early, and when this leader learnt of it.
    taken: BTreeMap<InstanceId, Time>,
    /// What the cloud gave as the reason for the end of machines that never joined.
    reasons: BTreeMap<InstanceId, String>,
    /// For each part: its pools that had no machine since its last success, and when the last one was asked.
    dry: BTreeMap<Part, (BTreeSet<Pool>, Time)>,
}

impl Health {
    /// Notes the cloud's answer to a launch.
    pub fn record_answer(&mut self, round: Round, launch: &Launch, answer: &Settled) {
        let dry = &mut self.starts.dry;
        dry.retain(|_, (_, at)| round.since(*at) <= DRY_WITHIN);
        for choice in &launch.wanted.choices {
            let pool = launch.wanted.pool(choice);
            let is = |zone: &String, kind: &String| *zone == pool.zone_id && *kind == pool.instance_type;
            if answer
                .started
                .iter()
                .any(|machine| is(&machine.zone_id, &machine.instance_type))
            {
                dry.retain(|part, _| !part.covers(&pool));
                continue;
            }
            let lack = answer.lacked.iter().find(|(zone, kind, _)| is(zone, kind));
            let failure = |fault, words| Failure::of_launch(fault, words, &pool, launch);
            match (lack.map(|(.., why)| *why), &answer.outcome) {
                (_, Outcome::Refused { why }) => self.doubts.blame(round, &failure(Fault::Refused, why)),
                (Some(ClosureReason::Refused), _) => self.doubts.blame(round, &failure(Fault::Refused, "")),
                (Some(ClosureReason::Addresses), _) => {
                    let zone = Part::Zone(pool.region.clone(), pool.zone_id.clone());
                    self.doubts.blame_part(
                        round,
                        zone,
                        &failure(Fault::Refused, "InsufficientFreeAddressesInSubnet"),
                    );
                }
                (Some(ClosureReason::Capacity), _) => {
                    if launch.is_probe() {
                        self.doubts
                            .probe_elsewhere(round, &failure(Fault::Dry, NO_CAPACITY));
                    }
                    for part in Part::all_of(&pool) {
                        let (pools, at) = dry.entry(part.clone()).or_default();
                        pools.insert(pool.clone());
                        *at = round.now;
                        if pools.len() >= DRY_POOLS {
                            pools.clear();
                            self.doubts
                                .blame_part(round, part, &failure(Fault::Dry, NO_CAPACITY));
                        }
                    }
                }
                _ => {}
            }
        }
    }

    /// Notes a list of a region's machines. `is_back`: the list before it had failed.
    pub fn record_list(&mut self, state: &State, region: &str, found: &[ListedMachine], is_back: bool) {
        for listed in found.iter().filter(|listed| !listed.reason.is_empty()) {
            let id = &listed.started.id;
            if state
                .machines
                .get(id)
                .is_some_and(|machine| machine.is_live() && machine.joined.is_none())
            {
                self.starts
                    .reasons
                    .insert(id.clone(), format!("{id}: {}", listed.reason));
            }
        }
        if let Some(doubt) = self
            .doubts
            .0
            .get_mut(&Part::Region(region.to_owned()))
            .filter(|_| is_back)
        {
            doubt.retry = doubt.at;
        }
    }
}

impl Starts {
    /// Counts the new failures. `began`: when this leader first judged.
    pub(super) fn judge(&mut self, round: Round, began: Time, calls: &CloudCalls, doubts: &mut Doubts) {
        if round.since(began) >= SETTLES_IN {
            self.judge_launches(round, calls, doubts);
            self.judge_machines(round, began, doubts);
            self.judge_spot(round, doubts);
        }
    }

    /// Blames a region's spot market at the second machine that is taken back early, if no later one has worked. The
    /// machines that a pool loses together count as one. The first is enough while any spot market is in doubt.
    fn judge_spot(&mut self, round: Round, doubts: &mut Doubts) {
        let (state, before) = (round.state, std::mem::take(&mut self.taken));
        let is_early = |machine: &Machine| {
            let reclaimed = machine.gone.filter(|(how, _)| *how == Termination::Reclaimed);
            let ends = machine.notice.or(reclaimed.map(|(_, at)| at));
            machine.first_result.is_none()
                && ends.is_some_and(|ends| ends.0.saturating_sub(machine.asked().0) < EARLY)
        };
        let early = Vec::from_iter(round.machines().filter(|(_, machine)| is_early(machine)));
        let known_since = |id: &InstanceId| before.get(id).copied().unwrap_or(round.now);
        self.taken
            .extend(early.iter().map(|(id, _)| ((*id).clone(), known_since(id))));
        for (id, machine) in early.iter().filter(|(id, _)| !before.contains_key(id)) {
            let market = Part::Market(machine.pool.region.clone(), machine.pool.market);
            let works = round
                .machines()
                .filter(|(_, other)| market.covers(&other.pool) && other.first_result.is_some());
            let worked = works.map(|(_, other)| other.asked()).max();
            let counts = |other: &Machine| market.covers(&other.pool) && Some(other.asked()) > worked;
            let is_second = early.iter().any(|(first, other)| {
                counts(other) && (other.pool != machine.pool || known_since(first) <= machine.asked())
            });
            let is_spot = |part: &Part| matches!(part, Part::Market(_, Market::Spot));
            if counts(machine) && (is_second || doubts.0.keys().any(is_spot)) {
                let fault = if state.version() < BLAME {
                    Fault::NoJoin
                } else {
                    Fault::Taken
                };
                doubts.blame_part(round, market, &Failure::of_machine(fault, &id.0, state, machine));
            }
        }
    }

    fn judge_launches(&mut self, round: Round, calls: &CloudCalls, doubts: &mut Doubts) {
        let before = std::mem::take(&mut self.overdue_launches);
        let mut open_probes: BTreeMap<&String, usize> = BTreeMap::new();
        for (id, launch) in round
            .state
            .launches
            .live()
            .filter(|(_, launch)| launch.machines_expected() > 0)
        {
            let tried = calls.launches.get(&id).copied().unwrap_or_default();
            // A launch may also have waited for this leader's own limit on calls.
            let is_stuck = matches!(tried.failure, Some(CallFailure::PutOff | CallFailure::Silence));
            let within = if is_stuck {
                ANSWER_WITHIN
            } else {
                3 * ANSWER_WITHIN
            };
            if before.contains(&id) {
                *open_probes.entry(&launch.wanted.region).or_default() += usize::from(launch.is_probe());
            } else if round.since(launch.at) <= within {
                continue;
            } else if tried.failure.is_some() || tried.in_flight {
                let words = calls.last_error("launch", &launch.wanted.region);
                for choice in &launch.wanted.choices {
                    doubts.blame(
                        round,
                        &Failure::of_launch(Fault::Unanswered, words, &launch.wanted.pool(choice), launch),
                    );
                }
            }
            self.overdue_launches.insert(id);
        }
        for (region, _) in open_probes
            .into_iter()
            .filter(|(_, probes)| *probes >= OPEN_PROBES_MAX)
        {
            let is_listed = calls.lists.get(region).is_some_and(|list| list.failed == 0);
            if let Some(doubt) = doubts
                .0
                .get_mut(&Part::Region(region.clone()))
                .filter(|doubt| !is_listed && doubt.retry <= round.now)
            {
                doubt.back_off(round.now, round.policy);
            }
        }
    }

    fn judge_machines(&mut self, round: Round, began: Time, doubts: &mut Doubts) {
        let (state, before) = (round.state, std::mem::take(&mut self.failed));
        let usual = std::cell::LazyCell::new(|| usual_boot(state));
        let mut overdue = Vec::new();
        for (id, machine) in round.machines().filter(|(_, machine)| machine.notice.is_none()) {
            let fault = match (machine.joined, machine.gone, machine.ending) {
                (Some((worker, _)), None, None) if !machine.is_parked() => state
                    .workers
                    .get(worker)
                    .filter(|worker| worker.state == SessionState::Lost)
                    .map(|_| Fault::Silent),
                (None, None, None) if !machine.is_parked() && round.since(machine.asked()) > MINUTE => {
                    let within = joins_within(round, machine, *usual);
                    let is_overdue = round.since(machine.asked()) > within;
                    overdue.extend(is_overdue.then_some((id, machine, within)));
                    is_overdue.then_some(Fault::NoJoin)
                }
                // Machines that gave up while nobody led are not to blame.
                (None, Some(_), None) | (None, _, Some((EndReason::NeverJoined, _))) => {
                    (machine.asked() >= began && !(machine.is_parked() && machine.ending.is_none()))
                        .then_some(Fault::NoJoin)
                }
                _ => None,
            };
            let Some(fault) = fault else { continue };
            self.failed.insert(id.clone());
            if !before.contains(id) {
                doubts.blame(round, &Failure::of_machine(fault, &id.0, state, machine));
            }
            if let Some(reason) = self.reasons.remove(id) {
                for doubt in doubts.0.values_mut().filter(|doubt| doubt.words == id.0) {
                    doubt.words = reason.chars().take(DOUBT_WORDS_MAX).collect();
                }
            }
        }
        self.reasons
            .retain(|id, _| state.machines.get(id).is_some_and(Machine::is_live));
        self.given_up = given_up(round, overdue, doubts);
    }
}

/// The median over all pools of the time that their machines take to be ready, in µs.
fn usual_boot(state: &State) -> Option<u64> {
    let mut all: Vec<u64> = state
        .pools
        .iter()
        .filter_map(|(_, record)| record.ready_p90())
        .collect();
    all.sort_unstable();
    all.get(all.len() / 2).copied()
}

/// The µs after which a machine is overdue: twice the usual time, and at least a minute more. Before the first boot it
/// is a third more than the policy's `ready`, which is a cautious guess already.
fn joins_within(round: Round, machine: &Machine, usual: Option<u64>) -> u64 {
    let record = round.state.pools.get(&machine.pool);
    let takes = match machine.restarted {
        Some(_) => Some(round.policy.restart(record.and_then(PoolRecord::restart_p90))),
        None => record.and_then(PoolRecord::ready_p90).or(usual),
    };
    takes.map_or((round.policy.ready / 3 * 4).max(2 * MINUTE), |takes| {
        takes.saturating_add(takes.max(MINUTE))
    })
}

/// The overdue machines to end; each comes with the time that it was given. They may only be slow, so they stay while no
/// other machine has come in their place. The oldest gets all of `join_within`, unless a cap needs its room.
fn given_up(
    round: Round,
    mut overdue: Vec<(&InstanceId, &Machine, u64)>,
    doubts: &Doubts,
) -> BTreeSet<InstanceId> {
    let state = round.state;
    if overdue.is_empty() || !state.control.may_buy() {
        return BTreeSet::new();
    }
    let mut joined: BTreeMap<SpecId, Time> = BTreeMap::new();
    for (_, machine) in round.machines().filter(|(_, machine)| machine.joined.is_some()) {
        for spec in [state.bought_for(machine), SpecId::default()] {
            let latest = joined.entry(spec).or_default();
            *latest = machine.asked().max(*latest);
        }
    }
    let shortage = state.control.stored().and_then(|control| control.shortage);
    let is_capped = shortage.is_some_and(|(shortage, _)| matches!(shortage.why, ShortageCause::Capped(_)));
    overdue.sort_by_key(|(_, machine, _)| (machine.asked(), machine.price));
    let ends =
        overdue
            .into_iter()
            .enumerate()
            .filter(|(place, (_, machine, within))| {
                let times = round.since(machine.asked()) / within;
                let tries = doubts
                    .of(&machine.pool)
                    .map(|(_, doubt)| doubt.tries)
                    .max()
                    .unwrap_or(1);
                // A probe follows the purchase that it goes with.
                let along = Time(machine.asked().0.saturating_sub(if round.is_probe(machine) {
                    WITNESS_FOR
                } else {
                    0
                }));
                joined
                    .get(&state.bought_for(machine))
                    .is_some_and(|latest| *latest >= along)
                    || (*place > 0 && times >= 2)
                    || (is_capped && times >= tries.into())
            });
    ends.map(|(_, (id, ..))| id.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Sizing;
    use crate::state::{Choice, LaunchSpec};
    use crate::types::{Market, MicroUsd};

    #[test]
    fn a_probe_that_finds_its_pool_dry_is_followed_at_once_by_one_elsewhere() {
        let (state, policy, region) = (
            State::new(),
            BuyingPolicy::default(),
            Part::Region("eu-west-1".into()),
        );
        let choice = Choice {
            zone_id: "euw1-az1".into(),
            instance_type: "c6i.large".into(),
            vcpus: 2,
            price: MicroUsd(1),
            bound: MicroUsd(1),
        };
        let wanted = LaunchSpec {
            region: "eu-west-1".into(),
            market: Market::Spot,
            choices: vec![choice.clone()],
            count: 1,
            template: 0,
            is_private: false,
        };
        let (mut health, pool) = (Health::default(), wanted.pool(&choice));
        let mut answer = |now, ahead, why| {
            let launch = Launch {
                wanted: wanted.clone(),
                at: now,
                not_after: now,
                settled: None,
                machines: 0,
                reason: Sizing {
                    ahead,
                    ..Sizing::default()
                },
            };
            let answer = Settled {
                launch: LaunchId(1),
                outcome: Outcome::Answered { got: 0 },
                started: Vec::new(),
                lacked: vec![(pool.zone_id.clone(), pool.instance_type.clone(), why)],
            };
            health.record_answer(
                Round {
                    state: &state,
                    policy: &policy,
                    now,
                },
                &launch,
                &answer,
            );
            (
                health.doubts.0[&region].retry <= now,
                health.doubts.suspicion(&pool),
            )
        };
        let (is_due, suspicion) = answer(Time(SECOND), None, ClosureReason::Refused);
        assert!(!is_due);
        let probe = Some(AheadReason::Probe(region.clone()));
        assert_eq!(
            answer(Time(2 * SECOND), probe, ClosureReason::Capacity),
            (true, suspicion + 1)
        );
    }
}
