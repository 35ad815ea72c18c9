//! A worker on EC2 from its launch to its end: the machine boots with the user data of `deploy/aws`, joins, recognises
//! photos from S3, and is taken back. `tests/reference/ec2_boot.py` is the test, and imitates EC2 with moto.

use std::process::Command;

use rebound_tests::binary::binary;
use rebound_tests::moto::python;
use rebound_tests::process::{alone, can_make_hosts};
use rebound_tests::{Deadline, run, tree};

#[test]
fn a_machine_boots_joins_works_and_is_taken_back() {
    let mut namespaces = Command::new("unshare");
    namespaces.args(["--mount", "--net", "--pid", "--fork", "--kill-child"]);
    if !can_make_hosts() {
        return;
    }
    let Some(python) = python() else { return };
    let _alone = alone();
    let dir = tempfile::tempdir().expect("a folder");
    let programs = binary("rebound");
    let programs = programs.parent().expect("it is in a folder");
    namespaces
        .arg(python)
        .arg(tree::root().join("tests/reference/ec2_boot.py"));
    let done = run(namespaces.arg(programs).arg(dir.path()), Deadline::seconds(400));
    let log = std::fs::read_to_string(dir.path().join("server.log")).unwrap_or_default();
    assert_eq!(done.code, Some(0), "{}{}\n{log}", done.stdout, done.stderr);
}
