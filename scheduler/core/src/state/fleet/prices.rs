//! The command that records changed spot prices. Machines are charged the old price up to the change, or up to their
//! next hour if the billing terms fix prices by the hour. Costs already booked at the old price beyond that point are
//! corrected.

use super::buying::is_spot;
use super::machines::Charge;
use super::observations::by_cloud;
use crate::limits::{PRICES_PER_ENTRY_MAX, REPRICED_WITHIN};
use crate::policy::bill::cost;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{InstanceId, MicroUsd, Pool, Time};

impl State {
    pub(crate) fn prices(
        &mut self,
        context: &mut Context,
        prices: &[(Pool, MicroUsd, Time)],
    ) -> Result<Reply, CommandError> {
        for (pool, price, since) in prices.iter().take(PRICES_PER_ENTRY_MAX) {
            if !is_spot(pool) {
                continue;
            }
            let from = (*since).min(by_cloud(context.at));
            let live = self.machines.live().filter(|(_, one)| one.pool == *pool);
            let ids: Vec<InstanceId> = live.map(|(id, _)| id.clone()).collect();
            for id in ids {
                self.pay(&id, from);
                self.price_from(&id, *price, from);
            }
            for id in self.repriced(context.at, pool, from) {
                self.price_from(&id, *price, from);
            }
        }
        Ok(Reply::Done)
    }

    /// The pool's recently ended machines that still ran at the time `from`, when a new price came into force. That
    /// price was reported only after they ended, so their booked costs must be corrected.
    fn repriced(&self, at: Time, pool: &Pool, from: Time) -> Vec<InstanceId> {
        let since = Time(at.0.saturating_sub(REPRICED_WITHIN));
        let ended = self.machines.ended_since(since.max(from));
        let is = |(id, one): (&InstanceId, &super::machines::Machine)| {
            (one.pool == *pool && one.running.is_some()).then(|| id.clone())
        };
        ended.filter_map(is).collect()
    }

    /// Applies a price to a machine from an instant on, and corrects what was booked for the time after that instant.
    fn price_from(&mut self, id: &InstanceId, price: MicroUsd, from: Time) {
        let terms = self.terms();
        let Some(machine) = self.machines.get_mut(id) else {
            return;
        };
        // A newer price of the machine is already recorded: ignore this older one.
        if from < machine.priced {
            return;
        }
        let price = price.min(machine.bound);
        machine.priced = from;
        let from = machine.priced_from(&terms, from);
        if from > machine.paid_to && terms.hourly && machine.is_live() {
            machine.next_price = Some((from, price));
            return;
        }
        let before = std::mem::replace(&mut machine.price, price);
        let from = from.max(machine.running.unwrap_or(machine.paid_to));
        let to = machine.paid_to;
        if from >= to || machine.price == before || machine.is_free(&terms) {
            return;
        }
        let (env, ran) = (machine.env, to.0 - from.0);
        let instead = cost(machine.price, ran);
        let paid = Charge {
            from,
            to,
            ran: 0,
            money: cost(before, ran),
            at_most: 0,
        };
        self.correct_cost(id, env, &paid, instead);
    }
}
