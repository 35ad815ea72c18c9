use super::*;

#[test]
fn a_session_outlasts_an_upgrade_unless_its_worker_changes_its_size() {
    let join = |slots, platform| Join {
        name: "worker".into(),
        nonce: 1,
        slots,
        resources: Default::default(),
        pool: Default::default(),
        recognisers: Vec::new(),
        version: String::new(),
        up: 0,
        platform,
    };
    for (slots, session) in [(8, WorkerId(1)), (1, WorkerId(2))] {
        let mut model = Model::default();
        model.join(1, WorkerId(1), &join(8, None));
        model.join(2, WorkerId(2), &join(slots, Some(Default::default())));
        assert_eq!(Vec::from_iter(model.workers.into_keys()), [session]);
    }
}
