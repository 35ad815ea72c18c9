//! What the policy may see of machines, money and the market. The size of this view grows with the number of machines,
//! pools and distinct specs. Start with [`Fleet`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::leader::lately::Done;
use crate::leader::pace::Pace;
use crate::limits::{BILLED_MIN, PROFILE_MARGIN, UNFIT_FOR};
use crate::plan::market::MarketView;
use crate::plan::observe::could_run;
use crate::policy::schedule::quarter_of;
use crate::policy::{BuyingPolicy, Foresight, Mode};
use crate::state::State;
use crate::state::fleet::buying::Committed;
use crate::state::fleet::control::Control;
use crate::state::fleet::machines::{EndWhy, Machine, Spare};
use crate::state::fleet::pools::PoolRecord;
use crate::state::work::workers::Standing;
use crate::types::{EnvId, InstanceId, MicroUsd, Pool, Resources, SpecId, Time, WorkerId};

/// What the buying policy sees of machines, money and work at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fleet {
    /// The buying policy in force, and what stops launches: an operator's freeze or a brake.
    pub control: Control,
    /// Prices and speeds on the market. Serde skips this field, because a flight (a recording of the policy's
    /// decisions) stores it separately, and only when it has changed.
    #[serde(skip)]
    pub market: Arc<MarketView>,
    /// Photos that have not ended, by spec, without specs that the current machine image cannot run.
    pub needs: Vec<Need>,
    /// Present and coming machines, also those that will leave soon ([`Unit::leaves`]).
    pub units: Vec<Unit>,
    /// Spare machines that are stopped or about to stop.
    pub resting: Vec<Resting>,
    /// What the cluster has learnt of each pool, such as refused launches, interruptions and times to readiness.
    pub pools: BTreeMap<Pool, PoolRecord>,
    /// Machines and money that count against the caps.
    pub committed: Committed,
    /// Millionths of USD spent in the current hour and the current day.
    pub spent: (u64, u64),
    /// When the last launch of machines was committed.
    pub last_launch: Option<Time>,
    /// When photos were last submitted.
    pub last_work: Option<Time>,
    /// Photos that ended in each of the last whole minutes, newest first, as far as this leader has seen them.
    pub done: Vec<Done>,
    /// The throughput that each recogniser will need now or soon, forecast from past weeks. If photos keep arriving,
    /// further entries hold their present arrival rate. These are marked with [`Foreseen::NOW`].
    pub foreseen: Vec<Foreseen>,
    /// For environments with work and a daily limit on money: millionths of USD left for further machines today.
    pub left: BTreeMap<EnvId, u64>,
    /// Reasons to buy more or sooner than deadlines require. Serde skips this field, because a flight (a recording of
    /// the policy's decisions) stores it separately.
    #[serde(skip)]
    pub haste: Haste,
}

/// Reasons to buy more or sooner than deadlines require. A "value of time" is what it is worth to finish a thousand
/// photos one minute sooner, in millionths of USD.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Haste {
    /// What finishing a thousand photos one minute sooner is worth, for each environment that has work and sets this
    /// value itself.
    pub minutes: BTreeMap<EnvId, MicroUsd>,
    /// The value of time of each spec whose jobs set one.
    pub asked: BTreeMap<SpecId, MicroUsd>,
    /// For each spec whose burst is still arriving: how many more photos are likely to come within seconds.
    pub soon: BTreeMap<SpecId, u64>,
    /// True if the last purchase got too few machines from a pool, which is closed now.
    pub fell_short: bool,
}

impl Fleet {
    /// True if the last reliable spot prices are older than the policy's `stale_after`. The policy then buys no spot
    /// machines and changes no pool's mark as too expensive.
    pub fn prices_are_old(&self, now: Time) -> bool {
        now.0.saturating_sub(self.market.heard.0) > self.control.scaling.stale_after
    }
}

/// Forecast for a quarter hour that has begun, or that begins before a machine bought now would be ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Foreseen {
    /// The recogniser that the forecast is for.
    pub recogniser: String,
    /// The quarter hour of the week in the policy's time zone; 0: Monday, 00:00.
    pub quarter: u16,
    /// The 90th percentile of the rates at which photos had to be processed in past weeks, in photos per 10^12 µs.
    pub rate: u64,
}

