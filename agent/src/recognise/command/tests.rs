use super::*;
use crate::recognise::printed::{LAST_WORDS_BYTES, WITHHELD};

/// A recogniser in a folder of its own, beside the photo `1 2.jpg`.
struct Installed {
    dir: tempfile::TempDir,
    command: Command,
}

impl Installed {
    /// `settings` are further lines of the section `[command]`.
    fn new(program: &[&str], settings: &str) -> Result<Installed, String> {
        let dir = tempfile::tempdir().unwrap();
        let recogniser = dir.path().join("mine");
        std::fs::create_dir(&recogniser).unwrap();
        let program = serde_json::json!(program);
        let text = format!(
            "format = 1\nname = 'mine'\nkind = 'command'\n[command]\nprogram = {program}\n{settings}"
        );
        std::fs::write(recogniser.join("manifest.toml"), text).unwrap();
        std::fs::write(
            dir.path().join("1 2.jpg"),
            "user = ada\npassword = tangerine-42\n",
        )
        .unwrap();
        let manifest = Manifest::load(&recogniser).unwrap();
        let rebound_agent_protocol::manifest::Settings::Command(settings) = &manifest.settings else {
            panic!("it is of the kind command");
        };
        let args = ChildArgs {
            recogniser,
            threads: 3,
            gpus: vec![1],
            scratch: dir.path().to_owned(),
            downloads: None,
        };
        let command = Command::load(&manifest, settings, &args)?;
        Ok(Installed { dir, command })
    }

    /// A shell script as the program, with the photo's path as `$0`.
    fn script(script: &str, settings: &str) -> Installed {
        Installed::new(&["/bin/sh", "-c", script], settings).unwrap()
    }

    fn reply(&mut self, timeout: Duration) -> Reply {
        let request = Request {
            path: self.dir.path().join("1 2.jpg"),
            max_photo_bytes: 1_000,
            timeout_ms: timeout.as_millis() as u64,
            job: 7,
            parameters: r#"{"städte": 2}"#.to_owned(),
            ..Request::default()
        };
        self.command.answer(&request, -1, drop)
    }

    fn outcome(&mut self, timeout: Duration) -> Result<Value, Failure> {
        match self.reply(timeout).outcome {
            rebound_agent_protocol::frame::Outcome::Ok(value) => Ok(value),
            rebound_agent_protocol::frame::Outcome::Error(failure) => Err(failure),
        }
    }
}

fn sh(script: &str, timeout: Duration, max_memory_mib: Option<u64>) -> Result<Value, Failure> {
    let settings = max_memory_mib.map(|mib| format!("max_memory_mib = {mib}"));
    Installed::script(script, &settings.unwrap_or_default()).outcome(timeout)
}

const LONG: Duration = Duration::from_secs(30);

