//! The one way to skip a test on a machine that lacks what the test needs. Start with [`Need`].
//!
//! Rust counts a test that returns early as passed, and test runners hide what it printed. So each skip is also
//! appended to the file that `REBOUND_SKIPPED` names, by which `tests/nextest.sh` corrects the count.
//! `REBOUND_REQUIRE` turns skips into failures: it holds `all`, or [names of needs](Need::name) with commas
//! between them.

use std::env;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;

/// Something that some tests need, and that a machine may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Need {
    /// The need's name in `REBOUND_REQUIRE`.
    pub name: &'static str,
    /// How to get it.
    remedy: &'static str,
}

/// Defines a constant for each need, and the list of them all.
macro_rules! needs {
    ($($constant:ident: $name:literal, $remedy:literal;)*) => {
        impl Need {
            $(#[doc = concat!("`", $name, "`: ", $remedy, ".")]
            pub const $constant: Need = Need { name: $name, remedy: $remedy };)*
            const ALL: &[Need] = &[$(Need::$constant),*];
        }
    };
}

needs! {
    AGE: "age", "install the package age";
    CAMPAIGN_TOOLS: "campaign-tools", "run as root, after `make tools`";
    CASES: "cases", "see docs/internals/data.md";
    CHROMIUM: "chromium", "install the package chromium";
    DATA: "data", "see docs/internals/data.md";
    DEBIAN_12: "debian-12", "build on Debian 12, as releases are";
    FAKETIME: "faketime", "install the package faketime";
    GIT: "git", "run in a git clone";
    MODELS: "models", "run `make models`";
    MONITORING: "monitoring", "run `deploy/setup.sh monitoring`";
    MOTO: "moto", "run `deploy/setup.sh python --moto`";
    NAMESPACES: "namespaces", "run as root, with unshare and ip";
    NODE: "node", "run `deploy/setup.sh node`";
    ONNX_RUNTIME: "onnx-runtime", "run `make runtime`";
    OPENSSL: "openssl", "install the package openssl";
    PEBBLE: "pebble", "install the package pebble";
    PYTHON: "python", "run `deploy/setup.sh python`";
    QEMU: "qemu", "run `make test-arm` or `make test-boot` as root";
    SANDBOX: "sandbox", "install the package bubblewrap, and allow user namespaces";
    SEAWEEDFS: "seaweedfs", "run `deploy/setup.sh s3`";
    SKOPEO: "skopeo", "install the package skopeo";
    SYSTEMD: "systemd", "install a systemd-analyze that has --offline";
    TERRAFORM: "terraform", "run `deploy/setup.sh terraform`";
    ZSTD: "zstd", "install the package zstd";
}

impl Need {
    /// Returns `present`. If it is false, the caller must skip what needs this, and the skip is recorded.
    ///
    /// # Panics
    ///
    /// As [`Need::skip`].
    #[must_use]
    #[track_caller]
    pub fn met(self, present: bool) -> bool {
        if !present {
            self.skip("not found");
        }
        present
    }

    /// Like [`Need::met`], for a search that finds something or nothing.
    #[must_use]
    #[track_caller]
    pub fn found<T>(self, found: Option<T>) -> Option<T> {
        self.met(found.is_some()).then_some(found).flatten()
    }

    /// Records that the running test skips some or all of its checks, and why.
    ///
    /// # Panics
    ///
    /// If `REBOUND_REQUIRE` has this need or an unknown name, or if the record cannot be written.
    #[track_caller]
    pub fn skip(self, why: &str) {
        let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
        let reason = format!("{}: {why}; {}", self.name, self.remedy);
        let required = env::var("REBOUND_REQUIRE").unwrap_or_default();
        assert!(
            !self.is_in(&required),
            "REBOUND_REQUIRE forbids this skip: {reason}"
        );
        eprintln!("skipped: {reason}");
        if let Some(path) = env::var_os("REBOUND_SKIPPED") {
            // One write for the whole line, since other tests append at the same time.
            let line = format!("{reason}\t{}\n", test_name());
            let file = File::options().create(true).append(true).open(path);
            file.and_then(|mut file| file.write_all(line.as_bytes()))
                .expect("the file that REBOUND_SKIPPED names can be written");
        }
    }

    /// Whether a value of `REBOUND_REQUIRE` has this need. A mistyped name must not allow a skip, so it panics.
    fn is_in(self, list: &str) -> bool {
        let known: Vec<&str> = Need::ALL.iter().map(|need| need.name).chain(["all"]).collect();
        let names: Vec<&str> = list.split([',', ' ']).filter(|name| !name.is_empty()).collect();
        for name in &names {
            assert!(
                known.contains(name),
                "REBOUND_REQUIRE: `{name}` is none of {known:?}"
            );
        }
        names.contains(&self.name) || names.contains(&"all")
    }
}

/// A folder of third-party data, such as `spot-price`. It lies in `REBOUND_SHARED_DATA`, or else in `shared/data` beside
/// the clone. If it is missing, the skip is recorded.
#[must_use]
#[track_caller]
pub fn data(folder: &str) -> Option<PathBuf> {
    existing(data_folder().join(folder), Need::DATA)
}

/// A folder of sample files of customers, such as `catalogue`. It lies in `cases`, beside the folder of [`data`].
#[must_use]
#[track_caller]
pub fn cases(folder: &str) -> Option<PathBuf> {
    existing(data_folder().with_file_name("cases").join(folder), Need::CASES)
}

/// The root of the clone in which this test runs. That may not be the clone that compiled it, if two share a target
/// directory.
///
/// # Panics
///
/// If the test runs outside a clone.
#[must_use]
pub fn root() -> PathBuf {
    let package = env::current_dir().expect("cargo starts a test in its package's folder");
    package
        .ancestors()
        .find(|folder| folder.join("Cargo.lock").is_file())
        .expect("the tests lie in a folder of the project")
        .to_owned()
}

fn data_folder() -> PathBuf {
    let beside = || root().join("../shared/data");
    env::var_os("REBOUND_SHARED_DATA").map_or_else(beside, PathBuf::from)
}

#[track_caller]
fn existing(folder: PathBuf, need: Need) -> Option<PathBuf> {
    if !folder.is_dir() {
        need.skip(&format!(
            "no folder {}",
            folder.file_name().unwrap_or_default().display()
        ));
        return None;
    }
    Some(folder)
}

/// The name of the running test. nextest gives it in a variable, and `cargo test` names the thread after it.
fn test_name() -> String {
    env::var("NEXTEST_TEST_NAME")
        .unwrap_or_else(|_| std::thread::current().name().unwrap_or("a test").to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_need_is_required_by_its_name_or_by_all() {
        let lists = ["", "age", "git,moto", "git, moto age", "all"];
        assert_eq!(
            lists.map(|list| Need::MOTO.is_in(list)),
            [false, false, true, true, true]
        );
    }

    #[test]
    #[should_panic(expected = "`motto` is none of")]
    fn a_mistyped_name_allows_no_skip() {
        Need::MOTO.is_in("motto");
    }
}
