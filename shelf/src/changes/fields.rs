//! Which fields of a changed item differ. Start with [`Compared`].

use crate::catalogue::{DisplayRule, MustStock, Place, Planogram, PriceRule, Product, Store, Target};
use crate::import::Field;

pub(super) trait Compared {
    /// The fields that differ between the old and the new rows of one item. A rule has a row for each period.
    fn differences(old: &[&Self], new: &[&Self]) -> Vec<Field>;
}

/// Implements [`Compared`] from pairs of a field and the member that holds it.
macro_rules! compared {
    ($item:ty: $($field:ident = $($member:ident).+),+) => {
        impl Compared for $item {
            fn differences(old: &[&Self], new: &[&Self]) -> Vec<Field> {
                let all = [$(differs(old, new, |one| &one.$($member).+).then_some(Field::$field)),+];
                all.into_iter().flatten().collect()
            }
        }
    };
}

/// A further row with the same value is no difference.
fn differs<T, V: PartialEq>(old: &[&T], new: &[&T], value: impl Fn(&T) -> &V) -> bool {
    let mut before: Vec<&V> = old.iter().copied().map(&value).collect();
    let mut after: Vec<&V> = new.iter().copied().map(&value).collect();
    if before.len() != after.len() {
        before.dedup();
        after.dedup();
    }
    before != after
}

compared!(Product: Sku = other_skus, Gtin = gtin, Name = name, Brand = brand, Manufacturer = manufacturer,
    Category = category, Size = size, Width = width_mm, Height = height_mm, Own = own, Aliases = aliases,
    Family = family, Picture = pictures);
compared!(Store: Name = name, Chain = chain, Channel = channel, SalesRegion = sales_region,
    StoreGroup = store_group, Rep = rep, Address = address, City = city, Planogram = planograms);
compared!(MustStock: MinFacings = min_facings, Priority = priority, From = period.from, To = period.to);
compared!(PriceRule: Price = price, Tolerance = tolerance, Currency = currency, From = period.from,
    To = period.to);
compared!(Target: FacingShare = facing_share, Weight = weight);
compared!(DisplayRule: Brand = brand, Displays = displays, MaterialKind = kind, From = period.from, To = period.to);
compared!(Place: Bay = bay, Shelf = shelf, Position = position, Sku = sku, Facings = facings);

impl Compared for Planogram {
    fn differences(old: &[&Self], new: &[&Self]) -> Vec<Field> {
        let before = Vec::from_iter(old.iter().flat_map(|one| &one.places));
        let after = Vec::from_iter(new.iter().flat_map(|one| &one.places));
        Place::differences(&before, &after)
    }
}
