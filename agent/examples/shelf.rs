//! Measures where the recogniser `shelf` spends its time and memory, on one thread.
//!
//! `shelf RECOGNISER PHOTOS PICTURES [COUNT]` recognises the photos in the folder PHOTOS with a gallery of the pictures in
//! the folder PICTURES, whose names are their SKUs. COUNT fills the gallery up to that many pictures, with copies in
//! other colours. Each result goes to stdout as a line of JSON, and the figures go to stderr.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};

use image::RgbImage;
use rebound_agent::recognise::photo::{self, PhotoLimits};
use rebound_agent::recognise::shelf::Shelf;
use rebound_agent::recognise::{Recogniser, session};
use rebound_agent_protocol::frame::MAX_RESULT_BYTES;
use rebound_agent_protocol::gallery::{Entry, Gallery, PictureKind};
use rebound_agent_protocol::manifest::{Manifest, Settings};
use serde_json::json;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Maximum number of copies that the benchmark describes. A larger gallery repeats their descriptors, which costs the
/// same to search.
const COPIES_MAX: usize = 300;

fn main() -> Outcome<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [recogniser, photos, pictures, count @ ..] = &arguments[..] else {
        return Err("give the recogniser's folder, a folder with photos and one with pictures".into());
    };
    let manifest = Manifest::load(Path::new(recogniser))?;
    let Settings::Shelf(settings, words) = &manifest.settings else {
        return Err("this recogniser is not of kind shelf".into());
    };
    let mut shelf = Shelf::load(&manifest, settings, words, &session::environment()?, 1)?;
    let limits = PhotoLimits {
        max_bytes: manifest.limits.max_photo_bytes,
        max_pixels: manifest.limits.max_pixels,
    };
    let open = |path: &Path| {
        photo::open(path, limits)
            .map(|photo| photo.image)
            .map_err(|failure| failure.message)
    };

    let pictures = images(pictures)?;
    let count = count.first().map_or(Ok(pictures.len()), |count| count.parse())?;
    let described = count.min(pictures.len() + COPIES_MAX);
    let began = usage().0;
    let mut entries: Vec<Entry> = Vec::new();
    for (at, path) in pictures.iter().cycle().take(count).enumerate() {
        let copy = at / pictures.len();
        let descriptor = if at < described {
            let picture = recoloured(open(path)?, copy);
            shelf
                .describe(&picture, PictureKind::PackShot)
                .map_err(|failure| failure.message)?
        } else {
            entries[pictures.len() + at % COPIES_MAX].descriptor.clone()
        };
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        entries.push(Entry {
            sku: if copy == 0 {
                name.into()
            } else {
                format!("{name}-{copy}")
            },
            picture: String::new(),
            kind: PictureKind::PackShot,
            descriptor,
        });
    }
    let picture_ms = (usage().0 - began) / described.max(1) as f64;
    let gallery = (count > 0).then(|| ("0".repeat(64), Gallery { entries }));
    shelf.use_gallery(gallery).map_err(|failure| failure.message)?;

    let photos = images(photos)?;
    let (mut spent, mut before, mut packs) = (BTreeMap::<String, f64>::new(), usage().0, 0);
    let mut lap = |stage: &str| {
        let now = usage().0;
        for stage in [stage, "all"] {
            *spent.entry(stage.into()).or_default() += (now - before) / photos.len() as f64;
        }
        before = now;
    };
    for path in &photos {
        let photo = open(path)?;
        lap("Decode");
        let result =
            shelf.recognise_by_stage(&photo, MAX_RESULT_BYTES, &mut |stage| lap(&format!("{stage:?}")));
        let result = result.map_err(|failure| failure.message)?;
        let objects = result["objects"].as_array().into_iter().flatten();
        packs += objects.filter(|object| object["class"] == "product").count();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        println!("{}", json!({"photo": name, "result": result}));
        lap("Result");
    }
    spent.values_mut().for_each(|ms| *ms = ms.round());
    let figures = json!({
        "pictures": count, "ms_per_picture": picture_ms.round(), "photos": photos.len(),
        "packs_per_photo": packs / photos.len().max(1), "ms_per_photo": spent, "peak_memory_mib": usage().1,
    });
    eprintln!("{figures}");
    Ok(())
}

/// The JPEG and PNG files in a folder, by name.
fn images(folder: &str) -> Outcome<Vec<PathBuf>> {
    let entries = std::fs::read_dir(folder).map_err(|error| format!("{folder}: {error}"))?;
    let mut paths: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.retain(|path| {
        path.extension()
            .is_some_and(|kind| kind == "jpg" || kind == "png")
    });
    paths.sort();
    Ok(paths)
}

/// Copy 0 is the picture itself. The others have their colours swapped, so that they look like other products.
fn recoloured(mut picture: RgbImage, copy: usize) -> RgbImage {
    let order =
        [[0, 1, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0], [0, 2, 1]][if copy == 0 { 0 } else { 1 + copy % 4 }];
    picture
        .pixels_mut()
        .for_each(|pixel| pixel.0 = order.map(|channel| pixel[channel]));
    picture
}

/// Processor time of this process so far in milliseconds, and the most memory that it has had in MiB.
fn usage() -> (f64, i64) {
    // SAFETY: all zeros are a valid `rusage`, and the call only writes to it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &mut usage);
        usage
    };
    let ms = |time: libc::timeval| time.tv_sec as f64 * 1e3 + time.tv_usec as f64 / 1e3;
    (ms(usage.ru_utime) + ms(usage.ru_stime), usage.ru_maxrss / 1024)
}
