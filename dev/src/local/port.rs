//! Reserves ports for the processes of a cluster on this machine.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A TCP port that stays reserved while this value lives, even while the process that uses the port is down.
///
/// The reserving socket is bound, but never listens. So a server can still bind the port by its number, with
/// `SO_REUSEADDR`. Linux never picks a reserved port by itself, neither for port 0 nor for an outgoing connection.
#[derive(Debug)]
pub struct ReservedPort {
    /// The address with the reserved port, where the process must listen.
    pub address: SocketAddr,
    _socket: TcpSocket,
}

impl ReservedPort {
    /// Reserves a free port of this address.
    ///
    /// # Errors
    ///
    /// If the address does not belong to this machine, or no port is free.
    pub fn at(address: Ipv4Addr) -> io::Result<ReservedPort> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((address, 0).into())?;
        Ok(ReservedPort {
            address: socket.local_addr()?,
            _socket: socket,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_server_gets_its_port_again_and_nobody_else_gets_it() {
        let port = ReservedPort::at(Ipv4Addr::LOCALHOST).expect("a port is free");
        for _ in 0..2 {
            let server = TcpListener::bind(port.address).expect("it is held for the server");
            let second = TcpListener::bind(port.address).expect_err("a server listens there");
            assert_eq!(second.kind(), io::ErrorKind::AddrInUse);
            drop(server);
        }

        // Bind without SO_REUSEADDR, as the system does when it picks a port.
        let other = TcpSocket::new_v4().expect("a socket");
        let taken = other.bind(port.address).expect_err("it is held");
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
    }
}
