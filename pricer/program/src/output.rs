//! Writes to stdout: tables for people, JSON for programs.

use std::io::{self, BufWriter, Write};

use clap::ValueEnum;
use rebound_core::types::MicroUsd;
pub use rebound_pricer::feed::time_text as time;
use serde::Serialize;

/// Formats in which the program writes its answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Tables and sentences, for people
    Table,
    /// One JSON value; from `watch --follow`, one for each event
    Json,
    /// One JSON value per line
    Jsonl,
}

/// Finds the output format that an invalid command line asks for, so that its error is printed in that format.
pub fn asked(args: impl Iterator<Item = String>) -> Format {
    let all: Vec<String> = args.collect();
    let words = all.iter().map(String::as_str);
    let value = words
        .clone()
        .zip(words.skip(1))
        .find_map(|(name, value)| (name == "-o" || name == "--output").then_some(value));
    let joined = || {
        all.iter()
            .find_map(|word| word.strip_prefix("--output=").or(word.strip_prefix("-o")))
    };
    let env = std::env::var("REBOUND_OUTPUT").unwrap_or_default();
    let text = value.or_else(joined).unwrap_or(&env);
    Format::from_str(text, true).unwrap_or(Format::Table)
}

/// Writes answers to stdout in the chosen format, and notes for people to stderr.
pub struct Out {
    format: Format,
    stdout: BufWriter<io::Stdout>,
    /// In [`Format::Json`], buffers the command's output until [`Out::finish`] writes it. If the command fails, its
    /// error is written instead, because stdout must hold exactly one JSON value.
    answer: Option<String>,
}

impl Out {
    /// Creates an output in `format`.
    pub fn new(format: Format) -> Self {
        Self {
            format,
            stdout: BufWriter::new(io::stdout()),
            answer: None,
        }
    }

    /// Writes several values: as a JSON array, as one JSON value per line, or as table rows. The array is written when
    /// the command has succeeded.
    ///
    /// # Errors
    ///
    /// If writing fails.
    pub fn many<T: Serialize>(
        &mut self,
        values: &[T],
        head: &[&str],
        row: impl Fn(&T) -> Vec<String>,
    ) -> io::Result<()> {
        match self.format {
            Format::Json => {
                self.answer = Some(serde_json::to_string(values)?);
                Ok(())
            }
            Format::Jsonl => values.iter().try_for_each(|value| self.json(value)),
            Format::Table => self.table(head, values.iter().map(row).collect()),
        }
    }

    /// Writes the events of a recording: as a JSON array, as one JSON value per line, or as lines of text.
    ///
    /// # Errors
    ///
    /// If writing fails.
    pub fn events<T: Serialize>(&mut self, values: &[T], text: impl Fn(&T) -> String) -> io::Result<()> {
        match self.format {
            Format::Json => self.many(values, &[], |_| Vec::new()),
            _ => values.iter().try_for_each(|value| self.event(value, &text)),
        }
    }

    /// Writes one value immediately, as a line of JSON or text.
    ///
    /// # Errors
    ///
    /// If writing fails.
    pub fn event<T: Serialize>(&mut self, value: &T, text: impl FnOnce(&T) -> String) -> io::Result<()> {
        match self.format {
            Format::Table => writeln!(self.stdout, "{}", text(value))?,
            _ => self.json(value)?,
        }
        self.stdout.flush()
    }

    /// Whether the output is for people: a table, not JSON.
    pub fn for_people(&self) -> bool {
        self.format == Format::Table
    }

    /// Writes a message for people to stderr.
    pub fn note(&mut self, text: &str) {
        // Ignore write errors here. Errors on stdout are reported when the program ends, and a lost message on stderr
        // is not a failure.
        let _ = self.stdout.flush();
        let _ = writeln!(io::stderr(), "{text}");
    }

    fn json<T: Serialize + ?Sized>(&mut self, value: &T) -> io::Result<()> {
        let text = serde_json::to_string(value).map_err(io::Error::other)?;
        writeln!(self.stdout, "{text}")
    }

    fn table(&mut self, head: &[&str], rows: Vec<Vec<String>>) -> io::Result<()> {
        let mut widths: Vec<usize> = head.iter().map(|name| name.len()).collect();
        for row in &rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = (*width).max(cell.chars().count());
            }
        }
        let head = head.iter().map(|name| (*name).to_owned()).collect();
        for row in std::iter::once(head).chain(rows) {
            let mut line = String::new();
            for (index, (cell, width)) in row.iter().zip(&widths).enumerate() {
                let pad = " ".repeat(width.saturating_sub(cell.chars().count()));
                let numeric = index > 0 && cell.starts_with(|c: char| c.is_ascii_digit());
                // Numbers are right-aligned, except in the first column, which holds names.
                if numeric {
                    line.extend([&pad, cell.as_str(), "  "]);
                } else {
                    line.extend([cell.as_str(), &pad, "  "]);
                }
            }
            writeln!(self.stdout, "{}", line.trim_end())?;
        }
        Ok(())
    }

    /// Ends the output of a command that has succeeded.
    ///
    /// # Errors
    ///
    /// If writing fails.
    pub fn finish(&mut self) -> io::Result<()> {
        if let Some(answer) = self.answer.take() {
            writeln!(self.stdout, "{answer}")?;
        }
        self.flush()
    }

    /// Flushes stdout.
    ///
    /// # Errors
    ///
    /// If writing fails.
    pub fn flush(&mut self) -> io::Result<()> {
        self.stdout.flush()
    }
}

/// Converts an amount to dollars as a float, for JSON. Programs that add amounts up should use the integer fields in
/// millionths.
pub fn dollars(amount: MicroUsd) -> f64 {
    amount.0 as f64 / 1e6
}

/// Formats a number of thousandths with `digits` decimals: `milli(1_500, 1)` is `1.5`.
pub fn milli(value: u64, digits: usize) -> String {
    format!("{:.digits$}", value as f64 / 1_000.0)
}
