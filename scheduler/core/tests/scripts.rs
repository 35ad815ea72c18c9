//! Runs the scripts in `tests/scripts`. A script is plain text: commands, and below each `---` their expected output.
//! [`script::Command`] documents the language.
//!
//! After an intended change, run `UPDATE_GOLDENFILES=1 make test-rust ONLY=scripts`, and
//! review the differences line by line before you commit them.

use std::path::PathBuf;

fn folder() -> PathBuf {
    PathBuf::from("../../tests/scripts")
}

macro_rules! scripts {
    ($($folder:ident: $($name:ident)*;)*) => {
        $(mod $folder {
            $(#[test]
            fn $name() {
                let path = super::folder().join(concat!(stringify!($folder), "/", stringify!($name)));
                goldenscript::run(&mut crate::script::player::Player::default(), path).unwrap();
            })*
        })*

        const ALL: &[&str] = &[$($(concat!(stringify!($folder), "/", stringify!($name)),)*)*];
    };
}

scripts! {
    jobs:
        submit_assign_complete
        reported_together
        idempotency
        limits
        open_job_closes_by_itself
        cancel
        priority_and_deadline
        environments
        expiry
        keys_limit
        late_photos;
    retries:
        by_cause_with_backoff
        attempts_exhausted
        final_causes
        source_is_down
        source_is_down_at_a_failover
        refused_by_s3
        too_little_memory
        lost_machines_blame_nobody
        suspects
        lost_with_a_suspect_beside;
    workers:
        drain_and_leave
        joins_again
        placement
        late_and_repeated_results
        credit_by_pace
        paused_after_failures
        late_heartbeat;
    regive:
        from_a_slow_worker
        races
        after_a_leader_change
        suspects_stay;
    leases:
        leader_change_in_the_middle
        two_leader_changes
        all_paused
        silent_for_a_lease
        never_speaks_to_the_new_leader
        silence_at_each_point
        leader_change_at_each_point;
    asks:
        not_leader
        unknown
        timeout
        watch
        outlook
        overload
        stale;
    operator:
        settings
        quotas
        fair_share
        users;
    log:
        persist_before_tell
        lost_messages
        restart
        slow_disk
        compaction_and_snapshot
        snapshot_to_a_slow_disk;
    members:
        add_and_promote
        replace_a_dead_one
        remove
        remove_the_leader
        one_at_a_time
        added_twice
        crash_while_joint
        leaving_server_leads
        lost_disk
        transfer
        new_leader
        snapshot_to_a_new_one
        refused
        removed_with_a_slow_disk
        full;
}

/// Fails if a script is missing from the list above: it would never run.
#[test]
fn every_script_is_run() {
    let mut found = Vec::new();
    for part in std::fs::read_dir(folder()).unwrap() {
        let part = part.unwrap().path();
        for script in std::fs::read_dir(&part).unwrap() {
            let script = script.unwrap().path();
            let name = script
                .strip_prefix(folder())
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned();
            found.push(name);
        }
    }
    found.sort();
    let mut listed = ALL.to_vec();
    listed.sort_unstable();
    assert_eq!(found, listed);
}
