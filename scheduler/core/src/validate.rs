//! Checks what clients and workers send before it is proposed to the log, so that `apply` need not repeat most of these
//! checks.

use rebound_proto::input;
use rebound_proto::limits::{COLUMNS_MAX, PARAMETERS_BYTES_MAX};

use crate::command::{Command, Deadline, Join, Open, SetQuota, TaskResults};
use crate::limits::*;
use crate::policy::BESIDE_MAX;
use crate::policy::environment::is_region;
use crate::records::photos::Photos;
use crate::reply::CommandError;
use crate::state::ResumeJob;
use crate::state::bulk::BulkTerms;
use crate::state::cluster::access::{Purpose, Subject};
use crate::state::visits::{VISIT_LABEL, label};
use crate::types::{Caller, SECOND, Time};

/// Checks a request to open a job. `now`: the current time by the cluster's clock. `repeated`: the request's
/// idempotency key is known. Then a deadline in the past is allowed, since it may have passed after the first request.
pub fn open(open: &Open, now: Time, repeated: bool) -> Result<(), CommandError> {
    name("spec.name", &open.name, true)?;
    name("spec.recogniser", &open.spec.recogniser, false)?;
    if open.key.len() > KEY_BYTES_MAX {
        return Err(too_many("idempotency_key", KEY_BYTES_MAX, "bytes"));
    }
    if u32::from(open.priority) > PRIORITY_MAX {
        return Err(too_many(
            "spec.priority",
            PRIORITY_MAX as usize,
            "(0 is the lowest)",
        ));
    }
    if open.spec.photo_timeout > PHOTO_TIMEOUT_MAX {
        return Err(invalid(
            "spec.photo_timeout",
            format!("at most {} s", PHOTO_TIMEOUT_MAX / 1_000_000),
        ));
    }
    if open.spec.max_attempts > ATTEMPTS_MAX {
        return Err(too_many("spec.max_attempts", ATTEMPTS_MAX as usize, "attempts"));
    }
    deadline(open.deadline, now, repeated)?;
    if !open.spec.region.is_empty() && !is_region(&open.spec.region) {
        return Err(invalid(
            "spec.region",
            "is not a region; write it like eu-central-1, or leave it out",
        ));
    }
    if open.spec.drop_late && open.deadline == Deadline::None {
        return Err(invalid(
            "spec.drop_late",
            "nothing is ever late without a deadline; name one, or leave this out",
        ));
    }
    if open.spec.minute.is_some_and(|minute| minute > BESIDE_MAX) {
        return Err(invalid("spec.minute_usd", "is more than a million dollars"));
    }
    if open.spec.parameters.len() > PARAMETERS_BYTES_MAX {
        return Err(too_many("spec.parameters", PARAMETERS_BYTES_MAX, "bytes"));
    }
    labels(&open.labels)?;
    if let Some(terms) = &open.bulk {
        bulk(open, terms)?;
    }
    photos(&open.photos, open.spec.row_bytes)
}

fn bulk(open: &Open, terms: &BulkTerms) -> Result<(), CommandError> {
    if open.photo.is_some() || label(&open.labels, VISIT_LABEL).is_some() {
        return Err(invalid(
            "spec.bulk",
            "a visit's photos have no rows, no destination and no limit on cost",
        ));
    }
    if terms.columns.len() > COLUMNS_MAX {
        return Err(too_many("spec.columns", COLUMNS_MAX, "columns"));
    }
    if terms.bytes() > ROW_BYTES_MAX {
        return Err(too_many("spec.columns", ROW_BYTES_MAX, "bytes in all names"));
    }
    Ok(())
}

/// Checks a request to let a job go on.
pub fn resume(resume: &ResumeJob, now: Time) -> Result<(), CommandError> {
    name("recogniser", &resume.recogniser, true)?;
    deadline(resume.deadline, now, false)
}

fn deadline(deadline: Deadline, now: Time, may_have_passed: bool) -> Result<(), CommandError> {
    let ahead = match deadline {
        Deadline::None => return Ok(()),
        Deadline::In(us) => us,
        Deadline::At(at) if at <= now && may_have_passed => return Ok(()),
        Deadline::At(at) if at <= now => {
            return Err(invalid(
                "spec.deadline",
                "the instant has passed; name a later one or leave it out",
            ));
        }
        Deadline::At(at) => at.0 - now.0,
    };
    if ahead == 0 {
        return Err(invalid(
            "spec.deadline",
            "must be longer than 0; leave it out for none",
        ));
    }
    if ahead > DEADLINE_MAX {
        return Err(invalid("spec.deadline", "is more than 366 days away"));
    }
    Ok(())
}

