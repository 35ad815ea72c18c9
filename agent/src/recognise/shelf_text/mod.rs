//! Recognisers of kind `shelf-text`: the words on a shelf and where they are.
//!
//! They use two models of PP-OCRv4: a detector that gives each pixel's probability of being text, and a reader for
//! single lines. This module has the code around the models. It turns regions of text into boxes ([`detect`],
//! [`geometry`]), cuts the boxes out as upright lines, finds lines that look the same ([`print`]), and turns the
//! reader's probabilities into words ([`read`]). Before the models are loaded, [`simplify`] makes them faster.
//!
//! Why not an existing crate: `oar-ocr` does the same for many more models, but takes long to build, pins its own
//! version of `ort` and downloads models at run time. `paddle-ocr-rs` needs a C++ library to enlarge polygons, while
//! the boxes here are rectangles, which grow by a simple addition to width and height.
//!
//! PP-OCR's third model, which detects upside-down lines, is left out: photos are already turned upright by their
//! orientation tag, and the model would cost a third of the reader's time.

pub mod detect;
pub mod geometry;
pub mod print;
pub mod read;
pub mod simplify;

use image::RgbImage;
use ort::environment::Environment;
use ort::session::Session;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::{DetectorSettings, Manifest, ReaderSettings};
use serde::Serialize;
use serde_json::{Value, json};

use super::Recogniser;
use super::classifier::rounded;
use super::found::{Word, fit};
use super::quality::Quality;
use super::session;
use detect::Detector;
use geometry::Rectangle;
use print::Fingerprint;
use read::Reader;

/// Images of lines of text are scaled down by an integer factor before they are compared with each other. That factor
/// is the photo's longer side in pixels divided by this number, rounded down.
const PRINTS_SIDE: u32 = 1280;

/// Least confidence at which a line's text is reused for other lines that look the same.
const REUSED_FROM: f32 = 0.9;

/// A loaded recogniser of kind `shelf-text`.
pub struct ShelfText {
    detector: Detector,
    reader: Reader,
    min_confidence: f32,
}

/// The stage of recognition that has just ended, as [`ShelfText::words_by_stage`] reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The photo was scaled for the detector.
    Scale,
    /// The detector's model has run.
    Detect,
    /// The model's output became boxes.
    Boxes,
    /// A line was cut out.
    Cut,
    /// A line's image was compared with the images of the lines already read.
    Compare,
    /// A line was read.
    Read,
}

impl ShelfText {
    /// Verifies and loads both models. Each photo uses `threads` threads. The error message is for the operator.
    pub fn load(
        manifest: &Manifest,
        detector: &DetectorSettings,
        reader: &ReaderSettings,
        environment: &Environment,
        threads: usize,
    ) -> Result<Self, String> {
        let model = |role| manifest.read_file(role).map_err(|error| error.to_string());
        Ok(Self {
            detector: Detector::load(detector, environment, &model("detector")?, threads)?,
            reader: Reader::load(reader, environment, &model("reader")?, threads)?,
            min_confidence: reader.min_confidence,
        })
    }
    /// The words on the photo, in reading order.
    pub fn words(&mut self, photo: &RgbImage) -> Result<Vec<Word>, Failure> {
        self.words_by_stage(photo, &mut |_| ())
    }

    /// The words on the photo, in reading order. Calls `done` after each stage, so that a benchmark can time them.
    pub fn words_by_stage(
        &mut self,
        photo: &RgbImage,
        done: &mut dyn FnMut(Stage),
    ) -> Result<Vec<Word>, Failure> {
        let lines = self.detector.find(photo, done)?;
        self.read_by_stage(photo, lines, None, done)
    }

    /// The lines of text on the photo, in reading order.
    pub fn lines(&mut self, photo: &RgbImage) -> Result<Vec<Rectangle>, Failure> {
        self.detector.find(photo, &mut |_| ())
    }

    /// Reads these lines of the photo, in their order. With a `budget`, it stops after about that many letters. Lines
    /// that look like one that was read cost nothing.
    pub fn read(
        &mut self,
        photo: &RgbImage,
        lines: impl IntoIterator<Item = Rectangle>,
        budget: Option<u32>,
    ) -> Result<Vec<Word>, Failure> {
        self.read_by_stage(photo, lines, budget, &mut |_| ())
    }

