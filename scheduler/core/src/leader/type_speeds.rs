//! The speed of each instance type: the mean of what its machines report, over machines and over time.
//!
//! One report covers a few photos, and is often off by a tenth. Prices of types differ by less, so single reports would
//! send purchases to whichever type was lucky last.

use std::collections::BTreeMap;

use crate::limits::{MEASURE_EVERY, MEASURES_KEPT};

/// An agent's moving average is worth at most this many photos.
const REPORT_PHOTOS: u64 = 15;
/// The past counts as at most this many photos, so that the average follows a real change within minutes.
const PAST_PHOTOS: u64 = 300;
/// A speed that an earlier leader recorded counts as this many photos.
const RECORDED_PHOTOS: u64 = 60;

/// For each recogniser and instance type: a machine's mean µs for a photo, and how many photos that mean covers.
#[derive(Debug, Default)]
pub struct MeanSpeeds(BTreeMap<(String, String), (u64, u64)>);

impl MeanSpeeds {
    /// Adds one machine's report for the last [`MEASURE_EVERY`], and returns the new mean.
    pub fn add(&mut self, key: (String, String), us: u64, recorded: Option<u64>) -> u64 {
        if self.0.len() > MEASURES_KEPT {
            self.0.clear();
        }
        let first = recorded.map_or((0, 0), |us| (us, RECORDED_PHOTOS));
        let (mean, past) = self.0.entry(key).or_insert(first);
        let new = (MEASURE_EVERY / us.max(1)).clamp(1, REPORT_PHOTOS);
        let sum = mean.saturating_mul(*past).saturating_add(us.saturating_mul(new));
        (*mean, *past) = ((sum / (*past + new)).max(1), (*past + new).min(PAST_PHOTOS));
        *mean
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_odd_report_hardly_counts_and_a_lasting_change_does() {
        let mut speeds = MeanSpeeds::default();
        let mut after = |reports, us| (0..reports).fold(0, |_, _| speeds.add(Default::default(), us, None));
        assert_eq!(after(1, 500_000), 500_000);
        assert_eq!(after(20, 500_000), 500_000);
        assert!(after(1, 600_000) < 505_000);
        assert!(after(60, 600_000) > 590_000);
    }
}
