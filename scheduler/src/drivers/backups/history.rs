//! The backups of one cluster in a place, and which cluster a restore takes. Start with [`History`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rebound_core::types::{ClusterId, Time};

use super::keys::{Opener, Sealer};
use super::layout::{Full, HEAD, Head, Listing};
use super::place::Place;
use crate::drivers::place_error::{PlaceError, if_whole};

/// The folder that one cluster writes to. A restored cluster has a new id, and so never touches its ancestor's pieces.
#[derive(Clone)]
pub struct History {
    /// The folder's name.
    pub id: String,
    pub folder: Place,
    /// The number of the newest version of each path that was looked at; 0: it has none.
    pub(super) versions: Arc<Mutex<BTreeMap<String, u64>>>,
}

impl History {
    /// The id of a cluster's history. `founded` is that of its [`Lineage`](rebound_core::query::Lineage).
    pub fn id_of(cluster: &ClusterId, founded: u64) -> String {
        format!("{}_{founded:x}", cluster.0)
    }

    pub fn new(place: &Place, id: &str) -> History {
        History {
            id: id.to_owned(),
            folder: place.folder(id),
            versions: Arc::default(),
        }
    }

    /// The head. It counts as damaged if it is missing or wrong at two looks.
    pub async fn head(&self) -> Result<Head, PlaceError> {
        // The fault may be the reader's.
        match self.head_once().await {
            Err(PlaceError::Damaged(_)) => self.head_once().await,
            head => head,
        }
    }

    async fn head_once(&self) -> Result<Head, PlaceError> {
        let json = self.folder.get(&self.newest(HEAD).await?).await?;
        let head = json.map_or(Err("is missing".to_owned()), |json| Head::parse(&json));
        head.map_err(|why| PlaceError::Damaged(format!("{}{HEAD} {why}", self.folder)))
    }

    /// True if the first part of a full backup is there.
    pub async fn has_full(&self, full: Full) -> Result<bool, PlaceError> {
        Ok(self.folder.has(&full.part(0, true)).await? || self.folder.has(&full.part(0, false)).await?)
    }

    /// Lists the full backups and segments.
    pub async fn listing(&self) -> Result<Listing, PlaceError> {
        let mut paths = self.folder.list("full/").await?;
        paths.extend(self.folder.list("log/").await?);
        Ok(Listing::of(paths))
    }

    /// Writes a piece.
    pub async fn write(&self, sealer: &Sealer, path: &str, content: Vec<u8>) -> Result<(), PlaceError> {
        self.folder
            .put(path, sealer.seal(&self.folder, content).await?)
            .await
    }

    /// Reads a piece. It counts as damaged if it is missing or wrong at two looks.
    pub async fn read(&self, opener: &Opener, path: &str) -> Result<Vec<u8>, PlaceError> {
        match self.read_once(opener, path).await {
            Err(PlaceError::Damaged(_)) => self.read_once(opener, path).await,
            content => content,
        }
    }

    async fn read_once(&self, opener: &Opener, path: &str) -> Result<Vec<u8>, PlaceError> {
        let Some(piece) = self.folder.get(path).await? else {
            return Err(PlaceError::Damaged(format!("{}{path} is missing", self.folder)));
        };
        let content = opener.open(&self.folder, piece).await;
        let named = |why: &str| format!("{}{path} is damaged, or not for this key: {why}", self.folder);
        content.map_err(|error| error.reword_damage(named))
    }

    /// The history that begins with `cluster`. Without that, the one that was in force at the time `at`, or last.
    pub(super) async fn choose(
        place: &Place,
        cluster: Option<&str>,
        at: Option<Time>,
    ) -> Result<History, PlaceError> {
        let mut heads = Vec::new();
        for id in ids(place).await? {
            if cluster.is_none_or(|cluster| id.starts_with(cluster)) {
                let head = if_whole(History::new(place, &id).head().await)?;
                heads.push((id, head));
            }
        }
        match last_of(&begun_by(heads, at))[..] {
            [] => Err(PlaceError::Local(format!(
                "{place} has no backups{}",
                cluster.map_or(String::new(), |id| format!(" of {id}"))
            ))),
            [id] => Ok(History::new(place, id)),
            ref several => Err(PlaceError::Local(format!(
                "{place} has backups of several clusters: {}. Choose one with --cluster; `rebound operator backup list` shows them",
                several.join(", ")
            ))),
        }
    }
}

