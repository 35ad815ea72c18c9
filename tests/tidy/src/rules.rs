//! The project's coding rules that can be checked in a file's text. Each function that checks a rule returns one line
//! per violation: where it is, what is wrong, and why the rule exists.

use std::collections::BTreeSet;

use toml::{Table, Value};

/// Maximum number of lines that a Rust file may have.
pub const RUST_LINES: usize = 600;
/// The largest file that git may track, in bytes.
pub const FILE_BYTES: u64 = 20 << 20;

/// Macros that mark unfinished code or are left over from debugging. Each name is split in two, so that the search for
/// these macros does not find this file.
const LEFT_OPEN: [&str; 3] = [
    concat!("todo", "!("),
    concat!("unimplemented", "!("),
    concat!("dbg", "!("),
];
const LEFT_OPEN_WORDS: [&str; 2] = [concat!("FIX", "ME"), concat!("XX", "X")];
const SLEEP: &str = concat!("sleep", "(");
/// The file through which the simulation of visits waits, on a paused clock.
const PAUSED_CLOCK: &str = "tests/visits/src/world.rs";
const LINT_OFF: [&str; 2] = [
    concat!("clippy::", "disallowed_methods"),
    concat!("clippy::", "disallowed_types"),
];

/// For each package, which of the project's packages its Cargo.toml may list as dependencies. Names are written without
/// the prefix `rebound-`. Every package must have a row here.
const MAY_NAME: &[(&str, &str)] = &[
    ("rebound-needs", ""),
    ("rebound-tidy", "needs"),
    ("rebound-proto", ""),
    ("rebound-alarms", ""),
    ("rebound-memory", ""),
    ("rebound-progress", ""),
    ("rebound-turns", ""),
    ("rebound-oidc", ""),
    ("rebound-text", "memory"),
    ("rebound-tables", "proto text"),
    ("rebound-jpeg", ""),
    ("rebound-strip", ""),
    ("rebound-shelf", "memory needs text"),
    ("rebound-insight", "needs shelf text"),
    ("rebound-photos", "shelf"),
    ("rebound-tls", "progress proto"),
    ("rebound-core", "proto"),
    ("rebound-api", "core pricer proto text"),
    ("rebound-web", "api core memory proto tls"),
    (
        "rebound-shelf-web",
        "api core insight memory pictures proto scheduler service shelf shelf-service strip text turns web",
    ),
    ("rebound-client", "progress proto tls"),
    ("rebound-pictures", "client jpeg shelf text tls"),
    ("rebound-aws", "progress"),
    ("rebound-cloudwatch", "aws"),
    ("rebound-pricer", "core needs text"),
    (
        "rebound-pricer-program",
        "aws console core ec2-program pricer text",
    ),
    ("rebound-ec2", "core pricer"),
    ("rebound-ec2-program", "aws core ec2 local-ec2 pricer sim tls"),
    ("rebound-intake", "core text"),
    (
        "rebound-service",
        "alarms api core ec2 intake memory oidc proto tables text tls turns",
    ),
    (
        "rebound-shelf-service",
        "core insight memory proto service shelf strip text tls turns",
    ),
    ("rebound-sqs", "alarms aws core intake"),
    ("rebound-agent-protocol", "text"),
    (
        "rebound-agent",
        "agent-protocol alarms aws jpeg memory needs progress proto text tls",
    ),
    (
        "rebound-scheduler",
        "alarms api aws client cloudwatch core ec2 intake memory pricer progress proto service sqs text tls web",
    ),
    ("rebound-sim", "core pricer proto text"),
    ("rebound-local-ec2", "core ec2 pricer sim"),
    ("rebound-world", "agent core ec2 intake pricer proto sim"),
    (
        "rebound-visits",
        "console core ec2 insight proto scheduler service shelf shelf-service tables text tls",
    ),
    ("rebound-console", "api client core pricer proto text"),
    (
        "rebound-dev",
        "agent-protocol api client console core local-ec2 photos pictures pricer proto scheduler shelf sim text tls",
    ),
    (
        "rebound-sim-program",
        "api client console core dev ec2 pricer proto scheduler sim text world",
    ),
    (
        "rebound-trials",
        "agent-protocol client console core dev proto scheduler shelf sim tls",
    ),
    (
        "rebound",
        "agent-protocol api aws client console core dev ec2 insight memory pictures pricer progress proto scheduler shelf shelf-service shelf-web tables text tls",
    ),
    (
        "rebound-tests",
        "core needs photos pricer proto scheduler service shelf shelf-service sim tidy tls world",
    ),
];

