//! Compares a pack with the pictures and names of a customer's products. Start with [`Catalogue::candidates`].
//!
//! Evidence adds up as natural logarithms of odds against "none of these". The model card says how the weights were
//! chosen.

use std::collections::{BTreeMap, BTreeSet};

use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::gallery::{Gallery, PictureKind};
use rebound_agent_protocol::manifest::ShelfSettings;

use super::descriptor::{BYTES, Descriptor};
use super::head;
use super::opinion::{Embeddings, Opinion};
use crate::recognise::found::Candidate;
use crate::recognise::siglip::Embedding;

/// Number of pictures that the quick search picks for a close comparison with a pack, and that SigLIP adds.
const SHORTLIST: usize = 96;
const SIGLIP_SHORTLIST: usize = 24;
/// Maximum number of candidates for a pack.
const CANDIDATES: usize = 6;
/// Candidates with a lower score are left out.
const MIN_SCORE: f64 = 0.002;
/// Number of candidates, however unlikely, that a pack keeps if it matches nothing. It may be a new design, and a
/// question to the rep needs a place to point to.
const HINTS: usize = 2;
/// A crop of a shelf photo shares light and blur with all packs on shelves, so it counts less than a pack shot.
const CROP_HANDICAP: f32 = 2.0;
/// The ranks, from 0, of the products that are surely others: the first few may be the right one and its flavours.
const RIVALS: std::ops::Range<usize> = 4..16;
/// If these are more or less alike than usual, the likeness that a product needs follows by this share.
const RIVAL_WEIGHT: f32 = 0.5;
/// If fewer products have a picture, the rivals count less: they are unlike the pack only because there are so few.
const TRUSTED_PRODUCTS: f32 = 60.0;
/// The natural logarithms of the aspect ratios of a pack and its picture usually differ by about this much.
const ASPECT_SPREAD: f32 = 0.3;
/// A good match also speaks for lookalikes that have no picture. So these, and "none of these", get this share of the
/// pictures' evidence.
const LOOKALIKES: f64 = 0.45;
/// With SigLIP, a likeness is ours plus this share of its cosine. The three numbers below then take the place of the
/// manifest's `even_likeness`, `rival_likeness` and `likeness_step`.
const SIGLIP_SHARE: f32 = 0.28;
const FUSED: [f32; 3] = [0.762, 0.731, 0.023];
/// All of the head's votes together are this much evidence.
const HEAD: f32 = 7.0;
/// The head is asked only if the two best products with a crop are within this much evidence.
const CONTESTED: f32 = 5.0;
/// The SKU of pictures of packs that are not in the catalogue.
pub const FOREIGN: &str = "";

/// The entries of a gallery, ready for comparisons.
pub struct Catalogue {
    descriptors: Vec<Descriptor>,
    /// For each descriptor, its product and what its picture shows.
    pictures: Vec<(String, PictureKind)>,
    /// The products that have a picture.
    pictured: BTreeSet<String>,
    /// Those that have a crop.
    pub taught: BTreeSet<String>,
    /// `None`: the recogniser has no SigLIP.
    pub embeddings: Option<Embeddings>,
}

impl Catalogue {
    /// `mean_pack` is that of SigLIP, if the recogniser has it.
    pub fn of(gallery: Gallery, mean_pack: Option<&Embedding>) -> Result<Self, Failure> {
        let (mut descriptors, mut pictures, mut embeddings, mut names) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for entry in gallery.entries {
            let foreign = || {
                Failure::recogniser(format!(
                    "another recogniser described the picture {}",
                    entry.picture
                ))
            };
            if entry.kind == PictureKind::Name {
                names.push((
                    entry.sku,
                    Embedding::from_bytes(&entry.descriptor).ok_or_else(foreign)?,
                ));
                continue;
            }
            let (ours, rest) = entry.descriptor.split_at_checked(BYTES).ok_or_else(foreign)?;
            descriptors.push(Descriptor::from_bytes(ours).ok_or_else(foreign)?);
            if mean_pack.is_some() {
                embeddings.push((entry.kind, Embedding::from_bytes(rest).ok_or_else(foreign)?));
            }
            pictures.push((entry.sku, entry.kind));
        }
        let crops = pictures.iter().filter(|(_, kind)| *kind == PictureKind::Crop);
        Ok(Self {
            taught: crops.map(|(sku, _)| sku.clone()).collect(),
            pictured: pictures.iter().map(|(sku, _)| sku.clone()).collect(),
            embeddings: mean_pack.map(|mean| Embeddings::new(embeddings, names, mean)),
            descriptors,
            pictures,
        })
    }

