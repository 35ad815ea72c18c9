//! Photos that come through S3 and its queue.

use super::*;

fn queued(change: impl FnOnce(&mut Scenario)) -> Outcome {
    let mut scenario = scenario(market(Era::Modern), vec![wave(3_000, 0)]);
    scenario.cluster.notices_take = Some((0, 0));
    change(&mut scenario);
    play(&scenario).expect("known types")
}

#[test]
fn a_late_notice_adds_to_the_wait_and_can_make_photos_late() {
    let prompt = queued(|_| {});
    let slow = queued(|scenario| scenario.cluster.notices_take = Some((10 * MINUTE, 10 * MINUTE)));
    assert_eq!(
        (prompt.late_photos, slow.late_photos, slow.unended),
        (0, 3_000, 0)
    );
    for (soon, late) in [
        (prompt.age, slow.age),
        (prompt.wait_after_wave, slow.wait_after_wave),
    ] {
        assert!(
            (late.p50_us - soon.p50_us).abs_diff(10 * MINUTE) < 20 * SECOND,
            "{soon:?} {late:?}"
        );
    }
}

#[test]
fn requests_are_counted_for_photos_and_for_an_empty_queue() {
    let requests = |change: fn(&mut Scenario)| queued(change).requests;
    assert_eq!(requests(|scenario| scenario.cluster.notices_take = None), None);
    let (idle, busy) = (
        requests(|scenario| scenario.waves.clear()).unwrap(),
        requests(|_| {}).unwrap(),
    );
    assert_eq!((idle.s3_writes, idle.s3_reads, idle.sqs), (0, 0, 180));
    assert_eq!(busy.s3_writes, 3_000);
    assert!(
        (3_000..3_030).contains(&busy.s3_reads) && (3_778..3_790).contains(&busy.sqs),
        "{busy:?}"
    );
}
