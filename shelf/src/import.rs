//! Imports customers' files into a catalogue. Start with [`Draft::new`], which calls [`read_into`] and [`Catalogue::with`].
//!
//! A file may be a CSV or other text table, a workbook (XLSX, XLS, ODS) or planograms (`.psa`). `reader` takes it through
//! these steps:
//!
//! | step | modules |
//! |---|---|
//! | bytes become rows of text | `file`, `encoding`, `workbook`, `psa` |
//! | which list is it, and which column is which field? | `table`, `columns`, `matrix`; their names are in `words`, `vocabulary` and the customer's `names` |
//! | what does the table as a whole say? | `scope`, `pivot`, `conventions` |
//! | rows become products, stores and rules | `rows`, `noise`, `cells`, `date`, `money`, `known`, `lists`, `duplicates` |
//! | the lists go into a catalogue | `update`, `checks` |
//!
//! The import never guesses in silence. What a file shows clearly gets a remark. What is only likely gets a doubt, which a
//! person should confirm. The rest is an error.
//!
//! [`pictures`] says which files and URLs show which product. [`people`] reads whom to invite.

use std::collections::{BTreeMap, BTreeSet};

use rebound_text::error::FileError;
use serde::Serialize;

use crate::catalogue::{Catalogue, Scope};

mod cells;
mod checks;
mod columns;
mod conventions;
mod date;
mod draft;
mod duplicates;
mod encoding;
mod file;
mod known;
mod lists;
mod matrix;
mod money;
mod names;
mod noise;
pub mod people;
pub mod pictures;
mod pivot;
mod psa;
mod reader;
mod rows;
mod scope;
mod table;
#[cfg(test)]
mod tests;
mod update;
mod vocabulary;
mod words;
mod workbook;

pub(crate) use cells::is_placeholder;
pub use checks::{Warning, check};
pub use date::DateOrder;
pub use draft::Draft;
pub use encoding_rs::Encoding;
pub(crate) use words::SCOPE_FIELDS;
pub use words::{Field, Kind};

/// Maximum number of bad rows that an import lists. It counts all.
pub const BAD_ROWS_MAX: usize = 10_000;

/// What the user says about all files of an import. The import finds out what is not given.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The list that each table is.
    pub kind: Option<Kind>,
    /// The encoding of text that is not Unicode.
    pub encoding: Option<&'static Encoding>,
    pub dates: Option<DateOrder>,
    pub empty_cells: Option<EmptyCells>,
    /// True if shelf 1 is the lowest in tables of planograms.
    pub shelves_from_bottom: bool,
}

/// What an empty cell means in a column that groups rows, such as that of the stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EmptyCells {
    /// The same as the cell above, as in a pivot table.
    Above,
    /// Nothing, so a rule is for all stores.
    Empty,
}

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
    /// The rows that were left out. The lists are only complete if there are none.
    pub bad_rows: BadRows,
    /// What a person should look at before the import is written. [`Catalogue::with`] passes them on.
    pub warnings: Vec<Warning>,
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

/// Rows that cannot be read, or that contradict each other.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BadRows {
    /// What is wrong with the first [`BAD_ROWS_MAX`].
    pub errors: Vec<FileError>,
    pub count: usize,
}

impl BadRows {
    fn add(&mut self, error: FileError) {
        rebound_memory::checkpoint();
        self.count += 1;
        if self.errors.len() < BAD_ROWS_MAX {
            self.errors.push(error);
        }
    }
}

/// What the import has to say about a table, in whole sentences.
#[derive(Clone, Debug, Default)]
struct Notes {
    remarks: Vec<String>,
    doubts: Vec<String>,
}

impl Notes {
    fn remark(&mut self, text: impl Into<String>) {
        self.remarks.push(text.into());
    }

    fn doubt(&mut self, text: impl Into<String>) {
        self.doubts.push(text.into());
    }
}

/// Reads customers' files, in any order. They may refer to the products and stores of `catalogue`.
///
/// # Errors
///
/// If a whole file or table cannot be read: what is wrong, where, and how to fix it. Any bad rows follow.
pub fn read_into(catalogue: &Catalogue, files: &[File], options: Options) -> Result<Import, Vec<FileError>> {
    reader::read(catalogue, files, options)
}

/// Reads the files of a new catalogue, all of whose rows must be right.
///
/// # Errors
///
/// What is wrong, where, and how to fix it.
pub fn read(files: &[File]) -> Result<Import, Vec<FileError>> {
    let import = read_into(&Catalogue::default(), files, Options::default())?;
    if import.bad_rows.count > 0 {
        return Err(import.bad_rows.errors);
    }
    Ok(import)
}
