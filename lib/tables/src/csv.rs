//! Tables of text with a separator between the cells. Start with [`open`].

mod records;

use std::path::Path;

use rebound_text::error::FileError;

use crate::kinds::{Seen, is_float};
use crate::{Column, Kind, NULL, Table, Take, column, quoted, text};
use records::{Record, Records, Syntax};

/// If several fit the header and the rows, the one that gives most columns counts, and else the last of these.
const SEPARATORS: [char; 4] = ['|', ',', ';', '\t'];
/// The separator of a table with one column: no text has it.
const NO_SEPARATOR: char = '\0';
/// Most rows that may stand above the header, such as the title of an export.
const ABOVE_MAX: usize = 20;

/// How one file is written.
#[derive(Debug)]
pub(crate) struct Dialect {
    syntax: Syntax,
    /// The header's line.
    header: u64,
}

/// Finds the dialect and the columns.
pub(crate) fn open(name: &str, path: &Path) -> Result<(Vec<Column>, Dialect), FileError> {
    let beginning = text::beginning(path).map_err(|error| text::unreadable(name, error))?;
    let (dialect, names) = sniff(name, &beginning)?;
    let mut seen = vec![(Seen::default(), Marks::default()); names.len()];
    each_row::<FileError>(name, path, &dialect, names.len(), |row| {
        for ((seen, marks), cell) in seen.iter_mut().zip(&row.cells) {
            let cell = cell.trim();
            match marks.note(cell, dialect.syntax.separator) {
                Some(number) => seen.cell(&number),
                None if cell.is_empty() => {}
                None => seen.cell(cell),
            }
        }
        Ok(())
    })?;
    let kind = |(seen, marks): (Seen, Marks)| {
        if marks.is_ambiguous() {
            Kind::Text
        } else {
            seen.kind(Kind::Text)
        }
    };
    let columns = names
        .iter()
        .zip(seen)
        .map(|(name, seen)| column(name, kind(seen)));
    Ok((columns.collect(), dialect))
}

pub(crate) fn read<E: From<FileError>>(
    table: &Table,
    dialect: &Dialect,
    take: &mut Take<E>,
) -> Result<(), E> {
    let value = |(column, cell): (&Column, &String)| match (column.kind(), cell.trim()) {
        (Kind::Text, _) if !cell.is_empty() => quoted(cell),
        (_, "") => NULL.to_owned(),
        (Kind::Boolean, word) => word.to_ascii_lowercase(),
        (Kind::Float, number) if !number.contains(['.', ',', 'e', 'E']) => format!("{number}.0"),
        (_, number) => number.replace(',', "."),
    };
    each_row(&table.name, &table.path, dialect, table.columns.len(), |row| {
        take(
            row.line,
            &Vec::from_iter(table.columns.iter().zip(&row.cells).map(value)),
        )
    })
}

/// The decimal marks of a column's numbers, in a table whose separator leaves both open.
#[derive(Clone, Copy, Default)]
struct Marks {
    points: bool,
    commas: bool,
    /// Some number cannot be read as one with thousands, as `1.234` can.
    is_decimal: bool,
}

impl Marks {
    /// Notes a cell. Returns it with a point if it is a number with a decimal comma.
    fn note(&mut self, cell: &str, separator: char) -> Option<String> {
        let with_point = cell
            .contains(',')
            .then(|| cell.replace(',', "."))
            .filter(|number| is_float(number));
        if with_point.is_some() || (separator == ';' && is_float(cell)) {
            let (whole, decimals) = cell
                .trim_start_matches('-')
                .split_once(['.', ','])
                .unwrap_or_default();
            self.is_decimal |= decimals.len() != 3 || whole.len() > 3 || whole == "0";
            self.commas |= with_point.is_some();
        }
        self.points |= with_point.is_none() && is_float(cell);
        // Where commas separate the cells, `1,5` is rather a list.
        let is_possible = ![',', NO_SEPARATOR].contains(&separator);
        self.is_decimal |= separator != ';' && !self.commas;
        with_point.filter(|_| is_possible)
    }

    fn is_ambiguous(self) -> bool {
        (self.points && self.commas) || ((self.points || self.commas) && !self.is_decimal)
    }
}

/// Gives `take` each row below the header that is not empty.
fn each_row<E: From<FileError>>(
    name: &str,
    path: &Path,
    dialect: &Dialect,
    width: usize,
    mut take: impl FnMut(&Record) -> Result<(), E>,
) -> Result<(), E> {
    let text = text::open(path).map_err(|error| text::unreadable(name, error))?;
    for row in Records::new(name, text, dialect.syntax).after(dialect.header) {
        let row = row?;
        if row.fits(width) && row.width() > 0 {
            take(&row)?;
        } else if row.width() > 0 && !row.is_comment() {
            let problem = format!("has {} cells, and the header has {width}", row.cells.len());
            let fix =
                "put a text with a separator or a line break in quotes, and write a cell for each column";
            return Err(FileError::at(name, row.line, "", problem, fix).into());
        }
    }
    Ok(())
}

