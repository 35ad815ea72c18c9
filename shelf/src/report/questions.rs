//! Asks the rep about products of which the photos leave open whether they are here. Start with [`Question`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::catalogue::Product;
use crate::geometry::Area;
use crate::language::Texts;
use crate::read::{Index, letters};
use crate::shelf::{ItemRef, Shelf};
use crate::visit::{Answer, Confirmed, Photo, Verdict, Visit};

use super::actions::{answer_to, missing_id, must_stock_rank};
use super::likeness::Likeness;
use super::rules::Rules;
use super::{Report, products};

/// Maximum number of open questions in a report. Each answer makes room for the next.
pub const QUESTIONS_MAX: usize = 50;

/// The rep is shown this many questions first. Those about one family count as one.
const FIRST_MAX: usize = 5;

/// How the id of each question begins. The product's SKU follows.
const ID_START: &str = "here:";

/// "Is this product here?" Until the rep answers, the product counts neither as present nor as missing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Question {
    /// Identifies the question, also in later revisions. It depends only on the product.
    pub id: String,
    pub sku: String,
    /// The product's name, or its number if it has none.
    pub name: String,
    /// The product's family, if that was seen. The question is then which size it is, and `name` has the size.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub family: Option<String>,
    /// Set if several products of its family are asked about: the family's name. Show these as one question.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub asked_as: Option<String>,
    /// True if it is not among the five most valuable. Show it only on request.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub later: bool,
    /// The whole question, in the report's language.
    pub text: String,
    /// The packs that may be this product, the likeliest first. Empty: no pack looks like it.
    pub places: Vec<Region>,
    /// What the rep has answered: [`Verdict::Yes`] or [`Verdict::No`].
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub answer: Option<Answer>,
}

/// A part of a photo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// An index into [`Report::shelves`].
    pub photo: u32,
    #[serde(rename = "box")]
    pub area: Area,
}

/// Why an answer does not fit a report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadAnswer {
    #[error("the report has no question {0:?}; only questions take yes and no")]
    NoSuchQuestion(String),
    #[error("a question takes yes or no")]
    NotYesOrNo,
    #[error("only the answer yes can point to a place")]
    PlaceWithoutYes,
    #[error("the question has no place {place}: it has {places}, counted from 1")]
    NoSuchPlace { place: u32, places: usize },
}

impl Answer {
    /// The answer `no` to the question about a product.
    pub fn not_here(sku: &str) -> Answer {
        Answer {
            action: format!("{ID_START}{sku}"),
            verdict: Verdict::No,
            note: String::new(),
            confirmed: None,
            last_job: None,
        }
    }

    /// The answer as reports have it.
    pub(super) fn shown(&self) -> Answer {
        Answer {
            last_job: None,
            ..self.clone()
        }
    }

    /// The SKU of the product that an answer to a question is about; `None` for other answers.
    pub fn subject(&self) -> Option<&str> {
        Question::sku_in(&self.action).filter(|_| matches!(self.verdict, Verdict::Yes | Verdict::No))
    }

    /// Checks what a rep says, and makes an answer without a note of it. `place` counts the [`Question::places`] from 1.
    ///
    /// Only `yes` and `no` need the `report` that she saw. Without it, they are refused.
    ///
    /// # Errors
    ///
    /// If the verdict or the place does not fit what `id` names.
    pub fn checked(
        id: &str,
        verdict: Verdict,
        place: Option<u32>,
        report: Option<&Report>,
    ) -> Result<Answer, BadAnswer> {
        if place.is_some() && verdict != Verdict::Yes {
            return Err(BadAnswer::PlaceWithoutYes);
        }
        let mut confirmed = None;
        if matches!(verdict, Verdict::Yes | Verdict::No) {
            let asked = report.and_then(|report| {
                let question = report.questions.iter().find(|question| question.id == id)?;
                Some((report, question))
            });
            let (report, question) = asked.ok_or_else(|| BadAnswer::NoSuchQuestion(id.to_owned()))?;
            confirmed = place.map(|place| question.confirm(place, report)).transpose()?;
        } else if id.starts_with(ID_START) {
            return Err(BadAnswer::NotYesOrNo);
        }
        let denied = report.filter(|_| verdict == Verdict::No);
        Ok(Answer {
            action: id.to_owned(),
            verdict,
            note: String::new(),
            confirmed,
            last_job: denied.and_then(|report| report.shelves.iter().map(|photo| photo.job).max()),
        })
    }
}

impl Question {
    /// The SKU in the id of a question.
    pub fn sku_in(id: &str) -> Option<&str> {
        id.strip_prefix(ID_START)
    }

    /// The pack at one of the question's places, which count from 1.
    fn confirm(&self, place: u32, report: &Report) -> Result<Confirmed, BadAnswer> {
        let confirmed = || {
            let region = self.places.get((place as usize).checked_sub(1)?)?;
            let photo = report.shelves.get(region.photo as usize)?;
            Some(Confirmed {
                sku: self.sku.clone(),
                job: photo.job,
                task: photo.task,
                uri: photo.uri.clone(),
                area: region.area,
            })
        };
        confirmed().ok_or(BadAnswer::NoSuchPlace {
            place,
            places: self.places.len(),
        })
    }
}

