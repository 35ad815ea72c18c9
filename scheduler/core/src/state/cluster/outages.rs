//! The times in which the cluster did not run. Nobody could fetch results then, so nothing ages in them: not jobs,
//! idempotency keys, documents, visits or audit records. Start with [`Outages::uptime`].
//!
//! Everything else goes by the cluster's clock, outages included: deadlines, money, and the lifetimes of secrets.

use crate::event::Fact;
use crate::limits::{CLOCK_OFF_MAX, OUTAGE_MIN, OUTAGES_MAX};
use crate::records::table::Table;
use crate::reply::{CommandError, Reply};
use crate::state::{Context, State};
use crate::types::{EnvId, Time};
use crate::version::OUTAGES;

/// The spans over which the cluster's clock was set forward.
pub struct Outages {
    /// When each outage began, in µs since 1970, and how many µs it lasted. Outages do not overlap.
    pub(crate) table: Table<u64, u64>,
}

impl Outages {
    pub(crate) fn new(number: u8) -> Outages {
        Outages {
            table: Table::new(number),
        }
    }

    /// What a clock shows at `at` that stands still in outages. Until the first outage it is the cluster's clock.
    pub fn uptime(&self, at: Time) -> Time {
        let before = self.table.range(..at.0);
        let skipped: u64 = before.map(|(from, lasted)| (at.0 - from).min(*lasted)).sum();
        Time(at.0 - skipped)
    }

    /// The first time at which [`Outages::uptime`] shows `uptime`, if no further outage comes.
    pub fn time_at(&self, uptime: Time) -> Time {
        let mut at = uptime.0;
        for (from, lasted) in self.table.iter() {
            if *from < at {
                at = at.saturating_add(*lasted);
            }
        }
        Time(at)
    }

    /// When the cluster has run for `span` µs since `at`.
    pub fn after(&self, at: Time, span: u64) -> Time {
        self.time_at(Time(self.uptime(at).0.saturating_add(span)))
    }

    /// Since when the cluster has run for `span` µs at `at`.
    pub fn before(&self, at: Time, span: u64) -> Time {
        self.time_at(Time(self.uptime(at).0.saturating_sub(span)))
    }

    /// Adds an outage. Beyond the limit, the second oldest takes over the oldest. What lies between the two is then
    /// kept longer, and nothing is deleted earlier.
    fn record(&mut self, from: Time, lasted: u64) {
        self.table.insert(from.0, lasted);
        if self.table.len() <= OUTAGES_MAX {
            return;
        }
        let mut take_oldest = || {
            let (&from, &lasted) = self.table.iter().next().expect("the table is full");
            self.table.remove(&from);
            (from, lasted)
        };
        let ((_, first), (from, second)) = (take_oldest(), take_oldest());
        self.table.insert(from - first, first + second);
    }
}

impl State {
    /// Sets the cluster's clock forward to `wall`.
    pub(crate) fn accept_clock(&mut self, context: &mut Context, wall: Time) -> Result<Reply, CommandError> {
        let from = self.now();
        // This is 0 for entries that a leader writes only to record the time: their own time stamp has set the clock.
        let by = wall.0.saturating_sub(from.0);
        if by > 0 {
            self.meta_mut().now = wall;
            context.emit(EnvId::default(), None, Fact::ClockAccepted { by });
        }
        if by >= OUTAGE_MIN && self.version() >= OUTAGES {
            self.outages.record(from, by);
        }
        Ok(Reply::Clock { now: self.now() })
    }

    /// Checks an operator's request to set the clock forward to `wall`. A cluster that cannot record outages yet refuses
    /// a long step that would delete jobs or documents.
    pub(crate) fn may_accept_clock(&self, wall: Time) -> Result<(), CommandError> {
        if self.version() >= OUTAGES || wall.0.saturating_sub(self.now().0) <= CLOCK_OFF_MAX {
            return Ok(());
        }
        let ended_before = Time(wall.0.saturating_sub(self.meta().settings.retention));
        if self.jobs.ended_by(ended_before).next().is_none() && !self.documents.has_expired(wall) {
            return Ok(());
        }
        Err(CommandError::Invalid {
            field: "version",
            why: format!(
                "at version {}, this step of the clock would delete results or reports at once; first run `rebound \
                 operator upgrade finalize`: from version {OUTAGES} on they are kept",
                self.version()
            ),
        })
    }

    pub(crate) fn check_outages(&self) {
        self.outages.table.check();
        let mut end = 0;
        for (from, lasted) in self.outages.table.iter() {
            assert!(end <= *from, "outages do not overlap");
            end = from + lasted;
        }
        assert!(end <= self.now().0, "outages are over");
    }
}

#[cfg(test)]
mod tests;
