//! Adds constraints to the linear program: no machine of a pool may *gain*, which means to earn more than it costs.

use std::ops::Range;

use super::ProgramBuilder;
use crate::bound::steps::Pool;

/// True if the pool has capacity in all of these steps. `shut` has the steps in which it has none.
fn is_open(shut: &[Range<usize>], steps: &Range<usize>) -> bool {
    let touches = |shut: &Range<usize>| shut.start < steps.end && steps.start < shut.end;
    !shut.iter().any(touches)
}

impl ProgramBuilder<'_> {
    /// True if the machines of the pool `other` are at least as good as those of the pool `at`, and never more
    /// expensive. Then the pool `at` needs no constraints of its own.
    pub(super) fn is_spared(&self, at: usize, other: usize) -> bool {
        let (one, better) = (&self.steps.pools[at], &self.steps.pools[other]);
        let is_slow = better.boot > one.boot || better.least > one.least;
        if at == other || is_slow || one.there + one.paid > 0 {
            return false;
        }
        // Compare prices and the use of limited resources per photo, not per machine: a faster machine may cost and use
        // more, but also processes more photos.
        let each = |pool: &Pool, value: u64| value as f64 / pool.does(1.0, self.steps.us);
        let limits = self.steps.limits.iter().zip(&self.rents);
        let mut scarce = limits.filter(|(_, rents)| rents.iter().any(Option::is_some));
        if scarce.any(|(limit, _)| each(better, limit.takes[other]) > each(one, limit.takes[at])) {
            return false;
        }
        let shut: Vec<Range<usize>> = self.steps.closed(at).collect();
        let is_shut = |when: Range<usize>| {
            shut.iter()
                .any(|shut| shut.start <= when.start && when.end <= shut.end)
        };
        if !self.steps.closed(other).all(is_shut) {
            return false;
        }
        let changes = one.price.changes().chain(better.price.changes()).chain([0]);
        let cost = |pool: &Pool, step: usize| each(pool, pool.price.at(step) + pool.extra);
        let costs = changes.map(|step| (cost(better, step), cost(one, step)));
        let costs: Vec<(f64, f64)> = costs.collect();
        // Break ties by index: of two identical pools, only the later one may drop its constraints. Otherwise both
        // would.
        let is_better = other < at || better.boot < one.boot || costs.iter().any(|(less, more)| less < more);
        is_better && costs.iter().all(|(less, more)| less <= more)
    }

    /// Adds constraints so that no machine of the pool `at` earns more than it costs, whenever it starts and ends. Also
    /// adds one unknown for each relevant time: the most that a running machine can still gain from then on.
    pub(super) fn machines(&mut self, at: usize, photos: &[u32]) {
        let (steps, pool) = (self.steps, &self.steps.pools[at]);
        let shut: Vec<Range<usize>> = steps.closed(at).collect();
        let least = self.least(pool);
        let times = self.times(pool, least, &shut);
        let speed = pool.does(self.minute, steps.us) / self.load;
        let inside = times.partition_point(|step| *step < steps.count);
        let gains: Vec<u32> = (1..=inside).map(|next| self.unknown(times[next], 0.0)).collect();
        self.unknowns[gains[0] as usize].1 = -(pool.there as f64) * speed;
        for (one, step) in times.iter().copied().enumerate() {
            // The machine either runs until the next of the `times`, or ends.
            let next = times.get(one + 1).filter(|_| one < inside);
            let goes_on = next.map(|next| step..*next);
            if let Some(part) = goes_on.filter(|part| is_open(&shut, part)) {
                let mut row = self.earns(at, photos, part.clone(), part.clone());
                row.push((gains[one], -1.0));
                row.extend(gains.get(one + 1).map(|next| (*next, 1.0)));
                self.rows.push((row, self.cost(pool, part)));
            }
            // Add the constraint for a new machine whose minimum billed time ends at this step.
            let Some(start) = step.checked_sub(least) else {
                continue;
            };
            let boots = start..start + pool.boot;
            if boots.end < steps.count && is_open(&shut, &boots) {
                let works = boots.end..step.min(steps.count);
                let mut row = self.earns(at, photos, works, boots);
                row.extend(gains.get(one).map(|gain| (*gain, 1.0)));
                self.rows.push((row, self.cost(pool, start..step)));
            }
        }
        if pool.paid > 0 {
            self.paid(at, photos, pool.paid as f64 * speed);
        }
    }

    /// The minimum billed time of a machine, in steps. If the boot time plus the shortest time from a photo's arrival
    /// to its deadline is at least a minute, the minimum charge has no effect. Then this returns only the boot time,
    /// which saves half of the constraints.
    fn least(&self, pool: &Pool) -> usize {
        let windows = self.steps.loads.iter().map(|load| load.within.len());
        if pool.boot + windows.min().unwrap_or(0) < pool.least {
            pool.least
        } else {
            pool.boot
        }
    }

    /// The steps at which the gain of a machine may change. The gain may change when a span begins, a price changes, or
    /// the pool closes or opens. If a machine starts or becomes ready at one of those steps, the gain may also change
    /// when its minimum billed time ends.
    fn times(&self, pool: &Pool, least: usize, shut: &[Range<usize>]) -> Vec<usize> {
        let count = self.steps.count;
        let works = least - pool.boot;
        let has_rents = self.rents.iter().flatten().any(Option::is_some);
        let mut times = vec![count, least];
        for span in &self.spans {
            times.extend([span.start, span.start + works]);
            // A booting machine already pays rent for the capacity that it occupies. So if there are rents, the cost of
            // a boot can change where a span begins.
            times.extend(has_rents.then_some(span.start + least));
        }
        for step in pool.price.changes() {
            times.extend([step, step + least]);
        }
        for shut in shut {
            times.extend([shut.start, shut.start + works, shut.end, shut.end + least]);
        }
        times.retain(|step| *step <= count + works);
        times.sort_unstable();
        times.dedup();
        times
    }

    /// Adds the gain of prepaid machines to the program. They process photos whenever the photos' value exceeds the
    /// rent for the machine's capacity plus the cost of its volume and address.
    fn paid(&mut self, at: usize, photos: &[u32], machines: f64) {
        let pool = &self.steps.pools[at];
        for span in self.spans.clone() {
            let extra = pool.extra as f64 * span.len() as f64 * self.each(pool);
            let mut row = self.earns(at, photos, span.clone(), span.clone());
            row.push((self.unknown(span.end, -machines), -1.0));
            self.rows.push((row, extra));
        }
    }

    /// What a machine earns, as terms of a row: the value of the photos that it processes in the steps `works`, minus
    /// the rent for the capacity that it occupies in the steps `stays`.
    fn earns(&self, at: usize, photos: &[u32], works: Range<usize>, stays: Range<usize>) -> Vec<(u32, f64)> {
        let worth = self.touched(works).map(|(span, minutes)| (photos[span], minutes));
        let mut all: Vec<(u32, f64)> = worth.collect();
        let speed = self.speed / self.steps.pools[at].does(self.minute, self.steps.us);
        let limits = self.steps.limits.iter().zip(&self.rents);
        for (limit, rents) in limits.filter(|(limit, _)| limit.takes[at] > 0) {
            let units = limit.takes[at] as f64 * speed;
            let spans = self.touched(stays.clone());
            all.extend(spans.filter_map(|(span, minutes)| Some((rents[span]?, -units * minutes))));
        }
        all
    }

    fn cost(&self, pool: &Pool, steps: Range<usize>) -> f64 {
        let extra = pool.extra as f64 * steps.len() as f64;
        (pool.price.sum(steps) as f64 + extra) * self.each(pool)
    }

    /// Converts the price of a machine for one step into the unit of gains in the program: the value of the photos that
    /// the machine processes in a minute.
    fn each(&self, pool: &Pool) -> f64 {
        pool.photo as f64 / pool.slots as f64 / self.unit / self.minute
    }
}
