//! The leader's duties that depend on time. Start with [`Replica::tick_duties`].

use super::Replica;
use super::cloud::only_observes;
use crate::command::Command;
use crate::leader::health::Round;
use crate::leader::{cost_limits, fleet, may_assign_to, sleep};
use crate::limits::*;
use crate::plan::capacity::mix;
use crate::plan::fleet::MINUTE;
use crate::policy::Foresight;
use crate::policy::schedule::quarter_of;
use crate::state::work::jobs::Phase;
use crate::types::*;
use crate::version::SLEEP;

/// Maximum number of jobs to close in one tick because they were open for too long.
const CLOSE_AT_ONCE: usize = 256;

impl Replica {
    /// Once a tick: performs the leader's duties that depend on time. For example, it ends leases, closes jobs that
    /// were open for too long, and requests a plan when a retry is due.
    pub(super) fn tick_duties(&mut self) {
        self.reads.tick();
        self.unapplied.tick(self.elapsed);
        let elapsed = self.elapsed;
        let (lease, grace) = (self.state.meta().settings.lease, self.state.meta().settings.grace);
        let begun = self.state.meta().cluster != ClusterId::default();
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let (mut commands, mut begin) = (Vec::new(), false);
        if !begun && !leader.beginning {
            leader.beginning = true;
            begin = true;
        }
        for worker in leader.expired_workers(&self.state, elapsed, lease, grace) {
            leader.losing.insert(worker);
            commands.push(Command::WorkerLost { worker });
        }
        let live = &self.state.workers;
        leader.heard.retain(|worker, _| live.live(*worker).is_some());
        leader.paces.retain(|worker, _| live.live(*worker).is_some());
        leader.cursors.retain(|worker, _| live.live(*worker).is_some());
        leader.losing.retain(|worker| live.live(*worker).is_some());

        // Request a plan if a worker's pause after failed photos has just ended. Check the last two ticks, so that the
        // end of a pause may be seen twice but is never missed.
        leader.plan_wanted |= leader
            .health
            .workers
            .any_ended(self.elapsed.saturating_sub(2 * self.config.tick), self.elapsed);
        let jobs = &self.state.jobs;
        leader
            .closing
            .retain(|job| jobs.get(*job).is_some_and(|(_, job)| job.phase == Phase::Open));
        let now = leader.clock.stamp(self.now);
        // A new leader does not yet close jobs that were open for too long: clients that could reach no leader get time
        // to continue.
        let is_new = leader.is_new(&self.state, elapsed);
        for job in self.state.jobs.to_close(now).take(CLOSE_AT_ONCE) {
            if !is_new && leader.closing.insert(job) {
                commands.push(Command::CloseExpired { job });
            }
        }
        if !leader.expiring
            && let Some(expire) = self.state.expire_command(now)
        {
            leader.expiring = true;
            commands.push(expire);
        }
        if !leader.counting_late
            && let Some(overdue) = self.state.overdue_at(now)
        {
            leader.counting_late = true;
            commands.push(overdue);
        }
        let takes = |worker| {
            may_assign_to(&leader.heard, worker, elapsed) && leader.health.workers.of(worker).is_none()
        };
        leader
            .admission
            .sample(self.now.mono, &self.state, &leader.paces, takes);
        leader.plan_wanted |= self.state.end_backoffs(now);
        if !self.state.runs.is_empty() && elapsed.saturating_sub(leader.looked_back) >= REASSIGN_EVERY {
            (leader.looked_back, leader.look_back, leader.plan_wanted) = (elapsed, true, true);
        }
        if begin {
            commands.insert(0, self.begin_command());
        }
        self.fleet_duties();
        commands.extend(self.sleep_duty());
        commands.extend(self.address_to_store());
        commands.extend(self.time_to_write());
        commands.extend(self.member_duties());
        commands.extend(self.builds_to_record());
        self.leave_when_removed();
        for command in commands {
            self.duty(command);
        }
    }

    /// Once a minute, and after a change of the policy: the command that brings the state in line with the hours.
    fn sleep_duty(&mut self) -> Option<Command> {
        let (state, leader) = (&self.state, self.leader.as_mut()?);
        let now = leader.clock.peek(self.now);
        let checked = (now.0 / MINUTE, state.control.stored().map_or(0, |one| one.since));
        if state.version() < SLEEP || std::mem::replace(&mut leader.sleep_checked, checked) == checked {
            return None;
        }
        let spares = || {
            let fleet = fleet(state, now, &leader.market, 1, |_| None);
            let mix = fleet.and_then(|fleet| mix(now, &fleet));
            mix.filter(|_| state.control.may_buy())
                .unwrap_or_default()
                .standing
        };
        let change = sleep::change(state, self.config.hours.as_ref(), now, spares)?;
        Some(Command::Sleep(Box::new(change)))
    }

    /// About once a second: requests a run of the buying policy, terminates machines that never joined, drops the retry
    /// state of finished calls, and records measured speeds and the load of the last quarter hour.
    fn fleet_duties(&mut self) {
        let (elapsed, state) = (self.elapsed_by_clock(), &self.state);
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        if elapsed.saturating_sub(leader.fleet_ticked) < FLEET_TICK {
            return;
        }
        leader.fleet_ticked = elapsed;
        leader.round_wanted = true;
        let now = leader.clock.peek(self.now);
        leader.outcomes.tick(state, now);
        let (frees, mut commands) = leader.health.tick(state, &leader.market, now);
        commands.extend(cost_limits::stops(state, leader, now));
        leader.plan_wanted |= frees;
        commands.into_iter().for_each(|command| self.duty(command));
        self.hand_over_if_broken(now);
        let state = &self.state;
        let (Some(leader), Some(control)) = (&mut self.leader, state.control.stored()) else {
            return;
        };
        let quarter = leader.load.quarter.take_completed(leader.clock.peek(self.now));
        let calls = &mut leader.calls;
        calls.launches.retain(|id, _| {
            state
                .launches
                .get(*id)
                .is_some_and(|launch| launch.settled.is_none())
        });
        calls
            .endings
            .retain(|id, _| state.machines.get(id).is_some_and(|machine| machine.is_live()));
        calls.spares.retain(|id, _| {
            state
                .machines
                .get(id)
                .is_some_and(|machine| machine.spare.is_some())
        });
        let within = control.policy.brakes.join_within;
        let may_end = !only_observes(state) && !leader.is_new(state, self.elapsed);
        let late = state.machines.live().filter(|(_, machine)| {
            let since = machine.running.or(machine.restarted).unwrap_or(machine.known);
            let may = machine.joined.is_none() && machine.may_end(&control.policy.billing, now);
            may_end && may && now.0.saturating_sub(since.0) > within
        });
        let late: Vec<InstanceId> = late.map(|(id, _)| id.clone()).collect();
        let quarter =
            quarter.map(|(begun, took)| (begun, quarter_of(begun, &control.policy.week_zone), took));
        // Skip a quarter hour in which no photos came, unless the state has a record for it.
        let quarter = quarter.filter(|(_, quarter, took)| {
            let watches = control.policy.foresight != Foresight::Off;
            watches && (!took.is_empty() || state.profile.knows(*quarter))
        });
        let policy = &control.policy;
        if let Some(command) = leader.health.command(Round { state, policy, now }) {
            self.duty(command);
        }
        self.measure_duty();
        if let Some((begun, quarter, took)) = quarter {
            self.duty(Command::QuarterOver { begun, quarter, took });
        }
        if !late.is_empty() {
            self.duty(Command::NeverJoined(late));
        }
    }
}
