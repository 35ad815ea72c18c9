//! Runs the steps of an import on the tables of all files. Start with [`read`].
//!
//! Products and stores come first, because they show what the other tables mean.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use rebound_memory::within;
use rebound_text::error::FileError;

use super::duplicates::merge_by_barcode;
use super::file::{self, Sheet};
use super::known::{Known, Numbers};
use super::lists::{Lists, Source};
use super::names::Names;
use super::rows::Rows;
use super::table::Table;
use super::vocabulary::{BOTTOM, has_word};
use super::words::{Field, Kind, SCOPE_FIELDS};
use super::{ColumnReport, File, Import, Notes, Options, TableReport, Warning, psa, scope};
use crate::catalogue::{Catalogue, DisplayRule};

/// A table with fewer known columns gets no advice on which column it lacks.
const KNOWN_LEAST: usize = 2;

/// Bytes of memory that the cells of all files may take, and how many more for each byte of the files. So a small file
/// that swells is refused early, however much memory is free.
const CELLS_BYTES_MAX: usize = 512 << 20;
const CELLS_BYTES_PER_BYTE: usize = 32;

const NO_TABLE: &str = "has no table with known columns";
/// What files must have at least.
const NEEDED: &str = "products need the columns `sku` and `name`; stores need `store`; must-stock products need `sku` \
     and `store`, `channel` or `min_facings`; prices need `sku` and `price`; planograms need `shelf`, \
     `position` and `sku`; targets need `category`, `brand` and `facing_share`; displays need `displays` and `store`, \
     `chain`, `channel`, `brand` or `from`; `--as` names the kind of a list with fewer columns";

/// What the files have said so far.
struct Reader<'a> {
    old: &'a Catalogue,
    options: Options,
    /// The sheets of all files. Reports and errors come in their order.
    sheets: &'a [Sheet],
    names: Names,
    lists: Lists,
    import: Import,
    /// The report on each of [`Lists::tables`].
    reports: Vec<TableReport>,
    /// The positions of the sheets that were understood.
    understood: BTreeSet<usize>,
    errors: Vec<FileError>,
}

/// The sheets of all files, and why some files have none. Fails if they take more than `max` bytes together.
pub fn open(files: &[File], options: Options, max: usize) -> Result<(Vec<Sheet>, Vec<FileError>), FileError> {
    let mut name = "";
    let opened = within(max, || {
        let (mut sheets, mut errors) = (Vec::new(), Vec::new());
        for file in files {
            name = file.name.as_str();
            match file::sheets(file, options.encoding) {
                Ok(found) if found.is_empty() => errors.push(FileError::whole(name, NO_TABLE, NEEDED)),
                Ok(found) => sheets.extend(found),
                Err(error) => errors.push(error),
            }
        }
        (sheets, errors)
    });
    opened.ok_or_else(|| {
        let problem = format!(
            "with this file, the import's cells need more than {} MiB of memory",
            max >> 20
        );
        let fix = "delete unused sheets and cells far from the table, or save the table as CSV";
        FileError::whole(name, problem, fix)
    })
}

pub fn read(old: &Catalogue, files: &[File], options: Options) -> Result<Import, Vec<FileError>> {
    let bytes: usize = files.iter().map(|file| file.bytes.len()).sum();
    let max = CELLS_BYTES_MAX + CELLS_BYTES_PER_BYTE * bytes;
    let (sheets, errors) = open(files, options, max).map_err(|error| vec![error])?;
    let mut reader = Reader {
        old,
        options,
        sheets: &sheets,
        names: Names::default(),
        lists: Lists::default(),
        import: Import::default(),
        reports: Vec::new(),
        understood: BTreeSet::new(),
        errors,
    };
    sheets.iter().for_each(|sheet| reader.read_names(sheet));
    sheets.iter().for_each(|sheet| reader.read_psa(sheet));
    let open = sheets.iter().filter(|sheet| !reader.is_understood(sheet));
    let tables = open.filter_map(|sheet| Table::find(sheet, &reader.names, options.kind));
    let others = reader.read_master_lists(tables.collect());
    let (mut products, stores) = reader.lists.take_master_lists(&mut reader.import.bad_rows);
    reader
        .import
        .warnings
        .extend(merge_by_barcode(&mut products, old));
    let is_new = |kind| reader.import.kinds.contains(&kind);
    let known = Known::new(
        if is_new(Kind::Products) {
            &products
        } else {
            &old.products
        },
        if is_new(Kind::Stores) {
            &stores
        } else {
            &old.stores
        },
    );
    reader.read_rules(others, &known);
    let mut import = reader.finish()?;
    let numbers = Numbers::of_products(products.iter());
    import.pictures.retain_mut(|named| {
        named
            .sku
            .strip_prefix(DisplayRule::MATERIAL)
            .is_some_and(|name| !name.is_empty())
            || numbers
                .find(&named.sku)
                .map(|sku| sku.clone_into(&mut named.sku))
                .is_some()
    });
    (import.lists.products, import.lists.stores) = (products, stores);
    Ok(import)
}

