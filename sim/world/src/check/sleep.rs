//! Checks sleep. S1: an environment sleeps only as its hours say. S2: a job that must wait for the end of a sleep is
//! neither assigned nor due before it.

use std::collections::BTreeSet;

use rebound_core::command::{Command, Entry};
use rebound_core::event::Fact;
use rebound_core::reply::Reply;
use rebound_core::state::{Applied, Sleep, State};
use rebound_core::types::{JobId, SECOND, Time};

use crate::faults::features::{MINUTE, Night};

/// The sleep of the one environment that has hours.
#[derive(Default)]
pub(super) struct Sleeps {
    now: Option<Sleep>,
    /// The jobs that this sleep holds.
    held: BTreeSet<JobId>,
}

/// True if this sleep is that of a night that has begun.
fn fits(night: Night, sleep: Sleep, now: Time) -> bool {
    let began = sleep.until.0.saturating_sub(night.minutes * MINUTE);
    sleep.holds == night.waits && began / MINUTE % 60 == night.begins && began <= now.0 + SECOND
}

impl Sleeps {
    /// Checks an entry and the state after it.
    pub fn check(
        &mut self,
        state: &State,
        entry: &Entry,
        applied: &Applied,
        night: Option<Night>,
        count: &mut impl FnMut(&'static str),
    ) -> Result<(), String> {
        let night_of = |name: &str| night.filter(|night| night.environment == name);
        match (&entry.command, &applied.reply) {
            (Command::Sleep(change), _) => {
                for (name, sleep) in &change.environments {
                    let is_right = |night| sleep.is_none_or(|sleep| fits(night, sleep, state.now()));
                    if !night_of(name).is_some_and(is_right) {
                        return Err(format!("S1: {name} gets {sleep:?}; the hours are {night:?}"));
                    }
                    if std::mem::replace(&mut self.now, *sleep) != *sleep {
                        self.held.clear();
                    }
                }
            }
            (
                Command::Open(_),
                Ok(Reply::Opened {
                    job, repeated: false, ..
                }),
            ) => {
                let sleep = night_of(&entry.by.environment).and(self.now);
                if let Some(Sleep { until, holds: true }) = sleep {
                    count("jobs held by a sleep");
                    self.held.insert(*job);
                    let due = state.jobs.get(*job).and_then(|(_, job)| job.deadline);
                    if due.is_some_and(|due| due <= until) {
                        return Err(format!(
                            "S2: job {job} waits until {until:?}, and is due at {due:?}"
                        ));
                    }
                }
            }
            (Command::ApplyPlan(_), _) => {
                for event in &applied.events {
                    if let (Fact::RunAssigned { .. }, Some(job)) = (&event.fact, event.job)
                        && self.held.contains(&job)
                    {
                        return Err(format!("S2: job {job} is assigned in the sleep that holds it"));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
