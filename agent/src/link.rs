//! The stream to the leader: finds the leader among the servers, keeps one stream open, and searches again when the
//! stream breaks. Start at [`Link::start`].
//!
//! One Tokio task tries the servers in turn; a server that knows the leader names it, which shortens the search. Events
//! reach the agent's loop in this order: [`Event::Up`], messages, [`Event::Down`], and so on.
//!
//! If a server names a leader that is unreachable from here, the agent asks another server to relay the stream.
//! Meanwhile it tries the leader from time to time, and switches to it as soon as it can be reached.

mod connections;

use std::time::Duration;

use futures_util::StreamExt;
use prost::Message;
use rand::Rng;
use rand::seq::IteratorRandom;
use rebound_proto::v1;
use rebound_tls::Security;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tracing::{debug, info, warn};

use crate::address::{Address, AddressError, Reach};
use connections::{Connection, Idle, connect};

/// Longest wait for a server to accept the stream. During an election, a server holds the stream for almost a second.
/// The wait grows up to [`MAX_GREETING_TIMEOUT`] while no server accepts the stream.
pub const GREETING_TIMEOUT: Duration = Duration::from_secs(2);

/// Upper bound of the wait for a server to accept the stream.
pub const MAX_GREETING_TIMEOUT: Duration = Duration::from_secs(3);

/// Shortest time between two tries to reach a server: about 20 tries per second. Jitter changes it by up to a quarter.
pub const ATTEMPT_SPACING: Duration = Duration::from_millis(50);

/// Upper bound of the backoff between two tries to reach a server, before jitter. The backoff doubles after each round
/// in which all servers failed.
pub const MAX_ATTEMPT_SPACING: Duration = Duration::from_millis(250);

/// Capacity of the queue of messages to the server. The state machine has fewer messages than this in flight, so a full
/// queue means that the stream is stuck.
pub const OUTGOING_MESSAGES: usize = 64;

/// Capacity of the queue of events for the agent's loop. While it is full, no messages are read from the stream.
pub const INCOMING_MESSAGES: usize = 64;

/// Maximum number of redirects that the agent follows in a row, before it tries the next server of its own list. A
/// server that is not the leader redirects the agent to the leader, if it knows the leader.
pub const MAX_HINTS_IN_A_ROW: u32 = 2;

/// Key in the gRPC metadata with which the agent asks a server to relay the stream to the leader. The value is the
/// leader's address, as another server reported it. A server that agrees to relay sets the same key in its response. A
/// server that follows a different leader refuses, and returns that leader's address. If the server is itself the
/// leader, it simply accepts the stream.
pub const RELAY_KEY: &str = "rebound-relay";

/// Initial interval between tries to connect directly to the leader, while another server relays the stream to it.
pub const DIRECT_AFTER: Duration = Duration::from_secs(10);

/// Upper bound of the interval between tries to connect directly to the leader, while another server relays the stream.
/// The interval doubles each time that the leader accepts a connection but the stream to it then fails.
pub const MAX_DIRECT_AFTER: Duration = Duration::from_secs(300);

/// Maximum number of servers that `--server` may name.
pub const MAX_SERVERS: usize = 32;

/// Events on the stream, for the agent's loop.
#[derive(Debug)]
pub enum Event {
    /// A server accepted a connection, and a stream begins. Send messages through this sender; drop it to close the
    /// stream.
    Up(mpsc::Sender<v1::AgentMessage>),
    /// A message from the server.
    Message(v1::ServerMessage),
    /// The stream to the server is closed.
    Down,
}

/// The agent loop's handle on the stream to the leader. It delivers the stream's events, and can close the stream.
pub struct Link {
    /// Events in the order in which they happened.
    pub events: mpsc::Receiver<Event>,
    /// Number of the newest stream that the agent's loop wants closed. The background task `run` watches this value and
    /// closes that stream. Streams are numbered from 1, in the order of [`Event::Up`].
    give_up: watch::Sender<u64>,
    streams: u64,
    /// The stream's connection, while a leader speaks on it.
    pub channel: watch::Receiver<Option<Channel>>,
}

