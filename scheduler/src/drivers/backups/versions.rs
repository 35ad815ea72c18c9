//! The objects of a history that change: its head, its lists and the authority.
//!
//! In a write-once place, each change is a new object, `versions/PATH/NUMBER-HASH`, and the highest number counts. A path
//! that has a version goes on with versions, whatever the settings say later.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::history::History;
use crate::drivers::place_error::PlaceError;

const VERSIONS: &str = "versions/";

/// The folder and the number of a version.
fn parse(version: &str) -> Option<(&str, u64)> {
    let (folder, name) = version.rsplit_once('/')?;
    Some((folder, name.split_once('-')?.0.parse().ok()?))
}

impl History {
    fn numbers(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a path has reached this version, and returns the highest that is known.
    fn reach(&self, path: &str, number: u64) -> u64 {
        let mut numbers = self.numbers();
        let known = numbers.entry(path.to_owned()).or_default();
        *known = number.max(*known);
        *known
    }

    /// The versions in a folder, in their order.
    async fn list_versions(&self, folder: &str) -> Result<Vec<String>, PlaceError> {
        let mut all = self.folder.list(folder).await?;
        all.retain(|version| parse(version).is_some());
        all.sort();
        Ok(all)
    }

    /// Where the newest content of a path is.
    pub async fn newest(&self, path: &str) -> Result<String, PlaceError> {
        let folder = format!("{VERSIONS}{path}/");
        let newest = self.list_versions(&folder).await?.pop();
        self.reach(
            path,
            newest.as_deref().and_then(parse).map_or(0, |(_, number)| number),
        );
        Ok(newest.unwrap_or_else(|| path.to_owned()))
    }

    /// Gives a path new content.
    pub async fn replace(&self, path: &str, content: Bytes) -> Result<(), PlaceError> {
        let is_known = self.numbers().contains_key(path);
        if !is_known {
            self.newest(path).await?;
        }
        let last = self.reach(path, 0);
        if last == 0 && !self.folder.is_write_once {
            return self.folder.put(path, content).await;
        }
        let (number, hash) = (self.reach(path, last + 1), xxh3_64(&content));
        let version = format!("{VERSIONS}{path}/{number:020}-{hash:016x}");
        self.folder.put(&version, content).await
    }

    /// Deletes all versions but the newest of each path.
    pub async fn expire_versions(&self) -> Result<(), PlaceError> {
        let old = superseded(&self.list_versions(VERSIONS).await?);
        self.folder.delete(old).await
    }
}

fn superseded(sorted: &[String]) -> Vec<String> {
    let pairs = sorted.windows(2);
    let old = pairs.filter(|pair| {
        parse(&pair[0])
            .zip(parse(&pair[1]))
            .is_some_and(|(a, b)| a.0 == b.0)
    });
    old.map(|pair| pair[0].clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_path_keeps_its_newest_version() {
        let all = ["a/1-f", "a/2-e", "b/1-d"].map(str::to_owned);
        assert_eq!(superseded(&all), ["a/1-f"]);
    }
}
