//! A task's row: a JSON object in one line, with a value for each column. Start with [`Schema`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rebound_proto::limits::COLUMNS_MAX;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::{Cell, Column, Kind, quoted};

/// What is wrong with a row, or with the columns.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RowError {
    /// The row is no JSON object.
    #[error("is no JSON object: {0}")]
    NoObject(String),
    /// The row has a value for a column that the job lacks.
    #[error("has `{0}`, which is no column of the job")]
    Unknown(String),
    /// A value does not fit its column.
    #[error("has a value for `{0}` that is not of the kind {1}")]
    Mismatch(String, &'static str),
    /// Databases ignore the case of names, so that does not tell two columns apart.
    #[error("has two columns that are named `{0}`")]
    Twice(String),
    /// A column has no name, or a kind that this build does not know.
    #[error("has a column without a name, or of an unknown kind")]
    Unnamed,
    /// There are more than [`COLUMNS_MAX`] columns.
    #[error("has more than {COLUMNS_MAX} columns")]
    TooWide,
}

/// The columns of a job.
#[derive(Clone, Debug)]
pub struct Schema {
    pub(crate) columns: Vec<Column>,
    places: BTreeMap<String, usize>,
}

impl Schema {
    /// Checks the columns.
    pub fn new(columns: &[Column]) -> Result<Schema, RowError> {
        let mut names = BTreeSet::new();
        if columns.len() > COLUMNS_MAX {
            return Err(RowError::TooWide);
        } else if columns
            .iter()
            .any(|column| column.name.is_empty() || Kind::try_from(column.kind).is_err())
        {
            return Err(RowError::Unnamed);
        } else if let Some(second) = columns
            .iter()
            .find(|column| !names.insert(column.name.to_lowercase()))
        {
            return Err(RowError::Twice(second.name.clone()));
        }
        let places = columns
            .iter()
            .enumerate()
            .map(|(at, column)| (column.name.clone(), at));
        Ok(Schema {
            columns: columns.to_vec(),
            places: places.collect(),
        })
    }

    /// A cell for each column. An empty text is a row without values.
    pub fn cells(&self, row: &str) -> Result<Vec<Cell>, RowError> {
        let mut cells = vec![Cell::Null; self.columns.len()];
        if row.is_empty() {
            return Ok(cells);
        }
        let Members(members) =
            serde_json::from_str(row).map_err(|error| RowError::NoObject(error.to_string()))?;
        for (name, value) in members {
            let Some(&at) = self.places.get(&name) else {
                return Err(RowError::Unknown(name));
            };
            let kind = self.columns[at].kind();
            cells[at] = Cell::parse(kind, value.get()).ok_or(RowError::Mismatch(name, kind_name(kind)))?;
        }
        Ok(cells)
    }
}

/// The row with these values, each after its column's name.
pub fn to_row<'a>(values: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut row = String::from("{");
    for (name, value) in values {
        row.extend([if row.len() > 1 { "," } else { "" }, &quoted(name), ":", value]);
    }
    row + "}"
}

/// A kind's name for people, and in the HTTP API.
pub fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Text => "text",
        Kind::Boolean => "boolean",
        Kind::Integer => "integer",
        Kind::Unsigned => "unsigned",
        Kind::Float => "float",
        Kind::Json => "json",
        Kind::Date => "date",
        Kind::LocalTime => "local_time",
        Kind::Timestamp => "timestamp",
        Kind::Bytes => "bytes",
    }
}

/// The members of a JSON object in their order, with their values as they are written.
pub(crate) struct Members(pub Vec<(String, Box<RawValue>)>);

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(reader: D) -> Result<Members, D::Error> {
        reader.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = Members;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<Members, A::Error> {
        while let Some(member) = object.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
