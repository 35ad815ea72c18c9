//! Builds the planner's view of machines, money and the market. Start with [`fleet`].

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::leader::health::{Health, unfit};
use crate::leader::pace::Pace;
use crate::limits::{BILLED_MIN, EXPECTED_MAX, PROFILE_MARGIN};
use crate::plan::fleet::*;
use crate::plan::market::MarketView;
use crate::policy::schedule::quarter_of;
use crate::policy::{BuyingPolicy, Foresight, Mode};
use crate::state::State;
use crate::state::fleet::control::Control;
use crate::state::fleet::machines::{EndReason, Machine, Spare};
use crate::state::fleet::pools::PoolRecord;
use crate::state::work::workers::SessionState;
use crate::types::{EnvId, InstanceId, MicroUsd, Pool, SpecId, Time, WorkerId};

/// Assumed time in µs for one photo in one slot of a machine that was never measured: one second.
pub(super) const UNMEASURED: u64 = crate::types::SECOND;

/// Builds the buying policy's view of the machines and of the unfinished photos. Returns `None` if the policy is off.
pub fn fleet<'a>(
    state: &State,
    now: Time,
    market: &Arc<MarketView>,
    clock_rate: u64,
    pace: impl Fn(WorkerId) -> Option<&'a Pace>,
) -> Option<Fleet> {
    with_health(state, now, market, &Health::default(), clock_rate, pace)
}

/// Like [`fleet`]. No photo counts on the machines and launches that have failed.
pub(crate) fn with_health<'a>(
    state: &State,
    now: Time,
    market: &Arc<MarketView>,
    health: &Health,
    clock_rate: u64,
    pace: impl Fn(WorkerId) -> Option<&'a Pace>,
) -> Option<Fleet> {
    let mut control = state.control.stored()?.clone();
    if control.policy.mode == Mode::Off {
        return None;
    }
    let tried = control.shadow.iter_mut().map(|shadow| &mut shadow.policy);
    let (pools, ready) = super::history::pools(state);
    for policy in tried.chain([&mut control.policy]) {
        crate::leader::sleep::apply_to(policy, &state.meta().sleep);
    }
    // Machines on their way are expected after the measured time. The fleet gets the policy as it was written.
    let written = control.policy.ready;
    control.policy.ready = ready.unwrap_or(written);
    let (mut needs, mut expected) = (needs(state, market), expected(state, now, market));
    let versions = super::versions::needs(state, &mut needs);
    expected.extend(state.wants_canary().then(Expected::canary));
    for need in &mut needs {
        let spec = need.spec;
        let pace = |worker| pace(worker).filter(|_| health.trusts(state, worker, spec));
        need.slower = super::running::slower(state, market, need, control.policy.ready, clock_rate, &pace);
    }
    let mut units = workers(state, now, market, &needs, &pools, clock_rate, pace);
    units.extend(machines(state, now, market, &needs, &control));
    units.iter_mut().for_each(|unit| health.discount(state, unit));
    units.extend(coming(state, now, market, &needs, &control, health));
    super::versions::adjust(state, market, &versions, &needs, &mut units);
    control.policy.ready = written;
    Some(Fleet {
        measured_ready: ready,
        versions,
        market: market.clone(),
        stopped: stopped_spares(state),
        pools,
        visits: Vec::new(),
        tries: super::history::tries(state, now),
        launchable: super::history::launchable(state, now),
        is_before_16: state.version() < crate::version::REAL_WORK,
        committed: state.committed(),
        spent: state.spent(now),
        last_launch: state.launches.iter().next_back().map(|(_, launch)| launch.at),
        last_work: state.environments.last_submit(),
        done: Vec::new(),
        forecasts: forecasts(state, now, &control),
        left: left(state, now, &needs, &expected),
        urgency: Urgency {
            minutes: minutes(state, &needs),
            asked: asked(state, &needs),
            soon: BTreeMap::new(),
            fell_short: fell_short(state, now),
        },
        quotas: Vec::new(),
        day_caps: needs
            .iter()
            .filter_map(|need| Some((need.env, state.rule(need.env)?.day)))
            .collect(),
        is_before_11: state.meta().version < crate::version::VCPU_QUOTAS,
        control,
        needs,
        expected,
        units,
    })
}

/// What active visits expect. Leaves out environments that sleep or have spent their day's money.
fn expected(state: &State, now: Time, market: &MarketView) -> Vec<Expected> {
    let one = |(env, recogniser): (EnvId, &str)| {
        let rule = state.rule(env);
        let is_spent = rule.is_some_and(|rule| rule.day > 0 && state.spent_by(env, now) >= rule.day);
        state.spec_named(env, recogniser)?;
        (!is_spent && state.sleep_of(env).is_none()).then(|| Expected {
            env,
            recogniser: recogniser.to_owned(),
            locality: locality(
                state,
                env,
                &market.home.region,
                state.version() >= crate::version::REAL_WORK,
            ),
        })
    };
    let active = state.active_visits(now).into_keys();
    active.take(EXPECTED_MAX).filter_map(one).collect()
}

