//! The rules of a boot. `tests/aws/test_boot.py` follows them with real servers.

use std::assert_matches;
use std::path::Path;

use rebound_proto::v1;

use super::enter::{Change, change};
use super::*;

fn names(restores: &[&str]) -> Vec<String> {
    restores.iter().map(|name| (*name).to_owned()).collect()
}

fn disk(cluster: &str, restores: &[&str]) -> DiskRecord {
    DiskRecord {
        cluster: cluster.to_owned(),
        server: 1,
        restores: names(restores),
        invites_admin: false,
    }
}

fn record(id: &str, restores: &[&str]) -> ClusterRecord {
    ClusterRecord {
        id: id.to_owned(),
        restores: names(restores),
        authority: Default::default(),
    }
}

fn backup(name: &str) -> RestoreConfig {
    toml::from_str(&format!("name = {name:?}\nfrom = \"s3://backups/\"")).expect("a restore")
}

fn text(place: u64, data_dir: &Path) -> String {
    let members: String = (1..=3)
        .map(|id| format!("[[members]]\nid = {id}\npeer = \"h{id}:2\"\nclient = \"h{id}:1\"\n"))
        .collect();
    format!(
        "cluster = \"c\"\nserver = {place}\ndata_dir = {data_dir:?}\n[boot]\nbucket = \"s3://b/boot/\"\n[tls]\n\
         mode = \"required\"\n[listen]\nclient = \"0.0.0.0:1\"\npeer = \"0.0.0.0:2\"\nhttp = \"0.0.0.0:3\"\n{members}"
    )
}

fn config(place: u64, data_dir: &Path) -> Config {
    Config::parse(&text(place, data_dir), Path::new("c.toml")).expect("a configuration")
}

#[test]
fn only_the_first_place_founds_and_only_if_nothing_says_that_there_is_a_cluster() {
    let (own, cluster) = (disk("c-1", &[]), record("c-1", &[]));
    assert_eq!(decide(None, None, None, true), Step::Found(None));
    assert_matches!(decide(None, None, None, false), Step::Wait(_));
    for is_first in [true, false] {
        assert_eq!(decide(None, Some(&cluster), None, is_first), Step::Join(&cluster));
        assert_eq!(
            decide(Some(&own), Some(&cluster), None, is_first),
            Step::Start(&own)
        );
        assert_eq!(decide(Some(&own), None, None, is_first), Step::Start(&own));
    }
    let foreign = record("c-2", &[]);
    assert_eq!(decide(Some(&own), Some(&foreign), None, true), Step::Start(&own));
}

#[test]
fn each_name_restores_once_and_outdates_the_other_disks() {
    let (old, before, may) = (disk("c-1", &[]), record("c-1", &[]), backup("may"));
    let (new, after) = (disk("c-2", &["may"]), record("c-2", &["may"]));
    for own in [None, Some(&old)] {
        assert_eq!(
            decide(own, Some(&before), Some(&may), true),
            Step::Found(Some(&may))
        );
        assert_matches!(decide(own, Some(&before), Some(&may), false), Step::Wait(_));
        for wanted in [None, Some(&may)] {
            assert_eq!(decide(own, Some(&after), wanted, true), Step::Join(&after));
        }
    }
    for cluster in [None, Some(&after)] {
        assert_eq!(decide(Some(&new), cluster, Some(&may), true), Step::Start(&new));
    }
    let june = backup("june");
    assert_eq!(
        decide(Some(&new), Some(&after), Some(&june), true),
        Step::Found(Some(&june))
    );
}

#[test]
fn a_place_asks_for_what_the_members_lack() {
    let member = |server, place: u64, role: &str, incarnation| v1::MemberState {
        server,
        peer_address: format!("h{place}:2"),
        role: role.to_owned(),
        incarnation,
        ..v1::MemberState::default()
    };
    let at = |place, members: &[v1::MemberState]| change(&config(place, Path::new("d")), members);
    let mut members = vec![member(1, 1, "voter", 7)];
    assert_eq!(at(2, &members), Change::Add { id: 2, replaces: 0 });
    assert_eq!(at(3, &members), Change::After(2));
    members.extend([member(2, 2, "voter", 8), member(3, 3, "voter", 9)]);
    assert_eq!(at(1, &members), Change::Add { id: 4, replaces: 1 });
    members.push(member(4, 1, "learner", 0));
    assert_eq!(at(1, &members), Change::Added(4));
    members[3].incarnation = 5;
    assert_eq!(at(1, &members), Change::Remove(4));
}

#[test]
fn a_founding_counts_only_once_the_bucket_names_its_cluster() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = config(1, &folder.path().join("data"));
    let place = Disk::of(&config);
    let stage = || {
        let staged = Config {
            data_dir: place.empty_founding().expect("a path"),
            ..with_id(&config, 1)
        };
        crate::server::init::create(&staged).expect("a data directory");
        let own = DiskRecord::from_store(&staged.data_dir).unwrap().unwrap();
        own.save(&staged.data_dir).expect("a record");
        own
    };
    let first = stage();
    place.commit_founding_of("c-00000000").unwrap();
    assert_eq!(place.record().unwrap(), None);
    place.commit_founding_of(&first.cluster).unwrap();
    assert_eq!(place.record().unwrap(), Some(first.clone()));

    let second = stage();
    place.commit_founding_of(&second.cluster).unwrap();
    assert_eq!(place.record().unwrap(), Some(second));
    let aside = folder.path().join(format!("data.of-{}", first.cluster));
    assert_eq!(DiskRecord::from_store(&aside).unwrap(), Some(first));
}

#[test]
fn settings_that_a_boot_cannot_work_with_are_refused() {
    for (from, to, field) in [
        ("s3://b/boot/", "s3://b/boot", "boot.bucket"),
        ("\"required\"", "\"optional\"", "tls.mode"),
        ("[tls]", "[tls]\nfolder = \"t\"", "tls.folder"),
        (
            "[tls]",
            "restore = { name = \"a b\", from = \"s3://b/\" }\n[tls]",
            "boot.restore.name",
        ),
    ] {
        let wrong = text(1, Path::new("d")).replace(from, to);
        assert_eq!(
            Config::parse(&wrong, Path::new("c.toml")).unwrap_err().field,
            field
        );
    }
}
