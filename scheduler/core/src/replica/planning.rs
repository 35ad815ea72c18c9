//! Asks for plans, and proposes them. The replica's caller computes a plan ([`crate::plan::plan`]) from an observation.
//! Start with [`Replica::request_plan`].

use super::{Origin, Output, Replica};
use crate::command::{Command, Entry, Plan, Scale};
use crate::leader::dry_run::as_if_proven;
use crate::leader::health::Round;
use crate::leader::{ObserveFor, observe};
use crate::plan::observation::{Demand, Observation};
use crate::policy::Mode;
use crate::types::*;

impl Replica {
    /// Asks the policy for a plan if something has changed, and about once a second for a plan about machines. Does
    /// nothing while the last plan is still being made or not applied yet.
    pub(super) fn request_plan(&mut self, out: &mut Output) {
        let (elapsed, state, policy) = (self.elapsed, &self.state, &self.config.placement);
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        if leader.planning {
            return;
        }
        let rate = self.config.clock_rate;
        let fleet = leader
            .request_round(state, self.now, elapsed, rate)
            .map(|fleet| Box::new(as_if_proven(fleet)));
        let shadow = fleet
            .as_ref()
            .and_then(|fleet| leader.shadow.fleet(fleet))
            .map(Box::new);
        let mut coming = std::mem::take(&mut leader.coming);
        coming.retain(|one| one.job.0 > state.last_id() && state.jobs.nothing_queued());
        // A sleep that is ahead of a job in the log may hold it, and `apply` would not drop its assignment.
        coming.retain(|one| leader.sleep_proposed <= state.applied() && state.holds_until(one.env).is_none());
        let places = std::mem::take(&mut leader.plan_wanted)
            && !(coming.is_empty() && state.jobs.nothing_queued() && !leader.look_back);
        if !places && fleet.is_none() {
            return;
        }
        let mut seen = if places {
            let known = |worker| leader.worker_info(worker, elapsed);
            let look = if leader.look_back {
                ObserveFor::Reassign
            } else {
                ObserveFor::Assign
            };
            observe(
                state,
                state.now(),
                policy,
                look,
                &coming,
                &leader.health.failed,
                known,
            )
        } else {
            Observation {
                at: state.applied(),
                now: state.now(),
                ..Observation::default()
            }
        };
        leader.look_back &= !places;
        let nothing = seen.demand.is_empty() && seen.tails.is_empty();
        if fleet.is_some() {
            seen.now = seen.now.max(leader.clock.peek(self.now));
        }
        if fleet.is_some() || !nothing && !seen.workers.is_empty() {
            (seen.fleet, seen.shadow) = (fleet, shadow);
            leader.planning = true;
            out.plan = Some(seen);
        }
    }

    /// Proposes the plan that the policy made. In `observe` mode launches, starts, stops and releases of machines are
    /// only recorded for people.
    pub(super) fn on_planned(&mut self, plan: Plan) {
        let mut plan = plan;
        let mut scale = std::mem::take(&mut plan.scale);
        let control = self.state.control.stored();
        let of = control
            .and_then(|one| one.shadow.as_ref())
            .map(|shadow| shadow.since);
        let Some(leader) = &mut self.leader else { return };
        if let (Some(of), Some(shadow)) = (of, plan.shadow.take()) {
            leader
                .shadow
                .record(of, leader.clock.peek(self.now), &scale, &shadow);
        }
        let scale = match control {
            // If the plan did not observe machines, its empty `scale` is not a decision, so ignore it.
            Some(control) if scale.has_round_changes() => match control.policy.mode {
                Mode::Act => {
                    let (state, policy, now) = (&self.state, &control.policy, leader.clock.peek(self.now));
                    leader.health.adopt(Round { state, policy, now }, &mut scale);
                    scale
                }
                Mode::Observe => leader.dry_run.record(control, leader.clock.peek(self.now), scale),
                Mode::Off => Scale::default(),
            },
            _ => Scale::default(),
        };
        leader.planning = !plan.is_empty();
        leader.is_scaling |= !scale.is_empty();
        if !plan.is_empty() {
            self.propose_own(Origin::Plan, Command::ApplyPlan(plan));
        }
        if !scale.is_empty() {
            self.propose_own(Origin::Scale, Command::Scale(Box::new(scale)));
        }
    }

    /// Notes a proposed job, so that the next entry can already assign its first photos. Both entries can then be
    /// written and replicated together, which saves one commit on an idle cluster. The job's id is that of its entry.
    /// `apply` drops the assignment if the job does not appear as expected. Also notes a proposed sleep.
    pub(super) fn track_proposed_job(&mut self, index: Index, entry: &Entry) {
        if let (Command::Sleep(_), Some(leader)) = (&entry.command, &mut self.leader) {
            leader.sleep_proposed = index;
        }
        let (state, Command::Open(open)) = (&self.state, &entry.command) else {
            return;
        };
        let max = self.config.limits.coming;
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.coming.len() < max) else {
            return;
        };
        let Some(env) = state.environments.find(&entry.by.environment) else {
            return;
        };
        let repeated = !open.key.is_empty() && state.keys.get(env, &open.key).is_some();
        if let Some(spec) = state
            .known_spec(env, open)
            .filter(|_| !repeated && !open.photos.is_empty())
        {
            let (job, count) = (JobId(state.id_of(index, entry.at)), open.photos.len());
            leader.coming.push(Demand {
                env,
                job,
                spec,
                first: 0,
                count,
                not_on: Vec::new(),
            });
            leader.plan_wanted = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_counts_all_its_pieces() {
        let reason = crate::plan::AssignReason::Ahead {
            rank: 0,
            candidates: 0,
        };
        let (from, to, job) = (WorkerId(1), WorkerId(2), JobId(3));
        let (first, count, fence) = (0, 1, Fence(4));
        let plan = |assigned: usize, reassigned: usize| {
            Command::ApplyPlan(Plan {
                assign: vec![
                    crate::plan::Assign {
                        worker: to,
                        job,
                        first,
                        count,
                        reason
                    };
                    assigned
                ],
                reassign: vec![
                    crate::plan::Reassign {
                        from,
                        to,
                        job,
                        first,
                        count,
                        fence,
                        reason
                    };
                    reassigned
                ],
                ..Plan::default()
            })
        };
        let bytes = |assigned, reassigned| plan(assigned, reassigned).bytes();
        assert_eq!(bytes(3, 2) - bytes(0, 0), bytes(5, 0) - bytes(0, 0));
        assert!(bytes(3, 2) > bytes(3, 0));
        let expire = |keys: usize, jobs: usize| {
            Command::Expire {
                keys: vec![job; keys],
                jobs: vec![job; jobs],
            }
            .bytes()
        };
        assert_eq!(expire(3, 2), expire(0, 5));
    }
}
