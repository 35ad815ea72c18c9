//! Lower bounds on the cost of a simulated scenario. Every plan must pay at least this much, even one that knows all
//! prices and photos in advance. So the difference between a policy's cost and the bound is the most that a better
//! policy could save. Start with [`bound`].
//!
//! The *plain* bound charges each photo the lowest price at which it could be processed between its arrival and its
//! deadline. The *boot-aware* bound also accounts for boot times, the minimum charge of one minute per start, and the
//! limits on pools, machines and vCPUs. But it may buy fractions of machines, such as a third of one, so a real plan
//! may have to cost more. For a single wave of photos, [`exact`] finds the cheapest plan with whole machines.
//!
//! # Why no plan is cheaper
//!
//! The proof is the weak duality of linear programs. Imagine that a machine earns money for each photo that it
//! finishes, and pays rent for the limited resources that it uses. Choose any numbers for these amounts ([`worth`]):
//! what a photo is worth if it is finished at a given time, how much less a late photo may be worth (`late`), and the
//! rents. There is a rent for each place in a pool (the capacity for one machine), each machine under the cap, and each
//! vCPU. Then the following holds for any plan:
//!
//! 1. A photo that is done in time earns at least the lowest photo worth within its time window. A late photo earns at
//!    least the lowest worth from its arrival to the end. Define a photo's value as the smaller of the first amount and
//!    the second amount plus `late`. So all machines together earn at least the values of all photos, minus `late` for
//!    each photo that may be late.
//! 2. Suppose that *no machine gains*, whenever it starts and ends: its photos are worth no more than its cost and its
//!    rents. Then all machines together earn no more than their costs and rents.
//! 3. The rents paid are at most the rents of all existing places, since no plan uses more places than exist.
//!
//! So a plan costs at least the values of all photos, minus `late` for those that may be late, minus the rents of all
//! places. [`Worth::gains`](worth::Worth::gains) checks condition 2 for every start and end, in integers. The sum is
//! computed in integers as well and rounded down. So the bound is valid however the numbers were found.
//!
//! *Machines that run at the beginning* are not bought. For each of them, the most that it can gain is subtracted from
//! the bound.
//!
//! *Machines that are already paid for* cost only their volume and address. They gain whenever their photos are worth
//! more than that cost plus the rent of their place. This gain is subtracted from the bound. For the proof, number the
//! machines of such a pool so that the n-th runs whenever at least n machines run. The lowest numbers are the prepaid
//! machines, and the others are billed as usual. At each moment, the count of booted machines is at least as high among
//! the numbered machines as among the real ones. But a numbered machine may run for less than a minute, so the minimum
//! charge is not applied to such a pool.
//!
//! *Steps*: time is divided into steps. A machine's gain is linear in its start and its end as long as neither they nor
//! the end of its boot cross a step boundary. So the gain is largest at boundaries, and these were checked. Anything
//! within a step is rounded in the plan's favour ([`steps`]).
//!
//! # How the numbers are found
//!
//! The best numbers are the dual solution of a linear program: the cheapest plan with fractional machines ([`search`]).
//! Its unknowns are coupled only to others of the same time, so an [interior-point method](interior) solves 30 days of
//! 18 pools in 3 s on one core, and six hours in less than 0.1 s. General solvers found the same solutions more slowly:
//! clarabel 0.11 took six times as long for a month, and microlp 0.7 ten times as long for two days. If our solver
//! stops early, its numbers are lowered until no machine gains.

use rebound_core::policy::HOUR;
use serde::Serialize;

mod case;
pub mod exact;
mod factor;
mod interior;
mod plain;
mod program;
mod search;
mod series;
mod steps;
mod worth;

pub use case::{Case, CaseError, PoolCase};
use steps::Steps;

/// Maximum number of iterations of the solver. It usually takes 20 to 80.
const ROUNDS_MAX: usize = 200;
/// If no plan can meet the limit on late photos, the solver estimates how many more photos must be late. The limit is
/// then raised by that number times this factor.
const MORE_LATE: f64 = 1.01;
/// Maximum number of runs of the solver for one case. Before each further run, more late photos are allowed; see
/// [`MORE_LATE`].
const TRIES: u32 = 4;

/// Both lower bounds, which the description of this module explains. Amounts are in millionths of USD.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Bound {
    /// The plain bound: each photo costs the lowest price before its deadline, and machines need no time to boot.
    pub plain_micro_usd: u64,
    /// The boot-aware bound: with boot times, minimum charges and limits. Never below the plain bound.
    pub boot_aware_micro_usd: u64,
    /// The solver's estimate of what the boot-aware bound would be with an exact solution. The solver stops shortly
    /// before it reaches that value.
    pub solver_micro_usd: u64,
    /// Both bounds hold for plans with at most this many late photos. This is the case's own limit, or a higher one if
    /// caps and closed pools make the case's limit impossible to meet.
    pub late: u64,
    /// Number of iterations in the solver's last run.
    pub rounds: usize,
}

impl Bound {
    /// The share by which the boot-aware bound could be higher if the solver had found the exact solution.
    pub fn gap(&self) -> f64 {
        let left = self.solver_micro_usd.saturating_sub(self.boot_aware_micro_usd);
        left as f64 / self.boot_aware_micro_usd.max(1) as f64
    }
}

/// Computes both bounds for a case.
///
/// # Errors
///
/// If the case is invalid, or no plan can finish all photos before its end.
pub fn bound(case: &Case) -> Result<Bound, CaseError> {
    case.check()?;
    let mut steps = Steps::new(case);
    if steps.loads.is_empty() {
        return Ok(Bound::default());
    }
    for _ in 0..TRIES {
        let plain = plain::worth(&steps);
        let found = search::best(&steps, &plain.photo, ROUNDS_MAX);
        if found.beyond >= 1.0 {
            steps.late += (found.beyond * MORE_LATE) as u64;
            continue;
        }
        let plain = plain.proven(&steps).micro_usd();
        let aware = found.worth.proven(&steps).micro_usd();
        return Ok(Bound {
            plain_micro_usd: plain,
            boot_aware_micro_usd: aware.max(plain),
            solver_micro_usd: (found.max / HOUR as f64) as u64,
            late: steps.late,
            rounds: found.rounds,
        });
    }
    Err(CaseError(
        "no plan can finish all photos before the end: there are too few machines".into(),
    ))
}

#[cfg(test)]
mod tests;
