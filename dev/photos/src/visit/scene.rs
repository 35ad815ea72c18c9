//! A fixture (shelving unit) that is laid out and ready to be photographed. Start with [`Scene`].

use image::ImageResult;

use super::assortment::Assortment;
use super::fixture::Fixture;
use super::layout::{self, Print};
use super::truth::{Facing, View};
use super::walk::Walk;
use crate::boxes::Labels;
use crate::fonts::Fonts;
use crate::photo;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::shelf::{Drawn, DrawnFacing, draw};
use crate::truth::Truth;

/// A fixture (shelving unit), and the camera's position for each photo of it.
pub struct Scene {
    walk: Walk,
    plan: Plan,
    drawn: Drawn,
    /// The random numbers for the shop's colours and the photos' noise.
    rng: Rng,
}

impl Scene {
    pub fn new(rng: &mut Rng, fonts: &Fonts, fixture: &Fixture, walk: Walk, print: &Print) -> Scene {
        let plan = layout::plan(rng, fixture, &walk, print);
        let rng = rng.split();
        // Only the list of drawn objects is needed here. So draw on a canvas without pixels, which is fast.
        let (_, drawn) = draw(&mut rng.clone(), fonts, &plan, 0, 0);
        Scene {
            walk,
            plan,
            drawn,
            rng,
        }
    }

    /// How many photos the rep takes.
    pub fn photos(&self) -> usize {
        self.walk.cameras.len()
    }

    /// Draws the fixture and photographs it. Returns JPEGs of this quality, 1 to 100, from left to right.
    pub fn photograph(&self, fonts: &Fonts, quality: u8) -> ImageResult<Vec<Vec<u8>>> {
        let mut rng = self.rng.clone();
        let (width, height) = self.walk.scene;
        let (canvas, _) = draw(&mut rng, fonts, &self.plan, width, height);
        let cameras = self.walk.cameras.iter();
        cameras
            .map(|camera| photo::take(&mut rng, camera, &canvas, quality))
            .collect()
    }

    /// The truth of each photo. `names` are the file names of the photos, and `seed` is the seed of the whole set.
    pub fn truths(&self, names: &[String], seed: u64) -> Vec<Truth> {
        let photos = self.walk.cameras.iter().zip(names);
        photos
            .map(|(camera, name)| photo::truth(name.clone(), seed, camera, &self.drawn))
            .collect()
    }

    /// The boxes on each photo.
    pub fn labels(&self, assortment: &Assortment) -> Vec<Labels> {
        let sku = |facing: &DrawnFacing| Some(assortment.find(facing.brand, facing.variant)?.sku.clone());
        let cameras = self.walk.cameras.iter();
        cameras
            .map(|camera| Labels::of(camera, &self.drawn, sku))
            .collect()
    }

    /// All facings of the fixture, each with the photos that show it. `first` is the index of the fixture's first photo
    /// among all photos of the visit.
    pub fn facings(&self, planogram: &str, assortment: &Assortment, first: usize) -> Vec<Facing> {
        let rows = self.drawn.facings.chunk_by(|one, next| one.row == next.row);
        let facings = rows.flat_map(|row| (0..).zip(row));
        facings
            .filter_map(|(order, facing)| {
                let product = assortment.find(facing.brand, facing.variant)?;
                let cameras = self.walk.cameras.iter().enumerate();
                let views = cameras
                    .filter(|(_, camera)| photo::shows(camera, facing.area))
                    .map(|(photo, camera)| View {
                        photo: (first + photo) as u32,
                        corners: camera.corners(facing.area),
                    });
                Some(Facing {
                    sku: product.sku.clone(),
                    planogram: planogram.to_owned(),
                    row: facing.row,
                    order,
                    views: views.collect(),
                })
            })
            .collect()
    }
}
