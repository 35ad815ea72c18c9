//! Reads the rows of one table into the lists. Start with [`Rows::read`].

use std::collections::BTreeMap;

use rebound_text::Row;
use rebound_text::error::FileError;

use super::cells::{Cells, clean, is_all_stores};
use super::columns::Columns;
use super::conventions::Conventions;
use super::known::Known;
use super::lists::{Added, Lists};
use super::noise::{is_noise, subject};
use super::pictures::{self, Named};
use super::pivot::Pivot;
use super::table::Table;
use super::words::{Field, Kind, PRODUCT_FIELDS, SCOPE_FIELDS};
use super::{Import, Notes, Options};
use crate::catalogue::Scope;

/// Maximum number of lines that a note names.
const LINES_MAX: usize = 5;

/// What became of a row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Added(Added),
    /// A total or the like.
    Noise,
    /// A sentence among the rows.
    Note,
    /// It names the stores of the rows below it.
    Heading,
    Bad,
}

/// Reads a table.
pub struct Rows<'r> {
    pub table: &'r Table<'r>,
    pub known: &'r Known<'r>,
    pub lists: &'r mut Lists,
    pub import: &'r mut Import,
    /// The stores of rows that name none.
    pub scope: Option<Scope>,
}

/// The lines of a table's rows, by what became of them.
#[derive(Default)]
pub struct Tally(BTreeMap<Outcome, Vec<u64>>);

impl Rows<'_> {
    /// Reads all rows, and notes what was special about them.
    ///
    /// # Errors
    ///
    /// If a list gets too long.
    pub fn read(mut self, options: Options, notes: &mut Notes) -> Result<Tally, FileError> {
        let table = self.table;
        let conventions = Conventions::of(table, options.dates, notes);
        let mut pivot = Pivot::of(table, options.empty_cells, notes);
        // Each cell of a matrix looks up the row's other columns, so leave out the many that have no field.
        let mut columns = table.columns.clone();
        let last = columns.all.iter().rposition(|column| column.field.is_some());
        columns.all.truncate(last.map_or(0, |last| last + 1));
        let has_plain_codes = self.has_plain_codes();
        let mut tally = Tally::default();
        for row in table.rows() {
            let row = match row {
                Ok(row) => row,
                Err(error) => {
                    tally.add(Outcome::Bad, error.line);
                    self.import.bad_rows.add(error);
                    continue;
                }
            };
            let outcome = if is_noise(&row, &table.header, &columns, self.known) {
                Outcome::Noise
            } else if let Some(outcome) = self.read_lone_cell(&row, &columns, has_plain_codes) {
                outcome
            } else if let Some(given) = pivot.fill(&row) {
                self.read_row(&row, &columns, &conventions, given)
            } else {
                Outcome::Heading
            };
            tally.add(outcome, row.line);
            self.lists.check_size(&table.sheet.name, columns.kind)?;
        }
        tally.note(&columns, notes);
        Ok(tally)
    }

    /// True if the table has several columns, and nearly all its products or stores have numbers without spaces.
    fn has_plain_codes(&self) -> bool {
        let (table, columns) = (self.table, &self.table.columns);
        let at = subject(columns).iter().find_map(|field| columns.position(*field));
        let is_plain =
            |at| 2 * table.values(at).filter(|code| !code.contains(' ')).count() >= table.values(at).count();
        table.header.width() > 1 && columns.kind != Kind::Targets && at.is_some_and(is_plain)
    }

    /// Reads a row that has one cell, where a product or a store's number should be, if that is a heading or a note.
    fn read_lone_cell(&mut self, row: &Row<'_>, columns: &Columns, has_plain_codes: bool) -> Option<Outcome> {
        let mut filled = row.cells().enumerate().filter(|(_, cell)| !cell.is_empty());
        let (Some((at, text)), None) = (filled.next(), filled.next()) else {
            return None;
        };
        let (field, text) = (columns.all.get(at).and_then(|column| column.field), clean(text));
        let is_subject = field.is_some_and(|field| subject(columns).contains(&field));
        if self.known.product(&text).is_some() || field.is_some() && !is_subject {
            return None;
        }
        let may_be_heading =
            columns.kind.has_scope() && columns.has(&PRODUCT_FIELDS) && !columns.has(&SCOPE_FIELDS);
        match self.known.mentioned_in(&text) {
            Some(scope) if may_be_heading && self.table.matrix.is_none() => {
                self.scope = Some(scope);
                Some(Outcome::Heading)
            }
            Some(_) => None,
            None => {
                (has_plain_codes && text.contains(' ') && field != Some(Field::Gtin)).then_some(Outcome::Note)
            }
        }
    }

    fn read_row(
        &mut self,
        row: &Row<'_>,
        columns: &Columns,
        conventions: &Conventions,
        given: Vec<(Field, &str)>,
    ) -> Outcome {
        let scope = self.scope.clone();
        let mut given: Vec<(Field, &str)> = given;
        if let Some((field, name)) = scope
            .as_ref()
            .and_then(|scope| Some((scope.field()?, scope.name())))
            && columns
                .position(field)
                .is_none_or(|at| is_all_stores(row.get(at)))
        {
            given.push((field, name));
        }
        // A planogram that no column names is called like its sheet or file.
        if columns.kind == Kind::Planograms && !columns.has(&[Field::Planogram, Field::Store]) {
            given.push((Field::Planogram, self.table.sheet.short_name()));
        }
        let cells = Cells {
            row,
            columns,
            given: &given,
            conventions,
            known: self.known,
        };
        let Some(matrix) = &self.table.matrix else {
            let added = self.add(&cells);
            return self.outcome(added);
        };
        let mut outcome = Outcome::Added(Added::Plain);
        for (at, field, name) in &matrix.columns {
            let added = matrix.read(&cells, row.get(*at)).and_then(|value| {
                let Some(value) = value else {
                    return Ok(Added::Plain);
                };
                let mut given = [&[(*field, name.as_str())], cells.given].concat();
                given.extend((!value.is_empty()).then_some((matrix.value, value)));
                self.add(&Cells {
                    given: &given,
                    ..cells
                })
            });
            let in_its_column = |mut error: FileError| {
                if error.field == matrix.value.name() {
                    self.table.header.get(*at).clone_into(&mut error.field);
                }
                error
            };
            let added = added.map_err(in_its_column);
            outcome = outcome.max(self.outcome(added));
        }
        outcome
    }

    fn outcome(&mut self, added: Result<Added, FileError>) -> Outcome {
        added.map(Outcome::Added).unwrap_or_else(|error| {
            // A wrong product in a matrix fails in each column.
            if self.import.bad_rows.errors.last() != Some(&error) {
                self.import.bad_rows.add(error);
            }
            Outcome::Bad
        })
    }

    fn add(&mut self, cells: &Cells<'_>) -> Result<Added, FileError> {
        let added = match self.lists.add(cells)? {
            Added::ForAllStores if cells.has_placeholder(Field::Store) => Added::StoreMissing,
            added => added,
        };
        for picture in pictures::in_row(cells) {
            rebound_memory::checkpoint();
            let sku = match cells.columns.kind {
                Kind::Displays => super::lists::displays(cells)?.picture_key(),
                _ => cells.product()?,
            };
            self.import.pictures.push(Named {
                sku,
                list: self.table.sheet.file.clone(),
                picture: picture.to_owned(),
            });
        }
        Ok(added)
    }
}

