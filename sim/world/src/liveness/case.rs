//! What a seed of the liveness mode draws before anything breaks: the market, the policy and the photos.

use std::collections::BTreeMap;
use std::fmt;

use rebound_core::policy::{
    BuyingPolicy, Commitment, EnvRule, Escape, Foresight, Mode, Schedule, Spares, Threshold,
};
use rebound_core::types::{MILLISECOND, Market, MicroUsd, Pool, SECOND};
use rebound_pricer::throughput::family;
use rebound_sim::play::RECOGNISER;
use rebound_sim::rng::Rng;

use super::breakage::{NEEDS, Scope, Symptom};
use crate::faults::features::MINUTE;

/// Regions, each with the beginning of its zones' ids.
pub const REGIONS: [(&str, &str); 2] = [("eu-west-1", "euw1"), ("eu-north-1", "eun1")];
const FAMILIES: [&str; 7] = ["c6a", "c6i", "c7g", "m6a", "c6g", "c5", "m6i"];
const SIZES: [(&str, u64); 3] = [("large", 2), ("xlarge", 4), ("2xlarge", 8)];
/// A visit's deadline, in µs.
pub const DEADLINE: u64 = rebound_core::limits::VISIT_DEADLINE;
/// After this many µs an agent ends a recogniser that does not answer.
pub const PHOTO_TIMEOUT: u64 = MINUTE;
/// When the first visit comes that meets the broken parts, in µs.
pub const FIRST_HIT: u64 = 7 * MINUTE;

/// The recogniser that workers have, if photos are fetched for it.
const READER: &str = "reader";
/// The recogniser that an engineer pushes.
pub const PUSHED: &str = "mine";

/// Photos that arrive together.
#[derive(Clone, Copy, Debug)]
pub struct Burst {
    /// When they arrive, in µs.
    pub at: u64,
    pub photos: u64,
    /// False for a backfill that is due in a day.
    pub is_visit: bool,
    /// True if the first photo crashes every recogniser.
    pub has_bad_photo: bool,
}

/// A cluster, its market and its work. Times in µs.
#[derive(Clone, Debug)]
pub struct Case {
    pub servers: u64,
    /// How many of [`REGIONS`] the cluster buys in.
    pub regions: usize,
    /// The price of each pool.
    pub prices: BTreeMap<Pool, MicroUsd>,
    /// The mean time of a photo in one slot, by family. The cluster is not told.
    photo: BTreeMap<&'static str, u64>,
    /// The mean time from a machine's state `running` until its agent starts.
    pub boot: u64,
    /// The value of each quota, in vCPUs.
    pub quota: u32,
    pub policy: BuyingPolicy,
    /// The options in which the policy differs from the default one.
    options: Vec<&'static str>,
    /// The visits in their order, and then a backfill, if there is one.
    pub bursts: Vec<Burst>,
    /// When the parts break.
    pub breaks_at: u64,
    /// When the leader ends, in the run with broken parts. One of three servers never comes back.
    pub leader_ends_at: Option<u64>,
    /// What will break, if it is one of [`NEEDS`].
    pub need: Option<(Scope, Symptom)>,
    /// The recogniser that workers have.
    pub offered: &'static str,
    /// The one that reads the photos.
    pub recogniser: &'static str,
    /// How many photos a process reads before it leaks or wears out.
    pub lifetime: u64,
    /// The MiB that a process needs if it outgrows its job's.
    pub memory_mib: u32,
}

