//! The pieces of a history, and what their names say. Start with [`Listing`]. No I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use rebound_core::command::Entry;
use rebound_core::replica::{decode_entry, parse_log_entry};
use rebound_core::types::{Index, Term, Time};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::drivers::files::scrub::Progress;

/// The path of a history's [`Head`].
pub const HEAD: &str = "head.json";
/// The path of the certificate authority.
pub const AUTHORITY: &str = "authority";
/// A part of a full backup, or a segment, is complete when it has this many bytes before compression.
pub const PIECE_BYTES: usize = 16 * 1024 * 1024;
/// The format of heads and segments. This build reads no other.
const FORMAT: u32 = 1;
/// The field of a stored head with the checksum of all others.
const CHECKSUM: &str = "checksum";

/// Says how far a history reaches, so that a reader notices if its end is missing. It is written after the pieces that
/// it counts, and holds no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub format: u32,
    /// The histories of the clusters from which this one was restored.
    pub ancestors: Vec<String>,
    /// The public key of the private key that opens all pieces.
    pub recipient: String,
    /// When the head was first written, by the wall clock, in µs since 1970.
    pub begun_us: u64,
    /// When it was last written, likewise.
    pub written_us: u64,
    /// The newest full backup.
    pub full: Full,
    /// The last entry that was copied.
    pub index: Index,
    /// Up to this time of the cluster's clock there was no later entry.
    pub as_of: Time,
    /// All files that entries up to this one refer to were copied.
    pub files_index: Index,
    /// True if the history has the piece [`AUTHORITY`].
    pub has_authority: bool,
    /// The last test restore.
    pub test: Option<Test>,
    /// The time of the newest full backup from which a test has restored the state. Earlier builds lack this field and the
    /// next ones.
    pub proven: Option<Time>,
    /// The number by which the cluster knows the place.
    pub identity: Option<u64>,
    /// How far the files were read again.
    #[serde(default)]
    pub scrub: Progress,
    /// True if uploaded photos are left out on purpose. `files_index` then says nothing about them.
    #[serde(default)]
    pub lacks_uploads: bool,
}

/// A test restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Test {
    /// When it began, by the cluster's clock.
    pub at: Time,
    pub outcome: TestOutcome,
}

/// How a test restore has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TestOutcome {
    /// It runs, or its server has stopped meanwhile.
    Begun,
    Passed,
    Failed(String),
}

impl Head {
    /// Reads a head. Those of earlier builds have no checksum.
    pub fn parse(json: &[u8]) -> Result<Head, String> {
        let damaged = |error| format!("is damaged: {error}");
        let mut fields: Value = serde_json::from_slice(json).map_err(damaged)?;
        let said = fields.as_object_mut().and_then(|fields| fields.remove(CHECKSUM));
        if said.is_some_and(|said| said != checksum(&mut fields)) {
            return Err("is damaged: its checksum is wrong".to_owned());
        }
        let head: Head = serde_json::from_value(fields).map_err(damaged)?;
        check_format(head.format).map(|()| head)
    }

    /// Notes that the history has all entries up to `index`, and that there was no later one until `as_of`.
    pub fn reach(&mut self, index: Index, as_of: Time) {
        (self.index, self.as_of) = (self.index.max(index), self.as_of.max(as_of));
    }

    /// The head as it is stored.
    pub fn to_json(&self) -> Bytes {
        let mut fields = json!(self);
        fields["format"] = FORMAT.into();
        fields[CHECKSUM] = checksum(&mut fields);
        format!("{fields:#}").into()
    }
}

/// Sorts the fields, and hashes them. A changed digit is still JSON, and the next leader would keep it for ever.
fn checksum(fields: &mut Value) -> Value {
    fields.sort_all_objects();
    format!("{:016x}", xxh3_64(fields.to_string().as_bytes())).into()
}

fn check_format(found: u32) -> Result<(), String> {
    if found == FORMAT {
        Ok(())
    } else {
        Err(format!("has format {found}, this build reads {FORMAT}"))
    }
}

/// Names a full backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Full {
    /// Its last entry.
    pub index: Index,
    /// When it was made, by the cluster's clock.
    pub at: Time,
}

impl Full {
    /// The folder with its parts.
    pub fn folder(self) -> String {
        format!("full/{:020}-{}/", self.index, self.at.0)
    }

    /// The path of a part. They count from 0.
    pub fn part(self, number: u64, is_last: bool) -> String {
        format!(
            "{}{number:06}{}",
            self.folder(),
            if is_last { "-last" } else { "" }
        )
    }
}

/// Consecutive entries of the log. Segments of two leaders may overlap, and then agree.
#[derive(Debug, Serialize, Deserialize)]
pub struct Segment {
    format: u32,
    /// As raft stores them.
    entries: Vec<Bytes>,
    /// The digest of the leader's state after the last entry, if the leader still knew it.
    pub digest: Option<u128>,
}

