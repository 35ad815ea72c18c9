//! A cluster that is raised to a newer version while agents are connected.

use rebound_core::version::{Build, COMPRESSION, DOCUMENTS, FIRST, Versions};
use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body as Say;
use rebound_proto::v1::agents_client::AgentsClient;
use rebound_proto::v1::server_message::Body as Heard;
use tokio_stream::StreamExt as _;
use tonic::Streaming;

use crate::support::agent::hello;
use crate::support::{Cluster, channel, runtime, within};

/// The largest result in bytes, and whether results may be compressed.
type Allowed = (u32, bool);

/// Connects as an agent. Returns its session, which results it may send, and its stream.
async fn greet(
    leader: &str,
    session: &(String, u64),
) -> ((String, u64), Allowed, Streaming<v1::ServerMessage>) {
    let mut client = AgentsClient::new(channel(leader).await.unwrap());
    let first = v1::AgentMessage {
        body: Some(Say::Hello(hello(session))),
    };
    let says = tokio_stream::once(first).chain(tokio_stream::pending());
    let mut heard = client.session(says).await.unwrap().into_inner();
    let Some(Heard::Welcome(welcome)) = heard.message().await.unwrap().unwrap().body else {
        panic!("the first message is the welcome");
    };
    assert!(welcome.servers.len() == 3 && welcome.servers.iter().any(|one| one == leader));
    let allowed = (welcome.result_bytes_max, welcome.accepts_compressed);
    ((welcome.cluster, welcome.worker), allowed, heard)
}

#[test]
fn connected_agents_learn_that_results_may_be_longer_and_compressed_now() {
    runtime().block_on(async {
        let before = Versions {
            oldest: FIRST,
            newest: DOCUMENTS - 1,
        };
        let mut cluster = Cluster::start_as(Build::new("before", before), |_| {}).await;
        for at in 0..3 {
            cluster.stop(at).await;
            cluster.restart(at).await;
        }
        let leader = cluster.leader().await;
        let address = cluster.addresses()[leader].clone();
        let (session, allowed, mut stream) = greet(&address, &(String::new(), 0)).await;
        assert_eq!(allowed, (16_384, false));

        for (version, compressed) in [(DOCUMENTS, false), (COMPRESSION - 1, false), (COMPRESSION, true)] {
            let raise = v1::FinalizeRequest {
                version: version.into(),
                ..v1::FinalizeRequest::default()
            };
            cluster.finalize(leader, raise).await;
            let ended = async { while let Ok(Some(_)) = stream.message().await {} };
            within("the end of the agent's stream", ended).await;

            let (again, allowed, next) = greet(&address, &session).await;
            assert_eq!(again, session, "the worker and its work stay");
            assert_eq!(allowed, (65_536, compressed), "at version {version}");
            stream = next;
        }
        cluster.stop_all().await;
    });
}
