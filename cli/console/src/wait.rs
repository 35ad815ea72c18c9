//! Waits until jobs have ended, and shows their progress on stderr.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{StreamExt, TryStreamExt};
use indicatif::{ProgressBar, ProgressStyle};
use rebound_client::{Client, ClientError};
use rebound_proto::v1::{Job, JobState};
use tokio::time::Instant;

use crate::exit::{Exit, Failure};
use crate::limits::{JOBS_AT_ONCE, PROGRESS_LINE_PAUSE, WATCH_PAUSE, WATCH_POLL};
use crate::output::{Format, Out, duration};
use rebound_api::jobs::is_ended;

/// How the progress of jobs is shown on stderr.
enum ProgressDisplay {
    /// A progress bar that is redrawn, when stderr is a terminal.
    Bar(ProgressBar),
    /// A new line from time to time, when stderr is not a terminal.
    Lines { last: Option<Instant> },
    /// No progress is shown.
    Nothing,
}

/// The progress of the jobs that a command waits for.
struct Progress {
    show: ProgressDisplay,
    jobs: BTreeMap<u64, Counts>,
}

/// Maximum number of job ids that a message lists. If there are more jobs, the message says how many more.
const NAMED: usize = 5;

#[derive(Clone, Copy, Default)]
struct Counts {
    tasks: u64,
    ended: u64,
    failed: u64,
    cancelled: u64,
    done: bool,
}

/// Waits until all `jobs` have ended, or fails after `limit`. Returns the jobs in the order of `jobs`.
pub async fn until_ended(
    client: &Client,
    jobs: &[u64],
    limit: Option<Duration>,
    out: &Out,
) -> Result<Vec<Job>, Failure> {
    let progress = Mutex::new(Progress::new(jobs, out));
    let heard = AtomicBool::new(false);
    let follow_one = |job: u64| {
        let (progress, heard) = (&progress, &heard);
        async move {
            let told = |job: &Job| {
                heard.store(true, Ordering::Relaxed);
                progress.lock().unwrap_or_else(|e| e.into_inner()).update(job);
            };
            follow(client, job, |job| {
                told(job);
                Ok(())
            })
            .await
        }
    };
    let all = futures_util::stream::iter(jobs.iter().copied().map(follow_one))
        .buffered(JOBS_AT_ONCE)
        .try_collect();
    let ended = match limit {
        None => all.await,
        Some(limit) => match tokio::time::timeout(limit, all).await {
            Ok(ended) => ended,
            Err(_) => Err(timed_out(jobs, limit, heard.load(Ordering::Relaxed))),
        },
    };
    progress.into_inner().unwrap_or_else(|e| e.into_inner()).finish();
    ended.inspect(|jobs: &Vec<Job>| tell_of_limits(out, jobs))
}

/// Says which of these jobs have stopped at their limit on cost, and how they go on.
pub fn tell_of_limits(out: &Out, jobs: &[Job]) {
    for Job { id, .. } in jobs.iter().filter(|job| job.stopped_at_limit && !out.quiet) {
        eprintln!(
            "Job {id} has stopped at its --max-usd. `rebound job resume {id} --max-usd USD` lets it go on."
        );
    }
}

/// Formats job ids for a message: lists the first five, and says how many more there are.
pub fn named(jobs: &[u64]) -> String {
    let (first, more) = jobs.split_at(jobs.len().min(NAMED));
    let first: Vec<String> = first.iter().map(u64::to_string).collect();
    match more.len() {
        0 => first.join(" "),
        more => format!("{} and {more} more", first.join(" ")),
    }
}

/// The error for a wait that timed out after `limit`. `heard` is true if a leader answered during the wait.
fn timed_out(jobs: &[u64], limit: Duration, heard: bool) -> Failure {
    let limit = duration(limit.as_micros() as u64);
    if !heard {
        return Failure::timeout(format!(
            "not finished after {limit}, in which no leader has answered: `rebound operator status` may say why"
        ));
    }
    let named = named(jobs);
    Failure::timeout(match jobs.len() {
        1 => format!("not finished after {limit}; job {named} keeps running"),
        _ => format!("not finished after {limit}; jobs {named} keep running"),
    })
}

