//! Finds the kind of a column from cells of text, whose numbers may have a decimal comma.

use super::NO_SEPARATOR;
use crate::Kind;
use crate::kinds::{Seen, is_float};

/// The cells of one column so far.
#[derive(Clone, Default)]
pub(super) struct Cells {
    seen: Seen,
    marks: Marks,
    numbers: u64,
    /// How many cells are neither a number nor empty.
    others: u64,
    /// The line of the first of those.
    first_other: Option<u64>,
}

impl Cells {
    pub fn note(&mut self, line: u64, cell: &str, separator: char) {
        let number = self.marks.note(cell, separator);
        if cell.is_empty() {
            return;
        }
        if self.seen.cell(number.as_deref().unwrap_or(cell)) {
            self.numbers += 1;
        } else {
            self.others += 1;
            self.first_other.get_or_insert(line);
        }
    }

    pub fn kind(&self) -> Kind {
        if self.marks.is_ambiguous() {
            Kind::Text
        } else {
            self.seen.kind(Kind::Text)
        }
    }

    /// Why the column is text, although most of its cells are numbers.
    pub fn doubt(&self) -> Option<String> {
        if self.kind() != Kind::Text || self.numbers <= self.others {
            return None;
        }
        Some(match self.first_other {
            Some(line) => format!("line {line} has no plain number"),
            None if self.marks.is_ambiguous() => "a point or comma may mean decimals or thousands".to_owned(),
            None => "no type of number holds them all exactly".to_owned(),
        })
    }
}

/// The decimal marks of a column's numbers, in a table whose separator leaves both open.
#[derive(Clone, Copy, Default)]
struct Marks {
    points: bool,
    commas: bool,
    /// Some number cannot be read as one with thousands, as `1.234` can.
    is_decimal: bool,
}

impl Marks {
    /// Notes a cell. Returns it with a point if it is a number with a decimal comma.
    fn note(&mut self, cell: &str, separator: char) -> Option<String> {
        let with_point = cell
            .contains(',')
            .then(|| cell.replace(',', "."))
            .filter(|number| is_float(number));
        if with_point.is_some() || (separator == ';' && is_float(cell)) {
            let (whole, decimals) = cell
                .trim_start_matches('-')
                .split_once(['.', ','])
                .unwrap_or_default();
            self.is_decimal |= decimals.len() != 3 || whole.len() > 3 || whole == "0";
            self.commas |= with_point.is_some();
        }
        self.points |= with_point.is_none() && is_float(cell);
        // Where commas separate the cells, `1,5` is rather a list.
        let is_possible = ![',', NO_SEPARATOR].contains(&separator);
        self.is_decimal |= separator != ';' && !self.commas;
        with_point.filter(|_| is_possible)
    }

    fn is_ambiguous(self) -> bool {
        (self.points && self.commas) || ((self.points || self.commas) && !self.is_decimal)
    }
}