fn labels(labels: &[(String, String)]) -> Result<(), CommandError> {
    if labels.len() > LABELS_MAX {
        return Err(too_many("spec.labels", LABELS_MAX, "labels"));
    }
    for (key, value) in labels {
        name("spec.labels", key, false)?;
        name("spec.labels", value, true)?;
    }
    if labels.windows(2).any(|pair| pair[0].0 >= pair[1].0) {
        Err(invalid("spec.labels", "each key may be there once"))
    } else {
        Ok(())
    }
}

/// Checks the photos of one append. Their rows may have `row_bytes`; with 0 they have none.
pub fn photos(photos: &Photos, row_bytes: u32) -> Result<(), CommandError> {
    well_formed_photos(photos)?;
    if photos.len() > APPEND_PHOTOS_MAX as u64 {
        return Err(too_many(
            "photos",
            APPEND_PHOTOS_MAX,
            "photos in one append; send the rest in further appends",
        ));
    }
    for (at, input) in photos.iter().enumerate() {
        let (uri, row) = if row_bytes > 0 {
            input::split(input)
        } else {
            (input, "")
        };
        if row.len() > row_bytes as usize {
            return Err(invalid(
                "photos.row",
                format!("that of task {at} is longer than {row_bytes} bytes"),
            ));
        }
        if uri.is_empty() && row.is_empty() {
            return Err(invalid("photos.uri", format!("photo {at} has none")));
        }
        if uri.len() > URI_BYTES_MAX {
            return Err(invalid(
                "photos.uri",
                format!("that of photo {at} is longer than {URI_BYTES_MAX} bytes"),
            ));
        }
        if uri.chars().any(char::is_control) {
            let hint = if input::split(uri).1.starts_with('{') {
                ", or a row although the job has no columns"
            } else {
                ""
            };
            return Err(invalid(
                "photos.uri",
                format!("that of photo {at} has control characters{hint}"),
            ));
        }
    }
    if photos.bytes() > APPEND_BYTES_MAX {
        Err(too_many(
            "photos",
            APPEND_BYTES_MAX,
            "bytes of URIs in one append; send further appends",
        ))
    } else {
        Ok(())
    }
}

/// Rejects photos whose packed bytes are not in the format of [`Photos`]. `apply` checks this again, because the photos
/// that it stores must stay readable for as long as the job exists.
pub(crate) fn well_formed_photos(photos: &Photos) -> Result<(), CommandError> {
    if photos.is_valid() {
        Ok(())
    } else {
        Err(invalid(
            "photos",
            "are malformed: the packed list of URIs cannot be read",
        ))
    }
}

/// Checks the name, the new weight and the number of new places of an environment. Its new limits need no check: all values are valid.
pub fn quota(change: &SetQuota) -> Result<(), CommandError> {
    name("name", &change.name, false)?;
    name(
        "recogniser",
        change.recogniser.as_deref().unwrap_or_default(),
        true,
    )?;
    if change.places().count() > PLACES_AT_ONCE_MAX {
        return Err(too_many(
            "add_photos",
            PLACES_AT_ONCE_MAX,
            "places in one request",
        ));
    }
    if change.visit_priority.map(u32::from) > Some(PRIORITY_MAX) {
        return Err(invalid("visit_priority", format!("must be 0 to {PRIORITY_MAX}")));
    }
    if change.visit_deadline > Some(DEADLINE_MAX) {
        return Err(invalid("visit_deadline", "is more than 366 days"));
    }
    match change.weight {
        Some(weight) if !(1..=WEIGHT_MAX).contains(&weight) => {
            Err(invalid("weight", format!("must be 1 to {WEIGHT_MAX}")))
        }
        _ => Ok(()),
    }
}

/// Checks a command about users, secrets or the audit log.
pub fn access(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::UserSet {
            environment, name, ..
        }
        | Command::UserRevoke { environment, name } => subject(&Subject::user(environment, name)),
        Command::SecretAdd {
            purpose, lasts, uses, ..
        } => secret(purpose, *lasts, *uses),
        Command::Enrol { subject: one, .. } => one.as_ref().map_or(Ok(()), subject),
        Command::SecretUsed { .. } => Ok(()),
        Command::Person { user, change } => change.check(user),
        Command::Delegated { command } => access(command),
        Command::AuditCalls(calls) if calls.len() > AUDITED_CALLS_MAX => {
            Err(too_many("calls", AUDITED_CALLS_MAX, "refused calls in one entry"))
        }
        Command::AuditCalls(_) => Ok(()),
        Command::AuditFor { days } => audit_days(*days),
        _ => Err(invalid("command", "is not about users or secrets")),
    }
}

