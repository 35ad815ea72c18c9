//! The command with results that a worker reports. A result counts only if it is of the task's current attempt: the one
//! with the current fence. Each task gets at most one final outcome. Start with [`State::record_results`].

use bytes::Bytes;
use rebound_proto::agent::Steps;
use rebound_proto::answer_file;

use super::jobs::TaskEnd;
use super::retries::Retry;
use super::runs::{Run, RunKey};
use crate::command::TaskResults;
use crate::event::{Cause, Fact, Verdict};
use crate::records::kept::{AttemptRecord, LogRecord, ResultsRecord};
use crate::records::key::{attempt_key, log_key, result_key};
use crate::records::rows::{Row, Rows};
use crate::records::table::encode;
use crate::reply::{CommandError, Reply, RunVerdict};
use crate::state::{Context, State};
use crate::types::{EnvId, Fence, JobId, SpecId, Time, WorkerId};

/// Attempts of consecutive tasks that ended in the same way.
pub(crate) struct EndedAttempts {
    pub env: EnvId,
    pub job: JobId,
    first: u64,
    fence: Fence,
    pub worker: WorkerId,
    pub cause: Option<Cause>,
    pub rows: Rows,
    pub is_excused: bool,
    version: Option<[u8; 4]>,
    /// Empty, or one for each row.
    steps: Vec<Steps>,
}

/// How one attempt has failed.
#[derive(Clone, Copy)]
struct FailedAttempt<'a> {
    cause: Cause,
    row: Row<'a>,
    is_excused: bool,
    version: Option<[u8; 4]>,
    steps: Steps,
}

/// An attempt that ended without a result.
pub(crate) struct LostAttempt<'a> {
    pub worker: WorkerId,
    pub fence: Fence,
    pub cause: Cause,
    pub message: &'a [u8],
    /// True if the attempt counts neither as failed nor as lost.
    pub is_excused: bool,
    pub steps: Steps,
}

impl State {
    pub(crate) fn record_results(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
        reports: &[TaskResults],
    ) -> Result<Reply, CommandError> {
        let mut verdicts = Vec::with_capacity(reports.len());
        for report in reports {
            let mut at = report.first;
            while at < report.end() {
                let (count, verdict) = self.record_some(context, worker, report, at);
                add_verdict(&mut verdicts, report, at, count, verdict);
                at += count;
            }
        }
        Ok(Reply::Ended { worker, verdicts })
    }

    /// Judges one or more tasks of a report, beginning at the task index `at`, and records their outcomes if they
    /// count. Returns the number of these tasks and their common verdict.
    fn record_some(
        &mut self,
        context: &mut Context,
        worker: WorkerId,
        report: &TaskResults,
        at: u64,
    ) -> (u64, Verdict) {
        let (job, fence) = (report.job, report.fence);
        let env = self.jobs.get(job).map(|(env, _)| env);
        let held = env.and_then(|env| self.runs.of_task(env, job, at).map(|(key, run)| (env, key, run)));
        if let Some((env, key, run)) = held
            && run.fence == fence
            && run.worker == worker
        {
            let count = report.end().min(key.last + 1) - at;
            let ended = ended_of(report, env, run.worker, at, count);
            self.keep_logs(context, report, &ended);
            self.watch_version(context, &ended);
            self.end_run(context, key, &ended);
            return (count, Verdict::Recorded);
        }
        let verdict = env.map_or(Verdict::Stale, |env| self.verdict_on_past(env, job, at, fence));
        if verdict == Verdict::Stale {
            self.meta_mut().stale_refused += 1;
        }
        let fact = Fact::Refused {
            worker,
            first: at,
            count: 1,
            fence,
            verdict,
        };
        context.emit(env.unwrap_or_default(), Some(job), fact);
        (1, verdict)
    }

    /// Keeps what the recogniser has printed during these attempts of a report.
    fn keep_logs(&mut self, context: &mut Context, report: &TaskResults, ended: &EndedAttempts) {
        let logs = report.logs.iter().skip((ended.first - report.first) as usize);
        for (task, text) in (ended.first..ended.first + ended.rows.len()).zip(logs) {
            if text.is_empty() {
                continue;
            }
            let record = LogRecord {
                worker: ended.worker,
                cause: ended.cause,
                at: context.at,
                text: text.clone(),
            };
            let (key, value) = (
                log_key(ended.env, ended.job, task, context.index),
                encode(&record),
            );
            self.jobs
                .get_mut(ended.env, ended.job)
                .expect("a run's job")
                .keep(&key, &value);
            context.kept.push((key, value));
        }
    }

