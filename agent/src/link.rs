//! The stream to the leader: finds the leader among the servers, keeps one stream open, and searches again when the
//! stream breaks. Start at [`Link::start`].
//!
//! One Tokio task tries the servers in turn; a server that knows the leader names it, which shortens the search. Events
//! reach the agent's loop in this order: [`Event::Up`], messages, [`Event::Down`], and so on.
//!
//! If a server names a leader that is unreachable from here, the agent asks another server to relay the stream.
//! Meanwhile it tries the leader from time to time, and switches to it as soon as it can be reached.

mod connections;
mod members;
mod trouble;

use std::time::Duration;

use futures_util::StreamExt;
use prost::Message;
use rand::RngExt as _;
use rand::seq::IteratorRandom;
use rebound_alarms::Alarms;
use rebound_proto::{RELAY_KEY, v1};
use rebound_tls::Security;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tracing::{info, warn};

use crate::address::{Address, AddressError, AllowedAddresses};
use connections::{Connection, IdleConnections, connect};
pub use members::Members;
pub use trouble::Refused;
use trouble::Trouble;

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
    /// Starts the search for the leader. `refused` gets to know when the machine's certificate does not work.
    pub fn start(
        members: Members,
        security: Security,
        refused: watch::Sender<Option<Refused>>,
        alarms: Alarms,
    ) -> Link {
        let (sender, events) = mpsc::channel(INCOMING_MESSAGES);
        let (give_up, given_up) = watch::channel(0);
        let (tell_channel, channel) = watch::channel(None);
        tokio::spawn(run(
            LeaderSearch::new(members.all(), security),
            members,
            Trouble::new(alarms, refused),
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
struct LeaderSearch {
    servers: Vec<Address>,
    security: Security,
    /// Open connections that carry no stream.
    idle: IdleConnections,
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
}

impl LeaderSearch {
    fn new(servers: Vec<Address>, security: Security) -> LeaderSearch {
        LeaderSearch {
            servers,
            security,
            idle: IdleConnections::default(),
            at: 0,
            hint: None,
            hints: 0,
            failures: 0,
            named: String::new(),
            named_by: None,
            unreached: None,
            direct_after: DIRECT_AFTER,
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
    fn backoff(&self) -> Duration {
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

    fn connect_timeout(&self) -> Duration {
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
            return;
        }
        match Address::parse(&refusal.leader, AllowedAddresses::of(&self.security)) {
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
    mut search: LeaderSearch,
    members: Members,
    mut trouble: Trouble,
    events: mpsc::Sender<Event>,
    mut given_up: watch::Receiver<u64>,
    channel: watch::Sender<Option<Channel>>,
) {
    let mut next_attempt = Instant::now();
    let mut stream = 0;
    while !events.is_closed() {
        sleep_until(next_attempt).await;
        next_attempt = Instant::now() + search.backoff();
        search.servers = members.in_turns();
        search
            .servers
            .retain(|server| server.is_within(AllowedAddresses::of(&search.security)));
        if search.servers.is_empty() {
            trouble.no_address();
            continue;
        }
        let server = search.next();
        let past = search.relay_past(&server);
        let mut connection = match search.idle.take(&server, &search.security).await {
            Ok(connection) => connection,
            Err(error) => {
                trouble.unconnected(&server, &error, connections::certificate(&search.security));
                search.failures = search.failures.saturating_add(1);
                continue;
            }
        };
        stream += 1;
        let (outgoing, messages) = mpsc::channel(OUTGOING_MESSAGES);
        if events.send(Event::Up(outgoing)).await.is_err() {
            return;
        }
        let relay = past.as_ref().map(|_| search.named.as_str());
        let (tell_relayed, relayed) = watch::channel(false);
        let patience = search.connect_timeout();
        let welcomed = |servers: &[String]| {
            trouble.ended();
            members.replace(servers);
            members.add(&server);
        };
        let listeners = Listeners {
            events: &events,
            relayed: &tell_relayed,
            channel: &channel,
        };
        let heard = tokio::select! {
            ended = run_stream(&mut connection, patience, messages, relay, listeners, welcomed) => ended,
            never = search.idle.stand_by(&members, &server, &search.security) => never,
            leader = direct(past.clone(), &search.security, relayed, search.direct_after) => {
                search.try_direct(leader);
                StreamEnd { heard: true, status: None }
            }
            _ = given_up.wait_for(|given_up| *given_up >= stream) => StreamEnd { heard: false, status: None },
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
        trouble.closed(&server, heard.status.as_ref(), connection.certificate.clone());
        // Only a server's own refusals have details. After any other error, the connection may be broken, or its
        // certificate may have expired.
        if heard
            .status
            .as_ref()
            .is_some_and(|status| !status.details().is_empty())
        {
            search.idle.keep_refused(connection);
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
struct StreamEnd {
    /// Whether the stream counts as a success, which resets the backoff. It does if the server sent at least one
    /// message, or if a relayed stream was closed in order to connect directly to the leader. A stream that the agent's
    /// loop closed never does.
    heard: bool,
    status: Option<tonic::Status>,
}

/// Who gets to know what happens on a stream.
struct Listeners<'a> {
    events: &'a mpsc::Sender<Event>,
    /// Whether the server relays the stream.
    relayed: &'a watch::Sender<bool>,
    /// Gets the connection at the first message. So other calls can use it, and whoever cancels [`run_stream`] knows
    /// that a leader has spoken.
    channel: &'a watch::Sender<Option<Channel>>,
}

/// Opens a stream, and forwards the server's messages to the agent's loop until the stream ends. If `relay` has a
/// leader's address, asks the server to relay the stream there. Calls `welcomed` with the servers that the leader names.
async fn run_stream(
    connection: &mut Connection,
    patience: Duration,
    messages: mpsc::Receiver<v1::AgentMessage>,
    relay: Option<&str>,
    Listeners {
        events,
        relayed,
        channel,
    }: Listeners<'_>,
    mut welcomed: impl FnMut(&[String]),
) -> StreamEnd {
    let heard = || channel.borrow().is_some();
    let ended = |status| StreamEnd {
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
            relayed.send_replace(response.metadata().contains_key(RELAY_KEY));
            response.into_inner()
        }
        Ok(Err(status)) => return ended(Some(status)),
        Err(_) => return ended(None),
    };
    loop {
        match incoming.next().await {
            Some(Ok(message)) => {
                if !heard() {
                    info!(relayed = *relayed.borrow(), "a leader answers");
                    channel.send_replace(Some(connection.channel.clone()));
                }
                if let Some(v1::server_message::Body::Welcome(welcome)) = &message.body {
                    welcomed(&welcome.servers);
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
mod tests;
