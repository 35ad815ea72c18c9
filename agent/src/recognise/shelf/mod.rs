//! Recognisers of kind `shelf`: the packs, price tags and gaps on a shelf, and which product each pack may be.
//!
//! 1. [`finder`] puts boxes around packs, tags and gaps of any goods.
//! 2. [`describer`] turns each pack into a [`descriptor`].
//! 3. [`catalogue`] compares it with the customer's pictures, and gives candidates. [`groups`] tells which packs look
//!    the same. [`materials`] looks for posters and the like.
//! 4. `shelf-large` asks SigLIP for a second [`opinion`] on the packs that are in [doubt](doubts), once for each group.
//! 5. [`prices`] reads each tag's price. [`words`] reads its text, and the packs that their picture did not settle.
//!
//! The result names no product. The report decides, because it knows more: prices, the planogram and other photos.
//! `agent/train/` makes the models, and `agent/recognisers/shelf/MODEL_CARD.md` says how good they are.

mod area;
mod catalogue;
mod colour;
mod describer;
mod descriptor;
mod doubts;
mod finder;
mod groups;
mod head;
mod materials;
mod opinion;
mod prices;
mod words;

use image::RgbImage;
use ort::environment::Environment;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::gallery::{Gallery, PictureKind};
use rebound_agent_protocol::manifest::{DetectorSettings, Manifest, ReaderSettings, Resize, ShelfSettings};
use serde_json::{Value, json};

use super::Recogniser;
use super::found::{Candidate, Object, Word, fit};
use super::quality::Quality;
use super::shelf_text::ShelfText;
use super::siglip::{self, Siglip};
use area::Area;
use catalogue::{Catalogue, FOREIGN};
use describer::Describer;
use descriptor::Descriptor;
use doubts::Contest;
use finder::{Class, Detection, Finder};
use materials::Materials;
use prices::PriceReader;

/// A pack's picture settles its product if its best candidate has at least this score. Its words are then read only
/// in a [`Contest`].
const SETTLED: f64 = 0.7;
/// SigLIP sees one pack of a group, and that decides for all. So with SigLIP, equal packs must be this much more alike.
const STRICTER_GROUPS: f32 = 0.03;

/// Room for the gallery's digest in a result, in bytes.
const DIGEST_BYTES: usize = 80;

/// A loaded recogniser of kind `shelf`.
pub struct Shelf {
    settings: ShelfSettings,
    finder: Finder,
    describer: Describer,
    /// Stands for the describer in looks.
    look_tag: u8,
    siglip: Option<Siglip>,
    spare_slots: usize,
    text: ShelfText,
    prices: PriceReader,
    /// The digest of the gallery in use, and its pictures.
    gallery: Option<(String, Catalogue)>,
    materials: Materials,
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
    /// SigLIP has given its opinions, if the recogniser has it.
    Opinions,
    /// The tags were read.
    ReadTags,
    /// The packs were read.
    ReadPacks,
}

