//! The liveness mode: parts that photos need break and stay broken, and no operator comes. Start with [`run`].
//!
//! A seed runs twice. The healthy run shows where the cluster likes to buy, how long photos take and what they cost.
//! The second run breaks just those places, and is compared with the first.

use rebound_core::types::{Pool, SECOND};
use rebound_sim::rng::Rng;

use crate::faults::features::MINUTE;
use crate::world::{Outcome, World};

pub mod breakage;
pub mod case;

use breakage::{Breakage, Scope, Symptom};
use case::{Case, DEADLINE, PHOTO_TIMEOUT};

/// With one broken part, a run may take this many times the machines and the money of the healthy run. Each further
/// part adds one.
const THRIFT: u64 = 3;
/// What probes may add to that for each broken part: machines, and millionths of USD.
const PROBES: (u64, u64) = (15, 50_000);
/// What the last hour may take if all is broken: machines, and millionths of USD.
const HOUR_OF_PROBES: (u64, u64) = (8, 100_000);
/// A schedule keeps its machines through an outage. The dearest small one costs this many millionths of USD an hour.
const SCHEDULED_HOUR: u64 = 104_000;

/// What a run has seen.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// For each visit: the time until its last readable photo had a result, in µs.
    pub visits: Vec<u64>,
    /// The pool of the machine that read the first photo after the time of the break.
    pub favourite: Option<Pool>,
    /// Machines that were started, and what they cost in millionths of USD.
    pub bought: (u64, u64),
    /// The same for the last hour before the repair, if all is broken.
    pub probed: (u64, u64),
}

/// What one broken part has cost, compared with the healthy run.
#[derive(Clone, Debug)]
pub struct Toll {
    /// The kind of part, and what is wrong with it.
    pub kind: String,
    /// The delay of the first visit, in µs.
    pub first: u64,
    /// The delay that is aimed at for the first visit, in µs.
    pub aim: u64,
    /// The longest delay of a later visit, in µs.
    pub later: u64,
    /// What the machines cost, in millionths of USD: with the broken part, and without.
    pub money: (u64, u64),
}

/// Runs a seed. `prepare` gets the world with the broken parts before it runs.
pub fn run(seed: u64, prepare: impl FnOnce(World) -> World) -> Outcome {
    let case = Case::of_seed(seed);
    let (first, healthy) = World::for_liveness(seed, &case, Vec::new()).run_liveness();
    let Some(favourite) = healthy.favourite.as_ref().filter(|_| first.violations.is_empty()) else {
        return prepare(World::for_liveness(seed, &case, Vec::new()))
            .run_liveness()
            .0;
    };
    let broken = Breakage::draw_all(&mut Rng::new(seed).branch("breakages"), &case, favourite);
    let (mut outcome, record) = prepare(World::for_liveness(seed, &case, broken.clone())).run_liveness();
    outcome.virtual_us += first.virtual_us;
    if outcome.violations.is_empty() {
        compare(&case, &broken, &healthy, &record, &mut outcome);
    }
    outcome
}

