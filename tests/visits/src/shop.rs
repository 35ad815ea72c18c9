//! What the tenants sell, and photos of it. Both use the same ids for everything. Only names and pictures tell whose a
//! thing is.

use bytes::Bytes;
use rand::{Rng, RngExt as _};
use rebound_service::backend::Digest;
use rebound_shelf::catalogue::{Catalogue, MustStock, Product, Store};
use serde_json::{Value, json};

pub const TENANTS: [&str; 2] = ["north", "south"];
pub const STORES: u32 = 3;
const PRODUCTS: u32 = 8;
/// A JPEG's start, and an empty header of its scan.
const JPEG: &[u8] = b"\xff\xd8\xff\xda\x00\x02";

pub fn rival(tenant: &str) -> &'static str {
    TENANTS[usize::from(tenant == TENANTS[0])]
}

/// A JPEG, as far as a server looks.
pub fn picture(text: &str) -> Bytes {
    [JPEG, text.as_bytes()].concat().into()
}

/// A revision of a tenant's catalogue, and its pack shots. Each revision has one new picture.
pub fn catalogue(tenant: &str, revision: u64) -> (Catalogue, Vec<Bytes>) {
    let (mut catalogue, mut shots) = (Catalogue::default(), Vec::new());
    for number in 0..PRODUCTS {
        let name = format!("{tenant} crisps {number}");
        let shot = picture(&format!("{name} {}", if number == 0 { revision } else { 0 }));
        catalogue.products.push(Product {
            sku: number.to_string(),
            name,
            brand: format!("{tenant} brand {}", number % 3),
            category: "crisps".to_owned(),
            own: true,
            pictures: vec![Digest::of(&shot).to_string()],
            ..Product::default()
        });
        catalogue.must_stock.push(MustStock {
            scope: Default::default(),
            sku: number.to_string(),
            min_facings: 1 + (number + revision as u32) % 3,
            priority: 1,
            period: Default::default(),
        });
        shots.push(shot);
    }
    catalogue.stores.extend((0..STORES).map(|number| Store {
        store: number.to_string(),
        name: format!("{tenant} store {number}"),
        ..Store::default()
    }));
    (catalogue, shots)
}

/// A photo of two shelves, unlike any other. Its pixels are the JSON that a recogniser would make of it.
pub fn photo(tenant: &str, rng: &mut impl Rng) -> Bytes {
    let mut objects = Vec::new();
    for group in 0..4 {
        let (sku, score) = (
            rng.random_range(0..PRODUCTS),
            rng.random_range(0.05..1.1_f64).min(0.99),
        );
        for facing in 0..2 {
            let (left, top) = (100 + (group % 2 * 2 + facing) * 200, 100 + group / 2 * 400);
            // A report takes two photos with the same boxes for one.
            let left = left + rng.random_range(0..8);
            objects.push(json!({
                "class": "product", "confidence": 0.9, "box": [left, top, left + 190, top + 300], "group": group,
                "candidates": [{"sku": sku.to_string(), "score": score}],
            }));
        }
    }
    photo_of(objects, &format!("{tenant} {}", rng.random::<u64>()))
}

/// A sharp photo of these objects.
pub fn photo_of(objects: Vec<Value>, mark: &str) -> Bytes {
    let photo = json!({"width": 1000, "height": 1000, "sharpness": 0.9, "brightness": 0.5});
    picture(&json!({"objects": objects, "photo": photo, "gallery": "0", "mark": mark}).to_string())
}

/// A PNG shows one pack in its top left corner.
pub fn recognise(photo: &Bytes) -> Bytes {
    if photo.starts_with(b"\x89PNG") {
        let pack = json!({"class": "product", "confidence": 0.9, "box": [30, 30, 220, 330], "candidates": [{"sku": "0", "score": 0.99}]});
        return recognise(&photo_of(vec![pack], ""));
    }
    photo.slice(JPEG.len()..)
}
