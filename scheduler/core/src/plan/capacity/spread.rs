//! Computes how many machines to buy in each pool. Start with [`spread`]. First it buys as many machines as the work
//! keeps fully busy, in the best pools, spread over as many pools as the policy's `share` requires. The remaining work
//! is too little for one more such machine, so it goes to the machines that cost least for the time they are needed.

use std::collections::BTreeMap;

use super::headroom::{FreeVcpus, Headroom};
use super::offers::Offer;
use super::shortfall::{RATE, but_the_last};
use crate::limits::LAUNCHES_PER_PLAN_MAX;
use crate::policy::bill::cost;
use crate::policy::{BuyingPolicy, WHOLE};
use crate::types::Pool;

/// A cost limit for spreading a purchase over pools: how much more than the best pool the other pools may cost.
#[derive(Clone, Copy)]
pub(super) struct CostLimit {
    /// What counts as expensive.
    costs: fn(&Offer) -> u64,
    /// The highest cost allowed, in thousandths of the cost in the purchase's best pool.
    max: u64,
}

impl CostLimit {
    /// A photo may cost up to 50 % more than in the best pool.
    pub const ANY: CostLimit = CostLimit {
        costs: |row| row.total,
        max: 1_500,
    };
    /// A photo may cost up to 10 % more than in the best pool. Used for machines that process a backlog: most run for
    /// only minutes, so they rarely lose their pool and gain little from being spread.
    pub const ALIKE: CostLimit = CostLimit {
        max: 1_100,
        ..CostLimit::ANY
    };
    /// A machine's hourly price may be up to 50 % higher than in the best pool. Used for machines that may sit idle.
    pub const BY_PRICE: CostLimit = CostLimit {
        costs: |row| row.price().0,
        max: 1_500,
    };

    pub fn allows(self, first: &Offer, offer: &Offer) -> bool {
        (self.costs)(offer) <= (self.costs)(first).saturating_mul(self.max) / 1_000
    }
}

/// Maximum number of limited pools that one plan buys in. A pool is limited if only a certain number of machines may be
/// bought there. Each limited pool needs its own call to the cloud, and enough calls must remain for the unlimited
/// pools. Pools that a commitment pays for may be used beyond this maximum.
const PROBES: usize = LAUNCHES_PER_PLAN_MAX as usize / 2;
/// Maximum number of smaller machines to buy for leftover work that would not fill one machine of the best pool.
const FEW: u32 = 4;

/// The work or the machines that a purchase must cover.
#[derive(Clone, Copy, Debug)]
pub(super) enum Want {
    /// A number of machines, however fast they are.
    Machines(u32),
    /// A total rate in photos per 10^12 µs, and the number of µs for which that rate is needed.
    Rate(u128, u64),
    /// Photos that are due `within` µs from now. Their amount is given as a rate and a duration: processing them takes
    /// `lasts` µs at the total rate `rate`, in photos per 10^12 µs.
    Photos { rate: u128, lasts: u64, within: u64 },
}

impl Want {
    /// All that is wanted: a number of machines, or a rate in photos per 10^12 µs.
    pub fn whole(self) -> u128 {
        match self {
            Want::Machines(count) => u128::from(count),
            Want::Rate(rate, _) | Want::Photos { rate, .. } => rate,
        }
    }

    /// The part of [`whole`](Self::whole) that one machine of a pool covers; 0 if the machine would be ready too late.
    pub fn done_by(self, offer: &Offer) -> u128 {
        match self {
            Want::Machines(_) => 1,
            Want::Rate(..) => offer.rate(),
            Want::Photos { lasts, within, .. } => {
                let time = match within.saturating_sub(offer.ready) {
                    0 => 0,
                    time => but_the_last(time, offer.slowest_photo()),
                };
                offer.rate() * u128::from(time) / u128::from(lasts.max(1))
            }
        }
    }
}

/// How many machines a plan has requested so far, in pools in which their number is limited.
#[derive(Debug, Default)]
pub(super) struct Requested(BTreeMap<Pool, u32>);

impl Requested {
    /// How many more machines of a pool may be requested.
    fn headroom(&self, offer: &Offer) -> u32 {
        if !offer.is_limited() {
            return u32::MAX;
        }
        let before = self.0.get(offer.pool).copied();
        if before.is_none() && !offer.committed && self.0.len() >= PROBES {
            return 0;
        }
        offer.max.saturating_sub(before.unwrap_or(0))
    }

    fn record(&mut self, offer: &Offer, machines: u32) {
        if offer.is_limited() {
            *self.0.entry(offer.pool.clone()).or_default() += machines;
        }
    }
}

