//! Keeps twin bays apart. Start with [`unfold`].
//!
//! Twins have the same products in the same places, so their photos match better than true neighbours do. Joining them
//! folds the shelf onto itself. The sign of a fold is a flawless link that contradicts the others. Mostly their gaps
//! tell which link is wrong. If not, the order of the photos decides.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::Link;
use super::atlas::Atlas;
use super::view::View;

/// The search gives up after looking at this many links and pairs of photos, which bounds its time.
const WORK_MAX: usize = 1_000_000;
/// If two photos lie on each other and have no link, that counts as this many flaws.
const UNLINKED: usize = 2;
/// Two layouts are equally good if their flaws differ by at most this.
const NOISE: usize = 1;
/// On a walk along the shelf, a photo overlaps one of the last two. It has at most one jump for each twenty photos.
const STEP_MAX: u32 = 2;
const PHOTOS_PER_JUMP: usize = 20;
/// Each step of a walk moves the camera by at least this fraction of a photo.
const MOVED: f64 = 0.2;
/// It changes the width and the height of what a photo shows by a factor in this range.
const STEADY: std::ops::Range<f64> = 0.8..1.25;

/// One way to put all photos together. Its lists are indexes of links.
struct Layout {
    /// The links that place the photos.
    tree: Vec<usize>,
    /// The flawless links that contradict them.
    against: Vec<usize>,
    /// The flaws of all overlaps, and then their matched items. Less is better.
    cost: (usize, Reverse<usize>),
}

/// Reorders `links`, the most trusted first, if another order gives a shelf with fewer contradictions. `numbers` says in
/// which order the photos were taken. Returns the photos that fit a second place too.
pub fn unfold(links: &mut Vec<Link>, views: &[View], numbers: &[u32]) -> BTreeSet<usize> {
    if !links.iter().any(|(_, found)| found.is_flawless()) {
        return BTreeSet::new();
    }
    let mut best = Layout::new(0..links.len(), links, views);
    let (first_tree, mut tries) = (
        best.tree.clone(),
        0..WORK_MAX / (links.len() + views.len().pow(2)),
    );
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
    let ambiguous = BTreeSet::from_iter(best.against.iter().flat_map(|link| links[*link].0));
    if !ambiguous.is_empty() {
        let walks = [1.0, -1.0].map(|direction| Layout::of_walk(direction, links, views, numbers));
        let fitting = walks
            .into_iter()
            .flatten()
            .filter(|walk| walk.cost.0 <= best.cost.0 + NOISE);
        best = fitting
            .max_by_key(|walk| {
                walk.tree
                    .iter()
                    .map(|link| links[*link].1.pairs.len())
                    .sum::<usize>()
            })
            .unwrap_or(best);
    }
    if best.tree != first_tree {
        let mut numbered = Vec::from_iter(links.drain(..).enumerate());
        numbered.sort_by_key(|(at, _)| !best.tree.contains(at));
        links.extend(numbered.into_iter().map(|(_, link)| link));
    }
    ambiguous
}

impl Layout {
    /// Places each photo by those taken just before it, on a walk to the right (1) or to the left (-1). `None`: the rep
    /// has not walked that way.
    fn of_walk(direction: f64, links: &[Link], views: &[View], numbers: &[u32]) -> Option<Layout> {
        let step = |link: &usize| {
            let ([first, second], found) = &links[*link];
            let middle = found.map.apply(views[*second].size.map(|side| side / 2.0));
            let [across, down] = [0, 1].map(|axis| middle[axis] / views[*first].size[axis] - 0.5);
            let ahead = if numbers[*first] < numbers[*second] {
                direction * across
            } else {
                -direction * across
            };
            let photos = numbers[*first].abs_diff(numbers[*second]);
            let zooms = [0, 1]
                .map(|axis| found.map.scales()[axis] * views[*second].size[axis] / views[*first].size[axis]);
            let is_jump = photos > STEP_MAX
                || !zooms.iter().all(|zoom| STEADY.contains(zoom))
                || ahead < -MOVED
                || (ahead < MOVED && down.abs() < MOVED);
            (is_jump, photos)
        };
        let mut order = Vec::from_iter(0..links.len());
        order.sort_by_cached_key(step);
        let walk = Layout::new(order.into_iter(), links, views);
        let jumps = walk.tree.iter().filter(|link| step(link).0).count();
        (jumps * PHOTOS_PER_JUMP <= walk.tree.len()).then_some(walk)
    }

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
