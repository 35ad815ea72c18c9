//! Tests of invalid command lines, and of commands that need no cluster.

use std::fs;
use std::process::Stdio;

use crate::support::{Fake, RunOutput, photos, rebound, run_at, spec};

#[test]
fn bad_specifications_end_with_2_and_their_place() {
    let fake = Fake::start();
    let dir = tempfile::tempdir().expect("a directory");
    let table: [(&[u8], &str, Option<&str>); 4] = [
        (
            b"version: 1\nphotos: [file:///a.jpg]\ncolour: red\n",
            ":3:1: colour: no such field",
            Some("colour"),
        ),
        (
            b"version: 1\nphotos: [file:///a.jpg]\ndeadline: -3m\n",
            ":3:11: deadline: a deadline cannot be negative",
            Some("deadline"),
        ),
        (
            b"version: 1\nname: \xff\n",
            ":2:7: byte 0xff is not valid UTF-8",
            None,
        ),
        (
            b"version: 1\nphotos: [file:///a.jpg]\n",
            "name a recogniser",
            Some("recogniser"),
        ),
    ];
    for (text, message, field) in table {
        let file = spec(dir.path(), text);
        let ran = fake.run(&["-o", "json", "submit", &file]);
        assert_eq!(ran.code, 2, "{ran:?}");
        let answer = ran.json();
        assert!(
            answer["error"]["message"]
                .as_str()
                .is_some_and(|m| m.contains(message)),
            "{answer}"
        );
        assert_eq!(answer["error"]["field"].as_str(), field, "{answer}");
    }
    assert_eq!(fake.world().calls.len(), 0, "nothing was sent");
    let many = format!(
        "version: 1\nrecogniser: noop\nphotos:\n{}",
        "- file:///a.jpg\n".repeat(100_001)
    );
    let file = spec(dir.path(), many.as_bytes());
    let ran = fake.run(&["-o", "json", "submit", &file, "--batch", "12", "--dry-run"]);
    assert_eq!((ran.code, &ran.json()["jobs"]), (0, &8334.into()), "{ran:?}");
    assert_eq!(ran.json()["priority_is_default"], true, "{ran:?}");
    let ran = fake.run(&[
        "-o",
        "json",
        "submit",
        &file,
        "--batch",
        "12",
        "--dry-run",
        "--priority",
        "50",
    ]);
    assert_eq!(ran.json()["priority_is_default"], false, "{ran:?}");
}

#[test]
fn sources_are_known_by_what_they_contain() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = |name: &str, text: &str| {
        fs::write(dir.path().join(name), text).expect("a file");
        dir.path().join(name).display().to_string()
    };
    for name in ["1.jpg", "2.jfif", "3.HEIC"] {
        file(name, "x");
    }
    let dry = |source: &str| {
        let args = [
            "-o",
            "json",
            "submit",
            source,
            "--recogniser",
            "noop",
            "--dry-run",
        ];
        run_at("127.0.0.1:1", &args)
    };
    let spec = "version: 1\nname: visit\nphotos: .\n";
    for (name, text, job) in [
        ("JOB.YML", spec, "visit"),
        ("job.yaml.txt", spec, "visit"),
        ("glob.yaml", "version: 1\nname: some\nphotos: '[12].j*'\n", "some"),
        ("list.txt", "photo\n\"1.jpg\"\n2.jfif\n", "list"),
        ("table.csv", "\u{feff}shop;path\nEde;1.jpg\nEde;2.jfif\n", "table"),
        (
            "lines.jsonl",
            "{\"path\": \"1.jpg\"}\n{\"path\": \"2.jfif\"}\n",
            "lines",
        ),
        ("list.json", "[\"1.jpg\", \"2.jfif\"]", "list"),
    ] {
        let ran = dry(&file(name, text));
        assert_eq!(ran.code, 0, "{name}: {ran:?}");
        assert_eq!(
            (&ran.json()["photos"], &ran.json()["name"]),
            (&2.into(), &job.into()),
            "{name}: {ran:?}"
        );
    }
    let ran = dry(&dir.path().display().to_string());
    assert!(
        ran.stderr.contains("1 .heic, which is not read (convert them"),
        "{ran:?}"
    );
    let ran = dry(&file("gone.txt", "1.jpg\n4.jpg\n"));
    assert_eq!(ran.code, 2, "{ran:?}");
    assert!(ran.stderr.contains("gone.txt:2:1: "), "{ran:?}");
    assert!(
        ran.stderr.contains("/4.jpg: no such file or directory"),
        "{ran:?}"
    );
}