    fn read_by_stage(
        &mut self,
        photo: &RgbImage,
        lines: impl IntoIterator<Item = Rectangle>,
        mut budget: Option<u32>,
        done: &mut dyn FnMut(Stage),
    ) -> Result<Vec<Word>, Failure> {
        let step = photo.width().max(photo.height()) / PRINTS_SIDE;
        let mut readings: Vec<Reading> = Vec::new();
        let mut words = Vec::new();
        for found in lines {
            let line = found.cut_out(photo);
            done(Stage::Cut);
            let fingerprint = Fingerprint::of(&line, step);
            let known = readings
                .iter()
                .position(|reading| reading.counts_for(&fingerprint));
            done(Stage::Compare);
            let at = match known {
                Some(at) => at,
                None if budget == Some(0) => continue,
                None => {
                    // A letter is about half as wide as its line is high.
                    let letters = (2 * line.width()).div_ceil(line.height().max(1));
                    budget = budget.map(|left| left.saturating_sub(letters));
                    let (text, confidence) = self.reader.read(&line)?;
                    done(Stage::Read);
                    readings.push(Reading {
                        print: fingerprint,
                        text: text.trim().into(),
                        confidence,
                    });
                    readings.len() - 1
                }
            };
            let Reading { text, confidence, .. } = &readings[at];
            if *confidence >= self.min_confidence && !text.is_empty() {
                let corners = found.corners().map(|(x, y)| [x.round() as i32, y.round() as i32]);
                words.push(Word {
                    text: text.clone(),
                    confidence: rounded(*confidence),
                    corners,
                });
            }
        }
        Ok(words)
    }
}

/// A line that was read.
struct Reading {
    print: Fingerprint,
    text: String,
    confidence: f32,
}

impl Reading {
    /// Whether this reading's text can be reused for another line, whose image is `fingerprint`. Text with digits is
    /// never reused: a 6 and an 8 look much alike, and prices seldom repeat.
    fn counts_for(&self, fingerprint: &Fingerprint) -> bool {
        let is_word = !self.text.contains(|letter: char| letter.is_numeric());
        self.confidence >= REUSED_FROM && is_word && self.print.is_same_as(fingerprint)
    }
}

/// Simplifies a model and loads it. If ONNX Runtime refuses the simplified model, loads the original.
fn load_model(environment: &Environment, model: &[u8], threads: usize) -> Result<Session, String> {
    let simplified = session::load(environment, &simplify::simplified(model), threads);
    simplified.or_else(|_| session::load(environment, model, threads))
}

impl Recogniser for ShelfText {
    fn recognise(&mut self, photo: &RgbImage, max_bytes: usize) -> Result<Value, Failure> {
        Ok(result(self.words(photo)?, Quality::of(photo), max_bytes))
    }
}

/// The words as JSON of at most `max_bytes`. If they do not fit, the least certain ones are dropped, and their number
/// is reported.
fn result(mut words: Vec<Word>, photo: Quality, max_bytes: usize) -> Value {
    let dropped = fit(&mut words, &mut Vec::new(), max_bytes);
    json!({"kind": "words", "words": words, "dropped": dropped, "photo": photo})
}

#[cfg(test)]
mod tests {
    use super::*;
    use rebound_agent_protocol::frame::MAX_RESULT_BYTES;

    const PHOTO: Quality = Quality {
        width: 640,
        height: 480,
        sharpness: 0.25,
        brightness: 0.5,
        glare: 0.0,
    };

    fn word(text: &str, confidence: f64) -> Word {
        Word {
            text: text.into(),
            confidence,
            corners: [[8191, 8191]; 4],
        }
    }

    #[test]
    fn a_result_has_the_documented_form() {
        let corners = [[1, 2], [3, 2], [3, 4], [1, 4]];
        let found = result(
            vec![Word {
                text: "MILK".into(),
                confidence: 0.9,
                corners,
            }],
            PHOTO,
            1000,
        );
        let expected = r#"{"dropped":0,"kind":"words","photo":{"brightness":0.5,"glare":0.0,"height":480,"sharpness":0.25,"width":640},"words":[{"box":[[1,2],[3,2],[3,4],[1,4]],"confidence":0.9,"text":"MILK"}]}"#;
        assert_eq!(found.to_string(), expected);
    }

    #[test]
    fn too_many_words_lose_the_least_sure_and_keep_their_order() {
        let words: Vec<Word> = (0..1600)
            .map(|i| word(&format!("w{i}"), f64::from(i % 100) / 100.0))
            .collect();
        let found = result(words, PHOTO, MAX_RESULT_BYTES);
        let len = found.to_string().len();
        assert!(len <= MAX_RESULT_BYTES && len > MAX_RESULT_BYTES - 200, "{len}");
        let kept = found["words"].as_array().unwrap();
        assert_eq!(kept.len() as u64 + found["dropped"].as_u64().unwrap(), 1600);
        assert!(kept.iter().all(|word| word["confidence"].as_f64().unwrap() > 0.4));
        let numbers: Vec<u32> = kept
            .iter()
            .map(|word| word["text"].as_str().unwrap()[1..].parse().unwrap())
            .collect();
        assert!(numbers.is_sorted());
    }
}
