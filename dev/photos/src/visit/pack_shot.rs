//! The picture of a product that a customer sends with its catalogue. Start with [`png`].

use image::codecs::png::PngEncoder;
use image::{ExtendedColorType, ImageEncoder, ImageResult};

use super::assortment::Product;
use crate::canvas::{Canvas, Rect};
use crate::fonts::Fonts;

/// The folder of the pack shots, beside the list of products.
pub const FOLDER: &str = "pictures";
/// Height of a pack on its picture, in pixels.
const HEIGHT: f32 = 280.0;
/// The white margin around it, in pixels.
const MARGIN: f32 = 10.0;

/// The path of a product's pack shot, relative to the list of products.
pub fn path(sku: &str) -> String {
    format!("{FOLDER}/{sku}.png")
}

/// Draws a product from the front, in full light and on white.
pub fn png(product: &Product, fonts: &Fonts) -> ImageResult<Vec<u8>> {
    let unit = HEIGHT / product.pack.height;
    let area = Rect::new(
        MARGIN,
        MARGIN,
        MARGIN + product.pack.width * unit,
        MARGIN + HEIGHT,
    );
    let (width, height) = ((area.x1 + MARGIN) as u32, (area.y1 + MARGIN) as u32);
    let mut canvas = Canvas::new(width as usize, height as usize, [255; 3]);
    let pack = crate::product::Product {
        brand: product.brand,
        variant: product.variant,
        design: Some(product.design),
        cap: product.pack.cap * unit,
        area,
        unit,
    };
    pack.paint_pack(&mut canvas, 1.0);
    pack.paint_print(&mut canvas, fonts);
    let mut png = Vec::new();
    PngEncoder::new(&mut png).write_image(canvas.pixels(), width, height, ExtendedColorType::Rgb8)?;
    Ok(png)
}
