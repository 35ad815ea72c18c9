//! An agent that cannot reach the leader asks another server to relay its stream to the leader.

use std::assert_matches;

use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body as Say;
use rebound_proto::v1::agents_client::AgentsClient;
use rebound_proto::v1::refusal::Kind;
use rebound_proto::v1::server_message::Body as Heard;
use tokio_stream::StreamExt as _;
use tonic::{Code, Request, Status};

use crate::support::agent::hello;
use crate::support::{Cluster, channel, refusal, runtime};

/// Returns the first message that an agent receives from `server` after reporting that it could not reach the leader at
/// `unreached`.
async fn first_heard(server: &str, unreached: &str) -> Result<Option<Heard>, Status> {
    let mut client = AgentsClient::new(channel(server).await.expect("it listens"));
    let first = v1::AgentMessage {
        body: Some(Say::Hello(hello(&(String::new(), 0)))),
    };
    let says = tokio_stream::once(first).chain(tokio_stream::pending());
    let mut request = Request::new(says);
    let value = unreached.parse().expect("an address is a metadata value");
    request.metadata_mut().insert("rebound-relay", value);
    let mut heard = client.session(request).await?.into_inner();
    Ok(heard.message().await?.and_then(|message| message.body))
}

#[test]
fn a_stream_is_relayed_to_the_leader_that_was_not_reached_and_to_no_other() {
    runtime().block_on(async {
        let cluster = Cluster::start().await;
        let addresses = cluster.addresses();
        let leader = cluster.leader().await;
        let follower = &addresses[(leader + 1) % 3];
        let relayed = first_heard(follower, &addresses[leader]).await;
        // This agent could not reach an earlier leader, but it may be able to reach the current one. So its stream is
        // not relayed.
        let before = &addresses[(leader + 2) % 3];
        let refused = first_heard(follower, before).await;

        assert_matches!(relayed, Ok(Some(Heard::Welcome(_))));
        let refused = refused.expect_err("not relayed");
        assert_eq!(refused.code(), Code::FailedPrecondition, "{refused}");
        let why = refusal(&refused);
        assert_eq!((why.kind(), &why.leader), (Kind::NotLeader, &addresses[leader]));
        cluster.stop_all().await;
    });
}
