//! Estimates what the account's quotas cost in time, and how high they would have to be. This is only shown to users.

use super::change::with;
use super::pick::pick;
use super::shortfall::{lasts, shortfalls};
use super::uncapped::without_quotas;
use crate::plan::fleet::{Fleet, Need};
use crate::plan::quota::VcpuQuota;
use crate::types::{SECOND, Time};

/// Photos that would take more seconds than this, a year, count as never done.
const NEVER: u64 = 365 * 86_400;

/// The quotas that the cluster uses, or that hold photos up.
#[derive(Clone, Debug, Default)]
pub struct QuotaUse {
    /// Each quota that holds photos up comes with the value at which it would not, in vCPUs.
    pub quotas: Vec<(VcpuQuota, Option<u32>)>,
    /// `None` if no quota holds photos up.
    pub delay: Option<QuotaDelay>,
}

/// How long the photos that have not ended will take, in µs.
#[derive(Clone, Copy, Debug)]
pub struct QuotaDelay {
    /// The number of these photos.
    pub photos: u64,
    /// With the machines that the quotas allow; `None`: they are never done.
    pub done_in: Option<u64>,
    /// With the machines that the policy would buy without quotas.
    pub without: u64,
}

/// Compares the next purchase with the one that the policy would make without quotas.
pub fn quota_use(now: Time, fleet: &Fleet) -> QuotaUse {
    if fleet.quotas.is_empty() {
        return QuotaUse::default();
    }
    let buys = |fleet: &Fleet| pick(now, fleet, &shortfalls(now, fleet), &[]);
    let unlimited = if fleet.needs.is_empty() {
        Vec::new()
    } else {
        buys(&without_quotas(fleet))
    };
    let shown = |quota: &VcpuQuota| {
        let each = unlimited
            .iter()
            .map(|buy| quota.id.taken_by(&buy.wanted, buy.wanted.count));
        let more = each.fold(0, u32::saturating_add);
        let wanted =
            (more > quota.free()).then(|| more.saturating_add(quota.used).saturating_add(quota.others));
        (quota.used > 0 || quota.refused || wanted.is_some()).then(|| (quota.clone(), wanted))
    };
    let quotas: Vec<_> = fleet.quotas.iter().filter_map(shown).collect();
    let delay = || {
        quotas.iter().find_map(|(_, wanted)| *wanted)?;
        let without = time_left(now, &with(now, fleet.clone(), &unlimited))?;
        let done_in = time_left(now, &with(now, fleet.clone(), &buys(fleet)));
        let photos = fleet.needs.iter().map(Need::photos).sum();
        done_in.is_none_or(|time| time > without).then_some(QuotaDelay {
            photos,
            done_in,
            without,
        })
    };
    QuotaUse {
        delay: delay(),
        quotas,
    }
}

/// µs until present and coming machines have done all photos, rounded up to seconds.
fn time_left(now: Time, fleet: &Fleet) -> Option<u64> {
    let (mut least, mut most) = (0, NEVER);
    while least < most {
        let middle = least.midpoint(most);
        if lasts(fleet, now, Time(now.0.saturating_add(middle * SECOND))) {
            least = middle + 1;
        } else {
            most = middle;
        }
    }
    (least < NEVER).then_some(least * SECOND)
}
