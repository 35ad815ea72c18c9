//! The photos of one visit to a store: what a report is made of.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::catalogue::Product;
use crate::correction::Correction;
use crate::geometry::Area;
use crate::price::Price;
use crate::report::Section;
use crate::seen::Recognised;
use crate::shelf::Fault;
use crate::teaching::TaughtCrop;

/// One visit of a rep to a store, with all photos that were submitted for it so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Visit {
    /// The visit's id, which is unique in its environment.
    pub id: String,
    /// The visit's name, which other visits may have too.
    pub name: String,
    /// Who visited the store; empty if that is not known.
    pub rep: String,
    /// The store's number in the customer's own records; empty if none was given.
    pub store: String,
    /// The date in the store. Only catalogue rules that are valid on this day apply.
    pub day: Date,
    /// The visit's photos, in any order. Duplicates count once: photos with the same URI, or with the same content
    /// where that was recorded.
    pub photos: Vec<Photo>,
    /// The versions that have read its photos, as `NAME@PREFIX`.
    pub recognisers: Vec<String>,
    /// True if no more photos are expected.
    pub closed: bool,
    /// True if the visit has ended although photos may be lacking. Its report calls nothing missing.
    pub partial: bool,
    /// Jobs whose photos replace an earlier photo, each with that photo's file name or the end of its URI.
    pub replacements: Vec<(u64, String)>,
    /// When earlier revisions of the report were made, on the scale of job ids. A job with a greater id came after the
    /// rep could read that revision.
    pub reported: Vec<u64>,
    /// The rep's answers to actions, retakes and questions in earlier revisions of the report, oldest first. If one was
    /// answered several times, the latest answer counts.
    pub answers: Vec<Answer>,
    /// What people have corrected, oldest first. Answers count after them.
    pub corrections: Vec<Correction>,
    /// Corrections of earlier visits whose mistakes this one must not repeat, oldest first.
    pub lessons: Vec<Correction>,
    /// The SKUs of the products that have a learnt picture.
    pub taught: BTreeSet<String>,
    /// Their crops, from which the report learns families and sizes.
    pub crops: Vec<TaughtCrop>,
    /// The confidence of each name that a reviewer has checked, and whether it was right.
    pub reviewed: Vec<(u8, bool)>,
    /// The median price of each product in all stores, one for each currency.
    pub usual_prices: Arc<BTreeMap<String, Vec<Price>>>,
    /// The [`Report::rows`](crate::report::Report::rows) of the store's last visit.
    pub last_rows: Vec<Vec<String>>,
    /// The [`Report::range`](crate::report::Report::range) of the store's last visit; empty if there was none.
    pub last: BTreeMap<String, bool>,
    /// The scene that the rep has named for each job's photos.
    pub scenes: BTreeMap<u64, SceneKind>,
    /// The [`Report::known_sections`](crate::report::Report::known_sections) of the store's last visit.
    pub known_sections: Vec<Section>,
}

/// A part of a store that is photographed by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SceneKind {
    /// The shelves on which products usually stand.
    #[default]
    Main,
    Display,
    Cooler,
    /// A close-up, or photos without a scene that show too little to be the main shelf.
    Other,
}

impl SceneKind {
    /// The scenes whose photos may overlap.
    pub const NAMED: [SceneKind; 3] = [SceneKind::Main, SceneKind::Display, SceneKind::Cooler];

    /// The name that JSON has.
    pub fn name(self) -> &'static str {
        ["main", "display", "cooler", "other"][self as usize]
    }

    /// What a rep can say that a photo shows.
    pub const LABELS: [&str; 4] = ["main", "display", "cooler", "close-up"];

    /// The scene of one of the [`SceneKind::LABELS`].
    pub fn named(name: &str) -> Option<SceneKind> {
        let mut all = SceneKind::NAMED.into_iter().chain([SceneKind::Other]);
        all.find(|scene| SceneKind::LABELS[*scene as usize] == name)
    }

    /// True if its packs stand in rows, and count in the share of shelf.
    pub fn is_shelf(self) -> bool {
        matches!(self, SceneKind::Main | SceneKind::Cooler)
    }

    /// True if a photo with this fault must be taken again. A poster has no packs, and a close-up no whole rows.
    pub fn minds(self, fault: Fault) -> bool {
        self.is_shelf() || !matches!(fault, Fault::NoShelf | Fault::Cropped)
    }
}

