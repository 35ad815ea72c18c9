//! The file store and the leader's part in galleries, with three servers and a worker that the test plays.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use rebound_proto::v1::agent_message::Body as Say;
use rebound_proto::v1::agents_client::AgentsClient;
use rebound_proto::v1::files_client::FilesClient;
use rebound_proto::v1::galleries_client::GalleriesClient;
use rebound_proto::v1::gallery_reply::Next;
use rebound_proto::v1::gallery_request::News;
use rebound_proto::v1::server_message::Body as Heard;
use rebound_proto::{ENVIRONMENT_KEY, v1};
use rebound_service::backend::Digest;
use rebound_shelf::catalogue::{Catalogue, Product};
use rebound_shelf::pack::pack;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use crate::support::agent::hello;
use crate::support::{Cluster, channel, refusal, runtime, within};

fn digest(content: &[u8]) -> String {
    Digest::of(content).to_string()
}

async fn to(cluster: &Cluster, at: usize) -> Channel {
    channel(&cluster.addresses()[at]).await.unwrap()
}

fn in_environment<M>(environment: &str, message: M) -> Request<M> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(ENVIRONMENT_KEY, environment.parse().unwrap());
    request
}

fn upload(
    content: &[u8],
    claim: Option<v1::Claim>,
) -> tokio_stream::Iter<std::vec::IntoIter<v1::PutFileRequest>> {
    let digest = digest(content);
    let part = |part| v1::PutFileRequest {
        digest: digest.clone(),
        content: Bytes::copy_from_slice(part),
        claim: claim.clone(),
    };
    tokio_stream::iter(content.chunks(1 << 20).map(part).collect::<Vec<_>>())
}

async fn whole(mut parts: Streaming<v1::FilePart>) -> Result<Vec<u8>, Status> {
    let mut content = Vec::new();
    while let Some(part) = parts.message().await? {
        content.extend_from_slice(&part.content);
    }
    Ok(content)
}

async fn put(cluster: &Cluster, environment: &str, content: &[u8]) -> Result<(), Status> {
    let mut files = FilesClient::new(to(cluster, cluster.leader().await).await);
    files
        .put(in_environment(environment, upload(content, None)))
        .await
        .map(drop)
}

async fn get(cluster: &Cluster, at: usize, environment: &str, content: &[u8]) -> Result<Vec<u8>, Status> {
    let request = v1::GetFileRequest {
        digest: digest(content),
        claim: None,
    };
    let mut files = FilesClient::new(to(cluster, at).await);
    whole(
        files
            .get(in_environment(environment, request))
            .await?
            .into_inner(),
    )
    .await
}

fn path(cluster: &Cluster, at: usize, content: &[u8]) -> PathBuf {
    cluster.data_dir(at).join("files/default").join(digest(content))
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let mut looks = tokio::time::interval(Duration::from_millis(20));
    let look = async {
        while !condition() {
            looks.tick().await;
        }
    };
    within(what, look).await;
}

#[test]
fn a_file_outlives_a_server_and_a_damaged_copy_and_stays_in_its_environment() {
    runtime().block_on(async {
        let mut cluster = Cluster::start().await;
        let leader = cluster.leader().await;
        let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.stop(away).await;
        let content: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
        put(&cluster, "default", &content).await.unwrap();
        assert!(
            path(&cluster, other, &content).exists(),
            "two servers have it at once"
        );

        cluster.restart(away).await;
        assert!(get(&cluster, away, "default", &content).await.unwrap() == content);
        let elsewhere = get(&cluster, away, "north", &content).await.unwrap_err();
        assert_eq!(elsewhere.code(), Code::NotFound);

        std::fs::write(path(&cluster, other, &content), "rot").unwrap();
        let damaged = get(&cluster, other, "default", &content).await.unwrap_err();
        assert_eq!(damaged.code(), Code::Unavailable);
        assert!(get(&cluster, other, "default", &content).await.unwrap() == content);
        let has = |at| std::fs::read(path(&cluster, at, &content)).is_ok_and(|copy| copy == content);
        until("a good copy on each server", || (0..3).all(has)).await;
    });
}

