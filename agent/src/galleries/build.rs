//! The work of the worker that has the lease: cuts crops out of photos, and builds a gallery. Pictures are decoded only
//! in recogniser processes, so a bad one harms nothing else. Start with [`describe`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::stream::iter;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rebound_agent_protocol::frame::Action;
use rebound_agent_protocol::gallery::{Entry, Gallery, PictureKind};
use rebound_proto::v1::{self, Cause};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;
use tonic::{Code, Status};
use tracing::{info, warn};

use super::Shared;
use super::cache::{CachedFile, CachedGallery};
use crate::fetch::Photo;
use crate::machine::Failure;
use crate::remote::{Remote, disk};
use crate::runner::{Runner, Version};

/// How many pictures are downloaded ahead of those that are being described.
const PICTURES_AHEAD: usize = 8;
/// How many photos are fetched and cut at once.
pub const CUTS_AT_ONCE: usize = 4;
/// After this time, no further photo of an order is begun, because a job waits. The next order has the others.
const CUTS_FOR: Duration = Duration::from_secs(20);
/// Maximum number of crops in one request to a recogniser process.
const CROPS_AT_ONCE: usize = 40;
/// If the recogniser fails on most of a gallery's pictures, and on at least this many, the worker is at fault.
const SICK_FROM: usize = 10;
/// Photos wait until a gallery has this many names, or all. Among few names, a wrong one would often fit best.
const NAMES_MIN: usize = 500;
/// Maximum number of left-out pictures that the leader is told by name.
const PROBLEMS_MAX: usize = 1_000;
/// Longest reason that the leader is told, in bytes.
const WHY_BYTES_MAX: usize = 200;

/// What a descriptor depends on: the picture's digest and its kind.
type Key = (String, PictureKind);
type Descriptors = BTreeMap<Key, Result<Vec<u8>, Problem>>;
type Names = Vec<(Key, String)>;

/// Why a picture has no descriptor.
#[derive(Clone)]
struct Problem {
    why: String,
    /// `Fetch`: the file store lacks it. `Input`: it is broken or too large. Others: the recogniser has failed.
    cause: Cause,
}

/// A gallery that could not be uploaded. It is kept, so that the next try need not describe its pictures again.
pub(super) struct PendingUpload {
    recogniser_digest: String,
    basis: Bytes,
    /// The gallery on which it may be a layer.
    previous: String,
    about: v1::Gallery,
    file: Arc<CachedFile>,
}

/// Has a recogniser's process describe one picture. Tries again once if the process dies or hangs, because the picture
/// may not be the reason.
pub async fn describe(
    runner: &Runner,
    version: &Arc<Version>,
    picture: &Path,
    kind: PictureKind,
) -> Result<Vec<u8>, Failure> {
    let run = || {
        runner.run_on(
            version,
            0,
            Photo::Here(picture.to_owned()),
            Action::Describe(kind),
        )
    };
    let answer = match run().await {
        Err(failure) if matches!(failure.cause, Cause::Crashed | Cause::Timeout) => run().await,
        answer => answer,
    }?;
    let descriptor = serde_json::from_slice::<&str>(&answer)
        .ok()
        .and_then(|text| hex::decode(text).ok());
    descriptor.ok_or_else(|| Failure::new(Cause::Recogniser, "its answer is not a descriptor"))
}

/// Carries out the leader's orders for one recogniser. Its errors are those of the worker or the cluster: a bad picture
/// is none.
pub(super) struct Builder<'a> {
    pub shared: &'a Shared,
    pub remote: &'a Remote,
    pub version: &'a Arc<Version>,
}

