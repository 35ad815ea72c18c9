//! Amazon's EC2. The helper program `rebound-ec2` makes the calls, so that the server need not link Amazon's SDK for
//! EC2. It runs beside this server. If it crashes or does not answer in time, the calls in progress have an unknown
//! outcome, and the next call starts it again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::plan::quota::VcpuQuota;
use rebound_core::types::Time;
use rebound_ec2::driver::{
    DriverReply, DriverRequest, Finding, Needs, PROGRAM, ReplyBody, RequestBody, Setup,
};
use rebound_ec2::inventory::{Images, Listing};
use rebound_ec2::roll::{RollCall, RollReply};
use rebound_pricer::health::ReportedPrice;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::{CallError, Cloud};

mod account;

/// Longest wait for the outcome of a launch or a start: twice the time limit that the helper has for each of its
/// requests.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest wait for any other answer, such as prices, checks and lists of machines: these take many requests.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);

/// Channels to the callers that wait for an answer, by the number of their question; `None` once the helper has ended.
type Waiters = Arc<Mutex<Option<BTreeMap<u64, oneshot::Sender<ReplyBody>>>>>;

/// The helper program, and what is needed to restart it.
pub struct Ec2 {
    program: PathBuf,
    setup: Setup,
    running: tokio::sync::Mutex<HelperProcess>,
}

/// A running helper process.
struct HelperProcess {
    requests: mpsc::UnboundedSender<String>,
    waiting: Waiters,
    next: u64,
    /// The helper process; dropping this value kills it.
    process: Child,
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Ec2 {
    /// Starts the helper program, which must be in the same directory as this one.
    ///
    /// # Errors
    ///
    /// Why it does not start, and how to fix that.
    pub fn start(setup: Setup) -> Result<Ec2, String> {
        let here = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        Ec2::start_program(&here.parent().unwrap_or(Path::new(".")).join(PROGRAM), setup)
    }

    fn start_program(program: &Path, setup: Setup) -> Result<Ec2, String> {
        let process = HelperProcess::start(program, &setup)?;
        Ok(Ec2 {
            program: program.to_owned(),
            setup,
            running: tokio::sync::Mutex::new(process),
        })
    }

    /// Checks in one region or in all of them whether the account has what the cluster needs. Buys nothing.
    ///
    /// # Errors
    ///
    /// Why the helper did not answer.
    pub async fn check(&self, region: Option<&str>, needs: Needs) -> Result<Vec<Finding>, String> {
        let region = region.map(str::to_owned);
        let body = RequestBody::Check { region, needs };
        match self.request(body, LONG_TIMEOUT).await {
            Ok(ReplyBody::Checked(found)) => Ok(found),
            other => Err(unanswered(other)),
        }
    }

    /// What a machine has written to its console.
    ///
    /// # Errors
    ///
    /// Why EC2 or the helper gave none.
    pub async fn console(&self, region: &str, machine: &str) -> Result<String, String> {
        let (region, machine) = (region.to_owned(), machine.to_owned());
        match self
            .request(RequestBody::Console { region, machine }, LONG_TIMEOUT)
            .await
        {
            Ok(ReplyBody::Console(text)) => text,
            other => Err(unanswered(other)),
        }
    }

    async fn request(&self, body: RequestBody, limit: Duration) -> Result<ReplyBody, CallError> {
        let (answer, waiting) = {
            let mut running = self.running.lock().await;
            if lock(&running.waiting).is_none() {
                *running = HelperProcess::start(&self.program, &self.setup).map_err(CallError::Unsent)?;
                tracing::warn!("{PROGRAM} had ended, and was started again");
            }
            (running.request(body)?, running.waiting.clone())
        };
        match timeout(limit, answer).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) => Err(CallError::Unknown(format!("{PROGRAM} ended before it answered"))),
            Err(_) => {
                self.end(&waiting).await;
                Err(CallError::Unknown(format!(
                    "{PROGRAM} said nothing for {limit:?}, and was ended"
                )))
            }
        }
    }

    /// Kills the helper process that did not answer in time, unless a new one has already replaced it. If it kept
    /// running, it could later make outdated calls to EC2.
    async fn end(&self, asked: &Waiters) {
        let mut running = self.running.lock().await;
        if Arc::ptr_eq(&running.waiting, asked) {
            *lock(&running.waiting) = None;
            // The helper may have ended by itself meanwhile.
            let _ = running.process.kill().await;
        }
    }
}

