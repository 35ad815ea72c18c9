//! Measures where the recogniser `shelf-text` spends its time: processor time of each stage, on one thread.
//!
//! `cargo run --release -p rebound-agent --example shelf_text -- agent/recognisers/shelf-text DIR` recognises the
//! `.jpg` photos in the folder DIR and prints milliseconds per photo as JSON.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use rebound_agent::recognise::photo::{self, PhotoLimits};
use rebound_agent::recognise::quality::Quality;
use rebound_agent::recognise::session;
use rebound_agent::recognise::shelf_text::{ShelfText, Stage};
use rebound_agent_protocol::manifest::{Manifest, Settings};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [recogniser, photos] = &arguments[..] else {
        return Err("give the recogniser's folder and a folder with photos".into());
    };
    let manifest = Manifest::load(Path::new(recogniser))?;
    let Settings::ShelfText(detector, reader) = &manifest.settings else {
        return Err("this recogniser is not of kind shelf-text".into());
    };
    let mut recogniser = ShelfText::load(&manifest, detector, reader, &session::environment()?, 1)?;
    let limits = PhotoLimits {
        max_bytes: manifest.limits.max_photo_bytes,
        max_pixels: manifest.limits.max_pixels,
    };

    let (mut spent, mut count, mut lines, mut read) = (BTreeMap::<String, f64>::new(), 0, 0, 0);
    let mut before = processor_ms();
    let mut lap = |stage: &str| {
        let now = processor_ms();
        *spent.entry(stage.into()).or_default() += now - before;
        before = now;
    };
    for file in std::fs::read_dir(photos)? {
        let path = file?.path();
        if path.extension().is_none_or(|extension| extension != "jpg") {
            continue;
        }
        lap("other");
        let photo = photo::open(&path, limits)
            .map_err(|failure| failure.message)?
            .image;
        lap("decode");
        Quality::of(&photo);
        lap("quality");
        let found = recogniser.words_by_stage(&photo, &mut |stage| {
            lap(&format!("{stage:?}").to_lowercase());
            lines += usize::from(stage == Stage::Cut);
            read += usize::from(stage == Stage::Read);
        });
        found.map_err(|failure| failure.message)?;
        count += 1;
    }
    for ms in spent.values_mut() {
        *ms = (*ms / f64::from(count.max(1)) * 10.0).round() / 10.0;
    }
    let said =
        serde_json::json!({"photos": count, "lines": lines, "lines_read": read, "ms_per_photo": spent});
    println!("{said}");
    Ok(())
}

/// Processor time of this process so far, in milliseconds.
fn processor_ms() -> f64 {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: this clock exists on every Linux, and `time` is a valid `timespec` for the call to write to.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
}
