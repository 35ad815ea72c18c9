//! Tells systemd that this server is alive, so that `WatchdogSec=` restarts one that hangs. Start with [`keep_alive`].

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use tokio::sync::watch;

use crate::node::Handle;

/// How many signs of life go out within the time limit that systemd sets.
const SIGNS: u32 = 4;

/// Returns at once unless systemd watches. While `node` has a replica, each sign waits for its answer. Before that, a
/// restore may take any time.
pub(super) async fn keep_alive(node: watch::Receiver<Option<Handle>>) -> Option<()> {
    let limit = Duration::from_micros(std::env::var("WATCHDOG_USEC").ok()?.parse().ok()?);
    let path = std::env::var("NOTIFY_SOCKET").ok()?;
    let address = match path.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(&path),
    };
    loop {
        let replica = node.borrow().clone();
        if let Some(replica) = replica {
            replica.limit_use().await;
        }
        let sent = UnixDatagram::unbound().and_then(|socket| {
            socket.set_nonblocking(true)?;
            socket.send_to_addr(b"WATCHDOG=1", address.as_ref().map_err(|error| error.kind())?)
        });
        if let Err(error) = sent {
            tracing::warn!(%error, "systemd cannot be told that this server is alive");
        }
        tokio::time::sleep(limit / SIGNS).await;
    }
}
