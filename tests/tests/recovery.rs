//! Disasters, handled with the commands of `docs/operate/RECOVERY.md`, and the first start of servers.

use std::fs;
use std::process::Command;

use rebound_tests::cluster::{SERVERS, TIMEOUT_S, command};
use rebound_tests::{Cluster, Deadline, Finished, binary, free_ports, run, tree};

/// The blocks of commands below a heading of a page, up to the next heading.
fn blocks(page: &str, heading: &str) -> Vec<String> {
    let page = fs::read_to_string(tree::root().join("docs").join(page)).expect("it is there");
    let (_, rest) = page.split_once(&format!("# {heading}\n")).expect("the heading");
    let section = rest.split("\n##").next().expect("a section");
    let block = |text: &str| text.split("```").next().expect("a block").to_owned();
    section.split("```sh\n").skip(1).map(block).collect()
}

/// Runs a script in the cluster's folder, with the settings of [`Cluster::rebound`], and checks that it succeeds.
#[track_caller]
fn shell(cluster: &Cluster, script: &str, variables: &[(&str, &str)]) -> Finished {
    let mut shell = Command::new("bash");
    for (name, value) in command("rebound", cluster.dir()).get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    let program = binary("rebound");
    let folder = program.parent().expect("a folder").display();
    let path = format!("{folder}:{}", std::env::var("PATH").unwrap_or_default());
    shell
        .env("PATH", path)
        .env("REBOUND_SERVERS", cluster.addresses());
    shell.envs(variables.iter().copied()).current_dir(cluster.dir());
    shell.args(["-euo", "pipefail", "-c", script]);
    let done = run(&mut shell, Deadline::seconds(2 * TIMEOUT_S));
    assert_eq!(done.code, Some(0), "{script}{done:?}");
    done
}

/// Starts the servers as a block of the page does, and waits for a leader.
#[track_caller]
fn start_servers(cluster: &mut Cluster, block: &str) {
    assert_eq!(block.lines().count(), SERVERS, "{block}");
    for (at, line) in block.lines().enumerate() {
        let more = line.strip_prefix(&format!("rebound server --config server-{}.toml", at + 1));
        let more: Vec<&str> = more.expect("it starts this server").split_whitespace().collect();
        cluster.start_server(at, &more);
    }
    cluster.leader();
}

fn replace_in_config(cluster: &Cluster, at: usize, from: &str, to: &str) {
    let text = fs::read_to_string(cluster.config(at)).expect("it can be read");
    fs::write(cluster.config(at), text.replace(from, to)).expect("it can be written");
}

fn lose_disk(cluster: &mut Cluster, at: usize) {
    cluster.kill_server(at);
    fs::remove_dir_all(cluster.data_dir(at)).expect("a directory can be removed");
}

/// Invites an admin with the first admin's credentials. Later commands run as that admin.
#[track_caller]
fn log_in(cluster: &Cluster, name: &str) {
    let root = cluster.data_dir(0).join("tls/admin").display().to_string();
    let add = ["user", "add", name, "--role", "admin", "--timeout", "60s"];
    let added = cluster.json(0, &[&add[..], &["--credentials", &root]].concat());
    cluster.json(0, &["login", added["invitation"].as_str().expect("a text")]);
}

/// A cluster that requires TLS.
fn with_tls() -> Cluster {
    let mut cluster = Cluster::start();
    cluster.json(0, &["operator", "ping"]);
    cluster.converge();
    for at in 0..SERVERS {
        assert_eq!(cluster.stop_server(at), Some(0));
        replace_in_config(&cluster, at, "[store]", "[tls]\nmode = \"required\"\n[store]");
    }
    cluster.start_server(0, &["--create-authority"]);
    let folder = cluster.data_dir(0).join("tls");
    cluster.wait_until(|| folder.join("cert.pem").exists(), "the authority");
    for at in 1..SERVERS {
        let invitation = folder.join(format!("invitation-{}", at + 1));
        cluster.start_server(at, &["--invitation", &invitation.display().to_string()]);
    }
    log_in(&cluster, "grace");
    cluster.converge();
    cluster
}

