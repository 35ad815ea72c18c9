//! Asks the rep for photos that the visit lacks. Start with [`PhotoRequest`].

use serde::{Deserialize, Serialize};

use super::actions::answer_to;
use crate::language::Texts;
use crate::visit::{Answer, SceneKind, Verdict};

/// A photo that the rep should add. The request ends by itself once a photo shows its subject.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PhotoRequest {
    /// Identifies the request, also in later revisions.
    pub id: String,
    #[serde(flatten)]
    pub subject: Subject,
    /// The whole request, in the report's language.
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub answer: Option<Answer>,
}

/// What the photo should show.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "subject", rename_all = "kebab-case")]
pub enum Subject {
    /// The rest of a shelf of which about `seen` of `bays` bays were seen. These `brands` stood there.
    /// [`Verdict::Wrong`] says that the shelf was rebuilt, and that the photos show all of it.
    Shelf {
        scene: SceneKind,
        category: String,
        seen: u32,
        bays: u32,
        brands: Vec<String>,
    },
    /// An agreed display, or promotional material. [`Verdict::Done`] says that it is there, and [`Verdict::NotPossible`]
    /// that it is not.
    Display { brand: String, material: String },
}

impl PhotoRequest {
    pub(super) fn new(subject: Subject, answers: &[Answer], texts: &Texts) -> PhotoRequest {
        let id = match &subject {
            Subject::Shelf { scene, category, .. } => format!("shelf:{}:{category}", scene.name()),
            Subject::Display { brand, material } if material.is_empty() => format!("display:{brand}"),
            Subject::Display { material, .. } => format!("material:{material}"),
        };
        PhotoRequest {
            answer: answer_to(&id, answers),
            text: (texts.request)(&subject),
            id,
            subject,
        }
    }

    pub(super) fn verdict(&self) -> Option<Verdict> {
        self.answer.as_ref().map(|answer| answer.verdict)
    }
}
