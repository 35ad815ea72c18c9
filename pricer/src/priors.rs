//! Estimates how fast each family of types is with a recogniser, from those that were measured and from what is known
//! of their processors. Start with [`Estimates::new`].

use std::collections::BTreeMap;

use crate::catalogue::{Catalogue, Processor};
use crate::money::ratio;

/// A processor that was never measured is assumed to take this share of its probable time, in percent. So it gets
/// many machines only if it is clearly the best buy.
const CAUTIOUS: u64 = 125;
/// At best, such a processor takes this share of its probable time, or of the fastest one's, in percent.
const AT_BEST: u64 = 67;
/// At best, a family takes this share of the time of others with its processor, in percent.
const SIBLING_AT_BEST: u64 = 85;

/// The time of a photo on one vCPU or GPU of a family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Estimate {
    /// The time to plan with, in µs.
    pub us: u64,
    /// The least that it may turn out to be, in µs; `None` if the family was measured.
    pub at_best: Option<u64>,
    /// The name of the family's processor.
    pub processor: String,
}

/// An estimate for each family.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Estimates(pub BTreeMap<String, Estimate>);

impl Estimates {
    /// `measured` has the µs of a photo on one vCPU or GPU, by family. If it is empty, a processor of the usual speed
    /// takes `assumed` µs.
    pub fn new(
        catalogue: &Catalogue,
        with_gpu: bool,
        measured: &BTreeMap<&str, u64>,
        assumed: u64,
    ) -> Estimates {
        let mut processors: BTreeMap<&str, (&Processor, Vec<u64>)> = BTreeMap::new();
        for (family, processor) in catalogue.families(with_gpu) {
            if let Some(us) = measured.get(family) {
                let entry = processors.entry(&processor.name);
                entry.or_insert((processor, Vec::new())).1.push(*us);
            }
        }
        let time = |name: &str| mean(processors.get(name)?.1.iter().copied());
        let as_usual = |(processor, _): &(&Processor, _)| {
            Some(ratio(time(&processor.name)?, processor.speed_percent, 100))
        };
        let usual = mean(processors.values().filter_map(as_usual));
        let fastest = processors.keys().filter_map(|name| time(name)).min();
        let estimate = |(family, processor): (&str, &Processor)| {
            let probable = ratio(usual.unwrap_or(assumed), 100, processor.speed_percent);
            let (us, at_best) = match (measured.get(family), time(&processor.name)) {
                (Some(us), _) => (*us, None),
                (None, Some(us)) => (us, Some(ratio(us, SIBLING_AT_BEST, 100))),
                (None, None) => (
                    usual.map_or(probable, |_| ratio(probable, CAUTIOUS, 100)),
                    Some(ratio(probable.min(fastest.unwrap_or(assumed / 2)), AT_BEST, 100)),
                ),
            };
            let processor = processor.name.clone();
            (
                family.to_owned(),
                Estimate {
                    us,
                    at_best,
                    processor,
                },
            )
        };
        Estimates(catalogue.families(with_gpu).map(estimate).collect())
    }

    /// True if no family was measured, so that all times are guesses.
    pub fn are_guesses(&self) -> bool {
        self.0.values().all(|estimate| estimate.at_best.is_some())
    }
}

fn mean(values: impl Iterator<Item = u64>) -> Option<u64> {
    let (sum, count) = values.fold((0u64, 0), |(sum, count), value| {
        (sum.saturating_add(value), count + 1)
    });
    sum.checked_div(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_measurement_sets_the_level_and_processors_the_differences() {
        let catalogue = Catalogue::built_in().unwrap();
        let guesses = Estimates::new(&catalogue, false, &BTreeMap::new(), 2_000);
        assert!(guesses.are_guesses());
        assert_eq!((guesses.0["c6i"].us, guesses.0["c7a"].us), (2_000, 1_000));
        let all = Estimates::new(&catalogue, false, &BTreeMap::from([("c7a", 4_000)]), 2_000);
        let of = |family: &str| (all.0[family].us, all.0[family].at_best);
        assert!(!all.are_guesses());
        assert_eq!([of("c7a"), of("m7a")], [(4_000, None), (4_000, Some(3_400))]);
        assert_eq!(of("c6i"), (10_000, Some(2_680)));
        assert!(!all.0.contains_key("g4dn"));
    }

    #[test]
    fn each_family_has_a_processor() {
        let catalogue = Catalogue::built_in().unwrap();
        let known = catalogue.families(false).chain(catalogue.families(true)).count();
        assert_eq!(known, include_str!("../data/families.csv").lines().count() - 1);
    }
}
