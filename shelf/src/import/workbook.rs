//! Reads the cells of workbooks (XLSX, XLS, ODS) as the text that a person sees. Start with [`read`].

use std::error::Error;
use std::io::Cursor;

use calamine::{Data, Dimensions, SheetType, SheetVisible};
use rebound_memory::{Checked, reserve};
use zip::ZipArchive;

use super::Notes;

mod format;
mod ods;
mod xls;
mod xlsx;

/// Maximum number of bytes that a workbook may have when it is unpacked.
const WORKBOOK_MAX: u128 = 2 << 30;

/// Rows that have cells, in order, with their numbers from 1.
pub type Rows = Vec<(u64, Vec<String>)>;

type Result<T> = std::result::Result<T, Box<dyn Error>>;
type Archive<'a> = ZipArchive<Checked<Cursor<&'a [u8]>>>;

/// The visible sheets of a workbook. `None`: the bytes are no workbook.
pub fn read(bytes: &[u8]) -> Option<Result<Vec<Grid>>> {
    match bytes {
        [b'P', b'K', 3, 4, ..] => Some(zipped(bytes)),
        [0xd0, 0xcf, 0x11, 0xe0, ..] => Some(xls::read(bytes)),
        _ => None,
    }
}

fn zipped(bytes: &[u8]) -> Result<Vec<Grid>> {
    let mut archive = ZipArchive::new(Checked(Cursor::new(bytes)))?;
    if archive
        .decompressed_size()
        .is_some_and(|size| size > WORKBOOK_MAX)
    {
        return Err(format!("it has more than {} GiB when it is unpacked", WORKBOOK_MAX >> 30).into());
    }
    if archive.index_for_name(ods::CONTENT).is_some() {
        ods::read(&mut archive)
    } else if archive.index_for_name("xl/workbook.bin").is_some() {
        Err("it has the format XLSB".into())
    } else {
        xlsx::read(bytes, &mut archive)
    }
}

/// The cells of one sheet.
#[derive(Default)]
pub struct Grid {
    pub name: String,
    pub rows: Rows,
    has_hidden_rows: bool,
    /// The number of the first row with text that is struck through.
    struck: Option<u64>,
}

impl Grid {
    fn new(name: &str) -> Grid {
        Grid {
            name: name.to_owned(),
            ..Grid::default()
        }
    }

    /// Where the import reads something else than a person may expect.
    pub fn notes(&self) -> Notes {
        let mut notes = Notes::default();
        if self.has_hidden_rows {
            notes.remark("The workbook has hidden or filtered rows. They count like all others.");
        }
        if let Some(line) = self.struck {
            notes.doubt(format!(
                "Text that is struck through, as in row {line}, counts like all other text. Delete what no longer holds."
            ));
        }
        notes
    }

    /// Sets a cell. Rows and columns count from 0.
    fn set(&mut self, (row, column): (u32, u32), text: String) {
        if text.is_empty() {
            return;
        }
        let (line, column) = (u64::from(row) + 1, column as usize);
        let at = self.rows.partition_point(|(above, _)| *above < line);
        if self.rows.get(at).is_none_or(|(found, _)| *found != line) {
            self.rows.insert(at, (line, Vec::new()));
        }
        let cells = &mut self.rows[at].1;
        let width = cells.len().max(column + 1);
        reserve(width * size_of::<String>());
        cells.resize(width, String::new());
        cells[column] = text;
    }

    /// Copies a merged cell into each of its rows. Only a number or a mark is also copied into each of its columns:
    /// a heading that spans the table is no value of these columns.
    fn merge(&mut self, Dimensions { start, end }: Dimensions) {
        let [first, last] = [start.0, end.0].map(|row| u64::from(row) + 1);
        let rows = &self.rows[self.rows.partition_point(|(line, _)| *line < first)..];
        let top = rows.first().filter(|(line, _)| *line == first);
        let Some(text) = top.and_then(|(_, cells)| cells.get(start.1 as usize)).cloned() else {
            return;
        };
        let is_value = text.chars().filter(|c| c.is_alphabetic()).count() <= 1;
        let right = if is_value && start.1 > 0 { end.1 } else { start.1 };
        let lines = rows
            .iter()
            .map(|(line, _)| *line)
            .take_while(|line| *line <= last);
        for line in lines.collect::<Vec<u64>>() {
            for column in (start.1..=right).take_while(|_| !text.is_empty()) {
                self.set(((line - 1) as u32, column), text.clone());
            }
        }
    }
}

fn visible(sheets: &[calamine::Sheet]) -> impl Iterator<Item = (usize, String)> {
    let all = sheets.iter().enumerate();
    all.filter(|(_, sheet)| sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible)
        .map(|(at, sheet)| (at, sheet.name.clone()))
}

/// The text of a cell with a number format of Excel. Dates become `2026-03-01`.
fn text(value: Data, format: &str) -> String {
    match value {
        Data::Empty => String::new(),
        Data::Int(number) => format::number(number as f64, format),
        Data::Float(number) => format::number(number, format),
        Data::String(text) | Data::DateTimeIso(text) | Data::DurationIso(text) => text,
        Data::Bool(is) => is.to_string(),
        Data::DateTime(time) => {
            let (year, month, day, ..) = time.to_ymd_hms_milli();
            format!("{year:04}-{month:02}-{day:02}")
        }
        Data::Error(error) => error.to_string(),
    }
}