/// The package that unifies the features of each dependency, so that crates are compiled only once.
const FEATURES: &str = "workspace-hack";

/// For each package, the crates that it must not link, and the reason: it may name them neither in its own Cargo.toml
/// nor through another of our packages. Each crate is given by the beginning of its name.
pub(crate) const MUST_NOT_LINK: &[(&str, &[&str], &str)] = &[
    (
        "rebound-api",
        &["tokio", "tonic", "rocksdb", "clap", "terminal_size"],
        "the command line and each door of a server show the same views",
    ),
    (
        "rebound-client",
        &["raft", "rocksdb", "aws-"],
        "users' programs link it, and need nothing of a server",
    ),
    (
        "rebound-core",
        &[
            "tokio",
            "tonic",
            "rocksdb",
            "aws-",
            "rand",
            "hyper",
            "reqwest",
            "fastrand",
            "getrandom",
            // Use jiff instead of chrono: jiff's time zones are built into the program, and the core's clippy.toml bans
            // the jiff functions that read the clock.
            "chrono",
        ],
        "the core is a total function over data: no runtime, no I/O, no clock, no randomness",
    ),
    (
        "rebound-agent",
        &["rocksdb", "librocksdb", "aws-sdk-ec2"],
        "the agent is one small binary on each worker's machine image",
    ),
    (
        "rebound-intake",
        &["tokio", "tonic", "rocksdb", "aws-"],
        "the simulator reads queues with it, as servers do",
    ),
    (
        "rebound-sim",
        &["tokio", "tonic", "rocksdb", "aws-"],
        "one seed, one outcome: markets are played on virtual time alone",
    ),
    (
        "rebound-world",
        &["tokio", "tonic", "rocksdb", "aws-"],
        "one seed, one trace: the world runs on virtual time alone",
    ),
    (
        "rebound-service",
        &["tonic", "rocksdb", "aws-", "reqwest"],
        "every door shares it, and it reaches disks and networks only through its backend",
    ),
    (
        "rebound-shelf-service",
        &["tonic", "rocksdb", "aws-", "reqwest"],
        "it reaches disks and networks only through the backend of the service",
    ),
    (
        "rebound-scheduler",
        &["aws-sdk-ec2"],
        "it takes minutes and gigabytes to compile: the program rebound-ec2 makes the calls",
    ),
    (
        "rebound",
        &["aws-sdk-ec2"],
        "it takes minutes and gigabytes to compile: the program rebound-ec2 makes the calls",
    ),
];

/// Limits the length of Rust files: a file should be about one thing, and a long one is usually about two.
pub fn length(path: &str, text: &str) -> Vec<String> {
    let lines = text.lines().count();
    if lines <= RUST_LINES {
        return Vec::new();
    }
    vec![format!(
        "{path}: {lines} lines, at most {RUST_LINES}: one noun a file, so move the second one out"
    )]
}

/// Limits the size of files. Clones must stay quick, and git keeps every version of a large file for ever.
pub fn size(path: &str, bytes: u64) -> Vec<String> {
    if bytes <= FILE_BYTES {
        return Vec::new();
    }
    vec![format!(
        "{path}: {bytes} bytes, at most {FILE_BYTES}: git keeps it for ever; fetch it in deploy/setup.sh"
    )]
}

