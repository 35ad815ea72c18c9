//! Tests with a shell script in place of the helper program `rebound-ec2`: how its answers arrive, and what happens
//! when it exits.

use std::os::unix::fs::PermissionsExt as _;

use rebound_core::types::InstanceId;

use super::*;

fn program(dir: &Path, script: &str) -> PathBuf {
    let path = dir.join("driver");
    std::fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("a file can be written");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&path, mode).expect("it is ours");
    path
}

fn setup() -> Setup {
    Setup {
        cluster: "shelves".to_owned(),
        regions: Vec::new(),
        address: None,
        version: String::new(),
        log_filter: "info".to_owned(),
        log_json: false,
    }
}

fn ended_early() -> CloudOutcome {
    let why = "rebound-ec2 ended before it answered".to_owned();
    CloudOutcome::Failed { why }
}

fn ends() -> CloudCall {
    CloudCall::Terminate {
        region: "eu-west-1".to_owned(),
        machines: vec![InstanceId("i-1".to_owned())],
    }
}

#[tokio::test]
async fn a_program_that_ends_leaves_the_call_unknown_and_is_started_again() {
    let dir = tempfile::tempdir().expect("a folder");
    // The first process reads a question and exits; the second one answers.
    let script = "read setup; read question; if [ ! -e \"$0.met\" ]; then touch \"$0.met\"; exit 1; fi\n\
                  echo '{\"id\":1,\"answer\":{\"Done\":{\"Retry\":{\"after\":7}}}}'; read more";
    let ec2 = Ec2::start_program(&program(dir.path(), script), setup()).expect("it starts");
    assert_eq!(ec2.call(&ends()).await, ended_early());
    assert_eq!(ec2.call(&ends()).await, CloudOutcome::Retry { after: 7 });
}

#[tokio::test]
async fn a_program_that_is_not_there_is_named() {
    let why = Ec2::start_program(Path::new("/nowhere/rebound-ec2"), setup())
        .err()
        .expect("there is none");
    assert!(
        why.contains("/nowhere/rebound-ec2") && why.contains("beside `rebound`"),
        "{why}"
    );
}

#[tokio::test]
async fn a_program_that_talks_nonsense_is_not_believed() {
    let dir = tempfile::tempdir().expect("a folder");
    let ec2 = Ec2::start_program(
        &program(dir.path(), "read setup; read question; echo hello; read more"),
        setup(),
    );
    assert_eq!(ec2.expect("it starts").call(&ends()).await, ended_early());
}

#[tokio::test]
async fn a_program_that_hangs_is_ended_and_replaced() {
    let dir = tempfile::tempdir().expect("a folder");
    // The first process reads the question and says nothing; the second one answers.
    let script = "read setup; read question; if [ ! -e \"$0.met\" ]; then touch \"$0.met\"; read more; fi\n\
                  echo '{\"id\":1,\"answer\":{\"Done\":{\"Retry\":{\"after\":7}}}}'; read more";
    let ec2 = Ec2::start_program(&program(dir.path(), script), setup()).expect("it starts");
    let hangs = ec2
        .request(RequestBody::Call(ends()), Duration::from_millis(300))
        .await;
    assert!(matches!(hangs, Err(CallError::Unknown(_))));
    assert_eq!(ec2.call(&ends()).await, CloudOutcome::Retry { after: 7 });
}
