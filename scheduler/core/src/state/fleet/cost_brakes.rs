//! Brakes for money. They stop launches when photos become much more expensive than they were, or when the cloud's bill
//! differs too much from the cluster's own books.

use super::control::Brake;
use super::spend::{Hour, hour_of};
use crate::event::Fact;
use crate::limits::{BILL_HOURS, BILL_LEAST, BILL_OPEN_HOURS, BILLED_PER_ENTRY_MAX, WEEK_PHOTOS_LEAST};
use crate::policy::WHOLE;
use crate::reply::{CommandError, Reply};
use crate::state::work::outcomes::EndedAttempts;
use crate::state::{Context, State};
use crate::types::{EnvId, Time};

/// The recent cost per photo is computed over this many hours: the current hour and the one before.
const RECENT_HOURS: u64 = 2;
/// A high cost per photo triggers no brake if less than 1/`LEAST_PART` of the hourly spending cap was spent in the last
/// [`RECENT_HOURS`] hours.
const LEAST_PART: u64 = 4;

impl State {
    /// Accounts for attempts that ended on a bought machine: counts the photos that succeeded, and charges the machine
    /// time of the attempts.
    pub(crate) fn account_attempts(&mut self, context: &Context, ended: &EndedAttempts) {
        let Some((_, machine)) = self.machines.of_worker(ended.worker) else {
            return;
        };
        if ended.cause.is_none() {
            self.spend.record_photos(context.at, ended.rows.len());
            if machine.first_result.is_none() {
                self.record_first_result(context, ended);
            }
        }
        self.count_cost(ended);
    }

    /// Returns a brake if the recent cost per photo is so high that launches must stop.
    fn photo_cost_brake(&self, context: &Context) -> Option<Brake> {
        let control = self.control.get();
        let times = u64::from(control.policy.brakes.photo_cost);
        let now = hour_of(context.at);
        let recent_from = (now + 1).saturating_sub(RECENT_HOURS);
        if times == 0 || control.thawed.is_some_and(|at| hour_of(at) >= recent_from) {
            return None;
        }
        let before = recent_from.checked_sub(1)?;
        let recent = self.spent_in(recent_from..=now, context.at);
        let week = self.spent_in(0..=before, context.at);
        let is_little = recent.money < control.policy.caps.hour / LEAST_PART;
        if is_little || week.photos < WEEK_PHOTOS_LEAST || week.money == 0 {
            return None;
        }
        let (lately, before) = (recent.per_thousand(), week.per_thousand());
        (lately > before.saturating_mul(times)).then_some(Brake::PhotoCost { lately, before })
    }

    /// Stops launches if photos have become too expensive. Called before machines are bought.
    pub(crate) fn brake_on_photo_cost(&mut self, context: &mut Context) {
        if self.control.get().brake.is_none()
            && let Some(brake) = self.photo_cost_brake(context)
        {
            self.brake(context, brake);
        }
    }

    /// Stops launches until a person releases the brake.
    pub(crate) fn brake(&mut self, context: &mut Context, brake: Brake) {
        self.control.get_mut().brake = Some((brake, context.at));
        context.emit(EnvId::default(), None, Fact::Braked { brake });
    }

    /// True if the amount that the cloud billed for an hour is new or has changed. If the cluster has no record of that
    /// hour, an amount above 0 counts only within the last [`BILL_HOURS`] full hours. Such an amount may come from
    /// machines that the cluster does not know.
    pub fn is_billed_anew(&self, hour: u64, money: u64, now: Time) -> bool {
        let this = hour_of(now);
        match self.spend.range(hour..=hour).next() {
            Some((_, one)) => one.billed != Some(money),
            None => money > 0 && hour < this && this <= hour.saturating_add(BILL_HOURS),
        }
    }

    /// Records what single hours cost according to the cloud's bill. Stops launches if the bill differs too much from
    /// the cluster's own books.
    pub(crate) fn billed(
        &mut self,
        context: &mut Context,
        hours: &[(u64, u64)],
    ) -> Result<Reply, CommandError> {
        let now = hour_of(context.at);
        // The cost of running machines may not be booked yet.
        self.pay_all(context.at);
        for (hour, money) in hours.iter().take(BILLED_PER_ENTRY_MAX) {
            if *hour < now {
                self.spend.record_billed(*hour, *money);
            }
        }
        let control = self.control.get();
        let apart = u64::from(control.policy.brakes.bill_apart);
        let from = now.saturating_sub(BILL_HOURS);
        let from = from.max(control.thawed.map_or(0, |at| hour_of(at) + 1));
        let known = |hour: &&Hour| hour.billed.is_some();
        let mut sums = (0u64, 0u64);
        let last = now.saturating_sub(1 + BILL_OPEN_HOURS);
        for hour in self.spend.range(from..=last).map(|(_, hour)| hour).filter(known) {
            sums.0 = sums.0.saturating_add(hour.money);
            sums.1 = sums.1.saturating_add(hour.billed.unwrap_or(0));
        }
        let (ledger, billed) = sums;
        let least = ledger.max(billed).saturating_mul(apart) / u64::from(WHOLE);
        let differ = ledger.abs_diff(billed);
        if apart > 0 && differ > least.max(BILL_LEAST) && control.brake.is_none() {
            self.brake(context, Brake::Bill { ledger, billed });
        }
        Ok(Reply::Done)
    }
}
