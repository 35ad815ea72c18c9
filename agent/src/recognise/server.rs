//! Recognisers of kind `server`: a program that loads its model once, and answers over HTTP. Start with [`run`].
//!
//! The contract is SageMaker's: `GET /ping` until the model is loaded, then `POST /invocations` for each photo. When the
//! program ends or hangs, this process does not start it again. It answers all further requests with
//! [`FailureCause::Released`], and the agent starts another process.

mod cog;
mod exchange;
mod files;
mod process;

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, BufReader};
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rebound_agent_protocol::frame::{
    self, Action, FAILURE_LOG_BYTES, Failure, FailureCause, FrameError, FromChild, Reply, Request,
    SUCCESS_LOG_BYTES,
};
use rebound_agent_protocol::manifest::{Manifest, ServerSettings};
use rebound_agent_protocol::process::LoadError;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::ChildArgs;
use super::printed::TELL_EVERY;
use super::request::{ready, time_limit};
use super::sandbox::Network;
use super::setting::Setting;
use exchange::{Answer, Client, ExchangeError, NotReady};
use process::{End, Process};

/// How long a server gets between SIGTERM and SIGKILL.
pub const TERMINATE_GRACE: Duration = Duration::from_secs(10);

/// The pause between two questions whether the model is loaded.
const PING_EVERY: Duration = Duration::from_millis(50);

/// A server that has not known the default path for so long has another one. With a path that the manifest names, 404 may
/// mean that the model still loads.
const UNKNOWN_PATH_FOR: Duration = Duration::from_secs(10);

/// The pause before a busy server gets the photo again.
const BUSY_PAUSE: Duration = Duration::from_millis(250);

/// After a broken connection: how long to wait for the program's end, which would explain it.
const END_WITHIN: Duration = Duration::from_secs(1);

/// After an answer that names no error: how long the program must be silent, and how often that is awaited at most.
const TRACEBACK_PAUSE: Duration = Duration::from_millis(250);
const TRACEBACK_PAUSES_MAX: u32 = 4;

/// A first load that writes less in the time for loading has stopped. A log grows more slowly.
const DOWNLOAD_STEP_BYTES: u64 = 4 << 20;

/// The port of a pushed server whose manifest and image name none.
const SAGEMAKER_PORT: u16 = 8080;

/// Starts the server, and answers the requests on stdin until that is closed. Then ends the server.
pub(super) fn run(
    manifest: &Manifest,
    settings: &ServerSettings,
    args: &ChildArgs,
    output: &mut File,
) -> Result<(), LoadError> {
    let (begun, stamp) = (Instant::now(), manifest.stamp());
    manifest.verify_files().map_err(|error| error.to_string())?;
    let setting = Setting::new(manifest, args)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("no runtime: {error}"))?;
    runtime.block_on(async {
        let port = port(manifest, settings, args).map_err(|error| format!("it gets no port: {error}"))?;
        let server = Server {
            manifest,
            client: Client::new(manifest, settings, port, &setting)?,
            process: Process::start(manifest, settings, port, &setting)?,
        };
        // A first load may take any time, as long as its downloads grow.
        let downloaded = || match args.network() {
            Network::Own => 0,
            Network::Machine => setting.written_bytes() / DOWNLOAD_STEP_BYTES,
        };
        let mut requests = requests();
        let work = async {
            tokio::select! {
                loaded = server.load(downloaded) => loaded?,
                _ = requests.recv() => return Ok(()),
            }
            if manifest.stamp() != stamp {
                return Err("its files were replaced while it loaded".to_owned().into());
            }
            // An error means that the agent is gone.
            if frame::write(output, &ready(manifest, begun)).is_ok() {
                let _ = server.serve(&mut requests, output).await;
            }
            Ok(())
        };
        let ended = server.process.watch_during(work).await;
        server.process.watch_during(server.process.terminate()).await;
        ended
    })
}

fn port(manifest: &Manifest, settings: &ServerSettings, args: &ChildArgs) -> io::Result<u16> {
    let of_package = manifest
        .package
        .as_ref()
        .map(|package| package.port.unwrap_or(SAGEMAKER_PORT));
    let try_port = |port| std::net::TcpListener::bind(("127.0.0.1", port))?.local_addr();
    // In the machine's network, another program may have the port. It must not get the photo.
    let is_free = |port: &u16| args.network() == Network::Own || try_port(*port).is_ok();
    match settings.port.or(of_package).filter(is_free) {
        Some(port) => Ok(port),
        None => Ok(try_port(0)?.port()),
    }
}

