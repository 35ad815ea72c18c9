//! The figures that people see: what could not be checked stays in the denominator, and the rep's word is counted apart
//! from photos. Start with [`Bound`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::figures::rounded;
use super::{Figures, Ratio, Report};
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

    /// From 0 to 1.
    pub fn share(self) -> f64 {
        Ratio::new(self.count, self.of).share
    }
}

impl Report {
    /// Fills in the bounds, and the scores that follow from them.
    pub(super) fn add_bounds(&mut self, catalogue: &Catalogue, store: &Store) {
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
        self.figures.perfect_store_at_least = self.score(Bound::share);
        self.figures.perfect_store_on_photos =
            self.score(|bound| Ratio::new(bound.count - bound.on_word, bound.of).share);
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

    /// The perfect-store score if all that is open is bad news. So leaving something out never raises it.
    pub fn score_at_least(&self) -> Option<f64> {
        let plain = self.figures.perfect_store?;
        match self.figures.perfect_store_at_least {
            None if self.has_open_checks() => self.score(Bound::share),
            stored => stored.or(Some(plain)),
        }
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

    fn score(&self, share: impl Fn(Bound) -> f64) -> Option<f64> {
        let Figures {
            availability,
            price_compliance,
            planogram_compliance,
            displays,
            ..
        } = self.figures;
        // The report lacks the weights of targets. Their part is what the other parts leave of the plain score.
        let plain = [availability, price_compliance, planogram_compliance, displays];
        let score = self.figures.perfect_store?;
        let reached = score
            + plain
                .iter()
                .flatten()
                .map(|ratio| score - ratio.share)
                .sum::<f64>();
        let targets = self
            .bounds()
            .share_targets
            .map(|bound| reached * (1.0 - f64::from(bound.open) / f64::from(bound.of)));
        let parts = Vec::from_iter(self.score_parts().map(share).chain(targets));
        Some(rounded(
            (parts.iter().sum::<f64>() / parts.len().max(1) as f64).clamp(0.0, 1.0),
        ))
    }
}
