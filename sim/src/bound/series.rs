//! A series of numbers that rarely changes, stored as runs of equal values.

use std::ops::Range;

/// A series with one number for each time step. The last value holds for all later steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Series {
    /// For each run of equal values, its first step and its value. The first run starts at step 0.
    runs: Vec<(usize, u64)>,
    /// For each run of equal values, the sum of the values in all steps before it.
    before: Vec<u128>,
}

impl Series {
    /// A series with a constant value.
    pub fn always(value: u64) -> Series {
        Series {
            runs: vec![(0, value)],
            before: vec![0],
        }
    }

    /// Builds a series from one value per step.
    pub fn of(values: &[u64]) -> Series {
        let mut all = Series::always(values.first().copied().unwrap_or(0));
        for (step, value) in values.iter().enumerate() {
            all.then(step, *value);
        }
        all
    }

    /// Sets the value from `step` on. `step` must not be before the last change.
    pub fn then(&mut self, step: usize, value: u64) {
        let last = self.runs.len() - 1;
        if self.runs[last].1 == value {
            return;
        }
        if self.runs[last].0 == step {
            self.runs[last].1 = value;
            return;
        }
        self.before.push(self.sum_to(step));
        self.runs.push((step, value));
    }

    fn run(&self, step: usize) -> usize {
        self.runs.partition_point(|(from, _)| *from <= step) - 1
    }

    /// The value of the series in a step.
    pub fn at(&self, step: usize) -> u64 {
        self.runs[self.run(step)].1
    }

    fn sum_to(&self, step: usize) -> u128 {
        let run = self.run(step);
        let (from, value) = self.runs[run];
        self.before[run] + u128::from(value) * (step - from) as u128
    }

    /// The sum of the values in these steps.
    pub fn sum(&self, steps: Range<usize>) -> u128 {
        self.sum_to(steps.end) - self.sum_to(steps.start)
    }

    /// The steps at which the value changes.
    pub fn changes(&self) -> impl Iterator<Item = usize> {
        self.runs.iter().skip(1).map(|(from, _)| *from)
    }

    /// The runs of equal values within these steps, each with its value.
    pub fn within(&self, steps: Range<usize>) -> impl Iterator<Item = (Range<usize>, u64)> {
        let first = self.run(steps.start);
        let ends = self.runs[first + 1..].iter().map(|(from, _)| *from);
        let runs = self.runs[first..].iter().zip(ends.chain([usize::MAX]));
        runs.map_while(move |((from, value), end)| {
            let part = (*from).max(steps.start)..end.min(steps.end);
            (!part.is_empty()).then_some((part, *value))
        })
    }

    /// Adds the series, multiplied by `times`, to a list with one number per step.
    pub fn add_to(&self, all: &mut [u64], times: u64) {
        for (steps, value) in self.within(0..all.len()).filter(|(_, value)| *value > 0) {
            for one in &mut all[steps] {
                *one = one.saturating_add(value.saturating_mul(times));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_says_what_it_was_made_of() {
        let values = [3, 3, 0, 7, 7, 7, 1];
        let series = Series::of(&values);
        for (step, value) in values.iter().enumerate() {
            assert_eq!(series.at(step), *value);
        }
        assert_eq!(series.sum(1..5), 3 + 7 + 7);
        assert_eq!(series.sum(6..10), 4, "the last one goes on");
        assert_eq!(series.changes().collect::<Vec<_>>(), [2, 3, 6]);
        let within: Vec<_> = series.within(1..5).collect();
        assert_eq!(within, [(1..2, 3), (2..3, 0), (3..5, 7)]);
        let mut twice = vec![1; 7];
        series.add_to(&mut twice, 2);
        assert_eq!(twice, [7, 7, 1, 15, 15, 15, 3]);
    }
}
