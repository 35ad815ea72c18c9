//! The file store of three servers.

use rebound_proto::v1::files_client::FilesClient;
use rebound_proto::v1::galleries_client::GalleriesClient;
use rebound_proto::v1::shelf_client::ShelfClient;
use rebound_proto::{answer_file, v1};
use tonic::Code;

use crate::support::agent::{Agent, LARGE, large_answer};
use crate::support::files::{digest, forged, get, hold_a_photo, in_environment, path, put, to, until};
use crate::support::{Cluster, open_request, refusal, runtime, within};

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
        for other in forged(&claim) {
            assert_eq!(get(&other, b"ours").await, Err(Code::PermissionDenied));
        }
    });
}

#[test]
fn a_server_without_an_application_runs_a_job_with_a_large_answer() {
    runtime().block_on(async {
        let mut cluster = Cluster::start().await;
        let leader = cluster.leader().await;
        let visits = ShelfClient::new(to(&cluster, leader).await)
            .visits(v1::VisitsRequest::default())
            .await;
        assert_eq!(visits.unwrap_err().code(), Code::Unimplemented);

        let agent = Agent::start(cluster.addresses());
        let photos = vec![v1::Photo {
            uri: LARGE.to_owned(),
            row: String::new(),
        }];
        let opened = cluster
            .jobs(leader)
            .await
            .open(v1::OpenRequest {
                photos,
                ..open_request(0)
            })
            .await;
        let job = opened.unwrap().into_inner().job;
        cluster.finish(&[(job, 1)]).await;
        agent.stop().await;

        cluster.stop(leader).await;
        let results = cluster.all_results(&[(job, 1)]).await;
        let answer = large_answer();
        assert_eq!(answer_file(&results[0].1.output), Some(&*digest(&answer)));
        assert!(
            get(&cluster, cluster.leader().await, "default", &answer)
                .await
                .unwrap()
                == answer
        );
    });
}
