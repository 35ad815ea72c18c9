//! What SigLIP says about a pack: which pictures it is like, and which names fit it. Start with [`Embeddings::opinion`].

use std::collections::BTreeMap;

use rebound_agent_protocol::gallery::PictureKind;

use crate::recognise::siglip::Embedding;

/// The mean of a gallery's pictures starts from the mean pack, as if this many pictures showed that.
const PICTURES_BEFORE: f32 = 5.0;
/// Before a pack is compared with names, it loses this share of the mean pack.
const CENTRED_FOR_NAMES: f32 = 0.5;
/// A name's fit is its product with the pack, times this. One unit of fit is then a factor of e between two names.
const FIT_SCALE: f32 = 105.0;
/// With this fit, the best name and "none of these" are equally likely. Each unit above it counts [`BEST_FIT`].
const EVEN_FIT: f32 = 10.5;
const BEST_FIT: f32 = 0.5;
/// For a product with a picture, the lag of its name behind the best counts this share, and at most [`LAG_MOST`].
const LAG: f32 = 0.72;
const LAG_MOST: f32 = 3.8;

/// SigLIP's part of a gallery.
pub struct Embeddings {
    /// Without the mean of their kind: all pack shots share a studio's light, and all crops a shop's.
    pictures: Vec<Embedding>,
    /// By SKU.
    names: BTreeMap<String, Embedding>,
    mean_pack: Embedding,
}

/// How one pack compares with a gallery.
pub struct Opinion<'a> {
    /// For each picture.
    pub cosines: Vec<f32>,
    /// The positions of all pictures, the most alike first.
    pub nearest: Vec<usize>,
    /// How well each product's name fits, by SKU.
    fits: BTreeMap<&'a str, f32>,
    best_fit: f32,
}

impl Embeddings {
    pub fn new(
        pictures: Vec<(PictureKind, Embedding)>,
        names: Vec<(String, Embedding)>,
        mean_pack: &Embedding,
    ) -> Self {
        let mut means = BTreeMap::new();
        for (kind, picture) in &pictures {
            let (count, mean) = means
                .entry(*kind)
                .or_insert_with(|| (PICTURES_BEFORE, mean_pack.clone()));
            *count += 1.0;
            *mean = mean.plus(1.0 / *count, &picture.plus(-1.0, mean));
        }
        let centred = |(kind, picture): (PictureKind, Embedding)| picture.plus(-1.0, &means[&kind].1).unit();
        Self {
            pictures: pictures.into_iter().map(centred).collect(),
            names: names.into_iter().collect(),
            mean_pack: mean_pack.clone(),
        }
    }

    /// How alike two of the pictures are.
    pub fn cosine(&self, one: usize, other: usize) -> f32 {
        self.pictures[one].dot(&self.pictures[other])
    }

    pub fn opinion(&self, pack: &Embedding) -> Opinion<'_> {
        let centred = pack.plus(-1.0, &self.mean_pack).unit();
        let cosines: Vec<f32> = self.pictures.iter().map(|picture| centred.dot(picture)).collect();
        let mut nearest: Vec<usize> = (0..cosines.len()).collect();
        nearest.sort_by(|a, b| cosines[*b].total_cmp(&cosines[*a]));
        let pack = pack.plus(-CENTRED_FOR_NAMES, &self.mean_pack);
        let fits: BTreeMap<_, _> = self
            .names
            .iter()
            .map(|(sku, name)| (sku.as_str(), FIT_SCALE * pack.dot(name)))
            .collect();
        let best_fit = fits.values().copied().fold(f32::MIN, f32::max);
        Opinion {
            cosines,
            nearest,
            fits,
            best_fit,
        }
    }
}

impl Opinion<'_> {
    /// What a product's name adds to the evidence of its picture, in log odds.
    pub fn by_name(&self, sku: &str) -> f32 {
        self.fits
            .get(sku)
            .map_or(0.0, |fit| (LAG * (fit - self.best_fit)).max(-LAG_MOST))
    }

    /// The evidence for each product if it has no picture, in log odds.
    pub fn by_name_alone(&self) -> impl Iterator<Item = (&str, f32)> {
        let best = BEST_FIT * (self.best_fit - EVEN_FIT);
        self.fits
            .iter()
            .map(move |(sku, fit)| (*sku, best + fit - self.best_fit))
    }
}
