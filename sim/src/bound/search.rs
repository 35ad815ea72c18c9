//! Searches for the photo values and rents (prices of scarce capacity) that give the highest lower bound on a plan's
//! cost; `bound.rs` explains both. This is a linear program over the times at which something changes.
//!
//! Only the lowest photo value within each time window counts. So between two times at which photos arrive or are due,
//! the value may be constant, and each such span needs only one unknown. For each pool there are also unknowns for the
//! future gain of a running machine, which must never exceed the cost of a start. The bound does not depend on the
//! correctness of this module, because the result is [proven](Worth::proven) afterwards.

use std::ops::Range;

use super::interior::solve;
use super::program::Program;
use super::series::Series;
use super::steps::{Limit, Steps};
use super::worth::{RENT_MAX, WORTH_MAX, Worth};

mod machines;

/// Highest value of a photo, as a multiple of the mean. Without this limit, photos that no plan can process would have
/// infinite value.
const PRICE_MAX: f64 = 1_000.0;
/// A limit (on machines, vCPUs or a pool's capacity) is scarce while photos would use more than this share of it,
/// assuming that they are processed evenly from arrival to deadline. Only a scarce limit gets a rent (a dual price); at
/// other times its rent is 0.
const SCARCE: f64 = 1.0 / 3.0;

/// The result of the search for photo values and rents.
#[derive(Clone, Debug)]
pub struct SearchResult {
    /// The photo values and rents that were found.
    pub worth: Worth,
    /// Estimate of the highest bound that any photo values and rents can give. The unit is millionths of USD an hour,
    /// times µs.
    pub max: f64,
    /// Approximate number of photos that no plan has capacity for, even if it uses up the allowed number of late
    /// photos.
    pub beyond: f64,
    /// Number of iterations that the solver took.
    pub rounds: usize,
}

/// The linear program under construction. Its units keep its numbers near 1. Photos are counted in multiples of the
/// mean load (a group of photos that arrive together), and values in multiples of a photo's mean cost. Time is in
/// minutes. A machine's gain is relative to the value of the photos that it processes in a minute.
struct ProgramBuilder<'a> {
    steps: &'a Steps,
    /// Number of photos in the mean load.
    load: f64,
    /// Cost of the mean photo, without boot times.
    unit: f64,
    /// Number of steps in a minute.
    minute: f64,
    /// Number of photos that the fastest machine processes in a minute.
    speed: f64,
    /// Parts of the time in which the value of a photo is constant, as ranges of steps.
    spans: Vec<Range<usize>>,
    /// For each unknown: the last time step that its constraints concern, and its coefficient in the objective. The
    /// solver eliminates unknowns in the order of these steps, so that only unknowns of the same time are coupled.
    unknowns: Vec<(usize, f64)>,
    rows: Vec<(Vec<(u32, f64)>, f64)>,
    /// For each limit, the unknown for its rent in each span; `None` where the limit is not scarce.
    rents: Vec<Vec<Option<u32>>>,
}

/// Finds the photo values and rents that give the highest bound, in at most `rounds_max` iterations of the solver.
/// `plain` has the lowest cost of a photo in each step. There must be photos.
pub fn best(steps: &Steps, plain: &[u64], rounds_max: usize) -> SearchResult {
    let mut builder = ProgramBuilder::new(steps, plain);
    let photos = builder.photos();
    let late = builder.loads(&photos);
    for pool in 0..steps.pools.len() {
        if !(0..steps.pools.len()).any(|other| builder.is_spared(pool, other)) {
            builder.machines(pool, &photos);
        }
    }
    builder.solve(&photos, late, rounds_max)
}

/// The spans between neighbouring `times`, which may contain duplicates.
fn between(mut times: Vec<usize>) -> Vec<Range<usize>> {
    times.sort_unstable();
    times.dedup();
    times.windows(2).map(|pair| pair[0]..pair[1]).collect()
}

