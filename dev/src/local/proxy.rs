//! TCP proxies between agents and servers. An agent connects to a proxy instead of a server, and the proxy can hold
//! back what the agent sends. This allows killing a worker while it has results that no server has received. This
//! module calls the proxies gates; they are unrelated to the gate that checks each call on a server.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Size of a proxy's copy buffer, in bytes.
const PIECE: usize = 64 * 1024;

/// The connections that the proxies must hold back or close. A connection is identified by its address on the agent's
/// side. Holding back affects only what the agent sends.
#[derive(Clone, Default)]
struct ProxyRules {
    held: BTreeSet<SocketAddr>,
    cut: BTreeSet<SocketAddr>,
}

/// All proxies between the agents and the servers of a cluster.
#[derive(Clone)]
pub struct Proxies {
    rules: Arc<watch::Sender<ProxyRules>>,
    open: Arc<Mutex<BTreeSet<SocketAddr>>>,
}

impl Proxies {
    /// Starts without any gate.
    pub fn new() -> Proxies {
        Proxies {
            rules: Arc::new(watch::Sender::new(ProxyRules::default())),
            open: Arc::default(),
        }
    }

    /// Starts a proxy that forwards connections from `listener` to `server`. While the server is down, the proxy closes
    /// incoming connections.
    pub fn open(&self, listener: TcpListener, server: String) {
        let gates = self.clone();
        tokio::spawn(async move {
            while let Ok((agent, from)) = listener.accept().await {
                let (gates, server) = (gates.clone(), server.clone());
                tokio::spawn(async move {
                    gates.open.lock().expect("never poisoned").insert(from);
                    if let Ok(server) = TcpStream::connect(&server).await {
                        gates.forward(agent, server, from).await;
                    }
                    gates.open.lock().expect("never poisoned").remove(&from);
                    // The connection has ended. Remove its address from the held and cut sets: a new connection may
                    // reuse the address.
                    gates.rules.send_modify(|orders| {
                        orders.held.remove(&from);
                        orders.cut.remove(&from);
                    });
                });
            }
        });
    }

    /// From now on, holds back everything that the agent with this process id sends on its existing connections. Data
    /// from servers to the agent still passes.
    pub fn hold(&self, process: u32) {
        let ends = self.ends_of(process);
        self.rules.send_modify(|orders| orders.held.extend(&ends));
    }

    /// Lets held connections pass data again, beginning with what was held back.
    pub fn release(&self) {
        self.rules.send_modify(|orders| orders.held.clear());
    }

    /// Drops everything that was held back, and closes the connections that were held.
    pub fn drop_held(&self) {
        self.rules.send_modify(|orders| {
            let held = std::mem::take(&mut orders.held);
            orders.cut.extend(held);
        });
    }

    async fn forward(&self, agent: TcpStream, server: TcpStream, from: SocketAddr) {
        let _ = agent.set_nodelay(true);
        let _ = server.set_nodelay(true);
        let (from_agent, to_agent) = agent.into_split();
        let (from_server, to_server) = server.into_split();
        let orders = self.rules.subscribe();
        tokio::select! {
            _ = guarded(from_agent, to_server, from, orders) => {}
            _ = plain(from_server, to_agent) => {}
        }
    }

    /// The local addresses of a process's connections to the proxies. `process` is a process id.
    fn ends_of(&self, process: u32) -> BTreeSet<SocketAddr> {
        let sockets = sockets_of(process);
        let open = self.open.lock().expect("never poisoned");
        let owned = tcp_ends(process)
            .into_iter()
            .filter(|(end, socket)| open.contains(end) && sockets.contains(socket));
        owned.map(|(end, _)| end).collect()
    }
}

async fn plain(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> io::Result<u64> {
    tokio::io::copy(&mut from, &mut to).await
}

async fn guarded(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    agent: SocketAddr,
    mut rules: watch::Receiver<ProxyRules>,
) -> io::Result<()> {
    let mut piece = vec![0; PIECE];
    loop {
        let read = from.read(&mut piece).await?;
        if read == 0 {
            return Ok(());
        }
        let free = |rules: &ProxyRules| !rules.held.contains(&agent) || rules.cut.contains(&agent);
        let cut = match rules.wait_for(free).await {
            Ok(rules) => rules.cut.contains(&agent),
            Err(_) => true,
        };
        if cut {
            return Ok(());
        }
        to.write_all(&piece[..read]).await?;
    }
}

/// The inode numbers of the sockets that the process with this id has open.
fn sockets_of(process: u32) -> BTreeSet<u64> {
    let dir = PathBuf::from(format!("/proc/{process}/fd"));
    let links = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let targets = links.filter_map(|entry| std::fs::read_link(entry.path()).ok());
    targets
        .filter_map(|target| {
            target
                .to_str()?
                .strip_prefix("socket:[")?
                .strip_suffix(']')?
                .parse()
                .ok()
        })
        .collect()
}

/// The local address and the inode number of each TCP socket over IPv4 in a process's network namespace.
fn tcp_ends(process: u32) -> Vec<(SocketAddr, u64)> {
    let table = std::fs::read_to_string(format!("/proc/{process}/net/tcp")).unwrap_or_default();
    table.lines().skip(1).filter_map(row).collect()
}

/// Reads a row of `/proc/net/tcp`. The kernel writes the bytes of an address as one number in the machine's byte order.
fn row(line: &str) -> Option<(SocketAddr, u64)> {
    let mut columns = line.split_whitespace();
    let (ip, port) = columns.nth(1)?.split_once(':')?;
    let ip = Ipv4Addr::from(u32::from_str_radix(ip, 16).ok()?.to_ne_bytes());
    let port = u16::from_str_radix(port, 16).ok()?;
    Some(((ip, port).into(), columns.nth(7)?.parse().ok()?))
}