/// Checks invariants L1 (progress) and L2 (thrift), as far as they need the healthy run.
fn compare(case: &Case, broken: &[Breakage], healthy: &Record, record: &Record, outcome: &mut Outcome) {
    let mut check_thrift = |what: &str, took: (u64, u64), most: (u64, u64)| {
        if took.0 > most.0 || took.1 > most.1 {
            let wrong =
                format!("L2: {what} took {took:?} machines and millionths of USD; {most:?} are allowed");
            outcome.violations.push(wrong);
        }
    };
    if broken[0].stops_all() {
        // A download that trickles does end, so its machine stays and costs money.
        let money = if broken[0].symptom == Symptom::Trickles {
            u64::MAX
        } else {
            HOUR_OF_PROBES.1 + case.scheduled() as u64 * SCHEDULED_HOUR
        };
        return check_thrift("an hour of probes", record.probed, (HOUR_OF_PROBES.0, money));
    }
    let parts = broken.len() as u64;
    // A process that needs more memory needs more of a machine. Each new process loads its model.
    let dearer = match broken[0].symptom {
        Symptom::Outgrows => 4,
        Symptom::Leaks | Symptom::Wears => 2,
        _ => 1,
    };
    let most = |healthy: u64, probes: u64| healthy * dearer * (THRIFT + parts - 1) + probes * parts;
    // Only a person can help if the cloud ends or stops no machine.
    if !broken.iter().any(Breakage::needs_person) {
        let most = (most(healthy.bought.0, PROBES.0), most(healthy.bought.1, PROBES.1));
        check_thrift("the run", record.bought, most);
    }
    let aim = (3 * case.usual_boot()).max(2 * MINUTE);
    // A photo that has begun on a sick machine is not taken from it. Probes get real photos too.
    let stuck = |breakage: &Breakage| match breakage.symptom {
        // The servers' next tests come within a minute.
        _ if matches!(breakage.scope, Scope::Leader(_)) => 2 * MINUTE,
        Symptom::Freezes | Symptom::Crawls | Symptom::Trickles => 2 * PHOTO_TIMEOUT,
        // The memory doubles twice, and each time a larger machine may have to boot.
        Symptom::Outgrows => 2 * case.usual_boot(),
        _ => 0,
    };
    let stuck: u64 = broken.iter().map(stuck).sum();
    let mut delays = Vec::new();
    let visits = record.visits.iter().zip(&healthy.visits).skip(case.first_hit());
    for (number, (took, usual)) in visits.enumerate() {
        // The policy may use all the time up to the deadline. Of several broken parts, a later visit may meet one first.
        let meets = if number == 0 || parts > 1 { parts } else { 0 };
        let allowed = DEADLINE.max(usual + case.usual_boot()) + meets * aim + stuck;
        if *took > allowed {
            let [took, usual, allowed] = [*took, *usual, allowed].map(|us| us / SECOND);
            outcome.violations.push(format!(
                "L1: visit {number} after the break took {took} s, and {usual} s in a healthy cloud; {allowed} s are allowed"
            ));
        }
        delays.push(took.saturating_sub(*usual));
    }
    outcome.toll = (parts == 1).then(|| Toll {
        kind: broken[0].kind(),
        first: delays[0],
        aim,
        later: delays[1..].iter().copied().max().unwrap_or(0),
        money: (record.bought.1, healthy.bought.1),
    });
}

#[cfg(test)]
mod tests {
    /// In the first two, a frozen machine drains. Its timeouts must not look like slow photos. In the third, EC2 refuses
    /// only the leader, and its successor must not avoid the region for that. In the next two, a break leaves a visit
    /// only seconds between a boot and its deadline. In the last, a spare starts in a frozen region, and must not get a
    /// photo's last attempt while it hangs on others.
    const ONCE_FAILED: [u64; 6] = [9_903_045, 8_100_476, 8_200_229, 8_300_460, 8_400_129, 12_750_215];

    #[test]
    fn photos_are_read_while_parts_of_the_cloud_stay_broken() {
        for seed in (1..=6).chain(ONCE_FAILED) {
            let outcome = super::run(seed, |world| world);
            assert_eq!(outcome.violations, [""; 0], "seed {seed}: {}", outcome.faults);
        }
    }

    /// The policy gives machines only four minutes to join, which is less than monitoring waits for a stop.
    #[test]
    fn spares_that_never_stop_are_not_replaced_in_silence() {
        let outcome = super::run(12_790_236, |world| world);
        assert!(outcome.faults.contains("StopCall Hangs"), "{}", outcome.faults);
        assert_eq!(outcome.violations, [""; 0]);
    }

    /// The only server restarts while photos are overdue, and forgets how long they have waited for the store.
    #[test]
    fn a_new_leader_names_at_once_what_holds_late_photos() {
        let outcome = super::run(12_840_026, |world| world);
        assert!(outcome.faults.contains("Store Refuses"), "{}", outcome.faults);
        assert_eq!(outcome.violations, [""; 0]);
    }

    /// A new leader's first test hangs on the machine that is cut off, while a healthy one joins.
    #[test]
    fn a_new_leader_tries_a_new_machine_before_it_lets_that_go() {
        let outcome = super::run(12_840_091, |world| world);
        assert!(outcome.faults.contains("Machine Cut"), "{}", outcome.faults);
        assert_eq!(outcome.violations, [""; 0]);
    }

    /// Three more machines of the family join after the first has crawled. Their times must not make the photos look slow.
    #[test]
    fn a_family_that_crawls_does_not_buy_a_fleet_for_slow_photos() {
        let outcome = super::run(12_831_473, |world| world);
        assert!(outcome.faults.contains("Family Crawls"), "{}", outcome.faults);
        assert_eq!(outcome.violations, [""; 0]);
    }

    /// The cluster has two regions, and one machine is enough for the visit.
    #[test]
    fn spot_that_never_lasts_holds_a_visit_up_for_three_boots_at_most() {
        let toll = super::run(65, |world| world).toll.expect("one part is broken");
        assert_eq!(toll.kind, "Market Noticed");
        assert!(toll.first <= toll.aim, "{toll:?}");
    }
}
