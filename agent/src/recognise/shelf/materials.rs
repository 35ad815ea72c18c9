//! Finds a customer's promotional material on a photo, by its pictures. Start with [`Materials::find`].
//!
//! The finder takes many signs for packs, so its boxes are compared first, which is nearly free. If none matches, a window
//! slides over the photo's middle.

use image::RgbImage;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::gallery::Gallery;

use super::area::Area;
use super::describer::Describer;
use super::descriptor::{BYTES, Descriptor};
use crate::recognise::found::Object;

/// In a gallery, a material's name follows this in the place of an SKU.
const KEY: &str = "pos-material:";
/// An area shows a material from this likeness on.
const SAME: f32 = 0.8;
/// Any area in a plain picture's colour reaches that. So it must also be this much less like the picture with its parts in
/// reverse order, unless its likeness is `UNMISTAKABLE`. A strip that repeats one logo needs the exception.
const LAYOUT_LEAD: f32 = 0.07;
const UNMISTAKABLE: f32 = 0.92;
/// From this likeness on, a window is moved to find a better one.
const PROMISING: f32 = 0.7;
/// An area may be this many times wider or narrower than a picture, at the same height.
const STRETCH_MAX: f32 = 1.6;
/// The widths of windows, at a height of 1.
const ASPECTS: [f32; 6] = [0.15, 0.35, 0.7, 1.5, 3.5, 8.0];
/// How many pictures are compared closely with an area.
const SHORTLIST: usize = 3;
/// By how much of its size a window moves in each round.
const STEPS: [f32; 2] = [0.2, 0.1];

/// The pictures of promotional material.
#[derive(Default)]
pub struct Materials {
    names: Vec<String>,
    pictures: Vec<Descriptor>,
}

/// An area of the photo, and the picture that it is most like.
#[derive(Clone, Copy)]
struct Match {
    area: Area,
    picture: usize,
    likeness: f32,
    is_same: bool,
}

fn fits(aspect: f32, picture: &Descriptor) -> bool {
    (1.0 / STRETCH_MAX..STRETCH_MAX).contains(&(aspect / picture.aspect))
}

impl Materials {
    /// Takes them out of a gallery.
    pub fn take(gallery: &mut Gallery) -> Materials {
        let entries = gallery.entries.extract_if(.., |entry| entry.sku.starts_with(KEY));
        let read = entries.filter_map(|entry| {
            Some((
                entry.sku[KEY.len()..].to_owned(),
                Descriptor::from_bytes(entry.descriptor.get(..BYTES)?)?,
            ))
        });
        let (names, pictures) = read.unzip();
        Materials { names, pictures }
    }

    /// The material on a photo. `boxes` has the finds that are no product.
    pub fn find<'a>(
        &self,
        describer: &mut Describer,
        photo: &RgbImage,
        boxes: impl Iterator<Item = (Area, &'a Descriptor)>,
    ) -> Result<Vec<Object>, Failure> {
        let mut found = Vec::from_iter(boxes.filter_map(|(area, descriptor)| self.best(area, descriptor)));
        found.retain(|found| found.is_same);
        if found.is_empty() {
            found.extend(self.search(describer, photo)?.filter(|found| found.is_same));
        }
        Ok(Vec::from_iter(found.into_iter().map(|found| Object {
            class: Object::DISPLAY.into(),
            confidence: (f64::from(found.likeness.min(1.0)) * 100.0).round() / 100.0,
            area: found.area.0.map(|edge| edge.round() as i32),
            pos_material: Some(self.names[found.picture].clone()),
            ..Object::default()
        })))
    }

    fn best(&self, area: Area, descriptor: &Descriptor) -> Option<Match> {
        let nearest = descriptor
            .nearest(&self.pictures, self.pictures.len())
            .into_iter();
        let fitting = nearest
            .filter(|picture| fits(descriptor.aspect, &self.pictures[*picture]))
            .take(SHORTLIST);
        let compared = fitting.map(|picture| (descriptor.likeness(&self.pictures[picture]), picture));
        let (likeness, picture) = compared.max_by(|a, b| a.0.total_cmp(&b.0))?;
        let lead = || likeness - descriptor.likeness(&self.pictures[picture].reversed());
        let is_same = likeness >= UNMISTAKABLE || (likeness >= SAME && lead() >= LAYOUT_LEAD);
        Some(Match {
            area,
            picture,
            likeness,
            is_same,
        })
    }

    /// Tries windows in the middle, and then moves and resizes the best while that helps. It describes at most 33.
    fn search(&self, describer: &mut Describer, photo: &RgbImage) -> Result<Option<Match>, Failure> {
        let (whole, mut best) = (Area::whole(photo), None);
        let mut improves = |best: &mut Option<Match>, area: Area| {
            let area = area.within(whole);
            let new = self.best(area, &describer.describe(photo, area)?);
            let better = new.filter(|new| new.likeness > best.map_or(PROMISING, |old| old.likeness));
            *best = better.or(*best);
            Ok::<_, Failure>(better.is_some())
        };
        for aspect in ASPECTS
            .into_iter()
            .filter(|aspect| self.pictures.iter().any(|picture| fits(*aspect, picture)))
        {
            for window in windows(whole, aspect) {
                improves(&mut best, window)?;
            }
        }
        for [x, y, growth] in STEPS
            .into_iter()
            .flat_map(|step| [[0.0, step, 0.0], [step, 0.0, 0.0], [0.0, 0.0, step]])
        {
            let Some(Match { area, .. }) = best else { break };
            if !improves(&mut best, moved(area, [x, y], [1.0 + growth; 2]))? {
                improves(&mut best, moved(area, [-x, -y], [1.0 - growth; 2]))?;
            }
        }
        Ok(best)
    }
}

/// Shifts an area by fractions of its sides, and scales these.
fn moved(area: Area, shift: [f32; 2], scale: [f32; 2]) -> Area {
    let sides = [area.width(), area.height()];
    let edge =
        |axis: usize, sign: f32| area.0[axis] + sides[axis] * (0.5 + shift[axis] + sign * scale[axis] / 2.0);
    Area([edge(0, -1.0), edge(1, -1.0), edge(0, 1.0), edge(1, 1.0)])
}

/// Where a close-up of something with this aspect may have it. A strip is easily missed, so it gets more windows.
fn windows(whole: Area, aspect: f32) -> Vec<Area> {
    let wider = aspect * whole.height() / whole.width();
    let largest = moved(whole, [0.0; 2], [wider.min(1.0), wider.recip().min(1.0)]);
    let shifts = [-1.0, -0.5, 0.0, 0.5, 1.0];
    match aspect {
        ..0.3 => shifts.map(|x| moved(largest, [x, 0.0], [0.8; 2])).into(),
        3.0.. => shifts.map(|y| moved(largest, [0.0, y], [0.8; 2])).into(),
        _ => [0.85, 0.55]
            .map(|scale| moved(largest, [0.0; 2], [scale; 2]))
            .into(),
    }
}
