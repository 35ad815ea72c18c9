//! Ends the leader after each single step of a visit: each read through a majority, each entry that it sends, each write
//! that is committed, each stored file and each call of a receiver.

use std::sync::Arc;

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rebound_core::types::SECOND;
use rebound_shelf::report::Report;

use crate::app::{App, until};
use crate::checks;
use crate::cluster::{Cluster, Setup};
use crate::process::Process;
use crate::receivers::path;
use crate::shop::{self, TENANTS};
use crate::world::{simulate, wait};

/// Time for a new leader to finish what it does at first, and for a report to get its facts.
const SETTLE: u64 = 5 * SECOND;

/// Makes a visit, and returns its first leader. That leader dies after `count` steps. If `only` names a step, no other
/// step counts.
async fn visit(app: &App<'_>, number: u32, count: usize, only: Option<&String>) -> Arc<Process> {
    let (cluster, visit) = (app.cluster, format!("{number:03}"));
    let photo = shop::photo(app.tenant, &mut SmallRng::seed_from_u64(1));
    let leader = cluster.machines.leader().unwrap().process;
    leader.state().steps_left = Some(count);
    leader.state().only = only.cloned();
    // No store is visited twice, so all reports are equal.
    app.open(&visit, 100 + number, "").await;
    app.upload(&visit, "1", "", &photo).await.unwrap();
    app.close(&visit).await;
    let delivered = async || {
        cluster
            .webhooks
            .objects()
            .get(&path(app.tenant, &visit, 1))
            .cloned()
    };
    until("the webhook gets no report", delivered).await;
    wait(SETTLE).await;
    leader.state().steps_left = None;
    cluster.revive();
    wait(SETTLE).await;
    assert_eq!(app.photo(&visit, "1").await, Some(photo));
    leader
}

#[test]
fn a_visit_outlives_the_death_of_its_leader_after_each_step() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let (app, mut visits) = (App::office(&cluster, TENANTS[0]), 1);
        app.move_in().await;
        let steps = visit(&app, visits, usize::MAX, None).await.state().steps.clone();
        println!("{} steps: {steps:?}", steps.len());
        for step in [
            "store a photo",
            "write report/",
            "call the webhook",
            "write facts/progress",
        ] {
            assert!(steps.iter().any(|one| one == step), "a visit does not {step}");
        }
        for (at, step) in steps.iter().enumerate() {
            let (count, most) = (
                steps[..=at].iter().filter(|one| *one == step).count(),
                visits + 20,
            );
            // Some steps are the leader's only if the photo comes through its door, or if it has cached nothing.
            loop {
                visits += 1;
                if visit(&app, visits, count, Some(step)).await.state().is_dead {
                    break;
                }
                cluster.machines.leader().unwrap().process.kill();
                cluster.revive();
                wait(SETTLE).await;
                assert!(visits < most, "no leader does {step} {count} times");
            }
        }
        let reports = checks::stored_reports(&cluster).await;
        assert_eq!(reports.len(), visits as usize, "each visit has one revision");
        let essence =
            |(_, report): &(u64, Report)| (report.photos, report.figures.clone(), report.actions.clone());
        let undisturbed = essence(reports.values().next().unwrap());
        assert_eq!((undisturbed.0.total, undisturbed.0.read), (1, 1));
        reports
            .values()
            .for_each(|report| assert_eq!(essence(report), undisturbed));
        checks::deliveries(&cluster, &reports).await;
        checks::facts(&cluster, &reports).await;
    });
}

#[test]
fn an_upload_reads_through_a_majority_twice() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.open("monday", 0, "").await;
        let leader = cluster.machines.leader().unwrap().process;
        leader.state().steps_left = Some(usize::MAX);
        app.upload("monday", "1", "", &shop::picture("{}")).await.unwrap();
        assert_eq!(
            leader
                .state()
                .steps
                .iter()
                .filter(|step| step.starts_with("read"))
                .count(),
            2
        );
    });
}
