//! Answers that are a JSON value with files in it. A server sends each file as `{"$file": BASE64, "content_type": …}`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

/// The content type of such an answer.
pub const CONTENT_TYPE: &str = "application/vnd.rebound.files+json";

/// Moves the contents of all files to the end of `contents`, and leaves `[OFFSET, BYTES]` in the place of each.
pub fn extract(value: &mut Value, contents: &mut Vec<u8>) -> Result<(), base64::DecodeError> {
    match value {
        Value::Object(members) if let Some(Value::String(encoded)) = members.get("$file") => {
            let offset = contents.len();
            BASE64_STANDARD.decode_vec(encoded, contents)?;
            members.insert("$file".to_owned(), json!([offset, contents.len() - offset]));
            Ok(())
        }
        Value::Object(members) => members
            .values_mut()
            .try_for_each(|member| extract(member, contents)),
        Value::Array(elements) => elements
            .iter_mut()
            .try_for_each(|element| extract(element, contents)),
        _ => Ok(()),
    }
}
