//! Prices set by bids: a Markov chain over price bands.
//!
//! The next band is drawn with the transition frequencies of the recording. The price and how long it holds are drawn
//! within the band. So generated prices have the recording's mean and, on average, as many changes per day, as many
//! crossings of each band's edge and as much time above that edge. The chain remembers only the current band: calm and
//! turbulent periods are shorter than in reality, and there is no daily pattern.

use rand::Rng;
use rebound_core::types::{MicroUsd, SECOND, Time};
use serde::{Deserialize, Serialize};

use super::GRAIN;
use super::draws::{Distribution, below, draw_part, mean_of, parts};
use crate::limits::GENERATED_POINTS_MAX;
use crate::money::ratio;
use crate::series::Point;

/// Lower edges of the price bands, in ten-thousandths of the on-demand price. Three edges lie just above 50, 80 and 100
/// %, so that a price of exactly 100 %, for example, falls into the lower band. This matters because many users bid
/// exactly the on-demand price, and a price equal to the bid did not interrupt their machines.
const EDGES: [u64; 30] = [
    0, 500, 750, 1_000, 1_250, 1_500, 1_750, 2_000, 2_250, 2_500, 2_750, 3_000, 3_500, 4_000, 4_500, 5_001,
    5_500, 6_000, 7_000, 8_001, 9_000, 10_001, 11_000, 12_500, 15_000, 20_000, 30_000, 40_000, 60_000,
    90_000,
];
const MYRIAD: u64 = 10_000;
/// Shortest time that a generated price holds, in seconds.
const HOLD_LEAST: u64 = 1;

/// One price range of the Markov chain. The recorded prices in this range are sorted and split into parts of nearly
/// equal size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Band {
    /// Number of recorded prices in the band.
    of: u32,
    /// The band's recorded prices are split into quantile bins. This is each bin's time-weighted mean price, in
    /// ten-thousandths of the on-demand price, lowest first.
    price: Vec<u64>,
    /// For each quantile bin of the band's prices: the mean time until the price changes, in seconds.
    hold_s: Vec<u64>,
    /// Distribution of how long recorded prices stayed unchanged. Each duration is in permille of the `hold_s` entry
    /// for that price.
    shape: Distribution,
    /// Transitions out of this band: the index of the target band, and how often the recorded price moved there.
    next: Vec<(u32, u32)>,
}

/// A Markov chain of price bands, fitted to recordings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Jumps {
    bands: Vec<Band>,
}

/// The index of the band for a price in ten-thousandths of on-demand.
fn band_of(share: u64) -> usize {
    EDGES.partition_point(|edge| *edge <= share).saturating_sub(1)
}

impl Band {
    /// Fits a band to recorded prices, each with how long it lasted. High and low prices last for different times, so
    /// the prices are split into quantile bins, each with its own mean price and duration.
    fn fit(mut seen: Vec<(u64, u64)>, next: Vec<(u32, u32)>) -> Self {
        seen.sort_unstable();
        let mut band = Self {
            of: u32::try_from(seen.len()).unwrap_or(u32::MAX),
            next,
            ..Self::default()
        };
        let mut shape = Vec::new();
        for part in parts(seen.len()) {
            let part = seen.get(part).unwrap_or_default();
            let held: u128 = part.iter().map(|(_, hold)| u128::from(*hold)).sum();
            let paid: u128 = part
                .iter()
                .map(|(share, hold)| u128::from(*share) * u128::from(*hold))
                .sum();
            let shares: Vec<u64> = part.iter().map(|(share, _)| *share).collect();
            let holds: Vec<u64> = part.iter().map(|(_, hold)| *hold).collect();
            let mean = mean_of(&holds);
            let price = paid
                .checked_div(held)
                .map_or_else(|| mean_of(&shares), |mean| mean as u64);
            band.price.push(price);
            band.hold_s.push(mean);
            shape.extend(holds.iter().map(|hold| ratio(*hold, 1_000, mean.max(1))));
        }
        band.shape = Distribution::fit(shape);
        band
    }

    /// Draws a price in ten-thousandths of on-demand, and how many seconds it holds.
    fn draw(&self, rng: &mut dyn Rng) -> (u64, u64) {
        let part = draw_part(self.of, rng);
        let of = |values: &[u64]| values.get(part).copied().unwrap_or(0);
        let hold = ratio(of(&self.hold_s), self.shape.draw(rng), 1_000);
        (of(&self.price), hold.max(HOLD_LEAST))
    }

