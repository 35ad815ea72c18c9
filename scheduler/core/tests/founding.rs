//! The time between a new cluster's first election and its first entry.

use rebound_core::replica::Request;
use rebound_core::state::Setting;
use rebound_core::types::SECOND;

use crate::stage::Stage;

#[test]
fn a_setting_in_a_clusters_first_moment_stays() {
    let mut stage = Stage::new(1, |_| {});
    assert!(stage.elect());
    let state = stage.replica(1).unwrap().state();
    assert!(state.meta().cluster.0.is_empty(), "the cluster has not begun yet");
    stage.ask(
        1,
        "set",
        "default",
        5 * SECOND,
        Request::Settings(vec![(Setting::JobsMax, 30)]),
    );
    stage.settle();
    stage.advance(SECOND);
    assert_eq!(stage.replica(1).unwrap().state().meta().settings.jobs_max, 30);
}