/// Follows one job until it ends. Passes the job to the callback `told` at the start and after each change.
pub async fn follow(
    client: &Client,
    job: u64,
    mut told: impl FnMut(&Job) -> Result<(), Failure>,
) -> Result<Job, Failure> {
    let mut seen = 0;
    loop {
        let asked = Instant::now();
        let now = client
            .watch(job, seen, WATCH_POLL)
            .await
            .map_err(|error| about(job, error))?;
        if now.changed != seen {
            told(&now)?;
        }
        if is_ended(now.state()) {
            return Ok(now);
        }
        seen = now.changed;
        tokio::time::sleep_until(asked + WATCH_PAUSE).await;
    }
}

fn about(job: u64, error: ClientError) -> Failure {
    let failure = Failure::from(error);
    Failure {
        message: format!("job {job}: {}", failure.message),
        ..failure
    }
}

/// The exit code for jobs that have ended. A failed task takes precedence over a cancelled job.
pub fn exit_of(jobs: &[Job]) -> Exit {
    if jobs.iter().any(|job| job.failed > 0) {
        Exit::TasksFailed
    } else if jobs.iter().any(|job| job.state() == JobState::Cancelled) {
        Exit::Failed
    } else {
        Exit::Ok
    }
}

impl Progress {
    fn new(jobs: &[u64], out: &Out) -> Self {
        let show = if out.quiet || out.format != Format::Table {
            ProgressDisplay::Nothing
        } else if std::io::stderr().is_terminal() {
            let bar = ProgressBar::new(0);
            // The bar's template is a constant that a test checks. If parsing it fails anyway, the bar keeps its
            // default style.
            if let Ok(style) = ProgressStyle::with_template(TEMPLATE) {
                bar.set_style(style);
            }
            ProgressDisplay::Bar(bar)
        } else {
            ProgressDisplay::Lines { last: None }
        };
        Self {
            show,
            jobs: jobs.iter().map(|job| (*job, Counts::default())).collect(),
        }
    }

    fn update(&mut self, job: &Job) {
        let ended = job.succeeded + job.failed + job.cancelled;
        let done = is_ended(job.state());
        self.jobs.insert(
            job.id,
            Counts {
                tasks: job.tasks,
                ended,
                failed: job.failed,
                cancelled: job.cancelled,
                done,
            },
        );
        let sum = |part: fn(&Counts) -> u64| self.jobs.values().map(part).sum::<u64>();
        let (tasks, ended, failed) = (sum(|c| c.tasks), sum(|c| c.ended), sum(|c| c.failed));
        let cancelled = sum(|c| c.cancelled);
        let all_done = self.jobs.values().all(|counts| counts.done);
        match &mut self.show {
            ProgressDisplay::Nothing => {}
            ProgressDisplay::Bar(bar) => {
                bar.set_length(tasks);
                bar.set_position(ended);
                bar.set_message(if failed > 0 {
                    format!("{failed} failed")
                } else {
                    String::new()
                });
            }
            ProgressDisplay::Lines { last } => {
                let now = Instant::now();
                if all_done || last.is_none_or(|last| now - last >= PROGRESS_LINE_PAUSE) {
                    *last = Some(now);
                    let done = ended - cancelled;
                    match cancelled {
                        0 => eprintln!("{done} of {tasks} photos, {failed} failed"),
                        _ => eprintln!("{done} of {tasks} photos, {failed} failed, {cancelled} cancelled"),
                    }
                }
            }
        }
    }

    fn finish(self) {
        if let ProgressDisplay::Bar(bar) = self.show {
            bar.abandon();
            // End the bar's line, since the bar leaves the cursor on it.
            eprintln!();
        }
    }
}

const TEMPLATE: &str = "{bar:40} {pos}/{len} photos  {per_sec}  {elapsed}  {msg}";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_has_a_style() {
        assert!(ProgressStyle::with_template(TEMPLATE).is_ok());
    }

    #[test]
    fn jobs_that_ended_have_an_exit_code() {
        let job = |state: JobState, failed| Job {
            state: state as i32,
            failed,
            ..Default::default()
        };
        assert_eq!(exit_of(&[job(JobState::Done, 0)]), Exit::Ok);
        assert_eq!(
            exit_of(&[job(JobState::Done, 0), job(JobState::Cancelled, 0)]),
            Exit::Failed
        );
        assert_eq!(
            exit_of(&[job(JobState::Cancelled, 0), job(JobState::Done, 1)]),
            Exit::TasksFailed
        );
    }
}
