//! What a daily report says needs attention: faults of its period, and those that hold when it is made.

use std::time::Duration;

use rebound_api::daily::DailyReport;
use rebound_api::text::{counted, duration, time, to_the_second};
use rebound_core::query::Vitals;
use rebound_core::types::{ReplicaId, SECOND, Time};

/// The thresholds are those of the alerts.
const UNDELIVERED_MAX: Duration = Duration::from_secs(15 * 60);
const BACKUP_AGE_MAX: Duration = Duration::from_secs(26 * 3600);
/// In µs.
const TOKEN_LEFT_MIN: u64 = 7 * 24 * 3600 * SECOND;

/// The sentences for a report. An environment's are about that environment alone.
pub(super) fn of(
    report: &DailyReport,
    vitals: &Vitals,
    silent: &[ReplicaId],
    backup_failures: &[String],
    now: Time,
) -> Vec<String> {
    let own = report.environment.as_deref();
    let mut all = Vec::new();
    let mut note = |holds: bool, sentence: String| all.extend(holds.then_some(sentence));
    let (late, failed) = (report.figures.late, report.figures.failed);
    note(
        failed > 0,
        format!(
            "{} failed: `rebound job list` shows the jobs.",
            counted(failed, "photo")
        ),
    );
    note(
        late > 0,
        format!("{} got a result after the deadline.", counted(late, "photo")),
    );
    let environments = vitals.overview.environments.iter();
    for (name, share) in environments.filter(|(name, _)| own.is_none_or(|own| own == *name)) {
        let overdue = counted(share.usage.late, "photo");
        note(
            share.usage.late > 0,
            format!("{name}: no result for {overdue} past the deadline."),
        );
        if let Some(unsent) = vitals.undelivered.get(name) {
            let reports = counted(unsent.reports, "report");
            let sentence = format!("{name}: {reports} not delivered; `rebound webhook show` says why.");
            note(unsent.age > UNDELIVERED_MAX, sentence);
        }
        if let Some(at) = vitals.token_expiry.get(name) {
            let sentence = format!("{name}: a token expires at {}.", to_the_second(&time(at.0)));
            note(at.0.saturating_sub(now.0) < TOKEN_LEFT_MIN, sentence);
        }
    }
    if own.is_some() {
        return all;
    }
    for server in silent {
        note(true, format!("The leader does not hear server {server}."));
    }
    for (holds, what) in [
        (vitals.is_braked, "A brake stops all launches"),
        (vitals.is_frozen, "Launches are frozen"),
        (
            vitals.is_short,
            "Photos will be late, and no machine may be bought",
        ),
    ] {
        note(holds, format!("{what}: see `rebound scale status`."));
    }
    let unhealthy = vitals.unhealthy_workers.unwrap_or(0);
    note(
        unhealthy > 0,
        format!(
            "{}: see `rebound worker list`.",
            counted(unhealthy, "unhealthy worker")
        ),
    );
    for why in backup_failures {
        note(true, format!("Backups: {why}."));
    }
    match vitals.backup_age {
        Some(age) => note(
            age > BACKUP_AGE_MAX,
            format!(
                "There has been no backup for {}.",
                duration(age.as_micros() as u64)
            ),
        ),
        None => note(true, "No backup is known.".to_owned()),
    }
    all
}

#[cfg(test)]
mod tests {
    use rebound_core::query::Share;

    use super::*;

    #[test]
    fn an_environment_hears_nothing_of_others_or_of_the_cluster() {
        let mut vitals = Vitals {
            is_braked: true,
            ..Vitals::default()
        };
        let mut overdue = Share::default();
        overdue.usage.late = 2;
        vitals.overview.environments = [("north".into(), Share::default()), ("south".into(), overdue)].into();
        let told = |environment: Option<&str>| {
            let report = DailyReport {
                environment: environment.map(str::to_owned),
                ..DailyReport::default()
            };
            of(
                &report,
                &vitals,
                &[ReplicaId(3)],
                &["the full backup fails".into()],
                Time(0),
            )
        };
        assert!(told(Some("north")).is_empty());
        assert_eq!(
            told(Some("south")),
            ["south: no result for 2 photos past the deadline."]
        );
        assert_eq!(told(None).len(), 5, "{:?}", told(None));
    }
}
