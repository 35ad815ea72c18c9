//! The processor credits of a burstable machine in the mode `standard`.
//!
//! A machine starts without credits. EC2 gives launch credits only to T2, and few to a new account.

use rebound_core::policy::HOUR;
use rebound_pricer::catalogue::{InstanceSpec, Kind};

/// A machine saves up what it earns in this many µs, at most.
const SAVED_FOR: u64 = 24 * HOUR;

/// A machine's credits.
pub struct Credits {
    /// Processor time that the machine earns in a second, in ms.
    earns: u64,
    /// What it has earned up to this time is spent. In the future while photos wait for credits.
    spent_until: u64,
}

impl Credits {
    /// The credits of a machine that has run since `since`; `None` if its type needs none.
    pub fn of(spec: &InstanceSpec, since: u64) -> Option<Credits> {
        (spec.kind == Kind::Burstable).then(|| Credits {
            earns: u64::from(spec.baseline_permille * spec.vcpu),
            spent_until: since,
        })
    }

    /// Pays for `work` µs of one vCPU from `now` on, and returns how many µs they take.
    pub fn spend(&mut self, now: u64, work: u64) -> u64 {
        self.spent_until = self.spent_until.max(now.saturating_sub(SAVED_FOR)) + work * 1_000 / self.earns;
        work.max(self.spent_until.saturating_sub(now))
    }
}