/// The ids of a place's histories. Other folders are not ours.
async fn ids(place: &Place) -> Result<Vec<String>, PlaceError> {
    let mut ids = place.folders().await?;
    ids.retain(|id| {
        id.rsplit_once('_')
            .is_some_and(|(_, founded)| u64::from_str_radix(founded, 16).is_ok())
    });
    ids.sort();
    Ok(ids)
}

/// Leaves out each restored cluster that began after `at`, if an ancestor's history reaches that time. Its own clock may
/// have passed `at` too, with a state that lacks all that the ancestor did meanwhile.
fn begun_by(mut heads: Vec<(String, Option<Head>)>, at: Option<Time>) -> Vec<(String, Option<Head>)> {
    let Some(at) = at else { return heads };
    let reaching = heads
        .iter()
        .filter(|(_, head)| head.as_ref().is_some_and(|head| head.as_of >= at));
    let reaching: Vec<String> = reaching.map(|(id, _)| id.clone()).collect();
    let is_later =
        |head: &Head| head.begun_us > at.0 && head.ancestors.iter().any(|id| reaching.contains(id));
    heads.retain(|(_, head)| !head.as_ref().is_some_and(is_later));
    heads
}

/// Leaves out each history that had ended when a cluster that was restored from it began. The newest is not always the
/// right one: it may be a drill's, or that of an empty cluster that started after the disaster.
fn last_of(heads: &[(String, Option<Head>)]) -> Vec<&str> {
    let is_succeeded = |id: &String, head: &Head| {
        let mut others = heads.iter().filter_map(|(_, other)| other.as_ref());
        others.any(|other| other.ancestors.contains(id) && head.written_us < other.begun_us)
    };
    let last = heads
        .iter()
        .filter(|(id, head)| !head.as_ref().is_some_and(|head| is_succeeded(id, head)));
    last.map(|(id, _)| id.as_str()).collect()
}

/// What a place has of one cluster.
#[derive(Debug)]
pub struct Summary {
    /// The id of its history.
    pub id: String,
    /// Its head, or what is wrong with that.
    pub head: Result<Head, String>,
    /// The times of its full backups, the oldest first.
    pub fulls: Vec<Time>,
    /// The latest time for which all pieces of the state are there.
    pub until: Option<Time>,
    /// Says which piece of the newest state is missing.
    pub gap: Option<String>,
}

/// What a place has of each cluster. This needs no key.
pub async fn summaries(place: &Place) -> Result<Vec<Summary>, PlaceError> {
    let mut all = Vec::new();
    for id in ids(place).await? {
        let history = History::new(place, &id);
        let head = match history.head().await {
            Err(PlaceError::Damaged(why)) => Err(why),
            head => Ok(head?),
        };
        let listing = history.listing().await?;
        let fulls = listing.fulls().map(|full| full.at).collect();
        let until = head.as_ref().ok().and_then(|head| listing.restorable(head));
        let gap = head.as_ref().ok().and_then(|head| listing.needed(head).err());
        all.push(Summary {
            id,
            head,
            fulls,
            until,
            gap,
        });
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(id: &str, ancestors: &[&str], begun_us: u64, written_us: u64) -> (String, Option<Head>) {
        let head = Head {
            ancestors: ancestors.iter().map(|id| id.to_string()).collect(),
            begun_us,
            written_us,
            as_of: Time(written_us),
            ..Head::default()
        };
        (id.to_owned(), Some(head))
    }

    #[test]
    fn only_a_successor_is_preferred_to_another_history() {
        let old = history("old", &[], 0, 10);
        let beside_old = |other| last_of(&[old.clone(), other]).join(" ");
        assert_eq!(beside_old(history("successor", &["old"], 11, 20)), "successor");
        assert_eq!(beside_old(history("drill", &["old"], 5, 20)), "old drill");
        assert_eq!(beside_old(history("empty", &[], 11, 20)), "old empty");
        assert_eq!(beside_old(("headless".to_owned(), None)), "old headless");
    }

    #[test]
    fn a_time_is_restored_from_the_cluster_that_ran_then() {
        let heads = vec![
            history("first", &[], 0, 10),
            history("second", &["first"], 15, 20),
            history("third", &["first", "second"], 25, 30),
        ];
        let chosen = [5, 17, 27].map(|at| last_of(&begun_by(heads.clone(), Some(Time(at)))).join(" "));
        assert_eq!(chosen, ["first", "second", "third"]);
    }
}
