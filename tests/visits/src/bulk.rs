//! Ends the leader after each single step of a bulk job that is cancelled and resumed.

use rebound_core::types::SECOND;
use rebound_proto::v1;
use rebound_service::jobs::Jobs;
use rebound_tables::{Format, Table};
use rebound_text::error::FileError;
use rebound_tls::Role;

use crate::app::{App, call, until};
use crate::cluster::{Cluster, Setup};
use crate::world::{new_folder, simulate, wait};

const TASKS: u64 = 100;

/// The task of each row in the parts below a prefix, in order.
fn written(cluster: &Cluster, prefix: &str) -> Vec<u64> {
    let (mut tasks, folder) = (Vec::new(), new_folder());
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join("part");
    for (name, content) in cluster
        .report_bucket
        .objects()
        .iter()
        .filter(|(name, _)| name.starts_with(&format!("{prefix}part-")))
    {
        std::fs::write(&file, content).unwrap();
        let part = Table::open(name, &file, Format::Parquet).unwrap();
        let take = |_, values: &[String]| {
            tasks.push(values.last().unwrap().parse().unwrap());
            Ok::<_, FileError>(())
        };
        part.read(take).unwrap();
    }
    tasks.sort_unstable();
    tasks
}

async fn run(app: &App<'_>, prefix: &str) {
    let spec = v1::JobSpec {
        recogniser: "shelf".into(),
        bulk: Some(v1::Bulk {
            destination: prefix.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let photos = Vec::from_iter((0..TASKS).map(|task| v1::Photo::from(&*format!("s3://data/{task}.jpg"))));
    let key = prefix.as_bytes().to_vec();
    let opened = call!(
        app,
        Jobs.open,
        OpenRequest {
            idempotency_key: key.clone(),
            spec: spec.clone(),
            photos: photos.clone(),
            close: true
        }
    );
    let job = opened.unwrap().job;
    let get = async || call!(app, Jobs.get, GetRequest { job: job }).unwrap().job;
    let delivered = async || {
        get()
            .await
            .filter(|job| job.delivery.as_ref().is_some_and(|delivery| delivery.complete))
    };
    until("no task ends", async || {
        get().await.filter(|job| job.succeeded > 0)
    })
    .await;
    call!(app, Jobs.cancel, CancelRequest { job: job }).unwrap();
    let stopped = until("the results of the cancelled job are not written", delivered).await;
    let has_marker = || {
        app.cluster
            .report_bucket
            .objects()
            .contains_key(&format!("{prefix}_SUCCESS-{job}"))
    };
    assert_eq!(written(app.cluster, prefix).len() as u64, stopped.succeeded);
    assert_eq!(has_marker(), stopped.succeeded == TASKS);
    call!(app, Jobs.resume, ResumeRequest { job: job }).unwrap();
    let done = until("the results are not written", delivered).await;
    assert_eq!(done.state(), v1::JobState::Done);
    assert_eq!(written(app.cluster, prefix), Vec::from_iter(0..TASKS));
    assert!(has_marker());
}

#[test]
fn each_task_is_written_once_wherever_the_leader_dies() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::new(&cluster, "default", Role::Admin, "admin");
        for count in 1.. {
            let leader = cluster.machines.leader().unwrap().process;
            (leader.state().steps_left, leader.state().steps) = (Some(count), Vec::new());
            run(&app, &format!("s3://results/{count}/")).await;
            leader.state().steps_left = None;
            if !leader.state().is_dead {
                let writes = leader
                    .state()
                    .steps
                    .iter()
                    .filter(|step| *step == "write to the destination")
                    .count();
                assert!(writes >= 3, "a whole run has two parts and a marker");
                break;
            }
            cluster.revive();
            wait(5 * SECOND).await;
        }
    });
}
