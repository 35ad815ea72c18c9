//! What the machines of a simulated market cost. All amounts come from the core's billing function.

use rebound_core::limits::BILLED_MIN;
use rebound_core::policy::Commitment;
use rebound_core::policy::{HOUR, Step, Terms, bill};
use rebound_core::state::hour_of;
use rebound_core::types::{Market, MicroUsd, Pool, Time};
use serde::Serialize;

use super::SimMarket;
use super::paid::free;
use crate::cloud::{Instance, SimCloud};

/// The bill of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The machine's id.
    pub machine: String,
    /// The name of the machine's pool.
    pub pool: String,
    /// The machine's pool.
    #[serde(skip)]
    pub of: Pool,
    /// Start of the first period in which the machine ran, in µs since 1970.
    pub from_us: u64,
    /// End of the last period in which the machine ran, in µs since 1970.
    pub to_us: u64,
    /// Cost of the machine, in millionths of USD.
    pub micro_usd: u64,
    /// What the machine would have cost on demand in the same time, in millionths of USD.
    pub on_demand_micro_usd: u64,
    /// Whether EC2 took the machine back.
    pub taken: bool,
}

/// The bill of all machines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Cost {
    /// Total cost, in millionths of USD.
    pub micro_usd: u64,
    /// What the same machines would have cost on demand in the same time, in millionths of USD.
    pub on_demand_micro_usd: u64,
    /// Number of machines that EC2 took back.
    pub taken: u64,
    /// One line for each machine that ever ran.
    pub lines: Vec<Line>,
}

/// What all machines cost in each of the last `hours` complete hours. Each pair is an hour, counted from 1970, and its
/// cost in millionths of USD. Hours without cost are left out.
pub fn by_hour(sim: &SimCloud, market: &SimMarket, now: Time, hours: u64) -> Vec<(u64, u64)> {
    let this = hour_of(now);
    let up_to = |hour: u64| cost(sim, market, Time(hour.saturating_mul(HOUR))).micro_usd;
    let first = this.saturating_sub(hours);
    let mut before = up_to(first);
    let each = (first..this).map(|hour| {
        let after = up_to(hour + 1);
        let spent = after.saturating_sub(std::mem::replace(&mut before, after));
        (hour, spent)
    });
    each.filter(|(_, spent)| *spent > 0).collect()
}

/// Cost of a machine's volume while the machine was stopped, in millionths of USD.
pub(super) fn volumes(sim: &SimCloud, one: &Instance, until: Time) -> u64 {
    let ended = one.ended.map_or(until.0, |(at, _)| at).min(until.0);
    let begins = one.ran.iter().skip(1).map(|(from, _)| *from);
    let again = begins
        .chain(one.stopped.is_none().then_some(one.runs))
        .chain([ended]);
    let stood = one
        .ran
        .iter()
        .zip(again)
        .map(|((_, stopped), again)| again.min(ended).saturating_sub(*stopped));
    stood.map(|us| rebound_core::policy::cost(sim.volume, us)).sum()
}

/// The periods in which a machine ran, up to `until`.
pub(super) fn spans(one: &Instance, until: Time) -> Vec<(Time, Time)> {
    let ended = one.ended.map_or(until.0, |(at, _)| at);
    let last = one.stopped.is_none().then_some((one.runs, ended));
    let runs = one.ran.iter().copied().chain(last);
    let runs = runs.map(|(from, to)| (Time(from), Time(to.min(until.0))));
    runs.filter(|(from, to)| to > from).collect()
}

/// Cost of all machines up to `until`, under the market's own billing terms.
pub fn cost(sim: &SimCloud, market: &SimMarket, until: Time) -> Cost {
    cost_by(&market.terms, &[], sim, market, until)
}

/// Cost of all machines up to `until`, under these billing terms and commitments. Machines covered by a commitment cost
/// only their volume and address; the price of the commitment itself is not included.
pub fn cost_by(
    terms: &Terms,
    commitments: &[Commitment],
    sim: &SimCloud,
    market: &SimMarket,
    until: Time,
) -> Cost {
    let mut all = Cost::default();
    let machines: Vec<(&Pool, Vec<(Time, Time)>)> = if commitments.is_empty() {
        Vec::new()
    } else {
        sim.all_machines()
            .map(|(_, one)| (&one.pool, spans(one, until)))
            .collect()
    };
    let mut free = free(commitments, &machines).into_iter();
    for (id, one) in sim.all_machines() {
        let taken = one.ended.is_some_and(|(_, taken)| taken);
        let free = free.next().unwrap_or_default();
        let runs = spans(one, until);
        let (Some((from, _)), Some((_, to))) = (runs.first().copied(), runs.last().copied()) else {
            continue;
        };
        let spot_pool = Pool {
            market: Market::Spot,
            ..one.pool.clone()
        };
        let on_demand = market.on_demand.get(&spot_pool).copied().unwrap_or(MicroUsd(0));
        let always = [Step {
            at: from,
            price: on_demand,
        }];
        let paid_for = but_for(&free, &runs, always[0]);
        // The price limit of a spot machine is its on-demand price, so it never costs more. Include price changes up to
        // the end of the minimum billed minute.
        let steps = market.spot.get(&spot_pool).map_or(&[][..], |steps| &steps[..]);
        let first = steps.partition_point(|step| step.at <= from).saturating_sub(1);
        let last = steps.partition_point(|step| step.at.0 <= to.0 + BILLED_MIN);
        let bounded: Vec<Step> = steps[first..last.max(first)]
            .iter()
            .map(|step| Step {
                price: step.price.min(on_demand),
                ..*step
            })
            .collect();
        let steps = match one.pool.market {
            Market::Spot => &bounded[..],
            _ => &paid_for[..],
        };
        let mut paid = volumes(sim, one, until);
        let mut instead = paid;
        for (from, to) in runs {
            let free = taken && one.pool.market == Market::Spot;
            paid += bill(terms, steps, from, to, free).total();
            instead += bill(terms, &always, from, to, false).total();
        }
        all.micro_usd += paid;
        all.on_demand_micro_usd += instead;
        all.taken += u64::from(taken);
        all.lines.push(Line {
            machine: id.0.clone(),
            pool: rebound_pricer::pool::text(&one.pool),
            of: one.pool.clone(),
            from_us: from.0,
            to_us: to.0,
            micro_usd: paid,
            on_demand_micro_usd: instead,
            taken,
        });
    }
    all
}

/// The on-demand price over time, with 0 in the periods that a commitment covers.
fn but_for(free: &[(Time, Time)], runs: &[(Time, Time)], price: Step) -> Vec<Step> {
    let mut steps = vec![price];
    let mut step = |at: Time, price: MicroUsd| {
        steps.retain(|step| step.at != at);
        steps.push(Step { at, price });
    };
    for (from, to) in free {
        step(*from, MicroUsd(0));
        // If the machine ends when the coverage ends, leave the price at 0: the commitment also covers what is left of
        // the minimum billed minute.
        if !runs.iter().any(|(_, end)| end == to) {
            step(*to, price.price);
        }
    }
    // After a restart the machine is charged again, unless a commitment covers it from that moment on.
    for (from, _) in runs
        .iter()
        .skip(1)
        .filter(|(from, _)| !free.iter().any(|(at, _)| at == from))
    {
        step(*from, price.price);
    }
    steps.sort_by_key(|step| step.at);
    steps
}
