//! Photos that the rep should take again, and photos that she has taken again. Start with [`retakes`].

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;

use crate::language::Texts;
use crate::shelf::{Fault, Shelf};
use crate::visit::{Outcome, Photo, Visit};

use super::actions::answer_to;
use super::{Overlap, Retake};

impl Retake {
    /// Whether the photo may show something that was not read. False for a clear photo without a shelf. Also false once
    /// the rep has answered this request for a retake, because the rep has then taken another photo or moved on.
    pub(super) fn may_hide(&self) -> bool {
        self.answer.is_none() && self.faults != [Fault::NoShelf]
    }

    /// True if the photo's quality explains why little was recognised on it.
    pub(super) fn is_spoilt(&self) -> bool {
        self.faults
            .iter()
            .any(|fault| matches!(fault, Fault::Blurred | Fault::Dark | Fault::Glare))
    }
}

/// The photos that failed or are not good enough, unless they were taken again. `shelves` has what was read on `photos`.
pub fn retakes(
    photos: &[&Photo],
    shelves: &[Option<Shelf>],
    overlaps: &[Overlap],
    visit: &Visit,
    texts: &Texts,
) -> Vec<Retake> {
    let series = Series::new(photos, shelves, overlaps, visit);
    let retaken = series.retaken();
    let mut retakes = Vec::new();
    for (index, photo) in photos.iter().enumerate() {
        let faults = series.faults(index);
        if faults.is_empty() || retaken.contains(&index) {
            continue;
        }
        let id = format!("retake:{}", photo.uri);
        retakes.push(Retake {
            photo: index as u32,
            text: sentence(index, faults, texts),
            faults: faults.to_vec(),
            answer: answer_to(&id, &visit.answers),
            id,
        });
    }
    retakes.sort_by_key(|retake| retake.answer.is_some());
    retakes
}

/// Asks the rep to take the photo with this index again.
pub fn sentence(photo: usize, faults: &[Fault], texts: &Texts) -> String {
    let reasons: Vec<_> = faults.iter().map(|fault| (texts.fault)(*fault)).collect();
    (texts.retake)(photo + 1, &reasons.join(", "))
}

/// True if `name` is the photo's URI or the end of its path, such as its file name or a relative path.
pub fn is_named(uri: &str, name: &str) -> bool {
    let name = name
        .trim_start_matches("./")
        .trim_start_matches("../")
        .trim_start_matches('/');
    let ends = |uri: &str| {
        let front = uri.strip_suffix(name);
        front.is_some_and(|front| front.is_empty() || front.ends_with('/'))
    };
    ends(uri) || ends(&percent_decode_str(uri).decode_utf8_lossy())
}

/// Removes the photos that the rep has replaced by naming them. A photo stays until its replacement was read. If
/// several earlier photos have the name, the latest is meant.
pub fn drop_named(photos: &mut Vec<&Photo>, visit: &Visit) {
    let is_read = |job| {
        let mut all = photos.iter();
        all.any(|photo| photo.job == job && matches!(photo.outcome, Outcome::Seen(_)))
    };
    let replacements = visit.replacements.iter().filter(|(job, _)| is_read(*job));
    let replaced: BTreeSet<(u64, u64)> = replacements
        .filter_map(|(job, name)| {
            let earlier = visit.photos.iter().filter(|photo| photo.job < *job);
            let named = earlier.filter(|photo| is_named(&photo.uri, name));
            let latest = named.max_by_key(|photo| (photo.job, photo.task))?;
            // A photo that was sent twice counts once, perhaps as its first copy.
            let counted = photos
                .iter()
                .find(|photo| photo.uri == latest.uri && photo.job < *job)?;
            Some((counted.job, counted.task))
        })
        .collect();
    photos.retain(|photo| !replaced.contains(&(photo.job, photo.task)));
}

/// Removes the bad photos that a later one seems to replace, and returns true if there were any. A photo that is only
/// cropped stays, because what it shows is right.
pub fn drop_inferred(
    photos: &mut Vec<&Photo>,
    shelves: &[Option<Shelf>],
    overlaps: &[Overlap],
    visit: &Visit,
) -> bool {
    let series = Series::new(photos, shelves, overlaps, visit);
    let mut dropped = series.retaken();
    dropped.retain(|photo| series.faults(*photo) != [Fault::Cropped]);
    for photo in dropped.iter().rev() {
        photos.remove(*photo);
    }
    !dropped.is_empty()
}

/// The photos of a visit in the order in which they were submitted. Photos are indexes into `photos`.
struct Series<'a> {
    photos: &'a [&'a Photo],
    shelves: &'a [Option<Shelf>],
    /// Sorted by their photos.
    overlaps: &'a [Overlap],
    visit: &'a Visit,
    order: Vec<usize>,
}

