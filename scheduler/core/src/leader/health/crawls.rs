//! Finds workers that read nothing because a download crawls. Their photos move to other workers, and `readers.rs` sees
//! to it that there is one. Start with [`crawl`].

use rebound_proto::agent::{Step, Steps};

use crate::leader::Cursors;
use crate::state::State;
use crate::types::{Fence, JobId, SpecId};

/// The fetch of a photo crawls once it has taken a minute.
const PHOTO_MS: u32 = 60_000;
/// The fetch of a version crawls after 30 s, if it brings fewer than [`VERSION_BYTES_A_MS`].
const VERSION_MS: u32 = 30_000;
const VERSION_BYTES_A_MS: u64 = 500;

/// How far a worker is with one photo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Underway {
    /// The photo's job.
    pub job: JobId,
    /// The fence of the attempt.
    pub fence: Fence,
    /// The photo's index in its job.
    pub task: u64,
    /// Counted back from the worker's report.
    pub steps: Steps,
    /// What its fetch waits for, if that has not ended.
    pub awaited: Awaited,
}

/// What the fetch of a photo waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The photo itself.
    Photo,
    /// Its version. The number is the percentage that has arrived.
    Version(u32),
    /// Its gallery, which another worker may be building.
    Gallery,
}

impl Underway {
    /// For how many ms it has been fetched; 0 if it is not being fetched.
    pub(crate) fn fetching_ms(&self) -> u32 {
        let [fetching, fetched] = [Step::Fetching, Step::Fetched].map(|step| self.steps[step as usize]);
        if fetched == 0 { fetching } else { 0 }
    }
}

/// The download for which a worker's slots all wait, with its spec. `running`: how many of its photos are in slots.
pub(crate) fn crawl(state: &State, cursors: &Cursors, running: u32) -> Option<(SpecId, Underway)> {
    let candidates = cursors.underway.iter().filter(|photo| {
        running == 0 && photo.fetching_ms() > VERSION_MS && !cursors.delayed.contains_key(&photo.job)
    });
    candidates.copied().find_map(|photo| {
        let (spec, ms) = (state.jobs.get(photo.job)?.1.spec, photo.fetching_ms());
        let crawls = match photo.awaited {
            Awaited::Photo => ms > PHOTO_MS,
            Awaited::Version(percent) => {
                let version = state.recognisers.get(&state.specs.get(spec)?.pushed?.version)?;
                version.bytes / 100 * u64::from(percent + 1) < u64::from(ms) * VERSION_BYTES_A_MS
            }
            Awaited::Gallery => false,
        };
        crawls.then_some((spec, photo))
    })
}

/// True if the fetch of an attempt with these steps has taken long enough to count as crawling.
pub(super) fn was_slow(steps: &Steps) -> bool {
    steps[Step::Fetching as usize].saturating_sub(steps[Step::Fetched as usize]) > VERSION_MS
}
