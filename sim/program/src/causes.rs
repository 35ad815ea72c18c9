//! Explains why photos were late in a simulation: a brake, a cap, pools without machines, or machines that the cloud
//! took back. Also computes what the same scenario would cost without caps.

use std::collections::BTreeMap;

use rebound_console::exit::Failure;
use rebound_console::output::{counted, time};
use rebound_core::codec::fleet::{cap_name, describe_brake, describe_shortage};
use rebound_core::event::Fact;
use rebound_core::plan::{Capped, ShortageCause};
use rebound_core::policy::{BuyingPolicy, Caps};
use rebound_core::types::{MicroUsd, Time};
use rebound_sim::play::{Outcome, QUOTA};
use rebound_sim::report::{Part, grouped};
use serde::Serialize;

use super::run::late_percent;
use super::{Case, Policy, Run};

/// For each policy, the report explains the late photos of at most this many waves (groups of arriving photos).
const EXPLAINED: usize = 10;

/// Facts about machines, oldest first.
type MachineEvents = [(Time, Fact)];

/// The results of playing the first of the compared policies again without caps. `None` in
/// [`RunView`](super::run::RunView) if no photo was late, or if no cap prevented a purchase or made it smaller.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Uncapped {
    /// The caps that prevented purchases or made them smaller: names of the policy's fields.
    pub caps: Vec<&'static str>,
    pub cost_usd: f64,
    pub late_percent: f64,
    pub p50_age_s: f64,
    /// Maximum number of machines that ran at the same time.
    pub machines_most: u64,
    /// Maximum number of vCPUs that ran at the same time.
    pub vcpus_most: u64,
    /// Cost of the most expensive day.
    pub day_usd_most: f64,
}

/// Plays a policy again without caps, if caps limited its purchases and photos were late.
///
/// # Errors
///
/// What is wrong with the market.
pub fn uncapped(case: &Case, policy: &Policy, run: &Run) -> Result<Option<Uncapped>, Failure> {
    let caps = caps_met(run.outcome.machine_events.iter().map(|(_, fact)| fact));
    if run.outcome.late_photos == 0 || caps.is_empty() {
        return Ok(None);
    }
    let mut free = policy.clone();
    lift_caps(&mut free.buying);
    let free = case.play(&free, run.seed)?;
    let days = free.outcome.days.iter().map(|day| day.micro_usd);
    Ok(Some(Uncapped {
        caps: caps.into_keys().map(cap_name).collect(),
        cost_usd: free.cost_usd,
        late_percent: late_percent(&free.outcome),
        p50_age_s: free.outcome.age.p50_us as f64 / 1e6,
        machines_most: free.outcome.machines_most,
        vcpus_most: free.outcome.vcpus_most,
        day_usd_most: MicroUsd(days.max().unwrap_or(0)).rounded_dollars(),
    }))
}

/// Removes all limits on machines, vCPUs and money from a policy.
pub fn lift_caps(policy: &mut BuyingPolicy) {
    policy.caps = Caps {
        instances: QUOTA,
        vcpus: QUOTA,
        hour: u64::MAX,
        day: u64::MAX,
        ..policy.caps
    };
    policy.schedules.iter_mut().for_each(|one| one.at_most = None);
    policy.environments.iter_mut().for_each(|one| one.day = 0);
}

impl Uncapped {
    /// Returns a message that says whether the policy's caps made photos late, and if so, what it would cost to lift
    /// the caps. `run` has the results with caps.
    pub fn describe(&self, run: &Run, caps: &Caps) -> String {
        let late = late_percent(&run.outcome);
        let names = self.caps.join(" and ");
        if self.late_percent + 0.005 >= late {
            return format!(
                "{names} kept {} from buying more machines, but without caps as many photos are late.",
                run.policy
            );
        }
        format!(
            "{names} made photos late: without caps, {:.2} % are late in place of {late:.2} %, for {:.2} USD in place of {:.2}.{}",
            self.late_percent,
            self.cost_usd,
            run.cost_usd,
            peak_use((self.machines_most, self.vcpus_most, self.day_usd_most), caps)
        )
    }
}

