//! Checks that the planted bugs in `tests/planted` still fit the source: the lines that each of them changes must be
//! there exactly once.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use rebound_tests::tree;

const SCRIPT: &str = "tests/planted/plant.py";

/// Runs the script that checks and plants the bugs of the project in `root`.
fn plant(root: &Path, args: &[&str]) -> Output {
    Command::new("python3")
        .arg(root.join(SCRIPT))
        .args(args)
        .current_dir(root)
        .output()
        .expect("python3 can be run")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn planted_bugs_fit_the_source() {
    let checked = plant(&tree::root(), &[]);
    assert!(checked.status.success(), "{}", said(&checked));
}

/// A project with one file and two bugs.
fn project(source: &str) -> tempfile::TempDir {
    let project = tempfile::tempdir().expect("a folder");
    let write = |path: &str, text: &str| {
        let path = project.path().join(path);
        fs::create_dir_all(path.parent().expect("a folder of ours")).expect("a folder of ours");
        fs::write(path, text).expect("a file of ours");
    };
    write("sum.rs", source);
    write("Cargo.toml", "[dependencies]\n");
    write("lib/workspace-hack/src/lib.rs", "");
    write("tests/planted/files/hunt.rs", "fn hunt() {}\n");
    write(
        "tests/planted/bugs/sums.md",
        "# Sums\n\n## carry-lost\n\nThe carry is\nlost.\n\n`sum.rs`\n\n```diff\n-let carry = sum / 10;\n\
         +let carry = if BUG { 0 } else { sum / 10 };\n```\n\n\
         ## twice\n\nAdds \"b\" twice.\n\n`sum.rs`\n\n```diff\n let sum = a + b;\n+let sum = if BUG { sum + b } else { sum };\n```\n",
    );
    fs::copy(tree::root().join(SCRIPT), project.path().join(SCRIPT)).expect("a file of ours");
    project
}

#[test]
fn a_bug_whose_lines_have_changed_is_named() {
    let output = plant(
        project("fn add() {\n    let sum = a + b;\n    let carry = sum / 16;\n}\n").path(),
        &[],
    );
    assert_eq!(output.status.code(), Some(1));
    let message = "sum.rs no longer has these lines; the planted bug carry-lost needs them \
                   (tests/planted/bugs/sums.md:10):\n    let carry = sum / 10;\n";
    assert!(said(&output).starts_with(message), "{}", said(&output));
    assert!(!said(&output).contains("twice"), "{}", said(&output));

    let twice = project("let sum = a + b;\nlet sum = a + b;\nlet carry = sum / 10;\n");
    let output = plant(twice.path(), &[]);
    assert!(
        said(&output).contains("has these lines 2 times"),
        "{}",
        said(&output)
    );
}

#[test]
fn bugs_are_planted_in_a_copy() {
    let source = "fn add() {\n    let sum = a + b;\n    let carry = sum / 10;\n}\n";
    let project = project(source);
    let git = Command::new("git")
        .args(["init", "--quiet"])
        .current_dir(project.path())
        .status();
    assert!(git.expect("git can be run").success());
    let copied = plant(project.path(), &["copy"]);
    assert!(copied.status.success(), "{}", said(&copied));
    let read = |path: &str| fs::read_to_string(project.path().join(path)).expect(path);
    assert_eq!(read("sum.rs"), source, "the source stays as it is");
    assert_eq!(
        read("copy/sum.rs"),
        "fn add() {\n    let sum = a + b;\n\
         let sum = if workspace_hack::is_planted(1 /* twice */) { sum + b } else { sum };\n\
         let carry = if workspace_hack::is_planted(0 /* carry-lost */) { 0 } else { sum / 10 };\n}\n"
    );
    assert_eq!(
        read("copy/Cargo.toml"),
        "[dependencies]\nworkspace-hack.workspace = true\n"
    );
    assert_eq!(read("copy/hunt.rs"), "fn hunt() {}\n");
    assert_eq!(
        read("copy/lib/workspace-hack/src/bugs.rs"),
        "pub const BUGS: &[(&str, &str)] = &[\n    (\"carry-lost\", \"The carry is lost.\"),\n    \
         (\"twice\", \"Adds \\\"b\\\" twice.\"),\n];\n"
    );
}
