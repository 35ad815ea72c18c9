//! Time limits on silence. A transfer may take any time, as long as it moves. Start with [`Progress`].
//!
//! A limit on the whole transfer assumes a speed. On a slower line every try fails, although nothing is broken.

mod body;
mod connection;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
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
        if state.bytes >= STEP_BYTES {
            (state.last, state.bytes) = (Some(Instant::now()), 0);
        }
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