/// Returns a sentence that compares the peak use of machines, vCPUs and dollars a day with the caps. Returns an empty
/// string if all three are within the caps.
pub fn peak_use((machines, vcpus, day): (u64, u64, f64), caps: &Caps) -> String {
    let capped = MicroUsd(caps.day).dollars();
    if machines <= u64::from(caps.instances) && vcpus <= u64::from(caps.vcpus) && day <= capped {
        return String::new();
    }
    format!(
        " It took up to {machines} machines with {vcpus} vCPUs at once and {day:.0} USD a day; caps allow {}, {} and {capped:.0}.",
        caps.instances, caps.vcpus
    )
}

/// Counts how often each cap reduced or prevented a purchase. Leaves out the canary limit (on machines of an image that
/// is not proven yet), because that limit is only temporary.
fn caps_met<'a>(facts: impl Iterator<Item = &'a Fact>) -> BTreeMap<Capped, u64> {
    let mut all = BTreeMap::new();
    for cap in facts.filter_map(Fact::cap).filter(|cap| *cap != Capped::Canary) {
        *all.entry(cap).or_default() += 1;
    }
    all
}

/// Says that a brake stopped all launches, and why, if one did.
pub fn braked(outcome: &Outcome) -> Option<String> {
    outcome.machine_events.iter().find_map(stopped)
}

fn stopped((at, fact): &(Time, Fact)) -> Option<String> {
    let Fact::Braked { brake } = fact else {
        return None;
    };
    let why = describe_brake(brake);
    Some(format!("a brake stopped all launches at {}: {why}", time(at.0)))
}

/// Lists the waves (groups of arriving photos) with the most late photos. For each wave, says what delayed its photos
/// between their arrival and their deadline. `None` if no photo was late.
pub fn latest(run: &Run, waves: &[rebound_sim::play::Wave], deadline: u64) -> Option<Part> {
    let mut all: Vec<(usize, u64)> = run.outcome.late_by_wave.iter().copied().enumerate().collect();
    all.retain(|(_, late)| *late > 0);
    all.sort_by_key(|(wave, late)| (std::cmp::Reverse(*late), *wave));
    let one = |(at, late): &(usize, u64)| {
        let wave = waves.get(*at)?;
        let (late, photos) = (grouped(&late.to_string()), grouped(&wave.photos.to_string()));
        let first = format!("{}: {late} of {photos} photos late", time(wave.at.0));
        let until = Time(wave.at.0 + wave.over + deadline);
        Some((first, meanwhile(&run.outcome.machine_events, wave.at, until)))
    };
    let list: Vec<_> = all.iter().take(EXPLAINED).filter_map(one).collect();
    (!list.is_empty()).then_some(Part::List(list))
}

