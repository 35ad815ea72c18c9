//! Recognisers of kind `command`: any program that takes the path of a photo and prints JSON. [`run`] processes one
//! photo.
//!
//! The program runs once per photo, in a process group of its own, without stdin, in the recogniser's folder. It must
//! exit with status 0 in time. Unless its manifest says `silent`, it must also print one JSON value of at most
//! [`MAX_RESULT_BYTES`]. Otherwise its process group is killed and the photo fails. The photo is passed on unmodified.
//! Before that, only the file is checked: it must be a regular file within the size limit. The caller must end
//! processes that left the group, with [`tree`](super::tree).

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rebound_agent_protocol::frame::{Failure, FailureCause, MAX_RESULT_BYTES};
use rebound_agent_protocol::manifest::CommandSettings;
use serde_json::Value;

use super::launch::{Launch, Program};

/// How many bytes from the end of a failed program's stderr appear in the error message.
pub const STDERR_TAIL_BYTES: usize = 1024;

/// A program's stderr quotes the photo's file if both have this many equal bytes in a row.
const QUOTE_BYTES: usize = 12;

/// Stands in an error message for stderr that quotes the photo's file.
const WITHHELD: &str = "its message quotes the file, and is left out";

/// Runs the recogniser's program on one photo. `agent` is the descriptor of a pipe from the agent, or −1 for none. If
/// the agent closes that pipe, it no longer waits for the result, so the program is killed.
pub fn run(
    settings: &CommandSettings,
    dir: &Path,
    photo: &Path,
    timeout: Duration,
    agent: RawFd,
) -> Result<Value, Failure> {
    let Some((program, arguments)) = settings.program.split_first() else {
        return Err(Failure::recogniser("the manifest names no program"));
    };
    let launch = Launch {
        program,
        arguments: arguments
            .iter()
            .map(AsRef::as_ref)
            .chain([photo.as_os_str()])
            .collect(),
        dir,
        stdout: !settings.silent,
        memory: settings.max_memory_mib.map(|mib| mib.saturating_mul(1024 * 1024)),
    };
    let running = launch
        .start()
        .map_err(|error| Failure::recogniser(format!("{} cannot be started: {error}", program.display())))?;
    let name = program.display();
    let until = Instant::now() + timeout;
    match collect_output(running, until, agent) {
        Err(StopReason::Late) => {
            let message = format!("{name} did not end within {} ms", timeout.as_millis());
            Err(Failure::new(FailureCause::Timeout, message))
        }
        Err(StopReason::Unwanted) => Err(Failure::recogniser("the agent no longer waits for the answer")),
        Err(StopReason::TooMuch) => {
            let message = format!("{name} printed more than {MAX_RESULT_BYTES} bytes");
            Err(Failure::new(FailureCause::ResultTooLarge, message))
        }
        Err(StopReason::Io(error)) => Err(Failure::recogniser(format!(
            "the output of {name} cannot be read: {error}"
        ))),
        Ok((status, _, stderr)) if !status.success() => {
            let words = if quotes(&stderr, photo) {
                WITHHELD.as_bytes()
            } else {
                &stderr
            };
            Err(Failure::recogniser(failed(&name, status, words)))
        }
        Ok(_) if settings.silent => Ok(Value::Null),
        Ok((_, stdout, _)) => serde_json::from_slice(&stdout).map_err(|error| {
            Failure::recogniser(format!("what {name} printed is not one JSON value: {error}"))
        }),
    }
}

/// True if `words` repeat a part of the file. Whoever submitted it reads the error message, and the file may be no
/// photo at all.
fn quotes(words: &[u8], file: &Path) -> bool {
    if words.is_empty() || !file.is_file() {
        return false;
    }
    let content = std::fs::read(file).unwrap_or_default();
    let content = content.trim_ascii();
    let length = QUOTE_BYTES.min(content.len()).max(1);
    let said: HashSet<&[u8]> = words.windows(length).collect();
    // Most bytes of a photo are in no text, which saves most of the lookups.
    let mut is_said = [false; 256];
    words.iter().for_each(|byte| is_said[usize::from(*byte)] = true);
    let mut parts = content.split(|byte| !is_said[usize::from(*byte)]);
    parts.any(|part| part.windows(length).any(|bytes| said.contains(bytes)))
}

