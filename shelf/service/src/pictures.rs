//! The pictures of an environment: the catalogue's pack shots, and the crops that people have named. Start with
//! [`Pictures::used`] and [`Learnt`].
//!
//! Learnt pictures are listed in documents of their own. So an import leaves them alone, and learning neither uses up
//! the catalogue's revisions nor outdates other visits' reports. The list is split by product into [`SHARDS`]
//! documents, so that one answer writes little to the log. The pictures themselves are in the file store.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use rebound_core::command::Finish;
use rebound_core::reply::RequestError;
use rebound_core::state::visits::CATALOGUE;
use rebound_core::types::Caller;
use rebound_service::backend::NodeError;
use rebound_service::documents::{DocumentStore, LEVEL};
use rebound_shelf::catalogue::{Catalogue, PICTURES_MAX};
use rebound_shelf::geometry::Area;
use rebound_shelf::teaching::TaughtCrop;
use rebound_shelf::teaching::variety::Appearance;
use rebound_shelf::visit::Confirmed;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::catalogues::Catalogues;

mod choice;
mod pauses;
mod taught;
#[cfg(test)]
mod tests;

/// The prefix of the documents' names; the shard follows it.
const LEARNT: &str = "learnt/";
/// Into how many documents the list is split. Stored ids and names depend on it: never change it.
const SHARDS: u64 = 64;
/// How many further documents have the packs that are not in the catalogue.
const STRANGER_SHARDS: u64 = 8;
/// Maximum number of characters that are kept of a worker's reason why it could not cut a picture out.
const PROBLEM_MAX: usize = 300;

/// The [`Learnt::question`] of a pack that somebody has named without being asked.
pub const NAMED: &str = "named";
/// How the [`Learnt::question`] of a corrected pack begins. The correction's id follows.
pub const CORRECTED: &str = "correction:";

/// A picture that recognition uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Picture {
    /// Empty: a pack that is not in the catalogue.
    pub sku: String,
    pub source: Source,
}

/// Where a picture is. Digests name files in the file store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    PackShot(String),
    /// A part of a shelf photo.
    Crop(String),
    /// A part of a shelf photo that a worker must still cut out; see [`Pictures::note_cut`].
    Uncut {
        id: String,
        uri: String,
        /// Left, top, right and bottom, in pixels of the upright photo.
        area: [u32; 4],
    },
}

/// A part of a shelf photo that somebody has confirmed as a product. Without a SKU it is a stranger: a pack that is not
/// in the catalogue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Learnt {
    /// The shard, and a hash of the answer.
    pub id: String,
    pub visit: String,
    pub question: String,
    /// Who answered, and when, in µs since 1970.
    pub by: String,
    pub at_us: u64,
    pub pack: Confirmed,
    pub crop: Crop,
    #[serde(default)]
    pub appearance: Appearance,
    /// True while its product has enough better crops; see [`choice`].
    #[serde(default)]
    pub is_reserve: bool,
}

/// What became of the pixels of a learnt picture.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Crop {
    /// They are still in the photo with this URI. It has its query, without which a worker may not get the photo.
    Uncut(String),
    /// They are in the file with this digest.
    Stored(String),
    /// A worker could not cut them out, for this reason.
    Failed(String),
}

impl Crop {
    /// The digest of its file, if it has one.
    pub fn digest(self) -> Option<String> {
        match self {
            Crop::Stored(digest) => Some(digest),
            Crop::Uncut(_) | Crop::Failed(_) => None,
        }
    }
}

impl Learnt {
    /// What the answer to a question teaches. The same answer gives the same id.
    pub fn new(
        by: &Caller,
        at_us: u64,
        visit: &str,
        question: &str,
        pack: Confirmed,
        crop: Crop,
        appearance: Appearance,
    ) -> Learnt {
        let sides = <[i32; 4]>::from(pack.area);
        // The id of a question has its product. A pack that is named anew needs another id too.
        let about = if question == NAMED { &pack.sku } else { question };
        let answer = format!("{visit}\n{about}\n{}\n{}\n{sides:?}", pack.job, pack.task);
        let hash = xxh3_64(answer.as_bytes()) >> 24;
        let shard = match pack.sku.as_str() {
            "" => format!("{:02x}", SHARDS + hash % STRANGER_SHARDS),
            sku => shard(sku),
        };
        Learnt {
            id: format!("{shard}{hash:010x}"),
            visit: visit.to_owned(),
            question: question.to_owned(),
            by: by.actor.clone(),
            at_us,
            pack,
            crop,
            appearance,
            is_reserve: false,
        }
    }

