//! Fits models of prices and capacity to recorded data, and compares the series that a model generates with that data.

use rand::Rng;
use rebound_core::types::{MicroUsd, Time};
use serde::Serialize;

use super::auction::Jumps;
use super::capacity::CapacityModel;
use super::modern::Steps;
use super::{Era, Prices};
use crate::feed::Capacity;
use crate::series::Point;
use crate::stats::{self, CapacityStats, PriceStats};

/// To compare a fitted model with its recording, a series this many times as long as the recording is generated. Random
/// variation then hardly affects the result.
pub const TIMES: u64 = 8;

/// The statistics of a recording, and those of a series generated from the model that was fitted to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Compared<S> {
    /// Figures of the recording.
    pub recorded: S,
    /// Figures of the generated series.
    pub generated: S,
}

/// Fits a price model to the recorded prices of one pool. `None` if the recording has too little data.
pub fn prices(era: Era, points: &[Point], end: Time, on_demand: MicroUsd) -> Option<Prices> {
    match era {
        Era::Auction => Jumps::fit(&[(points, end, on_demand)]).map(Prices::Jumps),
        Era::Modern => Steps::fit(points, end, on_demand).map(Prices::Steps),
    }
}

/// Generates prices from a fitted model, and computes the statistics of these prices and of the recording. `None` if
/// either covers no time.
pub fn compare_prices(
    prices: &Prices,
    points: &[Point],
    end: Time,
    on_demand: MicroUsd,
    rng: &mut dyn Rng,
) -> Option<Compared<PriceStats>> {
    let recorded = stats::price(points, end, on_demand)?;
    let from = points.first()?.at;
    let until = Time(from.0 + (end.0 - from.0).saturating_mul(TIMES));
    let made = match prices {
        Prices::Jumps(jumps) => jumps.series(on_demand, from, until, rng),
        Prices::Steps(steps) => steps.series(on_demand, from, until, rng),
    };
    let generated = stats::price(&made, until, on_demand)?;
    Some(Compared { recorded, generated })
}

/// Fits a capacity model to a recording, generates a series from the model, and computes the statistics of both. `None`
/// if the recording has too little data.
pub fn compare_capacity(
    all: &Capacity,
    rng: &mut dyn Rng,
) -> Option<(CapacityModel, Compared<CapacityStats>)> {
    let model = CapacityModel::fit(all)?;
    let recorded = stats::capacity(all)?;
    let made = model.series(all.end.saturating_mul(TIMES), rng);
    let generated = stats::capacity(&made)?;
    Some((model, Compared { recorded, generated }))
}
