//! Lets agents that cannot reach the leader reach it through a follower, which passes the messages on unread.
//!
//! An agent asks for this with a header that names the leader it could not reach. The follower then opens a stream to
//! the leader, which treats it like any agent's stream. The two streams are chained, and only a few messages wait
//! between them: if one end stops reading, flow control slows the other end down, and if the leader's queue for the
//! agent is full, the leader closes the stream as usual. A relayed stream ends when either side ends it, or when the
//! follower follows another leader; the agent then looks for the leader again.
//!
//! If the follower cannot reach the leader either, an election is likely to follow. The follower then holds the stream
//! until the election has ended: see [`Relays::route`].

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use prost::Message as _;
use rebound_core::types::ReplicaId;
use rebound_proto::v1::peers_client::PeersClient;
use rebound_proto::v1::relay_frame::Body;
use rebound_proto::{RELAY_KEY, v1};
use rebound_service::ApiError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::forward::Forwarder;
use super::wire::{AgentMessage, DESIRED_BYTES_MAX, decoded};
use crate::drivers::peers;
use crate::drivers::peers::roster::Roster;
use crate::drivers::status::to_status;

/// Maximum number of streams that one server relays at once.
pub const RELAYS_MAX: usize = 256;
/// The error for agents beyond [`RELAYS_MAX`].
const NO_ROOM: &str = "this server relays 256 agents already, and no more; try another one";
/// Maximum number of messages from one agent that wait to be sent to the leader; when there are more, the agent's
/// stream waits.
const MESSAGES_AHEAD: usize = 16;
/// Longest time that a new stream waits for the end of an election. Agents of earlier versions give a stream up after
/// 1 s.
const ELECTION_WAIT: Duration = Duration::from_millis(900);

/// The stream of messages from a server to an agent.
pub type Outgoing = Pin<Box<dyn Stream<Item = Result<AgentMessage, Status>> + Send>>;

/// Opens and counts the streams that this server relays.
#[derive(Clone)]
pub struct Relays {
    roster: Arc<Roster>,
    leader: watch::Receiver<Option<ReplicaId>>,
    room: Arc<Semaphore>,
}

/// A connection to the leader, for one relayed stream.
pub struct Relay {
    leader: ReplicaId,
    client: PeersClient<Channel>,
    permit: OwnedSemaphorePermit,
}

impl Relays {
    /// Starts without any relayed stream. `leader` comes from [`Handle::watch_leader`](crate::node::Handle::watch_leader).
    pub fn new(roster: Arc<Roster>, leader: watch::Receiver<Option<ReplicaId>>) -> Relays {
        Relays {
            roster,
            leader,
            room: Arc::new(Semaphore::new(RELAYS_MAX)),
        }
    }

    /// A new forwarder, which does for clients' calls what this does for agents' streams.
    pub(super) fn forwarder(&self) -> Forwarder {
        Forwarder::new(self.roster.clone(), self.leader.clone())
    }

    /// Decides where an agent's new stream goes: through the returned relay, or (`None`) to this server's replica, which
    /// accepts the stream or names the leader.
    ///
    /// During an election, this function waits up to [`ELECTION_WAIT`] for the new leader. Agents would otherwise ask
    /// again and again, and thousands of them would delay the election.
    pub async fn route(&self, metadata: &MetadataMap) -> Result<Option<Relay>, Status> {
        let until = Instant::now() + ELECTION_WAIT;
        let Some(leader) = self.asked(metadata) else {
            self.await_leader(None, until).await;
            return Ok(None);
        };
        let connected = tokio::select! {
            connected = self.connect(leader) => connected,
            true = self.await_leader(Some(leader), until) => return Ok(None),
        };
        match connected {
            Ok(relay) => Ok(Some(relay)),
            // Also wait if there is no room: after the leader's death, the tries to connect to it use up all permits.
            Err(_) if self.await_leader(Some(leader), until).await => Ok(None),
            Err(refusal) => Err(refusal),
        }
    }

    /// Waits until this server knows a leader other than `lost`. False if it knows none by `until`.
    async fn await_leader(&self, lost: Option<ReplicaId>, until: Instant) -> bool {
        let mut leader = self.leader.clone();
        let elected = leader.wait_for(|leader| leader.is_some() && *leader != lost);
        matches!(timeout_at(until, elected).await, Ok(Ok(_)))
    }

    /// The leader to which to relay an agent's stream; `None`: do not relay it. A stream is relayed only if the agent
    /// reports that it could not reach the current leader. An agent that names an earlier leader is told the current
    /// one's address, and tries to connect directly.
    fn asked(&self, metadata: &MetadataMap) -> Option<ReplicaId> {
        let unreached = metadata.get(RELAY_KEY)?;
        let leader = self.leader.borrow().filter(|id| *id != self.roster.own())?;
        (unreached.as_bytes() == self.roster.client_address(leader).as_bytes()).then_some(leader)
    }

    /// Connects to `leader`, if this server has room for one more relayed stream.
    async fn connect(&self, leader: ReplicaId) -> Result<Relay, Status> {
        let Ok(permit) = self.room.clone().try_acquire_owned() else {
            return Err(to_status(ApiError::overloaded(NO_ROOM)));
        };
        let unknown = || to_status(ApiError::unavailable("the leader's address is not known here"));
        let address = self.roster.peer_address(leader).ok_or_else(unknown)?;
        let client = peers::client(&address, leader, self.roster.security())
            .await
            .map_err(|why| to_status(ApiError::unavailable(&why)))?;
        Ok(Relay {
            leader,
            client: client.max_decoding_message_size(DESIRED_BYTES_MAX),
            permit,
        })
    }

