//! The agent comes back by itself from what goes wrong around it, and says what that is.

use std::fs;
use std::io::{BufRead, BufReader};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use super::*;

/// An agent, and the lines of its log.
struct Logged {
    _agent: Agent,
    lines: mpsc::UnboundedReceiver<String>,
}

impl Logged {
    fn start(command: &mut Command) -> Logged {
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let (log, (tell, lines)) = (child.stderr.take().unwrap(), mpsc::unbounded_channel());
        std::thread::spawn(move || {
            BufReader::new(log)
                .lines()
                .map_while(Result::ok)
                .try_for_each(|line| tell.send(line))
        });
        Logged {
            _agent: Agent(child),
            lines,
        }
    }

    /// Waits for the next line that has these words.
    async fn says(&mut self, words: &str) -> String {
        let deadline = tokio::time::Instant::now() + LONG;
        loop {
            let line = tokio::time::timeout_at(deadline, self.lines.recv()).await;
            let line = line
                .ok()
                .flatten()
                .unwrap_or_else(|| panic!("the log never says: {words}"));
            if line.contains(words) {
                return line;
            }
        }
    }
}

#[tokio::test]
async fn photos_of_a_busy_source_wait_without_failing_while_others_are_done() {
    let (place, cluster) = (TestDirs::new(), Cluster::start(1).await);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let source = format!("http://{}/", listener.local_addr().unwrap());
    let (recover, is_well) = watch::channel(false);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 8192]).await;
            let status = if *is_well.borrow() {
                "200 OK"
            } else {
                "503 Busy\r\nRetry-After: 1"
            };
            let answer = format!("HTTP/1.1 {status}\r\nContent-Length: 1\r\nConnection: close\r\n\r\nx");
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    let mut uris: Vec<String> = (0..20)
        .map(|photo| format!("{source}{photo}?sign=secret"))
        .collect();
    uris.push(place.photo("a.jpg"));
    cluster.state().give(1, spec(1, "shell", 0), uris);
    let mut command = place.command(&cluster, 1);
    // The system's certificates are not needed for this.
    command
        .env("SSL_CERT_FILE", place.path("none"))
        .env("SSL_CERT_DIR", place.path("none"));
    let mut agent = Logged::start(command.args(["--allow-url", &source]));
    let warning = agent.says("photos wait for their source").await;
    assert!(
        warning.contains("answered 503") && !warning.contains("secret"),
        "{warning}"
    );
    let delayed = [v1::Delayed { job: 1, count: 20 }];
    let has_passed = |state: &crate::fake::State| {
        state.recorded.len() == 1
            && state
                .last_beat
                .as_ref()
                .is_some_and(|beat| beat.delayed == delayed)
    };
    cluster.until("the local photo has passed", has_passed).await;
    recover.send_replace(true);
    cluster
        .until("all recorded", |state| state.recorded.len() == 21)
        .await;
    assert!(
        cluster
            .state()
            .of_job(1)
            .iter()
            .all(|result| result.cause == Cause::Unspecified)
    );
}

#[tokio::test]
async fn the_agents_own_files_reach_no_recogniser_but_a_linked_photo_does() {
    let (place, cluster) = (TestDirs::new(), Cluster::start(1).await);
    fs::write(place.path("agent.toml"), "threads_per_slot = 1").unwrap();
    place.photo("a.jpg");
    std::os::unix::fs::symlink(place.path("photos/a.jpg"), place.path("photos/link.jpg")).unwrap();
    let names = [
        "data/spool",
        "agent.toml",
        "recognisers/shell/run.sh",
        "photos/link.jpg",
    ];
    let uris = names.map(|name| format!("file://{}", place.path(name).display()));
    cluster.state().give(1, spec(1, "shell", 0), uris.to_vec());
    let _agent = Logged::start(
        place
            .command(&cluster, 1)
            .arg("--config")
            .arg(place.path("agent.toml")),
    );
    cluster
        .until("all recorded", |state| state.recorded.len() == 4)
        .await;
    let said: Vec<String> = cluster.state().of_job(1).into_iter().map(text).collect();
    assert!(
        said[..3]
            .iter()
            .all(|one| one.ends_with("never opened as a photo")),
        "{said:?}"
    );
    assert_eq!(said[3], r#"{"seen":"link.jpg"}"#);
}

#[tokio::test]
async fn damaged_files_are_kept_aside() {
    let cluster = Cluster::start(1).await;
    let as_files = [
        "spool",
        "session",
        "servers",
        "tls",
        "photos",
        ".galleries",
        ".crops",
    ];
    let as_folders = ["lock", "spool", "session", "servers"];
    for (start, names) in [&as_files[..], &as_folders].into_iter().enumerate() {
        let place = TestDirs::new();
        fs::create_dir(place.path("data")).unwrap();
        for path in names.iter().map(|name| place.path("data").join(name)) {
            if start == 0 {
                fs::write(path, b"\xff\0 noise")
            } else {
                fs::create_dir(path)
            }
            .unwrap();
        }
        let mut agent = Logged::start(&mut place.command(&cluster, 1));
        cluster
            .until("it joined", |state| state.hellos.len() > start)
            .await;
        for name in names {
            agent.says("a damaged file is kept aside").await;
            assert!(place.path(&format!("data/{name}.damaged")).exists(), "{name}");
        }
    }
}

#[tokio::test]
async fn a_restarted_agent_finds_the_servers_that_it_was_told_of() {
    let (place, old, new) = (TestDirs::new(), Cluster::start(1).await, Cluster::start(1).await);
    old.state().members = vec![new.servers()];
    let mut command = place.command(&old, 1);
    Logged::start(&mut command)
        .says("the servers' addresses are stored")
        .await;
    drop(old);
    let _agent = Logged::start(&mut command);
    new.until("it joined", |state| !state.hellos.is_empty()).await;
}

#[tokio::test]
async fn what_keeps_the_agent_from_its_work_is_logged_with_its_cause() {
    let (place, cluster) = (TestDirs::new(), Cluster::start(1).await);
    cluster.state().answers = false;
    cluster
        .state()
        .give(1, spec(1, "shell", 0), vec![place.photo("fail.jpg"); 5]);
    let mut agent = Logged::start(place.command(&cluster, 1).args(["--spool-max-results", "4"]));
    assert!(
        agent
            .says("fails on photo after photo")
            .await
            .contains("no shelf here")
    );
    cluster.state().leader = 9;
    let mut warnings = [agent.says("WARN").await, agent.says("WARN").await];
    warnings.sort_by_key(|line| line.contains("spool"));
    assert!(
        warnings[0].contains("reaches no leader") && warnings[0].contains("it does not lead"),
        "{warnings:?}"
    );
    assert!(warnings[1].contains("the spool is full"), "{warnings:?}");
    cluster.state().leader = 0;
    agent.says("a warning has ended").await;
}
