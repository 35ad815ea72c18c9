//! What a task and a visit cost three servers, in counts that no busy machine changes. Doors and RocksDB are not counted.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::RefCell;

use futures_util::future::join_all;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rebound_core::replica::Persist;
use rebound_proto::v1;
use rebound_service::jobs::Jobs;
use rebound_shelf_service::shelf::Shelf;

use crate::app::{App, call};
use crate::cluster::{Cluster, Setup};
use crate::shop::{self, TENANTS};
use crate::world::simulate;

/// How far a count may be from its figure below, in percent.
const TOLERANCE: u64 = 5;

#[derive(Clone, Copy, Debug)]
pub enum Cost {
    Allocations,
    /// To the replica.
    Requests,
    Entries,
    /// Of the state, and kept ones.
    Records,
    /// Of entries and records.
    Bytes,
}

thread_local! {
    static COUNTS: RefCell<[u64; 5]> = const { RefCell::new([0; 5]) };
}

pub fn count(cost: Cost, more: usize) {
    COUNTS.with_borrow_mut(|counts| counts[cost as usize] += more as u64);
}

pub fn count_writes(order: &Persist) {
    count(Cost::Entries, order.entries.len());
    count(
        Cost::Bytes,
        order.entries.iter().map(|(_, entry)| entry.len()).sum(),
    );
    let changes = order
        .state
        .iter()
        .chain(&order.bundles)
        .map(|(key, value)| (key, value.as_ref()));
    for (key, value) in changes.chain(order.kept.iter().map(|(key, value)| (key, Some(value)))) {
        count(Cost::Records, 1);
        count(Cost::Bytes, key.len() + value.map_or(0, Vec::len));
    }
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: each call goes to the system's allocator as it is, and counting allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(Cost::Allocations, 1);
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { System.dealloc(block, layout) }
    }
}

/// Does the work ten times at once. A gain fails too, so that no later loss hides behind it.
fn assert_costs(expected: [(Cost, u64); 5], work: impl AsyncFn(&App, u64)) {
    let (counts, _) = simulate(1, async {
        let cluster = Cluster::start(Setup::THREE).await;
        let app = App::office(&cluster, TENANTS[0]);
        app.move_in().await;
        // The first time fills caches.
        work(&app, 0).await;
        COUNTS.take();
        join_all((1..=10).map(|number| work(&app, number))).await;
        COUNTS.take()
    });
    let found = expected.map(|(cost, _)| (cost, counts[cost as usize]));
    for ((cost, was), (_, is)) in expected.into_iter().zip(found) {
        assert!(
            was.abs_diff(is) * 100 <= was * TOLERANCE,
            "{cost:?} went from {was} to {is}. If that is meant, expect {found:?}"
        );
    }
}

#[test]
fn ten_jobs_of_twelve_tasks_cost_what_they_did() {
    use Cost::*;
    let expected = [
        (Allocations, 28_719),
        (Requests, 88),
        (Entries, 195),
        (Records, 1_329),
        (Bytes, 109_644),
    ];
    assert_costs(expected, async |app, number| {
        let spec = || v1::JobSpec {
            recogniser: "shelf".into(),
            ..Default::default()
        };
        let photos = || {
            Vec::from_iter((0..12).map(|task| v1::Photo {
                uri: format!("s3://photos/{number}/{task}.jpg"),
                row: String::new(),
            }))
        };
        let job = call!(
            app,
            Jobs.open,
            OpenRequest {
                idempotency_key: number.to_string(),
                spec: spec(),
                photos: photos(),
                close: true
            }
        )
        .unwrap()
        .job;
        let mut seen = v1::Job::default();
        while seen.ended_us == 0 {
            seen = call!(
                app,
                Jobs.watch,
                WatchRequest {
                    job: job,
                    seen: seen.changed
                }
            )
            .unwrap()
            .job
            .unwrap();
        }
        assert_eq!(
            call!(app, Jobs.results, ResultsRequest { job: job })
                .unwrap()
                .results
                .len(),
            12
        );
    });
}

#[test]
fn ten_visits_of_twelve_photos_cost_what_they_did() {
    use Cost::*;
    let expected = [
        (Allocations, 480_918),
        (Requests, 1_617),
        (Entries, 1_212),
        (Records, 7_680),
        (Bytes, 1_865_166),
    ];
    assert_costs(expected, async |app, number| {
        let (visit, mut rng) = (format!("v{number}"), SmallRng::seed_from_u64(number));
        app.open(&visit, 0, "").await;
        for photo in 0..12 {
            app.upload(&visit, &photo.to_string(), "", &shop::photo(app.tenant, &mut rng))
                .await
                .unwrap();
        }
        app.close(&visit).await;
        let watch = async || {
            call!(
                app,
                Shelf.watch_visit,
                WatchVisitRequest {
                    visit: &visit,
                    until_finished: true
                }
            )
        };
        while watch().await.unwrap().visit.unwrap().state() != v1::VisitState::Complete {}
        let report = app.report(&visit, 0).await.unwrap();
        assert_eq!((report.complete, report.photos.total), (true, 12));
    });
}
