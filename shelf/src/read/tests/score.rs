//! Counts how much of some photos was read correctly.

use super::shop::{TruePack, Truth};
use crate::shelf::{Facing, Shelf};

/// What was read, compared with what is there.
#[derive(Debug, Default)]
pub struct Score {
    packs: u32,
    /// Number of real packs for which a facing was found in the right place and row.
    found: u32,
    /// Number of packs whose product was read correctly. `prices` counts those whose price was read correctly.
    products: u32,
    prices: u32,
    wrong_products: u32,
    wrong_prices: u32,
    /// Facings where no pack is.
    extra: u32,
    gaps: u32,
    gaps_found: u32,
    /// Gaps where no product is missing.
    extra_gaps: u32,
}

impl Score {
    pub fn add(&mut self, shelf: &Shelf, truth: &Truth) {
        self.packs += truth.packs.len() as u32;
        self.gaps += truth.gaps.len() as u32;
        let mut left: Vec<&TruePack> = truth.packs.iter().collect();
        for facing in &shelf.facings {
            let off = |pack: &TruePack| (facing.area.centre().0 - pack.area.centre().0).abs();
            let is_here = |pack: &TruePack| pack.row == facing.row && 2 * off(pack) < pack.area.width();
            let here = (0..left.len()).filter(|at| is_here(left[*at]));
            match here.min_by_key(|at| off(left[*at])) {
                Some(at) => self.compare(facing, left.swap_remove(at), shelf),
                None => self.extra += 1,
            }
        }
        let mut missed = truth.gaps.clone();
        for gap in &shelf.gaps {
            let is_here =
                |(row, x): &(u32, i32)| *row == gap.row && (gap.area.left..gap.area.right).contains(x);
            self.extra_gaps += u32::from(!truth.gaps.iter().any(is_here));
            missed.retain(|place| !is_here(place));
        }
        self.gaps_found += (truth.gaps.len() - missed.len()) as u32;
    }

    fn compare(&mut self, facing: &Facing, pack: &TruePack, shelf: &Shelf) {
        self.found += 1;
        match &facing.sku {
            Some(sku) if *sku == pack.sku => self.products += 1,
            Some(_) => self.wrong_products += 1,
            None => {}
        }
        match facing.tag.and_then(|tag| shelf.tags[tag as usize].price) {
            Some(price) if price == pack.price => self.prices += 1,
            Some(_) => self.wrong_prices += 1,
            None => {}
        }
    }

    /// Checks the score. `right` has minimums in percent of the packs: packs found, right products and right prices.
    /// `wrong` has maximums in thousandths of the packs: extra facings, wrong products and wrong prices. `gaps` is in
    /// percent of the real gaps: the minimum of gaps found, and the maximum of gaps seen where there is none.
    pub fn check(&self, right: [u32; 3], wrong: [u32; 3], gaps: [u32; 2]) {
        let least = |name: &str, count: u32, all: u32, percent: u32| {
            assert!(
                count * 100 >= all * percent,
                "{name}: less than {percent} % of {self:?}"
            );
        };
        let most = |name: &str, count: u32, all: u32, thousandths: u32| {
            assert!(
                count * 1000 <= all * thousandths,
                "{name}: more than {thousandths} in 1000 of {self:?}"
            );
        };
        least("found", self.found, self.packs, right[0]);
        least("products", self.products, self.packs, right[1]);
        least("prices", self.prices, self.packs, right[2]);
        most("extra facings", self.extra, self.packs, wrong[0]);
        most("wrong products", self.wrong_products, self.packs, wrong[1]);
        most("wrong prices", self.wrong_prices, self.packs, wrong[2]);
        least("gaps", self.gaps_found, self.gaps, gaps[0]);
        most("extra gaps", self.extra_gaps, self.gaps, gaps[1] * 10);
    }
}