impl Foreseen {
    /// Special value of `quarter`: `rate` is then the arrival rate of the last minutes, not a forecast from past weeks.
    pub const NOW: u16 = u16::MAX;
}

/// Photos of one spec that have not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// The spec of the photos.
    pub spec: SpecId,
    /// The environment of the photos.
    pub env: EnvId,
    /// Where the photos are, and where they may be processed.
    pub place: Place,
    /// The photos' recogniser, without its digest.
    pub recogniser: String,
    /// The resources that one photo needs.
    pub resources: Resources,
    /// Number of photos by the deadline of their job ([`Job::deadline`](crate::state::Job::deadline)), earliest first;
    /// photos without a deadline come last.
    pub due: Vec<(Option<Time>, u64)>,
}

impl Need {
    /// Number of all photos in `due`.
    pub fn photos(&self) -> u64 {
        self.due.iter().map(|(_, photos)| photos).sum()
    }
}

/// Where photos are, and where they may be processed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The region of the photos' bucket; empty if unknown.
    pub home: String,
    /// The regions that the photos' environment allows; empty: all.
    pub regions: Vec<String>,
}

impl Place {
    /// True if the photos may be processed in this region.
    pub fn allows(&self, region: &str) -> bool {
        self.regions.is_empty() || self.regions.iter().any(|one| one == region)
    }
}

/// A machine that is stopped, or about to stop, and kept for a burst.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resting {
    /// The machine's id.
    pub machine: InstanceId,
    /// The machine's capacity pool.
    pub pool: Pool,
    /// True if the machine has stopped, so that it may be started.
    pub stopped: bool,
    /// When the machine was told to stop, if it has not stopped yet.
    pub stopping: Option<Time>,
    /// The machine's price while it runs, in millionths of USD an hour.
    pub price: MicroUsd,
}

/// Something that processes photos: a worker with its machine, or a machine whose agent has not joined yet or is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// The machine's id, if the cluster bought the machine.
    pub machine: Option<InstanceId>,
    /// The machine's capacity pool; the empty pool if it is not an EC2 machine.
    pub pool: Pool,
    /// The worker's id; `None` if no agent is there.
    pub worker: Option<WorkerId>,
    /// When the machine can take work.
    pub ready: Time,
    /// The machine's speed for each spec in `needs` that it can run. The value is the average time between two finished
    /// photos while all slots work, in µs.
    pub speeds: BTreeMap<SpecId, u64>,
    /// Number of photos that the machine processes at the same time.
    pub slots: u32,
    /// Number of photos that the worker holds.
    pub held: u64,
    /// Since when the worker has been idle; `None` if it holds photos or has not joined.
    pub idle: Option<Time>,
    /// True if the policy must not count on the machine: it will end or be taken back, its worker drains, or its agent
    /// is gone.
    pub leaves: bool,
    /// Why the policy should terminate the machine at once; set only if the machine will do no more work.
    pub over: Option<EndWhy>,
    /// End of the minimum time for which the machine is billed.
    pub paid_for_until: Time,
    /// When the machine's agent joined; `None` if no agent is there.
    pub since: Option<Time>,
    /// The machine's price, in millionths of USD an hour; 0 if the cluster did not buy the machine.
    pub price: MicroUsd,
}

impl Unit {
    /// A machine of this pool that will be ready at `ready`, with speeds from the market's data.
    pub fn coming(market: &MarketView, needs: &[Need], pool: &Pool, ready: Time, price: MicroUsd) -> Unit {
        Unit {
            machine: None,
            speeds: by_market(market, needs, pool),
            slots: slots(market, pool),
            pool: pool.clone(),
            worker: None,
            ready,
            held: 0,
            idle: None,
            leaves: false,
            over: None,
            paid_for_until: ready,
            since: None,
            price,
        }
    }
}

/// Assumed time in µs for one photo in one slot of a machine that was never measured: one second.
const UNMEASURED: u64 = crate::types::SECOND;

