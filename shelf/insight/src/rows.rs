//! Unpacks the columns that a scan needs. Each file has its own dictionary, so words get codes that hold for the whole
//! scan. Start with [`Dictionaries::load`].

use std::collections::HashMap;

use crate::InsightError;
use crate::file::{Reader, damaged};
use crate::query::Dimension;
use crate::scan::SCENES;
use crate::tables::{Table, meaning};

/// The values of one dimension. Codes count from 0, so they can index lists.
#[derive(Default)]
pub(crate) struct Dictionary {
    codes: HashMap<String, u32>,
    pub words: Vec<String>,
    /// What stores and products are called, in the newest file that has them.
    pub names: HashMap<u32, String>,
    /// False if the answer shows no names, so that none are collected.
    pub has_names: bool,
}

impl Dictionary {
    pub fn code(&mut self, word: &str) -> u32 {
        if let Some(code) = self.codes.get(word) {
            return *code;
        }
        let code = self.words.len() as u32;
        self.words.push(word.to_owned());
        self.codes.insert(word.to_owned(), code);
        code
    }
}

/// A dictionary for each dimension.
pub(crate) struct Dictionaries(pub [Dictionary; Dimension::COUNT]);

impl Default for Dictionaries {
    /// Code 0 is the unknown store or no material, and a scene's code is its number.
    fn default() -> Dictionaries {
        let mut all = Dictionaries(Default::default());
        all.0[Dimension::Store as usize].code("");
        all.0[Dimension::Material as usize].code("");
        for scene in SCENES {
            all.0[Dimension::Scene as usize].code(scene.name());
        }
        all
    }
}

/// Some columns of one table of one file.
#[derive(Default)]
pub(crate) struct Rows {
    /// By dimension; empty if it was not asked for.
    codes: [Vec<u32>; Dimension::COUNT],
    /// In the order in which they were asked for.
    numbers: Vec<Numbers>,
}

/// A column of numbers, in one of two lists. In most columns each takes one byte, and needs no decoding.
#[derive(Default)]
struct Numbers {
    small: Vec<u8>,
    large: Vec<u64>,
}

impl Rows {
    #[inline]
    pub fn code(&self, dimension: Dimension, row: usize) -> u32 {
        self.codes[dimension as usize][row]
    }

    /// For each column of numbers, a function from a row to its number.
    #[inline]
    pub fn numbers<const N: usize>(&self) -> [impl Fn(usize) -> u64; N] {
        std::array::from_fn(|column| {
            let (small, large) = (&self.numbers[column].small[..], &self.numbers[column].large[..]);
            move |row: usize| {
                small
                    .get(row)
                    .map_or_else(|| large[row], |small| u64::from(*small))
            }
        })
    }
}

impl Dictionaries {
    pub fn load(
        &mut self,
        file: &Reader<'_>,
        table: Table,
        dimensions: impl Iterator<Item = Dimension>,
        numbers: &[&str],
    ) -> Result<Rows, InsightError> {
        let mut rows = Rows::default();
        for dimension in dimensions {
            if rows.codes[dimension as usize].is_empty() {
                rows.codes[dimension as usize] = self.codes(file, table, dimension)?;
            }
        }
        for name in numbers {
            let (column, mut numbers) = (file.encoded(table, name)?, Numbers::default());
            if column.bytes.len() == column.rows {
                numbers.small = column.bytes;
            } else {
                numbers.large = column.map(|_, number| number);
            }
            rows.numbers.push(numbers);
        }
        Ok(rows)
    }

    fn codes(
        &mut self,
        file: &Reader<'_>,
        table: Table,
        dimension: Dimension,
    ) -> Result<Vec<u32>, InsightError> {
        let dictionary = &mut self.0[dimension as usize];
        let column = file.encoded(table, dimension.name())?;
        if dimension == Dimension::Own {
            let codes = ["false", "true"].map(|word| dictionary.code(word));
            return Ok(column.map(|_, flag| codes[usize::from(flag == 1)]));
        }
        let (mut known, mut unnamed, mut is_damaged) = (vec![None; file.words().len()], Vec::new(), false);
        let codes = column.map(|row, word| match known.get_mut(word as usize) {
            Some(Some(code)) => *code,
            Some(new) => {
                let code = dictionary.code(meaning(dimension.name(), file.word(word)));
                if dictionary.has_names && !dictionary.names.contains_key(&code) {
                    unnamed.push((code, row));
                }
                *new.insert(code)
            }
            None => {
                is_damaged = true;
                0
            }
        });
        if is_damaged {
            return Err(damaged(dimension.name()));
        }
        if !unnamed.is_empty() {
            let names = file.column(table, &format!("{}_name", dimension.name()))?;
            let named = unnamed
                .into_iter()
                .map(|(code, row)| (code, file.word(names[row]).to_owned()));
            dictionary.names.extend(named);
        }
        Ok(codes)
    }
}
