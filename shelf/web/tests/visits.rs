//! Tests visits with whole servers: photos by URL, and an upgrade. `tests/visits` has what needs time or faults.

use rebound_core::version::{Build, FIRST, VISITS, Versions};
use rebound_proto::v1;
use rebound_proto::v1::shelf_client::ShelfClient;
use rebound_shelf::catalogue::{Catalogue, Product, Store};
use rebound_shelf::codec::encode;
use rebound_shelf::report::{Problem, Report};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::support::agent::Agent;
use crate::support::{Cluster, open_request, runtime, within};

/// A cluster with an agent, and with a catalogue that knows the stores 1 and 2.
struct Shop {
    cluster: Cluster,
    agent: Agent,
    leader: usize,
    shelf: ShelfClient<Channel>,
}

impl Shop {
    async fn start(cluster: Cluster) -> Shop {
        let leader = cluster.leader().await;
        let mut shop = Shop {
            agent: Agent::start(cluster.addresses()),
            shelf: cluster.shelf(leader).await,
            leader,
            cluster,
        };
        shop.import(0).await;
        shop
    }

    async fn stop(self) {
        self.agent.stop().await;
        self.cluster.stop_all().await;
    }

    async fn import(&mut self, after: u64) {
        let store = |store: &str| Store {
            store: store.into(),
            ..Store::default()
        };
        let catalogue = Catalogue {
            products: vec![Product::default()],
            stores: vec![store("1"), store("2")],
            ..Catalogue::default()
        };
        let write = v1::WriteCatalogueRequest {
            after,
            content: encode(&catalogue).into(),
            last: true,
            ..Default::default()
        };
        self.shelf.write_catalogue(write).await.unwrap();
    }

    /// Submits photos with the labels of a visit, and waits for their results.
    async fn submit(&self, visit: &str, store: &str, photos: u64) -> u64 {
        let mut request = open_request(photos);
        let labels = [("visit", visit), ("store", store)].map(|(key, value)| v1::Label {
            key: key.into(),
            value: value.into(),
        });
        request.spec.as_mut().unwrap().labels = labels.into();
        let opened = self.cluster.jobs(self.leader).await.open(request).await;
        let job = opened.unwrap().into_inner().job;
        self.cluster.watch_to_end(job).await;
        job
    }

    /// Adds one photo to the visit `a1`, and waits for its result.
    async fn add(&mut self, file: &str, replaces: &str) {
        let add = v1::AddPhotosRequest {
            visit: "a1".into(),
            by_id: true,
            spec: open_request(0).spec,
            photos: vec![v1::Photo {
                uri: format!("file:///photos/{file}"),
                row: String::new(),
            }],
            replaces: replaces.into(),
            ..Default::default()
        };
        let job = self.shelf.add_photos(add).await.unwrap().into_inner().job;
        self.cluster.watch_to_end(job).await;
    }

    async fn read(&mut self, visit: &str) -> Result<Report, Status> {
        let request = v1::ReportRequest {
            visit: visit.into(),
            ..Default::default()
        };
        let reply = self.shelf.report(request).await?.into_inner();
        let report: Report = serde_json::from_slice(&reply.report).unwrap();
        assert_eq!(u64::from(report.revision), reply.revision);
        Ok(report)
    }

    async fn report(&mut self, visit: &str) -> Report {
        self.read(visit).await.unwrap()
    }

    /// Lists the visits once they satisfy `is_ready`.
    async fn list(&mut self, is_ready: impl Fn(&[v1::Visit]) -> bool) -> Vec<v1::Visit> {
        let poll = async {
            loop {
                let listed = self.shelf.visits(v1::VisitsRequest::default()).await;
                let visits = listed.unwrap().into_inner().visits;
                if is_ready(&visits) {
                    return visits;
                }
            }
        };
        within("the list of visits", poll).await
    }

    async fn keep_jobs_for(&self, seconds: u64) {
        let changes = ["retention", "key_for"].map(|name| v1::SettingChange {
            name: name.into(),
            value: seconds * 1_000_000,
        });
        let change = v1::ChangeSettingsRequest {
            changes: changes.into(),
            ..Default::default()
        };
        let mut operator = self.cluster.operator(self.leader).await;
        operator.change_settings(change).await.unwrap();
    }

