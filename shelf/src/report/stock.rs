//! Which must-stock products are present, missing or in doubt, and which have too few facings. Start with
//! [`Check::stock`].

use std::collections::BTreeSet;

use crate::catalogue::Product;
use crate::shelf::ItemRef;
use crate::visit::{Photo, Verdict, Visit};

use super::abbreviations::is_printed;
use super::actions::{Draft, must_stock_rank};
use super::coverage::{Cover, Coverage};
use super::likeness::Likeness;
use super::planogram::Fit;
use super::questions::{QUESTIONS_MAX, answer_about};
use super::recognition::{Method, has_percent};
use super::rules::Rules;
use super::scene::Scene;
use super::unknown::{SURE, Unknown};
use super::vacancy::{self, Missing, Vacant};
use super::{Cause, GapTask, MustStockCounts, NotChecked, Task, WhyNotChecked};
use crate::naming::verdict::NEAR;

/// If this percentage of a shelf's packs is surely named, a product that none of them comes near is missing.
const SURELY_NAMED: usize = 95;

/// What was found out about the must-stock products.
#[derive(Default)]
pub struct Stock<'a> {
    /// Number of must-stock products that were seen. A product counts only if its absence would have been noticed, too.
    pub seen: u32,
    /// Number of must-stock products that were seen, also those that `seen` leaves out.
    present: u32,
    pub missing: u32,
    /// The products of questions, answered or not, the most important first.
    pub asked: Vec<&'a Product>,
    /// The SKUs of the questions without an answer.
    pub open: BTreeSet<&'a str>,
    pub not_checked: Vec<NotChecked>,
    pub drafts: Vec<Draft>,
}

/// All that is known about a visit.
pub struct Check<'c, 'a> {
    pub scene: &'c Scene<'a>,
    pub rules: &'c Rules<'a>,
    pub fits: &'c [Fit<'a>],
    pub coverage: &'c Coverage<'c>,
    pub unknown: &'c [Unknown<'c>],
    pub likeness: &'c Likeness,
    pub gaps: &'c [GapTask],
    pub photos: &'c [&'c Photo],
    pub visit: &'c Visit,
}

/// What the report says about a must-stock product that it has not seen.
enum Finding {
    Missing,
    Question,
    NotChecked(WhyNotChecked, Option<Cause>),
}

