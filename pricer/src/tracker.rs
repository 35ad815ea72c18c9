//! Builds the market view that the buying policy reads: the pools in which machines may be bought, their prices, and
//! how fast their machines are. Servers and the cost simulator both use this module. Call [`MarketTracker::ingest`]
//! with new prices, [`MarketTracker::ingest_experience`] with the cluster's experience, then [`MarketTracker::market`].

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::plan::{Basis, Family, Home, Learning, MarketView, PRICES_KNOWN, Quote, Speed};
use rebound_core::policy::{Terms, cost};
use rebound_core::types::{LaunchId, Market as Kind, MicroUsd, Pool, Resources, SECOND, Time};

use crate::advisor::Advice;
use crate::book::{Offer, PriceBook};
use crate::catalogue::Catalogue;
use crate::eligible::Limits;
use crate::error::FileError;
use crate::experience::{Experience, Totals};
use crate::health::{self, Feed, Health, IngestOutcome, ReportedPrice};
use crate::limits::POOLS_MAX;
use crate::money::ratio;
use crate::on_demand::OnDemand;
use crate::pool::{is_selected, on_demand};
use crate::priors::Estimates;
use crate::rank::{Photos, RankInputs, Row, rank};
use crate::risk::Risks;
use crate::series::Point;
use crate::throughput::{Need, Throughputs, family};
use crate::transfer::{Nat, Transfers};
use crate::zones::Zones;

/// Maximum number of recognisers for which pools are ranked. When one more is registered, all others are removed. Those
/// that still have work are registered again later.
pub const RECOGNISERS_MAX: usize = 64;
/// Length of the price history in the market view, in µs. The buying policy needs [`PRICES_KNOWN`] µs. Ten minutes are
/// added, because the policy uses the cluster's clock, which may be that far behind this server's clock.
pub const RECENT_WINDOW: u64 = PRICES_KNOWN + 600 * SECOND;
/// Maximum number of prices of one pool in the market view.
pub const RECENT_PRICES_MAX: usize = 256;
/// With photos of this size, in bytes, a thousand photos are one GB.
const GB_OF_A_THOUSAND: u64 = 1_000_000;
/// Maximum number of interruptions of one pool that one call of [`MarketTracker::ingest_experience`] counts.
const TAKEN_MAX: u64 = 1_000;
/// Assumed memory of a slot, in MiB, for a recogniser that does not state its needs.
pub const SLOT_MIB: u32 = 1_024;

/// Everything about the market that is configured or read from files at the start.
#[derive(Clone, Debug, Default)]
pub struct MarketSetup {
    /// Measured speeds of machines.
    pub throughputs: Throughputs,
    /// How often EC2 takes back machines of each type, according to its spot advisor, and EC2's placement scores.
    pub advice: Advice,
    /// On-demand prices of types in regions.
    pub on_demand: OnDemand,
    /// Limits on which machines may be used.
    pub limits: Limits,
    /// Patterns of the pools that may be used; empty allows all.
    pub pools: Vec<String>,
    /// Which photos pass through a NAT gateway.
    pub nat: Nat,
    /// The zones in which machines may be launched. If a region has no spot prices by the time [`Zones::from`], its
    /// on-demand pools become available without them.
    pub zones: Zones,
    /// The regions whose machines get no public address.
    pub private_regions: Vec<String>,
    /// Where the servers and their files are.
    pub home: Home,
}

/// Builds the market view that the buying policy reads; see the module.
pub struct MarketTracker {
    setup: MarketSetup,
    /// The speeds of `setup`, and over them those that the cluster knows.
    throughputs: Throughputs,
    book: PriceBook,
    feed: Feed,
    catalogue: Catalogue,
    /// The generation of machine images whose memory the catalogue has learnt.
    template: u32,
    terms: Terms,
    transfers: Transfers,
    /// What the usual photos of each recogniser need.
    needs: BTreeMap<String, Need>,
    /// Photos that need other resources than the usual ones of their recogniser.
    other_needs: Vec<(String, Resources)>,
    risks: Risks,
    /// Each pool's totals of launches, interruptions and machine time, as last added to `risks`. They keep an event
    /// from being counted twice.
    counted: BTreeMap<Pool, Totals>,
    /// Launches that got too few machines and were already added to `risks`, so that they are not counted twice.
    partial_launches: BTreeSet<LaunchId>,
}

