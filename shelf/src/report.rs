//! The report of a visit: what is on the shelves, what is missing, and what to do about it. Start with [`Report::of`].
//!
//! The report is written as JSON, which programs read: add fields, but never change or remove one without a new
//! [`FORMAT`].

use std::borrow::Cow;

use jiff::civil::Date;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use crate::geometry::Area;
pub use crate::language::Language;
use crate::price::Price;
use crate::read;
use crate::shelf::{Fault, Shelf};
use crate::visit::{Answer, Outcome, Photo, SceneKind, Visit};

mod abbreviations;
mod actions;
mod align;
mod amend;
mod answered;
mod assortment;
mod bays;
mod bounds;
mod calibration;
mod close_ups;
mod compliance;
mod corrections;
mod coverage;
mod displays;
mod extent;
mod figures;
mod findings;
mod gaps;
mod layout;
mod likeness;
mod moves;
mod offers;
mod packs;
mod panorama;
mod photos;
mod planogram;
mod prices;
mod products;
mod proposals;
mod questions;
mod recognition;
mod requests;
mod retakes;
pub(crate) mod rules;
mod scene;
mod sections;
mod shares;
mod stands;
mod stock;
#[cfg(test)]
mod tests;
mod unchecked;
mod unknown;
mod vacancy;
mod warnings;

pub use answered::{Asked, TaskKind};
pub use assortment::{Listing, Presence};
pub use bounds::{Bound, Bounds};
pub use displays::{DisplayCheck, WhyNoDisplays};
pub use gaps::{GapTask, Proposal};
pub use packs::{ListedPack, PackName};
pub use panorama::Panorama;
pub use products::ProductCard;
pub use proposals::Reason;
pub use questions::{BadAnswer, Question, Region};
pub use requests::{PhotoRequest, Subject};
pub use sections::{Section, Sections};
pub use unchecked::{Cause, MustStockCounts, NotChecked, PriceNotChecked, WhyNoPrice, WhyNotChecked};
pub use unknown::SURE;
pub use warnings::{Problem, Warning, is_unknown_store};

/// The version of the report's format.
pub const FORMAT: u32 = 1;