/// Builds the buying policy's view of the machines and of the unfinished photos. Returns `None` if the policy is off.
/// The argument `done` becomes [`Fleet::done`].
pub fn fleet<'a>(
    state: &State,
    now: Time,
    market: &Arc<MarketView>,
    clock_rate: u64,
    done: Vec<Done>,
    pace: impl Fn(WorkerId) -> Option<&'a Pace>,
) -> Option<Fleet> {
    let control = state.control.known()?.clone();
    if control.scaling.mode == Mode::Off {
        return None;
    }
    let needs = needs(state);
    let mut units = workers(state, now, market, &needs, clock_rate, pace);
    units.extend(machines(state, now, market, &needs, &control));
    units.extend(coming(state, now, market, &needs, &control));
    Some(Fleet {
        market: market.clone(),
        resting: resting(state),
        pools: state
            .pools
            .iter()
            .map(|(pool, record)| (pool.clone(), record.clone()))
            .collect(),
        committed: state.committed(),
        spent: state.spent(now),
        last_launch: state.launches.iter().next_back().map(|(_, launch)| launch.at),
        last_work: state.environments.fed(),
        done,
        foreseen: foreseen(state, now, &control),
        left: left(state, now, &needs),
        haste: Haste {
            minutes: minutes(state, &needs),
            asked: asked(state, &needs),
            soon: BTreeMap::new(),
            fell_short: fell_short(state, now),
        },
        control,
        needs,
        units,
    })
}

/// Computes [`Haste::fell_short`]. The last purchase consists of all launches with the same timestamp as the newest.
fn fell_short(state: &State, now: Time) -> bool {
    let newest_first = || state.launches.iter().rev().map(|(_, launch)| launch);
    let last = newest_first().next().map(|launch| launch.at);
    let is_closed = |pool: Pool| state.pools.get(&pool).is_some_and(|record| record.is_closed(now));
    newest_first()
        .take_while(|launch| Some(launch.at) == last)
        .filter(|launch| launch.settled.is_some() && launch.machines < launch.wanted.count)
        .flat_map(|launch| {
            launch
                .wanted
                .choices
                .iter()
                .map(|choice| launch.wanted.pool(choice))
        })
        .any(is_closed)
}

/// The rate that each recogniser will need. It is the higher of two forecasts: for the current quarter hour, and for
/// the quarter hour in which a machine bought now will be ready. Empty if no policy acts on forecasts.
fn foreseen(state: &State, now: Time, control: &Control) -> Vec<Foreseen> {
    let acts = |scaling: &BuyingPolicy| scaling.foresight == Foresight::Act;
    let tried = control.shadow.as_ref().is_some_and(|trial| acts(&trial.scaling));
    if !acts(&control.scaling) && !tried {
        return Vec::new();
    }
    let slowest = state
        .pools
        .iter()
        .filter_map(|(_, record)| record.ready_p90())
        .max();
    let ahead = slowest
        .unwrap_or(control.scaling.ready)
        .saturating_add(PROFILE_MARGIN);
    let zone = &control.scaling.week_zone;
    let mut quarters = vec![
        quarter_of(now, zone),
        quarter_of(Time(now.0.saturating_add(ahead)), zone),
    ];
    quarters.dedup();
    let mut most: BTreeMap<String, Foreseen> = BTreeMap::new();
    for quarter in quarters {
        for (name, record) in state.profile.of(quarter) {
            let Some(rate) = record.forecast() else { continue };
            let one = Foreseen {
                recogniser: name.to_owned(),
                quarter,
                rate,
            };
            let before = most.entry(name.to_owned()).or_insert_with(|| one.clone());
            if before.rate < rate {
                *before = one;
            }
        }
    }
    most.into_values().collect()
}

/// For each environment that has work and a daily limit on money: the millionths of USD that are left for further
/// machines today.
fn left(state: &State, now: Time, needs: &[Need]) -> BTreeMap<EnvId, u64> {
    let left = |need: &Need| Some((need.env, state.left_of(need.env, now)?));
    needs.iter().filter_map(left).collect()
}

/// What finishing a thousand photos one minute sooner is worth, for each environment that has work and sets this value
/// itself.
fn minutes(state: &State, needs: &[Need]) -> BTreeMap<EnvId, MicroUsd> {
    let minute = |need: &Need| Some((need.env, state.rule(need.env)?.minute?));
    needs.iter().filter_map(minute).collect()
}

/// The value of finishing a thousand photos one minute sooner, for each spec that sets its own.
fn asked(state: &State, needs: &[Need]) -> BTreeMap<SpecId, MicroUsd> {
    let minute = |need: &Need| Some((need.spec, state.specs.get(need.spec)?.minute?));
    needs.iter().filter_map(minute).collect()
}

