//! What a cluster has learned by running machines, extracted from its state. The pricer combines this experience with
//! prices and speeds from files.

use std::collections::BTreeMap;

use rebound_core::policy::Terms;
use rebound_core::state::{Launch, Outcome, State};
use rebound_core::types::{LaunchId, Pool, Resources, SECOND, Time};

/// For how many µs after its commit a launch that got too few machines is still reported to the pricer.
const SHORT_FOR: u64 = 60 * MINUTE;
const MINUTE: u64 = 60 * SECOND;

/// What happened in one pool, summed up since the cluster created its record of the pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of the pool's machines that started.
    pub started: u64,
    /// How many times the pool did not give all machines that were asked for.
    pub lacked: u64,
    /// Number of the pool's machines that EC2 took back, or gave notice for.
    pub taken: u64,
    /// Total time that the pool's machines ran, in µs.
    pub ran: u64,
}

/// Measurements and pool totals of a cluster, as input for [`crate::tracker::MarketTracker::ingest_experience`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Experience {
    /// Recognisers that have work, with the resources that one of their slots needs. A recogniser comes again for each
    /// further set of resources; its usual photos come first.
    pub demand: Vec<(String, Resources)>,
    /// Measured speeds: recogniser, instance type, machine time for one photo in µs.
    pub speeds: Vec<(String, String, u64)>,
    /// For pushed versions: the µs that a photo took on the pusher's machine. They take the place of speeds from files.
    pub first_speeds: BTreeMap<String, u64>,
    /// Totals of each pool that was used.
    pub pools: BTreeMap<Pool, Totals>,
    /// Launches of the last hour that got fewer machines than they asked for. Launches that the cloud refused are not
    /// included.
    pub partial_launches: BTreeMap<LaunchId, PartialLaunch>,
    /// The least memory in MiB that recent agents of each instance type have offered.
    pub memory: BTreeMap<String, u32>,
    /// The generation of machine images that `memory` is about.
    pub template: u32,
    /// The instance types and patterns that the buying policy names.
    pub named_types: Vec<String>,
    /// What machines cost beside their price.
    pub terms: Terms,
}

/// A launch that got too few machines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartialLaunch {
    /// The pools that the launch allowed for its machines.
    pub pools: Vec<Pool>,
    /// How many machines did not start.
    pub missing: u64,
}

impl Experience {
    /// Extracts measured speeds, pool totals and recent launches from `state`. `demand` lists the recognisers that have
    /// work, each with the resources of one slot.
    pub fn of(state: &State, demand: Vec<(String, Resources)>) -> Experience {
        let speeds = state.measures.iter();
        let mut speeds =
            Vec::from_iter(speeds.map(|((name, kind), one)| (name.clone(), kind.clone(), one.us_per_photo)));
        let mut first_speeds = BTreeMap::new();
        for (id, version) in state.recognisers.iter() {
            let mut name = version.label(id);
            if state.recognisers.usual(&version.name) == Some(*id) {
                stand_for_name(&mut speeds, &name, &version.name, version.photo_us > 0);
                name.clone_from(&version.name);
            }
            first_speeds.extend((version.photo_us > 0).then_some((name, version.photo_us)));
        }
        let mut pools: BTreeMap<Pool, Totals> = BTreeMap::new();
        for (pool, record) in state.pools.iter() {
            let totals = Totals {
                started: record.started,
                lacked: record.lacked,
                taken: record.reclaimed,
                ran: record.ran,
            };
            pools.insert(pool.clone(), totals);
        }
        // A pool's record includes a machine's running time only up to `paid_to`, when the machine's cost was last
        // recorded. Add the time since then, up to the last whole minute: each change makes the pricer rank all pools.
        let minute = state.now().0 - state.now().0 % MINUTE;
        for (_, machine) in state.machines.live().filter(|(_, one)| one.running.is_some()) {
            let totals = pools.entry(machine.pool.clone()).or_default();
            totals.ran += minute.saturating_sub(machine.paid_to.0);
        }
        let mut memory: BTreeMap<&String, u32> = BTreeMap::new();
        for (machine, _, join) in state.recent_joins() {
            let least = memory.entry(&machine.pool.instance_type).or_insert(u32::MAX);
            *least = join.resources.memory_mib.min(*least);
        }
        let policy = state.control.get().policy;
        Experience {
            demand,
            memory: memory
                .into_iter()
                .map(|(kind, mib)| (kind.clone(), mib))
                .collect(),
            template: policy.template,
            terms: policy.billing,
            named_types: policy.named_types().cloned().collect(),
            speeds,
            first_speeds,
            pools,
            partial_launches: partial_launches(state.launches.iter().rev(), state.now()),
        }
    }
}

