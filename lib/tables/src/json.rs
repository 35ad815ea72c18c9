//! Tables of JSON objects: one after the other as in JSON Lines, or in one array.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead, Read};
use std::path::Path;

use rebound_text::error::FileError;
use serde::de::{DeserializeSeed, Deserializer, Error as _, SeqAccess, Visitor};

use crate::kinds::Seen;
use crate::row::Members;
use crate::{Column, Kind, NULL, Table, Take, column, text};

pub(crate) fn columns(name: &str, path: &Path) -> Result<Vec<Column>, FileError> {
    let (mut places, mut seen) = (BTreeMap::new(), Vec::<(String, Seen)>::new());
    each_object::<FileError>(name, path, &mut |line, Members(members)| {
        for (key, value) in members {
            let at = *places.entry(key.clone()).or_insert(seen.len());
            if at == rebound_proto::limits::COLUMNS_MAX {
                return Err(FileError::at(
                    name,
                    line,
                    &key,
                    "is one column too many",
                    "put such values into one object",
                ));
            }
            seen.extend((at == seen.len()).then(|| (key, Seen::default())));
            seen[at].1.json(value.get());
        }
        Ok(())
    })?;
    Ok(seen
        .iter()
        .map(|(name, seen)| column(name, seen.kind(Kind::Json)))
        .collect())
}

pub(crate) fn read<E: From<FileError>>(table: &Table, take: &mut Take<E>) -> Result<(), E> {
    let places = BTreeMap::from_iter(
        table
            .columns
            .iter()
            .enumerate()
            .map(|(at, column)| (&*column.name, at)),
    );
    each_object(&table.name, &table.path, &mut |line, Members(members)| {
        let mut values = vec![NULL.to_owned(); places.len()];
        for (key, value) in members {
            let changed = || {
                FileError::at(
                    &table.name,
                    line,
                    &key,
                    "has changed while it was read",
                    "submit it again",
                )
            };
            // A line break in JSON is always a mere space.
            values[*places.get(&*key).ok_or_else(changed)?] = value.get().replace(['\n', '\r'], " ");
        }
        take(line, &values)
    })
}

type TakeObject<'a, E> = dyn FnMut(u64, Members) -> Result<(), E> + 'a;

/// Gives `take` each object, with the line in which it ends.
fn each_object<E: From<FileError>>(name: &str, path: &Path, take: &mut TakeObject<E>) -> Result<(), E> {
    let mut text = text::open(path).map_err(|error| text::unreadable(name, error))?;
    let first = text.fill_buf().map_err(|error| text::unreadable(name, error))?;
    let is_array = first.trim_ascii_start().starts_with(b"[");
    let line = Cell::new(1);
    let mut reader = serde_json::Deserializer::from_reader(Counted { text, line: &line });
    let wrong = |error: serde_json::Error| {
        let message = error.to_string();
        let problem = message
            .rsplit_once(" at line ")
            .map_or(&*message, |(problem, _)| problem);
        let fix = "write each row as a JSON object, such as {\"id\": 1, \"text\": null}";
        FileError::at(
            name,
            error.line() as u64 - u64::from(error.column() == 0 && error.line() > 1),
            "",
            format!("is no row in JSON ({problem})"),
            fix,
        )
    };
    if !is_array {
        return reader
            .into_iter()
            .try_for_each(|row| take(line.get(), row.map_err(wrong)?));
    }
    let mut refusal = None;
    let rows = Rows(|row| take(line.get(), row).map_err(|error| refusal = Some(error)));
    let read = rows.deserialize(&mut reader).and_then(|()| reader.end());
    refusal.map_or_else(|| Ok(read.map_err(wrong)?), Err)
}

/// Counts the lines of a text that is read byte by byte.
struct Counted<'a, R> {
    text: R,
    line: &'a Cell<u64>,
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(bytes)?;
        self.line
            .update(|line| line + bytes[..count].iter().filter(|byte| **byte == b'\n').count() as u64);
        Ok(count)
    }
}

/// Passes on the objects of an array one by one, until the function fails.
struct Rows<F>(F);

impl<'de, F: FnMut(Members) -> Result<(), ()>> DeserializeSeed<'de> for Rows<F> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<(), D::Error> {
        reader.deserialize_seq(self)
    }
}

impl<'de, F: FnMut(Members) -> Result<(), ()>> Visitor<'de> for Rows<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut rows: A) -> Result<(), A::Error> {
        while let Some(row) = rows.next_element()? {
            self.0(row).map_err(|()| A::Error::custom("stopped"))?;
        }
        Ok(())
    }
}
