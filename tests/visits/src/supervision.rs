//! Visits are moved and deleted: fresh ones, past ones, and ones without results, while their leader dies.

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rebound_core::types::SECOND;
use rebound_insight::{Day, Table, export};
use rebound_proto::v1;
use rebound_service::access::Access;
use rebound_service::backend::Digest;
use rebound_shelf_service::insight::Insight;
use rebound_shelf_service::shelf::Shelf;
use rebound_tls::Role;

use crate::app::{App, call, found};
use crate::checks;
use crate::cluster::{Cluster, Setup};
use crate::receivers::path;
use crate::shop::{self, TENANTS};
use crate::world::{DAY, HOUR, MINUTE, pass, simulate, wait};

/// More steps than a move and a deletion take together, with all that follows from them.
const STEPS_MAX: usize = 200;

impl App<'_> {
    async fn photograph(&self, visit: &str, date: &str, seed: u64) {
        self.open(visit, 0, date).await;
        let photo = shop::photo(self.tenant, &mut SmallRng::seed_from_u64(seed));
        self.upload(visit, "1", "", &photo).await.unwrap();
        self.close(visit).await;
    }

    async fn move_and_delete(&self, moved: &str, deleted: &str) {
        call!(
            self,
            Shelf.move_visit,
            MoveVisitRequest {
                visit: moved,
                store: "1"
            }
        )
        .unwrap();
        call!(self, Shelf.delete_visit, DeleteVisitRequest { visit: deleted }).unwrap();
    }

    async fn same_photos(&self) -> Vec<Vec<String>> {
        let page = call!(self, Shelf.visits, VisitsRequest { same_photos: true }).unwrap();
        page.visits.into_iter().map(|visit| visit.same_photos).collect()
    }

    /// Only moved visits are left, and facts, bucket and webhook know it.
    async fn check_after(&self, deleted: &[String]) {
        pass(HOUR).await;
        wait(MINUTE).await;
        let (cluster, reports) = (self.cluster, checks::stored_reports(self.cluster).await);
        let stores = Vec::from_iter(
            checks::newest(&reports)
                .values()
                .map(|one| one.store.name.clone()),
        );
        assert_eq!(stores, vec!["north store 1"; deleted.len()]);
        checks::facts(cluster, &reports).await;
        for visit in deleted {
            assert_eq!(found(self.report(visit, 0).await), None);
            assert!(call!(self, Shelf.open_visit, OpenVisitRequest { id: visit }).is_err());
            assert!(
                cluster
                    .webhooks
                    .objects()
                    .contains_key(&path(self.tenant, visit, 0))
            );
            assert!(
                cluster
                    .report_bucket
                    .objects()
                    .contains_key(&format!("reports/north/{visit}/deleted.json"))
            );
        }
        let days = call!(self, Insight.days, InsightDaysRequest {}).unwrap().days;
        for day in &days {
            let mut files = Vec::new();
            for digest in &day.files {
                files.push(self.file(digest).await.unwrap());
            }
            let table = export::parquet(&Day::open(&files).unwrap(), Table::Visits).unwrap();
            let path = format!(
                "insight/{}",
                export::path("visits", self.tenant, day.day.parse().unwrap())
            );
            assert_eq!(
                Digest::of(&cluster.report_bucket.objects()[&path]),
                Digest::of(&table)
            );
        }
        let copies = cluster
            .report_bucket
            .objects()
            .keys()
            .filter(|path| path.starts_with("insight/visits/"))
            .count();
        assert_eq!(copies, days.len(), "the bucket keeps a day that is gone");
    }
}

#[test]
fn a_visit_of_any_age_is_moved_or_deleted_and_knows_its_photos() {
    for age in [0, 2 * HOUR, 10 * DAY] {
        simulate(1, async {
            let cluster = Cluster::start(Setup::THREE).await;
            let app = App::office(&cluster, TENANTS[0]);
            app.move_in().await;
            app.photograph("a", "2027-01-04", 1).await;
            app.finished("a").await;
            app.photograph("b", "2027-01-05", 1).await;
            if age > 0 {
                app.finished("b").await;
                pass(age).await;
                wait(MINUTE).await;
            }
            assert_eq!(app.same_photos().await, [["b"], ["a"]]);
            app.move_and_delete("a", "b").await;
            app.check_after(&["b".to_owned()]).await;
            assert_eq!(app.same_photos().await, [[""; 0]]);
            let checked_as = app.report("a", 0).await.unwrap().checked_as;
            assert_eq!(checked_as.as_deref(), (age > DAY).then_some("0"));
        });
    }
}

