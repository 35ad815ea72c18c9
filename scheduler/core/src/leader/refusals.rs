//! Counts what this server refuses under overload, for people and metrics.

use std::time::Duration;

use crate::limits::SHED_SHOWN;
use crate::types::{Mono, RequestId, TraceId};

/// Why a request is refused under overload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shed {
    /// The request's photos cannot be done by their deadline.
    Deadline,
    /// The cluster's limits on waiting photos and their bytes are reached.
    Full,
    /// Too many requests are open, too many log entries wait to be written, or they wait too long.
    Proposals,
}

/// Counts refusals by reason, since this server started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    /// Number of submits refused because they could not meet their deadline.
    pub deadline: u64,
    /// Number of submits and appends refused because they were beyond the cluster's limits.
    pub full: u64,
    /// Number of requests refused because too many were open, or because log entries waited to be written.
    pub proposals: u64,
    last: Option<(Mono, &'static str)>,
}

impl Refusals {
    /// Counts a refusal.
    pub(crate) fn record(&mut self, now: Mono, why: Shed) {
        let (count, words) = match why {
            Shed::Deadline => (&mut self.deadline, "submits that cannot make their deadline"),
            Shed::Full => (&mut self.full, "photos beyond the cluster's limits"),
            Shed::Proposals => (&mut self.proposals, "requests: too many wait to be written"),
        };
        *count += 1;
        self.last = Some((now, words));
    }

    /// What was refused last, in words; empty if that was more than [`SHED_SHOWN`] µs ago.
    pub(crate) fn recent(&self, now: Mono) -> &'static str {
        let last = self.last;
        let lately = last.filter(|(at, _)| now.0.saturating_sub(at.0) <= SHED_SHOWN);
        lately.map_or("", |(_, words)| words)
    }
}

/// Adds jitter to a delay: returns between 0.5 and 1.5 times `us` µs, by a hash of `request_id` and `trace`.
pub(crate) fn jitter(us: u64, request_id: RequestId, trace: TraceId) -> Duration {
    let seed = [&trace.0[..], &request_id.0.to_be_bytes()].concat();
    Duration::from_micros(us / 2 + xxhash_rust::xxh3::xxh3_64(&seed) % us.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_shown_for_a_while_and_counted_for_good() {
        let mut refusals = Refusals::default();
        assert_eq!(refusals.recent(Mono(5)), "");
        refusals.record(Mono(5), Shed::Full);
        assert_eq!(
            refusals.recent(Mono(5 + SHED_SHOWN)),
            "photos beyond the cluster's limits"
        );
        assert_eq!(refusals.recent(Mono(6 + SHED_SHOWN)), "");
        assert_eq!((refusals.deadline, refusals.full, refusals.proposals), (0, 1, 0));
    }
}
