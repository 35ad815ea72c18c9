//! Learns from taught crops which products are one design in several sizes, and how high they are. Start with
//! [`Index::taught`].

use std::collections::{BTreeMap, BTreeSet};

use super::Index;
use crate::catalogue::Product;
use crate::read::{amount_in, median};
use crate::teaching::TaughtCrop;
use crate::visit::Visit;

/// Crops of two products show one design from this likeness on.
const ONE_DESIGN: f32 = 0.76;
/// Two products differ in size if one is this many times as high.
const HIGHER: f64 = 1.15;
/// At most this many of the catalogue's families become one.
const JOINED_MAX: usize = 4;

/// What taught crops say about products that look alike.
#[derive(Clone, Debug, Default)]
pub(super) struct Siblings {
    /// For some of the catalogue's families, all that are one with it. The first gives the name.
    pub joined: BTreeMap<String, Vec<String>>,
    /// For each product, the height in pixels of its whole crops on each photo.
    heights: BTreeMap<String, BTreeMap<(u64, u64), f64>>,
}

impl Index {
    /// This index, with what the visit's crops teach about the candidates on its photos.
    pub(crate) fn taught(&self, visit: &Visit) -> Index {
        let objects = visit
            .photos
            .iter()
            .filter_map(|photo| photo.seen())
            .flat_map(|seen| &seen.objects);
        let wanted = BTreeSet::from_iter(
            objects
                .flat_map(|object| &object.candidates)
                .map(|candidate| &candidate.sku),
        );
        let (mut index, mut crops) = (self.clone(), BTreeMap::<&str, Vec<&TaughtCrop>>::new());
        for crop in visit
            .crops
            .iter()
            .filter(|crop| wanted.contains(&crop.sku) && !crop.appearance.is_cut)
        {
            crops.entry(&crop.sku).or_default().push(crop);
            let photos = index.siblings.heights.entry(crop.sku.clone()).or_default();
            photos.insert(
                (crop.place.job, crop.place.task),
                crop.place.area.height().max(1).into(),
            );
        }
        let products = crops
            .iter()
            .filter_map(|(sku, crops)| Some((self.catalogue.product(sku)?, crops)));
        let products = Vec::from_iter(
            products.filter(|(product, _)| product.family.is_empty() && !product.brand.is_empty()),
        );
        for (at, (one, ours)) in products.iter().enumerate() {
            for (other, theirs) in products[..at]
                .iter()
                .filter(|(other, _)| other.brand == one.brand)
            {
                let is_alike = |crop: &&TaughtCrop| {
                    theirs
                        .iter()
                        .any(|their| crop.appearance.likeness(&their.appearance) >= ONE_DESIGN)
                };
                if ours.iter().any(is_alike) && index.differ_in_size(one, other) {
                    index
                        .siblings
                        .join([one, other].map(|product| self.family(&product.sku).unwrap_or_default()));
                }
            }
        }
        index
    }

    /// How many times as high as `other` a product is, on the photos from which both were taught.
    pub(crate) fn taught_ratio(&self, product: &Product, other: &Product) -> Option<f64> {
        let (ours, theirs) = (
            self.siblings.heights.get(&product.sku)?,
            self.siblings.heights.get(&other.sku)?,
        );
        median(
            ours.iter()
                .filter_map(|(photo, height)| Some(height / theirs.get(photo)?)),
        )
    }

    fn differ_in_size(&self, one: &Product, other: &Product) -> bool {
        match [one, other].map(|product| amount_in(&product.size).or_else(|| amount_in(&product.name))) {
            [Some((ours, _)), Some((theirs, _))] => ours.max(theirs) / ours.min(theirs) >= HIGHER.powi(2),
            _ => self
                .taught_ratio(one, other)
                .is_some_and(|ratio| ratio.max(ratio.recip()) >= HIGHER),
        }
    }
}

impl Siblings {
    fn join(&mut self, families: [&str; 2]) {
        let members = families.map(|family| {
            self.joined
                .get(family)
                .cloned()
                .unwrap_or_else(|| vec![family.to_owned()])
        });
        let all = Vec::from_iter(BTreeSet::from_iter(members.concat()));
        if all.len() <= JOINED_MAX {
            self.joined
                .extend(all.iter().map(|family| (family.clone(), all.clone())));
        }
    }
}