    /// Relays an agent's stream to the leader. `first` is the agent's first message.
    pub async fn open(
        &self,
        mut relay: Relay,
        head: v1::RelayHead,
        first: Bytes,
        incoming: Streaming<Bytes>,
    ) -> Result<Outgoing, Status> {
        let leader = relay.leader;
        let (frames, waiting) = mpsc::channel(MESSAGES_AHEAD);
        let opening = [
            Body::Hello(self.roster.hello(leader)),
            Body::Head(head),
            Body::Message(first),
        ];
        for body in opening {
            frames
                .try_send(frame(body))
                .expect("the channel has room for the first frames");
        }
        let answers = relay.client.relay(ReceiverStream::new(waiting)).await?;
        tracing::info!(%leader, "an agent's stream is relayed");
        tokio::spawn(forward(incoming, frames));
        Ok(Box::pin(self.answers(leader, answers.into_inner(), relay.permit)))
    }

    fn answers(
        &self,
        leader: ReplicaId,
        answers: Streaming<v1::RelayFrame>,
        permit: OwnedSemaphorePermit,
    ) -> impl Stream<Item = Result<AgentMessage, Status>> + Send + use<> {
        let mut known = self.leader.clone();
        // Ends the relayed stream when this server knows another leader, or none.
        let changed = async move {
            let _ = known.wait_for(|known| *known != Some(leader)).await;
        };
        let heard = answers.map(move |frame| {
            let _held = &permit;
            match frame?.body {
                Some(Body::Message(bytes)) => Ok(AgentMessage::Passed(bytes)),
                _ => Err(Status::internal(
                    "the leader's relay said something else than a message",
                )),
            }
        });
        heard.take_until(changed)
    }
}

/// Passes the agent's messages to the leader until either side ends the stream.
async fn forward(mut incoming: Streaming<Bytes>, frames: mpsc::Sender<v1::RelayFrame>) {
    loop {
        let message = tokio::select! {
            () = frames.closed() => return,
            message = incoming.message() => message,
        };
        let Ok(Some(message)) = message else { return };
        if frames.send(frame(Body::Message(message))).await.is_err() {
            return;
        }
    }
}

/// On the leader: the messages of an agent whose stream another server relays.
pub fn of_agent(
    frames: Streaming<v1::RelayFrame>,
) -> impl Stream<Item = Result<v1::AgentMessage, Status>> + Send + Unpin {
    frames.map(|frame| match frame?.body {
        Some(Body::Message(bytes)) => decoded(bytes),
        _ => Err(Status::invalid_argument(
            "relay: only the first frames are not messages",
        )),
    })
}

/// On the leader: encodes a message to an agent whose stream another server relays.
pub fn to_agent(word: Result<AgentMessage, Status>) -> Result<v1::RelayFrame, Status> {
    let bytes = match word? {
        AgentMessage::Own(message) => Bytes::from(message.encode_to_vec()),
        AgentMessage::Passed(bytes) => bytes,
    };
    Ok(frame(Body::Message(bytes)))
}

fn frame(body: Body) -> v1::RelayFrame {
    v1::RelayFrame { body: Some(body) }
}

#[cfg(test)]
mod tests {
    use futures_util::poll;
    use rebound_core::state::{Founder, State};
    use tonic::Code;

    use super::*;

    /// The relays of server 1, which knows `leader`. Server 2 has the address "two", and cannot be reached.
    fn relays(leader: Option<u64>) -> (Relays, watch::Sender<Option<ReplicaId>>) {
        let mut founders = [1, 2, 3].map(|id| Founder::named(ReplicaId(id)));
        founders[1].client = "two".into();
        founders[1].peer = "not an address".into();
        let roster = Roster::new("c-1".into(), founders[0].clone(), &founders, &State::new());
        let (elect, leader) = watch::channel(leader.map(ReplicaId));
        (Relays::new(Arc::new(roster), leader), elect)
    }

    fn unreached(leader: &'static str) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        metadata.insert(RELAY_KEY, leader.parse().expect("plain text"));
        metadata
    }

    #[tokio::test]
    async fn a_stream_waits_while_no_leader_is_known() {
        let (relays, elect) = relays(None);
        let metadata = MetadataMap::new();
        let mut route = std::pin::pin!(relays.route(&metadata));
        assert!(poll!(&mut route).is_pending());
        elect.send_replace(Some(ReplicaId(3)));
        assert!(matches!(poll!(&mut route), std::task::Poll::Ready(Ok(None))));
    }

    #[tokio::test]
    async fn a_stream_waits_for_the_next_leader_if_nobody_reaches_the_last_one() {
        let (relays, elect) = relays(Some(2));
        let metadata = unreached("two");
        let mut route = std::pin::pin!(relays.route(&metadata));
        assert!(poll!(&mut route).is_pending());
        elect.send_replace(None);
        assert!(poll!(&mut route).is_pending(), "the election has only begun");
        elect.send_replace(Some(ReplicaId(1)));
        assert!(matches!(route.await, Ok(None)));
    }

    #[tokio::test]
    async fn a_stream_is_answered_if_no_election_ends() {
        let (cut_off, _elect) = relays(None);
        let (following, _elect) = relays(Some(2));
        let metadata = unreached("two");
        let (own, relayed) = tokio::join!(cut_off.route(&metadata), following.route(&metadata));
        assert!(matches!(own, Ok(None)), "the replica refuses the stream");
        assert_eq!(relayed.err().map(|why| why.code()), Some(Code::Unavailable));
    }

    #[test]
    fn the_limit_is_named() {
        assert!(NO_ROOM.contains(&format!(" {RELAYS_MAX} agents ")));
    }
}
