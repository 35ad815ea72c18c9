//! Which visits a leader retires, and which it recalls so that something of them can expire. Start with
//! [`State::retire_command`].

use super::{Found, Kind, Lookup, PastCommand, Scan, Take};
use crate::command::Command;
use crate::limits::{MOVED_JOBS_MAX, MOVED_VISITS_MAX, PAST_VISIT_BYTES_MAX, RETIRE_LOOKS_MAX};
use crate::state::State;
use crate::state::work::visits::VisitKey;
use crate::types::{EnvId, Time};

impl State {
    /// Looks at some visits from `cursor` on, and moves it; `None` is the end. Retires those that had no new report in the
    /// last `rest` µs, and lose nothing in the next.
    pub fn retire_command(&self, now: Time, rest: u64, cursor: &mut Option<VisitKey>) -> Option<Command> {
        let (mut keys, mut jobs, soon) = (Vec::new(), 0, Time(now.0.saturating_add(rest)));
        for (looks, (key, visit)) in self.visits.table.range(cursor.take()?..).enumerate() {
            if looks == RETIRE_LOOKS_MAX || keys.len() == MOVED_VISITS_MAX || jobs >= MOVED_JOBS_MAX {
                *cursor = Some(key.clone());
                break;
            }
            let reported = self.visit_report(key.0, &key.1).map(|(_, report)| report.at);
            if !reported.is_some_and(|at| visit.archived || at.0.saturating_add(rest) <= now.0) {
                continue;
            }
            jobs += self.visits.jobs(key.0, &key.1).count();
            if let Some(past) = self.as_past(key, now) {
                let due = self.expiry_scans([key.0], soon);
                if !past
                    .expiries()
                    .any(|at| due.iter().any(|scan| scan.keys.contains(&at)))
                {
                    keys.push(key.clone());
                }
            }
        }
        (!keys.is_empty()).then(|| Command::Past(PastCommand::Retire(keys)))
    }

    /// Some past visits of which something has expired at `now`.
    pub fn expiry_lookup(&self, now: Time) -> Option<Lookup> {
        let with_photos = self.past.tallies.iter().filter(|(_, tally)| tally.photos > 0);
        let scans = self.expiry_scans(with_photos.map(|(env, _)| *env), now);
        Take::Visits
            .of(scans)
            .filter(|_| self.past.sum(|tally| tally.visits) > 0)
    }

    fn expiry_scans(&self, environments: impl IntoIterator<Item = EnvId>, now: Time) -> Vec<Scan> {
        let before = |retention| self.outages.before(now, retention);
        let photos = |env| {
            (
                Kind::PhotoAdded.key(env),
                before(self.uploads.settings(env).retention),
            )
        };
        let all = environments.into_iter().map(photos).chain([
            (Kind::JobEnd.key(()), before(self.meta().settings.retention)),
            (Kind::DocumentEnd.key(()), self.outages.uptime(now)),
        ]);
        all.map(|(key, last)| Scan::first(MOVED_VISITS_MAX, key.clone()..key.with(last.0).end()))
            .collect()
    }

    /// Recalls the first visits that a lookup of this epoch has found; `None` if all are in memory.
    pub fn recall_command(&self, found: Found) -> Option<Command> {
        let (epoch, mut bytes) = (self.past.epoch(), 0);
        let past = found
            .visits
            .into_iter()
            .filter(|visit| !self.is_in_memory(visit.key()));
        let visits = Vec::from_iter(past.take(MOVED_VISITS_MAX).take_while(|visit| {
            bytes += visit.bytes();
            bytes <= PAST_VISIT_BYTES_MAX
        }));
        (!visits.is_empty()).then(|| Command::Past(PastCommand::Recall { epoch, visits }))
    }
}
