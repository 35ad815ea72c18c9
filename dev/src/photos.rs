//! The commands of `rebound photos`. The package `rebound-photos` does the rendering and scoring. Start with
//! [`command::run`].

pub mod command;
pub mod compare;
mod gallery;
mod recognise;
mod score_shelves;
mod score_teaching;

pub use rebound_photos::*;