#[test]
fn the_path_is_the_last_argument_and_the_output_is_the_result() {
    let mut installed = Installed::script(r#"printf '["%s", "%s"]' "$0" "$PWD""#, "");
    let expected = ["1 2.jpg", "mine"].map(|name| installed.dir.path().join(name));
    assert_eq!(installed.outcome(LONG).unwrap(), serde_json::json!(expected));
}

#[test]
fn a_program_learns_its_job_its_gpu_and_its_temporary_folder() {
    let script = r#"touch "$TMPDIR/x" && printf '[%s, %s, %s]' $REBOUND_JOB "$REBOUND_PARAMETERS" $CUDA_VISIBLE_DEVICES"#;
    let mut installed = Installed::script(script, "");
    assert_eq!(
        installed.outcome(LONG).unwrap(),
        serde_json::json!([7, {"städte": 2}, 1])
    );
    assert!(installed.command.setting.temporary.join("x").exists());
}

#[test]
fn what_it_prints_is_kept_after_a_success_a_hang_and_a_stray_line() {
    let log = |script, timeout| Installed::script(script, "").reply(timeout).log;
    assert_eq!(log("echo warm >&2; echo 1", LONG), "warm");
    assert_eq!(log("echo loading; echo 1", LONG), "loading\n1");
    // On a busy machine the script may be killed before it has printed: try again with more time.
    let mut limits = (0..8).map(|doublings| Duration::from_millis(200 << doublings));
    assert!(limits.any(|limit| log("echo stuck >&2; sleep 600", limit) == "stuck"));
}

#[test]
fn a_result_of_replaced_files_does_not_count() {
    let reply = Installed::script("echo '# new' >>manifest.toml; echo 1", "").reply(LONG);
    let replaced = Failure::new(FailureCause::Released, "its files were replaced");
    assert_eq!(
        (reply.outcome, reply.is_last),
        (Reply::new(0, Err(replaced)).outcome, true)
    );
    assert!(sh("touch manifest.toml; echo 1", LONG, None).is_ok());
}

#[test]
fn a_program_that_fails_says_why() {
    let failure = sh("echo '{}'; echo 'no such model' >&2; exit 3", LONG, None).unwrap_err();
    assert_eq!(failure.cause, FailureCause::Recogniser);
    assert_eq!(failure.message, "/bin/sh ended with status 3: no such model");
    let failure = sh("kill -9 $$", LONG, None).unwrap_err();
    assert_eq!(failure.message, "/bin/sh was killed by signal 9 (SIGKILL)");
}

#[test]
fn last_words_that_quote_the_file_are_left_out() {
    let message = |script: &str| sh(script, LONG, None).unwrap_err().message;
    let quoting = message(r#"echo "bad line: $(tail -1 "$0")" >&2; exit 1"#);
    assert_eq!(quoting, format!("/bin/sh ended with status 1: {WITHHELD}"));
    assert!(message("echo 'no such user' >&2; exit 1").ends_with(": no such user"));
}

#[test]
fn only_the_last_words_are_told_without_control_characters() {
    let script = r#"i=0; while [ $i -lt 3000 ]; do echo line$i; i=$((i+1)); done >&2; printf '\033[31mred\007bell' >&2; exit 1"#;
    let failure = sh(script, LONG, None).unwrap_err();
    assert!(
        failure.message.len() < LAST_WORDS_BYTES + 100,
        "{}",
        failure.message.len()
    );
    assert!(failure.message.ends_with("line2999\nred bell"), "{failure}");
}

#[test]
fn output_that_is_not_one_json_value_is_refused() {
    for script in ["echo hello", "echo '{} {}'", "true", r#"printf '"\377"'"#] {
        let failure = sh(script, LONG, None).unwrap_err();
        assert_eq!(failure.cause, FailureCause::Recogniser, "{script}");
        assert!(
            failure.message.contains("not one JSON value"),
            "{script}: {failure}"
        );
    }
}

#[test]
fn a_silent_program_answers_by_ending_well() {
    let silent = |script: &str| Installed::script(script, "silent = true").outcome(LONG);
    assert_eq!(silent("true").unwrap(), Value::Null);
    assert_eq!(silent("echo hello").unwrap(), Value::Null);
    assert_eq!(silent("exit 1").unwrap_err().cause, FailureCause::Recogniser);
}

#[test]
fn output_is_bounded_at_the_limit_and_one_over() {
    let script = |bytes: usize| {
        format!(
            "printf '\"'; head -c {} /dev/zero | tr '\\0' x; printf '\"'",
            bytes - 2
        )
    };
    assert!(sh(&script(MAX_RESULT_BYTES), LONG, None).is_ok());
    let failure = sh(&script(MAX_RESULT_BYTES + 1), LONG, None).unwrap_err();
    assert_eq!(failure.cause, FailureCause::ResultTooLarge);
    // A program that never stops printing is killed.
    assert_eq!(
        sh("yes", LONG, None).unwrap_err().cause,
        FailureCause::ResultTooLarge
    );
}

#[test]
fn a_program_that_hangs_is_killed_with_all_it_started() {
    let dir = tempfile::tempdir().unwrap();
    let pid = dir.path().join("pid");
    let script = format!("sleep 600 & echo $! > {}; wait", pid.display());
    let mut limit = Duration::from_millis(300);
    // On a busy machine the script may be killed before it has written its pid: try again with more time.
    let pid: i32 = loop {
        let begun = Instant::now();
        let failure = sh(&script, limit, None).unwrap_err();
        assert_eq!(failure.cause, FailureCause::Timeout);
        assert!(begun.elapsed() < limit + LONG);
        let written = std::fs::read_to_string(&pid).unwrap_or_default();
        if let Ok(pid) = written.trim().parse() {
            break pid;
        }
        limit *= 2;
    };
    let deadline = Instant::now() + LONG;
    while running(pid) {
        assert!(Instant::now() < deadline, "process {pid} is still there");
        std::thread::yield_now();
    }
}

/// Whether the process exists and is not a zombie.
fn running(pid: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')')
        .next()
        .and_then(|rest| rest.split_whitespace().next())
        .is_some_and(|state| state != "Z")
}

#[test]
fn closing_the_outputs_does_not_escape_the_time_limit() {
    let failure = sh("exec >&- 2>&-; sleep 600", Duration::from_millis(200), None).unwrap_err();
    assert_eq!(failure.cause, FailureCause::Timeout);
}

#[test]
fn memory_is_bounded() {
    let script = "x=$(head -c 300000000 /dev/zero | tr '\\0' x); echo ${#x}";
    let failure = sh(script, LONG, Some(64)).unwrap_err();
    assert_eq!(failure.cause, FailureCause::Recogniser, "{failure}");
    assert!(sh("echo 1", LONG, Some(64)).is_ok());
}

#[test]
fn a_program_that_is_not_there_does_not_load() {
    let why = Installed::new(&["/no/such/program"], "").err().unwrap();
    assert!(why.contains("/no/such/program cannot be started"), "{why}");
}
