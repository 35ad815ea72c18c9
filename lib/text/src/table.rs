//! Tables in text files.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::rc::Rc;

use csv::{ReaderBuilder, StringRecord, Trim};
use rebound_memory::{Checked, reserve};

use crate::error::FileError;
use crate::number::{Marks, marks, plain, short};

/// Characters that may separate cells. Each is tried in this order, until one yields a first row that the caller
/// accepts.
const SEPARATORS: [u8; 4] = *b",;\t|";
/// Maximum number of lines that may stand above a table, such as titles and details of an export. Empty lines do not
/// count.
const LINES_ABOVE_MAX: usize = 20;
/// Maximum size of a header, in bytes. Without it, an unclosed `"` in a title would make the parser read the whole
/// file.
const HEADER_MAX: usize = 64 << 10;
/// Bytes of memory that a caller may need for each byte of a row, if it splits the cells into words.
const MEMORY_PER_BYTE: usize = 64;

/// A table: its first row, and an iterator over the others. Skips rows whose cells are all empty.
pub struct Table<'a> {
    /// The header, or the first row of a table that has none.
    pub first: Row<'a>,
    source: Rc<Source<'a>>,
    rows: Box<dyn Iterator<Item = csv::Result<StringRecord>> + 'a>,
    /// The number of columns in the header; `None` without a header.
    width: Option<usize>,
    /// True if rows may end early.
    short_rows: bool,
    /// Recognises rows that may have any number of cells.
    is_free: fn(&Row<'_>) -> bool,
    /// The number of cells in the previous row.
    above: usize,
}

/// The place of a table in its file.
struct Source<'a> {
    file: &'a str,
    /// The file's text from the table on.
    text: &'a str,
    /// The number of lines above the table.
    above: u64,
    separator: u8,
    /// The table's decimal mark. It is inferred on first need, when an ambiguous number such as `1,234` is read.
    decimal: OnceCell<Option<char>>,
}

/// A row of a table.
#[derive(Clone)]
pub struct Row<'a> {
    /// The row's line in the file, from 1.
    pub line: u64,
    cells: StringRecord,
    source: Rc<Source<'a>>,
}