impl MarketTracker {
    /// Creates a teller without any prices yet.
    ///
    /// # Errors
    ///
    /// If a built-in table is damaged.
    pub fn new(mut setup: MarketSetup) -> Result<MarketTracker, FileError> {
        let mut book = PriceBook::default();
        book.set_on_demand(std::mem::take(&mut setup.on_demand));
        Ok(MarketTracker {
            throughputs: setup.throughputs.clone(),
            setup,
            book,
            feed: Feed::new(),
            catalogue: Catalogue::built_in()?,
            template: 0,
            terms: Terms::default(),
            transfers: Transfers::built_in()?,
            needs: BTreeMap::new(),
            other_needs: Vec::new(),
            risks: Risks::default(),
            counted: BTreeMap::new(),
            partial_launches: BTreeSet::new(),
        })
    }

    /// Records reported prices. Implausible ones are left out and listed in the result. If too many are implausible,
    /// all are left out.
    pub fn ingest(&mut self, told: &[ReportedPrice], now: Time) -> IngestOutcome {
        self.feed.ingest(&mut self.book, told, now)
    }

    /// Replaces the on-demand prices.
    pub fn set_on_demand(&mut self, on_demand: OnDemand) {
        self.book.set_on_demand(on_demand);
    }

    /// Registers a recogniser that has work, with the resources of one slot.
    pub fn register_demand(&mut self, recogniser: &str, slot: &Resources) {
        if self.needs.len() >= RECOGNISERS_MAX && !self.needs.contains_key(recogniser) {
            self.needs.clear();
        }
        self.needs
            .insert(recogniser.to_owned(), Need::of(recogniser, slot));
    }

    /// Takes in what a cluster has observed: the recognisers that have work, measured speeds, and each pool's launches
    /// and interruptions. These speeds override those from files. A launch or interruption is counted only the first
    /// time that it is seen, as if it happened at `now`.
    pub fn ingest_experience(&mut self, experience: &Experience, now: Time) {
        self.other_needs.clear();
        let mut seen = BTreeSet::new();
        for (name, slot) in &experience.demand {
            if seen.insert(name) {
                self.register_demand(name, slot);
            } else if self.needs.get(name) != Some(&Need::of(name, slot)) {
                self.other_needs.push((name.clone(), *slot));
            }
        }
        // Each push brings a new version, and each ranking takes time.
        self.needs
            .retain(|name, _| !name.contains('@') || seen.contains(name));
        self.throughputs.clone_from(&self.setup.throughputs);
        for (name, us) in &experience.first_speeds {
            self.throughputs.start_from(name, *us);
        }
        for (name, kind, us) in &experience.speeds {
            // Ignore the error: only a speed of 0 µs is invalid, and a cluster never stores that speed.
            let _ = self.throughputs.record(name, kind, 1, *us);
        }
        self.terms = experience.terms;
        self.setup.limits.named.clone_from(&experience.named_types);
        if std::mem::replace(&mut self.template, experience.template) != experience.template {
            self.catalogue.offered.clear();
        }
        self.catalogue.offered.extend(experience.memory.clone());
        let missing = self.missing(experience);
        for (pool, totals) in &experience.pools {
            let before = self.counted.insert(pool.clone(), *totals).unwrap_or_default();
            let started = totals.started.saturating_sub(before.started);
            let lacked = totals.lacked.saturating_sub(before.lacked);
            // `lacked` counts the launches that got too few machines. `missing` counts their missing machines, but only
            // for launches that the cluster still stores. Each such launch missed at least one, so take the larger
            // count.
            let failed = lacked.max(missing.get(pool).copied().unwrap_or(0));
            let of = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
            if started + failed > 0 {
                let asked = of(started.saturating_add(failed));
                self.risks.record_launch(pool, asked, of(started), now);
            }
            let ran = totals.ran.saturating_sub(before.ran);
            if ran > 0 {
                self.risks.record_running(pool, ran, now);
            }
            for _ in before.taken..totals.taken.min(before.taken.saturating_add(TAKEN_MAX)) {
                self.risks.record_interruption(pool, now);
            }
        }
        self.counted.retain(|pool, _| experience.pools.contains_key(pool));
    }

    /// How many requested machines each pool failed to start since the last call. A launch may name several pools, and
    /// EC2 does not say how many machines each failed to supply. So the launch's missing machines are split equally
    /// among those of its pools that ran out of capacity.
    fn missing(&mut self, experience: &Experience) -> BTreeMap<Pool, u64> {
        let lacked = |pool: &&Pool| {
            let now = experience.pools.get(*pool).map_or(0, |totals| totals.lacked);
            now > self.counted.get(*pool).map_or(0, |totals| totals.lacked)
        };
        let mut missing = BTreeMap::new();
        for (_, short) in experience
            .partial_launches
            .iter()
            .filter(|(id, _)| !self.partial_launches.contains(id))
        {
            let pools: Vec<&Pool> = short.pools.iter().filter(lacked).collect();
            for pool in &pools {
                *missing.entry((*pool).clone()).or_default() += short.missing.div_ceil(pools.len() as u64);
            }
        }
        self.partial_launches = experience.partial_launches.keys().copied().collect();
        missing
    }

