//! Runs the steps of an import on the tables of all files. Start with [`Reader`].

use std::cell::RefCell;

use rebound_text::Row;
use rebound_text::error::FileError;

use super::cells::Cells;
use super::columns::{Column, Columns};
use super::file::Sheet;
use super::lists::Lists;
use super::names::Names;
use super::pictures::{self, Named};
use super::words::Kind;
use super::{ColumnReport, Import, TableReport, psa};

/// Maximum number of errors that are reported at once.
const ERRORS_MAX: usize = 20;

/// What files must have at least.
const NEEDED: &str = "products need the columns `sku` and `name`; stores need `store`; must-stock products need `sku` \
     and `store`, `channel` or `min_facings`; prices need `sku` and `price`; planograms need `planogram`, `shelf`, \
     `position` and `sku`; targets need `category`, `brand` and `facing_share`; displays need `displays` and `store`, \
     `chain`, `channel`, `brand` or `from`";

/// What the files have said so far.
#[derive(Default)]
pub struct Reader {
    pub errors: Vec<FileError>,
    names: Names,
    lists: Lists,
    import: Import,
}

impl Reader {
    /// Reads the sheet if it is a table of names, which maps the customer's column names to fields. Read all such
    /// tables before any other table.
    pub fn read_names(&mut self, sheet: &Sheet) {
        let Some(table) = sheet.table(Names::is_header) else {
            return;
        };
        let header = table.first.clone();
        for row in table {
            let added = row.and_then(|row| self.names.add(&header, &row));
            self.errors.extend(added.err());
        }
    }

    /// Reads all other tables of a file.
    pub fn read_file(&mut self, file: &str, sheets: &[Sheet]) {
        let mut unknown = Vec::new();
        for sheet in sheets {
            if !self.read_sheet(sheet) {
                unknown.push(sheet);
            }
        }
        // Skip unknown sheets: workbooks often have sheets with notes. But if all sheets are unknown, one of them must
        // be the table that the customer means, so report an error.
        if unknown.len() < sheets.len() {
            unknown
                .into_iter()
                .for_each(|sheet| self.report(sheet, None, 0, &[]));
            return;
        }
        let similar = unknown.into_iter().find_map(|sheet| self.columns(sheet));
        let missing = similar.and_then(|(header, columns)| columns.check(&header).err());
        let nothing = || FileError::whole(file, "has no table with known columns", NEEDED);
        self.errors.push(missing.unwrap_or_else(nothing));
    }

    /// Reads a sheet. False: it has no known table.
    fn read_sheet(&mut self, sheet: &Sheet) -> bool {
        if sheet.table(Names::is_header).is_some() {
            return true;
        }
        if let Some(text) = sheet.text().filter(|text| psa::is_psa(text)) {
            let read = self.read_psa(sheet, text);
            self.errors.extend(read.err());
            return true;
        }
        let Some((header, columns)) = self.columns(sheet).filter(|(_, columns)| columns.is_sure) else {
            return false;
        };
        match columns.check(&header) {
            Ok(()) => self.read_table(sheet, &header, &columns),
            Err(error) => self.errors.push(error),
        }
        true
    }

    /// Finds the header of a sheet: the row with the most known columns. Rows that identify the table's kind are
    /// preferred.
    fn columns<'a>(&self, sheet: &'a Sheet) -> Option<(Row<'a>, Columns)> {
        let best: RefCell<Option<(Row<'a>, Columns)>> = RefCell::new(None);
        let rank = |columns: &Columns| (columns.is_sure, columns.known());
        // The closure always returns false, so that it sees every row that may be the header.
        sheet.table(|row| {
            let columns = Columns::of(row, &self.names);
            let mut best = best.borrow_mut();
            let before = best.as_ref().map(|(_, columns)| rank(columns));
            if let Some(columns) = columns.filter(|columns| Some(rank(columns)) > before) {
                *best = Some((row.clone(), columns));
            }
            false
        });
        best.into_inner()
    }

    fn read_table(&mut self, sheet: &Sheet, header: &Row<'_>, columns: &Columns) {
        let is_header = |row: &Row<'_>| row.line == header.line && row.cells().eq(header.cells());
        let Some(table) = sheet.table(is_header) else {
            return;
        };
        self.lists.start(&sheet.name, columns);
        let mut rows = 0;
        for row in table {
            let added = row.and_then(|row| self.read_row(sheet, &Cells { row: &row, columns }));
            self.errors.extend(added.err());
            if self.errors.len() >= ERRORS_MAX {
                return;
            }
            rows += 1;
        }
        self.report(sheet, Some(columns.kind), rows, &columns.all);
    }

    fn read_row(&mut self, sheet: &Sheet, cells: &Cells<'_>) -> Result<(), FileError> {
        self.lists.add(cells)?;
        for picture in pictures::in_row(cells) {
            self.import.pictures.push(Named {
                sku: cells.product()?,
                list: sheet.file.clone(),
                picture: picture.to_owned(),
            });
        }
        Ok(())
    }

    fn read_psa(&mut self, sheet: &Sheet, text: &str) -> Result<(), FileError> {
        let psa = psa::read(&sheet.name, text)?;
        let file = sheet.name.rsplit(['/', '\\']).next().unwrap_or_default();
        let name = match psa.name.as_str() {
            "" => file.rsplit_once('.').map_or(file, |(stem, _)| stem),
            name => name,
        };
        self.report(sheet, Some(Kind::Planograms), psa.places.len(), &[]);
        if psa.left_out > 0 {
            let remark = format!(
                "Products that do not stand on a shelf were left out: {}.",
                psa.left_out
            );
            if let Some(table) = self.import.tables.last_mut() {
                table.remarks.push(remark);
            }
        }
        self.import.numbers.extend(psa.numbers);
        self.lists.add_planogram(&sheet.name, name, psa.places)
    }

    fn report(&mut self, sheet: &Sheet, kind: Option<Kind>, rows: usize, columns: &[Column]) {
        let columns = columns.iter().filter(|column| !column.name.is_empty());
        let windows = "The text was read as Windows-1252, because it is not Unicode.";
        self.import.kinds.extend(kind);
        self.import.tables.push(TableReport {
            table: sheet.name.clone(),
            kind,
            rows,
            columns: columns
                .map(|column| ColumnReport {
                    column: column.name.clone(),
                    field: column.field,
                })
                .collect(),
            remarks: sheet.is_windows.then(|| windows.to_owned()).into_iter().collect(),
        });
    }

    /// The import, or the first errors.
    pub fn finish(mut self) -> Result<Import, Vec<FileError>> {
        if !self.errors.is_empty() {
            self.errors.truncate(ERRORS_MAX);
            return Err(self.errors);
        }
        let (lists, users) = self.lists.finish().map_err(|error| vec![error])?;
        Ok(Import {
            lists,
            users,
            ..self.import
        })
    }
}
