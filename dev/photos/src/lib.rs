//! Renders photos of invented shelves, together with the exact truth of what is on them. The photos serve for demos and
//! for scoring recognisers, since photos of real shelves may not be shipped. Start with
//! [`render_one`](render::render_one).

pub mod boxes;
mod camera;
mod canvas;
mod catalogue;
mod design;
pub mod fonts;
mod photo;
mod plan;
mod product;
pub mod reader;
pub mod render;
mod rng;
pub mod score;
mod shelf;
pub mod shelves;
mod tag;
pub mod truth;
pub mod visit;

use std::path::PathBuf;

pub use render::{RenderError, RenderOptions, RenderSummary};

/// How many photos are rendered by default.
pub const DEFAULT_COUNT: u32 = 50;
/// The random seed by default.
pub const DEFAULT_SEED: u64 = 1;
/// Default width of a photo, in pixels.
pub const DEFAULT_WIDTH: u32 = 1600;
/// Default height of a photo, in pixels.
pub const DEFAULT_HEIGHT: u32 = 1200;
/// Default JPEG quality, from 1 to 100.
pub const DEFAULT_QUALITY: u8 = 88;

/// Render sample photos of shop shelves, each with a JSON file that says what is on it.
#[derive(Debug, Clone, clap::Args)]
pub struct RenderArgs {
    /// Folder for the photos; created if it does not exist
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Number of photos, 1 to 100000, or of visits
    #[arg(long, value_name = "N", default_value_t = DEFAULT_COUNT)]
    pub count: u32,
    /// Random seed. The same seed, size and quality give the same files, byte for byte
    #[arg(long, value_name = "N", default_value_t = DEFAULT_SEED)]
    pub seed: u64,
    /// Width of a photo in pixels, 480 to 6000; recognisers read brands best from 1600 up
    #[arg(long, value_name = "PX", default_value_t = DEFAULT_WIDTH)]
    pub width: u32,
    /// Height of a photo in pixels, 480 to 6000
    #[arg(long, value_name = "PX", default_value_t = DEFAULT_HEIGHT)]
    pub height: u32,
    /// JPEG quality, 1 to 100
    #[arg(long, value_name = "Q", default_value_t = DEFAULT_QUALITY)]
    pub quality: u8,
    /// Render visits to stores instead of single photos, at most 9999: for each a folder with 2 to 12 overlapping
    /// photos and the truth, and for all of them the files and pack shots of a customer
    #[arg(long)]
    pub visit: bool,
}

impl From<&RenderArgs> for RenderOptions {
    fn from(args: &RenderArgs) -> RenderOptions {
        RenderOptions {
            out: args.out.clone(),
            count: args.count,
            seed: args.seed,
            width: args.width,
            height: args.height,
            quality: args.quality,
        }
    }
}

/// Runs `rebound photos render` without `--visit`.
pub fn run(args: &RenderArgs) -> Result<RenderSummary, RenderError> {
    render::render(&args.into())
}