/// Where photos in the region `home` may be read.
pub(super) fn locality(state: &State, env: EnvId, home: &str, is_upload: bool) -> Locality {
    let regions = if is_upload && !home.is_empty() && state.keeps_uploads(env) {
        vec![home.to_owned()]
    } else {
        state.rule(env).map_or_else(Vec::new, |rule| rule.regions.clone())
    };
    let home = home.to_owned();
    Locality { home, regions }
}

/// Computes [`Urgency::fell_short`]. The last purchase consists of all launches with the same timestamp as the newest.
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
fn forecasts(state: &State, now: Time, control: &Control) -> Vec<Forecast> {
    let acts = |policy: &BuyingPolicy| policy.foresight == Foresight::Act;
    let tried = control.shadow.as_ref().is_some_and(|shadow| acts(&shadow.policy));
    if !acts(&control.policy) && !tried {
        return Vec::new();
    }
    let slowest = state
        .pools
        .iter()
        .filter_map(|(_, record)| record.ready_p90())
        .max();
    let ahead = slowest
        .unwrap_or(control.policy.ready)
        .saturating_add(PROFILE_MARGIN);
    let zone = &control.policy.week_zone;
    let mut quarters = vec![
        quarter_of(now, zone),
        quarter_of(Time(now.0.saturating_add(ahead)), zone),
    ];
    quarters.dedup();
    let mut max: BTreeMap<String, Forecast> = BTreeMap::new();
    for quarter in quarters {
        for (name, record) in state.profile.of(quarter) {
            let Some(rate) = record.forecast() else { continue };
            let one = Forecast {
                recogniser: name.to_owned(),
                quarter,
                rate,
            };
            let before = max.entry(name.to_owned()).or_insert_with(|| one.clone());
            if before.rate < rate {
                *before = one;
            }
        }
    }
    max.into_values().collect()
}

/// For each environment that has or expects work, and a daily limit on money: the millionths of USD that are left for further
/// machines today.
pub(super) fn left(state: &State, now: Time, needs: &[Need], expected: &[Expected]) -> BTreeMap<EnvId, u64> {
    let all = needs
        .iter()
        .map(|need| need.env)
        .chain(expected.iter().map(|one| one.env));
    all.filter_map(|env| Some((env, state.budget_left(env, now)?)))
        .collect()
}

/// What finishing a thousand photos one minute sooner is worth, for each environment that has work and sets this value
/// itself.
pub(super) fn minutes(state: &State, needs: &[Need]) -> BTreeMap<EnvId, MicroUsd> {
    let minute = |need: &Need| Some((need.env, state.rule(need.env)?.minute?));
    needs.iter().filter_map(minute).collect()
}

/// The value of finishing a thousand photos one minute sooner, for each spec that sets its own.
fn asked(state: &State, needs: &[Need]) -> BTreeMap<SpecId, MicroUsd> {
    let minute = |need: &Need| Some((need.spec, state.specs.get(need.spec)?.minute?));
    needs.iter().filter_map(minute).collect()
}

fn needs(state: &State, market: &MarketView) -> Vec<Need> {
    let mut needs = Vec::new();
    if state.jobs.unended_specs().next().is_none() {
        return needs;
    }
    let unfit = unfit(state, market);
    let is_wanted = |spec: &SpecId| !unfit.contains(spec) && state.held_until(*spec).is_none();
    for spec in state.jobs.unended_specs().filter(is_wanted) {
        let Some(record) = state
            .specs
            .get(spec)
            .filter(|record| state.recognisers.gets_photos(record))
        else {
            continue;
        };
        let due: Vec<_> = state.jobs.unended(spec).collect();
        let env = state.specs.home(spec).unwrap_or_default();
        needs.push(Need {
            spec,
            env,
            locality: locality(state, env, &record.region, record.is_upload),
            is_upload: record.is_upload,
            slower: 0,
            recogniser: record.name().to_owned(),
            version: Some(state.market_name(record))
                .filter(|name| *name != record.name())
                .map(str::to_owned),
            resources: record.resources,
            due,
        });
    }
    needs
}