impl Builder<'_> {
    /// Cuts the crops, and uploads them. Those of one photo share its download and its decoding.
    pub async fn cut(&self, mut order: v1::CutCrops) -> Result<v1::CropsCut, Status> {
        let turn = Semaphore::new(1);
        let (turn, until) = (&turn, Instant::now() + CUTS_FOR);
        order.crops.sort_by(|a, b| a.photo.cmp(&b.photo));
        let photos = order
            .crops
            .chunk_by(|a, b| a.photo == b.photo)
            .flat_map(|crops| crops.chunks(CROPS_AT_ONCE));
        let cuts = Vec::from_iter(photos.map(|crops| self.cut_photo(crops, turn, until)));
        let crops = iter(cuts).buffered(CUTS_AT_ONCE).try_concat().boxed().await?;
        Ok(v1::CropsCut { crops })
    }

    async fn cut_photo(
        &self,
        orders: &[v1::CropOrder],
        turn: &Semaphore,
        until: Instant,
    ) -> Result<Vec<v1::CropCut>, Status> {
        if Instant::now() >= until {
            return Ok(Vec::new());
        }
        let (
            uri,
            Shared {
                fetcher,
                runner,
                cache,
                ..
            },
        ) = (&orders[0].photo, self.shared);
        let paths = orders
            .iter()
            .map(|_| cache.new_file())
            .collect::<Result<Vec<_>, _>>()?;
        let places = orders
            .iter()
            .zip(&paths)
            .map(|(order, path)| (order.edges[..].try_into().unwrap_or_default(), path.to_path_buf()));
        let action = Action::Cut(places.collect());
        let cut = async {
            let fetch = || fetcher.fetch(uri, fetcher.request_space(uri), self.remote, async {});
            let photo = match fetch().await {
                Err(failure) if matches!(failure.cause, Cause::Fetch | Cause::Source | Cause::Denied) => {
                    fetch().await
                }
                photo => photo,
            }?;
            let _turn = turn.acquire().await;
            let answer = runner.run_on(self.version, 0, photo, action).await?;
            serde_json::from_slice(&answer).map_err(|why| Failure::new(Cause::Recogniser, why.to_string()))
        };
        let problems: Vec<Option<String>> = match cut.await {
            Err(failure) if failure.cause == Cause::Store => {
                return Err(Status::unavailable(failure.message));
            }
            Err(failure) if matches!(failure.cause, Cause::Released | Cause::Setup) => {
                return Err(Status::internal(failure.message));
            }
            cut => cut.unwrap_or_else(|failure| vec![Some(failure.message); orders.len()]),
        };
        let mut cuts = Vec::new();
        for ((order, path), problem) in orders.iter().zip(paths).zip(problems) {
            let mut digest = String::new();
            if problem.is_none() {
                digest = hex::encode(Sha256::digest(tokio::fs::read(&path).await.map_err(disk)?));
                self.remote.put(&digest, &path).await?;
            }
            cuts.push(v1::CropCut {
                id: order.id.clone(),
                digest,
                why: shortened(&problem.unwrap_or_default()),
            });
        }
        Ok(cuts)
    }

    /// Builds the gallery, and uploads it.
    pub async fn build(&self, order: v1::BuildGallery) -> Result<v1::GalleryBuilt, Status> {
        let (basis, recogniser_digest) = (order.basis.clone(), self.version.manifest.digest_hex());
        let unsent = || self.shared.unsent.lock().unwrap_or_else(PoisonError::into_inner);
        let previous = order.previous.clone();
        let same = unsent().take_if(|one| {
            one.basis == basis && one.previous == previous && one.recogniser_digest == recogniser_digest
        });
        let (about, file) = match same {
            Some(PendingUpload { about, file, .. }) => (about, file),
            None => self.make(order).await?,
        };
        if let Err(status) = self.remote.put(&file.digest, &file.path).await {
            *unsent() = Some(PendingUpload {
                recogniser_digest,
                basis,
                previous,
                about,
                file,
            });
            return Err(status);
        }
        self.shared.cache.add(file);
        Ok(v1::GalleryBuilt {
            basis,
            gallery: Some(about),
        })
    }

    /// Writes the gallery's file. Describes only the pictures that the previous gallery lacks.
    async fn make(&self, order: v1::BuildGallery) -> Result<(v1::Gallery, Arc<CachedFile>), Status> {
        let (begun, recogniser) = (Instant::now(), &self.version.manifest.name);
        let (previous, gallery) = self.previous(&order.previous).await?.unzip();
        let entries = gallery.unwrap_or_default().entries.into_iter();
        let mut known: BTreeMap<Key, _> = entries
            .map(|entry| ((entry.picture, entry.kind), Ok(entry.descriptor)))
            .collect();
        let (names, later) = new_names(&order, |key| known.contains_key(key));
        let mut new: BTreeSet<Key> = order.pictures.iter().map(key).collect();
        new.retain(|key| key.1 != PictureKind::Name && !known.contains_key(key));
        let described = names.len() + new.len();
        info!(
            recogniser,
            pictures = order.pictures.len(),
            new = described,
            names = names.len(),
            names_left = later.len(),
            photos_wait = !order.previous_serves,
            "building a gallery"
        );
        let slots = self.shared.runner.slots();
        let turns = Semaphore::new(slots);
        let all: Vec<_> = new.into_iter().map(|key| self.picture(key, &turns)).collect();
        let new: Vec<_> = iter(all)
            .buffer_unordered(slots + PICTURES_AHEAD)
            .try_collect::<Vec<_>>()
            .boxed()
            .await?;
        known.extend(new);
        known.extend(self.names(names, later).await?);
        for ((picture, kind), described) in &known {
            if let Err(Problem { why, .. }) = described
                && *kind != PictureKind::Name
            {
                warn!(picture, why, "a picture is left out of the gallery");
            }
        }
        check_health(&known)?;
        let path = self.shared.cache.new_file()?;
        let (about, file) = blocking(move || {
            let (gallery, mut about) = assemble(order.pictures, &known);
            drop(known);
            about.digest = match previous.filter(|_| order.layered) {
                Some(previous) => {
                    let file = gallery.write_on(&previous.gallery(), &path)?;
                    about.bases = previous.digests().take(file.bases.len()).collect();
                    file.digest
                }
                None => gallery.write(&path)?.digest,
            };
            let (digest, bytes) = (about.digest.clone(), std::fs::metadata(&path)?.len());
            Ok((about, Arc::new(CachedFile { digest, path, bytes })))
        })
        .await?;
        let took_ms = begun.elapsed().as_millis() as u64;
        info!(
            recogniser,
            digest = about.digest,
            described,
            left_out = about.left_out,
            bytes = file.bytes,
            took_ms,
            "a gallery is built"
        );
        Ok((about, file))
    }

    /// The files and the content of the previous gallery, unless there is none, or it is gone.
    async fn previous(&self, digest: &str) -> Result<Option<(CachedGallery, Gallery)>, Status> {
        if digest.is_empty() {
            return Ok(None);
        }
        let read = match self.shared.cache.get(self.remote, digest).await {
            Ok(files) => blocking(move || files.gallery().read().map(|gallery| (files, gallery))).await,
            Err(status) if status.code() == Code::NotFound => Err(status),
            Err(status) => return Err(status),
        };
        if let Err(status) = &read {
            warn!(
                digest,
                why = status.message(),
                "the previous gallery is unusable: all pictures are described again"
            );
        }
        Ok(read.ok())
    }

    /// Downloads a picture, and describes it when it has its turn.
    async fn picture(&self, key: Key, turns: &Semaphore) -> Result<(Key, Result<Vec<u8>, Problem>), Status> {
        let (path, max_bytes) = (
            self.shared.cache.new_file()?,
            self.version.manifest.limits.max_photo_bytes,
        );
        if let Err(status) = self.remote.get(&key.0, &path, max_bytes).await {
            let (why, cause) = match status.code() {
                Code::NotFound => ("the file store lacks this picture; import it again", Cause::Fetch),
                Code::OutOfRange => (status.message(), Cause::Input),
                _ => return Err(status),
            };
            let why = why.to_owned();
            return Ok((key, Err(Problem { why, cause })));
        }
        let _turn = turns.acquire().await;
        let descriptor = self.descriptor(&path, key.1).await?;
        Ok((key, descriptor))
    }

    /// Describes names one at a time, because a process needs much more memory for that. No text is too bad for the
    /// model, so after a failure all others are left out too, also the `later` ones.
    async fn names(&self, names: Names, later: Names) -> Result<Descriptors, Status> {
        let mut all = Descriptors::new();
        for (key, name) in &names {
            let path = self.shared.cache.new_file()?;
            tokio::fs::write(&path, name).await.map_err(disk)?;
            let descriptor = self.descriptor(&path, key.1).await?;
            if let Err(Problem { why, .. }) = &descriptor {
                warn!(why, "names are left out of the gallery");
                for (key, _) in names.iter().chain(&later) {
                    all.entry(key.clone()).or_insert_with(|| descriptor.clone());
                }
                break;
            }
            all.insert(key.clone(), descriptor);
        }
        Ok(all)
    }

    async fn descriptor(&self, file: &Path, kind: PictureKind) -> Result<Result<Vec<u8>, Problem>, Status> {
        match describe(&self.shared.runner, self.version, file, kind).await {
            Ok(descriptor) => Ok(Ok(descriptor)),
            Err(Failure {
                cause: Cause::Released | Cause::Fetch | Cause::Setup,
                message,
            }) => Err(Status::internal(message)),
            Err(Failure { cause, message: why }) => Ok(Err(Problem { why, cause })),
        }
    }
}

