//! Exports metrics to CloudWatch while this server leads: one set a second, sent in batches of ten seconds. A batch is
//! dropped and counted if CloudWatch refuses it, or if CloudWatch has not answered the previous batch yet.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rebound_alarms::Reminder;
use rebound_aws::Access;
use rebound_cloudwatch::{CloudWatch, Metric, SECONDS, Unit, monthly_usd, monthly_usd_by_the_minute};
use rebound_core::types::{MicroUsd, SECOND};
use rebound_service::backend::{BackupHealth, Node as _};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};

use super::backups::Health;
use crate::config::CloudWatchConfig;
use crate::drivers::peers::roster::Roster;
use crate::node::{Handle, NodeStatus};
use crate::telemetry::{self, Totals};

/// What the exported metrics cost in a month, in USD.
pub fn monthly_cost(config: &CloudWatchConfig, has_backups: bool) -> f64 {
    match (config.load, has_backups) {
        (true, true) => monthly_usd(FIGURES + BACKUP_FIGURES),
        (true, false) => monthly_usd(FIGURES),
        (false, true) => monthly_usd_by_the_minute(BACKUP_FIGURES),
        (false, false) => 0.0,
    }
}

/// Number of metrics that are exported to CloudWatch.
pub const FIGURES: usize = 11;
/// Number of further metrics of a cluster that saves backups by itself.
const BACKUP_FIGURES: usize = 2;

/// Exports metrics to CloudWatch whenever this server leads, until the server stops.
pub async fn export(
    config: CloudWatchConfig,
    cluster: String,
    handle: Handle,
    roster: Arc<Roster>,
    backups: Health,
) {
    let access = Access::or_local(config.address);
    let cloud = CloudWatch::new(&config.region, &config.namespace, &cluster, &access).await;
    let cloud = Arc::new(cloud);
    let a_month = format!("{:.2} USD", monthly_cost(&config, backups.is_on()));
    tracing::info!(region = config.region, a_month, "CloudWatch is told figures");
    let (every, batch) = if config.load { (1, SECONDS) } else { (60, 1) };
    let mut seconds = interval(Duration::from_secs(every));
    seconds.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let (standing, mut before) = (handle.watch(), None);
    let (mut gathered, mut call): (Vec<_>, Option<JoinHandle<Result<(), String>>>) = (Vec::new(), None);
    let mut fails = Reminder::default();
    // The channel closes when the server has stopped.
    while standing.has_changed().is_ok() {
        seconds.tick().await;
        let now = handle.status();
        if !now.status.ready {
            (gathered, before) = (Vec::new(), None);
            continue;
        }
        let Some(sums) = handle.totals().await else {
            return;
        };
        let mut figures: Vec<Metric> = backups.summary().iter().flat_map(backup_metrics).collect();
        // OK is left out, and so costs nothing.
        let verdict = roster.conditions().verdict(roster.own());
        figures.extend(verdict.filter(|verdict| verdict.level > 0).map(|verdict| Metric {
            name: "AlarmLevel",
            unit: Unit::Count,
            value: verdict.level.into(),
        }));
        if config.load {
            figures.extend(metrics(&now, sums, before.unwrap_or(sums)));
        } else if figures.is_empty() {
            continue;
        }
        gathered.push((SystemTime::now(), figures));
        before = Some(sums);
        if gathered.len() < batch {
            continue;
        }
        let told = std::mem::take(&mut gathered);
        if let Some(last) = call.take() {
            if !last.is_finished() {
                telemetry::metrics_exported(false);
                call = Some(last);
                continue;
            }
            match last.await {
                Ok(Ok(())) if fails.end() => tracing::info!("CloudWatch accepts the metrics again"),
                Ok(Err(why)) if fails.is_due() => {
                    tracing::warn!(why, "CloudWatch did not accept the metrics")
                }
                _ => {}
            }
        }
        let cloud = cloud.clone();
        call = Some(tokio::spawn(async move {
            let done = cloud.put(&told).await;
            telemetry::metrics_exported(done.is_ok());
            done
        }));
    }
}

/// The metrics of one second. `then` holds the totals at the start of that second, and `totals` those at its end.
fn metrics(now: &NodeStatus, totals: Totals, then: Totals) -> Vec<Metric> {
    let seconds = totals.at.saturating_sub(then.at).max(1) as f64 / SECOND as f64;
    let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / seconds;
    let figures: [(_, _, f64); FIGURES] = [
        ("PhotosWaiting", Unit::Count, now.tasks_waiting as f64),
        ("PhotosWithWorkers", Unit::Count, now.tasks_assigned as f64),
        (
            "OldestJobWaits",
            Unit::Seconds,
            totals.oldest as f64 / SECOND as f64,
        ),
        ("PhotosComing", Unit::Rate, rate(totals.submitted, then.submitted)),
        ("PhotosEnding", Unit::Rate, rate(totals.ended, then.ended)),
        ("JobsOpen", Unit::Count, now.jobs_open as f64),
        ("Workers", Unit::Count, now.workers as f64),
        ("Machines", Unit::Count, totals.machines as f64),
        ("MachinesCostAnHour", Unit::Usd, MicroUsd(totals.cost).dollars()),
        ("SpentToday", Unit::Usd, MicroUsd(totals.spent.1).dollars()),
        (
            "SpotVcpuCostsAnHour",
            Unit::Usd,
            MicroUsd(totals.vcpu.0).dollars(),
        ),
    ];
    let figure = |(name, unit, value)| Metric { name, unit, value };
    figures.into_iter().map(figure).collect()
}

fn backup_metrics(health: &BackupHealth) -> [Metric; BACKUP_FIGURES] {
    let figures = [
        ("BackupLag", Unit::Seconds, health.lag.as_secs_f64()),
        ("BackupFailures", Unit::Count, health.failures.len() as f64),
    ];
    figures.map(|(name, unit, value)| Metric { name, unit, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_those_of_the_last_second() {
        let sums = |at, submitted, ended| Totals {
            at: at * SECOND,
            submitted,
            ended,
            ..Totals::default()
        };
        let figures = |now, before| metrics(&NodeStatus::default(), now, before);
        let of = |name: &str, figures: &[Metric]| {
            let found = figures.iter().find(|figure| figure.name == name);
            found.expect("it is told").value
        };
        let told = figures(sums(12, 10_100, 120), sums(10, 100, 20));
        assert_eq!(
            (of("PhotosComing", &told), of("PhotosEnding", &told)),
            (5_000.0, 50.0)
        );
        // The totals can fall, for example after this server installed a snapshot. The rate is then 0, not negative.
        assert_eq!(
            of("PhotosComing", &figures(sums(12, 0, 0), sums(10, 100, 20))),
            0.0
        );
    }
}