/// The rep's latest answer to the question about a product.
pub fn answer_about<'a>(sku: &str, answers: &'a [Answer]) -> Option<&'a Answer> {
    answers.iter().rfind(|answer| answer.subject() == Some(sku))
}

/// Writes the questions about these products, the open ones first. Their places do not depend on any answer, so a rep
/// can answer all questions of one page.
pub fn questions(
    asked: &[&Product],
    likeness: &Likeness,
    index: &Index,
    rules: &Rules,
    answers: &[Answer],
    texts: &Texts,
) -> Vec<Question> {
    // An answer is worth most if the product is important, and if it is likely to be missing: only a `no` gives a task.
    let mut asked = asked.to_vec();
    asked.sort_by_key(|product| {
        (
            must_stock_rank(&product.sku, rules),
            !product.own,
            likeness.best(&product.sku),
            &product.sku,
        )
    });
    let mut families: Vec<Vec<&Product>> = Vec::new();
    for product in asked {
        match families
            .iter_mut()
            .find(|family| index.family(&family[0].sku) == index.family(&product.sku))
        {
            Some(family) => family.push(product),
            None => families.push(vec![product]),
        }
    }
    let write = |(rank, product): (usize, &&Product)| {
        let (mut name, family) = (products::name(product).to_owned(), likeness.family(&product.sku));
        if family.is_some() && !letters(&name).contains(&letters(&product.size)) {
            name = format!("{name} {}", product.size);
        }
        Question {
            id: format!("{ID_START}{}", product.sku),
            sku: product.sku.clone(),
            text: (texts.question)(&name, family.is_some()),
            name,
            family,
            asked_as: index
                .family(&product.sku)
                .filter(|_| families[rank].len() > 1)
                .map(str::to_owned),
            later: rank >= FIRST_MAX,
            places: likeness.places(&product.sku),
            answer: answer_about(&product.sku, answers).map(Answer::shown),
        }
    };
    let ranked = families
        .iter()
        .enumerate()
        .flat_map(|(rank, family)| family.iter().map(move |product| (rank, product)));
    let mut questions: Vec<Question> = ranked.map(write).collect();
    questions.sort_by_key(|question| question.answer.is_some());
    questions
}

/// Corrects the names of packs by the rep's answers. A `no` takes the product's name from the packs that she has denied.
/// A `yes` gives it to the pack that she pointed to, on all photos that show this pack.
pub fn apply(visit: &Visit, photos: &[&Photo], shelves: &mut [Option<Shelf>], index: &Index) {
    let answers = &visit.answers;
    for answer in answers {
        let Some(sku) = answer
            .subject()
            .filter(|sku| answer_about(sku, answers) == Some(answer))
        else {
            continue;
        };
        let confirmed = answer
            .confirmed
            .as_ref()
            .and_then(|pack| find(pack, photos, shelves));
        let denied = denied(answer, sku, visit, photos, shelves);
        for (photo, shelf) in (0..).zip(shelves.iter_mut()) {
            for (at, facing) in (0..).zip(shelf.iter_mut().flat_map(|shelf| &mut shelf.facings)) {
                let pack = facing.duplicate_of.unwrap_or(ItemRef { photo, index: at });
                if confirmed == Some(pack) {
                    facing.name(sku, 100, index);
                    facing.candidates.clear();
                } else if facing.sku.as_deref() == Some(sku) && denied.contains(&pack) {
                    (facing.sku, facing.brand, facing.confidence) = (None, None, 0);
                    facing.likeliest_brand = None;
                }
            }
        }
    }
}

/// The packs that a `no` is about: those on the photos that the visit had then. A later photo may show a refill.
fn denied(
    answer: &Answer,
    sku: &str,
    visit: &Visit,
    photos: &[&Photo],
    shelves: &[Option<Shelf>],
) -> BTreeSet<ItemRef> {
    let mut packs = BTreeSet::new();
    if answer.verdict != Verdict::No {
        return packs;
    }
    // Recognition that has taken other packs for the product will do so again. Then she must say that she has refilled.
    let was_mistaken = visit.corrections.iter().any(|one| one.includes(answer));
    let is_done = answer_to(&missing_id(sku), &visit.answers).is_some_and(|one| one.verdict == Verdict::Done);
    let last_job = answer.last_job.filter(|_| !was_mistaken || is_done);
    for (photo, (source, shelf)) in (0..).zip(photos.iter().zip(shelves)) {
        if last_job.is_none_or(|last| source.job <= last) {
            let facings = (0..).zip(shelf.iter().flat_map(|shelf| &shelf.facings));
            packs.extend(
                facings.map(|(index, facing)| facing.duplicate_of.unwrap_or(ItemRef { photo, index })),
            );
        }
    }
    packs
}

/// The facing that counts for a confirmed pack; `None` if another photo has replaced the pack's.
fn find(pack: &Confirmed, photos: &[&Photo], shelves: &[Option<Shelf>]) -> Option<ItemRef> {
    let mut all = (0..).zip(photos.iter().zip(shelves));
    let (photo, (_, shelf)) = all.find(|(_, (photo, _))| (photo.job, photo.task) == (pack.job, pack.task))?;
    let mut facings = (0..).zip(&shelf.as_ref()?.facings);
    let (index, facing) = facings.find(|(_, facing)| facing.area == pack.area)?;
    Some(facing.duplicate_of.unwrap_or(ItemRef { photo, index }))
}
