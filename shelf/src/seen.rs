//! What a recogniser recorded for one photo. Start with [`Seen::parse`].

use serde::{Deserialize, Serialize};

use crate::geometry::Area;

/// What a recogniser saw on one photo. Agents record it as JSON of one of these kinds:
///
/// - `words`: lines of text, from recognisers of kind `shelf-text`;
/// - `objects`: products, tags, gaps and displays that a detector has found, possibly with words too.
///
/// Fields that are missing were not recorded, for example by an older agent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Seen {
    pub words: Vec<Word>,
    pub objects: Vec<Object>,
    /// True if the detector can recognise displays. Only then does a result without displays mean that there are none.
    pub finds_displays: bool,
    /// How many words and objects did not fit into the result.
    pub dropped: u32,
    pub photo: Option<Photo>,
}

/// One line of text on a photo.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Word {
    pub text: String,
    /// The reader's confidence, 0 to 1.
    pub confidence: f64,
    /// The corners of the line, clockwise, starting with the top left one.
    #[serde(rename = "box")]
    pub corners: [[i32; 2]; 4],
}

/// One thing that a detector has found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Object {
    /// The name that the model's class has in the recogniser's manifest: the customer's number of a product, or one of
    /// [`Object::PRODUCT`], [`Object::TAG`], [`Object::GAP`] and [`Object::DISPLAY`]. Any other class counts as
    /// [`Object::PRODUCT`].
    pub class: String,
    /// The detector's confidence, 0 to 1.
    pub confidence: f64,
    #[serde(rename = "box")]
    pub area: Area,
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

impl Seen {
    /// Reads a recorded result. Results of other kinds, such as those of classifiers, have neither words nor objects.
    ///
    /// # Errors
    ///
    /// If the result is not a JSON object with fields of these types.
    pub fn parse(result: &[u8]) -> Result<Seen, serde_json::Error> {
        serde_json::from_slice(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_results_of_all_kinds_are_read() {
        let words = br#"{"dropped":2,"kind":"words","words":[{"box":[[1,2],[9,3],[9,7],[1,6]],"confidence":0.9,"text":"MILK"}]}"#;
        let seen = Seen::parse(words).unwrap();
        assert_eq!(
            (seen.words[0].text.as_str(), seen.dropped, seen.photo),
            ("MILK", 2, None)
        );
        assert_eq!(Area::around(&seen.words[0].corners), Area::from([1, 2, 9, 7]));
        let objects = br#"{"kind":"objects","objects":[{"class":"4711","confidence":0.8,"box":[1,2,3,4]}],"photo":{"width":640,"height":480,"sharpness":0.5,"brightness":0.5,"glare":0}}"#;
        let seen = Seen::parse(objects).unwrap();
        assert_eq!(
            (seen.objects[0].class.as_str(), seen.photo.unwrap().width),
            ("4711", 640)
        );
        assert_eq!(
            Seen::parse(br#"{"kind":"labels","top":[]}"#).unwrap(),
            Seen::default()
        );
        assert!(Seen::parse(b"null").is_err());
    }
}
