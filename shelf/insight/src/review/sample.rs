//! What was drawn from one day's visits, and what reviewers said about it. Start with [`Draw`].

use std::fmt;

use jiff::civil::Date;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::geometry::Area;
use rebound_shelf::report::{ListedPack, PackName, Report};
use rebound_shelf::visit::SceneKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::InsightError;

/// The draws of one day.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// In the order in which they were drawn.
    pub draws: Vec<Draw>,
}

/// What a draw asks about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = ReviewSubject)]
pub(super) enum Subject {
    /// A pack that counts in a share: what is it?
    Facing,
    /// A must-stock product that a visit has found: is it there?
    Finding,
}

/// Names a draw, as in `2026-12-28.0.17`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DrawId {
    /// The visit's date.
    pub day: Date,
    pub(super) batch: u32,
    pub(super) number: u32,
}

impl fmt::Display for DrawId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.day, self.batch, self.number)
    }
}

impl DrawId {
    /// `None` if the text is no id.
    pub fn parse(text: &str) -> Option<DrawId> {
        let mut parts = text.splitn(3, '.');
        Some(DrawId {
            day: parts.next()?.parse().ok()?,
            batch: parts.next()?.parse().ok()?,
            number: parts.next()?.parse().ok()?,
        })
    }
}

/// One facing or finding that was drawn.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Draw {
    /// Its name.
    pub id: DrawId,
    /// The visit's id.
    pub visit: String,
    /// The packs to show. A finding has none if it rests on the rep's word or on a price tag.
    pub crops: Vec<Crop>,
    /// How often a leader has begun to cut them out.
    pub tries: u32,
    /// True if a photo is deleted, or could not be read.
    pub is_lost: bool,
    pub(super) subject: Subject,
    /// Its batch has drawn `drawn` out of `population` with this subject.
    pub(super) drawn: u64,
    pub(super) population: u64,
    pub(super) scene: SceneKind,
    /// What the facts count it as.
    pub(super) counted: Label,
    /// False once a revision has taken it out of the facts.
    pub(super) is_counted: bool,
    /// What the recogniser called a facing; `None`: somebody has added it.
    pub(super) recognised: Option<Label>,
    /// The confidence of that name before calibration, if it is a product's.
    #[serde(default)]
    pub(super) confidence: Option<u8>,
    /// The likeliest products.
    pub(super) candidates: Vec<String>,
    pub(super) reply: Option<Reply>,
}

/// A pack on a photo.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Crop {
    /// The photo's URI; empty unless it was uploaded.
    pub uri: String,
    /// The photo's job.
    pub job: u64,
    pub(super) task: u64,
    /// Where the pack is.
    pub area: Area,
    /// Its picture in the file store.
    pub digest: Option<String>,
}

/// Whose a pack is. What is not known is empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Label {
    pub product: String,
    pub product_name: String,
    pub has_picture: bool,
    pub brand: String,
    pub category: String,
    pub own: bool,
}

impl Label {
    /// `category` counts if the catalogue has no such product.
    pub fn new(sku: &str, brand: &str, category: &str, own: bool, catalogue: &Catalogue) -> Label {
        let product = catalogue.product(sku);
        Label {
            product: sku.to_owned(),
            product_name: product.map(|one| one.name.clone()).unwrap_or_default(),
            has_picture: product.is_some_and(|one| !one.pictures.is_empty()),
            brand: brand.to_owned(),
            category: product.map_or(category, |one| one.category.as_str()).to_owned(),
            own,
        }
    }

    /// One of a pack's names, as the table of shares would have it.
    pub fn of(name: &PackName, pack: &ListedPack, report: &Report, catalogue: &Catalogue) -> Label {
        let brand = name.brand.as_deref().unwrap_or_default();
        let own = !brand.is_empty() && report.assortment.iter().any(|one| one.own && one.brand == brand);
        Label::new(
            name.sku.as_deref().unwrap_or_default(),
            brand,
            &pack.category,
            own,
            catalogue,
        )
    }
}

/// What a reviewer sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = ReviewVerdict)]
pub enum Verdict {
    /// This product of the catalogue.
    Product,
    /// This brand of the catalogue, but none of its products there.
    Brand,
    /// A pack of a brand that the catalogue lacks.
    NotInCatalogue,
    /// Something else, such as a price tag.
    NotAPack,
    /// None of a finding's packs is its product.
    Absent,
    /// The picture does not show it.
    CannotTell,
}

impl Verdict {
    /// The name that JSON has.
    pub fn name(self) -> &'static str {
        [
            "product",
            "brand",
            "not-in-catalogue",
            "not-a-pack",
            "absent",
            "cannot-tell",
        ][self as usize]
    }
}

/// A reviewer's answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Reply {
    pub verdict: Verdict,
    /// `None`: it is no pack, is absent, or nobody can tell.
    pub truth: Option<Label>,
    pub by: String,
    pub at_us: u64,
}

