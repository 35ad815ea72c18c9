//! What a recogniser recorded for one photo. Start with [`Recognised::parse`].

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use crate::geometry::{Area, pixel};
use crate::look::Look;

/// What a recogniser saw on one photo. Agents record it as JSON of one of these kinds:
///
/// - `words`: lines of text, from recognisers of kind `shelf-text`;
/// - `objects`: products, tags, gaps and displays that a detector has found, possibly with words too.
///
/// Fields that are missing were not recorded, for example by an older agent. `docs/shelf-result.schema.json` publishes
/// this form.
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
    /// For a price tag, its price: `36.90`, `36.??` if the cents are unread, `36` if it has none, or `?` if it is unread.
    /// `None`: only the words on the tag tell.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tag_price: Option<String>,
    /// For a display, the name of the promotional material whose picture it matches.
    #[serde(rename = "pos_material", skip_serializing_if = "Option::is_none", default)]
    pub material: Option<String>,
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

/// The size and quality of a photo, as the recogniser measured them. What it has not measured counts as good.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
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

impl Default for Photo {
    fn default() -> Photo {
        Photo {
            width: 0,
            height: 0,
            sharpness: 1.0,
            brightness: 0.5,
            glare: 0.0,
        }
    }
}

/// Why a result is of no use for a report. That is never the fault of the photo.
#[derive(Debug, thiserror::Error)]
pub enum ShapeError {
    #[error("the recogniser's result has a wrong shape: {0}")]
    Json(#[from] serde_json::Error),
    #[error("the recogniser's result has neither `objects` nor `words`")]
    Empty,
    #[error("the recogniser's result has a box that is not [left, top, right, bottom]: {0:?}")]
    Inverted([i32; 4]),
    #[error("the recogniser's result has boxes in fractions of the photo, not in pixels")]
    Fractions,
    #[error("the recogniser's result has the {0} {1}, which is not between 0 and 1")]
    Range(&'static str, f64),
}

impl Recognised {
    /// Reads and checks a recorded result.
    ///
    /// # Errors
    ///
    /// If the result does not have the published form. That of a classifier, for example, has not.
    pub fn parse(result: &[u8]) -> Result<Recognised, ShapeError> {
        /// Tells empty lists from missing ones.
        #[derive(Deserialize)]
        struct Lists {
            objects: Option<IgnoredAny>,
            words: Option<IgnoredAny>,
        }
        let seen: Recognised = serde_json::from_slice(result)?;
        if seen.objects.is_empty() && seen.words.is_empty() {
            let Lists { objects, words } = serde_json::from_slice(result)?;
            objects.or(words).ok_or(ShapeError::Empty)?;
        }
        seen.check().map(|()| seen)
    }

    fn check(&self) -> Result<(), ShapeError> {
        let boxes = || self.objects.iter().map(|object| <[i32; 4]>::from(object.area));
        if let Some(sides) = boxes().find(|[left, top, right, bottom]| right < left || bottom < top) {
            return Err(ShapeError::Inverted(sides));
        }
        let corners = self
            .words
            .iter()
            .flat_map(|word| word.corners.into_iter().flatten());
        // They are rounded to whole pixels by now.
        if boxes()
            .flatten()
            .chain(corners)
            .max()
            .is_some_and(|greatest| greatest <= 1)
        {
            return Err(ShapeError::Fractions);
        }
        let confidences = self.objects.iter().map(|object| object.confidence);
        let confidences = confidences.chain(self.words.iter().map(|word| word.confidence));
        let scores = self
            .objects
            .iter()
            .flat_map(|object| &object.candidates)
            .map(|candidate| ("score", candidate.score));
        let quality = self.photo.iter().flat_map(|photo| {
            [
                ("sharpness", photo.sharpness),
                ("brightness", photo.brightness),
                ("glare", photo.glare),
            ]
        });
        let mut shares = confidences
            .map(|confidence| ("confidence", confidence))
            .chain(scores)
            .chain(quality);
        // Rounding may take a share just beyond its range.
        match shares.find(|(_, share)| !(-0.001..=1.001).contains(share)) {
            Some((what, share)) => Err(ShapeError::Range(what, share)),
            None => Ok(()),
        }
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
        let is_compared = |object: &Object| {
            object.look.is_some() || object.group.is_some() || !object.candidates.is_empty()
        };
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
    }

    #[test]
    fn a_wrong_shape_is_refused_and_named() {
        let found = |sides: &str, confidence| {
            format!(r#"{{"objects":[{{"class":"a","confidence":{confidence},"box":{sides}}}]}}"#)
        };
        for (result, word) in [
            (found("[300, 200, 40, 90]", 0.9), "[left, top, right, bottom]"),
            (found("[0.1, 0.2, 0.6, 0.9]", 0.9), "fractions"),
            (found("[1, 2, 30, 40]", 97.0), "confidence 97"),
            (found("[1, 2, 30]", 0.9), "wrong shape"),
            (r#"{"detections":[]}"#.to_owned(), "neither"),
            (r#"{"kind":"labels","top":[]}"#.to_owned(), "neither"),
            ("null".to_owned(), "wrong shape"),
        ] {
            let why = Recognised::parse(result.as_bytes()).unwrap_err().to_string();
            assert!(
                why.starts_with("the recogniser's result") && why.contains(word),
                "{result}: {why}"
            );
        }
        assert_eq!(
            Recognised::parse(br#"{"objects":[]}"#).unwrap(),
            Recognised::default()
        );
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