    /// The market view at `now`, which the buying policy reads.
    pub fn market(&self, now: Time) -> MarketView {
        let heard: BTreeSet<&str> = self.book.pools().map(|(pool, _)| pool.region.as_str()).collect();
        let listed = self.book.on_demand();
        let unheard = self
            .setup
            .zones
            .unpriced_pools(&heard, listed, &self.catalogue, now);
        let unheard = unheard.filter(|pool| is_selected(&self.setup.pools, pool));
        let candidates = self
            .book
            .pools()
            .flat_map(|(pool, _)| [pool.clone(), on_demand(pool)])
            .chain(unheard.take(POOLS_MAX))
            .filter(|pool| {
                is_selected(&self.setup.pools, pool)
                    && self.transfer_cost(&pool.region, &pool.region).is_some()
            });
        let mut all: Vec<Pool> = candidates.collect();
        all.sort();
        let price = |pool: &Pool| match pool.market {
            Kind::Spot => {
                let offer = self.book.offer(pool, now)?;
                let quote = self.feed.quote(&self.book, pool, now)?;
                Ok(Offer {
                    price: quote.price,
                    ..offer
                })
            }
            _ => self.book.offer(pool, now),
        };
        let photos = Photos {
            region: None,
            bytes: 0,
            nat: self.setup.nat,
        };
        let mut market = MarketView {
            heard: self.trusted_until(now),
            private_regions: self.setup.private_regions.clone(),
            home: self.setup.home.clone(),
            ..MarketView::default()
        };
        let usual = self.needs.values().map(|need| (need.clone(), None));
        let others = self
            .other_needs
            .iter()
            .map(|(name, slot)| (Need::of(name, slot), Some(*slot)));
        for (need, other) in usual.chain(others) {
            let (need, name) = (&need, need.recogniser.clone());
            let usual = self.needs.get(&name).unwrap_or(need);
            let throughputs = self.throughputs.extrapolated(need, usual, &self.catalogue);
            let inputs = RankInputs {
                catalogue: &self.catalogue,
                throughputs: &throughputs,
                advice: &self.setup.advice,
                risks: &self.risks,
                transfers: &self.transfers,
            };
            let ranking = rank(&inputs, &self.setup.limits, need, &photos, &all, now, &price);
            // Maps that are built in their order lie in memory in that order, and scaling rounds walk them.
            let mut rows = Vec::from_iter(&ranking.rows);
            rows.sort_unstable_by_key(|row| &row.pool);
            let new = rows.iter().filter(|row| !market.pools.contains_key(&row.pool));
            let mut quotes = new.map(|row| (row.pool.clone(), self.quote(row, now))).collect();
            market.pools.append(&mut quotes);
            let speeds = rows.iter().map(|row| {
                let is_private = self.setup.private_regions.contains(&row.pool.region);
                (row.pool.clone(), speed(row, self.terms.of_machine(is_private)))
            });
            let speeds = speeds.collect();
            if let Some(resources) = other {
                market
                    .other_speeds
                    .entry(name)
                    .or_default()
                    .insert(resources, speeds);
            } else {
                market
                    .learning
                    .insert(name.clone(), learning(&speeds, &throughputs.families));
                market.speeds.insert(name, speeds);
            }
        }
        market.transfer_costs = self.transfer_costs(&market);
        market
    }

    /// Cost of sending one GB of photos from the region `from` to machines in the region `to`, which may be the same.
    /// `None` if it is unknown.
    fn transfer_cost(&self, from: &str, to: &str) -> Option<MicroUsd> {
        let cost = self
            .transfers
            .of_thousand(from, to, GB_OF_A_THOUSAND, self.setup.nat);
        cost.ok()
            .map(|cost| MicroUsd(cost.transfer.0.saturating_add(cost.nat.0)))
    }

    /// The health of the price feed.
    pub fn health(&self, now: Time) -> Health {
        self.feed.health(now)
    }

    /// Cost of sending one GB of photos, keyed by (region of the photos, region of the machines). It covers every
    /// region where machines may be bought. A transfer within one region is listed only if it is not free.
    fn transfer_costs(&self, market: &MarketView) -> BTreeMap<(String, String), MicroUsd> {
        let into: BTreeSet<&str> = market.pools.keys().map(|pool| pool.region.as_str()).collect();
        let mut ways = BTreeMap::new();
        for to in into {
            for from in self.transfers.regions() {
                let a_gb = self
                    .transfer_cost(from, to)
                    .filter(|a_gb| from != to || a_gb.0 > 0);
                if let Some(a_gb) = a_gb {
                    ways.insert((from.to_owned(), to.to_owned()), a_gb);
                }
            }
        }
        ways
    }

