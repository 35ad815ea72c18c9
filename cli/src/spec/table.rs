//! Makes a task of each row of a table, and tells tables from plain lists of files.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use rebound_tables::{Format, Kind, NULL, Table, beginning, column, merge, quoted, to_row};
use rebound_text::error::FileError;
use rebound_text::hide_signature;

use super::list::{self, NAMES, Shape};
use super::photos::{PhotoCollector, Rows, has_scheme};
use super::{SpecError, ValueError, read_as, s3};
use crate::limits::SPEC_BYTES_MAX;

/// A list or a table in a file of this machine.
#[derive(Clone, Debug)]
pub struct Listing {
    /// Its name for messages, which may tell its format.
    pub name: String,
    /// Where it is, or its copy.
    pub path: PathBuf,
    /// What its relative paths start from.
    pub base: Base,
}

/// What a relative path starts from.
#[derive(Clone, Debug)]
pub enum Base {
    /// An absolute folder.
    Folder(PathBuf),
    /// `s3://BUCKET/PREFIX/`.
    Prefix(String),
}

impl Listing {
    /// A file of this machine with an absolute path. Relative paths start from its folder.
    pub fn local(name: String, path: PathBuf) -> Listing {
        let base = Base::Folder(path.parent().unwrap_or(&path).to_owned());
        Listing { name, path, base }
    }

    fn error(&self, line: u64, ValueError(message): ValueError) -> SpecError {
        SpecError {
            line,
            ..SpecError::of_file(&self.name, message)
        }
    }
}

impl From<FileError> for SpecError {
    fn from(error: FileError) -> SpecError {
        SpecError {
            file: error.file,
            line: error.line,
            column: 0,
            field: error.field,
            message: format!("{}; {}", error.problem, error.fix),
        }
    }
}

/// True if a file is Parquet, whatever its name.
pub fn is_parquet(path: &Path) -> bool {
    let mut first = [0; 4];
    let read =
        std::fs::File::open(path).and_then(|mut file| std::io::Read::read_exact(&mut file, &mut first));
    read.is_ok() && first == *b"PAR1"
}

impl PhotoCollector {
    /// Adds the rows of a table in S3.
    pub(super) fn add_s3_table(&mut self, uri: &str) -> Result<(), SpecError> {
        let copy = s3::download(uri).map_err(|ValueError(why)| SpecError::of_file(uri, why))?;
        let base = Base::Prefix(uri[..=uri.rfind('/').unwrap_or_default()].to_owned());
        self.add_listing(&Listing {
            name: uri.to_owned(),
            path: copy.to_path_buf(),
            base,
        })
    }

    /// Adds the files of a list, or the rows of a table.
    pub fn add_listing(&mut self, listing: &Listing) -> Result<(), SpecError> {
        let named = Format::of_name(&listing.name);
        let open = |format| Table::open(&listing.name, &listing.path, format);
        if named == Some(Format::Parquet) || is_parquet(&listing.path) {
            return self.add_table(listing, &open(Format::Parquet)?);
        }
        let format = named.unwrap_or(Format::Csv);
        let text = beginning(&listing.path).unwrap_or_default();
        let is_packed = listing.name.ends_with(".gz") || listing.name.ends_with(".zst");
        let takes_no_files = self
            .inputs
            .as_ref()
            .is_some_and(|inputs| inputs.endings.is_empty());
        match list::shape(&listing.name, &text) {
            Shape::Objects => self.add_table(listing, &open(Format::Json)?),
            Shape::Header { width: 1, .. } if !is_packed && !takes_no_files => self.add_list(listing),
            // A list may have comments and rows of any length. A table cannot.
            Shape::Header { has_comments, .. } if !self.needs_rows() && !is_packed => {
                match open(Format::Csv) {
                    Ok(table) if !has_comments => self.add_table(listing, &table),
                    unfit => {
                        let why =
                            unfit.map_or_else(|error| error.to_string(), |_| "it has comments".to_owned());
                        self.note(format!("Warning: only the files of {} are read, and its other columns are left out: {why}", listing.name));
                        self.add_list(listing)
                    }
                }
            }
            Shape::Header { .. } => self.add_table(listing, &open(format)?),
            Shape::Lines(first)
                if takes_no_files
                    || ((named.is_some() || self.needs_rows()) && !self.begins_with_file(listing, first)) =>
            {
                self.add_table(listing, &open(format)?)
            }
            Shape::Lines(_) | Shape::Paths => self.add_list(listing),
        }
    }

    /// True if a first line is no header.
    fn begins_with_file(&self, listing: &Listing, line: &str) -> bool {
        let mut cells = line.split([',', ';', '\t']).chain([line]);
        line.is_empty()
            || cells.any(|cell| {
                let cell = cell.trim().trim_matches(['"', '\'']);
                has_scheme(cell)
                    || self.is_of_its_kind(cell)
                    || matches!(&listing.base, Base::Folder(base) if base.join(cell).is_file())
            })
    }

    fn add_list(&mut self, listing: &Listing) -> Result<(), SpecError> {
        let mut add = |line, photo: &str| {
            let added = self
                .resolve(&listing.base, photo)
                .and_then(|uri| self.tasks.push(&uri, ""));
            added.map_err(|error| SpecError {
                column: 1,
                ..listing.error(line, error)
            })
        };
        let unreadable = |error| SpecError::of_file(&listing.name, format!("cannot be read: {error}"));
        let file = std::fs::File::open(&listing.path).map_err(unreadable)?;
        if file.metadata().map_err(unreadable)?.len() <= SPEC_BYTES_MAX {
            let entries = list::entries(&listing.name, &read_as(&listing.name, file)?)?;
            return entries.iter().try_for_each(|entry| add(entry.line, &entry.photo));
        }
        for (text, line) in BufReader::new(file).lines().zip(1..) {
            let text = text.map_err(unreadable)?;
            let photo = list::entry_of(text.trim_start_matches('\u{feff}'));
            photo
                .filter(|photo| line > 1 || !is_file_name(photo))
                .map_or(Ok(()), |photo| add(line, photo))?;
        }
        Ok(())
    }

