//! Keeps the tasks of one submission in a temporary file, so that memory does not grow with their number.

use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _};

use rebound_core::limits::URI_BYTES_MAX;
use rebound_proto::input;
use rebound_proto::limits::ROW_BYTES_MAX;
use rebound_tables::Column;
use tempfile::SpooledTempFile;

use super::ValueError;
use crate::limits::SUBMIT_TASKS_MAX;

/// A submission of up to this many bytes needs no disk.
const IN_MEMORY: usize = 4 << 20;

/// Tasks in their order. Each is a line with its [input](rebound_proto::input).
#[derive(Debug)]
pub struct Tasks {
    file: BufWriter<SpooledTempFile>,
    /// The columns of their rows; empty if they have none.
    pub columns: Vec<Column>,
    /// True if the first column is the row's number, which the table did not have.
    pub is_numbered: bool,
    /// How many there are.
    pub count: u64,
    /// The length of all URIs and rows.
    pub bytes: u64,
    /// The length of the longest row.
    pub row_bytes: usize,
    /// The first URI; empty if no task has a file.
    pub first: String,
    /// The last URI.
    pub last: String,
    /// The first URI of a file on this machine.
    pub local: Option<String>,
}

impl Default for Tasks {
    fn default() -> Tasks {
        Tasks {
            file: BufWriter::new(SpooledTempFile::new(IN_MEMORY)),
            columns: Vec::new(),
            is_numbered: false,
            count: 0,
            bytes: 0,
            row_bytes: 0,
            first: String::new(),
            last: String::new(),
            local: None,
        }
    }
}

impl Tasks {
    /// Adds a task. Its URI or its row may be empty.
    pub fn push(&mut self, uri: &str, row: &str) -> Result<(), ValueError> {
        if uri.len() > URI_BYTES_MAX {
            return Err(format!(
                "a URI of {} bytes; at most {URI_BYTES_MAX} are allowed",
                uri.len()
            )
            .into());
        } else if row.len() > ROW_BYTES_MAX {
            let fix = "put long values into files, and name those in a column";
            return Err(format!(
                "a row of {} bytes; at most {ROW_BYTES_MAX} are allowed: {fix}",
                row.len()
            )
            .into());
        } else if self.count == SUBMIT_TASKS_MAX {
            return Err(format!("more than {SUBMIT_TASKS_MAX} tasks; submit them in parts").into());
        }
        let input = input::join(uri, row);
        writeln!(self.file, "{input}").map_err(no_room)?;
        (self.count, self.bytes) = (self.count + 1, self.bytes + input.len() as u64);
        self.row_bytes = self.row_bytes.max(row.len());
        if self.first.is_empty() {
            uri.clone_into(&mut self.first);
        }
        if !uri.is_empty() {
            uri.clone_into(&mut self.last);
        }
        if self.local.is_none() && uri.starts_with("file://") {
            self.local = Some(uri.to_owned());
        }
        Ok(())
    }

    /// The inputs, from the first.
    pub fn inputs(&mut self) -> Result<impl Iterator<Item = Result<String, ValueError>>, ValueError> {
        self.file.rewind().map_err(no_room)?;
        Ok(BufReader::new(self.file.get_mut())
            .lines()
            .map(|line| line.map_err(no_room)))
    }

    /// Keeps the tasks that `is_wanted` chooses by their URI and row.
    pub fn retain(&mut self, mut is_wanted: impl FnMut(&str, &str) -> bool) -> Result<(), ValueError> {
        let mut kept = Tasks {
            columns: self.columns.clone(),
            is_numbered: self.is_numbered,
            ..Tasks::default()
        };
        for input in self.inputs()? {
            let input = input?;
            let (uri, row) = input::split(&input);
            if is_wanted(uri, row) {
                kept.push(uri, row)?;
            }
        }
        *self = kept;
        Ok(())
    }
}

/// The error of a temporary file.
pub fn no_room(error: io::Error) -> ValueError {
    let folder = std::env::temp_dir();
    format!(
        "cannot keep a temporary file in {} ({error}); TMPDIR chooses another folder",
        folder.display()
    )
    .into()
}
