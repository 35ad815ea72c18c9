//! Recognisers turn a photo into a JSON result.
//!
//! Each, except the built-in `noop`, runs in its own process, `rebound-agent recognise --recogniser DIR --threads N`,
//! and exchanges frames on stdin and stdout. If a photo or a model hangs, aborts or uses up all memory, only that
//! process dies, not the agent. [`child_main`] is the process's entry point.
//!
//! - [`photo`]: opens and decodes untrusted photos
//! - [`quality`]: measures how good a photo is
//! - [`resize`]: prepares pictures in the same way as in the models' training
//! - [`classifier`], [`shelf`], [`shelf_text`], [`detector`], `command`, [`server`]: the kinds of recognisers
//! - `setting`, [`sandbox`], `printed`: where a program runs, and what is kept of its output
//! - [`siglip`]: the second describer of `shelf-large`
//! - [`found`]: makes what was found fit into a result
//! - [`runtime`], [`session`]: ONNX Runtime
//! - [`tree`]: ends what a recogniser's program has started

pub mod child;
pub mod classifier;
mod command;
mod crop;
pub mod detector;
pub mod found;
mod launch;
mod onnx;
pub mod photo;
mod printed;
pub mod quality;
mod regions;
mod request;
pub mod resize;
pub mod runtime;
pub mod sandbox;
pub mod server;
pub mod session;
mod setting;
pub mod shelf;
pub mod shelf_text;
pub mod siglip;
pub mod tree;

pub use child::{ChildArgs, child_main};
pub use launch::describe;

use image::RgbImage;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::gallery::{Gallery, PictureKind};

/// A recogniser that works on decoded photos.
pub trait Recogniser {
    /// Returns the result for one photo. The caller refuses a result of more than `max_bytes` as compact JSON, so a
    /// recogniser leaves out what does not fit, if it can.
    fn recognise(&mut self, photo: &RgbImage, max_bytes: usize) -> Result<serde_json::Value, Failure>;

    /// Returns the descriptor of a product's picture, of at most `MAX_DESCRIPTOR_BYTES`.
    fn describe(&mut self, _picture: &RgbImage, _kind: PictureKind) -> Result<Vec<u8>, Failure> {
        Err(Failure::recogniser("this recogniser uses no pictures"))
    }

    /// Returns the descriptor of a product's name.
    fn describe_name(&mut self, _name: &str) -> Result<Vec<u8>, Failure> {
        Err(Failure::recogniser("this recogniser uses no names"))
    }

    /// Says how many slots of the worker are idle, so that the next photo may use their cores too.
    fn use_spare_slots(&mut self, _slots: usize) {}

    /// Sets the gallery for the following photos, with its digest; `None`: they are read without one. Each change of
    /// gallery begins with a call with `None`, so that two galleries are never in memory together.
    fn use_gallery(&mut self, _gallery: Option<(String, Gallery)>) -> Result<(), Failure> {
        Ok(())
    }
}