/// Finds marks of unfinished work, and debugging aids.
pub fn left_open(path: &str, text: &str) -> Vec<String> {
    lines_where(path, text, "finish it or take it out", |line| {
        LEFT_OPEN.iter().any(|needle| line.contains(needle))
            || LEFT_OPEN_WORDS.iter().any(|needle| has_word(line, needle))
    })
}

/// Finds sleeps in tests: a sleep is too short on a busy machine, or too long on an idle one. Checks the whole file if
/// it is named `tests.rs` or `…_tests.rs`, or lies in a folder `tests` (except `tests/trials`). In all other files,
/// checks from the first `#[cfg(test)]` on.
pub fn sleeps(path: &str, text: &str) -> Vec<String> {
    let whole = (path.starts_with("tests/") && !path.starts_with("tests/trials/") && path != PAUSED_CLOCK)
        || path.contains("/tests/")
        || path.ends_with("tests.rs");
    let from = if whole {
        Some(0)
    } else {
        text.lines().position(|line| line.trim() == "#[cfg(test)]")
    };
    let Some(from) = from else { return Vec::new() };
    let why =
        "wait on a condition with a deadline (rebound_tests::wait_until), on a channel or on virtual time";
    lines_after(path, text, from, why, |line| line.contains(SLEEP))
}

/// Finds floats in replicated state. Replicas must hold the same bytes on all machines, and the rounding of floats
/// depends on order and platform.
pub fn floats(path: &str, text: &str) -> Vec<String> {
    lines_where(
        path,
        text,
        "replicated state holds integers only (micro-dollars, microseconds, permille)",
        |line| {
            let code = line.split("//").next().unwrap_or_default();
            has_word(code, "f32") || has_word(code, "f64")
        },
    )
}

/// Finds places that switch off the clippy lints that enforce the bans of a `clippy.toml`.
pub fn bans_lifted(path: &str, text: &str) -> Vec<String> {
    let why = "the core and the simulator read no clock and no randomness; take it as input instead";
    lines_where(path, text, why, |line| {
        LINT_OFF.iter().any(|lint| line.contains(lint))
    })
}

/// Finds code blocks in doc comments that rustdoc would test. `make test` starts rustdoc only for some packages.
pub fn doc_tests(path: &str, text: &str) -> Vec<String> {
    let fences = text
        .lines()
        .map(str::trim)
        .filter_map(|line| line.strip_prefix("/// ```").or(line.strip_prefix("//! ```")));
    let tested = fences
        .step_by(2)
        .filter(|language| !["json", "sh", "text", "toml"].contains(language));
    tested
        .map(|_| format!("{path}: no test runs its example: add its package to tests/run.sh"))
        .collect()
}

/// Finds the lines with which git marks a merge conflict.
pub fn conflict_markers(path: &str, text: &str) -> Vec<String> {
    lines_where(path, text, "finish the merge", |line| {
        line == "=======" || matches!(line.split(' ').next(), Some("<<<<<<<" | "|||||||" | ">>>>>>>"))
    })
}

/// Checks a package's Cargo.toml against the rules of the workspace.
///
/// # Errors
///
/// If it is not valid TOML, or has no package name.
pub fn member(path: &str, text: &str) -> Result<Vec<String>, String> {
    let manifest: Table = text.parse().map_err(|error| format!("{path}: {error}"))?;
    let package = manifest
        .get("package")
        .and_then(|package| package.get("name"))
        .and_then(Value::as_str);
    let package = package.ok_or_else(|| format!("{path}: package.name is missing"))?;
    // Skip the manifest of `workspace-hack`: a program generates it, and it contains only features of dependencies.
    if package == FEATURES {
        return Ok(Vec::new());
    }
    let dependencies = dependencies(&manifest);
    let mut breaches = named_packages(path, package, &dependencies);
    for (name, entry) in &dependencies {
        if entry.get("workspace").and_then(Value::as_bool) != Some(true) {
            breaches.push(format!(
                "{path}: `{name}` lacks `workspace = true`: versions and features stand once, in the root's Cargo.toml, \
                 else crates are compiled twice"
            ));
        }
    }
    if manifest
        .get("lints")
        .and_then(|lints| lints.get("workspace"))
        .and_then(Value::as_bool)
        != Some(true)
    {
        breaches.push(format!(
            "{path}: `[lints] workspace = true` is missing: clippy.toml's bans would not bite"
        ));
    }
    Ok(breaches)
}

