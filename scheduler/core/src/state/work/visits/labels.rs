//! The labels by which a job tells about its visit.

use jiff::civil::Date;

use crate::types::Time;

/// The label whose value names the visit that a job's photos belong to.
pub const VISIT_LABEL: &str = "visit";
/// The label with the id of a job's visit. The cluster adds it if the id is not the name.
pub const ID_LABEL: &str = "visit.id";
/// The label with the number by which the customer knows the visited store.
pub const STORE_LABEL: &str = "store";
/// The label that says who visits the store. Without it, that is whoever opened the visit's first job.
pub const REP_LABEL: &str = "rep";
/// The label with the date in the store, such as `2026-12-28`. Jobs with different dates are of different visits.
pub const DATE_LABEL: &str = "date";
/// The label with the date on the client's clock. It dates a new visit whose job has no valid [`DATE_LABEL`]. Without
/// either, the date in UTC counts.
pub const TODAY_LABEL: &str = "visit.today";
/// The label that names an earlier photo of the visit, which the job's photos replace.
pub const REPLACES_LABEL: &str = "replaces";
/// The label that says which scene of the store the job's photos show.
pub const SCENE_LABEL: &str = "visit.scene";

/// Parses a date of the form `2026-12-28`, and of no other: all builds must agree on which labels are dates.
pub fn parse_date(text: &str) -> Option<Date> {
    text.parse().ok().filter(|date: &Date| date.to_string() == text)
}

pub(crate) fn utc_date(at: Time) -> Date {
    let at = i64::try_from(at.0).ok();
    let at = at.and_then(|us| jiff::Timestamp::from_microsecond(us).ok());
    jiff::tz::Offset::UTC
        .to_datetime(at.unwrap_or(jiff::Timestamp::MAX))
        .date()
}

/// The date of the visit that a job with these labels begins at `at`.
pub(crate) fn job_date(labels: &[(String, String)], at: Time) -> Date {
    let date = |key| label(labels, key).and_then(parse_date);
    date(DATE_LABEL)
        .or_else(|| date(TODAY_LABEL))
        .unwrap_or_else(|| utc_date(at))
}

/// The value of a label, unless it is empty.
pub fn label<'a>(labels: &'a [(String, String)], key: &str) -> Option<&'a str> {
    let (_, value) = labels.iter().find(|(name, _)| name == key)?;
    Some(value.as_str()).filter(|value| !value.is_empty())
}
