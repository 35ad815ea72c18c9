//! The cluster's clock, which stamps log entries, goes on while nothing is written, when the leader changes, and while
//! the whole cluster is switched off for up to three days. Results outlast such a stop.

use rebound_core::replica::Request;
use rebound_core::reply::Reply;
use rebound_core::state::Setting;
use rebound_core::types::{JobId, ReplicaId, SECOND};
use rebound_core::version::OUTAGES;

use crate::limits::{ask, job, stage, taken};
use crate::stage::Stage;

#[test]
fn a_server_that_was_restarted_in_an_idle_cluster_knows_the_time_when_it_leads() {
    let mut stage = stage();
    stage.advance(3_600 * SECOND);
    let old = stage.leader().expect("somebody leads");
    for id in (1..=3).filter(|id| *id != old) {
        stage.crash(id);
        stage.start(id);
        stage.advance(SECOND);
    }
    stage.crash(old);
    assert!(stage.elect());
    assert!(behind(&stage) < 20);
}

/// How many seconds the clock is behind after `prepare` has changed a follower of an idle cluster, which then leads.
fn behind_after_hand_over(prepare: impl FnOnce(&mut Stage, u64)) -> u64 {
    let mut stage = stage();
    stage.advance(270 * SECOND);
    let old = stage.leader().expect("somebody leads");
    let new = old % 3 + 1;
    prepare(&mut stage, new);
    stage.advance(SECOND);
    stage.ask(old, "", "default", 0, Request::Transfer(Some(ReplicaId(new))));
    stage.advance(2 * SECOND);
    assert_eq!(stage.leader(), Some(new));
    behind(&stage)
}

#[test]
fn the_clock_is_right_at_once_when_a_restarted_follower_gets_the_lead() {
    let restart = |stage: &mut Stage, id| {
        stage.crash(id);
        stage.start(id);
    };
    assert_eq!(behind_after_hand_over(restart), 0);
}

#[test]
fn a_new_leader_does_not_leap_to_its_own_clock_that_has_jumped() {
    let jump = |stage: &mut Stage, id| stage.ahead.extend([(id, 300 * SECOND)]);
    assert!(behind_after_hand_over(jump) > 290);
}

#[test]
fn clients_can_go_on_with_their_jobs_after_a_long_stop() {
    let mut stage = stage();
    ask(&mut stage, job(|open| open.close = false)).expect("it is taken");
    let open_jobs = |stage: &Stage| {
        let leader = stage.leader().expect("somebody leads");
        stage.replica(leader).expect("it runs").state().jobs.open_count()
    };
    assert_eq!(open_jobs(&stage), 1);
    switch_off(&mut stage, 3_600, &[]);
    stage.advance(30 * SECOND);
    assert_eq!(open_jobs(&stage), 1);
    stage.advance(60 * SECOND);
    assert_eq!(open_jobs(&stage), 0, "nobody came back to it");
}

#[test]
fn a_new_leader_counts_the_time_in_which_nothing_was_written() {
    let mut stage = stage();
    stage.advance(3_600 * SECOND);
    let old = stage.leader().expect("somebody leads");
    stage.crash(old);
    assert!(stage.elect());
    let new = stage.leader().expect("another one leads");
    assert_ne!(new, old);
    assert!(behind(&stage) < 10);
}

/// How far the cluster's clock is behind the leader's wall clock, in seconds.
pub fn behind(stage: &Stage) -> u64 {
    let leader = stage.leader().expect("somebody leads");
    let off = stage.replica(leader).expect("it runs").status().clock_off;
    // Entries of the same moment are stamped a µs apart, so the clock may be some µs ahead.
    u64::try_from(off + 100).expect("the clock is not ahead") / SECOND
}

/// A cluster whose three servers were all off for `seconds` and run again. After that, the wall clocks of the servers
/// in `ahead` are two hours fast.
fn switched_off(seconds: u64, ahead: &[u64]) -> Stage {
    let mut stage = stage();
    switch_off(&mut stage, seconds, ahead);
    stage
}

