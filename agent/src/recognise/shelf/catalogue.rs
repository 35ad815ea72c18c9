//! Compares a pack with the pictures of a customer's products. Start with [`Catalogue::candidates`].

use std::collections::BTreeMap;

use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::gallery::{Gallery, PictureKind};
use rebound_agent_protocol::manifest::ShelfSettings;

use super::descriptor::Descriptor;
use crate::recognise::found::Candidate;

/// Number of pictures that the quick search picks for a close comparison with a pack.
const SHORTLIST: usize = 96;
/// Maximum number of candidates for a pack.
const CANDIDATES: usize = 5;
/// Candidates with a lower score are left out.
const MIN_SCORE: f64 = 0.002;
/// Number of candidates, however unlikely, that a pack keeps if it matches nothing. It may be a new design, and a
/// question to the rep needs a place to point to.
const HINTS: usize = 2;
/// A crop of a shelf photo shares light and blur with all packs on shelves, so it must be more alike than a pack shot.
const CROP_HANDICAP: f32 = 0.04;
/// The ranks, from 0, of the pictures that are surely of other products: the first few may be the right one and its
/// flavours.
const RIVALS: std::ops::Range<usize> = 4..16;
/// If these are more or less alike than usual, the likeness that a product needs follows by this share.
const RIVAL_WEIGHT: f32 = 0.7;
/// In a gallery with fewer pictures the rivals count less: they are unlike the pack only because there are so few.
const TRUSTED_PICTURES: f32 = 60.0;
/// The natural logarithms of the aspect ratios of a pack and its picture usually differ by about this much.
const ASPECT_SPREAD: f32 = 0.3;

/// The pictures of a gallery, ready for comparisons.
pub struct Catalogue {
    descriptors: Vec<Descriptor>,
    /// For each descriptor, its product and what its picture shows.
    pictures: Vec<(String, PictureKind)>,
}

impl Catalogue {
    pub fn of(gallery: Gallery) -> Result<Self, Failure> {
        let (mut descriptors, mut pictures) = (Vec::new(), Vec::new());
        for entry in gallery.entries {
            let foreign = || {
                Failure::recogniser(format!(
                    "another recogniser described the picture {}",
                    entry.picture
                ))
            };
            descriptors.push(Descriptor::from_bytes(&entry.descriptor).ok_or_else(foreign)?);
            pictures.push((entry.sku, entry.kind));
        }
        Ok(Self {
            descriptors,
            pictures,
        })
    }

    /// The products that the pack may be, the likeliest first.
    pub fn candidates(&self, pack: &Descriptor, settings: &ShelfSettings) -> Vec<Candidate> {
        let mut compared = Vec::new();
        for at in pack.nearest(&self.descriptors, SHORTLIST) {
            let (picture, (sku, kind)) = (&self.descriptors[at], &self.pictures[at]);
            let handicap = if *kind == PictureKind::Crop {
                CROP_HANDICAP
            } else {
                0.0
            };
            compared.push((
                pack.likeness(picture) - handicap,
                misfit(pack, picture),
                sku.as_str(),
            ));
        }
        compared.sort_by(|a, b| b.0.total_cmp(&a.0));
        // A blurred or dark pack is less like every picture, its own too. The pictures behind the best few show by how
        // much, if there are enough of them.
        let rivals = compared.iter().skip(RIVALS.start).take(RIVALS.len());
        let excess = rivals.map(|rival| rival.0 - settings.rival_likeness).sum::<f32>() / RIVALS.len() as f32;
        let trust = (self.descriptors.len() as f32 / TRUSTED_PICTURES).min(1.0);
        let even = settings.even_likeness + RIVAL_WEIGHT * trust * excess;
        // The log odds of each product against "none of these". A product counts with its best picture.
        let mut products: BTreeMap<&str, f64> = BTreeMap::new();
        for (likeness, misfit, sku) in compared {
            let best = products.entry(sku).or_insert(f64::MIN);
            *best = best.max(((likeness - even) / settings.likeness_step - misfit).into());
        }
        let total = 1.0 + products.values().map(|odds| odds.exp()).sum::<f64>();
        let mut products: Vec<(&str, f64)> = products.into_iter().collect();
        products.sort_by(|a, b| b.1.total_cmp(&a.1));
        let is_unknown = products.first().is_some_and(|(_, odds)| *odds < 0.0);
        let is_kept = |(rank, (_, odds)): &(usize, (&str, f64))| {
            odds.exp() / total >= MIN_SCORE || (is_unknown && *rank < HINTS)
        };
        let kept = products.into_iter().enumerate().take(CANDIDATES).filter(is_kept);
        kept.map(|(_, (sku, odds))| Candidate {
            sku: sku.into(),
            score: (odds.exp() / total * 1000.0).floor() / 1000.0,
        })
        .collect()
    }
}

