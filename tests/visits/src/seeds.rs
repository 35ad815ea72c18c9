//! A seed: three working days of two tenants, once in peace and once in a storm. `FIRST` and `SEEDS` in the environment
//! choose the seeds.

use std::cell::RefCell;
use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use rebound_core::limits::{ANSWERS_QUIET, LOG_KEEP_ENTRIES, REPORT_AGAIN};
use rebound_core::types::SECOND;
use rebound_proto::v1;
use rebound_service::operator::Operator;
use rebound_shelf::report::Report;
use rebound_shelf_service::uploads::Uploads;
use rebound_tls::Role;

use crate::app::{App, call};
use crate::checks::{self, Reports};
use crate::cluster::{Cluster, Setup};
use crate::faults::{Disaster, Storm};
use crate::reps::{self, Ledger};
use crate::shop::{STORES, TENANTS};
use crate::world::{DAY, HOUR, MINUTE, Trace, chance, now, pass, pick, simulate, wait};

const WORKING_DAYS: usize = 3;
/// A run of several seeds proves little unless it has seen all of this.
const EXPECTED: [&str; 19] = [
    "past visits are looked up",
    "a rep repeats",
    "a rep replaces",
    "a rep deletes",
    "a rep answers",
    "a rep teaches",
    "a leader dies after a step",
    "a snapshot arrives",
    "a call is refused",
    "a call hangs",
    "a reply is lost",
    "a read is garbled",
    "one copy is harmed",
    "a piece is harmed",
    "a report arrives again",
    "a photo has expired",
    "an unused file is deleted",
    "a piece expires",
    "a cluster is restored",
];

/// Plays the days. Checks the cluster after each, and at last returns what it has acknowledged and reported.
async fn play(seed: u64, cluster: &Cluster, storm: &mut Storm) -> (Ledger, Reports) {
    for tenant in TENANTS {
        App::office(cluster, tenant).move_in().await;
    }
    let office = App::office(cluster, TENANTS[0]);
    call!(
        office,
        Uploads.configure,
        ConfigureUploadsRequest {
            retention_us: 2 * DAY
        }
    )
    .unwrap();
    let (mut dice, ledger, mut reports) = (SmallRng::seed_from_u64(seed), RefCell::default(), Reports::new());
    let (began, mut day) = (now(), 0);
    for left in (0..WORKING_DAYS).rev() {
        let work = async {
            reps::work(cluster, &ledger, &format!("2027-01-{}", 15 + day), &mut dice).await;
            // The revisions with the answers, and the reports of forgotten visits, come in the storm too.
            for later in [ANSWERS_QUIET, 2 * HOUR] {
                pass(later).await;
                wait(10 * SECOND).await;
            }
        };
        storm.blow(cluster, &ledger, work).await;
        // The last rest is long enough for a test restore, and now and then for the first jobs to expire.
        let rest = if left > 0 {
            1
        } else if dice.random_bool(0.15) {
            6
        } else {
            2
        };
        day += rest;
        pass(began + day * DAY - 3 * HOUR - now()).await;
        // A replica does not count leaps as time in which it has waited.
        wait(REPORT_AGAIN).await;
        // A leap during an election leaves the cluster's clock behind. `rebound check` then asks for this.
        if App::vitals(cluster).await.clock_off_us.unsigned_abs() > MINUTE {
            let admin = App::new(cluster, "default", Role::Admin, "root");
            call!(admin, Operator.accept_clock, AcceptClockRequest {}).unwrap();
        }
        let ledger = ledger.borrow().clone();
        checks::files(cluster, &ledger, now(), |digest| storm.ruined.contains(digest)).await;
        reports = checks::stored_reports(cluster).await;
        checks::deliveries(cluster, &reports).await;
        checks::facts(cluster, &reports).await;
    }
    checks::sweeps(cluster, &ledger.borrow(), &storm.ruined);
    (ledger.take(), reports)
}

async fn in_peace(seed: u64) -> Reports {
    play(seed, &Cluster::start(Setup::ONE).await, &mut Storm::default())
        .await
        .1
}

