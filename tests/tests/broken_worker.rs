//! Workers whose recognisers fail, and what an operator sees of them.

use image::ImageFormat;
use rebound_tests::{Cluster, photo, recogniser};

#[test]
fn a_broken_worker_costs_no_photo_and_is_shown_as_unhealthy() {
    let mut cluster = Cluster::start();
    let (broken, sound) = (cluster.dir().join("broken"), cluster.dir().join("sound"));
    recogniser::script(&broken, "reads", "echo 'the mount is gone' >&2; exit 1", "", "");
    recogniser::script(&sound, "reads", "echo '{}'", "", "");
    cluster.start_agent("a", 1, Some(&broken), &[]);
    cluster.start_agent("b", 1, Some(&sound), &[]);
    let file = cluster.dir().join("photo.jpg");
    std::fs::write(&file, photo::good(ImageFormat::Jpeg)).expect("a file can be written");
    let mut args = vec![file.to_str().expect("a path of ours is UTF-8"); 60];
    args.extend(["--recogniser", "reads"]);
    let job = cluster.submit(0, &args);
    let shown = cluster.wait_job(0, job);
    assert_eq!(
        (&shown["succeeded"], &shown["failed"]),
        (&60.into(), &0.into()),
        "{shown}"
    );
    let worker = |name| cluster.worker(name).expect("it is connected");
    let why = worker("a")["unhealthy"].as_str().unwrap_or_default().to_owned();
    assert!(why.contains("photos of reads failed"), "{why}");
    assert!(worker("b")["unhealthy"].is_null());
    let list = cluster.rebound(&["worker", "list"]).stdout;
    assert!(list.contains("unhealthy"), "{list}");
    let warns =
        |line: &str| line.contains("WARN") && line.contains("worker a: ") && line.contains("is unhealthy");
    cluster.wait_until(
        || cluster.server_log(cluster.leader()).lines().any(warns),
        "the leader's warning",
    );
    cluster.finish();
}

#[test]
fn only_recognisers_that_read_their_known_photo_are_offered() {
    let mut cluster = Cluster::start();
    let all = cluster.dir().join("all");
    let mut named = Vec::new();
    for (name, script) in [
        ("sound", r#"cat "$0""#),
        ("blind", "echo '[]'"),
        ("broken", "exit 1"),
    ] {
        let folder = recogniser::script(&all, name, script, "", "");
        std::fs::write(folder.join("self-test.jpg"), r#"["oat"]"#).unwrap();
        std::fs::write(folder.join("self-test.txt"), "oat\n").unwrap();
        named.extend(["--recogniser", name]);
    }
    cluster.start_agent("a", 1, Some(&all), &named);
    let worker = cluster.worker("a").unwrap();
    let offered = worker["recognisers"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(offered.iter().map(|offer| &offer["name"])),
        ["noop", "sound"]
    );
    let log = cluster.agent_log("a");
    assert!(
        log.contains("blind: self-test.jpg: the result lacks oat"),
        "{log}"
    );
    cluster.finish();
}

#[test]
fn a_workers_log_outlives_the_worker_and_the_leader() {
    let mut cluster = Cluster::start();
    let all = cluster.dir().join("all");
    let script = "echo 'no https://models.example/a?key=sesame' >&2; exit 1";
    let folder = recogniser::script(&all, "broken", script, "", "");
    std::fs::write(folder.join("self-test.jpg"), "photo").unwrap();
    let says_why = |cluster: &Cluster, worker: &str| {
        let poll = || Some(cluster.rebound(&["worker", "logs", worker])).filter(|done| done.code == Some(0));
        let log = cluster.wait_for(poll, "the worker's log").stdout;
        assert!(
            log.contains("no https://models.example/a") && !log.contains("sesame"),
            "{log}"
        );
    };
    for name in ["stays", "ends"] {
        cluster.start_agent(name, 1, Some(&all), &[]);
        says_why(&cluster, name);
    }
    let id = cluster.worker("ends").unwrap()["worker"].to_string();
    let leader = cluster.leader();
    cluster.agent("ends").signal(libc::SIGKILL);
    cluster.agent_ended("ends");
    cluster.wait_until(
        || cluster.server_log(leader).contains("a worker's log is stored"),
        "the stored log",
    );
    cluster.kill_server(leader);
    for worker in ["stays", "ends", &id] {
        says_why(&cluster, worker);
    }
    let unknown = cluster.rebound(&["worker", "logs", "i-0abc"]).stderr;
    assert!(unknown.contains("get-console-output"), "{unknown}");
    cluster.start_server(leader, &[]);
    cluster.finish();
}