/// The report of one visit. Fields with a default are missing in reports that older versions wrote.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The version of this format: [`FORMAT`].
    pub format: u32,
    /// The language of all texts in the report.
    pub language: Language,
    /// Why the report says less than it should. Show these before everything else.
    #[serde(default)]
    pub warnings: Vec<Warning>,
    /// The visit's id.
    pub visit: String,
    /// The visit's name; empty in reports that older versions wrote, whose id is the name.
    #[serde(default)]
    pub name: String,
    /// Who visited the store; empty if that is not known.
    #[serde(default)]
    pub rep: String,
    pub store: Store,
    /// The store's sales region; empty: the catalogue gives none.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub sales_region: String,
    /// The number of the store whose rules were checked, if the visit was moved from there after its results were deleted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub checked_as: Option<String>,
    pub day: Date,
    /// The number of this report among the visit's reports, starting at 1. A stored revision never changes: later
    /// photos or answers of the rep lead to the next one. The value 0 marks a preliminary report, made while the visit
    /// is open or its photos are being read.
    pub revision: u32,
    /// True if the report also has answers that came after its revision was stored. The next revision will have them.
    #[serde(default)]
    pub newer_answers: bool,
    /// The version of the catalogue that was used; 0: there is none.
    pub catalogue: u64,
    /// The versions that have read the photos, as `NAME@PREFIX`, sorted. Empty if that was not recorded.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub recognisers: Vec<String>,
    /// True if no photo of the visit is waiting for its result and no more photos can arrive. Only then does the report
    /// say what is out of stock, has too few facings or stands in the wrong place. A report with failed photos can
    /// still be complete; it lists them in [`Report::retakes`].
    pub complete: bool,
    /// True if everything that the catalogue wants of this store was checked: no warning, no open question or retake,
    /// and nothing that was not checked. Only then do no actions mean "nothing to do".
    #[serde(default)]
    pub all_checked: bool,
    pub photos: Photos,
    /// What the rep should do, the most important first.
    pub actions: Vec<Action>,
    /// The empty places that no action fills. Each is a task too.
    #[serde(default)]
    pub gaps: Vec<GapTask>,
    /// Must-stock products of which the photos leave open whether they are here. Answered questions come last.
    #[serde(default)]
    pub questions: Vec<Question>,
    /// Photos that the rep should take again, because they failed or are not good enough. Requests that the rep has
    /// answered come last. An incomplete report has this list too.
    pub retakes: Vec<Retake>,
    /// Photos that the rep should add: the rest of a shelf, and agreed displays.
    #[serde(default)]
    pub requests: Vec<PhotoRequest>,
    /// Answers to what only earlier revisions have asked. A refilled product that a later photo shows is no action any more.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub earlier_answers: Vec<Answer>,
    pub figures: Figures,
    /// The shares of main shelves and coolers. Those of displays are in their sections.
    pub shares: Vec<Share>,
    /// Which scenes and categories the visit has photographed.
    #[serde(default)]
    pub sections: Sections,
    pub prices: Vec<PriceCheck>,
    pub planograms: Vec<PlanogramCheck>,
    /// Agreed displays by brand. If no displays were agreed, one entry counts all that were found. The list is empty in
    /// reports that older versions wrote.
    #[serde(default)]
    pub displays: Vec<DisplayCheck>,
    /// Promotional material, and then the displays of each brand without an agreement, such as a competitor.
    #[serde(default)]
    pub promotions: Vec<DisplayCheck>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub must_stock: Option<MustStockCounts>,
    /// Must-stock products that no photo shows, but that may be in the store, and why.
    pub not_checked: Vec<NotChecked>,
    /// Products on the photos whose agreed price could not be compared with a tag.
    #[serde(default)]
    pub prices_not_checked: Vec<PriceNotChecked>,
    /// The names of the store's planograms that match no photo.
    #[serde(default)]
    pub planograms_not_checked: Vec<String>,
    /// Pairs of photos that show, or seem to show, the same part of a shelf.
    pub overlaps: Vec<Overlap>,
    /// Each group of joined photos as one picture.
    #[serde(default)]
    pub panoramas: Vec<Panorama>,
    /// The products of the actions, questions and facings, sorted by SKU.
    #[serde(default)]
    pub products: Vec<ProductCard>,
    /// Each product that the visit saw or looked for, sorted by SKU. Empty in reports that older versions wrote.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub assortment: Vec<Listing>,
    /// What is on each photo, which is the evidence for the rest of the report. Lists each photo once, sorted by URI.
    pub shelves: Vec<PhotoShelf>,
}

/// The store that was visited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    /// The store's number in the customer's own records; empty if none was given.
    pub store: String,
    /// Empty: the catalogue gives none.
    pub name: String,
    pub chain: String,
    pub channel: String,
}

/// How many photos the visit has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Photos {
    /// All photos, each counted once.
    pub total: u32,
    pub read: u32,
    /// Photos that the recogniser has not finished.
    pub waiting: u32,
    pub failed: u32,
    /// Number of submitted photos that repeat or replace another photo of the visit. The other counts exclude them.
    pub repeated: u32,
}

/// Something for the rep to do in the store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Action {
    /// Identifies the action, also in later revisions, so that answers stay with it.
    pub id: String,
    /// Counts from 1, the most important action.
    pub priority: u32,
    #[serde(flatten)]
    pub task: Task,
    pub sku: String,
    /// The product's name, or its number if it has none.
    pub name: String,
    /// The photo that shows where the rep should act, as an index into [`Report::shelves`]. `area` is the place on that
    /// photo. `None` if no photo shows the place.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub photo: Option<u32>,
    #[serde(rename = "box", skip_serializing_if = "Option::is_none", default)]
    pub area: Option<Area>,
    /// Where the pack of a [`Task::Move`] goes. `None` for other tasks, and if no photo shows that place.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub to: Option<Region>,
    /// The whole action in one sentence, in the report's language.
    pub text: String,
    /// What the rep has answered. An answered action stays in the list, after all open ones, as long as photos and
    /// catalogue call for it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub answer: Option<Answer>,
}

