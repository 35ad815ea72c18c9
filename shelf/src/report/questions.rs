//! Asks the rep about products of which the photos leave open whether they are here. Start with [`Question`].

use serde::{Deserialize, Serialize};

use crate::geometry::Area;
use crate::visit::{Answer, Confirmed, Verdict};

use super::Report;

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
        Ok(Answer {
            action: id.to_owned(),
            verdict,
            note: String::new(),
            confirmed,
        })
    }
}

impl Question {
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
