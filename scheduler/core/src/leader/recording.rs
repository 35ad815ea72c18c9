//! A flight is a recording of a leader's decisions about machines: what the leader saw each time, and what it decided.
//! The recording is written while the leader works. A replay uses it to find what another policy would have decided.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::Scale;
use crate::event::{Event, Fact};
use crate::plan::capacity::capacity;
use crate::plan::fleet::Fleet;
use crate::plan::market::MarketView;
use crate::policy::Mode;
use crate::state::State;
use crate::types::{Index, Time};

/// Version of the flights' format. Increase it with every change of the format: a build reads only flights of its own
/// version.
pub const FORMAT: u16 = 1;

/// One item of a flight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// This many items are missing from the recording here, because the write queue was full or the disk failed.
    Missed(u64),
    /// One decision about machines: what the leader saw, and what it decided.
    Round(Box<ScalingRound>),
    /// Photos that arrived together.
    Arrival(Arrival),
    /// A machine ended. Records its total cost.
    Paid {
        /// When the cluster learnt of the machine's end.
        at: Time,
        /// What the machine cost, in millionths of USD.
        micro_usd: u64,
    },
}

impl Record {
    /// Time of the recorded item by the cluster's clock; 0 for items without a time.
    pub fn at(&self) -> Time {
        match self {
            Record::Missed(_) => Time(0),
            Record::Round(look) => look.now,
            Record::Arrival(came) => came.at,
            Record::Paid { at, .. } => *at,
        }
    }
}

/// Photos that arrived together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// When the photos arrived, by the cluster's clock.
    pub at: Time,
    /// The photos' recogniser, without its digest.
    pub recogniser: String,
    /// Number of photos that arrived.
    pub photos: u64,
    /// The photos' deadline; `None` if their job has none.
    pub due: Option<Time>,
}

/// One decision about machines: what the leader saw, and what it decided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScalingRound {
    /// Index of the last log entry that was applied to the state that the leader saw.
    pub at: Index,
    /// When the leader decided, by the cluster's clock.
    pub now: Time,
    /// The state of machines and spending that the leader saw.
    pub fleet: Fleet,
    /// What the leader decided about the machines.
    pub scale: Scale,
    /// Machine prices and speeds. This field is used only in the stored form, and is `None` if they are the same as in
    /// the previous decision.
    market: Option<MarketView>,
}

impl ScalingRound {
    /// Creates the record of one decision.
    pub fn new(at: Index, now: Time, fleet: Fleet, scale: Scale) -> ScalingRound {
        ScalingRound {
            at,
            now,
            fleet,
            scale,
            market: None,
        }
    }

    /// Prepares the record for writing. To save space, prices and speeds are written only if they differ from `before`:
    /// those of the previous decision in the same file.
    pub fn deduplicate(&mut self, before: &mut Option<Arc<MarketView>>) {
        let own = &self.fleet.market;
        let same = |one: &Arc<MarketView>| Arc::ptr_eq(one, own) || one == own;
        self.market = (!before.as_ref().is_some_and(same)).then(|| MarketView::clone(own));
        *before = Some(own.clone());
    }

    /// Restores the record's prices and speeds after reading. If it has none, uses `before`: those of the previous
    /// decision in the same file.
    pub fn restore(&mut self, before: &mut Option<Arc<MarketView>>) {
        if let Some(market) = self.market.take() {
            *before = Some(Arc::new(market));
        }
        self.fleet.market = before.clone().unwrap_or_default();
    }

    /// Decides again from the recorded observation, with this build's code.
    pub fn replay(&self) -> Scale {
        capacity(self.at, self.now, &self.fleet)
    }
}

/// Extracts what a replay needs from an event: photos that arrived, or the cost of a machine that ended. `None` for
/// other events, and while the buying policy is off.
pub fn of_event(event: &Event, state: &State) -> Option<Record> {
    state
        .control
        .stored()
        .filter(|control| control.policy.mode != Mode::Off)?;
    match event.fact {
        Fact::TasksQueued { count, .. } => {
            let (_, job) = state.jobs.get(event.job?)?;
            Some(Record::Arrival(Arrival {
                at: event.at,
                recogniser: state.specs.get(job.spec)?.name().to_owned(),
                photos: count,
                due: job.deadline,
            }))
        }
        Fact::MachineGone { paid, .. } => Some(Record::Paid {
            at: event.at,
            micro_usd: paid,
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::market::Quote;
    use crate::types::{MicroUsd, Pool};

    fn fleet(price: u64) -> Fleet {
        let quote = Quote {
            price: MicroUsd(price),
            ..Quote::default()
        };
        let mut market = MarketView::default();
        market.pools.insert(Pool::default(), quote);
        let mut fleet = Fleet {
            market: Arc::new(market),
            ..Fleet::default()
        };
        fleet.control.policy.mode = Mode::Act;
        fleet
    }

    #[test]
    fn a_market_is_written_where_it_changed_and_is_there_for_every_look() {
        let seen = [fleet(5), fleet(5), fleet(6)];
        let mut before = None;
        let looks = seen.iter().map(|fleet| {
            let scale = capacity(3, Time(9), fleet);
            let mut round = ScalingRound::new(3, Time(9), fleet.clone(), scale);
            round.deduplicate(&mut before);
            round
        });
        let written: Vec<Vec<u8>> = looks
            .map(|round| postcard::to_vec(&Record::Round(Box::new(round))).unwrap())
            .collect();
        assert!(written[1].len() < written[0].len() && written[2].len() == written[0].len());
        let mut before = None;
        for (bytes, fleet) in written.iter().zip(seen) {
            let Record::Round(mut round) = postcard::from_bytes(bytes).unwrap() else {
                panic!("a look was written");
            };
            round.restore(&mut before);
            assert_eq!(round.fleet, fleet);
            assert_eq!(round.replay(), round.scale);
        }
    }
}
