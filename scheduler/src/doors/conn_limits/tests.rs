use std::time::Instant;

use futures_util::StreamExt as _;
use rebound_core::state::Founder;
use rebound_core::state::State;
use rebound_core::types::ReplicaId;
use rebound_proto::v1;
use rebound_proto::v1::jobs_client::JobsClient;
use tonic::Code;
use tonic::transport::{Channel, Endpoint, Server};

use super::*;
use crate::doors::grpc::{refusal_of, routes};
use crate::drivers::peers::roster::Roster;
use crate::node::queues;
use crate::server::testing;

#[test]
fn connections_are_counted_and_agents_are_no_clients() {
    let limits = ConnLimits::bounded(1, 3, 0);
    let first = limits.enter(()).unwrap();
    let second = limits.enter(()).unwrap();
    let third = limits.enter(()).unwrap();
    assert!(limits.enter(()).is_none(), "closed at once");
    let crowded = [&first, &second, &third].map(|one| one.info.is_crowded());
    assert_eq!(crowded, [false, true, true]);
    // An agent speaks on the second connection (twice, but it counts once), and the first one closes.
    (0..2).for_each(|_| second.info.is_agents());
    drop(first);
    assert!(!third.info.is_crowded(), "there is room by now");
    drop((second, third));
    let left = [&limits.all, &limits.clients].map(|count| count.load(Ordering::Relaxed));
    assert_eq!(left, [0, 0]);
    assert!(
        CROWDED.contains(&format!(" {CLIENT_CONNECTIONS_MAX} ")),
        "the limit is named"
    );
}

/// Starts a server with these limits on connections and without a replica; returns its address.
async fn serve(limits: &ConnLimits) -> String {
    let own = Founder::named(ReplicaId(1));
    let state = State::new();
    let roster = Arc::new(Roster::new("c-1".into(), own.clone(), &[own], &state));
    let agents = testing::agents(roster, &queues().0.handle);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let routes = routes(&agents.guard, agents.clone(), limits);
    let limits = limits.clone();
    let incoming = accepted(listener)
        .filter_map(move |stream| std::future::ready(limits.enter(stream.unwrap()).map(Ok::<_, io::Error>)));
    tokio::spawn(Server::builder().add_routes(routes).serve_with_incoming(incoming));
    address
}

async fn connect(address: &str) -> JobsClient<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    JobsClient::new(endpoint.connect().await.unwrap())
}

/// Submits an invalid request: an error about its content shows that the server accepts calls at all.
async fn submit(client: &mut JobsClient<Channel>, bytes: usize) -> Status {
    let photos = vec![v1::Photo {
        uri: "x".repeat(bytes),
        row: String::new(),
    }];
    let open = v1::OpenRequest {
        photos,
        ..Default::default()
    };
    client.open(open).await.unwrap_err()
}

fn is_turned_away(status: &Status, word: &str) -> bool {
    let refusal = refusal_of(status);
    status.code() == Code::ResourceExhausted
        && refusal.kind() == v1::refusal::Kind::Overloaded
        && refusal.retry_after_us > 0
        && status.message().contains(word)
}

#[tokio::test]
async fn calls_on_a_connection_too_many_are_refused_with_a_time_to_come_back() {
    let limits = ConnLimits::bounded(1, 8, BYTES_COMING_MAX);
    let address = serve(&limits).await;
    let mut first = connect(&address).await;
    assert_eq!(submit(&mut first, 1).await.code(), Code::InvalidArgument);
    let mut second = connect(&address).await;
    let refused = submit(&mut second, 1).await;
    assert!(is_turned_away(&refused, "connections of clients"), "{refused}");
    assert_eq!(submit(&mut first, 1).await.code(), Code::InvalidArgument);
    drop(first);
    let begun = Instant::now();
    while is_turned_away(&submit(&mut second, 1).await, "connections") {
        assert!(
            begun.elapsed() < Duration::from_secs(60),
            "the first one has gone"
        );
    }
}

#[tokio::test]
async fn bytes_on_their_way_are_bounded() {
    let limits = ConnLimits::bounded(8, 8, 4_000);
    let address = serve(&limits).await;
    let mut client = connect(&address).await;
    assert_eq!(submit(&mut client, 3_000).await.code(), Code::InvalidArgument);
    let refused = submit(&mut client, 5_000).await;
    assert!(is_turned_away(&refused, "incomplete requests"), "{refused}");
    assert_eq!(
        submit(&mut client, 3_000).await.code(),
        Code::InvalidArgument,
        "what is over counts no more"
    );
    drop(client);
}
