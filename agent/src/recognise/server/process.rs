//! The running program of a server: what it prints, and how it ends. Start with [`Process`].

use std::cell::{Ref, RefCell};
use std::ffi::OsStr;
use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::process::ExitStatus;

use bytes::Bytes;
use rebound_agent_protocol::manifest::{Manifest, ServerSettings};
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;

use super::TERMINATE_GRACE;
use crate::recognise::launch::{Program, Stdout, describe};
use crate::recognise::printed::{Printed, is_picture};
use crate::recognise::setting::Setting;
use crate::recognise::tree;

/// How much output is read at once, in bytes: a full pipe. A program that prints without end must not stop all else.
const READ_BYTES: u64 = 64 * 1024;

/// Why a server runs no more.
#[derive(Clone, Copy)]
pub enum End {
    /// It has ended by itself.
    Exited(ExitStatus),
    /// It hung on a photo.
    Killed,
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            End::Exited(status) => write!(f, "the server {}", describe(*status)),
            End::Killed => f.write_str("the server was ended because of another photo"),
        }
    }
}

/// A server's program. Dropping this kills it, and all that it has started.
pub struct Process<'a> {
    setting: &'a Setting,
    program: RefCell<Program>,
    exit: AsyncFd<OwnedFd>,
    output: AsyncFd<File>,
    printed: RefCell<Printed>,
    /// The files in work that are no pictures. The output must not quote them.
    guarded: RefCell<Vec<Bytes>>,
    end: watch::Sender<Option<End>>,
}

/// While this lives, output that quotes a file is withheld.
pub struct Guard<'a>(&'a RefCell<Vec<Bytes>>, *const u8);

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        self.0.borrow_mut().retain(|file| file.as_ptr() != self.1);
    }
}

impl<'a> Process<'a> {
    /// The error is a message for the operator.
    pub fn start(
        manifest: &Manifest,
        settings: &ServerSettings,
        port: u16,
        setting: &'a Setting,
    ) -> Result<Self, String> {
        let port = port.to_string();
        let with_port = |text: &str| text.replace("${PORT}", &port).replace("$PORT", &port);
        let words = Vec::from_iter(
            manifest
                .program()
                .iter()
                .map(|word| with_port(&word.to_string_lossy())),
        );
        let name = words.first().ok_or("the manifest names no program")?;
        let mut variables = vec![("PORT", port.clone()), ("SAGEMAKER_BIND_TO_PORT", port.clone())];
        variables.push(("REBOUND_CONCURRENCY", settings.concurrency.to_string()));
        variables.extend(
            settings
                .env
                .iter()
                .map(|(name, value)| (name.as_str(), with_port(value))),
        );
        let start = || {
            let words = Vec::from_iter(words.iter().map(OsStr::new));
            let mut program = setting.start(&words, &variables, Stdout::WithStderr, None)?;
            let output = program.stderr.take().ok_or(std::io::ErrorKind::BrokenPipe)?;
            // SAFETY: both own their descriptors, which stay open and the same until they are dropped.
            let (exit, output) = unsafe {
                (
                    AsyncFd::register(program.pidfd.try_clone()?)?,
                    AsyncFd::register(output)?,
                )
            };
            std::io::Result::Ok(Process {
                setting,
                exit,
                output,
                program: RefCell::new(program),
                printed: RefCell::new(Printed::new(setting.secrets.clone())),
                guarded: RefCell::default(),
                end: watch::Sender::default(),
            })
        };
        start().map_err(|error| format!("{name} cannot be started: {error}"))
    }

    /// Does the work. Meanwhile it reads the program's output, and notices its end.
    pub async fn watch_during<T>(&self, work: impl Future<Output = T>) -> T {
        let read = async {
            while let Ok(mut ready) = self.output.readable().await {
                match self.read_output() {
                    Output::Closed => break,
                    Output::Drained => ready.clear_ready(),
                    Output::More => tokio::task::yield_now().await,
                }
            }
        };
        let exit = async {
            let _ = self.exit.readable().await;
            let mut program = self.program.borrow_mut();
            program.kill_group();
            if let (Ok(status), false) = (program.wait(), self.has_ended()) {
                self.end.send_replace(Some(End::Exited(status)));
            }
            tree::kill_children();
        };
        let watch = async {
            tokio::join!(read, exit);
            std::future::pending().await
        };
        tokio::select! {
            done = work => done,
            never = watch => never,
        }
    }

    fn read_output(&self) -> Output {
        let mut bytes = Vec::new();
        let read = self.output.get_ref().take(READ_BYTES).read_to_end(&mut bytes);
        self.printed.borrow_mut().push(&bytes);
        match read {
            Ok(count) if count as u64 == READ_BYTES => Output::More,
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => Output::Drained,
            _ => Output::Closed,
        }
    }

    /// All that the program has printed until now.
    pub fn printed(&self) -> Ref<'_, Printed> {
        self.read_output();
        for file in self.guarded.borrow().iter() {
            self.printed.borrow_mut().withhold_quotes(file);
        }
        self.printed.borrow()
    }

    /// Adds a line to the output, as if the program had printed it.
    pub fn note(&self, line: &[u8]) {
        self.read_output();
        self.printed
            .borrow_mut()
            .push(&[line.trim_ascii(), b"\n"].concat());
    }

    /// Whoever submitted the file reads the output, and the file may be no photo at all.
    pub fn guard_against_quotes(&self, file: &Bytes) -> Guard<'_> {
        self.guarded
            .borrow_mut()
            .extend((!is_picture(file)).then(|| file.clone()));
        Guard(&self.guarded, file.as_ptr())
    }

    pub fn has_ended(&self) -> bool {
        self.end.borrow().is_some()
    }

    /// Waits for the program's end. Await it inside of [`Process::watch_during`].
    pub async fn ended(&self) -> End {
        let mut end = self.end.subscribe();
        let end = end.wait_for(Option::is_some).await.ok().and_then(|end| *end);
        end.unwrap_or(End::Killed)
    }

    /// Ends the program at once.
    pub fn kill(&self) {
        self.end.send_modify(|end| *end = end.or(Some(End::Killed)));
        self.program.borrow().kill_group();
    }

    /// Sends SIGTERM, and waits [`TERMINATE_GRACE`] at most.
    pub async fn terminate(&self) {
        if !self.has_ended() {
            self.setting.terminate(&self.program.borrow());
            let _ = tokio::time::timeout(TERMINATE_GRACE, self.ended()).await;
        }
    }
}

impl Drop for Process<'_> {
    fn drop(&mut self) {
        let program = self.program.get_mut();
        program.kill_group();
        let _ = program.wait();
        tree::kill_children();
    }
}

/// What is left in the program's pipe after a read.
enum Output {
    More,
    Drained,
    Closed,
}