/// The requests on stdin. They end when it is closed.
fn requests() -> mpsc::UnboundedReceiver<Request> {
    let (sender, requests) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        let mut input = BufReader::new(io::stdin().lock());
        while let Ok(Some(request)) = frame::read(&mut input)
            && sender.send(request).is_ok()
        {}
    });
    requests
}

struct Server<'a> {
    manifest: &'a Manifest,
    client: Client<'a>,
    process: Process<'a>,
}

impl Server<'_> {
    /// Waits until the model is loaded. Its time limit begins anew if `progress` has grown meanwhile.
    async fn load(&self, progress: impl Fn() -> u64) -> Result<(), LoadError> {
        let (limit, mut last) = (self.manifest.load_timeout(), String::new());
        let is_default = self
            .manifest
            .server()
            .is_some_and(|server| server.ping_path == ServerSettings::default().ping_path);
        let ping = async {
            let mut unknown_since = None;
            while let Err(why) = self.client.ping().await {
                let is_unknown =
                    is_default && matches!(why, NotReady::Answered(_, reqwest::StatusCode::NOT_FOUND));
                unknown_since = unknown_since
                    .or_else(|| Some(Instant::now()))
                    .filter(|_| is_unknown);
                last = why.to_string();
                if let NotReady::Dead(log) = why {
                    self.process.note(log.as_bytes());
                    return false;
                }
                if unknown_since.is_some_and(|since| since.elapsed() > UNKNOWN_PATH_FOR) {
                    return false;
                }
                sleep(PING_EVERY).await;
            }
            true
        };
        let waiting = async {
            let (mut ping, mut before) = (std::pin::pin!(ping), 0);
            loop {
                let waited = timeout(limit, &mut ping).await;
                match waited.is_err().then(&progress) {
                    Some(reached) if reached > before => before = reached,
                    _ => return waited,
                }
            }
        };
        let waited = tokio::select! {
            waited = waiting => Ok(waited),
            end = self.process.ended() => Err(end),
        };
        let what = match waited {
            Ok(Ok(true)) => return Ok(()),
            Ok(Ok(false)) => last,
            Ok(Err(_)) => format!("the server was not ready within {} ms: {last}", limit.as_millis()),
            Err(end) => format!("{end} while it loaded"),
        };
        let printed = self.process.printed();
        Err(LoadError {
            message: printed.summarise(&what, 0),
            log: printed.text(0, FAILURE_LOG_BYTES),
        })
    }

    async fn serve(
        &self,
        requests: &mut mpsc::UnboundedReceiver<Request>,
        output: &mut File,
    ) -> Result<(), FrameError> {
        // The first photo's log also has what the program printed while it loaded.
        let mut first = Some(0);
        let output = RefCell::new(output);
        let send = |message: FromChild| frame::write(&mut **output.borrow_mut(), &message);
        let mut answers = FuturesUnordered::new();
        loop {
            tokio::select! {
                request = requests.recv() => {
                    let Some(request) = request else { return Ok(()) };
                    let from = first.take().unwrap_or_else(|| self.process.printed().end());
                    let (id, send) = (request.id, &send);
                    // If the agent is gone, the reply fails too.
                    answers.push(self.answer(request, from, move |text| drop(send(FromChild::Printed { id, text }))));
                }
                Some(reply) = answers.next() => send(FromChild::Reply(reply))?,
            }
        }
    }

    /// `from` is the position in the program's output at which the photo's log begins. `tell` gets the new lines of a long
    /// attempt.
    async fn answer(&self, request: Request, from: u64, tell: impl Fn(String)) -> Reply {
        let photo = match self.read_photo(&request) {
            Ok(photo) => photo,
            Err(failure) => return self.reply(&request, Err(failure), String::new()),
        };
        let _guard = photo
            .as_ref()
            .map(|photo| self.process.guard_against_quotes(photo));
        let tell_new = |told: &mut u64, is_last| {
            let text = self.process.printed().new_lines(told, is_last);
            if !text.is_empty() {
                tell(text);
            }
        };
        let mut told = None;
        let follow = async {
            let mut pause = TELL_EVERY;
            loop {
                sleep(pause).await;
                let begun = Instant::now();
                tell_new(told.get_or_insert(from), false);
                // Looking through a large file for quotes may take long.
                pause = TELL_EVERY.max(10 * begun.elapsed());
            }
        };
        let outcome = tokio::select! {
            outcome = self.invoke(&request, photo.as_ref()) => outcome,
            never = follow => never,
        };
        if let Some(told) = &mut told {
            tell_new(told, true);
        }
        let printed = self.process.printed();
        let kept = if outcome.is_ok() {
            SUCCESS_LOG_BYTES
        } else {
            FAILURE_LOG_BYTES
        };
        let outcome =
            outcome.map_err(|failure| Failure::new(failure.cause, printed.summarise(&failure.message, from)));
        self.reply(&request, outcome, printed.text(from, kept))
    }

    fn reply(&self, request: &Request, outcome: Result<Answer, Failure>, log: String) -> Reply {
        let file = outcome.as_ref().ok().and_then(|answer| answer.file.clone());
        Reply {
            log,
            file,
            is_last: self.process.has_ended(),
            ..Reply::new(request.id, outcome.map(|answer| answer.result))
        }
    }

    /// `None` for a task that has only a row.
    fn read_photo(&self, request: &Request) -> Result<Option<bytes::Bytes>, Failure> {
        if self.process.has_ended() {
            return Err(Failure::new(
                FailureCause::Released,
                "the server had ended before",
            ));
        }
        if request.action != Action::Recognise {
            return Err(Failure::recogniser(
                "a recogniser of kind server uses no pictures",
            ));
        }
        let photo = super::request::file(request, self.manifest)?
            .map(std::fs::read)
            .transpose();
        let photo = photo.map_err(|error| Failure::fetch(format!("the photo cannot be read: {error}")))?;
        Ok(photo.map(Into::into))
    }

    /// Waits until the program is silent. Servers such as uvicorn answer first, and print the error afterwards.
    async fn await_traceback(&self) {
        for _ in 0..TRACEBACK_PAUSES_MAX {
            let before = self.process.printed().end();
            sleep(TRACEBACK_PAUSE).await;
            if self.process.printed().end() == before {
                break;
            }
        }
    }

    /// Has the server read the photo within its time limit.
    async fn invoke(&self, request: &Request, photo: Option<&bytes::Bytes>) -> Result<Answer, Failure> {
        let (limit, mut is_busy) = (time_limit(request, self.manifest), false);
        let exchange = async {
            loop {
                is_busy = false;
                match self.client.invoke(request, photo).await {
                    Ok(answer) => return Ok(answer),
                    Err(ExchangeError::Busy) => {
                        is_busy = true;
                        sleep(BUSY_PAUSE).await;
                    }
                    Err(ExchangeError::Refused { cause, what, body }) => {
                        let body = String::from_utf8_lossy(&body);
                        if body.trim().is_empty() || body.to_lowercase().contains("internal server error") {
                            self.await_traceback().await;
                        } else {
                            self.process.note(body.as_bytes());
                        }
                        return Err(Failure::new(cause, what));
                    }
                    Err(ExchangeError::Broken { is_deaf, why }) => {
                        sleep(END_WITHIN).await;
                        if is_deaf {
                            self.process.kill();
                        }
                        return Err(Failure::recogniser(format!("the server gave no answer: {why}")));
                    }
                }
            }
        };
        let ended = tokio::select! {
            biased;
            outcome = timeout(limit, exchange) => outcome.map_err(|_| None),
            end = self.process.ended() => Err(Some(end)),
        };
        let limit = limit.as_millis();
        let (cause, what) = match ended {
            Ok(outcome) => return outcome,
            Err(Some(end @ End::Killed)) => (FailureCause::Released, end.to_string()),
            Err(Some(end)) => (FailureCause::Crashed, format!("{end} while it held this photo")),
            Err(None) if is_busy => (
                FailureCause::Recogniser,
                format!("the server was busy for {limit} ms"),
            ),
            Err(None) => {
                self.process.kill();
                (
                    FailureCause::Timeout,
                    format!("no answer within {limit} ms; the server was ended"),
                )
            }
        };
        Err(Failure::new(cause, what))
    }
}
