//! The kinds of faults: names, descriptions, and ranges of their strength.

use rebound_core::types::{MILLISECOND, SECOND};
use rebound_sim::cloud::CloudFault;
use rebound_sim::rng::Rng;

use super::seconds;

/// A kind of fault. [`FaultKind::ALL`] describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    Loss,
    Copies,
    Delay,
    Clog,
    Partition,
    OneWay,
    AgentsCut,
    Crash,
    Power,
    Torn,
    Rot,
    WriteError,
    Full,
    SlowDisk,
    Clock,
    Pause,
    Churn,
    Lag,
    AgentCrash,
    AgentLeave,
    Zombie,
    SlowAgent,
    Liar,
    StreamBreak,
    Poison,
    Herd,
    Overload,
    Limits,
    LostDisk,
    Members,
    Versions,
    Transfer,
    Queue,
    NeverJoin,
    Throttle,
    LostAnswer,
    StaleList,
    Dry,
    Reclaim,
    ZoneLost,
    Prices,
}

/// How strong a kind of fault is in one simulation. The kind's description in [`FaultKind::ALL`] says what each field
/// means for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Strength {
    /// Mean time between two faults of this kind, in µs; 0 for kinds that act all the time.
    pub every: u64,
    /// Longest duration of one fault of this kind, in µs.
    pub long: u64,
    /// A share in ppm, for example of messages or photos that are affected. For [`FaultKind::Clock`], the greatest
    /// drift.
    pub ppm: u64,
}

/// The least and the greatest value that can be drawn for a field of [`Strength`].
type Range = (u64, u64);
/// The range of a field that a kind does not use.
const NO: Range = (0, 0);
/// A millisecond in µs, for the ranges below.
const MS: u64 = MILLISECOND;
/// A second in µs, for the ranges below.
const S: u64 = SECOND;

