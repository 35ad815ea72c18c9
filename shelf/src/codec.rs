//! Catalogues as servers store them and clients send them. Start with [`encode`] and [`decode`].
//!
//! An encoded catalogue is one byte with the format, and then frames. Each frame is a value in postcard's encoding,
//! compressed with deflate in zlib's frame, whose checksum finds damage:
//!
//! 1. a tuple of the language and the lists that all versions know;
//! 2. the list of displays;
//! 3. the products' pictures: one list of digests for each product, in the order of the products;
//! 4. the stores' regions and groups, the rules that name one, and the products' other numbers;
//! 5. the products' stated families, and the pairs of pictures that look alike;
//! 6. the stores' reps, addresses and cities;
//! 7. the rules for promotional material, and its pictures.
//!
//! Frames at the end are left out if they say nothing.
//!
//! Servers keep these bytes, so every later version must read them. [`decode`] skips frames that it does not know. So a
//! new list gets a frame of its own at the end, and earlier versions read the rest of the catalogue. If such a version
//! also writes the catalogue, the new list is gone.
//!
//! Postcard stores neither the names of fields nor where a struct ends, so any change to a type within the lists is a
//! new format, also a new field. To make one, keep a copy of the old types for the old format in [`decode`], turn them
//! into the new ones, and encode in the new format only when all servers can read it. A new variant at the end of an
//! enum needs no new format, but old servers refuse catalogues that have it.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::bufread::ZlibDecoder;
use flate2::write::ZlibEncoder;
use postcard::de_flavors::{Flavor, Slice, UnexpectedEnd};
use rebound_memory::{Checked, checkpoint};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::catalogue::{
    Catalogue, DisplayRule, MustStock, PICTURES_MAX, PLACES_MAX, PRODUCTS_MAX, PriceRule, RULES_MAX,
    STORES_MAX, Scope, TARGETS_MAX,
};

/// The format that [`encode`] writes.
const FORMAT: u8 = 1;
/// Maximum number of bytes of an inflated frame. The limits of an import keep each catalogue below it.
const INFLATED_MAX: u64 = 1 << 30;

/// Why encoded bytes are not a catalogue.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("the catalogue is in format {0}, which this version does not know; update this program")]
    Format(u8),
    #[error("the catalogue has more than {} MiB", INFLATED_MAX >> 20)]
    TooLarge,
    #[error("the catalogue has {0} pictures, and an environment may have {PICTURES_MAX}")]
    TooManyPictures(usize),
    #[error("the catalogue is damaged: {0}")]
    Damaged(String),
}

/// Encodes a catalogue. Equal catalogues give equal bytes.
pub fn encode(catalogue: &Catalogue) -> Vec<u8> {
    let Catalogue {
        language,
        products,
        stores,
        must_stock,
        prices,
        planograms,
        targets,
        displays,
        material_pictures,
        alike,
    } = catalogue;
    let materials = displays.iter().filter(|rule| !rule.material.is_empty());
    let materials = Vec::from_iter(materials.map(|rule| (rule, &rule.material, &rule.kind)));
    let (must_stock, group_must_stock) = split(must_stock, |rule| &rule.scope);
    let (prices, group_prices) = split(prices, |rule| &rule.scope);
    let (displays, group_displays) = split(displays.iter().filter(|rule| rule.material.is_empty()), |rule| {
        &rule.scope
    });
    let groups = stores
        .iter()
        .map(|store| [&store.sales_region, &store.store_group]);
    let groups: Vec<_> = groups.collect();
    let other_skus: Vec<_> = products.iter().map(|product| &product.other_skus).collect();
    let families: Vec<_> = products.iter().map(|product| &product.family).collect();
    let sixth = Vec::from_iter(
        stores
            .iter()
            .map(|store| [&store.rep, &store.address, &store.city]),
    );
    let has_sixth = !materials.is_empty() || sixth.iter().flatten().any(|text| !text.is_empty());
    let has_fifth = has_sixth || !alike.is_empty() || families.iter().any(|family| !family.is_empty());
    let has_fourth = has_fifth
        || groups.iter().flatten().any(|name| !name.is_empty())
        || other_skus.iter().any(|skus| !skus.is_empty())
        || group_must_stock.len() + group_prices.len() + group_displays.len() > 0;
    let has_third = has_fourth || catalogue.picture_count() > 0;

    let first = (
        language, products, stores, must_stock, prices, planograms, targets,
    );
    let mut encoded = add_frame(vec![FORMAT], &first);
    if has_third || !displays.is_empty() {
        encoded = add_frame(encoded, &displays);
    }
    if has_third {
        let pictures: Vec<_> = products.iter().map(|product| &product.pictures).collect();
        encoded = add_frame(encoded, &pictures);
    }
    if has_fourth {
        let fourth = (groups, group_must_stock, group_prices, group_displays, other_skus);
        encoded = add_frame(encoded, &fourth);
    }
    if has_fifth {
        encoded = add_frame(encoded, &(families, alike));
    }
    if has_sixth {
        encoded = add_frame(encoded, &sixth);
    }
    if !materials.is_empty() {
        encoded = add_frame(encoded, &(materials, material_pictures));
    }
    encoded
}