/// Specs that the current machine image cannot run: a machine was recently bought for them, and its agent joined
/// without the recogniser or the resources. Another such machine would not help.
fn unfit(state: &State) -> BTreeSet<SpecId> {
    let template = state.control.get().scaling.template;
    let since = Time(state.now().0.saturating_sub(UNFIT_FOR));
    let machines = state.machines.live().chain(state.machines.ended_since(since));
    let of = |(_, machine): (&InstanceId, &Machine)| {
        let launch = state.launches.get(machine.launch)?;
        let worker = state.workers.get(machine.joined?.0)?;
        let spec = state.specs.get(launch.because.spec)?;
        let unfit = launch.wanted.template == template && !could_run(&worker.join, spec);
        unfit.then_some(launch.because.spec)
    };
    machines.filter_map(of).collect()
}

fn needs(state: &State) -> Vec<Need> {
    let mut needs = Vec::new();
    let unfit = unfit(state);
    for spec in state.jobs.unended_specs().filter(|spec| !unfit.contains(spec)) {
        let Some(record) = state.specs.get(spec) else {
            continue;
        };
        let due: Vec<_> = state.jobs.unended(spec).collect();
        let env = state.specs.home(spec).unwrap_or_default();
        needs.push(Need {
            spec,
            env,
            place: Place {
                home: record.region.clone(),
                regions: state.rule(env).map_or_else(Vec::new, |rule| rule.regions.clone()),
            },
            recogniser: record.name().to_owned(),
            resources: record.resources,
            due,
        });
    }
    needs
}

/// For each spec that a machine of this pool can run: in how many µs the whole machine does one photo on average, by
/// the market's data.
fn by_market(market: &MarketView, needs: &[Need], pool: &Pool) -> BTreeMap<SpecId, u64> {
    let speed = |need: &Need| Some(market.speeds.get(&need.recogniser)?.get(pool)?.us_per_photo);
    needs
        .iter()
        .filter(|need| need.place.allows(&pool.region))
        .filter_map(|need| Some((need.spec, speed(need)?)))
        .collect()
}

/// Slots of a machine of this pool. The market's data has a number for each recogniser, of which the largest counts.
fn slots(market: &MarketView, pool: &Pool) -> u32 {
    let of = market.speeds.values().filter_map(|speeds| speeds.get(pool));
    of.map(|speed| speed.slots).max().unwrap_or(1)
}

fn workers<'a>(
    state: &State,
    now: Time,
    market: &MarketView,
    needs: &[Need],
    clock_rate: u64,
    pace: impl Fn(WorkerId) -> Option<&'a Pace>,
) -> Vec<Unit> {
    let mut units = Vec::new();
    let terms = state.terms();
    for (id, worker) in state.workers.iter_live() {
        let bought = state.machines.of_worker(id);
        let pool = bought.map_or(&worker.join.pool, |(_, machine)| &machine.pool);
        let assumed = by_market(market, needs, pool);
        let slots = u64::from(worker.join.slots.max(1));
        let mut speeds = BTreeMap::new();
        for need in needs {
            if state.may_run(&worker.join, need.spec) {
                let measured = pace(id)
                    .and_then(|pace| pace.service(need.spec))
                    .map(|us| us.saturating_mul(clock_rate).div_ceil(slots));
                let us = measured.or_else(|| assumed.get(&need.spec).copied());
                speeds.insert(need.spec, us.unwrap_or(UNMEASURED.div_ceil(slots)).max(1));
            }
        }
        let held = state.runs.held_by(id);
        let leaves = bought.is_some_and(|(_, machine)| !machine.is_useful());
        units.push(Unit {
            machine: bought.map(|(machine, _)| machine.clone()),
            pool: pool.clone(),
            worker: Some(id),
            ready: now,
            speeds,
            slots: worker.join.slots,
            held,
            idle: (held == 0).then_some(worker.idle),
            leaves: leaves || worker.standing != Standing::Active,
            over: (worker.standing == Standing::Draining && held == 0)
                .then_some(EndWhy::Drained)
                .filter(|_| bought.is_some_and(|(_, machine)| machine.may_end(&terms, now))),
            // The cloud's clock may be far ahead. So the minimum billed time ends at most [`BILLED_MIN`] after the
            // worker joined.
            paid_for_until: bought.map_or(now, |(_, machine)| {
                machine
                    .paid_for_until()
                    .min(Time(worker.joined.0.saturating_add(BILLED_MIN)))
            }),
            since: Some(worker.joined),
            price: bought.map_or(MicroUsd(0), |(_, machine)| machine.price),
        });
    }
    units
}

