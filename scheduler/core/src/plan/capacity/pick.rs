//! Chooses the pools in which to buy the missing machines. Pools with the lowest cost per thousand photos come first. A
//! purchase is spread over several pools if they cost about the same. The caps limit the purchase. Start with [`pick`].

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::floor::Floor;
use super::offers::{Other, Row, rows};
use super::places::leave_small;
use super::size::{self, but_the_last};
use super::spread::{Asked, Near, Want, spread};
use super::{Buy, Capped, Gap, NotChosen, Sizing, worth};
use crate::limits::{CHOICES_PER_LAUNCH_MAX, LAUNCHES_PER_PLAN_MAX, MACHINES_MAX, MACHINES_PER_LAUNCH_MAX};
use crate::plan::fleet::{Fleet, Place, Unit};
use crate::policy::bill::cost;
use crate::policy::schedule::QUARTER;
use crate::policy::{BuyingPolicy, Escape};
use crate::state::fleet::buying::Committed;
use crate::state::fleet::launches::{Choice, Wanted};
use crate::types::{EnvId, Market, MicroUsd, Time};

/// How many machines the caps still allow while a plan is made.
pub(super) struct Room<'a> {
    fleet: &'a Fleet,
    used: Committed,
    canary: u64,
    instances: (u32, Capped),
    /// Each environment's remaining budget ([`Fleet::left`]), minus the cost of what this plan buys.
    left: BTreeMap<EnvId, u64>,
    asked: Asked,
}

impl Room<'_> {
    pub fn new(now: Time, fleet: &Fleet) -> Room<'_> {
        let unproven = fleet
            .units
            .iter()
            .filter(|unit| unit.worker.is_none() && !unit.leaves)
            .count() as u64;
        let proven = fleet.control.proven >= fleet.control.scaling.template;
        let canary = u64::from(fleet.control.scaling.brakes.canary).saturating_sub(unproven);
        Room {
            fleet,
            used: fleet.committed,
            canary: if proven { u64::MAX } else { canary },
            instances: super::floor::instances_max(now, fleet),
            left: fleet.left.clone(),
            asked: Asked::default(),
        }
    }

    /// True while no machine of a new image version has joined: until then, only a few such machines may be bought.
    pub fn is_trial(&self) -> bool {
        self.canary < u64::MAX
    }

    /// The cap that a launch for an environment would exceed, if any.
    fn breaks(&self, env: EnvId, wanted: &Wanted) -> Option<Capped> {
        let caps = &self.fleet.control.scaling.caps;
        let (burn, vcpus) = wanted.dearest(&self.fleet.control.scaling.billing);
        let ahead = cost(MicroUsd(self.used.burn.saturating_add(burn)), caps.committed);
        let (hour, day) = self.fleet.spent;
        let instances = self.used.instances + u64::from(wanted.count);
        let own = self.left.get(&env).copied().unwrap_or(u64::MAX);
        match () {
            () if u64::from(wanted.count) > self.canary => Some(Capped::Canary),
            () if instances > u64::from(self.instances.0).min(MACHINES_MAX as u64) => Some(self.instances.1),
            () if self.used.vcpus + vcpus > u64::from(caps.vcpus) => Some(Capped::Vcpus),
            () if hour.saturating_add(ahead) > caps.hour => Some(Capped::Hour),
            () if day.saturating_add(ahead) > caps.day => Some(Capped::Day),
            () if cost(MicroUsd(burn), caps.committed) > own => Some(Capped::Environment),
            () => None,
        }
    }

    /// Reduces a launch to what the caps allow. Also returns the cap that one more machine would exceed; `None` if the
    /// whole launch is allowed.
    pub fn fit(&self, env: EnvId, wanted: Wanted) -> (Wanted, Option<Capped>) {
        let Some(mut capped) = self.breaks(env, &wanted) else {
            return (wanted, None);
        };
        let of = |count: u32| Wanted {
            count,
            ..wanted.clone()
        };
        // Binary search for the largest number of machines that the caps allow: `fits` is allowed, `breaks` is too
        // many.
        let (mut fits, mut breaks) = (0, wanted.count);
        while breaks - fits > 1 {
            let middle = fits + (breaks - fits) / 2;
            match self.breaks(env, &of(middle)) {
                None => fits = middle,
                Some(cap) => (breaks, capped) = (middle, cap),
            }
        }
        (of(fits), Some(capped))
    }

    fn reserve(&mut self, env: EnvId, wanted: &Wanted) {
        let (burn, vcpus) = wanted.dearest(&self.fleet.control.scaling.billing);
        let reserved = cost(MicroUsd(burn), self.fleet.control.scaling.caps.committed);
        if let Some(left) = self.left.get_mut(&env) {
            *left = left.saturating_sub(reserved);
        }
        self.used.instances += u64::from(wanted.count);
        self.used.vcpus += vcpus;
        self.used.burn = self.used.burn.saturating_add(burn);
        self.canary = self.canary.saturating_sub(u64::from(wanted.count));
    }
}

