//! Environments may submit only photos in places that they may use.

use rebound_core::command::SetQuota;
use rebound_core::place::Place;
use rebound_core::query::ListTenants;
use rebound_core::replica::{Answer, Request};
use rebound_core::reply::{Reply, RequestError};
use rebound_core::state::Setting;
use rebound_core::version::PLACES;

use crate::limits::{ask, ask_as, job, taken};
use crate::stage::Stage;

/// Three servers with a leader, at this cluster version.
pub fn stage_at(version: u16) -> Stage {
    Stage::founded(3, |config| config.build.versions.newest = version)
}

fn set(stage: &mut Stage, name: &str, add: &[&str], remove: &[&str]) -> Result<Answer, RequestError> {
    let places = |texts: &[&str]| texts.iter().map(|text| Place::parse(text).unwrap()).collect();
    let change = SetQuota {
        name: name.into(),
        add_places: places(add),
        remove_places: places(remove),
        ..SetQuota::default()
    };
    ask(stage, Request::Environment(Box::new(change)))
}

/// A cluster in which `acme` and `bolt` have places.
fn shared() -> Stage {
    let mut stage = stage_at(PLACES);
    let places = ["s3://shelf/one", "https://img.example/one/", "/mnt/one"];
    set(&mut stage, "acme", &places, &[]).unwrap();
    set(&mut stage, "bolt", &["s3://shelf/one2", "/mnt/two"], &[]).unwrap();
    stage
}

/// Why a job with this photo is refused; `None` if it is accepted.
fn refusal(stage: &mut Stage, environment: &str, uri: &str) -> Option<String> {
    let request = job(|open| open.photos = [uri].into_iter().collect());
    ask_as(stage, environment, request)
        .err()
        .map(|why| why.to_string())
}

#[test]
fn nobody_else_may_submit_an_environments_photos() {
    let mut stage = shared();
    for uri in [
        "s3://shelf/one/1.jpg?versionId=3",
        "https://shelf.s3.eu-west-1.amazonaws.com/one/1.jpg?X-Amz-Signature=f00",
        "http://IMG.example:80/two/../%6Fne/1.jpg?X-Amz-Signature=f00",
        "file://localhost/mnt//one/1.jpg",
    ] {
        assert_eq!(refusal(&mut stage, "acme", uri), None, "{uri}");
        for other in ["bolt", "newcomer"] {
            let why = refusal(&mut stage, other, uri).expect(uri);
            assert!(why.starts_with("photos.place: photo 0 "), "{why}");
            assert!(!why.contains("acme") && !why.contains("f00"), "{why}");
        }
    }
    for other in ["bolt", "newcomer"] {
        let why = refusal(&mut stage, other, "file:///mnt/two/../one/1.jpg").expect(other);
        assert!(why.contains("`..`"), "{why}");
    }
}

#[test]
fn an_environment_with_places_may_use_no_other() {
    let mut stage = shared();
    assert_eq!(refusal(&mut stage, "bolt", "s3://shelf/one2/1.jpg"), None);
    assert!(refusal(&mut stage, "acme", "s3://shelf/one2/1.jpg").is_some());
    for uri in ["s3://shelf/one3/1.jpg", "not a URI"] {
        assert!(refusal(&mut stage, "acme", uri).is_some(), "{uri}");
        assert_eq!(refusal(&mut stage, "newcomer", uri), None, "{uri}");
    }
}

#[test]
fn an_append_is_checked_too() {
    let mut stage = shared();
    let empty = job(|open| (open.photos, open.close) = (Default::default(), false));
    let Reply::Opened { job, .. } = taken(ask_as(&mut stage, "bolt", empty)) else {
        panic!("a job is opened");
    };
    let photos = ["/mnt/two/1.jpg", "/mnt/one/1.jpg"].into_iter().collect();
    let refused = ask_as(
        &mut stage,
        "bolt",
        Request::Append {
            job,
            offset: 0,
            photos,
        },
    );
    let why = refused.unwrap_err().to_string();
    assert!(
        why.starts_with("photos.place: photo 1 (file:///mnt/one/1.jpg)"),
        "{why}"
    );
}

#[test]
fn a_place_has_one_owner_until_it_is_removed() {
    let mut stage = shared();
    for place in [
        "s3://shelf/",
        "https://s3.amazonaws.com/shelf/one",
        "/mnt/one/deeper",
    ] {
        let why = set(&mut stage, "bolt", &[place], &[]).unwrap_err().to_string();
        assert!(why.contains("overlaps a place of environment acme"), "{why}");
    }
    set(&mut stage, "bolt", &[], &["/mnt/one"]).unwrap_err();
    set(&mut stage, "acme", &[], &["file:///mnt/one/"]).unwrap();
    assert!(refusal(&mut stage, "acme", "/mnt/one/1.jpg").is_some());
    set(&mut stage, "bolt", &["/mnt/one"], &[]).unwrap();
    assert_eq!(refusal(&mut stage, "bolt", "/mnt/one/1.jpg"), None);
}

#[test]
fn a_setting_requires_places() {
    let mut stage = shared();
    let unconfined = |stage: &mut Stage| -> Vec<String> {
        let answer = ask(stage, Request::read(ListTenants)).unwrap();
        let mut tenants = answer.into_output::<ListTenants>().unwrap();
        tenants.retain(|_, is_confined| !*is_confined);
        tenants.into_keys().collect()
    };
    assert_eq!(refusal(&mut stage, "newcomer", "/tmp/1.jpg"), None);
    assert_eq!(unconfined(&mut stage), ["newcomer"]);
    ask(
        &mut stage,
        Request::Settings(vec![(Setting::RequirePhotoPlaces, 1)]),
    )
    .unwrap();
    assert!(refusal(&mut stage, "newcomer", "/tmp/1.jpg").is_some());
    assert_eq!(refusal(&mut stage, "acme", "/mnt/one/1.jpg"), None);
    assert!(unconfined(&mut stage).is_empty());
}

#[test]
fn before_the_upgrade_there_are_no_places() {
    let mut stage = stage_at(PLACES - 1);
    let required = Request::Settings(vec![(Setting::RequirePhotoPlaces, 1)]);
    for refused in [
        set(&mut stage, "acme", &["/mnt/one"], &[]),
        ask(&mut stage, required),
    ] {
        assert!(refused.unwrap_err().to_string().starts_with("version: "));
    }
    set(&mut stage, "acme", &[], &[]).unwrap();
}

#[test]
fn a_presigned_url_fits() {
    let uri = format!(
        "https://shelf.s3.amazonaws.com/one/1.jpg?token={}",
        "x".repeat(2_000)
    );
    assert_eq!(refusal(&mut shared(), "acme", &uri), None);
}
