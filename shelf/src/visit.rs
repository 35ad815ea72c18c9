//! The photos of one visit to a store: what a report is made of.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::seen::Seen;

/// One visit of a rep to a store, with all photos that were submitted for it so far.
#[derive(Clone, Debug, PartialEq)]
pub struct Visit {
    /// The visit's name: the label `visit` of its jobs.
    pub name: String,
    /// The store's number in the customer's own records; empty if none was given.
    pub store: String,
    /// The day on which the visit's first job was opened (UTC). Only catalogue rules that are valid on this day apply.
    pub day: Date,
    /// The visit's photos, in any order. Duplicates count once: photos with the same URI, or with the same content
    /// where that was recorded.
    pub photos: Vec<Photo>,
    /// True if all jobs of the visit are done or cancelled, so no more photos are expected.
    pub closed: bool,
    /// The rep's answers to actions and retake requests in earlier revisions of the report, oldest first. If one was
    /// answered several times, the latest answer counts.
    pub answers: Vec<Answer>,
}

/// One photo of a visit.
#[derive(Clone, Debug, PartialEq)]
pub struct Photo {
    /// The photo's job. Together with `task`, the photo's index in that job, it identifies the photo's result.
    pub job: u64,
    pub task: u64,
    /// The photo's URI. The query is removed, because it may contain a signature.
    pub uri: String,
    pub outcome: Outcome,
}

/// What is known of a photo.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The recogniser has not finished yet.
    Waiting,
    /// There will be no usable result. The text says why: for example, the recogniser failed for good, or the job was
    /// cancelled.
    Failed(String),
    Seen(Seen),
}

/// What a rep answered to an action or a retake of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The [`Action::id`](crate::report::Action::id) or [`Retake::id`](crate::report::Retake::id).
    pub action: String,
    pub verdict: Verdict,
    /// The rep's remark; may be empty.
    #[serde(default)]
    pub note: String,
}

/// What the rep says of an action or a retake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Done,
    /// The rep cannot do what the report asks for.
    NotPossible,
    /// The report is wrong: there is nothing to do.
    Wrong,
}

/// The day (UTC) of a time in µs since 1970. Times after 9999-12-30 count as that day.
pub fn day(us: u64) -> Date {
    let time = i64::try_from(us)
        .ok()
        .and_then(|us| jiff::Timestamp::from_microsecond(us).ok());
    time.unwrap_or(jiff::Timestamp::MAX)
        .to_zoned(jiff::tz::TimeZone::UTC)
        .date()
}
