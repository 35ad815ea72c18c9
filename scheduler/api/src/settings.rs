//! What operators set: the cluster's settings, and the shares and limits of environments.

use rebound_proto::v1::setting::Unit;
use rebound_proto::v1::{Environment, Setting};
use serde::Serialize;

/// A setting of the cluster, with its range.
#[derive(Debug, Serialize)]
pub struct SettingView {
    pub name: String,
    pub value: u64,
    pub unit: &'static str,
    pub default: u64,
    pub min: u64,
    pub max: u64,
    pub what: String,
    pub meaning: String,
}

impl From<&Setting> for SettingView {
    fn from(setting: &Setting) -> Self {
        Self {
            name: setting.name.clone(),
            value: setting.value,
            unit: match setting.unit() {
                Unit::Duration => "us",
                _ => "count",
            },
            default: setting.default_value,
            min: setting.min,
            max: setting.max,
            what: setting.what.clone(),
            meaning: meaning(setting).to_owned(),
        }
    }
}

/// The description of a setting, for people. For some settings, this replaces the server's description with a
/// clearer one. JSON output also has the server's description, in the field `what`.
pub fn meaning(setting: &Setting) -> &str {
    match setting.name.as_str() {
        "max_attempts" => "failed attempts after which a photo fails for good, for jobs that set no number",
        "max_losses" => "attempts of a photo that may be lost with their machine",
        "open_for" => "a job that stays open for more photos closes by itself after this time",
        "max_deaths" => "recogniser processes that may die with a photo before it fails for good",
        "suspect_wait" => "wait of a photo that crashed a recogniser or timed out, after its worker was lost",
        "expire_rows" => "most records of deleted jobs that one log entry removes",
        "shed_after" => {
            "while the waiting photos take longer than this to work off, submits that cannot meet their deadline are refused"
        }
        _ => &setting.what,
    }
}

/// An environment, with its usage and its limits.
#[derive(Debug, Serialize)]
pub struct EnvironmentView {
    pub name: String,
    pub weight: u32,
    pub waiting: u64,
    pub max_waiting: u64,
    pub given: u64,
    pub max_given: u64,
    pub jobs: u64,
    pub max_jobs: u64,
    pub keys: u64,
    pub submitted: u64,
    pub succeeded: u64,
    pub failed: u64,
    pub cancelled: u64,
    pub deleted: u64,
    /// The places of the environment's photos.
    pub photos: Vec<String>,
    /// Below these places, its jobs may write their results.
    pub results: Vec<String>,
    /// The recogniser of visits that name none; empty from older servers.
    pub recogniser: String,
    /// The priority of visits' photos; `None` from older servers.
    pub visit_priority: Option<u32>,
    /// The deadline of visits' photos; `None`: they get none.
    pub visit_deadline_ms: Option<u64>,
}

impl From<Environment> for EnvironmentView {
    fn from(one: Environment) -> Self {
        Self {
            name: one.name,
            weight: one.weight,
            waiting: one.waiting,
            max_waiting: one.max_waiting,
            given: one.given,
            max_given: one.max_given,
            jobs: one.jobs,
            max_jobs: one.max_jobs,
            keys: one.keys,
            submitted: one.submitted,
            succeeded: one.succeeded,
            failed: one.failed,
            cancelled: one.cancelled,
            deleted: one.deleted,
            photos: one.photos,
            results: one.results,
            recogniser: one.recogniser,
            visit_priority: one.visit_priority,
            visit_deadline_ms: one.visit_deadline_us.filter(|us| *us > 0).map(|us| us / 1_000),
        }
    }
}