impl<'a> Check<'_, 'a> {
    /// Decides about each must-stock product. The rep's answer to a question beats the photos that she had then.
    pub fn stock(&self) -> Stock<'a> {
        let mut stock = Stock::default();
        let mut unseen = Vec::new();
        let mut skus: Vec<&str> = self.rules.must_stock.keys().copied().collect();
        skus.sort_by_key(|sku| must_stock_rank(sku, self.rules));
        for sku in skus {
            let Some(product) = self.scene.catalogue.product(sku) else {
                stock.skip(sku, "", WhyNotChecked::UnknownProduct, None);
                continue;
            };
            match self.verdict(product) {
                Some(Verdict::Yes) => {
                    stock.seen += 1;
                    stock.present += 1;
                    stock.asked.push(product);
                }
                None if self.is_seen(product) => self.count(product, &mut stock),
                Some(Verdict::No) if self.is_refilled(product) => self.count(product, &mut stock),
                _ => unseen.push(self.place(product)),
            }
        }
        let vacant = vacancy::find(&unseen, self.scene, self.rules);
        for (missing, vacant) in unseen.into_iter().zip(vacant) {
            let product = missing.product;
            let gap = self.gaps.iter().find(|gap| gap.confirmed() == Some(&product.sku));
            let vacant = gap.map(|gap| Vacant::confirmed(gap.region)).or(vacant);
            let finding = if self.verdict(product).is_some() {
                stock.asked.push(product);
                Finding::Missing
            } else if gap.is_some() {
                Finding::Missing
            } else {
                self.finding(&missing, vacant.as_ref())
            };
            stock.add(finding, &missing, vacant.as_ref());
        }
        stock.not_checked.sort_by(|one, other| one.sku.cmp(&other.sku));
        stock
    }

    fn verdict(&self, product: &Product) -> Option<Verdict> {
        answer_about(&product.sku, &self.visit.answers).map(|answer| answer.verdict)
    }

    /// A pack of the right brand at the planned place counts only without pictures. With them, it would have matched.
    fn is_seen(&self, product: &Product) -> bool {
        let mut packs = self
            .scene
            .facings(&product.sku)
            .iter()
            .filter_map(|at| self.scene.pack(*at));
        packs.any(|pack| pack.facing.sku.is_some() || !self.scene.recognition.used_pictures(pack.at.photo))
    }

    /// After a `no`, only packs of later photos still have the product's name.
    fn is_refilled(&self, product: &Product) -> bool {
        let facings = self.scene.facings(&product.sku).iter();
        facings
            .filter_map(|at| self.scene.pack(*at))
            .any(|pack| pack.facing.sku.as_ref() == Some(&product.sku))
    }

    /// True if packs were compared with a picture of this product.
    fn is_compared(&self, product: &Product) -> bool {
        self.visit.has_picture(product) && self.scene.recognition.uses(Method::Pictures)
    }

    /// Counts a product that was seen, and asks for more facings unless unrecognised ones could be those that it lacks.
    fn count(&self, product: &Product, stock: &mut Stock) {
        let cover = self.coverage.of(product);
        let is_covered = matches!(cover, Cover::Whole | Cover::Partly | Cover::NoCategory);
        let is_compared = self.is_compared(product);
        stock.present += 1;
        // With pictures, the report would have asked about the product, whatever a retake may hide.
        stock.seen += u32::from(is_covered || (is_compared && cover == Cover::Retake));
        let facings = self.scene.facings(&product.sku);
        let want = self.rules.must_stock[product.sku.as_str()].min_facings;
        let have = facings.len() as u32;
        let lacking = want.saturating_sub(have) as usize;
        let perhaps = self
            .unknown
            .iter()
            .filter(|facing| facing.may_be(product, &[], self.rules));
        // The page shows this pack, so take a whole one if there is one.
        let is_cut = |at: &&ItemRef| self.scene.pack(**at).is_some_and(|pack| pack.facing.is_cut);
        if let Some(first) = facings.iter().min_by_key(is_cut).filter(|_| is_covered)
            && perhaps.take(lacking).count() < lacking
        {
            let task = Task::MoreFacings { have, want };
            stock
                .drafts
                .push(Draft::at(*first, task, &product.sku, self.scene));
        }
    }

    /// Finds where planograms want a product.
    fn place(&self, product: &'a Product) -> Missing<'a> {
        let planned = self.fits.iter();
        let planned =
            planned.filter_map(|fit| Some(fit.spans(fit.place_of(&product.sku)?, &self.scene.layout)));
        Missing {
            product,
            spans: planned.flatten().collect(),
        }
    }

    fn finding(&self, missing: &Missing, vacant: Option<&Vacant>) -> Finding {
        let product = missing.product;
        let recognition = self.scene.recognition;
        let is_compared = self.is_compared(product);
        let skip = |why| Finding::NotChecked(why, None);
        let unsure = |cause| Finding::NotChecked(WhyNotChecked::NotRecognised, cause);
        let cover = self.coverage.of(product);
        let is_near = self.likeness.best(&product.sku) >= NEAR;
        let may_be_here = is_near || self.coverage.shelf_of(product) != Cover::Elsewhere;
        // A product without a picture is asked about if there is a pack to point to. The answer then teaches it.
        let can_ask = is_compared || (is_near && recognition.uses(Method::Pictures));
        match cover {
            Cover::Incomplete => skip(WhyNotChecked::PhotosMissing),
            _ if can_ask && self.likeness.family(&product.sku).is_some() => Finding::Question,
            Cover::Retake if can_ask && may_be_here => Finding::Question,
            Cover::Retake => skip(WhyNotChecked::RetakeNeeded),
            Cover::Poor if can_ask => Finding::Question,
            Cover::Poor => unsure(Some(Cause::TooFewRecognised)),
            Cover::Elsewhere if !self.scene.facings(&product.sku).is_empty() => Finding::Question,
            Cover::Elsewhere => skip(WhyNotChecked::CategoryNotPhotographed),
            Cover::Whole | Cover::Partly | Cover::NoCategory => {
                let mut unknown = self.unknown.iter();
                let may_be_unknown = unknown.any(|facing| facing.may_be(product, &missing.spans, self.rules))
                    || is_printed(product, self.scene, self.photos);
                let has_place = vacant.is_some_and(|vacant| vacant.is_its_own);
                if recognition.uses(Method::Pictures) || recognition.uses(Method::Looks) {
                    // A detector misses packs, and leaves their tags alone. So only a gap shows an empty place.
                    let is_empty = has_place && vacant.is_some_and(|vacant| vacant.is_gap);
                    // A pack without a picture gets the name of its lookalike, and may get it surely.
                    let was_sought = is_compared || !recognition.uses(Method::Pictures);
                    let is_shown =
                        is_empty || (was_sought && cover == Cover::Whole && self.is_surely_named(product));
                    if is_shown && !is_near && !may_be_unknown {
                        Finding::Missing
                    } else if can_ask {
                        Finding::Question
                    } else {
                        unsure(Some(Cause::NoPicture))
                    }
                } else {
                    match cover {
                        _ if may_be_unknown => unsure(None),
                        _ if has_place || cover == Cover::Whole => Finding::Missing,
                        Cover::NoCategory if !recognition.uses(Method::Detector) => {
                            unsure(Some(Cause::NoCategory))
                        }
                        _ => Finding::Question,
                    }
                }
            }
        }
    }

    /// True if nearly all packs on the shelves of the product's category are surely named.
    fn is_surely_named(&self, product: &Product) -> bool {
        let packs = self.scene.counted();
        let packs = packs.filter(|pack| pack.category.is_none_or(|category| category == product.category));
        has_percent(packs, SURELY_NAMED, |pack| {
            pack.facing.sku.is_some() && pack.facing.confidence >= SURE
        })
    }
}

