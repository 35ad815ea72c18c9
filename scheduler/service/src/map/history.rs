//! Past samples at four resolutions, so that any range of time needs few reads. All methods block.

use std::io;
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rebound_core::types::{SECOND, Time};

use super::sample::Sample;
use super::today::Today;
use crate::backend::{MapBackend, SampleLog};

/// How far the history reaches back, in µs.
pub(super) const KEPT_FOR: u64 = 8 * 24 * 3_600 * SECOND;
/// The resolutions, the finest first: a name, the µs that one sample stands for at most, and how many samples are kept.
/// The first keeps samples as they come.
const TIERS: [(&str, u64, u64); 4] = [
    ("1s", 1, 3_600),
    ("10s", 10 * SECOND, 1_440),
    ("1m", 60 * SECOND, KEPT_FOR / (60 * SECOND)),
    ("10m", 600 * SECOND, KEPT_FOR / (600 * SECOND)),
];
/// How many samples are read for one range.
const READS_MAX: usize = 1_500;

/// The samples that this server keeps.
pub(super) struct History {
    tiers: Vec<Mutex<Tier>>,
    /// What this server had counted when it stopped.
    pub before_start: Option<Today>,
}

struct Tier {
    step: u64,
    log: Box<dyn SampleLog>,
    /// The time of the newest sample that was added.
    newest: Time,
    /// The samples of the present step, merged.
    unwritten: Option<Sample>,
}

impl Tier {
    fn add(&mut self, sample: &Sample) -> io::Result<()> {
        // After a restart, a server's estimate of the cluster's clock may begin before its last sample.
        if sample.at <= self.newest {
            return Ok(());
        }
        self.newest = sample.at;
        if self.step == 1 {
            return self.write(sample);
        }
        let (mut sample, mut written) = (sample.clone(), Ok(()));
        if let Some(earlier) = self.unwritten.take() {
            if earlier.at >= sample.since && earlier.at.0 / self.step == sample.at.0 / self.step {
                sample.extend_back(earlier);
            } else {
                written = self.write(&earlier);
            }
        }
        self.unwritten = Some(sample);
        written
    }

    fn write(&mut self, sample: &Sample) -> io::Result<()> {
        let packed = zstd::bulk::compress(&serde_json::to_vec(sample)?, 1)?;
        self.log.append(sample.at, &packed)
    }

    fn times(&self) -> Vec<Time> {
        let mut times = self.log.times();
        times.extend(self.unwritten.as_ref().map(|sample| sample.at));
        times
    }

    /// A sample that is damaged, or that this build does not understand, is a gap.
    fn read(&self, at: Time) -> Option<Sample> {
        if let Some(sample) = self.unwritten.as_ref().filter(|sample| sample.at == at) {
            return Some(sample.clone());
        }
        let read = || -> io::Result<Sample> {
            let json = zstd::decode_all(&self.log.read(at)?[..])?;
            Ok(serde_json::from_slice(&json)?)
        };
        let failed = |error: &io::Error| tracing::debug!(%error, "a sample of the map cannot be read");
        read().inspect_err(failed).ok()
    }
}

fn lock(tier: &Mutex<Tier>) -> MutexGuard<'_, Tier> {
    tier.lock().unwrap_or_else(PoisonError::into_inner)
}

impl History {
    /// Opens the logs, and merges again what the coarser ones had not written when the server stopped.
    pub fn open(backend: &dyn MapBackend) -> History {
        let open = |(name, step, keep): (&'static str, u64, u64)| {
            let log = backend.open(name, keep as usize);
            let newest = log.times().last().copied().unwrap_or_default();
            Tier {
                step,
                log,
                newest,
                unwritten: None,
            }
        };
        let mut tiers = TIERS.map(open);
        let [finest, coarser @ ..] = &mut tiers;
        let written = coarser.iter().map(|tier| tier.newest).min().unwrap_or_default();
        let unwritten = finest.times().into_iter().filter(|at| *at > written);
        for sample in unwritten.filter_map(|at| finest.read(at)) {
            for tier in coarser.iter_mut() {
                // If the disk is full, the next sample reports it.
                let _ = tier.add(&sample);
            }
        }
        // The first samples after a start have no counts.
        let mut newest = finest.times().into_iter().rev().take(2 * super::UNWRITTEN_MAX);
        let before_start = newest.find_map(|at| finest.read(at)?.today);
        History {
            before_start,
            tiers: tiers.into_iter().map(Mutex::new).collect(),
        }
    }

    /// Adds a sample at each resolution, also if one of them fails.
    pub fn record(&self, sample: &Sample) -> io::Result<()> {
        let results: Vec<_> = self.tiers.iter().map(|tier| lock(tier).add(sample)).collect();
        results.into_iter().collect()
    }

    /// The finest sample that stands for a moment; `None` in a gap.
    pub fn at(&self, moment: Time) -> Option<Sample> {
        self.tiers.iter().find_map(|tier| {
            let tier = lock(tier);
            let next = tier.times().into_iter().find(|at| *at >= moment)?;
            tier.read(next).filter(|sample| sample.since <= moment)
        })
    }

    /// The time of the oldest sample.
    pub fn first(&self) -> Option<Time> {
        let first = |tier| lock(tier).times().first().copied();
        self.tiers.iter().filter_map(first).min()
    }

    /// The samples of a range and the one after it, the oldest first. They come from the finest resolution that reaches
    /// back far enough and has at most [`READS_MAX`] of them.
    pub fn range(&self, range: &RangeInclusive<Time>) -> impl Iterator<Item = Sample> + use<'_> {
        let begins = self.first().unwrap_or_default().max(*range.start());
        let (mut chosen, mut wanted) = (&self.tiers[0], Vec::new());
        for tier in &self.tiers {
            let (step, times) = {
                let tier = lock(tier);
                (tier.step, tier.times())
            };
            let from = times.partition_point(|at| at < range.start());
            let to = times.len().min(times.partition_point(|at| at < range.end()) + 1);
            (chosen, wanted) = (tier, times[from..to].to_vec());
            let reaches = times.first().is_some_and(|first| first.0 <= begins.0 + step);
            if reaches && wanted.len() <= READS_MAX {
                break;
            }
        }
        let too_many = wanted.len().saturating_sub(READS_MAX);
        (wanted.into_iter().skip(too_many)).filter_map(move |at| lock(chosen).read(at))
    }
}
