//! The command that lets a cancelled job go on. Its results stay, and its other tasks wait again.

use serde::{Deserialize, Serialize};

use super::jobs::{Job, Phase};
use crate::command::{Deadline, Spec};
use crate::event::Fact;
use crate::limits::SPECS_MAX;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Fence, JobId, MicroUsd};

/// A cancelled job, and what changes when it goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeJob {
    /// The job.
    pub job: JobId,
    /// What runs the remaining tasks; empty: the same version as before.
    pub recogniser: String,
    /// [`Deadline::None`]: the job gets as much time as it had left, or as it had at first if none was left.
    pub deadline: Deadline,
    /// A new limit on the job's whole cost; 0 removes it.
    pub max_cost: Option<MicroUsd>,
}

fn refused(field: &'static str, why: String) -> CommandError {
    CommandError::Invalid { field, why }
}

impl State {
    pub(crate) fn resume_job(
        &mut self,
        context: &mut Context,
        resume: &ResumeJob,
    ) -> Result<Reply, CommandError> {
        let id = resume.job;
        let env = self.own_job(context, id)?;
        let job = self.jobs.get_in(env, id).expect("just found");
        self.check_resumable(env, job, resume)?;
        let mut spec = self.resumed_spec(env, job, &resume.recogniser)?;
        if job.phase != Phase::Cancelled {
            return self.resumed_before(env, job, resume, &spec);
        }
        let unended = job.cancelled();
        self.check_job_quota(env)?;
        self.check_photo_quota(env, unended)?;
        self.check_cluster_limits(unended, job.bytes)?;
        spec.held_until = self.holds_until(env);
        let due = deadline(job, resume.deadline).after_hold(context.at, spec.held_until);
        let (before, mib) = (job.spec, self.learnt_memory(env, &spec.recogniser).mib);
        let spec = self.specs.acquire(env, &spec, context.index, mib);
        let spec = spec.ok_or(CommandError::TooMany {
            field: "spec",
            limit: SPECS_MAX as u64,
            what: "different specs",
        })?;
        self.specs.release(env, before);
        self.jobs.reopen(env, id, spec, due);
        self.jobs.get_mut(env, id).expect("just found").changed = context.id;
        self.bulk.job_resumed(env, id, resume.max_cost);
        self.retry_interrupted(context, env, id);
        self.environments.count_job(env, true);
        self.environments.record_submit(env, context.at);
        let mut counts = self.environments.counts_mut(env);
        counts.cancelled -= unended;
        counts.waiting += unended;
        drop(counts);
        context.emit(env, Some(id), Fact::JobResumed { unended });
        self.finish_if_ended(context, env, id);
        self.requeue(env, id);
        Ok(Reply::Job { job: id })
    }

    fn check_resumable(&self, env: EnvId, job: &Job, resume: &ResumeJob) -> Result<(), CommandError> {
        let id = resume.job;
        let pushed = self.specs.get(job.spec).and_then(|spec| spec.pushed);
        if self.visit_of(env, id).is_some() || pushed.is_some_and(|pushed| pushed.is_trial) {
            return Err(refused(
                "job",
                format!("job {id} belongs to a visit or a trial, and cannot go on"),
            ));
        }
        if job.phase != Phase::Cancelled {
            return Ok(());
        }
        if let Some(total) = self.bulk.total(env, id).filter(|total| job.tasks < *total) {
            let why = format!(
                "only {} of the {total} tasks of job {id} had arrived when it stopped; submit them again, with \
                 --skip-done if it has a destination",
                job.tasks
            );
            return Err(refused("job", why));
        }
        let limit = resume
            .max_cost
            .or(self.bulk.get(env, id).map(|bulk| bulk.terms.max_cost));
        match limit.filter(|limit| (1..=job.cost).contains(&limit.0) && job.cancelled() > 0) {
            Some(_) => {
                let why = format!(
                    "job {id} has cost {} so far; name a higher limit with --max-usd",
                    MicroUsd(job.cost)
                );
                Err(refused("max_usd", why))
            }
            None => Ok(()),
        }
    }

    /// The spec that a job gets with this recogniser, or with its own if that is empty.
    fn resumed_spec(&self, env: EnvId, job: &Job, recogniser: &str) -> Result<Spec, CommandError> {
        let mut own = self.specs.get(job.spec).expect("a job's spec").clone();
        own.resources.memory_mib = self.specs.stated_mib(job.spec);
        let mut asked = self.recognisers.asked_for(&own);
        if !recogniser.is_empty() {
            recogniser.clone_into(&mut asked.recogniser);
        }
        let spec = self.complete_spec(env, &asked, None)?.into_owned();
        if recogniser.is_empty() && own.pushed.is_some() && spec.pushed.is_none() {
            let why = format!("{} was deleted; name another with --recogniser", own.recogniser);
            return Err(refused("recogniser", why));
        }
        Ok(spec)
    }

    /// Answers a request for a job that is not cancelled. It may be a repeated one, but must not ask for a change.
    fn resumed_before(
        &self,
        env: EnvId,
        job: &Job,
        resume: &ResumeJob,
        spec: &Spec,
    ) -> Result<Reply, CommandError> {
        let id = resume.job;
        let limit = self
            .bulk
            .get(env, id)
            .map_or(MicroUsd(0), |bulk| bulk.terms.max_cost);
        let has_spec = |own: &Spec| resume.recogniser.is_empty() || own.recogniser == spec.recogniser;
        if self.specs.get(job.spec).is_some_and(has_spec)
            && resume.max_cost.is_none_or(|asked| asked == limit)
        {
            return Ok(Reply::Job { job: id });
        }
        Err(refused(
            "job",
            format!("job {id} is not cancelled; only a cancelled job can go on with other terms"),
        ))
    }

    /// Puts the tasks back into the queue that workers held, or that waited for another attempt, when the job stopped.
    fn retry_interrupted(&mut self, context: &Context, env: EnvId, id: JobId) {
        let job = self.jobs.get_in(env, id).expect("a resumed job");
        let unended = self.jobs.ranges((env, id), 0..job.fresh, false).flatten();
        let wait = self.meta().settings.suspect_wait;
        for task in Vec::from_iter(unended.filter(|task| !job.is_never_assigned(*task))) {
            let mut retry = self.retries.get(env, id, task).unwrap_or_default();
            // A worker may not have heard of the cancel, and a suspect must never be with two workers.
            let wait = if retry.deaths > 0 { wait } else { 0 };
            retry.waiting = Some(crate::types::Time(context.at.0.saturating_add(wait)));
            // No attempt has this fence, so the results of all earlier ones are stale.
            retry.fence = Fence(context.index);
            (retry.attempts, retry.losses) = (0, 0);
            self.retries.wait(env, id, task, retry);
        }
        self.end_backoffs(context.at);
    }
}

fn deadline(job: &Job, asked: Deadline) -> Deadline {
    match (asked, job.deadline.zip(job.ended)) {
        (Deadline::None, Some((due, ended))) if ended < due => Deadline::In(due.0 - ended.0),
        (Deadline::None, Some((due, _))) => Deadline::In(due.0.saturating_sub(job.opened.0).max(1)),
        _ => asked,
    }
}
