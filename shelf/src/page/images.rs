//! The photos and pictures in a page. Each is embedded once, and all views refer to it. Start with [`Images`].

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine};
use maud::{Html, html};

use crate::report::Report;

use super::{Page, name, views};

/// The JPEG files that a page shows. Whatever is not here is left out: a photo is then drawn as grey boxes.
#[derive(Clone, Debug, Default)]
pub struct Images {
    /// Upright photos of any size, by their index in [`Report::shelves`].
    pub photos: BTreeMap<u32, Vec<u8>>,
    /// Pictures of products, by their digest in the file store.
    pub pictures: BTreeMap<String, Vec<u8>>,
}

impl Images {
    /// The digests of the pictures that the page of this report can show: those of actions and questions.
    pub fn wanted(report: &Report) -> BTreeSet<&str> {
        let actions = report.actions.iter().map(|action| &action.sku);
        let skus = actions.chain(report.questions.iter().map(|question| &question.sku));
        skus.filter_map(|sku| report.product(sku)?.picture.as_deref())
            .collect()
    }
}

impl Page<'_> {
    /// Defines `#shelf-N` for each photo that was read, and `#picture-DIGEST` for each picture.
    pub fn definitions(&self) -> Html {
        let photos = (0..).zip(&self.report.shelves);
        let shelves = photos.filter_map(|(index, photo)| Some((index, photo.shelf.as_ref()?)));
        html! {
            svg.definitions aria-hidden="true" {
                defs {
                    @for (index, shelf) in shelves {
                        g id=(format_args!("shelf-{index}")) {
                            @if let Some(jpeg) = self.images.photos.get(&index) {
                                @let (width, height) = views::size(shelf);
                                image width=(width) height=(height) preserveAspectRatio="none" href=(url(jpeg)) {}
                            } @else {
                                (views::drawing(shelf))
                            }
                        }
                    }
                    @for (digest, jpeg) in &self.images.pictures {
                        image id=(format_args!("picture-{digest}")) width="100" height="100" href=(url(jpeg)) {}
                    }
                }
            }
        }
    }

    /// A product's picture, if there is one, and its number.
    pub fn product(&self, sku: &str) -> Html {
        let digest = self
            .report
            .product(sku)
            .and_then(|product| product.picture.as_ref());
        html! {
            div.product {
                @if let Some(digest) = digest.filter(|digest| self.images.pictures.contains_key(*digest)) {
                    svg viewBox="0 0 100 100" aria-hidden="true" { use href=(format_args!("#picture-{digest}")) {} }
                }
                small { (self.labels.number) " " (name(sku)) }
            }
        }
    }
}

fn url(jpeg: &[u8]) -> String {
    format!("data:image/jpeg;base64,{}", BASE64_STANDARD.encode(jpeg))
}
