//! Unpacks the columns that a scan needs. Each file has its own dictionary, so words get codes that hold for the whole
//! scan. Start with [`Dictionaries::load`].

use std::collections::HashMap;

use crate::InsightError;
use crate::file::Reader;
use crate::query::Dimension;
use crate::tables::Table;

/// The values of one dimension. Codes count from 0, so they can index lists.
#[derive(Default)]
pub(crate) struct Dictionary {
    codes: HashMap<String, u32>,
    pub words: Vec<String>,
    /// What stores and products are called, in the newest file that has them.
    pub names: HashMap<u32, String>,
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
#[derive(Default)]
pub(crate) struct Dictionaries(pub [Dictionary; Dimension::COUNT]);

/// Some columns of one table of one file.
#[derive(Default)]
pub(crate) struct Rows {
    /// By dimension; empty if it was not asked for.
    codes: [Vec<u32>; Dimension::COUNT],
    /// In the order in which they were asked for.
    pub numbers: Vec<Vec<u64>>,
}

impl Rows {
    #[inline]
    pub fn code(&self, dimension: Dimension, row: usize) -> u32 {
        self.codes[dimension as usize][row]
    }

    pub fn get<const N: usize>(&self, row: usize) -> [u64; N] {
        std::array::from_fn(|column| self.numbers[column][row])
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
            rows.numbers.push(file.column(table, name)?);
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
        let (mut known, mut unnamed) = (vec![None; file.words.len()], Vec::new());
        let has_names = matches!(dimension, Dimension::Store | Dimension::Product);
        let column = file.column(table, dimension.name())?;
        let code = |(row, word): (usize, &u64)| {
            *known[*word as usize].get_or_insert_with(|| {
                let code = dictionary.code(file.word(*word));
                if has_names && !dictionary.names.contains_key(&code) {
                    unnamed.push((code, row));
                }
                code
            })
        };
        let codes = column.iter().enumerate().map(code).collect();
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
