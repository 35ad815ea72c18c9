//! Real connections on loopback: who gets through, who is refused, and with which reason.

use std::assert_matches;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_tls::{
    Authority, Credentials, Live, Name, Proof, Protocol, Refusal, Request, Role, Security, Stream, Who,
    accept, connect, crypto_provider, fingerprint, root_cause,
};
use rustls::{HandshakeKind, NamedGroup, SignatureScheme};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tonic::transport::Endpoint;

const CLUSTER: &str = "shelves-1a2b3c4d";
const HOUR: Duration = Duration::from_secs(3600);

fn name(cluster: &str, who: Who) -> Name {
    Name {
        cluster: cluster.to_owned(),
        who,
    }
}

fn ada() -> Name {
    let who = Who::Client {
        environment: "north".to_owned(),
        role: Role::Reader,
        name: "ada".to_owned(),
    };
    name(CLUSTER, who)
}

/// Credentials that this authority signed at the given time, valid for an hour. They trust the authorities in
/// `trusted`.
fn issued(authority: &Authority, name: &Name, when: SystemTime, trusted: &[&Authority]) -> Credentials {
    let request = Request::create().unwrap();
    let signed = authority.sign(&request.der, name, 7, when, HOUR).unwrap();
    Credentials {
        authorities: trusted.iter().map(|one| one.certificate().clone()).collect(),
        chain: vec![signed],
        key: Some(request.key()),
    }
}

fn live(authority: &Authority, name: &Name) -> Arc<Live> {
    let credentials = issued(authority, name, SystemTime::now(), &[authority]);
    Arc::new(Live::new(credentials).unwrap())
}

/// The server's end of a connection, and what the server learns of a client with these credentials.
async fn accepted(server: &Live, client: &Security) -> (Stream, Proof) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let calling = connect(&endpoint, client, None);
    let accepting = async {
        let (stream, _) = listener.accept().await.unwrap();
        accept(stream, server, Protocol::Grpc).await.unwrap()
    };
    tokio::select! {
        accepted = accepting => accepted,
        // This branch never ends: the channel is ready only once the server has spoken HTTP/2, and the test's server
        // never does.
        _ = async { let _ = calling.await; std::future::pending::<()>().await } => unreachable!(),
    }
}

async fn proof(server: &Live, client: &Security) -> Proof {
    accepted(server, client).await.1
}

/// Why the client does not connect to the server. `id`: the id that the server must have.
async fn refused(server: &Live, client: &Security, id: Option<u64>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let accepting = async {
        let (stream, _) = listener.accept().await.unwrap();
        let _ = accept(stream, server, Protocol::Grpc).await;
        std::future::pending::<()>().await
    };
    let error = tokio::select! {
        connected = connect(&endpoint, client, id) => connected.expect_err("the server may not be trusted"),
        () = accepting => unreachable!(),
    };
    root_cause(&error)
}

#[tokio::test]
async fn both_ends_prove_who_they_are() {
    let authority = Authority::create(CLUSTER).unwrap();
    let server = live(&authority, &name(CLUSTER, Who::Server(2)));
    let client = Security::Tls(live(&authority, &ada()));
    let Proof::Certificate(found) = proof(&server, &client).await else {
        panic!("the client has a valid certificate");
    };
    assert_eq!((found.name, found.serial), (ada(), 7));
    // A process that is about to join knows only the fingerprint, and has no certificate yet.
    let first = Security::Tls(Arc::new(Live::first(fingerprint(authority.certificate()))));
    assert_eq!(proof(&server, &first).await, Proof::Anonymous);
}