    /// Lets all jobs up to this one expire.
    async fn expire(&self, job: u64) {
        self.keep_jobs_for(1).await;
        let mut jobs = self.cluster.jobs(self.leader).await;
        let get = v1::GetRequest { job, timeout_us: 0 };
        within("the job's deletion", async {
            while jobs.get(get).await.is_ok() {}
        })
        .await;
        self.keep_jobs_for(3_600).await;
    }
}

#[test]
fn namesakes_have_their_own_reports_and_an_unknown_store_is_named() {
    runtime().block_on(async {
        let mut shop = Shop::start(Cluster::start().await).await;
        for (store, photos, is_unknown) in [("1", 3, false), ("22", 2, true)] {
            let job = shop.submit("monday", store, photos).await;
            let get = v1::GetVisitRequest {
                job,
                ..Default::default()
            };
            let reply = shop.shelf.get_visit(get).await.unwrap().into_inner();
            assert_eq!(reply.unknown_store, is_unknown);
        }
        let refused = shop.read("monday").await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument);
        for (address, id, photos) in [("monday@1", "monday", 3), ("monday@22", "monday@22", 2)] {
            assert!(refused.message().contains(address), "{refused}");
            let report = shop.report(address).await;
            assert_eq!((report.visit.as_str(), report.photos.total), (id, photos));
        }
        shop.stop().await;
    });
}

#[test]
fn an_open_visit_is_preliminary_then_partial_and_complete_once_it_is_closed() {
    runtime().block_on(async {
        let mut shop = Shop::start(Cluster::start().await).await;
        for (id, close_after_us) in [("a1", 0), ("a2", 1_000_000)] {
            let open = v1::OpenVisitRequest {
                id: id.into(),
                store: "1".into(),
                date: "2026-12-28".into(),
                close_after_us,
                ..Default::default()
            };
            shop.shelf.open_visit(open).await.unwrap();
        }
        shop.add("1.jpg", "").await;
        shop.add("2.jpg", "").await;
        shop.add("3.jpg", "1.jpg").await;
        let open = shop.report("a1").await;
        assert_eq!((open.revision, open.complete), (0, false));

        let close = v1::CloseVisitRequest {
            visit: "a1".into(),
            ..Default::default()
        };
        shop.shelf.close_visit(close).await.unwrap();
        let visits = shop.list(|all| all.iter().all(|visit| visit.report == 1)).await;
        let states: Vec<_> = visits.iter().map(v1::Visit::state).collect();
        assert_eq!(states, [v1::VisitState::Complete, v1::VisitState::Partial]);
        let closed = shop.report("a1").await;
        assert!(closed.complete && closed.day.to_string() == "2026-12-28");
        let files: Vec<_> = closed.shelves.iter().map(|photo| photo.file()).collect();
        assert_eq!(files, ["2.jpg", "3.jpg"]);
        assert!(shop.report("a2").await.is_partial());
        shop.stop().await;
    });
}

#[test]
fn reports_outlive_their_jobs_before_the_upgrade_and_give_records_after_it() {
    runtime().block_on(async {
        let before = Versions {
            oldest: FIRST,
            newest: VISITS - 1,
        };
        let mut cluster = Cluster::start_as(Build::new("before", before), |_| {}).await;
        for at in 0..3 {
            cluster.stop(at).await;
            cluster.restart(at).await;
        }
        let mut shop = Shop::start(cluster).await;
        shop.submit("late", "1", 3).await;
        shop.report("late").await;
        let job = shop.submit("old", "2", 3).await;
        let old = shop.report("old").await;
        shop.expire(job).await;
        shop.import(1).await;
        assert_eq!(shop.report("old").await, old);
        shop.submit("late", "1", 1).await;
        let late = shop.report("late").await;
        assert_eq!(
            (late.photos.total, &late.warnings[0].problem),
            (3, &Problem::LatePhotos)
        );

        shop.cluster
            .finalize(shop.leader, v1::FinalizeRequest::default())
            .await;
        let visits = shop
            .list(|all| all.iter().all(|visit| !visit.store.is_empty()))
            .await;
        let listed: Vec<_> = visits
            .iter()
            .map(|one| (&*one.id, &*one.store, one.report))
            .collect();
        assert_eq!(listed, [("late", "1", 2), ("old", "2", 1)]);
        assert_eq!(shop.report("old").await, old);
        shop.stop().await;
    });
}
