//! The features that a simulation uses. Each keeps a cluster busy, so only some seeds have it.

use rebound_core::limits::WAKE_AHEAD;
use rebound_core::policy::{EnvRule, Hours};
use rebound_core::types::SECOND;
use rebound_sim::rng::Rng;

use super::tenants::Tenant;

/// A minute, in µs.
pub const MINUTE: u64 = 60 * SECOND;

/// The features that a simulation uses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Features {
    /// Reps upload photos to visits.
    pub uploads: bool,
    /// Rolls are recorded, and generations of workers change.
    pub rolls: bool,
    /// One environment has working hours.
    pub night: Option<Night>,
    /// Versions of a recogniser are pushed, used and deleted.
    pub pushes: bool,
    /// Bulk jobs are submitted, stopped, resumed and written to their destinations.
    pub bulk: bool,
}

/// The minutes of each hour in which an environment does not work.
#[derive(Clone, Copy, Debug)]
pub struct Night {
    /// The environment's name.
    pub environment: &'static str,
    /// The first minute.
    pub begins: u64,
    /// The number of minutes. The environment wakes [`WAKE_AHEAD`] before their end.
    pub minutes: u64,
    /// True if new photos wait.
    pub waits: bool,
}

impl Features {
    /// Draws the features. A cluster with spares gets no uploads, pushes or bulk jobs, which would keep them running, and no sleep, which
    /// would end them.
    pub fn draw(rng: &mut Rng, tenants: &[Tenant], has_spares: bool) -> Features {
        Features {
            uploads: !has_spares && rng.chance(400_000),
            rolls: rng.chance(300_000),
            night: (!has_spares && rng.chance(300_000)).then(|| Night {
                environment: rng.pick(tenants).expect("not empty").name,
                // Clocks begin in minute 57.
                begins: rng.within(58, 60) % 60,
                minutes: rng.within(1, 2) + WAKE_AHEAD / MINUTE,
                waits: rng.chance(750_000),
            }),
            pushes: !has_spares && rng.chance(350_000),
            bulk: !has_spares && rng.chance(350_000),
        }
    }
}

impl Night {
    /// The policy's rule with these hours.
    pub fn rule(self) -> EnvRule {
        EnvRule {
            name: self.environment.into(),
            hours: Some(Hours {
                sleep: format!("{} * * * *", self.begins),
                wake: format!("{} * * * *", (self.begins + self.minutes) % 60),
                time_zone: "UTC".into(),
            }),
            waits: self.waits,
            ..EnvRule::default()
        }
    }
}