    /// True if the catalogue has lost its product.
    pub fn is_orphan(&self, catalogue: &Catalogue) -> bool {
        !self.pack.sku.is_empty() && catalogue.product(&self.pack.sku).is_none()
    }

    pub fn into_crop(self) -> TaughtCrop {
        TaughtCrop {
            place: self.pack.place(),
            sku: self.pack.sku,
            appearance: self.appearance,
        }
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.crop, Crop::Failed(_))
    }

    pub fn is_stored(&self) -> bool {
        matches!(self.crop, Crop::Stored(_))
    }

    fn source(&self) -> Option<Source> {
        match &self.crop {
            Crop::Uncut(uri) => Some(Source::Uncut {
                id: self.id.clone(),
                uri: uri.clone(),
                area: <[i32; 4]>::from(self.pack.area).map(|side| side.max(0).unsigned_abs()),
            }),
            Crop::Stored(digest) => Some(Source::Crop(digest.clone())),
            Crop::Failed(_) => None,
        }
    }
}

/// Identifies a pack: its photo's job and task, and its box.
pub type PackKey = (u64, u64, Area);

pub fn key(pack: &Confirmed) -> PackKey {
    (pack.job, pack.task, pack.area)
}

/// The pictures of all environments. Clones share all state.
#[derive(Clone)]
pub struct Pictures {
    documents: DocumentStore,
    catalogues: Catalogues,
    taught: taught::Taught,
    /// Tells the leader when teaching has paused.
    pub pauses: Arc<pauses::Pauses>,
}

impl Pictures {
    pub fn new(documents: &DocumentStore, catalogues: &Catalogues) -> Pictures {
        Pictures {
            documents: documents.clone(),
            catalogues: catalogues.clone(),
            taught: taught::Taught::new(taught::ENVIRONMENTS_MAX),
            pauses: Arc::default(),
        }
    }

    /// A number that grows whenever [`Pictures::used`] may have changed. Reads nothing from the disk.
    pub async fn version(&self, environment: &str) -> Result<u64, NodeError> {
        let shards = self.shards(environment).await?;
        Ok(self.documents.newest(environment, CATALOGUE).await? + shards.values().sum::<u64>())
    }

    /// The pictures that recognition uses in an environment, pack shots first: at most [`PICTURES_MAX`].
    pub async fn used(&self, environment: &str) -> Result<Vec<Picture>, NodeError> {
        let catalogue = self.catalogues.open(environment, 0).await?.unwrap_or_default();
        let learnt = with_problems(&catalogue, self.all_learnt(environment).await?);
        let pack_shots = catalogue.pictures().flat_map(|(sku, pictures)| {
            pictures.iter().map(|digest| Picture {
                sku: sku.clone(),
                source: Source::PackShot(digest.clone()),
            })
        });
        let used = learnt.into_iter().filter(|(_, problem)| problem.is_none());
        let crops = used.filter_map(|(one, _)| {
            Some(Picture {
                source: one.source()?,
                sku: one.pack.sku,
            })
        });
        Ok(pack_shots.chain(crops).collect())
    }

    /// All learnt pictures in the order of their ids, each with the reason why [`Pictures::used`] leaves it out.
    pub async fn learnt(&self, environment: &str) -> Result<Vec<(Learnt, Option<String>)>, NodeError> {
        let index = self.catalogues.newest_index(environment).await?;
        Ok(with_problems(
            index.catalogue(),
            self.all_learnt(environment).await?,
        ))
    }

