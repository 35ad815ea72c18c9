//! Reads for writing the results of bulk jobs to their destinations.

use std::ops::Range;

use super::jobs::{own_job, unknown};
use super::{Context, FetchResults, Query};
use crate::reply::CommandError;
use crate::state::Job;
use crate::state::bulk::Bulk;
use crate::state::past::Lookup;
use crate::types::JobId;

/// The jobs of all environments whose destination lacks something. Tenants must not get to ask this.
#[derive(Clone, Debug)]
pub struct ListDeliveries;

/// A job whose destination lacks something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenDelivery {
    /// The name of the job's environment.
    pub environment: String,
    /// The job's id.
    pub job: JobId,
    /// How many of its results are not written.
    pub rows: u64,
    /// True if the job has ended, so that nothing is worth waiting for.
    pub has_ended: bool,
}

impl Query for ListDeliveries {
    type Output = Vec<OpenDelivery>;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let state = cx.state;
        let all = state
            .bulk
            .unsettled()
            .filter(|(.., bulk)| !bulk.terms.destination.is_empty());
        let open = all.filter_map(|(env, id, bulk)| {
            let job = state.jobs.get_in(env, id)?;
            Some(OpenDelivery {
                environment: state.environment_name(env).to_owned(),
                job: id,
                rows: job.succeeded + job.failed - bulk.rows,
                has_ended: !job.phase.is_live(),
            })
        });
        Ok(open.collect())
    }
}

/// A bulk job, with the tasks that its next part could have.
#[derive(Clone, Debug)]
pub struct GetBulk {
    /// The job's id.
    pub job: JobId,
    /// The most tasks to name.
    pub rows: u64,
}

/// See [`GetBulk`].
#[derive(Clone, Debug)]
pub struct BulkView {
    /// The job's record.
    pub job: Job,
    /// What it has as a bulk job.
    pub bulk: Bulk,
    /// The first tasks that have ended, and are in no part.
    pub unwritten: Vec<Range<u64>>,
}

impl Query for GetBulk {
    type Output = BulkView;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<BulkView, CommandError> {
        let (env, job) = own_job(cx, self.job)?;
        Ok(BulkView {
            job: job.clone(),
            bulk: cx.state.bulk.get(env, self.job).ok_or(unknown(self.job))?.clone(),
            unwritten: cx.state.unwritten(env, self.job, self.rows),
        })
    }
}

/// The results of consecutive tasks of a bulk job, or as many of the first as one page holds in bytes.
#[derive(Clone, Debug)]
pub struct GetResultRange {
    /// The job's id.
    pub job: JobId,
    /// The tasks, which must have ended.
    pub tasks: Range<u64>,
}

impl Query for GetResultRange {
    type Output = FetchResults;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<FetchResults, CommandError> {
        let (env, job) = own_job(cx, self.job)?;
        Ok(FetchResults {
            env,
            job: self.job,
            first: self.tasks.start,
            limit: u32::try_from(self.tasks.end - self.tasks.start).unwrap_or(u32::MAX),
            tasks: job.tasks.min(self.tasks.end),
        })
    }
}

/// True if an admin has allowed the caller's environment this destination.
#[derive(Clone, Debug)]
pub struct MayWrite(pub String);

impl Query for MayWrite {
    type Output = bool;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<bool, CommandError> {
        let environment = cx.env().and_then(|env| cx.state.environments.get(env));
        Ok(environment.is_some_and(|own| own.results.iter().any(|place| self.0.starts_with(place))))
    }
}
