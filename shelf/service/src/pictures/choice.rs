//! Which learnt pictures of one document are used, kept in reserve, or dropped. Start with [`choose`].
//!
//! A picture in reserve keeps packs with its look from being asked about again, and is used when a better one is removed.

use std::collections::BTreeMap;

use rebound_shelf::catalogue::PICTURES_MAX;
use rebound_shelf::look::Look;

use super::{Learnt, SHARDS};
use rebound_shelf::teaching::variety::{CROPS_MAX, varied};

/// Maximum number of learnt pictures in one document. The reserve goes first, then the oldest.
pub const IN_SHARD_MAX: usize = PICTURES_MAX / SHARDS as usize;

/// Brings the pictures of a document, oldest first, within the limits.
pub fn choose(all: &mut Vec<Learnt>) {
    let mut products: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (at, one) in all.iter().enumerate().rev() {
        products.entry(&one.pack.sku).or_default().push(at);
    }
    let mut chosen = products.remove("").unwrap_or_default();
    chosen.extend(products.into_values().flat_map(|own| of_product(all, own)));
    for (at, one) in all.iter_mut().enumerate() {
        one.is_reserve = !chosen.contains(&at);
    }
    all.retain(|one| !one.is_reserve || (one.appearance.look.is_some() && !one.has_failed()));
    while all.len() > IN_SHARD_MAX {
        all.remove(all.iter().position(|one| one.is_reserve).unwrap_or(0));
    }
}

/// Chooses among the positions of one product's pictures, which come newest first. The newest design always gets in.
fn of_product(all: &[Learnt], own: Vec<usize>) -> Vec<usize> {
    let (failed, usable): (Vec<usize>, _) = own.into_iter().partition(|at| all[*at].has_failed());
    let is_newest_design =
        |at: usize| at == usable[0] || all[at].appearance.likeness(&all[usable[0]].appearance) >= Look::SAME;
    let best = |among: &[usize]| {
        let crops: Vec<_> = among.iter().map(|at| &all[*at].appearance).collect();
        let chosen = varied(&crops, |at| is_newest_design(among[at]));
        Vec::from_iter(chosen.into_iter().map(|at| among[at]))
    };
    // Only a stored picture pushes out a stored one, because another may never be cut out.
    let stored: Vec<usize> = usable.iter().copied().filter(|at| all[*at].is_stored()).collect();
    let to_cut = best(&usable).into_iter().filter(|at| !stored.contains(at));
    to_cut
        .chain(best(&stored))
        .chain(failed.into_iter().take(CROPS_MAX))
        .collect()
}
