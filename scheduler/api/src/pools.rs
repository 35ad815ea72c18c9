//! EC2's capacity pools: their prices and histories, and their ranking by the cost of a thousand photos.

use rebound_core::types::MicroUsd;
use rebound_proto::v1::{Market, Pool, PoolRank, PoolStanding, PoolsReply, PriceBasis};
use serde::Serialize;

use crate::text::{clean, time_opt};

/// `price_basis` of a pool whose current price is used.
pub const LIVE: &str = "live";
/// `price_basis` of a pool whose last plausible price is used.
pub const LAST_GOOD: &str = "last_good";
/// `price_basis` of a pool whose on-demand price stands in.
pub const ON_DEMAND: &str = "on_demand";

/// A capacity pool as text, such as `m4.10xlarge@use1-az4/spot`, cleaned of control characters.
pub fn pool_text(pool: &Pool) -> String {
    let market = market(pool.market()).unwrap_or("none");
    clean(&format!("{}@{}/{market}", pool.instance_type, pool.zone_id))
}

pub(crate) fn market(market: Market) -> Option<&'static str> {
    match market {
        Market::Spot => Some("spot"),
        Market::OnDemand => Some("on-demand"),
        Market::Unspecified => None,
    }
}

/// A capacity pool: its prices, its history, and what bars purchases there.
#[derive(Debug, Serialize)]
pub struct PoolStandingView {
    pub pool: String,
    pub machines: u32,
    pub usd_per_hour: Option<f64>,
    pub price_basis: Option<&'static str>,
    pub on_demand_usd_per_hour: Option<f64>,
    pub started: u64,
    pub taken_back: u64,
    pub lacked: u64,
    pub machine_hours: f64,
    pub interruptions_per_1000_hours: f64,
    pub ready_us: Option<u64>,
    pub ready_parts: Option<StartTimesView>,
    pub refusals: u32,
    pub closed_until: Option<String>,
    pub banned_until: Option<String>,
    pub banned_why: String,
    pub too_dear_since: Option<String>,
    pub ranks: Vec<PoolCostView>,
}

/// How long machines of a pool take to start, in µs. There is one value for each step from the launch to the first
/// results, and one for restarting a stopped machine. Each is the 90th percentile of its own step; 0 means unknown.
#[derive(Debug, Serialize)]
pub struct StartTimesView {
    pub call_us: u64,
    pub pending_us: u64,
    pub boot_us: u64,
    pub agent_us: u64,
    pub load_us: u64,
    pub first_us: u64,
    pub restart_us: Option<u64>,
}

impl PoolStandingView {
    /// One pool of the reply.
    pub fn new(reply: &PoolsReply, one: &PoolStanding) -> Self {
        let pool = one.pool.clone().unwrap_or_default();
        let ahead = |at: u64| time_opt(if at > reply.now_us { at } else { 0 });
        PoolStandingView {
            pool: pool_text(&pool),
            machines: one.machines,
            usd_per_hour: known(one.price_micro_usd),
            price_basis: match one.price_basis() {
                PriceBasis::Unspecified => None,
                PriceBasis::Live => Some(LIVE),
                PriceBasis::LastGood => Some(LAST_GOOD),
                PriceBasis::OnDemand => Some(ON_DEMAND),
            },
            on_demand_usd_per_hour: known(one.on_demand_micro_usd),
            started: one.started,
            taken_back: one.reclaimed,
            lacked: one.lacked,
            machine_hours: one.ran_us as f64 / 3.6e9,
            interruptions_per_1000_hours: one.interruptions_ppm as f64 / 1_000.0,
            ready_us: (one.ready_us > 0).then_some(one.ready_us),
            ready_parts: one
                .ready_parts
                .filter(|_| one.ready_us > 0)
                .map(|own| StartTimesView {
                    call_us: own.call_us,
                    pending_us: own.pending_us,
                    boot_us: own.boot_us,
                    agent_us: own.agent_us,
                    load_us: own.load_us,
                    first_us: own.first_us,
                    restart_us: (own.restart_us > 0).then_some(own.restart_us),
                }),
            refusals: one.refusals,
            closed_until: ahead(one.closed_until_us),
            banned_until: ahead(one.banned_until_us),
            banned_why: clean(&one.banned_why),
            too_dear_since: time_opt(one.dear_us),
            ranks: one
                .ranks
                .iter()
                .map(|rank| PoolCostView::new(&pool, rank))
                .collect(),
        }
    }
}

/// A price in dollars; none if it is 0, which stands for unknown.
fn known(micro: u64) -> Option<f64> {
    (micro > 0).then(|| MicroUsd(micro).dollars())
}