    /// The products that the pack may be, the likeliest first. `opinion` is SigLIP's, if it was asked.
    pub fn candidates(
        &self,
        pack: &Descriptor,
        opinion: Option<&Opinion>,
        settings: &ShelfSettings,
    ) -> Vec<Candidate> {
        let odds = |(sku, evidence): (_, f32)| (sku, f64::from(evidence).exp());
        let mut products: Vec<(&str, f64)> = self
            .by_pictures(pack, opinion, settings)
            .into_iter()
            .map(odds)
            .collect();
        let sum = |products: &[(&str, f64)]| products.iter().map(|(_, odds)| odds).sum::<f64>();
        let none = (1.0 + sum(&products)).powf(LOOKALIKES);
        let named = opinion.into_iter().flat_map(Opinion::by_name_alone);
        let named = named.filter(|(sku, _)| !self.pictured.contains(*sku)).map(odds);
        products.extend(named.map(|(sku, odds)| (sku, odds * none)));
        let total = none + sum(&products);
        products.retain(|(sku, _)| *sku != FOREIGN);
        products.sort_by(|a, b| b.1.total_cmp(&a.1));
        let is_unknown = products.first().is_some_and(|(_, odds)| *odds < none);
        let is_kept = |(rank, (_, odds)): &(usize, (&str, f64))| {
            odds / total >= MIN_SCORE || (is_unknown && *rank < HINTS)
        };
        let kept = products.into_iter().enumerate().take(CANDIDATES).filter(is_kept);
        kept.map(|(_, (sku, odds))| Candidate {
            sku: sku.into(),
            score: (odds / total * 1000.0).floor() / 1000.0,
        })
        .collect()
    }

    /// The evidence for the products whose pictures come near the pack. A product counts with its best picture.
    fn by_pictures(
        &self,
        pack: &Descriptor,
        opinion: Option<&Opinion>,
        settings: &ShelfSettings,
    ) -> Vec<(&str, f32)> {
        let ours = [
            settings.even_likeness,
            settings.rival_likeness,
            settings.likeness_step,
        ];
        let [even, usual, step] = opinion.map_or(ours, |_| FUSED);
        let mut shortlist = BTreeSet::from_iter(pack.nearest(&self.descriptors, SHORTLIST));
        shortlist.extend(
            opinion
                .iter()
                .flat_map(|opinion| opinion.nearest.iter().take(SIGLIP_SHORTLIST)),
        );
        let mut products: BTreeMap<&str, f32> = BTreeMap::new();
        let mut crops = Vec::new();
        for at in shortlist {
            let (picture, (sku, kind)) = (&self.descriptors[at], &self.pictures[at]);
            let likeness =
                pack.likeness(picture) + opinion.map_or(0.0, |opinion| SIGLIP_SHARE * opinion.cosines[at]);
            let handicap = if *kind == PictureKind::Crop {
                crops.push((likeness, at));
                CROP_HANDICAP
            } else {
                0.0
            };
            let best = products.entry(sku).or_insert(f32::MIN);
            *best = best.max((likeness - usual) / step - handicap - misfit(pack, picture));
        }
        let mut products = Vec::from_iter(products);
        products.sort_by(|a, b| b.1.total_cmp(&a.1));
        // A blurred or dark pack is less like every picture, its own too. The products behind the best few show by how
        // much, if there are enough of them.
        let rivals = products.iter().skip(RIVALS.start).take(RIVALS.len());
        let excess = rivals.map(|rival| rival.1).sum::<f32>() / RIVALS.len() as f32;
        let trust = (self.pictured.len() as f32 / TRUSTED_PRODUCTS).min(1.0);
        let needed = (even - usual) / step + RIVAL_WEIGHT * trust * excess;
        for (sku, evidence) in &mut products {
            *evidence += opinion.map_or(0.0, |opinion| opinion.by_name(sku)) - needed;
        }
        self.ask_head(&mut products, crops, opinion.is_some());
        products
    }

