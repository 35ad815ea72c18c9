//! Lets the cloud send bills, some of them wrong. Lets the operator freeze launches, and try shadow policies, which
//! decide but buy nothing.

use rebound_core::command::Command;
use rebound_core::policy::{BuyingPolicy, Mode};
use rebound_core::replica::{Input, Request};
use rebound_core::state::State;
use rebound_core::state::hour_of;
use rebound_core::types::SECOND;

use super::World;
use super::buying::Step;

/// Mean time between two bills from the cloud, in µs.
const BILLS_EVERY: u64 = 20 * SECOND;
/// Share of bills in which all amounts are doubled, in ppm.
const WRONG: u64 = 50_000;
/// Each time the operator acts: the chance that it freezes launches, in ppm.
const FREEZES: u64 = 30_000;
/// Each time the operator acts: the chance that it ends a freeze of launches, in ppm.
const FROZEN_ON: u64 = 300_000;

/// The cost of each completed hour as recorded in this state, multiplied by `times`.
fn hours(state: &State, times: u64) -> Vec<(u64, u64)> {
    let this = hour_of(state.now());
    let over = state.spend.hours().filter(|(hour, _)| *hour < this);
    over.map(|(hour, one)| (hour, one.money.saturating_mul(times)))
        .collect()
}

impl World {
    pub(super) fn begin_bills(&mut self) {
        self.buys_again(BILLS_EVERY, Step::Bill);
    }

    /// Sends each running server the cloud's bill for all completed hours. The bill equals the costs that the server
    /// has recorded or, to simulate a mismatch, twice as much. Sometimes the operator also starts or ends a shadow
    /// policy, which decides but buys nothing.
    pub(super) fn send_bill(&mut self) {
        let Some(buying) = &mut self.buying else { return };
        let times = if buying.rng.chance(WRONG) { 2 } else { 1 };
        let tries = buying.rng.chance(500_000).then(|| buying.rng.chance(500_000));
        for server in self.listening() {
            let bill = self
                .host(server)
                .replica
                .as_ref()
                .map(|one| hours(one.state(), times));
            if let Some(bill) = bill.filter(|bill| !bill.is_empty()) {
                self.count("bills told");
                let epoch = self.host(server).epoch;
                self.input(server, epoch, Input::Billed(bill));
            }
        }
        if let Some(on) = tries {
            let policy = on.then(|| {
                Box::new(BuyingPolicy {
                    mode: Mode::Act,
                    spot: false,
                    ..BuyingPolicy::default()
                })
            });
            self.operator_request(Request::command(Command::Shadow { policy }).expect("a client's command"));
        }
        self.buys_again(BILLS_EVERY, Step::Bill);
    }

    /// Now and then the operator begins a freeze for a while: no machine is launched, and none is released only to save
    /// money. Once faults have stopped, the operator ends any freeze.
    pub(super) fn maybe_freeze(&mut self) {
        let frozen = self
            .newest_state()
            .is_some_and(|state| state.control.get().frozen.is_some());
        let calm = self.calm;
        let Some(buying) = &mut self.buying else { return };
        let why = if frozen && (calm || buying.rng.chance(FROZEN_ON)) {
            None
        } else if !frozen && !calm && buying.rng.chance(FREEZES) {
            Some("a look round".to_owned())
        } else {
            return;
        };
        if why.is_some() {
            self.count("launches frozen");
        }
        self.operator_request(Request::command(Command::Freeze { why }).expect("a client's command"));
    }

    /// Adds the numbers of measured speeds and of billed hours in the final state to the run's counters.
    pub(super) fn count_billing(&mut self) {
        let Some(state) = self.newest_state() else { return };
        let speeds = state.measures.iter().count() as u64;
        let billed = state
            .spend
            .hours()
            .filter(|(_, one)| one.billed.is_some())
            .count() as u64;
        *self.counters.entry("speeds measured").or_default() += speeds;
        *self.counters.entry("hours billed").or_default() += billed;
    }
}