fn failed(name: &dyn std::fmt::Display, status: ExitStatus, stderr: &[u8]) -> String {
    let how = match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with status {code}"),
        (None, Some(signal)) => format!("was killed by signal {signal}"),
        (None, None) => "ended".into(),
    };
    let words = String::from_utf8_lossy(stderr);
    // Keep terminal escape sequences out of logs and terminals.
    let words: String = words
        .trim()
        .chars()
        .map(|c| if c.is_control() && c != '\n' { ' ' } else { c })
        .collect();
    if words.is_empty() {
        format!("{name} {how}")
    } else {
        format!("{name} {how}: {words}")
    }
}

enum StopReason {
    Late,
    TooMuch,
    Unwanted,
    Io(io::Error),
}

impl From<io::Error> for StopReason {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Reads the program's stdout and stderr until it exits, the deadline `until` passes, or the pipe `agent` is closed. In
/// every case the program and its process group have ended on return.
fn collect_output(
    mut program: Program,
    until: Instant,
    agent: RawFd,
) -> Result<(ExitStatus, Vec<u8>, Vec<u8>), StopReason> {
    let mut stdout = Pipe::new(program.stdout.take());
    let mut stderr = Pipe::new(program.stderr.take());
    let mut ended = false;
    loop {
        // Check whether the program has ended before reading its output: if it has, all its output is there to be read.
        let output = [stdout.descriptor(), stderr.descriptor()];
        let end = wait_readable(output, program.pidfd.as_raw_fd(), agent, until)?;
        if end && !ended {
            ended = true;
            program.kill_group();
        }
        let more = stdout.read_available()? | stderr.read_available()?;
        if stdout.bytes.len() > MAX_RESULT_BYTES {
            return Err(StopReason::TooMuch);
        }
        let spare = stderr.bytes.len().saturating_sub(STDERR_TAIL_BYTES);
        stderr.bytes.drain(..spare);
        if ended && !more {
            return Ok((program.wait()?, stdout.bytes, stderr.bytes));
        }
    }
}

/// Stdout or stderr of the program, read without blocking.
struct Pipe {
    from: Option<File>,
    bytes: Vec<u8>,
}

impl Pipe {
    fn new(from: Option<File>) -> Self {
        Self {
            from,
            bytes: Vec::new(),
        }
    }

    /// The pipe's file descriptor, or −1 after the pipe was closed; poll ignores −1.
    fn descriptor(&self) -> i32 {
        self.from.as_ref().map_or(-1, AsRawFd::as_raw_fd)
    }

    /// Reads the output that is available. Returns whether there was any.
    fn read_available(&mut self) -> io::Result<bool> {
        let Some(from) = &mut self.from else {
            return Ok(false);
        };
        let mut chunk = [0; 8192];
        match from.read(&mut chunk) {
            Ok(0) => self.from = None,
            Ok(len) => {
                self.bytes.extend_from_slice(&chunk[..len]);
                return Ok(true);
            }
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                ) => {}
            Err(error) => return Err(error),
        }
        Ok(false)
    }
}

