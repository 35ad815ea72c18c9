//! Renders a set of visits into a folder: one folder for each visit, and for all of them the customer's files and
//! pack shots, and the boxes in `truth.json`. Start with [`render`].

use serde::Serialize;

use super::assortment::Assortment;
use super::{Visit, files, pack_shot};
use crate::boxes::{self, Boxes};
use crate::fonts::Fonts;
use crate::render::{self, RenderError, RenderOptions, RenderSummary};

/// Maximum number of visits in one set.
pub const VISITS_MAX: u32 = 9_999;
/// Maximum number of pixels in a photo. Each thread holds the picture of a whole shelving unit in memory, which may be
/// five photos wide.
pub const PIXELS_MAX: u64 = 12_000_000;

/// What was rendered, summed over all visits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct VisitSummary {
    pub visits: u32,
    /// The total number of actions that correct reports of these visits contain.
    pub actions: u64,
    #[serde(flatten)]
    pub photos: RenderSummary,
}

/// Renders visits. [`RenderOptions::count`] is their number.
pub fn render(options: &RenderOptions) -> Result<VisitSummary, RenderError> {
    if options.count > VISITS_MAX {
        return Err(RenderError::Visits(options.count));
    }
    options.check()?;
    options.check_pixels(PIXELS_MAX)?;
    render::make_out(&options.out)?;
    let fonts = Fonts::load()?;
    let assortment = Assortment::new(options.seed, &fonts);
    let size = (options.width, options.height);
    let written = render::each(options.count, |number| {
        let visit = Visit::new(options.seed, number, size, &assortment, &fonts);
        let photos = write(options, &fonts, &visit)?;
        let paths = visit.truth.photos.iter();
        let paths = paths.map(|photo| format!("{}/{photo}", visit.truth.visit));
        let labels: Boxes = paths.zip(visit.labels(&assortment)).collect();
        Ok((visit.rules, visit.truth.actions.len() as u64, photos, labels))
    })?;
    let (mut stores, mut actions, mut photos) = (Vec::new(), 0, Vec::new());
    let mut all = Boxes::new();
    for (rules, planted, written, labels) in written {
        all.extend(labels);
        stores.push(rules);
        actions += planted;
        photos.push(written);
    }
    render::write_json(options.out.join(boxes::FILE), &all)?;
    render::make_out(&options.out.join(pack_shot::FOLDER))?;
    render::each(assortment.products.len() as u32, |number| {
        let product = &assortment.products[number as usize - 1];
        let png = pack_shot::png(product, &fonts)?;
        render::write(options.out.join(pack_shot::path(&product.sku)), Ok(png))
    })?;
    for (name, table) in files::tables(&assortment.catalogue(stores)) {
        render::write(options.out.join(name), table)?;
    }
    Ok(VisitSummary {
        visits: options.count,
        actions,
        photos: photos.into_iter().sum(),
    })
}

/// Writes a visit into its folder. The ground truth is written before the photos, so that a program that watches for
/// photos always finds it.
fn write(options: &RenderOptions, fonts: &Fonts, visit: &Visit) -> Result<RenderSummary, RenderError> {
    let folder = options.out.join(&visit.truth.visit);
    render::make_out(&folder)?;
    render::write_json(folder.join("truth.json"), &visit.truth)?;
    let pictures = visit.photograph(fonts, options.quality)?;
    let mut written = Vec::new();
    for (truth, jpeg) in visit.photos.iter().zip(pictures) {
        let photo = folder.join(&truth.photo);
        render::write_json(photo.with_extension("json"), truth)?;
        written.push(RenderSummary::of(truth, jpeg.len()));
        render::write(photo, Ok(jpeg))?;
    }
    Ok(written.into_iter().sum())
}

#[cfg(test)]
mod tests;
