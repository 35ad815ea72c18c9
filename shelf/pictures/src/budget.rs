//! Decides which pictures a product ends up with: within the limits, and when some cannot be read.

use std::collections::{BTreeMap, BTreeSet};

use rebound_shelf::catalogue::{Catalogue, PICTURES_MAX};

use crate::FoundPictures;

/// Maximum number of pack shots of one product.
const OF_PRODUCT_MAX: usize = 20;

/// Turns the pictures beyond the limits into problems. A product keeps room for as many as it has. Then every product
/// gets a first picture before any gets a second, and products that reports ask for come before the others.
pub fn limit(catalogue: &Catalogue, found: &mut FoundPictures) {
    let places = catalogue
        .planograms
        .iter()
        .flat_map(|planogram| &planogram.places);
    let rules = catalogue.must_stock.iter().map(|rule| &rule.sku);
    let wanted: BTreeSet<&String> = rules.chain(places.map(|place| &place.sku)).collect();
    let mut wishes = Vec::new();
    let mut granted = BTreeMap::new();
    for (sku, pictures) in catalogue.pictures() {
        let count = found.pictures.get(sku).map_or(0, Vec::len);
        let is_foreign = catalogue.product(sku).is_some_and(|product| !product.own);
        let more = pictures.len()..count.min(OF_PRODUCT_MAX);
        wishes.extend(more.map(|at| (at, !wanted.contains(sku), is_foreign, sku)));
        granted.insert(sku, pictures.len());
    }
    wishes.sort_unstable();
    wishes.truncate(PICTURES_MAX.saturating_sub(catalogue.picture_count()));
    granted.extend(wishes.into_iter().map(|(at, .., sku)| (sku, at + 1)));
    for (sku, sources) in &mut found.pictures {
        let count = granted.get(sku).copied().unwrap_or_default().min(sources.len());
        let why = if count >= OF_PRODUCT_MAX {
            format!("is left out: a product may have {OF_PRODUCT_MAX} pictures")
        } else {
            format!("is left out: an environment may have {PICTURES_MAX} pictures")
        };
        let problems = sources.drain(count..).map(|source| source.problem(sku, &why));
        found.problems.extend(problems);
    }
}

/// A product's pictures after an import. `new` has `None` for each picture that could not be read: an `old` one stays
/// in its place. If none could be read, all old ones stay.
pub fn replace(old: &[String], new: Vec<Option<String>>) -> Vec<String> {
    if new.iter().all(Option::is_none) {
        return old.to_vec();
    }
    let mut left: Vec<&String> = old
        .iter()
        .filter(|old| !new.iter().flatten().any(|new| new == *old))
        .collect();
    let mut pictures = Vec::new();
    for (at, digest) in new.into_iter().enumerate() {
        let stand_in = || {
            let same_place = left.iter().position(|one| Some(*one) == old.get(at));
            (!left.is_empty()).then(|| left.remove(same_place.unwrap_or(0)).clone())
        };
        pictures.extend(
            digest
                .or_else(stand_in)
                .filter(|digest| !pictures.contains(digest)),
        );
    }
    pictures
}

#[cfg(test)]
mod tests {
    use rebound_shelf::catalogue::Product;

    use super::*;
    use crate::Source;

    #[test]
    fn a_picture_that_cannot_be_read_leaves_the_old_one() {
        for (old, new, wanted) in [
            ("ab", "c", "c"),
            ("ab", "?", "ab"),
            ("ab", "c?", "cb"),
            ("ab", "?c", "ac"),
            ("ab", "b?", "ba"),
            ("a", "?a", "a"),
            ("", "?cc", "c"),
        ] {
            let old: Vec<String> = old.chars().map(String::from).collect();
            let digests = new
                .chars()
                .map(|digest| (digest != '?').then(|| digest.to_string()));
            assert_eq!(replace(&old, digests.collect()).concat(), wanted, "{old:?} {new}");
        }
    }

    /// Imports pictures for products `(has, wants, own)`. Returns how many each may read, and the problems.
    fn limited(products: &[(usize, usize, bool)]) -> (Vec<usize>, Vec<String>) {
        let (mut catalogue, mut found) = (Catalogue::default(), FoundPictures::default());
        for (sku, (has, wants, own)) in products.iter().copied().enumerate() {
            catalogue.products.push(Product {
                sku: sku.to_string(),
                own,
                pictures: vec![String::new(); has],
                ..Product::default()
            });
            let sources = (0..wants).map(|at| Source::File(format!("{sku}_{at}").into()));
            found.pictures.insert(sku.to_string(), sources.collect());
        }
        limit(&catalogue, &mut found);
        let problems = found
            .problems
            .iter()
            .map(|one| format!("{} {}", one.picture, one.problem));
        (
            found.pictures.values().map(Vec::len).collect(),
            problems.collect(),
        )
    }

    #[test]
    fn first_pictures_of_own_products_get_the_last_room() {
        let (counts, problems) = limited(&[
            (PICTURES_MAX - 3, 0, true),
            (0, 1, false),
            (0, 2, true),
            (2, 2, false),
        ]);
        assert_eq!(counts, [0, 0, 1, 2]);
        assert_eq!(problems.len(), 2);
        assert_eq!(
            problems[0],
            "1_0 is left out: an environment may have 20000 pictures"
        );
        let (counts, problems) = limited(&[(1, 21, true)]);
        assert_eq!(counts, [20]);
        assert_eq!(problems, ["0_20 is left out: a product may have 20 pictures"]);
    }
}