impl Shelf {
    /// Verifies and loads the models. Each photo uses `threads` threads. The error message is for the operator.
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
        let siglip = manifest
            .describes_names()
            .then(|| Siglip::load(manifest, environment, threads));
        let describer = manifest.files.iter().find(|file| file.role == "describer");
        Ok(Self {
            look_tag: describer
                .and_then(|file| hex::decode(&file.sha256).ok()?.pop())
                .unwrap_or(0),
            siglip: siglip.transpose().map_err(|failure| failure.message)?,
            spare_slots: 0,
            settings: settings.clone(),
            finder: Finder::new(session("finder")?, settings),
            describer: Describer::new(session("describer")?),
            text: ShelfText::load(manifest, detector, reader, environment, threads)?,
            prices: PriceReader::load(environment, threads)?,
            gallery: None,
            materials: Materials::default(),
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
        let packs: Vec<Detection> = of(Class::Pack).copied().collect();
        let tags: Vec<Area> = of(Class::Tag).map(|tag| tag.area).collect();
        done(Stage::Find);

        let descriptors = packs.iter().map(|pack| self.describer.describe(photo, pack.area));
        let descriptors = descriptors.collect::<Result<Vec<_>, _>>()?;
        done(Stage::Describe);

        let candidates = |pack| match &self.gallery {
            Some((_, catalogue)) => catalogue.candidates(pack, None, &self.settings),
            None => Vec::new(),
        };
        let mut candidates: Vec<Vec<Candidate>> = descriptors.iter().map(candidates).collect();
        let products: Vec<Option<&str>> = candidates.iter().map(|pack| settled(pack)).collect();
        let stricter = self.siglip.as_ref().map_or(0.0, |_| STRICTER_GROUPS);
        let groups = groups::of(&descriptors, &products, self.settings.same_likeness + stricter);
        // A poster may show little but a pack. So a product is no material, and neither is a row of equal packs.
        let unnamed = groups
            .iter()
            .filter(|group| group.len() == 1 && products[group[0]].is_none());
        let unnamed = unnamed.map(|group| (packs[group[0]].area, &descriptors[group[0]]));
        let materials = self.materials.find(&mut self.describer, photo, unnamed)?;
        done(Stage::Match);

        self.ask_siglip(photo, &packs, &descriptors, &groups, &mut candidates)?;
        done(Stage::Opinions);

        let mut words = words::on_tags(&mut self.text, photo, &tags)?;
        let prices = tags
            .iter()
            .map(|tag| self.prices.read(photo, *tag))
            .collect::<Result<Vec<_>, _>>()?;
        done(Stage::ReadTags);

        words.extend(self.read_packs(photo, &packs, &groups, &candidates, tags)?);
        done(Stage::ReadPacks);

        let described = packs.iter().zip(candidates);
        let mut objects: Vec<Object> = described
            .map(|(pack, candidates)| Object {
                candidates,
                ..pack.object()
            })
            .collect();
        for (number, group) in (0..).zip(&groups) {
            objects[group[0]].look = Some(descriptors[group[0]].look(self.look_tag));
            for pack in group {
                objects[*pack].group = (group.len() > 1).then_some(number);
            }
        }
        objects.retain(|pack| materials.iter().all(|material| material.area != pack.area));
        objects.extend(materials);
        objects.extend(of(Class::Tag).zip(prices).map(|(tag, price)| Object {
            tag_price: Some(price),
            signal_colour: colour::is_signal(photo, tag.area),
            ..tag.object()
        }));
        objects.extend(of(Class::Gap).map(|gap| gap.object()));
        let dropped = fit(&mut words, &mut objects, max_bytes.saturating_sub(DIGEST_BYTES));
        let mut result = json!({
            "kind": "objects", "objects": objects, "words": words, "dropped": dropped, "photo": Quality::of(photo),
        });
        if let Some((digest, _)) = &self.gallery {
            result["gallery"] = digest.as_str().into();
        }
        Ok(result)
    }

    /// The words outside the `tags`, as far as they may decide a name.
    fn read_packs(
        &mut self,
        photo: &RgbImage,
        packs: &[Detection],
        groups: &[Vec<usize>],
        candidates: &[Vec<Candidate>],
        tags: Vec<Area>,
    ) -> Result<Vec<Word>, Failure> {
        // Without pictures, words are all that names a pack. Then they are worth any time.
        let budget = self.gallery.as_ref().map(|_| self.settings.pack_letters);
        let contested = |contest| doubts::contested(groups, packs, candidates, contest);
        if self.siglip.is_some() && budget.is_some_and(|letters| letters > 0) {
            return words::on_packs(&mut self.text, photo, &contested(Contest::CLOSE));
        }
        let named = packs
            .iter()
            .zip(candidates)
            .filter(|(_, candidates)| settled(candidates).is_some());
        let skipped: Vec<Area> = named.map(|(pack, _)| pack.area).chain(tags).collect();
        words::elsewhere(&mut self.text, photo, &skipped, &contested(Contest::ANY), budget)
    }

    /// Gives new candidates to the groups of which no pack is sure. SigLIP sees the first pack of each.
    fn ask_siglip(
        &mut self,
        photo: &RgbImage,
        packs: &[Detection],
        descriptors: &[Descriptor],
        groups: &[Vec<usize>],
        candidates: &mut [Vec<Candidate>],
    ) -> Result<(), Failure> {
        let (Some(siglip), Some((_, catalogue))) = (&mut self.siglip, &self.gallery) else {
            return Ok(());
        };
        let is_taught = |sku: &str| catalogue.taught.contains(sku);
        let doubtful = doubts::for_siglip(groups, packs, candidates, Area::whole(photo), is_taught);
        let crops: Vec<_> = doubtful
            .iter()
            .map(|group| cut_for_siglip(photo, packs[group[0]].area))
            .collect();
        for (group, embedding) in doubtful
            .into_iter()
            .zip(siglip.describe(&crops, self.spare_slots)?)
        {
            let opinion = catalogue.embeddings.as_ref().map(|all| all.opinion(&embedding));
            for pack in group {
                candidates[*pack] =
                    catalogue.candidates(&descriptors[*pack], opinion.as_ref(), &self.settings);
            }
        }
        Ok(())
    }
}

fn cut_for_siglip(picture: &RgbImage, area: Area) -> RgbImage {
    area.cut(picture, siglip::SIDE, siglip::SIDE, Resize::Bicubic)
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
        let mut bytes = self.describer.describe(picture, area)?.to_bytes();
        if let Some(siglip) = &mut self.siglip {
            bytes.extend(siglip.describe(&[cut_for_siglip(picture, area)], 0)?[0].to_bytes());
        }
        Ok(bytes)
    }

    fn describe_name(&mut self, name: &str) -> Result<Vec<u8>, Failure> {
        let siglip = self
            .siglip
            .as_mut()
            .ok_or_else(|| Failure::recogniser("names need SigLIP"))?;
        Ok(siglip.describe_text(name)?.to_bytes())
    }

    fn use_spare_slots(&mut self, slots: usize) {
        self.spare_slots = slots;
    }

    fn use_gallery(&mut self, gallery: Option<(String, Gallery)>) -> Result<(), Failure> {
        (self.gallery, self.materials) = Default::default();
        let Some((digest, mut gallery)) = gallery else {
            return Ok(());
        };
        let was_empty = gallery.entries.is_empty();
        self.materials = Materials::take(&mut gallery);
        // Pictures of materials and of foreign packs name nothing, so words must still do all of that.
        if was_empty || gallery.entries.iter().any(|entry| entry.sku != FOREIGN) {
            let mean_pack = self.siglip.as_ref().map(|siglip| &siglip.mean_pack);
            self.gallery = Some((digest, Catalogue::of(gallery, mean_pack)?));
        }
        Ok(())
    }
}