impl HelperProcess {
    fn start(program: &Path, setup: &Setup) -> Result<HelperProcess, String> {
        let cannot = |why: &dyn std::fmt::Display| {
            format!(
                "cannot run {}: {why}; driver = \"ec2\" needs this program beside `rebound`",
                program.display()
            )
        };
        let mut process = Command::new(program)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| cannot(&error))?;
        let (Some(stdin), Some(stdout)) = (process.stdin.take(), process.stdout.take()) else {
            return Err(cannot(&"its pipes are missing"));
        };
        let setup = serde_json::to_string(setup).map_err(|error| cannot(&error))?;
        let (requests, asked) = mpsc::unbounded_channel();
        let waiters: Waiters = Arc::new(Mutex::new(Some(BTreeMap::new())));
        tokio::spawn(write(stdin, setup, asked));
        tokio::spawn(read(stdout, waiters.clone()));
        Ok(HelperProcess {
            requests,
            waiting: waiters,
            next: 0,
            process,
        })
    }

    fn request(&mut self, body: RequestBody) -> Result<oneshot::Receiver<ReplyBody>, CallError> {
        self.next += 1;
        let id = self.next;
        let line = serde_json::to_string(&DriverRequest { id, ask: body });
        let line =
            line.map_err(|error| CallError::Unsent(format!("a question cannot be written: {error}")))?;
        let (tell, told) = oneshot::channel();
        let gone = || CallError::Unsent(format!("{PROGRAM} has just ended"));
        lock(&self.waiting).as_mut().ok_or_else(gone)?.insert(id, tell);
        // If the send fails, the helper has ended, and `read` has dropped or will drop the caller's channel.
        let _ = self.requests.send(line);
        Ok(told)
    }
}

async fn write(mut to: ChildStdin, setup: String, mut asked: mpsc::UnboundedReceiver<String>) {
    let mut next = Some(setup);
    while let Some(mut line) = next {
        line.push('\n');
        if to.write_all(line.as_bytes()).await.is_err() || to.flush().await.is_err() {
            return;
        }
        next = asked.recv().await;
    }
}

/// Delivers the helper's replies to the callers. When the helper's output ends, drops the channels to all remaining
/// callers, so that they stop waiting.
async fn read(from: ChildStdout, waiters: Waiters) {
    let mut lines = BufReader::new(from).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        match serde_json::from_str::<DriverReply>(&line) {
            Ok(reply) => {
                let waits = lock(&waiters).as_mut().and_then(|all| all.remove(&reply.id));
                // The caller may have given up, so ignore an error.
                waits.map(|tell| tell.send(reply.answer));
            }
            Err(error) => {
                tracing::error!(%error, "{PROGRAM} wrote a line that is not a valid reply");
                break;
            }
        }
    }
    *lock(&waiters) = None;
}

#[tonic::async_trait]
impl Cloud for Ec2 {
    async fn call(&self, call: &CloudCall) -> CloudOutcome {
        // A launch or a start needs one request to EC2. Other calls may need dozens of requests in sequence, so they
        // get a longer time limit.
        let limit = match call {
            CloudCall::Launch { .. } | CloudCall::Start { .. } => CALL_TIMEOUT,
            _ => LONG_TIMEOUT,
        };
        match self.request(RequestBody::Call(call.clone()), limit).await {
            Ok(ReplyBody::Done(outcome)) => outcome,
            Ok(_) => CloudOutcome::Unknown,
            Err(CallError::Unsent(why)) => {
                tracing::warn!(why, "a call of EC2 was not made");
                // `after: 0` lets the core choose the backoff. The core would take any other value to mean that EC2
                // throttles calls.
                CloudOutcome::Retry { after: 0 }
            }
            Err(CallError::Unknown(why)) => {
                tracing::warn!(why, "the outcome of a call to EC2 is unknown");
                CloudOutcome::Failed { why }
            }
        }
    }

    async fn dry_run(&self, region: &str) -> Result<(), String> {
        let region = region.to_owned();
        match self.request(RequestBody::DryRun { region }, LONG_TIMEOUT).await {
            Ok(ReplyBody::DryRun(outcome)) => outcome,
            other => Err(unanswered(other)),
        }
    }

    async fn quotas(&self) -> Vec<Result<VcpuQuota, String>> {
        match self.request(RequestBody::Quotas, LONG_TIMEOUT).await {
            Ok(ReplyBody::Quotas(quotas)) => quotas,
            other => vec![Err(unanswered(other))],
        }
    }

    async fn inventory(&self, images: Images) -> Result<Listing, String> {
        match self.request(RequestBody::Inventory(images), LONG_TIMEOUT).await {
            Ok(ReplyBody::Inventory(listing)) => Ok(listing),
            other => Err(unanswered(other)),
        }
    }

    async fn roll(&self, home: &str, call: RollCall) -> Result<RollReply, String> {
        let home = home.to_owned();
        match self.request(RequestBody::Roll { home, call }, LONG_TIMEOUT).await {
            Ok(ReplyBody::Roll(reply)) => reply,
            other => Err(unanswered(other)),
        }
    }

    async fn prices(&self, since: Time) -> Result<Vec<ReportedPrice>, String> {
        match self.request(RequestBody::Prices { since }, LONG_TIMEOUT).await {
            Ok(ReplyBody::Prices(prices)) => prices,
            other => Err(unanswered(other)),
        }
    }
}

/// Says why a request has not got the reply that belongs to it.
fn unanswered(unwanted: Result<ReplyBody, CallError>) -> String {
    match unwanted {
        Ok(_) => format!("{PROGRAM} answered something else"),
        Err(CallError::Unsent(why) | CallError::Unknown(why)) => why,
    }
}

#[cfg(test)]
#[path = "ec2_tests.rs"]
mod tests;
