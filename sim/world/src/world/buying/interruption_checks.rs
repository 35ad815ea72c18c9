//! Checks invariant P1 twice a second. A machine with an interruption notice gets no new work, and holds no photos when
//! the cloud takes it back. If a machine is taken back without notice, its photos are soon free for other workers.
//!
//! Other faults cause delays. So each of these rules is checked only if no other fault interfered in the time that
//! the rule allows.

use rebound_core::limits::{CALL_BACKOFF_MAX, WORKER_LEASE};
use rebound_sim::play::market::NOTICE;

use super::*;
use crate::hosts::Server;

/// Time between two checks of the health of hosts, in µs.
pub(super) const CHECK_INTERVAL: u64 = SECOND / 2;
/// A machine must stop getting new work within this time after its interruption notice, in µs.
const HEEDED: u64 = 7 * SECOND;
/// A machine must hold no photos this long before the cloud takes it back, in µs.
const EMPTY: u64 = 10 * SECOND;
/// The check that an interrupted machine holds no photos applies only if its agent, the servers and the network had no
/// trouble in this many µs before the check. The period is long enough to include the moment when the agent hands back
/// its running photos: `NOTICE_MARGIN_US` before the cloud takes the machine back.
const WELL_FOR: u64 = rebound_agent::machine::limits::NOTICE_MARGIN_US + 2 * SECOND - EMPTY;
/// Photos of a machine that went without notice must be free for other workers within this time after its lease ends,
/// in µs.
const FREED: u64 = 10 * SECOND;
/// A new leader, or one that had trouble, is up to date after this time, in µs.
const RECOVERS: u64 = 30 * SECOND;

/// A machine that got an interruption notice: when the notice came, and when the cloud takes the machine back, in µs.
struct Notice {
    at: u64,
    reclaim_at: u64,
    /// When the machine's agent was last unreachable, in µs. Updated only while the machine holds photos, or `heeded`
    /// is still false.
    troubled: u64,
    /// True once the cluster gives the machine no new work, or once the time allowed for that is over.
    heeded: bool,
}

/// What this module's checks remember.
#[derive(Default)]
pub(super) struct InterruptionChecks {
    /// The leader and its term at the last check.
    leads: Option<(u64, Term)>,
    /// When the cluster last had trouble, in µs: its leader was new, missing or unhealthy, the network was faulty, or
    /// no majority of the voters was healthy.
    troubled: u64,
    /// Until when the cluster cannot be expected to release machines in time, in µs.
    hindered: u64,
    notices: BTreeMap<InstanceId, Notice>,
    /// Workers that held photos when their machines went without notice, and when that was, in µs.
    lost: Vec<(WorkerId, u64)>,
}

impl InterruptionChecks {
    fn is_idle(&self) -> bool {
        self.notices.is_empty() && self.lost.is_empty()
    }
}

fn is_healthy(server: &Server, now: u64) -> bool {
    let troubles = [
        server.paused_until,
        server.broken_until,
        server.unsyncable_until,
        server.full_until,
        server.slow_until,
    ];
    server.replica.is_some() && troubles.into_iter().all(|until| until <= now)
}

impl World {
    pub(super) fn check_interruptions(&mut self) {
        self.record_disturbance();
        self.check_money();
        self.check_notices();
        self.check_lost();
        let waits = |buying: &Buying| !buying.interruption_checks.is_idle();
        if !self.calm || self.buying.as_ref().is_some_and(waits) {
            self.buys(CHECK_INTERVAL, Step::Check);
        }
    }

    fn record_disturbance(&mut self) {
        let now = self.now;
        let leads = self.leader().map(|id| (id, self.term_of(id)));
        let leader_well = leads.is_some_and(|(id, _)| is_healthy(self.host(id), now));
        let most_well = self.newest_state().is_some_and(|state| {
            let voters = state.members.voters();
            voters.has_majority(|id| is_healthy(self.host(id.0), now))
        });
        let net_well = self.net.is_healthy(now);
        let frozen = self
            .newest_state()
            .is_none_or(|state| state.control.get().frozen.is_some());
        let Some(buying) = &mut self.buying else { return };
        let stays = buying.interruption_checks.leads == leads;
        buying.interruption_checks.leads = leads;
        if !(leader_well && most_well && net_well && stays) {
            buying.interruption_checks.troubled = now;
        }
        let calls = [
            CloudFault::Throttle,
            CloudFault::LostAnswer,
            CloudFault::StaleList,
        ];
        let cut = calls.into_iter().any(|kind| buying.cloud.has(kind, now));
        if cut || frozen || buying.feed.is_faulty(now) {
            buying.interruption_checks.hindered = now + CALL_BACKOFF_MAX + RECOVERS;
        }
        if !(leader_well && stays) {
            buying.interruption_checks.hindered = buying.interruption_checks.hindered.max(now + RECOVERS);
        }
    }

