//! Recognisers of kind `shelf`: the packs, price tags and gaps on a shelf, and which product each pack may be.
//!
//! 1. [`finder`] puts boxes around packs, tags and gaps of any goods.
//! 2. [`describer`] turns each pack into a [`descriptor`].
//! 3. [`catalogue`] compares it with the customer's pictures, and gives candidates. [`groups`] tells which packs look
//!    the same.
//! 4. [`words`] reads the tags, and the packs that their picture did not settle.
//!
//! The result names no product. The report decides, because it knows more: prices, the planogram and other photos.
//! `train/` makes the models, and `agent/recognisers/shelf/MODEL_CARD.md` says how good they are.

mod area;
mod catalogue;
mod cents;
mod describer;
mod descriptor;
mod digits;
mod finder;
mod groups;
mod words;

use image::RgbImage;
use ort::environment::Environment;
use serde::Serialize;
use serde_json::{Value, json};

use super::Recogniser;
use super::found::{Object, fit};
use super::frame::Failure;
use super::gallery::{Gallery, PictureKind};
use super::manifest::{DetectorSettings, Manifest, ReaderSettings};
use super::quality::Quality;
use super::settings::ShelfSettings;
use super::shelf_text::ShelfText;
use area::Area;
use catalogue::Catalogue;
use describer::Describer;
use finder::{Class, Finder};

/// The words on a pack are not read if its best candidate has at least this score.
const SETTLED: f64 = 0.9;

/// Room for the gallery's digest in a result, in bytes.
const DIGEST_BYTES: usize = 80;

/// A loaded recogniser of kind `shelf`.
pub struct Shelf {
    settings: ShelfSettings,
    finder: Finder,
    describer: Describer,
    text: ShelfText,
    /// The digest of the gallery in use, and its pictures.
    gallery: Option<(String, Catalogue)>,
}

/// The stage that has just ended, as [`Shelf::recognise_by_stage`] reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// Packs, tags and gaps have boxes.
    Find,
    /// Each pack has a descriptor.
    Describe,
    /// The packs were compared with the gallery and with each other.
    Match,
    /// The tags were read.
    ReadTags,
    /// The packs were read.
    ReadPacks,
}

impl Shelf {
    /// Verifies and loads the four models. Each photo uses `threads` threads. The error message is for the operator.
    pub fn load(
        manifest: &Manifest,
        settings: &ShelfSettings,
        (detector, reader): &(DetectorSettings, ReaderSettings),
        environment: &Environment,
        threads: usize,
    ) -> Result<Self, String> {
        let session = |role| {
            let model = manifest.read_file(role).map_err(|error| error.to_string())?;
            super::session::load(environment, &model, threads)
                .map_err(|error| format!("the {role} cannot be loaded: {error}"))
        };
        Ok(Self {
            settings: settings.clone(),
            finder: Finder::new(session("finder")?, settings),
            describer: Describer::new(session("describer")?),
            text: ShelfText::load(manifest, detector, reader, environment, threads)?,
            gallery: None,
        })
    }

    /// Like [`Recogniser::recognise`]. Calls `done` after each stage, so that a benchmark can time them.
    pub fn recognise_by_stage(
        &mut self,
        photo: &RgbImage,
        max_bytes: usize,
        done: &mut dyn FnMut(Stage),
    ) -> Result<Value, Failure> {
        let found = self.finder.find(photo)?;
        let of = |class| found.iter().filter(move |each| each.class == class);
        let packs: Vec<Area> = of(Class::Pack).map(|pack| pack.area).collect();
        let tags: Vec<Area> = of(Class::Tag).map(|tag| tag.area).collect();
        done(Stage::Find);

        let descriptors = packs.iter().map(|pack| self.describer.describe(photo, *pack));
        let descriptors = descriptors.collect::<Result<Vec<_>, _>>()?;
        done(Stage::Describe);

        let mut objects: Vec<Object> = of(Class::Pack).map(|pack| pack.object()).collect();
        let groups = groups::of(&descriptors, self.settings.same_likeness);
        for ((object, descriptor), group) in objects.iter_mut().zip(&descriptors).zip(groups) {
            object.group = group;
            if let Some((_, catalogue)) = &self.gallery {
                object.candidates = catalogue.candidates(descriptor, &self.settings);
            }
        }
        done(Stage::Match);

        let mut words = words::on_tags(&mut self.text, photo, &tags)?;
        done(Stage::ReadTags);

        let is_settled = |pack: &Object| pack.candidates.first().is_some_and(|best| best.score >= SETTLED);
        let settled = packs.iter().zip(&objects).filter(|(_, pack)| is_settled(pack));
        let skipped: Vec<Area> = settled.map(|(area, _)| *area).chain(tags).collect();
        // Without pictures, words are all that names a pack. Then they are worth any time.
        let budget = self.gallery.as_ref().map(|_| self.settings.pack_letters);
        words.extend(words::elsewhere(&mut self.text, photo, &skipped, budget)?);
        done(Stage::ReadPacks);

        objects.extend(of(Class::Tag).chain(of(Class::Gap)).map(|each| each.object()));
        let dropped = fit(&mut words, &mut objects, max_bytes.saturating_sub(DIGEST_BYTES));
        let mut result = json!({
            "kind": "objects", "objects": objects, "words": words, "dropped": dropped, "photo": Quality::of(photo),
        });
        if let Some((digest, _)) = &self.gallery {
            result["gallery"] = digest.as_str().into();
        }
        Ok(result)
    }
}

impl Recogniser for Shelf {
    fn recognise(&mut self, photo: &RgbImage, max_bytes: usize) -> Result<Value, Failure> {
        self.recognise_by_stage(photo, max_bytes, &mut |_| ())
    }

    fn describe(&mut self, picture: &RgbImage, kind: PictureKind) -> Result<Vec<u8>, Failure> {
        let area = match kind {
            PictureKind::PackShot => describer::without_border(picture),
            PictureKind::Crop => Area::whole(picture),
        };
        Ok(self.describer.describe(picture, area)?.to_bytes())
    }

    fn use_gallery(&mut self, gallery: Option<(String, Gallery)>) -> Result<(), Failure> {
        self.gallery = None;
        if let Some((digest, gallery)) = gallery {
            self.gallery = Some((digest, Catalogue::of(gallery)?));
        }
        Ok(())
    }
}
