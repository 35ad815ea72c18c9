//! Solves linear programs with a primal-dual interior-point method, using Mehrotra's predictor-corrector steps.
//!
//! The method approaches the point where all complementarity products are the same small number: slack × price for each
//! row, and value × reduced cost for each unknown. The solution is approximate. The lower bound on costs stays valid
//! all the same, because `worth.rs` checks the numbers that are derived from it.

use super::factor::Factor;
use super::program::{Normal, Program};

/// The solver stops when the relative duality gap and all constraint violations are below this tolerance.
const CLOSE: f64 = 1e-6;
/// Share of the distance to the nearest constraint that a step covers.
const SHORT_OF: f64 = 0.995;

/// The solution of a linear program.
#[derive(Clone, Debug)]
pub struct Solution {
    /// Values of the program's unknowns.
    pub x: Vec<f64>,
    /// Dual price of each row: what one more unit of its limit is worth.
    pub prices: Vec<f64>,
    /// Upper bound on the objective `gain·x`. It is only approximate, because constraints may be slightly violated.
    pub max: f64,
    /// Number of iterations that the solver took.
    pub steps: usize,
}

/// The solver's current point, or a step from it.
#[derive(Clone, Debug)]
struct Point {
    x: Vec<f64>,
    /// Reduced cost of each unknown: how much more one unit of it costs, at the current prices, than it gains.
    lacks: Vec<f64>,
    slack: Vec<f64>,
    prices: Vec<f64>,
}

/// What the next step of the solver shall achieve.
struct Aim {
    /// Remaining error of each row.
    rows: Vec<f64>,
    /// Remaining error of each unknown's reduced cost.
    columns: Vec<f64>,
    /// Wanted change of the complementarity products: slack × price, and value × reduced cost.
    products: (Vec<f64>, Vec<f64>),
}

/// Applies `of` to the first elements of both lists, to the second ones, and so on.
fn both(one: &[f64], other: &[f64], of: impl Fn(f64, f64) -> f64) -> Vec<f64> {
    one.iter()
        .zip(other)
        .map(|(one, other)| of(*one, *other))
        .collect()
}

