//! Groups packs by their look. Start with [`groups`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rebound_proto::v1;
use rebound_shelf::look::Look;
use rebound_shelf::seen::Match;

use crate::pictures::PackKey;
use crate::pictures::variety::{Appearance, CROPS_MAX, varied};

/// The unknown or doubtful packs of one photo that share a look. The best of them stands for all.
#[derive(Default)]
pub struct Sighting {
    pub key: PackKey,
    pub listed: v1::UnknownPack,
    pub appearance: Appearance,
    pub candidates: Vec<Match>,
    /// How many they are, without those that count on another photo.
    pub packs: u32,
}

/// Sightings that look like the first of them.
pub struct Group<'a>(Vec<&'a Sighting>);

/// Groups the sightings that look like nothing that was `taught`, the largest group first. A sighting joins the group
/// whose first is most like it. One without a look stays alone.
pub fn groups<'a>(mut all: Vec<&'a Sighting>, taught: &[Appearance]) -> Vec<Group<'a>> {
    all.retain(|one| {
        taught
            .iter()
            .all(|known| known.likeness(&one.appearance) < Look::SAME)
    });
    // A good crop with equal neighbours is least likely to be a wrong box, so such sightings begin the groups.
    all.sort_by_key(|one| Reverse(u32::from(one.appearance.quality) * (1 + one.packs)));
    let mut groups: Vec<Group<'a>> = Vec::new();
    for one in all {
        let rated = groups.iter_mut().map(|group| (group.likeness(one), group));
        let alike = rated.filter(|(likeness, _)| *likeness >= Look::SAME);
        match alike.max_by(|a, b| a.0.total_cmp(&b.0)) {
            Some((_, group)) => group.0.push(one),
            None => groups.push(Group(vec![one])),
        }
    }
    groups.retain(|group| group.packs() > 0);
    groups.sort_by_cached_key(|group| Reverse(group.packs()));
    groups
}

impl Group<'_> {
    fn likeness(&self, one: &Sighting) -> f32 {
        self.0[0].appearance.likeness(&one.appearance)
    }

    pub fn packs(&self) -> u32 {
        self.0.iter().map(|one| one.packs).sum()
    }

    pub fn visits(&self) -> u32 {
        let places = self.0.iter().flat_map(|one| &one.listed.place);
        BTreeSet::from_iter(places.map(|place| &place.visit)).len() as u32
    }

    /// The packs to learn from: the first, and varied ones of the half that is most like it. Packs of other products are
    /// mostly in the other half.
    pub fn samples(&self) -> Vec<v1::UnknownPack> {
        let mut near = self.0.clone();
        near.sort_by(|a, b| self.likeness(b).total_cmp(&self.likeness(a)));
        near.truncate(CROPS_MAX.max(near.len() / 2));
        let crops: Vec<_> = near.iter().map(|one| &one.appearance).collect();
        let chosen = varied(&crops, |at| at == 0).into_iter();
        chosen.map(|at| near[at].listed.clone()).collect()
    }

    /// The SKUs of the products that its packs may be, the likeliest first.
    pub fn candidates(&self) -> Vec<&str> {
        let mut scores: BTreeMap<&str, f64> = BTreeMap::new();
        for one in &self.0 {
            for Match { sku, score } in &one.candidates {
                *scores.entry(sku).or_default() += score * f64::from(one.packs.max(1));
            }
        }
        let mut skus: Vec<&str> = scores.keys().copied().collect();
        skus.sort_by(|a, b| scores[b].total_cmp(&scores[a]));
        skus
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pictures::variety::tests::appearance;

    /// Its photo's width tells its shift.
    fn sighting(design: usize, shift: usize, packs: u32) -> Sighting {
        let mut one = Sighting {
            appearance: appearance(design, shift, 100),
            packs,
            ..Sighting::default()
        };
        one.listed.width = shift as u32;
        one
    }

    fn sizes(all: &[Sighting], taught: &[Appearance]) -> Vec<u32> {
        groups(all.iter().collect(), taught)
            .iter()
            .map(Group::packs)
            .collect()
    }

    #[test]
    fn the_largest_group_comes_first_and_leaves_when_it_is_taught() {
        let all = [(1, 0, 4), (2, 0, 3), (2, 9, 2), (2, 20, 1), (3, 0, 0)];
        let all = all.map(|(design, shift, packs)| sighting(design, shift, packs));
        assert_eq!(sizes(&all, &[]), [6, 4]);
        assert_eq!(sizes(&all, &[appearance(2, 5, 10)]), [4]);
    }

    #[test]
    fn packs_without_a_look_stay_alone() {
        let all = [1, 1].map(|packs| Sighting {
            packs,
            ..Sighting::default()
        });
        assert_eq!(sizes(&all, &[Appearance::default()]), [1, 1]);
    }

    #[test]
    fn samples_are_varied_but_typical_and_all_packs_vote_for_the_candidates() {
        let mut all = Vec::from_iter((0..34).map(|shift| sighting(1, shift, 1)));
        for (at, sku, score) in [(0, "a", 0.5), (1, "b", 0.3), (30, "b", 0.3)] {
            let sku = sku.to_owned();
            all[at].candidates.push(Match { sku, score });
        }
        let group = &groups(all.iter().collect(), &[])[0];
        let shifts = Vec::from_iter(group.samples().iter().map(|one| one.width));
        assert_eq!(shifts, [0, 16, 8, 4, 12]);
        assert_eq!(group.candidates(), ["b", "a"]);
    }
}