/// What an action asks for, with its reason.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "task", rename_all = "kebab-case")]
pub enum Task {
    /// The product is out of stock, and its empty place on the shelf was found. The product's price tag marks that
    /// place. On a shelf without price tags, a gap marks it.
    Refill,
    /// The product is out of stock, and no empty place was found for it.
    Place,
    /// The product has fewer facings than agreed.
    MoreFacings { have: u32, want: u32 },
    /// The product stands in another place than the planogram says. Shelves count from the top, from 1.
    Move {
        planogram: String,
        bay: u32,
        shelf: u32,
        position: u32,
    },
    /// The price tag shows another price than agreed.
    CorrectPrice {
        seen: Price,
        /// True if `seen` is only the price's whole part.
        #[serde(skip_serializing_if = "std::ops::Not::not", default)]
        cents_unread: bool,
        agreed: Price,
    },
}

/// A photo to take again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Retake {
    /// Identifies the retake, as [`Action::id`] does.
    pub id: String,
    /// An index into [`Report::shelves`].
    pub photo: u32,
    pub faults: Vec<Fault>,
    /// The reason in one sentence, in the report's language.
    pub text: String,
    /// The rep's answer. Until there is one, products that may be on this photo are not reported as missing. An app
    /// should first send the new photo and then answer [`Verdict::Done`](crate::visit::Verdict::Done).
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub answer: Option<Answer>,
}

/// The visit's key figures. They describe what the photos show, so the rep's answers to actions do not change them. Her
/// answers to questions do. A figure is `None` if too little could be checked for it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// On-shelf availability: the share of the checked must-stock products that were seen.
    pub availability: Option<Ratio>,
    /// The share of the checked must-stock products that are out of stock.
    pub out_of_stock: Option<Ratio>,
    /// The share of prices that match the agreed price within its tolerance. Only entries of [`Report::prices`] that
    /// have an agreed price count.
    pub price_compliance: Option<Ratio>,
    /// Price tags whose price could be read.
    pub prices_read: Option<Ratio>,
    /// Planned facings that are where the planogram wants them.
    pub planogram_compliance: Option<Ratio>,
    /// How many of the brands' targets for their share of facings are met. A target counts only if its category was
    /// photographed.
    pub share_targets: Option<Ratio>,
    /// Agreed displays that were found. More displays than agreed do not count.
    pub displays: Option<Ratio>,
    /// The perfect-store score, 0 to 1: the mean of availability, price compliance, planogram compliance, share targets
    /// and displays. Figures that were not measured are left out of the mean. Within the score for share targets, each
    /// target counts by its weight.
    pub perfect_store: Option<f64>,
    /// The ends of the score's range: see [`Report::score_range`].
    pub perfect_store_at_least: Option<f64>,
    pub perfect_store_at_most: Option<f64>,
    /// The lower end without what rests only on the rep's word.
    pub perfect_store_on_photos: Option<f64>,
    /// The figures to show to people. They keep in their denominators what could not be checked.
    #[serde(default)]
    pub bounds: Bounds,
}

/// A fraction that keeps its numerator and denominator, so that readers can see the counts behind it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ratio {
    pub count: u32,
    pub of: u32,
    /// `count / of`, rounded to four decimals.
    pub share: f64,
}

