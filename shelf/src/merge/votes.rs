//! Finds the packs that most photos of their place do not show. Start with [`outvoted`].
//!
//! A detector makes other mistakes on each photo: it splits a pack, or finds one in the second row. If all finds
//! counted, the shelf would grow with each further photo.

use super::displays::Maps;
use super::groups::{Groups, Member};
use super::view::{Kind, View};

/// A photo votes on a pack whose centre is at least this fraction of the pack's size away from its edges.
const INSIDE: f64 = 0.3;

/// The packs that more photos lack than show, each on all photos that show it. In a tie, a pack stays if a photo shows it
/// whole and the detector is sure of it.
pub fn outvoted(views: &[View], groups: &Groups, maps: &Maps) -> Vec<Member> {
    let mut others = vec![Vec::new(); views.len()];
    for (&[first, second], map) in maps {
        others[second].extend(map.map(|map| (first, map)));
        others[first].extend(map.and_then(|map| map.inverse()).map(|back| (second, back)));
    }
    let item = |&[photo, item]: &Member| &views[photo].items[item];
    let is_outvoted = |group: &[Member]| {
        let mut lacking = Vec::new();
        for member in group {
            let voters = others[member[0]].iter().filter(|(other, map)| {
                views[*other].is_good && views[*other].contains(map, item(member), INSIDE)
            });
            lacking.extend(voters.map(|(other, _)| *other));
        }
        lacking.sort_unstable();
        lacking.dedup();
        lacking.retain(|other| group.iter().all(|[photo, _]| photo != other));
        let is_clear = group.iter().map(item).any(|pack| !pack.is_weak && !pack.is_part);
        lacking.len() >= group.len() + usize::from(is_clear)
    };
    let all = (0..views.len()).flat_map(|photo| (0..views[photo].items.len()).map(move |item| [photo, item]));
    let singles = Vec::from_iter(all.filter(|member| !groups.has(*member)));
    let is_pack = |member: &Member| {
        views[member[0]].is_boxed && item(member).kind == Kind::Facing && !item(member).is_cut
    };
    let packs = groups
        .iter()
        .chain(singles.chunks(1))
        .filter(|group| group.first().is_some_and(is_pack));
    packs
        .filter(|group| is_outvoted(group))
        .flatten()
        .copied()
        .collect()
}
