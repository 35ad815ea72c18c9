//! A cache of the indexes with which products are matched against catalogues. Start with [`Indexes::get`].

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use rebound_core::reply::RequestError;
use rebound_service::backend::NodeError;
use rebound_shelf::read::Index;
use tokio::sync::OnceCell;

/// Maximum number of catalogues that are kept in memory. One of 50 000 products takes some tens of megabytes.
const INDEXES_MAX: usize = 16;

/// A cache slot for a catalogue's index; empty until the index is built.
type CacheSlot = Arc<OnceCell<Arc<Index>>>;

/// An environment, and a revision of its catalogue.
type Key = (String, u64);

/// The cached indexes, the least recently used first. Clones share the cache.
#[derive(Clone, Default)]
pub struct Indexes(Arc<Mutex<VecDeque<(Key, CacheSlot)>>>);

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
        F: Future<Output = Result<Arc<Index>, NodeError>> + Send,
    {
        let place = self.slot(environment, revision);
        if let Some(index) = place.get() {
            return Ok(index.clone());
        }
        let prepared = tokio::spawn(async move { place.get_or_try_init(prepare).await.cloned() });
        prepared.await.map_err(|_| RequestError::Unknown)?
    }

    fn slot(&self, environment: &str, revision: u64) -> CacheSlot {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (environment.to_owned(), revision);
        let known = all.iter().position(|(other, _)| *other == key);
        let (_, place) = known.and_then(|at| all.remove(at)).unwrap_or_default();
        if all.len() >= INDEXES_MAX {
            all.pop_front();
        }
        all.push_back((key, place.clone()));
        place
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::sync::Notify;

    use super::*;

    #[test]
    fn the_least_recently_used_index_goes_first() {
        let indexes = Indexes::default();
        let (used, unused) = (indexes.slot("a", 1), indexes.slot("z", 1));
        for other in 0..INDEXES_MAX {
            indexes.slot(&format!("m{other}"), 1);
            assert!(Arc::ptr_eq(&indexes.slot("a", 1), &used));
        }
        assert!(!Arc::ptr_eq(&indexes.slot("z", 1), &unused));
    }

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
                    Ok(Arc::default())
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
