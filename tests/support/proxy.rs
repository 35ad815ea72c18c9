//! A gate: a proxy in front of a server, which a test can shut. While the gate is shut, nobody reaches the server
//! through it.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use crate::port::free_port;

/// A proxy in front of a server that a test can open and shut. It starts open, and is shut when it is dropped.
#[derive(Debug)]
pub struct Proxy {
    port: u16,
    server: SocketAddr,
    open: Option<Open>,
}

#[derive(Debug)]
struct Open {
    stop: Arc<AtomicBool>,
    carried: Arc<Mutex<Connections>>,
    accepts: JoinHandle<()>,
}

/// The open connections through the proxy. Each has two sockets: one to the client and one to the server.
#[derive(Debug, Default)]
struct Connections {
    next: u64,
    ends: BTreeMap<u64, (TcpStream, TcpStream)>,
}

impl Proxy {
    /// A gate in front of the server at `address`.
    ///
    /// # Panics
    ///
    /// If `address` is not an address, or no port is free.
    #[must_use]
    pub fn in_front_of(address: &str) -> Proxy {
        let mut proxy = Proxy {
            port: free_port(),
            server: address.parse().expect("an address"),
            open: None,
        };
        proxy.open();
        proxy
    }

    /// The address of the gate, which clients use instead of the server's.
    #[must_use]
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Opens the gate: it accepts connections from now on.
    pub fn open(&mut self) {
        if self.open.is_some() {
            return;
        }
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, self.port)).expect("the gate's port is its own");
        let (stop, carried) = (
            Arc::new(AtomicBool::new(false)),
            Arc::new(Mutex::new(Connections::default())),
        );
        let (stops, carries, server) = (stop.clone(), carried.clone(), self.server);
        let accepts = std::thread::spawn(move || {
            while let Ok((client, _)) = listener.accept() {
                if stops.load(Ordering::SeqCst) {
                    return;
                }
                // If the server cannot be reached, drop the client's connection.
                if let Ok(server) = TcpStream::connect(server) {
                    let _ = forward(&carries, client, server);
                }
            }
        });
        self.open = Some(Open {
            stop,
            carried,
            accepts,
        });
    }

    /// Shuts the gate: cuts all its connections, and refuses new ones.
    pub fn shut(&mut self) {
        let Some(Open {
            stop,
            carried,
            accepts,
        }) = self.open.take()
        else {
            return;
        };
        stop.store(true, Ordering::SeqCst);
        // The accepting thread waits for a connection. Make one, so that the thread sees `stop` and ends.
        drop(TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)));
        let _ = accepts.join();
        let carried = std::mem::take(&mut carried.lock().expect("nobody panics with it").ends);
        for end in carried
            .into_values()
            .flat_map(|(client, server)| [client, server])
        {
            let _ = end.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shut();
    }
}

/// Copies data between a client and the server, with one thread for each direction, until either end closes the
/// connection.
fn forward(carried: &Arc<Mutex<Connections>>, client: TcpStream, server: TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let number = {
        let mut carried = carried.lock().expect("nobody panics with it");
        carried.next += 1;
        let number = carried.next;
        carried
            .ends
            .insert(number, (client.try_clone()?, server.try_clone()?));
        number
    };
    let ways = [(client.try_clone()?, server.try_clone()?), (server, client)];
    for (mut from, mut to) in ways {
        let carried = carried.clone();
        std::thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            let _ = from.shutdown(Shutdown::Both);
            let _ = to.shutdown(Shutdown::Both);
            carried
                .lock()
                .expect("nobody panics with it")
                .ends
                .remove(&number);
        });
    }
    Ok(())
}