/// Reduces a launch to what the cluster-wide caps allow. `others` are launches that are requested at the same time and
/// count against the caps too. Also returns the cap that reduced the launch.
pub fn within_caps<'a>(
    now: Time,
    fleet: &Fleet,
    others: impl Iterator<Item = &'a Wanted>,
    wanted: Wanted,
) -> (Wanted, Option<Capped>) {
    let mut room = Room::new(now, fleet);
    others.for_each(|other| room.reserve(EnvId::default(), other));
    room.fit(EnvId::default(), wanted)
}

/// Plans launches for the photos that lack machines (`gaps`), earliest deadline first. If that yields no launch, plans
/// launches for one floor (a minimum of machines) that is not met.
pub fn pick(now: Time, fleet: &Fleet, gaps: &[Gap], floors: &[Floor]) -> Vec<Buy> {
    let mut room = Room::new(now, fleet);
    let mut gaps: Vec<&Gap> = gaps.iter().collect();
    gaps.sort_by_key(|gap| gap.missing.first().map(|(due, _)| *due));
    let mut buys: Vec<(Buy, Vec<Share>)> = Vec::new();
    let late = LazyCell::new(|| size::late(now, fleet));
    for gap in gaps {
        buys.extend(for_gap(now, fleet, gap, &late, &mut room));
    }
    if buys.is_empty() {
        // Buy for one floor (a minimum of machines) at a time: its machines may meet the other floors too.
        let mut each = floors.iter().map(|floor| for_floor(now, fleet, floor, &mut room));
        buys = each.find(|buys| !buys.is_empty()).unwrap_or_default();
    }
    buys.truncate(LAUNCHES_PER_PLAN_MAX as usize);
    let mut left = LAUNCHES_PER_PLAN_MAX as usize - buys.len();
    let apart = buys.into_iter().flat_map(|(buy, shares)| {
        let zones = by_zone(&buy.wanted, &shares);
        // A plan may contain only a limited number of launches. If too few remain to give each zone its own launch,
        // keep one launch that names all zones. Otherwise the limit would leave some photos without machines.
        let Some(less) = (left + 1).checked_sub(zones.len()) else {
            return vec![buy];
        };
        left = less;
        let because = buy.because;
        let one = |(wanted, first): (Wanted, Share)| Buy {
            wanted,
            because: Sizing {
                chosen: MicroUsd(first.total),
                escape: first.escape,
                ..because.clone()
            },
        };
        zones.into_iter().map(one).collect()
    });
    apart.collect()
}

/// What prevents buying one machine for photos that would be late.
pub enum Obstacle {
    /// Nothing prevents the purchase, or it only waits until the speed of an instance type is measured.
    None,
    /// A cap on machines or money is reached.
    Cap(Capped),
    /// No known pool can run the photos.
    NoPool,
    /// No machine may be bought in any pool now. If some pools are closed: the earliest time at which a machine from
    /// one of them could be ready.
    Closed(Option<Time>),
    /// A schedule wants other instance types than those available.
    Schedule,
}

/// What prevents buying one machine for photos that would be late (`gap`).
pub fn obstacle(now: Time, fleet: &Fleet, gap: &Gap) -> Obstacle {
    if !fleet.market.speeds.contains_key(&gap.recogniser) {
        // These are the recogniser's first photos, so the market data does not cover it yet. The next update of that
        // data will say which pools can run it.
        return Obstacle::None;
    }
    let (rows, others) = rows(now, fleet, &gap.recogniser, &gap.place);
    if let Some(row) = rows.first() {
        return Room::new(now, fleet)
            .breaks(gap.env, &alone(row, 1))
            .map_or(Obstacle::None, Obstacle::Cap);
    }
    let any = |wanted: NotChosen| others.iter().any(|(_, _, why)| *why == wanted);
    match () {
        () if others.is_empty() => return Obstacle::NoPool,
        () if any(NotChosen::Closed) => {}
        // While an instance type's speed is unknown, only one machine of that type is bought, to measure it. That
        // machine is already requested or working, so there is no shortage to report.
        () if any(NotChosen::Unmeasured) => return Obstacle::None,
        () if any(NotChosen::Schedule) => return Obstacle::Schedule,
        () => {}
    }
    let opens = others
        .iter()
        .filter(|(_, _, why)| *why == NotChosen::Closed)
        .filter_map(|(pool, ..)| fleet.pools.get(pool))
        .filter_map(|record| Some((record.closed_until?, record.ready_p90())));
    let ready = opens.map(|(opens, ready)| {
        let ready = ready.unwrap_or(fleet.control.scaling.ready);
        Time(opens.max(now).0.saturating_add(ready))
    });
    Obstacle::Closed(ready.min())
}