impl Link {
    /// Starts the search for the leader. `servers` must not be empty.
    pub fn start(servers: Vec<Address>, security: Security) -> Link {
        let (sender, events) = mpsc::channel(INCOMING_MESSAGES);
        let (give_up, given_up) = watch::channel(0);
        let (tell_channel, channel) = watch::channel(None);
        tokio::spawn(run(
            Search::new(servers, security),
            sender,
            given_up,
            tell_channel,
        ));
        Link {
            events,
            give_up,
            streams: 0,
            channel,
        }
    }

    /// Waits for the next event; `None` only if the background task `run` has ended.
    pub async fn next(&mut self) -> Option<Event> {
        let event = self.events.recv().await;
        self.count(event)
    }

    /// The next event, if one is waiting.
    pub fn try_next(&mut self) -> Option<Event> {
        let event = self.events.try_recv().ok();
        self.count(event)
    }

    fn count(&mut self, event: Option<Event>) -> Option<Event> {
        self.streams += u64::from(matches!(event, Some(Event::Up(_))));
        event
    }

    /// Closes the current stream and searches for the leader again.
    pub fn give_up(&self) {
        self.give_up.send_replace(self.streams);
    }
}

/// Decides which server to try next, and when.
struct Search {
    servers: Vec<Address>,
    security: Security,
    /// Open connections that carry no stream.
    idle: Idle,
    at: usize,
    hint: Option<Address>,
    /// How many redirects to a supposed leader the agent has followed in a row. There is a limit, so that the agent
    /// still tries the other servers if two servers keep redirecting to each other.
    hints: u32,
    failures: u32,
    /// The leader's address from the last redirect, exactly as the server wrote it. The agent sends this text when it
    /// asks a server to relay the stream to the leader.
    named: String,
    /// The server that sent the last redirect. If the leader does not answer, the agent asks this server again, because
    /// the connection to it is still open.
    named_by: Option<Address>,
    /// The leader to which a server last redirected the agent. Cleared when that leader answers.
    unreached: Option<Address>,
    /// How long to wait before trying the unreachable leader again, while another server relays the stream.
    direct_after: Duration,
    /// Reason of the last denial of access. The agent does not warn again while the reason stays the same.
    denied: String,
}

impl Search {
    fn new(servers: Vec<Address>, security: Security) -> Search {
        Search {
            servers,
            security,
            idle: Idle::default(),
            at: 0,
            hint: None,
            hints: 0,
            failures: 0,
            named: String::new(),
            named_by: None,
            unreached: None,
            direct_after: DIRECT_AFTER,
            denied: String::new(),
        }
    }

    fn next(&mut self) -> Address {
        if let Some(hint) = self.hint.take() {
            self.hints += 1;
            // Assume that the leader is unreachable until it has answered.
            self.unreached = Some(hint.clone());
            return hint;
        }
        if let Some(server) = self.named_by.take().filter(|_| self.unreached.is_some()) {
            return server;
        }
        self.hints = 0;
        let server = self.servers[self.at % self.servers.len()].clone();
        self.at += 1;
        server
    }

    /// Backoff between two tries to reach a server, with jitter. It doubles, up to a limit, after each round in which
    /// all servers failed.
    fn spacing(&self) -> Duration {
        let rounds = self.rounds();
        let spacing = ATTEMPT_SPACING
            .saturating_mul(1 << rounds.min(4))
            .min(MAX_ATTEMPT_SPACING);
        spacing.mul_f64(rand::rng().random_range(0.75..1.25))
    }

    /// Number of failed tries since the last success, divided by the number of servers.
    fn rounds(&self) -> u32 {
        self.failures / u32::try_from(self.servers.len()).unwrap_or(u32::MAX).max(1)
    }

