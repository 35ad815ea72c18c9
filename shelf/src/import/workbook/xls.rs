//! Reads workbooks of Excel 97 to 2003.
//!
//! calamine gives the values, but not their number formats, and without these 40 % would be 0.4. So this module also
//! walks the file's records, which Microsoft describes in `[MS-XLS]`.

use std::collections::BTreeMap;
use std::io::{Cursor, Read};

use calamine::{Reader, Xls};
use encoding_rs::{UTF_16LE, WINDOWS_1252};

use super::{Grid, Result, text, visible};

// The types of records.
const FORMULA: u16 = 0x0006;
const END: u16 = 0x000a;
const SHEET: u16 = 0x0085;
const NUMBERS: u16 = 0x00bd;
const STYLE: u16 = 0x00e0;
const NUMBER: u16 = 0x0203;
const ROW: u16 = 0x0208;
const SHORT_NUMBER: u16 = 0x027e;
const FORMAT: u16 = 0x041e;

/// The flag of a hidden row.
const HIDDEN: u16 = 0x20;

pub fn read(bytes: &[u8]) -> Result<Vec<Grid>> {
    let mut workbook = Xls::new(Cursor::new(bytes))?;
    let mut stream = Vec::new();
    let mut container = cfb::CompoundFile::open(Cursor::new(bytes))?;
    container.open_stream("Workbook")?.read_to_end(&mut stream)?;
    let globals = Globals::read(&stream);
    let names: Vec<_> = visible(workbook.sheets_metadata()).collect();
    let mut grids = Vec::new();
    for (at, name) in names {
        let mut grid = Grid::new(&name);
        let sheet = globals.sheets.get(at).and_then(|start| stream.get(*start..));
        let sheet = sheet.unwrap_or_default();
        let styles = styles(sheet);
        let range = workbook.worksheet_range(&name)?;
        let (top, left) = range.start().unwrap_or_default();
        for (row, column, value) in range.used_cells() {
            let place = (top + row as u32, left + column as u32);
            let format = styles.get(&place).and_then(|style| globals.format(*style));
            grid.set(place, text(value.clone(), format.unwrap_or_default()))?;
        }
        for range in workbook.merge_cells_by_sheet_name(&name)? {
            grid.merge(range)?;
        }
        grid.has_hidden_rows = records(sheet).any(|(kind, data)| kind == ROW && word(data, 12) & HIDDEN != 0);
        grids.push(grid);
    }
    Ok(grids)
}

/// What the first part of the file says about all sheets.
struct Globals {
    /// Number formats by their id.
    formats: BTreeMap<u16, String>,
    /// The id of each style's number format.
    styles: Vec<u16>,
    /// Where each sheet begins.
    sheets: Vec<usize>,
}

impl Globals {
    fn read(stream: &[u8]) -> Globals {
        let mut globals = Globals {
            // The built-in formats for percentages.
            formats: BTreeMap::from([(9, "0%".into()), (10, "0.00%".into())]),
            styles: Vec::new(),
            sheets: Vec::new(),
        };
        for (kind, data) in records(stream) {
            match (kind, data) {
                (FORMAT, [_, _, _, _, is_wide, code @ ..]) => {
                    let encoding = if is_wide & 1 == 1 { UTF_16LE } else { WINDOWS_1252 };
                    let code = encoding.decode_without_bom_handling(code).0;
                    globals.formats.insert(word(data, 0), code.into_owned());
                }
                (STYLE, _) => globals.styles.push(word(data, 2)),
                (SHEET, _) => globals
                    .sheets
                    .push(usize::from(word(data, 2)) << 16 | usize::from(word(data, 0))),
                _ => {}
            }
        }
        globals
    }

    fn format(&self, style: u16) -> Option<&str> {
        let id = self.styles.get(usize::from(style))?;
        self.formats.get(id).map(String::as_str)
    }
}

/// The style of each number in a sheet, by row and column.
fn styles(sheet: &[u8]) -> BTreeMap<(u32, u32), u16> {
    let mut styles = BTreeMap::new();
    for (kind, data) in records(sheet) {
        // After its row and first column, a record has six bytes or more for each cell. They begin with the style.
        let cells = match kind {
            NUMBER | SHORT_NUMBER | FORMULA => 1,
            NUMBERS => data.len().saturating_sub(6) / 6,
            _ => 0,
        };
        for cell in 0..cells {
            let place = (u32::from(word(data, 0)), u32::from(word(data, 2)) + cell as u32);
            styles.insert(place, word(data, 4 + 6 * cell));
        }
    }
    styles
}

/// The type and data of each record, up to the end of this part of the file.
fn records(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let kind = word(rest, 0);
        let (data, after) = rest.get(4..)?.split_at_checked(usize::from(word(rest, 2)))?;
        rest = after;
        (kind != END).then_some((kind, data))
    })
}

/// The two bytes at a position; 0 beyond the end.
fn word(data: &[u8], at: usize) -> u16 {
    let bytes = data.get(at..).and_then(<[u8]>::first_chunk);
    bytes.map_or(0, |bytes| u16::from_le_bytes(*bytes))
}
