//! A client's text as a part of a path or of an object's key.

/// Which characters [`path_segment`] leaves as they are. Stored names depend on both sets, so neither may change.
#[derive(Clone, Copy, Debug)]
pub enum Keep {
    /// ASCII's letters and digits, `-` and `_`.
    Plain,
    /// All but `/`, `\`, `%` and control characters: for keys that people look up.
    Readable,
}

/// Percent-encodes a text as one segment of a path. It never leads out of its folder, and no other text gives the same.
pub fn path_segment(text: &str, keep: Keep) -> String {
    let is_kept = |letter: char| match keep {
        Keep::Plain => letter.is_ascii_alphanumeric() || "-_".contains(letter),
        Keep::Readable => !(letter.is_control() || "/\\%".contains(letter) || matches!(text, "." | "..")),
    };
    let mut segment = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_kept(letter) {
            segment.push(letter);
        } else {
            segment.extend(letter.to_string().bytes().map(|byte| format!("%{byte:02X}")));
        }
    }
    segment
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_stays_one_segment() {
        for (text, plain, readable) in [
            ("a-1_b", "a-1_b", "a-1_b"),
            ("ü@S.1", "%C3%BC%40S%2E1", "ü@S.1"),
            ("..", "%2E%2E", "%2E%2E"),
            ("../a\\b", "%2E%2E%2Fa%5Cb", "..%2Fa%5Cb"),
            ("%2F\n", "%252F%0A", "%252F%0A"),
        ] {
            assert_eq!(path_segment(text, Keep::Plain), plain);
            assert_eq!(path_segment(text, Keep::Readable), readable);
        }
    }
}
