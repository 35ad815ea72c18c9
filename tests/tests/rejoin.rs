//! An agent whose certificate no longer works gets a new one with its invitation.

use std::fs;

use rebound_tests::Cluster;

/// Starts a cluster that speaks TLS too. Returns it with an invitation for workers.
fn cluster_with_tls() -> (Cluster, String) {
    let mut cluster = Cluster::start();
    cluster.move_to_tls();
    let admin = cluster.data_dir(0).join("tls/admin");
    let create = ["worker", "token", "create", "--uses", "9", "--credentials"];
    let token = cluster.json(0, &[&create[..], &[admin.to_str().unwrap()]].concat());
    let invitation = token["invitation"].as_str().unwrap().to_owned();
    (cluster, invitation)
}

#[test]
fn an_agent_joins_again_when_its_credentials_are_foreign_or_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let (file, credentials) = (dir.path().join("invitation"), dir.path().join("tls"));
    let flags = [
        "--invitation",
        file.to_str().unwrap(),
        "--credentials",
        credentials.to_str().unwrap(),
    ];
    // Each start waits until the worker has joined.
    let (mut first, invitation) = cluster_with_tls();
    fs::write(&file, invitation).unwrap();
    first.start_agent("a", 1, None, &flags);
    drop(first);

    // After a restore, the cluster has another authority.
    let (mut cluster, invitation) = cluster_with_tls();
    fs::write(&file, invitation).unwrap();
    cluster.start_agent("a", 1, None, &flags);
    let log = cluster.agent_log("a");
    assert!(log.contains("was refused, so it has joined again"), "{log}");

    for name in ["key.pem", "cert.pem", "ca.pem"] {
        cluster.agent("a").signal(libc::SIGTERM);
        assert_eq!(cluster.agent_ended("a"), Some(0));
        let is_gone = || {
            cluster
                .worker("a")
                .is_none_or(|worker| worker["state"] != "active")
        };
        cluster.wait_until(is_gone, "the end of the worker's session");
        fs::write(credentials.join(name), "noise").unwrap();
        cluster.start_agent("a", 1, None, &flags);
        let kept = fs::read_to_string(credentials.join(format!("{name}.damaged")));
        assert_eq!(kept.unwrap(), "noise");
    }
}
