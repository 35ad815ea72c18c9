//! Adds recorded capacity to a simulated market. EC2 no longer interrupts spot machines because of their price, so
//! these recordings decide when machines are taken back.
//!
//! A recording's date and instance type do not matter. It starts at the market's first price and repeats when it ends.
//! If its file name begins with a zone, it is assigned to a pool in that zone. Recordings that are left over go to the
//! pools that still have none.

use rebound_core::policy::{Step, Terms};
use rebound_core::types::{MicroUsd, Pool, SECOND, Time};
use rebound_pricer::feed::{self, Capacity, Parsed};
use rebound_pricer::pool::{ZoneNames, is_selected, region_of, spot, text};

use super::generated::{AFTER, BEFORE, begins};
use super::{Era, MarketError, SimMarket};

/// Shortest recording that is accepted, in µs. Recordings repeat for as long as the market lasts.
const SHORTEST: u64 = 3_600 * SECOND;
/// Spot price to assume if a capacity recording has no prices, in thousandths of the on-demand price. The ratio is
/// taken from recordings that do have prices.
pub const SPOT_PERMILLE: u64 = 300;

/// Zones for recordings whose file names do not begin with one.
const NAMELESS: [&str; 4] = ["us-east-1a", "us-east-1b", "us-east-1c", "us-east-1d"];

/// A recording of the number of available machines.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The recording's file name.
    pub name: String,
    /// The zone at the beginning of the file name; empty if there is none.
    pub zone: String,
    /// The recorded number of machines over time.
    pub capacity: Capacity,
}

/// Which recording a pool got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The pool that gets the recording.
    pub pool: Pool,
    /// The recording's file, and whether it is from the pool's zone. `None` if no recording was left; the pool then
    /// always has machines.
    pub recording: Option<(String, bool)>,
}

impl std::fmt::Display for Placed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let pool = text(&self.pool);
        match &self.recording {
            Some((name, true)) => write!(f, "{pool} has the capacity of {name}, of its zone"),
            Some((name, false)) => write!(f, "{pool} has the capacity of {name}, the next in order"),
            None => write!(f, "{pool} always has machines: no recording is left for it"),
        }
    }
}

impl Recording {
    /// Parses a recording. `file` is its path, and the name after the last `/` may begin with a zone.
    ///
    /// # Errors
    ///
    /// The first error, with its file and line.
    pub fn parse(file: &str, bytes: Vec<u8>) -> Result<Recording, MarketError> {
        let parsed = feed::parse(file, bytes, &ZoneNames::new(), None);
        let (_, parsed) = parsed.map_err(|error| MarketError(error.to_string()))?;
        let Parsed::Capacity(capacity) = parsed else {
            return Err(MarketError(format!(
                "{file}: contains no capacity; name SkyPilot spot traces, or Bamboo's ms,add|remove,node"
            )));
        };
        if capacity.end < SHORTEST {
            let seconds = capacity.end / SECOND;
            return Err(MarketError(format!(
                "{file}: lasts {seconds} s; an hour at least is needed"
            )));
        }
        let name = file.rsplit('/').next().unwrap_or_default();
        let zone = name.split(['_', '.']).next().unwrap_or_default();
        let zone = region_of(zone).map_or("", |_| zone);
        Ok(Recording {
            name: name.to_owned(),
            zone: zone.to_owned(),
            capacity,
        })
    }
}

/// Assigns capacity recordings to the pools of a market for the given period. Some recordings say only whether a single
/// machine was available. With these, a pool's capacity is either `machines` or 0. Other recordings give the capacity
/// directly.
pub fn place(
    market: &mut SimMarket,
    recordings: &[Recording],
    machines: u32,
    hours: (Time, Time),
) -> Vec<Placed> {
    let mut left: Vec<&Recording> = recordings.iter().collect();
    let mut of: Vec<(Pool, Option<(&Recording, bool)>)> = Vec::new();
    for pool in market.spot.keys() {
        let own = left.iter().position(|one| one.zone == pool.zone_id);
        of.push((pool.clone(), own.map(|at| (left.remove(at), true))));
    }
    let mut rest = left.into_iter();
    let mut placed = Vec::new();
    for (pool, own) in of {
        let own = own.or_else(|| rest.next().map(|one| (one, false)));
        if let Some((one, _)) = own {
            let rooms = rooms(&one.capacity, machines, market.span.0, hours);
            market.capacities.insert(pool.clone(), rooms);
        }
        let recording = own.map(|(one, by_zone)| (one.name.clone(), by_zone));
        placed.push(Placed { pool, recording });
    }
    placed
}