impl Segment {
    pub fn new(entries: Vec<Bytes>, digest: Option<u128>) -> Segment {
        Segment {
            format: FORMAT,
            entries,
            digest,
        }
    }

    pub(super) fn parse(content: &[u8]) -> Result<Segment, String> {
        let damaged = |error| format!("is no segment of a log: {error}");
        check_format(postcard::take_from_bytes(content).map_err(damaged)?.0)?;
        postcard::from_bytes(content).map_err(damaged)
    }

    /// Each entry with its index and term. `None` stands for raft's own empty entry.
    pub fn entries(&self) -> impl Iterator<Item = Result<(Index, Term, Option<Entry>), String>> {
        self.entries.iter().map(|bytes| {
            let (index, term, content) = parse_log_entry(bytes).map_err(|error| error.to_string())?;
            let entry =
                decode_entry(&content).map_err(|why| format!("entry {index} cannot be read: {why}"))?;
            Ok((index, term, entry))
        })
    }

    /// The segment's path and content.
    pub fn to_piece(&self) -> Result<(String, Vec<u8>), String> {
        let mut span = Span {
            first: Index::MAX,
            last: 0,
            at: Time(0),
        };
        for entry in self.entries() {
            let (index, _, entry) = entry?;
            (span.first, span.last) = (span.first.min(index), index);
            span.at = entry.map_or(span.at, |entry| entry.at.max(span.at));
        }
        let content = postcard::to_vec(self).map_err(|error| error.to_string())?;
        Ok((span.path(), content))
    }
}

/// Names a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    pub first: Index,
    pub last: Index,
    /// The latest time of an entry in it.
    pub at: Time,
}

impl Span {
    pub fn path(self) -> String {
        format!("log/{:020}-{:020}-{}", self.first, self.last, self.at.0)
    }
}

/// The full backups and segments that a history has.
#[derive(Debug, Default)]
pub struct Listing {
    /// The paths of each full backup's parts, in their order.
    parts: BTreeMap<Full, Vec<String>>,
    /// Sorted.
    pub(super) segments: Vec<Span>,
}

impl Listing {
    /// Reads the paths of pieces, and ignores all others.
    pub(super) fn of(mut paths: Vec<String>) -> Listing {
        let numbers = |name: &str| {
            name.split('-')
                .map(|one| one.parse().ok())
                .collect::<Option<Vec<u64>>>()
        };
        let mut listing = Listing::default();
        // A write to a folder that was interrupted leaves a temporary file, whose name begins with a dot.
        paths.retain(|path| !path.contains("/."));
        paths.sort();
        for path in &paths {
            let mut names = path.split('/');
            match (names.next(), names.next().and_then(numbers).as_deref()) {
                (Some("log"), Some(&[first, last, at])) => {
                    let at = Time(at);
                    listing.segments.push(Span { first, last, at });
                }
                (Some("full"), Some(&[index, at])) => {
                    let at = Time(at);
                    listing
                        .parts
                        .entry(Full { index, at })
                        .or_default()
                        .push(path.clone());
                }
                _ => {}
            }
        }
        listing
    }

    /// The full backups that were written to their end, the oldest first.
    pub fn fulls(&self) -> impl DoubleEndedIterator<Item = Full> {
        let has_end = |parts: &[String]| parts.last().is_some_and(|last| last.ends_with("-last"));
        let ended = self.parts.iter().filter(move |(_, parts)| has_end(parts));
        ended.map(|(full, _)| *full)
    }

    /// The paths of a full backup's parts. Fails if one is missing.
    pub fn parts(&self, full: Full) -> Result<&[String], String> {
        let parts = self.parts.get(&full).map_or(&[][..], Vec::as_slice);
        let is_there = |number: &usize| {
            let found = parts.get(*number);
            [false, true]
                .iter()
                .any(|is_last| found == Some(&full.part(*number as u64, *is_last)))
        };
        let count = parts.len() + usize::from(!self.fulls().any(|one| one == full));
        match (0..count).find(|number| !is_there(number)) {
            Some(number) => Err(format!("{} is missing", full.part(number as u64, false))),
            None => Ok(parts),
        }
    }

    /// The segments that lead from the entry `from` towards the entry `to`, and the entry at which they end.
    pub(super) fn chain(&self, from: Index, to: Index) -> (Vec<Span>, Index) {
        let (mut chain, mut reached) = (Vec::new(), from);
        for span in &self.segments {
            if reached < to && span.first <= reached + 1 && span.last > reached {
                chain.push(*span);
                reached = span.last.min(to);
            }
        }
        (chain, reached)
    }