/// A row that may be the header with one separator.
struct Candidate {
    syntax: Syntax,
    header: Record,
    /// How many of the first rows have as many cells, in thousandths.
    fitting: usize,
    /// True if a line above it may as well be the header of a single column.
    is_below_name: bool,
}

/// Finds the separator, the header and the names of the columns.
fn sniff(name: &str, beginning: &str) -> Result<(Dialect, Vec<String>), FileError> {
    let newline = if beginning.contains('\n') || !beginning.contains('\r') {
        b'\n'
    } else {
        b'\r'
    };
    let syntax = |separator| Syntax {
        separator,
        newline,
        is_padded: false,
    };
    let candidates = SEPARATORS
        .into_iter()
        .filter_map(|separator| candidate(beginning, syntax(separator)));
    let best = candidates.max_by_key(|found| {
        (
            found.fitting,
            std::cmp::Reverse(found.header.line),
            found.header.width(),
        )
    });
    let (mut syntax, header) = match best {
        Some(found) if found.is_below_name && found.fitting == 1_000 => {
            let problem = format!("has one cell, and the lines below have {}", found.header.width());
            let fix = "delete it if it is a title, or else put each text below it in quotes";
            return Err(FileError::at(name, 1, "", problem, fix));
        }
        Some(found) if !found.is_below_name => (found.syntax, found.header),
        _ => {
            let mut rows = Records::new(name, beginning.as_bytes(), syntax(NO_SEPARATOR));
            let header = rows.find(|row| !row.as_ref().is_ok_and(|row| row.width() == 0 || row.is_comment()));
            let empty = || FileError::whole(name, "is empty", "write a header, and a row for each task");
            (syntax(NO_SEPARATOR), header.ok_or_else(empty)??)
        }
    };
    let cells = &header.cells[..header.width()];
    syntax.is_padded = cells.len() > 1 && cells[1..].iter().all(|cell| cell.starts_with(' '));
    if cells.iter().all(|cell| cell.trim().parse::<f64>().is_ok()) && cells.len() == 1 || is_data(cells) {
        let fix = "add a line with the names of the columns";
        return Err(FileError::at(
            name,
            header.line,
            "",
            "looks like a row, so the table has no header",
            fix,
        ));
    }
    let named = cells.iter().enumerate().map(|(at, cell)| match cell.trim() {
        "" => format!("column{}", at + 1),
        name => name.to_owned(),
    });
    Ok((
        Dialect {
            syntax,
            header: header.line,
        },
        named.collect(),
    ))
}

/// True if the first cell is a number and some other is a text. Names such as 0, 1, 2 or years come after a text, or alone.
fn is_data(cells: &[String]) -> bool {
    let is_number = |cell: &String| cell.trim().parse::<f64>().is_ok_and(f64::is_finite);
    let counts_up = cells
        .iter()
        .enumerate()
        .all(|(at, cell)| cell.trim() == at.to_string());
    cells.first().is_some_and(is_number) && !counts_up
}

/// The first row that has at least two names with this separator, if only titles stand above it.
fn candidate(beginning: &str, syntax: Syntax) -> Option<Candidate> {
    let rows = Vec::from_iter(Records::new("", beginning.as_bytes(), syntax).map_while(Result::ok));
    let fitting = |at: usize| {
        let below = Vec::from_iter(
            rows[at + 1..]
                .iter()
                .filter(|row| row.width() > 0 && !row.is_comment()),
        );
        let fit = below.iter().filter(|row| row.fits(rows[at].width())).count();
        (fit * 1_000).checked_div(below.len()).unwrap_or(1_000)
    };
    let is_header = |at: &usize| {
        let row = &rows[*at];
        let is_hint = row.cells[0].trim().to_ascii_lowercase().starts_with("sep=");
        row.width() > 1 && !is_hint && !row.cells[0].starts_with("# ")
    };
    let mut headers = (0..rows.len().min(ABOVE_MAX + 1)).filter(is_header);
    let first = headers.next()?;
    // Details of an export may have several cells. An empty row then parts them from the table.
    let is_parted = |at: &usize| {
        rows[at - 1].width() == 0 && rows[*at].width() > rows[first].width() && fitting(*at) == 1_000
    };
    let at = headers
        .find(is_parted)
        .filter(|_| fitting(first) < 1_000)
        .unwrap_or(first);
    let is_name = |row: &Record| {
        let text = row.cells[0].trim();
        row.cells.len() == 1 && !text.is_empty() && !text.contains([' ', '=', '#'])
    };
    Some(Candidate {
        syntax,
        fitting: fitting(at),
        is_below_name: rows[..at].iter().any(is_name) || (at > 0 && fitting(at) < 900),
        header: rows[at].clone(),
    })
}
