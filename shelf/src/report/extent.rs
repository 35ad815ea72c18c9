//! Finds out how much of a store's last whole shelf a visit has seen. Start with [`Extent::of`].
//!
//! Packs are sold and moved, so their places do not count. A bay is seen if its designs are somewhere on the photos. Each
//! pack stands for only one of the last visit's, so a photo of one bay does not show its twin.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Section;
use super::bays::Bay;
use super::scene::Pack;
use crate::look::Look;

/// A design is wholly there if it has this fraction of its facings. The others may be sold.
const UNSOLD: f64 = 0.6;
/// A bay is seen if this fraction of its designs is there.
const SEEN: f64 = 0.45;
/// A bay is new if less than this fraction of its packs was on the last shelf.
const KNOWN: f64 = 0.2;
/// A pack stands only for the designs whose likeness is within this of its best.
const NEAR_BEST: f32 = 0.1;
/// A shelf with less than this fraction of its places is a part, unless `ALL_THERE` of its designs are there.
const SMALL: f64 = 0.7;
const ALL_THERE: f64 = 0.8;
/// Two counts of the same shelf differ by up to this factor.
const COUNTS_DIFFER: f64 = 1.1;

/// How much of the last whole shelf a visit has seen, if that is only a part.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Part {
    /// It has seen about `seen` of `bays` bays.
    pub seen: u32,
    pub bays: u32,
    /// The bays that were not found, as indexes into the [`Section::bays`] of the whole shelf.
    pub missing: Vec<u32>,
}

/// How a visit's photos relate to the last whole shelf.
pub enum Extent {
    /// They show the same bays, so their figures can be compared.
    Same,
    Part(Part),
    /// They show more bays, or others.
    Different,
}

/// A design or product of the last shelf: how many facings it had, and the packs that may be these now.
type Sought = (u32, Vec<usize>);

impl Extent {
    /// `bays` has the packs of each of the visit's bays, and `places` is their [`Section::places`].
    pub fn of(bays: &[Vec<&Pack>], places: u32, whole: &Section) -> Extent {
        let packs = bays.concat();
        let sought = by_looks(&packs, &whole.bays).unwrap_or_else(|| by_names(&packs, &whole.bays));
        let (there, is_known) = find(&sought, packs.len());
        let missing = Vec::from_iter((0..there.len() as u32).filter(|bay| there[*bay as usize] < SEEN));
        let (all, size) = (
            there.len() as f64,
            f64::from(places) / f64::from(whole.places.max(1)),
        );
        let lacking = missing.len() as f64 / all;
        // Bays that are sold out or filled anew are missing too, but then the shelf is as large as it was.
        if (lacking > 0.0 && size < 1.0 - lacking / 2.0)
            || (size < SMALL && there.iter().sum::<f64>() < ALL_THERE * all)
        {
            let seen = (all * size.midpoint(1.0 - lacking)).round().min(all - 1.0) as u32;
            return Extent::Part(Part {
                seen,
                bays: all as u32,
                missing,
            });
        }
        let mut is_known = is_known.into_iter();
        let has_new = bays.iter().any(|packs| {
            let known = is_known.by_ref().take(packs.len()).filter(|is_known| *is_known);
            (known.count() as f64) < KNOWN * packs.len() as f64
        });
        if size * SMALL > 1.0 || (has_new && size > COUNTS_DIFFER) || (has_new && lacking >= 0.25) {
            Extent::Different
        } else {
            Extent::Same
        }
    }
}

/// For each bay, its designs. `None` unless both visits have looks from the same describer.
fn by_looks(packs: &[&Pack], bays: &[Bay]) -> Option<Vec<Vec<Sought>>> {
    let designs = || bays.iter().flat_map(|bay| &bay.designs);
    let looks = (0..)
        .zip(packs)
        .filter_map(|(at, pack)| Some((at, pack.facing.look.as_deref()?)));
    let looks = Vec::from_iter(looks.map(|(at, look)| {
        let best = designs()
            .map(|design| design.look.likeness(look))
            .fold(0.0, f32::max);
        (at, look, Look::SAME.max(best - NEAR_BEST))
    }));
    let of_bay = |bay: &Bay| {
        Vec::from_iter(bay.designs.iter().map(|design| {
            let alike = looks
                .iter()
                .filter(|(_, look, least)| design.look.likeness(look) >= *least);
            (design.facings, alike.map(|(at, ..)| *at).collect())
        }))
    };
    designs()
        .next()?
        .look
        .is_comparable(looks.first()?.1)
        .then(|| bays.iter().map(of_bay).collect())
}

/// For each bay, its products.
fn by_names(packs: &[&Pack], bays: &[Bay]) -> Vec<Vec<Sought>> {
    let mut named: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
    (0..)
        .zip(packs)
        .for_each(|(at, pack)| named.entry(pack.sku).or_default().push(at));
    let product = |(sku, facings): (&String, &u32)| {
        (
            *facings,
            named.get(&Some(sku.as_str())).cloned().unwrap_or_default(),
        )
    };
    bays.iter()
        .map(|bay| bay.facings.iter().map(product).collect())
        .collect()
}

/// Gives the packs to the bays, the best fitting bay first. Returns for each bay the fraction of it that is there, and
/// for each pack whether a bay has taken it.
fn find(bays: &[Vec<Sought>], packs: usize) -> (Vec<f64>, Vec<bool>) {
    let take = |bay: usize, is_taken: &mut [bool]| {
        let mut there = 0.0;
        for (facings, alike) in &bays[bay] {
            let free = alike
                .iter()
                .filter(|pack| !std::mem::replace(&mut is_taken[**pack], true));
            there += (free.take(*facings as usize).count() as f64 / UNSOLD).min(f64::from(*facings));
        }
        there
            / bays[bay]
                .iter()
                .map(|(facings, _)| f64::from(*facings))
                .sum::<f64>()
                .max(1.0)
    };
    let mut is_taken = vec![false; packs];
    let mut there = Vec::from_iter((0..bays.len()).map(|bay| take(bay, &mut is_taken.clone())));
    let mut order = Vec::from_iter(0..bays.len());
    order.sort_by(|a, b| there[*b].total_cmp(&there[*a]));
    for bay in order {
        there[bay] = take(bay, &mut is_taken);
    }
    (there, is_taken)
}
