//! Tests that a schedule has machines ready after hours without photos.

use rebound_core::policy::Schedule;

use super::*;

#[test]
fn machines_of_a_schedule_are_ready_when_it_begins() {
    let (begins, comes) = (BEGIN + HOUR, BEGIN + 6 * HOUR);
    let mut played = market(Era::Modern);
    let steps: Vec<Step> = (BEGIN..BEGIN + 12 * HOUR)
        .step_by(HOUR as usize)
        .map(|at| Step {
            at: Time(at),
            price: MicroUsd(80_000 + at / HOUR % 2 * 100),
        })
        .collect();
    played.spot.values_mut().for_each(|of| *of = steps.clone());
    let wave = Wave {
        at: Time(comes),
        photos: 100,
        over: 0,
        work: 0,
    };
    let mut scenario = scenario(played, vec![wave]);
    (scenario.from, scenario.until) = (Time(begins), Time(comes + MINUTE));
    scenario.deadline = 30 * SECOND;
    let cold = play(&scenario).expect("known types");
    assert!(cold.late_photos > 50, "no machine is ready within 30 s");
    let day = 24 * HOUR;
    scenario.policy.schedules.push(Schedule {
        name: "morning".into(),
        cron: format!("{} {} * * *", comes % HOUR / MINUTE, comes % day / HOUR),
        time_zone: "UTC".into(),
        lasts: HOUR / 2,
        recogniser: RECOGNISER.into(),
        at_least: 3,
        ..Schedule::default()
    });
    let kept = play(&scenario).expect("known types");
    assert_eq!(kept.late_photos, 0, "{:?}", kept.age);
}