    fn add_table(&mut self, listing: &Listing, table: &Table) -> Result<(), SpecError> {
        let file = self.file_column(listing, table)?;
        let names = Vec::from_iter(table.columns.iter().map(|column| &*column.name));
        let others = Vec::from_iter(
            (0..names.len())
                .filter(|at| Some(*at) != file)
                .map(|at| names[at]),
        )
        .join(", ");
        let has_rows = match (self.rows, file) {
            _ if others.is_empty() => false,
            (Rows::Dropped(why), Some(_)) => {
                self.note(format!(
                    "Warning: {why}, so these columns are left out: {others}."
                ));
                false
            }
            (Rows::Dropped(why), None) => {
                return Err(listing.error(0, format!("has no column with files, and {why}").into()));
            }
            _ => {
                let files = file.map_or("No column names a file.".to_owned(), |at| {
                    format!("The files are in {}.", names[at])
                });
                self.note(format!(
                    "Each row is a task, with the columns {}. {files}",
                    names.join(", ")
                ));
                true
            }
        };
        // A result must lead back to its row, also when a later job has only some of the rows.
        let is_numbered = file.is_none() && !names.iter().any(|name| name.eq_ignore_ascii_case("id"));
        if has_rows {
            for warning in &table.warnings {
                self.note(format!("Warning: {warning}."));
            }
            if !self.tasks.columns.is_empty() && is_numbered != self.tasks.is_numbered {
                return Err(listing.error(
                    0,
                    "differs from the tables before it: all or none must have an id or a file".into(),
                ));
            }
            self.tasks.is_numbered = is_numbered;
            merge(
                &mut self.tasks.columns,
                &Vec::from_iter(is_numbered.then(|| column("id", Kind::Integer))),
            );
            merge(&mut self.tasks.columns, &table.columns);
        }
        table.read(|line, values| {
            let named = file.map(|at| {
                serde_json::from_str::<String>(&values[at]).unwrap_or_else(|_| values[at].replace(NULL, ""))
            });
            let uri = match (file, named.as_deref().map(str::trim)) {
                (Some(at), Some("")) if !has_rows || !self.needs_rows() => {
                    Err(format!("has no {}; write its path or URI", names[at]).into())
                }
                (_, None | Some("")) => Ok(String::new()),
                (_, Some(named)) => self.resolve(&listing.base, named),
            };
            // Whoever reads a result sees its row.
            let shown = named
                .filter(|named| !named.is_empty())
                .map(|named| quoted(&hide_signature(&named)));
            let number = (self.tasks.count + 1).to_string();
            let cells = names.iter().zip(values).enumerate().map(|(at, (name, value))| {
                let is_text = Some(at) == file && value.starts_with('"');
                (*name, shown.as_deref().filter(|_| is_text).unwrap_or(value))
            });
            let row =
                has_rows.then(|| to_row(is_numbered.then_some(("id", &*number)).into_iter().chain(cells)));
            let added = uri.and_then(|uri| self.tasks.push(&uri, row.as_deref().unwrap_or_default()));
            added.map_err(|error| listing.error(line, error))
        })
    }

    /// The column with each row's file: the one with a usual name, or else the first whose first value is such a file.
    fn file_column(&self, listing: &Listing, table: &Table) -> Result<Option<usize>, SpecError> {
        if self
            .inputs
            .as_ref()
            .is_some_and(|inputs| inputs.endings.is_empty())
        {
            return Ok(None);
        }
        let position = |wanted: &&str| {
            table
                .columns
                .iter()
                .position(|column| plain(&column.name) == *wanted)
        };
        if let Some(at) = NAMES.iter().find_map(position) {
            return Ok(Some(at));
        }
        let is_file = |value: &String| {
            let text = serde_json::from_str::<String>(value).unwrap_or_default();
            let is_stored = text.starts_with("s3://") || text.starts_with("file://");
            is_stored
                || (self.is_of_its_kind(&hide_signature(&text))
                    && self.resolve_quietly(&listing.base, &text).is_ok())
        };
        let found = match table.read(|_, values| Err(FirstRow::Found(values.iter().position(is_file)))) {
            Ok(()) => return Ok(None),
            Err(FirstRow::Found(found)) => found,
            Err(FirstRow::Unreadable(error)) => return Err(error.into()),
        };
        match (&self.inputs, found) {
            (Some(inputs), None) => {
                let kinds = inputs.endings.join(", ");
                let why = format!(
                    "has no column with the files that the recogniser takes ({kinds}); call that column `file`"
                );
                Err(listing.error(0, why.into()))
            }
            _ => Ok(found),
        }
    }
}

/// Ends the reading of a table at its first row.
enum FirstRow {
    Found(Option<usize>),
    Unreadable(FileError),
}

impl From<FileError> for FirstRow {
    fn from(error: FileError) -> FirstRow {
        FirstRow::Unreadable(error)
    }
}

fn plain(name: &str) -> String {
    name.to_ascii_lowercase().replace(' ', "_")
}

fn is_file_name(header: &str) -> bool {
    NAMES.contains(&&*plain(header))
}
