//! A table in which the customer says what the column names in their other imported files mean.

use std::collections::BTreeMap;

use rebound_text::error::FileError;
use rebound_text::{Row, plain_name};

use super::words::Field;

/// The word with which a table of names marks a column that is to be ignored.
const IGNORED: &str = "ignored";

/// Maps names of columns to fields. It comes from a table with the columns `column` and `field`:
///
/// ```text
/// column,field
/// Mat.,sku
/// Remarks,ignored
/// ```
///
/// One name may have several fields, for example `Nr.` in tables of products and of stores.
#[derive(Clone, Debug, Default)]
pub struct Names(BTreeMap<String, Vec<Option<Field>>>);

impl Names {
    /// True if this is the header of a table of names.
    pub fn is_header(row: &Row<'_>) -> bool {
        row.position("column").is_some() && row.position("field").is_some()
    }

    /// Adds a row of a table of names.
    ///
    /// # Errors
    ///
    /// If the field does not exist.
    pub fn add(&mut self, header: &Row<'_>, row: &Row<'_>) -> Result<(), FileError> {
        let cell = |name| header.position(name).map(|at| row.get(at)).unwrap_or_default();
        let field = match cell("field") {
            IGNORED => None,
            name => {
                let known = Field::all().into_iter().find(|field| field.name() == name);
                Some(known.ok_or_else(|| {
                    let names: Vec<&str> = Field::all().into_iter().map(Field::name).collect();
                    let fix = format!("write {IGNORED} or one of {}", names.join(", "));
                    row.error("field", format!("`{name}` is not a field"), fix)
                })?)
            }
        };
        self.0.entry(key(cell("column"))).or_default().push(field);
        Ok(())
    }

    /// The fields that the table gives for a column; `None` stands for `ignored`. Empty: the table lacks the column.
    pub fn get(&self, column: &str) -> Vec<Option<Field>> {
        self.0.get(&key(column)).cloned().unwrap_or_default()
    }
}

fn key(column: &str) -> String {
    plain_name(column).to_lowercase()
}
