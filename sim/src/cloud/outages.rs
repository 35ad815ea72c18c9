//! Spells of trouble: periods in which the cloud misbehaves in some way, with a certain probability.

use std::collections::BTreeMap;

use crate::rng::Rng;

/// A kind of trouble that the cloud can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloudFault {
    /// Machines start, but never join the cluster, join too late, or end before they join.
    NeverJoin,
    /// Calls are rejected because of rate limits.
    Throttle,
    /// Calls or their answers are lost.
    LostAnswer,
    /// Answers to list calls omit new machines, and show ended ones as running.
    StaleList,
    /// Launches get too few machines, or one from another pool.
    Dry,
}

impl CloudFault {
    /// Name of this kind of trouble. It also names the branch of the random generator that this kind uses.
    fn name(self) -> &'static str {
        match self {
            CloudFault::NeverJoin => "never-join",
            CloudFault::Throttle => "throttle",
            CloudFault::LostAnswer => "lost-answer",
            CloudFault::StaleList => "stale-list",
            CloudFault::Dry => "dry",
        }
    }
}

/// A period in which the cloud has one kind of trouble.
struct Outage {
    until: u64,
    /// Probability that a call or machine is affected, per million. `Dry` and `StaleList` do not use it.
    ppm: u64,
    rng: Rng,
}

/// How a launch is answered. All but `Plain` come from a spell of [`CloudFault::Dry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LaunchResponse {
    /// The launch gets the available machines, and the reasons for missing ones.
    Plain,
    /// If the launch names several pools, its first pool refuses the first machine, and another pool is tried instead.
    /// The answer reports that the first pool lacked capacity.
    Elsewhere,
    /// The launch gets at most half of the machines, rounded up, and no reason for the other half.
    Half,
    /// The launch gets no machines and no reason.
    Empty,
}

/// All spells of trouble of a cloud.
pub struct Outages {
    of: BTreeMap<CloudFault, Outage>,
    root: Rng,
    /// True from the start of a dry spell until a launch of several machines has got half of them. Most launches are of
    /// one machine, so chance alone seldom fills one in part.
    halves_next: bool,
}

impl Outages {
    /// Creates the state for a cloud without trouble. Each kind of trouble has its own random generator, so that
    /// injecting one kind does not change the random choices of the others.
    pub fn new(root: &Rng) -> Outages {
        Outages {
            of: BTreeMap::new(),
            root: root.clone(),
            halves_next: false,
        }
    }

    /// Starts a spell of this kind of trouble, or changes the one that is active.
    pub fn inject(&mut self, kind: CloudFault, until: u64, ppm: u64) {
        let root = &self.root;
        let spell = self.of.entry(kind).or_insert_with(|| Outage {
            until,
            ppm,
            rng: root.branch(kind.name()),
        });
        (spell.until, spell.ppm) = (until, ppm);
        self.halves_next |= kind == CloudFault::Dry;
    }

    /// Ends all spells of trouble.
    pub fn end(&mut self) {
        self.of.values_mut().for_each(|spell| spell.until = 0);
        self.halves_next = false;
    }

    fn now(&mut self, kind: CloudFault, now: u64) -> Option<&mut Outage> {
        self.of.get_mut(&kind).filter(|spell| now < spell.until)
    }

    /// Whether a spell of this kind of trouble is active.
    pub fn has(&self, kind: CloudFault, now: u64) -> bool {
        self.of.get(&kind).is_some_and(|spell| now < spell.until)
    }

    /// Decides at random whether a spell of this kind affects a call or machine.
    pub fn strikes(&mut self, kind: CloudFault, now: u64) -> bool {
        self.now(kind, now)
            .is_some_and(|spell| spell.rng.chance(spell.ppm))
    }

    /// A random time between now and the end of the spell of this kind; now if there is no such spell.
    pub fn delay(&mut self, kind: CloudFault, now: u64) -> u64 {
        self.now(kind, now)
            .map_or(now, |spell| spell.rng.within(now, spell.until))
    }

    /// Decides how a launch of `count` machines is answered.
    pub fn launch_response(&mut self, now: u64, count: u32) -> LaunchResponse {
        if count > 1 && std::mem::take(&mut self.halves_next) {
            return LaunchResponse::Half;
        }
        let drawn = self.now(CloudFault::Dry, now).map(|spell| spell.rng.within(0, 7));
        match drawn {
            Some(0 | 1) => LaunchResponse::Empty,
            Some(2 | 3) => LaunchResponse::Half,
            Some(_) => LaunchResponse::Elsewhere,
            None => LaunchResponse::Plain,
        }
    }
}
