//! The figures of a recogniser on a set of photos, and its mistakes. Start with [`ShelfScore`].

use std::collections::BTreeSet;

use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::geometry::Area;
use rebound_shelf::read::Index;
use rebound_shelf::report::{Report, Task};
use rebound_shelf::seen::Object;
use rebound_shelf::shelf::{Facing, Shelf};
use serde::Serialize;

use super::levels::{Levels, likeliest};
use super::lists::List;
use super::pairs::{Pairs, size};
use crate::boxes::{Label, Labels};
use crate::visit::score::MatchCounts;

/// The least confidence of each band, in percent.
const BANDS: [u8; 6] = [0, 50, 70, 80, 90, 97];

/// The score over all photos.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ShelfScore {
    /// The photos that were scored.
    pub photos: u64,
    /// How many of them have no usable result. They count as if nothing was found.
    pub failed: u64,
    /// Photos of the truth that the recorded results lack. They do not count.
    pub without_result: u64,
    /// `None`, as for tags and gaps: the truth has none on any photo.
    pub packs: Option<MatchCounts>,
    pub tags: Option<MatchCounts>,
    pub gaps: Option<MatchCounts>,
    /// The names of packs whose product has a picture.
    pub names: Readings,
    /// The names of packs whose product has no picture. Words alone may name such a pack right.
    pub names_without_picture: Readings,
    /// The packs with a picture whose likeliest product is right, be it sure or not.
    pub likeliest_right: u64,
    pub levels: Levels,
    /// How often names are right, by their confidence.
    pub calibration: Vec<Band>,
    pub prices: Readings,
    /// The same, if a whole part with unread cents counts as a price.
    pub stated_prices: Readings,
    /// What reports say of the must-stock products that are on their photo, and of those that are not.
    pub present: Verdicts,
    pub absent: Verdicts,
    /// The questions about present products whose first place shows the product.
    pub first_place_right: u64,
    /// Mean processor time of the recogniser for a photo, in seconds; `None`: the results do not have it.
    pub processor_seconds: Option<f64>,
    /// The same for each 100 packs that it found.
    pub processor_seconds_per_100_packs: Option<f64>,
    #[serde(skip)]
    timed_packs: usize,
    #[serde(skip)]
    processor_ms: Vec<f64>,
    /// By kind, and the worst of each kind first.
    pub mistakes: Vec<Mistake>,
}

/// What became of the true names or prices. The last four counts add up to the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Readings {
    pub labelled: u64,
    pub right: u64,
    pub wrong: u64,
    /// The pack or tag was found, but has no name or price.
    pub unread: u64,
    pub not_found: u64,
}

/// The names whose confidence is at least `from` percent, and below that of the next band.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Band {
    pub from: u8,
    pub named: u64,
    pub right: u64,
}

/// What reports say of must-stock products.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Verdicts {
    pub listed: u64,
    /// The report says that the product is missing.
    pub claimed: u64,
    pub asked: u64,
    pub not_checked: u64,
}

/// Something that a report has wrong or lacks.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mistake {
    pub kind: Kind,
    pub photo: String,
    /// `None`: the truth has no box for it.
    #[serde(rename = "box")]
    pub area: Option<Area>,
    /// The SKU, price or class that the report has, and the true one; empty: none.
    pub said: String,
    pub truth: String,
    /// The confidence of a name, in percent; 0 for other mistakes.
    pub confidence: u8,
}

/// The kinds of mistakes, the most harmful first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    FalseClaim,
    WrongName,
    WrongPrice,
    FalseFind,
    NotFound,
    NoName,
    NoPrice,
}

impl Readings {
    /// Counts one true value. `read` is `None` if its box was not found. Returns whether what was read is right, if
    /// anything was.
    fn add<T: PartialEq>(&mut self, truth: Option<T>, read: Option<Option<T>>) -> Option<bool> {
        self.labelled += 1;
        *match &read {
            None => &mut self.not_found,
            Some(None) => &mut self.unread,
            Some(read) if *read == truth => &mut self.right,
            Some(_) => &mut self.wrong,
        } += 1;
        read.flatten().map(|read| Some(read) == truth)
    }
}

impl Mistake {
    fn new(kind: Kind, photo: &str, area: Option<Area>, said: &str, truth: &str) -> Mistake {
        Mistake {
            kind,
            photo: photo.to_owned(),
            area,
            said: said.to_owned(),
            truth: truth.to_owned(),
            confidence: 0,
        }
    }
}

impl ShelfScore {
    /// An empty score for a truth that has these classes.
    pub(super) fn new(classes: &BTreeSet<&str>) -> ShelfScore {
        let found = |class| classes.contains(class).then(MatchCounts::default);
        ShelfScore {
            packs: found(Object::PRODUCT),
            tags: found(Object::TAG),
            gaps: found(Object::GAP),
            calibration: BANDS
                .map(|from| Band {
                    from,
                    ..Band::default()
                })
                .into(),
            ..ShelfScore::default()
        }
    }

