//! Measures what a thread allocates, and stops work that takes too much. Start with [`Lease::run`].
//!
//! No file's size says what reading it costs, so the allocator counts. Work calls [`checkpoint`] in each loop that
//! allocates. A checkpoint stops it by unwinding, which also works from within other people's parsers, and calls no
//! panic hook. So such work must hold no lock, and change nothing that is used after a refusal.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::{Cell, RefCell};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::budget::{Lease, Refusal};

/// A lease grows by at least this many bytes, so that few checkpoints take the budget's lock.
const STEP: usize = 1 << 20;
/// Most bytes that [`Checked`] reads at once. Deflate makes up to a thousand times as many of them.
const READ_MAX: usize = 512;

thread_local! {
    /// The bytes that this thread has allocated, less those that it has freed. Only differences mean something.
    static HELD: Cell<isize> = const { Cell::new(0) };
    /// The largest block that has grown since the last checkpoint. It needs room to double again.
    static GROWN: Cell<usize> = const { Cell::new(0) };
    /// `HELD` at the start of [`within`], and its limit.
    static LIMIT: Cell<Option<(isize, usize)>> = const { Cell::new(None) };
    /// The lease of [`Lease::run`], after the value of `HELD` at which it would be empty.
    static RUNNING: RefCell<Option<(isize, Lease)>> = const { RefCell::new(None) };
}

/// A global allocator that counts. In a program without it, only [`reserve`] and [`Lease::grow`] count.
pub struct Metered<A>(pub A);

#[inline]
fn count(allocated: usize, freed: usize) {
    // Allocators give out whole words.
    let whole = |bytes: usize| ((bytes + 7) & !7).cast_signed();
    HELD.set(
        HELD.get()
            .wrapping_add(whole(allocated))
            .wrapping_sub(whole(freed)),
    );
}

// SAFETY: each call goes to the inner allocator as it is. Counting neither allocates nor panics.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Metered<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        unsafe { self.0.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        unsafe { self.0.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(0, layout.size());
        unsafe { self.0.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        if size > layout.size() {
            GROWN.set(GROWN.get().max(size));
        }
        unsafe { self.0.realloc(block, layout, size) }
    }
}

fn held_since(start: isize) -> usize {
    usize::try_from(HELD.get().wrapping_sub(start)).unwrap_or(0)
}

impl Lease {
    /// Runs work on this thread. The lease grows by what the work allocates, and at the end shrinks by what it has freed.
    ///
    /// # Errors
    ///
    /// If the lease could not grow at a [`checkpoint`].
    pub fn run<T>(&mut self, work: impl FnOnce() -> T) -> Result<T, Refusal> {
        let own = std::mem::replace(self, self.budget.lease(""));
        GROWN.set(0);
        let outer = RUNNING.replace(Some((HELD.get().wrapping_sub_unsigned(own.bytes), own)));
        let done = catch::<T, Refusal>(work);
        if let Some((empty, own)) = RUNNING.replace(outer) {
            *self = own;
            self.shrink(self.bytes.saturating_sub(held_since(empty)));
        }
        done.unwrap_or_else(|other| resume_unwind(other))
    }
}

/// True while this thread is in [`Lease::run`]. Its work can then unwind without harm.
pub fn is_leased() -> bool {
    let found = RUNNING.try_with(|running| running.try_borrow().is_ok_and(|running| running.is_some()));
    found.unwrap_or(false)
}

/// What stops the work of [`within`].
struct OverLimit;

/// Runs work, with or without a lease. `None`: it has taken more than `max` bytes.
pub fn within<T>(max: usize, work: impl FnOnce() -> T) -> Option<T> {
    GROWN.set(0);
    let outer = LIMIT.replace(Some((HELD.get(), max)));
    let done = catch::<T, OverLimit>(work);
    LIMIT.set(outer);
    done.unwrap_or_else(|other| resume_unwind(other)).ok()
}

/// The inner error has stopped the work. The outer one is a panic, or meant for a caller further up.
fn catch<T, E: 'static>(work: impl FnOnce() -> T) -> std::thread::Result<Result<T, E>> {
    let checked = AssertUnwindSafe(|| {
        let done = work();
        // Finished work needs no room to grow.
        GROWN.set(0);
        checkpoint();
        done
    });
    match catch_unwind(checked) {
        Ok(done) => Ok(Ok(done)),
        Err(why) => why.downcast::<E>().map(|why| Err(*why)),
    }
}

