//! A machine that the cluster bought is replaced if photos keep failing on it that succeed on others.

use rebound_core::event::{Cause, Event, Fact};
use rebound_core::leader::Leader;
use rebound_core::policy::Mode;
use rebound_core::types::*;

use crate::harness::*;

/// Lets a photo fail on one worker and succeed on another, once a second for `seconds`.
fn fail(leader: &mut Leader, job: JobId, (broken, sound): (WorkerId, WorkerId), seconds: u64) {
    let event = |fact| Event {
        index: 1,
        at: Time(0),
        env: EnvId(1),
        job: Some(job),
        trace: TraceId::default(),
        fact,
    };
    for second in 0..seconds {
        let failed = Fact::Requeued {
            worker: broken,
            task: second,
            fence: Fence(1),
            cause: Cause::Fetch,
            not_before: Time(0),
        };
        let succeeded = Fact::Recorded {
            worker: sound,
            first: second,
            count: 1,
            fence: Fence(1),
            cause: None,
        };
        for event in [failed, succeeded].map(event) {
            let spec_of = |_| Some(SpecId(1));
            leader
                .failing_workers
                .record(&event, second * SECOND, &leader.failed, spec_of);
            leader.failed.record(&event);
        }
    }
}

#[test]
fn a_broken_machine_is_replaced_once_it_has_had_its_chances() {
    let mut run = Run::new(|_| {});
    let ids = run.machines(3);
    let (job, broken, _) = run.give(&ids[0], 1);
    let (_, sound, _) = run.give(&ids[1], 1);
    let now = Now {
        mono: Mono(0),
        wall: run.at,
    };
    let mut leader = Leader::new(1, run.at, now, 1);
    fail(&mut leader, job, (broken, sound), 10);
    assert_eq!(leader.to_replace(&run.state), None, "it may recover");
    fail(&mut leader, job, (broken, sound), 100);
    assert_eq!(leader.to_replace(&run.state), Some(broken));
    leader.replacing = Some(sound);
    assert_eq!(leader.to_replace(&run.state), None, "one at a time");
    leader.replacing = None;
    let mut policy = run.state.control.get().policy.clone();
    policy.mode = Mode::Observe;
    run.steer(policy);
    assert_eq!(
        leader.to_replace(&run.state),
        None,
        "nothing would be bought in its place"
    );
}
