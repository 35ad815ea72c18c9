//! Launches: committed intents to start machines. What a launch asks for never changes after it is committed. For each
//! launch there is one call to the cloud, which may be repeated. The launch lists every kind of machine that the cloud
//! may answer with.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::command::{AheadReason, Sizing};
use crate::limits::MACHINES_GONE_KEPT;
use crate::policy::bill::Terms;
use crate::records::Added;
use crate::records::table::Table;
use crate::types::{LaunchId, Market, MicroUsd, Pool, Time};

/// One kind of machine that the cloud may choose for a launch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// The **id** of the machine's zone, such as `euw1-az2`.
    pub zone_id: String,
    /// The machine's instance type, such as `c7g.xlarge`.
    pub instance_type: String,
    /// The machine's vCPUs, as EC2's account quotas count them.
    pub vcpus: u32,
    /// The machine's price when the launch was decided, in millionths of USD an hour.
    pub price: MicroUsd,
    /// Upper bound of the machine's price, in millionths of USD an hour: for spot, the on-demand price.
    pub bound: MicroUsd,
}

/// What a launch asks for. It never changes: a different request is a different launch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaunchSpec {
    /// The region in which the machines are to start.
    pub region: String,
    /// How the machines are bought: spot or on-demand.
    pub market: Market,
    /// The kinds of machines that the cloud may choose from, the preferred ones first; at most
    /// [`CHOICES_PER_LAUNCH_MAX`](crate::limits::CHOICES_PER_LAUNCH_MAX).
    pub choices: Vec<Choice>,
    /// How many machines the launch asks for.
    pub count: u32,
    /// The policy's [`template`](crate::policy::BuyingPolicy::template): the version of the machine image.
    pub template: u32,
    /// True if the region's machines get no public address, so that the books charge for none.
    #[serde(default, with = "Added::<11, 4>")]
    pub is_private: bool,
}

impl LaunchSpec {
    /// The capacity pool of one of the launch's choices.
    pub fn pool(&self, choice: &Choice) -> Pool {
        Pool {
            region: self.region.clone(),
            zone_id: choice.zone_id.clone(),
            instance_type: choice.instance_type.clone(),
            market: self.market,
        }
    }

    /// The choice that matches a machine's zone and type, if there is one.
    pub fn choice(&self, zone_id: &str, instance_type: &str) -> Option<&Choice> {
        let is = |choice: &&Choice| choice.zone_id == zone_id && choice.instance_type == instance_type;
        self.choices.iter().find(is)
    }

    /// The most that the launch may cost and use: millionths of USD an hour, and vCPUs. The cloud decides the mix of
    /// machines, so each number assumes that all machines are of the kind for which that number is highest.
    pub fn worst_case(&self, terms: &Terms) -> (u64, u64) {
        let count = u64::from(self.count);
        let bounds = self.choices.iter().map(|one| one.bound.0);
        let bound = bounds
            .max()
            .map_or(0, |bound| bound.saturating_add(terms.extras()));
        let vcpus = self
            .choices
            .iter()
            .map(|one| u64::from(one.vcpus))
            .max()
            .unwrap_or(0);
        (bound.saturating_mul(count), vcpus.saturating_mul(count))
    }
}

/// Why a pool is closed for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClosureReason {
    /// The pool has no such machine now.
    Capacity,
    /// A quota of the account is exhausted.
    Quota,
    /// The zone's subnet has no free address.
    Addresses,
    /// The pool has machines, but EC2 takes too many of them back.
    TakenBack,
    /// The cloud refuses launch requests in this pool: a person must correct something in the account.
    Refused,
}

/// The outcome of a launch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The cloud answered. `got` is the number of machines that it started, which may be fewer than asked for.
    Answered { got: u32 },
    /// The cloud will never start these machines, for the reason that it gives.
    Refused { why: String },
    /// The launch's time ran out before an answer of the cloud was recorded.
    Expired,
}

