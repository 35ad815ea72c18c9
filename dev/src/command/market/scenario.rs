//! The simulator's counterpart of a run of `rebound dev --market`.

use std::sync::Arc;

use rebound_core::policy::BuyingPolicy;
use rebound_core::types::Time;
use rebound_sim::play::{Scenario, SimMarket, faultless_cloud, step};

use super::BOOT;
use crate::command::PHOTOS_PER_JOB;

/// A scenario with the local cloud's boot times, without faults, and as yet without photos. `deadline` and `photo` are
/// in µs, as in [`Scenario`].
pub fn plain_scenario(
    market: Arc<SimMarket>,
    (from, until): (Time, Time),
    deadline: u64,
    photo: u64,
    policy: BuyingPolicy,
) -> Scenario {
    Scenario {
        market,
        from,
        until,
        works: vec![Default::default()],
        waves: Vec::new(),
        outages: Vec::new(),
        deadline,
        photos_per_job: PHOTOS_PER_JOB as u64,
        photo,
        boot: BOOT,
        types: Default::default(),
        taken: 0,
        never_join: 0,
        die_at_boot: 0,
        policy,
        baseline: None,
        behaviour: faultless_cloud(),
        cluster: Default::default(),
        step: step(deadline, until.0 - from.0),
        seed: 1,
        watch: |_| {},
    }
}
