//! Baselines that run photos in Kubernetes pods. With [`KEDA`], the Horizontal Pod Autoscaler (HPA) adapts the number
//! of pods to the length of the queue, step by step. With [`KARPENTER`], all pods that the deadline requires are
//! created at once. In both, Karpenter creates nodes for the pods.

use std::collections::VecDeque;

use rebound_core::plan::Unit;
use rebound_core::types::{Market, SECOND, Time};

use super::round::{DRY_FOR, Offer, ScalingRound, slots_for, sum};
use super::{BaselineKind, Buyer, Setting, Settings};
use crate::play::Scenario;

/// Interval between two decisions of the HPA, in µs.
const HPA_SYNC: u64 = 15 * SECOND;
/// Each decision of the HPA may add this many pods or double the number of pods, whichever is more.
const HPA_PODS: u64 = 4;

const LATENCY: Setting = Setting {
    name: "latency",
    about: "the share of the deadline in which pods shall do the backlog, in percent",
    usual: 50.0,
    bounds: (1.0, 100.0),
};
const BATCH: Setting = Setting {
    name: "batch",
    about: "seconds for which Karpenter gathers pods that wait: 1, up to 10 while more come",
    usual: 1.0,
    bounds: (0.0, 60.0),
};
const CONSOLIDATE: Setting = Setting {
    name: "consolidate",
    about: "1: merge partly used nodes and replace expensive ones by cheaper ones; 0: only remove empty nodes",
    usual: 1.0,
    bounds: (0.0, 1.0),
};
const DRY: Setting = Setting {
    name: DRY_FOR,
    about: "seconds before a pool that had no machine is asked again",
    usual: 180.0,
    bounds: (1.0, 3_600.0),
};
const NODES: &str = "Karpenter's documentation, \"Disruption\" and \"Settings\": the cheapest nodes that hold the pods that wait, spot \
                     first; offerings without capacity are forgotten after three minutes";

/// The baseline KEDA with Karpenter.
pub const KEDA: BaselineKind = BaselineKind {
    name: "keda",
    about: "KEDA looks at the queue, the HPA adds pods step by step, Karpenter brings nodes for them",
    source: "KEDA's documentation, \"Scaling Deployments\" (pollingInterval 30 s, cooldownPeriod 300 s); Kubernetes, \"Horizontal Pod \
             Autoscaling\" (every 15 s, 4 pods or 100 % more, down by the most of the last 300 s); and Karpenter as below",
    settings: &[
        Setting {
            name: "poll",
            about: "seconds between two looks at the queue",
            usual: 30.0,
            bounds: (1.0, 600.0),
        },
        Setting {
            name: "cooldown",
            about: "seconds for which pods stay that are not needed",
            usual: 300.0,
            bounds: (0.0, 3_600.0),
        },
        LATENCY,
        BATCH,
        CONSOLIDATE,
        DRY,
    ],
    ours: None,
    make: |settings, scenario| Box::new(Pods::new(settings, scenario, Some(Hpa::new(settings)))),
};

/// The baseline with Karpenter alone, without KEDA.
pub const KARPENTER: BaselineKind = BaselineKind {
    name: "karpenter",
    about: "as many pods as the deadline asks for, at once, and Karpenter's nodes for them",
    source: NODES,
    settings: &[LATENCY, BATCH, CONSOLIDATE, DRY],
    ours: None,
    make: |settings, scenario| Box::new(Pods::new(settings, scenario, None)),
};

/// The Horizontal Pod Autoscaler (HPA): sets the number of pods from the length of the queue, which it reads at
/// intervals.
struct Hpa {
    poll: u64,
    cooldown: u64,
    polled: Time,
    synced: Time,
    /// For each recent decision: its time, and how many pods the queue needed then. The HPA never scales down below the
    /// highest of these numbers.
    asked: VecDeque<(Time, u64)>,
    last: u64,
    pods: u64,
}

impl Hpa {
    fn new(settings: &Settings) -> Hpa {
        Hpa {
            poll: settings.time("poll"),
            cooldown: settings.time("cooldown"),
            polled: Time(0),
            synced: Time(0),
            asked: VecDeque::new(),
            last: 0,
            pods: 0,
        }
    }

    fn pods(&mut self, now: Time, needed: u64) -> u64 {
        if now.0 >= self.polled.0 + self.poll {
            (self.polled, self.last) = (now, needed);
            // The HPA cannot scale up from zero pods, so KEDA itself starts the first one.
            if self.pods == 0 && needed > 0 {
                self.pods = 1;
            }
        }
        if self.pods > 0 && now.0 >= self.synced.0 + HPA_SYNC {
            self.synced = now;
            self.asked.push_back((now, self.last));
            while self
                .asked
                .front()
                .is_some_and(|(at, _)| at.0 + self.cooldown < now.0)
            {
                self.asked.pop_front();
            }
            let max = self.asked.iter().map(|(_, pods)| *pods).max().unwrap_or(0);
            self.pods = if self.last > self.pods {
                self.last.min((self.pods + HPA_PODS).max(self.pods * 2))
            } else {
                max.min(self.pods)
            };
        }
        self.pods
    }
}