fn named_packages(path: &str, package: &str, dependencies: &[(String, &Value)]) -> Vec<String> {
    let Some((_, may)) = MAY_NAME.iter().find(|(name, _)| *name == package) else {
        return vec![format!(
            "{path}: `{package}` has no place in the house: say in tests/tidy/src/rules.rs whom it may name"
        )];
    };
    let mut breaches = Vec::new();
    for (name, _) in dependencies {
        let short = name.strip_prefix("rebound-").unwrap_or(name);
        if is_ours(name) && !may.split(' ').any(|one| one == short) {
            breaches.push(format!(
                "{path}: {package} may not name {name}, only {may:?}: knowledge flows one way"
            ));
        }
        for (_, banned, why) in MUST_NOT_LINK.iter().filter(|(of, ..)| *of == package) {
            if banned.iter().any(|start| name.starts_with(start)) {
                breaches.push(format!("{path}: {package} may not link {name}: {why}"));
            }
        }
    }
    breaches
}

fn is_ours(name: &str) -> bool {
    name == "rebound" || name.starts_with("rebound-")
}

/// All dependencies in a manifest: normal, build and dev dependencies, for every target. A renamed dependency is listed
/// under its real package name.
pub(crate) fn dependencies(manifest: &Table) -> Vec<(String, &Value)> {
    let targets = manifest.get("target").and_then(Value::as_table);
    let tables = targets
        .into_iter()
        .flatten()
        .filter_map(|(_, target)| target.as_table())
        .chain([manifest]);
    let mut found = Vec::new();
    for table in tables {
        for kind in ["dependencies", "dev-dependencies", "build-dependencies"] {
            for (name, entry) in table.get(kind).and_then(Value::as_table).into_iter().flatten() {
                let package = entry.get("package").and_then(Value::as_str).unwrap_or(name);
                found.push((package.to_owned(), entry));
            }
        }
    }
    found
}

/// The paths that a `clippy.toml` bans.
///
/// # Errors
///
/// If it is not valid TOML.
pub fn banned(path: &str, text: &str) -> Result<BTreeSet<String>, String> {
    let table: Table = text.parse().map_err(|error| format!("{path}: {error}"))?;
    let lists = ["disallowed-methods", "disallowed-types"]
        .into_iter()
        .filter_map(|key| table.get(key)?.as_array());
    Ok(lists
        .flatten()
        .filter_map(|entry| entry.get("path")?.as_str().map(str::to_owned))
        .collect())
}

fn lines_where(path: &str, text: &str, why: &str, broken: impl Fn(&str) -> bool) -> Vec<String> {
    lines_after(path, text, 0, why, broken)
}

fn lines_after(path: &str, text: &str, from: usize, why: &str, broken: impl Fn(&str) -> bool) -> Vec<String> {
    let lines = text
        .lines()
        .enumerate()
        .skip(from)
        .filter(|(_, line)| broken(line));
    lines
        .map(|(number, line)| format!("{path}:{}: `{}`: {why}", number + 1, line.trim()))
        .collect()
}

/// Whether `text` contains `word` as a whole word, with no letter, digit or underscore next to it.
fn has_word(text: &str, word: &str) -> bool {
    let part_of_one = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(word).any(|(at, _)| {
        let before = text.get(..at).and_then(|head| head.chars().next_back());
        let after = text.get(at + word.len()..).and_then(|tail| tail.chars().next());
        !before.is_some_and(part_of_one) && !after.is_some_and(part_of_one)
    })
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;
