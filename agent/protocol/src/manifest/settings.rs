//! Sections of a manifest that are specific to a kind of recogniser.

use std::path::Path;

use serde::Deserialize;

use super::range::in_range;
use super::{Export, ManifestError};

/// Largest side of a model's input, in pixels.
pub const MAX_INPUT_SIDE: u32 = 4096;

/// Maximum number of labels in one result.
pub const MAX_TOP: usize = 100;

/// Maximum number of lines of text per photo that the text detector may pass to the model that reads them.
pub const MAX_BOXES: usize = 5000;

/// Maximum number of tiles along a photo's shorter side.
pub const MAX_TILES_ACROSS: u32 = 8;

/// Largest fraction of its length that a tile may share with the next one.
pub const MAX_TILE_OVERLAP: f32 = 0.5;

/// Interpolation for resizing pictures. When a picture shrinks, all its pixels contribute to the result (antialiasing).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resize {
    /// Cubic interpolation. The parameter a of its formula is −0.5, as in Pillow.
    Bicubic,
    /// Linear interpolation.
    Bilinear,
}

/// Order of the dimensions of a model's input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Layout {
    /// The dimensions are picture, channel, row, column.
    Nchw,
    /// The dimensions are picture, row, column, channel.
    Nhwc,
}

/// Order of the colour channels of a model's input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Channels {
    /// The channels are red, green, blue.
    Rgb,
    /// The channels are blue, green, red.
    Bgr,
}

/// The manifest's section `[classifier]`: a model that returns a probability for each label. Its files have the roles
/// `model` and `labels` (one label per line).
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClassifierSettings {
    /// Name of the model's input.
    pub input: String,
    /// Name of the model's output that holds the probabilities.
    pub output: String,
    /// The photo is resized so that its shorter side has this length, in pixels.
    pub shorter_side: u32,
    /// Width of the centre that is cropped from the resized photo, in pixels.
    pub width: u32,
    /// Height of the centre that is cropped from the resized photo, in pixels.
    pub height: u32,
    /// Interpolation for resizing the photo.
    pub resize: Resize,
    /// Order of the dimensions of the model's input.
    pub layout: Layout,
    /// Order of the colour channels of the model's input.
    pub channels: Channels,
    /// Subtracted from each colour value (0 to 255); one number per channel.
    pub mean: [f32; 3],
    /// Each colour value is divided by this after `mean` has been subtracted; one number per channel.
    pub scale: [f32; 3],
    /// Number of labels in a result, most probable first.
    pub top: usize,
    /// True: the model's output has logits, which a softmax turns into probabilities.
    #[serde(default)]
    pub softmax: bool,
    /// Where the crop begins if the centre lies between two pixels.
    #[serde(default)]
    pub crop_offset: CropOffset,
}

/// How the offset of a centred crop is rounded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CropOffset {
    /// Down, as in TensorFlow and in Hugging Face's image processors.
    #[default]
    Down,
    /// To the even number, as in torchvision and timm.
    Torchvision,
}

impl ClassifierSettings {
    pub(super) fn check(&self, file: &Path) -> Result<(), ManifestError> {
        let max = MAX_INPUT_SIDE.into();
        in_range(file, "classifier.shorter_side", self.shorter_side.into(), 1, max)?;
        in_range(
            file,
            "classifier.width",
            self.width.into(),
            1,
            self.shorter_side.into(),
        )?;
        in_range(
            file,
            "classifier.height",
            self.height.into(),
            1,
            self.shorter_side.into(),
        )?;
        in_range(file, "classifier.top", self.top as u64, 1, MAX_TOP as u64)?;
        if !self.mean.iter().all(|mean| mean.is_finite()) {
            return Err(ManifestError::new(
                file,
                "classifier.mean",
                "is not three numbers",
                "give three numbers",
            ));
        }
        if !self.scale.iter().all(|scale| scale.is_finite() && *scale != 0.0) {
            let fix = "give three numbers other than 0";
            return Err(ManifestError::new(
                file,
                "classifier.scale",
                "cannot be divided by",
                fix,
            ));
        }
        Ok(())
    }
}

/// The manifest's section `[shelf]`: the models that find packs and describe them. Their files have the roles `finder`
/// and `describer`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShelfSettings {
    /// The finder sees the photo with as many pixels as a square with this side has.
    pub side: u32,
    /// Packs, tags and gaps, in this order, with a lower confidence are left out.
    pub min_confidence: [f32; 3],
    /// At this likeness of a pack and a picture, "this product" and "none of them" are equally likely.
    pub even_likeness: f32,
    /// How alike a pack usually is to the 5th to 16th best products. `even_likeness` holds for such a pack.
    pub rival_likeness: f32,
    /// Each step of this size in likeness multiplies a product's odds by e.
    pub likeness_step: f32,
    /// Two packs on one photo look the same from this likeness on.
    pub same_likeness: f32,
    /// Roughly the most letters to read outside price tags on one photo, if the environment has pictures.
    pub pack_letters: u32,
}

impl ShelfSettings {
    pub(super) fn check(&self, file: &Path) -> Result<(), ManifestError> {
        in_range(
            file,
            "shelf.side",
            self.side.into(),
            32,
            (MAX_INPUT_SIDE / 2).into(),
        )?;
        for least in self.min_confidence {
            fraction(file, "shelf.min_confidence", least, 1.0)?;
        }
        fraction(file, "shelf.even_likeness", self.even_likeness, 1.0)?;
        fraction(file, "shelf.rival_likeness", self.rival_likeness, 1.0)?;
        fraction(file, "shelf.same_likeness", self.same_likeness, 1.0)?;
        if !(0.005..=1.0).contains(&self.likeness_step) {
            let problem = format!("{} is out of range", self.likeness_step);
            return Err(ManifestError::new(
                file,
                "shelf.likeness_step",
                problem,
                "give 0.005 to 1",
            ));
        }
        Ok(())
    }
}

