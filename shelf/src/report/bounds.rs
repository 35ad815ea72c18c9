//! The figures that people see: what could not be checked stays in the denominator, and the rep's word is counted apart
//! from photos. Start with [`Bound`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::figures::rounded;
use super::{Ratio, Report, shares};
use crate::catalogue::{Catalogue, Store};
use crate::visit::SceneKind;

/// A lower bound: `count` of `of` are as agreed, and `open` more may be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bound {
    pub count: u32,
    /// How many of `count` no photo shows.
    pub on_word: u32,
    pub open: u32,
    pub of: u32,
}

/// The bounds of the [`Figures`] with these names. One is `None` if nothing is agreed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub price_compliance: Option<Bound>,
    pub planogram_compliance: Option<Bound>,
    pub share_targets: Option<Bound>,
    /// With promotional material.
    pub displays: Option<Bound>,
}

impl Bound {
    /// `None` if nothing was checked, and nothing is open.
    pub fn new(checked: Option<Ratio>, open: u32) -> Option<Bound> {
        let (count, of) = checked.map_or((0, open), |ratio| (ratio.count, ratio.of.saturating_add(open)));
        (of > 0).then_some(Bound {
            count,
            on_word: 0,
            open,
            of,
        })
    }

    /// The share if all that is open is bad news, and if it is all good news.
    pub fn range(self) -> [f64; 2] {
        [self.share(), Ratio::new(self.most(), self.of).share]
    }

    /// How many may be as agreed.
    fn most(self) -> u32 {
        self.count.saturating_add(self.open)
    }

    /// From 0 to 1.
    pub fn share(self) -> f64 {
        Ratio::new(self.count, self.of).share
    }
}

impl Report {
    /// Fills in the bounds. With `has_score`, also the scores that follow from them.
    pub(super) fn add_bounds(&mut self, catalogue: &Catalogue, store: &Store, has_score: bool) {
        let figures = &self.figures;
        let planograms = store
            .planograms
            .iter()
            .filter_map(|name| catalogue.planogram(name));
        let planned = planograms
            .flat_map(|plan| &plan.places)
            .map(|place| place.facings)
            .fold(0, u32::saturating_add);
        // A store need not have each category. So a target is due only if some visit has seen its shelf.
        let sections = self.sections.photographed.iter().chain(&self.sections.left_out);
        let shelves = sections.filter(|section| section.scene != SceneKind::Display);
        let categories = BTreeSet::from_iter(shelves.map(|section| &section.category));
        let targets = catalogue
            .targets
            .iter()
            .filter(|target| categories.contains(&target.category))
            .count();
        let of = |checked: Option<Ratio>, due: u32| {
            Bound::new(checked, due.saturating_sub(checked.map_or(0, |ratio| ratio.of)))
        };
        self.figures.bounds = Bounds {
            price_compliance: Bound::new(figures.price_compliance, self.unread_prices().len() as u32),
            planogram_compliance: of(figures.planogram_compliance, planned),
            share_targets: of(figures.share_targets, targets as u32),
            displays: self.displays_bound(),
        };
        let reached =
            shares::targets_reached(&self.shares, &catalogue.targets).map_or(0.0, |(_, score)| score);
        let ends = [
            self.score(reached, |bound| bound.count, 0.0),
            self.score(reached, Bound::most, 1.0),
        ];
        // A range from nothing to all is no score.
        if has_score && ends != [Some(0.0), Some(1.0)] {
            self.figures.perfect_store_on_photos =
                self.score(reached, |bound| bound.count - bound.on_word, 0.0);
            [
                self.figures.perfect_store_at_least,
                self.figures.perfect_store_at_most,
            ] = ends;
        }
    }

    /// The SKUs of the products on the photos whose agreed price was compared with no tag.
    pub fn unread_prices(&self) -> BTreeSet<&str> {
        let mut skus = BTreeSet::from_iter(self.prices_not_checked.iter().map(|price| price.sku.as_str()));
        for price in &self.prices {
            skus.remove(price.sku.as_str());
        }
        skus
    }

    fn displays_bound(&self) -> Option<Bound> {
        let sum = self.all_displays().fold(Bound::default(), |sum, check| Bound {
            count: sum
                .count
                .saturating_add(check.found.saturating_add(check.on_word).min(check.agreed)),
            on_word: sum.on_word.saturating_add(check.on_word),
            open: sum.open.saturating_add(check.open()),
            of: sum.of.saturating_add(check.agreed),
        });
        (sum.of > 0).then_some(sum)
    }

    /// [`Figures::bounds`]. For a report from before that field, as much of them as its lists tell.
    pub fn bounds(&self) -> Bounds {
        let figures = &self.figures;
        if figures.bounds != Bounds::default() {
            return figures.bounds;
        }
        Bounds {
            price_compliance: Bound::new(figures.price_compliance, self.unread_prices().len() as u32),
            planogram_compliance: Bound::new(figures.planogram_compliance, 0),
            share_targets: Bound::new(figures.share_targets, 0),
            displays: self.displays_bound(),
        }
    }

    /// The perfect-store score if all that is open is bad news, and if it is all good news. So leaving something out never
    /// raises the first.
    pub fn score_range(&self) -> Option<[f64; 2]> {
        let figures = &self.figures;
        if let Some(ends) = figures.perfect_store_at_least.zip(figures.perfect_store_at_most) {
            return Some(ends.into());
        }
        let plain = figures.perfect_store?;
        if !self.has_open_checks() {
            return Some([figures.perfect_store_at_least.unwrap_or(plain); 2]);
        }
        // A report of an earlier version lacks the weights of targets. Their part is what the others leave of its score.
        let parts = [
            figures.availability,
            figures.price_compliance,
            figures.planogram_compliance,
            figures.displays,
        ];
        let reached = plain
            + parts
                .iter()
                .flatten()
                .map(|ratio| plain - ratio.share)
                .sum::<f64>();
        let least = figures
            .perfect_store_at_least
            .or(self.score(reached, |bound| bound.count, 0.0))?;
        Some([least, self.score(reached, Bound::most, 1.0)?])
    }

    /// The lower end of [`Report::score_range`].
    pub fn score_at_least(&self) -> Option<f64> {
        self.score_range().map(|[least, _]| least)
    }

    /// True if the true score may be above [`Report::score_at_least`].
    pub fn has_open_checks(&self) -> bool {
        self.score_parts()
            .chain(self.bounds().share_targets)
            .any(|bound| bound.open > 0)
    }

    /// The parts of the score besides the targets, which have weights.
    fn score_parts(&self) -> impl Iterator<Item = Bound> {
        let bounds = self.bounds();
        [
            self.stock().bound(),
            bounds.price_compliance,
            bounds.planogram_compliance,
            bounds.displays,
        ]
        .into_iter()
        .flatten()
    }

    /// The mean of all parts. `good` says how many of a part count. The targets that were checked have the score `reached`,
    /// and the others the score `open`.
    fn score(&self, reached: f64, good: impl Fn(Bound) -> u32, open: f64) -> Option<f64> {
        let targets = self.bounds().share_targets.map(|bound| {
            let unknown = f64::from(bound.open) / f64::from(bound.of);
            reached * (1.0 - unknown) + open * unknown
        });
        let shares = self
            .score_parts()
            .map(|bound| Ratio::new(good(bound), bound.of).share);
        let parts = Vec::from_iter(shares.chain(targets));
        (!parts.is_empty()).then(|| rounded((parts.iter().sum::<f64>() / parts.len() as f64).clamp(0.0, 1.0)))
    }
}
