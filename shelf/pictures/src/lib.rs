//! Gives the products of a catalogue their pictures. Start with [`add`]. Its steps:
//!
//! 1. [`find`] says which files and URLs belong to which product.
//! 2. `budget` leaves out what the limits have no room for.
//! 3. [`read`] and [`Downloader`] load each picture, and `prepare` makes it small, upright and opaque.
//! 4. The cluster's file store gets the pictures that it lacks.
//! 5. `alike` finds products that their pictures cannot tell apart, and notes pictures that may be of one family.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use rebound_client::{Client, ClientError, file_digest};
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::import::pictures::Named;
use serde::Serialize;
use tokio::sync::Semaphore;

mod alike;
mod budget;
mod find;
mod load;
mod prepare;
mod store;

pub use alike::{Signature, note_alike};
pub use find::{FoundPictures, Source, find, find_uploaded};
pub use load::{Downloader, read};
pub use prepare::{crop, decode, jpeg, memory, prepare, preview, shrink, upright};
pub use rebound_jpeg::Upright;
pub use store::FileStore;

/// How many pictures are loaded at once.
const LOADS_AT_ONCE: usize = 32;
/// How many calls to the file store are made at once.
const CALLS_AT_ONCE: usize = 8;
/// For how many pictures one call asks whether the file store has them.
const BATCH: usize = 64;
/// Maximum number of stored pictures that an import downloads, to compare them with its own.
const COMPARED_MAX: usize = 2_000;
/// Uploaded pictures are decoded side by side only as far as they fit into this many bytes.
const DECODING_BYTES: usize = 64 << 20;
/// Bytes of memory for a prepared picture that waits for the file store, and for what is remembered of each.
const WAITING_BYTES: usize = 512 << 10;
const REMEMBERED_BYTES: usize = 2 << 10;

/// Why a picture cannot be used. The text follows the picture's name: `a.jpg` "does not exist".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unusable(pub String);

/// What [`add`] did, and what people should know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Outcome {
    /// How many files and URLs gave a picture.
    pub read: usize,
    /// How many different pictures the file store did not have yet.
    pub new: usize,
    /// Pictures that were left out.
    pub problems: Vec<Problem>,
    /// Pictures in the folders whose names fit no product.
    pub unmatched: Vec<String>,
    /// The SKUs of all products that have no picture.
    pub without: Vec<String>,
    /// Pairs of SKUs whose pictures look too alike to tell the products apart.
    pub alike: Vec<[String; 2]>,
}

/// A picture that was left out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Problem {
    /// Empty if the problem is not that of one product.
    pub sku: String,
    /// The path, or the URL without its query and password.
    pub picture: String,
    pub problem: String,
}

/// What is remembered of a picture after its bytes have gone to the file store.
#[derive(Clone)]
struct Prepared {
    digest: String,
    signature: Signature,
}

/// Reads the pictures that lists have `named` and that are in `folders`, and puts them in the place of their products'
/// earlier pictures. A product without any keeps what it has. With `is_dry`, nothing is uploaded.
///
/// # Errors
///
/// If the caller may not use the file store. A picture that cannot be read or stored is only a [`Problem`].
pub async fn add(
    catalogue: &mut Catalogue,
    named: &[Named],
    folders: &[PathBuf],
    client: &Client,
    is_dry: bool,
) -> Result<Outcome, ClientError> {
    let found = find(catalogue, named, folders);
    add_found(catalogue, found, client, is_dry, ProgressBar::new).await
}

/// Like [`add`], for a server: it takes what [`find_uploaded`] has found, and shows no progress.
///
/// # Errors
///
/// If the file store fails in a way that it calls fatal.
pub async fn add_uploaded<S: FileStore>(
    catalogue: &mut Catalogue,
    found: FoundPictures,
    files: &S,
    is_dry: bool,
) -> Result<Outcome, S::Error> {
    add_found(catalogue, found, files, is_dry, |_| ProgressBar::hidden()).await
}

