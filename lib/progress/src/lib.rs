//! Time limits on silence. A transfer may take any time, as long as it moves. Start with [`Progress`].
//!
//! A limit on the whole transfer assumes a speed. On a slower line every try fails, although nothing is broken.

mod body;
mod connection;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

pub use body::Body;
pub use connection::Connection;

/// A transfer makes progress with each 16 KiB. A source that drips single bytes is therefore silent.
pub const STEP_BYTES: usize = 16 * 1024;

/// When a transfer last moved. The transfer calls [`Progress::moved`] or is wrapped, and its caller waits in
/// [`Progress::watch`]. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    last: Option<Instant>,
    /// The bytes that have moved since `last`.
    bytes: usize,
    total: u64,
    /// Who waits for the first step.
    waker: Option<Waker>,
}

/// A transfer has not moved for this long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no progress for {0:?}")]
pub struct Silence(pub Duration);

impl Progress {
    /// Counts `bytes` as sent or received.
    pub fn moved(&self, bytes: usize) {
        let mut state = self.state();
        state.bytes += bytes;
        state.total += bytes as u64;
        if state.bytes >= STEP_BYTES {
            (state.last, state.bytes) = (Some(Instant::now()), 0);
            state.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    /// How many bytes have moved so far.
    pub fn total(&self) -> u64 {
        self.state().total
    }

    /// Waits for the first progress. Only one caller may wait at a time.
    pub async fn begun(&self) {
        std::future::poll_fn(|context| {
            let mut state = self.state();
            state.waker = state.last.is_none().then(|| context.waker().clone());
            state.last.map_or(Poll::Pending, |_| Poll::Ready(()))
        })
        .await;
    }

    /// Waits for `work`, until it has made no progress for the time `limit`.
    pub async fn watch<F: Future>(&self, limit: Duration, work: F) -> Result<F::Output, Silence> {
        let (mut work, mut until) = (pin!(work), Instant::now() + limit);
        loop {
            if let Ok(done) = timeout_at(until, &mut work).await {
                return Ok(done);
            }
            let later = self.state().last.map(|last| last + limit);
            until = later.filter(|later| *later > until).ok_or(Silence(limit))?;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