#[test]
fn a_file_for_which_only_one_server_has_room_is_not_confirmed() {
    runtime().block_on(async {
        let cluster =
            Cluster::start_with(|config| config.files.quota_mib = if config.server == 1 { 8 } else { 1 })
                .await;
        let transfer = v1::TransferLeaderRequest {
            to: 1,
            ..Default::default()
        };
        // A new leader refuses until it has recorded the members and has heard from server 1.
        within("the transfer", async {
            loop {
                let mut leader = cluster.operator(cluster.leader().await).await;
                if leader.transfer_leader(transfer).await.is_ok() {
                    break;
                }
            }
        })
        .await;
        until("server 1 to lead", || cluster.standing(0).status.ready).await;
        let (small, large) = (vec![1; 1_000], vec![2; 2 << 20]);
        put(&cluster, "default", &small).await.unwrap();
        let refused = put(&cluster, "default", &large).await.unwrap_err();
        assert_eq!(refusal(&refused).kind(), v1::refusal::Kind::Quota, "{refused}");
        assert!(refused.message().contains("files.quota_mib"), "{refused}");
        let digests = vec![digest(&small), digest(&large)];
        let missing = FilesClient::new(to(&cluster, 0).await)
            .missing(v1::MissingFilesRequest { digests })
            .await;
        assert_eq!(missing.unwrap().into_inner().digests, [digest(&large)]);
    });
}

/// Joins as a worker, and returns its claim to the photo of a new job. The worker never reports a result.
async fn hold_a_photo(cluster: &Cluster, name: &str) -> v1::Claim {
    let (say, said) = mpsc::channel(8);
    let hello = v1::Hello {
        name: name.to_owned(),
        ..hello(&Default::default())
    };
    let message = |body| v1::AgentMessage { body: Some(body) };
    say.send(message(Say::Hello(hello))).await.unwrap();
    let mut agents = AgentsClient::new(to(cluster, cluster.leader().await).await);
    let mut heard = agents
        .session(ReceiverStream::new(said))
        .await
        .unwrap()
        .into_inner();
    cluster.submit(1).await;
    let run = loop {
        let next = within("a run", heard.message()).await.unwrap().unwrap();
        if let Some(Heard::Desired(mut desired)) = next.body
            && let Some(run) = desired.runs.pop()
        {
            break run;
        }
    };
    tokio::spawn(async move {
        while let Ok(Some(_)) = heard.message().await {
            let _ = say.send(message(Say::Heartbeat(v1::Heartbeat::default()))).await;
        }
    });
    cluster.converge().await;
    v1::Claim {
        worker: name.to_owned(),
        job: run.job,
        given: run.given,
        lease: 1,
    }
}

async fn ask(cluster: &Cluster, at: usize, claim: &v1::Claim, news: Option<News>) -> Result<Next, Status> {
    let request = v1::GalleryRequest {
        claim: Some(claim.clone()),
        recogniser: "shelf".to_owned(),
        recogniser_digest: digest(b"manifest"),
        news,
        ..Default::default()
    };
    let reply = GalleriesClient::new(to(cluster, at).await).ask(request).await?;
    Ok(reply.into_inner().next.unwrap())
}

/// Asks the leader as a worker whose recogniser describes names.
async fn ask_named(cluster: &Cluster, claim: &v1::Claim, news: Option<News>) -> Result<Next, Status> {
    let request = v1::GalleryRequest {
        claim: Some(claim.clone()),
        recogniser: "shelf".to_owned(),
        recogniser_digest: digest(b"manifest"),
        news,
        layered: true,
        names: true,
    };
    let mut client = GalleriesClient::new(to(cluster, cluster.leader().await).await);
    Ok(client.ask(request).await?.into_inner().next.unwrap())
}

/// Carries out an order to build: uploads `content` as the gallery, and reports that it lacks these pictures.
async fn build(
    cluster: &Cluster,
    at: usize,
    claim: &v1::Claim,
    order: v1::BuildGallery,
    content: &[u8],
    lacks: &[&[u8]],
) {
    let mut galleries = GalleriesClient::new(to(cluster, at).await);
    galleries.put(upload(content, Some(claim.clone()))).await.unwrap();
    let problem = |picture: &&[u8]| v1::PictureProblem {
        digest: digest(picture),
        missing: true,
        ..Default::default()
    };
    let gallery = v1::Gallery {
        digest: digest(content),
        left_out: lacks.len() as u32,
        problems: lacks.iter().map(problem).collect(),
        ..Default::default()
    };
    let built = News::Built(v1::GalleryBuilt {
        basis: order.basis,
        gallery: Some(gallery),
    });
    assert_eq!(
        ask(cluster, at, claim, Some(built)).await.unwrap(),
        Next::Ready(digest(content))
    );
}

