//! Settings for the SQS queues that announce new photos.

use std::net::SocketAddr;

use rebound_core::command::{Deadline, Inherit, Open, Spec};
use rebound_core::limits::DEADLINE_MAX;
use rebound_core::policy::is_region;
use rebound_core::records::Photos;
use rebound_core::types::{Caller, SECOND, Time};
use rebound_core::validate;
use rebound_intake::batcher::Rules;
use rebound_intake::names::Pattern;
use serde::{Deserialize, Serialize};

use super::fault;

/// Maximum number of SQS queues of one cluster.
const QUEUES_MAX: usize = 32;
/// Default for [`QueueConfig::idle_s`], in seconds.
const IDLE_S: u64 = 20;
/// Largest value for [`QueueConfig::idle_s`]. It is less than the time after which the cluster closes an open job by
/// itself: 15 minutes, unless the setting `open_for` is changed.
const IDLE_S_MAX: u64 = 600;

/// An SQS queue, and how to process the photos that it announces. All photos in one folder are a visit, and become one
/// job. Photos that arrive after this job was closed become a further job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueueConfig {
    /// URL of the SQS queue, such as `https://sqs.eu-west-1.amazonaws.com/123456789012/photos`.
    pub url: String,
    /// The AWS region of the queue and of its photos.
    pub region: String,
    /// URL of a dead-letter queue for messages that cannot be parsed. Without one, they stay in the queue at `url`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dead: String,
    /// The environment that owns the jobs made from this queue's photos.
    #[serde(default = "environment")]
    pub environment: String,
    /// The recogniser that processes the photos.
    pub recogniser: String,
    /// Priority of the jobs made from this queue's photos: 0 to 100, higher first. Without it, the environment's visit
    /// priority applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Deadline of each photo, in seconds after the photo was added to its visit's job; 0 means no deadline. Without
    /// it, the environment's visit deadline applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_s: Option<u64>,
    /// A visit with photos counts as complete after this many seconds without a message about it.
    #[serde(default = "idle_s")]
    pub idle_s: u64,
    /// Name of the marker, an object in a visit's folder that tells the visit's number of photos. If the name is
    /// `complete`, the object `complete.12` says that the visit is complete with 12 photos, even if the marker arrives
    /// before them. Empty: no markers.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub marker: String,
    /// A pattern that extracts the store and the visit from a folder's path, such as `visits/{store}/{visit}`. `*`
    /// matches any one folder name. Visits get reports only if this is set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub folders: String,
    /// Address of a local stand-in for SQS, for tests; must be on loopback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<SocketAddr>,
}

fn environment() -> String {
    "default".to_owned()
}

fn idle_s() -> u64 {
    IDLE_S
}

impl QueueConfig {
    /// The caller in whose name this queue's jobs are submitted: the actor `queue` in the queue's environment.
    pub fn caller(&self) -> Caller {
        Caller {
            environment: self.environment.clone(),
            actor: "queue".to_owned(),
            from: String::new(),
        }
    }

    /// The settings of the jobs made from this queue's photos.
    pub fn rules(&self) -> Rules {
        Rules {
            idle: self.idle_s * SECOND,
            inherit: Inherit {
                priority: self.priority.is_none(),
                deadline: self.deadline_s.is_none(),
            },
            priority: self.priority.unwrap_or(0),
            deadline: match self.deadline_s.unwrap_or(0) {
                0 => Deadline::None,
                seconds => Deadline::In(seconds * SECOND),
            },
            spec: Spec {
                recogniser: self.recogniser.clone(),
                region: self.region.clone(),
                ..Spec::default()
            },
            // Parsing cannot fail here: the configuration check (`fault`) rejects a malformed pattern.
            names: self.folders.parse().unwrap_or_default(),
        }
    }

    fn check(&self) -> Result<(), (String, String)> {
        let is_url = |url: &str| url.starts_with("https://") || url.starts_with("http://127.0.0.1:");
        if !is_url(&self.url) {
            let why =
                "write the queue's URL, such as \"https://sqs.eu-west-1.amazonaws.com/123456789012/photos\"";
            return fault("url", why);
        }
        if !self.dead.is_empty() && (!is_url(&self.dead) || self.dead == self.url) {
            return fault("dead", "write the URL of another queue, or leave it out");
        }
        // A reader holds one message of each open visit, and a FIFO queue would hold back all that follow it.
        for (field, url) in [("url", &self.url), ("dead", &self.dead)] {
            if url.trim_end_matches('/').ends_with(".fifo") {
                return fault(field, "FIFO queues cannot be used; make a standard queue");
            }
        }
        if !is_region(&self.region) {
            return fault("region", "write a region as \"eu-west-1\"");
        }
        if !(1..=IDLE_S_MAX).contains(&self.idle_s) {
            return fault("idle_s", &format!("must be 1 to {IDLE_S_MAX}"));
        }
        if self.deadline_s > Some(DEADLINE_MAX / SECOND) {
            return fault("deadline_s", &format!("must be 0 to {}", DEADLINE_MAX / SECOND));
        }
        if self.marker.contains(['/', '.']) {
            let why = "write the name of an object without folder and number, such as \"complete\"";
            return fault("marker", why);
        }
        if !self.folders.is_empty()
            && let Err(why) = self.folders.parse::<Pattern>()
        {
            return fault("folders", &why);
        }
        if self.address.is_some_and(|address| !address.ip().is_loopback()) {
            return fault("address", "must be on this machine, such as \"127.0.0.1:5000\"");
        }
        self.check_jobs()
    }

