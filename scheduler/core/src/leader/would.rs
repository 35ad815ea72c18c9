//! What a policy in `observe` mode would do. It plans from the same observations as if it acted, but nothing is carried
//! out. So it repeats the same action in plan after plan. The repeats count as one wish, which has the numbers of the
//! newest plan. Not replicated: a new leader starts from zero.

use std::collections::VecDeque;

use crate::command::Scale;
use crate::leader::trial::{Tally, Wants};
use crate::limits::WISHES_KEPT;
use crate::plan::fleet::Fleet;
use crate::policy::Mode;
use crate::state::fleet::control::Control;
use crate::state::fleet::decisions::What;
use crate::types::{Index, LaunchId, Pool, Time};

/// One action that a policy in `observe` mode would take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wish {
    /// Time of the first plan in which the policy wanted the action.
    pub at: Time,
    /// Time of the last plan in which the policy wanted the action.
    pub until: Time,
    /// The action, with the numbers of the last plan. A launch has the id 0, because it was never made.
    pub what: What,
    /// Price of the machines to buy, in millionths of USD an hour, as of the last plan; 0 if none are to be bought.
    pub an_hour: u64,
}

/// What a policy in `observe` mode would have done; see the module.
#[derive(Clone, Debug, Default)]
pub struct WouldBook {
    /// Index of the log entry that set the policy.
    pub of: Index,
    /// When this leader began to count for the policy.
    pub begun: Time,
    /// Number of plans since `begun`.
    pub looks: u64,
    /// The sum of everything that the policy would have requested.
    pub asked: Tally,
    /// The last actions that the policy would have taken, newest last; at most [`WISHES_KEPT`].
    pub last: VecDeque<Wish>,
    looked: Time,
    before: Wants,
}

impl WouldBook {
    /// Records a plan's actions. Returns the parts of the plan that take effect even in `observe` mode: which pools to
    /// mark as too expensive, and the report that photos will be late for lack of machines.
    pub fn keep(&mut self, control: &Control, at: Time, scale: Scale) -> Scale {
        if self.of != control.since {
            *self = WouldBook {
                of: control.since,
                begun: at,
                ..WouldBook::default()
            };
        }
        self.looks += 1;
        Wants::of(&scale).count(&mut self.before, &mut self.asked);
        let before = std::mem::replace(&mut self.looked, at);
        for (what, an_hour) in wishes(&scale) {
            let mut still = self.last.iter_mut().filter(|one| one.until == before);
            if let Some(one) = still.find(|one| is_same(&one.what, &what)) {
                (one.until, one.what, one.an_hour) = (at, what, an_hour);
                continue;
            }
            if self.last.len() >= WISHES_KEPT {
                self.last.pop_front();
            }
            let until = at;
            self.last.push_back(Wish {
                at,
                until,
                what,
                an_hour,
            });
        }
        Scale {
            at: scale.at,
            dear: scale.dear,
            short: scale.short,
            ..Scale::default()
        }
    }

    /// The recorded actions, to show to users. `None` unless the policy in force is in `observe` mode. Empty if the
    /// records still belong to an earlier policy.
    pub fn shown(&self, control: &Control) -> Option<WouldBook> {
        let observes = control.scaling.mode == Mode::Observe;
        observes.then(|| match self.of == control.since {
            true => self.clone(),
            false => WouldBook::default(),
        })
    }
}

/// Makes a policy in `observe` mode plan as if an agent with the current machine image had joined. A policy buys only a
/// few machines until such an agent joins. In `observe` mode it buys none, so that agent may never join. Without this
/// function, the policy would then show only those few machines instead of the whole purchase.
pub fn as_if_proven(mut fleet: Fleet) -> Fleet {
    let control = &mut fleet.control;
    if control.scaling.mode == Mode::Observe {
        control.proven = control.proven.max(control.scaling.template);
    }
    fleet
}

/// The actions of a plan, each with its price in millionths of USD an hour.
fn wishes(scale: &Scale) -> Vec<(What, u64)> {
    let buy = scale.buy.iter().map(|buy| {
        let wanted = &buy.wanted;
        let pools: Vec<Pool> = wanted.choices.iter().map(|one| wanted.pool(one)).collect();
        let price = wanted.choices.first().map_or(0, |one| one.price.0);
        let what = What::Launched {
            launch: LaunchId(0),
            pools,
            count: wanted.count,
            because: buy.because.clone(),
        };
        (what, price.saturating_mul(u64::from(wanted.count)))
    });
    let start = scale.start.iter().map(|one| What::Starting {
        machine: one.machine.clone(),
        because: one.because.clone(),
    });
    let rest = scale.rest.iter().map(|one| What::Stopping {
        machine: one.machine.clone(),
        idle: one.idle,
    });
    let let_go = scale.let_go.iter().map(|one| What::LetGo {
        machine: one.machine.clone(),
        why: one.why,
        grounds: one.grounds,
    });
    let others = start.chain(rest).chain(let_go).map(|what| (what, 0));
    buy.chain(others).collect()
}

