//! Settings for a cluster that sleeps, and for daily reports.

use std::collections::BTreeMap;

use rebound_aws::sns::region_of;
use rebound_core::policy::{Hours, zone_is_known};
use rebound_core::types::MicroUsd;
use rebound_service::backend::{DailySettings, Recipient};
use serde::{Deserialize, Serialize};

use super::{Config, fault};

/// When something outside the cluster, such as a scheduled action of Auto Scaling, starts and ends all servers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SleepConfig {
    /// When the servers are started, as a cron expression.
    pub wake: String,
    /// When they are ended.
    pub sleep: String,
    /// The time zone of both.
    pub time_zone: String,
    /// What all servers' machines cost an hour. The daily report counts it as saved while they are off.
    #[serde(default)]
    pub usd_an_hour: f64,
}

// The check refuses NaN.
impl Eq for SleepConfig {}

impl SleepConfig {
    /// The hours, as the core wants them.
    pub fn hours(&self) -> Hours {
        Hours {
            wake: self.wake.clone(),
            sleep: self.sleep.clone(),
            time_zone: self.time_zone.clone(),
        }
    }

    pub(super) fn check(&self) -> Result<(), (String, String)> {
        if !(0.0..1e6).contains(&self.usd_an_hour) {
            return fault("sleep.usd_an_hour", "write dollars, 0 or more");
        }
        self.hours()
            .check()
            .map_err(|(field, why)| (format!("sleep.{field}"), why))
    }
}

/// Daily reports, and who gets them: the ARN of an SNS topic, `webhook`, or `webhook:ENVIRONMENT`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DailyConfig {
    /// Where midnight ends the day, for the cluster and for environments without hours; UTC if left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// Who gets the report of the whole cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin: Option<String>,
    /// Who gets the report of an environment, by the environment's name.
    pub environments: BTreeMap<String, String>,
}

/// `own` is the environment that the report is about.
fn recipient(text: &str, own: Option<&str>) -> Option<Recipient> {
    let webhook = |name: &str| (!name.is_empty()).then(|| Recipient::Webhook(name.to_owned()));
    match text.strip_prefix("webhook:") {
        Some(name) => webhook(name),
        None if text == "webhook" => webhook(own?),
        None => region_of(text).map(|_| Recipient::Topic(text.to_owned())),
    }
}

impl DailyConfig {
    pub(super) fn check(&self) -> Result<(), (String, String)> {
        let wrong = |field: &str, why: &str| Err((format!("daily.{field}"), why.to_owned()));
        let topic = "write the ARN of a standard topic, such as \"arn:aws:sns:eu-west-1:123456789012:daily\"";
        if self.time_zone.as_ref().is_some_and(|zone| !zone_is_known(zone)) {
            return wrong("time_zone", "write one such as Europe/Berlin or UTC");
        }
        if self
            .admin
            .as_ref()
            .is_some_and(|to| recipient(to, None).is_none())
        {
            return wrong("admin", &format!("{topic}, or \"webhook:ENVIRONMENT\""));
        }
        match self
            .environments
            .iter()
            .find(|(name, to)| recipient(to, Some(name)).is_none())
        {
            Some((name, _)) => wrong(
                &format!("environments.{name}"),
                &format!("{topic}, or \"webhook\""),
            ),
            None => Ok(()),
        }
    }
}

impl Config {
    /// The settings of daily reports; `None` without the section `[daily]`.
    pub(crate) fn daily_settings(&self) -> Option<DailySettings> {
        let daily = self.daily.as_ref()?;
        let each = daily.environments.iter();
        Some(DailySettings {
            cluster: self.cluster.clone(),
            time_zone: daily.time_zone.clone().unwrap_or_else(|| "UTC".to_owned()),
            servers: MicroUsd::from_dollars(self.sleep.as_ref().map_or(0.0, |sleep| sleep.usd_an_hour)),
            admin: daily.admin.as_ref().and_then(|to| recipient(to, None)),
            environments: each
                .filter_map(|(name, to)| Some((name.clone(), recipient(to, Some(name))?)))
                .collect(),
        })
    }
}