    /// The latest time up to which the price feed can be trusted.
    pub fn trusted_until(&self, now: Time) -> Time {
        match self.feed.health(now) {
            Health::Live => now,
            Health::Never => Time(0),
            Health::Gone { since } | Health::Frozen { since } | Health::Absurd { since, .. } => since,
        }
    }

    /// The source of the price of a pool that may be bought.
    fn basis(&self, pool: &Pool, now: Time) -> Basis {
        let told = match pool.market {
            Kind::Spot => self.feed.quote(&self.book, pool, now).ok(),
            _ => None,
        };
        match told.map(|quote| quote.basis) {
            None | Some(health::Basis::Live) => Basis::Live,
            Some(health::Basis::LastGood { .. }) => Basis::LastGood,
            Some(health::Basis::OnDemand { .. }) => Basis::OnDemand,
        }
    }

    fn quote(&self, row: &Row, now: Time) -> Quote {
        let facts = self.catalogue.spec(&row.pool.instance_type);
        let resources = facts.as_ref().map_or(Resources::default(), |facts| Resources {
            milli_cpu: facts.vcpu.saturating_mul(1_000),
            memory_mib: facts.usable_mib,
            gpus: facts.gpus,
        });
        let points = match row.pool.market {
            Kind::Spot => self
                .book
                .series(&row.pool)
                .map_or(&[][..], |series| series.points()),
            _ => &[],
        };
        Quote {
            price: row.price,
            basis: self.basis(&row.pool, now),
            on_demand: row.on_demand,
            recent: recent_prices(points, now),
            is_arm: facts
                .as_ref()
                .is_some_and(|facts| facts.arch == crate::catalogue::Arch::Arm),
            vcpus: facts.map_or(0, |facts| facts.vcpu),
            resources,
            interruptions: row.risk.interruptions_ppm_hour,
        }
    }
}

/// The prices of a pool in the last [`RECENT_WINDOW`] µs, beginning with the price that was in force when that period
/// began. If there are more than [`RECENT_PRICES_MAX`] prices, only the newest ones.
pub fn recent_prices(points: &[Point], now: Time) -> Vec<(Time, MicroUsd)> {
    let known = &points[..points.partition_point(|point| point.at <= now)];
    let from = Time(now.0.saturating_sub(RECENT_WINDOW));
    let first = known.partition_point(|point| point.at <= from).saturating_sub(1);
    let first = first.max(known.len().saturating_sub(RECENT_PRICES_MAX));
    known[first..]
        .iter()
        .map(|point| (point.at, point.price))
        .collect()
}

/// Finds the families that were never measured, and in which photos may cost less than in the best pool so far.
fn learning(speeds: &BTreeMap<Pool, Speed>, estimates: &Estimates) -> Learning {
    let least = speeds.values().map(Speed::total).min().unwrap_or_default();
    let mut hopes = Vec::from_iter(speeds.iter().filter_map(|(pool, speed)| {
        let (name, estimate) = estimates.0.get_key_value(family(&pool.instance_type))?;
        let at_best = ratio(speed.total().0, estimate.at_best?, estimate.us.max(1));
        (at_best < least.0).then_some((at_best, name, &estimate.processor))
    }));
    hopes.sort_unstable();
    let mut seen = BTreeSet::new();
    hopes.retain(|(_, name, _)| seen.insert(*name));
    let family = |(_, name, processor): (u64, &String, &String)| Family {
        name: name.clone(),
        processor: processor.clone(),
    };
    Learning {
        is_guess: estimates.are_guesses(),
        promising: hopes.into_iter().map(family).collect(),
    }
}

fn speed(row: &Row, terms: Terms) -> Speed {
    // Volume and address cost the same for all sizes, and add up to a third to the price of a small spot machine.
    let extras = cost(
        MicroUsd(terms.extras()),
        row.speed.us_per_photo.saturating_mul(1_000),
    );
    Speed {
        slots: row.speed.slots,
        us_per_photo: row.speed.us_per_photo,
        machine: MicroUsd(row.machine_k.0.saturating_add(extras)),
        transfer: MicroUsd(row.transfer_k.0.saturating_add(row.nat_k.0)),
        risk: row.risk_k,
        max_machines: None,
    }
}

#[cfg(test)]
mod tests;