struct Spread<'s, 'r> {
    offers: &'s [Offer<'r>],
    want: Want,
    policy: &'s BuyingPolicy,
    cost_limit: CostLimit,
    requested: &'s mut Requested,
    free: FreeVcpus,
    /// For each row: the part of `want` that one machine of the row's pool does.
    does: Vec<u128>,
    counts: Vec<u32>,
}

/// The number of machines to buy in each row's pool. Together they do what is wanted, as far as the limits allow.
pub(super) fn spread(
    offers: &[Offer],
    want: Want,
    policy: &BuyingPolicy,
    cost_limit: CostLimit,
    room: &mut Headroom,
) -> Vec<u32> {
    let mut all = Spread {
        offers,
        want,
        policy,
        cost_limit,
        requested: &mut room.requested,
        free: room.free.clone(),
        does: offers.iter().map(|offer| want.done_by(offer)).collect(),
        counts: vec![0; offers.len()],
    };
    let mut left = want.whole();
    while left > 0 {
        let Some(first) = (0..offers.len()).find(|at| all.headroom(*at) > 0) else {
            break;
        };
        left = if left >= all.does[first] && !offers[first].committed {
            all.whole(first, left)
        } else {
            all.rest(first, left)
        };
    }
    all.share_among_zones();
    all.counts
}

impl Spread<'_, '_> {
    fn headroom(&self, at: usize) -> u32 {
        match self.does[at] {
            0 => 0,
            _ => self
                .requested
                .headroom(&self.offers[at])
                .min(self.free.machines(&self.offers[at])),
        }
    }

    /// How long a machine of the row's pool would work on the wanted photos, in µs. Returns 1 if a number of machines
    /// or a rate is wanted. `beside` uses this to skip pools whose machines would work less than half as long as those
    /// of the leading pool.
    fn works(&self, at: usize) -> u128 {
        match self.want {
            Want::Photos { lasts, .. } => {
                self.does[at].saturating_mul(u128::from(lasts)) / self.offers[at].rate().max(1)
            }
            _ => 1,
        }
    }

    /// Adds machines of a row's pool, as far as the limits allow. Returns how much work is still missing.
    fn add(&mut self, at: usize, machines: u128, left: u128) -> u128 {
        let machines = u32::try_from(machines).unwrap_or(u32::MAX).min(self.headroom(at));
        self.requested.record(&self.offers[at], machines);
        self.free.take(&self.offers[at], machines);
        self.counts[at] = self.counts[at].saturating_add(machines);
        left.saturating_sub(u128::from(machines) * self.does[at])
    }

    /// The pools that a purchase is spread over: `lead`, and pools with machines of the same size at about the same
    /// cost. If no other pool has that size and `other_sizes` is set, pools with other sizes are used instead.
    fn beside(&self, lead: usize, max: usize, other_sizes: bool) -> Vec<usize> {
        let first = &self.offers[lead];
        let near = |at: &usize| {
            let offer = &self.offers[*at];
            *at != lead
                && self.cost_limit.allows(first, offer)
                && self.headroom(*at) > 0
                && self.works(*at).saturating_mul(2) >= self.works(lead)
                && self.may_follow(first, offer)
        };
        let same = |at: &usize| self.offers[*at].vcpus == first.vcpus;
        let near: Vec<usize> = (0..self.offers.len()).filter(near).collect();
        let (alike, others): (Vec<usize>, Vec<usize>) = near.into_iter().partition(same);
        let others = others.into_iter().filter(|_| other_sizes && alike.is_empty());
        std::iter::once(lead)
            .chain(others)
            .chain(alike.iter().copied())
            .take(max.max(1))
            .collect()
    }

    /// True if a purchase in the pool `first` may also use the pool `offer`. Both must have the same rank in the
    /// policy's list of fallbacks, and no commitment may pay for `offer`. If `first` is in the photos' region, `offer`
    /// must be too.
    fn may_follow(&self, first: &Offer, offer: &Offer) -> bool {
        offer.step == first.step && (first.away || !offer.away) && !offer.committed
    }

