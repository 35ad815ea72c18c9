//! Reads of what machines and jobs cost.

use super::{Context, Query};
use crate::limits::COSTLIEST_JOBS_MAX;
use crate::policy::HOUR;
use crate::reply::CommandError;
use crate::state::fleet::ledger::Ledger;
use crate::state::fleet::spend::Uploaded;
use crate::state::past::{Kind, Lookup, Scan, Take};
use crate::state::work::jobs::Job;
use crate::types::{ClusterId, JobId, Time};

/// What machines cost, and the most expensive jobs of the caller's environment.
#[derive(Clone, Debug)]
pub struct GetCosts {
    /// How many jobs to list, at most [`COSTLIEST_JOBS_MAX`].
    pub jobs: u32,
}

impl Query for GetCosts {
    type Output = CostView;

    fn lookup(&self, cx: &Context<'_>) -> Option<Lookup> {
        Take::Jobs.of([Scan::last(
            self.jobs.min(COSTLIEST_JOBS_MAX) as usize,
            Kind::Cost.key(cx.env_with_past()?).all(),
        )])
    }

    fn run(&self, cx: &Context<'_>) -> Result<Self::Output, CommandError> {
        let (state, now) = (cx.state, cx.now);
        let count = self.jobs.min(COSTLIEST_JOBS_MAX) as usize;
        let mut dearest = Vec::from_iter(cx.past.jobs(state).map(|(_, id, job)| (id, job)));
        dearest.extend(
            cx.env()
                .into_iter()
                .flat_map(|env| state.jobs.costliest(env))
                .take(count),
        );
        dearest.sort_by_key(|(id, job)| std::cmp::Reverse((job.cost, *id)));
        let cost = |(id, job): (JobId, &Job)| JobCost {
            job: id,
            name: job.name.clone(),
            photos: job.succeeded,
            cost: job.cost,
        };
        let ledger = state.ledger(now);
        let from = Time(ledger.hours.first().map_or(now.0 / HOUR, |(hour, _)| *hour) * HOUR).min(now);
        let awake = state
            .outages
            .uptime(now)
            .0
            .saturating_sub(state.outages.uptime(from).0);
        let mut period = Period {
            lasts: now.0 - from.0,
            slept: (now.0 - from.0).saturating_sub(awake),
            ..Period::default()
        };
        for (_, hour) in &ledger.hours {
            period.cost = period.cost.saturating_add_unsigned(hour.money);
            period.photos += hour.photos;
            period.uploaded += hour.uploaded;
        }
        Ok(CostView {
            cluster: state.meta().cluster.clone(),
            ledger,
            period,
            jobs: dearest.into_iter().take(count).map(cost).collect(),
            now,
        })
    }
}

/// What machines cost, and what was done for the money.
#[derive(Clone, Debug)]
pub struct CostView {
    /// The cluster's id, with which its machines are tagged.
    pub cluster: ClusterId,
    /// The cluster's accounts. Running machines are included.
    pub ledger: Ledger,
    /// The most expensive jobs of the caller's environment, the dearest first.
    pub jobs: Vec<JobCost>,
    /// The time by the cluster's clock.
    pub now: Time,
    /// What has happened since the first hour of `ledger` began, or in this hour if it has none.
    pub period: Period,
}

/// What the bill of a period depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Period {
    /// Its length in µs.
    pub lasts: u64,
    /// The µs for which the servers were off.
    pub slept: u64,
    /// What machines cost, in millionths of USD.
    pub cost: i64,
    /// Photos that got a result.
    pub photos: u64,
    /// Photos that were uploaded.
    pub uploaded: Uploaded,
}

/// What one job cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobCost {
    /// The job's id.
    pub job: JobId,
    /// The name that the client gave the job.
    pub name: String,
    /// Number of the job's photos that succeeded.
    pub photos: u64,
    /// What the job cost, in millionths of USD.
    pub cost: u64,
}
