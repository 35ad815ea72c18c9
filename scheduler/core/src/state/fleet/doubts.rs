//! The parts of the cloud that are in doubt, because something there has failed and nothing has worked since.
//! `leader/health.rs` decides on them. The state only keeps them for the next leader. Start with [`Doubt`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::control::Brake;
use crate::event::Fact;
use crate::policy::{BuyingPolicy, HOUR};
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Market, Pool, SpecId, Time};

/// A part of the cloud that can break by itself. Zones and markets come with their region.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    Region(String),
    Zone(String, String),
    Market(String, Market),
    /// All types with an Arm processor. They have an image and programs of their own.
    Graviton,
    /// Such as `c7a`, in all regions.
    Family(String),
    Pool(Pool),
}

fn family(pool: &Pool) -> &str {
    pool.instance_type.split('.').next().unwrap_or_default()
}

impl Part {
    /// All that a machine of this pool belongs to.
    pub fn all_of(pool: &Pool) -> impl Iterator<Item = Part> {
        let parts = [
            Part::Region(pool.region.clone()),
            Part::Zone(pool.region.clone(), pool.zone_id.clone()),
            Part::Market(pool.region.clone(), pool.market),
            Part::Graviton,
            Part::Family(family(pool).to_owned()),
            Part::Pool(pool.clone()),
        ];
        parts.into_iter().filter(|part| part.covers(pool))
    }

    /// True if the pool lies in this part.
    pub fn covers(&self, pool: &Pool) -> bool {
        match self {
            Part::Region(region) => *region == pool.region,
            Part::Zone(region, zone) => *zone == pool.zone_id && *region == pool.region,
            Part::Market(region, market) => *market == pool.market && *region == pool.region,
            // EC2 marks them with a g after the number of the generation.
            Part::Graviton => family(pool)
                .split_once(|c: char| c.is_ascii_digit())
                .is_some_and(|(_, rest)| rest.starts_with('g')),
            Part::Family(name) => name == family(pool),
            Part::Pool(own) => own == pool,
        }
    }
}

/// How a launch or a machine has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// The cloud refused a launch.
    Refused,
    /// A launch has no answer in time.
    Unanswered,
    /// Many pools in a row had no machine.
    Dry,
    /// A machine has not joined in time, or ended before.
    NoJoin,
    /// A machine joined without the recogniser.
    Lacks,
    /// A machine fell silent without a notice.
    Silent,
    /// Photos keep failing on a machine.
    Fails,
    /// Photos take far longer on a machine than on others.
    Slow,
    /// Spot machines were taken back before their first photo. From version [`BLAME`](crate::version::BLAME) on.
    Taken,
}

impl Fault {
    /// True if only a photo that is read can end the doubt.
    pub fn needs_photo(self) -> bool {
        matches!(self, Fault::Silent | Fault::Fails | Fault::Slow | Fault::Taken)
    }
}

/// Why a part is in doubt. The policy buys there only if all else is in more doubt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// The last failure.
    pub fault: Fault,
    /// What the cloud said about it, or else the machine's id.
    pub words: String,
    /// How many tries in a row have failed. Machines that were on their way together are one try.
    pub tries: u32,
    /// When the first try failed.
    pub since: Time,
    /// When the last try failed.
    pub at: Time,
    /// A success counts for the part only from this time on: that of its launch, or of its photo.
    pub counts_from: Time,
    /// When the next probe may be bought.
    pub retry: Time,
    /// The generation of workers at the first failure.
    pub template: u32,
    /// The spec of the photos that showed the first failure; 0 if photos had no part in it.
    pub spec: SpecId,
}

impl Doubt {
    /// True after so many tries that only probes are bought in the part.
    pub fn is_closed(&self, policy: &BuyingPolicy) -> bool {
        let tries = policy.brakes.never_joined;
        match self.fault {
            // Each such launch may still bring all its machines.
            Fault::Unanswered => self.tries >= 2,
            // These tries cost nothing, and take seconds.
            Fault::Refused | Fault::Dry => self.tries >= tries.saturating_mul(4),
            Fault::NoJoin | Fault::Lacks | Fault::Silent | Fault::Taken => self.tries >= tries,
            // One tenant's bad photos must not stop buying for all.
            Fault::Fails | Fault::Slow => false,
        }
    }

    /// Puts the next probe off for as long as the doubt has lasted, within the policy's bounds. So the pauses double.
    pub(crate) fn back_off(&mut self, from: Time, policy: &BuyingPolicy) {
        let pause = from
            .0
            .saturating_sub(self.since.0)
            .max(policy.probe_first)
            .min(policy.probe_max);
        self.retry = Time(from.0.saturating_add(pause));
    }
}

/// All parts that are in doubt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubts(pub BTreeMap<Part, Doubt>);

impl Doubts {
    /// The doubts that concern a pool.
    pub fn of<'a>(&'a self, pool: &'a Pool) -> impl Iterator<Item = (&'a Part, &'a Doubt)> {
        self.0.iter().filter(|(part, _)| part.covers(pool))
    }

    /// The failed tries of all parts of a pool. The pool with the fewest differs most from what has failed.
    pub fn suspicion(&self, pool: &Pool) -> u32 {
        self.of(pool)
            .map(|(_, doubt)| doubt.tries)
            .fold(0, u32::saturating_add)
    }

    /// True if only probes are bought in this pool.
    pub fn close(&self, pool: &Pool, policy: &BuyingPolicy) -> bool {
        self.of(pool).any(|(_, doubt)| doubt.is_closed(policy))
    }
}

impl State {
    /// True if a brake is on that is not about money, and its time is over.
    pub(crate) fn has_spent_brake(&self, now: Time) -> bool {
        self.control.stored().is_some_and(|control| match control.brake {
            Some((Brake::NeverJoined { .. }, _)) => true,
            Some((Brake::Launches { .. }, _)) => now.0.saturating_sub(control.launches.0.0) >= HOUR,
            Some((Brake::PhotoCost { .. } | Brake::Bill { .. }, _)) | None => false,
        })
    }

    /// Stores the leader's doubts, and releases a brake that need not wait for a person.
    pub(crate) fn record_health(
        &mut self,
        context: &mut Context,
        doubts: &Doubts,
    ) -> Result<Reply, CommandError> {
        self.control.get_mut().doubts = doubts.clone();
        if self.has_spent_brake(context.at) {
            self.control.get_mut().brake = None;
            context.emit(EnvId::default(), None, Fact::Thawed);
        }
        Ok(Reply::Done)
    }
}
