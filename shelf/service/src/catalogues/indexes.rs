//! A cache of the indexes with which products are matched against catalogues. Start with [`Indexes::get`].

use std::sync::Arc;

use rebound_core::reply::RequestError;
use rebound_memory::{Cache, Lease};
use rebound_service::backend::NodeError;
use rebound_shelf::read::Index;
use rebound_turns::Locks;

/// Maximum number of catalogues that are kept in memory, if its budget has room for them.
const INDEXES_MAX: usize = 16;

/// The cached indexes. Clones share them.
#[derive(Clone)]
pub struct Indexes {
    cache: Cache<Index>,
    /// Held while an index is built.
    building: Locks,
}

impl Default for Indexes {
    fn default() -> Indexes {
        Indexes {
            cache: Cache::new(INDEXES_MAX),
            building: Locks::default(),
        }
    }
}

impl Indexes {
    /// Returns the index of a catalogue; calls `prepare` to build it if it is not cached. That takes seconds for a
    /// large catalogue, so all callers wait for the same build, which continues even if they give up.
    pub async fn get<F>(
        &self,
        environment: &str,
        revision: u64,
        prepare: impl FnOnce() -> F + Send + 'static,
    ) -> Result<Arc<Index>, NodeError>
    where
        F: Future<Output = Result<(Index, Lease), NodeError>> + Send,
    {
        if let Some(index) = self.cache.get(environment, revision) {
            return Ok(index);
        }
        let (Indexes { cache, building }, environment) = (self.clone(), environment.to_owned());
        let prepared = tokio::spawn(async move {
            let _building = building.lock(&environment).await;
            if let Some(index) = cache.get(&environment, revision) {
                return Ok(index);
            }
            let built = prepare().await;
            built.map(|(index, lease)| cache.insert(lease, revision, index))
        });
        prepared.await.map_err(|_| RequestError::Unknown)?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::sync::Notify;

    use super::*;

    #[tokio::test]
    async fn a_catalogue_is_prepared_once_even_if_the_first_caller_gives_up() {
        let (indexes, begun, go_on) = (
            Indexes::default(),
            Arc::new(Notify::new()),
            Arc::new(Notify::new()),
        );
        let times = Arc::new(AtomicU32::new(0));
        let get = |revision| {
            let (indexes, begun, go_on, times) =
                (indexes.clone(), begun.clone(), go_on.clone(), times.clone());
            tokio::spawn(async move {
                let prepare = move || async move {
                    times.fetch_add(1, Ordering::Relaxed);
                    begun.notify_one();
                    go_on.notified().await;
                    Ok((Index::default(), Lease::new("shops")))
                };
                indexes.get("shops", revision, prepare).await
            })
        };
        let first = get(1);
        begun.notified().await;
        first.abort();
        assert!(first.await.is_err());
        let second = get(1);
        go_on.notify_one();
        assert!(second.await.unwrap().is_ok());
        assert_eq!(times.load(Ordering::Relaxed), 1);

        go_on.notify_one();
        assert!(get(2).await.unwrap().is_ok());
        assert_eq!(
            times.load(Ordering::Relaxed),
            2,
            "another revision is another catalogue"
        );
    }
}
