//! Environments and clusters that sleep: from the hours through the log to the plan.

use rebound_core::command::{Command, Deadline};
use rebound_core::leader::sleep::change;
use rebound_core::limits::{CLOSE_AHEAD, DRAIN_AHEAD, END_AHEAD, WAKE_AHEAD, WAKE_WITHIN};
use rebound_core::policy::{EnvRule, HOUR, Hours, Mode, Schedule};
use rebound_core::query::Overview;
use rebound_core::replica::Request;
use rebound_core::types::*;
use rebound_core::version::{SLEEP, WEB};

use crate::clock::{behind, switch_off};
use crate::expected::{decide, open, roomy, run_at, seen};
use crate::harness::{MINUTE, PRICE, Run};
use crate::limits::{ask, job, seat};
use crate::stage::Stage;

/// A run begins at 16:00 UTC, an hour before the evening.
const EVENING: Time = Time(400_001 * HOUR);
const MORNING: Time = Time(400_015 * HOUR);

fn hours() -> Hours {
    Hours {
        wake: "0 7 * * *".into(),
        sleep: "0 17 * * *".into(),
        time_zone: "UTC".into(),
    }
}

/// The environment `shops` has hours, and a schedule keeps a machine all day.
fn with_hours(waits: bool) -> Run {
    let mut run = run_at(SLEEP, roomy);
    let mut policy = run.state.control.get().policy;
    policy.environments = vec![EnvRule {
        name: "shops".into(),
        hours: Some(hours()),
        waits,
        ..EnvRule::default()
    }];
    policy.schedules = vec![Schedule {
        name: "always".into(),
        cron: "0 * * * *".into(),
        time_zone: "UTC".into(),
        lasts: HOUR,
        recogniser: "shelf".into(),
        at_least: 1,
        ..Schedule::default()
    }];
    run.steer(policy);
    run
}

/// Does at this time what a leader does each minute.
fn look(run: &mut Run, at: u64, cluster: Option<&Hours>) {
    run.at = Time(at);
    if let Some(change) = change(&run.state, cluster, run.at, || MicroUsd(PRICE)) {
        run.apply(Command::Sleep(Box::new(change))).unwrap();
    }
}

fn submit(run: &mut Run, deadline: Deadline) -> JobId {
    run.open(["s3://shelf/1.jpg"].into_iter().collect(), deadline, true)
}

/// A job's deadline to the nearest second: entries of the same moment are stamped a µs apart.
fn due(run: &Run, job: JobId) -> Option<Time> {
    let due = run.state.jobs.get(job).unwrap().1.deadline?;
    Some(Time((due.0 + SECOND / 2) / SECOND * SECOND))
}

/// How many photos the policy would buy machines for.
fn wanted(run: &Run) -> u64 {
    seen(run).needs.iter().map(|need| need.photos()).sum()
}

#[test]
fn photos_of_the_night_wait_and_are_due_in_the_morning() {
    let mut run = with_hours(true);
    let machine = run.machines(1).remove(0);
    submit(&mut run, Deadline::None);
    look(&mut run, EVENING.0, None);
    let noon = Time(MORNING.0 + 5 * HOUR);
    let deadlines = [
        Deadline::In(MINUTE),
        Deadline::At(Time(EVENING.0 + HOUR)),
        Deadline::At(noon),
    ];
    let jobs = deadlines.map(|deadline| submit(&mut run, deadline));
    let expected = [Time(MORNING.0 + MINUTE), Time(MORNING.0 + HOUR), noon];
    assert_eq!(jobs.map(|job| due(&run, job)), expected.map(Some));
    assert_eq!(wanted(&run), 1, "the photo of the day is finished");
    let photos = ["file:///1.jpg", "file:///2.jpg"].into_iter().collect();
    let pair = run.open(photos, Deadline::None, true);
    let may_run = |run: &Run| {
        let worker = run.state.machines.get(&machine).unwrap().joined.unwrap().0;
        let spec = run.state.jobs.get(pair).unwrap().1.spec;
        run.state
            .may_run(&run.state.workers.get(worker).unwrap().join, spec)
    };
    assert!(!may_run(&run), "an idle worker gets none of them");

    look(&mut run, MORNING.0 - WAKE_AHEAD - MINUTE, None);
    let usage = Overview::of(&run.state, run.at).total.usage;
    assert_eq!((usage.held, usage.late, run.state.held_photos()), (5, 0, 5));
    let (_, job) = run.state.jobs.get(jobs[0]).unwrap();
    assert_eq!(run.state.waiting_for(job, true), "its environment sleeps");

    look(&mut run, MORNING.0 - WAKE_AHEAD, None);
    assert_eq!((wanted(&run), run.state.held_photos()), (6, 0));
    assert!(may_run(&run));
    let slept = MORNING.0 - WAKE_AHEAD - EVENING.0;
    assert_eq!(
        run.state.meta().sleep.saved(MORNING),
        rebound_core::policy::cost(MicroUsd(PRICE), slept)
    );
    look(&mut run, EVENING.0 + 24 * HOUR, None);
    assert_eq!(wanted(&run), 6, "no photo waits for a second night");
}

