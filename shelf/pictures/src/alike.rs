//! Finds products whose pictures show the same design, such as one pack in two sizes. It needs no model: it compares
//! colours on a coarse grid. Start with [`Signature`], [`pairs`] and [`note_alike`].

use std::collections::{BTreeMap, BTreeSet};

use image::{RgbImage, imageops};
use rebound_shelf::catalogue::Catalogue;

/// The side of the grid, in cells.
const GRID: usize = 12;
/// The side of a block, in cells. Most pairs already differ in the means of their blocks.
const BLOCK: usize = 4;
const VALUES: usize = GRID * GRID * 3;
const BLOCK_VALUES: usize = VALUES / (BLOCK * BLOCK);
/// Pictures look alike up to this root mean square of the differences of their values, which run from 0 to 255. Two
/// flavours of one brand differ by 20 and more.
const DIFFERENCE_MAX: u32 = 17;
/// A pixel belongs to the border if no colour differs from the corner's by more than this.
const BORDER_TOLERANCE: u8 = 24;
/// A row or column belongs to the border unless more than one in this many of its pixels differ.
const SPECKS: u32 = 50;
/// How many lookalikes of a picture are noted: the nearest among the first [`CANDIDATES_MAX`].
const NOTED_MAX: usize = 3;
const CANDIDATES_MAX: usize = 100;

/// How a picture looks without its plain border, whatever its size.
#[derive(Clone)]
pub struct Signature {
    blocks: [u8; BLOCK_VALUES],
    cells: Box<[u8]>,
}

impl Signature {
    pub fn of(image: &RgbImage) -> Signature {
        let [left, top, width, height] = inside_border(image);
        let inside = imageops::crop_imm(image, left, top, width, height);
        let cells = imageops::thumbnail(&*inside, GRID as u32, GRID as u32);
        let blocks = imageops::thumbnail(&cells, (GRID / BLOCK) as u32, (GRID / BLOCK) as u32);
        Signature {
            blocks: std::array::from_fn(|at| blocks.as_raw()[at]),
            cells: cells.into_raw().into(),
        }
    }

    fn brightness(&self) -> u32 {
        self.blocks.iter().copied().map(u32::from).sum::<u32>() / BLOCK_VALUES as u32
    }

    fn looks_like(&self, other: &Signature) -> bool {
        let max = DIFFERENCE_MAX * DIFFERENCE_MAX;
        // Blocks never differ more than their cells do, and are quicker to compare.
        mean_square(&self.blocks, &other.blocks) <= max && mean_square(&self.cells, &other.cells) <= max
    }
}

#[inline]
fn mean_square(a: &[u8], b: &[u8]) -> u32 {
    // The sum cannot overflow. Saying so lets the compiler use vector instructions.
    let squares = a
        .iter()
        .zip(b)
        .map(|(a, b)| u32::from(a.abs_diff(*b)).wrapping_pow(2));
    squares.fold(0, u32::wrapping_add) / a.len() as u32
}

/// Left, top, width and height of what the border surrounds. All of the picture if it has only one colour.
fn inside_border(image: &RgbImage) -> [u32; 4] {
    let (width, height) = image.dimensions();
    let corner = image.get_pixel(0, 0).0;
    let (mut columns, mut rows) = (vec![0; width as usize], vec![0; height as usize]);
    for (x, y, pixel) in image.enumerate_pixels() {
        let differs = pixel
            .0
            .iter()
            .zip(corner)
            .any(|(a, b)| a.abs_diff(b) > BORDER_TOLERANCE);
        columns[x as usize] += u32::from(differs);
        rows[y as usize] += u32::from(differs);
    }
    let span = |counts: &[u32], length: u32| {
        let is_inside = |count: &u32| count * SPECKS > length;
        let first = counts.iter().position(is_inside).unwrap_or(0);
        let last = counts.iter().rposition(is_inside).unwrap_or(counts.len() - 1);
        (first as u32, (last + 1 - first) as u32)
    };
    let ((left, width), (top, height)) = (span(&columns, height), span(&rows, width));
    [left, top, width, height]
}

