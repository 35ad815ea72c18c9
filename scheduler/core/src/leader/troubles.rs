//! What the leader tells monitoring beside its figures: photos that fail or stand still, whatever the cause, and what
//! only a person can mend in the policy or the cloud. Start with [`Leader::troubles`].

use std::collections::{BTreeMap, BTreeSet};

use super::Leader;
use super::health::failed_photos::may_be_worker_fault;
use super::health::unfit;
use crate::event::{Cause, Event, Fact};
use crate::limits::OBEYS_WITHIN;
use crate::plan::fleet::MINUTE;
use crate::policy::Mode;
use crate::state::recognisers::{Status, Version};
use crate::state::{Spare, State};
use crate::types::{SpecId, Time};

mod parts;

/// Failures count for this many minutes.
const FAILING_MINUTES: u64 = 5;
/// So many lists in a row must fail. That takes two minutes or more.
const LISTS_FAILED: u32 = 8;

/// Something that keeps failing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// A few words that stay the same.
    pub name: &'static str,
    /// The numbers and the cause.
    pub detail: String,
    /// True if photos fail or stand still, and hardly any others are read.
    pub is_critical: bool,
}

/// How attempts have ended lately.
#[derive(Default)]
pub(crate) struct RecentOutcomes {
    /// By minute since 1970: photos that were read, attempts that failed, and photos that failed for good.
    minutes: BTreeMap<u64, [u64; 3]>,
    last_failure: String,
    /// For each spec with photos: when one last ended, or else since when they wait.
    moved: BTreeMap<SpecId, Time>,
}

impl RecentOutcomes {
    pub fn record(&mut self, state: &State, event: &Event) {
        let (task, count, cause, is_final) = match event.fact {
            Fact::Recorded {
                first, count, cause, ..
            } => (first, count, cause, true),
            Fact::Requeued { task, cause, .. } if !cause.is_loss() && !cause.is_excusable() => {
                (task, 1, Some(cause), false)
            }
            _ => return,
        };
        let Some((id, (_, job))) = event.job.and_then(|id| Some((id, state.jobs.get(id)?))) else {
            return;
        };
        if is_final {
            self.moved.insert(job.spec, event.at);
        }
        let [read, attempts, failed] = self.minutes.entry(event.at.0 / MINUTE).or_default();
        match cause {
            None => *read += count,
            Some(cause)
                if may_be_worker_fault(cause)
                    || cause.is_excusable()
                    || matches!(cause, Cause::Quarantined | Cause::WorkerLost) =>
            {
                *attempts += count;
                *failed += if is_final { count } else { 0 };
                self.last_failure =
                    format!("{cause:?} in job {id}; see `rebound task show {id} {task}`").to_lowercase();
            }
            Some(_) => {}
        }
    }

    /// Once a second: forgets what is over, and notes photos that have begun to wait.
    pub fn tick(&mut self, state: &State, now: Time) {
        self.minutes
            .retain(|minute, _| minute + FAILING_MINUTES > now.0 / MINUTE);
        // Photos with a deadline may rest until it comes, and then count as late.
        let waits = |spec: &SpecId| state.held_until(*spec).is_none() && state.jobs.has_undated(*spec);
        let moved = |spec| (spec, self.moved.get(&spec).copied().unwrap_or(now));
        self.moved = state.jobs.unended_specs().filter(waits).map(moved).collect();
    }
}

