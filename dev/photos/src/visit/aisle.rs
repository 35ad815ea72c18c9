//! One shelf that can be photographed in many ways, to test that its figures stay the same. Start with [`Aisle::new`].

use image::ImageResult;

use super::assortment::{Assortment, CHAINS, Product};
use super::fixture::{DEPARTMENTS, Fixture, SHELVES, Stock};
use super::layout::{self, Print};
use super::walk::Walk;
use crate::camera::Camera;
use crate::canvas::{Canvas, Rect};
use crate::fonts::Fonts;
use crate::rng::Rng;
use crate::{photo, shelf};

/// The longer side of a photo in pixels, and its quality as a JPEG.
const SIDE: f32 = 1280.0;
const QUALITY: u8 = 85;

/// How a rep covers the shelf: with a grid of photos.
#[derive(Clone, Copy, Debug)]
pub struct Way {
    pub columns: u8,
    pub rows: u8,
    /// The fraction of a photo that the next one shows too.
    pub overlap: f32,
    /// How far the camera's angle may move a corner, as a fraction of the photo's shorter side.
    pub tilt: f32,
}

/// A drawn shelf of three bays.
pub struct Aisle<'a> {
    /// The product of each facing.
    pub facings: Vec<&'a Product>,
    /// True if two bays have the same products and the same gaps.
    pub has_identical_twins: bool,
    canvas: Canvas,
    size: [f32; 2],
    rng: Rng,
}

impl<'a> Aisle<'a> {
    /// The bay `twin`, 1 or 2, gets the products and prices of bay 0 in the same places. Sold packs leave gaps at
    /// random.
    pub fn new(
        seed: u64,
        twin: Option<usize>,
        sold_percent: u32,
        assortment: &'a Assortment,
        fonts: &Fonts,
    ) -> Aisle<'a> {
        let mut rng = Rng::of_photo(seed, 0);
        let (walk, print) = (
            Walk::new(&mut rng, 3, (1600, 1200)),
            Print::new(&mut rng, &CHAINS[0]),
        );
        let mut stock = Stock::new(&mut rng, assortment);
        let departments = [seed, seed + 1].map(|at| DEPARTMENTS[at as usize % DEPARTMENTS.len()]);
        let mut fixture = Fixture::new(
            &mut rng,
            &mut stock,
            String::new(),
            walk.width(),
            departments,
            &CHAINS[0],
        );
        for row in 0..SHELVES as usize {
            fixture.shelves[twin.unwrap_or(0) * SHELVES as usize + row].stands =
                fixture.shelves[row].stands.clone();
        }
        for stand in fixture.shelves.iter_mut().flat_map(|shelf| &mut shelf.stands) {
            stand.places.fill_with(|| !rng.chance(sold_percent));
        }
        let places = |bay: usize| {
            let shelves = &fixture.shelves[bay * SHELVES as usize..][..SHELVES as usize];
            shelves
                .iter()
                .flat_map(|shelf| &shelf.stands)
                .map(|stand| &stand.places)
        };
        let stands = fixture.shelves.iter().flat_map(|shelf| &shelf.stands);
        let facings = stands
            .flat_map(|stand| (0..stand.facings()).map(|_| stand.product))
            .collect();
        let (plan, (width, height)) = (layout::plan(&mut rng, &fixture, &walk, &print), walk.scene);
        let (canvas, _) = shelf::draw(&mut rng, fonts, &plan, width, height);
        Aisle {
            facings,
            has_identical_twins: twin.is_some_and(|twin| places(twin).eq(places(0))),
            canvas,
            size: [width as f32, height as f32],
            rng,
        }
    }

    /// JPEGs of the whole shelf, column by column from the left.
    pub fn photograph(&mut self, way: Way) -> ImageResult<Vec<Vec<u8>>> {
        let step = 1.0 - way.overlap;
        let side = |whole: f32, photos: u8| whole / (way.overlap + step * f32::from(photos));
        let (width, height) = (side(self.size[0], way.columns), side(self.size[1], way.rows));
        let pixels = [width, height].map(|side| (SIDE * side / width.max(height)) as u32);
        let cells =
            (0..way.columns).flat_map(|column| (0..way.rows).map(move |row| [column, row].map(f32::from)));
        let take = |[column, row]: [f32; 2]| {
            let (left, top) = (column * step * width, row * step * height);
            let frame = Rect::new(left, top, left + width, top + height);
            let camera = Camera::of_frame(&mut self.rng, pixels.into(), frame, way.tilt * width.min(height));
            photo::take(&mut self.rng, &camera, &self.canvas, QUALITY)
        };
        cells.map(take).collect()
    }
}
