//! The packs of a visit, and what people have corrected.

use rebound_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::{text_opt, time};

/// A box on a photo of a visit.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PackBox {
    /// The photo's job.
    pub job: String,
    /// The photo's index in its job.
    pub task: u64,
    /// Left, top, right and bottom, in pixels of the upright photo.
    #[serde(rename = "box")]
    #[schema(min_items = 4, max_items = 4)]
    pub sides: Vec<i32>,
}

/// A pack on a photo.
#[derive(Debug, Serialize, ToSchema)]
pub struct VisitPack {
    pub place: PackBox,
    /// 0 is the top row of the photo.
    pub row: u32,
    /// False if the pack counts on another photo.
    pub counted: bool,
    pub sku: Option<String>,
    /// The brand in whose share it counts.
    pub brand: Option<String>,
    pub doubtful: bool,
    /// Its SKU before the visit's corrections and answers.
    pub recognised: Option<String>,
    /// The SKUs of the products that it may be, the likeliest first.
    pub candidates: Vec<String>,
    /// Packs of one photo with the same number look the same.
    pub group: Option<u32>,
    /// The id of the last correction that names it.
    pub correction: Option<String>,
}

/// What somebody has said about some packs.
#[derive(Debug, Serialize, ToSchema)]
pub struct Correction {
    pub id: String,
    pub visit: String,
    pub by: String,
    #[schema(format = DateTime)]
    pub at: String,
    /// Null: it teaches only its author's visits.
    pub approved_by: Option<String>,
    /// `product`, `not-in-catalogue`, `not-a-pack`, `not-here` or `other-category`.
    pub label: String,
    pub sku: Option<String>,
    /// True if recognition had missed the pack.
    pub added: bool,
    /// How many packs it names.
    pub packs: u32,
    /// Up to 5 of them.
    pub samples: Vec<CorrectionSample>,
}

/// A corrected pack.
#[derive(Debug, Serialize, ToSchema)]
pub struct CorrectionSample {
    pub place: PackBox,
    /// The route that has the photo, if it was uploaded.
    pub photo_url: Option<String>,
    /// The photo's width in pixels.
    pub width: u32,
    pub height: u32,
    /// The SKU that recognition gave the pack.
    pub recognised: Option<String>,
}

/// The route that has an uploaded photo. Both parts of its URI are percent-encoded already.
pub fn photo_url(uri: &str) -> Option<String> {
    let (visit, photo) = uri.strip_prefix("upload:///")?.split_once('/')?;
    Some(format!("/v1/visits/{visit}/photos/{photo}"))
}

impl From<v1::PackBox> for PackBox {
    fn from(one: v1::PackBox) -> PackBox {
        PackBox {
            job: one.job.to_string(),
            task: one.task,
            sides: one.sides,
        }
    }
}

impl From<v1::VisitPack> for VisitPack {
    fn from(one: v1::VisitPack) -> VisitPack {
        VisitPack {
            place: one.place.unwrap_or_default().into(),
            row: one.row,
            counted: one.counted,
            sku: text_opt(one.sku),
            brand: text_opt(one.brand),
            doubtful: one.doubtful,
            recognised: text_opt(one.recognised),
            candidates: one.candidates,
            group: one.group,
            correction: text_opt(one.correction),
        }
    }
}

impl From<v1::Correction> for Correction {
    fn from(one: v1::Correction) -> Correction {
        let samples = one.samples.into_iter().map(|sample| CorrectionSample {
            place: sample.place.unwrap_or_default().into(),
            photo_url: photo_url(&sample.photo),
            width: sample.width,
            height: sample.height,
            recognised: text_opt(sample.recognised),
        });
        Correction {
            id: one.id,
            visit: one.visit,
            by: one.by,
            at: time(one.at_us),
            approved_by: text_opt(one.approved_by),
            label: one.label,
            sku: text_opt(one.sku),
            added: one.added,
            packs: one.packs,
            samples: samples.collect(),
        }
    }
}
