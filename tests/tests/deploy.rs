//! Checks how the system services in `deploy/` are sandboxed, and what a worker's scripts must not do.

use std::fs;
use std::process::Command;

use rebound_needs::Need;
use rebound_tests::tree;

#[test]
fn services_are_shut_in() {
    // The highest acceptable exposure of each service, on the scale of `systemd-analyze security --threshold`: from 0
    // (best) to 100. The agent needs namespaces, mounts and openat2, for the sandboxes of pushed versions.
    for (unit, worst) in [("rebound-server", 20), ("rebound-agent", 28)] {
        let file = tree::root().join(format!("deploy/systemd/{unit}.service"));
        assert!(file.is_file(), "{} is not there", file.display());
        let asked = Command::new("systemd-analyze")
            .args(["security", "--no-pager", "--offline=true"])
            .arg(format!("--threshold={worst}"))
            .arg(&file)
            .output();
        let Some(done) = Need::SYSTEMD.found(asked.ok()) else {
            return;
        };
        let said = String::from_utf8_lossy(&done.stdout);
        let why = String::from_utf8_lossy(&done.stderr);
        if why.contains("unrecognized option") {
            Need::SYSTEMD.skip(&why);
            return;
        }
        assert!(
            done.status.success(),
            "{unit} is open wider than {worst} tenths:\n{said}{why}"
        );
    }
}

#[test]
fn the_end_of_an_agent_does_not_end_its_machine() {
    // If EC2 takes a spot machine back within its first hour, that hour is free. If the machine shuts itself down, EC2
    // charges for it. An agent ends after a notice, so its unit must leave the machine running.
    let text =
        fs::read_to_string(tree::root().join("deploy/systemd/rebound-agent.service")).expect("it is there");
    // That line names `@reboot` to forbid it.
    let text = String::from_iter(
        text.lines()
            .filter(|line| !line.starts_with("SystemCallFilter=~")),
    );
    for way in [
        "poweroff",
        "shutdown",
        "halt",
        "reboot",
        "SuccessAction",
        "FailureAction",
    ] {
        assert!(!text.contains(way), "{way}");
    }
}
