//! The commands of `rebound photos`. The package `rebound-photos` does the rendering and scoring. Start with
//! [`command::run`].

pub mod command;
pub mod compare;

pub use rebound_photos::*;
