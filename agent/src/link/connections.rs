//! The agent's connections to servers. Start at [`IdleConnections`].

use std::time::Duration;

use rand::RngExt as _;
use rebound_proto::v1::agents_client::AgentsClient;
use rebound_tls::{Certificate, Security};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint, Error};

use super::{GREETING_TIMEOUT, Members};
use crate::address::Address;
use crate::machine::limits::MAX_DESIRED_TASKS;

/// Timeout for connecting without TLS. It is short, because the agent connects without TLS only to servers on its own
/// machine. It leaves time for a name's second address.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Timeout for connecting with TLS. It allows for two round trips, perhaps to another region, and for a server that
/// has thousands of handshakes to do after a failover. A handshake that is given up only adds to that work.
const SECURE_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Largest message accepted from a server, in bytes: the largest desired set with URIs of 4 KiB, and room for the rest.
const MAX_SERVER_MESSAGE_BYTES: usize = MAX_DESIRED_TASKS * 5 * 1024;

/// The agent pings a server that has been silent for this long, to close dead connections. The state machine notices a
/// silent leader much sooner.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// A connection counts as dead if the server does not answer a ping for this long.
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Range of the random pause before each check for missing standby connections. The pause keeps these handshakes apart
/// from those of a failover.
const STANDBY_AFTER: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(10));

/// Range of the random age at which a standby connection is replaced. Its server may have restarted meanwhile. The
/// server also knows only the certificate from the handshake. On EC2, a certificate lasts an hour and is renewed after
/// 30 minutes.
const STANDBY_FOR: (Duration, Duration) = (Duration::from_secs(300), Duration::from_secs(600));

/// A connection is closed after this many refusals. Behind a load balancer, only a new one reaches another server.
const REFUSALS_MAX: u32 = 5;

/// A connection to a server, on which the agent can ask for a stream.
pub(super) struct Connection {
    pub client: AgentsClient<Channel>,
    /// The same connection, for other services.
    pub channel: Channel,
    /// The certificate that this machine showed in the handshake.
    pub certificate: Option<Certificate>,
    server: Address,
    replace_at: Instant,
    refusals: u32,
}

/// Open connections without a stream, at most one for each server. They save TLS handshakes: after a failover,
/// thousands of handshakes at once would keep the servers too busy to elect a leader.
#[derive(Default)]
pub(super) struct IdleConnections(Vec<Connection>);

impl IdleConnections {
    /// Takes the idle connection to `server`, or connects if there is none.
    pub async fn take(&mut self, server: &Address, security: &Security) -> Result<Connection, Error> {
        match self.0.iter().position(|one| one.server == *server) {
            Some(at) => Ok(self.0.swap_remove(at)),
            None => connect(server, security).await,
        }
    }

    /// Keeps a connection for later use, in place of an earlier one to the same server.
    pub fn keep(&mut self, connection: Connection) {
        self.0.retain(|one| one.server != connection.server);
        self.0.push(connection);
    }

    /// Keeps a connection on which a stream was refused, unless that has happened too often.
    pub fn keep_refused(&mut self, mut connection: Connection) {
        connection.refusals += 1;
        if connection.refusals < REFUSALS_MAX {
            self.keep(connection);
        }
    }

    /// Keeps a standby connection open to each server except `current`, which has the stream. Never returns.
    pub async fn stand_by(&mut self, members: &Members, current: &Address, security: &Security) -> ! {
        // Without TLS a new connection is cheap.
        let is_useful = security.live().is_some();
        loop {
            sleep(random(STANDBY_AFTER)).await;
            self.0.retain(|one| one.replace_at > Instant::now());
            let servers = members.listed_with(current);
            for server in servers.iter().filter(|server| is_useful && *server != current) {
                if self.0.iter().all(|one| one.server != *server)
                    && let Some(connection) = standby(server, security).await
                {
                    self.keep(connection);
                }
            }
        }
    }
}

/// Connects, and opens a stream without messages. The server refuses that stream, but from then on it does not count
/// the connection towards its limit for clients.
async fn standby(server: &Address, security: &Security) -> Option<Connection> {
    let mut connection = connect(server, security).await.ok()?;
    let answer = timeout(GREETING_TIMEOUT, connection.client.session(tokio_stream::empty())).await;
    let is_ready = answer.ok()?.err()?.code() == tonic::Code::InvalidArgument;
    is_ready.then_some(connection)
}

/// Opens a new connection to `server`.
pub(super) async fn connect(server: &Address, security: &Security) -> Result<Connection, Error> {
    let endpoint = Endpoint::from_shared(format!("http://{server}"))?
        .connect_timeout(match security {
            Security::Plain => CONNECT_TIMEOUT,
            Security::Prefer(_) | Security::Tls(_) => SECURE_CONNECT_TIMEOUT,
        })
        .tcp_nodelay(true)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true);
    let certificate = certificate(security);
    let channel = rebound_tls::connect(&endpoint, security, None).await?;
    Ok(Connection {
        client: AgentsClient::new(channel.clone()).max_decoding_message_size(MAX_SERVER_MESSAGE_BYTES),
        channel,
        certificate,
        server: server.clone(),
        replace_at: Instant::now() + random(STANDBY_FOR),
        refusals: 0,
    })
}

/// The certificate that this machine shows to servers now.
pub(super) fn certificate(security: &Security) -> Option<Certificate> {
    security.live()?.own()
}

fn random((least, max): (Duration, Duration)) -> Duration {
    rand::rng().random_range(least..max)
}
