//! Damaged records on a simulated disk. On a real disk each record has a checksum. The simulator stores checksums only
//! for damaged records, because all others match.

use std::fmt;

use bytes::Bytes;
use rebound_core::replica::parse_hard_state;
use rebound_core::types::{Index, Term};
use rebound_sim::rng::Rng;
use xxhash_rust::xxh3::xxh3_64;

use super::Image;

/// Where on a disk a record is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Location {
    HardState,
    Log(Index),
    State(Vec<u8>),
    Kept(Vec<u8>),
}

/// A damaged record as it was before the damage: its checksum, and its bytes, from which it is restored.
#[derive(Clone)]
pub(super) struct Original {
    sum: u64,
    bytes: Vec<u8>,
}

/// A record that does not match its checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage(pub Location);

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Location::HardState => write!(f, "the hard state"),
            Location::Log(index) => write!(f, "entry {index}"),
            Location::State(_) => write!(f, "a record of the state"),
            Location::Kept(_) => write!(f, "a kept record"),
        }?;
        write!(f, " does not match its checksum")
    }
}

impl Image {
    /// Chooses a random record. Each kind of record is equally likely, but if there is none of the chosen kind, a log
    /// entry is taken. `None` if there is no log entry either.
    pub(super) fn random_location(&self, rng: &mut Rng) -> Option<Location> {
        fn key(of: &std::collections::BTreeMap<Vec<u8>, Vec<u8>>, rng: &mut Rng) -> Option<Vec<u8>> {
            of.keys()
                .nth(rng.within(0, (of.len() as u64).checked_sub(1)?) as usize)
                .cloned()
        }
        let place = match rng.within(0, 3) {
            0 => self.hard_state.as_ref().map(|_| Location::HardState),
            1 => key(&self.state, rng).map(Location::State),
            2 => key(&self.kept, rng).map(Location::Kept),
            _ => None,
        };
        let last = self.log.len() as u64;
        let in_log = |rng: &mut Rng| {
            let at = rng.within(0, last.checked_sub(1)?) as usize;
            self.log.keys().nth(at).map(|index| Location::Log(*index))
        };
        place.or_else(|| in_log(rng))
    }

    /// The bytes of a record.
    pub(super) fn record(&self, place: &Location) -> Option<&[u8]> {
        match place {
            Location::HardState => self.hard_state.as_deref(),
            Location::Log(index) => self.log.get(index).map(|bytes| &bytes[..]),
            Location::State(key) => self.state.get(key).map(Vec::as_slice),
            Location::Kept(key) => self.kept.get(key).map(Vec::as_slice),
        }
    }

    fn set(&mut self, place: &Location, bytes: Vec<u8>) {
        match place {
            Location::HardState => self.hard_state = Some(Bytes::from(bytes)),
            Location::Log(index) => drop(self.log.insert(*index, Bytes::from(bytes))),
            Location::State(key) => drop(self.state.insert(key.clone(), bytes)),
            Location::Kept(key) => drop(self.kept.insert(key.clone(), bytes)),
        }
    }

    /// Flips one bit of a record.
    pub(super) fn damage(&mut self, place: &Location, bit: u64) {
        let Some(bytes) = self
            .record(place)
            .map(<[u8]>::to_vec)
            .filter(|bytes| !bytes.is_empty())
        else {
            return;
        };
        let original = Original {
            sum: xxh3_64(&bytes),
            bytes: bytes.clone(),
        };
        let mut rotten = bytes;
        let at = (bit / 8) as usize % rotten.len();
        rotten[at] ^= 1 << (bit % 8);
        self.set(place, rotten);
        self.damaged.entry(place.clone()).or_insert(original);
    }

    /// Gives all damaged records their original bytes back.
    pub(super) fn restore(&mut self) {
        for (place, original) in std::mem::take(&mut self.damaged) {
            self.set(&place, original.bytes);
        }
    }

    /// Reads the `wanted` records. Each must match its checksum; the error names one that does not.
    pub fn verify(&self, wanted: impl Fn(&Location) -> bool) -> Result<(), Damage> {
        let bad = self.damaged.iter().find(|(place, original)| {
            wanted(place)
                && self
                    .record(place)
                    .is_none_or(|bytes| xxh3_64(bytes) != original.sum)
        });
        bad.map_or(Ok(()), |(place, _)| Err(Damage(place.clone())))
    }

    /// A log entry as it was written, even if it is damaged by now. Only checkers may use this: a server cannot know
    /// it.
    pub fn as_written(&self, index: Index) -> Option<Bytes> {
        match self.damaged.get(&Location::Log(index)) {
            Some(original) => Some(Bytes::from(original.bytes.clone())),
            None => self.log.get(&index).cloned(),
        }
    }

    /// The term, vote and commit index that the server wrote, even if their record has rotted since. For checkers only.
    pub fn written_hard_state(&self) -> Option<(Term, u64, Index)> {
        let original = self
            .damaged
            .get(&Location::HardState)
            .map(|original| &original.bytes[..]);
        parse_hard_state(original.or(self.hard_state.as_deref())?).ok()
    }

    /// True when any record is damaged.
    pub fn is_damaged(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// True if a starting server would read a damaged record. Only checkers may use this: a server finds damage with
    /// checksums.
    pub fn is_unfit(&self) -> bool {
        self.damaged
            .keys()
            .any(|place| !matches!(place, Location::Kept(_)))
    }
}
