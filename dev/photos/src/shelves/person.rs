//! Plays a person who teaches: she gets what head office's page would ask, and answers from the truth. Start with
//! [`Person::new`].

use std::collections::BTreeMap;

use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::correction::Place;
use rebound_shelf::read::Index;
use rebound_shelf::seen::{Object, Recognised};
use rebound_shelf::teaching::variety::varied;
use rebound_shelf::teaching::{Agenda, Mark, Sighting, TaughtCrop};

use super::pairs::Pairs;
use super::results::Results;
use super::{Set, lists, report};

/// Purity is that of this many groups, the largest.
const LARGEST: usize = 20;

/// What she sees, and what she has said. The `job` of a place is the number of its photo in the set.
#[derive(Default)]
pub struct Person {
    sightings: Vec<Sighting>,
    /// For each sighting the true SKU of each pack, first that of the one that is shown. Empty: not in the catalogue.
    /// `None`: the truth does not say.
    truths: Vec<Vec<Option<String>>>,
    taught: Vec<TaughtCrop>,
    marks: Vec<(Place, Mark)>,
    pub answers: usize,
}

impl Person {
    /// She sees only packs that the truth names, so what she would say of the others costs no answer.
    pub fn new(set: &Set, catalogue: Catalogue, results: &Results) -> Person {
        let (index, mut person) = (
            Index::new(lists::in_catalogue(&BTreeMap::new(), catalogue)),
            Person::default(),
        );
        for (job, (photo, labels)) in (0..).zip(&set.boxes) {
            let Some(recorded) = results.get(photo) else {
                continue;
            };
            let seen = Recognised::parse(recorded.result.to_string().as_bytes()).unwrap_or_default();
            let truth = |area| {
                let (label, _) = Pairs::of(labels, Object::PRODUCT, &[area])
                    .truth
                    .into_iter()
                    .find(|(_, find)| find.is_some())?;
                Some(
                    label
                        .sku
                        .clone()?
                        .filter(|sku| index.catalogue().product(sku).is_some())
                        .unwrap_or_default(),
                )
            };
            for (mut sighting, facings) in Sighting::on(&report(photo, recorded, &index).shelves[0], &seen) {
                let truths = Vec::from_iter(facings.iter().map(|facing| truth(facing.area)));
                if truths[0].is_some() {
                    sighting.place.job = job;
                    person.sightings.push(sighting);
                    person.truths.push(truths);
                }
            }
        }
        person
    }

    fn agenda(&self) -> Agenda<'_> {
        Agenda::new(&Vec::from_iter(&self.sightings), &self.taught, &self.marks)
    }

    /// Of the largest groups: the packs of each one's most frequent product, and all packs that have a product.
    pub fn purity(&self) -> [u64; 2] {
        let mut groups = self.agenda().groups;
        groups.sort_by_key(|group| std::cmp::Reverse(group.packs));
        groups.iter().take(LARGEST).fold([0; 2], |[pure, all], group| {
            let skus = group
                .members
                .iter()
                .flat_map(|at| &self.truths[*at])
                .flatten()
                .filter(|sku| !sku.is_empty());
            [pure + most_frequent(skus.clone()).1, all + skus.count() as u64]
        })
    }

    /// Goes on until she has given this many answers, or nothing is left to ask.
    pub fn answer_until(&mut self, answers: usize) {
        while self.answers < answers {
            let agenda = self.agenda();
            let grid = agenda.products.first().filter(|_| agenda.first_groups == 0);
            let Some(asked) = grid.or(agenda.groups.first()) else {
                return;
            };
            let shown = asked.samples.iter().flat_map(|at| &self.truths[*at][0]);
            let sku = grid
                .map_or(most_frequent(shown).0, |grid| grid.candidates[0])
                .to_owned();
            for at in asked.samples.clone() {
                let Sighting {
                    place, appearance, ..
                } = self.sightings[at].clone();
                if self.truths[at][0].as_ref() == Some(&sku) {
                    self.taught.push(TaughtCrop {
                        place,
                        sku: sku.clone(),
                        appearance,
                    });
                } else {
                    self.marks.push((place, Mark::Not(sku.clone())));
                }
            }
            self.answers += 1;
        }
    }

    /// The crops that a gallery would use.
    pub fn crops(&self) -> Vec<TaughtCrop> {
        let mut products: BTreeMap<&str, Vec<&TaughtCrop>> = BTreeMap::new();
        for crop in self.taught.iter().rev() {
            products.entry(&crop.sku).or_default().push(crop);
        }
        let mut used = products.remove("").unwrap_or_default();
        for crops in products.values() {
            let chosen = varied(&Vec::from_iter(crops.iter().map(|crop| &crop.appearance)), |_| {
                true
            });
            used.extend(chosen.into_iter().map(|at| crops[at]));
        }
        used.into_iter().cloned().collect()
    }
}

fn most_frequent<'a>(skus: impl Iterator<Item = &'a String>) -> (&'a str, u64) {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    skus.for_each(|sku| *counts.entry(sku).or_default() += 1);
    counts
        .into_iter()
        .max_by_key(|(_, count)| *count)
        .unwrap_or_default()
}