#[test]
fn a_deleted_visit_does_not_come_back_with_lost_facts() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::ONE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        for visit in ["a", "b"] {
            app.photograph(visit, "2027-01-04", 1).await;
            app.finished(visit).await;
        }
        wait(MINUTE).await;
        let lost = std::mem::take(&mut *cluster.holders()[0].objects());
        app.move_and_delete("a", "b").await;
        wait(MINUTE).await;
        cluster.holders()[0].objects().extend(lost);
        app.check_after(&["b".to_owned()]).await;
    });
}

#[test]
fn a_move_and_a_deletion_outlive_the_death_of_their_leader_after_each_step() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let (app, mut deleted) = (App::office(&cluster, TENANTS[0]), Vec::new());
        app.move_in().await;
        for steps in 1.. {
            let visits = ["moved", "deleted"].map(|name| format!("{name}-{steps}"));
            for (visit, seed) in visits.iter().zip([1, 2]) {
                app.photograph(visit, "2027-01-04", seed).await;
                app.finished(visit).await;
            }
            wait(5 * SECOND).await;
            let leader = cluster.machines.leader().unwrap().process;
            leader.state().steps_left = Some(steps);
            app.move_and_delete(&visits[0], &visits[1]).await;
            deleted.push(visits[1].clone());
            wait(5 * SECOND).await;
            leader.state().steps_left = None;
            cluster.revive();
            if !leader.state().is_dead {
                assert!(
                    leader
                        .state()
                        .steps
                        .iter()
                        .any(|step| step == "write facts/progress")
                );
                break;
            }
            assert!(steps < STEPS_MAX);
        }
        app.check_after(&deleted).await;
        assert_eq!(
            cluster.copies(&shop::photo(app.tenant, &mut SmallRng::seed_from_u64(2))),
            0
        );
    });
}

#[test]
fn a_forgotten_rep_leaves_facts_and_bucket_although_the_leader_dies_after_each_step() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        for steps in 1..=12 {
            let (name, visit) = (format!("leaver-{steps}"), steps.to_string());
            App::new(&cluster, app.tenant, Role::Rep, &name)
                .photograph(&visit, "2026-12-28", steps as u64)
                .await;
            app.finished(&visit).await;
            let is_in_bucket = || {
                let copy = cluster.report_bucket.objects()["insight/visits/environment=north/day=2026-12-28/data.parquet"].clone();
                copy.windows(6).any(|bytes| bytes == b"leaver")
            };
            wait(11 * MINUTE).await;
            assert!(is_in_bucket());
            call!(
                app,
                Access.forget_user,
                ForgetUserRequest {
                    environment: app.tenant,
                    name: &name,
                    unlisted: true
                }
            )
            .unwrap();
            let leader = cluster.machines.leader().unwrap();
            leader.process.state().steps_left = Some(steps);
            wait(10 * SECOND).await;
            leader.process.state().steps_left = None;
            cluster.revive();
            wait(11 * MINUTE).await;
            assert!(!is_in_bucket(), "after {steps} steps");
            assert_eq!(
                app.report(&visit, 0).await.unwrap().rep,
                format!("(forgotten {steps})")
            );
        }
    });
}

#[test]
fn a_visit_that_is_abandoned_without_a_photo_gives_no_facts() {
    simulate(1, async {
        let cluster = Cluster::start(Setup::ONE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        app.open("mistapped", 0, "").await;
        pass(DAY).await;
        wait(MINUTE).await;
        assert!(app.report("mistapped", 1).await.unwrap().is_partial());
        let facts = call!(app, Insight.days, InsightDaysRequest {}).unwrap();
        assert_eq!((facts.days, facts.waiting), (vec![], 0));
    });
}
