//! Reads of jobs. Jobs of other environments are reported as not found.

use super::{Context, Query};
use crate::leader::Outlook;
use crate::limits::{LIST_MAX, LIST_SOON_MAX};
use crate::reply::CommandError;
use crate::state::bulk::Bulk;
use crate::state::past::{Kind, Lookup, Scan, Take};
use crate::state::work::jobs::{Job, Phase};
use crate::types::{EntryId, EnvId, JobId, Time};

/// Number of jobs on a page if the caller names no limit.
const PAGE_DEFAULT: u32 = 100;

/// One job, at once or when it has changed.
#[derive(Clone, Debug)]
pub struct GetJob {
    /// The job's id.
    pub job: JobId,
    /// If the job has not changed since this entry, the answer waits until it changes or ends, or until the time
    /// limit. With 0, the answer comes at once.
    pub seen: EntryId,
}

impl Query for GetJob {
    type Output = JobView;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        job_lookup(cx, self.job)
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (env, job) = own_job(cx, self.job)?;
        let mut view = JobView::new(cx, env, self.job, job);
        // Leave out the estimate if the client watches the job: such a read is answered at every change, and an
        // estimate each time would cost too much.
        if let (0, Some(leader)) = (self.seen, cx.leader) {
            view.outlook = leader.admission.outlook(cx.state, cx.now, env, self.job);
        }
        Ok(view)
    }
}

/// Jobs that match a filter, newest first.
#[derive(Clone, Debug)]
pub struct ListJobs {
    /// Only jobs older than this one; 0: all jobs.
    pub before: JobId,
    /// At most [`LIST_MAX`]; 0 means 100.
    pub limit: u32,
    /// Which jobs to list.
    pub filter: JobFilter,
}

impl Query for ListJobs {
    type Output = JobPage;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        jobs_lookup(cx, true, self.end(), self.past_jobs()?)
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let jobs = |env| {
            cx.state
                .jobs
                .before(env, self.end())
                .map(move |(id, job)| (env, id, job))
        };
        Ok(self.page(cx, cx.env().into_iter().flat_map(jobs)))
    }
}

impl ListJobs {
    fn end(&self) -> JobId {
        if self.before.0 == 0 {
            JobId(u64::MAX)
        } else {
            self.before
        }
    }

    fn size(&self) -> usize {
        (if self.limit == 0 {
            PAGE_DEFAULT
        } else {
            self.limit.min(LIST_MAX)
        }) as usize
    }

    /// How many past jobs a page may look at; `None` if none can match.
    fn past_jobs(&self) -> Option<usize> {
        let only_live = self
            .filter
            .phases
            .as_ref()
            .is_some_and(|all| all.iter().all(|phase| phase.is_live()));
        (!only_live).then(|| {
            if self.filter == JobFilter::default() {
                self.size()
            } else {
                LIST_SOON_MAX
            }
        })
    }

    /// The first matches among `candidates`, of which it looks at [`LIST_SOON_MAX`] at most.
    fn page<'a>(
        &self,
        cx: &Context<'a>,
        candidates: impl Iterator<Item = (EnvId, JobId, &'a Job)>,
    ) -> JobPage {
        let (mut jobs, mut last) = (Vec::new(), None);
        for (looked, (env, id, job)) in with_past(cx, candidates).enumerate() {
            if jobs.len() == self.size() || looked == LIST_SOON_MAX {
                return JobPage { jobs, next: last };
            }
            if self.filter.matches(job, cx.state.is_delivering(env, id, job)) {
                jobs.push(JobView::new(cx, env, id, job));
            }
            last = Some(id);
        }
        JobPage { jobs, next: None }
    }
}

/// Like [`ListJobs`], but for the jobs of all environments. Tenants must not get to ask this.
#[derive(Clone, Debug)]
pub struct ListAllJobs(pub ListJobs);

impl Query for ListAllJobs {
    type Output = JobPage;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        jobs_lookup(cx, false, self.0.end(), self.0.past_jobs()?)
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        Ok(self.0.page(cx, cx.state.jobs.all_before(self.0.end())))
    }
}

/// A page of jobs. With a filter, a page can be short or empty although more jobs follow.
#[derive(Clone, Debug)]
pub struct JobPage {
    /// The jobs, newest first.
    pub jobs: Vec<JobView>,
    /// The `before` of the next page; `None` on the last page.
    pub next: Option<JobId>,
}

/// Which jobs to list: those that match every field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobFilter {
    /// The job's name; empty: any name.
    pub name: String,
    /// The job has all of these labels, and maybe others. Empty: any labels.
    pub labels: Vec<(String, String)>,
    /// The job is in one of these phases; `None`: in any.
    pub phases: Option<Vec<Phase>>,
}

