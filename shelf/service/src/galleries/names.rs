//! The names of products in a gallery. They let a recogniser name packs of products that have no picture.

use std::collections::BTreeSet;

use rebound_proto::v1;
use rebound_service::backend::{Digest, NodeError};
use rebound_shelf::catalogue::{Catalogue, PICTURES_MAX, Product};

use super::{Basis, Galleries, GalleryError, Key, orders};

/// Maximum number of names in a gallery.
const NAMES_MAX: usize = 5_000;
/// Longest name, in bytes. The rest is cut off.
const NAME_BYTES_MAX: usize = 400;
/// How many new names one order describes. Each takes about 0.15 s, and a new picture must wait for the order's end.
const STEP: u32 = 100;
pub(super) const STEP_WHILE_PHOTOS_WAIT: u32 = 20;

impl Galleries {
    /// The order to add names to the gallery that is `ready`, with the lease. `None` if it lacks none, another worker
    /// has the lease, or the pictures have changed: these go first.
    pub(super) async fn more_names(
        &self,
        key: &Key,
        claim: &v1::Claim,
        ready: &str,
    ) -> Result<Option<v1::BuildGallery>, GalleryError> {
        if self.with(key, |one| one.lease.is_some()) {
            return Ok(None);
        }
        let pointer = self.pointer(key).await?;
        let Some(pointer) = pointer.filter(|one| one.gallery.names_left > 0 && one.gallery.digest == ready)
        else {
            return Ok(None);
        };
        self.check_stored(&key.0, &pointer.gallery).await?;
        let covers = self.node.status().status.applied;
        let version = self.pictures.version(&key.0).await?;
        if !pointer.basis.is_current(version) || !self.lease(key, claim, covers) {
            return Ok(None);
        }
        let (mut pictures, crops) = orders(self.pictures.used(&key.0).await?);
        pictures.extend(self.names(&key.0, pictures.len()).await?);
        Ok(Some(v1::BuildGallery {
            basis: Basis::of(version, pointer.basis.catalogue, &pictures, crops.is_empty())
                .to_json()
                .into(),
            previous: pointer.gallery.digest,
            pictures,
            layered: true,
            names_step: STEP,
            previous_serves: true,
        }))
    }

    /// The names for a gallery that has this many pictures.
    pub(super) async fn names(
        &self,
        environment: &str,
        pictures: usize,
    ) -> Result<Vec<v1::GalleryPicture>, NodeError> {
        let index = self.catalogues.newest_index(environment).await?;
        let names = self
            .threads
            .in_turn(environment, move || names(index.catalogue(), pictures));
        Ok(names.await?)
    }
}

/// Products in must-stock lists and planograms come first, then the customer's own.
fn names(catalogue: &Catalogue, pictures: usize) -> Vec<v1::GalleryPicture> {
    let places = catalogue.planograms.iter().flat_map(|one| &one.places);
    let rules = catalogue.must_stock.iter().map(|rule| &rule.sku);
    let wanted: BTreeSet<&String> = rules.chain(places.map(|place| &place.sku)).collect();
    let mut products: Vec<&Product> = catalogue.products.iter().collect();
    products.sort_by_cached_key(|product| (!wanted.contains(&product.sku), !product.own));
    let named = products.into_iter().filter_map(|product| {
        let mut name = product.caption();
        name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
        (!name.is_empty()).then(|| v1::GalleryPicture {
            sku: product.sku.clone(),
            digest: Digest::of(name.as_bytes()).to_string(),
            crop: false,
            name,
        })
    });
    named
        .take(NAMES_MAX.min(PICTURES_MAX.saturating_sub(pictures)))
        .collect()
}

#[cfg(test)]
mod tests {
    use rebound_shelf::catalogue::MustStock;

    use super::*;

    #[test]
    fn the_names_that_reports_need_get_the_room_that_pictures_leave() {
        let products = [
            ("1", "Rival", false),
            ("2", "", true),
            ("3", "Own", true),
            ("4", "Listed", false),
        ];
        let product = |(sku, name, own): (&str, &str, bool)| Product {
            sku: sku.into(),
            name: name.into(),
            own,
            ..Product::default()
        };
        let catalogue = Catalogue {
            products: products.map(product).into(),
            must_stock: vec![MustStock {
                scope: Default::default(),
                sku: "4".into(),
                min_facings: 1,
                priority: 0,
                period: Default::default(),
            }],
            ..Catalogue::default()
        };
        let beside = |pictures| Vec::from_iter(names(&catalogue, pictures).into_iter().map(|one| one.name));
        assert_eq!(beside(0), ["Listed", "Own", "Rival"]);
        assert_eq!(beside(PICTURES_MAX - 1), ["Listed"]);
    }
}
