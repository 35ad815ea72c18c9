//! The correct labels of the user's photos, from a table `labels.csv` beside them.

use std::collections::BTreeMap;
use std::path::Path;

use rebound_console::exit::Failure;
use rebound_console::shown::photo_name;
use rebound_pricer::error::FileError;
use rebound_pricer::file;
use rebound_text::{Row, Table, plain_name};

/// Accepted names of the column with the photos' file names.
const FILES: [&str; 4] = ["file", "filename", "photo", "image"];
/// Accepted names of the column with the right labels.
const CLASSES: [&str; 2] = ["class", "label"];

/// Maps each photo's file name to its correct label. Both are normalised by [`plain_name`].
#[derive(Debug, PartialEq, Eq)]
pub struct Labels(BTreeMap<String, String>);

impl Labels {
    /// Reads the labels of the photos in a folder. `None` if there is no `labels.csv`.
    ///
    /// # Errors
    ///
    /// If `labels.csv` is there and cannot be used.
    pub fn read(dir: &Path) -> Result<Option<Labels>, Failure> {
        let path = dir.join("labels.csv");
        if !path.exists() {
            return Ok(None);
        }
        let read = file::text(&path).and_then(|text| parse(&file::name(&path), &text));
        let read = read.map_err(|error| Failure::usage(error.to_string()).at("--photos"));
        read.map(Some)
    }

    /// True if `label`, the recogniser's answer, equals the photo's label in `labels.csv`. `None` if `labels.csv` has
    /// no label for this photo.
    pub fn is_right(&self, uri: &str, label: Option<&str>) -> Option<bool> {
        let right = self.0.get(&plain_name(&photo_name(uri)))?;
        Some(label.is_some_and(|label| plain_name(label) == *right))
    }
}

fn parse(file: &str, text: &str) -> Result<Labels, FileError> {
    let find = |row: &Row<'_>, names: &[&str]| names.iter().find_map(|name| row.position(name));
    let columns = |row: &Row<'_>| Some((find(row, &FILES)?, find(row, &CLASSES)?));
    let table = Table::find(file, text, |row| columns(row).is_some());
    let table = table.ok_or_else(|| {
        let fix = "begin with a line file,class";
        FileError::at(file, 1, "", "has no header that is known", fix)
    })?;
    let (photo, class) = columns(&table.first).unwrap_or_default();
    let mut all = BTreeMap::new();
    for row in table {
        let row = row?;
        // Skip rows with an empty label column: those photos are not labelled yet.
        if !row.get(class).is_empty() {
            all.insert(plain_name(last(row.get(photo))), plain_name(row.get(class)));
        }
    }
    Ok(Labels(all))
}

/// The file name at the end of a path. Both `/` and Windows' `\` count as separators.
fn last(path: &str) -> &str {
    path.rsplit(['/', '\\']).next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_found_however_they_were_saved() {
        for text in [
            "file,class,class_id\na b.jpg,Apple,0\nc.jpg,Pear,1\n",
            "file; class\na b.jpg; Apple\nc.jpg; Pear\n",
            "file,class\na\u{a0}b.jpg,Apple\u{a0}\nc.jpg,Pear\n",
            "My photos\n\"Class\"\t\"File\"\n\"Apple\"\t\"shelf\\a b.jpg\"\n\"Pear\"\t\"shelf\\c.jpg\"\n",
        ] {
            let labels = parse("labels.csv", text).unwrap();
            let right = |uri, label| labels.is_right(uri, Some(label));
            assert_eq!(right("file:///photos/a%20b.jpg", "Apple"), Some(true), "{text}");
            assert_eq!(right("/photos/c.jpg", "Pear"), Some(true), "{text}");
            assert_eq!(right("/photos/c.jpg", "Apple"), Some(false), "{text}");
            assert_eq!(labels.is_right("/photos/c.jpg", None), Some(false), "{text}");
            assert_eq!(right("d.jpg", "Apple"), None);
        }
    }

    #[test]
    fn accents_are_equal_whichever_program_saved_them() {
        let labels = parse("labels.csv", "file,class\nkäse.jpg,Cre\u{300}me\n").unwrap();
        assert_eq!(
            labels.is_right("file:///ka%CC%88se.jpg", Some("Crème")),
            Some(true)
        );
    }

    #[test]
    fn labels_that_cannot_be_used_are_refused() {
        let error = parse("labels.csv", "a.jpg Apple\n").unwrap_err().to_string();
        assert_eq!(
            error,
            "labels.csv:1: has no header that is known: begin with a line file,class"
        );
    }
}