#[test]
fn nothing_is_kept_ready_at_night_unless_another_environment_works() {
    let mut run = with_hours(false);
    assert_eq!(decide(&run).buy.len(), 1, "the schedule holds by day");
    look(&mut run, EVENING.0, None);
    open(&mut run, "a1", "");
    assert_eq!(decide(&run).buy, []);
    let job = submit(&mut run, Deadline::In(MINUTE));
    assert_eq!(
        (wanted(&run), due(&run, job)),
        (1, Some(Time(EVENING.0 + MINUTE)))
    );
    assert_eq!(seen(&run).control.policy.environments[0].hours, None);

    run.environment = "others";
    submit(&mut run, Deadline::None);
    look(&mut run, EVENING.0 + MINUTE, None);
    assert_eq!(seen(&run).control.policy.schedules[0].at_least, 1);
    assert_eq!(seen(&run).expected, []);
}

#[test]
fn a_policy_without_the_hours_lets_the_photos_through() {
    let mut run = with_hours(true);
    look(&mut run, EVENING.0, None);
    submit(&mut run, Deadline::None);
    let mut policy = run.state.control.get().policy;
    policy.environments.clear();
    run.steer(policy);
    look(&mut run, EVENING.0 + 1, None);
    assert_eq!((wanted(&run), run.state.meta().sleep.all_asleep), (1, None));
}

#[test]
fn all_machines_end_before_the_servers_even_in_a_freeze() {
    let (mut run, hours) = (run_at(SLEEP, roomy), hours());
    let machines = run.machines(2);
    run.give(&machines[0], 2);
    run.apply(Command::Freeze {
        why: Some("an audit".into()),
    });
    look(&mut run, EVENING.0 - CLOSE_AHEAD - MINUTE, Some(&hours));
    assert!(!run.state.is_closing());

    look(&mut run, EVENING.0 - CLOSE_AHEAD, Some(&hours));
    let job = submit(&mut run, Deadline::In(MINUTE));
    assert_eq!(due(&run, job), Some(Time(MORNING.0 + WAKE_WITHIN + MINUTE)));
    assert_eq!(decide(&run).release, []);

    look(&mut run, EVENING.0 - DRAIN_AHEAD, Some(&hours));
    assert_eq!(decide(&run).release.len(), 2);

    let mut policy = run.state.control.get().policy;
    policy.mode = Mode::Off;
    run.steer(policy);
    look(&mut run, EVENING.0 - END_AHEAD, Some(&hours));
    let ending = run.state.machines.live().filter(|(_, one)| one.ending.is_some());
    assert_eq!(ending.count(), 2, "also the one whose worker holds photos");

    look(&mut run, EVENING.0 + CLOSE_AHEAD, Some(&hours));
    assert_eq!(
        (run.state.is_closing(), run.state.held_photos()),
        (false, 0),
        "the servers still run"
    );
}

#[test]
fn a_cluster_that_only_observes_keeps_its_workers() {
    let mut run = run_at(SLEEP, roomy);
    run.machines(1);
    let mut policy = run.state.control.get().policy;
    policy.mode = Mode::Observe;
    run.steer(policy);
    look(&mut run, EVENING.0 - END_AHEAD, Some(&hours()));
    assert!(run.state.is_closing());
    assert!(run.state.machines.live().all(|(_, one)| one.ending.is_none()));
    assert_eq!(
        change(&run.state, Some(&hours()), run.at, || MicroUsd(PRICE)),
        None
    );
}

#[test]
fn photos_that_wait_for_their_environment_go_on_waiting_when_the_servers_close() {
    let mut run = with_hours(true);
    let servers = Hours {
        sleep: "0 18 * * *".into(),
        ..hours()
    };
    look(&mut run, EVENING.0, Some(&servers));
    let job = submit(&mut run, Deadline::In(MINUTE));
    assert_eq!(due(&run, job), Some(Time(MORNING.0 + WAKE_WITHIN + MINUTE)));
    for at in [EVENING.0 + HOUR - CLOSE_AHEAD, EVENING.0 + HOUR + CLOSE_AHEAD] {
        look(&mut run, at, Some(&servers));
        assert_eq!(run.state.held_photos(), 1);
    }
    look(&mut run, MORNING.0, Some(&servers));
    assert_eq!(run.state.held_photos(), 0);
}

