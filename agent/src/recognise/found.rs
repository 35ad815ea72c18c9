//! Trims the words and objects found on a photo to the size limit of a result. See [`fit`].

use serde::Serialize;

/// Room for the parts of a result other than its words and objects, in bytes.
const RESULT_FRAME_BYTES: usize = 192;

/// One line of text on a photo.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Word {
    /// The recognised text.
    pub text: String,
    /// The reader's confidence, 0 to 1.
    pub confidence: f64,
    /// Corners of the line in pixels of the photo, clockwise, starting with the top left one.
    #[serde(rename = "box")]
    pub corners: [[i32; 2]; 4],
}

/// One thing that a detector has found.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Object {
    /// The class's name in the recogniser's manifest.
    pub class: String,
    /// The detector's confidence, 0 to 1.
    pub confidence: f64,
    /// Left, top, right and bottom in pixels of the upright photo.
    #[serde(rename = "box")]
    pub area: [i32; 4],
    /// The products that this pack may be by its look, the likeliest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<Candidate>,
    /// Packs with the same number look the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<u32>,
    /// A fingerprint by which servers group the packs of different photos. Of a group, only one pack has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub look: Option<String>,
    /// True for a price tag that is yellow, orange or red.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub signal_colour: bool,
    /// For a price tag, as much of its price as was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag_price: Option<String>,
    /// For a display, the name of the promotional material whose picture it matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pos_material: Option<String>,
}

/// A product that a pack may be.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Candidate {
    /// The customer's number of the product.
    pub sku: String,
    /// The probability, 0 to 1. What the candidates of a pack leave to 1 stands for "none of these".
    pub score: f64,
}

impl Object {
    /// The class of a product that the detector finds but does not identify.
    pub const PRODUCT: &str = "product";
    /// The class of price tags.
    pub const TAG: &str = "price-tag";
    /// The class of places where a product is missing.
    pub const GAP: &str = "gap";
    /// The class of promotional material, such as displays and posters.
    pub const DISPLAY: &str = "display";
}

/// Shortens a result to at most `max_bytes` as JSON. Unlikely candidates go first, then looks, and then the least certain
/// words and objects. Returns how many of these were dropped. The others keep their order.
pub fn fit(words: &mut Vec<Word>, objects: &mut Vec<Object>, max_bytes: usize) -> usize {
    for (candidates, has_looks) in [(4, true), (3, true), (2, true), (1, true), (1, false)] {
        if RESULT_FRAME_BYTES + size(words) + size(objects) <= max_bytes {
            return 0;
        }
        for object in objects.iter_mut() {
            object.candidates.truncate(candidates);
            object.look.take_if(|_| !has_looks);
        }
    }
    let words_sizes = words.iter().map(|word| (word.confidence, size(word)));
    let sizes: Vec<(f64, usize)> = words_sizes
        .chain(objects.iter().map(|object| (object.confidence, size(object))))
        .collect();
    let mut total = RESULT_FRAME_BYTES + sizes.iter().map(|(_, size)| size).sum::<usize>();
    let mut order: Vec<usize> = (0..sizes.len()).collect();
    order.sort_by(|a, b| sizes[*a].0.total_cmp(&sizes[*b].0));
    let mut keep = vec![true; sizes.len()];
    let mut dropped = 0;
    for least_certain in order {
        if total <= max_bytes {
            break;
        }
        total -= sizes[least_certain].1;
        keep[least_certain] = false;
        dropped += 1;
    }
    let mut keep = keep.into_iter();
    words.retain(|_| keep.next().unwrap_or(true));
    objects.retain(|_| keep.next().unwrap_or(true));
    dropped
}

/// Bytes that one entry of a list takes, with its comma.
fn size(entry: &impl Serialize) -> usize {
    serde_json::to_vec(entry).map_or(0, |json| json.len() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_shelf_loses_candidates_and_looks_before_it_loses_packs() {
        let candidate = Candidate {
            sku: "4006381333931".into(),
            score: 0.125,
        };
        let pack = Object {
            candidates: vec![candidate; 6],
            look: Some("A".repeat(87)),
            ..Object::default()
        };
        for (packs, left) in [
            (100, (6, true)),
            (200, (4, true)),
            (330, (1, true)),
            (500, (1, false)),
        ] {
            let mut objects = vec![pack.clone(); packs];
            assert_eq!(fit(&mut Vec::new(), &mut objects, 64 * 1024), 0);
            assert_eq!((objects[0].candidates.len(), objects[0].look.is_some()), left);
        }
    }

    #[test]
    fn the_least_certain_go_whatever_they_are() {
        let word = |text: &str, confidence| Word {
            text: text.into(),
            confidence,
            corners: [[0; 2]; 4],
        };
        let object = |class: &str, confidence| Object {
            class: class.into(),
            confidence,
            ..Object::default()
        };
        let mut words = vec![word("sure", 0.9), word("unsure", 0.3)];
        let mut objects = vec![object("doubtful", 0.2), object("certain", 0.8)];
        let all = RESULT_FRAME_BYTES
            + words.iter().map(size).sum::<usize>()
            + objects.iter().map(size).sum::<usize>();
        assert_eq!(fit(&mut words, &mut objects, all), 0);
        assert_eq!((words.len(), objects.len()), (2, 2));
        // Set the limit so that dropping the least certain entry leaves one byte too many. A second entry must go.
        let without_one = all - size(&objects[0]);
        assert_eq!(fit(&mut words, &mut objects, without_one - 1), 2);
        assert_eq!(
            (words, objects),
            (vec![word("sure", 0.9)], vec![object("certain", 0.8)])
        );
    }
}