    fn patience(&self) -> Duration {
        GREETING_TIMEOUT
            .saturating_mul(1 + self.rounds().min(8))
            .min(MAX_GREETING_TIMEOUT)
    }

    /// The unreachable leader to which `server` is asked to relay the stream; `None` if no relay is needed.
    fn relay_past(&self, server: &Address) -> Option<Address> {
        self.unreached.clone().filter(|leader| leader != server)
    }

    /// Records that `server` answered. If it is the leader that was marked as unreachable, clears that mark.
    fn reached(&mut self, server: &Address) {
        if self.unreached.as_ref() == Some(server) {
            self.unreached = None;
            self.direct_after = DIRECT_AFTER;
        }
    }

    /// Records that a leader has answered on the stream to `server`, and that this stream has ended.
    fn lost(&mut self, server: &Address) {
        self.reached(server);
        // A new leader may have been elected, and the agent may be able to reach that one.
        self.unreached = None;
        self.hints = 0;
        // All agents lose their leader at the same moment. Spread them over the other servers.
        let others = (0..self.servers.len()).filter(|at| self.servers[*at] != *server);
        self.at = others.choose(&mut rand::rng()).unwrap_or(0);
    }

    /// Makes `leader` the next server to try. Called when the stream is relayed through another server, and a test
    /// connection to the leader has succeeded.
    fn try_direct(&mut self, leader: Address) {
        self.hint = Some(leader);
        self.direct_after = (self.direct_after * 2).min(MAX_DIRECT_AFTER);
    }

    fn refused(&mut self, server: &Address, status: &tonic::Status) {
        let refusal = refusal(status);
        if refusal.kind() != v1::refusal::Kind::Unspecified {
            self.reached(server);
        }
        if refusal.kind() != v1::refusal::Kind::NotLeader {
            let (code, message) = (status.code(), status.message());
            // Access stays denied until a person fixes the cause, so warn only once about the same message.
            let denied = matches!(code, tonic::Code::PermissionDenied | tonic::Code::Unauthenticated);
            match denied && self.denied != message {
                true => warn!(%server, message, "the server refuses agents from this machine"),
                false => debug!(%server, ?code, message, "the server did not keep the stream"),
            }
            if denied {
                message.clone_into(&mut self.denied);
            }
            return;
        }
        match Address::parse(&refusal.leader, Reach::of(&self.security)) {
            Ok(leader) if leader != *server && self.hints < MAX_HINTS_IN_A_ROW => {
                self.hint = Some(leader);
                self.named = refusal.leader;
                self.named_by = Some(server.clone());
            }
            Err(error @ AddressError::NotLoopback(_)) => {
                warn!(%server, %error, "the leader that the server names is not tried")
            }
            _ => {}
        }
    }
}

/// Decodes why a server refused a stream. The kind is `Unspecified` if the gRPC status did not come from one of
/// Rebound's services.
fn refusal(status: &tonic::Status) -> v1::Refusal {
    v1::Refusal::decode(status.details()).unwrap_or_default()
}

