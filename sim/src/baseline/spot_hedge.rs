//! SpotHedge, the strategy of SkyServe: more spot machines than needed, spread over the zones that have spot capacity,
//! and on-demand machines while spot is short.

use rebound_core::plan::Unit;
use rebound_core::types::{Market, Time};

use super::round::{DRY_FOR, ScalingRound, sum};
use super::{BaselineKind, Buyer, Setting, Settings};

/// The baseline SpotHedge. The description of this module explains it.
pub const SPOT_HEDGE: BaselineKind = BaselineKind {
    name: "spot-hedge",
    about: "a few more machines on spot than are needed, spread over zones, and on demand as long as spot is short",
    source: "Mao et al., \"SkyServe: Serving AI Models across Regions and Clouds with Spot Instances\", EuroSys 2025 \
             (arXiv 2411.01438); how many are needed is the backlog's, by the deadline",
    settings: &[
        Setting {
            name: "extra",
            about: "machines more on spot than are needed, in percent",
            usual: 20.0,
            bounds: (0.0, 1_000.0),
            tried: &[0.0],
        },
        Setting {
            name: "latency",
            about: "the share of the deadline in which the backlog shall be done, in percent",
            usual: 50.0,
            bounds: (1.0, 100.0),
            tried: &[25.0, 50.0],
        },
        Setting {
            name: "down",
            about: "seconds for which fewer machines must be needed before any are released",
            usual: 300.0,
            bounds: (0.0, 7_200.0),
            tried: &[120.0, 300.0],
        },
        Setting {
            name: DRY_FOR,
            about: "seconds before a zone that had no machine is asked again",
            usual: 300.0,
            bounds: (1.0, 3_600.0),
            tried: &[],
        },
    ],
    ours: None,
    make: |settings, _| Box::new(SpotHedge::new(settings)),
};

struct SpotHedge {
    extra: f64,
    latency: f64,
    down: u64,
    wanted: u64,
    /// The time at which the number of needed slots fell below `wanted`; `None` if it is not below. `wanted` is lowered
    /// only after the delay `down` has passed since this time.
    fewer: Option<Time>,
}

impl SpotHedge {
    fn new(settings: &Settings) -> SpotHedge {
        SpotHedge {
            extra: settings.of("extra") / 100.0,
            latency: settings.of("latency") / 100.0,
            down: settings.time("down"),
            wanted: 0,
            fewer: None,
        }
    }

    fn needs(&mut self, now: Time, needed: u64) {
        if needed >= self.wanted {
            (self.wanted, self.fewer) = (needed, None);
            return;
        }
        let since = *self.fewer.get_or_insert(now);
        if now.0 >= since.0 + self.down {
            (self.wanted, self.fewer) = (needed, None);
        }
    }
}

impl Buyer for SpotHedge {
    fn decide(&mut self, round: &mut ScalingRound) {
        let (spot, on_demand) = (round.group(Market::Spot), round.group(Market::OnDemand));
        let Some(first) = spot.first().or(on_demand.first()) else {
            return;
        };
        self.needs(round.now, round.slots_needed(first, self.latency));
        let hedged = (self.wanted as f64 * (1.0 + self.extra)).ceil() as u64;
        let of = |market: Market| -> Vec<&Unit> {
            round
                .machines()
                .filter(|unit| unit.pool.market == market)
                .collect()
        };
        let (on_spot, others) = (of(Market::Spot), of(Market::OnDemand));
        let ready: Vec<&Unit> = on_spot
            .iter()
            .filter(|unit| unit.worker.is_some())
            .copied()
            .collect();
        let (there, instead) = (sum(&on_spot), sum(&others));
        round.add(&spot, hedged.saturating_sub(there));
        round.release(&on_spot, there.saturating_sub(hedged));
        let fallback = self.wanted.min(hedged.saturating_sub(sum(&ready)));
        round.add(&on_demand, fallback.saturating_sub(instead));
        round.release(&others, instead.saturating_sub(fallback));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_must_be_needed_for_a_while() {
        let mut one = SpotHedge {
            extra: 0.2,
            latency: 0.0,
            down: 10,
            wanted: 0,
            fewer: None,
        };
        let mut seen = Vec::new();
        for (at, needed) in [(0, 5), (1, 3), (9, 3), (10, 6), (11, 2), (20, 2), (21, 1)] {
            one.needs(Time(at), needed);
            seen.push(one.wanted);
        }
        assert_eq!(seen, [5, 5, 5, 6, 6, 6, 1]);
    }
}
