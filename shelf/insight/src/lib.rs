//! Facts of finished visits, and the views of them for head office. There is no clock and no I/O here.
//!
//! [`Builder::add_report`] turns a report into rows of the [`Table`]s, and [`Builder::finish`] makes a file of them. A
//! [`Day`] reads the files of one day. A [`Scan`] takes days and gives the [`Answer`] to a [`Query`]; [`export`] writes
//! them for other programs. A [`Span`] is a week or a month, whose stored sums save a scan from reading its days.
//! [`review`] corrects figures by a random sample.

mod answer;
mod counted;
mod day;
pub mod export;
mod facts;
mod file;
mod groups;
pub mod invent;
mod lists;
mod prices;
mod query;
pub mod review;
mod rows;
mod scan;
mod sums;
mod tables;
#[cfg(test)]
mod tests;

pub use answer::{Answer, Comparison, Figure, Row};
pub use day::{Day, FILE_VISITS_MAX, files_to_merge};
pub use file::{Builder, File};
pub use lists::{DayFiles, Days, Span, Stored, StoredSample, StoredSums};
pub use query::{Dimension, Period, Query, Sort, View};
pub use scan::{Scan, Step};
pub use tables::Table;

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum InsightError {
    /// The query is wrong: the parameter, and why.
    #[error("{0}: {1}")]
    Invalid(&'static str, String),
    /// A file of facts is damaged, or of a later version.
    #[error("a file of facts cannot be read: {0}")]
    Unreadable(String),
    /// A file cannot be made.
    #[error("facts cannot be written: {0}")]
    Unwritable(String),
}

impl InsightError {
    fn unreadable(why: impl ToString) -> InsightError {
        InsightError::Unreadable(why.to_string())
    }

    fn unwritable(why: impl ToString) -> InsightError {
        InsightError::Unwritable(why.to_string())
    }
}
