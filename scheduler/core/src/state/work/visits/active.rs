//! A visit is active while it is open, for [`VISIT_ACTIVE`] after it was opened or got its last photo. The buying policy
//! keeps a worker ready for active visits. Start with [`State::active_visits`].

use std::collections::{BTreeMap, BTreeSet};

use super::{Closing, Visit, VisitKey, Visits};
use crate::limits::{ACTIVE_VISITS_SCANNED_MAX, VISIT_ACTIVE};
use crate::state::State;
use crate::types::{EnvId, Time};
use crate::version::WEB;

impl Visit {
    /// The uptime at which the visit was opened or got its last job; `None` unless it waits to be closed.
    pub(super) fn last_active(&self) -> Option<Time> {
        match self.closing {
            Closing::Open { deadline, idle } => Some(Time(deadline.0.saturating_sub(idle))),
            _ => None,
        }
    }
}

impl Visits {
    /// How many visits wait to be closed.
    pub fn open_count(&self) -> usize {
        self.open.len()
    }

    /// The index `open`, as it follows from the records.
    pub(super) fn open_index(&self) -> BTreeSet<(Time, VisitKey)> {
        let entry = |(key, visit): (&VisitKey, &Visit)| Some((visit.last_active()?, key.clone()));
        self.table.iter().filter_map(entry).collect()
    }
}

impl State {
    /// The environments that have active visits at `now`, with the recognisers of these visits and their numbers. Empty below
    /// version [`WEB`], which cannot record why a machine is bought for them.
    pub fn active_visits(&self, now: Time) -> BTreeMap<(EnvId, &str), u64> {
        if self.version() < WEB {
            return BTreeMap::new();
        }
        let now = self.outages.uptime(now);
        let newest = self.visits.open.iter().rev().take(ACTIVE_VISITS_SCANNED_MAX);
        newest
            .take_while(|(at, _)| now.0.saturating_sub(at.0) < VISIT_ACTIVE)
            .filter_map(|(_, key)| {
                let recogniser = self.visit_recogniser(key.0, self.visits.table.get(key)?);
                Some((key.0, recogniser.split('@').next()?))
            })
            .fold(BTreeMap::new(), |mut counts, key| {
                *counts.entry(key).or_default() += 1;
                counts
            })
    }
}