pub fn switch_off(stage: &mut Stage, seconds: u64, ahead: &[u64]) {
    for id in 1..=3 {
        stage.crash(id);
    }
    stage.pause(seconds * SECOND);
    stage.ahead.extend(ahead.iter().map(|id| (*id, 7_200 * SECOND)));
    for id in 1..=3 {
        stage.start(id);
    }
    assert!(stage.elect());
}

#[test]
fn the_clock_counts_the_time_in_which_all_servers_were_off() {
    assert!(behind(&switched_off(12 * 3_600, &[])) < 10);
}

#[test]
fn the_clock_does_not_follow_one_server_or_a_jump_of_many_days() {
    let leader = switched_off(60, &[]).leader().expect("somebody leads");
    let stage = switched_off(60, &[leader]);
    assert_eq!(
        stage.leader(),
        Some(leader),
        "the same seed gives the same leader"
    );
    assert!(behind(&stage) > 7_000);
    assert!(behind(&switched_off(4 * 86_400, &[])) > 4 * 86_000);
}

#[test]
fn a_wall_clock_that_jumps_while_the_cluster_runs_is_not_followed() {
    let mut stage = stage();
    stage.ahead.extend((1..=3).map(|id| (id, 7_200 * SECOND)));
    stage.advance(SECOND);
    let old = stage.leader().expect("somebody leads");
    stage.crash(old);
    assert!(stage.elect());
    assert!(behind(&stage) > 7_000);
}

#[test]
fn the_clock_is_right_at_once_after_a_short_stop() {
    for seconds in [40, 527] {
        assert_eq!(behind(&switched_off(seconds, &[])), 0, "after {seconds} s");
    }
}

/// A cluster that keeps ended jobs for a minute, and a job that has just ended.
fn with_an_ended_job() -> (Stage, JobId) {
    let mut stage = Stage::new(3, |config| {
        config.build.versions.newest = OUTAGES;
        let minute = [Setting::Retention, Setting::KeyFor].map(|setting| (setting, 60 * SECOND));
        config.settings = config.settings.with(&minute).expect("they are in range");
    });
    assert!(stage.elect());
    stage.advance(SECOND);
    let Reply::Opened { job, .. } = taken(ask(&mut stage, job(|_| {}))) else {
        panic!("a job is opened")
    };
    taken(ask(&mut stage, Request::Cancel { job }));
    (stage, job)
}

#[track_caller]
fn is_kept_for_its_minute(stage: &mut Stage, job: JobId) {
    let is_kept = |stage: &Stage| {
        let leader = stage.leader().expect("somebody leads");
        stage
            .replica(leader)
            .expect("it runs")
            .state()
            .jobs
            .get(job)
            .is_some()
    };
    stage.advance(40 * SECOND);
    assert_eq!(behind(stage), 0);
    assert!(is_kept(stage));
    stage.advance(30 * SECOND);
    assert!(!is_kept(stage));
}

#[test]
fn the_step_forward_after_a_stop_deletes_no_job() {
    for seconds in [120, 2 * 86_400] {
        let (mut stage, job) = with_an_ended_job();
        switch_off(&mut stage, seconds, &[]);
        is_kept_for_its_minute(&mut stage, job);
    }
}

#[test]
fn accepting_the_clock_after_ten_days_deletes_no_job() {
    let (mut stage, job) = with_an_ended_job();
    switch_off(&mut stage, 10 * 86_400, &[]);
    taken(ask(&mut stage, Request::AcceptClock));
    is_kept_for_its_minute(&mut stage, job);
}

#[test]
fn days_without_a_majority_delete_no_job() {
    let (mut stage, job) = with_an_ended_job();
    stage.cut.extend(1..=3);
    stage.advance(5 * SECOND);
    assert_eq!(stage.leader(), None);
    stage.pause(10 * 86_400 * SECOND);
    stage.cut.clear();
    assert!(stage.elect());
    is_kept_for_its_minute(&mut stage, job);
}
