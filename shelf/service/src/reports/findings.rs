//! What lists show of a report. It is kept in the note of the report's document, so a list reads no report.

use rebound_proto::v1;
use rebound_shelf::report::Report;
use serde::{Deserialize, Serialize};

/// Earlier builds read `findings`, so its form cannot change.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Findings {
    /// The numbers of found, open and missing products and of unanswered requests, and the score.
    findings: ([u32; 4], Option<f64>),
    #[serde(default)]
    on_word: u32,
    #[serde(default)]
    part: bool,
    #[serde(default)]
    undone: u32,
    #[serde(default)]
    most: Option<f64>,
}

impl Findings {
    pub fn of(report: &Report) -> Findings {
        let stock = report.stock();
        Findings {
            findings: (
                [stock.present, stock.open(), stock.missing, report.unanswered()],
                report.score_at_least(),
            ),
            most: report.score_range().map(|[_, most]| most),
            on_word: stock.on_word,
            part: report.sections.has_part(),
            undone: (report
                .actions
                .iter()
                .filter(|action| action.answer.is_none())
                .count()
                + report.gaps.iter().filter(|gap| gap.is_undone()).count()) as u32,
        }
    }

    /// `None` for the note of an earlier build.
    pub fn in_note(note: &str) -> Option<Findings> {
        serde_json::from_str(note).ok()
    }
}

impl From<Findings> for v1::VisitFindings {
    fn from(
        Findings {
            findings,
            on_word,
            part,
            undone,
            most,
        }: Findings,
    ) -> v1::VisitFindings {
        let ([found, open, missing, unanswered], score_at_least) = findings;
        v1::VisitFindings {
            found,
            open,
            missing,
            of: found + open + missing,
            unanswered,
            score_at_least,
            score_at_most: most,
            on_word,
            part_of_shelf: part,
            undone,
        }
    }
}