/// About how many bytes of memory [`add_uploaded`] takes.
pub fn memory_to_add(found: &FoundPictures) -> usize {
    let sources: BTreeSet<&Source> = found.pictures.values().flatten().collect();
    match sources.len() {
        0 => 0,
        count => {
            largest_upload(&sources).max(DECODING_BYTES)
                + count.min(LOADS_AT_ONCE + BATCH) * WAITING_BYTES
                + count * REMEMBERED_BYTES
        }
    }
}

/// The most bytes of memory that one of the uploaded pictures takes.
fn largest_upload(sources: &BTreeSet<&Source>) -> usize {
    let all = sources.iter().map(|source| match source {
        Source::Upload { bytes, .. } => prepare::memory(bytes),
        Source::File(_) | Source::Url(_) => 0,
    });
    all.max().unwrap_or(0)
}

async fn add_found<S: FileStore>(
    catalogue: &mut Catalogue,
    mut found: FoundPictures,
    files: &S,
    is_dry: bool,
    progress: fn(u64) -> ProgressBar,
) -> Result<Outcome, S::Error> {
    budget::limit(catalogue, &mut found);
    let sources: BTreeSet<&Source> = found.pictures.values().flatten().collect();
    let bar = progress(sources.len() as u64);
    let (prepared, new) = store(sources, files, is_dry, bar).await?;
    let mut problems = found.problems;
    for (sku, pictures) in catalogue.pictures_mut() {
        let Some(sources) = found.pictures.get(sku) else {
            continue;
        };
        let digests = sources.iter().map(|source| {
            let one = prepared[source].as_ref();
            let one = one.inspect_err(|why| problems.push(source.problem(sku, &why.0)));
            one.ok().map(|one| one.digest.clone())
        });
        *pictures = budget::replace(pictures, digests.collect());
    }
    problems.sort();
    let usable: Vec<Prepared> = prepared.into_values().flatten().collect();
    let without = catalogue.products.iter().filter(|one| one.pictures.is_empty());
    Ok(Outcome {
        read: usable.len(),
        new,
        problems,
        unmatched: found.unmatched,
        without: without.map(|one| one.sku.clone()).collect(),
        alike: compare(catalogue, usable, files).await,
    })
}

/// Prepares pictures, and uploads those that the file store lacks. Also returns how many it lacked. If the store fails,
/// the remaining pictures are not tried.
async fn store<S: FileStore>(
    sources: BTreeSet<&Source>,
    store: &S,
    is_dry: bool,
    bar: ProgressBar,
) -> Result<(BTreeMap<Source, Result<Prepared, Unusable>>, usize), S::Error> {
    let web: Arc<LazyLock<_>> = Arc::new(LazyLock::new(Downloader::new));
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let fitting = DECODING_BYTES / largest_upload(&sources).max(1);
    let processors = Arc::new(Semaphore::new(fitting.clamp(1, processors)));
    // Each picture has a task of its own, so that downloads go on during uploads.
    let tasks = sources.iter().copied().map(|source| {
        let task = tokio::spawn(load_one(source.clone(), web.clone(), processors.clone()));
        async move { (source, task.await.unwrap_or_else(|why| Err(crashed(&why)))) }
    });
    let mut batches = stream::iter(tasks).buffer_unordered(LOADS_AT_ONCE).chunks(BATCH);
    let (mut prepared, mut new) = (BTreeMap::new(), BTreeSet::new());
    while let Some(batch) = batches.next().await {
        bar.inc(batch.len() as u64);
        let usable = batch.iter().filter_map(|(_, loaded)| loaded.as_ref().ok());
        let files = usable.map(|(one, bytes)| (one.digest.clone(), bytes.clone()));
        match upload(files.collect(), store, is_dry).await {
            Ok(missing) => new.extend(missing),
            Err(why) if S::is_fatal(&why) => return Err(why),
            Err(why) => {
                let why = Unusable(format!("cannot be stored: {why}"));
                for source in &sources {
                    prepared
                        .entry((*source).clone())
                        .or_insert_with(|| Err(why.clone()));
                }
                break;
            }
        }
        for (source, loaded) in batch {
            prepared.insert(source.clone(), loaded.map(|(one, _)| one));
        }
    }
    bar.finish_and_clear();
    Ok((prepared, new.len()))
}

