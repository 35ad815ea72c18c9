//! The leader's part in galleries, with three servers and a worker that the test plays.

use std::assert_matches;

use rebound_proto::v1;
use rebound_proto::v1::galleries_client::GalleriesClient;
use rebound_proto::v1::gallery_reply::Next;
use rebound_proto::v1::gallery_request::News;
use rebound_shelf::catalogue::{Catalogue, Product};
use rebound_shelf::codec::encode;
use tonic::{Code, Status};

use crate::support::files::{digest, forged, get, hold_a_photo, path, put, to, until, upload};
use crate::support::{Cluster, runtime};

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
        content: encode(&catalogue).into(),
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
        assert_matches!(waits, Next::Wait(_));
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
fn only_a_worker_that_holds_photos_is_told_of_a_gallery() {
    runtime().block_on(async {
        let cluster = Cluster::start().await;
        let claim = hold_a_photo(&cluster, "a").await;
        let leader = cluster.leader().await;
        for other in forged(&claim) {
            let asked = ask(&cluster, leader, &other, None).await;
            assert_eq!(asked.unwrap_err().code(), Code::PermissionDenied);
        }
        let ready = ask(&cluster, leader, &claim, None).await.unwrap();
        assert_eq!(ready, Next::Ready(String::new()), "no catalogue has pictures");
    });
}