/// True if the cluster-wide caps allow some of the machines that the photos of `gap` lack, but not all of them.
pub fn is_capped(now: Time, fleet: &Fleet, gap: &Gap) -> bool {
    let (rows, _) = rows(now, fleet, &gap.recogniser, &gap.place);
    let Some(first) = rows.iter().find(|row| !row.committed) else {
        return false;
    };
    let (want, ..) = wants(now, gap, first, &fleet.control.scaling);
    let machines = want.whole().checked_div(want.done_by(first)).unwrap_or(0);
    let machines = u32::try_from(machines).unwrap_or(u32::MAX).max(1);
    let (fits, capped) = Room::new(now, fleet).fit(gap.env, alone(first, machines));
    fits.count > 0 && capped.is_some_and(|cap| cap != Capped::Environment)
}

/// For photos that lack machines (`gap`), returns the throughput that new machines must add, the µs until a machine of
/// the best pool (`first`) is ready, and the deadline that needs the highest throughput.
fn wants(now: Time, gap: &Gap, first: &Row, scaling: &BuyingPolicy) -> (Want, u64, Time) {
    let (rate, due) = gap.rate(now, first.ready, first.last(), scaling.late_within);
    let within = due.0.saturating_sub(now.0);
    let want = Want::Photos {
        rate: scaling.with_spare(rate),
        lasts: but_the_last(within.saturating_sub(first.ready), first.last()),
        within,
    };
    (want, first.ready, due)
}

/// Plans launches for one group of photos that lack machines (`gap`). For the parameter `late`, see [`Gap::late`].
fn for_gap<F: FnOnce() -> Vec<Gap>>(
    now: Time,
    fleet: &Fleet,
    gap: &Gap,
    late: &LazyCell<Vec<Gap>, F>,
    room: &mut Room,
) -> Vec<(Buy, Vec<Share>)> {
    let scaling = &fleet.control.scaling;
    let (mut rows, others) = rows(now, fleet, &gap.recogniser, &gap.place);
    let Some(first) = rows.first() else {
        return Vec::new();
    };
    let (want, ..) = wants(now, gap, first, scaling);
    let best = gap
        .sooner
        .or_else(|| worth::in_time(fleet, gap, &rows, room, want));
    let other_size = match best {
        Some(best) => {
            let is_large = first.quote.vcpus > best.vcpus;
            let large = is_large.then(|| (first.pool.clone(), MicroUsd(first.total), NotChosen::TooLarge));
            rows.retain(|row| row.committed || row.quote.vcpus == best.vcpus);
            large
        }
        None => leave_small(&mut rows, want, gap.env, room),
    };
    let Some(first) = rows.first() else {
        return Vec::new();
    };
    let (want, ready_in, due) = wants(now, gap, first, scaling);
    let want = match (best, want) {
        (Some(best), _) if gap.sooner.is_some() => Want::Machines(best.machines),
        (Some(best), Want::Photos { rate, lasts, within }) => {
            let rate = rate.max(want.done_by(first) * u128::from(best.machines));
            Want::Photos { rate, lasts, within }
        }
        _ => want,
    };
    let counts = spread(&rows, want, scaling, Near::ALIKE, &mut room.asked);
    let machines: u32 = counts.iter().sum();
    let have = fleet.units.iter().filter(|unit| !unit.leaves).count() as u32;
    let instead_of = other_size.or_else(|| others.first().cloned());
    let instead_of = instead_of.or_else(|| passed_over(&rows, &counts));
    let (missing, due) = gap.late(due, late);
    let mut buys = Vec::new();
    for Group { lead, wanted, shares } in groups(&rows, &counts, scaling.template) {
        let (wanted, capped) = room.fit(gap.env, wanted);
        if wanted.count == 0 {
            continue;
        }
        room.reserve(gap.env, &wanted);
        let because = Sizing {
            spec: gap.spec,
            env: gap.env,
            photos: gap.photos,
            missing,
            due,
            ready_in,
            machines,
            have,
            capped,
            chosen: MicroUsd(lead.total),
            instead_of: instead_of.clone(),
            ahead: None,
            escape: lead.escape,
            committed: lead.committed,
        };
        buys.push((Buy { wanted, because }, shares));
    }
    buys
}

