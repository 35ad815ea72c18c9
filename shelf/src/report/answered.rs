//! Lists all that a visit has asked of the rep, with her answers. Head office's facts have this list. Start with
//! [`Report::asked`].

use super::gaps::split_id;
use super::{GapTask, Question, Report, Subject, Task};
use crate::visit::{Answer, Verdict};

/// What the rep was asked to do or to say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskKind {
    Refill,
    Place,
    MoreFacings,
    Move,
    CorrectPrice,
    /// A gap that may be the customer's own.
    Gap,
    /// A competitor's gap.
    WinSpace,
    Question,
    Retake,
    /// A request for the rest of a shelf.
    Shelf,
    /// A request for a display, or for promotional material.
    Display,
}

impl TaskKind {
    /// The name that facts have.
    pub fn name(self) -> &'static str {
        [
            "refill",
            "place",
            "more-facings",
            "move",
            "correct-price",
            "gap",
            "win-space",
            "question",
            "retake",
            "shelf",
            "display",
        ][self as usize]
    }

    /// True for work on the shelf. The other kinds only complete what the visit knows.
    pub fn is_action(self) -> bool {
        self <= TaskKind::WinSpace
    }
}

/// One task or question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asked<'a> {
    pub kind: TaskKind,
    /// The product's SKU; empty: it is about none, or the rep has not said which.
    pub sku: &'a str,
    /// The category of a shelf, or the brand or material of a display; else empty.
    pub subject: &'a str,
    pub answer: Option<Verdict>,
}

impl<'a> Asked<'a> {
    fn new(kind: TaskKind, sku: &'a str, answer: Option<&Answer>) -> Asked<'a> {
        let (subject, answer) = ("", answer.map(|answer| answer.verdict));
        Asked {
            kind,
            sku,
            subject,
            answer,
        }
    }

    /// What an answer was about, by its id.
    fn earlier(answer: &'a Answer) -> Option<Asked<'a>> {
        let (start, rest) = answer.action.split_once(':')?;
        let last = || rest.split_once(':').map_or("", |(_, last)| last);
        let (kind, sku, subject) = match start {
            "missing" => (TaskKind::Refill, rest, ""),
            "facings" => (TaskKind::MoreFacings, rest, ""),
            "move" => (TaskKind::Move, last(), ""),
            "price" => (TaskKind::CorrectPrice, last(), ""),
            "gap" => (TaskKind::Gap, last(), ""),
            "retake" => (TaskKind::Retake, "", ""),
            "shelf" => (TaskKind::Shelf, "", last()),
            "display" | "material" => (TaskKind::Display, "", rest),
            _ => (TaskKind::Question, Question::sku_in(&answer.action)?, ""),
        };
        Some(Asked {
            subject,
            ..Asked::new(kind, sku, Some(answer))
        })
    }
}

impl Report {
    /// Fills [`Report::earlier_answers`]. Of several answers to one thing, the latest counts.
    pub(super) fn keep_earlier(&mut self, answers: &[Answer]) {
        fn thing(answer: &Answer) -> &str {
            split_id(&answer.action).map_or(&answer.action, |(gap, _)| gap)
        }
        for answer in answers {
            if !self.asks(&answer.action) {
                self.earlier_answers
                    .retain(|earlier| thing(earlier) != thing(answer));
                self.earlier_answers.push(answer.shown());
            }
        }
    }

    /// Each task and question once, also those that only earlier revisions had, if she has answered them.
    pub fn asked(&self) -> impl Iterator<Item = Asked<'_>> {
        let actions = self.actions.iter().map(|action| {
            let kind = match action.task {
                Task::Refill => TaskKind::Refill,
                Task::Place => TaskKind::Place,
                Task::MoreFacings { .. } => TaskKind::MoreFacings,
                Task::Move { .. } => TaskKind::Move,
                Task::CorrectPrice { .. } => TaskKind::CorrectPrice,
            };
            Asked::new(kind, &action.sku, action.answer.as_ref())
        });
        let gaps = self.gaps.iter().filter_map(|gap| self.asked_at(gap));
        let questions = self
            .questions
            .iter()
            .map(|question| Asked::new(TaskKind::Question, &question.sku, question.answer.as_ref()));
        let retakes = self
            .retakes
            .iter()
            .map(|retake| Asked::new(TaskKind::Retake, "", retake.answer.as_ref()));
        let requests = self.requests.iter().map(|request| {
            let (kind, subject) = match &request.subject {
                Subject::Shelf { category, .. } => (TaskKind::Shelf, category),
                Subject::Display { brand, material } => (
                    TaskKind::Display,
                    if material.is_empty() { brand } else { material },
                ),
            };
            Asked {
                subject,
                ..Asked::new(kind, "", request.answer.as_ref())
            }
        });
        let earlier = self.earlier_answers.iter().filter_map(Asked::earlier);
        actions
            .chain(gaps)
            .chain(questions)
            .chain(retakes)
            .chain(requests)
            .chain(earlier)
    }

    /// `None` if an action stands for the gap, or if it is only a chance that she has left alone.
    fn asked_at<'a>(&self, gap: &'a GapTask) -> Option<Asked<'a>> {
        let Some(answer) = &gap.answer else {
            return gap.is_undone().then(|| Asked::new(TaskKind::Gap, "", None));
        };
        let sku = GapTask::sku_in(&answer.action).unwrap_or_default();
        let is_ours = self
            .assortment
            .iter()
            .any(|product| product.sku == sku && (product.own || product.must_stock));
        let kind = if gap.competitor && !is_ours {
            TaskKind::WinSpace
        } else {
            TaskKind::Gap
        };
        let has_action = self
            .actions
            .iter()
            .any(|action| action.answer.as_ref() == Some(answer));
        (!has_action).then(|| Asked::new(kind, sku, Some(answer)))
    }
}
