//! The packs of a report, as teaching sees them. Start with [`Sighting::on`].

use std::cmp::Reverse;

use super::variety::Appearance;
use crate::correction::Place;
use crate::report::{PhotoShelf, SURE};
use crate::seen::{Match, Recognised};
use crate::shelf::Facing;

/// From this likeness on, two sightings are probably one product.
pub const ALIKE: f32 = 0.66;
/// Below this likeness, they have nothing to do with each other.
pub const UNRELATED: f32 = 0.5;
/// Siblings have much the same look, but the recogniser has compared them more closely. So two sightings without a common
/// candidate lose this much likeness.
const OTHER_CANDIDATES: f64 = 0.25;
/// They lose this much for each factor of e between their shapes, and on one photo between their heights.
const OTHER_SHAPE: f64 = 0.15;
/// The most that looks on one photo count.
const SHARED_LOOK: f32 = 0.72;

/// Equal packs on one row of a photo. The best of them stands for all.
#[derive(Clone, Debug, Default)]
pub struct Sighting {
    pub place: Place,
    pub appearance: Appearance,
    pub candidates: Vec<Match>,
    /// How many they are, without those that count on another photo.
    pub packs: u32,
    /// True if the report is sure of their product.
    pub is_sure: bool,
}

impl Sighting {
    /// Those of a photo with this result, each with its facings, the best first.
    pub fn on<'a>(photo: &'a PhotoShelf, seen: &Recognised) -> Vec<(Sighting, Vec<&'a Facing>)> {
        let facings = photo.shelf.iter().flat_map(|shelf| &shelf.facings);
        let mut facings = Vec::from_iter(facings.map(|facing| (facing, Appearance::of(seen, facing.area))));
        facings.sort_by_key(|(_, appearance)| Reverse(appearance.quality));
        let mut all: Vec<(Sighting, Vec<&Facing>)> = Vec::new();
        for (facing, appearance) in facings {
            let object = seen.objects.iter().find(|object| object.area == facing.area);
            let new = Sighting {
                place: Place {
                    job: photo.job,
                    task: photo.task,
                    area: facing.area,
                },
                appearance,
                candidates: object.map(|object| object.candidates.clone()).unwrap_or_default(),
                packs: facing.duplicate_of.is_none().into(),
                is_sure: facing.sku.is_some() && facing.confidence >= SURE,
            };
            let equal = all.iter_mut().find(|(known, theirs)| {
                // Packs above two tags are two products, however alike they look.
                let shares_tag = theirs
                    .iter()
                    .all(|other| other.tag.zip(facing.tag).is_none_or(|(a, b)| a == b));
                new.appearance.look.is_some()
                    && known.appearance.look == new.appearance.look
                    && known.is_sure == new.is_sure
                    && theirs[0].row == facing.row
                    && shares_tag
            });
            match equal {
                Some((known, theirs)) => {
                    known.packs += new.packs;
                    theirs.push(facing);
                }
                None => all.push((new, vec![facing])),
            }
        }
        all
    }

    /// That of their looks, less what else speaks against one product.
    pub(super) fn likeness(&self, other: &Sighting) -> f32 {
        let look = self.appearance.likeness(&other.appearance);
        if look < UNRELATED {
            return look;
        }
        let [ours, theirs] = [self, other].map(|sighting| {
            sighting
                .candidates
                .iter()
                .map(|candidate| candidate.score)
                .sum::<f64>()
        });
        let common = self.candidates.iter().filter_map(|own| {
            Some((own.score * other.candidates.iter().find(|their| their.sku == own.sku)?.score).sqrt())
        });
        let shared = common.sum::<f64>() + ((1.0 - ours) * (1.0 - theirs)).max(0.0).sqrt();
        let ratio = |side: fn(crate::geometry::Area) -> i32| {
            (f64::from(side(self.place.area).max(1)) / f64::from(side(other.place.area).max(1))).ln()
        };
        let (wider, higher) = (ratio(|area| area.width()), ratio(|area| area.height()));
        let is_one_photo = (self.place.job, self.place.task) == (other.place.job, other.place.task);
        let shape = (wider - higher).abs() + if is_one_photo { higher.abs() } else { 0.0 };
        // On one photo, packs that are only similar share a look. So an equal look proves no more than a very similar one.
        let look = if is_one_photo { look.min(SHARED_LOOK) } else { look };
        look - (OTHER_CANDIDATES * (1.0 - shared) + OTHER_SHAPE * shape) as f32
    }
}