async fn run(
    mut search: Search,
    events: mpsc::Sender<Event>,
    mut given_up: watch::Receiver<u64>,
    channel: watch::Sender<Option<Channel>>,
) {
    let mut next_attempt = Instant::now();
    let mut stream = 0;
    while !events.is_closed() {
        sleep_until(next_attempt).await;
        next_attempt = Instant::now() + search.spacing();
        let server = search.next();
        let past = search.relay_past(&server);
        let Ok(mut connection) = search.idle.take(&server, &search.security).await else {
            search.failures = search.failures.saturating_add(1);
            continue;
        };
        stream += 1;
        let (outgoing, messages) = mpsc::channel(OUTGOING_MESSAGES);
        if events.send(Event::Up(outgoing)).await.is_err() {
            return;
        }
        let relay = past.as_ref().map(|_| search.named.as_str());
        let (tell_relayed, relayed) = watch::channel(false);
        let patience = search.patience();
        let heard = tokio::select! {
            ended = converse(&mut connection, patience, messages, &events, relay, &tell_relayed, &channel) => ended,
            never = search.idle.stand_by(&search.servers, &server, &search.security) => never,
            leader = direct(past.clone(), &search.security, relayed, search.direct_after) => {
                search.try_direct(leader);
                Ended { heard: true, status: None }
            }
            _ = given_up.wait_for(|given_up| *given_up >= stream) => Ended { heard: false, status: None },
        };
        let spoke = channel.send_if_modified(|channel| channel.take().is_some());
        search.failures = if heard.heard {
            0
        } else {
            search.failures.saturating_add(1)
        };
        if spoke || heard.heard {
            search.lost(&server);
        }
        // Only a server's own refusals have details. After any other error, the connection may be broken, or its
        // certificate may have expired.
        if heard
            .status
            .as_ref()
            .is_some_and(|status| !status.details().is_empty())
        {
            search.idle.keep(connection);
        }
        if let Some(status) = heard.status {
            search.refused(&server, &status);
        }
        if events.send(Event::Down).await.is_err() {
            return;
        }
    }
}

/// If another server relays the stream, tries to connect to the leader (`past`) at intervals, and returns its address
/// once that succeeds. Never returns if the stream is not relayed.
async fn direct(
    past: Option<Address>,
    security: &Security,
    mut relayed: watch::Receiver<bool>,
    after: Duration,
) -> Address {
    let is_relayed = relayed.wait_for(|relayed| *relayed).await.is_ok();
    let Some(leader) = past.filter(|_| is_relayed) else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(after).await;
        if connect(&leader, security).await.is_ok() {
            info!(%leader, "the leader can be reached again");
            return leader;
        }
    }
}

/// How a stream ended.
struct Ended {
    /// Whether the stream counts as a success, which resets the backoff. It does if the server sent at least one
    /// message, or if a relayed stream was closed in order to connect directly to the leader. A stream that the agent's
    /// loop closed never does.
    heard: bool,
    status: Option<tonic::Status>,
}