#[test]
fn uploads_of_the_night_stay_when_the_hours_change() {
    let mut run = with_hours(true);
    look(&mut run, EVENING.0, None);
    let (env, added) = (
        run.state.environments.find("shops").unwrap(),
        Time(EVENING.0 + MINUTE),
    );
    let expires = run.state.upload_expires(env, added);
    let mut policy = run.state.control.get().policy;
    policy.environments[0].hours.as_mut().unwrap().wake = "0 8 * * *".into();
    run.steer(policy);
    look(&mut run, EVENING.0 + HOUR, None);
    assert_eq!(run.state.upload_expires(env, added), Time(expires.0 + HOUR));
}

#[test]
fn a_cluster_that_sleeps_knows_the_time_after_up_to_fourteen_days() {
    for (days, is_right) in [(4, true), (13, true), (15, false)] {
        let mut stage = Stage::new(3, |config| {
            config.build.versions.newest = SLEEP;
            config.hours = Some(hours());
        });
        assert!(stage.elect());
        stage.advance(SECOND);
        switch_off(&mut stage, days * 86_400, &[]);
        assert_eq!(behind(&stage) < 10, is_right, "after {days} days");
    }
}

#[test]
fn a_photo_that_follows_a_sleep_in_the_log_waits_although_the_sleep_was_not_applied_yet() {
    // The stage begins at midnight, and the cluster closes a minute later.
    let mut stage = Stage::new(3, |config| {
        config.build.versions.newest = SLEEP;
        config.hours = Some(Hours {
            sleep: format!("{} 0 * * *", 1 + CLOSE_AHEAD / MINUTE),
            ..hours()
        });
    });
    assert!(stage.elect());
    stage.advance(MINUTE - SECOND / 5 - stage.now);
    let leader = stage.leader().unwrap();
    seat(&mut stage, leader, 4);
    ask(&mut stage, job(|_| {})).unwrap();

    stage.held = true;
    stage.advance(SECOND / 2);
    stage.ask(leader, "", "default", 0, job(|_| {}));
    stage.settle();
    assert!(!stage.replica(leader).unwrap().state().is_closing());
    stage.held = false;
    stage.settle();

    let photos = &stage.replica(leader).unwrap().state().environments;
    assert_eq!((photos.assigned(), photos.waiting()), (1, 1));
}

#[test]
fn totals_count_photos_rebounds_and_what_spot_saved_from_their_version_on() {
    for (version, counts) in [(WEB, 0), (SLEEP, 1)] {
        let mut run = run_at(version, roomy);
        submit(&mut run, Deadline::None);
        run.env = run.state.environments.find("shops").unwrap();
        let machine = run.machines(1).remove(0);
        run.pass(HOUR);
        run.done_in(&machine, 3, 0);
        run.gone(&machine, true);
        run.market = Market::OnDemand;
        assert!(run.buy(1));
        let totals = run.state.environments.get(run.env).unwrap().totals;
        assert_eq!((totals.in_time, totals.late), (3 * counts, 0));
        assert_eq!((totals.rebounds, totals.reclaimed), (counts, counts));
        assert!(totals.spot_saved.abs_diff(PRICE * counts) <= 1, "{totals:?}");
    }
}

/// Older builds took `jan` for Monday, and stored such hours.
#[test]
fn monitoring_names_stored_hours_that_this_build_cannot_read() {
    let mut stage = Stage::founded(3, |config| config.build.versions.newest = SLEEP);
    let mut troubles = |wake: &str| {
        let mut policy = with_hours(false).state.control.get().policy;
        policy.schedules.clear();
        policy.environments[0].hours.as_mut().unwrap().wake = wake.into();
        let (policy, check) = (Box::new(policy), None);
        let request = Request::command(Command::SetPolicy { policy, check }).unwrap();
        ask(&mut stage, request).unwrap();
        stage.replica(stage.leader().unwrap()).unwrap().vitals().troubles
    };
    let [trouble] = &troubles("0 7 * * jan")[..] else {
        panic!("one trouble is expected");
    };
    assert_eq!(trouble.name, "a time in the policy cannot be read");
    let cause = r#"environment.wake: of "shops" is "0 7 * * jan": the day of week is "jan""#;
    assert!(trouble.detail.contains(cause), "{trouble:?}");
    assert_eq!(troubles("0 7 * * mon"), []);
}