    /// The verdict on a result that is not of the current attempt: already recorded, or stale.
    fn verdict_on_past(&self, env: EnvId, job: JobId, task: u64, fence: Fence) -> Verdict {
        let ended = self.jobs.task_end(env, job, task) != TaskEnd::Unended;
        // Without a retry record the task was given only once, so the recorded result came from this attempt.
        let last = self
            .retries
            .get(env, job, task)
            .is_none_or(|retry| retry.fence == fence);
        if ended && last {
            Verdict::AlreadyRecorded
        } else {
            Verdict::Stale
        }
    }

    /// Records the outcomes of current attempts, all of one run.
    fn end_run(&mut self, context: &mut Context, key: RunKey, ended: &EndedAttempts) {
        self.count_for_worker(ended.worker, ended.cause, ended.rows.len());
        self.account_attempts(context, ended);
        let Some(cause) = ended.cause else {
            return self.end_tasks(context, key, ended);
        };
        for (at, row) in ended.rows.iter().enumerate() {
            let task = ended.first + at as u64;
            // Each failure may split the run, so look up the run of each task again.
            let (key, run) = self
                .runs
                .of_task(ended.env, ended.job, task)
                .expect("held by one run");
            let failed = FailedAttempt {
                cause,
                row,
                is_excused: ended.is_excused,
                version: ended.version,
                steps: ended.steps.get(at).copied().unwrap_or_default(),
            };
            self.fail(context, key, &run, task, failed);
        }
    }

    /// Handles a current attempt that gave no result: the task is tried again, or fails for good.
    fn fail(&mut self, context: &mut Context, key: RunKey, run: &Run, task: u64, failed: FailedAttempt) {
        let FailedAttempt {
            cause,
            row,
            is_excused,
            version,
            steps,
        } = failed;
        let job = self.jobs.get_in(key.env, key.job).expect("a run's job");
        let tried = self.attempts_so_far(key.env, key.job, task);
        let allowed = self.attempts_allowed(job.spec);
        let over = if cause.is_loss() {
            u64::from(tried.losses) + 1 > self.meta().settings.max_losses
        } else {
            cause.is_final() || u64::from(tried.attempts) + 1 >= allowed
        };
        let over = over && !is_excused;
        let deaths = u64::from(tried.deaths) + u64::from(cause.is_death());
        let quarantined = cause.is_death() && deaths >= self.meta().settings.max_deaths;
        let last_words;
        let (cause, row) = if quarantined {
            last_words = quarantine_message(deaths, row.output);
            let output = &last_words[..];
            (Cause::Quarantined, Row { output, ..row })
        } else {
            (cause, row)
        };
        let dropped = !over && !quarantined && self.is_dropped(job, task);
        let cause = if dropped { Cause::Dropped } else { cause };
        if over || quarantined || dropped {
            let ended = EndedAttempts {
                env: key.env,
                job: key.job,
                first: task,
                fence: run.fence,
                worker: run.worker,
                cause: Some(cause),
                rows: Rows::one(row),
                is_excused,
                version,
                steps: Vec::from_iter((steps != Steps::default()).then_some(steps)),
            };
            self.end_tasks(context, key, &ended);
        } else {
            let lost = LostAttempt {
                worker: run.worker,
                fence: run.fence,
                cause,
                message: row.output,
                is_excused,
                steps,
            };
            self.requeue_task(context, key.env, key, task, &lost);
        }
    }

    fn attempts_allowed(&self, spec: SpecId) -> u64 {
        match self.specs.get(spec).map_or(0, |spec| spec.max_attempts) {
            0 => self.meta().settings.max_attempts,
            asked => u64::from(asked),
        }
    }