/// Waits until there is output to read or the program has ended. Returns whether the program has ended. Fails if the
/// pipe `agent` is closed first, or when the time `until` is reached.
fn wait_readable(
    [stdout, stderr]: [RawFd; 2],
    program: RawFd,
    agent: RawFd,
    until: Instant,
) -> Result<bool, StopReason> {
    let left = until.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Err(StopReason::Late);
    }
    // Watch the agent's pipe only for being closed, not for data: the agent's next request is read later. `poll`
    // reports a closed pipe even if the event mask is 0.
    let polled = [
        (stdout, libc::POLLIN),
        (stderr, libc::POLLIN),
        (program, libc::POLLIN),
        (agent, 0),
    ];
    let mut polled = polled.map(|(fd, events)| libc::pollfd {
        fd,
        events,
        revents: 0,
    });
    // Round the wait up, so that the loop does not spin through the last fraction of a millisecond.
    let millis = i32::try_from(left.as_millis().saturating_add(1)).unwrap_or(i32::MAX);
    // SAFETY: the array outlives the call, and its length is correct.
    let ready = unsafe { libc::poll(polled.as_mut_ptr(), polled.len() as libc::nfds_t, millis) };
    if ready < 0 {
        let error = io::Error::last_os_error();
        return if error.kind() == io::ErrorKind::Interrupted {
            Ok(false)
        } else {
            Err(error.into())
        };
    }
    match polled.map(|polled| polled.revents != 0) {
        [.., true] => Err(StopReason::Unwanted),
        [.., end, _] => Ok(end),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a shell script as the recogniser's program, with the photo's path as `$0`.
    fn sh(script: &str, timeout: Duration, max_memory_mib: Option<u64>) -> Result<Value, Failure> {
        let program = ["/bin/sh", "-c", script].map(Into::into).to_vec();
        let settings = CommandSettings {
            program,
            max_memory_mib,
            silent: false,
        };
        run(
            &settings,
            Path::new("/"),
            Path::new("/photos/1 2.jpg"),
            timeout,
            -1,
        )
    }

    const LONG: Duration = Duration::from_secs(30);

    #[test]
    fn the_path_is_the_last_argument_and_the_output_is_the_result() {
        let value = sh(r#"printf '{"photo": "%s", "in": "%s"}' "$0" "$PWD""#, LONG, None).unwrap();
        assert_eq!(value, serde_json::json!({"photo": "/photos/1 2.jpg", "in": "/"}));
    }

    #[test]
    fn a_program_that_fails_says_why() {
        let failure = sh("echo '{}'; echo 'no such model' >&2; exit 3", LONG, None).unwrap_err();
        assert_eq!(failure.cause, FailureCause::Recogniser);
        assert_eq!(failure.message, "/bin/sh ended with status 3: no such model");
        let failure = sh("kill -9 $$", LONG, None).unwrap_err();
        assert_eq!(failure.message, "/bin/sh was killed by signal 9");
    }

    #[test]
    fn last_words_that_quote_the_file_are_left_out() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "user = ada\npassword = tangerine-42\n").unwrap();
        let message = |script: &str| {
            let settings = CommandSettings {
                program: ["/bin/sh", "-c", script].map(Into::into).to_vec(),
                max_memory_mib: None,
                silent: false,
            };
            run(&settings, Path::new("/"), file.path(), LONG, -1)
                .unwrap_err()
                .message
        };
        let quoting = message(r#"echo "bad line: $(tail -1 "$0")" >&2; exit 1"#);
        assert_eq!(quoting, format!("/bin/sh ended with status 1: {WITHHELD}"));
        assert!(message("echo 'no such user' >&2; exit 1").ends_with(": no such user"));
    }

    #[test]
    fn only_the_last_words_are_told_without_control_characters() {
        let script = r#"i=0; while [ $i -lt 3000 ]; do echo line$i; i=$((i+1)); done >&2; printf '\033[31mred' >&2; exit 1"#;
        let failure = sh(script, LONG, None).unwrap_err();
        assert!(
            failure.message.len() < STDERR_TAIL_BYTES + 100,
            "{}",
            failure.message.len()
        );
        assert!(failure.message.ends_with("line2999\n [31mred"), "{failure}");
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
        let silent = |script: &str| {
            let settings = CommandSettings {
                program: ["/bin/sh", "-c", script].map(Into::into).to_vec(),
                max_memory_mib: None,
                silent: true,
            };
            run(&settings, Path::new("/"), Path::new("/x.jpg"), LONG, -1)
        };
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
    fn a_program_that_is_not_there_is_named() {
        let settings = CommandSettings {
            program: vec!["/no/such/program".into()],
            max_memory_mib: None,
            silent: false,
        };
        let failure = run(&settings, Path::new("/"), Path::new("/x.jpg"), LONG, -1).unwrap_err();
        assert!(
            failure.message.contains("/no/such/program cannot be started"),
            "{failure}"
        );
    }
}