/// True if two actions count as repeats of each other, even if their numbers differ. Launches do if they are in the
/// same region and market and for the same photos. Other actions do if they concern the same machine.
fn is_same(a: &What, b: &What) -> bool {
    let market = |pools: &[Pool]| pools.first().map(|pool| (pool.region.clone(), pool.market));
    match (a, b) {
        (
            What::Launched {
                pools: of_a,
                because: a,
                ..
            },
            What::Launched {
                pools: of_b,
                because: b,
                ..
            },
        ) => (a.spec, a.env, market(of_a)) == (b.spec, b.env, market(of_b)),
        (What::Starting { machine: a, .. }, What::Starting { machine: b, .. })
        | (What::Stopping { machine: a, .. }, What::Stopping { machine: b, .. })
        | (What::LetGo { machine: a, .. }, What::LetGo { machine: b, .. }) => a == b,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Buy, Flip, Grounds, LetGo, Sizing};
    use crate::leader::trial::tests::wanted;
    use crate::state::fleet::machines::EndWhy;
    use crate::types::{InstanceId, Market, SpecId};

    fn buys(spec: u64, count: u32, market: Market) -> Scale {
        let wanted = wanted(count, market);
        let because = Sizing {
            spec: SpecId(spec),
            ..Sizing::default()
        };
        Scale {
            at: 1,
            buy: vec![Buy { wanted, because }],
            ..Scale::default()
        }
    }

    fn control(since: Index) -> Control {
        let mut control = Control {
            since,
            ..Control::default()
        };
        control.scaling.mode = Mode::Observe;
        control
    }

    fn counts(book: &WouldBook) -> Vec<(u64, u64, u32, u64)> {
        let of = |one: &Wish| match &one.what {
            What::Launched { count, .. } => (one.at.0, one.until.0, *count, one.an_hour),
            other => panic!("{other:?}"),
        };
        book.last.iter().map(of).collect()
    }

    #[test]
    fn a_wish_that_stays_is_one_with_its_newest_numbers() {
        let (mut book, control) = (WouldBook::default(), control(5));
        book.keep(&control, Time(1), buys(1, 3, Market::Spot));
        book.keep(&control, Time(2), buys(1, 4, Market::Spot));
        assert_eq!(counts(&book), [(1, 2, 4, 40)]);
        // Each of these counts as a new wish: a request in another market, a request for other photos, and a wish that
        // returns after a pause.
        book.keep(&control, Time(3), buys(1, 4, Market::OnDemand));
        book.keep(&control, Time(4), buys(2, 4, Market::OnDemand));
        book.keep(&control, Time(5), Scale::default());
        book.keep(&control, Time(6), buys(2, 1, Market::OnDemand));
        assert_eq!(
            counts(&book),
            [(1, 2, 4, 40), (3, 3, 4, 40), (4, 4, 4, 40), (6, 6, 1, 10)]
        );
        assert_eq!((book.looks, book.asked.machines, book.asked.an_hour), (6, 5, 50));
    }

    #[test]
    fn what_is_found_out_is_handed_on_and_nothing_that_is_to_be_done() {
        let mut book = WouldBook::default();
        let machine = InstanceId("i-1".into());
        let gone = LetGo {
            machine: machine.clone(),
            why: EndWhy::Idle,
            grounds: Grounds::Idle { idle: 1, keep: 1 },
        };
        let scale = Scale {
            let_go: vec![gone],
            dear: vec![Flip::default()],
            short: Some(None),
            ..buys(1, 3, Market::Spot)
        };
        let left = book.keep(&control(5), Time(1), scale.clone());
        let found = Scale {
            at: 1,
            dear: scale.dear,
            short: scale.short,
            ..Scale::default()
        };
        assert_eq!(left, found);
        let ends = |one: &Wish| matches!(&one.what, What::LetGo { machine: of, .. } if *of == machine);
        assert!(book.last.iter().any(ends));
    }

    #[test]
    fn the_last_wishes_of_the_policy_in_force_are_shown() {
        let mut book = WouldBook::default();
        for at in 0..2 * WISHES_KEPT as u64 {
            book.keep(&control(5), Time(at), buys(at, 1, Market::Spot));
        }
        assert_eq!(book.last.len(), WISHES_KEPT);
        let shown = |control: &Control| book.shown(control).map(|book| book.last.len());
        assert_eq!(shown(&control(5)), Some(WISHES_KEPT));
        assert_eq!(shown(&control(6)), Some(0), "another policy");
        assert_eq!(shown(&Control::default()), None, "it does not observe");
    }
}
