//! Counters that only rise. A daily report is their difference between two times.

use serde::{Deserialize, Serialize};

use crate::command::AheadReason;
use crate::event::{Event, Fact};
use crate::policy::HOUR;
use crate::records::Added;
use crate::state::fleet::spend::Uploaded;
use crate::state::{State, Termination};
use crate::types::{EnvId, InstanceId, Market, Pool, Time};
use crate::version::{REAL_WORK, SLEEP};

/// What has happened to an environment's photos and machines since the cluster runs at version [`SLEEP`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Photos that got a result by their deadline, or had none.
    pub in_time: u64,
    /// Photos that got a result after their deadline.
    pub late: u64,
    /// Photos that failed for good, or were dropped.
    pub failed: u64,
    /// Launches on demand, although the policy allows spot.
    pub rebounds: u64,
    /// Spot machines that the cloud took back.
    pub reclaimed: u64,
    /// How much more the booked machine time would have cost on demand, in millionths of USD.
    pub spot_saved: u64,
    /// Photos that were uploaded since the cluster runs at version [`REAL_WORK`].
    #[serde(default, with = "Added::<16, 36>")]
    pub uploaded: Uploaded,
}

impl State {
    /// Counts what an entry's events report.
    pub(crate) fn count_totals(&mut self, events: &[Event]) {
        if self.version() < SLEEP {
            return;
        }
        for event in events {
            match (&event.fact, event.job) {
                (
                    Fact::Recorded {
                        cause: Some(_),
                        count,
                        ..
                    }
                    | Fact::Dropped { count, .. },
                    _,
                ) => {
                    self.totals_mut(event.env).failed += count;
                }
                (Fact::Recorded { first, count, .. }, Some(job)) => {
                    let all = self.latencies(event.env, job, *first..first + count, event.at);
                    let late: u64 = all.filter(|one| one.is_late).map(|one| one.photos).sum();
                    let totals = self.totals_mut(event.env);
                    totals.in_time += count - late;
                    totals.late += late;
                }
                (Fact::Launched { pools, because, .. }, _)
                    if !matches!(because.ahead, Some(AheadReason::Burst { .. }))
                        && self.is_rebound(pools) =>
                {
                    self.totals_mut(because.env).rebounds += 1;
                }
                (
                    Fact::MachineGone {
                        machine,
                        how: Termination::Reclaimed,
                        ..
                    },
                    _,
                ) => {
                    let env = self.machines.get(machine).map(|one| one.env);
                    self.totals_mut(env.unwrap_or_default()).reclaimed += 1;
                }
                _ => {}
            }
        }
    }

    /// Counts an upload of this many bytes, for the estimate of the bill.
    pub(crate) fn count_upload(&mut self, env: EnvId, at: Time, bytes: u64) {
        if self.version() >= REAL_WORK {
            let uploaded = Uploaded {
                photos: 1,
                bytes,
                kb_hours: bytes.div_ceil(1_000) * (self.uploads.settings(env).retention / HOUR),
            };
            self.totals_mut(env).uploaded += uploaded;
            self.spend.record_upload(at, uploaded);
        }
    }

    fn is_rebound(&self, pools: &[Pool]) -> bool {
        let (Some(control), Some(pool)) = (self.control.stored(), pools.first()) else {
            return false;
        };
        let is_paid_for = control.policy.commitments.iter().any(|one| one.covers(pool));
        control.policy.spot && pool.market == Market::OnDemand && !is_paid_for
    }

    /// Counts what spot has saved on `money`, which `env` is charged for a machine's time.
    pub(crate) fn count_spot_saving(&mut self, env: EnvId, machine: &InstanceId, money: u64) {
        let runs = self.machines.get(machine).filter(|one| one.running.is_some());
        let Some(machine) = runs.filter(|_| self.version() >= SLEEP) else {
            return;
        };
        let an_hour = self
            .terms()
            .of_machine(machine.is_private)
            .running_cost(machine.price, HOUR)
            .total()
            .max(1);
        let less = machine.bound.0.saturating_sub(machine.price.0);
        let saved = u128::from(money) * u128::from(less) / u128::from(an_hour);
        let totals = self.totals_mut(env);
        totals.spot_saved = totals
            .spot_saved
            .saturating_add(saved.try_into().unwrap_or(u64::MAX));
    }

    /// An environment's totals, or those of the machines that belong to none.
    fn totals_mut(&mut self, env: EnvId) -> &mut Totals {
        if self.environments.get(env).is_some() {
            &mut self.environments.get_mut(env).totals
        } else {
            &mut self.meta_mut().totals
        }
    }
}