/// The rules that all versions can read, and those for a group or region. The latter come last in a sorted list.
fn split<'a, R>(rules: impl IntoIterator<Item = &'a R>, scope: fn(&R) -> &Scope) -> (Vec<&'a R>, Vec<&'a R>) {
    rules
        .into_iter()
        .partition(|rule| !matches!(scope(rule), Scope::Group(_) | Scope::Region(_)))
}

fn add_frame(encoded: Vec<u8>, content: &impl Serialize) -> Vec<u8> {
    let bytes = postcard::to_vec(content).expect("postcard can write all types of a catalogue");
    let mut encoder = ZlibEncoder::new(encoded, Compression::default());
    let written = encoder.write_all(&bytes).and_then(|()| encoder.finish());
    written.expect("writing to memory does not fail")
}

/// Decodes a catalogue.
///
/// # Errors
///
/// If the bytes are damaged, too many or from a later version.
pub fn decode(encoded: &[u8]) -> Result<Catalogue, DecodeError> {
    let Some((&format, mut rest)) = encoded.split_first() else {
        return Err(DecodeError::Damaged("it is empty".into()));
    };
    if format != FORMAT {
        return Err(DecodeError::Format(format));
    }
    let (language, products, stores, must_stock, prices, planograms, targets) = take_frame(&mut rest)?;
    let mut catalogue = Catalogue {
        language,
        products,
        stores,
        must_stock,
        prices,
        planograms,
        targets,
        displays: if rest.is_empty() {
            Vec::new()
        } else {
            take_frame(&mut rest)?
        },
        ..Catalogue::default()
    };
    if !rest.is_empty() {
        add_pictures(&mut catalogue, take_frame(&mut rest)?)?;
    }
    if !rest.is_empty() {
        add_fourth(&mut catalogue, take_frame(&mut rest)?)?;
    }
    if !rest.is_empty() {
        let families: Vec<String>;
        (families, catalogue.alike) = take_frame(&mut rest)?;
        if families.len() != catalogue.products.len() {
            return Err(DecodeError::Damaged(
                "its families do not fit its products".into(),
            ));
        }
        for (product, family) in catalogue.products.iter_mut().zip(families) {
            product.family = family;
        }
    }
    if !rest.is_empty() {
        let sixth: Vec<[String; 3]> = take_frame(&mut rest)?;
        if sixth.len() != catalogue.stores.len() {
            return Err(DecodeError::Damaged("its addresses do not fit its stores".into()));
        }
        for (store, texts) in catalogue.stores.iter_mut().zip(sixth) {
            [store.rep, store.address, store.city] = texts;
        }
    }
    if !rest.is_empty() {
        let materials: Vec<(DisplayRule, String, String)>;
        (materials, catalogue.material_pictures) = take_frame(&mut rest)?;
        let rules = materials.into_iter().map(|(rule, material, kind)| DisplayRule {
            material,
            kind,
            ..rule
        });
        catalogue.displays.extend(rules);
        catalogue.displays.sort_unstable();
    }
    check_pictures(&catalogue)?;
    if !is_valid(&catalogue) {
        return Err(DecodeError::Damaged(
            "its lists are too long or not sorted".into(),
        ));
    }
    // Lists double while they are read, and their spare room would count against the budget of memory.
    catalogue.products.shrink_to_fit();
    catalogue.must_stock.shrink_to_fit();
    catalogue.prices.shrink_to_fit();
    catalogue.displays.shrink_to_fit();
    Ok(catalogue)
}

/// Each store's region and group, the three lists of rules that name one, and each product's other numbers.
type FourthFrame = (
    Vec<[String; 2]>,
    Vec<MustStock>,
    Vec<PriceRule>,
    Vec<DisplayRule>,
    Vec<Vec<String>>,
);

