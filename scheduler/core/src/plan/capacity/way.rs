//! What bytes cost on their way to a pool and back: photos, results, and what a new worker downloads.

use crate::plan::fleet::{Fleet, Locality, MINUTE};
use crate::plan::market::{Home, Speed};
use crate::types::Pool;

/// A GB between two zones of a region costs a cent on each side. In millionths of USD.
const BETWEEN_ZONES: u64 = 20_000;
/// The usual size of a result, in kB.
const RESULT_KB: u64 = 8;
/// A new worker's download is shared among the photos of this many µs, the usual work of a burst's machine.
const WORKS: u64 = 4 * MINUTE;

/// The transfer to one region, in millionths of USD.
#[derive(Clone, Copy)]
pub(super) struct Way {
    /// For a thousand photos.
    photos: u64,
    /// For a thousand photos more, if the worker is in another zone than the leader.
    other_zone: u64,
    /// For a thousand new workers.
    downloads: u64,
}

impl Way {
    /// `None` if the price for the photos is unknown. `version`: the bytes of a pushed version.
    pub fn to(fleet: &Fleet, region: &str, place: &Locality, is_upload: bool, version: u64) -> Option<Way> {
        let (market, policy) = (&fleet.market, &fleet.control.policy);
        let served = if is_upload && market.home.serves_uploads {
            policy.photo_kb
        } else {
            0
        };
        let is_home = market.home.region == region && !market.home.zone_id.is_empty();
        let download_kb = u32::try_from(u64::from(policy.download_mb()) * 1_000 + version / 1_000);
        let downloads = market.transfer_cost(&market.home.region, region, download_kb.unwrap_or(u32::MAX));
        Some(Way {
            photos: market.transfer_cost(&place.home, region, policy.photo_kb)?.0,
            other_zone: u64::from(is_home) * (RESULT_KB + u64::from(served)) * BETWEEN_ZONES / 1_000,
            downloads: downloads.map_or(0, |usd| usd.0),
        })
    }

    /// The transfer for a thousand photos in a pool of the region.
    pub fn of_thousand(self, home: &Home, pool: &Pool, speed: &Speed) -> u64 {
        let zone = if self.other_zone > 0 && pool.zone_id != home.zone_id {
            self.other_zone
        } else {
            0
        };
        let download = self.downloads / speed.photos_in(WORKS).max(speed.slots.max(1).into());
        self.photos.saturating_add(zone).saturating_add(download)
    }
}