/// Lists the changes of a pool's capacity between `from` and `until`, with a margin before and after. The recording
/// starts at `first` and repeats.
fn rooms(capacity: &Capacity, machines: u32, first: Time, (from, until): (Time, Time)) -> Vec<(Time, u32)> {
    let max = capacity.points.iter().map(|(_, units)| *units).max();
    let of_one = max.is_none_or(|max| max <= 1);
    let room = |units: u32| if of_one { units.min(1) * machines } else { units };
    // There are no machines before the recording's first entry.
    let begins_later = capacity.points.first().is_none_or(|(at, _)| *at > 0);
    let begins = begins_later.then_some((0, 0));
    let long = capacity.end.max(SHORTEST);
    let from = from.0.saturating_sub(BEFORE).max(first.0);
    let until = until.0.saturating_add(AFTER);
    let mut rooms: Vec<(Time, u32)> = Vec::new();
    for again in (from - first.0) / long.. {
        let begun = first.0.saturating_add(again.saturating_mul(long));
        if begun >= until {
            break;
        }
        for (at, units) in begins.iter().chain(&capacity.points) {
            let (at, room) = (Time(begun.saturating_add(*at)), room(*units));
            if at.0 < until && rooms.last().is_none_or(|(_, before)| *before != room) {
                rooms.push((at, room));
            }
        }
    }
    rooms
}

/// Builds a market from capacity recordings alone: one instance type in the zones of the recordings. Prices are the
/// recorded ones or, if there are none, a constant [`SPOT_PERMILLE`] of on-demand.
///
/// # Errors
///
/// If a zone has two recordings, too many recordings name no known zone, or `pools` matches none.
pub fn market(
    recordings: &[Recording],
    (kind, on_demand): (&str, MicroUsd),
    pools: &[String],
) -> Result<SimMarket, MarketError> {
    let first = begins(Era::Modern);
    let mut market = SimMarket {
        era: Era::Modern,
        spot: Default::default(),
        on_demand: Default::default(),
        capacities: Default::default(),
        terms: Terms::default(),
        span: (first, first),
    };
    let mut nameless = NAMELESS.iter();
    for one in recordings {
        let wrong = |why: String| MarketError(format!("{}: {why}", one.name));
        let zone = if one.zone.is_empty() {
            nameless.next().copied()
        } else {
            Some(&*one.zone)
        };
        let zone = zone.ok_or_else(|| {
            let many = "begin their names with one, such as us-west-2b_v100_1.json";
            wrong(format!(
                "has no known zone in its name, and the default zones are all in use; {many}"
            ))
        })?;
        let pool = spot(kind, zone, &ZoneNames::new()).map_err(wrong)?;
        if !is_selected(pools, &pool) {
            continue;
        }
        let step = |(at, price): &(u64, MicroUsd)| Step {
            at: Time(first.0.saturating_add(*at)),
            price: *price,
        };
        let flat = (0, MicroUsd(on_demand.0.saturating_mul(SPOT_PERMILLE) / 1_000));
        let steps = if one.capacity.prices.is_empty() {
            vec![step(&flat)]
        } else {
            one.capacity.prices.iter().map(step).collect()
        };
        if market.spot.insert(pool.clone(), steps).is_some() {
            return Err(wrong(format!(
                "is the second recording for {zone}; name only one"
            )));
        }
        market.on_demand.insert(pool, on_demand);
        let end = Time(first.0.saturating_add(one.capacity.end));
        market.span.1 = market.span.1.max(end);
    }
    if market.spot.is_empty() {
        Err(MarketError(format!(
            "no recording's pool fits --pools {}",
            pools.join(" ")
        )))
    } else {
        Ok(market)
    }
}

#[cfg(test)]
mod tests;
