//! Reads workbooks of Excel 97 to 2003.
//!
//! calamine gives the values, but not their number formats, and without these 40 % would be 0.4. So this module also
//! walks the file's records, which Microsoft describes in `[MS-XLS]`.

use std::collections::BTreeMap;
use std::io::{Cursor, Read};

use calamine::{Data, Reader, Xls};
use encoding_rs::{UTF_16LE, WINDOWS_1252};
use rebound_memory::{Checked, reserve};

use super::{Grid, Result, text, visible};

// The types of records.
const FORMULA: u16 = 0x0006;
const END: u16 = 0x000a;
const CONTINUE: u16 = 0x003c;
const SHEET: u16 = 0x0085;
const NUMBERS: u16 = 0x00bd;
const RICH_TEXT: u16 = 0x00d6;
const STYLE: u16 = 0x00e0;
const SHARED_TEXTS: u16 = 0x00fc;
const SHARED_TEXT: u16 = 0x00fd;
const NUMBER: u16 = 0x0203;
const TEXT: u16 = 0x0204;
const BOOLEAN: u16 = 0x0205;
const ROW: u16 = 0x0208;
const SHORT_NUMBER: u16 = 0x027e;
const FORMAT: u16 = 0x041e;
const BEGIN: u16 = 0x0809;

/// The flag of a hidden row.
const HIDDEN: u16 = 0x20;
/// Bytes of memory that calamine needs for a byte of a record: six make a cell, in a list that doubles.
const MEMORY_PER_BYTE: usize = 14;

pub fn read(bytes: &[u8]) -> Result<Vec<Grid>> {
    let mut stream = Vec::new();
    let mut container = cfb::CompoundFile::open(Checked(Cursor::new(bytes)))?;
    container.open_stream("Workbook")?.read_to_end(&mut stream)?;
    let globals = Globals::read(&stream);
    reserve_sheets(&stream, &globals.sheets);
    let mut workbook = Xls::new(Cursor::new(bytes))?;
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
            grid.set(place, text(value.clone(), format.unwrap_or_default()));
        }
        for range in workbook.merge_cells_by_sheet_name(&name)? {
            grid.merge(range);
        }
        grid.has_hidden_rows = records(sheet).any(|(kind, data)| kind == ROW && word(data, 12) & HIDDEN != 0);
        grids.push(grid);
    }
    Ok(grids)
}

/// calamine reads all sheets at once, and passes no checkpoint meanwhile. It copies a shared text into each of its cells,
/// and fills the rectangle around a sheet's cells.
fn reserve_sheets(stream: &[u8], starts: &[usize]) {
    let lengths = shared_lengths(stream);
    let (mut all, mut largest) = (4 * stream.len() + 2 * lengths.len() * size_of::<String>(), 0);
    reserve(all);
    for sheet in starts.iter().filter_map(|start| stream.get(*start..)) {
        let (mut rows, mut columns, mut texts, mut bytes) = (0, 0, 0, 0);
        for (kind, data) in records(sheet) {
            bytes += data.len();
            let cells = match kind {
                NUMBER | SHORT_NUMBER | FORMULA | TEXT | RICH_TEXT | SHARED_TEXT | BOOLEAN => 1,
                NUMBERS => data.len() / 6,
                _ => continue,
            };
            rows = usize::max(rows, usize::from(word(data, 0)) + 1);
            columns = usize::max(columns, usize::from(word(data, 2)) + cells);
            if kind == SHARED_TEXT {
                // A letter has up to three bytes in UTF-8.
                texts += 3 * usize::from(lengths.get(long(data, 6)).copied().unwrap_or(0));
            }
        }
        let values = rows * columns * size_of::<Data>() + texts;
        let has_formulas = records(sheet).any(|(kind, _)| kind == FORMULA);
        all += values + 2 * bytes + usize::from(has_formulas) * rows * columns * size_of::<String>();
        // One sheet at a time is collected, and later copied.
        largest = values.max(MEMORY_PER_BYTE * bytes).max(largest);
        reserve(all + largest);
    }
}

