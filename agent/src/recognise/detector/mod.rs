//! Recognisers of kind `detector`: a customer's own model finds products, price tags and gaps.
//!
//! The photo is cut into overlapping [`tiles`]. Each tile is preprocessed in the way that the model expects, and goes
//! through the model. The model's [`export`] format says how to read its outputs. Duplicate boxes of one object are
//! then [`suppress`]ed, also across tiles. If the recogniser also includes the two text models of the kind
//! `shelf-text`, the result lists the words on the photo too.

pub mod export;
pub mod suppress;
pub mod tiles;

use image::RgbImage;
use ort::environment::Environment;
use ort::session::Session;
use ort::value::{Tensor, TensorRef};
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::{Export, Manifest, ObjectsSettings};
use serde_json::{Value, json};

use super::Recogniser;
use super::classifier::rounded;
use super::found::{Object, fit};
use super::quality::Quality;
use super::session;
use super::shelf_text::ShelfText;
use suppress::{Detection, suppress};
use tiles::Tile;

/// The second input of RT-DETR: the size of the picture that its boxes refer to.
const SIZES_INPUT: &str = "orig_target_sizes";
/// The second input of DETR: which pixels belong to the picture.
const MASK_INPUT: &str = "pixel_mask";

/// A loaded recogniser of kind `detector`.
pub struct Detector {
    settings: ObjectsSettings,
    session: Session,
    /// Name of the input that gets the picture.
    picture_input: String,
    /// Height and width of the input [`MASK_INPUT`], if the model has that input.
    mask: Option<[usize; 2]>,
    reader: Option<ShelfText>,
}

impl Detector {
    /// Verifies and loads the model. Each photo uses `threads` threads. The error message is for the operator.
    pub fn load(
        manifest: &Manifest,
        settings: &ObjectsSettings,
        reader: Option<ShelfText>,
        environment: &Environment,
        threads: usize,
    ) -> Result<Self, String> {
        let model = manifest.read_file("model").map_err(|error| error.to_string())?;
        let session = session::load(environment, &model, threads)
            .map_err(|error| format!("the model of {} cannot be loaded: {error}", manifest.name))?;
        let inputs = session.inputs();
        if settings.export == Export::RtDetr && inputs.iter().all(|input| input.name() != SIZES_INPUT) {
            return Err(format!(
                "the model has no input {SIZES_INPUT:?}; for Ultralytics' RT-DETR, write export = \
                 \"ultralytics-rt-detr\" in the manifest"
            ));
        }
        let picture = inputs
            .iter()
            .find(|input| ![SIZES_INPUT, MASK_INPUT].contains(&input.name()));
        let picture_input = picture
            .ok_or("the model has no input for a picture")?
            .name()
            .to_string();
        let mask = inputs
            .iter()
            .find(|input| input.name() == MASK_INPUT)
            .map(|input| {
                let shape = input.dtype().tensor_shape();
                // The model's shape has −1 for a dynamic dimension. For such a dimension, use the size of the input
                // picture.
                let side = |axis: usize, open: u32| {
                    let fixed = shape.and_then(|shape| usize::try_from(*shape.get(axis)?).ok());
                    fixed.unwrap_or(open as usize)
                };
                [side(1, settings.height), side(2, settings.width)]
            });
        Ok(Self {
            settings: settings.clone(),
            session,
            picture_input,
            mask,
            reader,
        })
    }

    /// What the model finds on one tile, in pixels of the photo.
    fn find(&mut self, photo: &RgbImage, tile: &Tile) -> Result<Vec<Detection>, Failure> {
        let failed = |error: ort::Error| Failure::recogniser(format!("the model failed: {error}"));
        let settings = &self.settings;
        let (input, filled) = export::model_input(
            settings.export,
            &tile.cut_out(photo),
            (settings.width, settings.height),
        );
        let shape = [1, 3, settings.height as usize, settings.width as usize];
        let picture = TensorRef::from_array_view((shape, input.as_slice())).map_err(failed)?;
        let mut inputs = ort::inputs![self.picture_input.as_str() => picture];
        if settings.export == Export::RtDetr {
            let sizes = vec![i64::from(settings.width), i64::from(settings.height)];
            let sizes = Tensor::from_array(([1, 2], sizes)).map_err(failed)?;
            inputs.push((SIZES_INPUT.into(), sizes.into()));
        }
        if let Some([height, width]) = self.mask {
            let mask =
                Tensor::from_array(([1, height, width], vec![1_i64; height * width])).map_err(failed)?;
            inputs.push((MASK_INPUT.into(), mask.into()));
        }
        let outputs = self.session.run(inputs).map_err(failed)?;
        let found = export::decode(&outputs, settings)?;
        Ok(found
            .into_iter()
            .filter_map(|candidate| tile.place(candidate, filled))
            .collect())
    }

    /// The objects on the photo, the most certain ones first.
    fn objects(&mut self, photo: &RgbImage) -> Result<Vec<Object>, Failure> {
        let mut found = Vec::new();
        for tile in tiles::tiles(photo.dimensions(), &self.settings) {
            found.extend(self.find(photo, &tile)?);
        }
        let classes = &self.settings.classes;
        found.retain(|detection| !classes[detection.class].is_empty());
        let object = |detection: Detection| Object {
            class: classes[detection.class].clone(),
            confidence: rounded(detection.confidence),
            area: detection.area.map(|side| side.round() as i32),
            ..Object::default()
        };
        Ok(suppress(found, classes, self.settings.max_overlap)
            .into_iter()
            .map(object)
            .collect())
    }
}

impl Recogniser for Detector {
    fn recognise(&mut self, photo: &RgbImage, max_bytes: usize) -> Result<Value, Failure> {
        let mut objects = self.objects(photo)?;
        let mut words = self
            .reader
            .as_mut()
            .map_or(Ok(Vec::new()), |reader| reader.words(photo))?;
        let dropped = fit(&mut words, &mut objects, max_bytes);
        Ok(json!({
            "kind": "objects",
            "objects": objects,
            "finds_displays": self.settings.classes.iter().any(|class| class == Object::DISPLAY),
            "words": words,
            "dropped": dropped,
            "photo": Quality::of(photo),
        }))
    }
}