    /// True if a task that has failed fails for good with one more failure of that kind.
    pub(crate) fn is_last_attempt(&self, id: JobId, task: u64) -> bool {
        self.jobs.get(id).is_some_and(|(env, job)| {
            let (tried, settings) = (self.attempts_so_far(env, id, task), &self.meta().settings);
            let is_last = |so_far: u32, allowed: u64| so_far > 0 && u64::from(so_far) + 1 >= allowed;
            is_last(tried.attempts, self.attempts_allowed(job.spec))
                || is_last(tried.deaths, settings.max_deaths)
                || is_last(tried.losses, settings.max_losses + 1)
        })
    }

    fn count_for_worker(&mut self, worker: WorkerId, cause: Option<Cause>, count: u64) {
        let Some(worker) = self.workers.get_mut(worker) else {
            return;
        };
        match cause {
            None => worker.succeeded += count,
            Some(cause) if cause.is_loss() || (cause.is_excusable() && cause != Cause::Setup) => {}
            Some(_) => worker.failed += count,
        }
    }

    fn attempts_so_far(&self, env: EnvId, job: JobId, task: u64) -> Retry {
        self.retries.get(env, job, task).unwrap_or_default()
    }

    /// Drops a late task of a worker whose session ends because the cluster is restored. The task ends without a
    /// result.
    pub(crate) fn drop_held(&mut self, context: &mut Context, key: RunKey, task: u64, lost: &LostAttempt) {
        let row = Row {
            started: Time(0),
            ended: Time(0),
            output: lost.message,
        };
        let ended = EndedAttempts {
            env: key.env,
            job: key.job,
            first: task,
            fence: lost.fence,
            worker: lost.worker,
            cause: Some(Cause::Dropped),
            rows: Rows::one(row),
            is_excused: false,
            version: None,
            steps: Vec::new(),
        };
        self.end_tasks(context, key, &ended);
    }

    /// Records the final outcome of tasks of one run.
    fn end_tasks(&mut self, context: &mut Context, key: RunKey, ended: &EndedAttempts) {
        let (env, id, count) = (ended.env, ended.job, ended.rows.len());
        self.runs.release(key, ended.first, count);
        let end = if ended.cause.is_none() {
            TaskEnd::Succeeded
        } else {
            TaskEnd::Failed
        };
        self.jobs.set_ends(env, id, ended.first, count, end);
        self.keep_results(context, ended);
        let late = self.late_now(env, id, ended.first, count, context.at);
        let job = self.jobs.get_mut(env, id).expect("a run's job");
        job.assigned -= count;
        job.late += late;
        if ended.cause == Some(Cause::Dropped) {
            job.dropped += count;
        }
        let mut counts = self.environments.counts_mut(env);
        counts.assigned -= count;
        match end {
            TaskEnd::Succeeded => (job.succeeded += count, counts.succeeded += count),
            _ => (job.failed += count, counts.failed += count),
        };
        drop(counts);
        emit_recorded(context, ended);
        self.judge_trial(context, env, id, Some(ended));
        self.finish_if_ended(context, env, id);
        self.requeue(env, id);
    }

    fn keep_results(&mut self, context: &mut Context, ended: &EndedAttempts) {
        let record = ResultsRecord {
            fence: ended.fence,
            worker: ended.worker,
            cause: ended.cause,
            recorded: context.at,
            rows: ended.rows.clone(),
            version: ended.version,
            steps: ended.steps.clone(),
        };
        // Only agents that name their version make such results. These are short, so they are never compressed.
        if ended.version.is_some() && ended.rows.iter().any(|row| answer_file(row.output).is_some()) {
            self.answer_jobs.insert((ended.env, ended.job), ());
        }
        let (key, value) = (result_key(ended.env, ended.job, ended.first), encode(&record));
        let job = self.jobs.get_mut(ended.env, ended.job).expect("a known job");
        job.keep(&key, &value);
        job.changed = context.id;
        context.kept.push((key, value));
    }

