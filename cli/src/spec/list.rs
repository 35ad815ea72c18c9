//! Parses lists of photos. A list has one photo on each line, is a table with one photo in each row, or is JSON. Start
//! with [`entries`].

use rebound_text::{Row, Table};
use serde_json::{Deserializer, Value};

use super::SpecError;
use super::job::FIELDS;

/// Accepted names of the table column or JSON field with the photos.
pub const NAMES: [&str; 9] = [
    "photo",
    "photos",
    "uri",
    "url",
    "path",
    "file",
    "filename",
    "file_name",
    "image",
];

/// One photo of a list, with its path or URI as written there.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    /// The photo's line number in the list, from 1. In JSON, this is the first line of the top-level value that
    /// contains the photo.
    pub line: u64,
    /// The photo's path or URI.
    pub photo: String,
}

/// Whether a text is a job specification, not a list of photos.
pub fn is_spec(text: &str) -> bool {
    let (_, rest) = first_line(text);
    if rest.starts_with('{') {
        let mut values = Deserializer::from_str(rest).into_iter::<Value>();
        return match values.next() {
            // A specification is one value. Several are rows.
            Some(Ok(_)) if rest[values.byte_offset()..].trim_start().starts_with('{') => false,
            Some(Ok(value)) => {
                let has = |name: &str| value.get(name).is_some();
                has("version") || has("recogniser") || field(&value).is_none()
            }
            // JSON that cannot be parsed counts as a specification: the parser of specifications reports the error with
            // its line and column.
            _ => true,
        };
    }
    let line = rest.lines().next().unwrap_or_default();
    let key = line
        .split_once(':')
        .filter(|(_, value)| value.is_empty() || value.starts_with(' '));
    key.is_some_and(|(key, _)| FIELDS.contains(&key.trim_matches('"')))
}

/// What the beginning of a text shows.
pub enum Shape<'a> {
    /// JSON objects that are rows.
    Objects,
    /// Any other JSON.
    Paths,
    /// A header that names the column of the photos.
    Header {
        /// The number of its columns.
        width: usize,
        /// True if a line begins with `#`.
        has_comments: bool,
    },
    /// Other lines, with the first.
    Lines(&'a str),
}

/// Tells the forms of a list or table apart. `text` may end anywhere.
pub fn shape<'a>(file: &str, text: &'a str) -> Shape<'a> {
    let (_, rest) = first_line(text);
    let element = rest.strip_prefix('[').map_or(rest, str::trim_start);
    if let Some(members) = element.strip_prefix('{') {
        let first = Deserializer::from_str(element).into_iter::<Value>().next();
        return match first {
            Some(Ok(first))
                if field(&first).is_some_and(|photos| photos.is_array() || photos.is_object()) =>
            {
                Shape::Paths
            }
            Some(Err(error)) if error.is_eof() && members.trim_start().starts_with("\"photos\"") => {
                Shape::Paths
            }
            _ => Shape::Objects,
        };
    } else if rest.starts_with('[') && element.starts_with(['"', '[', ']']) {
        return Shape::Paths;
    }
    let mut rows = Table::without_header(file, rest, |row| column(row).is_some())
        .into_iter()
        .flatten();
    match rows.next() {
        Some(Ok(header)) => Shape::Header {
            width: header.width(),
            has_comments: text.lines().any(|line| line.trim_start().starts_with('#')),
        },
        _ => Shape::Lines(rest.lines().next().unwrap_or_default()),
    }
}

/// The column with the photos, if this row is a header.
fn column(row: &Row<'_>) -> Option<usize> {
    NAMES.iter().find_map(|name| row.position(name))
}

