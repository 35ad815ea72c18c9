//! Checks the house rules on every file that git tracks or would add. The limits may only become stricter.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use rebound_tests::tree::{self, Source};
use rebound_tests::{layers, links, rules};

/// Runs `check` on the text of each file that `wanted` selects, and fails with all violations at once. If git is
/// missing, checks nothing; `tree::files` then records a skip.
fn each_text(wanted: impl Fn(&str) -> bool, check: impl Fn(&str, &str) -> Vec<String>) {
    let Some(files) = tree::files() else { return };
    let texts: Vec<_> = files
        .iter()
        .filter(|file| wanted(&file.path))
        .filter_map(|file| Some((file.path.as_str(), file.text.as_deref()?)))
        .collect();
    assert!(
        !texts.is_empty(),
        "no file to check: the rule looks in the wrong place"
    );
    no_breach(texts.iter().flat_map(|(path, text)| check(path, text)).collect());
}

#[track_caller]
fn no_breach(breaches: Vec<String>) {
    assert!(
        breaches.is_empty(),
        "{} against the house rules:\n  {}",
        breaches.len(),
        breaches.join("\n  ")
    );
}

/// Whether this is the path of a Rust file that is not generated. Generated code may be as long as it needs to be.
fn is_rust(path: &str) -> bool {
    path.ends_with(".rs") && path != "proto/src/v1.rs"
}

fn is_member(path: &str) -> bool {
    path.ends_with("/Cargo.toml")
}

fn is_replicated_state(path: &str) -> bool {
    path.starts_with("scheduler/core/src/state") || path.starts_with("scheduler/core/src/records/")
}

fn is_pure(path: &str) -> bool {
    // The pricer's library reads no clock: its program passes the time to it.
    let pricer = path.starts_with("pricer/") && !path.starts_with("pricer/program/");
    is_rust(path)
        && (path.starts_with("scheduler/core/")
            || (path.starts_with("sim/") && !path.starts_with("sim/program/"))
            || pricer)
}

#[test]
fn rust_files_are_short() {
    each_text(is_rust, rules::length);
}

#[test]
fn the_servers_imports_go_down_its_layers() {
    const SERVER: &str = "scheduler/src/";
    each_text(
        |path| path.starts_with(SERVER),
        |path, text| layers::upwards(&path[SERVER.len()..], text),
    );
}

#[test]
fn no_modules_of_the_server_or_the_service_import_each_other_in_a_circle() {
    let Some(files) = tree::files() else { return };
    for folder in ["scheduler/src/", "scheduler/service/src/"] {
        let texts = files
            .iter()
            .filter_map(|file| Some((file.path.strip_prefix(folder)?, file.text.as_deref()?)));
        let texts: Vec<_> = texts.collect();
        assert!(!texts.is_empty(), "{folder} has no files");
        no_breach(layers::circles(&texts));
    }
}

#[test]
fn nothing_is_left_open() {
    each_text(is_rust, rules::left_open);
}

#[test]
fn no_test_sleeps() {
    each_text(is_rust, rules::sleeps);
}

#[test]
fn members_keep_the_house() {
    each_text(is_member, |path, text| {
        rules::member(path, text).unwrap_or_else(|error| vec![error])
    });
}

#[test]
fn no_package_links_a_forbidden_crate_through_another() {
    let Some(files) = tree::files() else { return };
    let members = files.iter().filter(|file| is_member(&file.path));
    let manifests: Vec<&str> = members.filter_map(|file| file.text.as_deref()).collect();
    assert!(manifests.len() > 20, "the rule looks in the wrong place");
    no_breach(links::forbidden(manifests).expect("valid TOML"));
}

#[test]
fn replicated_state_holds_no_floats() {
    each_text(is_replicated_state, rules::floats);
}

#[test]
fn nobody_lifts_the_bans_of_the_pure_packages() {
    each_text(is_pure, rules::bans_lifted);
}

/// Each package that must be deterministic needs its own clippy.toml that bans clocks, hash maps and randomness. Clippy
/// reads only the nearest such file, so a package without these bans could read a clock unnoticed.
#[test]
fn the_pure_packages_ban_clocks_and_hash_maps() {
    let must = [
        "std::time::Instant::now",
        "std::time::SystemTime::now",
        "std::collections::HashMap",
        "rand::random",
    ];
    for path in [
        "scheduler/core/clippy.toml",
        "sim/clippy.toml",
        "pricer/clippy.toml",
    ] {
        let text = std::fs::read_to_string(tree::root().join(path))
            .unwrap_or_else(|error| panic!("{path}: {error}"));
        let banned = rules::banned(path, &text).unwrap_or_else(|error| panic!("{error}"));
        for name in must {
            assert!(
                banned.contains(name),
                "{path} must ban {name}: replicas agree only while inputs are all there is"
            );
        }
    }
}

#[test]
fn files_in_git_are_small() {
    let Some(files) = tree::files() else { return };
    no_breach(
        files
            .iter()
            .flat_map(|file| rules::size(&file.path, file.bytes))
            .collect(),
    );
}

#[test]
fn links_in_documents_lead_somewhere() {
    let Some(files) = tree::files() else { return };
    let known: BTreeSet<&str> = files.iter().map(|file| file.path.as_str()).collect();
    no_breach(
        files
            .iter()
            .filter(|file| file.path.ends_with(".md"))
            .flat_map(|file| dead_links(file, &known))
            .collect(),
    );
}

/// The links in a document to files or folders that do not exist. The names must match git's spelling. A file that git
/// ignores does not count, since other machines do not have it.
fn dead_links(file: &Source, known: &BTreeSet<&str>) -> Vec<String> {
    let folder = Path::new(&file.path).parent().unwrap_or(Path::new(""));
    let links = rules::links(file.text.as_deref().unwrap_or_default());
    let dead = links.into_iter().filter(|(_, target)| {
        let Some(path) = plain(&folder.join(target)) else {
            return true;
        };
        let inside = format!("{path}/");
        !path.is_empty()
            && !known
                .iter()
                .any(|name| *name == path || name.starts_with(&inside))
    });
    dead.map(|(line, target)| format!("{}:{line}: `{target}` is not a file of the project", file.path))
        .collect()
}

/// The path without `.` and `..`; none if it leads out of the project.
fn plain(path: &Path) -> Option<String> {
    let mut parts = Vec::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => parts.push(name.to_str()?),
            Component::CurDir => {}
            Component::ParentDir => {
                parts.pop()?;
            }
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(parts.join("/"))
}

#[test]
fn a_dead_link_is_found() {
    let known = BTreeSet::from(["README.md", "docs/A.md", "docs/img/a.png"]);
    let text = "[a](A.md) [b](../README.md) [c](img) [d](../..) [e](B.md) [f](/docs/A.md)";
    let file = Source {
        path: "docs/C.md".to_owned(),
        bytes: 0,
        text: Some(text.to_owned()),
    };
    let dead = dead_links(&file, &known);
    assert_eq!(dead.len(), 3, "{dead:?}");
    assert!(
        dead[0].contains("`../..`") && dead[1].contains("`B.md`") && dead[2].contains("`/docs/A.md`"),
        "{dead:?}"
    );
}