    fn is_sound(&self, bands: usize) -> bool {
        let leads = self.next.iter().any(|(_, count)| *count > 0);
        let inside = self.next.iter().all(|(to, _)| (*to as usize) < bands);
        let parts = parts(self.of as usize).count();
        let whole = parts > 0 && self.price.len() == parts && self.hold_s.len() == parts;
        leads && inside && whole && !self.shape.is_empty()
    }
}

impl Jumps {
    /// Fits the Markov chain to one or more recorded price series, each with its end time and on-demand price. `None`
    /// if they have too few price changes.
    pub fn fit(series: &[(&[Point], Time, MicroUsd)]) -> Option<Self> {
        let mut seen = vec![Vec::new(); EDGES.len()];
        let mut next = vec![vec![0u32; EDGES.len()]; EDGES.len()];
        for (points, end, on_demand) in series {
            let ends = points.iter().skip(1).map(|point| point.at).chain([*end]);
            let mut before: Option<usize> = None;
            for (point, until) in points.iter().zip(ends) {
                let share = ratio(point.price.0, MYRIAD, on_demand.0);
                let band = band_of(share);
                seen[band].push((share, until.0.saturating_sub(point.at.0) / SECOND));
                if let Some(before) = before.replace(band) {
                    next[before][band] += 1;
                }
            }
        }
        // Keep only the price bands that have an outgoing transition. The Markov chain could not continue from any
        // other band.
        let used: Vec<usize> = (0..EDGES.len())
            .filter(|band| next[*band].iter().any(|count| *count > 0))
            .collect();
        let place = |band: usize| used.iter().position(|other| *other == band);
        let bands: Vec<Band> = used
            .iter()
            .map(|band| {
                let next = (0..EDGES.len())
                    .filter(|to| next[*band][*to] > 0)
                    .filter_map(|to| Some((u32::try_from(place(to)?).ok()?, next[*band][to])));
                Band::fit(std::mem::take(&mut seen[*band]), next.collect())
            })
            .collect();
        let fitted = Self { bands };
        fitted.check().is_ok().then_some(fitted)
    }

    /// Checks whether these bands can generate a price series.
    ///
    /// # Errors
    ///
    /// Why no series can be generated.
    pub fn check(&self) -> Result<(), String> {
        if self.bands.is_empty() {
            return Err("there is no band".into());
        }
        for (at, band) in self.bands.iter().enumerate() {
            if !band.is_sound(self.bands.len()) {
                return Err(format!(
                    "band {at} has no valid next band, or its lists do not match its size"
                ));
            }
        }
        Ok(())
    }

    /// Generates a price series from `from` to `until`.
    pub fn series(&self, on_demand: MicroUsd, from: Time, until: Time, rng: &mut dyn Rng) -> Vec<Point> {
        let mut points: Vec<Point> = Vec::new();
        let mut at = from;
        // Start in the price band with the most recorded outgoing transitions.
        let most = |band: &Band| band.next.iter().map(|(_, count)| u64::from(*count)).sum::<u64>();
        let mut band = self.bands.iter().max_by_key(|band| most(band));
        while let Some(here) = band.filter(|_| at < until && points.len() < GENERATED_POINTS_MAX) {
            let (share, hold) = here.draw(rng);
            let mut price = ratio(on_demand.0, share, MYRIAD * GRAIN)
                .max(1)
                .saturating_mul(GRAIN);
            if points.last().is_some_and(|last| last.price.0 == price) {
                // The drawn price equals the previous one after rounding, but each draw must be a price change. So add
                // the smallest price step.
                price = price.saturating_add(GRAIN);
            }
            let price = MicroUsd(price);
            points.push(Point { at, price });
            at = Time(at.0.saturating_add(hold.saturating_mul(SECOND)));
            band = self.follow(here, rng);
        }
        points
    }

    fn follow(&self, here: &Band, rng: &mut dyn Rng) -> Option<&Band> {
        let all = here.next.iter().map(|(_, count)| u64::from(*count)).sum();
        let mut drawn = below(all, rng);
        let (to, _) = here.next.iter().find(|(_, count)| {
            let found = drawn < u64::from(*count);
            drawn = drawn.saturating_sub(u64::from(*count));
            found
        })?;
        self.bands.get(*to as usize)
    }
}
