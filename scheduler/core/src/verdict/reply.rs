//! Turns what a replica knows into the message that is judged.

use rebound_proto::v1;

use crate::codec::health::avoided;
use crate::leader::Trouble;
use crate::query::Vitals;
use crate::types::micros;

/// The fields that follow from the vitals alone. A server adds those about servers, limits, files and credentials.
pub fn vitals_reply(vitals: &Vitals) -> v1::VitalsReply {
    let usage = vitals.overview.total.usage;
    let undelivered = vitals.undelivered.values().map(|reports| reports.age).max();
    v1::VitalsReply {
        photos_waiting: usage.waiting,
        photos_running: usage.running,
        photos_late: usage.late,
        oldest_photo_us: usage.oldest_age,
        overdue_us: micros(vitals.overdue),
        workers: usage.workers,
        unhealthy_workers: vitals.unhealthy_workers.unwrap_or(0),
        machines: usage.machines,
        microusd_per_hour: usage.per_hour,
        undelivered_us: undelivered.map_or(0, micros),
        backup_age_us: vitals.backup_age.map(micros),
        frozen: vitals.is_frozen,
        braked: vitals.is_braked,
        shortage: vitals.is_short,
        stuck: vitals.troubles.iter().any(|trouble| trouble.is_critical),
        alarms: vitals.troubles.iter().map(trouble_alarm).collect(),
        avoided: avoided(&vitals.doubts),
        notes: vitals.notes.clone(),
        ..v1::VitalsReply::default()
    }
}

/// A trouble as an alarm of the whole cluster.
pub fn trouble_alarm(trouble: &Trouble) -> v1::Alarm {
    v1::Alarm {
        kind: v1::alarm::Kind::Failures.into(),
        name: trouble.name.to_owned(),
        text: format!("{}: {}", trouble.name, trouble.detail),
        ..v1::Alarm::default()
    }
}
