//! What a recogniser has answered: a JSON value, a file, or a value with files in it. Start with [`output_value`].
//!
//! All files of one answer are stored as one. The result names that, and has the value in its member `beside`. There each
//! file is `{"$file": [OFFSET, BYTES], "content_type": …}`.

use std::collections::BTreeSet;
use std::ops::Range;

use percent_encoding::percent_decode_str;
use rebound_proto::answer_file;
use rebound_text::hide_signature;
use serde_json::{Value, json};

/// A number with more digits than this is a digest that happens to have no letters.
const NUMBER_BYTES_MAX: usize = 32;
/// How much of an input's name, and of a place in an answer, the name of a file repeats, in characters.
const NAME_CHARS_MAX: usize = 48;

/// The JSON value of an answer. What is no JSON becomes text. A file stands as the part of a stored file that it is.
pub fn output_value(output: &[u8]) -> Value {
    if let Some(stored) = StoredAnswer::of(output).filter(|stored| stored.described.get("beside").is_some()) {
        let digest = stored.digest.clone();
        return stored.with_files("", |file| {
            let (offset, bytes) = (file.bytes.start, file.bytes.len());
            json!({"answer_file": digest, "offset": offset, "bytes": bytes, "content_type": file.content_type})
        });
    }
    match serde_json::from_slice(output) {
        Ok(value) if !(matches!(value, Value::Number(_)) && output.len() > NUMBER_BYTES_MAX) => value,
        _ => Value::String(String::from_utf8_lossy(output).into_owned()),
    }
}

/// An answer whose content is in the file store.
pub struct StoredAnswer {
    /// The sha256 of the stored file, in hex.
    pub digest: String,
    described: Value,
}

/// One file of an answer.
pub struct AnswerFile<'a> {
    /// No other file of the answer has this name.
    pub name: String,
    /// Where it is in the stored file. A worker says that, so it may lie beyond the end.
    pub bytes: Range<usize>,
    /// As the recogniser has stated it.
    pub content_type: &'a str,
}

impl StoredAnswer {
    /// `None` for an answer that is all in its result.
    pub fn of(output: &[u8]) -> Option<StoredAnswer> {
        Some(StoredAnswer {
            digest: answer_file(output)?.to_owned(),
            described: serde_json::from_slice(output).ok()?,
        })
    }

    /// The length of the stored file.
    pub fn bytes(&self) -> usize {
        self.described["bytes"].as_u64().unwrap_or(0) as usize
    }

    /// True if the stored file is a JSON value that was too long for a result.
    pub fn is_json(&self) -> bool {
        let content_type = self.described["content_type"].as_str().unwrap_or_default();
        content_type.starts_with("application/json") && self.described.get("beside").is_none()
    }

