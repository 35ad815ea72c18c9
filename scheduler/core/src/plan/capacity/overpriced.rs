//! Decides when to mark a spot pool as too expensive, and when to clear the mark. After each change the mark stays for
//! a while, so that a fluctuating price does not toggle it again and again.

use super::PriceFlip;
use crate::plan::PRICES_KNOWN;
use crate::plan::fleet::Fleet;
use crate::policy::{Threshold, WHOLE};
use crate::types::{Market, MicroUsd, Pool, Time};

/// True while a spot pool counts as too expensive.
pub fn is_overpriced(fleet: &Fleet, pool: &Pool) -> bool {
    fleet
        .pools
        .get(pool)
        .is_some_and(|record| record.overpriced.is_some())
}

/// Spot pools to mark as too expensive, and marked pools that lose the mark. Prices that are too old change no mark.
pub fn flips(now: Time, fleet: &Fleet) -> Vec<PriceFlip> {
    let Some(threshold) = fleet.control.policy.threshold else {
        // The policy has no price threshold. Unmark all pools that an earlier policy marked as too expensive.
        let dear = fleet
            .pools
            .iter()
            .filter(|(_, record)| record.overpriced.is_some());
        let over = |(pool, _): (&Pool, _)| PriceFlip {
            pool: pool.clone(),
            ..PriceFlip::default()
        };
        return dear.map(over).collect();
    };
    if fleet.prices_are_old(now) {
        return Vec::new();
    }
    let spot = fleet
        .market
        .pools
        .iter()
        .filter(|(pool, _)| pool.market == Market::Spot);
    let flip = |(pool, quote): (&Pool, &crate::plan::market::Quote)| {
        let record = fleet.pools.get(pool);
        let flipped = record.and_then(|record| record.flipped);
        if flipped.is_some_and(|at| now.0.saturating_sub(at.0) < threshold.hold) {
            return None;
        }
        let dear = record.is_some_and(|record| record.overpriced.is_some());
        crosses(now, quote, &threshold, dear).then(|| PriceFlip {
            pool: pool.clone(),
            overpriced: !dear,
            price: quote.price,
            on_demand: quote.on_demand,
        })
    };
    spot.filter_map(flip).collect()
}

/// True if the pool must get or lose its mark as too expensive. `dear` says whether the pool has the mark now. A pool
/// gets the mark once its price has been at or above the upper threshold for long enough. It loses the mark once its
/// price has been at or below the lower threshold for long enough. Both times are capped at [`PRICES_KNOWN`], because
/// older prices are unknown.
fn crosses(now: Time, quote: &crate::plan::market::Quote, threshold: &Threshold, dear: bool) -> bool {
    let of = |share: u32| part(quote.on_demand, share);
    let range = |long: u64| quote.range_since(Time(now.0.saturating_sub(long.min(PRICES_KNOWN))));
    if dear {
        range(threshold.low_for).is_some_and(|(_, high)| high <= of(threshold.low))
    } else {
        range(threshold.high_for).is_some_and(|(low, _)| low >= of(threshold.high))
    }
}

/// `share` thousandths of a price.
pub fn part(price: MicroUsd, share: u32) -> MicroUsd {
    MicroUsd(price.0.saturating_mul(u64::from(share)) / u64::from(WHOLE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::market::Quote;
    use crate::types::SECOND;

    #[test]
    fn a_time_longer_than_prices_are_known_ends_where_they_begin() {
        const HOUR: u64 = 3_600 * SECOND;
        let now = Time(1_000 * HOUR);
        let threshold = Threshold {
            high: 800,
            high_for: 6 * HOUR,
            low: 700,
            low_for: 24 * HOUR,
            hold: 0,
        };
        // The price moves every half hour. The market view begins with the price that was in force two hours ago.
        let moves = |shares: [u64; 5]| Quote {
            on_demand: MicroUsd(1_000),
            recent: (0..5)
                .map(|at| Time(now.0 - PRICES_KNOWN + at * HOUR / 2))
                .zip(shares.map(MicroUsd))
                .collect(),
            ..Quote::default()
        };
        assert!(crosses(now, &moves([800, 900, 810, 950, 820]), &threshold, false));
        assert!(!crosses(
            now,
            &moves([800, 900, 799, 950, 820]),
            &threshold,
            false
        ));
        assert!(crosses(now, &moves([700, 300, 650, 400, 500]), &threshold, true));
        assert!(!crosses(now, &moves([701, 300, 650, 400, 500]), &threshold, true));
        let mut new = moves([900; 5]);
        new.recent.remove(0);
        assert!(
            !crosses(now, &new, &threshold, false),
            "a pool known for less than two hours"
        );
    }
}