impl FaultKind {
    /// All kinds, each with its name, its description, and the ranges from which a simulation draws the fields of its
    /// [`Strength`]: `every`, `long` and `ppm`. The description shows the drawn values in place of {every}, {long} and
    /// {ppm}. The name is used on the command line, in traces and for counters.
    #[rustfmt::skip]
    pub const ALL: [(FaultKind, &'static str, &'static str, Range, Range, Range); 41] = [
        (FaultKind::Loss, "loss", "of messages {ppm} are lost", NO, NO, (1_000, 300_000)),
        (FaultKind::Copies, "copies", "of messages {ppm} come twice, up to {long} later", NO, (100 * MS, 60 * S), (1_000, 500_000)),
        (FaultKind::Delay, "delay", "messages take up to {long} and overtake one another", NO, (2 * MS, 2 * S), NO),
        (FaultKind::Clog, "clog", "a path is clogged each {every}, for up to {long}", (S, 10 * S), (100 * MS, 5 * S), NO),
        (FaultKind::Partition, "partition", "servers are cut from each other each {every}, for up to {long}", (5 * S, 60 * S), (100 * MS, 120 * S), NO),
        (FaultKind::OneWay, "one-way", "a server is deaf or unheard each {every}, for up to {long}", (5 * S, 60 * S), (100 * MS, 120 * S), NO),
        (FaultKind::AgentsCut, "agents-cut", "agents are cut from the leader alone each {every}, for up to {long}", (10 * S, 60 * S), (S, 300 * S), NO),
        (FaultKind::Crash, "crash", "a server ends at a named moment each {every}, for up to {long}", (3 * S, 20 * S), (100 * MS, 30 * S), NO),
        (FaultKind::Power, "power", "servers lose power each {every}, for up to {long}; all at once {ppm} of the times", (10 * S, 60 * S), (100 * MS, 20 * S), (200_000, 1_000_000)),
        (FaultKind::Torn, "torn", "of losses of power {ppm} tear the last record", NO, NO, (800_000, 1_000_000)),
        (FaultKind::Rot, "rot", "a record of a minority's disks rots each {every}; a good copy is there within {long}", (8 * S, 40 * S), (S, 30 * S), NO),
        (FaultKind::WriteError, "write-error", "a disk refuses a write or a sync each {every}, for up to {long}", (10 * S, 60 * S), (MS, 10 * S), NO),
        (FaultKind::Full, "full", "a disk is full each {every}, for up to {long}", (15 * S, 60 * S), (S, 120 * S), NO),
        (FaultKind::SlowDisk, "slow-disk", "a disk takes a second and more for a sync each {every}, for up to {long}", (10 * S, 60 * S), (S, 30 * S), NO),
        (FaultKind::Clock, "clock", "a wall clock jumps up to an hour each {every}; clocks drift by {ppm} at most", (10 * S, 60 * S), NO, (0, 50_000)),
        (FaultKind::Pause, "pause", "a server stands still each {every}, for up to {long}", (5 * S, 40 * S), (100 * MS, 60 * S), NO),
        (FaultKind::Churn, "churn", "leaders are cut off each 1 to 5 s in a spell each {every}, for up to {long}", (20 * S, 90 * S), (5 * S, 40 * S), NO),
        (FaultKind::Lag, "lag", "a follower misses all for up to {long} each {every}; of snapshots {ppm} are lost or cut", (10 * S, 50 * S), (2 * S, 40 * S), (100_000, 500_000)),
        (FaultKind::AgentCrash, "agent-crash", "an agent dies each {every}, for up to {long}", (5 * S, 40 * S), (100 * MS, 30 * S), NO),
        (FaultKind::AgentLeave, "agent-leave", "an agent says good-bye each {every} and is back up to {long} later", (10 * S, 60 * S), (100 * MS, 30 * S), NO),
        (FaultKind::Zombie, "zombie", "an agent stands still for longer than its lease, up to {long}, each {every}", (10 * S, 60 * S), (12 * S, 90 * S), NO),
        (FaultKind::SlowAgent, "slow-agent", "of agents {ppm} take ten times as long", NO, NO, (200_000, 1_000_000)),
        (FaultKind::Liar, "liar", "agents claim too many slots and other agents' sessions; {ppm} of their heartbeats are false, and {ppm} of their reports are followed by a forged one", NO, NO, (10_000, 300_000)),
        (FaultKind::StreamBreak, "stream-break", "an agent's stream breaks each {every}", (2 * S, 20 * S), NO, NO),
        (FaultKind::Poison, "poison", "of photos {ppm} are bad, kill the recogniser or hang", NO, NO, (1_000, 100_000)),
        (FaultKind::Herd, "herd", "all streams break and many jobs come at once each {every}", (15 * S, 60 * S), NO, NO),
        (FaultKind::Overload, "overload", "limits are low: few photos may wait, and {long} of work is too much; each {every} far more arrives at once", (15 * S, 60 * S), (MS, 2 * S), NO),
        (FaultKind::Limits, "limits", "limits are extreme", NO, NO, NO),
        (FaultKind::LostDisk, "lost-disk", "a server loses its disk for good each {every}, is started again under its id within {long}, and is replaced", (15 * S, 60 * S), (S, 30 * S), NO),
        (FaultKind::Members, "members", "a server is added, replaced or removed, often the leader, each {every}", (10 * S, 60 * S), NO, NO),
        (FaultKind::Versions, "versions", "builds of two versions; a server is stopped for up to {long} to get another each {every}, and at last the upgrade is finalized", (8 * S, 40 * S), (100 * MS, 10 * S), NO),
        (FaultKind::Transfer, "transfer", "leadership is handed over, or its server stops gracefully, each {every}; what ends meanwhile is down for up to {long}", (3 * S, 25 * S), (100 * MS, 20 * S), NO),
        (FaultKind::Queue, "queue", "{ppm} of messages arrive twice or are shown to other readers, and {ppm} of calls to the queue find nothing or are lost", NO, NO, (1_000, 200_000)),
        (FaultKind::NeverJoin, "never-join", "each {every}, for up to {long}, {ppm} of launched machines never join, join only after they were given up, or end before", (10 * S, 60 * S), (60 * S, 300 * S), (200_000, 1_000_000)),
        (FaultKind::Throttle, "throttle", "the cloud refuses {ppm} of calls for their rate each {every}, for up to {long}, and at first whatever starts machines", (10 * S, 100 * S), (5 * S, 200 * S), (50_000, 900_000)),
        (FaultKind::LostAnswer, "lost-answer", "the cloud's answers or calls to it are lost each {every}, for up to {long}: {ppm} of them, or all", (20 * S, 120 * S), (5 * S, 300 * S), (20_000, 400_000)),
        (FaultKind::StaleList, "stale-list", "lists lack new machines and show ended ones as running each {every}, for up to {long}", (10 * S, 60 * S), (S, 300 * S), NO),
        (FaultKind::Dry, "dry", "pools and quota are small; {ppm} of spot pools run dry each {every}, for up to {long}, every other one on demand too; networks have no address left; fleets come in part, with errors or empty", (5 * S, 40 * S), (20 * S, 300 * S), (200_000, 1_000_000)),
        (FaultKind::Reclaim, "reclaim", "a spot machine is taken back each {every}, {ppm} of them without notice, others told late or twice", (4 * S, 60 * S), NO, (50_000, 500_000)),
        (FaultKind::ZoneLost, "zone-lost", "a zone loses its machines within three minutes each {every}, {ppm} of them without notice, and has none for up to {long}", (30 * S, 200 * S), (10 * S, 300 * S), (50_000, 500_000)),
        (FaultKind::Prices, "prices", "each {every}, for up to {long}, prices are missing, frozen, zero, a thousand times too high, from the future, or above on-demand", (20 * S, 120 * S), (5 * S, 300 * S), NO),
    ];

