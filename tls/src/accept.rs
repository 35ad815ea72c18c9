//! The accepting end of a connection: [`accept`].

use std::io;

use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsStream};

use crate::certificate::{Certificate, Refusal};
use crate::live::Live;
use crate::stream::Stream;

/// The first byte of every TLS connection: the record type "handshake".
const HANDSHAKE: u8 = 0x16;

/// What the other end of an accepted connection has proved about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The connection is not encrypted.
    Plain,
    /// The connection is encrypted, and the other end has no certificate.
    Anonymous,
    /// The other end holds the key of this valid certificate.
    Certificate(Box<Certificate>),
    /// The other end has a certificate that is not accepted. Its calls are refused with this reason.
    Refused(Refusal),
}

/// Accepts a connection: with TLS if the other end begins a TLS handshake and this process has a certificate, else
/// without. The caller decides whether to serve unencrypted connections, and sets a time limit.
pub async fn accept(stream: TcpStream, live: &Live) -> io::Result<(Stream, Proof)> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    let loaded = live.loaded();
    let (HANDSHAKE, Some(config)) = (first[0], &loaded.server) else {
        return Ok((Stream::Plain(stream), Proof::Plain));
    };
    let stream = TlsAcceptor::from(config.clone()).accept(stream).await?;
    let proof = match stream.get_ref().1.peer_certificates() {
        None | Some([]) => Proof::Anonymous,
        Some(chain) => match loaded.verify(chain) {
            Ok(certificate) => Proof::Certificate(Box::new(certificate)),
            Err(refusal) => Proof::Refused(refusal),
        },
    };
    Ok((Stream::Tls(Box::new(TlsStream::from(stream))), proof))
}
