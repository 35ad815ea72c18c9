//! Whether photos and reports are in time. Only the leader measures, so a sum over all servers counts each one once.

use metrics::{counter, histogram};
use rebound_core::event::{Event, Fact};
use rebound_core::state::State;
use rebound_core::state::visits::REPORT;

/// How the names of this module's histograms begin.
pub(super) const PREFIX: &str = "rebound_time_to_";
/// Their bucket boundaries, in seconds.
pub(super) const SECONDS: [f64; 14] = [
    0.25, 1.0, 2.5, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 180.0, 300.0, 600.0, 1_800.0, 3_600.0,
];

/// Shows an environment's series as 0, so that Prometheus sees their first increase.
pub(super) fn begin_at_zero(environment: &str) {
    for outcome in ["in_time", "late", "failed"] {
        ended(environment, outcome, 0);
    }
    let _ = histogram!("rebound_time_to_result_seconds", "environment" => environment.to_owned());
    let _ = histogram!("rebound_time_to_report_seconds", "environment" => environment.to_owned());
}

/// Measures the photos and reports that these events finish. `state` has applied the events.
pub fn latencies(events: &[Event], state: &State) {
    for event in events {
        let environment = || {
            state
                .environments
                .get(event.env)
                .map_or("", |one| one.name.as_str())
        };
        match (&event.fact, event.job) {
            (
                Fact::Recorded {
                    cause: Some(_),
                    count,
                    ..
                }
                | Fact::Dropped { count, .. },
                _,
            ) => {
                ended(environment(), "failed", *count);
            }
            (Fact::Recorded { first, count, .. }, Some(job)) => {
                let times =
                    histogram!("rebound_time_to_result_seconds", "environment" => environment().to_owned());
                for one in state.latencies(event.env, job, *first..first + count, event.at) {
                    times.record_many(one.took, one.photos as usize);
                    ended(
                        environment(),
                        if one.is_late { "late" } else { "in_time" },
                        one.photos,
                    );
                }
            }
            (Fact::DocumentWritten { name, revision: 1 }, _) => {
                let visit = name.strip_prefix(REPORT);
                if let Some(took) = visit.and_then(|visit| state.since_last_photo(event.env, visit, event.at))
                {
                    histogram!("rebound_time_to_report_seconds", "environment" => environment().to_owned())
                        .record(took);
                }
            }
            _ => {}
        }
    }
}

fn ended(environment: &str, outcome: &'static str, photos: u64) {
    counter!("rebound_photos_ended_total", "environment" => environment.to_owned(), "outcome" => outcome)
        .increment(photos);
}
