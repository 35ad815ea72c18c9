//! Lets agents that cannot reach the leader reach it through a follower, which passes the messages on unread.
//!
//! An agent asks for this with a header that names the leader it could not reach. The follower then opens a stream to
//! the leader, which treats it like any agent's stream. The two streams are chained, and only a few messages wait
//! between them: if one end stops reading, flow control slows the other end down, and if the leader's queue for the
//! agent is full, the leader closes the stream as usual. A relayed stream ends when either side ends it, or when the
//! follower follows another leader; the agent then looks for the leader again.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use prost::Message as _;
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_proto::v1::relay_frame::Body;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Status, Streaming};

use crate::api;
use crate::api::wire::{Word, decoded};
use crate::node::Standing;
use crate::peers;
use crate::roster::Roster;

/// The header with which an agent that could not reach the leader asks for a relay. Its value is the leader's address,
/// as a server reported it. In the response, the same header says that the stream is relayed.
pub const RELAY_KEY: &str = "rebound-relay";
/// Maximum number of streams that one server relays at once.
pub const RELAYS_MAX: usize = 256;
/// The error for agents beyond [`RELAYS_MAX`].
const NO_ROOM: &str = "this server relays 256 agents already, and no more; try another one";
/// Maximum number of messages from one agent that wait to be sent to the leader; when there are more, the agent's
/// stream waits.
const MESSAGES_AHEAD: usize = 16;

/// The stream of messages from a server to an agent.
pub type Outgoing = Pin<Box<dyn Stream<Item = Result<Word, Status>> + Send>>;

/// Opens and counts the streams that this server relays.
#[derive(Clone)]
pub struct Relays {
    roster: Arc<Roster>,
    standing: watch::Receiver<Standing>,
    room: Arc<Semaphore>,
}

impl Relays {
    /// Starts without any relayed stream.
    pub fn new(roster: Arc<Roster>, standing: watch::Receiver<Standing>) -> Relays {
        Relays {
            roster,
            standing,
            room: Arc::new(Semaphore::new(RELAYS_MAX)),
        }
    }

    /// The leader to which this server can relay streams; `None` if it leads itself or knows no leader.
    fn leader(&self) -> Option<ReplicaId> {
        let leader = self.standing.borrow().status.leader;
        leader.filter(|id| *id != self.roster.own())
    }

    /// The leader to which to relay an agent's stream; `None`: do not relay it. A stream is relayed only if the agent
    /// reports that it could not reach the current leader. An agent that names an earlier leader is told the current
    /// one's address, and tries to connect directly.
    pub fn asked(&self, metadata: &MetadataMap) -> Option<ReplicaId> {
        let unreached = metadata.get(RELAY_KEY)?;
        let leader = self.leader()?;
        (unreached.as_bytes() == self.roster.client_address(leader).as_bytes()).then_some(leader)
    }

    /// Relays an agent's stream to `leader`. `first` is the agent's first message.
    pub async fn open(
        &self,
        leader: ReplicaId,
        head: v1::RelayHead,
        first: Bytes,
        incoming: Streaming<Bytes>,
    ) -> Result<Outgoing, Status> {
        let Ok(permit) = self.room.clone().try_acquire_owned() else {
            return Err(api::overloaded(NO_ROOM));
        };
        let unknown = || api::unavailable("the leader's address is not known here");
        let address = self.roster.peer_address(leader).ok_or_else(unknown)?;
        let (frames, waiting) = mpsc::channel(MESSAGES_AHEAD);
        let opening = [
            Body::Hello(self.roster.hello(leader)),
            Body::Head(head),
            Body::Message(first),
        ];
        for body in opening {
            let frame = v1::RelayFrame { body: Some(body) };
            frames
                .try_send(frame)
                .expect("the channel has room for the first frames");
        }
        let mut client = peers::client(&address, leader, self.roster.security())
            .await
            .map_err(|why| api::unavailable(&why))?;
        let answers = client.relay(ReceiverStream::new(waiting)).await?.into_inner();
        tracing::info!(%leader, "an agent's stream is relayed");
        tokio::spawn(forward(incoming, frames));
        Ok(Box::pin(self.answers(leader, answers, permit)))
    }

    fn answers(
        &self,
        leader: ReplicaId,
        answers: Streaming<v1::RelayFrame>,
        permit: OwnedSemaphorePermit,
    ) -> impl Stream<Item = Result<Word, Status>> + Send + use<> {
        let mut standing = self.standing.clone();
        // Ends the relayed stream when this server knows another leader, or none.
        let changed = async move {
            let _ = standing
                .wait_for(|standing| standing.status.leader != Some(leader))
                .await;
        };
        let heard = answers.map(move |frame| {
            let _held = &permit;
            match frame?.body {
                Some(Body::Message(bytes)) => Ok(Word::Passed(bytes)),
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
        let frame = v1::RelayFrame {
            body: Some(Body::Message(message)),
        };
        if frames.send(frame).await.is_err() {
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
pub fn to_agent(word: Result<Word, Status>) -> Result<v1::RelayFrame, Status> {
    let bytes = match word? {
        Word::Own(message) => Bytes::from(message.encode_to_vec()),
        Word::Passed(bytes) => bytes,
    };
    Ok(v1::RelayFrame {
        body: Some(Body::Message(bytes)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_named() {
        assert!(NO_ROOM.contains(&format!(" {RELAYS_MAX} agents ")));
    }
}