impl Case {
    pub fn of_seed(seed: u64) -> Case {
        let rng = &mut Rng::new(seed).branch("liveness");
        let (regions, families) = (rng.within(1, 2) as usize, &FAMILIES[..rng.within(4, 7) as usize]);
        let photo = rng.within(1_000, 3_000) * MILLISECOND;
        let needs = &mut Rng::new(seed).branch("needs");
        let (scope, symptoms) = *needs.pick(&NEEDS).expect("not empty");
        let symptom = *needs.pick(symptoms).expect("not empty");
        let need = needs.chance(500_000).then_some((scope, symptom));
        let is_pushed = need.is_some() && (scope == Scope::Version || needs.chance(500_000));
        // Whoever pushes watches the first trial, and pushes again if it fails.
        let is_new = rng.chance(300_000) && !is_pushed;
        let times = [MINUTE, FIRST_HIT, 19 * MINUTE, 27 * MINUTE];
        let visit = |at| Burst {
            at,
            photos: rng.scaled(4, 200),
            is_visit: true,
            has_bad_photo: rng.chance(100_000),
        };
        let mut bursts: Vec<Burst> = times.into_iter().skip(is_new.into()).map(visit).collect();
        if rng.chance(200_000) {
            bursts.push(Burst {
                at: rng.within(FIRST_HIT, 19 * MINUTE),
                photos: rng.within(200, 600),
                is_visit: false,
                has_bad_photo: false,
            });
        }
        let offered = need.map_or(RECOGNISER, |_| READER);
        let (mut policy, options) = policy(&mut rng.branch("policy"), offered);
        policy.on_demand |= need.is_some() && symptom.ends_spot();
        let needs_three = matches!(need, Some((Scope::Leader(_) | Scope::Servers(_), _)));
        Case {
            need,
            offered,
            recogniser: if is_pushed { PUSHED } else { offered },
            lifetime: needs.within(1, 8),
            memory_mib: needs.within(2_200, 6_000) as u32,
            servers: if rng.chance(200_000) || needs_three { 3 } else { 1 },
            regions,
            prices: prices(rng, regions, families),
            photo: families
                .iter()
                .map(|name| (*name, photo * rng.within(70, 140) / 100))
                .collect(),
            boot: rng.within(20, 60) * SECOND,
            quota: *rng.pick(&[128, 1_000]).expect("not empty"),
            policy,
            options,
            bursts,
            breaks_at: if is_new {
                0
            } else {
                FIRST_HIT - rng.within(1, 60) * SECOND
            },
            leader_ends_at: rng.chance(300_000).then(|| rng.within(FIRST_HIT, 20 * MINUTE)),
        }
    }

    /// The number of visits before the break.
    pub fn first_hit(&self) -> usize {
        usize::from(self.breaks_at > 0)
    }

    /// How many machines the policy's schedules keep at all times.
    pub fn scheduled(&self) -> usize {
        self.policy
            .schedules
            .iter()
            .map(|schedule| schedule.at_least as usize)
            .sum()
    }

    /// The mean time from a launch until the agent joins. The call and the state `pending` take 12 s of it.
    pub fn usual_boot(&self) -> u64 {
        self.boot + 12 * SECOND
    }

    /// The mean time of a photo in one slot of a healthy machine.
    pub fn photo_time(&self, pool: &Pool) -> u64 {
        self.photo[family(&pool.instance_type)]
    }
}

/// Spot prices differ by zone, up to a share that is drawn.
fn prices(rng: &mut Rng, regions: usize, families: &[&str]) -> BTreeMap<Pool, MicroUsd> {
    let mut prices = BTreeMap::new();
    let spread = *rng.pick(&[0, 10, 60]).expect("not empty");
    for (region, zones) in &REGIONS[..regions] {
        let zones = [1, 2, 3].map(|number| (format!("{zones}-az{number}"), 100 + rng.within(0, spread)));
        for family in families {
            let (vcpu, spot) = (rng.within(36_000, 52_000), rng.within(25, 40));
            for (zone, percent) in &zones {
                for (size, vcpus) in SIZES {
                    for (market, share) in [(Market::OnDemand, 10_000), (Market::Spot, spot * percent)] {
                        let pool = Pool {
                            region: (*region).into(),
                            zone_id: zone.clone(),
                            instance_type: format!("{family}.{size}"),
                            market,
                        };
                        prices.insert(pool, MicroUsd(vcpu * vcpus * share / 10_000));
                    }
                }
            }
        }
    }
    prices
}