/// The best pool in which machines could have been bought but were not, with the reason.
fn passed_over(rows: &[Row], counts: &[u32]) -> Option<Other> {
    let with = |some: bool| {
        let mut all = rows.iter().zip(counts);
        all.find(|(_, count)| (**count > 0) == some).map(|(row, _)| row)
    };
    let (chosen, next) = (with(true)?, with(false)?);
    let why = match () {
        () if next.of_type.is_some() => NotChosen::Unmeasured,
        () if next.total <= chosen.total && next.quote.vcpus > chosen.quote.vcpus => NotChosen::TooLarge,
        () => NotChosen::Dearer,
    };
    Some((next.pool.clone(), MicroUsd(next.total), why))
}

/// Launches for the machines that are missing to reach a floor (a minimum of machines).
fn for_floor(now: Time, fleet: &Fleet, floor: &Floor, room: &mut Room) -> Vec<(Buy, Vec<Share>)> {
    let scaling = &fleet.control.scaling;
    let (mut rows, others) = rows(now, fleet, &floor.recogniser, &Place::default());
    rows.retain(|row| floor.takes(row.pool));
    // Of two machines that cost the same for a photo, prefer the smaller one: the amount of work is unknown, and a
    // small machine wastes less.
    rows.sort_by_key(|row| (!row.committed, row.step, row.rank(scaling), row.quote.vcpus));
    let Some(first) = rows.first() else {
        return Vec::new();
    };
    let ready_in = first.ready;
    let stays = |unit: &&Unit| !super::rebound::is_dear(fleet, &unit.pool);
    let (machines, rate) = super::floor::have(fleet, floor, fleet.units.iter().filter(stays));
    // Add the policy's spare percentage only if throughput is below the required minimum (`floor.rate`). A lack of
    // spare capacity alone causes no purchase.
    let missing = match rate < floor.rate {
        true => Want::Rate(scaling.with_spare(floor.rate) - rate, QUARTER),
        false => Want::Machines(floor.machines.saturating_sub(machines)),
    };
    let (small, counts) = match missing {
        Want::Machines(_) => (
            None,
            cheapest_machines(&mut rows, missing, scaling, &mut room.asked),
        ),
        _ => {
            let small = leave_small(&mut rows, missing, EnvId::default(), room);
            (small, spread(&rows, missing, scaling, Near::ANY, &mut room.asked))
        }
    };
    let lacking: u32 = counts.iter().sum();
    // Work that has not come yet belongs to no environment.
    let nobody = EnvId::default();
    let mut buys = Vec::new();
    for Group { lead, wanted, shares } in groups(&rows, &counts, scaling.template) {
        let (wanted, capped) = room.fit(nobody, wanted);
        if wanted.count == 0 {
            continue;
        }
        room.reserve(nobody, &wanted);
        let because = Sizing {
            ready_in,
            machines: lacking,
            have: machines,
            capped,
            chosen: MicroUsd(lead.total),
            instead_of: small.clone().or_else(|| others.first().cloned()),
            ahead: Some(floor.because.clone()),
            due: now,
            escape: lead.escape,
            committed: lead.committed,
            ..Sizing::default()
        };
        buys.push((Buy { wanted, because }, shares));
    }
    buys
}

/// How many machines to buy in each row's pool when the goal is a number of machines, not a throughput. These machines
/// may sit idle, and a large one would waste the most. So pools are ranked by price per machine, not by cost per photo.
fn cheapest_machines(rows: &mut [Row], want: Want, scaling: &BuyingPolicy, asked: &mut Asked) -> Vec<u32> {
    rows.sort_by_key(|row| {
        (
            !row.committed,
            row.price(),
            row.step,
            row.rank(scaling),
            row.quote.vcpus,
        )
    });
    spread(rows, want, scaling, Near::BY_PRICE, asked)
}

