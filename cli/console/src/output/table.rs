//! Tables with aligned columns for people.

use unicode_width::UnicodeWidthStr;

use super::{clean, to_the_second};

/// How a column's cells are aligned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Align {
    /// Cells of this column begin at its left edge: for text.
    Left,
    /// Cells of this column end at its right edge: for numbers.
    Right,
    /// Cells that begin with a digit are aligned right, all others left.
    ByCell,
}

/// A table. Each column is as wide as its widest cell; only text in the last column may be wrapped. When cells are
/// added, they are cleaned of control characters, and times lose their fractions of a second.
#[derive(Debug)]
pub struct Table {
    columns: Vec<(&'static str, Align)>,
    rows: Vec<Vec<String>>,
    widths: Vec<usize>,
    headed: bool,
}

/// The space between two columns of a table.
const COLUMN_GAP: &str = "  ";
/// Minimum width to which the last column is wrapped, in terminal character cells.
const WRAPPED_MIN: usize = 24;

impl Table {
    /// A table with these columns and no rows.
    pub fn new(columns: &[(&'static str, Align)]) -> Self {
        let widths = columns.iter().map(|(name, _)| name.width()).collect();
        let headed = columns.iter().all(|(name, _)| name.is_empty());
        Self {
            columns: columns.to_vec(),
            rows: Vec::new(),
            widths,
            headed,
        }
    }

    /// A table of names and values, without a heading.
    pub fn facts() -> Self {
        Self::new(&[("", Align::Left), ("", Align::Left)])
    }

    /// Adds a row to the table. Missing cells are left empty, and surplus cells are ignored.
    pub fn row<S: AsRef<str>>(&mut self, cells: impl IntoIterator<Item = S>) {
        let mut row: Vec<String> = cells
            .into_iter()
            .take(self.columns.len())
            .map(|c| clean(&to_the_second(c.as_ref())))
            .collect();
        row.resize(self.columns.len(), String::new());
        self.rows.push(row);
    }

    /// Formats the rows that were added since the last call; the first rows get the heading. Columns never become
    /// narrower, so that the pages of a long table mostly line up. If `color` is set, the heading is bold. `width` is
    /// the terminal's width in character cells, if there is a terminal. Text in the last column is wrapped between
    /// words to fit that width.
    pub fn render(&mut self, color: bool, width: Option<usize>) -> String {
        let rows = std::mem::take(&mut self.rows);
        for row in &rows {
            for (width, cell) in self.widths.iter_mut().zip(row) {
                *width = (*width).max(cell.width());
            }
        }
        let mut text = String::new();
        if !std::mem::replace(&mut self.headed, true) {
            let head = self.format_row(self.columns.iter().map(|(name, _)| *name));
            let head = if color {
                format!("\u{1b}[1m{head}\u{1b}[0m")
            } else {
                head
            };
            text.extend([&head, "\n"]);
        }
        let room = width.and_then(|width| self.wrap_width(width));
        for row in &rows {
            let last = row.last().map_or("", String::as_str);
            let mut lines = room
                .map_or_else(|| vec![last], |room| wrapped(last, room))
                .into_iter();
            let first = row.iter().map(String::as_str).take(row.len().saturating_sub(1));
            text.extend([&self.format_row(first.chain(lines.next())), "\n"]);
            for line in lines {
                let before = std::iter::repeat_n("", row.len() - 1);
                text.extend([&self.format_row(before.chain([line])), "\n"]);
            }
        }
        text
    }

    /// The width to which the last column must be wrapped, in character cells. `None` if the table fits into `width`,
    /// or if the last column is not text.
    fn wrap_width(&self, width: usize) -> Option<usize> {
        let (last, others) = self.widths.split_last()?;
        let room = width.saturating_sub(others.iter().map(|width| width + COLUMN_GAP.len()).sum());
        let is_text = self
            .columns
            .last()
            .is_some_and(|(_, align)| *align == Align::Left);
        (is_text && room < *last).then_some(room.max(WRAPPED_MIN))
    }

    fn format_row<'a>(&self, cells: impl Iterator<Item = &'a str>) -> String {
        let mut line = String::new();
        for (i, ((cell, width), (_, align))) in cells.zip(&self.widths).zip(&self.columns).enumerate() {
            if i > 0 {
                line.push_str(COLUMN_GAP);
            }
            let pad = " ".repeat(width.saturating_sub(cell.width()));
            match align {
                Align::ByCell if cell.starts_with(|c: char| c.is_ascii_digit()) => line.extend([&pad, cell]),
                Align::Left | Align::ByCell => line.extend([cell, &pad]),
                Align::Right => line.extend([&pad, cell]),
            }
        }
        line.truncate(line.trim_end().len());
        line
    }
}

/// Splits a text at spaces into lines that are at most `room` cells wide. A longer word gets a line of its own.
fn wrapped(text: &str, room: usize) -> Vec<&str> {
    let (mut lines, mut begin, mut end) = (Vec::new(), 0, 0);
    for (at, _) in text.match_indices(' ').chain([(text.len(), "")]) {
        if text[begin..at].width() > room && end > begin {
            lines.push(&text[begin..end]);
            begin = end + 1;
        }
        end = at;
    }
    lines.push(&text[begin..]);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_they_must_be() {
        let mut table = Table::new(&[("NAME", Align::Left), ("N", Align::Right)]);
        table.row(["棚卸", "7"]);
        table.row(["a\u{1b}[31mb", "1234"]);
        assert_eq!(table.render(false, None), "NAME     N\n棚卸     7\nab    1234\n");
        table.row(["c", "5"]);
        assert_eq!(
            table.render(false, None),
            "c        5\n",
            "a second page has no head and the same columns"
        );
        let mut empty = Table::new(&[("NAME", Align::Left), ("N", Align::Right)]);
        assert_eq!(empty.render(true, None), "\u{1b}[1mNAME  N\u{1b}[0m\n");
    }

    #[test]
    fn facts_have_no_head() {
        let mut table = Table::facts();
        table.row(["job", "12"]);
        table.row(["state", "done"]);
        assert_eq!(table.render(true, None), "job    12\nstate  done\n");
    }

    #[test]
    fn a_long_text_is_wrapped_at_words_where_the_terminal_ends() {
        let mut table = Table::new(&[("N", Align::Right), ("WHAT", Align::Left)]);
        table.row(["1", "photos wait until a worker has room"]);
        table.row(["2", "short"]);
        assert_eq!(
            table.render(false, Some(30)),
            "N  WHAT\n1  photos wait until a worker\n   has room\n2  short\n"
        );
        table.row(["3", "photos wait until a worker has room"]);
        assert_eq!(
            table.render(false, Some(80)),
            "3  photos wait until a worker has room\n"
        );
        assert_eq!(wrapped("a verylongword b", 4), ["a", "verylongword", "b"]);
        assert_eq!(wrapped("", 4), [""]);
    }
}
