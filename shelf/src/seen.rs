//! What a recogniser recorded for one photo. Start with [`Recognised::parse`].

use serde::{Deserialize, Deserializer, Serialize};

use crate::geometry::{Area, pixel};
use crate::look::Look;

/// What a recogniser saw on one photo. Agents record it as JSON of one of these kinds:
///
/// - `words`: lines of text, from recognisers of kind `shelf-text`;
/// - `objects`: products, tags, gaps and displays that a detector has found, possibly with words too.
///
/// Fields that are missing were not recorded, for example by an older agent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Recognised {
    pub words: Vec<Word>,
    pub objects: Vec<Object>,
    /// True if the detector can recognise displays. Only then does a result without displays mean that there are none.
    pub finds_displays: bool,
    /// How many words and objects did not fit into the result.
    pub dropped: u32,
    pub photo: Option<Photo>,
    /// The digest of the gallery with whose pictures the packs were compared; `None`: they were compared with none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gallery: Option<String>,
}

/// One line of text on a photo.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Word {
    pub text: String,
    /// The reader's confidence, 0 to 1.
    pub confidence: f64,
    /// The corners of the line, clockwise, starting with the top left one.
    #[serde(rename = "box", deserialize_with = "corners")]
    pub corners: [[i32; 2]; 4],
}

/// Reads corners that may have fractions of pixels.
fn corners<'de, D: Deserializer<'de>>(from: D) -> Result<[[i32; 2]; 4], D::Error> {
    Ok(<[[f64; 2]; 4]>::deserialize(from)?.map(|corner| corner.map(pixel)))
}

/// One thing that a detector has found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Object {
    /// The name that the model's class has in the recogniser's manifest: the customer's number of a product, or one of
    /// [`Object::PRODUCT`], [`Object::TAG`], [`Object::GAP`] and [`Object::DISPLAY`]. Any other class counts as
    /// [`Object::PRODUCT`].
    pub class: String,
    /// The detector's confidence, 0 to 1.
    pub confidence: f64,
    #[serde(rename = "box")]
    pub area: Area,
    /// The products whose pictures look most like this pack, best first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub candidates: Vec<Match>,
    /// Packs with the same number look the same on this photo; `None`: the pack looks like no other.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub group: Option<u32>,
    /// What the pack looks like. Of a group, only one pack has it: see [`Recognised::look_of`].
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "look")]
    pub look: Option<Look>,
    /// True for a price tag that is yellow, orange or red.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub signal_colour: bool,
}

/// Skips what is no look. A customer's own recogniser may mean something else by this name.
fn look<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Look>, D::Error> {
    Ok(Look::deserialize(serde_json::Value::deserialize(from)?).ok())
}

/// A product whose picture looks like a pack.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Match {
    pub sku: String,
    /// The probability that the pack is this product, by the picture alone, 0 to 1. What a pack's scores leave to 1 is
    /// the probability that it is none of its candidates.
    pub score: f64,
}

impl Object {
    /// The class of products that the detector does not tell apart.
    pub const PRODUCT: &str = "product";
    /// The class of price tags.
    pub const TAG: &str = "price-tag";
    /// The class of places where a product is missing.
    pub const GAP: &str = "gap";
    /// The class of promotional material, such as displays and posters.
    pub const DISPLAY: &str = "display";
}

/// The size and quality of a photo, as the agent measured them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Photo {
    /// Width and height of the upright photo in pixels.
    pub width: u32,
    pub height: u32,
    /// How sharp the photo is, measured on a copy of at most 1024 pixels a side: 0 is blurred, 1 as sharp as possible.
    pub sharpness: f64,
    /// Mean brightness: 0 is black, 1 white.
    pub brightness: f64,
    /// The fraction of the photo that is blown out by glare, 0 to 1.
    pub glare: f64,
}

impl Recognised {
    /// Reads a recorded result. Results of other kinds, such as those of classifiers, have neither words nor objects.
    ///
    /// # Errors
    ///
    /// If the result is not a JSON object with fields of these types.
    pub fn parse(result: &[u8]) -> Result<Recognised, serde_json::Error> {
        serde_json::from_slice(result)
    }

    /// The look of the pack with this box, or else that of its group.
    pub fn look_of(&self, area: Area) -> Option<&Look> {
        let pack = self.objects.iter().find(|object| object.area == area)?;
        let group = self
            .objects
            .iter()
            .filter(|other| pack.group.is_some() && other.group == pack.group);
        [pack].into_iter().chain(group).find_map(|one| one.look.as_ref())
    }

    /// True if the recogniser has compared how packs look, with a gallery or with each other.
    pub fn compares_packs(&self) -> bool {
        let is_compared = |object: &Object| object.group.is_some() || !object.candidates.is_empty();
        self.gallery.is_some() || self.objects.iter().any(is_compared)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_results_of_all_kinds_are_read() {
        let words = br#"{"dropped":2,"kind":"words","words":[{"box":[[1,2],[9,3],[9,7],[1,6]],"confidence":0.9,"text":"MILK"}]}"#;
        let recognised = Recognised::parse(words).unwrap();
        assert_eq!(
            (
                recognised.words[0].text.as_str(),
                recognised.dropped,
                recognised.photo
            ),
            ("MILK", 2, None)
        );
        assert_eq!(
            Area::around(&recognised.words[0].corners),
            Area::from([1, 2, 9, 7])
        );
        let objects = br#"{"kind":"objects","objects":[{"class":"4711","confidence":0.8,"box":[1,2,3,4]}],"photo":{"width":640,"height":480,"sharpness":0.5,"brightness":0.5,"glare":0}}"#;
        let recognised = Recognised::parse(objects).unwrap();
        assert_eq!(
            (
                recognised.objects[0].class.as_str(),
                recognised.photo.unwrap().width
            ),
            ("4711", 640)
        );
        assert_eq!(
            Recognised::parse(br#"{"kind":"labels","top":[]}"#).unwrap(),
            Recognised::default()
        );
        assert!(Recognised::parse(b"null").is_err());
    }

    #[test]
    fn candidates_groups_and_fractions_of_pixels_are_read() {
        let result = br#"{"kind":"objects","gallery":"ab12",
            "objects":[{"class":"product","confidence":0.8,"box":[1164.0,2.4,1200.5,1e30],"group":7,"candidates":[{"sku":"4711","score":0.9}]}],
            "words":[{"box":[[0.6,2],[9,3],[9,7.2],[1,6]],"confidence":0.9,"text":"MILK"}]}"#;
        let recognised = Recognised::parse(result).unwrap();
        let pack = &recognised.objects[0];
        assert_eq!(pack.area, Area::from([1164, 2, 1201, i32::MAX]));
        assert_eq!((pack.group, pack.candidates[0].sku.as_str()), (Some(7), "4711"));
        assert_eq!(recognised.words[0].corners, [[1, 2], [9, 3], [9, 7], [1, 6]]);
        assert_eq!(recognised.gallery.as_deref(), Some("ab12"));
    }
}
