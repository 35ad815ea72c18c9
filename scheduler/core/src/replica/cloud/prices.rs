//! Writes price changes to the log if they affect what machines cost, each with the time from which it is in force.
//! They affect running spot machines, and machines that ended recently but still ran when the price changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::command::Command;
use crate::limits::{PRICES_PER_ENTRY_MAX, REPRICED_WITHIN};
use crate::plan::market::{Basis, MarketView, Quote};
use crate::replica::Replica;
use crate::state::State;
use crate::state::fleet::buying::is_spot;
use crate::state::fleet::machines::Machine;
use crate::state::fleet::observations::by_cloud;
use crate::types::{MicroUsd, Pool, Time};

/// Describes which prices of one pool still have to be written to the log.
struct Change {
    /// The log lacks the pool's prices after this time.
    from: Time,
    /// The pool's current price, and the earliest start time that the log may record for it. `None` if no running
    /// machine needs the current price.
    now: Option<(MicroUsd, Time)>,
}

/// The prices that the log lacks for a running machine; `None` if it lacks none.
fn of_live(quote: &Quote, machine: &Machine) -> Option<Change> {
    if quote.basis == Basis::OnDemand {
        // No recent spot price is known. The quote has the on-demand price, which is only for comparing pools.
        return None;
    }
    let own = machine.next_price.map_or(machine.price, |(_, price)| price);
    let differs = quote.price.0 > 0 && quote.price.min(machine.bound) != own;
    differs.then_some(Change {
        from: machine.priced,
        now: Some((quote.price, machine.priced)),
    })
}

/// The prices that the log lacks for the final costs of an ended machine; `None` if it lacks none.
fn of_ended(quote: &Quote, machine: &Machine) -> Option<Change> {
    let (_, ended) = machine.gone.filter(|_| machine.running.is_some())?;
    let before = |(at, price): &&(Time, MicroUsd)| *at <= ended && price.0 > 0;
    let (at, price) = quote.recent.iter().rfind(before)?;
    let differs = *at > machine.priced && price.min(&machine.bound) != &machine.price;
    differs.then_some(Change {
        from: machine.priced,
        now: None,
    })
}

/// The price changes to log, for all pools.
fn changes(state: &State, market: &MarketView) -> Vec<(Pool, MicroUsd, Time)> {
    let now = state.now();
    let lately = Time(now.0.saturating_sub(REPRICED_WITHIN));
    let live = state
        .machines
        .live()
        .map(|(_, one)| (one, of_live as fn(&Quote, &Machine) -> _));
    let ended = state
        .machines
        .ended_since(lately)
        .map(|(_, one)| (one, of_ended as _));
    let mut changed: BTreeMap<&Pool, Change> = BTreeMap::new();
    for (machine, of) in live.chain(ended).filter(|(one, _)| is_spot(&one.pool)) {
        let Some(one) = market
            .pools
            .get(&machine.pool)
            .and_then(|quote| of(quote, machine))
        else {
            continue;
        };
        let all = changed
            .entry(&machine.pool)
            .or_insert(Change { now: None, ..one });
        all.from = all.from.min(one.from);
        all.now = all.now.max(one.now);
    }
    let mut told = Vec::new();
    for (pool, change) in changed {
        let lately = market.pools.get(pool).map_or(&[][..], |quote| &quote.recent);
        let unseen = lately
            .iter()
            .filter(|(at, price)| *at > change.from && *at <= by_cloud(now) && price.0 > 0);
        let mut of_pool: Vec<_> = unseen.map(|(at, price)| (pool.clone(), *price, *at)).collect();
        // Also log the current price, unless it equals the last price collected from the pool's history.
        if let Some((price, noted)) = change.now
            && of_pool.last().is_none_or(|(_, last, _)| *last != price)
        {
            of_pool.push((pool.clone(), price, now.max(noted)));
        }
        told.extend(of_pool);
    }
    // If there are too many prices for one log entry, omit those at the front of the list. This may omit some pools
    // entirely, and the oldest prices of one more pool. Pools that are omitted entirely are logged at the next update
    // of the market.
    let over = told.len().saturating_sub(PRICES_PER_ENTRY_MAX);
    told.drain(..over);
    told
}

impl Replica {
    /// Handles new prices and speeds of the market.
    pub(in crate::replica) fn on_market(&mut self, market: Arc<MarketView>) {
        self.told = market.clone();
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.ready) else {
            return;
        };
        let changes = changes(&self.state, &market);
        leader.market = market;
        leader.round_wanted = true;
        if !changes.is_empty() {
            self.duty(Command::Prices(changes));
        }
    }
}