    /// Validates the queue's job settings as the cluster would, so that a mistake shows at start instead of at every
    /// photo.
    fn check_jobs(&self) -> Result<(), (String, String)> {
        if let Err(wrong) = validate::caller(&self.caller()) {
            return fault("environment", &wrong.to_string());
        }
        let rules = self.rules();
        let job = Open {
            key: Vec::new(),
            name: String::new(),
            labels: Vec::new(),
            priority: rules.priority,
            deadline: rules.deadline,
            spec: rules.spec,
            photos: Photos::default(),
            close: false,
            ..Open::default()
        };
        let Err(wrong) = validate::open(&job, Time(0), false) else {
            return Ok(());
        };
        let field = match wrong.field() {
            "spec.priority" => "priority",
            _ => "recogniser",
        };
        fault(field, &wrong.to_string())
    }
}

pub(super) fn check(queues: &[QueueConfig]) -> Result<(), (String, String)> {
    if queues.len() > QUEUES_MAX {
        return Err(("queue".to_owned(), format!("must be at most {QUEUES_MAX}")));
    }
    for (at, queue) in queues.iter().enumerate() {
        if let Err((field, why)) = queue.check() {
            return Err((format!("queue[{at}].{field}"), why));
        }
        if queues[..at].iter().any(|other| other.url == queue.url) {
            return Err((format!("queue[{at}].url"), "is there twice".to_owned()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(more: &str) -> Result<(), (String, String)> {
        let text = format!(
            "url = \"https://sqs.eu-west-1.amazonaws.com/1/photos\"\nregion = \"eu-west-1\"\nrecogniser = \"noop\"\n{more}"
        );
        let queue: QueueConfig = toml::from_str(&text).expect("it is TOML");
        check(&[queue])
    }

    #[test]
    fn each_fault_names_its_field() {
        assert_eq!(queue("marker = \"complete\"\ndeadline_s = 60"), Ok(()));
        for (field, more) in [
            ("dead", "dead = \"photos\""),
            ("dead", "dead = \"https://a/dead.fifo\""),
            ("idle_s", "idle_s = 0"),
            ("priority", "priority = 101"),
            ("environment", "environment = \"\""),
            ("marker", "marker = \"visits/complete\""),
            ("folders", "folders = \"visits/{store}\""),
            ("address", "address = \"10.0.0.1:80\""),
            ("deadline_s", "deadline_s = 99999999999"),
        ] {
            let (named, why) = queue(more).expect_err(more);
            assert_eq!(named, format!("queue[0].{field}"), "{why}");
        }
    }

    #[test]
    fn a_queue_inherits_what_it_does_not_set() {
        for (more, priority, deadline) in [
            ("", true, true),
            ("priority = 0", false, true),
            ("deadline_s = 0", true, false),
        ] {
            let text =
                format!("url = \"https://a/b\"\nregion = \"eu-west-1\"\nrecogniser = \"noop\"\n{more}");
            let queue: QueueConfig = toml::from_str(&text).expect("it is TOML");
            assert_eq!(queue.rules().inherit, Inherit { priority, deadline }, "{more}");
        }
    }

    #[test]
    fn a_queue_is_read_by_one_reader() {
        let text = "url = \"https://a/b\"\nregion = \"eu-west-1\"\nrecogniser = \"noop\"";
        let queue: QueueConfig = toml::from_str(text).expect("it is TOML");
        let (field, _) = check(&[queue.clone(), queue]).expect_err("it is there twice");
        assert_eq!(field, "queue[1].url");
    }

    #[test]
    fn a_fifo_queue_is_refused() {
        let text = "url = \"https://a/b.fifo\"\nregion = \"eu-west-1\"\nrecogniser = \"noop\"";
        let (field, why) = check(&[toml::from_str(text).expect("it is TOML")]).expect_err("it would stall");
        assert!(field == "queue[0].url" && why.contains("FIFO"), "{field}: {why}");
    }
}
