//! The leader judges its cluster as `rebound check` does. CloudWatch, the metrics and each server's map show that
//! verdict. Start with [`publish`].

use std::sync::{Arc, Weak};
use std::time::Duration;

use rebound_alarms::Alarms;
use rebound_core::verdict::{State, judge};
use rebound_proto::v1;
use rebound_proto::v1::alarm::Kind;
use rebound_service::Service;
use rebound_service::backend::Node as _;

use crate::drivers::peers::roster::Roster;
use crate::node::Handle;

/// The pause between two verdicts.
const EVERY: Duration = Duration::from_secs(2);

/// Renews the verdict in this server's condition, and logs troubles and avoided parts, until the server stops.
pub async fn publish(service: Weak<Service>, handle: Handle, roster: Arc<Roster>) {
    let (standing, troubles) = (handle.watch(), Alarms::default());
    let (mut avoided, mut has_failed) = (Vec::new(), false);
    while standing.has_changed().is_ok() {
        tokio::time::sleep(EVERY).await;
        let Some(service) = service.upgrade().filter(|_| handle.status().status.ready) else {
            (avoided, has_failed) = (Vec::new(), false);
            roster.conditions().set_verdict(roster.own(), None);
            continue;
        };
        let vitals = service.own_vitals().await;
        let has_failed_before = std::mem::replace(&mut has_failed, vitals.is_err());
        let (state, reasons) = match vitals {
            Ok(vitals) => {
                let verdict = judge(&vitals, &[], &[]);
                log_troubles(&troubles, &vitals.alarms);
                for new in only_in(&vitals.avoided, &avoided) {
                    tracing::warn!(part = new.part, why = new.why, "a part of the cloud is avoided");
                }
                for old in only_in(&avoided, &vitals.avoided) {
                    tracing::info!(part = old.part, "a part of the cloud is used again");
                }
                avoided = vitals.avoided;
                (verdict.state, verdict.reasons)
            }
            Err(error) if has_failed_before => (State::Critical, vec![error.to_string()]),
            // A hand-over may fail one read.
            Err(_) => continue,
        };
        let verdict = v1::ClusterVerdict {
            level: state as u32,
            reasons,
        };
        roster.conditions().set_verdict(roster.own(), Some(verdict));
    }
}

/// Logs the failures of the whole cluster. [`crate::tasks::alarms`] logs those of servers.
fn log_troubles(log: &Alarms, alarms: &[v1::Alarm]) {
    let troubles = alarms
        .iter()
        .filter(|alarm| alarm.kind() == Kind::Failures && alarm.servers.is_empty());
    log.retain(|topic| troubles.clone().any(|trouble| trouble.name == topic));
    for trouble in troubles {
        log.raise(&trouble.name, "something keeps failing", &trouble.text);
    }
}

fn only_in<'a>(
    parts: &'a [v1::AvoidedPart],
    others: &[v1::AvoidedPart],
) -> impl Iterator<Item = &'a v1::AvoidedPart> {
    parts
        .iter()
        .filter(|avoided| others.iter().all(|other| other.part != avoided.part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_that_fails_again_is_no_news() {
        let avoided = |part: &str, tries| v1::AvoidedPart {
            part: part.into(),
            tries,
            ..Default::default()
        };
        let (before, now) = (
            [avoided("zone a", 1)],
            [avoided("zone a", 2), avoided("zone b", 1)],
        );
        assert_eq!(Vec::from_iter(only_in(&now, &before)), [&now[1]]);
        assert_eq!(only_in(&before, &now).count(), 0);
    }
}