/// The policy that the module for AWS has operators apply. Two seeds in three change some of its options.
fn policy(rng: &mut Rng, recogniser: &str) -> (BuyingPolicy, Vec<&'static str>) {
    let mut policy = BuyingPolicy {
        mode: Mode::Act,
        ..BuyingPolicy::default()
    };
    let (chance, mut options) = (if rng.chance(333_333) { 0 } else { 200_000 }, Vec::new());
    let mut option = |name, set: fn(&mut BuyingPolicy, &mut Rng)| {
        if rng.chance(chance) {
            set(&mut policy, rng);
            options.push(name);
        }
    };
    option("one market", |policy, rng| {
        policy.spot = rng.chance(500_000);
        policy.on_demand = !policy.spot;
    });
    option("targets", |policy, rng| {
        (policy.within, policy.late_within) = (rng.within(5, 30) * MINUTE, rng.within(1, 3) * MINUTE);
        policy.ready = rng.within(60, 100) * SECOND;
    });
    option("sizing", |policy, rng| {
        (policy.spare, policy.share) = (rng.within(0, 300) as u32, rng.within(100, 1_000) as u32);
        (policy.grown, policy.again) = (rng.within(200, 2_000) as u32, rng.within(1, 5) * SECOND);
    });
    option("keep", |policy, rng| policy.keep = rng.within(0, 2_000) as u32);
    option("minute", |policy, rng| {
        policy.minute = Some(MicroUsd(rng.scaled(1_000, 100_000)))
    });
    option("threshold", |policy, rng| {
        let high = rng.within(450, 900) as u32;
        policy.threshold = Some(Threshold {
            high,
            high_for: MINUTE,
            low: high - 50,
            low_for: MINUTE,
            hold: MINUTE,
        });
        policy.stale_after = rng.within(3, 15) * MINUTE;
    });
    option("probes", |policy, rng| {
        (policy.probe_first, policy.probe_max) = (rng.within(10, 60) * SECOND, rng.within(10, 20) * MINUTE);
        policy.breaker.taken = rng.within(0, 5) as u32;
    });
    option("caps", |policy, rng| {
        (policy.caps.instances, policy.caps.vcpus) = (rng.within(30, 60) as u32, rng.within(150, 300) as u32);
        (policy.caps.hour, policy.caps.day) = (3_000_000, 30_000_000);
    });
    option("brakes", |policy, rng| {
        (policy.brakes.canary, policy.brakes.never_joined) =
            (rng.within(1, 4) as u32, rng.within(3, 5) as u32);
        policy.brakes.join_within = rng.within(4, 15) * MINUTE;
    });
    option("foresight", |policy, _| policy.foresight = Foresight::Act);
    option("escape", |policy, rng| {
        policy.escape = vec![
            Escape::Size,
            Escape::Type,
            Escape::Zone,
            Escape::Market,
            Escape::Region,
        ];
        policy.escape.rotate_left(rng.within(0, 4) as usize);
        (policy.away_saving, policy.photo_kb) = (rng.within(0, 300) as u32, rng.within(500, 5_000) as u32);
    });
    option("schedule", |policy, rng| {
        policy.schedules.push(Schedule {
            name: "always".into(),
            cron: "0 * * * *".into(),
            time_zone: "UTC".into(),
            lasts: 60 * MINUTE,
            recogniser: RECOGNISER.into(),
            at_least: rng.within(1, 2) as u32,
            at_most: None,
            types: Vec::new(),
        });
    });
    option("spares", |policy, _| {
        let spares = Spares {
            recogniser: RECOGNISER.into(),
            photos: 12,
            within: MINUTE,
            start: 20 * SECOND,
        };
        policy.spares = policy.on_demand.then_some(spares);
    });
    option("commitment", |policy, _| {
        policy.commitments.push(Commitment {
            region: REGIONS[0].0.into(),
            zone_id: String::new(),
            instance_type: "c6a.large".into(),
            machines: 1,
        });
    });
    option("environment", |policy, _| {
        policy.environments.push(EnvRule {
            name: "default".into(),
            day: 10_000_000,
            ..EnvRule::default()
        });
    });
    let spares = policy.spares.iter_mut().map(|spares| &mut spares.recogniser);
    for name in spares.chain(
        policy
            .schedules
            .iter_mut()
            .map(|schedule| &mut schedule.recogniser),
    ) {
        *name = recogniser.into();
    }
    (policy, options)
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} servers, {} regions, {} pools, boots of {} s; options: {:?}; photos for {}:",
            self.servers,
            self.regions,
            self.prices.len(),
            self.usual_boot() / SECOND,
            self.options,
            self.recogniser
        )?;
        for burst in &self.bursts {
            let bad = if burst.has_bad_photo { " (one is bad)" } else { "" };
            write!(f, " {} at {} s{bad},", burst.photos, burst.at / SECOND)?;
        }
        write!(f, " the break at {} s", self.breaks_at / SECOND)?;
        self.leader_ends_at
            .map_or(Ok(()), |at| write!(f, ", the leader's end at {} s", at / SECOND))
    }
}
