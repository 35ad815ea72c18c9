//! Splits text into rows and cells. The usual readers of CSV let an unclosed quote swallow the rows below it, and drop the
//! quotes of `"Hello", she said`. Each of those would change tasks in silence.

use std::io::{BufRead, Read as _};

use rebound_text::error::FileError;

use crate::text::unreadable;

/// Longest row, in bytes. Without a limit, an unclosed quote would take the whole file into memory.
const RECORD_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) struct Syntax {
    pub separator: char,
    /// The last byte of a line.
    pub newline: u8,
    /// True if spaces stand around the separators, and are no part of the cells.
    pub is_padded: bool,
}

/// A row. It has at least one cell.
#[derive(Clone, Debug)]
pub(super) struct Record {
    /// The line in which it begins, from 1.
    pub line: u64,
    pub cells: Vec<String>,
}

impl Record {
    /// The number of cells without empty ones at the end, which spreadsheets add.
    pub fn width(&self) -> usize {
        self.cells
            .iter()
            .rposition(|cell| !cell.trim().is_empty())
            .map_or(0, |at| at + 1)
    }

    /// True if the row has a cell for each of so many columns, and nothing beyond them.
    pub fn fits(&self, columns: usize) -> bool {
        (self.width()..=self.cells.len()).contains(&columns)
    }

    pub fn is_comment(&self) -> bool {
        self.cells[0].starts_with('#')
    }

    /// True for the line with which Excel is told the separator.
    pub fn is_hint(&self) -> bool {
        self.cells[0].trim().to_ascii_lowercase().starts_with("sep=")
    }
}

pub(super) struct Records<'a, R> {
    name: &'a str,
    text: R,
    syntax: Syntax,
    /// How many lines were read.
    line: u64,
}

impl<'a, R: BufRead> Records<'a, R> {
    pub fn new(name: &'a str, text: R, syntax: Syntax) -> Self {
        Records {
            name,
            text,
            syntax,
            line: 0,
        }
    }

    /// The rows that begin below this line.
    pub fn after(self, line: u64) -> impl Iterator<Item = Result<Record, FileError>> {
        self.skip_while(move |row| row.as_ref().is_ok_and(|row| row.line <= line))
    }

    /// Adds the next line to `text`. Returns false at the end of the file.
    fn read_line(&mut self, text: &mut String) -> Result<bool, FileError> {
        let mut bytes = Vec::new();
        let read = (&mut self.text)
            .take(RECORD_BYTES_MAX as u64)
            .read_until(self.syntax.newline, &mut bytes);
        read.map_err(|error| unreadable(self.name, error))?;
        self.line += 1;
        let wrong = |problem: String, fix| FileError::at(self.name, self.line, "", problem, fix);
        if bytes.len() == RECORD_BYTES_MAX {
            return Err(wrong(
                format!("has more than {RECORD_BYTES_MAX} bytes"),
                "put long texts into files",
            ));
        }
        *text += str::from_utf8(&bytes).map_err(|error| {
            let byte = bytes[error.valid_up_to()];
            wrong(
                format!("byte 0x{byte:02x} is not valid UTF-8"),
                "save the file as UTF-8",
            )
        })?;
        Ok(!bytes.is_empty())
    }

    fn read_record(&mut self) -> Result<Option<Record>, FileError> {
        let mut text = String::new();
        if !self.read_line(&mut text)? {
            return Ok(None);
        }
        let (line, separator) = (self.line, self.syntax.separator);
        let (mut cells, mut at) = (Vec::new(), 0);
        loop {
            let cell = match self.read_quoted(&mut text, at, line)? {
                Some((cell, end)) => {
                    at = end;
                    cell
                }
                None => {
                    let rest = text[at..].trim_end_matches(['\r', '\n']);
                    let cell = rest.split(separator).next().unwrap_or_default();
                    at += cell.len();
                    if self.syntax.is_padded { cell.trim() } else { cell }.to_owned()
                }
            };
            cells.push(cell);
            if !text[at..].starts_with(separator) {
                return Ok(Some(Record { line, cells }));
            }
            at += 1;
        }
    }

    /// Reads a cell in quotes that begins at `at`, with the further lines that it has. Returns it with its end. `None`
    /// if the cell is not in quotes as a whole: its quotes are then a part of its text.
    fn read_quoted(
        &mut self,
        text: &mut String,
        at: usize,
        line: u64,
    ) -> Result<Option<(String, usize)>, FileError> {
        let Some(inner) = text[at..].trim_start_matches(' ').strip_prefix('"') else {
            return Ok(None);
        };
        let (start, first_line) = (text.len() - inner.len(), self.line);
        let name = self.name;
        let unclosed = || {
            let fix = "close it, or write two for a `\"` that belongs to the text";
            FileError::at(name, line, "", "opens a `\"` that is not closed", fix)
        };
        let mut from = start;
        let end = loop {
            match text[from..].find('"').map(|quote| from + quote) {
                Some(quote) if text[quote + 1..].starts_with('"') => from = quote + 2,
                Some(quote) => break quote,
                None => {
                    from = text.len();
                    if from > RECORD_BYTES_MAX || !self.read_line(text)? {
                        return Err(unclosed());
                    }
                }
            }
        };
        let rest = text[end + 1..].trim_start_matches(' ');
        if rest.starts_with(self.syntax.separator) || rest.trim_end_matches(['\r', '\n']).is_empty() {
            Ok(Some((
                text[start..end].replace("\"\"", "\""),
                text.len() - rest.len(),
            )))
        } else if self.line == first_line {
            Ok(None)
        } else {
            Err(unclosed())
        }
    }
}

impl<R: BufRead> Iterator for Records<'_, R> {
    type Item = Result<Record, FileError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read_record().transpose()
    }
}
