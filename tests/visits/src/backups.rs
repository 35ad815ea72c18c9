//! A place for backups in memory, below the real copier and the real restore.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use rebound_core::types::{Index, SECOND};
use rebound_scheduler::Config;
use rebound_scheduler::config::PlaceConfig;
use rebound_scheduler::drivers::backups::{
    self, Authority, Cipher, HEAD, Head, Place, PlaceError, Recovery, Source, Storage, Until,
};
use rebound_scheduler::drivers::files::OfflineFiles;
use rebound_scheduler::tasks::backups::{Findings, Places};
use rebound_service::backend::{Digest, Name, SHARDS};

use crate::device::{Device, Objects, keys};
use crate::process::Process;
use crate::world::{new_folder, note};

/// The head of the backups in a place, unless it is lost or damaged.
pub fn head(place: &Objects) -> Option<Head> {
    let (_, json) = place.iter().find(|(path, _)| path.ends_with(HEAD))?;
    Head::parse(json).ok()
}

#[derive(Clone)]
pub struct Vault {
    pub device: Arc<Device>,
    /// `None` for a restore, which runs outside the simulation's time.
    pub process: Option<Arc<Process>>,
}

impl Vault {
    async fn call<T>(&self, effect: impl FnOnce(&mut Objects) -> T) -> Result<T, PlaceError> {
        match &self.process {
            Some(process) => self
                .device
                .call(process, 20 * SECOND, effect)
                .await
                .map_err(PlaceError::Unreachable),
            None => Ok(effect(&mut self.device.objects())),
        }
    }
}

#[async_trait]
impl Storage for Vault {
    fn url(&self, key: &str) -> String {
        format!("s3://backups/{key}")
    }

    async fn put(&self, key: String, content: Bytes) -> Result<(), PlaceError> {
        self.call(|all| all.insert(key.clone(), content)).await?;
        note("a piece is saved", key);
        self.process.as_ref().unwrap().step("save a piece").await;
        Ok(())
    }

    async fn put_secret_once(&self, key: String, content: Bytes, _: &str) -> Result<(), PlaceError> {
        self.call(|all| _ = all.entry(key).or_insert(content)).await
    }

    async fn get(&self, key: String) -> Result<Option<Vec<u8>>, PlaceError> {
        let found = self.call(|all| all.get(&key).cloned()).await?;
        self.device.gives(&key).map_err(PlaceError::Refused)?;
        Ok(found.map(|content| self.device.as_read(content).to_vec()))
    }

    async fn has(&self, key: String) -> Result<bool, PlaceError> {
        self.call(|all| all.contains_key(&key)).await
    }

    async fn list(&self, prefix: String) -> Result<Vec<String>, PlaceError> {
        self.call(|all| keys(all, &prefix)).await
    }

    async fn folders(&self, prefix: String) -> Result<Vec<String>, PlaceError> {
        let keys = self.list(prefix.clone()).await?;
        let folder = |key: &String| Some(key[prefix.len()..].split_once('/')?.0.to_owned());
        Ok(Vec::from_iter(BTreeSet::from_iter(
            keys.iter().filter_map(folder),
        )))
    }

    async fn delete(&self, key: String) -> Result<(), PlaceError> {
        self.call(|all| all.remove(&key)).await?;
        note("a piece expires", key);
        Ok(())
    }
}

#[async_trait]
impl Places for Vault {
    fn open(&self, _: &PlaceConfig) -> Result<Place, PlaceError> {
        Ok(Place::new(self.clone(), Checksum))
    }

    fn has_room_for_test(&self) -> Result<(), PlaceError> {
        Ok(())
    }

    async fn test(&self, _: &PlaceConfig, _: &str, index: Index) -> Result<Findings, PlaceError> {
        if std::mem::take(&mut *self.device.refuses_test.lock().unwrap()) {
            *self.device.refuses.lock().unwrap() = 0..1;
        }
        let source = source(self.call(|all| all.clone()).await?, Until::Index(index));
        let scratch = new_folder();
        let found = outside_time(backups::verify(&source, &scratch, usize::MAX));
        note("a test restore runs", found.is_ok());
        let mut found = found.map_err(|error| error.to_string())?;
        // It reads the files in a random order.
        found.bad_files.sort();
        found.problems.sort();
        Ok(Findings {
            problems: found.problems,
            bad_files: found.bad_files.iter().map(Name::path).collect(),
        })
    }

    async fn clean_up(&self) {}
}

/// Restores a server's data directory from a place with these objects. Also returns its files.
pub fn restore(place: Objects, config: &Config) -> Result<(Recovery, Objects), String> {
    let source = source(place, Until::End);
    outside_time(async {
        let restored = backups::restore(&source, config, "drill", Authority::New).await;
        let recovery = restored.map_err(|error| error.to_string())?;
        let (store, mut files) = (OfflineFiles::open(config).unwrap(), Objects::new());
        for shard in 0..=SHARDS {
            for name in store.list(shard.checked_sub(1)).await.unwrap() {
                let content = std::fs::read(config.data_dir.join("files").join(name.path()));
                files.insert(name.path(), content.unwrap().into());
            }
        }
        Ok((recovery, files))
    })
}

fn source(objects: Objects, until: Until) -> Source {
    let (device, process) = (Arc::<Device>::default(), None);
    *device.objects() = objects;
    Source {
        opened: Some(Place::new(Vault { device, process }, Checksum)),
        until,
        ..Source::default()
    }
}

/// Runs work that needs threads and a real disk, while the simulation stands still.
fn outside_time<T: Send>(work: impl Future<Output = T> + Send) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let run = move || runtime.enable_time().build().unwrap().block_on(work);
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

/// Notices each changed bit, as age does, but hides nothing.
struct Checksum;

const KEY: &[u8] = b"a private key";

#[async_trait]
impl Cipher for Checksum {
    async fn new_key(&self) -> Result<Vec<u8>, PlaceError> {
        Ok(KEY.to_vec())
    }

    async fn public_keys(&self, private: &[u8]) -> Result<Vec<String>, PlaceError> {
        let public = (private == KEY).then(|| vec!["a public key".to_owned()]);
        public.ok_or_else(|| "that is no key".into())
    }

    async fn encrypt(&self, _: &[String], content: &[u8]) -> Result<Vec<u8>, PlaceError> {
        Ok([&Digest::of(content).0, content].concat())
    }

    async fn decrypt(&self, _: &Path, piece: &[u8]) -> Result<Vec<u8>, PlaceError> {
        match piece.split_first_chunk() {
            Some((sum, content)) if *sum == Digest::of(content).0 => Ok(content.to_vec()),
            _ => Err(PlaceError::Damaged("its checksum is wrong".to_owned())),
        }
    }
}
