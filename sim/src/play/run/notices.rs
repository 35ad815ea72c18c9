//! Measures how long machines still hold assigned photos after an interruption notice. The cloud takes a machine back
//! two minutes after the notice.

use std::collections::BTreeMap;

use rebound_core::replica::Input;
use rebound_core::types::*;

use super::Simulation;
use crate::play::market::NOTICE;

/// An interruption notice: when the machine received it, when the machine will be taken back, and whether it held
/// photos at the last check.
struct Notice {
    received: u64,
    reclaim_at: u64,
    held: bool,
}

/// Machines that received an interruption notice and are not gone yet.
#[derive(Default)]
pub(super) struct Notices {
    of: BTreeMap<InstanceId, Notice>,
    /// Log index at which it was last checked whether these machines hold photos.
    seen: u64,
}

impl Simulation<'_> {
    pub(super) fn begin_notice(&mut self, machine: &InstanceId, reclaim_at: u64) {
        let notice = Notice {
            received: self.now,
            reclaim_at,
            held: self.holds(machine),
        };
        // If a machine receives two notices, the first one counts.
        self.notices.of.entry(machine.clone()).or_insert(notice);
    }

    /// If an agent joins only after its machine got an interruption notice, it reports this notice now.
    pub(super) fn repeat_notice(&mut self, sim_worker: usize, worker: WorkerId) {
        let (now, sim_worker) = (self.now, &mut self.workers[sim_worker]);
        if let Some(notice) = self.notices.of.get(&sim_worker.machine) {
            let message = sim_worker.on_interruption_notice(notice.reclaim_at, now);
            self.inputs.push(Input::Worker { worker, message });
        }
    }

    /// Whether the cluster has photos assigned to a machine.
    fn holds(&self, machine: &InstanceId) -> bool {
        let state = self.replica.state();
        let joined = state.machines.get(machine).and_then(|one| one.joined);
        joined.is_some_and(|(worker, _)| state.runs.held_by(worker) > 0)
    }

    /// Records the longest time for which a machine held photos after its notice, once it holds none any more.
    pub(super) fn time_notices(&mut self) {
        let index = self.replica.state().applied();
        if self.notices.of.is_empty() || index == self.notices.seen {
            return;
        }
        self.notices.seen = index;
        let machines: Vec<InstanceId> = self.notices.of.keys().cloned().collect();
        for machine in machines {
            let holds = self.holds(&machine);
            let Some(notice) = self.notices.of.get_mut(&machine) else {
                continue;
            };
            if notice.held && !holds {
                self.outcome.notice_us = self.outcome.notice_us.max(self.now - notice.received);
            }
            notice.held = holds;
        }
    }

    /// Ends the measurement of how long a machine holds photos, because the machine is gone.
    pub(super) fn end_notice(&mut self, machine: &InstanceId) {
        let Some(notice) = self.notices.of.remove(machine) else {
            return;
        };
        if self.holds(machine) && notice.reclaim_at - notice.received >= NOTICE {
            self.outcome.notices_unmet += 1;
            self.outcome.notice_us = self.outcome.notice_us.max(self.now - notice.received);
        }
    }
}
