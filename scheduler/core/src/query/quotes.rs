//! What a client wants to know before it submits a job.

use super::fleet::observed_fleet;
use super::{Context, Query};
use crate::command::{Deadline, Spec};
use crate::leader::observe::quoted::{SpeedBasis, with_only};
use crate::plan::Fleet;
use crate::reply::CommandError;
use crate::state::State;
use crate::state::past::Lookup;
use crate::types::{Inputs, JobId, Resources, Time};
use crate::version::BULK;

/// What a job may have, and the fleet for [its estimate](crate::plan::estimate).
#[derive(Clone, Debug)]
pub struct GetQuote {
    /// As the job would ask for it.
    pub spec: Spec,
    /// When it should be done.
    pub deadline: Deadline,
    /// Where its results would go; empty: nowhere.
    pub destination: String,
    /// How many tasks it would have; 0: no estimate is wanted.
    pub tasks: u64,
}

/// See [`GetQuote`].
#[derive(Clone, Debug)]
pub struct QuoteView {
    /// What the recogniser takes.
    pub inputs: Inputs,
    /// True if the cluster's version knows bulk jobs.
    pub takes_bulk: bool,
    /// The most tasks of a job that states its total.
    pub tasks_max: u64,
    /// The most bytes of all jobs that have not ended.
    pub bytes_max: u64,
    /// The environment's jobs that run for this destination, or still write to it.
    pub writers: Vec<JobId>,
    /// When the job would start: now, or at the end of its environment's sleep.
    pub start: Time,
    /// The fleet with this job as its only need, and how well the job's speed is known. `None` without tasks.
    pub fleet: Option<(Box<Fleet>, SpeedBasis)>,
}

impl GetQuote {
    fn completed(&self, state: &State, environment: &str) -> Result<Spec, CommandError> {
        let env = state.environments.find(environment).unwrap_or_default();
        let mut spec = state.complete_spec(env, &self.spec, None)?.into_owned();
        let learnt = state.learnt_memory(env, &spec.recogniser).mib;
        spec.resources.memory_mib = spec.resources.memory_mib.max(learnt);
        Ok(spec)
    }

    /// What the market must price for this quote: a recogniser, and its resources.
    pub(crate) fn demand(&self, state: &State, environment: &str) -> Option<(String, Resources)> {
        let spec = self
            .completed(state, environment)
            .ok()
            .filter(|_| self.tasks > 0)?;
        Some((state.market_name(&spec).to_owned(), spec.resources))
    }
}

impl Query for GetQuote {
    type Output = QuoteView;

    fn lookup(&self, _: &Context<'_>) -> Option<Lookup> {
        None
    }

    fn run(&self, cx: &Context<'_>) -> Result<QuoteView, CommandError> {
        let (state, env) = (cx.state, cx.env().unwrap_or_default());
        let spec = self.completed(state, cx.environment)?;
        let writers = state.bulk.unsettled().filter(|(of, _, bulk)| {
            *of == env && !self.destination.is_empty() && bulk.terms.destination == self.destination
        });
        let held_until = state.holds_until(env);
        let fleet = cx.leader.filter(|_| self.tasks > 0).map(|leader| {
            let work = (self.deadline.after_hold(cx.now, held_until), self.tasks);
            let (fleet, basis) = with_only(state, leader, observed_fleet(cx), cx.now, (env, &spec), work);
            (Box::new(fleet), basis)
        });
        Ok(QuoteView {
            inputs: state.recognisers.inputs_of(&spec),
            takes_bulk: state.version() >= BULK,
            tasks_max: state.tasks_max(state.version() >= BULK),
            bytes_max: state.meta().settings.open_bytes_max,
            writers: writers.map(|(_, job, _)| job).collect(),
            start: held_until.map_or(cx.now, |until| until.max(cx.now)),
            fleet,
        })
    }
}
