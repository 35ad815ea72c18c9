//! What lists show of a report. It is kept in the note of the report's document, so a list reads no report.

use rebound_proto::v1;
use rebound_shelf::report::Report;
use serde::{Deserialize, Serialize};

use super::MadeFrom;

/// The numbers of found, open and missing products and of unanswered requests, and the score.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Findings([u32; 4], Option<f64>);

impl Findings {
    pub fn of(report: &Report) -> Findings {
        let stock = report.stock();
        Findings(
            [stock.present, stock.open(), stock.missing, report.unanswered()],
            report.score_at_least(),
        )
    }

    /// `None` for the note of an earlier build.
    pub fn in_note(note: &str) -> Option<Findings> {
        serde_json::from_str::<MadeFrom>(note).ok()?.findings
    }
}

impl From<Findings> for v1::VisitFindings {
    fn from(Findings([found, open, missing, unanswered], score_at_least): Findings) -> v1::VisitFindings {
        v1::VisitFindings {
            found,
            open,
            missing,
            of: found + open + missing,
            unanswered,
            score_at_least,
        }
    }
}