impl<'a> Table<'a> {
    /// Finds the table whose header `is_header` accepts, or returns `None`. Skips lines above the header, such as the
    /// title of an export.
    pub fn find(file: &'a str, text: &'a str, is_header: impl Fn(&Row<'a>) -> bool) -> Option<Self> {
        Self::search(file, text, LINES_ABOVE_MAX + 1, is_header)
    }

    /// Reads a table without a header. Its rows may have different numbers of columns. Returns `None` if `is_row`
    /// refuses the first line. That line is not skipped as a title, because it could be a row with a mistake.
    pub fn without_header(
        file: &'a str,
        text: &'a str,
        is_row: impl Fn(&Row<'a>) -> bool,
    ) -> Option<impl Iterator<Item = Result<Row<'a>, FileError>>> {
        let mut table = Self::search(file, text, 1, is_row)?;
        table.width = None;
        Some(std::iter::once(Ok(table.first.clone())).chain(table))
    }

    /// Finds a table in rows that are already split into cells, such as those of a workbook. `is_header` recognises the
    /// header. Each row comes with its line number. In such a table, an ambiguous number such as `1.234` is an error,
    /// whatever the other numbers look like.
    pub fn in_rows(
        file: &'a str,
        rows: &'a [(u64, Vec<String>)],
        is_header: impl Fn(&Row<'a>) -> bool,
    ) -> Option<Self> {
        let source = Rc::new(Source {
            file,
            text: "",
            above: 0,
            separator: b'\t',
            decimal: OnceCell::from(None),
        });
        let mut rows = rows.iter().map(|(line, cells)| {
            let mut place = csv::Position::new();
            place.set_line(*line);
            let mut record: StringRecord = cells.iter().map(|cell| cell.trim()).collect();
            record.set_position(Some(place));
            reserve_for(&record);
            record
        });
        let written = rows.by_ref().filter(|cells| !cells.iter().all(str::is_empty));
        let mut first = written.take(LINES_ABOVE_MAX + 1).map(|cells| Row {
            line: source.line(&cells),
            cells,
            source: source.clone(),
        });
        let first = first.find(is_header)?;
        let width = first.width();
        // Drop cells to the right of the header's columns. In a workbook each cell has a fixed place, so these cells
        // are notes and not shifted data.
        let fitted = rows.map(move |mut cells| {
            cells.truncate(width);
            (cells.len()..width).for_each(|_| cells.push_field(""));
            Ok(cells)
        });
        Some(Self {
            width: Some(width),
            above: width,
            first,
            source,
            rows: Box::new(fitted),
            short_rows: false,
            is_free: |_| false,
        })
    }

    /// Accepts rows that end early, and takes their missing cells as empty. Excel writes such rows where the last
    /// columns are empty. A short row is still an error if it looks like the second half of a row split by a line
    /// break: its length differs from the previous row's, and the two rows together have one cell more than the header.
    #[must_use]
    pub fn with_short_rows(self) -> Self {
        Self {
            short_rows: true,
            ..self
        }
    }

    /// Accepts rows with any number of cells if `is_free` recognises them, such as a line with a total.
    #[must_use]
    pub fn with_free_rows(self, is_free: fn(&Row<'_>) -> bool) -> Self {
        Self { is_free, ..self }
    }

    /// Finds the first row that `is_first` accepts. `max` is the maximum number of non-empty lines to try.
    fn search(file: &'a str, text: &'a str, max: usize, is_first: impl Fn(&Row<'a>) -> bool) -> Option<Self> {
        let mut at = 0;
        let all = text.split_inclusive('\n').enumerate().map(|(above, line)| {
            at += line.len();
            (above as u64, at - line.len(), line)
        });
        let written = all.filter(|(.., line)| !line.trim().is_empty());
        for (above, at, _) in written.take(max) {
            for separator in SEPARATORS {
                let source = Rc::new(Source {
                    file,
                    text: &text[at..],
                    above,
                    separator,
                    decimal: OnceCell::new(),
                });
                let start = &source.text[..source.text.floor_char_boundary(HEADER_MAX)];
                let Some(Ok(cells)) = rows(start, separator).next() else {
                    continue;
                };
                let line = above + 1;
                let first = Row {
                    line,
                    cells,
                    source: source.clone(),
                };
                if is_first(&first) {
                    let mut all = rows(source.text, separator);
                    all.next();
                    return Some(Self {
                        width: Some(first.width()),
                        above: first.cells.len(),
                        first,
                        source,
                        rows: Box::new(all),
                        short_rows: false,
                        is_free: |_| false,
                    });
                }
            }
        }
        None
    }

    /// The position of a column.
    ///
    /// # Errors
    ///
    /// If the header does not have it.
    pub fn column(&self, name: &str) -> Result<usize, FileError> {
        self.first.position(name).ok_or_else(|| {
            let fix = "add it to the header and to each row";
            self.first.error(name, "this column is missing", fix)
        })
    }
}

impl<'a> Iterator for Table<'a> {
    type Item = Result<Row<'a>, FileError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let cells = match self.rows.next()? {
                Ok(cells) => cells,
                // No error is expected: the text is in memory and valid, and rows may have any length.
                Err(error) => {
                    let fix = "save the table as CSV again";
                    return Some(Err(FileError::whole(self.source.file, error.to_string(), fix)));
                }
            };
            reserve_for(&cells);
            if cells.iter().all(str::is_empty) {
                continue;
            }
            let row = Row {
                line: self.source.line(&cells),
                cells,
                source: self.source.clone(),
            };
            if self.source.is_open(&row.cells) {
                self.rows = Box::new(self.source.rows_below(row.line));
                let fix = "close it, or write two for a `\"` that belongs to the text";
                return Some(Err(row.error(
                    "",
                    "opens a `\"` that is not closed in this row",
                    fix,
                )));
            }
            if (self.is_free)(&row) {
                return Some(Ok(row));
            }
            let has = row.cells.len();
            let above = std::mem::replace(&mut self.above, has);
            // Detect a row split by an unquoted line break: its two halves together have one cell more than the header.
            let is_cut =
                |width| has < width && (!self.short_rows || above != has && above + has == width + 1);
            return Some(match self.width {
                Some(width) if row.width() > width || is_cut(width) => {
                    let problem = format!("has {} columns, the header has {width}", row.width());
                    let fix = if self.short_rows && has < width {
                        "put the cell with a line break in quotes, or save the table as XLSX"
                    } else {
                        "write one value for each column of the header"
                    };
                    Err(row.error("", problem, fix))
                }
                _ => Ok(row),
            });
        }
    }
}

impl Row<'_> {
    /// The text of a cell, without spaces around it; empty if the row is shorter.
    pub fn get(&self, column: usize) -> &str {
        self.cells.get(column).map(bare).unwrap_or_default()
    }