/// The photos of a list. Leaves out empty lines and lines that begin with `#`.
///
/// # Errors
///
/// The first row or value that names no photo, or that cannot be parsed.
pub fn entries(file: &str, text: &str) -> Result<Vec<Entry>, SpecError> {
    let (above, rest) = first_line(text);
    if rest.starts_with(['{', '['])
        && let Some(found) = of_json(file, text, rest)
    {
        return found;
    }
    let mut rows = Table::without_header(file, rest, |row| column(row).is_some())
        .into_iter()
        .flatten();
    let Some(Ok(header)) = rows.next() else {
        return Ok(lines(above, rest).collect());
    };
    if header.width() == 1 {
        // The table has only one column, the photos. So a comma is part of a path, and each line is one path.
        return Ok(lines(above, rest).skip(1).collect());
    }
    let column = column(&header).unwrap_or_default();
    let mut all = Vec::new();
    for row in rows {
        let row = row.map_err(|error| SpecError::of_file(file, error.problem))?;
        let line = above + row.line;
        match row.get(column) {
            _ if row.get(0).starts_with('#') => {}
            "" => {
                let message = format!("has no {}; write its path or URI", header.get(column));
                return Err(at(file, line, message));
            }
            photo => all.push(Entry {
                line,
                photo: photo.to_owned(),
            }),
        }
    }
    Ok(all)
}

/// Skips empty lines, comments and `---` at the beginning. Returns the number of skipped lines, and the rest of the
/// text.
fn first_line(text: &str) -> (u64, &str) {
    let mut rest = text;
    let mut above = 0;
    while let Some((line, after)) = rest.split_once('\n') {
        let line = line.trim();
        if !line.is_empty() && !line.starts_with('#') && line != "---" {
            break;
        }
        (rest, above) = (after, above + 1);
    }
    (above, rest.trim_start())
}

/// Parses a list with one photo on each line.
fn lines(above: u64, text: &str) -> impl Iterator<Item = Entry> {
    text.lines().zip(above + 1..).filter_map(|(text, line)| {
        let photo = entry_of(text)?.to_owned();
        Some(Entry { line, photo })
    })
}

/// The path or URI on a line, without quotes. `None` for an empty line or a comment.
pub fn entry_of(line: &str) -> Option<&str> {
    let text = Some(line.trim()).filter(|text| !text.is_empty() && !text.starts_with('#'))?;
    let unquoted = ['"', '\'']
        .iter()
        .find_map(|quote| text.strip_prefix(*quote)?.strip_suffix(*quote));
    Some(unquoted.unwrap_or(text))
}

/// Parses a list of photos that consists of JSON values. Returns `None` if the text only looks like JSON and is a list
/// of paths: a path may begin with a bracket, too.
fn of_json(file: &str, text: &str, rest: &str) -> Option<Result<Vec<Entry>, SpecError>> {
    let before = text.len() - rest.len();
    let mut values = Deserializer::from_str(rest).into_iter::<Value>();
    let mut all = Vec::new();
    let mut from = 0;
    while let Some(value) = values.next() {
        let from_here = &rest[from..];
        let begins = before + from + from_here.len() - from_here.trim_start().len();
        let line = text[..begins].matches('\n').count() as u64 + 1;
        from = values.byte_offset();
        let value = match value {
            Ok(value) => value,
            Err(_) if all.is_empty() => return None,
            Err(error) => return Some(Err(at(file, line, format!("not JSON: {error}")))),
        };
        if !collect(&value, line, &mut all) {
            if value.is_array() && all.is_empty() {
                return None;
            }
            let message = format!(
                "names no photo; write {{\"photo\": \"path\"}}, or one of {}",
                NAMES.join(", ")
            );
            return Some(Err(at(file, line, message)));
        }
    }
    Some(Ok(all))
}

/// Adds all photos that a JSON value names to `all`. Returns false if the value, or a value nested in it, names no
/// photo.
fn collect(value: &Value, line: u64, all: &mut Vec<Entry>) -> bool {
    match value {
        Value::String(photo) => {
            let photo = photo.clone();
            all.push(Entry { line, photo });
            true
        }
        Value::Array(values) => values.iter().all(|value| collect(value, line, all)),
        Value::Object(_) => field(value).is_some_and(|value| collect(value, line, all)),
        _ => false,
    }
}

