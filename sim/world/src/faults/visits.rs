//! Decides at random whether a simulation has a queue that announces photos, and which visits (groups of photos that
//! become one job) the queue announces. These choices use a separate random number generator.

use std::fmt;

use rebound_core::types::SECOND;
use rebound_sim::rng::Rng;

use super::seconds;

/// Share of the simulations that have a queue for photos, in ppm.
const WITH_QUEUE: u64 = 150_000;

/// The visits that the queue announces. Times in µs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visits {
    /// Number of visits that the queue announces.
    pub count: u64,
    /// Maximum number of photos in a visit.
    pub photos: u64,
    /// All photos of one visit arrive within this many µs. Some of them may be overwritten after that.
    pub within: u64,
    /// A visit is complete once no message about it has arrived for this long.
    pub idle: u64,
}

impl Visits {
    /// Picks at random the visits that a queue announces. Returns `None` if the simulation gets no queue. If `needed`
    /// is true, the simulation always gets a queue.
    pub fn draw(rng: &mut Rng, needed: bool) -> Option<Visits> {
        (rng.chance(WITH_QUEUE) || needed).then(|| Visits {
            count: rng.within(1, 20),
            photos: rng.within(1, 12),
            within: rng.scaled(SECOND, 150 * SECOND),
            idle: rng.within(5, 40) * SECOND,
        })
    }
}

impl fmt::Display for Visits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "announces {} visits of up to {} photos, which come within {}, whole after {} of silence",
            self.count,
            self.photos,
            seconds(self.within),
            seconds(self.idle)
        )
    }
}
