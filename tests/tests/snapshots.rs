//! A new server receives a large snapshot from another server, and uses only a little memory for it.

use std::fmt::Write as _;
use std::fs;

use rebound_tests::Cluster;
use rebound_tests::cluster::Options;

/// Jobs in the snapshot.
const JOBS: usize = 5;
/// Photos in each of these jobs.
const TASKS: usize = 25_000;
/// Each photo's URI has almost this many bytes, which is just below the limit.
const URI_BYTES: usize = 1_000;
/// Maximum memory that a server may use while it receives the snapshot, in bytes: that of an idle server, plus a few
/// chunks of the snapshot. The snapshot itself is larger.
const MEMORY: u64 = 90 * 1024 * 1024;

/// Writes a file that lists photos with long URIs, which compress badly. Returns the file's path.
fn list(cluster: &Cluster, job: usize) -> String {
    let mut lines = String::with_capacity(TASKS * (URI_BYTES + 1));
    let mut noise = 7 + job as u64;
    for at in 0..TASKS {
        let from = lines.len();
        let _ = write!(lines, "file:///{at}/");
        while lines.len() - from < URI_BYTES - 20 {
            noise ^= noise << 13;
            noise ^= noise >> 7;
            noise ^= noise << 17;
            let _ = write!(lines, "{noise:016x}");
        }
        lines.push('\n');
    }
    let path = cluster.dir().join(format!("{job}.txt"));
    fs::write(&path, lines).expect("a file can be written");
    path.display().to_string()
}

#[test]
fn a_large_snapshot_comes_to_a_new_server_through_little_memory() {
    let options = Options {
        server_toml: "[log]\nkeep = 16\n".to_owned(),
        ..Options::default()
    };
    let mut cluster = Cluster::start_with(&options);
    let submit = |job| cluster.submit(3, &[&list(&cluster, job), "--recogniser", "noop"]);
    let jobs: Vec<u64> = (0..JOBS).map(submit).collect();
    let new = cluster.one_more_server(4);
    let (peer, client) = cluster.server_addresses(new);
    let (peer, client) = (peer.to_owned(), client.to_owned());
    cluster.json(
        0,
        &[
            "operator",
            "add",
            "4",
            "--peer",
            &peer,
            "--client",
            &client,
            "--no-wait",
        ],
    );
    let other = cluster.server_addresses(0).1.to_owned();
    cluster.start_server(new, &["--join", &other]);
    let votes = || {
        let members = cluster.json(0, &["operator", "members"]);
        let list = members.as_array().expect("a list").clone();
        list.iter()
            .any(|member| member["server"] == 4 && member["role"] == "voter")
    };
    cluster.wait_until(votes, "server 4 to vote");
    let peak = cluster.server_peak_bytes(new);
    eprintln!("server 4 had {} MiB at most", peak >> 20);
    let bytes = (JOBS * TASKS * URI_BYTES) as u64;
    assert!(
        peak < MEMORY && MEMORY < bytes,
        "{peak} bytes for a snapshot of {bytes}"
    );
    cluster.set_member(new, true);
    cluster.converge();
    let log = cluster.server_log(new);
    assert!(log.contains("snapshot received"), "{log}");
    // Read from the new server, once it leads: it must have the same photos as the others.
    cluster.json(0, &["operator", "transfer-leader", "--to", "4"]);
    let last = (TASKS - 1).to_string();
    let shown = cluster.json(0, &["task", "show", &jobs[JOBS - 1].to_string(), &last]);
    let uri = shown["uri"].as_str().expect("it has a URI");
    assert!(uri.starts_with(&format!("file:///{last}/")), "{uri}");
}
