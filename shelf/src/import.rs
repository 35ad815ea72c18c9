//! Imports customers' files into a catalogue. Start with [`read`], then [`Catalogue::with`].
//!
//! A file may be a CSV or other text table, a workbook (XLSX) or a planogram (`.psa`). It passes these modules:
//!
//! 1. `file` turns its bytes into tables of text.
//! 2. `columns` finds out what a table is about, and which column is which field. `words` has the names that customers
//!    use, and `names` those that one customer has added.
//! 3. `cells` reads numbers, days and so on, and `lists` makes products, stores and rules of them.
//! 4. `reader` runs these steps on each table.
//! 5. `update` puts the lists into a catalogue, and `checks` finds references to things that it lacks.
//!
//! [`pictures`] says which files and URLs show which product.

use std::collections::{BTreeMap, BTreeSet};

use rebound_text::error::FileError;
use serde::Serialize;

use crate::catalogue::{Catalogue, Scope};
use reader::Reader;

mod cells;
mod checks;
mod columns;
mod date;
mod file;
mod lists;
mod names;
pub mod pictures;
mod psa;
mod reader;
#[cfg(test)]
mod tests;
mod update;
mod words;

pub use checks::Warning;
pub use words::{Field, Kind};

/// A file that a customer has given us.
#[derive(Clone, Debug)]
pub struct File {
    /// The file's name, for errors and reports. A planogram (`.psa`) without a name of its own is named after the file.
    pub name: String,
    pub bytes: Vec<u8>,
}

/// What is in customers' files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Import {
    /// The kinds of tables that the files have.
    pub kinds: BTreeSet<Kind>,
    /// The imported lists. A list is empty unless its kind is in `kinds`.
    pub lists: Catalogue,
    /// How each table was understood, except for tables that explain column names. People should read this, because a
    /// column may be ignored.
    pub tables: Vec<TableReport>,
    /// The files and URLs that the lists of products name, in the order of their rows. The caller reads them.
    pub pictures: Vec<pictures::Named>,
    /// Which stores use which planograms; empty: no file says it.
    users: BTreeSet<(Scope, String)>,
    /// Maps the barcode numbers in `.psa` planogram files to the customer's product numbers.
    numbers: BTreeMap<String, String>,
}

/// How a table was understood.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TableReport {
    /// The file's name, plus the sheet's name if the file has several sheets.
    pub table: String,
    /// What the table is about. `None` if the import did not recognise the sheet's content, and skipped the sheet.
    pub kind: Option<Kind>,
    pub rows: usize,
    pub columns: Vec<ColumnReport>,
    /// Further notes for the user about how the table was read, in whole sentences.
    pub remarks: Vec<String>,
}

/// How a column was understood.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ColumnReport {
    /// The column's name in the file.
    pub column: String,
    /// `None`: the column is ignored.
    pub field: Option<Field>,
}

/// Reads customers' files, in any order.
///
/// # Errors
///
/// What is wrong, where, and how to fix it: at most the first 20 errors.
pub fn read(files: &[File]) -> Result<Import, Vec<FileError>> {
    let mut reader = Reader::default();
    let mut tables = Vec::new();
    for file in files {
        match file::sheets(file) {
            Ok(sheets) => tables.push((file, sheets)),
            Err(error) => reader.errors.push(error),
        }
    }
    for (_, sheets) in &tables {
        sheets.iter().for_each(|sheet| reader.read_names(sheet));
    }
    for (file, sheets) in &tables {
        reader.read_file(&file.name, sheets);
    }
    reader.finish()
}