/// When a machine requested at the time `wanted` is ready: after the 90th percentile of the times that its pool's
/// machines took, or the policy's `ready` if none was measured.
pub fn ready_at(
    pools: &crate::state::fleet::pools::Pools,
    control: &Control,
    pool: &Pool,
    wanted: Time,
) -> Time {
    let record = pools.get(pool).and_then(PoolRecord::ready_p90);
    Time(wanted.0.saturating_add(record.unwrap_or(control.scaling.ready)))
}

/// When an existing machine is ready, counted from its request or its last restart; see [`ready_at`].
fn machine_ready_at(pools: &crate::state::fleet::pools::Pools, control: &Control, machine: &Machine) -> Time {
    let Some(since) = machine.restarted else {
        return ready_at(pools, control, &machine.pool, machine.wanted);
    };
    let measured = pools.get(&machine.pool).and_then(PoolRecord::restart_p90);
    Time(since.0.saturating_add(control.scaling.restart(measured)))
}

/// Machines without a live worker: their agents have not joined yet, or are gone.
fn machines(state: &State, now: Time, market: &MarketView, needs: &[Need], control: &Control) -> Vec<Unit> {
    let works = state.machines.live().filter(|(_, machine)| !machine.rests());
    let waits = works.filter(|(_, machine)| {
        let session = machine.joined.map(|(worker, _)| worker);
        session.is_none_or(|worker| state.workers.live(worker).is_none())
    });
    let unit = |(id, machine): (&InstanceId, &Machine)| {
        let ready = machine_ready_at(&state.pools, control, machine).max(now);
        Unit {
            machine: Some(id.clone()),
            // The agent joined and is gone. It may join again by itself, but the policy must not count on this machine.
            leaves: !machine.is_useful() || machine.joined.is_some(),
            over: over(state, now, control, machine),
            paid_for_until: machine.paid_for_until(),
            ..Unit::coming(market, needs, &machine.pool, ready, machine.price)
        }
    };
    waits.map(unit).collect()
}

fn resting(state: &State) -> Vec<Resting> {
    let rests = state
        .machines
        .live()
        .filter(|(_, one)| one.rests() && one.ending.is_none());
    let resting = |(id, one): (&InstanceId, &Machine)| Resting {
        machine: id.clone(),
        pool: one.pool.clone(),
        stopped: one.is_stopped(),
        stopping: match one.spare {
            Some(Spare::Stopping(since)) => Some(since),
            _ => None,
        },
        price: one.price,
    };
    rests.map(resting).collect()
}

/// Why a machine whose agent has joined and is gone should end; `None` if it should not end yet, or if no agent has
/// joined.
fn over(state: &State, now: Time, control: &Control, machine: &Machine) -> Option<EndWhy> {
    let may_end = machine.may_end(&control.scaling.billing, now);
    let (worker, joined) = machine.joined.filter(|_| may_end)?;
    let session = state.workers.get(worker);
    let gone = session.and_then(|worker| worker.ended).unwrap_or(joined);
    match session.map(|worker| worker.standing) {
        Some(Standing::Left) => Some(EndWhy::Left),
        _ if now.0.saturating_sub(gone.0) > control.scaling.brakes.join_within => Some(EndWhy::Silent),
        _ => None,
    }
}

/// Machines that open launches may still bring, assumed to be spread evenly over the pools that each launch names.
fn coming(state: &State, now: Time, market: &MarketView, needs: &[Need], control: &Control) -> Vec<Unit> {
    let mut units = Vec::new();
    for (_, launch) in state.launches.live() {
        let choices = launch.wanted.choices.iter().cycle();
        for choice in choices.take(launch.coming() as usize) {
            let pool = launch.wanted.pool(choice);
            let ready = ready_at(&state.pools, control, &pool, launch.at).max(now);
            units.push(Unit::coming(market, needs, &pool, ready, choice.price));
        }
    }
    units
}
