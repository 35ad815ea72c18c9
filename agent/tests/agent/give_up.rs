//! An agent with `give_up_after` ends when it hears no leader.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_gives_up_only_after_it_has_lost_its_leader() {
    let (place, cluster) = (TestDirs::new(), Cluster::start(1).await);
    let mut command = place.command(&cluster, 1);
    let mut agent = Agent(command.env("REBOUND_GIVE_UP_AFTER", "5s").spawn().unwrap());
    let is_past = |at: tokio::time::Instant| at.elapsed() > Duration::from_secs(6);
    cluster
        .until("a session outlasts the limit", |state| {
            state.welcomed_at.is_some_and(is_past)
        })
        .await;
    assert!(agent.0.try_wait().unwrap().is_none());
    cluster.state().leader = usize::MAX;
    assert_eq!(agent.wait().code(), Some(12));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_cannot_enrol_gives_up_and_says_why() {
    let (place, cluster) = (TestDirs::new(), Cluster::start(1).await);
    let (invitation, log) = (place.path("invitation"), place.path("log"));
    let line = format!("{}/{}/secret", cluster.servers(), "0".repeat(64));
    std::fs::write(&invitation, line).unwrap();
    let mut command = place.command(&cluster, 1);
    command
        .args(["--give-up-after", "2s", "--invitation"])
        .arg(invitation);
    command.stderr(std::fs::File::create(&log).unwrap());
    assert_eq!(Agent(command.spawn().unwrap()).wait().code(), Some(12));
    let said = std::fs::read_to_string(log).unwrap();
    assert!(said.contains("no contact to a leader for 2s"), "{said}");
}
