//! The accepting end of a connection: [`accept`].

use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsStream};

use crate::certificate::{Certificate, Refusal};
use crate::live::Live;
use crate::stream::Stream;

/// The first byte of every TLS connection: the record type "handshake".
const HANDSHAKE: u8 = 0x16;

/// What a port serves. The handshake offers only that (ALPN), so a client that speaks both chooses the right one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC, over HTTP/2.
    Grpc,
    /// HTTP/1.1.
    Http1,
}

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
    /// The call came through the web door. Only a token counts there: a proxy or any web page can call from loopback.
    Web,
}

/// Accepts a connection: with TLS if the other end begins a TLS handshake and this process has a certificate, else
/// without. The caller decides whether to serve unencrypted connections, and sets a time limit.
pub async fn accept(stream: TcpStream, live: &Live, protocol: Protocol) -> io::Result<(Stream, Proof)> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    let loaded = live.loaded();
    let (HANDSHAKE, Some(config)) = (first[0], &loaded.server) else {
        return Ok((Stream::Plain(stream), Proof::Plain));
    };
    let mut config = config.clone();
    if protocol == Protocol::Http1 {
        Arc::make_mut(&mut config).alpn_protocols = vec![b"http/1.1".to_vec()];
    }
    let stream = TlsAcceptor::from(config).accept(stream).await?;
    let proof = match stream.get_ref().1.peer_certificates() {
        None | Some([]) => Proof::Anonymous,
        Some(chain) => match loaded.verify(chain) {
            Ok(certificate) => Proof::Certificate(Box::new(certificate)),
            Err(refusal) => Proof::Refused(refusal),
        },
    };
    Ok((Stream::Tls(Box::new(TlsStream::from(stream))), proof))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use tokio::net::TcpListener;
    use tokio_rustls::TlsConnector;

    use super::*;
    use crate::{Authority, Credentials, Name, Request, Who};

    #[tokio::test]
    async fn a_client_that_speaks_both_protocols_gets_that_of_the_port() {
        let (cluster, request) = ("shelves-1a2b3c4d", Request::create().unwrap());
        let authority = Authority::create(cluster).unwrap();
        let name = Name {
            cluster: cluster.into(),
            who: Who::Server(1),
        };
        let signed = authority.sign(
            &request.der,
            &name,
            7,
            SystemTime::now(),
            Duration::from_secs(3600),
        );
        let live = Live::new(Credentials {
            authorities: vec![authority.certificate().clone()],
            chain: vec![signed.unwrap()],
            key: Some(request.key()),
        });
        let (live, listener) = (live.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        for (protocol, wanted) in [(Protocol::Grpc, &b"h2"[..]), (Protocol::Http1, b"http/1.1")] {
            let mut client = live.loaded().client(None).unwrap();
            client.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let calling = TlsConnector::from(Arc::new(client)).connect("rebound".try_into().unwrap(), stream);
            let accepting = accept(listener.accept().await.unwrap().0, &live, protocol);
            let (called, _accepted) = tokio::join!(calling, accepting);
            assert_eq!(called.unwrap().get_ref().1.alpn_protocol(), Some(wanted));
        }
    }
}
