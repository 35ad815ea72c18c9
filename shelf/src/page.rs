//! A report as one HTML page, for the phone of a rep who stands in front of the shelf. Start with [`render_with`].
//!
//! The page loads nothing: the caller reads photos and pictures, and the page embeds them. Its only script remembers
//! which checkboxes the rep has ticked.
//!
//! Names of products, stores and photos can contain anything. [`maud`] escapes every text and attribute. Only our own
//! files may count as already escaped.

use maud::{DOCTYPE, Html, html};

use crate::language::Texts;
use crate::report::Report;

mod checks;
mod images;
mod labels;
mod photos;
#[cfg(test)]
mod tests;
mod todo;
mod views;

pub use images::Images;
use labels::Labels;

const STYLE: &str = include_str!("page/page.css");

const SCRIPT: &str = include_str!("page/ticks.js");

/// The page's Content Security Policy. The browser may use inline styles and embedded images, and run [`SCRIPT`],
/// identified by its SHA-256 hash. It may not run other scripts, load anything or send forms.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; \
    script-src 'sha256-OEU0fL1ZGeIsHTKcXARUUZCa/uy2G9Cg5CUYCvrduSs='; base-uri 'none'; form-action 'none'";

/// Maximum number of characters shown of a name, so that a damaged product list cannot fill the screen.
const NAME_CHARS: usize = 160;

/// Writes a report as a page without photos and pictures.
pub fn render(report: &Report) -> String {
    render_with(report, &Images::default())
}

/// Writes a report as a page, in the report's language.
pub fn render_with(report: &Report, images: &Images) -> String {
    let page = Page {
        report,
        images,
        texts: report.language.texts(),
        labels: Labels::of(report.language),
    };
    page.document().into_string()
}

/// A report with the images and words to show it.
struct Page<'a> {
    report: &'a Report,
    images: &'a Images,
    texts: &'static Texts,
    labels: &'static Labels,
}

impl Page<'_> {
    fn document(&self) -> Html {
        let title = self.texts.title;
        let store = self.store();
        html! {
            (DOCTYPE)
            html lang=(self.texts.code) {
                head {
                    meta charset="utf-8";
                    meta http-equiv="Content-Security-Policy" content=(POLICY);
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    // Stops phones from turning product numbers into telephone links.
                    meta name="format-detection" content="telephone=no";
                    title { @if !store.is_empty() { (shortened(store)) " – " } (title) }
                    style { (Html::from_already_escaped_const(STYLE)) }
                }
                body data-visit=(self.report.visit) {
                    (self.header())
                    main {
                        div { (self.retakes()) (self.requests()) (self.actions()) (self.gaps()) (self.questions()) }
                        div.checks {
                            (self.figures())
                            (self.shares())
                            (self.prices())
                            (self.planograms())
                            (self.not_checked())
                        }
                        (self.photos())
                    }
                    (self.definitions())
                    script { (Html::from_already_escaped_const(SCRIPT)) }
                }
            }
        }
    }

    fn header(&self) -> Html {
        let report = self.report;
        let read = (self.texts.photos_read)(report.photos.read, report.photos.total);
        html! {
            header {
                p { (self.texts.title) ", " ((self.texts.date)(report.day)) }
                h1 { @if self.store().is_empty() { (name(&report.visit)) } @else { (name(self.store())) } }
                p { (read) @if report.revision > 0 { " · " ((self.labels.revision)(report.revision)) } }
                @for warning in &report.warnings { p.notice { (warning.text) } }
                @for notice in self.texts.notices(report) { p.notice { (notice) } }
                @if !report.complete && !report.is_partial() {
                    p.notice { strong { (self.labels.preliminary) } " " (self.texts.incomplete) }
                }
            }
        }
    }

    /// The store's name, or else its number. Empty: the visit names no store.
    fn store(&self) -> &str {
        let store = &self.report.store;
        if store.name.is_empty() {
            &store.store
        } else {
            &store.name
        }
    }
}

/// A section with its heading; nothing if there is nothing to show.
fn section(heading: &str, content: Html) -> Html {
    wrap(
        content,
        |content| html! { section { h2 { (heading) } (content) } },
    )
}

/// Puts something around `content`, unless that is empty.
fn wrap(content: Html, around: impl FnOnce(Html) -> Html) -> Html {
    match content.into_string() {
        content if content.is_empty() => Html::default(),
        content => around(Html::from_already_escaped(content)),
    }
}

/// Shows a text from outside, such as a name. Its writing direction is isolated, so that Arabic, for example, does not
/// reorder the words around it.
fn name(text: &str) -> Html {
    html! { bdi { (shortened(text)) } }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(NAME_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
