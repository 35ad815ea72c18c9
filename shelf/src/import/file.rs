//! Turns the bytes of a file into tables, whatever program has saved it. Start with [`sheets`].

use std::io::Cursor;

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx, XlsxError};
use encoding_rs::WINDOWS_1252;
use rebound_text::error::FileError;
use rebound_text::{Row, Table};
use zip::ZipArchive;

use super::File;

/// Maximum number of bytes that a workbook may have when it is unpacked.
const WORKBOOK_MAX: u128 = 2 << 30;
/// Maximum number of columns that are read from a sheet. Columns further to the right are ignored.
const COLUMNS_MAX: usize = 500;
/// Maximum number of bytes that the cells of a sheet may take in memory.
const SHEET_MAX: usize = 512 << 20;
/// Spreadsheets lose digits of numbers that are this large or larger.
const WHOLE_MAX: f64 = 1e15;

/// The MIME type that follows the first 38 bytes of an ODS file.
const ODS: &[u8] = b"application/vnd.oasis.opendocument.spreadsheet";

/// A file, or one sheet of a workbook.
pub struct Sheet {
    /// The file's name, with the name of the sheet if the workbook has several.
    pub name: String,
    /// The file's name alone.
    pub file: String,
    content: Content,
    /// True if the text was not Unicode and was read as Windows-1252.
    pub is_windows: bool,
}

/// Rows with their numbers, from 1.
type Rows = Vec<(u64, Vec<String>)>;

enum Content {
    Text(String),
    Cells(Rows),
}

impl Sheet {
    /// Finds the table whose header `is_header` accepts.
    pub fn table<'a>(&'a self, is_header: impl Fn(&Row<'a>) -> bool) -> Option<Table<'a>> {
        match &self.content {
            Content::Text(text) => Table::find(&self.name, text, is_header).map(Table::with_short_rows),
            Content::Cells(rows) => Table::in_rows(&self.name, rows, is_header),
        }
    }

    /// The text; `None` for sheets of workbooks.
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Text(text) => Some(text),
            Content::Cells(_) => None,
        }
    }
}

/// Reads all visible sheets of a file. A text file has one.
///
/// # Errors
///
/// If the file is neither text nor a workbook that can be read.
pub fn sheets(file: &File) -> Result<Vec<Sheet>, FileError> {
    match file.bytes.as_slice() {
        bytes if bytes.get(38..).is_some_and(|rest| rest.starts_with(ODS)) => {
            let problem = "is a workbook in LibreOffice's format ODS";
            Err(FileError::whole(&file.name, problem, "save it as XLSX"))
        }
        [b'P', b'K', 3, 4, ..] => workbook(file),
        [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            let problem = "is an old or encrypted Excel workbook";
            Err(FileError::whole(
                &file.name,
                problem,
                "save it as XLSX without a password",
            ))
        }
        bytes => {
            let (text, is_windows) = match rebound_text::text(&file.name, bytes.to_vec()) {
                Ok(text) => (text, false),
                Err(error) => (windows(bytes).ok_or(error)?, true),
            };
            Ok(vec![Sheet {
                name: file.name.clone(),
                file: file.name.clone(),
                content: Content::Text(text),
                is_windows,
            }])
        }
    }
}

