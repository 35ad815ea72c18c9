//! The clock of a replayed market: it shows the recording's time, and can run faster than real time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rebound_core::types::Time;
use rebound_scheduler::config::ClockConfig;

/// A clock that shows the time of the replayed market.
#[derive(Clone, Copy, Debug)]
pub struct MarketClock(ClockConfig);

impl MarketClock {
    /// Starts a clock whose initial market time is `shows`. It runs `rate` times as fast as real time.
    pub fn start(shows: Time, rate: u64) -> MarketClock {
        MarketClock(ClockConfig {
            rate,
            at_us: real_us(),
            shows_us: shows.0,
        })
    }

    /// The clock's settings, in the form that the servers' configuration uses.
    pub fn config(&self) -> ClockConfig {
        self.0
    }

    /// How many times faster than real time the market's clock runs.
    pub fn rate(&self) -> u64 {
        self.0.rate
    }

    /// The market's time at this moment.
    pub fn now(&self) -> Time {
        let passed = real_us().saturating_sub(self.0.at_us);
        Time(self.0.shows_us.saturating_add(passed.saturating_mul(self.0.rate)))
    }

    /// Real time that is left until the market's clock shows `at`; zero if that time has passed.
    pub fn until(&self, at: Time) -> Duration {
        let market = at.0.saturating_sub(self.now().0);
        Duration::from_micros(market.div_ceil(self.0.rate))
    }

    /// The real time at which the market's clock shows `at`, in µs since 1970.
    pub fn real_at(&self, at: Time) -> u64 {
        let market = at.0.saturating_sub(self.0.shows_us);
        self.0.at_us.saturating_add(market / self.0.rate)
    }

    /// Waits until the market's clock shows `at`.
    pub async fn reach(&self, at: Time) {
        let left = self.until(at);
        // Skip the sleep if the time has come. Even the shortest sleep takes a millisecond, so callers that wait for
        // many moments in a row would fall behind.
        if !left.is_zero() {
            tokio::time::sleep(left).await;
        }
    }
}

fn real_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn what_is_over_is_not_waited_for() {
        let clock = MarketClock::start(Time(5), 60);
        let reached = pin!(clock.reach(Time(5)));
        let polled = reached.poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(polled, Poll::Ready(()));
    }
}
