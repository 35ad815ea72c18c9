//! Allows for a catalogue without competitors, whose packs would otherwise count for the most similar of the customer's
//! brands. Start with [`Strangers`].

use super::belief::Belief;
use crate::catalogue::{Catalogue, Product};

/// On a shelf of listed products, up to the first fraction of the packs match no picture. From the second on, most of such
/// packs are strangers.
const UNMATCHED: (f64, f64) = (0.35, 0.55);
/// A match is perfect from this probability on.
const PERFECT: f64 = 0.99;
/// If all other matches were perfect, a pack's distance from that would count this many times more.
const STRICTER: f64 = 3.0;

/// What a visit's photos say about packs of brands that the catalogue lacks.
pub struct Strangers {
    /// From 0 to 1: how surely a pack that matches no picture is of such a brand.
    pub likelihood: f64,
    /// The fraction of the matches that are perfect.
    perfect: f64,
}

impl Strangers {
    /// `pictures` says of each pack what it may be by its picture alone.
    pub fn new<'a>(catalogue: &Catalogue, pictures: impl Iterator<Item = &'a Belief<'a>>) -> Strangers {
        let listed = Vec::from_iter(pictures.map(|belief| belief.probability(|_| true)));
        let [all, matched, perfect] =
            [0.0, 0.5, PERFECT].map(|least| listed.iter().filter(|pack| **pack >= least).count() as f64);
        let is_known = |product: &Product| !product.own && !product.pictures.is_empty();
        let unmatched = if catalogue.products.iter().any(is_known) {
            0.0
        } else {
            (all - matched) / all.max(1.0)
        };
        Strangers {
            likelihood: ((unmatched - UNMATCHED.0) / (UNMATCHED.1 - UNMATCHED.0)).clamp(0.0, 1.0),
            perfect: perfect / matched.max(1.0),
        }
    }

    /// On photos so clear that listed packs match perfectly, a fair match is a lookalike.
    pub fn discount(&self, picture: &mut Belief<'_>) {
        let odds = |probability: f64| probability / (1.0 - probability);
        let lacking = odds(picture.probability(|_| true).clamp(0.5, PERFECT)) / odds(PERFECT);
        picture.weigh(|_| STRICTER * self.likelihood * self.perfect * lacking.ln());
    }
}
