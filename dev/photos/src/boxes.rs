//! The file `truth.json`: the boxes of packs, price tags and gaps on a set of photos, real or rendered. It maps each
//! photo's path to its [`Labels`].

use std::collections::BTreeMap;

use rebound_shelf::geometry::Area;
use rebound_shelf::price::Price;
use rebound_shelf::seen::Object;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::camera::Camera;
use super::canvas::Rect;
use super::photo;
use super::shelf::{Drawn, DrawnFacing};

/// The file's name.
pub const FILE: &str = "truth.json";

/// The labels of all photos, by the photo's path.
pub type Boxes = BTreeMap<String, Labels>;

/// What is on one photo.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Labels {
    pub width: u32,
    pub height: u32,
    pub objects: Vec<Label>,
    /// The products on the photo, besides those that `objects` names. If it is given, no other product is there, except
    /// perhaps those of `maybe`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub present: Option<Vec<String>>,
    /// Products that may or may not be on the photo.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maybe: Vec<String>,
}

/// One thing on a photo.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Label {
    /// `product`, `price-tag` or `gap`. An ignored region without a class is one for all three.
    #[serde(default)]
    pub class: String,
    #[serde(rename = "box", deserialize_with = "rounded")]
    pub area: Area,
    /// The pack's product. `Some(None)`, in JSON `null`: one that has no picture. `None`: not labelled.
    #[serde(default, deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub sku: Option<Option<String>>,
    /// The price on a tag. In JSON it is a string such as `"1.99"`.
    #[serde(
        default,
        deserialize_with = "price",
        serialize_with = "text",
        skip_serializing_if = "Option::is_none"
    )]
    pub price: Option<Price>,
    /// True for a region in which what is found counts neither as right nor as wrong.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore: bool,
}

fn rounded<'de, D: Deserializer<'de>>(from: D) -> Result<Area, D::Error> {
    let area = Area::from(<[f64; 4]>::deserialize(from)?.map(|at| at.round() as i32));
    if area.width() < 0 || area.height() < 0 {
        return Err(serde::de::Error::custom(
            "a box must be [left, top, right, bottom]",
        ));
    }
    Ok(area)
}

fn given<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(from).map(Some)
}

fn price<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Price>, D::Error> {
    let parse = |text: String| {
        let price = text.replace(',', ".").parse().ok().and_then(Price::from_number);
        price.ok_or_else(|| serde::de::Error::custom(format!("{text:?} is not a price such as \"1.99\"")))
    };
    Option::<String>::deserialize(from)?.map(parse).transpose()
}

fn text<S: Serializer>(price: &Option<Price>, to: S) -> Result<S::Ok, S::Error> {
    price.map(|price| price.to_string()).serialize(to)
}

impl Labels {
    /// What a camera sees of a drawn scene. Things of which less than half is on the photo become ignored regions.
    /// `sku` gives a pack's product, if there is a catalogue.
    pub(crate) fn of(camera: &Camera, drawn: &Drawn, sku: impl Fn(&DrawnFacing) -> Option<String>) -> Labels {
        let label = |class: &str, area: Rect| {
            let corners = camera
                .corners(area)
                .map(|corner| corner.map(|at| at.round() as i32));
            (camera.shown(area) > 0.0).then(|| Label {
                class: class.to_owned(),
                area: Area::around(&corners),
                ignore: !photo::shows(camera, area),
                ..Label::default()
            })
        };
        let packs = drawn.facings.iter().filter_map(|facing| {
            let label = label(Object::PRODUCT, facing.area)?;
            let sku = sku(facing).map(Some);
            Some(Label { sku, ..label })
        });
        let tags = drawn.prices.iter().filter_map(|tag| {
            let label = label(Object::TAG, tag.area)?;
            // The photo's edge may cut off digits.
            let whole = (camera.shown(tag.area) > 0.99).then(|| tag.text.replace(',', "."));
            let price = whole.and_then(|text| Price::from_number(text.parse().ok()?));
            Some(Label { price, ..label })
        });
        let gaps = joined(&drawn.gaps).into_iter();
        let gaps = gaps.filter_map(|area| label(Object::GAP, area));
        let (width, height) = camera.size();
        Labels {
            width,
            height,
            objects: packs.chain(tags).chain(gaps).collect(),
            ..Labels::default()
        }
    }
}

/// Joins empty places that lie side by side in a row: a photo shows them as one gap.
fn joined(places: &[(u32, Rect)]) -> Vec<Rect> {
    let touch = |(row, one): &(u32, Rect), (next_row, next): &(u32, Rect)| {
        row == next_row && next.x0 - one.x1 < one.width().min(next.width()) / 4.0
    };
    let gaps = places.chunk_by(touch);
    gaps.filter_map(|gap| gap.iter().map(|(_, area)| *area).reduce(Rect::union))
        .collect()
}