/// The field of a JSON object that names the photo.
fn field(value: &Value) -> Option<&Value> {
    NAMES.iter().find_map(|name| value.get(name))
}

fn at(file: &str, line: u64, message: String) -> SpecError {
    SpecError {
        line,
        ..SpecError::of_file(file, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<(u64, String)>, String> {
        let all = entries("list", text).map_err(|error| error.to_string())?;
        Ok(all.into_iter().map(|entry| (entry.line, entry.photo)).collect())
    }

    #[test]
    fn one_list_in_many_forms() {
        for text in [
            "a, b.jpg\n/p/c.jpg",
            "# of March\n\n  a, b.jpg  \n\n/p/c.jpg\r\n",
            "\"a, b.jpg\"\n'/p/c.jpg'\n",
            "Photo\na, b.jpg\n/p/c.jpg\n",
            "shop;path\nEde;a, b.jpg\n# none\nEde;/p/c.jpg\n",
            "url,shop\n\"a, b.jpg\",Ede\n/p/c.jpg,Ede\n",
            "[\"a, b.jpg\",\n \"/p/c.jpg\"]",
            "\"photos\"\n\"a, b.jpg\"\n\"/p/c.jpg\"\n",
            "{\"uri\": \"a, b.jpg\", \"shop\": 3}\n{\"uri\": \"/p/c.jpg\"}\n",
            "{\"photos\": [{\"file\": \"a, b.jpg\"}, {\"file\": \"/p/c.jpg\"}]}",
        ] {
            let found = read(text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
            let photos: Vec<&str> = found.iter().map(|(_, photo)| photo.as_str()).collect();
            assert_eq!(photos, ["a, b.jpg", "/p/c.jpg"], "{text:?}");
        }
        assert_eq!(read("[1].jpg\n"), Ok(vec![(1, "[1].jpg".into())]));
        assert_eq!(read("# nothing\n"), Ok(vec![]));
    }

    #[test]
    fn lines_are_those_of_the_file() {
        let lines = |text: &str| -> Vec<u64> { read(text).unwrap().iter().map(|(line, _)| *line).collect() };
        assert_eq!(lines("# x\n\na.jpg\n\nb.jpg\n"), [3, 5]);
        assert_eq!(lines("# x\nphoto,shop\na.jpg,1\n\nb.jpg,2\n"), [3, 5]);
        assert_eq!(lines("\n{\"uri\": \"a\"}\n\n{\"uri\": \"b\"}\n"), [2, 4]);
    }

    #[test]
    fn what_names_no_photo_is_told() {
        let wrong = |text: &str| read(text).unwrap_err();
        assert!(wrong("path,shop\na.jpg,1\n,2\n").starts_with("list:3: has no path"));
        assert!(wrong("{\"uri\": \"a\"}\n{\"shop\": 2}\n").starts_with("list:2: names no photo"));
        assert!(wrong("{\"uri\": \"a\"}\n{\"uri\": \n").starts_with("list:2: not JSON"));
    }

    #[test]
    fn specifications_are_told_from_lists() {
        for text in [
            "version: 1\nphotos: [a.jpg]\n",
            "# a visit\n---\nphotos:\n- a.jpg\n",
            "{\"version\": 1,\n\"photos\": [\"a.jpg\"]}",
            "{\"version\": 1,",
        ] {
            assert!(is_spec(text), "{text:?}");
        }
        for text in [
            "a.jpg\n",
            "photos\na.jpg\n",
            "C:\\photos\\a.jpg\n",
            "file:///a.jpg\n",
            "{\"uri\": \"a.jpg\"}\n{\"uri\": \"b.jpg\"}\n",
            "[\"a.jpg\"]",
            "",
        ] {
            assert!(!is_spec(text), "{text:?}");
        }
    }
}