    /// Adds the boxes, names and prices in the report of one photo.
    pub(super) fn add(
        &mut self,
        photo: &str,
        labels: &Labels,
        report: &Report,
        processor_ms: Option<f64>,
        index: &Index,
    ) {
        self.photos += 1;
        self.failed += u64::from(report.photos.failed);
        self.processor_ms.extend(processor_ms);
        let empty = Shelf::default();
        let shelf = report.shelves.first().and_then(|photo| photo.shelf.as_ref());
        let shelf = shelf.unwrap_or(&empty);
        self.timed_packs += processor_ms.map_or(0, |_| shelf.facings.len());
        let mut pair = |counts: &mut Option<MatchCounts>, class: &str, areas: Vec<Area>| {
            let pairs = Pairs::of(labels, class, &areas);
            if let Some(counts) = counts {
                let missed = pairs.truth.iter().filter(|(_, find)| find.is_none());
                let (all, right) = (pairs.truth.len(), pairs.truth.len() - missed.clone().count());
                counts.add([all, right + pairs.strangers.len(), right].map(|count| count as u64));
                let missed =
                    missed.map(|(label, _)| Mistake::new(Kind::NotFound, photo, Some(label.area), "", class));
                let stranger =
                    |find: &usize| Mistake::new(Kind::FalseFind, photo, Some(areas[*find]), class, "");
                self.mistakes
                    .extend(missed.chain(pairs.strangers.iter().map(stranger)));
            }
            pairs
        };
        let packs = pair(
            &mut self.packs,
            Object::PRODUCT,
            shelf.facings.iter().map(|one| one.area).collect(),
        );
        let tags = pair(
            &mut self.tags,
            Object::TAG,
            shelf.tags.iter().map(|one| one.area).collect(),
        );
        pair(
            &mut self.gaps,
            Object::GAP,
            shelf.gaps.iter().map(|one| one.area).collect(),
        );
        let facing = |find: usize| &shelf.facings[find];
        let strangers: Vec<_> = packs.strangers.into_iter().map(facing).collect();
        let packs: Vec<_> = packs
            .truth
            .into_iter()
            .map(|(label, find)| (label, find.map(facing)))
            .collect();
        self.levels.add(&packs, &strangers, index);
        for (label, facing) in packs {
            self.add_name(photo, label, facing, index.catalogue());
        }
        for (label, find) in tags.truth {
            let Some(price) = label.price else { continue };
            let stated = find.map(|find| Some(shelf.tags[find].reading()?.distance(price).0));
            self.stated_prices.add(Some(0), stated);
            let read = find.map(|find| shelf.tags[find].price);
            if self.prices.add(Some(price), read) != Some(true)
                && let Some(read) = read
            {
                let (kind, said) = read.map_or((Kind::NoPrice, String::new()), |read| {
                    (Kind::WrongPrice, read.to_string())
                });
                self.mistakes.push(Mistake::new(
                    kind,
                    photo,
                    Some(label.area),
                    &said,
                    &price.to_string(),
                ));
            }
        }
    }

    fn add_name(&mut self, photo: &str, label: &Label, facing: Option<&Facing>, catalogue: &Catalogue) {
        let Some(sku) = &label.sku else { return };
        let product = sku.as_ref().and_then(|sku| catalogue.product(sku));
        let has_picture = product.is_some_and(|product| !product.pictures.is_empty());
        let names = if has_picture {
            &mut self.names
        } else {
            &mut self.names_without_picture
        };
        let is_right = names.add(sku.as_ref(), facing.map(|facing| facing.sku.as_ref()));
        let Some(facing) = facing else { return };
        self.likeliest_right +=
            u64::from(has_picture && likeliest(facing).map(|best| best.0) == sku.as_deref());
        let mut bands = self.calibration.iter_mut();
        if let (Some(is_right), Some(band)) = (is_right, bands.rfind(|band| band.from <= facing.confidence)) {
            band.named += 1;
            band.right += u64::from(is_right);
        }
        let kind = match is_right {
            Some(false) => Kind::WrongName,
            None if has_picture => Kind::NoName,
            _ => return,
        };
        let [said, truth] = [&facing.sku, sku].map(|sku| sku.as_deref().unwrap_or_default());
        self.mistakes.push(Mistake {
            confidence: if said.is_empty() { 0 } else { facing.confidence },
            ..Mistake::new(kind, photo, Some(label.area), said, truth)
        });
    }

