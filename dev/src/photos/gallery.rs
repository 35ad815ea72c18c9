//! Builds the galleries for `score-shelves`, as workers would. Start with [`Galleries::new`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rebound_agent_protocol::frame::{Action, Outcome};
use rebound_agent_protocol::gallery::{Entry, Gallery, PictureKind};
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::{clean, counted};
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::geometry::Area;
use rebound_shelf::teaching::TaughtCrop;

use super::recognise::Process;
use super::shelves::{Set, ShelvesArgs};

/// All that the recogniser has described.
pub struct Galleries<'a> {
    store: &'a Path,
    /// The pack shots and the names.
    entries: Vec<Entry>,
    /// The crops of each product, each with its photo.
    crops: BTreeMap<&'a str, Vec<(&'a str, Entry)>>,
    /// How many crops of a product a gallery has at most.
    teach: usize,
    /// What a played person has taught.
    pub answered: Vec<(TaughtCrop, Entry)>,
}

impl<'a> Galleries<'a> {
    /// Describes the catalogue, whose pictures are in `store`, and the crops for `--teach`. What fails is named and left
    /// out.
    pub fn new(
        ctx: &mut Context,
        process: &mut Process,
        catalogue: &Catalogue,
        store: &'a Path,
        set: &'a Set,
        args: &ShelvesArgs,
    ) -> Result<Self, Failure> {
        let mut all = Galleries {
            store,
            entries: Vec::new(),
            crops: BTreeMap::new(),
            answered: Vec::new(),
            teach: args.teach.into(),
        };
        if !process.manifest.uses_pictures() {
            return Ok(all);
        }
        ctx.out.note(&format!(
            "Describing {}",
            counted(catalogue.products.len() as u64, "product")
        ));
        let scratch = store.join("scratch");
        // The model for names stays loaded only until the next picture.
        for product in &catalogue.products {
            if process.manifest.describes_names() && !product.caption().is_empty() {
                std::fs::write(&scratch, product.caption()).map_err(unwritten)?;
                all.entries
                    .extend(describe(ctx, process, &product.sku, PictureKind::Name, &scratch)?);
            }
        }
        for (sku, pictures) in catalogue.pictures() {
            for picture in pictures {
                all.entries.extend(describe(
                    ctx,
                    process,
                    sku,
                    PictureKind::PackShot,
                    &store.join(picture),
                )?);
            }
        }
        for (sku, packs) in set
            .packs(args.seed)
            .into_iter()
            .filter(|(sku, _)| catalogue.product(sku).is_some())
        {
            let crops = all.crops.entry(sku).or_default();
            for (photo, area) in packs {
                let lacks = |scored: &String| {
                    scored != photo && crops.iter().filter(|crop| crop.0 != scored).count() < all.teach
                };
                if set.boxes.keys().any(lacks) {
                    crops.extend(
                        crop(ctx, process, sku, &set.path(photo), area, store)?.map(|entry| (photo, entry)),
                    );
                }
            }
        }
        Ok(all)
    }

    /// Puts these crops from the photos of `set` in the place of those that the person had taught before.
    pub fn learn(
        &mut self,
        ctx: &mut Context,
        process: &mut Process,
        set: &Set,
        crops: Vec<TaughtCrop>,
    ) -> Result<(), Failure> {
        self.answered.retain(|(known, _)| crops.contains(known));
        let photos = Vec::from_iter(set.boxes.keys());
        for new in crops {
            if self.answered.iter().all(|(known, _)| *known != new) {
                let entry = crop(
                    ctx,
                    process,
                    &new.sku,
                    &set.path(photos[new.place.job as usize]),
                    new.place.area,
                    self.store,
                )?;
                self.answered.extend(entry.map(|entry| (new, entry)));
            }
        }
        Ok(())
    }

    /// What to ask of the recogniser for this photo, and the products that other photos have taught.
    pub fn action(&self, photo: &str) -> Result<(Action, BTreeSet<String>), Failure> {
        let crops = self
            .crops
            .values()
            .flat_map(|crops| crops.iter().filter(|crop| crop.0 != photo).take(self.teach));
        let crops = crops
            .map(|(_, entry)| entry)
            .chain(self.answered.iter().map(|(_, entry)| entry));
        let taught = crops.clone().map(|entry| entry.sku.clone()).collect();
        let entries: Vec<Entry> = self.entries.iter().chain(crops).cloned().collect();
        if entries.is_empty() {
            return Ok((Action::Recognise, taught));
        }
        let file = Gallery { entries }
            .write(&self.store.join("gallery"))
            .map_err(unwritten)?;
        Ok((Action::RecogniseWith(file), taught))
    }
}

/// Describes a picture or a name. If the recogniser fails, this prints the reason and returns `None`.
fn describe(
    ctx: &mut Context,
    process: &mut Process,
    sku: &str,
    kind: PictureKind,
    path: &Path,
) -> Result<Option<Entry>, Failure> {
    let descriptor = match process.request(path, Action::Describe(kind))? {
        Outcome::Ok(text) => hex::decode(text.as_str().unwrap_or_default()).map_err(|why| why.to_string()),
        Outcome::Error(why) => Err(why.message),
    };
    let descriptor = descriptor.map_err(|why| {
        ctx.out
            .note(&clean(&format!("A picture of {sku} is left out: {why}")))
    });
    let entry = |descriptor| Entry {
        sku: sku.into(),
        picture: String::new(),
        kind,
        descriptor,
    };
    Ok(descriptor.ok().map(entry))
}

/// Describes a part of a photo.
fn crop(
    ctx: &mut Context,
    process: &mut Process,
    sku: &str,
    photo: &Path,
    area: Area,
    store: &Path,
) -> Result<Option<Entry>, Failure> {
    let (edges, file) = (
        <[i32; 4]>::from(area).map(|edge| edge.max(0).unsigned_abs()),
        store.join("crop"),
    );
    match process.request(photo, Action::Cut(vec![(edges, file.clone())]))? {
        Outcome::Ok(problems) if problems[0].is_null() => {
            describe(ctx, process, sku, PictureKind::Crop, &file)
        }
        _ => Ok(None),
    }
}

fn unwritten(error: std::io::Error) -> Failure {
    Failure::failed(format!("the gallery cannot be written: {error}"))
}