    /// The answer with each file replaced by what `replace` makes of it. The files' names begin with `stem`.
    pub fn with_files(mut self, stem: &str, mut replace: impl FnMut(AnswerFile<'_>) -> Value) -> Value {
        let whole = json!({"$file": [0, self.bytes()], "content_type": self.described["content_type"]});
        let mut value = self.described.get_mut("beside").map_or(whole, Value::take);
        let mut names = BTreeSet::new();
        each_file(&mut value, "", &mut |place, bytes, content_type| {
            let extension = extension(content_type);
            let mut name = format!("{stem}{place}.{extension}");
            if names.contains(&name) {
                name = format!("{stem}{place}~{}.{extension}", names.len());
            }
            names.insert(name.clone());
            replace(AnswerFile {
                name,
                bytes,
                content_type,
            })
        });
        value
    }
}

/// Replaces each file in a value. `replace` gets its place, such as `.masks.0`.
fn each_file(value: &mut Value, place: &str, replace: &mut impl FnMut(&str, Range<usize>, &str) -> Value) {
    let below =
        |key: &str| String::from_iter(format!("{place}.{}", harmless(key)).chars().take(NAME_CHARS_MAX));
    match (
        value["$file"][0].as_u64().zip(value["$file"][1].as_u64()),
        &mut *value,
    ) {
        (Some((offset, bytes)), file) => {
            let bytes = offset as usize..offset.saturating_add(bytes) as usize;
            *file = replace(place, bytes, file["content_type"].as_str().unwrap_or_default());
        }
        (_, Value::Object(members)) => members
            .iter_mut()
            .for_each(|(key, member)| each_file(member, &below(key), replace)),
        (_, Value::Array(elements)) => {
            for (at, element) in elements.iter_mut().enumerate() {
                each_file(element, &below(&at.to_string()), replace);
            }
        }
        _ => {}
    }
}

/// How the names of a task's files begin: its index, and the name of its input or else the `id` of its row.
pub fn file_stem(task: u64, uri: &str, row: &str) -> String {
    let uri = hide_signature(uri);
    let name = percent_decode_str(uri.rsplit('/').next().unwrap_or_default()).decode_utf8_lossy();
    let stem = match (
        name.rsplit_once('.').map_or(&*name, |(stem, _)| stem),
        serde_json::from_str::<Value>(row),
    ) {
        ("", Ok(row)) if !row["id"].is_null() => row["id"].to_string().trim_matches('"').to_owned(),
        (stem, _) => stem.to_owned(),
    };
    format!("{task}-{}", harmless(&stem))
}

/// Others have chosen names and keys, so only harmless signs stay.
fn harmless(name: &str) -> String {
    let signs = name.chars().take(NAME_CHARS_MAX);
    signs
        .map(|sign| {
            if sign.is_alphanumeric() || sign == '-' {
                sign
            } else {
                '_'
            }
        })
        .collect()
}

fn extension(content_type: &str) -> &str {
    let subtype = content_type.split([';', '/']).nth(1);
    match subtype.map(|subtype| subtype.trim().trim_start_matches("x-")) {
        Some("jpeg") => "jpg",
        Some("plain") => "txt",
        Some(subtype)
            if (1..=8).contains(&subtype.len()) && subtype.chars().all(|c| c.is_ascii_alphanumeric()) =>
        {
            subtype
        }
        _ => "bin",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_keeps_its_json_type() {
        for value in [
            json!({"kind": "labels"}),
            json!("a cat"),
            json!(0.5),
            json!(false),
            json!(null),
        ] {
            assert_eq!(output_value(value.to_string().as_bytes()), value);
        }
        let digits = "1".repeat(64);
        assert_eq!(output_value(digits.as_bytes()), Value::String(digits));
        assert_eq!(output_value(b"\xff"), Value::String("\u{fffd}".into()));
    }

    #[test]
    fn files_are_named_after_their_input_and_their_place_in_the_answer() {
        let file = |offset: u64| json!({"$file": [offset, 2], "content_type": "image/png"});
        let beside = json!({"a/b": file(0), "a?b": file(2), "masks": [file(4)], "score": 0.9});
        let named = |described: Value, uri, row| {
            let stored = StoredAnswer::of(described.to_string().as_bytes()).unwrap();
            stored.with_files(&file_stem(7, uri, row), |file| {
                json!(format!("{} {:?}", file.name, file.bytes))
            })
        };
        let digest = "0".repeat(64);
        assert_eq!(
            named(
                json!({"answer_file": digest, "beside": beside, "bytes": 6}),
                "https://a/x%20y.jpg?sig=1",
                ""
            ),
            json!({"a/b": "7-x_y.a_b.png 0..2", "a?b": "7-x_y.a_b~1.png 2..4", "masks": ["7-x_y.masks.0.png 4..6"], "score": 0.9})
        );
        let alone = json!({"answer_file": digest, "bytes": 6, "content_type": "audio/x-wav"});
        assert_eq!(named(alone, "", r#"{"id":"../k"}"#), "7-___k.wav 0..6");
    }
}
