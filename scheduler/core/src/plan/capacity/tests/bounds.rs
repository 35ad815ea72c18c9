//! Minimum and maximum numbers of machines: caps and schedules.

use super::*;
use crate::policy::schedule::Schedule;

#[test]
fn caps_that_are_lowered_let_machines_go_those_with_nothing_to_do_first() {
    let mut fleet = fleet(&[(Some(later(600)), 900)]);
    for at in 0..6 {
        let mut one = unit(spot("a"), NOW);
        one.machine = Some(InstanceId(format!("i-{at}")));
        one.worker = Some(WorkerId(at + 1));
        (one.held, one.idle) = if at < 3 { (4, None) } else { (0, Some(NOW)) };
        fleet.units.push(one);
    }
    let gone = |fleet: &Fleet| -> Vec<String> {
        let over = plan(fleet)
            .release
            .into_iter()
            .filter(|one| one.why == EndReason::Cap);
        over.map(|one| one.machine.0).collect()
    };
    assert_eq!(gone(&fleet), Vec::<String>::new());
    fleet.control.policy.caps.instances = 4;
    assert_eq!(gone(&fleet).len(), 2);
    let grounds = plan(&fleet).release[0].grounds;
    assert_eq!(
        grounds,
        ReleaseGrounds::Cap(Capped::Instances),
        "the cap has a name"
    );
    assert!(
        gone(&fleet)
            .iter()
            .all(|id| ["i-3", "i-4", "i-5"].contains(&id.as_str()))
    );
    fleet.control.policy.caps.instances = 100;
    fleet.control.policy.caps.vcpus = 8;
    assert_eq!(gone(&fleet).len(), 4);
    fleet.control.policy.caps.vcpus = 1_000;
    // The whole hourly cap is already spent.
    (fleet.control.policy.caps.hour, fleet.spent) = (1_000, (1_000, 1_000));
    assert_eq!(gone(&fleet).len(), 6, "a cap beats a deadline");
    assert_eq!(plan(&fleet).buy, []);
    fleet.control.frozen = Some(Freeze {
        by: "ann".into(),
        at: NOW,
        why: "so".into(),
    });
    assert_eq!(gone(&fleet).len(), 6, "and a freeze");
    fleet.control.policy.caps.hour = 1_000_000;
    assert_eq!(gone(&fleet), Vec::<String>::new());
}

#[test]
fn machines_are_there_before_a_schedule_begins_and_stay_while_it_lasts() {
    let mut fleet = fleet(&[]);
    fleet.control.policy.schedules = vec![Schedule {
        name: "opening".into(),
        // NOW is 1970-01-12, a Monday, 13:46:40 UTC.
        cron: "48 13 * * 1".into(),
        time_zone: "UTC".into(),
        lasts: 10 * MINUTE,
        recogniser: "shelf".into(),
        at_least: 3,
        at_most: Some(5),
        types: Vec::new(),
    }];
    let at = |seconds: u64, fleet: &Fleet| capacity(1, later(seconds), fleet);
    assert_eq!(at(19, &fleet).buy, [], "more than a minute before");
    let buy = at(20, &fleet).buy;
    assert_eq!(buy.iter().map(|buy| buy.wanted.count).sum::<u32>(), 3);
    let why = buy[0].reason.ahead.clone();
    assert_eq!(
        why,
        Some(AheadReason::Schedule {
            name: "opening".into()
        })
    );
    for number in 0..4 {
        let mut one = unit(spot("a"), NOW);
        one.machine = Some(InstanceId(format!("i-{number}")));
        (one.worker, one.idle) = (Some(WorkerId(number + 1)), Some(NOW));
        fleet.units.push(one);
    }
    assert_eq!(at(600, &fleet).buy, []);
    assert_eq!(at(600, &fleet).release.len(), 1, "one more than it asks for");
    assert_eq!(at(700, &fleet).release.len(), 4, "it is over");
    fleet.needs[0].due = vec![(Some(later(600)), 5_000)];
    fleet.committed.instances = 4;
    let buy = at(100, &fleet).buy;
    assert_eq!(
        buy.iter().map(|buy| buy.wanted.count).sum::<u32>(),
        1,
        "five at most"
    );
    assert_eq!(buy[0].reason.capped, Some(Capped::Schedule));
}

#[test]
fn what_it_takes_to_have_no_caps_is_told_while_they_make_photos_late() {
    let mut fleet = fleet(&[(Some(later(600)), 6_000)]);
    assert_eq!(uncapped(NOW, &fleet), None, "there is room for all");
    let wanted: u32 = plan(&fleet).buy.iter().map(|buy| buy.wanted.count).sum();
    // The cap reduces the first launch to four machines. Once these are on their way, nothing more may be bought.
    fleet.control.policy.caps.instances = 4;
    let first = uncapped(NOW, &fleet).expect("most photos are late");
    assert_eq!((first.cap, first.instances), (Capped::Instances, wanted.into()));
    assert_eq!(first.vcpus, 4 * first.instances);
    // A machine costs at least 0.06 USD an hour and does at most 540 photos in time.
    assert!(first.per_hour >= 60_000 * u64::from(wanted - 4), "{first:?}");
    assert!((6_000 - 4 * 540..6_000).contains(&first.photos), "{first:?}");
    fleet.units = (0..4).map(|_| unit(spot("a"), later(60))).collect();
    fleet.committed.instances = 4;
    fleet.committed.vcpus = 16;
    let then = uncapped(NOW, &fleet).expect("they still are");
    assert_eq!(then.cap, Capped::Instances);
    assert!(then.instances.abs_diff(wanted.into()) <= 1, "{then:?}");
    // A freeze stops all launches, so `lifted` does not blame a cap for the late photos.
    fleet.control.frozen = Some(Freeze {
        by: "ann".into(),
        at: NOW,
        why: "so".into(),
    });
    assert_eq!(uncapped(NOW, &fleet), None);
}

#[test]
fn no_cap_is_to_blame_if_photos_could_only_be_done_sooner() {
    let mut fleet = fleet(&[(Some(later(600)), 6_000)]);
    let in_time: u32 = plan(&fleet).buy.iter().map(|buy| buy.wanted.count).sum();
    fleet.control.policy.minute = None;
    fleet.control.policy.caps.instances = in_time;
    let capped = plan(&fleet).buy.iter().any(|buy| buy.reason.capped.is_some());
    assert!(capped, "more machines are worth their cost");
    assert_eq!(uncapped(NOW, &fleet), None);
}

#[test]
fn each_deadline_is_met_and_the_tightest_decides() {
    let rate = |due: &[(u64, u64)]| {
        let missing = due.iter().map(|(at, photos)| (later(*at), *photos)).collect();
        let shortfall = Shortfall {
            soon: (NOW, 0),
            env: EnvId(1),
            spec: SPEC,
            photos: 0,
            missing,
            sooner: None,
            queue: Default::default(),
            follows_failure: false,
        };
        let (rate, due) = shortfall.rate(NOW, MINUTE, 0, 3 * MINUTE);
        (
            rate * u128::from(SECOND) / crate::plan::capacity::shortfall::RATE,
            (due.0 - NOW.0) / SECOND,
        )
    };
    assert_eq!(rate(&[(120, 600), (240, 600)]), (10, 120));
    assert_eq!(rate(&[(120, 60), (240, 3_540)]), (20, 240));
    // A machine is ready after 60 s, so photos due in 30 s are late. They count as due 3 minutes after it is ready.
    assert_eq!(rate(&[(30, 1_800)]), (10, 240));
}