/// The part of a category's shelf that a brand or manufacturer has. Each facing counts for its likeliest brand. Those
/// that were not recognised belong to nobody, but count in the category.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Share {
    pub category: String,
    /// Whose share this is: that of a `brand` or of a `manufacturer`. The kind `unknown` stands for the facings that
    /// were not recognised.
    pub kind: ShareKind,
    pub name: String,
    /// The share of facings.
    pub facings: Ratio,
    /// How many of these facings may well belong to another brand. 0 in reports that older versions wrote.
    #[serde(default)]
    pub doubtful: u32,
    /// The share of the category's shelf by total width of facings, 0 to 1; `None` if widths are not known.
    pub linear: Option<f64>,
    /// The agreed share of facings, 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub target: Option<f64>,
    /// True if facings of the category may be counted twice, because photos that show it seem to overlap and were not
    /// [merged](Overlap::merged). Also true if over a fifth of them are `doubtful`.
    /// Always false in reports that older versions wrote.
    #[serde(default)]
    pub uncertain: bool,
}

/// Whose share it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShareKind {
    Brand,
    Manufacturer,
    Unknown,
}

/// A price that was read on a shelf.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PriceCheck {
    pub sku: String,
    /// The product's name; empty: the catalogue has none.
    pub name: String,
    pub seen: Price,
    /// True if `seen` is only the price's whole part.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub cents_unread: bool,
    /// `None`: no price was agreed.
    pub agreed: Option<Price>,
    /// Whether `seen` is the agreed price, within its tolerance; `None`: no price was agreed, or this is an offer.
    pub ok: Option<bool>,
    /// True if the tag marks an offer below the agreed price. That is neither right nor wrong.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub offer: bool,
    /// An index into [`Report::shelves`].
    pub photo: u32,
    /// Where the price tag is.
    #[serde(rename = "box")]
    pub area: Area,
}

/// How well the shelves match a planogram. Bays in which few facings stand as planned are left out: they were probably
/// not photographed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlanogramCheck {
    pub planogram: String,
    /// Planned facings that are somewhere on the photos.
    pub present: Ratio,
    /// Planned facings that are on the right shelf.
    pub right_shelf: Ratio,
    /// Planned facings that are both on the right shelf and in the right place on it.
    pub right_position: Ratio,
    /// `right_position` for each shelf of each bay.
    pub shelves: Vec<ShelfCheck>,
}

/// How well one shelf matches its planogram.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ShelfCheck {
    pub bay: u32,
    /// Counted from 1 from the top.
    pub shelf: u32,
    pub right_position: Ratio,
}

/// Two photos that show, or seem to show, the same part of a shelf. The photos are indexes into [`Report::shelves`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Overlap {
    pub photos: [u32; 2],
    /// True: what both photos show is counted once. False: the evidence is too weak for that, so products may count
    /// twice.
    pub merged: bool,
    /// True if the shelf has bays that look the same, and one of the photos may show either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
    /// How many facings both photos show whole.
    pub duplicates: u32,
}

/// One photo and what is on it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PhotoShelf {
    /// The photo's job and index there.
    pub job: u64,
    pub task: u64,
    /// The photo's URI without its query.
    pub uri: String,
    /// The client's own id of the photo, if it was added with one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub id: Option<String>,
    /// The scene that the rep has named.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub scene: Option<SceneKind>,
    /// Why the photo has no usable result; `None` if it has a usable result or is still waiting for one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failure: Option<String>,
    /// `None`: the photo waits or has failed.
    pub shelf: Option<Shelf>,
}

impl PhotoShelf {
    /// The photo's id, or else the name of its file, by which the rep may know the photo.
    pub fn file(&self) -> Cow<'_, str> {
        self.id
            .as_deref()
            .map_or_else(|| file_name(&self.uri), Cow::Borrowed)
    }

    /// True if the rep can mean this photo by `name`, when she replaces it.
    pub fn is_named(&self, name: &str) -> bool {
        self.id.as_deref() == Some(name) || retakes::is_named(&self.uri, name)
    }
}

