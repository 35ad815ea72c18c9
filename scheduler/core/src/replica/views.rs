//! Builds the views of machines and money that people see.

use std::collections::BTreeMap;

use super::Replica;
use crate::leader::would::{WouldBook, as_if_proven};
use crate::limits::{DEAR_JOBS_MAX, DECISIONS_SHOWN, LAUNCHES_SHOWN};
use crate::plan::capacity::{Lacking, Lifted, Mix, lifted, mix};
use crate::plan::observe::fleet::{Fleet, fleet};
use crate::replica::shown::{
    CostView, DecisionsView, FleetView, ForecastView, Hindrance, JobCost, PoliciesView,
};
use crate::state::fleet::decisions::What;
use crate::state::fleet::launches::Lack;
use crate::state::fleet::machines::Machine;
use crate::state::work::jobs::Job;
use crate::types::{InstanceId, JobId, LaunchId, Time};

impl Replica {
    /// The cluster's time, as far as this server knows it.
    pub(super) fn clock_now(&self) -> Time {
        match &self.leader {
            Some(leader) => leader.clock.peek(self.now),
            None => self.state.now(),
        }
    }

    /// Machines, launches, and the limits on buying more.
    pub(super) fn fleet_view(&self) -> FleetView {
        let state = &self.state;
        let now = self.clock_now();
        let terms = state.terms();
        // Show the machine's whole cost so far, including the part that is not booked yet.
        let shown = |(id, one): (&InstanceId, &Machine)| {
            let paid = one.paid.saturating_add(one.due(&terms, Time(0), now).money);
            (id.clone(), Machine { paid, ..one.clone() })
        };
        let launches = state.launches.iter().rev().take(LAUNCHES_SHOWN);
        FleetView {
            control: state.control.get(),
            committed: state.committed(),
            spent: state.spent(now),
            machines: state.machines.live().map(shown).collect(),
            launches: launches.map(|(id, one)| (id, one.clone())).collect(),
            hindrances: self.hindrances(),
            now,
            spares: self.spares_view(now),
            would: self.would_view(),
            lifted: self.lifted(),
        }
    }

    /// The problems of each launch: the pools that were closed because they gave it no machines, and its failed calls
    /// to the cloud.
    fn hindrances(&self) -> BTreeMap<LaunchId, Hindrance> {
        let mut all: BTreeMap<LaunchId, Hindrance> = BTreeMap::new();
        let (mut entry, mut lacked) = (0, Vec::new());
        for ((index, _), decision) in self.state.decisions.iter() {
            if std::mem::replace(&mut entry, *index) != *index {
                lacked.clear();
            }
            // The cloud's answer for one launch is recorded as several decisions with the same index: first the pools
            // that lacked machines, then the result of the launch.
            match &decision.what {
                What::Closed {
                    lack: Lack::TakenBack,
                    ..
                } => {}
                What::Closed { pool, lack, .. } => lacked.push((pool.clone(), *lack)),
                What::Settled { launch, .. } if !lacked.is_empty() => {
                    all.entry(*launch).or_default().lacked = std::mem::take(&mut lacked);
                }
                _ => {}
            }
        }
        let calls = self.leader.iter().flat_map(|leader| leader.calls.hindered());
        for (launch, tried) in calls {
            all.entry(launch).or_default().tried = Some(tried);
        }
        all
    }

    /// The machines that the policy wants to keep ready for a burst of photos. `None` on a follower: only the leader
    /// has the market data.
    fn spares_view(&self, now: Time) -> Option<Mix> {
        self.state.control.known()?.scaling.spares.as_ref()?;
        mix(now, &self.fleet_seen(now)?)
    }

    /// Photos that will be late because of caps, and what the policy would buy without caps. `None` if no cap makes
    /// photos late, or if this server does not lead.
    pub fn lifted(&self) -> Option<Lifted> {
        // Most of the time no cap limits buying. In that case, skip the scan of all machines and photos.
        let (short, _) = self.state.control.known()?.short.unzip();
        let lacks = short.is_some_and(|short| matches!(short.why, Lacking::Capped(_)));
        let newest = self.state.launches.iter().next_back();
        if !lacks && newest.is_none_or(|(_, launch)| launch.because.capped.is_none()) {
            return None;
        }
        let now = self.clock_now();
        lifted(now, &as_if_proven(self.fleet_seen(now)?))
    }

    /// The buying policy's current input, without the data on recently finished photos. `None` on a follower: only the
    /// leader has the market data.
    fn fleet_seen(&self, now: Time) -> Option<Fleet> {
        let leader = self.leader.as_ref()?;
        let pace = |worker| leader.paces.get(&worker);
        fleet(
            &self.state,
            now,
            &leader.market,
            self.config.clock_rate,
            Vec::new(),
            pace,
        )
    }

    /// What a policy in `observe` mode, which buys nothing, would have done, as this leader saw it.
    fn would_view(&self) -> Option<WouldBook> {
        self.leader.as_ref()?.would.shown(self.state.control.known()?)
    }

    /// The recorded load of past weeks, by quarter hour of the week. Forecasts are made from it.
    pub(super) fn forecast_view(&self) -> ForecastView {
        let control = self.state.control.get();
        let quarters = self.state.profile.iter();
        let quarters = quarters.map(|((quarter, name), record)| (*quarter, name.clone(), record.clone()));
        ForecastView {
            quarters: quarters.collect(),
            foresight: control.scaling.foresight,
            week_zone: control.scaling.week_zone,
        }
    }

    /// What machines have cost, and the most expensive jobs of `environment`. `jobs` is the maximum number of jobs to
    /// list.
    pub(super) fn cost_view(&self, environment: &str, jobs: u32) -> CostView {
        let (state, now) = (&self.state, self.clock_now());
        let own = state.environments.find(environment);
        let dearest = own.into_iter().flat_map(|env| state.jobs.dearest(env));
        let cost = |(id, job): (JobId, &Job)| JobCost {
            job: id,
            name: job.name.clone(),
            photos: job.succeeded,
            cost: job.cost,
        };
        CostView {
            cluster: state.meta().cluster.clone(),
            books: state.books(now),
            jobs: dearest.take(jobs.min(DEAR_JOBS_MAX) as usize).map(cost).collect(),
            now,
        }
    }

    /// Decisions about machines up to `until`, newest first.
    pub(super) fn decisions_view(&self, until: Option<Time>) -> DecisionsView {
        let all = self.state.decisions.iter().rev();
        let asked = all.filter(|(_, one)| until.is_none_or(|until| one.at <= until));
        let decisions = asked.take(DECISIONS_SHOWN);
        DecisionsView {
            decisions: decisions.map(|((index, _), one)| (*index, one.clone())).collect(),
            now: self.clock_now(),
        }
    }

    /// The buying policies, newest first. Also the policy that is on trial: it is evaluated, but buys nothing.
    pub(super) fn policies_view(&self) -> PoliciesView {
        let policies = self.state.policies.iter().rev();
        PoliciesView {
            policies: policies.map(|(index, record)| (index, record.clone())).collect(),
            trial: self.state.control.get().shadow,
            book: self
                .leader
                .as_ref()
                .map(|leader| leader.trial.clone())
                .unwrap_or_default(),
        }
    }
}
