//! Begins a transfer again if it crawls. One connection is often slow where the next is fast. A slow line is not, so
//! after [`RESTARTS`] the transfer may take any time. Start with [`unless_crawling`].

use std::time::Duration;

use rebound_progress::Progress;
use tokio::time::sleep;
use tracing::warn;

/// How often one transfer is begun again.
pub(crate) const RESTARTS: u32 = 2;
/// A transfer crawls if it moves fewer than [`BYTES_MIN`] in this time. One that moves none has other time limits.
const WINDOW: Duration = Duration::from_secs(10);
const BYTES_MIN: u64 = 256 * 1024;

/// Waits for a transfer that has been begun `restarts` times before. `None` if it crawls, and should be begun again.
pub(crate) async fn unless_crawling<T>(
    restarts: u32,
    progress: &Progress,
    transfer: impl Future<Output = T>,
) -> Option<T> {
    let crawls = async {
        loop {
            let before = progress.total();
            sleep(WINDOW).await;
            let bytes = progress.total() - before;
            if (1..BYTES_MIN).contains(&bytes) {
                return warn!(
                    bytes_a_second = bytes / WINDOW.as_secs(),
                    "a transfer crawls, so it begins again"
                );
            }
        }
    };
    tokio::select! {
        biased;
        done = transfer => Some(done),
        () = crawls, if restarts < RESTARTS => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Moves `bytes` each second for a minute. True if the transfer ends without being given up.
    async fn ends(restarts: u32, bytes: usize) -> bool {
        let (progress, mut seconds) = (Progress::default(), tokio::time::interval(Duration::from_secs(1)));
        let transfer = async {
            for _ in 0..60 {
                seconds.tick().await;
                progress.moved(bytes);
            }
        };
        unless_crawling(restarts, &progress, transfer).await.is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn a_crawling_transfer_is_given_up_twice_and_then_takes_its_time() {
        assert!(ends(0, 100_000).await && ends(0, 0).await);
        assert!(!ends(0, 1_000).await && !ends(1, 1_000).await);
        assert!(ends(RESTARTS, 1_000).await);
    }
}
