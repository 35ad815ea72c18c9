//! Chooses jobs by name, label and state, for `rebound job list`, `cancel` and `retry`.

use std::io::{self, IsTerminal};

use clap::{Args, ValueEnum};
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::counted;
use rebound_core::limits::LIST_MAX;
use rebound_proto::v1::{Job, JobState, Label, ListRequest};

use crate::spec::{self, ValueError};

/// The job states that `--state` accepts, named as in the program's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum State {
    /// It takes more photos
    Open,
    /// It has all its photos, and some have not ended
    Closed,
    /// It is closed, and no worker holds any of its photos
    Waiting,
    /// It is closed, and workers hold some of its photos
    Running,
    /// All its photos have ended
    Done,
    /// It was cancelled
    Cancelled,
}

impl State {
    fn is_of(self, job: &Job) -> bool {
        let fits = match self {
            State::Waiting => job.given == 0,
            State::Running => job.given > 0,
            _ => true,
        };
        fits && self.wire() == job.state()
    }

    fn wire(self) -> JobState {
        match self {
            State::Open => JobState::Open,
            State::Closed | State::Waiting | State::Running => JobState::Closed,
            State::Done => JobState::Done,
            State::Cancelled => JobState::Cancelled,
        }
    }
}

/// Options that choose jobs. A job must match all of them.
#[derive(Clone, Debug, Default, Args)]
#[group(id = "selection", multiple = true)]
pub struct Selection {
    /// Only jobs of this name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Only jobs with this label. May be repeated: jobs with all of them
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<Label>,
    /// Only jobs in this state. May be repeated: jobs in any of them
    #[arg(long = "state", value_name = "STATE", value_enum)]
    states: Vec<State>,
    /// Whether to look beyond the caller's environment. Only `job list` offers this.
    #[arg(skip)]
    pub all_environments: bool,
}

/// Parses `KEY=VALUE`.
pub fn label(text: &str) -> Result<Label, String> {
    spec::label(text).map_err(|ValueError(why)| why)
}

/// Jobs that were found, newest first.
pub struct MatchedJobs {
    /// The matching jobs, up to the requested limit.
    pub jobs: Vec<Job>,
    /// Whether more jobs may match.
    pub more: bool,
}

impl Selection {
    /// Chooses all jobs with this label.
    pub fn of_label(label: Label) -> Selection {
        Selection {
            labels: vec![label],
            ..Selection::default()
        }
    }

    fn matches(&self, job: &Job) -> bool {
        let spec = job.spec.clone().unwrap_or_default();
        self.name.as_ref().is_none_or(|name| spec.name == *name)
            && self.labels.iter().all(|label| spec.labels.contains(label))
            && (self.states.is_empty() || self.states.iter().any(|state| state.is_of(job)))
    }

    /// Finds the newest `limit` jobs that match and are newer than the job `after`.
    pub async fn find(&self, client: &Client, after: u64, limit: usize) -> Result<MatchedJobs, Failure> {
        let mut request = ListRequest {
            name: self.name.clone().unwrap_or_default(),
            labels: self.labels.clone(),
            states: self.states.iter().map(|state| state.wire().into()).collect(),
            all_environments: self.all_environments,
            ..ListRequest::default()
        };
        let mut jobs = Vec::new();
        loop {
            let missing = u32::try_from(limit - jobs.len()).unwrap_or(u32::MAX);
            request.limit = missing.min(LIST_MAX);
            let page = client.find(&request).await?;
            // Filter on the client too: the request's filter cannot distinguish `waiting` from `running`, and older
            // servers ignore the request's filters.
            jobs.extend(
                page.jobs
                    .into_iter()
                    .filter(|job| job.id > after && self.matches(job)),
            );
            request.before = page.next;
            let more = page.next > after + 1;
            if !more || jobs.len() >= limit {
                return Ok(MatchedJobs { jobs, more });
            }
        }
    }

    /// Finds the jobs that match and can be cancelled. Unless `yes` is set, says how many there are and asks whether to
    /// go on. Returns the jobs' ids, or none if the user declines.
    pub async fn find_cancellable(mut self, ctx: &mut Context, yes: bool) -> Result<Vec<u64>, Failure> {
        let live = [State::Open, State::Closed, State::Waiting, State::Running];
        if self.states.is_empty() {
            self.states.extend([State::Open, State::Closed]);
        }
        if let Some(state) = self.states.iter().find(|state| !live.contains(state)) {
            let why = format!("jobs that are {state:?} have ended, and cannot be cancelled").to_lowercase();
            return Err(Failure::usage(why).at("--state"));
        }
        let found = self.find(&ctx.client(), 0, usize::MAX).await?.jobs;
        if found.is_empty() {
            ctx.out.note("No job that could be cancelled matches.");
            return Ok(Vec::new());
        }
        let unended = |job: &Job| {
            job.tasks
                .saturating_sub(job.succeeded + job.failed + job.cancelled)
        };
        let (jobs, photos) = (found.len() as u64, found.iter().map(unended).sum());
        let what = format!("{} with {} to do", counted(jobs, "job"), counted(photos, "photo"));
        if !yes && !ask_yes_no(&format!("Cancel {what}?"))? {
            ctx.out.note("Nothing was cancelled.");
            return Ok(Vec::new());
        }
        Ok(found.iter().map(|job| job.id).collect())
    }
}

/// The environment of a job that is not in the caller's, if the caller is an admin. `None` also if a call fails.
pub async fn environment_of(client: &Client, job: u64) -> Option<String> {
    // Ask for the role first: a refused call would appear in the audit log.
    let caller = client
        .who_am_i()
        .await
        .ok()
        .filter(|caller| caller.role == "admin")?;
    let request = ListRequest {
        before: job.saturating_add(1),
        limit: 1,
        all_environments: true,
        ..ListRequest::default()
    };
    let found = client.find(&request).await.ok()?.jobs.pop()?;
    (found.id == job && found.environment != caller.environment).then_some(found.environment)
}

/// Asks the user a question on the terminal. Only `y` and `yes` agree. Without a terminal nobody can answer: the call
/// fails with a usage error that names `--yes`.
pub fn ask_yes_no(question: &str) -> Result<bool, Failure> {
    if !io::stdin().is_terminal() {
        let why = format!("{question} Nobody can answer here: add --yes to go on");
        return Err(Failure::usage(why).at("--yes"));
    }
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure::failed(format!("the answer cannot be read: {error}")))?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