/// Decodes text as Windows-1252, which older Windows programs use in western Europe. Returns `None` if the result
/// suggests another encoding: it has unexpected control characters, or odd characters inside words, as in `ma³y` and
/// `MŸller`.
fn windows(bytes: &[u8]) -> Option<String> {
    let text = WINDOWS_1252.decode_without_bom_handling(bytes).0;
    let is_odd =
        |c: char| "¹²³¼½¾ŠŽŸ".contains(c) || !c.is_alphanumeric() && !"’‘´·®™–\u{a0}\u{ad}".contains(c);
    let mut before = [' '; 2];
    let is_foreign = text.chars().any(|after| {
        let [first, middle] = before;
        before = [middle, after];
        let is_within = first.is_ascii_alphabetic() && after.is_ascii_lowercase();
        after == '\0'
            || !after.is_ascii() && after.is_control()
            || is_within && !middle.is_ascii() && is_odd(middle)
    });
    (!is_foreign).then(|| text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn workbook(file: &File) -> Result<Vec<Sheet>, FileError> {
    let wrong = |problem: String| FileError::whole(&file.name, problem, "save it as XLSX or CSV again");
    let damaged = |error: XlsxError| wrong(format!("is not a workbook that can be read ({error})"));
    let archive = ZipArchive::new(Cursor::new(&file.bytes));
    let size = archive
        .map_err(|error| damaged(error.into()))?
        .decompressed_size();
    if size.is_some_and(|size| size > WORKBOOK_MAX) {
        return Err(wrong(format!(
            "has more than {} GiB when it is unpacked",
            WORKBOOK_MAX >> 30
        )));
    }
    let mut workbook = Xlsx::new(Cursor::new(&file.bytes)).map_err(damaged)?;
    let visible = workbook
        .sheets_metadata()
        .iter()
        .filter(|sheet| sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible);
    let names: Vec<String> = visible.map(|sheet| sheet.name.clone()).collect();
    let sheet = |name: &String| {
        Ok(Sheet {
            name: match names.len() {
                1 => file.name.clone(),
                _ => format!("{}[{name}]", file.name),
            },
            file: file.name.clone(),
            content: Content::Cells(match cells(&mut workbook, name).map_err(damaged)? {
                Some(rows) => rows,
                None => return Err(wrong(format!("has too many cells in the sheet `{name}`"))),
            }),
            is_windows: false,
        })
    };
    names.iter().map(sheet).collect()
}

/// The rows of a sheet that have cells; `None` if they need more than [`SHEET_MAX`].
fn cells(workbook: &mut Xlsx<Cursor<&Vec<u8>>>, sheet: &str) -> Result<Option<Rows>, XlsxError> {
    let mut reader = workbook.worksheet_cells_reader(sheet)?;
    let mut rows = Rows::new();
    let mut size = 0;
    while let Some((cell, style)) = reader.next_cell_with_style_id()? {
        let format = reader
            .styles()
            .get(style)
            .and_then(|style| style.number_format.as_ref());
        let text = text(cell.get_value(), format.map(|format| format.format_code.as_str()));
        let (row, column) = cell.get_position();
        let (line, column) = (u64::from(row) + 1, column as usize);
        if text.is_empty() || column >= COLUMNS_MAX {
            continue;
        }
        if rows.last().is_none_or(|(last, _)| *last != line) {
            rows.push((line, Vec::new()));
        }
        if let Some((_, cells)) = rows.last_mut() {
            let width = cells.len().max(column + 1);
            size += text.len() + (width - cells.len()) * size_of::<String>();
            cells.resize(width, String::new());
            cells[column] = text;
        }
        if size > SHEET_MAX {
            return Ok(None);
        }
    }
    Ok(Some(rows))
}

/// Converts a cell to unambiguous text. Dates become `2026-03-01`. A number with three decimals gets a trailing zero,
/// so that its decimal point is not read as a thousands separator.
fn text(value: &DataRef<'_>, format: Option<&str>) -> String {
    match value {
        DataRef::Empty => String::new(),
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => self::number(*number, format.unwrap_or_default()),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => text.clone(),
        DataRef::SharedString(text) => (*text).to_owned(),
        DataRef::Bool(is) => is.to_string(),
        DataRef::DateTime(time) => {
            let (year, month, day, ..) = time.to_ymd_hms_milli();
            format!("{year:04}-{month:02}-{day:02}")
        }
        DataRef::Error(error) => error.to_string(),
    }
}

/// Formats a number. A cell format such as `00000` adds leading zeros, because the spreadsheet shows them too.
fn number(number: f64, format: &str) -> String {
    if number.abs() >= WHOLE_MAX {
        // `E+` marks the number as rounded, so that it is refused where each digit matters.
        return format!("{number:e}").replace('e', "E+");
    }
    let text = number.to_string();
    match text.split_once('.') {
        Some((_, decimals)) if decimals.len() == 3 => text + "0",
        None if !format.is_empty() && format.bytes().all(|byte| byte == b'0') => {
            format!("{text:0>width$}", width = format.len().min(20))
        }
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_is_not_windows_1252_is_refused() {
        assert_eq!(
            windows(b"M\xfcller\x92s K\xe4se, 5 m\xb3, 3\x80").as_deref(),
            Some("Müller’s Käse, 5 m³, 3€")
        );
        for (encoding, text) in [
            ("DOS", b"M\x81ller".as_slice()),
            ("DOS", b"K\x84se"),
            ("Mac", b"M\x9fller"),
            ("Mac", b"K\x8ase"),
            ("Windows in Poland", b"ma\xb3y"),
            ("a picture", b"\x89PNG\r\n\x1a\n\0\0"),
        ] {
            assert_eq!(windows(text), None, "{encoding}");
        }
    }
}