fn add_fourth(catalogue: &mut Catalogue, frame: FourthFrame) -> Result<(), DecodeError> {
    let (groups, must_stock, prices, displays, other_skus) = frame;
    if groups.len() != catalogue.stores.len() || other_skus.len() != catalogue.products.len() {
        let why = "its groups or other numbers do not fit its stores or products";
        return Err(DecodeError::Damaged(why.into()));
    }
    for (store, names) in catalogue.stores.iter_mut().zip(groups) {
        [store.sales_region, store.store_group] = names;
    }
    for (product, skus) in catalogue.products.iter_mut().zip(other_skus) {
        product.other_skus = skus;
    }
    catalogue.must_stock.extend(must_stock);
    catalogue.prices.extend(prices);
    catalogue.displays.extend(displays);
    Ok(())
}

/// Gives each product its list of pictures.
fn add_pictures(catalogue: &mut Catalogue, pictures: Vec<Vec<String>>) -> Result<(), DecodeError> {
    if pictures.len() != catalogue.products.len() {
        return Err(DecodeError::Damaged(
            "its pictures are not one list of SHA-256 digests for each product".into(),
        ));
    }
    for (product, pictures) in catalogue.products.iter_mut().zip(pictures) {
        product.pictures = pictures;
    }
    Ok(())
}

fn check_pictures(catalogue: &Catalogue) -> Result<(), DecodeError> {
    let is_digest = |text: &String| {
        text.len() == 64
            && text
                .bytes()
                .all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
    };
    if !catalogue
        .pictures()
        .flat_map(|(_, pictures)| pictures)
        .all(is_digest)
    {
        return Err(DecodeError::Damaged(
            "its pictures are not all SHA-256 digests".into(),
        ));
    }
    match catalogue.picture_count() {
        0..=PICTURES_MAX => Ok(()),
        count => Err(DecodeError::TooManyPictures(count)),
    }
}

/// Reads the next frame, and advances `encoded` past it.
fn take_frame<T: DeserializeOwned>(encoded: &mut &[u8]) -> Result<T, DecodeError> {
    let bytes = inflate(encoded, INFLATED_MAX)?;
    let mut decoder = postcard::Deserializer::from_flavor(CheckedSlice(Slice::new(&bytes)));
    let content = T::deserialize(&mut decoder);
    match content.and_then(|content| decoder.finalize().map(|rest| (content, rest))) {
        Ok((content, [])) => Ok(content),
        Ok(_) => Err(DecodeError::Damaged("a list is longer than it says".into())),
        Err(error) => Err(DecodeError::Damaged(error.to_string())),
    }
}

/// Input for postcard with a checkpoint at each length and number: one byte may become an empty text of 24.
struct CheckedSlice<'a>(Slice<'a>);

impl<'a> Flavor<'a> for CheckedSlice<'a> {
    type Remainder = &'a [u8];
    type PopError = UnexpectedEnd;
    type FinalizeError = !;

    fn pop(&mut self) -> Result<u8, UnexpectedEnd> {
        checkpoint();
        self.0.pop()
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }

    fn try_take_n(&mut self, count: usize) -> Result<&'a [u8], UnexpectedEnd> {
        self.0.try_take_n(count)
    }

    fn finalize(self) -> Result<&'a [u8], !> {
        self.0.finalize()
    }
}

fn inflate(encoded: &mut &[u8], max: u64) -> Result<Vec<u8>, DecodeError> {
    let mut bytes = Vec::new();
    let read = Checked(ZlibDecoder::new(encoded))
        .take(max + 1)
        .read_to_end(&mut bytes);
    match read {
        Ok(size) if size as u64 > max => Err(DecodeError::TooLarge),
        Ok(_) => Ok(bytes),
        Err(error) => Err(DecodeError::Damaged(error.to_string())),
    }
}

