//! Today's late and failed photos: how far the state's totals have risen since midnight (UTC).

use std::collections::BTreeMap;

use rebound_core::state::Totals;
use rebound_core::types::{SECOND, Time};
use serde::{Deserialize, Serialize};

/// The totals of late and of failed photos, for each environment that has any.
type Counts = BTreeMap<String, [u64; 2]>;

/// Each sample has this, so the count outlasts a restart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Today {
    /// Days since 1970.
    day: u64,
    /// The last counts that this server saw before that day, or the first that it ever saw.
    start: Counts,
    now: Counts,
}

impl Today {
    pub fn after(before: Option<&Today>, at: Time, totals: &BTreeMap<String, Totals>) -> Today {
        let counts = totals
            .iter()
            .map(|(name, one)| (name.clone(), [one.late, one.failed]));
        let now: Counts = counts.filter(|(_, counts)| *counts != [0, 0]).collect();
        let day = at.0 / (86_400 * SECOND);
        // Time and totals go back while a server applies its log again.
        let (day, start) = match before {
            Some(before) if before.day >= day => (before.day, before.start.clone()),
            Some(before) => (day, before.now.clone()),
            None => (day, now.clone()),
        };
        Today { day, start, now }
    }

    /// An environment's late and failed photos.
    pub fn of(&self, environment: &str) -> [u64; 2] {
        let [start, now] =
            [&self.start, &self.now].map(|all| all.get(environment).copied().unwrap_or_default());
        [0, 1].map(|at: usize| now[at].saturating_sub(start[at]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_count_begins_at_midnight_and_a_replayed_log_adds_nothing() {
        let mut today: Option<Today> = None;
        let counted = [(1, 5), (23, 8), (25, 9), (22, 6), (26, 9)].map(|(hour, late): (u64, u64)| {
            let totals = Totals {
                late,
                ..Totals::default()
            };
            let totals = BTreeMap::from([("north".to_owned(), totals)]);
            let next = Today::after(today.as_ref(), Time(hour * 3_600 * SECOND), &totals);
            today.insert(next).of("north")[0]
        });
        assert_eq!(counted, [0, 3, 1, 0, 1]);
    }
}