    /// The paths of the pieces with the state that a head claims. Fails if one is missing.
    pub fn needed(&self, head: &Head) -> Result<Vec<String>, String> {
        let (chain, reached) = self.chain(head.full.index, head.index);
        if reached < head.index {
            return Err(format!("log/ lacks entry {}", reached + 1));
        }
        let parts = self.parts(head.full)?.iter().cloned();
        Ok(parts.chain(chain.into_iter().map(Span::path)).collect())
    }

    /// The latest time that the pieces can restore, as far as the head counts them.
    pub fn restorable(&self, head: &Head) -> Option<Time> {
        let full = self.fulls().rfind(|full| self.parts(*full).is_ok())?;
        let (chain, reached) = self.chain(full.index, head.index);
        let last = chain.iter().map(|span| span.at).fold(full.at, Time::max);
        Some(if reached < head.index { last } else { head.as_of })
    }

    /// Takes a damaged piece for a missing one.
    pub fn leave_out(&mut self, path: &str) {
        self.segments.retain(|span| span.path() != path);
        for parts in self.parts.values_mut() {
            parts.retain(|part| part != path);
        }
    }

    /// The last entry of any piece.
    pub(super) fn last(&self) -> Index {
        let fulls = self.fulls().map(|full| full.index);
        fulls
            .chain(self.segments.iter().map(|span| span.last))
            .max()
            .unwrap_or(0)
    }

    /// The paths of the pieces that no restore to `oldest` or a later time needs. No full backup may be under way.
    pub fn expired(&self, oldest: Time) -> Vec<String> {
        let base = self
            .fulls()
            .rfind(|full| full.at <= oldest)
            .or_else(|| self.fulls().next());
        let base = base.unwrap_or_default();
        let is_gone = |full: Full| full < base || self.fulls().all(|one| one != full);
        let parts = self.parts.iter().filter(|(full, _)| is_gone(**full));
        let segments = self.segments.iter().filter(|span| span.last <= base.index);
        let parts = parts.flat_map(|(_, parts)| parts.iter().rev().cloned());
        parts.chain(segments.map(|span| span.path())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn full(index: Index) -> Full {
        let at = Time(index);
        Full { index, at }
    }

    fn log(first: Index, last: Index) -> String {
        let at = Time(last);
        Span { first, last, at }.path()
    }

    #[test]
    fn no_changed_bit_gives_another_head() {
        let head = Head {
            format: FORMAT,
            as_of: Time(1_800_000),
            ..Head::default()
        };
        assert_eq!(Head::parse(&head.to_json()).as_ref(), Ok(&head));
        assert_eq!(
            Head::parse(&serde_json::to_vec(&head).unwrap()).as_ref(),
            Ok(&head),
            "of an earlier build"
        );
        for at in 0..head.to_json().len() {
            let mut json = head.to_json().to_vec();
            json[at] ^= 1;
            assert!(
                Head::parse(&json).ok().is_none_or(|read| read == head),
                "byte {at}"
            );
        }
    }

    #[test]
    fn a_chain_crosses_overlaps_and_ends_at_a_hole() {
        let listing = Listing::of(vec![
            log(11, 20),
            log(11, 15),
            log(18, 30),
            log(41, 50),
            "log/notes".into(),
        ]);
        assert_eq!(listing.chain(12, 50).1, 30);
        assert_eq!(listing.chain(12, 25).1, 25);
        assert_eq!(listing.chain(9, 25), (Vec::new(), 9));
        assert_eq!(listing.chain(40, 50).1, 50);
    }

    #[test]
    fn each_missing_part_is_noticed() {
        let all = [
            full(5).part(0, false),
            full(5).part(1, false),
            full(5).part(2, true),
        ];
        assert_eq!(Listing::of(all.to_vec()).parts(full(5)).unwrap(), all);
        for lost in 0..all.len() {
            let mut left = all.to_vec();
            left.remove(lost);
            let why = Listing::of(left).parts(full(5)).unwrap_err();
            assert!(why.ends_with(&format!("00000{lost} is missing")), "{why}");
        }
        assert!(Listing::default().parts(full(5)).is_err());
    }

    #[test]
    fn the_oldest_time_that_is_kept_can_still_be_restored() {
        let whole = |index| full(index).part(0, true);
        let begun = |index| full(index).part(0, false);
        let listing = Listing::of(vec![
            whole(10),
            log(11, 19),
            log(20, 25),
            whole(20),
            begun(25),
            whole(30),
            begun(35),
        ]);
        assert_eq!(listing.expired(Time(19)), [begun(25), begun(35)]);
        assert_eq!(
            listing.expired(Time(29)),
            [whole(10), begun(25), begun(35), log(11, 19)]
        );
        assert!(!listing.expired(Time(u64::MAX)).contains(&whole(30)));
    }
}
