//! Views of a photo with a place marked. Where the photo itself is not at hand, they show what was found on it as grey
//! boxes. Start with [`Page::view`].

use std::fmt::Write;

use maud::{Html, html};

use crate::geometry::Area;
use crate::shelf::Shelf;

use super::{Page, name};

/// How much a view shows around the marked place.
#[derive(Clone, Copy)]
pub enum Zoom {
    /// Enough to find the place in the store: its neighbours, and a part of the next rows.
    Place,
    /// Little more than the pack, to compare it with a picture.
    Pack,
}

impl Page<'_> {
    /// A view of a photo with `area` marked. It links to the whole photo. `caption` goes before the photo's number.
    pub fn view(&self, index: u32, area: Option<Area>, zoom: Zoom, caption: &Html) -> Html {
        let Some(photo) = self.report.shelves.get(index as usize) else {
            return html! {};
        };
        let row = photo
            .shelf
            .as_ref()
            .zip(area)
            .and_then(|(shelf, area)| shelf.row_at(area));
        html! {
            a.view href=(format_args!("#photo-{index}")) {
                @if let Some(shelf) = &photo.shelf {
                    // Grey boxes say something only as a whole.
                    @let around = area.filter(|_| self.images.photos.contains_key(&index));
                    @let window = around.map(|area| window(area, size(shelf), zoom));
                    (canvas(index, shelf, window, &html! { @if let Some(area) = area { (spot(area)) } }))
                }
                span {
                    (caption) ((self.texts.photo)(index as usize + 1))
                    @if let Some((row, rows)) = row {
                        ", " ((self.labels.row)(row + 1, rows))
                    } @else {
                        " " small { (name(&photo.file())) }
                    }
                }
            }
        }
    }
}

/// The part of a photo that a view shows: left, top, width and height. It is centred on `area` as far as the photo's
/// edges allow.
fn window(area: Area, (width, height): (u32, u32), zoom: Zoom) -> [i64; 4] {
    let (wide, high) = (i64::from(area.width()).max(1), i64::from(area.height()).max(1));
    let (width, height) = (i64::from(width), i64::from(height));
    let (wide, high) = match zoom {
        Zoom::Place => {
            let wide = (wide * 2).max(high * 3).max(width / 3);
            (wide, wide * 3 / 4)
        }
        Zoom::Pack => (wide.max(high) * 4 / 3, wide.max(high) * 4 / 3),
    };
    let (wide, high) = (wide.min(width), high.min(height));
    let (x, y) = area.centre();
    let left = (i64::from(x) - wide / 2).clamp(0, width - wide);
    let top = (i64::from(y) - high / 2).clamp(0, height - high);
    [left, top, wide, high]
}

/// The width and height of a photo. If they are not known, the smallest size that contains everything that was found.
pub fn size(shelf: &Shelf) -> (u32, u32) {
    if shelf.width > 0 && shelf.height > 0 {
        return (shelf.width, shelf.height);
    }
    let areas = shelf.places().map(|(area, _)| area);
    let areas = areas.chain(shelf.displays.iter().map(|display| display.area));
    let corners = areas.map(|area| (area.right, area.bottom));
    let (right, bottom) = corners.fold((1, 1), |all, one| (all.0.max(one.0), all.1.max(one.1)));
    (right.unsigned_abs(), bottom.unsigned_abs())
}

/// A photo, or a [`window`] of it, with marks in the photo's pixels. The text beside it says the same, so screen readers
/// leave it out.
pub fn canvas(index: u32, shelf: &Shelf, window: Option<[i64; 4]>, marks: &Html) -> Html {
    let (width, height) = size(shelf);
    let [left, top, width, height] = window.unwrap_or([0, 0, width.into(), height.into()]);
    html! {
        svg.whole[window.is_none()] viewBox=(format_args!("{left} {top} {width} {height}")) aria-hidden="true" {
            use href=(format_args!("#shelf-{index}")) {}
            (marks)
        }
    }
}

/// A photo's displays, facings, tags and gaps as grey boxes.
pub fn drawing(shelf: &Shelf) -> Html {
    html! {
        @if !shelf.displays.is_empty() {
            path.displays d=(boxes(shelf.displays.iter().map(|display| display.area))) {}
        }
        path.facings d=(boxes(shelf.facings.iter().map(|facing| facing.area))) {}
        path.tags d=(boxes(shelf.tags.iter().map(|tag| tag.area))) {}
        path.gaps d=(boxes(shelf.gaps.iter().map(|gap| gap.area))) {}
    }
}

/// Marks a place. A white line around the mark keeps it visible on packs of any colour.
pub fn spot(area: Area) -> Html {
    let path = boxes([area].into_iter());
    html! { path.halo d=(path) {} path.spot d=(path) {} }
}

/// Rectangles as one SVG path, which is much shorter than an element for each.
pub fn boxes(areas: impl Iterator<Item = Area>) -> String {
    areas.fold(String::new(), |mut path, area| {
        let Area {
            left,
            top,
            right,
            bottom,
        } = area;
        let _ = write!(path, "M{left} {top}H{right}V{bottom}H{left}z");
        path
    })
}