impl<'a> Reader<'a> {
    fn position(&self, sheet: &Sheet) -> usize {
        let at = self.sheets.iter().position(|one| std::ptr::eq(one, sheet));
        at.unwrap_or_default()
    }

    fn is_understood(&self, sheet: &Sheet) -> bool {
        self.understood.contains(&self.position(sheet))
    }

    /// Reads the sheet if it is a table of names, which maps the customer's column names to fields.
    fn read_names(&mut self, sheet: &Sheet) {
        let Some(table) = sheet.table(Names::is_header) else {
            return;
        };
        self.understood.insert(self.position(sheet));
        let header = table.first.clone();
        for row in table {
            let added = row.and_then(|row| self.names.add(&header, &row));
            self.errors.extend(added.err());
        }
    }

    /// Reads the sheet if it is a `.psa` file.
    fn read_psa(&mut self, sheet: &Sheet) {
        let Some(text) = sheet.text().filter(|text| psa::is_psa(text)) else {
            return;
        };
        self.understood.insert(self.position(sheet));
        let psa = match psa::read(&sheet.name, text, sheet.stem()) {
            Ok(psa) => psa,
            Err(error) => return self.errors.push(error),
        };
        let mut notes = sheet.notes.clone();
        if psa.left_out > 0 {
            notes.remark(format!(
                "Products that do not stand on a shelf were left out: {}.",
                psa.left_out
            ));
        }
        self.lists.tables.push(Source {
            name: sheet.name.clone(),
            ..Source::default()
        });
        let places = psa.planograms.iter().map(|one| one.places.len()).sum();
        psa.planograms
            .into_iter()
            .for_each(|one| self.lists.add_planogram(one));
        self.errors
            .extend(self.lists.check_size(&sheet.name, Kind::Planograms).err());
        self.import.numbers.extend(psa.numbers);
        self.import.kinds.insert(Kind::Planograms);
        self.report(sheet, Kind::Planograms, places, Vec::new(), notes);
    }

