//! Keeps twin bays apart. Start with [`unfold`].
//!
//! Twins have the same products in the same places, so their photos match better than true neighbours do. Joining them
//! folds the shelf onto itself. The sign of a fold is a flawless link that contradicts the others.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::Link;
use super::atlas::Atlas;
use super::view::View;

/// The search gives up after looking at this many links and pairs of photos, which bounds its time.
const WORK_MAX: usize = 1_000_000;
/// If two photos lie on each other and have no link, that counts as this many flaws.
const UNLINKED: usize = 2;

/// One way to put all photos together. Its lists are indexes of links.
struct Layout {
    /// The links that place the photos.
    tree: Vec<usize>,
    /// The flawless links that contradict them.
    against: Vec<usize>,
    /// The flaws of all overlaps, and then their matched items. Less is better.
    cost: (usize, Reverse<usize>),
}

/// Reorders `links`, the most trusted first, if another order gives a shelf with fewer contradictions.
pub fn unfold(links: &mut Vec<Link>, views: &[View]) {
    if !links.iter().any(|(_, found)| found.is_flawless()) {
        return;
    }
    let mut best = Layout::new(0..links.len(), links, views);
    let (first_cost, mut tries) = (best.cost, 0..WORK_MAX / (links.len() + views.len().pow(2)));
    loop {
        let swaps = best
            .against
            .iter()
            .flat_map(|new| best.tree.iter().map(move |old| (*new, *old)));
        let layouts = swaps.zip(&mut tries).filter_map(|((new, old), _)| {
            let order = best
                .tree
                .iter()
                .map(|link| if *link == old { new } else { *link });
            Some(Layout::new(order, links, views)).filter(|layout| layout.tree.len() == best.tree.len())
        });
        match layouts.min_by_key(|layout| layout.cost) {
            Some(better) if better.cost < best.cost => best = better,
            _ => break,
        }
    }
    if best.cost < first_cost {
        let mut numbered = Vec::from_iter(links.drain(..).enumerate());
        numbered.sort_by_key(|(at, _)| !best.tree.contains(at));
        links.extend(numbered.into_iter().map(|(_, link)| link));
    }
}

impl Layout {
    fn new(order: impl Iterator<Item = usize>, links: &[Link], views: &[View]) -> Layout {
        let (mut atlas, mut tree) = (Atlas::new(views.len()), Vec::new());
        for at in order {
            let (photos, found) = &links[at];
            if found.is_certain() && !atlas.connects(*photos) {
                atlas.join(*photos, &found.map);
                tree.push(at);
            }
        }
        let (mut against, mut flaws, mut matched, mut linked) = (Vec::new(), 0, 0, BTreeSet::new());
        for (at, (photos, found)) in links.iter().enumerate() {
            if atlas.contradicts(*photos, found, views) {
                against.extend(found.is_flawless().then_some(at));
            } else if atlas.connects(*photos) && linked.insert(*photos) {
                flaws += found.clashes + found.differing;
                matched += found.pairs.len();
            }
        }
        let pairs = (0..views.len()).flat_map(|second| (0..second).map(move |first| [first, second]));
        flaws += UNLINKED
            * pairs
                .filter(|photos| atlas.stacks(*photos, views) && !linked.contains(photos))
                .count();
        Layout {
            tree,
            against,
            cost: (flaws, Reverse(matched)),
        }
    }
}
