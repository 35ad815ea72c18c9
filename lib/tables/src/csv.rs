//! Tables of text with a separator between the cells. Start with [`open`].

mod cells;
mod records;

use std::path::Path;

use rebound_text::error::FileError;

use crate::{Column, Kind, NULL, Table, Take, column, quoted, text};
use cells::Cells;
use records::{Record, Records, Syntax};

/// If several fit the header and the rows, the one that gives most columns counts, and else the last of these.
const SEPARATORS: [char; 4] = ['|', ',', ';', '\t'];
/// The separator of a table with one column: no text has it.
const NO_SEPARATOR: char = '\0';
/// Most rows that may stand above the header, such as the title of an export.
const ABOVE_MAX: usize = 20;
/// How spreadsheets begin a last row with sums.
const TOTALS: [&str; 5] = ["total", "totals", "grand total", "sum", "summe"];

/// How one file is written.
#[derive(Debug)]
pub(crate) struct Dialect {
    syntax: Syntax,
    /// The header's line.
    header: u64,
}

/// Finds the dialect and the columns, with warnings about what its author may have meant otherwise.
pub(crate) fn open(name: &str, path: &Path) -> Result<(Vec<Column>, Dialect, Vec<String>), FileError> {
    let beginning = text::beginning(path).map_err(|error| text::unreadable(name, error))?;
    let (dialect, names) = sniff(name, &beginning)?;
    let (mut seen, mut total) = (vec![Cells::default(); names.len()], None);
    each_row::<FileError>(name, path, &dialect, names.len(), |row| {
        for (cells, cell) in seen.iter_mut().zip(&row.cells) {
            cells.note(row.line, cell.trim(), dialect.syntax.separator);
        }
        let is_label = |label: &&str| row.cells[0].trim().eq_ignore_ascii_case(label);
        total = TOTALS.iter().any(is_label).then_some(row.line);
        Ok(())
    })?;
    let columns = names.iter().zip(&seen);
    let texts = columns.clone().filter_map(|(column, cells)| {
        Some(format!(
            "{name}: the numbers of `{column}` stay text: {}",
            cells.doubt()?
        ))
    });
    let total = total.map(|line| format!("{name}:{line}: looks like a total, but is a task too"));
    let warnings = texts.chain(total).collect();
    let columns = columns.map(|(name, cells)| column(name, cells.kind()));
    Ok((columns.collect(), dialect, warnings))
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
        _ => single_column(name, beginning, syntax(NO_SEPARATOR))?,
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

/// Finds the header of a table with one column.
fn single_column(name: &str, beginning: &str, whole: Syntax) -> Result<(Syntax, Record), FileError> {
    let first_two = |syntax| {
        let mut rows = Records::new(name, beginning.as_bytes(), syntax);
        let is_above = |row: &Record| row.width() == 0 || row.is_comment() || row.is_hint();
        let header = rows.find(|row| !row.as_ref().is_ok_and(is_above));
        let empty = || FileError::whole(name, "is empty", "write a header, and a row for each task");
        Ok::<_, FileError>((header.ok_or_else(empty)??, rows.next().and_then(Result::ok)))
    };
    // Spreadsheets add empty cells to each row.
    let (line, _) = first_two(whole)?;
    let separator = line.cells[0].trim_end().chars().last();
    let syntax = Syntax {
        separator: separator
            .filter(|last| SEPARATORS.contains(last))
            .unwrap_or(NO_SEPARATOR),
        ..whole
    };
    let (header, below) = first_two(syntax)?;
    // A list with an empty line after each row has no title.
    let is_spaced = || {
        beginning
            .lines()
            .skip(1)
            .step_by(2)
            .all(|line| line.trim().is_empty())
    };
    if header.cells[0].starts_with("```") || (below.is_some_and(|row| row.width() == 0) && !is_spaced()) {
        let fix = "delete it, or the empty line below it if it is the header";
        return Err(FileError::at(name, header.line, "", "looks like a title", fix));
    }
    Ok((syntax, header))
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
        row.width() > 1 && !row.is_hint() && !row.cells[0].starts_with("# ")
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