fn workers<'a>(
    state: &State,
    now: Time,
    market: &MarketView,
    needs: &[Need],
    pools: &BTreeMap<Pool, PoolRecord>,
    clock_rate: u64,
    pace: impl Fn(WorkerId) -> Option<&'a Pace>,
) -> Vec<Unit> {
    let mut units = Vec::new();
    let terms = state.terms();
    for (id, worker) in state.workers.iter_live() {
        let bought = state.machines.of_worker(id);
        let pool = bought.map_or(&worker.join.pool, |(_, machine)| &machine.pool);
        let assumed = LazyCell::new(|| by_market(market, needs, pool));
        let slots = u64::from(worker.join.slots.max(1));
        let (mut speeds, mut fewer_slots) = (BTreeMap::new(), BTreeMap::new());
        for need in needs {
            if state.may_run(&worker.join, need.spec) {
                let measured = pace(id)
                    .and_then(|pace| pace.service(need.spec))
                    .map(|us| us.saturating_mul(clock_rate).div_ceil(slots));
                let parallel = pace(id).and_then(|pace| pace.parallel.get(&need.spec).copied());
                let parallel = parallel.unwrap_or_else(|| worker.join.resources.fit_count(&need.resources));
                fewer_slots.extend((parallel < worker.join.slots).then_some((need.spec, parallel)));
                let us = measured.or_else(|| assumed.get(&need.spec).copied());
                speeds.insert(need.spec, us.unwrap_or(UNMEASURED.div_ceil(slots)).max(1));
            }
        }
        let held = state.runs.held_by(id);
        let leaves = bought.is_some_and(|(_, machine)| !machine.is_useful());
        // Before its first result, a bought machine loads the model.
        let loaded = bought
            .filter(|(_, machine)| machine.first_result.is_none())
            .and_then(|(_, machine)| {
                Some(Time(
                    machine
                        .first_assigned?
                        .0
                        .saturating_add(pools.get(pool)?.load_p90()),
                ))
            });
        let running = |spec| {
            pace(id)
                .and_then(|pace| Some(pace.unscaled(spec, *pace.running.get(&spec)?, worker.join.slots)))
                .unwrap_or(0)
        };
        let oldest = state
            .runs
            .specs_of(id)
            .map(|spec| (spec, running(spec).saturating_mul(clock_rate)));
        units.push(Unit {
            fewer_slots,
            oldest: oldest.max_by_key(|(_, us)| *us).filter(|_| !leaves),
            machine: bought.map(|(machine, _)| machine.clone()),
            pool: pool.clone(),
            worker: Some(id),
            ready: now.max(loaded.unwrap_or(now)),
            speeds,
            slots: worker.join.slots,
            held,
            idle: (held == 0).then_some(worker.idle),
            leaves: leaves || worker.state != SessionState::Active,
            over: (worker.state == SessionState::Draining && held == 0)
                .then_some(EndReason::Drained)
                .filter(|_| bought.is_some_and(|(_, machine)| machine.may_end(&terms, now))),
            // The cloud's clock may be far ahead. So the minimum billed time ends at most [`BILLED_MIN`] after the
            // worker joined. That also holds until the cloud lists the machine: its start may have been throttled.
            paid_for_until: bought.map_or(now, |(_, machine)| {
                let latest = Time(worker.joined.0.saturating_add(BILLED_MIN));
                machine
                    .running
                    .map_or(latest, |_| machine.paid_for_until().min(latest))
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
    Time(wanted.0.saturating_add(record.unwrap_or(control.policy.ready)))
}

/// When an existing machine is ready, counted from its request or its last restart; see [`ready_at`].
fn machine_ready_at(pools: &crate::state::fleet::pools::Pools, control: &Control, machine: &Machine) -> Time {
    let Some(since) = machine.restarted else {
        return ready_at(pools, control, &machine.pool, machine.wanted);
    };
    let measured = pools.get(&machine.pool).and_then(PoolRecord::restart_p90);
    Time(since.0.saturating_add(control.policy.restart(measured)))
}

/// Machines without a live worker: their agents have not joined yet, or are gone.
fn machines(state: &State, now: Time, market: &MarketView, needs: &[Need], control: &Control) -> Vec<Unit> {
    let works = state.machines.live().filter(|(_, machine)| !machine.is_parked());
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

fn stopped_spares(state: &State) -> Vec<StoppedSpare> {
    let rests = state
        .machines
        .live()
        .filter(|(_, one)| one.is_parked() && one.ending.is_none());
    let resting = |(id, one): (&InstanceId, &Machine)| StoppedSpare {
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
fn over(state: &State, now: Time, control: &Control, machine: &Machine) -> Option<EndReason> {
    let may_end = machine.may_end(&control.policy.billing, now);
    let (worker, joined) = machine.joined.filter(|_| may_end)?;
    let session = state.workers.get(worker);
    let gone = session.and_then(|worker| worker.ended).unwrap_or(joined);
    match session.map(|worker| worker.state) {
        Some(SessionState::Left) => Some(EndReason::Left),
        _ if now.0.saturating_sub(gone.0) > control.policy.brakes.join_within => Some(EndReason::Silent),
        _ => None,
    }
}

/// Machines that open launches may still bring, assumed to be spread evenly over the pools that each launch names.
fn coming(
    state: &State,
    now: Time,
    market: &MarketView,
    needs: &[Need],
    control: &Control,
    health: &Health,
) -> Vec<Unit> {
    let mut units = Vec::new();
    for (id, launch) in state.launches.live() {
        let choices = launch.wanted.choices.iter().cycle();
        for choice in choices.take(launch.machines_expected() as usize) {
            let pool = launch.wanted.pool(choice);
            let ready = ready_at(&state.pools, control, &pool, launch.at).max(now);
            units.push(Unit {
                leaves: !health.counts_on(id, launch),
                ..Unit::coming(market, needs, &pool, ready, choice.price)
            });
        }
    }
    units
}
