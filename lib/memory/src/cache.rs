//! A cache whose entries count against the budget. Start with [`Cache`].

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use crate::budget::{BUDGET, Budget, Evict, Lease, lock};

/// A few large values, each by its tenant and version. They go when other work needs their memory. Clones share them.
pub struct Cache<V>(Arc<Entries<V>>);

struct Entries<V> {
    max: usize,
    /// The least recently used first.
    all: Mutex<VecDeque<Entry<V>>>,
}

struct Entry<V> {
    version: u64,
    value: Arc<V>,
    lease: Lease,
}

impl<V: Send + Sync + 'static> Cache<V> {
    /// A cache of `max` values. It has more only while they are in use.
    pub fn new(max: usize) -> Cache<V> {
        Cache::in_budget(&BUDGET, max)
    }

    pub(crate) fn in_budget(budget: &Budget, max: usize) -> Cache<V> {
        let entries = Arc::new(Entries::<V> {
            max,
            all: Mutex::default(),
        });
        let weak = Arc::downgrade(&entries);
        budget.add_cache(weak);
        Cache(entries)
    }

    pub fn get(&self, tenant: &str, version: u64) -> Option<Arc<V>> {
        let mut all = lock(&self.0.all);
        let at = all
            .iter()
            .position(|one| one.version == version && one.lease.tenant == tenant)?;
        let entry = all.remove(at)?;
        let value = entry.value.clone();
        all.push_back(entry);
        Some(value)
    }

    /// Keeps a value for the tenant of the lease, which stands for the value's memory.
    pub fn insert(&self, lease: Lease, version: u64, value: V) -> Arc<V> {
        let value = Arc::new(value);
        lock(&self.0.all).push_back(Entry {
            version,
            value: value.clone(),
            lease,
        });
        while self.0.is_overfull() && self.0.evict() {}
        value
    }

    /// Keeps a value of a known size as the tenant's only one, if the budget has room for it.
    pub fn replace(&self, tenant: &str, version: u64, value: V, bytes: usize) -> Arc<V> {
        lock(&self.0.all).retain(|one| one.lease.tenant != tenant);
        let mut lease = Lease::new(tenant);
        match lease.grow(bytes) {
            Ok(()) => self.insert(lease, version, value),
            Err(_) => Arc::new(value),
        }
    }
}

impl<V> Clone for Cache<V> {
    fn clone(&self) -> Cache<V> {
        Cache(self.0.clone())
    }
}

impl<V> Entries<V> {
    fn is_overfull(&self) -> bool {
        lock(&self.all).len() > self.max
    }
}

impl<V: Send + Sync> Evict for Entries<V> {
    /// Older versions go first, so that one tenant's many versions push out no other's only one.
    fn evict(&self) -> bool {
        let mut all = lock(&self.all);
        let mut newest = BTreeMap::<&str, u64>::new();
        for one in all.iter() {
            let version = newest.entry(&one.lease.tenant).or_default();
            *version = one.version.max(*version);
        }
        let is_newest = |one: &Entry<V>| newest[one.lease.tenant.as_str()] == one.version;
        let unused = (0..all.len()).filter(|at| Arc::strong_count(&all[*at].value) == 1);
        let at = unused.min_by_key(|at| is_newest(&all[*at]));
        let gone = at.and_then(|at| all.remove(at));
        // Freeing a large value takes long.
        drop(all);
        gone.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Refusal;
    use crate::budget::tests::{MIB, budget};

    #[test]
    fn a_value_gives_way_to_work_unless_it_is_in_use() {
        let budget = budget();
        let (cache, mut lease) = (Cache::in_budget(budget, 9), budget.lease("a"));
        lease.grow(20 * MIB).unwrap();
        let used = cache.insert(lease, 1, 7);
        assert_eq!(budget.lease("b").grow(30 * MIB), Err(Refusal::Busy));
        drop(used);
        assert_eq!(budget.lease("b").grow(10 * MIB), Ok(()));
        assert!(cache.get("a", 1).is_some());
        assert_eq!(budget.lease("b").grow(30 * MIB), Ok(()));
        assert!(cache.get("a", 1).is_none());
    }

    #[test]
    fn older_versions_go_first_and_then_the_least_recently_used() {
        let budget = budget();
        let cache = Cache::in_budget(budget, 2);
        for (tenant, version) in [("a", 1), ("b", 1), ("b", 2)] {
            cache.insert(budget.lease(tenant), version, 7);
        }
        assert!(cache.get("b", 1).is_none() && cache.get("a", 1).is_some());
        cache.insert(budget.lease("c"), 1, 7);
        assert!(cache.get("b", 2).is_none() && cache.get("a", 1).is_some());
    }

    #[test]
    fn a_replaced_value_goes_and_one_without_room_is_not_kept() {
        let cache = Cache::new(9);
        for (tenant, value) in [("a", 1), ("b", 2), ("a", 3)] {
            cache.replace(tenant, 0, value, 4);
        }
        assert_eq!(cache.get("a", 0), Some(Arc::new(3)));
        assert_eq!(*cache.replace("a", 0, 4, usize::MAX), 4);
        assert!(cache.get("a", 0).is_none() && cache.get("b", 0).is_some());
    }
}