fn file_name(uri: &str) -> Cow<'_, str> {
    let name = uri.rsplit('/').next().unwrap_or_default();
    if uri.starts_with("s3://") {
        // Keys in S3 are not encoded.
        name.into()
    } else {
        percent_decode_str(name).decode_utf8_lossy()
    }
}

/// What a report needs besides the visit.
#[derive(Clone, Copy, Debug)]
pub struct Basis<'a> {
    /// The customer's catalogue, prepared for matching.
    pub index: &'a crate::read::Index,
    /// The catalogue's version; 0: there is none.
    pub version: u64,
    pub language: Language,
    /// The number of this revision; 0: preliminary.
    pub revision: u32,
}

impl Report {
    /// Makes the report of a visit. The order of photos only tells twin bays apart, and repeated photos change only
    /// [`Photos::repeated`].
    pub fn of(visit: &Visit, basis: Basis<'_>) -> Report {
        Report::make(visit, basis, None)
    }

    /// Like [`Report::of`], with every pack as the report counts it.
    pub fn with_packs(visit: &Visit, basis: Basis<'_>) -> (Report, Vec<ListedPack>) {
        let mut packs = Vec::new();
        (Report::make(visit, basis, Some(&mut packs)), packs)
    }

    fn make(visit: &Visit, basis: Basis<'_>, packs: Option<&mut Vec<ListedPack>>) -> Report {
        let taught = (!visit.crops.is_empty()).then(|| basis.index.taught(visit));
        let basis = Basis {
            index: taught.as_ref().unwrap_or(basis.index),
            ..basis
        };
        let mut photos = photos::distinct(&visit.photos);
        retakes::drop_named(&mut photos, visit);
        let (mut shelves, mut overlaps) = read::visit(visit, &photos, basis.index);
        if retakes::drop_inferred(&mut photos, &shelves, &overlaps, visit) {
            (shelves, overlaps) = read::visit(visit, &photos, basis.index);
        }
        Report::compare(visit, &photos, shelves, overlaps, basis, packs)
    }

    /// True if the visit has ended although photos may be lacking.
    pub fn is_partial(&self) -> bool {
        self.warnings.iter().any(|one| one.problem == Problem::Partial)
    }

    /// True if nobody has closed the visit or added a photo. It says nothing about its store.
    pub fn is_abandoned(&self) -> bool {
        self.is_partial() && self.shelves.is_empty()
    }
}

impl Photos {
    /// Counts the distinct photos of a visit. `sent` is how many were submitted, with repetitions.
    fn new(photos: &[&Photo], sent: usize) -> Photos {
        let count =
            |is: fn(&Outcome) -> bool| photos.iter().filter(|photo| is(&photo.outcome)).count() as u32;
        Photos {
            total: photos.len() as u32,
            read: count(|outcome| matches!(outcome, Outcome::Seen(_))),
            waiting: count(|outcome| matches!(outcome, Outcome::Waiting)),
            failed: count(|outcome| matches!(outcome, Outcome::Failed(_) | Outcome::Unusable(_))),
            repeated: (sent - photos.len()) as u32,
        }
    }
}

impl PhotoShelf {
    fn new(photo: &Photo, visit: &Visit, mut shelf: Option<Shelf>) -> PhotoShelf {
        for facing in shelf
            .iter_mut()
            .flat_map(|shelf| &mut shelf.facings)
            .filter(|facing| facing.brand.is_none())
        {
            facing.counted_for = facing.counted_brand().map(|(brand, _)| brand.to_owned());
        }
        PhotoShelf {
            job: photo.job,
            task: photo.task,
            uri: photo.uri.clone(),
            id: None,
            scene: visit.scenes.get(&photo.job).copied(),
            failure: match &photo.outcome {
                Outcome::Failed(reason) | Outcome::Unusable(reason) => Some(reason.clone()),
                Outcome::Waiting | Outcome::Seen(_) => None,
            },
            shelf,
        }
    }
}