#[tokio::test]
async fn a_client_is_refused_with_the_reason() {
    let (authority, other) = (
        Authority::create(CLUSTER).unwrap(),
        Authority::create(CLUSTER).unwrap(),
    );
    let server = live(&authority, &name(CLUSTER, Who::Server(2)));
    let now = SystemTime::now();
    let of = |credentials| Security::Tls(Arc::new(Live::new(credentials).unwrap()));
    let why = async |credentials| match proof(&server, &of(credentials)).await {
        Proof::Refused(why) => why,
        other => panic!("{other:?}"),
    };
    let expired = issued(&authority, &ada(), now - 2 * HOUR, &[&authority]);
    assert_matches!(why(expired).await, Refusal::Expired(_));
    let early = issued(&authority, &ada(), now + 5 * HOUR, &[&authority]);
    let text = why(early).await.to_string();
    assert!(
        text.contains("valid only from") && text.contains("this machine's clock says"),
        "{text}"
    );
    let forged = issued(&other, &ada(), now, &[&authority]);
    assert_eq!(why(forged).await, Refusal::OtherAuthority);
    let elsewhere = name("other-00000000", ada().who);
    // The client's own certificate names another cluster, so it is the client that refuses the server.
    let mut credentials = issued(&authority, &elsewhere, now, &[&authority]);
    credentials.authorities = vec![authority.certificate().clone()];
    let text = refused(&server, &of(credentials), None).await;
    assert!(
        text.contains("belongs to cluster shelves-1a2b3c4d, not to other-00000000"),
        "{text}"
    );
}

#[tokio::test]
async fn a_server_is_refused_with_the_reason() {
    let (authority, other) = (
        Authority::create(CLUSTER).unwrap(),
        Authority::create(CLUSTER).unwrap(),
    );
    let client = Security::Tls(live(&authority, &ada()));
    let stranger = live(&other, &name(CLUSTER, Who::Server(2)));
    let text = refused(&stranger, &client, None).await;
    assert!(text.contains("an authority that is not trusted here"), "{text}");
    let server = live(&authority, &name(CLUSTER, Who::Server(2)));
    let text = refused(&server, &client, Some(3)).await;
    assert!(text.contains("/server/2, not to server 3"), "{text}");
    // A worker cannot pose as a server, even with a certificate of the cluster.
    let worker = live(&authority, &name(CLUSTER, Who::Worker("i-1".into())));
    let text = refused(&worker, &client, None).await;
    assert!(text.contains("certificate"), "{text}");
    let first = Security::Tls(Arc::new(Live::first(fingerprint(other.certificate()))));
    let text = refused(&server, &first, None).await;
    assert!(text.contains("an authority that is not trusted here"), "{text}");
}

#[tokio::test]
async fn a_machine_whose_clock_is_an_hour_off_connects() {
    let authority = Authority::create(CLUSTER).unwrap();
    let server = live(&authority, &name(CLUSTER, Who::Server(1)));
    // Signed by a machine whose clock is an hour ahead of the verifying one.
    let ahead = issued(&authority, &ada(), SystemTime::now() + HOUR, &[&authority]);
    let client = Security::Tls(Arc::new(Live::new(ahead).unwrap()));
    assert_matches!(proof(&server, &client).await, Proof::Certificate(_));
}

#[tokio::test]
async fn an_authority_is_replaced_while_both_are_trusted() {
    let (old, new) = (
        Authority::create(CLUSTER).unwrap(),
        Authority::create(CLUSTER).unwrap(),
    );
    let own = name(CLUSTER, Who::Server(1));
    let now = SystemTime::now();
    let server = Live::new(issued(&old, &own, now, &[&old, &new])).unwrap();
    for authority in [&old, &new] {
        let client = issued(authority, &ada(), now, &[&old, &new]);
        let client = Security::Tls(Arc::new(Live::new(client).unwrap()));
        assert_matches!(proof(&server, &client).await, Proof::Certificate(_));
    }
    // Give the server a certificate from the new authority, and let it stop trusting the old authority.
    server.replace(issued(&new, &own, now, &[&new])).unwrap();
    let late = issued(&old, &ada(), now, &[&old, &new]);
    let late = Security::Tls(Arc::new(Live::new(late).unwrap()));
    assert_eq!(
        proof(&server, &late).await,
        Proof::Refused(Refusal::OtherAuthority)
    );
}

#[tokio::test]
async fn a_server_without_tls_is_called_without_it_only_if_that_is_allowed() {
    let authority = Authority::create(CLUSTER).unwrap();
    let client = live(&authority, &ada());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
    // Simulates a server without TLS support: it expects plain HTTP/2 and hangs up on anything else.
    let plain = async || {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut first = [0; 4];
            stream.read_exact(&mut first).await.unwrap();
            if &first == b"PRI " {
                return;
            }
            stream.shutdown().await.unwrap();
        }
    };
    tokio::select! {
        () = plain() => {}
        _ = async { let _ = connect(&endpoint, &Security::Prefer(client.clone()), None).await; std::future::pending::<()>().await } => {}
    }
    let only = Security::Tls(client);
    tokio::select! {
        () = plain() => panic!("a call without TLS"),
        connected = connect(&endpoint, &only, None) => assert!(connected.is_err()),
    }
}