async fn import(cluster: &Cluster, after: u64, name: &str, pictures: &[&[u8]]) {
    let product = Product {
        sku: "4711".into(),
        name: name.into(),
        pictures: pictures.iter().map(|picture| digest(picture)).collect(),
        ..Product::default()
    };
    let catalogue = Catalogue {
        products: vec![product],
        ..Catalogue::default()
    };
    let request = v1::WriteCatalogueRequest {
        after,
        content: pack(&catalogue).into(),
        last: true,
        ..Default::default()
    };
    cluster
        .shelf(cluster.leader().await)
        .await
        .write_catalogue(request)
        .await
        .unwrap();
}

fn order(next: Result<Next, Status>) -> v1::BuildGallery {
    match next {
        Ok(Next::Build(order)) => order,
        other => panic!("no order to build: {other:?}"),
    }
}

#[test]
fn one_worker_builds_a_gallery_which_outlives_the_leader_and_follows_the_pictures() {
    runtime().block_on(async {
        let mut cluster = Cluster::start().await;
        put(&cluster, "default", b"front").await.unwrap();
        import(&cluster, 0, "Oat biscuits", &[b"front", b"back"]).await;
        let claim = hold_a_photo(&cluster, "a").await;
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;

        let first = order(ask(&cluster, follower, &claim, None).await);
        assert_eq!((first.pictures.len(), first.previous.as_str()), (2, ""));
        let second = v1::Claim {
            lease: 2,
            ..claim.clone()
        };
        let waits = ask(&cluster, leader, &second, None).await.unwrap();
        assert!(matches!(waits, Next::Wait(_)), "{waits:?}");
        build(&cluster, follower, &claim, first, b"gallery 1", &[b"back"]).await;

        let stopped = leader;
        cluster.stop(stopped).await;
        let leader = cluster.leader().await;
        let ready = ask(&cluster, leader, &second, None).await.unwrap();
        assert_eq!(ready, Next::Ready(digest(b"gallery 1")));

        // The missing picture arrives, and the catalogue stays as it is.
        put(&cluster, "default", b"back").await.unwrap();
        cluster.restart(stopped).await;
        let claim = hold_a_photo(&cluster, "b").await;
        let mend = order(ask(&cluster, leader, &claim, None).await);
        assert_eq!(mend.previous, digest(b"gallery 1"));
        build(&cluster, leader, &claim, mend, b"gallery 2", &[]).await;
        let is_gone = |at| !path(&cluster, at, b"gallery 1").exists();
        until("the old gallery to be deleted", || (0..3).all(is_gone)).await;
        for used in [&b"front"[..], b"back", b"gallery 2"] {
            assert_eq!(get(&cluster, leader, "default", used).await.unwrap(), used);
        }

        for at in 0..3 {
            let _ = std::fs::remove_file(path(&cluster, at, b"gallery 2"));
        }
        let lost = Some(News::Lost(digest(b"gallery 2")));
        assert_eq!(order(ask(&cluster, leader, &claim, lost).await).previous, "");
    });
}