    /// All cells.
    pub fn cells(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(bare)
    }

    /// The position of the first cell with this name. The comparison ignores ASCII case, and treats `_` as a space.
    pub fn position(&self, name: &str) -> Option<usize> {
        let plain = |byte: u8| {
            if byte == b' ' {
                b'_'
            } else {
                byte.to_ascii_lowercase()
            }
        };
        self.cells()
            .position(|cell| cell.bytes().map(plain).eq(name.bytes().map(plain)))
    }

    /// The number of columns without empty ones at the end, which spreadsheets add.
    pub fn width(&self) -> usize {
        let mut widths = (1..=self.cells.len()).rev();
        widths
            .find(|width| !self.cells[width - 1].is_empty())
            .unwrap_or(0)
    }

    /// The number in a cell, with `.` as its decimal mark and no thousands separators. Other text stays as it is.
    ///
    /// # Errors
    ///
    /// If a number such as `1,234` is ambiguous, and the rest of the table does not show the decimal mark either.
    pub fn number(&self, column: usize, field: &str) -> Result<Cow<'_, str>, FileError> {
        self.plain_number(self.get(column), field)
    }

    /// Like [`Row::number`], for a number that is only a part of a cell.
    ///
    /// # Errors
    ///
    /// As [`Row::number`].
    pub fn plain_number<'t>(&self, text: &'t str, field: &str) -> Result<Cow<'t, str>, FileError> {
        let number = match marks(text) {
            Marks::None => Cow::Borrowed(text),
            Marks::Decimal(mark) => plain(text, Some(mark)),
            Marks::Thousands => plain(text, None),
            Marks::Either(mark) => match self.source.decimal() {
                Some(decimal) => plain(text, Some(decimal)),
                // The table's other numbers do not show the decimal mark. If commas separate the cells, take a point as
                // the decimal mark.
                None if mark == '.' && self.source.separator == b',' => Cow::Borrowed(text),
                None => {
                    let (whole, point) = (plain(text, None), plain(text, Some(mark)));
                    let problem = format!("`{text}` may be {whole} or {point}");
                    let fix = format!("write {whole} or {point}0");
                    return Err(self.error(field, problem, fix));
                }
            },
        };
        Ok(short(number))
    }

    /// An error in this row, or in one field of it if `field` is not empty.
    pub fn error(&self, field: &str, problem: impl Into<String>, fix: impl Into<String>) -> FileError {
        FileError::at(self.source.file, self.line, field, problem, fix)
    }
}

impl<'a> Source<'a> {
    /// The rows below a line of the file. An unclosed `"` in that line then hides none of them.
    fn rows_below(&self, line: u64) -> impl Iterator<Item = csv::Result<StringRecord>> + use<'a> {
        let lines = line - self.above;
        let above = self.text.split_inclusive('\n').take(lines as usize);
        let bytes: usize = above.map(str::len).sum();
        rows(&self.text[bytes..], self.separator).map(move |cells| {
            let mut cells = cells?;
            let mut place = cells.position().cloned().unwrap_or_else(csv::Position::new);
            place.set_line(place.line() + lines);
            place.set_byte(place.byte() + bytes as u64);
            cells.set_position(Some(place));
            Ok(cells)
        })
    }

    /// The line in the file in which a row begins.
    fn line(&self, cells: &StringRecord) -> u64 {
        let Some(at) = cells.position() else {
            return 0;
        };
        // The CSV reader reports a row as starting at the empty lines above it, so add the number of these lines.
        let before = self.text[at.byte() as usize..].bytes();
        let empty = before
            .take_while(|byte| matches!(byte, b'\r' | b'\n'))
            .filter(|byte| *byte == b'\n')
            .count();
        self.above + at.line() + empty as u64
    }

    /// True if a cell of this row has an unclosed `"` and so swallows later lines. Detected by an odd number of quotes.
    fn is_open(&self, cells: &StringRecord) -> bool {
        let at = cells.position().map_or(0, |at| at.byte() as usize);
        let has_break = cells.iter().any(|cell| cell.contains('\n'));
        let Some(text) = self.text.get(at..).filter(|_| has_break) else {
            return false;
        };
        let mut reader = reader(text, self.separator);
        let _ = reader.read_record(&mut StringRecord::new());
        let end = reader.position().byte() as usize;
        text.bytes().take(end).filter(|byte| *byte == b'"').count() % 2 == 1
    }

    /// The mark before decimals in this table; `None` if its numbers do not show it, or contradict each other.
    fn decimal(&self) -> Option<char> {
        *self.decimal.get_or_init(|| {
            if self.separator == b',' && !self.text.contains('"') {
                // Commas separate the cells and no cell is quoted, so no number can contain a comma.
                return Some('.');
            }
            let mut found = None;
            for cells in rows(self.text, self.separator).flatten() {
                for cell in &cells {
                    match (marks(&crate::narrow(cell)), found) {
                        (Marks::Decimal(mark), None) => found = Some(mark),
                        (Marks::Decimal(mark), Some(other)) if mark != other => return None,
                        _ => {}
                    }
                }
            }
            found
        })
    }
}