/// Says what delayed photos between `from` and `until`: a brake, caps, machines that the cloud took back, pools without
/// capacity, and shortages that the policy reported. A brake or a shortage that began before `from` and still lasted is
/// included.
fn meanwhile(events: &MachineEvents, from: Time, until: Time) -> Vec<String> {
    let events = &events[..events.partition_point(|(at, _)| *at <= until)];
    let (before, during) = events.split_at(events.partition_point(|(at, _)| *at < from));
    let mut lines: Vec<String> = Vec::new();
    lines.extend(events.iter().rev().find_map(stopped));
    let lacked = before.iter().rev().find_map(|(_, fact)| match fact {
        Fact::Short { short } => Some(*short),
        _ => None,
    });
    let lacked = lacked.flatten().into_iter();
    let lacks = during.iter().filter_map(|(_, fact)| match fact {
        Fact::Short { short } => *short,
        _ => None,
    });
    // Skip shortages that a brake caused: the brake and its reason already have a line.
    for short in lacked
        .chain(lacks)
        .filter(|short| short.why != ShortageCause::Braked)
    {
        lines.push(format!(
            "photos that would be late, as the policy said: {}; {}",
            grouped(&short.missing.to_string()),
            describe_shortage(short.why)
        ));
    }
    let launches = during.iter().map(|(_, fact)| fact);
    for (cap, count) in caps_met(launches.filter(|fact| matches!(fact, Fact::Launched { .. }))) {
        lines.push(format!(
            "{} made {} smaller than needed",
            cap_name(cap),
            counted(count, "purchase")
        ));
    }
    let count = |of: fn(&Fact) -> bool| during.iter().filter(|(_, fact)| of(fact)).count() as u64;
    let taken = count(|fact| matches!(fact, Fact::MachineNoticed { .. }));
    if taken > 0 {
        lines.push(format!("{} taken back", counted(taken, "machine")));
    }
    let dry = count(|fact| matches!(fact, Fact::PoolClosed { .. }));
    if dry > 0 {
        lines.push(format!("pools had no machine {}", counted(dry, "time")));
    }
    if lines.is_empty() {
        lines.push("nothing stood in the way: machines were too few, or ready too late".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use rebound_core::plan::{Shortage, Sizing};
    use rebound_core::state::Brake;
    use rebound_core::types::LaunchId;

    use super::*;

    fn short(why: ShortageCause) -> Fact {
        Fact::Short {
            short: Some(Shortage {
                why,
                missing: 900,
                due: Time(9),
                not_before: None,
            }),
        }
    }

    fn launched(capped: Option<Capped>) -> Fact {
        Fact::Launched {
            launch: LaunchId(1),
            pools: Vec::new(),
            count: 3,
            because: Sizing {
                capped,
                ..Sizing::default()
            },
        }
    }

    #[test]
    fn a_brake_is_in_the_way_of_all_later_waves() {
        let brake = Brake::Launches { count: 600 };
        let story = [
            (Time(5), Fact::Braked { brake }),
            (Time(6), short(ShortageCause::Braked)),
            (Time(50), launched(None)),
        ];
        for (from, until) in [(4, 9), (10, 20), (30, 40)] {
            let lines = meanwhile(&story, Time(from), Time(until));
            assert!(
                lines.len() == 1
                    && lines[0].contains("a brake stopped all launches")
                    && lines[0].contains("600"),
                "{lines:?}"
            );
        }
        assert!(meanwhile(&story, Time(1), Time(4))[0].starts_with("nothing stood in the way"));
    }

    #[test]
    fn a_shortage_lasts_until_its_end() {
        let story = [
            (Time(5), short(ShortageCause::AllClosed)),
            (Time(20), Fact::Short { short: None }),
        ];
        let said = |from, until| meanwhile(&story, Time(from), Time(until)).remove(0);
        assert!(said(6, 9).contains("every pool is empty"));
        assert!(said(21, 30).starts_with("nothing stood in the way"));
    }

    #[test]
    fn caps_that_made_purchases_smaller_are_named() {
        let story = [
            (Time(5), launched(Some(Capped::Vcpus))),
            (Time(6), launched(Some(Capped::Vcpus))),
            (Time(7), launched(Some(Capped::Canary))),
            (Time(8), short(ShortageCause::Capped(Capped::Instances))),
        ];
        let lines = meanwhile(&story, Time(0), Time(9));
        assert!(
            lines.contains(&"caps.vcpus made 2 purchases smaller than needed".to_owned()),
            "{lines:?}"
        );
        assert!(lines[0].ends_with("the cap caps.instances"), "{lines:?}");
        let met: Vec<Capped> = caps_met(story.iter().map(|(_, fact)| fact)).into_keys().collect();
        assert_eq!(met, [Capped::Instances, Capped::Vcpus]);
    }

    #[test]
    fn what_caps_cost_is_said_with_what_it_takes() {
        let run = Run {
            policy: "default".into(),
            seed: 1,
            cost_usd: 18.52,
            least_usd: None,
            plain_least_usd: None,
            whole_usd: None,
            outcome: Outcome {
                photos: 1_000,
                late_photos: 97,
                ..Outcome::default()
            },
        };
        let caps = BuyingPolicy::default().caps;
        let free = Uncapped {
            caps: vec!["caps.vcpus"],
            cost_usd: 19.25,
            machines_most: 5,
            vcpus_most: u64::from(caps.vcpus) + 8,
            ..Uncapped::default()
        };
        let words = free.describe(&run, &caps);
        assert!(
            words.starts_with(
                "caps.vcpus made photos late: without caps, 0.00 % are late in place of 9.70 %, for 19.25 USD in place of 18.52. It took up to 5 machines"
            ),
            "{words}"
        );
        let same = Uncapped {
            late_percent: 9.7,
            ..free
        };
        assert!(same.describe(&run, &caps).ends_with("as many photos are late."));
    }
}