async fn in_storm(seed: u64) -> Reports {
    let setup = Setup {
        has_bucket: chance(40),
        has_backups: true,
        log_keep: pick([20, LOG_KEEP_ENTRIES]).unwrap(),
        has_archive: seed.is_multiple_of(3),
        ..Setup::THREE
    };
    tracing::info!(?setup);
    let (cluster, mut storm) = (Cluster::start(setup).await, Storm::draw());
    let (ledger, reports) = play(seed, &cluster, &mut storm).await;
    // A failed test restore is repeated after six hours.
    if !App::vitals(&cluster).await.backup_failures.is_empty() {
        pass(14 * HOUR).await;
    }
    wait(MINUTE).await;
    let failures = App::vitals(&cluster).await.backup_failures;
    let may_fail = !storm.ruined.is_disjoint(&storm.unsaved);
    assert!(
        may_fail || failures.is_empty(),
        "W4: the backups stay broken: {failures:?}"
    );
    let (end, last) = (now(), storm.disaster_now(&cluster, &ledger));
    drop(cluster);
    let claim = checks::restore(
        Disaster {
            is_harmed: false,
            ..last
        },
        &storm,
        &reports,
    )
    .await;
    assert!(claim > Some(end - 2 * MINUTE), "W4: the backups stay behind");
    checks::restore(storm.disaster.take().unwrap(), &storm, &reports).await;
    reports
}

/// The lines of a report, without those that depend on timing.
pub fn lines(report: &Report) -> Vec<String> {
    let json = serde_json::to_string_pretty(report).unwrap();
    let counts = |line: &&str| !line.contains("\"job\":") && !line.contains("\"revision\":");
    json.lines().filter(counts).map(str::to_owned).collect()
}

/// The lines of each visit's first and newest report.
fn essence(reports: &Reports) -> Vec<String> {
    let newest = checks::newest(reports);
    assert_eq!(
        newest.len(),
        WORKING_DAYS * TENANTS.len() * STORES as usize,
        "W2: a visit has no report"
    );
    let first = reports.iter().filter(|((.., revision), _)| *revision == 1);
    let first = first.map(|((tenant, visit, _), (_, report))| ((*tenant, visit.as_str()), report));
    let named = |(visit, report)| {
        lines(report)
            .into_iter()
            .map(move |line| format!("{visit:?} {line}"))
    };
    first.chain(newest).flat_map(named).collect()
}

fn run(seed: u64) -> Trace {
    let (reports, trace) = simulate(seed, in_storm(seed));
    for (stormy, peaceful) in essence(&reports)
        .iter()
        .zip(&essence(&simulate(seed, in_peace(seed)).0))
    {
        assert_eq!(stormy, peaceful, "W2: faults have changed a report");
    }
    trace
}

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

#[test]
fn visits_come_through_storms() {
    run_seeds("fuzz-visits", run, &EXPECTED);
}

/// Runs the chosen seeds. `target` is the one of `make` that does so. Many seeds must see all `expected` events.
pub fn run_seeds(target: &str, run: fn(u64) -> Trace, expected: &[&'static str]) {
    let (first, count) = (number("FIRST", 1), number("SEEDS", 6));
    let (mut seen, mut failed) = (BTreeMap::<_, u64>::new(), Vec::new());
    for seed in first..first + count {
        match std::panic::catch_unwind(|| run(seed)) {
            Ok(trace) => trace
                .counts
                .into_iter()
                .for_each(|(event, times)| *seen.entry(event).or_default() += times),
            Err(_) => {
                println!("repeat it with: make {target} FIRST={seed} SEEDS=1 TRACE=1");
                failed.push(seed);
            }
        }
    }
    seen.iter()
        .for_each(|(event, times)| println!("{times:>9}  {event}"));
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    let unseen = Vec::from_iter(expected.iter().copied().filter(|event| !seen.contains_key(event)));
    assert!(
        count < 30 || unseen.is_empty(),
        "no seed has seen that {unseen:?}"
    );
}

#[test]
fn a_seed_repeats_its_run() {
    let trace = |seed| simulate(seed, in_storm(seed)).1;
    let seed = number("FIRST", 7);
    assert_eq!(trace(seed), trace(seed));
}
