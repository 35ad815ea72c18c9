//! Checks with the real cargo that `.config/reuse.sh` keeps another clone's build only if it has the same sources.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use rebound_needs::Need;
use rebound_tests::tree;

const MANIFEST: &str = "[package]\nname = \"rebound-word\"\nedition = \"2024\"\n";
const PRINTS_WORD: &str = r#"fn main() { print!(include_str!("word.txt")) }"#;
const PRINTS_FOLDER: &str = r#"fn main() { print!(env!("CARGO_MANIFEST_DIR")) }"#;

/// Makes a clone of a tiny program. All clones in `parent` share one target directory.
fn clone(parent: &Path, name: &str, main: &str, word: &str) -> PathBuf {
    let folder = parent.canonicalize().expect("a folder of ours").join(name);
    fs::create_dir_all(folder.join("src")).expect("a folder of ours");
    for (path, text) in [
        ("Cargo.toml", MANIFEST),
        ("src/main.rs", main),
        ("src/word.txt", word),
    ] {
        fs::write(folder.join(path), text).expect("a file of ours");
    }
    run(&folder, Command::new("git").arg("init"));
    run(&folder, Command::new("git").args(["add", "."]));
    folder
}

fn run(clone: &Path, command: &mut Command) -> Output {
    let output = command
        .current_dir(clone)
        .env("CARGO_TARGET_DIR", clone.with_file_name("target"))
        .output()
        .expect("the program can be run");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    output
}

/// Builds and runs the program. Returns what it prints, and whether cargo has compiled it.
fn build_with(clone: &Path, wrapper: &Path) -> (String, bool) {
    let script = tree::root().join(".config/reuse.sh");
    run(clone, Command::new("bash").arg(script));
    let mut cargo = Command::new("cargo");
    cargo.args(["run", "--release", "--offline"]);
    let output = run(clone, cargo.env("RUSTC_WRAPPER", wrapper));
    let is_compiled = String::from_utf8_lossy(&output.stderr).contains("Compiling");
    (String::from_utf8_lossy(&output.stdout).into_owned(), is_compiled)
}

fn build(clone: &Path) -> (String, bool) {
    build_with(clone, &tree::root().join(".config/rustc.sh"))
}

/// A folder for clones, or none if the machine lacks git.
fn parent() -> Option<tempfile::TempDir> {
    let has_git = Command::new("git").arg("--version").output().is_ok();
    Need::GIT
        .met(has_git)
        .then(|| tempfile::tempdir().expect("a folder"))
}

#[test]
fn a_fresh_clone_with_the_same_sources_compiles_nothing() {
    let Some(parent) = parent() else { return };
    let first = clone(parent.path(), "first", PRINTS_WORD, "tea");
    assert_eq!(build(&first), ("tea".to_owned(), true));
    let fresh = clone(parent.path(), "fresh", PRINTS_WORD, "tea");
    assert_eq!(build(&fresh), ("tea".to_owned(), false));
}

#[test]
fn a_clone_with_another_file_is_compiled_although_it_is_older_than_the_build() {
    let Some(parent) = parent() else { return };
    let older = clone(parent.path(), "older", PRINTS_WORD, "rice");
    build(&clone(parent.path(), "newer", PRINTS_WORD, "tea"));
    assert_eq!(build(&older), ("rice".to_owned(), true));
}

#[test]
fn a_clone_with_new_rules_for_clippy_is_compiled() {
    let Some(parent) = parent() else { return };
    build(&clone(parent.path(), "first", PRINTS_WORD, "tea"));
    let strict = clone(parent.path(), "strict", PRINTS_WORD, "tea");
    fs::write(strict.join("clippy.toml"), "").expect("a file of ours");
    run(&strict, Command::new("git").args(["add", "."]));
    assert_eq!(build(&strict), ("tea".to_owned(), true));
}

#[test]
fn checksums_do_not_count_for_a_later_build_without_them() {
    let Some(parent) = parent() else { return };
    let noted = clone(parent.path(), "noted", PRINTS_WORD, "tea");
    build(&noted);
    let plain = clone(parent.path(), "plain", PRINTS_WORD, "rice");
    assert_eq!(build_with(&plain, Path::new("")), ("rice".to_owned(), true));
    assert_eq!(build(&noted), ("tea".to_owned(), true));
}

#[test]
fn a_program_that_names_its_folder_is_compiled_in_each_clone() {
    let Some(parent) = parent() else { return };
    for name in ["clone-2", "clone"] {
        let folder = clone(parent.path(), name, PRINTS_FOLDER, "");
        assert_eq!(build(&folder), (folder.display().to_string(), true));
    }
}
