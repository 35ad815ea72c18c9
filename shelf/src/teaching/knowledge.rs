//! What the answers so far say about each sighting. Start with [`Knowledge::of`].

use std::collections::BTreeMap;

use super::sighting::{ALIKE, Sighting, UNRELATED};
use super::{Mark, TaughtCrop};
use crate::correction::Place;
use crate::ramp::ramp;

/// An answer also holds for packs of this likeness, unless one that contradicts it is within [`LEAD`] of that.
const SURE: f32 = 0.74;
const LEAD: f32 = 0.06;
/// A pack that is sure or like a taught one gains this fraction of what a new one does.
const KNOWN_GAIN: f64 = 0.15;

/// What is known of one sighting.
pub struct Knowledge<'a> {
    pub sighting: &'a Sighting,
    /// False if its name is sure, or it is no pack.
    pub is_open: bool,
    pub is_skipped: bool,
    /// About how probable each product is. Empty if it needs no further answer.
    pub candidates: BTreeMap<&'a str, f64>,
    /// About how many packs an answer would newly name.
    pub gain: f64,
}

/// Somebody has said that a pack is this SKU, or that it is not. An empty SKU stands for no product.
struct Claim<'a> {
    about: Sighting,
    sku: &'a str,
    is: bool,
}

impl<'a> Knowledge<'a> {
    /// One for each sighting.
    pub fn of(
        sightings: &[&'a Sighting],
        taught: &'a [TaughtCrop],
        marks: &'a [(Place, Mark)],
    ) -> Vec<Knowledge<'a>> {
        let by_place = BTreeMap::from_iter(sightings.iter().map(|sighting| (sighting.place, *sighting)));
        let at = |place: &Place| by_place.get(place).map(|sighting| Sighting::clone(sighting));
        let named = taught.iter().map(|crop| {
            let older = || Sighting {
                place: crop.place,
                appearance: crop.appearance.clone(),
                ..Sighting::default()
            };
            Claim {
                about: at(&crop.place).unwrap_or_else(older),
                sku: &crop.sku,
                is: true,
            }
        });
        let marked = marks.iter().filter_map(|(place, mark)| match mark {
            Mark::Not(sku) => Some(Claim {
                about: at(place)?,
                sku,
                is: false,
            }),
            Mark::NotAPack => Some(Claim {
                about: at(place)?,
                sku: "",
                is: true,
            }),
            Mark::Skip => None,
        });
        let claims = Vec::from_iter(named.chain(marked));
        let is_skipped = |sighting: &Sighting| marks.contains(&(sighting.place, Mark::Skip));
        sightings
            .iter()
            .map(|sighting| Knowledge::new(sighting, &claims, is_skipped(sighting)))
            .collect()
    }

    fn new(sighting: &'a Sighting, claims: &[Claim<'a>], is_skipped: bool) -> Knowledge<'a> {
        let likeness = |claim: &Claim| {
            if claim.about.place == sighting.place {
                f32::INFINITY
            } else {
                sighting.likeness(&claim.about)
            }
        };
        let near = Vec::from_iter(
            claims
                .iter()
                .map(|claim| (likeness(claim), claim))
                .filter(|(likeness, _)| *likeness > UNRELATED),
        );
        let best = near
            .iter()
            .filter(|(_, claim)| claim.is)
            .max_by(|a, b| a.0.total_cmp(&b.0));
        let (likeness, sku) = best.map_or((0.0, ""), |(likeness, claim)| (*likeness, claim.sku));
        let is_disputed = near
            .iter()
            .any(|(other, claim)| claim.is != (claim.sku == sku) && other + LEAD > likeness);
        let closeness = |likeness: f32| ramp(likeness.into(), (UNRELATED.into(), ALIKE.into()));

        let mut candidates = BTreeMap::from_iter(
            sighting
                .candidates
                .iter()
                .map(|candidate| (candidate.sku.as_str(), candidate.score)),
        );
        for (likeness, claim) in near.iter().filter(|(_, claim)| claim.is && !claim.sku.is_empty()) {
            let score = candidates.entry(claim.sku).or_default();
            *score = score.max(closeness(*likeness).powi(2));
        }
        let mut is_sure = sighting.is_sure;
        for (_, denial) in near
            .iter()
            .filter(|(likeness, claim)| likeness.is_infinite() && !claim.is)
        {
            candidates.remove(denial.sku);
            is_sure &= sighting
                .candidates
                .first()
                .is_some_and(|own| own.sku != denial.sku);
        }
        let is_answered = likeness >= SURE && !is_disputed;
        if is_answered {
            candidates.retain(|candidate, _| *candidate == sku && likeness.is_finite());
        }
        let known = if is_sure {
            1.0
        } else if is_disputed {
            0.0
        } else {
            closeness(likeness)
        };
        Knowledge {
            sighting,
            is_open: !is_sure && !is_answered,
            is_skipped,
            candidates,
            gain: f64::from(sighting.packs) * (1.0 - (1.0 - KNOWN_GAIN) * known),
        }
    }
}