#[test]
fn bad_command_lines_end_with_2() {
    let table: [&[&str]; 6] = [
        &["submit"],
        &["submit", "/nowhere.jpg", "--recogniser", "noop"],
        &[
            "submit",
            "file:///a.jpg",
            "--recogniser",
            "noop",
            "--deadline",
            "-3m",
        ],
        &[
            "submit",
            "file:///a.jpg",
            "--recogniser",
            "noop",
            "--priority",
            "101",
        ],
        &["--timeout", "10", "job", "list"],
        &["job", "show", "twelve"],
    ];
    for args in table {
        let ran = run_at("127.0.0.1:1", &[&["-o", "json"], args].concat());
        assert_eq!(ran.code, 2, "{args:?} {ran:?}");
        assert_eq!(
            ran.json().pointer("/error/kind"),
            Some(&"usage".into()),
            "{args:?}"
        );
        assert!(!ran.stderr.is_empty());
        let plain = run_at("127.0.0.1:1", args);
        assert_eq!((plain.code, plain.stdout.as_str()), (2, ""), "{args:?}");
    }
    assert_eq!(run_at("127.0.0.1:1", &["--help"]).code, 0);
    assert_eq!(
        run_at("127.0.0.1:1", &["-o", "json", "version"]).json()["name"],
        "rebound"
    );
}

#[test]
fn mistakes_name_the_argument_the_value_and_the_fix() {
    let said = |args: &[&str]| {
        let ran = run_at("127.0.0.1:1", args);
        assert_eq!(ran.code, 2, "{args:?} {ran:?}");
        ran.stderr
    };
    let table: [(&[&str], &str); 5] = [
        (&["status"], "there is `rebound operator status`"),
        (&["job", "show", "abc"], "<JOB>: 'abc' is not a whole number"),
        (
            &["scale", "explain", "--at", "noon"],
            "--at: \"noon\" is not a time",
        ),
        (
            &["pool", "ban", "x", "--why", "y", "--for", "soon"],
            "--for \"soon\": not a duration",
        ),
        (&["dev", "--workers", "65"], "--workers must be 1 to 64"),
    ];
    for (args, wanted) in table {
        let said = said(args);
        assert!(said.contains(wanted), "{args:?}: {said}");
    }
}

#[test]
fn settings_say_where_they_come_from() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(
        dir.path().join(".rebound.toml"),
        "servers = [\"10.0.0.1:7401\"]\ntimeout = \"3s\"\n",
    )
    .expect("a file");
    let run = |args: &[&str]| -> RunOutput {
        let mut command = rebound();
        command
            .current_dir(dir.path())
            .env("REBOUND_TIMEOUT", "5s")
            .args(args);
        command.output().expect("the program runs").into()
    };
    let ran = run(&["-o", "json", "config", "show"]);
    assert_eq!(ran.code, 0, "{ran:?}");
    let origins: Vec<String> = ran
        .json()
        .as_array()
        .expect("an array")
        .iter()
        .map(|s| format!("{}={} {}", s["setting"], s["value"], s["origin"]).replace('"', ""))
        .collect();
    let wanted = [
        "servers=[10.0.0.1:7401] ./.rebound.toml",
        "credentials=null default",
        "environment=null default",
        "output=json --output",
        "timeout=5s $REBOUND_TIMEOUT",
        "color=true default",
        "quiet=false default",
        "verbose=0 default",
    ];
    assert_eq!(origins, wanted);
}

#[test]
fn a_policy_that_asks_for_older_prices_than_are_known_is_valid_with_a_warning() {
    let validate = |change: &str| {
        run_at(
            "127.0.0.1:1",
            &["policy", "validate", &format!("threshold:{change}")],
        )
    };
    let long = validate("threshold.high_for=6h");
    assert_eq!(long.code, 0, "{long:?}");
    assert!(
        long.stderr.contains("threshold.high_for counts as 2h"),
        "{long:?}"
    );
    let short = validate("threshold.high_for=2h");
    assert!(
        short.code == 0 && !short.stderr.contains("counts as"),
        "{short:?}"
    );
}