/// The manifest's section `[objects]`: a customer's own model that finds products, price tags and gaps. The model's
/// file has the role `model`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectsSettings {
    /// Format in which the model was exported.
    pub export: Export,
    /// Width of the model's input, in pixels.
    pub width: u32,
    /// Height of the model's input, in pixels.
    pub height: u32,
    /// The name of each of the model's classes, in the model's order. A name is a product's number, or one of
    /// `product`, `price-tag`, `gap` and `display`. Objects of a class with an empty name are left out.
    pub classes: Vec<String>,
    /// Objects with a lower confidence are left out.
    pub min_confidence: f32,
    /// Number of tiles along the photo's shorter side. The number along the longer side follows from the aspect ratios
    /// of the photo and of the model's input.
    #[serde(default = "one_tile")]
    pub tiles: u32,
    /// The fraction of its length that a tile shares with the next one. The shared strip should be wider than the
    /// largest product.
    #[serde(default = "usual_tile_overlap")]
    pub tile_overlap: f32,
    /// Of two objects that overlap by more than this fraction, only one stays.
    #[serde(default = "usual_max_overlap")]
    pub max_overlap: f32,
}

fn one_tile() -> u32 {
    1
}

fn usual_tile_overlap() -> f32 {
    0.2
}

fn usual_max_overlap() -> f32 {
    0.5
}

impl ObjectsSettings {
    pub(super) fn check(&self, file: &Path) -> Result<(), ManifestError> {
        in_range(
            file,
            "objects.width",
            self.width.into(),
            32,
            MAX_INPUT_SIDE.into(),
        )?;
        in_range(
            file,
            "objects.height",
            self.height.into(),
            32,
            MAX_INPUT_SIDE.into(),
        )?;
        in_range(
            file,
            "objects.tiles",
            self.tiles.into(),
            1,
            MAX_TILES_ACROSS.into(),
        )?;
        if self.classes.is_empty() {
            let fix = "name what each of the model's classes means";
            return Err(ManifestError::new(file, "objects.classes", "is empty", fix));
        }
        fraction(file, "objects.min_confidence", self.min_confidence, 1.0)?;
        fraction(file, "objects.tile_overlap", self.tile_overlap, MAX_TILE_OVERLAP)?;
        fraction(file, "objects.max_overlap", self.max_overlap, 1.0)
    }
}

/// The manifest's section `[detector]`: a model that finds lines of text by giving each pixel's probability of being
/// text (differentiable binarisation). The model's file has the role `detector`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DetectorSettings {
    /// The photo is scaled so that its longer side is at most this long, in pixels.
    pub longer_side: u32,
    /// Least length of the photo's shorter side, in pixels. A smaller photo is enlarged, as far as `longer_side`
    /// allows.
    pub shorter_side: u32,
    /// Pixels with a probability above this belong to text.
    pub threshold: f32,
    /// Regions of text with a lower mean probability are dropped.
    pub box_threshold: f32,
    /// The model marks regions that are smaller than the actual text. So each side of a region is moved outwards by
    /// this factor × the region's area ÷ its perimeter.
    pub unclip: f32,
    /// Maximum number of regions of text that are read in one photo. The most certain ones are read first.
    pub max_boxes: usize,
}

impl DetectorSettings {
    pub(super) fn check(&self, file: &Path) -> Result<(), ManifestError> {
        in_range(
            file,
            "detector.longer_side",
            self.longer_side.into(),
            32,
            MAX_INPUT_SIDE.into(),
        )?;
        in_range(
            file,
            "detector.shorter_side",
            self.shorter_side.into(),
            1,
            self.longer_side.into(),
        )?;
        in_range(
            file,
            "detector.max_boxes",
            self.max_boxes as u64,
            1,
            MAX_BOXES as u64,
        )?;
        fraction(file, "detector.threshold", self.threshold, 1.0)?;
        fraction(file, "detector.box_threshold", self.box_threshold, 1.0)?;
        fraction(file, "detector.unclip", self.unclip, 10.0)
    }
}

/// The manifest's section `[reader]`: a model that reads one line of text. The model's file has the role `reader`. Its
/// metadata holds the alphabet under the key `character`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReaderSettings {
    /// Height of the model's input, in pixels.
    pub height: u32,
    /// Largest width of the model's input, in pixels; longer lines are compressed.
    pub max_width: u32,
    /// Words with a lower confidence are left out.
    pub min_confidence: f32,
}

impl ReaderSettings {
    pub(super) fn check(&self, file: &Path) -> Result<(), ManifestError> {
        in_range(file, "reader.height", self.height.into(), 8, 256)?;
        in_range(
            file,
            "reader.max_width",
            self.max_width.into(),
            self.height.into(),
            MAX_INPUT_SIDE.into(),
        )?;
        fraction(file, "reader.min_confidence", self.min_confidence, 1.0)
    }
}

fn fraction(file: &Path, field: &str, value: f32, max: f32) -> Result<(), ManifestError> {
    if (0.0..=max).contains(&value) {
        return Ok(());
    }
    Err(ManifestError::new(
        file,
        field,
        format!("{value} is out of range"),
        format!("give 0 to {max}"),
    ))
}