/// How much the shapes of a pack and a picture speak against one product, in log odds. The descriptor does not see
/// shapes, because it stretches each pack to a square. The value grows slowly: a rail or the photo's edge may hide much.
fn misfit(pack: &Descriptor, picture: &Descriptor) -> f32 {
    ((pack.aspect / picture.aspect).ln() / ASPECT_SPREAD)
        .powi(2)
        .ln_1p()
        / 2.0
}

#[cfg(test)]
mod tests {
    use super::super::descriptor::tests::pack;
    use super::*;
    use rebound_agent_protocol::gallery::Entry;

    const SETTINGS: ShelfSettings = ShelfSettings {
        side: 900,
        min_confidence: [0.5; 3],
        even_likeness: 0.6,
        rival_likeness: 0.5,
        likeness_step: 0.02,
        same_likeness: 0.8,
        pack_letters: 0,
    };

    fn scores(pack: &Descriptor, pictures: &[(&str, Descriptor)]) -> Vec<(String, f64)> {
        let entry = |(sku, descriptor): &(&str, Descriptor)| Entry {
            sku: (*sku).into(),
            picture: String::new(),
            kind: PictureKind::PackShot,
            descriptor: descriptor.to_bytes(),
        };
        let entries = pictures.iter().map(entry).collect();
        let candidates = Catalogue::of(Gallery { entries })
            .unwrap()
            .candidates(pack, &SETTINGS);
        candidates
            .into_iter()
            .map(|each| (each.sku, each.score))
            .collect()
    }

    #[test]
    fn a_pack_that_matches_nothing_has_no_likely_candidate_even_among_one_product() {
        let milk = [("milk", pack(|cell| cell))];
        assert_eq!(scores(&pack(|cell| cell), &milk), [("milk".into(), 0.999)]);
        assert_eq!(scores(&pack(|cell| cell + 32), &milk), [("milk".into(), 0.0)]);
        assert_eq!(scores(&pack(|cell| cell), &[]), []);
    }

    #[test]
    fn products_that_look_the_same_share_the_score_however_many_pictures_they_have() {
        let pictures = ["large", "large", "small"].map(|sku| (sku, pack(|cell| cell)));
        let expected = [("large".into(), 0.499), ("small".into(), 0.499)];
        assert_eq!(scores(&pack(|cell| cell), &pictures), expected);
    }

    #[test]
    fn a_fair_match_counts_less_among_many_rivals_that_are_nearly_as_good() {
        // The pack shares five rows of eight with the milk, and four or none with each rival.
        let sharing = |rows: usize| pack(move |cell| if cell < rows * 8 { cell } else { cell + 32 });
        let milk = |rows: usize| {
            let mut pictures = vec![("rival", sharing(rows)); 60];
            pictures.push(("milk", sharing(5)));
            scores(&pack(|cell| cell), &pictures)[0].1
        };
        assert!(milk(0) > 0.99 && milk(4) < 0.9, "{} {}", milk(0), milk(4));
    }

    #[test]
    fn the_shape_decides_between_two_sizes_of_one_design() {
        let mut wide = pack(|cell| cell);
        wide.aspect *= 2.0;
        let found = scores(&wide, &[("single", pack(|cell| cell)), ("twin", wide.clone())]);
        assert!(found[0].0 == "twin" && found[0].1 > 0.7, "{found:?}");
    }
}
