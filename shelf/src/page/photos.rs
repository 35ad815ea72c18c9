//! The page's section of whole photos, with a mark on each pack that was found and on each place where the rep must
//! act. Start with [`Page::photos`].

use maud::{Html, html};

use crate::geometry::Area;
use crate::report::{Action, Overlap, PhotoShelf};
use crate::shelf::{Facing, Shelf};

use super::views::{boxes, canvas, size, spot};
use super::{Page, name, section};

impl Page<'_> {
    /// The page's section that shows all photos. Each action that the rep must take is marked by its number on a photo.
    /// The section also says which photos overlap.
    pub fn photos(&self) -> Html {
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
            @let read = self.report.shelves.iter().filter(|photo| photo.shelf.is_some()).count();
            @if !self.images.photos.is_empty() { p { small { (self.labels.marks) } } }
            @if self.images.photos.len() < read { p { small { (self.labels.sketches) } } }
            @if !self.report.shelves.is_empty() {
                ul.photos {
                    @for (index, photo) in (0..).zip(&self.report.shelves) {
                        li id=(format_args!("photo-{index}")) { (self.photo(index, photo)) }
                    }
                }
            }
        };
        section(self.texts.photos, content)
    }

    fn photo(&self, index: u32, photo: &PhotoShelf) -> Html {
        let place = |action: &Action| {
            let to = action.to.map(|to| (to.photo, to.area));
            let (photo, area) = to.or(action.photo.zip(action.area))?;
            (photo == index).then_some((action.priority, area))
        };
        let places: Vec<(u32, Area)> = self.report.actions.iter().filter_map(place).collect();
        let is_shown = self.images.photos.contains_key(&index);
        html! {
            h3 { ((self.texts.photo)(index as usize + 1)) " " small { (name(&photo.file())) } }
            @if let Some(shelf) = &photo.shelf {
                div.overview {
                    (canvas(index, shelf, None, &html! {
                        @if is_shown { (outlines(shelf)) }
                        @for (_, area) in &places { (spot(*area)) }
                    }))
                    @if is_shown { (self.names(shelf)) }
                    @for (priority, area) in places { b style=(position(area, shelf)) { i { (priority) } } }
                }
            } @else {
                p { (if photo.failure.is_some() { self.labels.failed } else { self.labels.waiting }) }
            }
        }
    }

    /// The names of a photo's packs. Equal neighbours share one, which gives it more room.
    fn names(&self, shelf: &Shelf) -> Html {
        let is_same = |one: &Facing, next: &Facing| {
            let is_near = next.area.left.saturating_sub(one.area.right) < one.area.width() / 2;
            (one.row, &one.sku, &one.family, &one.brand) == (next.row, &next.sku, &next.family, &next.brand)
                && is_near
        };
        let named = shelf.facings.chunk_by(is_same).filter_map(|run| {
            let product = run[0]
                .sku
                .as_ref()
                .map(|sku| self.report.product(sku).map_or(sku, |one| &one.name));
            let area = run.iter().map(|facing| facing.area).reduce(Area::union)?;
            Some((
                product.or(run[0].family.as_ref()).or(run[0].brand.as_ref())?,
                area,
            ))
        });
        html! { @for (text, area) in named { span style=(position(area, shelf)) { (name(text)) } } }
    }
}

/// Frames around what was found on a photo.
fn outlines(shelf: &Shelf) -> Html {
    let packs = |is_named: bool| {
        let facings = shelf
            .facings
            .iter()
            .filter(|facing| facing.sku.is_some() == is_named);
        boxes(facings.map(|facing| facing.area))
    };
    html! {
        path.unknown d=(packs(false)) {}
        path.named d=(packs(true)) {}
        path.empty d=(boxes(shelf.gaps.iter().map(|gap| gap.area))) {}
        path.displays d=(boxes(shelf.displays.iter().map(|display| display.area))) {}
    }
}

/// The style that lays an element over an area of the photo.
fn position(area: Area, shelf: &Shelf) -> String {
    let (width, height) = size(shelf);
    let percent = |pixels: i32, all: u32| (100.0 * f64::from(pixels) / f64::from(all)).clamp(0.0, 100.0);
    let (left, right) = (percent(area.left, width), 100.0 - percent(area.right, width));
    let (top, bottom) = (percent(area.top, height), 100.0 - percent(area.bottom, height));
    format!("inset:{top:.1}% {right:.1}% {bottom:.1}% {left:.1}%")
}