#[test]
fn a_server_configuration_is_checked() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("server.toml");
    let file = path.display().to_string();
    let good = "cluster = \"shelves\"\nserver = 1\ndata_dir = \"d\"\n[listen]\nclient = \"127.0.0.1:7401\"\n\
                peer = \"127.0.0.1:7501\"\nhttp = \"127.0.0.1:7601\"\n[[members]]\nid = 1\n\
                peer = \"127.0.0.1:7501\"\nclient = \"127.0.0.1:7401\"\n";
    fs::write(&path, good).expect("a file");
    let ran = run_at("127.0.0.1:1", &["-o", "json", "config", "check", &file]);
    assert_eq!((ran.code, &ran.json()["good"]), (0, &true.into()), "{ran:?}");
    let told = good.to_owned() + "[cloudwatch]\nregion = \"eu-west-1\"\n";
    fs::write(&path, told).expect("a file");
    let ran = run_at("127.0.0.1:1", &["config", "check", &file]);
    assert!(
        ran.stdout.contains("CloudWatch charges about 5.89 USD a month"),
        "{ran:?}"
    );
    fs::write(&path, good.replace("server = 1", "server = 4")).expect("a file");
    let ran = run_at("127.0.0.1:1", &["-o", "json", "config", "check", &file]);
    assert_eq!(
        (ran.code, &ran.json()["error"]["field"]),
        (2, &"server".into()),
        "{ran:?}"
    );
    assert!(ran.stderr.contains("server.toml:2: server: "), "{ran:?}");
    let ran = run_at("127.0.0.1:1", &["config", "check", "/nowhere.toml"]);
    assert!(ran.code == 2 && ran.stderr.contains("cannot be read"), "{ran:?}");
}

/// A server's file without members, whose data directory does not exist.
const JOINING: &str = "cluster = \"shelves\"\nserver = 4\ndata_dir = \"none\"\n[listen]\nclient = \"127.0.0.1:7404\"\n\
                       peer = \"127.0.0.1:7414\"\nhttp = \"127.0.0.1:7424\"\n";

#[test]
fn the_file_of_a_joining_server_is_called_so() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("server.toml");
    fs::write(&path, JOINING).expect("a file");
    let ran = run_at("127.0.0.1:1", &["config", "check", &path.display().to_string()]);
    assert!(
        ran.stdout.contains("server 4, which joins cluster shelves"),
        "{ran:?}"
    );
}

#[test]
fn a_server_reads_no_settings_of_clients() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("server.toml"), JOINING).expect("a file");
    fs::write(dir.path().join(".rebound.toml"), "no TOML").expect("a file");
    let mut server = rebound();
    server.current_dir(dir.path()).env("REBOUND_TIMEOUT", "soon");
    server.env("REBOUND_CREDENTIALS", "/nowhere");
    // `--init` fails for a reason of the server's own, before it listens anywhere.
    let ran = server
        .args(["server", "--config", "server.toml", "--init"])
        .output();
    let stderr = String::from_utf8(ran.expect("it runs").stderr).expect("text");
    assert!(stderr.contains("members: name the servers"), "{stderr}");
}

#[test]
fn a_reader_that_has_enough_is_no_failure() {
    let fake = Fake::start();
    fake.world().done_job(20, "visit", "noop", &photos(20_000));
    let mut command = rebound();
    command.args(["--server", &fake.address, "-o", "jsonl", "job", "results", "20"]);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program runs");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(
        (output.status.code(), output.stderr.len()),
        (Some(0), 0),
        "{output:?}"
    );
}

#[test]
fn the_agent_is_the_program_beside_this_one() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path().join("rebound");
    fs::copy(env!("CARGO_BIN_EXE_rebound"), &here).expect("a copy");
    let run = || -> RunOutput {
        std::process::Command::new(&here)
            .args(["agent", "--server", "a:1", "-vq", "--help", "-o", "x"])
            .output()
            .expect("the program runs")
            .into()
    };
    let output = run();
    let path = dir.path().join("rebound-agent");
    assert_eq!(output.code, 1, "{output:?}");
    assert!(
        output
            .stderr
            .contains(&format!("cannot run {}: No such file", path.display())),
        "{output:?}"
    );
    fs::write(&path, "#!/bin/sh\necho agent \"$@\"\nexit 17\n").expect("a script");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("an executable");
    let output = run();
    assert_eq!(
        (output.code, output.stdout.as_str()),
        (17, "agent --server a:1 -vq --help -o x\n"),
        "{output:?}"
    );
    for global in [
        &["-o", "json"][..],
        &["-qo", "json"],
        &["-ojson"],
        &["--timeout", "1s", "-v"],
    ] {
        let mut rebound = std::process::Command::new(&here);
        let output: RunOutput = rebound
            .args(global)
            .args(["agent", "--version"])
            .output()
            .expect("the program runs")
            .into();
        assert_eq!(output.stdout, "agent --version\n", "{global:?}: {output:?}");
    }
}

#[test]
fn completion_scripts_name_the_commands() {
    for shell in ["bash", "zsh", "fish"] {
        let ran = run_at("127.0.0.1:1", &["completion", shell]);
        assert_eq!(ran.code, 0, "{ran:?}");
        assert!(
            ran.stdout.contains("submit") && ran.stdout.contains("accept-clock"),
            "{shell}"
        );
    }
}
