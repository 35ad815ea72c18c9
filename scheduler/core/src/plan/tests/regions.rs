//! Photos go only to allowed regions, and stay in their own region while a worker there has room.

use super::*;
use crate::policy::BuyingPolicy;
use crate::policy::environment::EnvRule;

const HOME: &str = "eu-central-1";
const AWAY: &str = "us-east-1";

pub(super) fn join(log: &mut Log, region: &str, slots: u32) -> WorkerId {
    let reply = log.apply(Command::WorkerJoined(Box::new(Join {
        name: region.into(),
        nonce: 1,
        slots,
        resources: Resources::default(),
        pool: Pool {
            region: region.into(),
            ..Pool::default()
        },
        recognisers: vec![Recogniser {
            name: "shelf".into(),
            digest: Vec::new(),
            concurrency: 0,
            resources: Default::default(),
            inputs: None,
        }],
        version: String::new(),
        up: 0,
        platform: None,
    })));
    match reply {
        Reply::Joined { worker } => worker,
        other => panic!("{other:?}"),
    }
}

pub(super) fn submit(log: &mut Log, env: usize, region: &str, photos: u64) {
    let spec = Spec {
        recogniser: "shelf".into(),
        region: region.into(),
        ..Spec::default()
    };
    log.apply_as(
        env,
        Command::Open(Box::new(Open {
            priority: 50,
            spec,
            photos: (0..photos).map(|n| format!("file:///{n}")).collect(),
            close: true,
            ..Open::default()
        })),
    );
}

/// Plans with one photo for each slot and no prefetching, so that the place of each photo is clear.
fn decide(log: &Log) -> Plan {
    let policy = PlacementLimits {
        credit_per_slot: 1,
        ..PlacementLimits::default()
    };
    let known = |_| Some(WorkerInfo::default());
    let seen = observe(
        &log.state,
        log.at,
        &policy,
        ObserveFor::Assign,
        &[],
        &log.failed,
        known,
    );
    plan(&policy, &seen)
}

fn given(log: &mut Log) -> (u64, u64, u64) {
    let decided = decide(log);
    log.apply(Command::ApplyPlan(decided));
    let held = |region: &str| {
        let all = log.state.workers.iter_live();
        let here = all.filter(|(_, worker)| worker.join.pool.region == region);
        here.map(|(id, _)| log.state.runs.held_by(id)).sum()
    };
    (held(HOME), held(AWAY), held(""))
}

fn limit(log: &mut Log, regions: &[&str]) {
    let rule = EnvRule {
        name: "env 1".into(),
        regions: regions.iter().map(|one| one.to_string()).collect(),
        ..EnvRule::default()
    };
    let policy = BuyingPolicy {
        environments: vec![rule],
        ..BuyingPolicy::default()
    };
    log.apply(Command::SetPolicy {
        policy: Box::new(policy),
        check: None,
    });
}

#[test]
fn an_environments_photos_go_to_its_regions_alone() {
    let mut log = log();
    for region in [HOME, AWAY, ""] {
        join(&mut log, region, 4);
    }
    limit(&mut log, &[HOME]);
    submit(&mut log, 1, "", 10);
    assert_eq!(given(&mut log), (4, 0, 0), "the other six wait");
    submit(&mut log, 2, "", 10);
    assert_eq!(given(&mut log), (4, 4, 4), "another's may go anywhere");
}

#[test]
fn a_plan_that_was_made_before_a_limit_is_not_followed() {
    let mut log = log();
    join(&mut log, AWAY, 4);
    submit(&mut log, 1, "", 2);
    let before = decide(&log);
    assert_eq!(before.assign.len(), 1);
    limit(&mut log, &[HOME]);
    let reply = log.apply(Command::ApplyPlan(before));
    assert_eq!(reply, Reply::PlanApplied { runs: 0, dropped: 1 });
    limit(&mut log, &[]);
    assert_eq!(given(&mut log), (0, 2, 0), "and it is lifted again");
}

#[test]
fn photos_are_worked_on_where_they_are_while_there_is_room() {
    let mut log = log();
    // Make the worker in the other region the most recently busy one: such a worker comes first if regions do not
    // matter.
    let away = join(&mut log, AWAY, 4);
    join(&mut log, HOME, 4);
    submit(&mut log, 1, AWAY, 1);
    assert_eq!(given(&mut log), (0, 1, 0));
    let mut results = Vec::new();
    for (key, run) in log.state.runs.of_worker(away) {
        results.push(report(key.job, run.first, run.fence, None));
    }
    log.apply(Command::RecordResults {
        worker: away,
        results,
    });
    submit(&mut log, 1, HOME, 3);
    assert_eq!(given(&mut log), (3, 0, 0));
    submit(&mut log, 1, HOME, 4);
    assert_eq!(
        given(&mut log),
        (4, 3, 0),
        "what has no room there goes elsewhere"
    );
}
