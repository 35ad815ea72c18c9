//! Waits for as long as a burst makes progress, so that a slow machine only takes longer.

use std::time::Duration;

use rebound_console::exit::Failure;
use tokio::sync::watch;
use tokio::time::timeout;

/// A burst without a new result for this long is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(600);

/// The number of a burst's recorded results. The channel closes when the burst ends.
pub struct Progress(pub watch::Receiver<u64>);

impl Progress {
    pub fn recorded(&self) -> u64 {
        *self.0.borrow()
    }

    /// Waits until `wanted` results are recorded, or the burst has ended.
    pub async fn reaches(&self, wanted: u64) {
        let _ = self.0.clone().wait_for(|recorded| *recorded >= wanted).await;
    }

    /// Awaits `work`, unless the burst ends or gets stuck first. `goal` completes "the burst ended before …".
    pub async fn during<T>(
        &self,
        goal: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            done = work => done,
            failure = self.stops(goal) => Err(failure),
        }
    }

    async fn stops(&self, goal: &str) -> Failure {
        loop {
            let next = self.recorded() + 1;
            if timeout(STUCK_AFTER, self.reaches(next)).await.is_err() {
                let minutes = STUCK_AFTER.as_secs() / 60;
                return Failure::timeout(format!(
                    "the burst got stuck before {goal}: no result for {minutes} minutes"
                ));
            }
            if self.recorded() < next {
                return Failure::timeout(format!("the burst ended before {goal}; use a larger --burst"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits for the 100th result of a burst of `photos`, with `pause` between two results.
    async fn hundredth(photos: u64, pause: Duration) -> Result<(), String> {
        let (results, recorded) = watch::channel(0);
        tokio::spawn(async move {
            let mut ticks = tokio::time::interval(pause);
            for count in 1..=photos {
                ticks.tick().await;
                results.send_replace(count);
            }
        });
        let work = async {
            tokio::time::sleep_until(tokio::time::Instant::now() + 99 * pause).await;
            Ok(())
        };
        Progress(recorded)
            .during("the 100th", work)
            .await
            .map_err(|failure| format!("{failure:?}"))
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_burst_is_awaited_but_not_one_that_is_stuck_or_has_ended() {
        assert_eq!(hundredth(200, STUCK_AFTER / 2).await, Ok(()));
        assert!(
            hundredth(200, STUCK_AFTER * 2)
                .await
                .unwrap_err()
                .contains("got stuck")
        );
        assert!(
            hundredth(50, STUCK_AFTER / 2)
                .await
                .unwrap_err()
                .contains("larger --burst")
        );
    }
}