impl Leader {
    /// All that keeps failing now.
    pub(crate) fn troubles(&self, state: &State, now: Time) -> Vec<Trouble> {
        let mut all = self.broken_parts(state, now);
        let mut add = |is_critical, name, detail| {
            all.push(Trouble {
                name,
                detail,
                is_critical,
            })
        };
        let (outcomes, policy) = (&self.outcomes, state.control.get().policy);
        let since = |then: Time| {
            state
                .outages
                .uptime(now)
                .0
                .saturating_sub(state.outages.uptime(then).0)
        };
        let [read, attempts, failed] =
            [0, 1, 2].map(|at| outcomes.minutes.values().map(|counts| counts[at]).sum::<u64>());
        if (failed >= 3 && failed * 4 >= read) || (attempts >= 10 && attempts > read) {
            let last = &outcomes.last_failure;
            add(
                attempts > read,
                "photos keep failing",
                format!(
                    "in {FAILING_MINUTES} minutes, {attempts} attempts and {failed} photos failed, and {read} were read; the last cause: {last}"
                ),
            );
        }
        let stalled = outcomes
            .moved
            .iter()
            .filter_map(|(id, moved)| Some((since(*moved), *id, state.specs.get(*id)?)));
        let stalled = stalled.filter(|(waited, _, spec)| *waited > policy.within.max(spec.photo_timeout));
        if let Some((waited, id, spec)) = stalled.max_by_key(|(waited, ..)| *waited) {
            let able = state
                .workers
                .iter_live()
                .filter(|(_, worker)| state.may_run(&worker.join, id))
                .count();
            add(
                read == 0,
                "photos stand still",
                format!(
                    "none for {} has ended in {} minutes; {able} workers can read them",
                    spec.recogniser,
                    waited / MINUTE
                ),
            );
        }
        let waiting = state
            .jobs
            .unended_specs()
            .filter_map(|spec| state.specs.get(spec)?.pushed);
        let chosen = state
            .recognisers
            .choices
            .iter()
            .filter_map(|(_, choice)| choice.current);
        let needed = waiting.map(|pushed| pushed.version).chain(chosen);
        let fails = |version: &Version| match version.status {
            Status::Broken(_) => true,
            Status::Paused => {
                let trial = state.jobs.get_in(version.trial.0, version.trial.1);
                // A store that is down or crawls has its own alarm.
                trial.is_some_and(|trial| {
                    since(trial.opened) > MINUTE
                        && !self.health.failed.blockages.waits_for_store(trial.spec)
                        && self.health.readers.worth_buying_for(trial.spec).is_none()
                })
            }
            Status::OnTrial | Status::Ready => false,
        };
        let mut needed = needed.filter_map(|id| Some((id, state.recognisers.get(&id)?)));
        if let Some((id, version)) = needed.find(|(_, version)| fails(version)) {
            let detail = format!(
                "{} does not read its sample, so its photos wait; see `rebound recogniser list`",
                version.label(&id)
            );
            add(true, "a pushed version fails", detail);
        }
        let unfit = unfit(state, &self.market);
        if let Some(spec) = state
            .jobs
            .unended_specs()
            .find(|spec| unfit.contains(spec))
            .and_then(|spec| state.specs.get(spec))
        {
            add(
                false,
                "bought machines cannot read photos",
                format!(
                    "they join without {} or its resources; see `rebound worker logs`",
                    spec.recogniser
                ),
            );
        }
        if let Err(error) = policy.check_calendar() {
            let detail = format!("it is not followed until `rebound policy apply` corrects it; {error}");
            add(false, "a time in the policy cannot be read", detail);
        }
        let mut stuck = BTreeSet::new();
        for (_, machine) in state.machines.live().filter(|_| policy.mode != Mode::Observe) {
            match (machine.ending, machine.spare) {
                (Some((_, at)), _) if since(at) > OBEYS_WITHIN => {
                    stuck.insert(("machines do not end", "terminate", &machine.pool.region))
                }
                (None, Some(Spare::Stopping(at))) if since(at) > OBEYS_WITHIN => {
                    stuck.insert(("spares do not stop", "stop", &machine.pool.region))
                }
                _ => false,
            };
        }
        let lists = &self.calls.lists;
        let regions = self.calls.regions_to_list(state).into_iter();
        let unlisted =
            regions.filter(|region| lists.get(*region).is_some_and(|list| list.failed >= LISTS_FAILED));
        stuck.extend(unlisted.map(|region| ("machines cannot be listed", "list", region)));
        for (name, call, region) in stuck {
            let words = Some(self.calls.last_error(call, region)).filter(|words| !words.is_empty());
            add(
                false,
                name,
                format!("{region}: {}", words.unwrap_or("the cloud gives no reason")),
            );
        }
        all
    }
}