    /// Shifts evidence between the products of the nearest `crops`, which come with their likenesses to the pack. Together
    /// they gain nothing: the head says which of them it is, and not that it is one of them.
    fn ask_head(&self, products: &mut [(&str, f32)], mut crops: Vec<(f32, usize)>, has_opinion: bool) {
        crops.sort_by(|a, b| b.0.total_cmp(&a.0));
        let (likenesses, crops): (Vec<f32>, Vec<usize>) = crops.into_iter().take(head::CROPS).unzip();
        let is_of = |crop: &usize, sku: &str| self.pictures[*crop].0 == sku;
        let mut rivals = Vec::from_iter(
            products
                .iter_mut()
                .filter(|(sku, _)| crops.iter().any(|crop| is_of(crop, sku))),
        );
        if !matches!(&rivals[..], [best, next, ..] if best.1 > 0.0 && best.1 - next.1 < CONTESTED) {
            return;
        }
        let siglip = self.embeddings.as_ref().filter(|_| has_opinion);
        let between = |a: usize, b: usize| {
            self.descriptors[crops[a]].likeness(&self.descriptors[crops[b]])
                + siglip.map_or(0.0, |all| SIGLIP_SHARE * all.cosine(crops[a], crops[b]))
        };
        let Some(votes) = head::votes(&likenesses, between) else {
            return;
        };
        let together = |rivals: &[&mut (&str, f32)]| {
            rivals
                .iter()
                .map(|rival| f64::from(rival.1).exp())
                .sum::<f64>()
                .ln() as f32
        };
        let before = together(&rivals);
        for (sku, evidence) in &mut rivals {
            *evidence += HEAD
                * crops
                    .iter()
                    .zip(&votes)
                    .filter(|(crop, _)| is_of(crop, sku))
                    .map(|(_, vote)| vote)
                    .sum::<f32>();
        }
        let gain = together(&rivals) - before;
        rivals.iter_mut().for_each(|rival| rival.1 -= gain);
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
        let candidates = Catalogue::of(Gallery { entries }, None)
            .unwrap()
            .candidates(pack, None, &SETTINGS);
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
            let rivals: Vec<String> = (0..60).map(|at| at.to_string()).collect();
            let mut pictures: Vec<_> = rivals.iter().map(|sku| (sku.as_str(), sharing(rows))).collect();
            pictures.push(("milk", sharing(5)));
            scores(&pack(|cell| cell), &pictures)[0].1
        };
        assert!(milk(0) > 0.99 && milk(4) < 0.9, "{} {}", milk(0), milk(4));
    }

    #[test]
    fn a_picture_of_a_foreign_pack_keeps_it_from_the_name_of_its_lookalike() {
        let copy = pack(|cell| if cell < 56 { cell } else { 0 });
        let pictures = [("milk", pack(|cell| cell)), (FOREIGN, copy.clone())];
        assert!(scores(&copy, &pictures[..1])[0].1 > 0.99);
        assert!(
            scores(&copy, &pictures)
                .iter()
                .all(|(sku, score)| sku == "milk" && *score < 0.01)
        );
        assert!(scores(&pictures[0].1, &pictures)[0].1 > 0.99);
    }

    #[test]
    fn the_shape_decides_between_two_sizes_of_one_design() {
        let mut wide = pack(|cell| cell);
        wide.aspect *= 2.0;
        let found = scores(&wide, &[("single", pack(|cell| cell)), ("twin", wide.clone())]);
        assert!(found[0].0 == "twin" && found[0].1 > 0.7, "{found:?}");
    }
}