#[test]
fn the_page_restores_a_cluster_with_tls_from_its_survivor_and_nobody_joins_again() {
    let mut cluster = with_tls();
    let token = cluster.json(0, &["worker", "token", "create", "--uses", "2"]);
    let invitation = cluster.dir().join("workers");
    fs::write(&invitation, token["invitation"].as_str().expect("a text")).expect("it can be written");
    cluster.start_agent("a", 1, None, &["--invitation", &invitation.display().to_string()]);
    let job = cluster.submit(0, &["file:///a.jpg", "--recogniser", "noop", "--wait"]);
    // Without its invitation, the agent could not join again.
    fs::remove_file(&invitation).expect("it is there");
    cluster.converge();
    let before = cluster.json(0, &["config", "check", "server-1.toml"]);
    lose_disk(&mut cluster, 0);
    lose_disk(&mut cluster, 2);

    let survivor = cluster.server_addresses(1).1.to_owned();
    let data = cluster.data_dir(1).display().to_string();
    let variables = [
        ("SURVIVOR", &*survivor),
        ("DATA_DIR", &*data),
        ("REBOUND_TIMEOUT", "5s"),
    ];
    let steps = blocks("operate/RECOVERY.md", "A majority of the disks is lost");
    let [save, move_aside, restore, pictures, start, check] = &steps[..] else {
        panic!("the page has other steps: {steps:?}")
    };
    let saved = shell(&cluster, save, &variables);
    assert!(saved.stderr.contains("may not be current"), "{saved:?}");
    assert_eq!(cluster.stop_server(1), Some(0));
    for step in [move_aside, restore, pictures] {
        shell(&cluster, step, &variables);
    }
    start_servers(&mut cluster, start);
    shell(&cluster, check, &[]);

    // The old login reads the old results, and a new login works beside the old worker.
    assert_eq!(cluster.results(job).len(), 1);
    log_in(&cluster, "ada");
    let is_active = || cluster.worker("a").is_some_and(|one| one["state"] == "active");
    cluster.wait_until(is_active, "the old worker");
    let after = cluster.json(0, &["config", "check", "server-1.toml"]);
    assert_ne!(after["cluster"], before["cluster"]);
    assert_eq!(after["cluster"], cluster.status()["servers"][0]["cluster"]);
    cluster.finish();
}

#[test]
fn a_refused_init_creates_nothing() {
    let mut cluster = with_tls();
    // The first server would make a second authority. The second one lacks its invitation.
    for (at, code, says) in [(0, 10, "belongs to a running cluster"), (1, 1, "--invitation")] {
        lose_disk(&mut cluster, at);
        cluster.start_server(at, &["--init"]);
        assert_eq!(cluster.server_ended(at), Some(code));
        let log = cluster.server_log(at);
        assert!(
            log.lines().last().is_some_and(|last| last.contains(says)),
            "{log}"
        );
        assert!(!cluster.data_dir(at).exists());
    }
}

#[test]
fn all_servers_get_new_addresses_at_once() {
    let mut cluster = Cluster::start();
    let job = cluster.submit(3, &["file:///a.jpg", "--recogniser", "noop"]);
    cluster.converge();
    (0..SERVERS).for_each(|at| cluster.kill_server(at));
    let addresses = free_ports::<6>().map(|port| format!("127.0.0.1:{port}"));
    for (at, new) in addresses.chunks(2).enumerate() {
        let (peer, client) = cluster.server_addresses(at);
        for other in 0..SERVERS {
            replace_in_config(&cluster, other, peer, &new[0]);
            replace_in_config(&cluster, other, client, &new[1]);
        }
        cluster.move_server(at, &new[0], &new[1]);
    }
    start_servers(
        &mut cluster,
        &blocks("operate/RECOVERY.md", "All servers have new addresses")[0],
    );
    let stored = |at| {
        cluster
            .server_log(at)
            .contains("the cluster has stored the new addresses")
    };
    cluster.wait_until(|| (0..SERVERS).all(stored), "the new addresses in the state");
    for at in 0..SERVERS {
        assert_eq!(cluster.stop_server(at), Some(0));
    }
    (0..SERVERS).for_each(|at| cluster.restart_server(at));
    cluster.leader();
    assert_eq!(cluster.json(0, &["job", "list"])[0]["job"], job);
    cluster.close();
}

#[test]
fn a_backup_is_current_or_says_that_it_may_not_be() {
    let mut cluster = Cluster::start();
    cluster.json(0, &["operator", "ping"]);
    cluster.converge();
    // Cut the first server off: the others send to an address at which it no longer listens.
    assert_eq!(cluster.stop_server(0), Some(0));
    let cut_off = cluster.server_addresses(0).1.to_owned();
    let [port] = free_ports();
    cluster.move_server(0, &format!("127.0.0.1:{port}"), &cut_off);
    cluster.submit(3, &["file:///newest.jpg", "--recogniser", "noop"]);
    cluster.restart_server(0);
    let answers = || cluster.status()["servers"][0]["server"] == 1;
    cluster.wait_until(answers, "the first server");

    let snapshot = |args: &[&str]| cluster.json(0, &[&["operator", "snapshot"], args].concat());
    assert_eq!(
        snapshot(&["save", "current", "--server", &cut_off])["current"],
        true
    );
    assert_eq!(snapshot(&["inspect", "current"])["jobs"], 1);
    shell(
        &cluster,
        &blocks("operate/BACKUPS.md", "A backup in one file")[0],
        &[],
    );
    let piped = "rebound operator snapshot save - | rebound operator snapshot inspect -";
    assert!(shell(&cluster, piped, &[]).stdout.contains("Jobs      1,"));
    assert!(!cluster.dir().join("-").exists());

    let save = [
        "operator",
        "snapshot",
        "save",
        "stale",
        "--from",
        &cut_off,
        "--timeout",
        "2s",
    ];
    let refused = cluster.rebound(&[&save[..], &["--require-current"]].concat());
    assert_eq!(refused.code, Some(7), "{refused:?}");
    for args in [&save[..], &["operator", "snapshot", "verify", "stale"]] {
        let done = cluster.rebound(&[args, &["--quiet"]].concat());
        assert!(
            done.code == Some(0) && done.stderr.contains("may not be current"),
            "{done:?}"
        );
    }
}