/// Opens a stream, and forwards the server's messages to the agent's loop until the stream ends. If `relay` has a
/// leader's address, asks the server to relay the stream there, and reports on `tell_relayed` whether the server does
/// so. Puts the connection into `channel` at the first message. So other calls can use it, and a caller who cancels
/// this function knows that a leader has spoken.
async fn converse(
    connection: &mut Connection,
    patience: Duration,
    messages: mpsc::Receiver<v1::AgentMessage>,
    events: &mpsc::Sender<Event>,
    relay: Option<&str>,
    tell_relayed: &watch::Sender<bool>,
    channel: &watch::Sender<Option<Channel>>,
) -> Ended {
    let heard = || channel.borrow().is_some();
    let ended = |status| Ended {
        heard: heard(),
        status,
    };
    // Let the agent send at once: the server may wait for the agent's first message before it accepts the stream.
    let mut request = tonic::Request::new(ReceiverStream::new(messages));
    if let Some(leader) = relay.and_then(|leader| MetadataValue::try_from(leader).ok()) {
        request.metadata_mut().insert(RELAY_KEY, leader);
    }
    let session = timeout(patience, connection.client.session(request)).await;
    let mut incoming = match session {
        Ok(Ok(response)) => {
            tell_relayed.send_replace(response.metadata().contains_key(RELAY_KEY));
            response.into_inner()
        }
        Ok(Err(status)) => return ended(Some(status)),
        Err(_) => return ended(None),
    };
    loop {
        match incoming.next().await {
            Some(Ok(message)) => {
                if !heard() {
                    info!(relayed = *tell_relayed.borrow(), "a leader answers");
                    channel.send_replace(Some(connection.channel.clone()));
                }
                if events.send(Event::Message(message)).await.is_err() {
                    return ended(None);
                }
            }
            Some(Err(status)) => return ended(Some(status)),
            None => return ended(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(servers: u16) -> Search {
        let servers = (1..=servers)
            .map(|port| Address::new("127.0.0.1", port))
            .collect();
        Search::new(servers, Security::Plain)
    }

    fn not_leader(leader: &str) -> tonic::Status {
        let refusal = v1::Refusal {
            kind: v1::refusal::Kind::NotLeader.into(),
            leader: leader.into(),
            ..Default::default()
        };
        tonic::Status::with_details(
            tonic::Code::FailedPrecondition,
            "not leader",
            refusal.encode_to_vec().into(),
        )
    }

    #[test]
    fn hints_are_followed_but_not_for_ever() {
        let mut search = search(3);
        let first = search.next();
        search.refused(&first, &not_leader("127.0.0.1:3"));
        let hinted = search.next();
        assert_eq!(hinted.port(), 3);
        search.refused(&hinted, &not_leader("127.0.0.1:1"));
        let again = search.next();
        assert_eq!(again.port(), 1);
        search.refused(&again, &not_leader("127.0.0.1:3"));
        assert_eq!(search.next().port(), 2, "two that name each other are left");
        search.refused(&first, &not_leader("127.0.0.1:1"));
        assert_eq!(
            search.next().port(),
            3,
            "a server that names itself is not believed"
        );
        search.refused(&first, &not_leader("10.0.0.1:9"));
        assert_eq!(search.next().port(), 1);
    }

    #[test]
    fn another_server_is_asked_to_relay_only_past_a_leader_that_was_named_and_not_reached() {
        let mut search = search(3);
        let first = search.next();
        assert_eq!(search.relay_past(&first), None, "no leader was named yet");
        search.refused(&first, &not_leader("127.0.0.1:3"));
        let leader = search.next();
        assert_eq!(
            search.relay_past(&leader),
            None,
            "the leader itself relays nothing"
        );
        // The leader was unreachable. The search goes back to the server that named it, and then on to the others.
        assert_eq!(search.next(), first);
        assert_eq!(search.relay_past(&first), Some(leader.clone()));
        let second = search.next();
        assert_eq!((second.port(), search.relay_past(&second)), (2, Some(leader)));
        assert_eq!(search.named, "127.0.0.1:3", "as it was given");
        // The second server refuses and names another leader, which answers.
        search.refused(&second, &not_leader("127.0.0.1:1"));
        let other = search.next();
        assert_eq!((other.port(), search.relay_past(&other)), (1, None));
        search.reached(&other);
        assert_eq!(search.relay_past(&second), None);
    }

    #[test]
    fn agents_that_lose_their_leader_spread_over_the_other_servers() {
        let next = |_| {
            let mut search = search(3);
            search.lost(&Address::new("127.0.0.1", 2));
            search.next().port()
        };
        let ports: std::collections::BTreeSet<u16> = (0..100).map(next).collect();
        assert_eq!(ports, [1, 3].into());
    }

    #[test]
    fn the_leader_is_tried_again_less_and_less_often_while_it_takes_no_stream() {
        let mut search = search(3);
        let leader = Address::new("127.0.0.1", 3);
        for _ in 0..20 {
            search.try_direct(leader.clone());
            assert_eq!(search.next(), leader);
        }
        assert_eq!(search.direct_after, MAX_DIRECT_AFTER);
        search.reached(&leader);
        assert_eq!(search.direct_after, DIRECT_AFTER);
    }

    #[test]
    fn the_rate_of_attempts_is_bounded_and_a_round_of_three_takes_less_than_a_second() {
        let mut search = search(3);
        for failures in [0, 1, 10, 1000, u32::MAX] {
            search.failures = failures;
            for _ in 0..100 {
                let spacing = search.spacing();
                assert!(spacing >= ATTEMPT_SPACING.mul_f64(0.7), "{spacing:?}");
                assert!(spacing * 3 < Duration::from_secs(1), "{spacing:?}");
            }
        }
    }
}
