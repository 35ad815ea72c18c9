//! What must hold when the faults have ended. `README.md` lists W1 to W6.

use std::collections::{BTreeMap, BTreeSet};

use rebound_insight::{Builder, Day, Table, export};
use rebound_proto::v1;
use rebound_service::backend::{Digest, Name};
use rebound_shelf::codec::decode;
use rebound_shelf::report::Report;
use rebound_shelf_service::insight::Insight;
use rebound_shelf_service::shelf::Shelf;

use crate::app::{App, call, found, until};
use crate::backups;
use crate::cluster::Cluster;
use crate::faults::{Disaster, Storm};
use crate::receivers::path;
use crate::reps::{Ledger, Photo};
use crate::shop::{TENANTS, rival};
use crate::world::{HOUR, MINUTE, note, now, pass};

/// How far an expiry may be from its announced time: outages prolong it, and the checks take hours.
const EXPIRY_SLACK: u64 = 8 * HOUR;

/// The stored reports by tenant, visit and revision, each with its time.
pub type Reports = BTreeMap<(&'static str, String, u64), (u64, Report)>;

/// W1: each photo that should be there at the time `at`, and each other file in use, is readable. Or else `may_be_lost`
/// excuses it, and it is put back or an alarm names it. Head office then rebuilds lost facts.
pub async fn files(cluster: &Cluster, ledger: &Ledger, at: u64, may_be_lost: impl Fn(&Digest) -> bool) {
    let mut unreadable = Vec::new();
    for ((tenant, visit, id), photo) in ledger {
        if !photo.is_deleted && at + EXPIRY_SLACK < photo.told.expires_at_us {
            match App::office(cluster, tenant).photo(visit, id).await {
                Some(content) => assert!(content == photo.content, "W1: photo {id} of {visit} is another"),
                None => unreadable.push(Digest::of(&photo.content)),
            }
        }
    }
    for tenant in TENANTS {
        let app = App::office(cluster, tenant);
        for digest in used_files(&app).await {
            if app.file(&digest).await.is_none() {
                unreadable.push(digest.parse().unwrap());
            }
            let stolen = App::office(cluster, rival(tenant)).file(&digest).await;
            assert!(
                stolen.is_none(),
                "W5: {} can read a file of {tenant}",
                rival(tenant)
            );
        }
    }
    pass(3 * HOUR).await;
    let alarms = App::vitals(cluster).await.losses;
    let named = |alarm: &String| Name::at(alarm.rsplit(' ').next()?).map(|name| name.digest);
    for &digest in &unreadable {
        if may_be_lost(&digest) && !is_missed(cluster, ledger, digest).await {
            note("a lost file is back", digest);
            continue;
        }
        assert!(may_be_lost(&digest), "W1: file {digest} is lost without a cause");
        assert!(
            alarms.iter().any(|alarm| named(alarm) == Some(digest)),
            "W1: no alarm names file {digest}"
        );
    }
    for alarm in alarms {
        note("an alarm names a loss", &alarm);
        assert!(
            named(&alarm).is_some_and(|digest| may_be_lost(&digest)),
            "W1: a false alarm: {alarm}"
        );
        let digest = named(&alarm).unwrap();
        let has_expired = |photo: &Photo| {
            Digest::of(&photo.content) == digest && photo.told.expires_at_us + EXPIRY_SLACK < at
        };
        let is_due = if alarm.contains("photo") {
            !ledger.values().any(has_expired)
        } else {
            unreadable.contains(&digest)
        };
        assert!(is_due, "W1: an alarm outlasts its cause: {alarm}");
        for tenant in TENANTS
            .into_iter()
            .filter(|tenant| alarm.contains("facts") && alarm.contains(tenant))
        {
            let app = App::office(cluster, tenant);
            call!(app, Insight.rebuild, RebuildInsightRequest {}).unwrap();
        }
    }
}

/// True if no holder can give a file, although it is a photo or in use.
async fn is_missed(cluster: &Cluster, ledger: &Ledger, digest: Digest) -> bool {
    let mut is_used = ledger.values().any(|photo| Digest::of(&photo.content) == digest);
    for tenant in TENANTS {
        is_used |= used_files(&App::office(cluster, tenant))
            .await
            .contains(&digest.to_string());
    }
    is_used && !held(cluster).contains(&digest)
}

/// The digests of all that the holders can give. No server notices this look.
pub fn held(cluster: &Cluster) -> BTreeSet<Digest> {
    let all = cluster
        .holders()
        .into_iter()
        .flat_map(|holder| holder.readable().into_values());
    all.map(|content| Digest::of(&content)).collect()
}

/// The digests of a tenant's pack shots, learnt pictures and facts.
pub async fn used_files(app: &App<'_>) -> Vec<String> {
    let catalogue = found(call!(app, Shelf.read_catalogue, ReadCatalogueRequest {}));
    let products = catalogue
        .into_iter()
        .flat_map(|read| decode(&read.content).unwrap().products);
    let learnt = call!(app, Shelf.pictures, PicturesRequest {}).unwrap().learnt;
    let days = call!(app, Insight.days, InsightDaysRequest {}).unwrap().days;
    let mut all = Vec::from_iter(products.flat_map(|product| product.pictures));
    all.extend(learnt.into_iter().map(|one| one.picture));
    all.extend(days.into_iter().flat_map(|day| day.files));
    all
}

/// W1: each holder has each kept photo once, and nothing of photos that are deleted, expired or were never added.
pub fn sweeps(cluster: &Cluster, ledger: &Ledger, ruined: &BTreeSet<Digest>) {
    for holder in cluster.holders() {
        let names = Vec::from_iter(holder.objects().keys().filter_map(|path| Name::at(path)));
        let mut held = Vec::from_iter(names.iter().filter(|name| name.upload.is_some()));
        for photo in ledger.values().filter(|photo| !photo.is_deleted) {
            let (digest, expires) = (Digest::of(&photo.content), photo.told.expires_at_us);
            if expires + EXPIRY_SLACK < now() {
                note("a photo has expired", digest);
            } else if let Some(at) = held.iter().position(|name| name.digest == digest) {
                held.remove(at);
            } else {
                assert!(
                    expires < now() + EXPIRY_SLACK || ruined.contains(&digest),
                    "W1: a holder lacks {digest}"
                );
            }
        }
        assert!(held.is_empty(), "W1: {} is not deleted", held[0].path());
    }
}

pub async fn stored_reports(cluster: &Cluster) -> Reports {
    let mut all = Reports::new();
    for tenant in TENANTS {
        let app = App::office(cluster, tenant);
        let feed = call!(app, Shelf.report_feed, ReportFeedRequest {}).unwrap();
        assert!(!feed.more);
        for one in feed.reports {
            let report = app.report(&one.visit, one.revision).await.unwrap();
            all.insert((tenant, one.visit, one.revision), (one.at_us, report));
        }
    }
    all
}

/// The newest report of each visit.
pub fn newest(reports: &Reports) -> BTreeMap<(&'static str, &str), &Report> {
    let all = reports.iter();
    all.map(|((tenant, visit, _), (_, report))| ((*tenant, visit.as_str()), report))
        .collect()
}

/// W2: both receivers have each revision, and the cluster knows it.
pub async fn deliveries(cluster: &Cluster, reports: &Reports) {
    for ((tenant, visit, revision), (_, report)) in reports {
        let path = path(tenant, visit, *revision);
        for receiver in [&cluster.webhooks, &cluster.report_bucket] {
            let got = receiver
                .objects()
                .get(&path)
                .map(|json| serde_json::from_slice::<Report>(json).unwrap());
            assert!(got.as_ref() == Some(report), "W2: a receiver lacks {path}");
        }
    }
    assert_eq!(
        cluster.webhooks.objects().len(),
        reports.len(),
        "W2: a report was sent and not stored"
    );
    assert_eq!(
        App::vitals(cluster).await.undelivered_us,
        0,
        "W2: a delivery is not recorded"
    );
}

/// W3: the rows of all tables are those of the newest reports.
pub async fn facts(cluster: &Cluster, reports: &Reports) {
    let rows = |date, files: &[Vec<u8>]| {
        let day = Day::open(files).unwrap();
        let tables = Table::ALL.map(|table| export::csv_lines(date, &day, table).unwrap());
        let text = String::from_utf8(tables.concat()).unwrap();
        Vec::from_iter(text.lines().map(str::to_owned))
    };
    for tenant in TENANTS {
        let (app, mut expected, mut kept) = (App::office(cluster, tenant), Vec::new(), Vec::new());
        for (_, report) in newest(reports)
            .iter()
            .filter(|(key, report)| key.0 == tenant && !report.is_abandoned())
        {
            let mut builder = Builder::default();
            builder.add_report(report);
            expected.extend(rows(report.day, &[builder.finish().unwrap().bytes]));
        }
        let days = async || {
            Some(call!(app, Insight.days, InsightDaysRequest {}).unwrap()).filter(|all| all.waiting == 0)
        };
        for day in until("W3: reports wait for their facts", days).await.days {
            let mut files = Vec::new();
            for digest in day.files {
                files.push(app.file(&digest).await.expect("W3: facts are lost").to_vec());
            }
            kept.extend(rows(day.day.parse().unwrap(), &files));
        }
        expected.sort();
        kept.sort();
        let first = expected.iter().zip(&kept).find(|(a, b)| a != b);
        assert!(
            expected == kept,
            "W3: {} rows for {}: {first:?}",
            kept.len(),
            expected.len()
        );
    }
}

/// W4: a restore has all that was there at the time that the backups claim. Returns that time. Harmed backups may give
/// less, but never in silence.
pub async fn restore(disaster: Disaster, storm: &Storm, reports: &Reports) -> Option<u64> {
    let Disaster {
        at,
        place,
        mut ledger,
        is_harmed,
        stored,
        delivered,
    } = disaster;
    let head = backups::head(&place);
    let (cluster, recovery) = match Cluster::restore(place).await {
        Ok(restored) => restored,
        Err(why) => {
            assert!(
                is_harmed && storm.has_harmed_state,
                "W4: the restore fails: {why}"
            );
            return None;
        }
    };
    let head = head.unwrap();
    note("a cluster is restored", recovery.index);
    tracing::info!(?head, ?recovery.problems);
    let deleted = BTreeSet::from_iter(
        ledger
            .values()
            .filter(|one| one.is_deleted)
            .map(|one| Digest::of(&one.content)),
    );
    // When all servers restart, the clock goes on from the last entry, which may be older than the claim. So a new
    // photo can get a time before the claim. Only a later claim covers it.
    ledger.retain(|_, photo| photo.told.added_at_us <= head.as_of.0 && photo.claimed_us < head.as_of.0);
    let has_warned = !recovery.problems.is_empty();
    let may_be_lost = |digest: &Digest| {
        let is_unsaved = storm.unsaved.contains(digest) && (is_harmed || storm.ruined.contains(digest));
        let is_late = head.files_index < recovery.index && !stored.contains(digest);
        is_unsaved || has_warned && (is_late || deleted.contains(digest))
    };
    files(&cluster, &ledger, at, may_be_lost).await;
    let restored = stored_reports(&cluster).await;
    for (key, report) in reports.iter().filter(|(_, (at, _))| *at <= head.as_of.0) {
        // When all servers restart, the clock goes on from the last entry. So a report from after the disaster may
        // have a time shortly before the claim.
        if report.0 + MINUTE > head.as_of.0 && !delivered.contains(&path(key.0, &key.1, key.2)) {
            continue;
        }
        assert!(
            restored.get(key) == Some(report),
            "W4: the restore lacks report {key:?}"
        );
    }
    facts(&cluster, &restored).await;
    Some(head.as_of.0)
}
