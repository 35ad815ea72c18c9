//! Limits the rate of calls that start machines, for each region. The rate grows by a small step with each call that is
//! not throttled, and halves with each one that is: additive increase, multiplicative decrease (Chiu and Jain,
//! "Analysis of the increase and decrease algorithms", 1989).
//!
//! A fixed rate would be wrong. EC2 throttles each account and region by token buckets whose sizes it may change, and
//! other users of the account take from the same buckets.

use crate::limits::{CALLS_RATE_MAX, CALLS_RATE_MIN, CALLS_RATE_STEP};
use crate::types::SECOND;

/// Tokens for one call: a token stands for a thousandth of a call.
const CALL: u64 = 1_000;

/// A token bucket that limits one kind of call to the cloud in one region. EC2 throttles each kind separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RateLimiter {
    /// Number of tokens added each second.
    rate: u64,
    /// Number of tokens available now.
    tokens: u64,
    /// Maximum number of tokens that can be saved up.
    burst: u64,
    /// Time up to which tokens were added, in µs as `Replica::elapsed_by_clock` counts them.
    at: u64,
}

impl RateLimiter {
    /// A full token bucket at the time `elapsed`. It allows a burst of `ahead` calls, then `rate` calls per 1000 s.
    pub fn new(elapsed: u64, (ahead, rate): (u64, u64)) -> RateLimiter {
        RateLimiter {
            rate,
            tokens: ahead * CALL,
            burst: ahead * CALL,
            at: elapsed,
        }
    }

    /// Takes the tokens of one call. Returns false if there are too few.
    pub fn spend(&mut self, elapsed: u64) -> bool {
        let came = elapsed.saturating_sub(self.at).saturating_mul(self.rate) / SECOND;
        // Keep the remainder: time that has not yielded a whole token counts next time.
        self.at = elapsed.min(self.at + came.saturating_mul(SECOND).div_ceil(self.rate));
        self.tokens = self.tokens.saturating_add(came).min(self.burst);
        let may = self.tokens >= CALL;
        self.tokens -= if may { CALL } else { 0 };
        may
    }

    /// How many µs after the last [`Self::spend`] the next call may begin.
    pub fn wait(&self) -> u64 {
        CALL.saturating_sub(self.tokens)
            .saturating_mul(SECOND)
            .div_ceil(self.rate)
    }

    /// Notes that the cloud did not throttle a call: the rate rises.
    pub fn on_accepted(&mut self) {
        self.rate = (self.rate + CALLS_RATE_STEP).min(CALLS_RATE_MAX);
    }

    /// Notes that the cloud throttled a call: the rate halves, and the saved-up tokens are lost.
    pub fn on_throttled(&mut self) {
        self.rate = (self.rate / 2).max(CALLS_RATE_MIN);
        self.tokens = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::LAUNCH_CALLS;
    use proptest::prelude::*;

    #[test]
    fn it_halves_when_throttled_and_comes_back_little_by_little() {
        let mut limiter = RateLimiter::new(0, LAUNCH_CALLS);
        let burst = (0..100).filter(|_| limiter.spend(0)).count() as u64;
        assert_eq!(burst, LAUNCH_CALLS.0);
        let next = limiter.wait();
        assert!(!limiter.spend(next - 1) && limiter.spend(next + SECOND / LAUNCH_CALLS.1));
        for _ in 0..20 {
            limiter.on_throttled();
        }
        assert_eq!(limiter.rate, CALLS_RATE_MIN);
        let begun = 100 * SECOND;
        let mut slow = limiter;
        slow.at = begun;
        let calls = (0..60)
            .filter(|second| slow.spend(begun + second * SECOND))
            .count() as u64;
        assert_eq!(calls, 59 * CALLS_RATE_MIN / CALL, "as slow as it gets");
        for _ in 0..CALLS_RATE_MAX / CALLS_RATE_STEP {
            limiter.on_accepted();
        }
        assert_eq!(limiter.rate, CALLS_RATE_MAX);
    }

    proptest! {
        /// For any sequence of calls, no more calls begin than the highest rate allows, and a call that must wait can
        /// begin eventually.
        #[test]
        fn it_is_never_exceeded_and_never_stops(steps in prop::collection::vec((0u64..3_000_000, 0u8..8), 1..200)) {
            let mut budget = RateLimiter::new(0, LAUNCH_CALLS);
            let (mut now, mut begun) = (0, 0);
            for (gap, what) in steps {
                now += gap;
                match what {
                    0 => budget.on_throttled(),
                    1 => budget.on_accepted(),
                    _ => begun += u64::from(budget.spend(now)),
                }
                prop_assert!(begun * CALL <= LAUNCH_CALLS.0 * CALL + now * CALLS_RATE_MAX / SECOND);
            }
            // The budget counts whole thousandths of a call, so a call may have to wait a little longer than `wait`
            // says.
            prop_assert!(budget.spend(now + budget.wait() + SECOND / CALLS_RATE_MIN));
        }
    }
}
