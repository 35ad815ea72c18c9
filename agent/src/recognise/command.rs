//! Recognisers of kind `command`: any program that takes the path of a photo and prints JSON. Start with
//! [`Command`].
//!
//! The program runs once per photo, in a process group of its own, without stdin, in the recogniser's folder. It must
//! exit with status 0 in time. Unless its manifest says `silent`, it must also print one JSON value of at most
//! [`MAX_RESULT_BYTES`]. Otherwise its process group is killed and the photo fails. The photo is passed on unmodified.
//! Before that, only the file is checked: it must be a regular file within the size limit. The caller must end
//! processes that left the group, with [`tree`](super::tree).

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, RawFd};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rebound_agent_protocol::frame::{
    FAILURE_LOG_BYTES, Failure, FailureCause, MAX_RESULT_BYTES, Reply, Request, SUCCESS_LOG_BYTES,
};
use rebound_agent_protocol::manifest::{CommandSettings, Manifest};
use rebound_agent_protocol::version::remove_all;
use serde_json::Value;

use super::launch::{Program, Stdout, describe};
use super::printed::{Printed, TELL_EVERY, is_picture};
use super::setting::Setting;
use super::{ChildArgs, sandbox};

/// A recogniser of kind `command`, ready for photos.
pub(super) struct Command {
    manifest: Manifest,
    settings: CommandSettings,
    setting: Setting,
    /// The [`Manifest::stamp`] with which its files were last verified.
    verified: Vec<Option<(u64, u64, i64, i64)>>,
}

impl Command {
    /// Checks the files and the program. The error is a message for the operator.
    pub fn load(
        manifest: &Manifest,
        settings: &CommandSettings,
        args: &ChildArgs,
    ) -> Result<Command, String> {
        let verified = manifest.stamp();
        manifest.verify_files().map_err(|error| error.to_string())?;
        let setting = Setting::new(manifest, args)?;
        setting.check_program(
            manifest
                .program()
                .first()
                .ok_or("the manifest names no program")?,
        )?;
        Ok(Command {
            manifest: manifest.clone(),
            settings: settings.clone(),
            setting,
            verified,
        })
    }

    /// Runs the program on one photo. `agent` is the descriptor of a pipe from the agent, or −1 for none. If the agent
    /// closes that pipe, it no longer waits for the result, so the program is killed. `tell` gets the new lines of a long
    /// attempt.
    pub fn answer(&mut self, request: &Request, agent: RawFd, mut tell: impl FnMut(String)) -> Reply {
        let (mut printed, mut told) = (Printed::new(self.setting.secrets.clone()), None);
        let mut tell_new = |printed: &Printed, told: &mut u64, is_last| {
            let text = printed.new_lines(told, is_last);
            if !text.is_empty() {
                tell(text);
            }
        };
        let outcome = self.run(request, agent, &mut printed, &mut |printed| {
            let told = told.get_or_insert(0);
            if printed.end() > *told {
                withhold_quotes(printed, &request.path);
                tell_new(printed, told, false);
            }
        });
        if let Some(told) = &mut told {
            tell_new(&printed, told, true);
        }
        // The program reads its files anew for each photo, so another version may have made this result.
        if !self.is_unchanged() {
            let replaced = Failure::new(FailureCause::Released, "its files were replaced");
            return Reply {
                is_last: true,
                ..Reply::new(request.id, Err(replaced))
            };
        }
        let kept = if outcome.is_ok() {
            SUCCESS_LOG_BYTES
        } else {
            FAILURE_LOG_BYTES
        };
        Reply {
            log: printed.text(0, kept),
            ..Reply::new(request.id, outcome)
        }
    }

    fn is_unchanged(&mut self) -> bool {
        let stamp = self.manifest.stamp();
        let is_same = |now: Manifest| now.digest() == self.manifest.digest() && now.verify_files().is_ok();
        let is_unchanged = stamp == self.verified || Manifest::load(self.manifest.dir()).is_ok_and(is_same);
        self.verified = stamp;
        is_unchanged
    }

    /// Calls `meanwhile` about once a second.
    fn run(
        &self,
        request: &Request,
        agent: RawFd,
        printed: &mut Printed,
        meanwhile: &mut dyn FnMut(&mut Printed),
    ) -> Result<Value, Failure> {
        let file = super::request::file(request, &self.manifest)?;
        let timeout = super::request::time_limit(request, &self.manifest);
        let name = self.manifest.program()[0].display();
        let unstarted = |error| Failure::recogniser(format!("{name} cannot be started: {error}"));
        let (path, _copy) = self.show_photo(file).map_err(unstarted)?;
        let running = self.start(request, path.as_deref()).map_err(unstarted)?;
        let ended = collect_output(running, Instant::now() + timeout, agent, printed, meanwhile);
        let answer = match ended {
            Err(StopReason::Late) => Err((FailureCause::Timeout, late(&name, timeout))),
            Err(StopReason::Unwanted) => {
                return Err(Failure::recogniser("the agent no longer waits for the answer"));
            }
            Err(StopReason::TooMuch) => {
                let message = format!("{name} printed more than {MAX_RESULT_BYTES} bytes");
                Err((FailureCause::ResultTooLarge, message))
            }
            Err(StopReason::Io(error)) => Err((
                FailureCause::Recogniser,
                format!("the output of {name} cannot be read: {error}"),
            )),
            Ok((status, _)) if !status.success() => {
                Err((FailureCause::Recogniser, format!("{name} {}", describe(status))))
            }
            Ok(_) if self.settings.silent => Ok(Value::Null),
            Ok((_, stdout)) if self.setting.secrets.are_in(&stdout) => Err((
                FailureCause::Recogniser,
                format!("the answer of {name} has a secret in it"),
            )),
            Ok((_, stdout)) if self.settings.text => Ok(String::from_utf8_lossy(&stdout).trim_end().into()),
            Ok((_, stdout)) => serde_json::from_slice(&stdout).map_err(|error| {
                printed.push(&stdout);
                (
                    FailureCause::Recogniser,
                    format!(
                        "what {name} printed is not one JSON value, and `command.text` is not set: {error}"
                    ),
                )
            }),
        };
        if printed.end() > 0 {
            withhold_quotes(printed, &request.path);
        }
        answer.map_err(|(cause, what)| Failure::new(cause, printed.explain(&what, 0)))
    }