    /// Puts a task back into the queue. The task first waits if its attempt failed (retry backoff), or if the photo is
    /// a suspect whose worker was lost.
    pub(crate) fn requeue_task(
        &mut self,
        context: &mut Context,
        env: EnvId,
        key: RunKey,
        task: u64,
        lost: &LostAttempt,
    ) {
        let mut retry = self.attempts_so_far(env, key.job, task);
        let settings = &self.meta().settings;
        let wait = match lost.cause {
            // The lost worker may still work on the photo, and a suspect photo must never be with two workers.
            Cause::WorkerLost if retry.deaths > 0 => settings.suspect_wait,
            // The leader decides when an excused photo is tried again.
            cause if cause.is_loss() || lost.is_excused => 0,
            _ => settings.backoff(retry.attempts + 1),
        };
        if lost.cause.is_loss() {
            retry.losses += 1;
        } else if !lost.is_excused {
            retry.attempts += 1;
        }
        retry.deaths += u32::from(lost.cause.is_death());
        let not_before = Time(context.at.0.saturating_add(wait));
        self.runs.release(key, task, 1);
        retry.fence = lost.fence;
        retry.waiting = Some(not_before);
        self.retries.wait(env, key.job, task, retry);
        let record = AttemptRecord {
            fence: lost.fence,
            worker: lost.worker,
            cause: lost.cause,
            message: Bytes::copy_from_slice(lost.message),
            at: context.at,
            steps: lost.steps,
        };
        let (kept_key, value) = (attempt_key(env, key.job, task, context.index), encode(&record));
        let job = self.jobs.get_mut(env, key.job).expect("a run's job");
        job.keep(&kept_key, &value);
        job.assigned -= 1;
        job.changed = context.id;
        context.kept.push((kept_key, value));
        let mut counts = self.environments.counts_mut(env);
        counts.assigned -= 1;
        counts.waiting += 1;
        drop(counts);
        let fact = Fact::Requeued {
            worker: lost.worker,
            task,
            fence: lost.fence,
            cause: lost.cause,
            not_before,
        };
        context.emit(env, Some(key.job), fact);
        self.end_backoffs(context.at);
        self.requeue(env, key.job);
    }

    /// Frees the tasks of a worker whose session ends. They go back into the queue. A task fails for good instead if
    /// too many of its attempts were lost, or if it is late and its job drops late photos. Returns how many tasks the
    /// worker held.
    pub(crate) fn free_worker(&mut self, context: &mut Context, worker: WorkerId) -> u64 {
        let mut freed = 0;
        let row = Row {
            started: Time(0),
            ended: context.at,
            output: b"the worker was lost",
        };
        let lost = FailedAttempt {
            cause: Cause::WorkerLost,
            row,
            is_excused: false,
            version: None,
            steps: Steps::default(),
        };
        for (key, run) in self.runs.of_worker(worker) {
            for task in run.first..=key.last {
                let (now_key, now) = self.runs.of_task(key.env, key.job, task).expect("still held");
                self.fail(context, now_key, &now, task, lost);
                freed += 1;
            }
        }
        freed
    }
}

/// Copies `count` attempts from a report, beginning at the task index `at`.
fn ended_of(report: &TaskResults, env: EnvId, worker: WorkerId, at: u64, count: u64) -> EndedAttempts {
    let steps = report.steps.iter().skip((at - report.first) as usize);
    EndedAttempts {
        env,
        job: report.job,
        first: at,
        fence: report.fence,
        worker,
        cause: report.cause,
        rows: report.rows.slice(at - report.first, count),
        is_excused: report.is_excused,
        version: report.version,
        steps: Vec::from_iter(steps.take(count as usize).copied()),
    }
}

fn quarantine_message(deaths: u64, last: &[u8]) -> Vec<u8> {
    let mut message =
        format!("{deaths} recognisers' processes ended with this photo; the last: ").into_bytes();
    message.extend_from_slice(last);
    message
}

fn emit_recorded(context: &mut Context, ended: &EndedAttempts) {
    let fact = Fact::Recorded {
        worker: ended.worker,
        first: ended.first,
        count: ended.rows.len(),
        fence: ended.fence,
        cause: ended.cause,
    };
    context.emit(ended.env, Some(ended.job), fact);
}

/// Adds a verdict on tasks. If the last verdict is the same and its tasks come directly before these, the two are
/// merged.
fn add_verdict(
    verdicts: &mut Vec<RunVerdict>,
    report: &TaskResults,
    first: u64,
    count: u64,
    verdict: Verdict,
) {
    let (job, fence) = (report.job, report.fence);
    match verdicts.last_mut() {
        Some(last)
            if (last.job, last.fence, last.verdict) == (job, fence, verdict)
                && last.first + last.count == first =>
        {
            last.count += count;
        }
        _ => verdicts.push(RunVerdict {
            job,
            first,
            count,
            fence,
            verdict,
        }),
    }
}
