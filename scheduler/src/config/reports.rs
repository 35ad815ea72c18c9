//! Settings for sending shelf reports to receivers outside the cluster.

use reqwest::Url;
use serde::{Deserialize, Serialize};

use super::fault;
use super::files::parse_bucket;

/// For how many days head office's facts are kept by default: three years.
const FACTS_DAYS: u32 = 1_096;
/// The longest time for which they may be kept: ten years.
const FACTS_DAYS_MAX: u32 = 3_660;

/// Where shelf reports may be sent. Whichever server leads sends them, so all servers need the same settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReportsConfig {
    /// Allowed URL prefixes for the environments' webhooks: each webhook's URL must begin with one of them.
    pub webhooks: Vec<String>,
    /// Copy each report to this place in S3, `s3://bucket/prefix/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy_to: Option<String>,
    /// For how many days head office's facts are kept, at most 3 660; default: 1096
    #[serde(skip_serializing_if = "Option::is_none")]
    pub facts_days: Option<u32>,
}

impl ReportsConfig {
    /// True if nothing is set.
    pub fn is_default(&self) -> bool {
        *self == ReportsConfig::default()
    }

    /// The allowed URL prefixes for webhooks, parsed. [`ReportsConfig::check`] has already rejected malformed ones.
    pub fn allowed(&self) -> Vec<Url> {
        self.webhooks
            .iter()
            .filter_map(|url| Url::parse(url).ok())
            .collect()
    }

    /// For how many days head office's facts are kept.
    pub fn facts_days(&self) -> u32 {
        self.facts_days.unwrap_or(FACTS_DAYS)
    }

    pub(super) fn check(&self) -> Result<(), (String, String)> {
        if !(1..=FACTS_DAYS_MAX).contains(&self.facts_days()) {
            return fault("reports.facts_days", &format!("must be 1 to {FACTS_DAYS_MAX}"));
        }
        for (at, text) in self.webhooks.iter().enumerate() {
            let url = Url::parse(text).ok();
            let is_place = |url: &Url| {
                matches!(url.scheme(), "http" | "https")
                    && url.host().is_some()
                    && url.username().is_empty()
                    && url.query().is_none()
                    && url.path().ends_with('/')
            };
            if !url.as_ref().is_some_and(is_place) {
                let message = "write the beginning of URLs, such as \"https://hooks.example.com/rebound/\"";
                return Err((format!("reports.webhooks[{at}]"), message.to_owned()));
            }
        }
        match &self.copy_to {
            Some(uri) if parse_bucket(uri).is_none() => {
                let message = "write a place in S3 that ends with /, such as \"s3://shelf-results/reports/\"";
                fault("reports.copy_to", message)
            }
            _ => Ok(()),
        }
    }
}
