//! Linear programs: maximise `gain·x`, where each row has an upper limit and no `x` is negative.

use std::ops::Range;

use super::factor::Shape;

/// A linear program with sparse rows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program {
    /// How much one unit of each unknown adds to the value that the program maximises.
    pub gain: Vec<f64>,
    /// Upper limit of each row of the program.
    pub max: Vec<f64>,
    ends: Vec<usize>,
    columns: Vec<u32>,
    factors: Vec<f64>,
}

impl Program {
    /// Creates a linear program without rows.
    pub fn new(gain: Vec<f64>) -> Program {
        Program {
            gain,
            ..Program::default()
        }
    }

    /// Adds the row `sum of factor × unknown ≤ max`. Each unknown may occur only once.
    pub fn row(&mut self, parts: impl IntoIterator<Item = (u32, f64)>, max: f64) {
        for (column, factor) in parts {
            self.columns.push(column);
            self.factors.push(factor);
        }
        self.ends.push(self.columns.len());
        self.max.push(max);
    }

    fn span(&self, row: usize) -> Range<usize> {
        let from = row.checked_sub(1).map_or(0, |before| self.ends[before]);
        from..self.ends[row]
    }

    fn parts(&self, row: usize) -> impl Iterator<Item = (usize, f64)> {
        let span = self.span(row);
        let columns = self.columns[span.clone()].iter().map(|column| *column as usize);
        columns.zip(self.factors[span].iter().copied())
    }

    /// The value of each row, for these values `x` of the unknowns.
    pub fn rows(&self, x: &[f64]) -> Vec<f64> {
        let row = |row| self.parts(row).map(|(column, factor)| factor * x[column]).sum();
        (0..self.max.len()).map(row).collect()
    }

    /// For each unknown, the sum of factor × price over all rows: the price of what one unit of the unknown uses of the
    /// rows' limits.
    pub fn columns(&self, prices: &[f64]) -> Vec<f64> {
        let mut all = vec![0.0; self.gain.len()];
        for (row, price) in prices.iter().enumerate() {
            self.parts(row)
                .for_each(|(column, factor)| all[column] += factor * price);
        }
        all
    }
}

/// The matrix that each iteration of the solver factors: `rowsᵀ·weights·rows` plus a diagonal.
#[derive(Debug)]
pub struct Normal {
    /// Positions of the matrix's entries.
    pub shape: Shape,
    /// For each pair of entries that [`pairs`] yields for the program's rows: where their product is added to the
    /// matrix, as an index into `shape.rows`.
    places: Vec<u32>,
}

/// All pairs of entries in one row of the program. Each item has the two positions within that row, then the column and
/// row in [`Normal`]'s matrix to which their product is added. The matrix is symmetric, so pairs below its diagonal are
/// left out.
fn pairs(columns: &[u32]) -> impl Iterator<Item = (usize, usize, u32, u32)> {
    let all = (0..columns.len()).flat_map(|one| (0..columns.len()).map(move |other| (one, other)));
    let placed = all.map(|(one, other)| (one, other, columns[one], columns[other]));
    placed.filter(|(_, _, column, row)| row <= column)
}

impl Normal {
    /// Determines the matrix's shape.
    pub fn new(program: &Program) -> Normal {
        let count = program.gain.len();
        let rows = || (0..program.max.len()).map(|row| &program.columns[program.span(row)]);
        let met = rows().flat_map(|columns| pairs(columns).map(|(_, _, column, row)| (column, row)));
        let mut entries: Vec<(u32, u32)> = met.chain((0..count as u32).map(|one| (one, one))).collect();
        entries.sort_unstable();
        entries.dedup();
        let column = |column: usize| entries.partition_point(|entry| (entry.0 as usize) < column);
        let starts: Vec<usize> = (0..=count).map(column).collect();
        let place = |column: u32, row: u32| {
            let from = starts[column as usize];
            let own = &entries[from..starts[column as usize + 1]];
            (from + own.partition_point(|entry| entry.1 < row)) as u32
        };
        let places = rows().flat_map(|columns| pairs(columns).map(|(_, _, column, row)| place(column, row)));
        Normal {
            places: places.collect(),
            shape: Shape {
                rows: entries.iter().map(|(_, row)| *row).collect(),
                starts,
            },
        }
    }

    /// Computes the matrix's entries.
    pub fn entries(&self, program: &Program, weights: &[f64], diagonal: &[f64]) -> Vec<f64> {
        let mut all = vec![0.0; self.shape.rows.len()];
        let mut places = self.places.iter();
        for (row, weight) in weights.iter().enumerate() {
            let span = program.span(row);
            let factors = &program.factors[span.clone()];
            for ((one, other, ..), place) in pairs(&program.columns[span]).zip(&mut places) {
                all[*place as usize] += weight * factors[one] * factors[other];
            }
        }
        // The diagonal is the last entry of each column.
        for (end, own) in self.shape.starts[1..].iter().zip(diagonal) {
            all[end - 1] += own;
        }
        all
    }
}
