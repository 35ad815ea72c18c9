//! The memory that all tenants' imports and caches share. Start with [`Lease`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};

/// The memory that is assumed if the system says nothing, in bytes.
const MEMORY_DEFAULT: usize = 2 << 30;

pub(crate) static BUDGET: LazyLock<Budget> = LazyLock::new(|| {
    let memory = crate::lowest_limit().and_then(|bytes| usize::try_from(bytes).ok());
    Budget::new(memory.unwrap_or(MEMORY_DEFAULT))
});

/// Why work does not get the memory that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It needs more than this many bytes, which is all that a tenant may have. Asking again does not help.
    TooLarge(usize),
    /// Other work has the memory now.
    Busy,
    /// Nobody waits for the work any more.
    Abandoned,
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::TooLarge(max) => write!(
                out,
                "this needs more than the {} MiB of memory that this server gives an environment",
                max >> 20
            ),
            Refusal::Busy => out.write_str("other imports and catalogues fill this server's memory now"),
            Refusal::Abandoned => out.write_str("the caller has left"),
        }
    }
}

impl std::error::Error for Refusal {}

/// A cache, as the budget sees it.
pub(crate) trait Evict: Send + Sync {
    /// Drops one entry that nobody uses. False: there is none.
    fn evict(&self) -> bool;
}

/// All numbers are bytes.
pub(crate) struct Budget {
    /// Caches give way while all leases together have more. It is the lowest bound, so they never cause a refusal.
    cached_max: usize,
    tenant_max: usize,
    total_max: usize,
    /// Takes the place of both for an [urgent](Lease::urgent) lease.
    urgent_max: usize,
    /// What each tenant has.
    leased: Mutex<BTreeMap<String, usize>>,
    caches: Mutex<Vec<Weak<dyn Evict>>>,
}

impl Budget {
    /// The rest of the `memory` is for the cluster's state, the store and the allocator's slack.
    pub(crate) fn new(memory: usize) -> Budget {
        let total_max = memory / 8 * 5;
        Budget {
            cached_max: memory / 2,
            tenant_max: total_max / 8 * 7,
            total_max,
            urgent_max: memory / 4 * 3,
            leased: Mutex::default(),
            caches: Mutex::default(),
        }
    }

    pub(crate) fn lease(&'static self, tenant: &str) -> Lease {
        Lease {
            budget: self,
            tenant: tenant.to_owned(),
            bytes: 0,
            waiter: None,
            is_urgent: false,
        }
    }

    pub(crate) fn add_cache(&self, cache: Weak<dyn Evict>) {
        let mut caches = lock(&self.caches);
        caches.retain(|known| known.strong_count() > 0);
        caches.push(cache);
    }

    fn total(&self) -> usize {
        lock(&self.leased).values().sum()
    }

    fn evict(&self) -> bool {
        let caches = lock(&self.caches).clone();
        caches.iter().filter_map(Weak::upgrade).any(|cache| cache.evict())
    }
}

/// A tenant's part of this process's budget. Keep it as long as the memory that it stands for.
///
/// [`Lease::run`] measures what work allocates, and [`Lease::grow`] adds a known size. Neither waits for memory.
pub struct Lease {
    pub(crate) budget: &'static Budget,
    pub(crate) tenant: String,
    pub(crate) bytes: usize,
    pub(crate) waiter: Option<Weak<()>>,
    is_urgent: bool,
}

impl Lease {
    /// A lease of no bytes.
    pub fn new(tenant: &str) -> Lease {
        BUDGET.lease(tenant)
    }

    /// For what is stored and must be read, such as the catalogue of a report. It may take memory that other leases
    /// cannot, and they are then refused as soon as they grow.
    #[must_use]
    pub fn urgent(mut self) -> Lease {
        self.is_urgent = true;
        self
    }

    /// Work under this lease stops once the returned value is dropped.
    #[must_use]
    pub fn stop_on_drop(&mut self) -> Arc<()> {
        let waiter = Arc::new(());
        self.waiter = Some(Arc::downgrade(&waiter));
        waiter
    }

    /// Takes more bytes. Caches make room for them.
    ///
    /// # Errors
    ///
    /// If they are not to be had. The lease then stays as it is.
    pub fn grow(&mut self, bytes: usize) -> Result<(), Refusal> {
        let budget = self.budget;
        let (tenant_max, total_max) = if self.is_urgent {
            (budget.urgent_max, budget.urgent_max)
        } else {
            (budget.tenant_max, budget.total_max)
        };
        if self.bytes.saturating_add(bytes) > tenant_max {
            return Err(Refusal::TooLarge(tenant_max));
        }
        while budget.total() + bytes > budget.cached_max && budget.evict() {}
        let mut leased = lock(&budget.leased);
        let own = leased.get(&self.tenant).copied().unwrap_or(0) + bytes;
        if own > tenant_max || leased.values().sum::<usize>() + bytes > total_max {
            return Err(Refusal::Busy);
        }
        leased.insert(self.tenant.clone(), own);
        self.bytes += bytes;
        Ok(())
    }

    /// Gives bytes back.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        let mut leased = lock(&self.budget.leased);
        if let Some(own) = leased.get_mut(&self.tenant) {
            *own -= bytes;
            if *own == 0 {
                leased.remove(&self.tenant);
            }
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const MIB: usize = 1 << 20;

    /// It has 40 MiB, and 35 for a tenant. Caches give way above 32.
    pub(crate) fn budget() -> &'static Budget {
        Box::leak(Box::new(Budget::new(64 * MIB)))
    }

    #[test]
    fn leases_add_up_and_one_tenant_leaves_room_for_others() {
        let budget = budget();
        let [mut first, mut second, mut other] = ["a", "a", "b"].map(|tenant| budget.lease(tenant));
        assert_eq!(first.grow(usize::MAX), Err(Refusal::TooLarge(35 * MIB)));
        assert_eq!(first.grow(35 * MIB), Ok(()));
        assert_eq!(second.grow(1), Err(Refusal::Busy));
        assert_eq!(other.grow(5 * MIB), Ok(()));
        assert_eq!(other.grow(1), Err(Refusal::Busy));
        drop(first);
        assert_eq!(second.grow(35 * MIB), Ok(()));
    }

    #[test]
    fn imports_leave_room_for_the_catalogue_of_a_report() {
        let budget = budget();
        let (mut import, mut report) = (budget.lease("a"), budget.lease("a").urgent());
        assert_eq!(import.grow(34 * MIB), Ok(()));
        assert_eq!(report.grow(14 * MIB), Ok(()));
        assert_eq!([import.grow(1), report.grow(1)], [Err(Refusal::Busy); 2]);
        drop(import);
        assert_eq!(report.grow(34 * MIB), Ok(()));
    }
}