impl Visit {
    /// The scene within which a photo may overlap others.
    pub(crate) fn scene_of(&self, photo: &Photo) -> SceneKind {
        self.scenes.get(&photo.job).copied().unwrap_or_default()
    }

    /// True if the product has a pack shot or a learnt picture.
    pub(crate) fn has_picture(&self, product: &Product) -> bool {
        !product.pictures.is_empty() || self.taught.contains(&product.sku)
    }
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

impl Photo {
    /// `None`: the photo was not read.
    pub(crate) fn seen(&self) -> Option<&Recognised> {
        match &self.outcome {
            Outcome::Seen(seen) => Some(seen),
            Outcome::Waiting | Outcome::Failed(_) | Outcome::Unusable(_) => None,
        }
    }
}

/// What is known of a photo.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The recogniser has not finished yet.
    Waiting,
    /// There will be no usable result. The text says why: for example, the recogniser failed for good, or the job was
    /// cancelled.
    Failed(String),
    /// The result has a wrong shape, as the text says. Another photo would not help.
    Unusable(String),
    Seen(Recognised),
}

/// What a rep answered to an action, a retake or a question of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The [`Action::id`](crate::report::Action::id), [`Retake::id`](crate::report::Retake::id) or
    /// [`Question::id`](crate::report::Question::id).
    pub action: String,
    pub verdict: Verdict,
    /// The rep's remark; may be empty.
    #[serde(default)]
    pub note: String,
    /// The pack that the rep pointed to with a [`Verdict::Yes`]. `None`: she pointed to none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub confirmed: Option<Confirmed>,
    /// A [`Verdict::No`] is about the photos up to this job; `None`: about all. Reports leave it out.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub last_job: Option<u64>,
}

/// A pack of which a rep has said which product it is. It holds the photo and the box themselves, and no index, so that
/// later revisions cannot change its meaning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmed {
    pub sku: String,
    /// The photo's [`Photo::job`], [`Photo::task`] and [`Photo::uri`].
    pub job: u64,
    pub task: u64,
    pub uri: String,
    #[serde(rename = "box")]
    pub area: Area,
}

/// What the rep says of an action or a retake, or answers to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Done,
    /// The rep cannot do what the report asks for.
    NotPossible,
    /// The report is wrong: there is nothing to do.
    Wrong,
    /// The product of a question is here.
    Yes,
    /// The product of a question is not here.
    No,
}

impl Verdict {
    pub const ALL: [Verdict; 5] = [
        Verdict::Done,
        Verdict::NotPossible,
        Verdict::Wrong,
        Verdict::Yes,
        Verdict::No,
    ];

    /// The verdict as JSON, the API and `rebound visit answer` spell it.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Done => "done",
            Verdict::NotPossible => "not-possible",
            Verdict::Wrong => "wrong",
            Verdict::Yes => "yes",
            Verdict::No => "no",
        }
    }

    /// The verdict with this [name](Verdict::name).
    pub fn named(name: &str) -> Option<Verdict> {
        Verdict::ALL.into_iter().find(|verdict| verdict.name() == name)
    }
}

/// Shortens a photo's URI for [`Visit::replacements`]: drops what reports drop of it, and then folders from the front
/// until at most `max` bytes are left. The file's name always stays whole.
pub fn short_name(uri: &str, max: usize) -> String {
    let uri = rebound_text::photo_uri(uri);
    let mut name = uri.as_str();
    while name.len() > max
        && let Some((_, rest)) = name.split_once('/')
    {
        name = rest;
    }
    name.to_owned()
}
