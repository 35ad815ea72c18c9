//! A worker whose machine may be taken back gets photos only when no other worker has room.

use super::regions::{join, submit};
use super::*;

#[test]
fn a_machine_at_risk_comes_after_those_that_are_not() {
    let mut log = log();
    let risky = join(&mut log, "a", 4);
    let other = join(&mut log, "b", 4);
    let mut given = |photos: u64, at_risk: Option<WorkerId>| {
        submit(&mut log, 1, "", photos);
        let policy = PlacementLimits {
            credit_per_slot: 1,
            ..PlacementLimits::default()
        };
        let known = |worker| {
            Some(WorkerInfo {
                at_risk: at_risk == Some(worker),
                ..WorkerInfo::default()
            })
        };
        let seen = observe(
            &log.state,
            log.at,
            &policy,
            ObserveFor::Assign,
            &[],
            &log.failed,
            known,
        );
        log.apply(Command::ApplyPlan(plan(&policy, &seen)));
        (log.state.runs.held_by(risky), log.state.runs.held_by(other))
    };
    assert_eq!(given(1, None), (1, 0), "the first that joined");
    // As the most recently busy worker, the worker at risk would normally get the next photos too.
    assert_eq!(given(2, Some(risky)), (1, 2));
    assert_eq!(given(4, Some(risky)), (3, 4), "it is better than to wait");
}
