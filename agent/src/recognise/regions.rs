//! Finds the regions of connected pixels in a mask. Start with [`regions`].

use image::GrayImage;

/// Neighbouring pixels in one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    pub y: u32,
    /// The first column.
    pub left: u32,
    /// The column after the last one.
    pub right: u32,
}

/// The regions of pixels that are not 0 and touch at a side or a corner. Regions, and the spans of each, are in reading
/// order. No region is empty.
pub fn regions(mut mask: GrayImage) -> Vec<Vec<Span>> {
    let (width, height) = mask.dimensions();
    let mut regions = Vec::new();
    for y in 0..height {
        for x in 0..width {
            if let Some(first) = take_span(&mut mask, x, y) {
                regions.push(take_region(&mut mask, first));
            }
        }
    }
    regions
}

/// Clears all spans that are connected to `first`, and returns them with it.
fn take_region(mask: &mut GrayImage, first: Span) -> Vec<Span> {
    let (mut region, mut visited) = (vec![first], 0);
    while let Some(&span) = region.get(visited) {
        visited += 1;
        for y in span.y.checked_sub(1).into_iter().chain([span.y + 1]) {
            region.extend((span.left.saturating_sub(1)..=span.right).filter_map(|x| take_span(mask, x, y)));
        }
    }
    region.sort_unstable();
    region
}

/// Clears and returns the span that contains this pixel; none if the pixel is 0 or outside the mask.
fn take_span(mask: &mut GrayImage, x: u32, y: u32) -> Option<Span> {
    let is_set = |x: &u32| mask.get_pixel_checked(*x, y).is_some_and(|pixel| pixel[0] != 0);
    let left = (0..=x).rev().take_while(is_set).last()?;
    let right = (x..).find(|x| !is_set(x))?;
    (left..right).for_each(|x| mask[(x, y)][0] = 0);
    Some(Span { y, left, right })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pixels_connect_across_corners_and_around_bends_but_not_across_the_edge() {
        let rows = [
            "a..a..b.", //
            "a..a...b", ".aa....b", "........", "ccccc..d", "c...c...", "c.e.c..f",
        ];
        let pixels = rows
            .concat()
            .bytes()
            .map(|pixel| u8::from(pixel != b'.'))
            .collect();
        let mut drawn = vec![b'.'; 8 * 7];
        for (name, region) in (b'a'..).zip(regions(GrayImage::from_raw(8, 7, pixels).unwrap())) {
            assert!(region.is_sorted_by(|a, b| a < b));
            for Span { y, left, right } in region {
                drawn[(8 * y + left) as usize..(8 * y + right) as usize].fill(name);
            }
        }
        assert_eq!(String::from_utf8(drawn).unwrap(), rows.concat());
    }
}