    fn row(self) -> &'static (FaultKind, &'static str, &'static str, Range, Range, Range) {
        &FaultKind::ALL[self as usize]
    }

    /// The kind's name, for people, counters and the command line.
    pub fn name(self) -> &'static str {
        self.row().1
    }

    /// True for faults of the cloud. They occur only in simulations that have a cloud.
    pub fn is_of_cloud(self) -> bool {
        self >= FaultKind::NeverJoin
    }

    /// The `CloudFault` that this kind of fault causes in the simulated cloud. `None` for kinds that are simulated in
    /// another way; these include some faults of the cloud.
    pub fn cloud_fault(self) -> Option<CloudFault> {
        match self {
            FaultKind::NeverJoin => Some(CloudFault::NeverJoin),
            FaultKind::Throttle => Some(CloudFault::Throttle),
            FaultKind::LostAnswer => Some(CloudFault::LostAnswer),
            FaultKind::StaleList => Some(CloudFault::StaleList),
            FaultKind::Dry => Some(CloudFault::Dry),
            _ => None,
        }
    }

    /// The kind of fault with this name.
    pub fn named(name: &str) -> Option<FaultKind> {
        FaultKind::ALL.iter().find(|row| row.1 == name).map(|row| row.0)
    }

    /// Describes faults of this kind at this strength.
    pub fn describe(self, strength: &Strength) -> String {
        let share = format!("{}.{:01} %", strength.ppm / 10_000, strength.ppm / 1_000 % 10);
        self.row()
            .2
            .replace("{every}", &seconds(strength.every))
            .replace("{long}", &seconds(strength.long))
            .replace("{ppm}", &share)
    }

    /// Draws the strength of this kind of fault. If `strong` is true, the faults are frequent and severe.
    pub(super) fn strength(self, rng: &mut Rng, strong: bool) -> Strength {
        let (_, _, _, every, long, ppm) = *self.row();
        let third = |range: Range| (range.1 - range.0) / 3;
        let (every, ppm) = if strong {
            ((every.0, every.0 + third(every)), (ppm.1 - third(ppm), ppm.1))
        } else {
            (every, ppm)
        };
        let scaled = |rng: &mut Rng, (from, to): Range| match from {
            0 => rng.within(from, to),
            _ => rng.scaled(from, to),
        };
        Strength {
            every: scaled(rng, every),
            long: scaled(rng, long),
            ppm: scaled(rng, ppm),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_its_own_row_and_has_a_name_of_its_own() {
        for (at, row) in FaultKind::ALL.iter().enumerate() {
            assert_eq!(row.0 as usize, at);
            assert_eq!(FaultKind::named(row.0.name()), Some(row.0));
        }
    }

    #[test]
    fn strengths_are_within_their_ranges_and_told() {
        let mut rng = Rng::new(1);
        for (kind, _, _, every, long, ppm) in FaultKind::ALL {
            for strong in [false, true] {
                let strength = kind.strength(&mut rng, strong);
                assert!((every.0..=every.1).contains(&strength.every), "{kind:?}");
                assert!((long.0..=long.1).contains(&strength.long), "{kind:?}");
                assert!((ppm.0..=ppm.1).contains(&strength.ppm), "{kind:?}");
                assert!(!kind.describe(&strength).contains('{'));
            }
        }
    }
}
