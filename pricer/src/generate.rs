//! Synthetic markets from a seed, for two eras of EC2. Start with [`Profile`].
//!
//! - `auction` (2010 to 2017): the price is set by bids. It jumps, also far above on-demand, and a price above the bid
//!   interrupts the machine.
//! - `modern` (since 2017): the price moves in small steps. Machines are interrupted when capacity runs out, which the
//!   price does not predict.
//!
//! All randomness comes from the generator that the caller passes in: the same seed gives the same series. Profiles
//! consist of integers, which [`fit`] derives from recordings; there is a built-in one for each era. The modules of the
//! two price models and of capacity say which properties a fit preserves and which it loses. No code here uses
//! floating-point functions of the platform's libm, so a series is the same on every platform.

pub mod auction;
pub mod capacity;
pub mod draws;
pub mod fit;
pub mod modern;

use rand::Rng;
use rebound_core::types::{MicroUsd, SECOND, Time};
use serde::{Deserialize, Serialize};

use crate::error::FileError;
use crate::limits::GENERATED_MINUTES_MAX;
use crate::series::Point;

const AUCTION: &str = include_str!("../profiles/auction.json");
const MODERN: &str = include_str!("../profiles/modern.json");

/// The smallest price step, in millionths of USD: EC2's prices have four decimals.
pub const GRAIN: u64 = 100;

/// How prices and capacity are related in a generated market.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Era {
    /// Bids set the price: a price above a machine's bid interrupts the machine.
    Auction,
    /// Prices move in small steps; machines are taken back when capacity runs out.
    Modern,
}

/// The price model of a generated market.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum Prices {
    /// The price jumps at random from one price range (band) to another.
    Jumps(auction::Jumps),
    /// The price moves in small steps around a mean.
    Steps(modern::Steps),
}

/// The fitted market of one pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile {
    /// The era of EC2 that the profile models.
    pub era: Era,
    /// The recordings that the profile was fitted to, as text.
    pub fitted_to: String,
    /// The model of the pool's price.
    pub prices: Prices,
    /// The model of the pool's capacity, if one was fitted. Without it, capacity never runs out, and only the price can
    /// interrupt machines.
    pub capacity: Option<capacity::CapacityModel>,
}

impl Profile {
    /// The built-in profile of an era.
    ///
    /// # Errors
    ///
    /// If the profile is damaged; a test checks both profiles.
    pub fn built_in(era: Era) -> Result<Self, FileError> {
        match era {
            Era::Auction => Self::parse("auction.json", AUCTION),
            Era::Modern => Self::parse("modern.json", MODERN),
        }
    }

    /// Reads a profile that [`fit`] made.
    ///
    /// # Errors
    ///
    /// If the file is not a valid profile.
    pub fn parse(file: &str, text: &str) -> Result<Self, FileError> {
        let fix = "make one with `rebound-pricer fit --out FILE`";
        let profile: Self = serde_json::from_str(text)
            .map_err(|error| FileError::at(file, error.line() as u64, "", error.to_string(), fix))?;
        let sound = match &profile.prices {
            Prices::Jumps(jumps) => jumps.check(),
            Prices::Steps(steps) => steps.check(),
        };
        sound.map_err(|problem| FileError::at(file, 0, "prices", problem, fix))?;
        let capacity = profile
            .capacity
            .as_ref()
            .map_or(Ok(()), capacity::CapacityModel::check);
        capacity.map_err(|problem| FileError::at(file, 0, "capacity", problem, fix))?;
        Ok(profile)
    }

    /// Generates prices from `from` to `until`, for at most [`GENERATED_MINUTES_MAX`].
    pub fn price(&self, on_demand: MicroUsd, from: Time, until: Time, rng: &mut dyn Rng) -> Vec<Point> {
        let longest = from.0.saturating_add(GENERATED_MINUTES_MAX * 60 * SECOND);
        let until = Time(until.0.min(longest));
        match &self.prices {
            Prices::Jumps(jumps) => jumps.series(on_demand, from, until, rng),
            Prices::Steps(steps) => steps.series(on_demand, from, until, rng),
        }
    }
}

#[cfg(test)]
mod tests;