impl<'a> Stock<'a> {
    fn add(&mut self, finding: Finding, missing: &Missing<'a>, vacant: Option<&Vacant>) {
        let product = missing.product;
        match finding {
            Finding::Missing => {
                self.missing += 1;
                self.drafts.push(missing.draft(vacant));
            }
            Finding::Question if self.open.len() < QUESTIONS_MAX => {
                self.open.insert(&product.sku);
                self.asked.push(product);
            }
            Finding::Question => {
                let cause = Some(Cause::TooManyQuestions);
                self.skip(&product.sku, &product.name, WhyNotChecked::NotRecognised, cause);
            }
            Finding::NotChecked(why, cause) => self.skip(&product.sku, &product.name, why, cause),
        }
    }

    fn skip(&mut self, sku: &str, name: &str, why: WhyNotChecked, cause: Option<Cause>) {
        self.not_checked.push(NotChecked {
            sku: sku.to_owned(),
            name: name.to_owned(),
            why,
            cause,
        });
    }

    /// What became of the `total` products of the store's must-stock list.
    pub fn counts(&self, total: usize) -> MustStockCounts {
        MustStockCounts {
            total: total as u32,
            present: self.present,
            on_word: 0,
            missing: self.missing,
            asked: self.open.len() as u32,
            not_checked: self.not_checked.len() as u32,
        }
    }

    /// How many products may be on the photos, and were neither recognised nor asked about.
    pub fn unrecognised(&self) -> u32 {
        let all = self.not_checked.iter();
        all.filter(|one| one.why == WhyNotChecked::NotRecognised && one.cause != Some(Cause::NoCategory))
            .count() as u32
    }
}