/// What a thousand photos of one recogniser cost in a pool.
#[derive(Clone, Debug, Serialize)]
pub struct PoolCostView {
    pub recogniser: String,
    pub pool: String,
    pub machine_usd: f64,
    pub transfer_usd: f64,
    pub risk_usd: f64,
    pub total_usd: f64,
    pub photos_per_hour: u64,
    pub not_bought: String,
}

impl PoolCostView {
    fn new(pool: &Pool, rank: &PoolRank) -> Self {
        let total = rank
            .machine_micro_usd
            .saturating_add(rank.way_micro_usd)
            .saturating_add(rank.risk_micro_usd);
        PoolCostView {
            recogniser: clean(&rank.recogniser),
            pool: pool_text(pool),
            machine_usd: MicroUsd(rank.machine_micro_usd).dollars(),
            transfer_usd: MicroUsd(rank.way_micro_usd).dollars(),
            risk_usd: MicroUsd(rank.risk_micro_usd).dollars(),
            total_usd: MicroUsd(total).dollars(),
            photos_per_hour: 3_600_000_000 / rank.us_per_photo.max(1),
            not_bought: clean(&rank.not_chosen),
        }
    }
}

/// Size of a photo in MB, unless the caller names one.
pub const PHOTO_MB: f64 = 3.0;

/// The region that stores the photos, and the size of one photo in MB.
pub struct Photos {
    pub region: String,
    pub mb: f64,
}

/// Cost in USD of moving a thousand photos of `mb` MB each from one region to another; none if it is not known. Within
/// a region it is zero, unless a NAT gateway there charges for the traffic.
fn way(reply: &PoolsReply, from: &str, to: &str, mb: f64) -> Option<f64> {
    let way = reply.ways.iter().find(|way| way.from == from && way.to == to);
    match way {
        None if from == to => Some(0.0),
        way => Some(MicroUsd(way?.micro_usd_per_gb).dollars() * mb),
    }
}

/// A pool's rank for one recogniser, with its break-even price.
#[derive(Debug, Serialize)]
pub struct RankView {
    #[serde(flatten)]
    pub rank: PoolCostView,
    /// The break-even price in USD an hour. At this price, photos would cost as much in this pool as in the cheapest
    /// other pool of the region that stores them.
    pub break_even_usd_per_hour: Option<f64>,
}

/// Ranks the pools for each recogniser. The result is sorted by recogniser, then by cost, cheapest first. Leaves out
/// pools for which the cost of transferring the photos is unknown.
pub fn ranks(reply: &PoolsReply, recogniser: Option<&str>, photos: Option<&Photos>) -> Vec<RankView> {
    let mut all: Vec<(PoolCostView, bool, f64)> = Vec::new();
    for one in &reply.pools {
        let pool = one.pool.clone().unwrap_or_default();
        for rank in &one.ranks {
            let mut rank = PoolCostView::new(&pool, rank);
            if recogniser.is_some_and(|name| name != rank.recogniser) {
                continue;
            }
            // Without `photos`, assume that the photos are in the pool's own region.
            let (from, mb) = photos.map_or((&pool.region, PHOTO_MB), |photos| (&photos.region, photos.mb));
            let Some(way) = way(reply, from, &pool.region, mb) else {
                continue;
            };
            rank.transfer_usd += way;
            rank.total_usd += way;
            let home = photos.is_some_and(|photos| photos.region == pool.region);
            all.push((rank, home, MicroUsd(one.price_micro_usd).dollars()));
        }
    }
    let even = |at: usize| {
        let (own, _, price) = &all[at];
        let others = all.iter().enumerate().filter(|(other, (one, home, _))| {
            *other != at && *home && one.recogniser == own.recogniser && one.not_bought.is_empty()
        });
        let best = others
            .map(|(_, (one, ..))| one.total_usd)
            .min_by(f64::total_cmp)?;
        // Machine cost and risk are proportional to the machine's price; the transfer cost is not.
        let moves = own.machine_usd + own.risk_usd;
        (moves > 0.0 && *price > 0.0).then(|| ((best - own.transfer_usd) / moves * price).max(0.0))
    };
    let even: Vec<Option<f64>> = (0..all.len()).map(even).collect();
    let mut views: Vec<RankView> = all
        .into_iter()
        .zip(even)
        .map(|((rank, ..), break_even_usd_per_hour)| RankView {
            rank,
            break_even_usd_per_hour,
        })
        .collect();
    views.sort_by(|a, b| {
        let by_name = a.rank.recogniser.cmp(&b.rank.recogniser);
        by_name
            .then(a.rank.total_usd.total_cmp(&b.rank.total_usd))
            .then(a.rank.pool.cmp(&b.rank.pool))
    });
    views
}