/// Machines that can be bought in one launch. The cloud may start any mix of the pools that a launch names, so
/// [`by_zone`] usually splits the launch into one per zone.
struct Group<'r, 'a> {
    /// The group's first pool. The launch's explanation gives this pool's cost and why it was chosen, unless the launch
    /// is split by zone.
    lead: &'r Row<'a>,
    wanted: Wanted,
    /// The intended number of machines in each pool that the launch names.
    shares: Vec<Share>,
}

/// The intended number of machines in one pool that a launch names, and the reason for it.
#[derive(Clone, Copy)]
struct Share {
    machines: u32,
    /// Cost of a thousand photos in the pool, in millionths of USD.
    total: u64,
    escape: Option<Escape>,
}

/// Divides a purchase into groups: one for each region, market and machine size. Each pool in which only a limited
/// number of machines may be bought is a group of its own.
fn groups<'r, 'a>(rows: &'r [Row<'a>], counts: &[u32], template: u32) -> Vec<Group<'r, 'a>> {
    let mut groups: BTreeMap<(&str, Market, u32, usize), Vec<usize>> = BTreeMap::new();
    for (at, row) in rows.iter().enumerate().filter(|(at, _)| counts[*at] > 0) {
        let alone = if row.is_limited() { at } else { usize::MAX };
        groups
            .entry((&row.pool.region, row.pool.market, row.quote.vcpus, alone))
            .or_default()
            .push(at);
    }
    let mut all: Vec<Vec<usize>> = groups.into_values().collect();
    all.sort_by_key(|members| members[0]);
    let group = |members: Vec<usize>| {
        let lead = &rows[members[0]];
        let count = members.iter().map(|at| counts[*at]).fold(0, u32::saturating_add);
        let named = || members.iter().take(CHOICES_PER_LAUNCH_MAX);
        Group {
            lead,
            wanted: Wanted {
                region: lead.pool.region.clone(),
                market: lead.pool.market,
                count: count.min(MACHINES_PER_LAUNCH_MAX),
                choices: named().map(|at| choice(&rows[*at])).collect(),
                template,
            },
            shares: named()
                .map(|at| Share {
                    machines: counts[*at],
                    total: rows[*at].total,
                    escape: rows[*at].escape,
                })
                .collect(),
        }
    };
    all.into_iter().map(group).collect()
}

/// Splits a launch into one launch per zone. Each comes with the `Share` of its first pool, to explain the purchase.
/// Without the split, the cloud could start all machines in one zone, and so ignore the planned spread over pools. If
/// the caps have reduced the launch, each zone gets proportionally fewer machines.
fn by_zone(wanted: &Wanted, shares: &[Share]) -> Vec<(Wanted, Share)> {
    let mut zones: Vec<(u64, Vec<Choice>, Share)> = Vec::new();
    for (choice, share) in wanted.choices.iter().zip(shares) {
        let own = u64::from(share.machines);
        let mut known = zones.iter_mut();
        match known.find(|(_, choices, _)| choices[0].zone_id == choice.zone_id) {
            Some((meant, choices, _)) => {
                *meant += own;
                choices.push(choice.clone());
            }
            None => zones.push((own, vec![choice.clone()], *share)),
        }
    }
    let whole = zones.iter().map(|(meant, ..)| meant).sum::<u64>().max(1);
    let (mut meant_before, mut before) = (0, 0);
    let of = |(meant, choices, first): (u64, Vec<Choice>, Share)| {
        meant_before += meant;
        let up_to = (meant_before * u64::from(wanted.count)).div_ceil(whole) as u32;
        let count = up_to - std::mem::replace(&mut before, up_to);
        let wanted = Wanted {
            choices,
            count,
            ..wanted.clone()
        };
        (wanted, first)
    };
    let apart = zones.into_iter().map(of);
    apart.filter(|(wanted, _)| wanted.count > 0).collect()
}

/// A launch of machines from one pool, to check it against the caps.
pub(super) fn alone(row: &Row, count: u32) -> Wanted {
    Wanted {
        region: row.pool.region.clone(),
        market: row.pool.market,
        count,
        choices: vec![choice(row)],
        template: 0,
    }
}

pub(super) fn choice(row: &Row) -> Choice {
    Choice {
        zone_id: row.pool.zone_id.clone(),
        instance_type: row.pool.instance_type.clone(),
        vcpus: row.quote.vcpus,
        price: row.quote.price.min(row.quote.on_demand),
        bound: row.quote.on_demand,
    }
}