/// The number of letters of each shared text.
fn shared_lengths(stream: &[u8]) -> Vec<u16> {
    let (mut table, mut ends, mut is_open) = (Vec::<u8>::new(), Vec::<usize>::new(), false);
    for (kind, data) in records(stream) {
        if kind == SHARED_TEXTS {
            (table, ends) = Default::default();
        }
        is_open = kind == SHARED_TEXTS || is_open && kind == CONTINUE;
        if is_open && !data.is_empty() {
            table.extend_from_slice(data);
            ends.push(table.len());
        }
    }
    // The table begins with two counts.
    let (mut lengths, mut at) = (Vec::new(), 8_usize);
    while let Some(&flags) = table.get(at + 2) {
        lengths.push(word(&table, at));
        let (mut letters, mut wide) = (usize::from(word(&table, at)), flags & 1);
        // Runs of fonts and phonetic data may follow the letters. Their sizes come first.
        let [runs, phonetic] = [8, 4].map(|flag: u8| usize::from(flags & flag != 0));
        let after = runs * 4 * usize::from(word(&table, at + 3)) + phonetic * long(&table, at + 3 + 2 * runs);
        at += 3 + 2 * runs + 4 * phonetic;
        // Letters that go on in the next record say their width again.
        let first = ends.partition_point(|end| *end < at);
        for &end in &ends[first..] {
            let here = (end - at) >> wide;
            if letters <= here {
                break;
            }
            letters -= here;
            (at, wide) = (end + 1, table.get(end).map_or(0, |flags| flags & 1));
        }
        at += (letters << wide) + after;
    }
    lengths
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
                (SHEET, _) => globals.sheets.push(long(data, 0)),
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

/// The type and data of each record, up to the end of this part of the file. Skips parts within it, such as charts.
fn records(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    let mut depth = 0_usize;
    std::iter::from_fn(move || {
        loop {
            let kind = word(rest, 0);
            let (data, after) = rest.get(4..)?.split_at_checked(usize::from(word(rest, 2)))?;
            rest = after;
            match (kind, depth) {
                (BEGIN, _) => depth += 1,
                (END, 0 | 1) => return None,
                (END, _) => depth -= 1,
                (_, 0 | 1) => return Some((kind, data)),
                _ => {}
            }
        }
    })
}

/// The four bytes at a position.
fn long(data: &[u8], at: usize) -> usize {
    usize::from(word(data, at + 2)) << 16 | usize::from(word(data, at))
}

/// The two bytes at a position; 0 beyond the end.
fn word(data: &[u8], at: usize) -> u16 {
    let bytes = data.get(at..).and_then(<[u8]>::first_chunk);
    bytes.map_or(0, |bytes| u16::from_le_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: u16, data: &[u8]) -> Vec<u8> {
        [&kind.to_le_bytes()[..], &(data.len() as u16).to_le_bytes(), data].concat()
    }

    #[test]
    fn shared_texts_may_go_on_in_another_width() {
        let stream = [
            record(SHARED_TEXTS, b"12345678\x01\0\x08\x01\0aFONT\x04\0\0ab"),
            record(CONTINUE, b"\x01c\0d\0"),
            record(CONTINUE, b"\x02\0\0ef"),
        ];
        assert_eq!(shared_lengths(&stream.concat()), [1, 4, 2]);
    }

    #[test]
    fn far_cells_and_copies_of_a_text_are_counted_before_they_are_read() {
        let texts = [record(SHARED_TEXTS, b"12345678\xff\x7f\0a"), record(END, b"")].concat();
        let fits = |cells: &[u8], sheets: usize| {
            let (stream, starts) = ([texts.as_slice(), cells].concat(), vec![texts.len(); sheets]);
            rebound_memory::within(1 << 20, || reserve_sheets(&stream, &starts)).is_some()
        };
        let text = record(SHARED_TEXT, &[0; 10]);
        assert!(fits(&text, 1));
        assert!(!fits(&text, 20));
        assert!(!fits(&text.repeat(20), 1));
        assert!(!fits(&record(NUMBER, &[0xff, 0xff, 0xff, 0]), 1));
    }
}
