//! Generates spot capacity that comes and goes independently of the price.
//!
//! A generated series alternates between periods in which a machine is available and periods in which none is. The
//! length of each period is drawn independently. The series matches the recording that the model was fitted to in two
//! figures: the share of time with a machine, and the losses per instance-hour. It has no daily patterns and no
//! correlation between zones. Zones fail mostly independently, so each series needs a random generator of its own.

use rand::Rng;
use rebound_core::types::SECOND;
use serde::{Deserialize, Serialize};

use super::draws::{Distribution, below};
use crate::feed::Capacity;
use crate::stats::uptime;

/// Maximum number of periods in one series, so that very short periods cannot fill the memory.
const SPELLS_MAX: usize = 4_000_000;

/// A model of a zone's spot capacity: how long a machine stays available, and how long none is available after that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CapacityModel {
    /// Lengths of periods with a machine, in seconds.
    up_s: Distribution,
    /// Lengths of periods without a machine, in seconds.
    down_s: Distribution,
}

impl CapacityModel {
    /// Fits the model to a recording of spot capacity. If the recording has several machines, their lifetimes form one
    /// sample. Returns `None` if no machine was ever lost, or if capacity never returned.
    pub fn fit(all: &Capacity) -> Option<Self> {
        let began = all.points.first()?.0;
        let (up, some) = uptime(all);
        let down = (all.end - began).saturating_sub(some);
        let pairs = all.points.iter().zip(all.points.iter().skip(1));
        let returns = pairs.filter(|(a, b)| a.1 == 0 && b.1 > 0).count() as u64;
        if all.lost == 0 || returns == 0 {
            return None;
        }
        let seconds = |spells: &[u64]| Distribution::fit(spells.iter().map(|spell| spell / SECOND).collect());
        // The recording's first and last periods are incomplete. So compute the mean length from the total time, and
        // take only the distribution's shape from the complete periods.
        Some(Self {
            up_s: seconds(&all.lives).with_mean(up / all.lost / SECOND),
            down_s: seconds(&all.downs).with_mean(down / returns / SECOND),
        })
    }

    /// Checks that a capacity series can be generated from this model.
    ///
    /// # Errors
    ///
    /// Returns an error message if `up_s` or `down_s` has no period lengths to draw from.
    pub fn check(&self) -> Result<(), String> {
        if self.up_s.is_empty() || self.down_s.is_empty() {
            return Err("up_s or down_s is empty, or not as long as its sample says".into());
        }
        Ok(())
    }

    /// Generates the capacity of one zone for `span` µs: 0 or 1 machine.
    pub fn series(&self, span: u64, rng: &mut dyn Rng) -> Capacity {
        let (up, down) = (self.up_s.mean(), self.down_s.mean());
        let mut with = below(up.saturating_add(down), rng) < up;
        let mut changes = vec![(0, i64::from(with))];
        let mut at = 0u64;
        while changes.len() < SPELLS_MAX {
            let spell = if with { &self.up_s } else { &self.down_s };
            at = at.saturating_add(spell.draw(rng).max(1).saturating_mul(SECOND));
            if at >= span {
                break;
            }
            with = !with;
            changes.push((at, if with { 1 } else { -1 }));
        }
        Capacity::from_changes(&changes, span)
    }
}
