//! What this program adds to the output of all programs: tables from rows of text, and events.

use std::io;

use rebound_console::output::{self, Align, Format, Table};
pub use rebound_pricer::feed::time_text as time;
use serde::Serialize;

/// Writes answers to stdout in the chosen format, and notes for people to stderr.
pub struct Out {
    console: output::Out,
    /// In [`Format::Json`], the answer waits here for [`Out::finish`]. If the command fails, its error is written
    /// instead, because stdout must hold exactly one JSON value.
    answer: Option<String>,
}

impl Out {
    /// Creates an output in `format`.
    pub fn new(format: Format) -> Self {
        let console = output::Out::new(format, false, false);
        Self {
            console,
            answer: None,
        }
    }

    /// Writes several values: as a JSON array, as one JSON value per line, or as table rows.
    pub fn many<T: Serialize>(
        &mut self,
        values: &[T],
        head: &[&'static str],
        row: impl Fn(&T) -> Vec<String>,
    ) -> io::Result<()> {
        if self.console.format == Format::Json {
            self.answer = Some(serde_json::to_string(values)?);
            return Ok(());
        }
        self.console.many(values, |out, values| {
            // The first column holds names, even if they begin with a digit.
            let aligns = std::iter::once(Align::Left).chain(std::iter::repeat(Align::ByCell));
            let mut table = Table::new(&head.iter().copied().zip(aligns).collect::<Vec<_>>());
            values.iter().for_each(|value| table.row(row(value)));
            out.table(&mut table)
        })
    }

    /// Writes the events of a recording: as a JSON array, as one JSON value per line, or as lines of text.
    pub fn events<T: Serialize>(&mut self, values: &[T], text: impl Fn(&T) -> String) -> io::Result<()> {
        match self.console.format {
            Format::Json => self.many(values, &[], |_| Vec::new()),
            _ => values.iter().try_for_each(|value| self.event(value, &text)),
        }
    }

    /// Writes one value immediately, as a line of JSON or text.
    pub fn event<T: Serialize>(&mut self, value: &T, text: impl FnOnce(&T) -> String) -> io::Result<()> {
        self.console.one(value, |out, value| out.line(&text(value)))?;
        self.console.flush()
    }

    /// Whether the output is for people: a table, not JSON.
    pub fn for_people(&self) -> bool {
        self.console.format == Format::Table
    }

    /// Writes a message for people to stderr.
    pub fn note(&mut self, text: &str) {
        self.console.note(text);
    }

    /// Ends the output of a command.
    pub fn finish(mut self, succeeded: bool) -> io::Result<()> {
        if let Some(answer) = self.answer.filter(|_| succeeded) {
            self.console.line(&answer)?;
        }
        self.console.flush()
    }
}

/// Formats a number of thousandths with `digits` decimals: `milli(1_500, 1)` is `1.5`.
pub fn milli(value: u64, digits: usize) -> String {
    format!("{:.digits$}", value as f64 / 1_000.0)
}
