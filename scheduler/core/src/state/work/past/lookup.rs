//! Reads past visits from a disk. The replica's caller runs [`Lookup::run`] on a thread that may wait.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::visit::{PastJob, Work};
use super::{Kind, PastKey, PastVisit};
use crate::limits::LOOKUP_SMALL;
use crate::records::key::Key as _;
use crate::records::table::decode;
use crate::state::State;
use crate::state::number::PAST_RECORDS;
use crate::state::work::jobs::Job;
use crate::state::work::uploads::{Owner, UploadId};
use crate::state::work::visits::VisitKey;
use crate::types::{EnvId, JobId};

/// The state's records on a disk, as they were at one moment.
pub trait PastRecords {
    /// The value of one record.
    fn value(&self, key: &[u8]) -> Option<Vec<u8>>;

    /// The first keys and values of a range that is not empty, from its start or from its end.
    fn scan(&self, keys: Range<&[u8]>, backwards: bool, limit: usize) -> Vec<(Vec<u8>, Vec<u8>)>;
}

impl PastRecords for BTreeMap<Vec<u8>, Vec<u8>> {
    fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.get(key).cloned()
    }

    fn scan(&self, keys: Range<&[u8]>, backwards: bool, limit: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut all = self.range(keys.start.to_vec()..keys.end.to_vec());
        let all = std::iter::from_fn(|| if backwards { all.next_back() } else { all.next() });
        all.take(limit)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }
}

/// The past records of a state that has no disk, as in a replay of the log.
#[derive(Default)]
pub struct PastInMemory(BTreeMap<Vec<u8>, Vec<u8>>);

impl PastInMemory {
    /// Takes the state's changes.
    pub fn follow(&mut self, state: &mut State) {
        for (key, value) in state
            .take_changes()
            .into_iter()
            .filter(|(key, _)| key[0] == PAST_RECORDS)
        {
            match value {
                Some(value) => self.0.insert(key, value),
                None => self.0.remove(&key),
            };
        }
    }

    /// All past visits of the state, to [lend](State::lend).
    pub fn all(&mut self, state: &mut State) -> Found {
        self.follow(state);
        Lookup::all_visits().run(&self.0).expect("nothing damages memory")
    }
}

/// Some entries of an index.
#[derive(Clone, Debug)]
pub(crate) struct Scan {
    pub keys: Range<PastKey>,
    pub backwards: bool,
    pub limit: usize,
}

impl Scan {
    pub(crate) fn first(limit: usize, keys: Range<PastKey>) -> Scan {
        Scan {
            keys,
            backwards: false,
            limit,
        }
    }

    pub(crate) fn last(limit: usize, keys: Range<PastKey>) -> Scan {
        Scan {
            keys,
            backwards: true,
            limit,
        }
    }
}

/// What to read for each entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Take {
    Visits,
    /// Visits without their jobs and photos.
    Heads,
    /// The jobs that the entries name. They may be thousands, which are too many to lend.
    Jobs,
    /// What the entries of [`Kind::File`] say.
    Files,
}

impl Take {
    /// `None` if there is nothing to scan.
    pub(crate) fn of(self, scans: impl IntoIterator<Item = Scan>) -> Option<Lookup> {
        let scans = Vec::from_iter(scans.into_iter().filter(|scan| !scan.keys.is_empty()));
        (!scans.is_empty()).then_some(Lookup { take: self, scans })
    }
}

/// What to read of past visits.
#[derive(Clone, Debug)]
pub struct Lookup {
    take: Take,
    scans: Vec<Scan>,
}

/// What a [`Lookup`] has found.
#[derive(Debug, Default)]
pub struct Found {
    pub visits: Vec<PastVisit>,
    jobs: BTreeMap<JobId, (VisitKey, PastJob)>,
    pub(crate) files: BTreeMap<UploadId, Owner>,
}

impl Found {
    pub(crate) const NOTHING: &Found = &Found {
        visits: Vec::new(),
        jobs: BTreeMap::new(),
        files: BTreeMap::new(),
    };