/// Gives the speeds of the version `label` the plain `name`. Those that have that name are of other versions, and serve
/// only while nothing is known of this one.
fn stand_for_name(speeds: &mut Vec<(String, String, u64)>, label: &str, name: &str, has_first_speed: bool) {
    if has_first_speed || speeds.iter().any(|(of, ..)| of == label) {
        speeds.retain(|(of, ..)| of != name);
    }
    for (of, ..) in speeds.iter_mut().filter(|(of, ..)| of == label) {
        name.clone_into(of);
    }
}

/// Finds the recent launches that got too few machines, for [`Experience::partial_launches`]. `launches` must be sorted
/// newest first.
fn partial_launches<'a>(
    launches: impl Iterator<Item = (LaunchId, &'a Launch)>,
    now: Time,
) -> BTreeMap<LaunchId, PartialLaunch> {
    let recent = launches.take_while(|(_, one)| one.at.0.saturating_add(SHORT_FOR) > now.0);
    let answered = recent.filter(|(_, one)| matches!(one.settled, Some((_, Outcome::Answered { .. }))));
    let short = answered.filter(|(_, one)| one.machines < one.wanted.count);
    let of = |one: &Launch| PartialLaunch {
        pools: one
            .wanted
            .choices
            .iter()
            .map(|choice| one.wanted.pool(choice))
            .collect(),
        missing: u64::from(one.wanted.count - one.machines),
    };
    short.map(|(id, one)| (id, of(one))).collect()
}

#[cfg(test)]
mod tests {
    use rebound_core::plan::Sizing;
    use rebound_core::state::{Choice, LaunchSpec};
    use rebound_core::types::{Market, MicroUsd};

    use super::*;

    #[test]
    fn a_name_has_the_speeds_of_its_version_as_soon_as_there_are_any() {
        let of_name = |label, has_first_speed| {
            let speed = |(name, us): (&str, u64)| (name.to_owned(), format!("type-{us}"), us);
            let mut speeds = Vec::from([("mine", 1), ("mine@02", 2), ("mine@03", 3)].map(speed));
            stand_for_name(&mut speeds, label, "mine", has_first_speed);
            Vec::from_iter(
                speeds
                    .iter()
                    .filter(|(name, ..)| name == "mine")
                    .map(|(.., us)| *us),
            )
        };
        assert_eq!(of_name("mine@02", false), [2]);
        assert_eq!(of_name("mine@04", false), [1]);
        assert!(of_name("mine@04", true).is_empty());
    }

    #[test]
    fn launches_that_got_too_few_machines_are_remembered_for_an_hour() {
        let choice = |zone: &str| Choice {
            zone_id: zone.to_owned(),
            instance_type: "c5.large".to_owned(),
            vcpus: 2,
            price: MicroUsd(1),
            bound: MicroUsd(2),
        };
        let now = Time(10 * SHORT_FOR);
        let launch = |ago: u64, machines: u32, outcome: Option<Outcome>| Launch {
            wanted: LaunchSpec {
                region: "eu-west-1".to_owned(),
                market: Market::Spot,
                choices: vec![choice("euw1-az1"), choice("euw1-az2")],
                count: 20,
                template: 1,
                is_private: false,
            },
            at: Time(now.0 - ago),
            not_after: now,
            settled: outcome.map(|outcome| (now, outcome)),
            machines,
            reason: Sizing::default(),
        };
        let got = |got| Some(Outcome::Answered { got });
        let refused = Outcome::Refused { why: "no".to_owned() };
        let all = [
            launch(SECOND, 0, None),
            launch(2 * SECOND, 20, got(20)),
            launch(3 * SECOND, 5, got(5)),
            launch(4 * SECOND, 0, Some(refused)),
            launch(SHORT_FOR, 0, got(0)),
        ];
        let newest_first = all
            .iter()
            .enumerate()
            .map(|(n, one)| (LaunchId(9 - n as u64), one));
        let short = partial_launches(newest_first, now);
        assert_eq!(short.keys().collect::<Vec<_>>(), [&LaunchId(7)]);
        let one = &short[&LaunchId(7)];
        assert_eq!((one.missing, one.pools.len()), (15, 2));
    }
}
