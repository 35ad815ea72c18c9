//! Draws sketches of the photos. A sketch shows what was found as boxes, and marks where the rep must act. The page's
//! section of photos draws each photo once; all other sketches refer to that drawing.

use std::fmt::Write;

use maud::{Markup, html};

use crate::geometry::Area;
use crate::report::{Overlap, PhotoShelf};
use crate::shelf::Shelf;

use super::{Page, name, section};

impl Page<'_> {
    /// The page's section that shows all photos. Each action that the rep must take is marked by its number on a photo.
    /// The section also says which photos overlap.
    pub fn photos(&self) -> Markup {
        let numbers = |overlap: &Overlap| overlap.photos.map(|photo| photo as usize + 1);
        // Photos may overlap so little that they have no whole facing in common.
        let overlaps = self.report.overlaps.iter();
        let overlaps = overlaps.filter(|overlap| !overlap.merged || overlap.duplicates > 0);
        let (merged, others): (Vec<_>, Vec<_>) = overlaps.partition(|overlap| overlap.merged);
        let content = html! {
            @for overlap in others {
                @let [one, other] = numbers(overlap);
                p { ((self.labels.not_merged)(one, other)) }
            }
            @if !merged.is_empty() {
                details {
                    summary { ((self.labels.overlaps)(merged.len())) }
                    ul {
                        @for overlap in merged {
                            @let [one, other] = numbers(overlap);
                            li { ((self.labels.merged)(one, other, overlap.duplicates)) }
                        }
                    }
                }
            }
            @if self.report.shelves.iter().any(|photo| photo.shelf.is_some()) {
                p { small { (self.labels.sketches) } }
            }
            @if !self.report.shelves.is_empty() {
                ul.photos {
                    @for (index, photo) in (0..).zip(&self.report.shelves) {
                        li id=(format_args!("photo-{index}")) { (self.photo(index, photo)) }
                    }
                }
            }
        };
        section(self.texts.photos, &content)
    }

    fn photo(&self, index: u32, photo: &PhotoShelf) -> Markup {
        let actions = self
            .report
            .actions
            .iter()
            .filter(|action| action.photo == Some(index));
        html! {
            h3 { ((self.texts.photo)(index as usize + 1)) " " small { (name(&photo.file())) } }
            @if let Some(shelf) = &photo.shelf {
                (sketch(shelf, &html! {
                    g id=(format_args!("shelf-{index}")) { (drawing(shelf)) }
                    @for (action, area) in actions.filter_map(|action| Some((action, action.area?))) {
                        @let (x, y) = area.centre();
                        (spot(area))
                        text x=(x) y=(y) font-size=(size(shelf).0 / 24) { (action.priority) }
                    }
                }))
            } @else {
                p { (if photo.failure.is_some() { self.labels.failed } else { self.labels.waiting }) }
            }
        }
    }

    /// A link to a photo's large sketch. It shows the photo's number, and a small sketch with `area` marked.
    pub fn link(&self, index: u32, area: Option<Area>) -> Markup {
        let Some(photo) = self.report.shelves.get(index as usize) else {
            return html! {};
        };
        let row = photo
            .shelf
            .as_ref()
            .zip(area)
            .and_then(|(shelf, area)| shelf.row_at(area));
        html! {
            a href=(format_args!("#photo-{index}")) {
                @if let Some(shelf) = &photo.shelf {
                    (sketch(shelf, &html! {
                        use href=(format_args!("#shelf-{index}")) {}
                        @if let Some(area) = area { (spot(area)) }
                    }))
                }
                span {
                    ((self.texts.photo)(index as usize + 1))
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

/// The width and height of a photo. If they are not known, the smallest size that contains everything that was found.
fn size(shelf: &Shelf) -> (u32, u32) {
    if shelf.width > 0 && shelf.height > 0 {
        return (shelf.width, shelf.height);
    }
    let areas = shelf.places().map(|(area, _)| area);
    let areas = areas.chain(shelf.displays.iter().map(|display| display.area));
    let corners = areas.map(|area| (area.right, area.bottom));
    let (right, bottom) = corners.fold((1, 1), |all, one| (all.0.max(one.0), all.1.max(one.1)));
    (right.unsigned_abs(), bottom.unsigned_abs())
}

/// A drawing in the photo's pixels. The text beside it says the same, so screen readers leave it out.
fn sketch(shelf: &Shelf, content: &Markup) -> Markup {
    let (width, height) = size(shelf);
    html! {
        svg viewBox=(format_args!("0 0 {width} {height}")) aria-hidden="true" { (content) }
    }
}

/// A photo's displays, facings, tags and gaps.
fn drawing(shelf: &Shelf) -> Markup {
    html! {
        @if !shelf.displays.is_empty() {
            path.displays d=(boxes(shelf.displays.iter().map(|display| display.area))) {}
        }
        path.facings d=(boxes(shelf.facings.iter().map(|facing| facing.area))) {}
        path.tags d=(boxes(shelf.tags.iter().map(|tag| tag.area))) {}
        path.gaps d=(boxes(shelf.gaps.iter().map(|gap| gap.area))) {}
    }
}

/// Marks a place on a sketch.
fn spot(area: Area) -> Markup {
    html! { path.spot d=(boxes([area].into_iter())) {} }
}

/// Rectangles as one SVG path, which is much shorter than an element for each.
fn boxes(areas: impl Iterator<Item = Area>) -> String {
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