/// A launch: a committed intent to start machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// What the launch asks for.
    pub wanted: LaunchSpec,
    /// When the launch was committed.
    pub at: Time,
    /// No call for the launch begins after this time.
    pub not_after: Time,
    /// When the launch's outcome became known, and the outcome; `None`: not settled yet.
    pub settled: Option<(Time, Outcome)>,
    /// How many machines the launch has delivered so far, including those that have ended since. Orphans (unwanted
    /// machines that are to be terminated) do not count.
    pub machines: u32,
    /// Why the launch was made.
    pub reason: Sizing,
}

impl Launch {
    /// True if the launch tests a part of the cloud that is in doubt.
    pub fn is_probe(&self) -> bool {
        matches!(self.reason.ahead, Some(AheadReason::Probe(_)))
    }

    /// How many machines are still expected from the launch; 0 once its outcome is known.
    pub fn machines_expected(&self) -> u32 {
        match self.settled {
            None => self.wanted.count.saturating_sub(self.machines),
            Some(_) => 0,
        }
    }
}

/// All launches that are remembered.
pub struct Launches {
    pub(crate) table: Table<LaunchId, Launch>,
    live: BTreeSet<LaunchId>,
}

impl Launches {
    pub(crate) fn new(number: u8) -> Self {
        Launches {
            table: Table::new(number),
            live: BTreeSet::new(),
        }
    }

    /// The launch with this id, if it is remembered.
    pub fn get(&self, id: LaunchId) -> Option<&Launch> {
        self.table.get(&id)
    }

    /// All launches that are remembered, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (LaunchId, &Launch)> {
        self.table.iter().map(|(id, launch)| (*id, launch))
    }

    /// Launches whose outcome is not known yet, the oldest first.
    pub fn live(&self) -> impl Iterator<Item = (LaunchId, &Launch)> {
        self.live
            .iter()
            .map(|id| (*id, self.table.get(id).expect("indexed")))
    }

    /// How many launches have no known outcome yet.
    pub fn live_count(&self) -> usize {
        self.live.len()
    }

    pub(crate) fn insert(&mut self, id: LaunchId, launch: Launch) {
        self.live.insert(id);
        self.table.insert(id, launch);
        if self.table.len() - self.live.len() > MACHINES_GONE_KEPT {
            let oldest = self
                .table
                .iter()
                .map(|(id, _)| *id)
                .find(|id| !self.live.contains(id));
            self.table.remove(&oldest.expect("counted"));
        }
    }

    /// Counts a machine that a launch started.
    pub(crate) fn count_machine(&mut self, id: LaunchId) {
        self.table.get_mut(&id).expect("just found").machines += 1;
    }

    pub(crate) fn settle(&mut self, id: LaunchId, at: Time, outcome: Outcome) {
        self.live.remove(&id);
        self.table.get_mut(&id).expect("just found").settled = Some((at, outcome));
    }

    pub(crate) fn reindex(&mut self) {
        let live = self.table.iter().filter(|(_, launch)| launch.settled.is_none());
        self.live = live.map(|(id, _)| *id).collect();
    }

    pub(crate) fn check(&self) {
        self.table.check();
        let live = self.table.iter().filter(|(_, launch)| launch.settled.is_none());
        assert_eq!(live.map(|(id, _)| *id).collect::<BTreeSet<_>>(), self.live);
        for (id, launch) in self.table.iter() {
            assert!(
                launch.machines <= launch.wanted.count,
                "launch {id} gave more machines than it asked for"
            );
            assert!(launch.at <= launch.not_after);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dearest_and_the_largest_mix_are_reserved() {
        let choice = |bound, vcpus| Choice {
            zone_id: "z".into(),
            instance_type: "t".into(),
            vcpus,
            price: MicroUsd(1),
            bound: MicroUsd(bound),
        };
        let wanted = |choices, count| LaunchSpec {
            region: "r".into(),
            market: Market::Spot,
            choices,
            count,
            template: 0,
            is_private: false,
        };
        let choices = vec![choice(10, 4), choice(30, 2), choice(20, 8)];
        let terms = Terms {
            address: MicroUsd(5),
            ..Terms::default()
        };
        assert_eq!(wanted(choices, 3).worst_case(&terms), (105, 24));
        assert_eq!(wanted(Vec::new(), 3).worst_case(&terms), (0, 0));
    }
}