impl<'a> ProgramBuilder<'a> {
    fn new(steps: &'a Steps, plain: &[u64]) -> ProgramBuilder<'a> {
        let (mut photos, mut cost) = (0.0, 0.0);
        for load in &steps.loads {
            let least = plain[load.within.clone()].iter().min().copied().unwrap_or(0);
            photos += load.photos as f64;
            cost += load.photos as f64 * least as f64;
        }
        let minute = 60e6 / steps.us as f64;
        let speeds = steps.pools.iter().map(|pool| pool.does(minute, steps.us));
        let mut times = vec![0, steps.count];
        for load in &steps.loads {
            times.extend([load.within.start, load.within.end]);
        }
        let mut builder = ProgramBuilder {
            steps,
            load: photos / steps.loads.len() as f64,
            unit: (cost / photos).max(1.0),
            minute,
            speed: speeds.fold(0.0, f64::max),
            spans: between(times.clone()),
            unknowns: Vec::new(),
            rows: Vec::new(),
            rents: Vec::new(),
        };
        let mut limits = steps.limits.iter();
        if limits.any(|limit| builder.scarce(limit).contains(&true)) {
            builder.spans = between(builder.places(times));
        }
        builder.rents = steps.limits.iter().map(|limit| builder.rent(limit)).collect();
        builder
    }

    /// Adds to `times` all steps at which the use of capacity can change: when a limit changes, and one boot time
    /// before photos arrive.
    fn places(&self, mut times: Vec<usize>) -> Vec<usize> {
        for pool in &self.steps.pools {
            let comes = self.steps.loads.iter().map(|load| load.within.start);
            times.extend(comes.map(|comes| comes.saturating_sub(pool.boot)));
        }
        let changes = self.steps.limits.iter().flat_map(|limit| limit.max.changes());
        times.extend(changes.filter(|step| *step < self.steps.count));
        times
    }

    fn unknown(&mut self, until: usize, gain: f64) -> u32 {
        self.unknowns.push((until, gain));
        (self.unknowns.len() - 1) as u32
    }

    /// Adds an unknown for each span of time, with the coefficient 0 in the objective.
    fn unknowns(&mut self) -> Vec<u32> {
        (0..self.spans.len())
            .map(|span| self.unknown(self.spans[span].end, 0.0))
            .collect()
    }

    /// The spans that overlap these steps, with the overlap in minutes.
    fn touched(&self, steps: Range<usize>) -> impl Iterator<Item = (usize, f64)> {
        let first = self.spans.partition_point(|span| span.end <= steps.start);
        let spans = self.spans.iter().enumerate().skip(first);
        let (from, until) = (steps.start, steps.end);
        let spans = spans.take_while(move |(_, span)| span.start < until);
        spans.map(move |(at, span)| {
            let part = span.end.min(until) - span.start.max(from);
            (at, part as f64 / self.minute)
        })
    }

    /// For each span, whether a limit may be scarce in it; see [`SCARCE`].
    fn scarce(&self, limit: &Limit) -> Vec<bool> {
        let (mut each, mut boot) = (0.0, 0);
        let takes = limit.takes.iter().zip(&self.steps.pools);
        for (takes, pool) in takes.filter(|(takes, _)| **takes > 0) {
            each = (*takes as f64 / pool.does(1.0, self.steps.us)).max(each);
            boot = pool.boot.max(boot);
        }
        // Late photos can be processed at any time.
        let late = self.steps.late as f64 / self.steps.count as f64;
        let mut taken = vec![each * late; self.spans.len()];
        for load in &self.steps.loads {
            let within = load.within.start.saturating_sub(boot)..load.within.end;
            for (span, _) in self.touched(within) {
                taken[span] += each * load.photos as f64 / load.within.len() as f64;
            }
        }
        let is_scarce = |(span, taken): (&Range<usize>, f64)| {
            let mut max = limit.max.within(span.clone());
            max.any(|(_, max)| max > 0 && taken > SCARCE * max as f64)
        };
        self.spans.iter().zip(taken).map(is_scarce).collect()
    }

    fn rent(&mut self, limit: &Limit) -> Vec<Option<u32>> {
        let scarce = self.scarce(limit).into_iter().enumerate();
        let rent = |(at, scarce): (usize, bool)| {
            let span = self.spans[at].clone();
            let units = limit.max.sum(span.clone()) as f64 / self.minute;
            scarce.then(|| self.unknown(span.end, -units * self.speed / self.load))
        };
        scarce.map(rent).collect()
    }

    /// Adds an unknown for the value of a photo in each span.
    fn photos(&mut self) -> Vec<u32> {
        let photos = self.unknowns();
        let rows = photos.iter().map(|photo| (vec![(*photo, 1.0)], PRICE_MAX));
        self.rows.extend(rows);
        photos
    }

    /// Adds the value of each load (photos that arrive together) to the program. That value is the smaller of two
    /// amounts. The first is the lowest photo value between the load's arrival and its deadline. The second is a
    /// penalty for lateness plus the lowest photo value at or after the arrival. Returns the unknown for that penalty;
    /// `None` if no photo may be late.
    fn loads(&mut self, photos: &[u32]) -> Option<u32> {
        let steps = self.steps;
        let late = (steps.late > 0).then(|| self.unknown(usize::MAX, -(steps.late as f64) / self.load));
        // For each span, the lowest photo value from that span to the end.
        let later = late.map_or(Vec::new(), |_| self.unknowns());
        for (at, least) in later.iter().enumerate() {
            let others = [Some(&photos[at]), later.get(at + 1)].into_iter().flatten();
            let rows = others.map(|other| (vec![(*least, 1.0), (*other, -1.0)], 0.0));
            self.rows.extend(rows);
        }
        for load in &steps.loads {
            let worth = self.unknown(load.within.end, load.photos as f64 / self.load);
            let spans = self.touched(load.within.clone()).map(|(span, _)| span);
            let spans: Vec<usize> = spans.collect();
            let in_time = |span: &usize| (vec![(worth, 1.0), (photos[*span], -1.0)], 0.0);
            self.rows.extend(spans.iter().map(in_time));
            let late = late.map(|late| vec![(worth, 1.0), (late, -1.0), (later[spans[0]], -1.0)]);
            self.rows.extend(late.map(|row| (row, 0.0)));
        }
        late
    }

    fn solve(self, photos: &[u32], late: Option<u32>, rounds_max: usize) -> SearchResult {
        let mut order: Vec<usize> = (0..self.unknowns.len()).collect();
        order.sort_by_key(|one| self.unknowns[*one].0);
        let mut places = vec![0; order.len()];
        for (place, one) in order.iter().enumerate() {
            places[*one] = place as u32;
        }
        let mut program = Program::new(order.iter().map(|one| self.unknowns[*one].1).collect());
        for (parts, max) in &self.rows {
            let parts = parts.iter().map(|(one, factor)| (places[*one as usize], *factor));
            program.row(parts, *max);
        }
        let found = solve(&program, rounds_max);
        let value = |one: u32, unit: f64| found.x[places[one as usize] as usize] * unit;
        let worth = |one: u32| (value(one, self.unit) as u64).min(WORTH_MAX);
        let mut photo = vec![0; self.steps.count];
        for (span, one) in self.spans.iter().zip(photos) {
            photo[span.clone()].fill(worth(*one));
        }
        // Converts a rent from the program's unit to millionths of USD an hour.
        let place = self.unit * self.speed / 60e6;
        let rents = self.rents.iter().map(|rents| {
            let mut rent = Series::always(0);
            for (span, one) in self.spans.iter().zip(rents) {
                let money = one.map_or(0.0, |one| value(one, place) + 0.5);
                rent.then(span.start, (money as u64).min(RENT_MAX));
            }
            rent
        });
        let rents = rents.collect();
        SearchResult {
            worth: Worth {
                photo,
                late: late.map_or(WORTH_MAX, worth),
                rents,
            },
            max: found.max * self.unit * self.load,
            // The first rows cap the photo values. Their dual prices count the photos that no plan can process.
            beyond: found.prices[..photos.len()].iter().sum::<f64>() * self.load,
            rounds: found.steps,
        }
    }
}