/// Fails if the recogniser has failed on most pictures. No worker should use such a gallery.
fn check_health(known: &Descriptors) -> Result<(), Status> {
    let problems = known.values().filter_map(|one| one.as_ref().err());
    let failed: Vec<_> = problems
        .filter(|one| !matches!(one.cause, Cause::Fetch | Cause::Input))
        .collect();
    if failed.len() >= SICK_FROM && failed.len() * 2 > known.len() {
        let (count, why) = (failed.len(), &failed[0].why);
        return Err(Status::internal(format!(
            "the recogniser failed on {count} pictures: {why}"
        )));
    }
    Ok(())
}

/// The names to describe now, and those for later orders. The leader lists the most important first.
fn new_names(order: &v1::BuildGallery, is_known: impl Fn(&Key) -> bool) -> (Names, Names) {
    let mut seen = BTreeSet::new();
    let (known, mut new): (Names, Names) = order
        .pictures
        .iter()
        .filter(|one| !one.name.is_empty() && seen.insert(one.digest.clone()))
        .map(|one| (key(one), one.name.clone()))
        .partition(|(key, _)| is_known(key));
    let count = match order.names_step {
        0 => new.len(),
        step => NAMES_MIN.saturating_sub(known.len()).max(step as usize),
    };
    let later = new.split_off(count.min(new.len()));
    (new, later)
}