impl<'a> Series<'a> {
    fn new(
        photos: &'a [&'a Photo],
        shelves: &'a [Option<Shelf>],
        overlaps: &'a [Overlap],
        visit: &'a Visit,
    ) -> Series<'a> {
        let mut order: Vec<usize> = (0..photos.len()).collect();
        order.sort_by_key(|photo| (photos[*photo].job, photos[*photo].task));
        Series {
            photos,
            shelves,
            overlaps,
            visit,
            order,
        }
    }

    fn faults(&self, photo: usize) -> &'a [Fault] {
        match (&self.photos[photo].outcome, &self.shelves[photo]) {
            (Outcome::Failed(_), _) => &[Fault::Unreadable],
            (_, Some(shelf)) => &shelf.faults,
            (_, None) => &[],
        }
    }

    fn is_good(&self, photo: usize) -> bool {
        self.shelves[photo].is_some() && self.faults(photo).is_empty()
    }

    /// How many facings two photos both show; `None` unless they surely overlap.
    fn shared(&self, one: usize, other: usize) -> Option<u32> {
        let pair = [one.min(other) as u32, one.max(other) as u32];
        let at = self
            .overlaps
            .binary_search_by_key(&pair, |overlap| overlap.photos)
            .ok()?;
        self.overlaps[at].merged.then_some(self.overlaps[at].duplicates)
    }

    fn joins(&self, one: usize, other: usize) -> bool {
        self.is_good(one) && self.is_good(other) && self.shared(one, other).is_some()
    }

    /// The bad photos whose place a later, good photo has taken.
    fn retaken(&self) -> BTreeSet<usize> {
        // A photo that the rep has sent for another one by name, or that stands in for one already, is spent.
        let replaces = |photo: &usize| {
            let job = self.photos[*photo].job;
            let exists = |name: &str| {
                self.visit
                    .photos
                    .iter()
                    .any(|old| old.job < job && is_named(&old.uri, name))
            };
            self.visit
                .replacements
                .iter()
                .any(|(of, name)| *of == job && exists(name))
        };
        let mut spent: BTreeSet<usize> = self.order.iter().copied().filter(replaces).collect();
        let mut retaken = BTreeSet::new();
        for (at, &bad) in self.order.iter().enumerate() {
            if self.faults(bad).is_empty() {
                continue;
            }
            let scene = |photo: usize| self.visit.scene_of(self.photos[photo]);
            let later = || {
                self.order[at + 1..]
                    .iter()
                    .copied()
                    .filter(|new| self.is_good(*new) && scene(*new) == scene(bad))
            };
            let proven = later().find(|new| self.fills_place(at, *new) || self.shows_same(bad, *new));
            let is_likely = |new| self.answers_request(at, new) || self.continues_neighbour(at, new);
            let likely = || later().find(|new| !spent.contains(new) && is_likely(*new));
            if let Some(new) = proven.or_else(likely) {
                spent.insert(new);
                retaken.insert(bad);
            }
        }
        retaken
    }

    /// True if `new` joins the photos that were submitted just before and just after the one at `at`.
    fn fills_place(&self, at: usize, new: usize) -> bool {
        let neighbours = at.checked_sub(1).zip(self.order.get(at + 1));
        neighbours
            .is_some_and(|(before, after)| self.joins(self.order[before], new) && self.joins(*after, new))
    }

    /// True if `new` shows nearly all that was found on `bad`, and that is much of `new`. A photo of the next part of
    /// the shelf shares less.
    fn shows_same(&self, bad: usize, new: usize) -> bool {
        let facings = |photo: usize| {
            self.shelves[photo]
                .as_ref()
                .map_or(0, |shelf| shelf.facings.len())
        };
        self.shared(bad, new).is_some_and(|shared| {
            let shared = shared as usize;
            5 * shared >= 4 * facings(bad) && 2 * shared > facings(new)
        })
    }

    /// True if `new` came in a later job than the photo at `at`, and continues one of its neighbours and no other earlier
    /// photo. This needs no stored report, which an open visit does not have.
    fn continues_neighbour(&self, at: usize, new: usize) -> bool {
        let earlier = self.order.iter().copied().take_while(|photo| *photo != new);
        let earlier: Vec<usize> = earlier.collect();
        let mut joined = (0..earlier.len()).filter(|place| self.joins(earlier[*place], new));
        let (Some(place), None) = (joined.next(), joined.next()) else {
            return false;
        };
        // The photo right after the later neighbour continues the shelf on that neighbour's other side.
        let is_neighbour = place + 1 == at || (place == at + 1 && place + 1 < earlier.len());
        is_neighbour
            && self.photos[new].job > self.photos[self.order[at]].job
            && !self.shows_same(earlier[place], new)
    }

    /// True if `new` came after a report had asked to retake the photo at `at`, and nothing places it elsewhere.
    fn answers_request(&self, at: usize, new: usize) -> bool {
        let bad = self.order[at];
        let job = |photo: usize| self.photos[photo].job;
        let mut reported = self.visit.reported.iter();
        let Some(&asked) = reported.find(|report| (job(bad)..job(new)).contains(*report)) else {
            return false;
        };
        let known = |photo: &usize| job(*photo) <= asked && self.is_good(*photo);
        let before = self.order[..at].iter().copied().rfind(known);
        let after = self.order[at + 1..].iter().copied().find(known);
        let is_beside = before
            .into_iter()
            .chain(after)
            .any(|photo| self.joins(photo, new));
        let is_elsewhere = self
            .order
            .iter()
            .any(|photo| known(photo) && self.joins(*photo, new));
        let brands = |photo: usize| -> BTreeSet<&str> {
            let facings = self.shelves[photo].iter().flat_map(|shelf| &shelf.facings);
            facings
                .filter_map(|facing| facing.brand.as_deref().or(facing.sku.as_deref()))
                .collect()
        };
        let is_alike = brands(bad).is_empty() || !brands(bad).is_disjoint(&brands(new));
        is_beside || (!is_elsewhere && is_alike)
    }
}