    /// Records that a worker has stored a [`Source::Uncut`] under a digest, or why it cannot. Does nothing if the
    /// picture was removed or stored meanwhile.
    pub async fn note_cut(
        &self,
        environment: &str,
        id: &str,
        cut: Result<String, String>,
    ) -> Result<(), NodeError> {
        let crop = cut.map_or_else(
            |why| Crop::Failed(why.chars().take(PROBLEM_MAX).collect()),
            Crop::Stored,
        );
        let note = |all: &mut Vec<Learnt>| {
            let is_waiting = |one: &&mut Learnt| one.id == id && matches!(one.crop, Crop::Uncut(_));
            if let Some(one) = all.iter_mut().find(is_waiting) {
                one.crop = crop.clone();
            }
        };
        let by = self.documents.origin(environment).by;
        self.change(&by, shard_of_id(id), note).await
    }

    /// Removes learnt pictures. Unknown ids are skipped.
    pub async fn remove_learnt(&self, by: &Caller, ids: &[String]) -> Result<(), NodeError> {
        for shard in self.shards(&by.environment).await?.keys() {
            if ids.iter().any(|id| shard_of_id(id) == shard) {
                let remove = |all: &mut Vec<Learnt>| all.retain(|one| !ids.contains(&one.id));
                self.change(by, shard, remove).await?;
            }
        }
        Ok(())
    }

    /// Takes back what a visit has taught about a product, and learns `new` in its place.
    pub async fn learn(
        &self,
        by: &Caller,
        visit: &str,
        sku: &str,
        new: Option<&Learnt>,
    ) -> Result<(), NodeError> {
        let learn = |all: &mut Vec<Learnt>| replace(all, visit, sku, new);
        self.change(by, &shard(sku), learn).await
    }

    /// Learns these packs, and no longer what they were called before. Safe to repeat.
    pub async fn name_packs(&self, by: &Caller, new: &[Learnt]) -> Result<(), NodeError> {
        let mut earlier = self.all_learnt(&by.environment).await?;
        earlier.retain(|one| {
            new.iter()
                .any(|new| key(&one.pack) == key(&new.pack) && one.id != new.id)
        });
        let earlier: Vec<String> = earlier.into_iter().map(|one| one.id).collect();
        self.add_learnt(by, new).await?;
        self.remove_learnt(by, &earlier).await
    }

    /// Puts `new` in the place of what a visit's corrections with these ids have taught, and of what its packs were
    /// called before. A picture that `was_taught` is not added again: somebody may have removed it.
    pub async fn learn_corrections(
        &self,
        by: &Caller,
        visit: &str,
        ids: &BTreeSet<String>,
        mut new: Vec<Learnt>,
        was_taught: impl Fn(&Learnt) -> bool,
    ) -> Result<(), NodeError> {
        let mut earlier = self.all_learnt(&by.environment).await?;
        earlier.retain(|one| {
            let is_theirs = one
                .question
                .strip_prefix(CORRECTED)
                .is_some_and(|id| ids.contains(id));
            one.visit == visit
                && (is_theirs || new.iter().any(|new| key(&one.pack) == key(&new.pack)))
                && new.iter().all(|new| new.id != one.id)
        });
        let earlier: Vec<String> = earlier.into_iter().map(|one| one.id).collect();
        new.retain(|one| !was_taught(one));
        self.add_learnt(by, &new).await?;
        self.remove_learnt(by, &earlier).await
    }

    /// Learns those of these pictures that are not known. The first counts as the newest.
    async fn add_learnt(&self, by: &Caller, new: &[Learnt]) -> Result<(), NodeError> {
        let shards: BTreeSet<&str> = new.iter().map(|one| shard_of_id(&one.id)).collect();
        for shard in shards {
            let add = |all: &mut Vec<Learnt>| {
                for new in new.iter().rev().filter(|new| shard_of_id(&new.id) == shard) {
                    all.retain(|one| one.id != new.id || !one.has_failed());
                    if all.iter().all(|one| one.id != new.id) {
                        all.push(new.clone());
                    }
                }
            };
            self.change(by, shard, add).await?;
        }
        Ok(())
    }

