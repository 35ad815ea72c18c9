//! The one rule by which environments share a limit of the cluster: see [`Share`].

use crate::limits::RESERVED_PERCENT;

/// A limit's last [`RESERVED_PERCENT`] are divided equally among the environments. An environment that holds more than
/// its part must leave those of the others free. So a lone environment may use the whole limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// What one environment may hold, whatever the others do.
    pub reserved: u64,
    /// Up to this sum over all environments, each takes what it wants.
    pub open: u64,
}

impl Share {
    /// Checks a request after which `all` of the limit `max` would be used, `own` of it by the caller's environment.
    /// It counts only near the limit. The caller checks `max` itself, so this refuses nothing beyond it.
    ///
    /// # Errors
    ///
    /// The share that the request exceeds.
    pub fn check(
        max: u64,
        all: u64,
        environments: impl FnOnce() -> u64,
        own: impl FnOnce() -> u64,
    ) -> Result<(), Share> {
        let reserve = max.saturating_mul(RESERVED_PERCENT) / 100;
        if all <= max - reserve || all > max {
            return Ok(());
        }
        let environments = environments().max(1);
        let reserved = (reserve / environments).max(1);
        let open = max - reserve.min(reserved * (environments - 1));
        if all <= open || own() <= reserved {
            return Ok(());
        }
        Err(Share { reserved, open })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What each environment gets of 1 000 if one after the other takes all that it can.
    fn taken(environments: u64) -> Vec<u64> {
        let mut taken = Vec::new();
        for _ in 0..environments {
            let others: u64 = taken.iter().sum();
            let fits = |own: &u64| Share::check(1_000, others + own, || environments, || *own).is_ok();
            taken.push((1..=1_000 - others).take_while(fits).count() as u64);
        }
        taken
    }

    #[test]
    fn a_lone_environment_gets_all_and_a_latecomer_its_part() {
        assert_eq!(taken(1), [1_000]);
        assert_eq!(taken(2), [950, 50]);
        assert_eq!(taken(4), [925, 25, 25, 25]);
        assert_eq!(taken(500)[..2], [900, 1]);
    }
}