/// True if a catalogue is within its size limits, and its lists are sorted as look-ups require.
fn is_valid(catalogue: &Catalogue) -> bool {
    let places = catalogue
        .planograms
        .iter()
        .map(|planogram| planogram.places.len());
    catalogue.products.len() <= PRODUCTS_MAX
        && catalogue.stores.len() <= STORES_MAX
        && catalogue.must_stock.len() <= RULES_MAX
        && catalogue.prices.len() <= RULES_MAX
        && places.sum::<usize>() <= PLACES_MAX
        && catalogue.targets.len() <= TARGETS_MAX
        && catalogue.displays.len() <= RULES_MAX
        && catalogue.products.is_sorted_by(|a, b| a.sku < b.sku)
        && catalogue.stores.is_sorted_by(|a, b| a.store < b.store)
        && catalogue.planograms.is_sorted_by(|a, b| a.name < b.name)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use jiff::civil::date;

    use super::*;
    use crate::catalogue::{Period, Place, Planogram, Product, Store, Target};
    use crate::language::Language;
    use crate::price::Price;

    /// A catalogue with a value in every field of the first two frames.
    fn catalogue() -> Catalogue {
        let period = Period {
            from: Some(date(2026, 3, 1)),
            to: None,
        };
        Catalogue {
            language: Language::German,
            products: vec![Product {
                sku: "0012".into(),
                gtin: "4006381333931".into(),
                name: "Müsli".into(),
                brand: "Kölln".into(),
                manufacturer: "Kölln AG".into(),
                category: "Cereals".into(),
                size: "500 g".into(),
                width_mm: 142,
                height_mm: 230,
                own: true,
                aliases: vec!["Muesli".into()],
                ..Product::default()
            }],
            stores: vec![Store {
                store: "7".into(),
                name: "Harbour".into(),
                chain: "Acme".into(),
                channel: "supermarket".into(),
                planograms: vec!["Breakfast".into()],
                ..Store::default()
            }],
            must_stock: vec![MustStock {
                scope: Scope::Channel("supermarket".into()),
                sku: "0012".into(),
                min_facings: 2,
                priority: 1,
                period,
            }],
            prices: vec![PriceRule {
                scope: Scope::Store("7".into()),
                sku: "0012".into(),
                price: Price(299),
                tolerance: Price(10),
                currency: "EUR".into(),
                period,
            }],
            planograms: vec![Planogram {
                name: "Breakfast".into(),
                places: vec![Place {
                    bay: 1,
                    shelf: 2,
                    position: 3,
                    sku: "0012".into(),
                    facings: 4,
                }],
            }],
            targets: vec![Target {
                category: "Cereals".into(),
                brand: "Kölln".into(),
                facing_share: 250,
                weight: 2,
            }],
            displays: vec![DisplayRule {
                scope: Scope::Chain("Acme".into()),
                brand: "Kölln".into(),
                displays: 2,
                period,
                ..DisplayRule::default()
            }],
            ..Catalogue::default()
        }
    }

    fn with_pictures(count: usize) -> Catalogue {
        let mut catalogue = catalogue();
        catalogue.products[0].pictures = (0..count).map(|number| format!("{number:064x}")).collect();
        catalogue
    }

    /// A catalogue with a value in every field of the first four frames.
    fn with_groups() -> Catalogue {
        let mut catalogue = with_pictures(1);
        catalogue.products[0].other_skus = vec!["13".into()];
        catalogue.stores[0].sales_region = "North".into();
        catalogue.stores[0].store_group = "Large".into();
        catalogue.must_stock.push(MustStock {
            scope: Scope::Group("Large".into()),
            ..catalogue.must_stock[0].clone()
        });
        catalogue.prices.push(PriceRule {
            scope: Scope::Region("North".into()),
            ..catalogue.prices[0].clone()
        });
        catalogue.displays.push(DisplayRule {
            scope: Scope::Group("Large".into()),
            ..catalogue.displays[0].clone()
        });
        catalogue
    }

    fn with_families() -> Catalogue {
        let mut catalogue = with_groups();
        catalogue.products[0].family = "Oat".into();
        catalogue.alike.insert(["a".into(), "b".into()]);
        catalogue
    }

    fn with_addresses() -> Catalogue {
        let mut catalogue = with_families();
        let store = &mut catalogue.stores[0];
        [store.rep, store.address, store.city] = ["r", "a", "c"].map(str::to_owned);
        catalogue
    }

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
            .collect()
    }

    /// The content of all frames.
    fn content(encoded: &[u8]) -> Vec<Vec<u8>> {
        let mut rest = &encoded[1..];
        let mut frames = Vec::new();
        while !rest.is_empty() {
            frames.push(inflate(&mut rest, INFLATED_MAX).unwrap());
        }
        frames
    }

    #[test]
    fn catalogues_that_servers_have_stored_can_always_be_read() {
        // Never change these bytes. If this test fails, the format has changed: see the top of this file.
        let lists = concat!(
            "01789c63646431303034e23531303033b630343636b6343664f33dbca7382793cdfbf0b69c9c3c4e08a5e0e8ceee9c5a949a",
            "9853cc6a6a60a090dec7f88c919191cdb73415a89691d19cdd23b12829bfb488c531393795bbb8b420b52837b1283bb58491",
            "d309a82d3b2db1b884911159026c351323239791819199ae81b1ae8121032333a339587c351317b36b6810aa24b2494ccc60",
            "752c8c306741ddfb8b91090000cb3970",
        );
        let displays = "789c636462714cce4d65f33ebc2d27278f8991cbc8c0c84cd7c058d7c090010066060683";
        let pictures = "789c63647430a010000097170c43";
        let groups = concat!(
            "789c6364f5cb2f2ac960f5492c4a4f656481d02c060686464c8c8c5c46064666ba06c6ba06860c8c",
            "ac109560b9d54c5cccaea141a80aa09ad9bc0f6fcbc9c9634295646432340600fda4168c"
        );
        let families = "789c6364f64f2c61644c644c0200099601ef";
        let addresses = "789c63642c624c644c060003da013b";
        let without_displays = Catalogue {
            displays: Vec::new(),
            ..catalogue()
        };
        for (stored, catalogue) in [
            (bytes(lists), without_displays),
            (bytes(&[lists, displays].concat()), catalogue()),
            (bytes(&[lists, displays, pictures].concat()), with_pictures(1)),
            // The first three frames are the same, so versions that know only those read the rest of the catalogue.
            (
                bytes(&[lists, displays, pictures, groups].concat()),
                with_groups(),
            ),
            (
                bytes(&[lists, displays, pictures, groups, families].concat()),
                with_families(),
            ),
            (
                bytes(&[lists, displays, pictures, groups, families, addresses].concat()),
                with_addresses(),
            ),
        ] {
            assert_eq!(decode(&stored).unwrap(), catalogue);
            // The current code must produce the same content as the stored bytes. Only the compression may differ.
            assert_eq!(content(&encode(&catalogue)), content(&stored));
        }
    }

    #[test]
    fn lists_of_a_later_version_are_skipped() {
        let mut catalogue = with_addresses();
        catalogue.displays[0].material = "Poster".into();
        let encoded = add_frame(encode(&catalogue), &"a list that nobody knows yet");
        assert_eq!(decode(&encoded).unwrap(), catalogue);
    }

    #[test]
    fn pictures_need_no_displays_and_are_checked() {
        let mut full = with_pictures(PICTURES_MAX);
        full.displays.clear();
        assert_eq!(decode(&encode(&full)).unwrap(), full);
        let error = |catalogue: &Catalogue| decode(&encode(catalogue)).unwrap_err().to_string();
        assert_eq!(
            error(&with_pictures(PICTURES_MAX + 1)),
            "the catalogue has 20001 pictures, and an environment may have 20000"
        );
        full.products[0].pictures = vec!["../other".into()];
        assert!(error(&full).contains("SHA-256"));
    }

    #[test]
    fn what_is_not_a_catalogue_says_why() {
        // Leave out the displays, so that there is only one frame. With two frames, truncating the bytes after the
        // first would leave a valid catalogue.
        let encoded = encode(&Catalogue {
            displays: Vec::new(),
            ..catalogue()
        });
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(&[]), "the catalogue is damaged: it is empty");
        assert!(error(&[&[9], &encoded[1..]].concat()).contains("format 9"));
        for at in 1..encoded.len() {
            assert!(
                error(&encoded[..at]).starts_with("the catalogue is damaged"),
                "{at}"
            );
            let mut changed = encoded.clone();
            changed[at] ^= 1;
            assert!(
                decode(&changed).is_err_and(|error| matches!(error, DecodeError::Damaged(_))),
                "{at}"
            );
        }
        let mut unsorted = catalogue();
        unsorted.products.push(Product::default());
        assert_eq!(
            error(&encode(&unsorted)),
            "the catalogue is damaged: its lists are too long or not sorted"
        );
    }

    #[test]
    fn decoding_stops_at_the_limit() {
        let encoded = encode(&catalogue());
        let size = content(&encoded)[0].len() as u64;
        assert!(inflate(&mut &encoded[1..], size).is_ok());
        assert_matches!(inflate(&mut &encoded[1..], size - 1), Err(DecodeError::TooLarge));
    }
}
