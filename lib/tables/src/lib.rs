//! Tables whose rows are tasks. [`Table`] reads CSV, JSON Lines and Parquet row by row, so memory does not grow with a
//! table. [`Part`] writes results as Parquet.
//!
//! A value is always JSON text, such as `"a cat"`, `0.5` or `null`. So no digit changes on its way to the model.

mod cell;
mod csv;
mod json;
mod kinds;
mod parquet_in;
mod part;
mod row;
mod text;

use std::path::{Path, PathBuf};

pub use cell::Cell;
pub use part::{Outcome, Part, name_in_part};
pub use rebound_proto::v1::Column;
pub use rebound_proto::v1::column::Kind;
use rebound_text::error::FileError;
pub use row::{RowError, Schema, kind_name, to_row};

/// The value of a cell that is empty.
pub const NULL: &str = "null";

/// How a table is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Cells with `,`, `;`, `|` or tabs between them, below a header.
    Csv,
    /// One object for each row: one after the other, or in an array.
    Json,
    /// Apache Parquet.
    Parquet,
}

impl Format {
    /// The format that a file's name tells. Text may be compressed, and its name then ends with `.gz` or `.zst`.
    pub fn of_name(name: &str) -> Option<Format> {
        let name = name.to_ascii_lowercase();
        let plain = name.trim_end_matches(".gz").trim_end_matches(".zst");
        match plain.rsplit_once('.')?.1 {
            "csv" | "tsv" => Some(Format::Csv),
            "jsonl" | "ndjson" => Some(Format::Json),
            "parquet" | "pq" => Some(Format::Parquet),
            _ => None,
        }
    }
}

/// Takes a row: its line in a text file or else its number, both from 1, and a value for each column.
type Take<'a, E> = dyn FnMut(u64, &[String]) -> Result<(), E> + 'a;

/// A table in a file.
#[derive(Debug)]
pub struct Table {
    /// Its columns, in their order.
    pub columns: Vec<Column>,
    /// What its author may have meant otherwise than it is read.
    pub warnings: Vec<String>,
    name: String,
    path: PathBuf,
    layout: Layout,
}

#[derive(Debug)]
enum Layout {
    Csv(csv::Dialect),
    Json,
    Parquet,
}

impl Table {
    /// Finds the columns and their kinds. For that it reads all of a text file. Errors call the file `name`.
    pub fn open(name: &str, path: &Path, format: Format) -> Result<Table, FileError> {
        let (columns, layout, warnings) = match format {
            Format::Csv => {
                let (columns, dialect, warnings) = csv::open(name, path)?;
                (columns, Layout::Csv(dialect), warnings)
            }
            Format::Json => (json::columns(name, path)?, Layout::Json, Vec::new()),
            Format::Parquet => (parquet_in::columns(name, path)?, Layout::Parquet, Vec::new()),
        };
        Schema::new(&columns)
            .map_err(|why| FileError::whole(name, why.to_string(), "rename or remove columns"))?;
        Ok(Table {
            columns,
            warnings,
            name: name.to_owned(),
            path: path.to_owned(),
            layout,
        })
    }

    /// Gives each row to `take`: its line in a text file or else its number, both from 1, and a value for each column.
    pub fn read<E: From<FileError>>(
        &self,
        mut take: impl FnMut(u64, &[String]) -> Result<(), E>,
    ) -> Result<(), E> {
        match &self.layout {
            Layout::Csv(dialect) => csv::read(self, dialect, &mut take),
            Layout::Json => json::read(self, &mut take),
            Layout::Parquet => parquet_in::read(self, &mut take),
        }
    }
}

/// The first 64 KiB of a text file or a little less, whatever its encoding and compression. `None` if it is no text.
pub fn beginning(path: &Path) -> Option<String> {
    text::beginning(path).ok().filter(|text| !text.contains('\0'))
}

/// Adds the columns of a further table to `all`. A column gets a kind that holds the values of both.
pub fn merge(all: &mut Vec<Column>, more: &[Column]) {
    for column in more {
        match all.iter_mut().find(|known| known.name == column.name) {
            Some(known) => known.set_kind(match (known.kind(), column.kind()) {
                (one, other) if one == other => one,
                (Kind::Integer, Kind::Float) | (Kind::Float, Kind::Integer) => Kind::Float,
                _ => Kind::Json,
            }),
            None => all.push(column.clone()),
        }
    }
}

/// A column with this name and kind.
pub fn column(name: &str, kind: Kind) -> Column {
    Column {
        name: name.to_owned(),
        kind: kind.into(),
    }
}

/// A text as a value.
pub fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests;
