//! Answers reads from the state in memory, or says what the replica's caller must read from the disk.

use super::Replica;
use crate::leader::brake::Trouble;
use crate::leader::outlook::Outlook;
use crate::limits::{AUDIT_PAGE_MAX, LIST_LOOK_MAX, LIST_MAX, RESULTS_PAGE_MAX};
use crate::replica::io::{Answer, Fetch, Heard, JobFilter, JobView, Read, TaskView, WorkerView};
use crate::reply::Rejected;
use crate::state::cluster::environments::Environment;
use crate::state::work::jobs::{Job, Phase, TaskEnd};
use crate::state::work::workers::Worker;
use crate::types::{EnvId, Index, InstanceId, JobId, WorkerId};

impl JobView {
    /// Removes what would tell a caller about other environments.
    pub fn for_tenant(self) -> JobView {
        JobView {
            waiting_for: self.tenant_waits_for,
            outlook: self.outlook.and_then(Outlook::for_tenant),
            ..self
        }
    }
}

impl Replica {
    /// Answers a read. Jobs of other environments are reported as not found.
    pub(super) fn look(&self, environment: &str, read: &Read) -> Result<Answer, Rejected> {
        match *read {
            Read::Job { job, seen } => {
                let mut view = self.job_view(environment, job).ok_or(unknown(job))?;
                // Leave out the estimate if the client watches the job: such a read is answered at every change, and an
                // estimate each time would cost too much.
                if seen == 0
                    && let Some((env, _)) = self.own(environment, job)
                {
                    view.outlook = self.outlook(env, job);
                }
                Ok(Answer::Job(Box::new(view)))
            }
            Read::Jobs {
                before,
                limit,
                ref filter,
            } => Ok(self.jobs(environment, before, limit, filter)),
            Read::Results { job, first, limit } => {
                let (env, record) = self.own(environment, job).ok_or(unknown(job))?;
                let limit = if limit == 0 {
                    RESULTS_PAGE_MAX
                } else {
                    limit.min(RESULTS_PAGE_MAX)
                };
                Ok(Answer::Fetch(Fetch::Results {
                    env,
                    job,
                    first,
                    limit,
                    tasks: record.tasks,
                }))
            }
            Read::Photos { job, task } => {
                let (env, record) = self.own(environment, job).ok_or(unknown(job))?;
                let tasks = record.tasks;
                match task < tasks {
                    true => Ok(Answer::Fetch(Fetch::Photos {
                        env,
                        job,
                        task,
                        tasks,
                    })),
                    false => Err(Rejected::NotFound {
                        what: "task",
                        id: task,
                    }),
                }
            }
            Read::Task { job, task } => self.task(environment, job, task),
            Read::Held {
                ref worker,
                job,
                given,
            } => self.held(worker, job, given).ok_or(unknown(job)),
            Read::Settings => Ok(Answer::Settings(self.state.meta().settings.clone())),
            Read::Environments => Ok(self.environments()),
            Read::Members => Ok(self.member_views()),
            Read::Pools => Ok(Answer::Pools(Box::new(self.pools_view()))),
            Read::Forecast => Ok(Answer::Forecast(Box::new(self.forecast_view()))),
            Read::Costs { jobs } => Ok(Answer::Costs(Box::new(self.cost_view(environment, jobs)))),
            Read::Decisions { until } => Ok(Answer::Decisions(Box::new(self.decisions_view(until)))),
            Read::Policies => Ok(Answer::Policies(Box::new(self.policies_view()))),
            Read::Access => Ok(self.access_view()),
            Read::Audit { first, limit } => {
                let span = self.state.audit().span();
                Ok(Answer::Fetch(Fetch::Audit {
                    first: first.max(span.first),
                    limit: if limit == 0 {
                        AUDIT_PAGE_MAX
                    } else {
                        limit.min(AUDIT_PAGE_MAX)
                    },
                    span,
                }))
            }
            Read::Document {
                ref name,
                revision,
                part,
            } => self.document(environment, name, revision, part),
            Read::Upload { ref name, upload } => self.upload(environment, name, upload),
            Read::Documents {
                ref prefix,
                ref after,
                limit,
                unsent,
            } => Ok(self.documents(environment, prefix, after, limit, unsent)),
            Read::Revisions { ref name } => Ok(self.revisions(environment, name)),
            Read::Visit { ref visit } => self.visit(environment, visit),
            Read::Visits { ref after, limit } => Ok(self.visits(environment, after, limit)),
            Read::Fleet => Ok(Answer::Fleet(Box::new(self.fleet_view()))),
            Read::Workers { own } => Ok(Answer::Workers(self.worker_views(own.then_some(environment)))),
        }
    }

    /// The answer to [`Read::Held`]; `None` if the worker holds no such run.
    fn held(&self, worker: &str, job: JobId, given: Index) -> Option<Answer> {
        let runs = self.state.runs.of_worker(self.state.workers.named(worker)?);
        let (key, _) = runs
            .iter()
            .find(|(key, run)| key.job == job && run.given.0 == given)?;
        let environment = self.state.environments.get(key.env)?.name.clone();
        Some(Answer::Held { environment })
    }

