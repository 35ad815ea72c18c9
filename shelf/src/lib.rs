//! Shelf reports: what is on the shelves that a sales rep has photographed, what is missing, and what to do about it.
//!
//! Everything here is a pure function over data: no clock, no I/O, no randomness. The path of a visit:
//!
//! 1. [`seen::Recognised`]: what the recogniser recorded for one photo: words and objects with their positions.
//! 2. [`read::visit`] finds facings, price tags, gaps and displays in each, with the customer's [`catalogue::Catalogue`].
//! 3. [`merge::merge`] marks what several photos of one shelf show twice.
//! 4. [`report::Report`] compares all this with what the customer wants: actions, figures, prices, planograms.
//! 5. [`page`] shows a report as a page for a phone.
//!
//! Start with [`visit::Visit`] and [`report::Report::of`].

pub mod catalogue;
pub mod changes;
pub mod codec;
pub mod correction;
mod edits;
pub mod geometry;
pub mod import;
pub mod language;
pub mod look;
pub mod merge;
mod naming;
pub mod page;
mod perspective;
pub mod price;
mod ramp;
pub mod read;
pub mod report;
pub mod seen;
pub mod shelf;
pub mod teaching;
pub mod visit;
