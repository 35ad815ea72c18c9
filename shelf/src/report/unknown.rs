//! Facings that were not recognised, and which products they may be. Start with [`Unknown`].

use crate::catalogue::Product;
use crate::price::Price;

use super::layout::Spot;
use super::planogram::Span;
use super::rules::Rules;
use super::scene::{Pack, Scene};
use crate::naming::verdict::NEAR;

/// Minimum confidence, in percent, to trust the name of a facing without further evidence, such as its price tag.
pub const SURE: u8 = 80;

/// A facing whose product is not known for certain.
pub struct Unknown<'a> {
    pack: &'a Pack<'a>,
    spot: Option<Spot>,
    /// The price on the tag that belongs to the facing.
    price: Option<Price>,
    /// The products of the other facings that share this facing's price tag. If it has no tag, the products of its left
    /// and right neighbours.
    beside: Vec<&'a str>,
    /// True if that price is agreed for a product of the facing's brand.
    has_known_price: bool,
}

impl<'a> Unknown<'a> {
    /// All such facings that count.
    pub fn all(scene: &'a Scene<'a>, rules: &Rules<'a>) -> Vec<Unknown<'a>> {
        let is_unknown = |pack: &&Pack| {
            let facing = pack.facing;
            pack.sku.is_none()
                || scene.is_doubtful(pack)
                || (facing.tag.is_none() && facing.confidence < SURE)
        };
        let describe = |pack: &'a Pack<'a>| {
            let is_beside = |other: &&Pack| match pack.facing.tag {
                Some(_) => other.facing.tag == pack.facing.tag,
                None => other.facing.row == pack.facing.row && other.at.index.abs_diff(pack.at.index) == 1,
            };
            let photo = scene.packs[pack.at.photo as usize].iter();
            let is_of_brand = |sku| scene.catalogue.product(sku).map(|one| one.brand.as_str()) == pack.brand;
            Unknown {
                pack,
                spot: scene.layout.spot(pack.at, pack.facing),
                price: scene.price(pack),
                beside: photo.filter(is_beside).filter_map(|other| other.sku).collect(),
                has_known_price: scene
                    .price(pack)
                    .is_some_and(|price| rules.costing(price).any(is_of_brand)),
            }
        };
        scene.counted().filter(is_unknown).map(describe).collect()
    }

    /// True if the facing stands in one of `spans`, and its product is not known at all.
    pub fn is_in(&self, spans: &[Span]) -> bool {
        let is_in = |spot| spans.iter().any(|span| span.contains(spot));
        self.pack.sku.is_none() && self.spot.is_some_and(is_in)
    }

    /// True if the facing may be this product. `spans` has the places where planograms want the product.
    pub fn may_be(&self, product: &Product, spans: &[Span], rules: &Rules) -> bool {
        if self.pack.sku == Some(&product.sku) {
            return false;
        }
        let mut candidates = self.pack.facing.candidates.iter();
        if candidates.any(|one| one.sku == product.sku && one.percent >= NEAR) {
            return true;
        }
        if self.pack.brand.is_some_and(|brand| brand != product.brand) {
            return false;
        }
        if self.beside.contains(&product.sku.as_str()) {
            return true;
        }
        // A price tag is for one product. If other facings above this facing's tag are a different product, this facing
        // is that product too.
        let is_another = self.pack.facing.tag.is_some() && !self.beside.is_empty();
        let price = self.price.and_then(|price| rules.agrees(&product.sku, price));
        if self.pack.sku.is_some() || is_another {
            return false;
        }
        (self.is_in(spans) && (self.pack.brand.is_some() || price != Some(false)))
            || match self.pack.brand {
                // A price that no product of the brand should have is just wrong, and excludes none.
                Some(_) => price != Some(false) || !self.has_known_price,
                // The pack's brand may well have been read, but the catalogue cannot say that it is this product's.
                None if product.brand.is_empty() => price != Some(false),
                None => price == Some(true) && self.pack.category == Some(&product.category),
            }
    }
}
