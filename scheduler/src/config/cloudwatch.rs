//! Settings for exporting metrics to Amazon CloudWatch.

use std::net::SocketAddr;

use rebound_core::policy::is_region;
use serde::{Deserialize, Serialize};

/// Longest namespace that CloudWatch accepts, in bytes.
const NAMESPACE_MAX: usize = 255;

/// How metrics are exported to Amazon CloudWatch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CloudWatchConfig {
    /// The AWS region that receives the metrics.
    pub region: String,
    /// The CloudWatch namespace of the metrics.
    #[serde(default = "namespace")]
    pub namespace: String,
    /// Send the metrics of the load, for each second. Without them only those of backups and alarms are sent, once a
    /// minute.
    #[serde(default = "yes")]
    pub load: bool,
    /// The ARN of an SNS topic. The leader publishes there what is wrong: after one minute if it is critical, and else
    /// after ten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alarm_topic: Option<String>,
    /// Address of a local stand-in for CloudWatch, for tests; must be on loopback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<SocketAddr>,
}

fn yes() -> bool {
    true
}

fn namespace() -> String {
    "Rebound".to_owned()
}

impl CloudWatchConfig {
    pub(super) fn check(&self) -> Result<(), (String, String)> {
        let fault = |field: &str, why: &str| Err((format!("cloudwatch.{field}"), why.to_owned()));
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/# ".contains(&byte);
        if !is_region(&self.region) {
            return fault("region", "write a region as \"eu-west-1\"");
        }
        let own = &self.namespace;
        let is_name = (1..=NAMESPACE_MAX).contains(&own.len()) && own.bytes().all(plain);
        // Amazon reserves names that begin with `AWS/`.
        if !is_name || own.starts_with("AWS/") {
            return fault("namespace", "write a name of your own, such as \"Rebound\"");
        }
        if self
            .alarm_topic
            .as_deref()
            .is_some_and(|topic| rebound_aws::sns::region_of(topic).is_none())
        {
            return fault("alarm_topic", "write the ARN of a standard SNS topic");
        }
        if self.address.is_some_and(|address| !address.ip().is_loopback()) {
            return fault("address", "must be on this machine, such as \"127.0.0.1:5000\"");
        }
        Ok(())
    }
}