/// Pairs of SKUs that look alike. Every product that looks like another one is in a pair. A pair is left out if both
/// pictures are in pairs already, so that a thousand products with one picture do not give half a million pairs.
pub fn pairs(mut pictures: Vec<(&str, &Signature)>) -> Vec<[String; 2]> {
    pictures.sort_by_cached_key(|(sku, signature)| (signature.brightness(), *sku));
    let brightness: Vec<u32> = pictures.iter().map(|(_, one)| one.brightness()).collect();
    let mut pairs = BTreeSet::new();
    let mut is_paired = vec![false; pictures.len()];
    for (at, (sku, signature)) in pictures.iter().enumerate() {
        // Pictures that look alike are about equally bright.
        let end = brightness.partition_point(|other| *other <= brightness[at] + DIFFERENCE_MAX);
        for next in at + 1..end {
            let (other_sku, other) = pictures[next];
            if !(is_paired[at] && is_paired[next]) && signature.looks_like(other) && *sku != other_sku {
                (is_paired[at], is_paired[next]) = (true, true);
                pairs.insert([*sku.min(&other_sku), *sku.max(&other_sku)]);
            }
        }
    }
    pairs.into_iter().map(|pair| pair.map(str::to_owned)).collect()
}

/// Notes which pictures of one brand look alike, so that [`Catalogue::families`] can join their products. `signatures`
/// are by digest. What was noted about other pictures stays while the catalogue has them.
pub fn note_alike(catalogue: &mut Catalogue, signatures: &BTreeMap<String, Signature>) {
    let mut brands: BTreeMap<&str, BTreeMap<&String, &Signature>> = BTreeMap::new();
    for product in &catalogue.products {
        let known = product
            .pictures
            .iter()
            .filter_map(|digest| signatures.get_key_value(digest));
        brands.entry(&product.brand).or_default().extend(known);
    }
    let used: BTreeSet<&String> = catalogue.products.iter().flat_map(|one| &one.pictures).collect();
    catalogue
        .alike
        .retain(|pair| pair.iter().all(|digest| used.contains(digest)));
    for pictures in brands.into_values().map(Vec::from_iter) {
        for (at, (digest, one)) in pictures.iter().enumerate() {
            let alike = pictures[at + 1..]
                .iter()
                .filter(|(_, other)| one.looks_like(other));
            let mut alike: Vec<_> = alike.take(CANDIDATES_MAX).collect();
            alike.sort_by_cached_key(|(_, other)| mean_square(&one.cells, &other.cells));
            let nearest = alike.into_iter().take(NOTED_MAX);
            catalogue
                .alike
                .extend(nearest.map(|(other, _)| [*digest, *other].map(String::clone)));
        }
    }
}

#[cfg(test)]
mod tests {
    use image::Rgb;
    use rebound_shelf::catalogue::Product;

    use super::*;

    /// A blue pack with a band of this colour, on white.
    fn pack(side: u32, border: u32, band: [u8; 3]) -> Signature {
        let image = RgbImage::from_fn(side + 2 * border, side + border, |x, y| {
            Rgb(
                match (x.checked_sub(border).filter(|x| *x < side), y.checked_sub(border)) {
                    (Some(_), Some(y)) if y * 4 / side == 2 => band,
                    (Some(_), Some(_)) => [20, 40, 160],
                    _ => [255; 3],
                },
            )
        });
        Signature::of(&image)
    }

    #[test]
    fn one_design_looks_alike_in_any_size_and_another_flavour_does_not() {
        let (small, large) = (pack(60, 2, [220, 30, 30]), pack(200, 90, [210, 40, 30]));
        let green = pack(60, 2, [30, 220, 30]);
        let found = pairs(vec![("3", &green), ("2", &small), ("1", &large), ("3", &green)]);
        assert_eq!(found, [["1", "2"]]);
    }

    #[test]
    fn alike_pictures_make_a_family_until_one_is_gone() {
        let (mut catalogue, mut signatures) = (Catalogue::default(), BTreeMap::new());
        for (name, red) in [("Honey", 220), ("HNY", 210), ("HON", 30)] {
            signatures.insert(name.to_owned(), pack(60, 2, [red, 30, 30]));
            catalogue.products.push(Product {
                name: name.into(),
                pictures: vec![name.into()],
                ..Product::default()
            });
        }
        note_alike(&mut catalogue, &signatures);
        note_alike(&mut catalogue, &BTreeMap::new());
        assert_eq!(catalogue.families(), ["Honey", "Honey", "HON"]);
        catalogue.products.remove(0);
        note_alike(&mut catalogue, &signatures);
        assert!(catalogue.alike.is_empty());
    }

    #[test]
    fn products_with_one_picture_give_fewer_pairs_than_there_are_products() {
        let grey = Signature::of(&RgbImage::from_pixel(9, 9, Rgb([128; 3])));
        let found = pairs(["a", "b", "c", "d"].map(|sku| (sku, &grey)).to_vec());
        assert_eq!(found, [["a", "b"], ["a", "c"], ["a", "d"]]);
    }
}