/// Whatever a stranger sends, the next client is served.
#[tokio::test]
async fn malformed_handshakes_harm_nobody_else() {
    let authority = Authority::create(CLUSTER).unwrap();
    let server = live(&authority, &name(CLUSTER, Who::Server(1)));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut random = 0x9e37_79b9_7f4a_7c15_u64;
    for round in 0..2_000_u64 {
        let mut bytes: Vec<u8> = (0..round % 97 + 1)
            .map(|_| {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (random >> 33) as u8
            })
            .collect();
        // Let every second message begin like a TLS record.
        if round % 2 == 0 {
            let head = [0x16, 3, 1, 0, bytes.len() as u8];
            bytes.splice(0..0, head);
        }
        let mut stranger = TcpStream::connect(address).await.unwrap();
        stranger.write_all(&bytes).await.unwrap();
        stranger.shutdown().await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        match accept(stream, &server, Protocol::Grpc).await {
            Ok((_, proof)) => assert_eq!(proof, Proof::Plain, "{bytes:x?}"),
            Err(error) => assert_ne!(error.kind(), ErrorKind::OutOfMemory),
        }
    }
    let client = Security::Tls(live(&authority, &ada()));
    assert_matches!(proof(&server, &client).await, Proof::Certificate(_));
}

#[tokio::test]
async fn credentials_in_a_folder_are_private_and_taken_in_when_they_change() {
    use std::os::unix::fs::PermissionsExt as _;
    let authority = Authority::create(CLUSTER).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().join("tls");
    issued(&authority, &ada(), SystemTime::now(), &[&authority])
        .save(&folder)
        .unwrap();
    authority.save(&folder).unwrap();
    let mode = |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&folder), 0o700);
    for file in std::fs::read_dir(&folder).unwrap() {
        assert_eq!(mode(&file.unwrap().path()), 0o600);
    }
    let live = Live::open(&folder).unwrap();
    assert!(!live.reload().unwrap());
    let bob = name(CLUSTER, Who::Worker("bob".into()));
    issued(&authority, &bob, SystemTime::now(), &[&authority])
        .save(&folder)
        .unwrap();
    assert!(live.reload().unwrap());
    assert_eq!(live.own().unwrap().name, bob);
    // Half-written files change nothing.
    std::fs::write(folder.join("cert.pem"), "-----BEGIN").unwrap();
    assert!(live.reload().is_err());
    assert_eq!(live.own().unwrap().name, bob);
    let read = Authority::read(&folder).unwrap().unwrap();
    assert_eq!(read.certificate(), authority.certificate());
}

#[test]
fn an_authoritys_key_in_an_older_format_is_refused_with_the_remedy() {
    let authority = Authority::create(CLUSTER).unwrap();
    let key = rustls_pki_types::PrivateSec1KeyDer::from(vec![0x30, 0]).into();
    let error = Authority::load(authority.certificate().clone(), &key)
        .err()
        .unwrap();
    assert!(
        error.to_string().contains("openssl pkcs8 -topk8 -nocrypt"),
        "{error}"
    );
}

#[tokio::test]
async fn a_handshake_takes_one_hello_on_the_fast_curve() {
    let authority = Authority::create(CLUSTER).unwrap();
    let server = live(&authority, &name(CLUSTER, Who::Server(2)));
    let client = Security::Tls(live(&authority, &ada()));
    let (Stream::Tls(stream), _) = accepted(&server, &client).await else {
        panic!("the client speaks TLS");
    };
    let (_, state) = stream.get_ref();
    assert_eq!(state.handshake_kind(), Some(HandshakeKind::Full));
    let group = state.negotiated_key_exchange_group().unwrap();
    assert_eq!(group.name(), NamedGroup::X25519);
}

#[test]
fn keys_use_the_fast_curve() {
    let provider = crypto_provider();
    let authority = Authority::create(CLUSTER).unwrap();
    for key in [authority.key(), Request::create().unwrap().key()] {
        let key = provider.key_provider.load_private_key(key).unwrap();
        assert!(
            key.choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256])
                .is_some()
        );
    }
}
