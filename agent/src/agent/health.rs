//! Warns while the agent's loop cannot do its work: see [`Health`].

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rebound_alarms::Alarms;
use rebound_proto::v1::{Cause, Spec};

use crate::machine::Failure;
use crate::spool::SpoolError;

/// After this many failures in a row, a recogniser or the fetching of photos counts as broken.
const FAILURES_IN_A_ROW: u32 = 3;
/// A spool that is full for a shorter time is only busy.
const FULL_GRACE: Duration = Duration::from_secs(5);

/// Turns what the agent's loop sees into [`Alarms`].
pub(super) struct Health {
    alarms: Alarms,
    /// Failures in a row, by topic.
    failures: BTreeMap<String, u32>,
    is_full: bool,
}

impl Health {
    pub fn new(alarms: Alarms) -> Health {
        Health {
            alarms,
            failures: BTreeMap::new(),
            is_full: false,
        }
    }

    /// Notes how a write to the spool ended. The agent keeps working after an error.
    pub fn spool_written(&self, written: Result<(), SpoolError>) {
        let message =
            "results are kept only in memory: if the agent crashes now, their photos are done again";
        match written {
            Ok(()) => self.alarms.clear("spool fails"),
            Err(error) => self.alarms.raise("spool fails", message, &error),
        }
    }

    /// Notes whether the spool is full.
    pub fn spool_is_full(&mut self, is_full: bool) {
        if is_full && !self.is_full {
            let cause =
                "the cluster acknowledges no results, or --spool-max-results or --spool-max-mib is too low";
            let message = "the spool is full, so no photo is started";
            self.alarms.raise_after(FULL_GRACE, "spool full", message, &cause);
        } else if !is_full && self.is_full {
            self.alarms.clear("spool full");
        }
        self.is_full = is_full;
    }

    /// Notes how a fetch ended.
    pub fn fetched(&mut self, outcome: &Result<(), Failure>) {
        self.count("photo fetch", "photos cannot be fetched", outcome.as_ref().err());
    }

    /// Notes how an attempt ended. The cluster itself watches pushed versions.
    pub fn finished(&mut self, spec: &Spec, outcome: &Result<Bytes, Failure>) {
        if !spec.version.is_empty() {
            return;
        }
        let name = spec.recogniser.split('@').next().unwrap_or_default();
        self.count(
            name,
            "a recogniser fails on photo after photo",
            outcome.as_ref().err(),
        );
    }

    fn count(&mut self, topic: &str, message: &'static str, failure: Option<&Failure>) {
        let Some(failure) = failure else {
            if self.failures.remove(topic).is_some() {
                self.alarms.clear(topic);
            }
            return;
        };
        // A bad photo says nothing about this worker.
        if failure.cause != Cause::Input {
            let failures = self.failures.entry(topic.to_owned()).or_default();
            *failures = failures.saturating_add(1);
            if *failures >= FAILURES_IN_A_ROW {
                self.alarms
                    .raise(topic, message, &format!("{topic}: {}", failure.message));
            }
        }
    }
}
