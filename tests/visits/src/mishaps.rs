//! W6: one object of the store or of the backups is removed, damaged or withheld, and nobody reads it. After the time that
//! the manual states, nothing is lost, or else `rebound check` objects.

use std::collections::BTreeSet;

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rebound_core::types::SECOND;
use rebound_core::verdict::{State, judge};
use rebound_proto::v1::VitalsReply;
use rebound_scheduler::drivers::backups::KEY;
use rebound_service::backend::Digest;

use crate::app::App;
use crate::checks;
use crate::cluster::{Cluster, Setup};
use crate::faults::harm;
use crate::seeds::run_seeds;
use crate::shop::{self, TENANTS};
use crate::world::{DAY, HOUR, MINUTE, chance, draw, note, pass, pick, simulate, wait};

/// The defaults, but buckets are scrubbed as often as folders.
const SETTINGS: &str = "scrub_every_s = 86_400\n[files]\nscrub_every_s = 86_400";
/// Parts of the paths of each kind of object, so that the rare kinds get their turn. Any path has the last one.
const KINDS: [&str; 8] = [
    "~uploads/",
    "north/",
    "/log/",
    "/full/",
    "head.json",
    "/lists/",
    "/identity-",
    "",
];

struct Mishap {
    path: String,
    /// The time that the manual states.
    found_within: u64,
    /// The cluster has all that it needs to mend it.
    is_mendable: bool,
}

fn strike(cluster: &Cluster) -> Mishap {
    let in_backups = chance(60);
    let device = if in_backups {
        &*cluster.backups
    } else {
        pick(cluster.holders()).unwrap()
    };
    let all = device.readable();
    let of_each_kind = KINDS.map(|kind| pick(all.keys().filter(|path| path.contains(kind))));
    let path = pick(of_each_kind.into_iter().flatten()).unwrap().clone();
    let is_withheld = chance(33);
    if is_withheld {
        note("an object is withheld", &path);
        *device.withheld.lock().unwrap() = Some(path.clone());
    } else {
        harm(device, &path, "an object is harmed");
    }
    let is_saved = cluster
        .backups
        .objects()
        .keys()
        .any(|piece| piece.ends_with(&path));
    Mishap {
        found_within: if path.contains("north/") { DAY } else { HOUR },
        is_mendable: !is_withheld && path != KEY && (in_backups || is_saved),
        path,
    }
}

/// Makes two visits, and returns the digests of their photos.
async fn work(app: &App<'_>, seed: u64) -> BTreeSet<Digest> {
    let (mut dice, mut photos) = (SmallRng::seed_from_u64(seed), BTreeSet::new());
    for (store, visit) in [(0, "first"), (1, "second")] {
        app.open(visit, store, "").await;
        for id in ["1", "2"] {
            let photo = shop::photo(app.tenant, &mut dice);
            app.upload(visit, id, "", &photo).await.unwrap();
            photos.insert(Digest::of(&photo));
            wait(draw(0..20 * SECOND)).await;
        }
        app.close(visit).await;
    }
    photos
}

/// What `rebound check` holds against files and backups. No other figure may stand in for them.
async fn objection(cluster: &Cluster) -> Option<String> {
    let all = App::vitals(cluster).await;
    let own = VitalsReply {
        lost: all.lost,
        losses: all.losses,
        backup_lag_us: all.backup_lag_us,
        backup_failures: all.backup_failures,
        ..VitalsReply::default()
    };
    let verdict = judge(&own, &[], &[]);
    (verdict.state != State::Ok).then(|| verdict.to_string())
}

async fn play(seed: u64) {
    let cluster = Cluster::start(Setup {
        has_bucket: chance(40),
        has_backups: true,
        settings: SETTINGS,
        ..pick([Setup::ONE, Setup::THREE]).unwrap()
    })
    .await;
    let app = App::office(&cluster, TENANTS[0]);
    app.move_in().await;
    assert_eq!(objection(&cluster).await, None);
    let early = async {
        wait(draw(SECOND..60 * SECOND)).await;
        chance(50).then(|| strike(&cluster))
    };
    let (mut needed, early) = tokio::join!(work(&app, seed), early);
    if early.is_none() {
        pass(draw(0..30 * HOUR)).await;
    }
    let Mishap {
        path,
        found_within,
        is_mendable,
    } = early.unwrap_or_else(|| strike(&cluster));

    let before = draw(0..found_within);
    pass(before).await;
    if chance(40) {
        cluster
            .machines
            .running()
            .for_each(|server| server.process.kill());
        cluster.revive();
        wait(10 * SECOND).await;
    }
    pass(found_within - before).await;
    // The manual adds a quarter of an hour.
    for _ in 0..3 {
        pass(5 * MINUTE).await;
        wait(6 * SECOND).await;
    }

    if let Some(text) = objection(&cluster).await {
        assert!(!is_mendable, "W6: {path} is not mended: {text}");
        note("the check objects", path);
        return;
    }
    let (held, place) = (checks::held(&cluster), cluster.backups.readable());
    let used = checks::used_files(&app).await;
    needed.extend(used.iter().map(|digest| digest.parse::<Digest>().unwrap()));
    assert!(needed.is_subset(&held), "W6: OK, but the store has lost {path}");
    let reports = checks::stored_reports(&cluster).await;
    let restored = Cluster::restore(place).await;
    let (restored, _) = restored.unwrap_or_else(|why| panic!("W6: OK, but the restore fails: {why}"));
    assert!(
        needed.is_subset(&checks::held(&restored)),
        "W6: OK, but the backups have lost {path}"
    );
    assert!(
        checks::stored_reports(&restored).await == reports,
        "W6: OK, but the restore lacks a report"
    );
    note("nothing is lost", path);
}

#[test]
fn visits_come_through_any_one_mishap() {
    let expected = [
        "an object is withheld",
        "an object is harmed",
        "the check objects",
        "nothing is lost",
    ];
    run_seeds("fuzz-backups", |seed| simulate(seed, play(seed)).1, &expected);
}
