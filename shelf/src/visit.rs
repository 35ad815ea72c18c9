//! The photos of one visit to a store: what a report is made of.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::seen::Seen;

/// One visit of a rep to a store, with all photos that were submitted for it so far.
#[derive(Clone, Debug, PartialEq)]
pub struct Visit {
    /// The visit's name: the label `visit` of its jobs.
    pub name: String,
    /// The customer's number of the store; empty: not given.
    pub store: String,
    /// The day on which the visit's first job was opened (UTC). Only rules of the catalogue that apply on it count.
    pub day: Date,
    /// In any order. A photo may be there twice: photos with the same URI or the same recorded content, if there is
    /// any, count once.
    pub photos: Vec<Photo>,
    /// True if all jobs of the visit are done or cancelled, so no more photos are expected.
    pub closed: bool,
    /// What the rep has answered to actions and retakes of earlier revisions, in the order of the answers. The latest
    /// answer to each counts.
    pub answers: Vec<Answer>,
}

/// One photo of a visit.
#[derive(Clone, Debug, PartialEq)]
pub struct Photo {
    /// The photo's job and index there: where its result is.
    pub job: u64,
    pub task: u64,
    /// The photo's URI without its query, which may have a signature.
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
    /// The rep leaves it as it is and moves on.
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
