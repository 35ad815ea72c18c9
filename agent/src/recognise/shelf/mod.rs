//! Recognisers of kind `shelf`: the packs, price tags and gaps on a shelf, and which product each pack may be.
//!
//! 1. [`finder`] puts boxes around packs, tags and gaps of any goods.
//! 2. [`describer`] turns each pack into a [`descriptor`].
//! 3. [`catalogue`] compares it with the customer's pictures, and gives candidates. [`groups`] tells which packs look
//!    the same.
//! 4. [`words`] reads the tags, and the packs that their picture did not settle.
//!
//! The result names no product. The report decides, because it knows more: prices, the planogram and other photos.
//! `agent/train/` makes the models, and `agent/recognisers/shelf/MODEL_CARD.md` says how good they are.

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
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::gallery::{Gallery, PictureKind};
use rebound_agent_protocol::manifest::{DetectorSettings, Manifest, ReaderSettings, ShelfSettings};
use serde_json::{Value, json};

use super::Recogniser;
use super::found::{Candidate, Object, fit};
use super::quality::Quality;
use super::shelf_text::ShelfText;
use area::Area;
use catalogue::Catalogue;
use describer::Describer;
use finder::{Class, Finder};

/// A pack's picture settles its product if its best candidate has at least this score. Its words are then not read.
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
#[derive(Clone, Copy, Debug)]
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

        let candidates = |pack| match &self.gallery {
            Some((_, catalogue)) => catalogue.candidates(pack, &self.settings),
            None => Vec::new(),
        };
        let candidates: Vec<Vec<Candidate>> = descriptors.iter().map(candidates).collect();
        let products: Vec<Option<&str>> = candidates.iter().map(|pack| settled(pack)).collect();
        let groups = groups::of(&descriptors, &products, self.settings.same_likeness);
        done(Stage::Match);

        let mut words = words::on_tags(&mut self.text, photo, &tags)?;
        done(Stage::ReadTags);

        let named = packs
            .iter()
            .zip(&products)
            .filter(|(_, product)| product.is_some());
        let skipped: Vec<Area> = named.map(|(area, _)| *area).chain(tags).collect();
        // Without pictures, words are all that names a pack. Then they are worth any time.
        let budget = self.gallery.as_ref().map(|_| self.settings.pack_letters);
        words.extend(words::elsewhere(&mut self.text, photo, &skipped, budget)?);
        done(Stage::ReadPacks);

        let described = of(Class::Pack).zip(candidates).zip(groups);
        let mut objects: Vec<Object> = described
            .map(|((pack, candidates), group)| Object {
                candidates,
                group,
                ..pack.object()
            })
            .collect();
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

/// The product of a pack, if its picture leaves little doubt.
fn settled(candidates: &[Candidate]) -> Option<&str> {
    let best = candidates.first().filter(|best| best.score >= SETTLED);
    best.map(|best| best.sku.as_str())
}

impl Recogniser for Shelf {
    fn recognise(&mut self, photo: &RgbImage, max_bytes: usize) -> Result<Value, Failure> {
        self.recognise_by_stage(photo, max_bytes, &mut |_| ())
    }

    fn describe(&mut self, picture: &RgbImage, kind: PictureKind) -> Result<Vec<u8>, Failure> {
        let area = match kind {
            PictureKind::PackShot => describer::without_border(picture),
            PictureKind::Crop | PictureKind::Name => Area::whole(picture),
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
