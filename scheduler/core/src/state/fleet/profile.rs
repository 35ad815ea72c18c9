//! The load of each quarter hour of the week in past weeks, and how good the forecasts made from it were. Load is the
//! speed at which photos had to be processed to be done in time, in photos per 10^12 µs.

use serde::{Deserialize, Serialize};

use crate::limits::{PROFILE_WEEKS, PROFILED_MAX};
use crate::policy::schedule::{QUARTER, QUARTERS};
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::Time;

/// How many weeks must be known before the load of a quarter hour is forecast.
pub const WEEKS_MIN: usize = 2;

/// The load of one recogniser in one quarter hour of the week, over past weeks. Load is the speed at which photos had
/// to be processed to be done in time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuarterRecord {
    /// The load in each of the last recorded weeks, in photos per 10^12 µs, newest last. Holds at most
    /// [`PROFILE_WEEKS`] weeks.
    pub took: Vec<u64>,
    /// In how many weeks the load was at most the forecast. Weeks that are no longer in `took` count too.
    pub hits: u32,
    /// In how many weeks the load was higher than the forecast, counted like `hits`.
    pub misses: u32,
    /// Sum of the amounts by which forecasts were too high, in photos per 10^12 µs.
    pub wasted: u64,
}

impl QuarterRecord {
    /// The forecast load: the 90th percentile of the weeks' loads. `None` if that is 0, or before [`WEEKS_MIN`] weeks
    /// are known.
    pub fn forecast(&self) -> Option<u64> {
        if self.took.len() < WEEKS_MIN {
            return None;
        }
        let mut all = self.took.clone();
        all.sort_unstable();
        let at = (all.len() * 9).div_ceil(10).checked_sub(1)?;
        all.get(at).copied().filter(|rate| *rate > 0)
    }

    fn record(&mut self, took: u64) {
        if let Some(forecast) = self.forecast() {
            if took <= forecast {
                self.hits += 1;
            } else {
                self.misses += 1;
            }
            self.wasted = self.wasted.saturating_add(forecast.saturating_sub(took));
        }
        if self.took.len() >= PROFILE_WEEKS {
            self.took.remove(0);
        }
        self.took.push(took);
    }
}

/// All load records, by quarter hour of the week and recogniser.
pub struct Profile {
    pub(crate) table: Table<(u16, String), QuarterRecord>,
}

impl Profile {
    pub(crate) fn new(number: u8) -> Self {
        Profile {
            table: Table::new(number),
        }
    }

    /// All load records, by quarter hour of the week and recogniser.
    pub fn iter(&self) -> impl Iterator<Item = (&(u16, String), &QuarterRecord)> {
        self.table.iter()
    }

    /// The load records of one quarter hour of the week, by recogniser.
    pub fn of(&self, quarter: u16) -> impl Iterator<Item = (&str, &QuarterRecord)> {
        let all = self
            .table
            .range((quarter, String::new())..(quarter + 1, String::new()));
        all.map(|((_, name), record)| (name.as_str(), record))
    }

    /// True if there is a load record of this quarter hour of the week.
    pub fn knows(&self, quarter: u16) -> bool {
        self.of(quarter).next().is_some()
    }

    pub(crate) fn check(&self) {
        self.table.check();
        for ((quarter, name), record) in self.table.iter() {
            assert!(u64::from(*quarter) < QUARTERS, "{quarter} {name}");
            assert!(
                (1..=PROFILE_WEEKS).contains(&record.took.len()),
                "{quarter} {name}"
            );
        }
        assert!(self.table.len() <= QUARTERS as usize * PROFILED_MAX);
    }
}

impl State {
    /// Records the load of a quarter hour that is over, by recogniser. A recogniser that has a record but is not in
    /// `took` had no load.
    pub(crate) fn quarter_over(
        &mut self,
        context: &mut Context,
        begun: Time,
        quarter: u16,
        took: &[(String, u64)],
    ) -> Result<Reply, CommandError> {
        let noted = self.control.get().quarter_recorded;
        if u64::from(quarter) >= QUARTERS
            || begun.0.saturating_add(QUARTER) > context.at.0
            || noted.is_some_and(|at| begun <= at)
        {
            return Ok(Reply::Done);
        }
        self.control.get_mut().quarter_recorded = Some(begun);
        let known: Vec<String> = self
            .profile
            .of(quarter)
            .map(|(name, _)| name.to_owned())
            .collect();
        let rate = |name: &String| {
            took.iter()
                .find(|(of, _)| of == name)
                .map_or(0, |(_, rate)| *rate)
        };
        for name in &known {
            let took = rate(name);
            if let Some(record) = self.profile.table.get_mut(&(quarter, name.clone())) {
                record.record(took);
            }
        }
        let new = took
            .iter()
            .filter(|(name, rate)| *rate > 0 && !known.contains(name));
        for (name, rate) in new.take(PROFILED_MAX.saturating_sub(known.len())) {
            let mut record = QuarterRecord::default();
            record.record(*rate);
            self.profile.table.insert((quarter, name.clone()), record);
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_weeks_make_a_forecast_and_the_third_judges_it() {
        let mut record = QuarterRecord::default();
        record.record(10);
        assert_eq!(record.forecast(), None);
        record.record(30);
        assert_eq!((record.forecast(), record.hits, record.misses), (Some(30), 0, 0));
        record.record(20);
        assert_eq!((record.hits, record.misses, record.wasted), (1, 0, 10));
        record.record(40);
        assert_eq!((record.hits, record.misses, record.wasted), (1, 1, 10));
        for _ in 0..2 * PROFILE_WEEKS {
            record.record(0);
        }
        assert_eq!((record.took.len(), record.forecast()), (PROFILE_WEEKS, None));
    }
}
