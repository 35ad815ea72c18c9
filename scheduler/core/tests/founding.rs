//! The time between a new cluster's first election and its first entry.

use rebound_core::command::{Open, Spec};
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

#[test]
fn limits_hold_for_jobs_in_a_clusters_first_moment() {
    let mut stage = Stage::new(1, |config| config.settings.live_jobs_max = 1);
    assert!(stage.elect());
    for name in ["first", "second"] {
        let spec = Spec {
            recogniser: "noop".into(),
            ..Spec::default()
        };
        let open = Box::new(Open {
            spec,
            ..Open::default()
        });
        stage.ask(1, name, "default", 5 * SECOND, Request::Open(open));
    }
    stage.settle();
    stage.advance(SECOND);
    assert_eq!(stage.replica(1).unwrap().state().jobs.len(), 1);
}
