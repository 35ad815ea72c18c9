//! Gauges that are read from the state for each scrape. A new recorder takes them each time, so the series of a region,
//! a token or a server go when it is gone.

use std::time::Duration;

use metrics::gauge;
use metrics_exporter_prometheus::PrometheusBuilder;
use rebound_core::query::{Share, Usage, Vitals};
use rebound_core::types::{MicroUsd, ReplicaId};
use rebound_core::verdict::trouble_alarm;
use rebound_proto::v1;

/// Most pairs of environment and region with series of their own. The others count under the region `other`.
const REGION_SERIES_MAX: usize = 2_000;

/// What one server knows at one moment.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// The state of the cluster.
    pub vitals: Vitals,
    /// The other servers.
    pub others: Vec<ReplicaId>,
    /// Those that this server does not reach.
    pub silent: Vec<ReplicaId>,
    /// The alarms of all servers that this one hears.
    pub alarms: Vec<v1::Alarm>,
    /// Only a leader has one.
    pub verdict: Option<v1::ClusterVerdict>,
}

impl Reading {
    /// The gauges in Prometheus' text format.
    pub fn render(&self) -> String {
        for environment in self.tenants().map(|(name, _)| name) {
            super::latency::begin_at_zero(environment);
        }
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            super::list::describe();
            self.cluster();
            self.environments();
            self.alarms.iter().for_each(add_alarm);
        });
        recorder.handle().render()
    }

    /// The environments, without the cluster's own for pings.
    fn tenants(&self) -> impl Iterator<Item = (&String, &Share)> {
        let all = self.vitals.overview.environments.iter();
        all.filter(|(name, _)| !name.starts_with('_'))
    }

    fn cluster(&self) {
        let vitals = &self.vitals;
        gauge!("rebound_frozen").set(u8::from(vitals.is_frozen));
        gauge!("rebound_braked").set(u8::from(vitals.is_braked));
        gauge!("rebound_short").set(u8::from(vitals.is_short));
        gauge!("rebound_parts_avoided")
            .set(rebound_core::codec::health::avoided(&vitals.doubts).len() as f64);
        if let Some(verdict) = &self.verdict {
            gauge!("rebound_alarm_level").set(verdict.level);
        }
        for trouble in &vitals.troubles {
            add_alarm(&trouble_alarm(trouble));
        }
        if let Some(workers) = vitals.unhealthy_workers {
            gauge!("rebound_workers_unhealthy").set(workers as f64);
        }
        let backup_age = vitals.backup_age.map_or(f64::INFINITY, |age| age.as_secs_f64());
        gauge!("rebound_backup_age_seconds").set(backup_age);
        for server in &self.others {
            let is_silent = self.silent.contains(server);
            gauge!("rebound_server_silent", "server" => server.to_string()).set(u8::from(is_silent));
        }
        for (environment, at) in &vitals.token_expiry {
            gauge!("rebound_token_expires_seconds", "environment" => environment.clone())
                .set(Duration::from_micros(at.0));
        }
        for (region, usage) in vitals.overview.total.regions.iter().take(REGION_SERIES_MAX) {
            gauge!("rebound_region_workers", "region" => region_label(region))
                .increment(usage.workers as f64);
        }
    }

    fn environments(&self) {
        let mut series = 0;
        for (name, share) in self.tenants() {
            let label = [("environment", name.clone())];
            let undelivered = self.vitals.undelivered.get(name).copied().unwrap_or_default();
            gauge!("rebound_environment_jobs", &label).set(share.jobs as f64);
            gauge!("rebound_photos_held", &label).set(share.usage.held as f64);
            gauge!("rebound_environment_spent_today_usd", &label).set(MicroUsd(share.spent_today).dollars());
            gauge!("rebound_oldest_photo_seconds", &label).set(Duration::from_micros(share.usage.oldest_age));
            gauge!("rebound_reports_undelivered", &label).set(undelivered.reports as f64);
            gauge!("rebound_oldest_undelivered_seconds", &label).set(undelivered.age);
            // An idle environment shows 0, and not a gap.
            add_usage(name, "", &Usage::default());
            for (region, usage) in &share.regions {
                series += 1;
                add_usage(
                    name,
                    if series > REGION_SERIES_MAX {
                        "other"
                    } else {
                        region
                    },
                    usage,
                );
            }
        }
    }
}

/// Prometheus takes an empty label for none at all.
fn region_label(region: &str) -> String {
    if region.is_empty() { "none" } else { region }.to_owned()
}

fn add_alarm(alarm: &v1::Alarm) {
    let kind = alarm.kind().as_str_name().trim_start_matches("KIND_");
    let labels = [
        ("kind", kind.to_lowercase()),
        ("name", alarm.name.clone()),
        ("environment", alarm.environment.clone()),
        ("servers", alarm.servers.clone()),
    ];
    gauge!("rebound_alarm", &labels).set(1.0);
}

fn add_usage(environment: &str, region: &str, usage: &Usage) {
    let labels = [
        ("environment", environment.to_owned()),
        ("region", region_label(region)),
    ];
    gauge!("rebound_photos_waiting", &labels).increment(usage.waiting as f64);
    gauge!("rebound_photos_running", &labels).increment(usage.running as f64);
    gauge!("rebound_photos_late", &labels).increment(usage.late as f64);
    gauge!("rebound_environment_machines", &labels).increment(usage.machines as f64);
    gauge!("rebound_environment_usd_an_hour", &labels).increment(MicroUsd(usage.per_hour).dollars());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting_in(regions: impl Iterator<Item = String>) -> String {
        let usage = Usage {
            waiting: 2,
            ..Usage::default()
        };
        let share = Share {
            regions: regions.map(|region| (region, usage)).collect(),
            ..Share::default()
        };
        let mut reading = Reading::default();
        reading.vitals.overview.environments.insert("north".into(), share);
        reading.render()
    }

    #[test]
    fn the_series_of_a_region_go_with_its_photos() {
        let series = "rebound_photos_waiting{environment=\"north\",region=\"eu-west-1\"} 2\n";
        assert!(waiting_in(std::iter::once("eu-west-1".into())).contains(series));
        assert!(!waiting_in(std::iter::empty()).contains("eu-west-1"));
    }

    #[test]
    fn regions_beyond_the_limit_are_counted_together() {
        let text = waiting_in((0..REGION_SERIES_MAX + 3).map(|number| format!("r{number}")));
        assert!(text.contains("rebound_photos_waiting{environment=\"north\",region=\"other\"} 6\n"));
    }
}