fn reader(text: &str, separator: u8) -> csv::Reader<Checked<&[u8]>> {
    ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All)
        .from_reader(Checked(text.as_bytes()))
}

fn reserve_for(row: &StringRecord) {
    reserve(MEMORY_PER_BYTE * (row.as_slice().len() + row.len()));
}

fn rows(text: &str, separator: u8) -> csv::StringRecordsIntoIter<Checked<&[u8]>> {
    reader(text, separator).into_records()
}

/// Removes the quotes around a cell. The CSV reader leaves them if a space precedes the first quote.
fn bare(cell: &str) -> &str {
    let inner = cell.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.unwrap_or(cell)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(text: &str) -> Option<Table<'_>> {
        Table::find("a.csv", text, |head| {
            head.position("shop").is_some() && head.position("usd").is_some()
        })
    }

    /// Each row's line, shop and number.
    fn read(text: &str) -> Result<Vec<(u64, String, String)>, String> {
        let table = find(text).ok_or("no table")?;
        let (shop, usd) = (table.column("shop").unwrap(), table.column("usd").unwrap());
        let row = |row: Result<Row<'_>, FileError>| {
            let row = row?;
            Ok((
                row.line,
                row.get(shop).to_owned(),
                row.number(usd, "usd")?.into_owned(),
            ))
        };
        table
            .map(row)
            .collect::<Result<_, FileError>>()
            .map_err(|error| error.to_string())
    }

    #[test]
    fn one_table_in_many_forms() {
        let wanted = [("Ede, north", "0.5"), ("Ghent", "12.25")];
        for text in [
            "shop,usd\n\"Ede, north\",0.5\nGhent,12.25\n",
            "shop;usd\nEde, north;0,5\nGhent;12,25\n",
            "\"Shop\"\t\"USD\"\r\n\"Ede, north\"\t\"0.5\"\r\n\"Ghent\"\t\"12.25\"\r\n",
            "sep=;\nshop;usd\nEde, north;0.5\nGhent;12.25",
            "What shops cost\n\nof,March\n  \n usd | shop |\n 0.5 | Ede, north |\n  |  |\n 12.25 | Ghent |\n\n",
            "\"shop\", \"usd\"\n\"Ede, north\", \"0.5\"\nGhent, \"12.25\"\n",
        ] {
            let rows = read(text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
            let rows: Vec<(&str, &str)> = rows.iter().map(|(_, shop, usd)| (&**shop, &**usd)).collect();
            assert_eq!(rows, wanted, "{text:?}");
        }
        assert!(find("place,usd\nEde,1\n").is_none());
        assert!(find("").is_none());
    }

    #[test]
    fn a_table_without_a_header_begins_at_once() {
        let shops = |text: &str| {
            let rows = Table::without_header("a.csv", text, |row| row.width() == 2)?;
            Some(rows.map(|row| row.unwrap().get(0).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(
            shops("\nEde;1\nGhent\n"),
            Some(vec!["Ede".into(), "Ghent".into()])
        );
        assert_eq!(shops("Ede\nGhent,1\n"), None);
    }

    #[test]
    fn lines_are_those_of_the_file() {
        let rows = read("A title\n\nshop,usd\n\n\nEde,1\n\"Ghe\nnt\",2\n,\nLille,3\n").unwrap();
        let lines: Vec<u64> = rows.iter().map(|(line, ..)| *line).collect();
        assert_eq!(lines, [6, 7, 10]);
    }

    #[test]
    fn thousands_are_told_from_decimals_by_the_other_numbers() {
        let usd = |text: &str| read(text).map(|rows| rows[0].2.clone());
        assert_eq!(usd("shop;usd\nEde;2.394\nGhent;0,5\n").as_deref(), Ok("2394"));
        assert_eq!(usd("shop;usd\nEde;2.394\nGhent;0.5\n").as_deref(), Ok("2.394"));
        assert_eq!(usd("shop,usd\nEde,\"2,394\"\nGhent,0.5\n").as_deref(), Ok("2394"));
        // If commas separate the cells, a point is the decimal mark, even if no other number confirms that.
        assert_eq!(usd("shop,usd\nEde,2.394\n").as_deref(), Ok("2.394"));
        assert_eq!(usd("shop,usd\n\"Ede\",2.394\n").as_deref(), Ok("2.394"));
        assert_eq!(
            usd("shop;usd\nEde;2.394\n").unwrap_err(),
            "a.csv:2: usd: `2.394` may be 2394 or 2.394: write 2394 or 2.3940"
        );
    }

    #[test]
    fn a_header_may_have_line_breaks() {
        let table = Table::find("a.csv", "\"Prices\n\"shop\",\"usd\n(net)\"\nEde,1\n", |row| {
            row.get(1) == "usd\n(net)"
        });
        assert_eq!(table.unwrap().next().unwrap().unwrap().get(0), "Ede");
    }

    #[test]
    fn rows_may_end_early_where_the_last_columns_are_empty() {
        let read = |text| {
            let table = Table::find("a.csv", text, |head| head.position("shop").is_some()).unwrap();
            let rows = table
                .with_short_rows()
                .map(|row| row.map(|row| row.get(2).to_owned()));
            rows.collect::<Result<Vec<_>, _>>()
                .map_err(|error| error.to_string())
        };
        assert_eq!(
            read("shop,usd,note\nEde,1,new\nGhent,2\nLille,3\n"),
            Ok(vec!["new".into(), "".into(), "".into()])
        );
        // A line break within a cell without quotes.
        assert_eq!(
            read("shop,usd,note\nEde,1,new\nGhe\nnt,2,old\nLille,3,\n").unwrap_err(),
            "a.csv:3: has 1 columns, the header has 3: put the cell with a line break in quotes, or save the table as XLSX"
        );
    }

    #[test]
    fn a_quote_that_is_never_closed_hides_no_rows() {
        for text in [
            "shop,usd\nEde,1\n\"Ghent,2\nLille,3\n",
            "shop,usd\nEde,1\n\"Ghent,2\n\"Lille\",3\nLyon,4\n",
        ] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with("a.csv:3: opens a `\"`"), "{error}");
            let lille = find(text).unwrap().nth(2).unwrap().unwrap();
            assert_eq!((lille.line, lille.get(0)), (4, "Lille"));
        }
        // Neither an inch sign (`27"`) nor a line break in a quoted cell counts as an unclosed quote.
        let rows = read("shop,usd\n27\" screens,1\n\"Ghent\n\"\"north\"\"\",2\n").unwrap();
        assert_eq!((&*rows[0].1, &*rows[1].1), ("27\" screens", "Ghent\n\"north\""));
    }

    #[test]
    fn rows_that_are_split_into_cells_are_a_table_too() {
        let rows = [
            (1, vec!["Shops".to_owned()]),
            (3, vec!["".into(), "shop".into(), "usd".into()]),
            (
                4,
                vec!["".into(), " Ede ".into(), "1.234".into(), "a note".into()],
            ),
            (9, vec!["".into(), "Ghent".into()]),
        ];
        let table = Table::in_rows("a.xlsx", &rows, |head| head.position("usd").is_some()).unwrap();
        let rows: Vec<Row<'_>> = table.map(Result::unwrap).collect();
        assert_eq!(
            (rows[0].get(1), rows[0].get(3), rows[1].line, rows[1].get(2)),
            ("Ede", "", 9, "")
        );
        assert_eq!(
            rows[0].number(2, "usd").unwrap_err().to_string(),
            "a.xlsx:4: usd: `1.234` may be 1234 or 1.234: write 1234 or 1.2340"
        );
    }

    #[test]
    fn rows_have_the_columns_of_the_header() {
        let error = read("shop,usd\nEde,1,,\nGhent,0,5\n").unwrap_err();
        assert!(
            error.starts_with("a.csv:3: has 3 columns, the header has 2"),
            "{error}"
        );
        let error = read("shop,usd\nEde\n").unwrap_err();
        assert!(
            error.starts_with("a.csv:2: has 1 columns, the header has 2"),
            "{error}"
        );
    }
}