    /// True while faults may delay the cluster in seeing what machines cost, or in releasing machines.
    pub(super) fn is_hindered(&self) -> bool {
        // Check separately for a long outage of the cloud. It may outlast all other faults, and by then
        // `record_disturbance` may have stopped updating `hindered`.
        let cut = |buying: &Buying| {
            buying.cut_until > 0 && self.now < buying.cut_until + CALL_BACKOFF_MAX + RECOVERS
        };
        let hindered = |buying: &Buying| self.now < buying.interruption_checks.hindered || cut(buying);
        self.buying.as_ref().is_some_and(hindered)
    }

    /// How many photos are assigned to a machine.
    fn holds(&self, machine: &InstanceId) -> u64 {
        let held = |state: &State| {
            let (worker, _) = state.machines.get(machine)?.joined?;
            Some(state.runs.held_by(worker))
        };
        self.newest_state().and_then(held).unwrap_or(0)
    }

    /// Begins to watch a machine that got an interruption notice: the cloud will take it back in `within` µs.
    pub(super) fn watch_notice(&mut self, machine: &InstanceId, within: u64) {
        let now = self.now;
        if let Some(buying) = &mut self.buying {
            let notice = Notice {
                at: now,
                reclaim_at: now + within,
                troubled: 0,
                heeded: false,
            };
            buying
                .interruption_checks
                .notices
                .entry(machine.clone())
                .or_insert(notice);
        }
    }

    /// Called when the cloud takes a machine back: notes the machine's worker if it held photos and there was no
    /// notice.
    pub(super) fn watch_loss(&mut self, machine: &InstanceId) {
        let now = self.now;
        let joined = self
            .newest_state()
            .and_then(|state| state.machines.get(machine)?.joined);
        let holds = self.holds(machine) > 0;
        let Some(buying) = &mut self.buying else { return };
        if let Some((worker, _)) = joined.filter(|_| holds && !buying.noticed.contains_key(machine)) {
            buying.interruption_checks.lost.push((worker, now));
        }
    }

    fn check_notices(&mut self) {
        let told = self
            .buying
            .as_mut()
            .map(|buying| std::mem::take(&mut buying.interruption_checks.notices));
        let mut told = told.unwrap_or_default();
        told.retain(|machine, one| self.check_notice(machine, one));
        if let Some(buying) = &mut self.buying {
            buying.interruption_checks.notices = told;
        }
    }

    /// Checks whether the cluster and the agent reacted to a machine's interruption notice in time. Returns false when
    /// there is nothing more to check.
    fn check_notice(&mut self, machine: &InstanceId, notice: &mut Notice) -> bool {
        let (now, held) = (self.now, self.holds(machine));
        let Some(buying) = &self.buying else { return false };
        let agent = buying.agents.get(machine).map(|agent| &self.agents[*agent]);
        let there =
            agent.is_some_and(|one| one.machine.is_some() && one.stream.is_some() && one.paused_until <= now);
        if !there && (held > 0 || !notice.heeded) {
            notice.troubled = now;
        }
        let troubled = notice.troubled.max(buying.interruption_checks.troubled);
        let known = self.newest_state().and_then(|state| state.machines.get(machine));
        let useful = known.map(|one| one.is_useful());
        if !notice.heeded && useful == Some(false) {
            notice.heeded = true;
            self.count("notices heeded in time");
        }
        if !notice.heeded && now >= notice.at + HEEDED {
            notice.heeded = true;
            if useful == Some(true) && troubled < notice.at {
                let seconds = HEEDED / SECOND;
                self.checks.violated(format!(
                    "P1: {machine} was told that it goes, and may get work {seconds} s later"
                ));
            }
        }
        if now + EMPTY < notice.reclaim_at {
            return true;
        }
        // Skip a machine that got its notice late: its agent has no time to hand the photos back.
        if notice.reclaim_at - notice.at + SECOND >= NOTICE && troubled + WELL_FOR <= now {
            self.count("notices met with empty hands");
            if held > 0 {
                let seconds = EMPTY / SECOND;
                self.checks.violated(format!(
                    "P1: {machine} goes in {seconds} s, was told in time and holds {held} photos"
                ));
            }
        }
        !notice.heeded
    }

    fn check_lost(&mut self) {
        let lease = self.faults.settings().lease.max(WORKER_LEASE);
        let now = self.now;
        let Some(buying) = &mut self.buying else { return };
        let troubled = buying.interruption_checks.troubled;
        let is_due = |(_, at): &(WorkerId, u64)| *at + lease + FREED <= now;
        let (due, waits) = buying
            .interruption_checks
            .lost
            .iter()
            .partition(|one| is_due(one));
        buying.interruption_checks.lost = waits;
        let due: Vec<(WorkerId, u64)> = due;
        for (worker, at) in due {
            let lives = |state: &State| state.workers.live(worker).is_some();
            if !self.newest_state().is_some_and(lives) {
                self.count("lost machines' photos freed in time");
            } else if troubled < at {
                let seconds = (lease + FREED) / SECOND;
                self.checks.violated(format!(
                    "P1: the machine of {worker} went without a word, and holds its photos {seconds} s later"
                ));
            }
        }
    }
}