/// Stops the work of [`Lease::run`] or [`within`] if it has taken too much. Elsewhere it does nothing.
pub fn checkpoint() {
    reserve(0);
}

/// A [`checkpoint`] before a step that takes up to this many more bytes.
pub fn reserve(bytes: usize) {
    // A buffered writer flushes when it is dropped. Unwinding from there a second time would end the process.
    if std::thread::panicking() {
        return;
    }
    let bytes = bytes.saturating_add(GROWN.take());
    let needed = |start: isize| held_since(start).saturating_add(bytes);
    if LIMIT.get().is_some_and(|(start, max)| needed(start) > max) {
        resume_unwind(Box::new(OverLimit));
    }
    let granted = RUNNING.with_borrow_mut(|running| match running {
        Some((_, lease)) if lease.waiter.as_ref().is_some_and(|one| one.strong_count() == 0) => {
            Err(Refusal::Abandoned)
        }
        Some((empty, lease)) if needed(*empty) > lease.bytes => {
            let (held, lacking) = (HELD.get(), needed(*empty) - lease.bytes);
            let granted = lease.grow(lacking.max(STEP));
            // What caches have freed on this thread was not the work's.
            HELD.set(held);
            granted
        }
        _ => Ok(()),
    });
    if let Err(refusal) = granted {
        resume_unwind(Box::new(refusal));
    }
}

/// A reader or writer with a [`checkpoint`] in each call, for libraries that have none.
pub struct Checked<T>(pub T);

impl<T: Read> Read for Checked<T> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        checkpoint();
        let end = into.len().min(READ_MAX);
        self.0.read(&mut into[..end])
    }
}

impl<T: Seek> Seek for Checked<T> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

impl<T: Write> Write for Checked<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        checkpoint();
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::alloc::System;
    use std::hint::black_box;

    use super::*;
    use crate::budget::tests::{MIB, budget};

    #[global_allocator]
    static ALLOCATOR: Metered<System> = Metered(System);

    fn take(mib: usize) -> Vec<Vec<u8>> {
        let block = |_| {
            checkpoint();
            black_box(vec![0; MIB])
        };
        (0..mib).map(block).collect()
    }

    #[test]
    fn a_lease_follows_what_its_work_keeps() {
        let mut lease = budget().lease("a");
        let kept = lease.run(|| take(20)).unwrap();
        assert_eq!(lease.run(|| take(20).len()), Err(Refusal::TooLarge(35 * MIB)));
        assert_eq!(lease.bytes / MIB, 20);
        assert_eq!(lease.run(|| drop(kept)), Ok(()));
        assert_eq!(lease.run(|| take(30).len()), Ok(30));
        assert!(lease.bytes < MIB && !is_leased());
    }

    #[test]
    fn what_a_cache_frees_is_no_credit() {
        let budget = budget();
        let (cache, mut lease) = (crate::Cache::in_budget(budget, 1), budget.lease("a"));
        let value = lease.run(|| take(20)).unwrap();
        cache.insert(lease, 1, value);
        assert!(budget.lease("b").run(|| take(40).len()).is_err());
        assert!(cache.get("a", 1).is_none());
    }

    #[test]
    fn the_lower_of_a_limit_and_a_lease_stops_the_work() {
        let mut lease = budget().lease("a");
        assert_eq!(lease.run(|| within(5 * MIB, || take(50).len())), Ok(None));
        assert!(lease.run(|| within(45 * MIB, || take(50).len())).is_err());
        assert_eq!(take(50).len(), 50);
        assert!(within(MIB, || Checked(io::repeat(0)).read_to_end(&mut Vec::new())).is_none());
    }

    #[test]
    fn work_stops_when_its_caller_leaves() {
        let mut lease = budget().lease("a");
        let waiter = lease.stop_on_drop();
        assert_eq!(lease.run(checkpoint), Ok(()));
        drop(waiter);
        assert_eq!(lease.run(checkpoint), Err(Refusal::Abandoned));
    }

    #[test]
    fn stopped_work_may_pass_a_checkpoint_while_it_is_dropped() {
        let work = || {
            let _held = black_box(vec![0_u8; 2 * MIB]);
            let mut out = io::BufWriter::new(Checked(io::sink()));
            out.write_all(b"waits").unwrap();
            checkpoint();
        };
        assert_eq!(within(MIB, work), None);
    }
}
