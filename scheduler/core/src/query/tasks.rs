//! Reads of a job's tasks. Their photos, results and attempts are on disk.

use std::fmt;

use super::jobs::{job_lookup, own_job};
use super::{Context, Query, page_size};
use crate::leader::Underway;
use crate::limits::RESULTS_PAGE_MAX;
use crate::reply::CommandError;
use crate::state::past::{Lookup, Take};
use crate::state::work::jobs::{Job, Phase, TaskEnd};
use crate::types::{EnvId, Fence, JobId, Time, WorkerId};

/// A page of a job's results.
#[derive(Clone, Debug)]
pub struct GetResults {
    /// The job's id.
    pub job: JobId,
    /// The first task of the page.
    pub first: u64,
    /// At most [`RESULTS_PAGE_MAX`]; 0 means that maximum.
    pub limit: u32,
}

impl Query for GetResults {
    type Output = FetchResults;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        job_lookup(cx, self.job)
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (env, job) = own_job(cx, self.job)?;
        Ok(FetchResults {
            env,
            job: self.job,
            first: self.first,
            limit: page_size(self.limit, RESULTS_PAGE_MAX),
            tasks: job.tasks,
        })
    }
}

/// Which results to read from the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchResults {
    /// The job's environment.
    pub env: EnvId,
    /// The job's id.
    pub job: JobId,
    /// The first task of the page.
    pub first: u64,
    /// The size of the page.
    pub limit: u32,
    /// How many tasks the job has.
    pub tasks: u64,
}

/// The photos that were appended to a job together with this task.
#[derive(Clone, Debug)]
pub struct GetPhotos {
    /// The job's id.
    pub job: JobId,
    /// The task's index in its job.
    pub task: u64,
}

impl Query for GetPhotos {
    type Output = FetchPhotos;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        job_lookup(cx, self.job)
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (env, job) = job_with_task(cx, self.job, self.task)?;
        Ok(FetchPhotos {
            env,
            job: self.job,
            task: self.task,
            tasks: job.tasks,
        })
    }
}

/// Which list of photos to read from the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPhotos {
    /// The job's environment.
    pub env: EnvId,
    /// The job's id.
    pub job: JobId,
    /// A task that the list has.
    pub task: u64,
    /// How many tasks the job has.
    pub tasks: u64,
}

/// One task of a job. Its result and its attempts are on the disk.
#[derive(Clone, Debug)]
pub struct GetTask {
    /// The job's id.
    pub job: JobId,
    /// The task's index in its job.
    pub task: u64,
}

impl Query for GetTask {
    type Output = TaskView;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Visits.of(cx.state.scan_job(cx.env_with_past()?, self.job))
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let GetTask { job, task } = *self;
        let (env, record) = job_with_task(cx, job, task)?;
        let assignment = cx
            .state
            .runs
            .of_task(env, job, task)
            .map(|(_, run)| (run.fence, run.worker));
        let retry = cx.state.retries.get(env, job, task);
        let state = match cx.state.jobs.task_end(env, job, task) {
            TaskEnd::Succeeded => TaskState::Succeeded,
            TaskEnd::Failed => TaskState::Failed,
            TaskEnd::Unended if record.phase == Phase::Cancelled => TaskState::Cancelled,
            TaskEnd::Unended if assignment.is_some() => TaskState::Assigned,
            TaskEnd::Unended => TaskState::Waiting,
        };
        let underway = assignment.and_then(|(fence, worker)| {
            let all = &cx.leader?.cursors.get(&worker)?.underway;
            let is_it = |photo: &&Underway| (photo.job, photo.fence, photo.task) == (job, fence, task);
            Some((cx.now, *all.iter().find(is_it)?))
        });
        let append = cx.state.jobs.append_of(env, job, task);
        Ok(TaskView {
            arrived: append
                .and_then(|(_, append)| append.arrived)
                .unwrap_or(record.opened),
            underway,
            env,
            job,
            task,
            state,
            assignment,
            attempts: retry.map_or(0, |retry| retry.attempts),
            losses: retry.map_or(0, |retry| retry.losses),
            deaths: retry.map_or(0, |retry| retry.deaths),
            not_before: retry.and_then(|retry| retry.waiting),
        })
    }
}

/// A task as the state in memory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskView {
    /// The environment of the task.
    pub env: EnvId,
    /// The job of the task.
    pub job: JobId,
    /// The task's index in its job.
    pub task: u64,
    /// The task's state.
    pub state: TaskState,
    /// While the task is assigned: its fence and the worker that holds it.
    pub assignment: Option<(Fence, WorkerId)>,
    /// Number of attempts that failed. The attempt that ended the task is not counted here, in `losses` or in `deaths`.
    pub attempts: u32,
    /// Number of attempts that a worker did not finish, because it was lost or handed the photo back.
    pub losses: u32,
    /// Number of recogniser processes that crashed or timed out while working on the task.
    pub deaths: u32,
    /// A retry of the task waits until this time.
    pub not_before: Option<Time>,
    /// When the photo was submitted.
    pub arrived: Time,
    /// How far its worker is with it, and the time from which those steps count back.
    pub underway: Option<(Time, Underway)>,
}

/// Where a task stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskState {
    /// No worker has the task.
    Waiting,
    /// A worker has the task.
    Assigned,
    /// The task has a result.
    Succeeded,
    /// The task has failed for good.
    Failed,
    /// The job was cancelled before the task ended.
    Cancelled,
}

impl TaskState {
    /// The word on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            TaskState::Waiting => "waiting",
            TaskState::Assigned => "given",
            TaskState::Succeeded => "succeeded",
            TaskState::Failed => "failed",
            TaskState::Cancelled => "cancelled",
        }
    }
}

impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A job of the caller's environment that has this task.
fn job_with_task<'a>(cx: &Context<'a>, job: JobId, task: u64) -> Result<(EnvId, &'a Job), CommandError> {
    let found = Some(own_job(cx, job)?).filter(|(_, job)| task < job.tasks);
    found.ok_or(CommandError::NotFound {
        what: "task",
        id: task,
    })
}
