//! Photos that the rep should take again. Start with [`retakes`].

use crate::language::Texts;
use crate::shelf::{Fault, Shelf};
use crate::visit::{Answer, Outcome, Photo};

use super::actions::answer_to;
use super::{Overlap, Retake};

impl Retake {
    /// Whether the photo may show something that was not read. False for a clear photo without a shelf. Also false once
    /// the rep has answered this request for a retake, because the rep has then taken another photo or moved on.
    pub(super) fn may_hide(&self) -> bool {
        self.answer.is_none() && self.faults != [Fault::NoShelf]
    }

    /// True if the photo's quality explains why little was recognised on it.
    pub(super) fn is_spoilt(&self) -> bool {
        self.faults
            .iter()
            .any(|fault| matches!(fault, Fault::Blurred | Fault::Dark | Fault::Glare))
    }
}

/// The photos that failed or are not good enough, unless they were taken again. `shelves` has what was read on `photos`.
pub fn retakes(
    photos: &[&Photo],
    shelves: &[Option<Shelf>],
    overlaps: &[Overlap],
    answers: &[Answer],
    texts: &Texts,
) -> Vec<Retake> {
    let mut retakes = Vec::new();
    for (index, (photo, shelf)) in photos.iter().zip(shelves).enumerate() {
        let faults = match (&photo.outcome, shelf) {
            (Outcome::Failed(_), _) => vec![Fault::Unreadable],
            (_, Some(shelf)) => shelf.faults.clone(),
            (_, None) => continue,
        };
        if faults.is_empty() || is_retaken(index, photos, shelves, overlaps) {
            continue;
        }
        let reasons: Vec<_> = faults.iter().map(|fault| (texts.fault)(*fault)).collect();
        let id = format!("retake:{}", photo.uri);
        retakes.push(Retake {
            photo: index as u32,
            text: (texts.retake)(index + 1, &reasons.join(", ")),
            faults,
            answer: answer_to(&id, answers),
            id,
        });
    }
    retakes.sort_by_key(|retake| retake.answer.is_some());
    retakes
}

/// True if a later photo has taken the place of this one: it is good, and joins the good photos that were submitted just
/// before and just after it. At the end of a shelf nothing proves that, so the rep must answer.
fn is_retaken(bad: usize, photos: &[&Photo], shelves: &[Option<Shelf>], overlaps: &[Overlap]) -> bool {
    let mut order: Vec<usize> = (0..photos.len()).collect();
    order.sort_by_key(|photo| (photos[*photo].job, photos[*photo].task));
    let is_good = |photo: usize| {
        shelves[photo]
            .as_ref()
            .is_some_and(|shelf| shelf.faults.is_empty())
    };
    let joins = |one: usize, other: usize| {
        let pair = [one.min(other) as u32, one.max(other) as u32];
        is_good(one) && is_good(other) && overlaps.iter().any(|it| it.merged && it.photos == pair)
    };
    (1..order.len()).any(|at| match order[at - 1..] {
        [before, photo, after, ref later @ ..] if photo == bad => {
            later.iter().any(|new| joins(before, *new) && joins(after, *new))
        }
        _ => false,
    })
}
