//! Parses EC2's notices about machines, which EventBridge puts into an SQS queue.
//!
//! Sources: "Spot Instance interruption notices", "EC2 instance rebalance recommendations" and "State change events" in
//! the EC2 user guide.

use rebound_core::cloud::{MachineNotice, NoticeKind};
use rebound_core::types::{InstanceId, SECOND, Time};
use rebound_pricer::feed::parse_time;
use serde::Deserialize;

/// Time between the interruption warning and the end of a spot machine, in µs.
const WARNED_BEFORE: u64 = 120 * SECOND;

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "detail-type")]
    kind: String,
    time: String,
    region: String,
    detail: Detail,
}

#[derive(Deserialize)]
struct Detail {
    #[serde(rename = "instance-id")]
    machine: String,
}

/// Parses a message with a notice about a machine; `None` if the message is about something else.
///
/// # Errors
///
/// Returns an error message if the JSON or the time of an interruption warning cannot be parsed.
pub fn read(body: &str) -> Result<Option<MachineNotice>, String> {
    let event: Event = serde_json::from_str(body).map_err(|error| error.to_string())?;
    let what = match event.kind.as_str() {
        "EC2 Spot Instance Interruption Warning" => {
            let said = parse_time(&event.time).map_err(|why| format!("time: {why}"))?;
            NoticeKind::TakenBack(Time(said.0 + WARNED_BEFORE))
        }
        "EC2 Instance Rebalance Recommendation" => NoticeKind::AtRisk,
        "EC2 Instance State-change Notification" => NoticeKind::Changed,
        _ => return Ok(None),
    };
    Ok(Some(MachineNotice {
        region: event.region,
        machine: InstanceId(event.detail.machine),
        what,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: &str) -> String {
        format!(
            r#"{{"version": "0", "id": "1", "detail-type": "{kind}", "source": "aws.ec2", "account": "123456789012",
                "time": "2026-01-02T03:04:05Z", "region": "eu-west-1", "resources": ["arn:aws:ec2:eu-west-1:123456789012:instance/i-1"],
                "detail": {{"instance-id": "i-1", "instance-action": "terminate"}}}}"#
        )
    }

    #[test]
    fn each_kind_is_understood_and_others_are_passed_over() {
        let what = |kind| {
            let news = read(&event(kind)).expect("it is understood")?;
            assert_eq!(
                (news.region.as_str(), news.machine.0.as_str()),
                ("eu-west-1", "i-1")
            );
            Some(news.what)
        };
        let ends = parse_time("2026-01-02T03:06:05Z").expect("a time");
        assert_eq!(
            what("EC2 Spot Instance Interruption Warning"),
            Some(NoticeKind::TakenBack(ends))
        );
        assert_eq!(
            what("EC2 Instance Rebalance Recommendation"),
            Some(NoticeKind::AtRisk)
        );
        assert_eq!(
            what("EC2 Instance State-change Notification"),
            Some(NoticeKind::Changed)
        );
        assert_eq!(what("EC2 Fleet State Change"), None);
        assert!(read("{}").is_err() && read("\u{1}noise").is_err());
        let bad = event("EC2 Spot Instance Interruption Warning").replace("2026-", "now-");
        assert!(read(&bad).expect_err("no time").starts_with("time: "));
    }
}