struct Pods {
    latency: u64,
    batch: u64,
    consolidates: bool,
    hpa: Option<Hpa>,
    /// Since when Karpenter has been gathering waiting pods; `None` if none wait, or nodes were just bought for them.
    waits: Option<Time>,
}

impl Pods {
    fn new(settings: &Settings, scenario: &Scenario, hpa: Option<Hpa>) -> Pods {
        Pods {
            latency: (scenario.deadline as f64 * settings.of("latency") / 100.0) as u64,
            batch: settings.time("batch"),
            consolidates: settings.of("consolidate") > 0.0,
            hpa,
            waits: None,
        }
    }

    /// Buys nodes for the waiting pods, all in one pool: the spot pool in which nodes for these pods cost least. If no
    /// spot pool has machines, the cheapest on-demand pool is used in the same way.
    fn provision(&mut self, round: &mut ScalingRound, pods: u64) {
        let mut offers = round.offers(Market::Spot);
        if offers.is_empty() {
            offers = round.offers(Market::OnDemand);
        }
        let nodes = |offer: &Offer| pods.div_ceil(u64::from(offer.speed.slots.max(1)));
        let best = offers
            .iter()
            .min_by_key(|offer| (nodes(offer) * offer.price(), offer.pool));
        if let Some(best) = best {
            round.buy(best, u32::try_from(nodes(best)).unwrap_or(u32::MAX));
        }
    }

    /// Releases nodes that `pods` pods do not need. Without consolidation, only empty nodes may go. With it, partly
    /// used nodes may go too, and on-demand nodes are replaced by cheaper spot nodes, one at a time.
    fn disrupt(&self, round: &mut ScalingRound, pods: u64) {
        let there: Vec<&Unit> = round.machines().collect();
        let free = sum(&there).saturating_sub(pods);
        if !self.consolidates {
            let empty: Vec<&Unit> = there.into_iter().filter(|unit| unit.idle.is_some()).collect();
            round.release(&empty, free);
            return;
        }
        round.release(&there, free);
        // Replace an on-demand node if spot is cheaper, but only while all nodes have started and none is surplus. Buy
        // the new node first; the next decision then releases the old one as surplus.
        let quiet = there
            .iter()
            .all(|unit| unit.worker.is_some() && u64::from(unit.slots) > free);
        let dear = there.iter().find(|unit| unit.pool.market == Market::OnDemand);
        if let Some(dear) = dear.filter(|_| quiet) {
            let cheaper = |offer: &&Offer| offer.speed.slots >= dear.slots && offer.price() < dear.price.0;
            let offers = round.offers(Market::Spot);
            if let Some(offer) = offers.iter().find(cheaper) {
                round.buy(offer, 1);
            }
        }
    }
}

impl Buyer for Pods {
    fn decide(&mut self, round: &mut ScalingRound) {
        let first = round.offers(Market::OnDemand).into_iter().next();
        let Some(first) = first else { return };
        let needed = slots_for(round.backlog(), first.speed, self.latency);
        let pods = match &mut self.hpa {
            Some(hpa) => hpa.pods(round.now, needed),
            None => needed,
        };
        let waiting = pods.saturating_sub(sum(&round.machines().collect::<Vec<_>>()));
        if waiting == 0 {
            self.waits = None;
            self.disrupt(round, pods);
            return;
        }
        let since = *self.waits.get_or_insert(round.now);
        if round.now.0 >= since.0 + self.batch {
            self.waits = None;
            self.provision(round, waiting);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_double_and_stay_for_a_while() {
        let mut hpa = Hpa {
            poll: 30 * SECOND,
            cooldown: 300 * SECOND,
            polled: Time(0),
            synced: Time(0),
            asked: VecDeque::new(),
            last: 0,
            pods: 0,
        };
        let mut at = 1_000 * SECOND;
        let mut next = |hpa: &mut Hpa, needed: u64| {
            at += HPA_SYNC;
            hpa.pods(Time(at), needed)
        };
        let up: Vec<u64> = (0..6).map(|_| next(&mut hpa, 40)).collect();
        assert_eq!(up, [5, 10, 20, 40, 40, 40]);
        let down: Vec<u64> = (0..24).map(|_| next(&mut hpa, 0)).collect();
        assert_eq!((down[10], down[23]), (40, 0));
    }
}