impl Draw {
    /// Records an answer in the place of any earlier one. Only the verdicts of those names have a SKU or a brand.
    pub fn answer(
        &mut self,
        verdict: Verdict,
        [sku, brand]: [&str; 2],
        catalogue: &Catalogue,
        by: &str,
        at_us: u64,
    ) -> Result<(), InsightError> {
        let invalid = |field, why: &str| Err(InsightError::Invalid(field, why.to_owned()));
        for (field, value, of) in [("sku", sku, Verdict::Product), ("brand", brand, Verdict::Brand)] {
            if value.is_empty() == (verdict == of) {
                return invalid(
                    field,
                    &format!("must be set with the verdict {}, and only then", of.name()),
                );
            }
        }
        let label = |brand: &str| {
            let own = !brand.is_empty() && catalogue.products.iter().any(|one| one.own && one.brand == brand);
            Some(Label::new(sku, brand, &self.counted.category, own, catalogue))
        };
        let is_listed = |brand: &str| catalogue.products.iter().any(|one| one.brand == brand);
        let truth = match (self.subject, verdict) {
            _ if self.crops.is_empty() => return invalid("id", "this draw has no pack to look at"),
            (_, Verdict::CannotTell)
            | (Subject::Finding, Verdict::Absent)
            | (Subject::Facing, Verdict::NotAPack) => None,
            // The catalogue may have changed since the report.
            (_, Verdict::Product) if sku == self.counted.product => Some(self.counted.clone()),
            (Subject::Finding, _) => {
                return invalid(
                    "verdict",
                    "a finding takes its own product, absent or cannot-tell",
                );
            }
            (_, Verdict::Absent) => return invalid("verdict", "only a finding can be absent"),
            (_, Verdict::Product) => match catalogue.product(sku) {
                Some(product) => label(&product.brand),
                None => return invalid("sku", "the catalogue has no such product"),
            },
            (_, Verdict::Brand) if brand != self.counted.brand && !is_listed(brand) => {
                return invalid("brand", "the catalogue has no such brand");
            }
            (_, Verdict::Brand | Verdict::NotInCatalogue) => label(brand),
        };
        self.reply = Some(Reply {
            verdict,
            truth,
            by: by.to_owned(),
            at_us,
        });
        Ok(())
    }

    /// Takes the answer back.
    pub fn undo(&mut self) {
        self.reply = None;
    }

    /// The confidence of the recogniser's name, and whether the reviewer has found it right.
    pub fn checked_name(&self) -> Option<(u8, bool)> {
        self.confidence
            .filter(|_| self.is_answered() && !self.is_unclear())
            .map(|confidence| (confidence, self.hits()[0]))
    }

    /// True if it has an answer.
    pub fn is_answered(&self) -> bool {
        self.reply.is_some()
    }

    /// True if its packs are still to be cut out.
    pub fn is_uncut(&self) -> bool {
        !self.is_lost && self.crops.iter().any(|crop| crop.digest.is_none())
    }

    /// Forgets its pictures, for good. An answer stays.
    pub fn lose(&mut self) {
        self.is_lost = true;
        self.crops.iter_mut().for_each(|crop| crop.digest = None);
    }

    pub(super) fn truth(&self) -> Option<&Label> {
        self.reply.as_ref()?.truth.as_ref()
    }

    pub(super) fn is_unclear(&self) -> bool {
        self.reply
            .as_ref()
            .is_some_and(|reply| reply.verdict == Verdict::CannotTell)
    }

    /// Whether the recogniser had the product right, and the brand.
    pub(super) fn hits(&self) -> [bool; 2] {
        self.truth()
            .zip(self.recognised.as_ref())
            .map_or([false; 2], |(truth, name)| {
                let has_brand = truth.brand == name.brand;
                [has_brand && truth.product == name.product, has_brand]
            })
    }
}

impl Sample {
    /// Gives each reviewer who is among the keys of `names` that name.
    pub fn rename(&mut self, names: &std::collections::BTreeMap<String, String>) {
        for reply in self.draws.iter_mut().flat_map(|draw| &mut draw.reply) {
            if let Some(name) = names.get(&reply.by) {
                reply.by.clone_from(name);
            }
        }
    }

    /// Takes in a visit's new revision. What people have corrected there is no error of the facts any more.
    pub fn follow(&mut self, report: &Report, packs: &[ListedPack], catalogue: &Catalogue) {
        for draw in self
            .draws
            .iter_mut()
            .filter(|draw| draw.visit == report.visit && !draw.crops.is_empty())
        {
            let pack = packs.iter().find(|pack| {
                let place = (pack.place.job, pack.place.task, pack.place.area);
                let counts = match draw.subject {
                    Subject::Facing => pack.in_shares,
                    Subject::Finding => pack.name.sku.as_ref() == Some(&draw.counted.product),
                };
                counts
                    && draw
                        .crops
                        .iter()
                        .any(|crop| (crop.job, crop.task, crop.area) == place)
            });
            draw.is_counted = pack.is_some();
            if let Some(pack) = pack.filter(|_| draw.subject == Subject::Facing) {
                (draw.scene, draw.counted) = (pack.scene, Label::of(&pack.name, pack, report, catalogue));
                // A pack without a product has the category of its shelf.
                let truth = draw.reply.as_mut().and_then(|reply| reply.truth.as_mut());
                if let Some(truth) = truth.filter(|truth| truth.product.is_empty()) {
                    truth.category.clone_from(&pack.category);
                }
            }
        }
    }

    /// The digests of its crops.
    pub fn pictures(&self) -> Vec<String> {
        self.draws
            .iter()
            .flat_map(|draw| &draw.crops)
            .filter_map(|crop| crop.digest.clone())
            .collect()
    }
}
