//! Lists of visits: all, a rep's or a store's, by id or by date. Start with [`listings`].

use std::collections::BTreeSet;

use jiff::civil::Date;

use super::{Visit, VisitKey, Visits};
use crate::state::State;
use crate::state::work::past::{Kind, PastKey, Scan};
use crate::state::work::uploads::{Presence, VisitPhoto};
use crate::types::EnvId;
use crate::version::SUPERVISION;

/// How many of a store's latest visits are looked at for the one before another.
const SCANNED_MAX: usize = 64;
/// How many of those from earlier dates count. They must have a report, as each past visit has.
pub(crate) const EARLIER_MAX: usize = 4;
/// How many visits with one photo are looked at.
const VISITS_OF_PHOTO_MAX: usize = 3;

/// A visit's key in each list. The key ends with the visit's *position*: its id, or `DATE/OPENED/ID`.
pub(crate) fn listings((env, id): &VisitKey, visit: &Visit) -> [PastKey; 6] {
    let dated = format!("{}/{:014x}/{id}", visit.date, visit.opened.0);
    let lists = [
        (Kind::Id, "", id),
        (Kind::IdOfRep, &visit.rep, id),
        (Kind::IdOfStore, &visit.store, id),
        (Kind::Date, "", &dated),
        (Kind::DateOfRep, &visit.rep, &dated),
        (Kind::DateOfStore, &visit.store, &dated),
    ];
    lists.map(|(kind, whose, position)| kind.key(*env).text(whose).text(position))
}

/// A visit's key in the list of each of these photos.
pub(crate) fn photo_listings((env, id): &VisitKey, hashes: &[u64]) -> impl Iterator<Item = PastKey> {
    hashes
        .iter()
        .map(|hash| Kind::Photo.key((*env, *hash)).text("").text(id))
}

/// The first visits with each of these photos.
pub(crate) fn scans_of_photos(env: EnvId, hashes: &[u64]) -> impl Iterator<Item = Scan> {
    hashes
        .iter()
        .map(move |hash| Scan::first(VISITS_OF_PHOTO_MAX, Kind::Photo.key((env, *hash)).all()))
}

impl Visits {
    /// The index `lists`, as it follows from the records.
    pub(super) fn list_index(&self) -> BTreeSet<PastKey> {
        self.table
            .iter()
            .flat_map(|(key, visit)| photo_listings(key, &visit.photo_hashes).chain(listings(key, visit)))
            .collect()
    }

    /// The positions and ids that a scan of a list finds in memory. Lists by date are read backwards, and the others not.
    pub(crate) fn listed(
        &self,
        Scan {
            keys,
            backwards,
            limit,
        }: Scan,
    ) -> impl Iterator<Item = (&str, &str)> {
        let mut all = self.lists.range(keys.start.min(keys.end.clone())..keys.end);
        let next = move || {
            if backwards {
                let position = all.next_back()?.last_text();
                Some((position, position.splitn(3, '/').nth(2)?))
            } else {
                all.next().map(|key| (key.last_text(), key.last_text()))
            }
        };
        std::iter::from_fn(next).take(limit)
    }
}

impl State {
    /// Lists a visit under its photos, after it has got or withdrawn one.
    pub(crate) fn list_photos(&mut self, key: &VisitKey) {
        if self.version() < SUPERVISION {
            return;
        }
        let Some(visit) = self.visits.table.get_mut(key) else {
            return;
        };
        let hash = |photo: &VisitPhoto| {
            // The stored file has no metadata, so another date in a photo does not hide it.
            let bytes = photo
                .sent
                .file
                .as_ref()
                .map_or(&photo.sent.fingerprint[..], |file| &file.digest);
            let first = bytes
                .first_chunk()
                .filter(|_| photo.presence != Presence::Withdrawn);
            first.copied().map(u64::from_be_bytes)
        };
        let mut new = Vec::from_iter(self.uploads.of(key).iter().filter_map(hash));
        new.sort_unstable();
        for (these, those, adds) in [
            (&visit.photo_hashes, &new, false),
            (&new, &visit.photo_hashes, true),
        ] {
            for hash in these.iter().filter(|hash| those.binary_search(hash).is_err()) {
                super::set(&mut self.visits.lists, photo_listings(key, &[*hash]), adds);
            }
        }
        new.dedup();
        visit.photo_hashes = new;
    }

    /// The id of the last visit to the same store that came before this one, and has a stored report. Visits of one date
    /// are in the order of their first jobs.
    pub fn visit_before(&self, env: EnvId, id: &str) -> Option<&str> {
        let order = |id: &str| Some((self.visit(env, id)?.date, self.visits.jobs(env, id).next()));
        let (visit, own) = (self.visit(env, id)?, order(id));
        let [same_day, earlier] = scans_before(env, &visit.store, visit.date, SCANNED_MAX)?.map(|scan| {
            let others = self.visits.listed(scan).map(|(_, other)| other);
            others.filter(|other| order(other) < own && self.visit_report(env, other).is_some())
        });
        same_day
            .chain(earlier.take(EARLIER_MAX))
            .max_by_key(|other| order(other))
    }
}

/// The visits to a store on this date, and the last few of earlier dates. `None` if the store is not known.
pub(crate) fn scans_before(env: EnvId, store: &str, date: Date, few: usize) -> Option<[Scan; 2]> {
    let list = Kind::DateOfStore.key(env).text(store);
    let day = list.clone().text_from(&date.to_string());
    (!store.is_empty()).then(|| {
        [
            Scan::last(SCANNED_MAX, day.clone().all()),
            Scan::last(few, list..day),
        ]
    })
}