    /// The jobs that were not recalled meanwhile, the newest first.
    pub(crate) fn jobs<'a>(&'a self, state: &'a State) -> impl Iterator<Item = (EnvId, JobId, &'a Job)> {
        let past = self
            .jobs
            .values()
            .rev()
            .filter(|(visit, _)| !state.is_in_memory(visit));
        past.map(|((env, _), one)| (*env, one.id, &one.job))
    }

    /// How many jobs were found.
    pub(crate) fn job_count(&self) -> usize {
        self.jobs.len()
    }

    /// How many suspects one of these jobs has.
    pub(crate) fn suspects(&self, job: JobId) -> Option<usize> {
        let (_, job) = self.jobs.get(&job)?;
        Some(job.retries.iter().filter(|(_, retry)| retry.deaths > 0).count())
    }
}

impl Lookup {
    /// All past visits, for checks of small clusters.
    pub fn all_visits() -> Lookup {
        Lookup {
            take: Take::Visits,
            scans: vec![Scan::first(usize::MAX, Kind::Id.key(()).all())],
        }
    }

    /// The files of all past visits, for [`State::uploaded_files`].
    pub fn all_files() -> Lookup {
        Lookup {
            take: Take::Files,
            scans: vec![Scan::first(usize::MAX, Kind::File.key(()).all())],
        }
    }

    /// Skips the keys below which `empty` has found nothing. A store keeps traces of deleted keys for days, and a scan
    /// steps over each.
    pub fn after(mut self, empty: Option<&Lookup>) -> Lookup {
        for Scan { keys, .. } in &mut self.scans {
            let mut ends = empty
                .iter()
                .flat_map(|empty| &empty.scans)
                .map(|scan| &scan.keys.end);
            if let Some(end) = ends.find(|end| keys.contains(*end)) {
                keys.start = end.clone();
            }
        }
        self
    }

    /// True for lists and searches, which should not hold up the lookups of single visits.
    pub fn is_large(&self) -> bool {
        self.take != Take::Visits
            && self
                .scans
                .iter()
                .map(|scan| scan.limit)
                .fold(0, usize::saturating_add)
                > LOOKUP_SMALL
    }

    /// Reads the disk. An error means that a record is damaged.
    pub fn run(&self, disk: &dyn PastRecords) -> Result<Found, &'static str> {
        const SHORT: &str = "a short key in an index of past visits";
        let (mut found, mut numbers, mut jobs) = (Found::default(), BTreeSet::new(), BTreeSet::new());
        for Scan {
            keys,
            backwards,
            limit,
        } in &self.scans
        {
            for (key, value) in disk.scan(&keys.start.0..&keys.end.0, *backwards, *limit) {
                let (fields, number) = key
                    .get(2..)
                    .and_then(<[u8]>::split_last_chunk::<8>)
                    .ok_or(SHORT)?;
                if self.take == Take::Files {
                    found
                        .files
                        .insert(UploadId::parse(&mut &*fields).ok_or(SHORT)?, decode(&value)?);
                    continue;
                }
                numbers.insert(*number);
                if self.take == Take::Jobs {
                    jobs.insert(JobId(u64::from_be_bytes(*fields.last_chunk().ok_or(SHORT)?)));
                }
            }
        }
        for number in numbers {
            let record = |kind: Kind| disk.value(&kind.key(number).0).ok_or("a past visit is missing");
            let head = decode(&record(Kind::Head)?)?;
            let work = if self.take == Take::Heads {
                Work::default()
            } else {
                decode(&record(Kind::Work)?)?
            };
            let visit = PastVisit { head, work };
            if self.take == Take::Jobs {
                let key = visit.key().clone();
                let named = visit.work.jobs.into_iter().filter(|one| jobs.contains(&one.id));
                found.jobs.extend(named.map(|one| (one.id, (key.clone(), one))));
            } else {
                found.visits.push(visit);
            }
        }
        Ok(found)
    }
}