/// Checks the number of days for which audit records are to be kept.
pub(crate) fn audit_days(days: u32) -> Result<(), CommandError> {
    if (AUDIT_DAYS_MIN..=AUDIT_DAYS_MAX).contains(&days) {
        Ok(())
    } else {
        Err(invalid(
            "days",
            format!("must be {AUDIT_DAYS_MIN} to {AUDIT_DAYS_MAX}"),
        ))
    }
}

/// Checks the names of a user or worker. `apply` checks them again, because they become keys of records.
pub(crate) fn subject(subject: &Subject) -> Result<(), CommandError> {
    match subject {
        Subject::User {
            environment,
            name: user,
        } => {
            name("environment", environment, false)?;
            name("name", user, false)
        }
        Subject::Worker { machine } => name("machine", machine, false),
    }
}

/// Checks the purpose of a secret, how long it is valid, and how often it can be redeemed.
pub(crate) fn secret(purpose: &Purpose, lasts: u64, uses: u32) -> Result<(), CommandError> {
    if let Some(one) = purpose.subject() {
        subject(one)?;
        if matches!(one, Subject::Worker { .. }) {
            return Err(invalid(
                "purpose",
                "names a worker; only users log in and have tokens",
            ));
        }
    }
    if !(1..=SECRET_LASTS_MAX).contains(&lasts) {
        let days = SECRET_LASTS_MAX / (24 * 3600 * SECOND);
        return Err(invalid(
            "lasts",
            format!("must be longer than 0, and at most {days} days"),
        ));
    }
    match purpose {
        Purpose::Login(_) | Purpose::Link(_) | Purpose::Workers if uses == 0 => {
            Err(invalid("uses", "must be at least 1"))
        }
        _ => Ok(()),
    }
}

/// Checks the names of the caller and of its environment.
pub fn caller(by: &Caller) -> Result<(), CommandError> {
    name("environment", &by.environment, false)?;
    name("actor", &by.actor, true)
}

/// Checks a worker that wants to join.
pub fn join(join: &Join) -> Result<(), CommandError> {
    name("name", &join.name, false)?;
    name("version", &join.version, true)?;
    name("pool.region", &join.pool.region, true)?;
    name("pool.zone_id", &join.pool.zone_id, true)?;
    name("pool.instance_type", &join.pool.instance_type, true)?;
    if join.slots == 0 || join.slots > SLOTS_MAX {
        return Err(invalid("slots", format!("must be 1 to {SLOTS_MAX}")));
    }
    if join.recognisers.len() > RECOGNISERS_PER_WORKER_MAX {
        return Err(too_many(
            "recognisers",
            RECOGNISERS_PER_WORKER_MAX,
            "recognisers on a worker",
        ));
    }
    for recogniser in &join.recognisers {
        name("recognisers.name", &recogniser.name, false)?;
        if !matches!(recogniser.digest.len(), 0 | 32) {
            return Err(invalid(
                "recognisers.digest",
                "must be sha256 (32 bytes) or empty",
            ));
        }
    }
    Ok(())
}

/// Checks the sizes of reported results or error messages. The error names the first one that is too large.
pub fn task_results(report: &TaskResults) -> Result<(), CommandError> {
    let limit = if report.cause.is_none() {
        RESULT_BYTES_MAX
    } else {
        MESSAGE_BYTES_MAX
    };
    let too_large = report
        .rows
        .iter()
        .zip(report.first..)
        .find(|(row, _)| row.output.len() > limit);
    match too_large {
        Some((row, task)) => Err(CommandError::ResultTooLarge {
            task,
            bytes: row.output.len(),
            limit,
        }),
        None => Ok(()),
    }
}

pub(crate) fn name(field: &'static str, value: &str, may_be_empty: bool) -> Result<(), CommandError> {
    if value.is_empty() && !may_be_empty {
        return Err(invalid(field, "must not be empty"));
    }
    // The recogniser's field has a higher limit than other names, because it may have the form `name@digest`.
    let limit = if field.ends_with("recogniser") {
        NAME_BYTES_MAX * 2 + 1
    } else {
        NAME_BYTES_MAX
    };
    if value.len() > limit {
        return Err(too_many(field, limit, "bytes"));
    }
    if value.chars().any(char::is_control) {
        Err(invalid(field, "must not have control characters"))
    } else {
        Ok(())
    }
}

fn invalid(field: &'static str, why: impl Into<String>) -> CommandError {
    CommandError::Invalid {
        field,
        why: why.into(),
    }
}

fn too_many(field: &'static str, limit: usize, what: &'static str) -> CommandError {
    CommandError::TooMany {
        field,
        limit: limit as u64,
        what,
    }
}