    /// All workers. If `environment` is set, only workers that hold its photos or whose machines were bought for it.
    /// Counts that could reveal other environments' work are then cleared.
    fn worker_views(&self, environment: Option<&str>) -> Vec<WorkerView> {
        let state = &self.state;
        let own = environment.map(|name| state.environments.find(name));
        let is_own = |env: EnvId| own.is_none_or(|own| own == Some(env));
        let view = |(id, worker): (WorkerId, &Worker)| {
            let runs = state.runs.of_worker(id);
            let runs = runs.iter().filter(|(key, _)| is_own(key.env));
            let given = runs.map(|(key, run)| key.last - run.first + 1).sum();
            let machine = state.machines.get(&InstanceId(worker.join.name.clone()));
            let is_bought = machine.is_some_and(|machine| is_own(machine.env));
            if own.is_some() && given == 0 && !is_bought {
                return None;
            }
            let mut view = WorkerView {
                id,
                worker: worker.clone(),
                heard: self.heard_of(id),
                given,
            };
            if own.is_some() {
                (view.worker.succeeded, view.worker.failed) = (0, 0);
                view.heard = view.heard.map(|heard| Heard {
                    running: 0,
                    spooled: 0,
                    failing: None,
                    ..heard
                });
            }
            Some(view)
        };
        state.workers.iter().filter_map(view).collect()
    }

    /// What the leader has heard from a worker.
    fn heard_of(&self, id: WorkerId) -> Option<Heard> {
        let leader = self.leader.as_ref()?;
        let heard = *leader.heard.get(&id)?;
        Some(Heard {
            ago: self.elapsed.saturating_sub(heard.at),
            failing: leader.brakes.of(id).and_then(Trouble::worst),
            ..heard
        })
    }

    fn access_view(&self) -> Answer {
        let access = self.state.access();
        let holders = access
            .holders()
            .map(|(one, holder)| (one.clone(), holder.clone()));
        let secrets = access.secrets().map(|(hash, secret)| (*hash, secret.clone()));
        Answer::Access {
            holders: holders.collect(),
            secrets: secrets.collect(),
        }
    }

    fn environments(&self) -> Answer {
        let all = self.state.environments.iter();
        let view = |(id, environment): (EnvId, &Environment)| {
            let keys = self.state.keys.count(id);
            (environment.clone(), self.state.allotment(id), keys)
        };
        Answer::Environments(all.map(view).collect())
    }

    pub(super) fn job_view(&self, environment: &str, id: JobId) -> Option<JobView> {
        let (_, job) = self.own(environment, id)?;
        Some(self.view(environment, id, job))
    }

    fn own(&self, environment: &str, id: JobId) -> Option<(EnvId, &Job)> {
        let env = self.state.environments.find(environment)?;
        Some((env, self.state.jobs.get_in(env, id)?))
    }

    fn view(&self, environment: &str, id: JobId, job: &Job) -> JobView {
        let spec = self.state.specs.get(job.spec).expect("a job's spec").clone();
        let environment = environment.to_owned();
        JobView {
            id,
            environment,
            job: job.clone(),
            waiting_for: self.state.waiting_for(job, false),
            tenant_waits_for: self.state.waiting_for(job, true),
            suspects: self.suspects(id),
            outlook: None,
            spec,
        }
    }

    fn suspects(&self, job: JobId) -> u64 {
        let suspects = self.state.retries.suspects(job, 0..=u64::MAX);
        suspects.count() as u64
    }

    fn jobs(&self, environment: &str, before: JobId, limit: u32, filter: &JobFilter) -> Answer {
        let Some(env) = self.state.environments.find(environment) else {
            return Answer::Jobs {
                jobs: Vec::new(),
                next: None,
            };
        };
        let before = if before.0 == 0 { JobId(u64::MAX) } else { before };
        let limit = if limit == 0 { 100 } else { limit.min(LIST_MAX) } as usize;
        let (mut jobs, mut last) = (Vec::new(), None);
        for (looked, (id, job)) in self.state.jobs.before(env, before).enumerate() {
            if jobs.len() == limit || looked == LIST_LOOK_MAX {
                return Answer::Jobs { jobs, next: last };
            }
            if filter.takes(job) {
                jobs.push(self.view(environment, id, job));
            }
            last = Some(id);
        }
        Answer::Jobs { jobs, next: None }
    }

    fn task(&self, environment: &str, job: JobId, task: u64) -> Result<Answer, Rejected> {
        let (env, record) = self.own(environment, job).ok_or(unknown(job))?;
        if task >= record.tasks {
            return Err(Rejected::NotFound {
                what: "task",
                id: task,
            });
        }
        let held = self
            .state
            .runs
            .of_task(env, job, task)
            .map(|(_, run)| (run.given, run.worker));
        let retry = self.state.retries.get(env, job, task);
        let state = match self.state.jobs.task_end(env, job, task) {
            TaskEnd::Succeeded => "succeeded",
            TaskEnd::Failed => "failed",
            TaskEnd::Unended if record.phase == Phase::Cancelled => "cancelled",
            TaskEnd::Unended if held.is_some() => "given",
            TaskEnd::Unended => "waiting",
        };
        let view = TaskView {
            env,
            job,
            task,
            state,
            held,
            attempts: retry.map_or(0, |retry| retry.attempts),
            losses: retry.map_or(0, |retry| retry.losses),
            deaths: retry.map_or(0, |retry| retry.deaths),
            not_before: retry.and_then(|retry| retry.waiting),
        };
        Ok(Answer::Fetch(Fetch::Task(view)))
    }
}

fn unknown(job: JobId) -> Rejected {
    Rejected::NotFound {
        what: "job",
        id: job.0,
    }
}