/// Sends the files that the store lacks, and returns their digests.
async fn upload<S: FileStore>(
    mut files: BTreeMap<String, Bytes>,
    store: &S,
    is_dry: bool,
) -> Result<Vec<String>, S::Error> {
    let digests: Vec<String> = files.keys().cloned().collect();
    let missing = store.missing(&digests).await?;
    if !is_dry {
        let uploads = missing.iter().filter_map(|digest| files.remove_entry(digest));
        let uploads = stream::iter(uploads).map(|(digest, bytes)| store.put(digest, bytes));
        uploads
            .buffer_unordered(CALLS_AT_ONCE)
            .try_collect::<Vec<_>>()
            .await?;
    }
    Ok(missing)
}

async fn load_one(
    source: Source,
    web: Arc<LazyLock<Result<Downloader, Unusable>>>,
    processors: Arc<Semaphore>,
) -> Result<(Prepared, Bytes), Unusable> {
    let load: Box<dyn FnOnce() -> Result<Vec<u8>, Unusable> + Send> = match source {
        Source::File(path) => Box::new(move || read(&path)),
        Source::Upload { bytes, .. } => Box::new(move || Ok(bytes.into())),
        Source::Url(url) => {
            let bytes = LazyLock::force(&web)
                .as_ref()
                .map_err(Unusable::clone)?
                .get(&url)
                .await;
            Box::new(move || bytes)
        }
    };
    let _processor = processors.acquire().await;
    let work = tokio::task::spawn_blocking(move || {
        let (bytes, image) = prepare::prepare(load()?)?;
        let prepared = Prepared {
            digest: file_digest(&bytes),
            signature: Signature::of(&image),
        };
        Ok((prepared, Bytes::from(bytes)))
    });
    work.await.map_err(|why| crashed(&why))?
}

fn crashed(why: &tokio::task::JoinError) -> Unusable {
    Unusable(format!("cannot be read: {why}"))
}

/// Finds products that look alike, among those with a picture that was just `read` and the others of their brands.
async fn compare(catalogue: &mut Catalogue, read: Vec<Prepared>, store: &impl FileStore) -> Vec<[String; 2]> {
    let mut known: BTreeMap<String, Signature> =
        read.into_iter().map(|one| (one.digest, one.signature)).collect();
    let pictures = || {
        let products = catalogue.products.iter();
        products.flat_map(|product| product.pictures.iter().map(move |digest| (product, digest)))
    };
    let (fresh, stored): (Vec<_>, Vec<_>) = pictures().partition(|(_, digest)| known.contains_key(*digest));
    let brands: BTreeSet<&str> = fresh.iter().map(|(product, _)| product.brand.as_str()).collect();
    let siblings = stored
        .iter()
        .filter(|(product, _)| brands.contains(product.brand.as_str()));
    let downloads = stream::iter(siblings.take(COMPARED_MAX))
        .map(|(_, digest)| async move { (digest, store.get(digest).await) });
    let mut downloads = downloads.buffer_unordered(CALLS_AT_ONCE);
    while let Some((digest, bytes)) = downloads.next().await {
        // Workers report stored pictures that are missing or broken.
        let fits = |bytes: &Bytes| prepare::memory(bytes) <= DECODING_BYTES;
        match bytes.map(|bytes| decode(&bytes.filter(fits)?).ok()) {
            Ok(Some(image)) => drop(known.insert((*digest).clone(), Signature::of(&image))),
            Ok(None) => {}
            // This is only a hint, and no reason to stop an import.
            Err(_) => break,
        }
    }
    let all = pictures().filter_map(|(product, digest)| Some((product.sku.as_str(), known.get(digest)?)));
    let pairs = alike::pairs(all.collect());
    drop(downloads);
    note_alike(catalogue, &known);
    pairs
}