    /// Reads the lists of products and stores, and returns the other tables.
    fn read_master_lists(&mut self, tables: Vec<Table<'a>>) -> Vec<Table<'a>> {
        let has_sure: BTreeSet<&str> = tables
            .iter()
            .filter(|table| table.columns.is_sure)
            .map(|table| table.sheet.file.as_str())
            .collect();
        let is_alone = |table: &Table<'_>| !has_sure.contains(table.sheet.file.as_str());
        let (mut lists, mut others): (Vec<_>, Vec<_>) = tables
            .into_iter()
            .partition(|table| table.is_master_list() || is_alone(table));
        // A table that may be another list is judged by the richer ones.
        lists.sort_by_key(|table| {
            let columns = &table.columns;
            (
                !columns.is_sure,
                columns.unknown().next().is_some(),
                Reverse(columns.known()),
            )
        });
        for table in lists {
            for table in self.settle_master_list(table) {
                if table.is_master_list() {
                    let known = Known::replacing(self.old);
                    self.read_table(table, &[], &known);
                } else {
                    others.push(table);
                }
            }
        }
        others
    }

    /// Settles what a table is, by the products and stores that are known so far.
    fn settle_master_list(&mut self, mut table: Table<'a>) -> Vec<Table<'a>> {
        let (products, stores) = (&self.lists.products, &self.lists.stores);
        let old_products = self.old.products.iter().filter(|_| products.is_empty());
        let old_stores = self.old.stores.iter().filter(|_| stores.is_empty());
        let known = Known::new(
            products.iter().map(|row| &row.item).chain(old_products),
            stores.iter().map(|row| &row.item).chain(old_stores),
        );
        let at = self.position(table.sheet);
        if !table.columns.is_sure && self.options.kind.is_none() && !table.has_matrix(&self.names, &known) {
            table.assume_stores(&self.names, &known);
        }
        let settled = table.settle(&self.names, &known, self.options.kind);
        settled.unwrap_or_else(|error| {
            self.understood.insert(at);
            self.errors.push(error);
            Vec::new()
        })
    }

    /// Reads all other tables, and reports the sheets that have none.
    fn read_rules(&mut self, tables: Vec<Table<'a>>, known: &Known<'_>) {
        let (names, chosen) = (&self.names, self.options.kind);
        let tables = tables
            .into_iter()
            .map(|table| table.or_matrix(names, known, chosen));
        let (mut sure, unsure): (Vec<_>, Vec<_>) = tables.partition(|table| table.columns.is_sure);
        for sheet in self.sheets.iter().filter(|sheet| !self.is_understood(sheet)) {
            if !sure.iter().any(|table| std::ptr::eq(table.sheet, sheet)) {
                sure.extend(Table::find_matrix(sheet, names, known, chosen));
            }
        }
        sure.sort_by_key(|table| self.position(table.sheet));
        let all: Vec<(&Sheet, Kind)> = sure
            .iter()
            .map(|table| (table.sheet, table.columns.kind))
            .collect();
        for table in sure {
            let is_sibling = |(sheet, kind): &&(&Sheet, Kind)| {
                *kind == table.columns.kind && sheet.file == table.sheet.file && sheet.tab != table.sheet.tab
            };
            let siblings: Vec<&str> = all
                .iter()
                .filter(is_sibling)
                .map(|(sheet, _)| &*sheet.tab)
                .collect();
            self.read_table(table, &siblings, known);
        }
        // Workbooks often have sheets with notes. But if no sheet is understood, one must be the table that is meant.
        for file in self.sheets.chunk_by(|a, b| a.file == b.file && !a.tab.is_empty()) {
            if file.iter().any(|sheet| self.is_understood(sheet)) {
                continue;
            }
            let is_similar = |table: &&Table<'_>| {
                table.sheet.file == file[0].file && (chosen.is_some() || table.columns.known() >= KNOWN_LEAST)
            };
            let similar = unsure.iter().find(is_similar);
            let missing = similar.and_then(|table| table.columns.check(&table.header).err());
            let nothing = || FileError::whole(&file[0].file, NO_TABLE, NEEDED);
            self.errors.push(missing.unwrap_or_else(nothing));
        }
    }

    fn read_table(&mut self, mut table: Table<'_>, siblings: &[&str], known: &Known<'_>) {
        self.understood.insert(self.position(table.sheet));
        if let Some(Err(error)) = table.matrix.is_none().then(|| table.columns.check(&table.header)) {
            return self.errors.push(error);
        }
        let (kind, mut notes) = (table.columns.kind, table.sheet.notes.clone());
        let scope = scope::find(&mut table, siblings, known, &mut notes);
        let is_for_all = kind.has_scope() && !table.columns.has(&SCOPE_FIELDS) && table.matrix.is_none();
        self.lists.tables.push(Source {
            name: table.sheet.name.clone(),
            ignored: if table.matrix.is_some() {
                Vec::new()
            } else {
                table.columns.ignored()
            },
            may_hide_scope: is_for_all && !scope::unknown(&table).is_empty(),
            is_bottom_up: kind == Kind::Planograms && self.is_bottom_up(&table, &mut notes),
            merged: 0,
        });
        let rows = Rows {
            table: &table,
            known,
            lists: &mut self.lists,
            import: &mut self.import,
            scope,
        };
        let tally = rows.read(self.options, &mut notes).unwrap_or_else(|error| {
            self.errors.push(error);
            Default::default()
        });
        // Only a table without any rows empties a list.
        if !tally.is_all_skipped() {
            self.import.kinds.insert(kind);
        }
        let mut columns: Vec<ColumnReport> = (table.columns.all.iter())
            .map(|column| ColumnReport {
                column: column.name.clone(),
                field: column.field,
            })
            .collect();
        if let Some(matrix) = &table.matrix {
            notes.remark(matrix.remark());
            matrix
                .columns
                .iter()
                .for_each(|(at, ..)| columns[*at].field = Some(matrix.value));
        }
        columns.retain(|column| !column.column.is_empty());
        self.report(table.sheet, kind, tally.read(), columns, notes);
    }

    /// True if shelf 1 is the lowest in a table of planograms.
    fn is_bottom_up(&self, table: &Table<'_>, notes: &mut Notes) -> bool {
        if self.options.shelves_from_bottom || has_word(BOTTOM, table.columns.name(Field::Shelf)) {
            notes.remark("Shelf 1 was taken for the lowest one.");
            return true;
        }
        let advice = "Shelf 1 was taken for the top one. If it is the lowest, add `--shelves-from-bottom`.";
        // People list shelves from the top, so numbers that count down begin at the floor.
        let shelves = table
            .columns
            .position(Field::Shelf)
            .into_iter()
            .flat_map(|at| table.values(at));
        let mut shelves: Vec<u32> = shelves.filter_map(|shelf| shelf.parse().ok()).collect();
        shelves.dedup();
        let steps =
            |step: fn(u32, u32) -> bool| shelves.windows(2).filter(|pair| step(pair[0], pair[1])).count();
        if steps(|above, below| above > below) > steps(|above, below| above < below) {
            notes.doubt(format!("The shelves count down. {advice}"));
        } else if !shelves.is_empty() {
            notes.remark(advice);
        }
        false
    }

    fn report(&mut self, sheet: &Sheet, kind: Kind, rows: usize, columns: Vec<ColumnReport>, notes: Notes) {
        let doubts = notes.doubts.into_iter().map(|doubt| Warning {
            problem: format!("{}: {doubt}", sheet.name),
            count: 1,
            examples: Vec::new(),
        });
        self.import.warnings.extend(doubts);
        self.reports.push(TableReport {
            table: sheet.name.clone(),
            kind: Some(kind),
            rows,
            columns,
            remarks: notes.remarks,
        });
    }

    /// The import without its products and stores, or the errors.
    fn finish(mut self) -> Result<Import, Vec<FileError>> {
        (self.import.lists, self.import.users) = self.lists.take_rules(&mut self.import.bad_rows);
        let sheets = self.sheets;
        let position = |name: &str| sheets.iter().position(|sheet| sheet.name == name);
        let bad_rows = &mut self.import.bad_rows.errors;
        bad_rows.sort_by_cached_key(|error| (position(&error.file), error.line));
        if !self.errors.is_empty() {
            self.errors.append(bad_rows);
            return Err(self.errors);
        }
        for (report, source) in self.reports.iter_mut().zip(&self.lists.tables) {
            // A planogram often has its rows once for each store.
            if source.merged > 0 && report.kind != Some(Kind::Planograms) {
                let remark = format!(
                    "Rows that repeat another one were merged with it: {}.",
                    source.merged
                );
                report.remarks.push(remark);
            }
        }
        let skipped = sheets.iter().filter(|sheet| !self.is_understood(sheet));
        let skipped: Vec<TableReport> = skipped
            .map(|sheet| TableReport {
                table: sheet.name.clone(),
                kind: None,
                rows: 0,
                columns: Vec::new(),
                remarks: sheet.notes.remarks.clone(),
            })
            .collect();
        self.reports.extend(skipped);
        self.reports.sort_by_cached_key(|report| position(&report.table));
        self.import.tables = self.reports;
        Ok(self.import)
    }
}