    /// Changes one document of the list, and keeps its limits. Writes nothing if `change` changes nothing.
    async fn change(
        &self,
        by: &Caller,
        shard: &str,
        change: impl Fn(&mut Vec<Learnt>),
    ) -> Result<(), NodeError> {
        let name = format!("{LEARNT}{shard}");
        loop {
            let (after, before) = self.open_shard(&by.environment, shard).await?;
            let mut all = before.clone();
            change(&mut all);
            if all == before {
                return Ok(());
            }
            choice::choose(&mut all);
            self.pauses.note(&by.environment);
            let json = serde_json::to_vec(&all).map_err(|_| RequestError::Unknown)?;
            let content = zstd::encode_all(&json[..], LEVEL).map_err(|_| RequestError::Unknown)?;
            let written = self
                .documents
                .put_for(by, &name, after, content, Finish::default());
            match written.await {
                Err(why) if why.is_changed() => {}
                written => return written.map(drop),
            }
        }
    }

    pub async fn all_learnt(&self, environment: &str) -> Result<Vec<Learnt>, NodeError> {
        let shards = self.shards(environment).await?;
        let opened = try_join_all(shards.keys().map(|shard| self.open_shard(environment, shard))).await?;
        Ok(opened.into_iter().flat_map(|(_, all)| all).collect())
    }

    /// The revision of one document of the list, and its pictures, oldest first.
    async fn open_shard(&self, environment: &str, shard: &str) -> Result<(u64, Vec<Learnt>), NodeError> {
        let name = format!("{LEARNT}{shard}");
        let Some(found) = self.documents.open(environment, &name, 0).await? else {
            return Ok((0, Vec::new()));
        };
        let all = zstd::decode_all(&found.content[..]).and_then(|json| Ok(serde_json::from_slice(&json)?));
        let all = self.documents.intact(environment, &name, found.revision, all)?;
        Ok((found.revision, all))
    }

    /// The shards that have a document, each with its newest revision.
    async fn shards(&self, environment: &str) -> Result<BTreeMap<String, u64>, NodeError> {
        let all = self.documents.list(environment, LEARNT).await?;
        Ok(all
            .into_iter()
            .map(|(name, revision, _)| (name.trim_start_matches(LEARNT).to_owned(), revision))
            .collect())
    }
}

/// The shard with a product's learnt pictures: two hex digits.
fn shard(sku: &str) -> String {
    format!("{:02x}", xxh3_64(sku.as_bytes()) % SHARDS)
}

fn shard_of_id(id: &str) -> &str {
    id.get(..2).unwrap_or_default()
}

/// Puts `new` in the place of what `visit` has taught about a product.
fn replace(all: &mut Vec<Learnt>, visit: &str, sku: &str, new: Option<&Learnt>) {
    if new.is_some_and(|new| all.iter().any(|one| one.id == new.id && one.is_stored())) {
        return;
    }
    all.retain(|one| {
        one.visit != visit
            || one.pack.sku != sku
            || one.question == NAMED
            || one.question.starts_with(CORRECTED)
    });
    all.extend(new.cloned());
}

/// Sorts learnt pictures by id, and says of each why recognition does not use it. The newest get the room that the pack
/// shots leave, and strangers come last.
fn with_problems(catalogue: &Catalogue, mut all: Vec<Learnt>) -> Vec<(Learnt, Option<String>)> {
    all.sort_by_key(|one| (one.pack.sku.is_empty(), Reverse(one.at_us)));
    let mut room = PICTURES_MAX.saturating_sub(catalogue.picture_count());
    let judged = all.into_iter().map(|one| {
        let problem = match &one.crop {
            Crop::Failed(why) => Some(why.clone()),
            _ if one.is_orphan(catalogue) => Some("the catalogue lacks its product".to_owned()),
            _ if one.is_reserve => Some("in reserve: its product has enough varied crops".to_owned()),
            _ if room == 0 => Some(format!("the environment has {PICTURES_MAX} pictures without it")),
            _ => {
                room -= 1;
                None
            }
        };
        (one, problem)
    });
    let mut judged: Vec<_> = judged.collect();
    judged.sort_by(|(a, _), (b, _)| a.id.cmp(&b.id));
    judged
}