fn dot(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

fn largest(all: &[f64]) -> f64 {
    all.iter().fold(0.0, |max, one| one.abs().max(max))
}

/// The largest multiple of a step that keeps all values at or above zero.
fn reach(values: [&[f64]; 2], steps: [&[f64]; 2]) -> f64 {
    let all = values.into_iter().flatten().zip(steps.into_iter().flatten());
    let walls = all.filter(|(_, step)| **step < 0.0);
    walls.fold(f64::MAX, |least, (value, step)| least.min(-value / step))
}

impl Point {
    /// The solver's starting point, far from all constraints.
    fn first(program: &Program) -> Point {
        let x = vec![1.0; program.gain.len()];
        let unit = largest(&program.gain).max(1.0);
        let prices = vec![unit; program.max.len()];
        let (rows, taken) = (program.rows(&x), program.columns(&prices));
        Point {
            slack: both(&program.max, &rows, |max, row| (max - row).max(1.0)),
            lacks: both(&taken, &program.gain, |taken, gain| (taken - gain).max(unit)),
            x,
            prices,
        }
    }

    /// The mean of all complementarity products.
    fn mean(&self) -> f64 {
        let count = self.x.len() + self.prices.len();
        (dot(&self.slack, &self.prices) + dot(&self.x, &self.lacks)) / count as f64
    }

    /// The difference between `aim` and each complementarity product.
    fn products(&self, aim: f64) -> (Vec<f64>, Vec<f64>) {
        let lack = |one, other| aim - one * other;
        (
            both(&self.slack, &self.prices, lack),
            both(&self.x, &self.lacks, lack),
        )
    }

    /// Moves along a step. The primal and the dual side each go as far as their own constraints allow.
    fn along(&self, step: &Point, short_of: f64) -> Point {
        let first = short_of * reach([&self.x, &self.slack], [&step.x, &step.slack]);
        let second = short_of * reach([&self.lacks, &self.prices], [&step.lacks, &step.prices]);
        let (first, second) = (first.min(1.0), second.min(1.0));
        Point {
            x: both(&self.x, &step.x, |x, step| x + first * step),
            slack: both(&self.slack, &step.slack, |slack, step| slack + first * step),
            lacks: both(&self.lacks, &step.lacks, |lacks, step| lacks + second * step),
            prices: both(&self.prices, &step.prices, |price, step| price + second * step),
        }
    }

    /// Calculates the step from this point that would reach `aim` if all equations were linear (Newton's method).
    fn step(&self, program: &Program, factor: &Factor, aim: &Aim) -> Point {
        let (slacks, lacks) = &aim.products;
        let price = |row: usize, slack: f64| (slacks[row] - self.prices[row] * slack) / self.slack[row];
        let prices: Vec<f64> = (0..self.slack.len())
            .map(|row| price(row, aim.rows[row]))
            .collect();
        let taken = program.columns(&prices);
        let lack = both(lacks, &self.x, |lacks, x| lacks / x);
        let mut x = both(
            &both(&aim.columns, &taken, |wrong, taken| wrong - taken),
            &lack,
            |one, lack| one + lack,
        );
        factor.solve(&mut x);
        let slack = both(&aim.rows, &program.rows(&x), |wrong, row| wrong - row);
        let lacks = (0..x.len()).map(|one| lack[one] - self.lacks[one] * x[one] / self.x[one]);
        Point {
            prices: (0..slack.len()).map(|row| price(row, slack[row])).collect(),
            lacks: lacks.collect(),
            slack,
            x,
        }
    }
}

/// Solves a linear program in at most `steps_max` iterations.
pub fn solve(program: &Program, steps_max: usize) -> Solution {
    let normal = Normal::new(program);
    let mut factor = Factor::new(normal.shape.clone());
    let mut at = Point::first(program);
    let sizes = (1.0 + largest(&program.max), 1.0 + largest(&program.gain));
    let mut steps = 0;
    while steps < steps_max {
        let free = both(&program.max, &program.rows(&at.x), |max, row| max - row);
        let owed = both(&program.gain, &program.columns(&at.prices), |gain, taken| {
            gain - taken
        });
        let mut aim = Aim {
            rows: both(&free, &at.slack, |free, slack| free - slack),
            columns: both(&owed, &at.lacks, |owed, lacks| owed + lacks),
            products: at.products(0.0),
        };
        let gain = dot(&program.gain, &at.x);
        let apart = (dot(&program.max, &at.prices) - gain).abs() / (1.0 + gain.abs());
        let wrong = (largest(&aim.rows) / sizes.0).max(largest(&aim.columns) / sizes.1);
        if apart.max(wrong) < CLOSE {
            break;
        }
        let weights = both(&at.prices, &at.slack, |price, slack| price / slack);
        let diagonal = both(&at.lacks, &at.x, |lacks, x| lacks / x);
        factor.make(&normal.entries(program, &weights, &diagonal));
        // Predictor: a step straight towards the solution shows how much progress is possible. Corrector: aim for
        // products reduced to that extent, and compensate for the second-order error of the first step.
        let straight = at.step(program, &factor, &aim);
        let left = at.along(&straight, 1.0).mean() / at.mean();
        let (own, more) = (
            at.products(at.mean() * left * left * left),
            straight.products(0.0),
        );
        let sum = |one, other| one + other;
        aim.products = (both(&own.0, &more.0, sum), both(&own.1, &more.1, sum));
        let next = at.along(&at.step(program, &factor, &aim), SHORT_OF);
        if !next.mean().is_finite() {
            break;
        }
        at = next;
        steps += 1;
    }
    Solution {
        max: dot(&program.max, &at.prices),
        x: at.x,
        prices: at.prices,
        steps,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A factory makes two products from three limited materials. The best plan earns 3·2 + 5·6 = 36.
    #[test]
    fn it_finds_the_best_corner_and_its_prices() {
        let mut program = Program::new(vec![3.0, 5.0]);
        program.row([(0, 1.0)], 4.0);
        program.row([(1, 2.0)], 12.0);
        program.row([(0, 3.0), (1, 2.0)], 18.0);
        let found = solve(&program, 100);
        let near = |one: f64, other: f64| (one - other).abs() < 1e-5;
        assert!(near(found.x[0], 2.0) && near(found.x[1], 6.0), "{found:?}");
        assert!(
            near(found.prices[0], 0.0) && near(found.prices[1], 1.5) && near(found.prices[2], 1.0),
            "{found:?}"
        );
        assert!(near(found.max, 36.0) && found.steps < 20, "{found:?}");
    }
}
