//! EC2's own risk data. The spot advisor's bands say how often machines are interrupted. The placement scores say how
//! likely a zone is to have enough machines. Both are the priors for the estimates in [`crate::risk`].

use std::collections::BTreeMap;

use crate::limits::{INTERRUPTION_PRIOR_UNKNOWN, LAUNCH_PRIOR_UNKNOWN};

/// How many bands of interruption frequency the spot advisor has.
pub const BANDS: usize = 5;
/// Interruptions per million instance-hours for each of the spot advisor's frequency bands: -ln(1 - f) ÷ 730 h. Here f
/// is the band's upper limit on the share of machines interrupted in a month (5, 10, 15 and 20 %). The last band has no
/// upper limit; 30 % is assumed.
const BAND_PPM_AN_HOUR: [u64; BANDS] = [70, 144, 223, 306, 489];
/// Of a million machines asked for, how many do not start, for placement scores 1 to 10. These are assumptions, since
/// EC2 publishes no such rates: the higher the score, the more machines start.
const SCORE_FAIL_PPM: [u64; 10] = [
    800_000, 650_000, 500_000, 380_000, 280_000, 200_000, 140_000, 90_000, 50_000, 20_000,
];

/// Interruption bands by region and type, and placement scores by zone and type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    bands: BTreeMap<(String, String), u8>,
    scores: BTreeMap<(String, String), u8>,
}

impl Advice {
    /// Records the spot advisor's interruption band for a type in a region.
    ///
    /// # Errors
    ///
    /// If `band` is not 0 to 4.
    pub fn record_band(&mut self, region: &str, instance_type: &str, band: u64) -> Result<(), String> {
        let small = u8::try_from(band).ok().filter(|band| usize::from(*band) < BANDS);
        let band = small.ok_or_else(|| format!("{band} is not an interruption band"))?;
        self.bands
            .insert((region.to_owned(), instance_type.to_owned()), band);
        Ok(())
    }

    /// Records a placement score on a scale of 1 to `of`: 10 for EC2's scores, 3 for those of SpotLake, a public data
    /// set. A later score replaces an earlier one.
    ///
    /// # Errors
    ///
    /// If the score is not 1 to `of`.
    pub fn record_score(
        &mut self,
        zone: &str,
        instance_type: &str,
        score: u64,
        of: u64,
    ) -> Result<(), String> {
        if score == 0 || score > of {
            return Err(format!("{score} is not a placement score of 1 to {of}"));
        }
        let tenth = u8::try_from(score * 10 / of).unwrap_or(10).max(1);
        self.scores
            .insert((zone.to_owned(), instance_type.to_owned()), tenth);
        Ok(())
    }

    /// The spot advisor's interruption band, 0 to 4, for a type in a region; `None` if it is unknown.
    pub fn band(&self, region: &str, instance_type: &str) -> Option<u8> {
        self.bands
            .get(&(region.to_owned(), instance_type.to_owned()))
            .copied()
    }

    /// The placement score of a type in a zone, from 1 to 10; `None` if it is unknown.
    pub fn score(&self, zone: &str, instance_type: &str) -> Option<u8> {
        self.scores
            .get(&(zone.to_owned(), instance_type.to_owned()))
            .copied()
    }

    /// Adds all entries of `other`, which replace existing ones.
    pub fn merge(&mut self, other: Self) {
        self.bands.extend(other.bands);
        self.scores.extend(other.scores);
    }

    /// Number of bands and of scores.
    pub fn len(&self) -> (usize, usize) {
        (self.bands.len(), self.scores.len())
    }

    /// Whether there are neither bands nor scores.
    pub fn is_empty(&self) -> bool {
        self.bands.is_empty() && self.scores.is_empty()
    }
}

/// Interruptions per million instance-hours for one of the spot advisor's frequency bands, or a default rate if the
/// band is unknown.
pub fn interruptions_of(band: Option<u8>) -> u64 {
    let known = band.and_then(|band| BAND_PPM_AN_HOUR.get(usize::from(band)));
    known.copied().unwrap_or(INTERRUPTION_PRIOR_UNKNOWN)
}

/// How many of a million requested machines fail to start, given a placement score of 1 to 10. Returns a default rate
/// if the score is unknown.
pub fn failures_of(score: Option<u8>) -> u64 {
    let known = score.and_then(|score| SCORE_FAIL_PPM.get(usize::from(score).checked_sub(1)?));
    known.copied().unwrap_or(LAUNCH_PRIOR_UNKNOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bands_and_scores_are_checked() {
        let mut advice = Advice::default();
        assert!(advice.record_band("us-east-1", "c5.large", 5).is_err());
        advice.record_band("us-east-1", "c5.large", 4).unwrap();
        assert_eq!(advice.band("us-east-1", "c5.large"), Some(4));
        assert!(advice.record_score("euw1-az1", "c5.large", 0, 3).is_err());
        assert!(advice.record_score("euw1-az1", "c5.large", 11, 10).is_err());
        for (score, of, tenth) in [(1, 3, 3), (3, 3, 10), (1, 10, 1), (10, 10, 10)] {
            advice.record_score("euw1-az1", "c5.large", score, of).unwrap();
            assert_eq!(advice.score("euw1-az1", "c5.large"), Some(tenth));
        }
        assert_eq!(advice.len(), (1, 1));
    }

    #[test]
    fn worse_bands_and_scores_are_riskier() {
        let bands: Vec<u64> = (0..5).map(|band| interruptions_of(Some(band))).collect();
        assert!(bands.is_sorted() && bands.iter().all(|ppm| *ppm > 0));
        assert_eq!(interruptions_of(None), interruptions_of(Some(2)));
        let scores: Vec<u64> = (1..=10).map(|score| failures_of(Some(score))).collect();
        assert!(scores.is_sorted_by(|worse, better| worse > better));
        assert_eq!(failures_of(Some(0)), failures_of(None));
    }
}