    /// The path by which the program finds the photo. In a sandbox that is a copy, which stays until the folder is dropped.
    fn show_photo(&self, photo: Option<&Path>) -> io::Result<(Option<PathBuf>, Option<tempfile::TempDir>)> {
        if !self.setting.is_sandbox() {
            return Ok((photo.map(Path::to_owned), None));
        }
        // What the program has written there must not reach the next photo.
        for entry in self.setting.temporary.read_dir()? {
            let path = entry?.path();
            std::fs::remove_file(&path).or_else(|_| remove_all(&path))?;
        }
        let Some(photo) = photo else {
            return Ok((None, None));
        };
        let folder = tempfile::tempdir_in(&self.setting.temporary)?;
        let [own, name] = [folder.path(), photo].map(|path| path.file_name().unwrap_or_default());
        std::fs::copy(photo, folder.path().join(name))?;
        Ok((
            Some(Path::new(sandbox::PHOTOS).join(own).join(name)),
            Some(folder),
        ))
    }

    fn start(&self, request: &Request, photo: Option<&Path>) -> io::Result<Program> {
        let words = self.manifest.program().iter().map(|word| word.as_os_str());
        let words: Vec<&OsStr> = words.chain(photo.map(Path::as_os_str)).collect();
        let variables = [
            ("REBOUND_JOB", request.job.to_string()),
            ("REBOUND_TASK", request.task.to_string()),
            ("REBOUND_PARAMETERS", super::request::parameters(request)),
            (
                "REBOUND_ROW",
                if request.row.is_empty() {
                    "{}"
                } else {
                    &request.row
                }
                .to_owned(),
            ),
        ];
        let stdout = if self.settings.silent {
            Stdout::Ignored
        } else {
            Stdout::Piped
        };
        let memory = self
            .settings
            .max_memory_mib
            .map(|mib| mib.saturating_mul(1024 * 1024));
        self.setting.start(&words, &variables, stdout, memory)
    }
}

fn late(name: &dyn std::fmt::Display, timeout: Duration) -> String {
    format!("{name} did not end within {} ms", timeout.as_millis())
}

/// Whoever submitted the file reads the output, and the file may be no photo at all.
fn withhold_quotes(printed: &mut Printed, file: &Path) {
    let mut content = Vec::new();
    let _ = File::open(file).and_then(|mut file| {
        (&mut file).take(32).read_to_end(&mut content)?;
        if !is_picture(&content) {
            file.read_to_end(&mut content)?;
            printed.withhold_quotes(&content);
        }
        Ok(())
    });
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
/// every case the program and its process group have ended on return. Returns its stdout; its stderr goes to `printed`.
fn collect_output(
    mut program: Program,
    until: Instant,
    agent: RawFd,
    printed: &mut Printed,
    meanwhile: &mut dyn FnMut(&mut Printed),
) -> Result<(ExitStatus, Vec<u8>), StopReason> {
    let mut stdout = Pipe::new(program.stdout.take());
    let mut stderr = Pipe::new(program.stderr.take());
    let (mut ended, mut pause_ends) = (false, Instant::now() + TELL_EVERY);
    loop {
        let now = Instant::now();
        if now >= until {
            return Err(StopReason::Late);
        } else if now >= pause_ends {
            meanwhile(printed);
            // Looking through a large file for quotes may take long.
            pause_ends = now + TELL_EVERY.max(10 * now.elapsed());
        }
        // Check whether the program has ended before reading its output: if it has, all its output is there to be read.
        let output = [stdout.descriptor(), stderr.descriptor()];
        let end = wait_readable(output, program.pidfd.as_raw_fd(), agent, until.min(pause_ends))?;
        if end && !ended {
            ended = true;
            program.kill_group();
        }
        let more = stdout.read_available()? | stderr.read_available()?;
        if stdout.bytes.len() > MAX_RESULT_BYTES {
            return Err(StopReason::TooMuch);
        }
        printed.push(&std::mem::take(&mut stderr.bytes));
        if ended && !more {
            return Ok((program.wait()?, stdout.bytes));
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
mod tests;