    /// Adds what the report of one photo says of the products on its must-stock list.
    pub(super) fn add_list(&mut self, photo: &str, labels: &Labels, list: &List, report: &Report) {
        let is_claimed = |sku: &String| {
            let mut actions = report.actions.iter();
            actions.any(|action| action.sku == *sku && matches!(action.task, Task::Refill | Task::Place))
        };
        for (verdicts, skus) in [
            (&mut self.present, &list.present),
            (&mut self.absent, &list.absent),
        ] {
            for sku in skus {
                verdicts.listed += 1;
                if is_claimed(sku) {
                    verdicts.claimed += 1;
                } else if report.questions.iter().any(|question| question.sku == *sku) {
                    verdicts.asked += 1;
                } else if report.not_checked.iter().any(|product| product.sku == *sku) {
                    verdicts.not_checked += 1;
                }
            }
        }
        for question in &report.questions {
            let first = Vec::from_iter(question.places.first().map(|place| place.area));
            let mut packs = Pairs::of(labels, Object::PRODUCT, &first).truth.into_iter();
            self.first_place_right += u64::from(
                packs.any(|(label, find)| find.is_some() && label.sku == Some(Some(question.sku.clone()))),
            );
        }
        for sku in list.present.iter().filter(|sku| is_claimed(sku)) {
            let pack = labels
                .objects
                .iter()
                .find(|label| label.sku == Some(Some(sku.clone())));
            self.mistakes.push(Mistake::new(
                Kind::FalseClaim,
                photo,
                pack.map(|pack| pack.area),
                "",
                sku,
            ));
        }
    }

    /// Takes the mean of the times, and sorts the mistakes: the surer a wrong name and the larger a box, the worse.
    pub(super) fn finished(mut self) -> ShelfScore {
        let times = &self.processor_ms;
        self.processor_seconds =
            (!times.is_empty()).then(|| times.iter().sum::<f64>() / times.len() as f64 / 1e3);
        self.processor_seconds_per_100_packs =
            (self.timed_packs > 0).then(|| times.iter().sum::<f64>() / self.timed_packs as f64 / 10.0);
        self.levels.finish();
        self.mistakes.sort_by_key(|one| {
            let size = one.area.map_or(0.0, size) as u64;
            (one.kind, std::cmp::Reverse((one.confidence, size)))
        });
        self
    }

    /// The figures for people: what was counted, how many, and of how many. Leaves out what the truth cannot tell.
    pub fn rows(&self) -> Vec<(String, u64, u64)> {
        let mut rows = Vec::new();
        let mut row = |what: &str, count, of| rows.push((what.to_owned(), count, of));
        for (what, found) in [("packs", self.packs), ("tags", self.tags), ("gaps", self.gaps)] {
            let found = found.unwrap_or_default();
            row(&format!("{what}: found (recall)"), found.right, found.expected);
            row(
                &format!("{what}: true finds (precision)"),
                found.right,
                found.reported,
            );
        }
        let (names, others, prices) = (self.names, self.names_without_picture, self.prices);
        row(
            "packs with a picture: likeliest product right",
            self.likeliest_right,
            names.labelled,
        );
        row("packs with a picture: named right", names.right, names.labelled);
        row("packs with a picture: named wrong", names.wrong, names.labelled);
        row(
            "packs with a picture: found, not named",
            names.unread,
            names.labelled,
        );
        row(
            "packs without a picture: named wrong",
            others.wrong,
            others.labelled,
        );
        let Levels {
            labelled,
            product,
            family,
            brand,
            ..
        } = &self.levels;
        for (what, level) in [("product", product), ("family", family), ("brand", brand)] {
            row(&format!("names of a {what}: right"), level.right, level.named);
            row(&format!("all packs: {what} named right"), level.right, *labelled);
            row(
                &format!("all packs: {what} right, at nine in ten"),
                level.right_at_nine_in_ten,
                *labelled,
            );
        }
        let sure = self.calibration.iter().filter(|band| band.from >= 90);
        let (right, named) = sure.fold((0, 0), |(right, named), band| {
            (right + band.right, named + band.named)
        });
        row("names of confidence 90 % or more: right", right, named);
        for (at, band) in self.calibration.iter().enumerate() {
            let to = BANDS.get(at + 1).map_or(100, |next| next - 1);
            row(
                &format!("names of confidence {} to {to} %: right", band.from),
                band.right,
                band.named,
            );
        }
        row("prices: right", prices.right, prices.labelled);
        row("prices: wrong", prices.wrong, prices.labelled);
        row("prices: tag found, not read", prices.unread, prices.labelled);
        let stated = self.stated_prices;
        row(
            "prices: right, with or without cents",
            stated.right,
            stated.labelled,
        );
        row(
            "stated prices: right as far as stated",
            stated.right,
            stated.right + stated.wrong,
        );
        let (present, absent) = (self.present, self.absent);
        row(
            "claims of \"missing\": false",
            present.claimed,
            present.claimed + absent.claimed,
        );
        row("absent products: claimed", absent.claimed, absent.listed);
        row(
            "absent products: claimed or asked about",
            absent.claimed + absent.asked,
            absent.listed,
        );
        row("absent products: not checked", absent.not_checked, absent.listed);
        row("present products: asked about", present.asked, present.listed);
        row(
            "these questions: first place right",
            self.first_place_right,
            present.asked,
        );
        row(
            "present products: not checked",
            present.not_checked,
            present.listed,
        );
        rows.retain(|(_, _, of)| *of > 0);
        rows
    }
}
