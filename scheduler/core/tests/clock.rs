//! The cluster's clock, which stamps log entries, goes on while nothing is written, when the leader changes, and while
//! the whole cluster is switched off for up to three days.

use rebound_core::types::SECOND;

use crate::limits::{ask, job, stage};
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
    assert!(behind(&stage) < 310);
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
fn behind(stage: &Stage) -> u64 {
    let leader = stage.leader().expect("somebody leads");
    let off = stage.replica(leader).expect("it runs").status().clock_off;
    u64::try_from(off).expect("the clock is not ahead") / SECOND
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