fn key(picture: &v1::GalleryPicture) -> Key {
    let kind = if !picture.name.is_empty() {
        PictureKind::Name
    } else if picture.crop {
        PictureKind::Crop
    } else {
        PictureKind::PackShot
    };
    (picture.digest.clone(), kind)
}

/// The gallery of these pictures in their order, and what the leader is told about it. `known` lacks only names.
fn assemble(pictures: Vec<v1::GalleryPicture>, known: &Descriptors) -> (Gallery, v1::Gallery) {
    let (mut gallery, mut about) = (Gallery::default(), v1::Gallery::default());
    for picture in pictures {
        let key = key(&picture);
        match known.get(&key) {
            None => about.names_left += 1,
            Some(Ok(descriptor)) => gallery.entries.push(Entry {
                sku: picture.sku,
                picture: picture.digest,
                kind: key.1,
                descriptor: descriptor.clone(),
            }),
            Some(Err(problem)) => about.problems.push(v1::PictureProblem {
                sku: picture.sku,
                digest: picture.digest,
                why: shortened(&problem.why),
                missing: problem.cause == Cause::Fetch,
            }),
        }
    }
    let pictures = gallery
        .entries
        .iter()
        .filter(|entry| entry.kind != PictureKind::Name);
    (about.pictures, about.left_out) = (pictures.count() as u32, about.problems.len() as u32);
    // The leader looks out for missing pictures, so these come first.
    about.problems.sort_by_key(|problem| !problem.missing);
    about.problems.truncate(PROBLEMS_MAX);
    (gallery, about)
}

fn shortened(why: &str) -> String {
    why[..why.floor_char_boundary(WHY_BYTES_MAX)].to_owned()
}

/// Runs work on the disk in another thread, so that the agent's only thread keeps sending heartbeats.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(std::io::Error::other).flatten().map_err(disk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_in_steps_and_in_the_leaders_order_once_there_are_enough() {
        let name = |at: usize| v1::GalleryPicture {
            digest: at.to_string(),
            name: at.to_string(),
            ..Default::default()
        };
        let mut order = v1::BuildGallery {
            pictures: (0..NAMES_MIN + 30).chain([0]).map(name).collect(),
            ..Default::default()
        };
        assert!(new_names(&order, |_| false).1.is_empty());
        order.names_step = 20;
        let mut known = Descriptors::new();
        for (first, left) in [(0, 30), (NAMES_MIN, 10), (NAMES_MIN + 20, 0)] {
            let (now, _) = new_names(&order, |key| known.contains_key(key));
            assert_eq!(now[0].1, first.to_string());
            known.extend(now.into_iter().map(|(key, _)| (key, Ok(Vec::new()))));
            let (_, about) = assemble(order.pictures.clone(), &known);
            assert_eq!((about.names_left, about.left_out), (left, 0));
        }
    }

    #[test]
    fn a_recogniser_that_fails_on_most_pictures_makes_no_gallery() {
        let is_healthy = |good: usize, bad: usize, cause| {
            let why = String::new;
            let one = |at| {
                if at < good {
                    Ok(Vec::new())
                } else {
                    Err(Problem { why: why(), cause })
                }
            };
            let known = (0..good + bad).map(|at| ((at.to_string(), PictureKind::PackShot), one(at)));
            check_health(&known.collect()).is_ok()
        };
        assert!(!is_healthy(9, 10, Cause::Crashed));
        assert!(is_healthy(10, 10, Cause::Crashed) && is_healthy(0, 9, Cause::Crashed));
        assert!(is_healthy(0, 50, Cause::Input) && is_healthy(0, 50, Cause::Fetch));
    }
}
