//! A task's input as one text: the URI of its file, then a tab and its row if it has one. No URI has a tab.

use std::borrow::Cow;

use crate::v1::{Inputs, Photo};

/// The input with this URI and this row. Either may be empty.
pub fn join<'a>(uri: &'a str, row: &str) -> Cow<'a, str> {
    match row {
        "" => uri.into(),
        _ => format!("{uri}\t{row}").into(),
    }
}

/// The URI and the row of an input.
pub fn split(input: &str) -> (&str, &str) {
    input.split_once('\t').unwrap_or((input, ""))
}

impl From<&str> for Photo {
    fn from(input: &str) -> Photo {
        let (uri, row) = split(input);
        Photo {
            uri: uri.to_owned(),
            row: row.to_owned(),
        }
    }
}

impl Inputs {
    /// The ending that stands for all files.
    pub const ANY: &str = "*";

    /// True if the recogniser takes a file with this name.
    pub fn takes(&self, name: &str) -> bool {
        self.endings.iter().any(|ending| ending == Inputs::ANY) || self.names(name)
    }

    /// True if the recogniser names this file's ending, and does not merely take all files.
    pub fn names(&self, name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        let has = |ending: &String| {
            name.strip_suffix(&**ending)
                .is_some_and(|stem| stem.ends_with('.'))
        };
        self.endings.iter().any(has)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_input_comes_apart_as_it_was_joined() {
        for parts in [("s3://a/b c", ""), ("", r#"{"a":"\t"}"#), ("file:///a", "{}")] {
            assert_eq!(split(&join(parts.0, parts.1)), parts);
        }
    }

    #[test]
    fn an_ending_follows_a_dot_and_has_any_case() {
        let endings = vec!["wav".to_owned(), "tar.gz".to_owned()];
        let names = ["a.WAV", "a.b.tar.gz", "awav", "a.gz", "wav"];
        let inputs = Inputs { endings };
        assert_eq!(
            names.map(|name| inputs.takes(name)),
            [true, true, false, false, false]
        );
    }
}
