//! Locks and permits with which one environment cannot hold up the others.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

/// A lock for each environment. Clones share the locks.
#[derive(Clone, Default)]
pub struct Locks(Arc<std::sync::Mutex<BTreeMap<String, Arc<Mutex<()>>>>>);

impl Locks {
    pub async fn lock(&self, environment: &str) -> OwnedMutexGuard<()> {
        self.of(environment).lock_owned().await
    }

    pub fn try_lock(&self, environment: &str) -> Option<OwnedMutexGuard<()>> {
        self.of(environment).try_lock_owned().ok()
    }

    fn of(&self, environment: &str) -> Arc<Mutex<()>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, lock| Arc::strong_count(lock) > 1);
        all.entry(environment.to_owned()).or_default().clone()
    }
}

/// Permits for which environments take turns: the queue holds one caller of each. A lone environment gets all permits.
/// Clones share them.
#[derive(Clone)]
pub struct Turns {
    queued: Locks,
    permits: Arc<Semaphore>,
}

impl Turns {
    pub fn new(permits: usize) -> Turns {
        Turns {
            queued: Locks::default(),
            permits: Arc::new(Semaphore::new(permits)),
        }
    }

    pub async fn take(&self, environment: &str, permits: u32) -> OwnedSemaphorePermit {
        let _queued = self.queued.lock(environment).await;
        let taken = self.permits.clone().acquire_many_owned(permits).await;
        taken.expect("nobody closes the semaphore")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_lock_holds_up_only_its_environment() {
        let locks = Locks::default();
        let _held = locks.lock("north").now_or_never().unwrap();
        assert!(locks.lock("south").now_or_never().is_some());
        assert!(locks.lock("north").now_or_never().is_none());
    }

    #[test]
    fn a_caller_waits_for_one_of_each_other_environment() {
        let turns = Turns::new(2);
        let mut held = vec![turns.take("north", 2).now_or_never()];
        let mut queue = ["north", "north", "north", "south"].map(|name| Box::pin(turns.take(name, 1)));
        assert!(queue.iter_mut().all(|one| one.now_or_never().is_none()));
        held.clear();
        held.extend(queue.iter_mut().map(|one| one.now_or_never()));
        let served: Vec<bool> = held.iter().map(Option::is_some).collect();
        assert_eq!(served, [true, false, false, true]);
    }
}