    /// Moves machines to the same type in another zone, at about the same cost, until no zone has over half of them.
    fn share_among_zones(&mut self) {
        let mut zones: BTreeMap<&str, u32> = BTreeMap::new();
        let bought: Vec<usize> = (0..self.offers.len()).filter(|at| self.counts[*at] > 0).collect();
        for &at in &bought {
            let machines = zones.entry(&self.offers[at].pool.zone_id).or_default();
            *machines = machines.saturating_add(self.counts[at]);
        }
        let all = zones
            .values()
            .fold(0, |sum: u32, machines| sum.saturating_add(*machines));
        // An operator who lets one pool have more than half lets its zone have that too.
        let most =
            (u64::from(all) * u64::from(self.policy.share.max(WHOLE / 2))).div_ceil(WHOLE.into()) as u32;
        for &from in bought.iter().rev() {
            let own = &self.offers[from];
            let excess = zones[own.pool.zone_id.as_str()]
                .saturating_sub(most)
                .min(self.counts[from]);
            let is_twin = |to: &usize| {
                let other = &self.offers[*to];
                other.pool.instance_type == own.pool.instance_type
                    && (other.pool.market, &other.pool.region) == (own.pool.market, &own.pool.region)
                    && other.pool.zone_id != own.pool.zone_id
                    && other.max == u32::MAX
                    && CostLimit::ALIKE.allows(own, other)
                    && self.may_follow(own, other)
                    && self.does[*to].saturating_mul(2) >= self.does[from]
            };
            if excess > 0
                && !own.committed
                && let Some(to) = (0..self.offers.len()).find(is_twin)
            {
                self.counts[from] -= excess;
                self.counts[to] += excess;
                zones
                    .entry(&own.pool.zone_id)
                    .and_modify(|machines| *machines -= excess);
            }
        }
    }

    fn parts(&self) -> usize {
        WHOLE.div_ceil(self.policy.share.max(1)) as usize
    }

    /// Buys as many machines as the work `left` keeps fully busy, split equally between the pool `first` and similar
    /// pools. Returns the work that remains.
    fn whole(&mut self, first: usize, mut left: u128) -> u128 {
        let group = self.beside(first, self.parts(), true);
        let machines = (left / self.does[first]).min(self.free.machines(&self.offers[first]).into());
        let part = (machines * self.does[first]).div_ceil(group.len() as u128);
        let vcpus = self.offers[first].vcpus;
        for at in group {
            let does = self.does[at];
            // If this pool's machines have as many vCPUs as those of `first`, take at least one, provided that the work
            // left fills it. This spreads even a small purchase over several pools.
            let one = does <= left && self.offers[at].vcpus == vcpus;
            left = self.add(at, (part.min(left) / does).max(u128::from(one)), left);
        }
        left
    }

    /// Buys machines for the remaining work `left`, and returns what is still not covered. Called if that work would
    /// not fill one machine of the pool `first`, or if a commitment pays for that pool.
    fn rest(&mut self, first: usize, mut left: u128) -> u128 {
        if self.offers[first].committed {
            return self.add(first, left.div_ceil(self.does[first]), left);
        }
        let lead = self.cheapest(first, left).unwrap_or(first);
        let machines = left.div_ceil(self.does[lead]);
        let parts = self.parts().min(usize::try_from(machines).unwrap_or(usize::MAX));
        let group = self.beside(lead, parts, false);
        let part = left.div_ceil(group.len() as u128);
        for at in group {
            left = self.add(at, part.min(left).div_ceil(self.does[at]), left);
        }
        left
    }

    /// The pool whose machines do the rest of the work at the lowest cost; of those that cost the same, the one with
    /// the fewest vCPUs in total.
    fn cheapest(&self, first: usize, left: u128) -> Option<usize> {
        let first = &self.offers[first];
        let costs = |at: usize| {
            let offer = &self.offers[at];
            // A machine takes its share of all photos, however little was missing. So only a smaller one may be dearer.
            let is_dear = matches!(self.want, Want::Photos { .. })
                && offer.vcpus >= first.vcpus
                && !CostLimit::ALIKE.allows(first, offer);
            if self.headroom(at) == 0 || !self.may_follow(first, offer) || is_dear {
                return None;
            }
            let machines = u32::try_from(left.div_ceil(self.does[at])).ok()?;
            let vcpus = u64::from(offer.vcpus) * u64::from(machines);
            (machines <= self.headroom(at).min(FEW)).then(|| (self.costs(offer, machines, left), vcpus, at))
        };
        let all = (0..self.offers.len()).filter_map(costs);
        all.min().map(|(_, _, at)| at)
    }

    /// What machines of a row's pool cost for the remaining work, in millionths of USD. For `Want::Photos`, this is the
    /// cost of processing the photos, plus the machines' boot time and their idle time before release.
    fn costs(&self, offer: &Offer, machines: u32, left: u128) -> u64 {
        let price = offer.hourly(machines);
        match self.want {
            Want::Machines(_) => price.0,
            Want::Rate(_, lasts) => cost(price, lasts),
            Want::Photos { lasts, .. } => {
                let photos = left * u128::from(lasts) / RATE;
                let photos = photos * u128::from(offer.rank(self.policy)) / 1_000;
                cost(price, offer.overhead(self.policy))
                    .saturating_add(u64::try_from(photos).unwrap_or(u64::MAX))
            }
        }
    }
}