impl Tally {
    fn add(&mut self, outcome: Outcome, line: u64) {
        self.0.entry(outcome).or_default().push(line);
    }

    /// How many rows were read.
    pub fn read(&self) -> usize {
        let is_read = |outcome: &Outcome| matches!(outcome, Outcome::Added(added) if *added != Added::Offer);
        let read = self.0.iter().filter(|(outcome, _)| is_read(outcome));
        read.map(|(_, lines)| lines.len()).sum()
    }

    /// True if the table has rows, but none that could be read.
    pub fn is_all_skipped(&self) -> bool {
        self.read() == 0 && !self.0.is_empty()
    }

    fn note(&self, columns: &Columns, notes: &mut Notes) {
        for (outcome, lines) in &self.0 {
            let named: Vec<String> = lines.iter().take(LINES_MAX).map(u64::to_string).collect();
            let lines = match (lines.len(), named.join(", ")) {
                (1, named) => format!("line {named}"),
                (2..=LINES_MAX, named) => format!("lines {named}"),
                (all, named) => format!("lines {named} and {} more", all - LINES_MAX),
            };
            match outcome {
                Outcome::Added(Added::ForAllStores) if columns.has(&SCOPE_FIELDS) => {
                    notes.remark(format!("Rules that name no store are for all stores: {lines}."));
                }
                Outcome::Added(Added::StoreMissing) => notes.doubt(format!(
                    "Rules with `n/a` or the like for a store are for all stores: {lines}."
                )),
                Outcome::Added(Added::Combined) => notes.remark(format!(
                    "Rules that name both a chain and a group, or the like, became one rule for each store that is in \
                     both today: {lines}."
                )),
                Outcome::Added(Added::ByBarcode) => notes.doubt(format!(
                    "Products with `n/a` or the like for a number got that of their barcode: {lines}."
                )),
                Outcome::Added(Added::Offer) => notes.doubt(format!(
                    "Offers such as `2 for 5` are no price of one pack, and were skipped: {lines}."
                )),
                Outcome::Noise => notes.remark(format!("Totals and other rows without data were skipped: {lines}.")),
                Outcome::Note => notes.doubt(format!("Rows that look like notes or headings were skipped: {lines}.")),
                Outcome::Heading => notes.remark(format!("Headings count for the rows below them: {lines}.")),
                Outcome::Added(Added::Plain | Added::ForAllStores) | Outcome::Bad => {}
            }
        }
    }
}