#[test]
fn only_a_worker_that_knows_them_gets_names_and_layers_and_a_lost_base_is_built_again() {
    runtime().block_on(async {
        let cluster = Cluster::start().await;
        import(&cluster, 0, "Oat biscuits", &[]).await;
        let claim = hold_a_photo(&cluster, "a").await;
        let leader = cluster.leader().await;
        let ask_layered = async |news| ask_named(&cluster, &claim, news).await;
        let first = order(ask_layered(None).await);
        assert!(first.layered);
        assert_eq!(first.pictures[0].name, "Oat biscuits");
        assert_eq!(first.pictures[0].digest, digest(b"Oat biscuits"));

        let built = v1::GalleryBuilt {
            basis: first.basis,
            gallery: Some(v1::Gallery {
                digest: digest(b"top"),
                bases: vec![digest(b"base")],
                ..Default::default()
            }),
        };
        let news = Some(News::BuiltLayered(built.clone()));
        put(&cluster, "default", b"top").await.unwrap();
        assert_eq!(
            ask_layered(news.clone()).await.unwrap_err().code(),
            Code::NotFound
        );
        put(&cluster, "default", b"base").await.unwrap();
        order(ask_layered(Some(News::Built(built))).await);
        assert_eq!(ask_layered(news).await.unwrap(), Next::Ready(digest(b"top")));
        let plain = ask(&cluster, leader, &claim, None).await.unwrap();
        assert_eq!(plain, Next::Ready(String::new()));

        let copies = [0, 1, 2].map(|at| path(&cluster, at, b"base"));
        until("all copies", || copies.iter().all(|copy| copy.exists())).await;
        for copy in copies {
            std::fs::remove_file(copy).unwrap();
        }
        let lost = Some(News::Lost(digest(b"top")));
        assert_eq!(order(ask_layered(lost).await).previous, "");
    });
}

#[test]
fn a_gallery_serves_while_names_are_added_and_a_new_leader_goes_on_with_them() {
    runtime().block_on(async {
        let mut cluster = Cluster::start().await;
        import(&cluster, 0, "Oat biscuits", &[]).await;
        put(&cluster, "default", b"some").await.unwrap();
        put(&cluster, "default", b"all").await.unwrap();
        let built = |order: v1::BuildGallery, content: &[u8], names_left: u32| {
            Some(News::BuiltLayered(v1::GalleryBuilt {
                basis: order.basis,
                gallery: Some(v1::Gallery {
                    digest: digest(content),
                    names_left,
                    ..Default::default()
                }),
            }))
        };
        let claim = hold_a_photo(&cluster, "a").await;
        let first = order(ask_named(&cluster, &claim, None).await);
        assert!(!first.previous_serves && first.names_step > 0);
        let step = order(ask_named(&cluster, &claim, built(first, b"some", 1)).await);
        assert!(step.previous_serves && step.previous == digest(b"some"));

        let leader = cluster.leader().await;
        cluster.stop(leader).await;
        let other = v1::Claim {
            lease: 2,
            ..claim.clone()
        };
        let working = Some(News::Working(v1::Nothing {}));
        ask_named(&cluster, &claim, working).await.unwrap();
        let ready = ask_named(&cluster, &other, None).await.unwrap();
        assert_eq!(ready, Next::Ready(digest(b"some")));

        assert_eq!(order(ask_named(&cluster, &claim, None).await), step);
        let done = ask_named(&cluster, &claim, built(step, b"all", 0)).await;
        assert_eq!(done.unwrap(), Next::Ready(digest(b"all")));
    });
}

#[test]
fn a_worker_gets_only_the_files_of_the_photos_that_it_holds() {
    runtime().block_on(async {
        let cluster = Cluster::start().await;
        put(&cluster, "default", b"ours").await.unwrap();
        put(&cluster, "north", b"theirs").await.unwrap();
        let claim = hold_a_photo(&cluster, "a").await;
        let leader = cluster.leader().await;
        let get = async |claim: &v1::Claim, content: &[u8]| {
            let request = v1::GetFileRequest {
                digest: digest(content),
                claim: Some(claim.clone()),
            };
            let mut galleries = GalleriesClient::new(to(&cluster, leader).await);
            let got = galleries.get(in_environment("north", request)).await;
            got.map(drop).map_err(|status| status.code())
        };
        assert_eq!(get(&claim, b"ours").await, Ok(()));
        assert_eq!(get(&claim, b"theirs").await, Err(Code::NotFound));
        let (worker, given) = ("b".to_owned(), claim.given + 1);
        for other in [
            v1::Claim {
                worker,
                ..claim.clone()
            },
            v1::Claim {
                given,
                ..claim.clone()
            },
        ] {
            assert_eq!(get(&other, b"ours").await, Err(Code::PermissionDenied));
            let asked = ask(&cluster, leader, &other, None).await;
            assert_eq!(asked.unwrap_err().code(), Code::PermissionDenied);
        }
        let ready = ask(&cluster, leader, &claim, None).await.unwrap();
        assert_eq!(ready, Next::Ready(String::new()), "no catalogue has pictures");
    });
}
