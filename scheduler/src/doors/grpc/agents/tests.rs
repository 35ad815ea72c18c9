//! An old server relays a stream between an agent and a leader that are both newer than it.

use std::pin::Pin;
use std::sync::Arc;

use prost::Message as _;
use rebound_core::state::Founder;
use rebound_core::state::State;
use rebound_core::types::ReplicaId;
use rebound_proto::v1::peers_server::{Peers, PeersServer};
use rebound_proto::v1::relay_frame::Body as Frame;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use super::*;
use crate::drivers::peers::roster::Roster;
use crate::node::queues;
use crate::server::testing;

/// A field that only a later protocol has: number 900, a varint.
const LATER: [u8; 3] = [0xa0, 0x38, 0x07];

/// A leader that passes agents' messages to the test, and answers each one with `answer`.
struct Leader {
    heard: mpsc::Sender<Bytes>,
    answer: Bytes,
}

type Frames = Pin<Box<dyn Stream<Item = Result<v1::RelayFrame, Status>> + Send>>;

#[tonic::async_trait]
impl Peers for Leader {
    type RelayStream = Frames;

    async fn raft(&self, _: Request<Streaming<v1::PeerFrame>>) -> Result<Response<v1::PeerDone>, Status> {
        Err(Status::unimplemented("only relays are asked for"))
    }

    async fn write(&self, _: Request<v1::WriteRequest>) -> Result<Response<v1::WriteReply>, Status> {
        Err(Status::unimplemented("only relays are asked for"))
    }

    async fn snapshot(
        &self,
        _: Request<Streaming<v1::SnapshotFrame>>,
    ) -> Result<Response<v1::SnapshotDone>, Status> {
        Err(Status::unimplemented("only relays are asked for"))
    }

    async fn relay(&self, request: Request<Streaming<v1::RelayFrame>>) -> Result<Response<Frames>, Status> {
        let (heard, answer) = (self.heard.clone(), self.answer.clone());
        let answers = request.into_inner().filter_map(move |frame| {
            let (heard, answer) = (heard.clone(), answer.clone());
            async move {
                let Ok(Some(Frame::Message(bytes))) = frame.map(|frame| frame.body) else {
                    return None;
                };
                heard.send(bytes).await.expect("the test listens");
                let body = Some(Frame::Message(answer));
                Some(Ok(v1::RelayFrame { body }))
            }
        });
        Ok(Response::new(Box::pin(answers)))
    }
}

async fn listen() -> (TcpIncoming, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback");
    let address = listener.local_addr().expect("bound").to_string();
    (TcpIncoming::from(listener), address)
}

/// The services of server 1, which follows the leader at the address `leader`.
fn follower(leader: &str) -> (AgentStreams, watch::Sender<Option<ReplicaId>>) {
    let mut founders = [1, 2].map(|id| Founder::named(ReplicaId(id)));
    leader.clone_into(&mut founders[1].peer);
    leader.clone_into(&mut founders[1].client);
    let state = State::new();
    let roster = Arc::new(Roster::new("c-1".into(), founders[0].clone(), &founders, &state));
    let mut agents = testing::agents(roster.clone(), &queues().0.handle);
    let (says, known) = watch::channel(Some(ReplicaId(2)));
    agents.relays = Relays::new(roster, known);
    (agents, says)
}

fn with_later(mut bytes: Vec<u8>) -> Bytes {
    bytes.extend(LATER);
    bytes.into()
}

#[tokio::test]
async fn what_an_older_server_passes_on_keeps_fields_that_it_does_not_know() {
    let (heard, mut at_leader) = mpsc::channel(4);
    let answer = with_later(v1::ServerMessage::default().encode_to_vec());
    let leader = Leader {
        heard,
        answer: answer.clone(),
    };
    let (incoming, address) = listen().await;
    tokio::spawn(
        Server::builder()
            .add_service(PeersServer::new(leader))
            .serve_with_incoming(incoming),
    );
    let (incoming, relay) = listen().await;
    let (agents, _follows) = follower(&address);
    let agents = agents.guard.protect(agents.clone());
    tokio::spawn(
        Server::builder()
            .add_service(agents)
            .serve_with_incoming(incoming),
    );

    let hello = v1::agent_message::Body::Hello(v1::Hello::default());
    let hello = v1::AgentMessage { body: Some(hello) };
    // The second message contains nothing but the unknown field.
    let said = [with_later(hello.encode_to_vec()), with_later(Vec::new())];
    let (words, waiting) = mpsc::channel(4);
    for bytes in &said {
        words
            .send(AgentMessage::Passed(bytes.clone()))
            .await
            .expect("there is room");
    }
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{relay}"))
        .expect("an address")
        .connect_lazy();
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.expect("it listens");
    let mut request = Request::new(ReceiverStream::new(waiting));
    request
        .metadata_mut()
        .insert(RELAY_KEY, address.parse().expect("plain text"));
    let path = http::uri::PathAndQuery::from_static(SESSION_PATH);
    let answers = client
        .streaming(request, path, RawCodec)
        .await
        .expect("it is relayed");
    assert!(answers.metadata().contains_key(RELAY_KEY), "and says so");
    let mut answers = answers.into_inner();
    for bytes in said {
        assert_eq!(at_leader.recv().await, Some(bytes), "as it was said");
        let heard = answers.message().await.expect("the stream goes on");
        assert_eq!(heard.as_ref(), Some(&answer), "as it was answered");
    }
}