impl JobFilter {
    /// True if a job matches the filter. One that [`is_delivering`](crate::state::State::is_delivering) counts as closed.
    pub fn matches(&self, job: &Job, is_delivering: bool) -> bool {
        let phase = if is_delivering { Phase::Closed } else { job.phase };
        (self.name.is_empty() || job.name == self.name)
            && self.phases.as_ref().is_none_or(|phases| phases.contains(&phase))
            && self.labels.iter().all(|label| job.labels.contains(label))
    }
}

/// A job as clients see it: its record, and what is computed when the job is read.
#[derive(Clone, Debug)]
pub struct JobView {
    /// The job's id.
    pub id: JobId,
    /// The name of the job's environment.
    pub environment: String,
    /// The job's record in the state.
    pub job: Job,
    /// What it has beside that, if it is a bulk job.
    pub bulk: Option<Bulk>,
    /// The spec that runs the job's photos.
    pub spec: crate::command::Spec,
    /// Why no worker has a task of the job; empty if one has, or if no task waits.
    pub waiting_for: &'static str,
    /// Like `waiting_for`, but ignores machines that were bought for other environments. Tenants see this text instead.
    pub tenant_waits_for: &'static str,
    /// Until when the job's photos wait because their environment sleeps.
    pub held_until: Option<Time>,
    /// Number of the job's photos that went back to the queue after a recogniser process had crashed or timed out on
    /// them.
    pub suspects: u64,
    /// When the job will be done, as the leader estimates. `None` without an estimate: on other servers, in lists, in
    /// answers to clients that watch the job, for ended jobs, and while the speed is unknown.
    pub outlook: Option<Outlook>,
}

impl JobView {
    /// The view of a job, without an estimate of its end.
    pub(super) fn new(cx: &Context<'_>, env: EnvId, id: JobId, job: &Job) -> JobView {
        let state = cx.state;
        let blockage = cx
            .leader
            .and_then(|leader| leader.health.failed.blockages.waiting_for(job.spec, id));
        let waiting_for = |for_tenant| match blockage.filter(|_| job.waiting() > 0) {
            Some(why) => why,
            None => state.waiting_for(job, for_tenant),
        };
        JobView {
            id,
            environment: state
                .environments
                .get(env)
                .expect("a job's environment")
                .name
                .clone(),
            job: job.clone(),
            bulk: state.bulk.get(env, id).cloned(),
            spec: state.specs.get(job.spec).expect("a job's spec").clone(),
            waiting_for: waiting_for(false),
            tenant_waits_for: waiting_for(true),
            held_until: state.held_until(job.spec).filter(|_| job.waiting() > 0),
            suspects: cx
                .past
                .suspects(id)
                .unwrap_or_else(|| state.retries.suspects(id, 0..=u64::MAX).count())
                as u64,
            outlook: None,
        }
    }

    /// Removes what would tell a caller about other environments.
    pub fn for_tenant(self) -> JobView {
        JobView {
            waiting_for: self.tenant_waits_for,
            outlook: self.outlook.and_then(Outlook::for_tenant),
            ..self
        }
    }
}

/// What [`own_job`] needs.
pub(super) fn job_lookup(cx: &Context<'_>, job: JobId) -> Option<Lookup> {
    Take::Jobs.of(cx.state.scan_job(cx.env_with_past()?, job))
}

/// The last `count` past jobs before `end` and one more, of the caller's own environment or of all.
pub(super) fn jobs_lookup(cx: &Context<'_>, own: bool, end: JobId, count: usize) -> Option<Lookup> {
    let list = if own {
        Kind::JobOfEnv.key(cx.env_with_past()?)
    } else {
        Kind::Job.key(())
    };
    let any = cx.state.past.sum(|past| past.jobs) > 0;
    Take::Jobs.of(any.then(|| Scan::last(count + 1, list.clone()..list.with(end))))
}

/// Merges jobs in memory with the past ones that were looked up. All are newest first.
pub(super) fn with_past<'a>(
    cx: &Context<'a>,
    own: impl Iterator<Item = (EnvId, JobId, &'a Job)>,
) -> impl Iterator<Item = (EnvId, JobId, &'a Job)> {
    let (mut own, mut past) = (own.peekable(), cx.past.jobs(cx.state).peekable());
    std::iter::from_fn(move || {
        let next = own.peek().map(|(_, id, _)| *id);
        past.next_if(|(_, id, _)| Some(*id) > next).or_else(|| own.next())
    })
}

/// A job of the caller's environment.
pub(super) fn own_job<'a>(cx: &Context<'a>, id: JobId) -> Result<(EnvId, &'a Job), CommandError> {
    let found = cx
        .env()
        .and_then(|env| Some((env, cx.state.jobs.get_in(env, id)?)));
    let past = || {
        cx.past
            .jobs(cx.state)
            .find(|one| one.1 == id)
            .map(|(env, _, job)| (env, job))
    };
    found.or_else(past).ok_or(unknown(id))
}

pub(super) fn unknown(job: JobId) -> CommandError {
    CommandError::NotFound {
        what: "job",
        id: job.0,
    }
}
