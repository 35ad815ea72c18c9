//! What a reviewer is asked next. Start with [`Census::open`].

use rebound_shelf::catalogue::Catalogue;
use serde::Serialize;
use utoipa::ToSchema;
use xxhash_rust::xxh3::xxh3_64;

use super::census::Census;
use super::sample::{Draw, DrawId, Subject};

/// How many facings come for each finding, by subject.
const PACE: [f64; 2] = [3.0, 1.0];

impl Census {
    /// The draws without an answer. In this order, each batch has its due part of any number of answers.
    pub fn open(&self) -> Vec<DrawId> {
        let ((strata, sizes), mut open) = (self.strata(), Vec::<(f64, DrawId)>::new());
        for asked in &strata {
            let (first, at) = (asked[0], asked[0].draw.subject as usize);
            let step = sizes[at] / (first.weight * asked.len() as f64) / PACE[at];
            // Batches of the same size take turns in a random order.
            let start = xxh3_64(first.draw.id.to_string().as_bytes()) as f64 / u64::MAX as f64;
            let unanswered = asked
                .iter()
                .enumerate()
                .filter(|(_, one)| !one.draw.is_answered());
            open.extend(unanswered.map(|(nth, one)| ((start + nth as f64) * step, one.draw.id)));
        }
        open.sort_by(|one, other| one.0.total_cmp(&other.0));
        open.into_iter().map(|(_, id)| id).collect()
    }
}

/// The next draws of a period.
#[derive(Serialize, ToSchema)]
#[schema(as = ReviewQueue)]
pub struct Queue {
    /// Answer them in this order. If there are none although some are `left`, ask again.
    draws: Vec<Question>,
    /// How many have no answer, these included.
    left: usize,
}

/// A draw without an answer.
#[derive(Serialize, ToSchema)]
#[schema(as = ReviewDraw)]
struct Question {
    id: String,
    subject: Subject,
    /// The packs, for `/v1/pictures/{digest}`.
    crops: Vec<String>,
    /// What it counts as.
    counted: Offer,
    /// Other products that it may be, the likeliest first.
    candidates: Vec<Offer>,
}

/// A product, or only a brand. What is not known is empty.
#[derive(Serialize, ToSchema)]
#[schema(as = ReviewProduct)]
struct Offer {
    sku: String,
    name: String,
    brand: String,
    size: String,
    /// For `/v1/pictures/{digest}`.
    pictures: Vec<String>,
}

impl Queue {
    /// Shows these draws with the products of a catalogue.
    pub fn new(draws: &[Draw], left: usize, catalogue: &Catalogue) -> Queue {
        let offer = |sku: &str, brand: &str| {
            let product = catalogue.product(sku).cloned().unwrap_or_default();
            Offer {
                sku: sku.to_owned(),
                name: product.name,
                brand: brand.to_owned(),
                size: product.size,
                pictures: product.pictures,
            }
        };
        let question = |draw: &Draw| {
            let others = draw.candidates.iter().filter(|sku| **sku != draw.counted.product);
            Question {
                id: draw.id.to_string(),
                subject: draw.subject,
                crops: draw.crops.iter().filter_map(|crop| crop.digest.clone()).collect(),
                counted: offer(&draw.counted.product, &draw.counted.brand),
                candidates: others
                    .filter_map(|sku| Some(offer(sku, &catalogue.product(sku)?.brand)))
                    .collect(),
            }
        };
        Queue {
            draws: draws.iter().map(question).collect(),
            left,
        }
    }
}
