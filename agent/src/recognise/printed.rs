//! What a recogniser's program prints, made fit for those who submit photos. Start with [`Printed`].
//!
//! They must see neither the recogniser's secrets, nor the content of a file that they could only name.

use std::borrow::Cow;
use std::collections::HashSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rebound_agent_protocol::frame::FAILURE_LOG_BYTES;
use rebound_agent_protocol::manifest::SECRET_BYTES;

/// How many bytes from the end of a failed program's output appear in the error message, which may have 1 KiB.
pub const LAST_WORDS_BYTES: usize = 768;

/// How much output is kept, in bytes. It is much more than is shown, so that no secret is shown in part.
const KEPT_BYTES: usize = 8 * FAILURE_LOG_BYTES;

/// Output quotes a file if both have this many equal bytes in a row.
const QUOTE_BYTES: usize = 12;

/// Stands for output that quotes a file.
pub const WITHHELD: &str = "its message quotes the file, and is left out";

/// The characters that a part of a URL has encoded.
pub const IN_URLS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// How often the agent gets the new lines of a long attempt.
pub const TELL_EVERY: std::time::Duration = std::time::Duration::from_secs(1);

/// Stands for a secret.
const HIDDEN: &str = "[secret]";

/// The texts that must not be shown, the longest first.
#[derive(Clone, Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Knows each value whole and by its lines, and as JSON and URLs spell it.
    pub fn new<'a>(values: impl Iterator<Item = &'a String>) -> Secrets {
        let mut texts = Vec::new();
        for value in values {
            let json = serde_json::Value::from(value.as_str()).to_string();
            texts.push(json[1..json.len() - 1].to_owned());
            texts.push(utf8_percent_encode(value, IN_URLS).to_string());
            let lines = value.lines().filter(|line| SECRET_BYTES.contains(&line.len()));
            texts.extend(lines.chain([value.as_str()]).map(str::to_owned));
        }
        texts.sort_by(|a, b| b.len().cmp(&a.len()).then(a.cmp(b)));
        texts.dedup();
        Secrets(texts)
    }

    /// True if an answer has a secret in it.
    pub fn are_in(&self, answer: &[u8]) -> bool {
        let has = |text: &String| memchr::memmem::find(answer, text.as_bytes()).is_some();
        self.0.iter().any(has)
    }

    fn hide<'a>(&self, text: Cow<'a, str>) -> Cow<'a, str> {
        self.0
            .iter()
            .fold(text, |text, secret| text.replace(secret, HIDDEN).into())
    }
}

/// The end of a program's output. A position in it counts all bytes that the program has printed.
pub struct Printed {
    secrets: Secrets,
    kept: Vec<u8>,
    /// The position of the first kept byte.
    start: u64,
}

impl Printed {
    pub fn new(secrets: Secrets) -> Printed {
        Printed {
            secrets,
            kept: Vec::new(),
            start: 0,
        }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.kept.extend_from_slice(bytes);
        if self.kept.len() > 2 * KEPT_BYTES {
            self.start += self.kept.drain(..self.kept.len() - KEPT_BYTES).len() as u64;
        }
    }

    /// The position of the next byte.
    pub fn end(&self) -> u64 {
        self.start + self.kept.len() as u64
    }

    /// Replaces all output by a note if it repeats a part of this file. The caller knows that it is no picture.
    pub fn withhold_quotes(&mut self, file: &[u8]) {
        if quotes(&self.kept, file) {
            self.start = self.end();
            self.kept = format!("{WITHHELD}\n").into();
        }
    }

    /// The last `max_bytes` from the position `from` on, without secrets, and without what could control a terminal.
    pub fn text(&self, from: u64, max_bytes: usize) -> String {
        let from = (from.saturating_sub(self.start) as usize).min(self.kept.len());
        let text = self.secrets.hide(String::from_utf8_lossy(&self.kept[from..]));
        // A colour may have split a secret.
        let text = self.secrets.hide(without_colours(&text).into());
        let text = text.trim_end();
        let end = &text[text.ceil_char_boundary(text.len().saturating_sub(max_bytes))..];
        let plain = |c: char| if c.is_control() && c != '\n' { ' ' } else { c };
        end.chars().map(plain).collect()
    }

    /// The whole lines from the position `from` on, which then moves behind them. With `is_last`, also the last line
    /// without its end. Like [`Self::text`], it keeps only the end of much output.
    pub fn new_lines(&self, from: &mut u64, is_last: bool) -> String {
        let begin = (from.saturating_sub(self.start) as usize).min(self.kept.len());
        let whole = self.kept[begin..]
            .iter()
            .rposition(|byte| matches!(byte, b'\n' | b'\r'));
        let end = if is_last {
            self.kept.len()
        } else {
            whole.map_or(begin, |at| begin + at + 1)
        };
        let lines = Printed {
            secrets: self.secrets.clone(),
            kept: self.kept[begin..end].to_vec(),
            start: 0,
        };
        let is_cut = self.start + end as u64 - *from > FAILURE_LOG_BYTES as u64;
        *from = self.start + end as u64;
        match lines.text(0, FAILURE_LOG_BYTES) {
            text if text.is_empty() => text,
            text => format!("{}{text}\n", if is_cut { "…" } else { "" }),
        }
    }

    /// Like [`Self::explain`], with only the last line. That is where a traceback names its error.
    pub fn summarise(&self, what: &str, from: u64) -> String {
        match self.text(from, LAST_WORDS_BYTES).lines().next_back() {
            Some(line) => format!("{what}: {}", line.trim()),
            None => what.to_owned(),
        }
    }

    /// A message that says what has happened, and then the last words from the position `from` on.
    pub fn explain(&self, what: &str, from: u64) -> String {
        match self.text(from, LAST_WORDS_BYTES).trim() {
            "" => what.to_owned(),
            words => format!("{what}: {words}"),
        }
    }
}

/// Drops the codes that colour a terminal. Flask and many loggers print them into pipes too.
fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next();
    let rest = parts.map(|part| {
        let after_numbers = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        after_numbers.strip_prefix('m').unwrap_or(part)
    });
    first.into_iter().chain(rest).collect()
}

/// True if a file begins like a picture. Its bytes tell nobody anything, and its metadata has much everyday text.
pub fn is_picture(head: &[u8]) -> bool {
    // The first bytes of other formats are plain letters.
    use image::ImageFormat::{Avif, Jpeg, Png, Tiff, WebP};
    matches!(image::guess_format(head), Ok(Jpeg | Png | WebP | Tiff | Avif))
}

/// True if `words` repeat a part of `content`. Indentation is no quote.
fn quotes(words: &[u8], content: &[u8]) -> bool {
    let content = content.trim_ascii();
    let length = QUOTE_BYTES.min(content.len()).max(1);
    let tells = |bytes: &&[u8]| 2 * bytes.trim_ascii().len() > length;
    let said: HashSet<&[u8]> = words.windows(length).filter(tells).collect();
    // Most bytes of a binary file are in no text, which saves most of the lookups.
    let mut is_said = [false; 256];
    words.iter().for_each(|byte| is_said[usize::from(*byte)] = true);
    let mut parts = content.split(|byte| !is_said[usize::from(*byte)]);
    parts.any(|part| part.windows(length).any(|bytes| said.contains(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_hidden_however_it_is_spelt_or_cut() {
        let secret = "pass/word \"1\"\nsecond-line".to_owned();
        let mut printed = Printed::new(Secrets::new([&secret].into_iter()));
        printed.push(format!("a {secret} b {secret:?} c second-").as_bytes());
        printed.push(b"line");
        assert_eq!(printed.text(0, 100), r#"a [secret] b "[secret]" c [secret]"#);
        assert_eq!(printed.text(0, 4), "ret]");
    }

    #[test]
    fn a_running_attempt_tells_whole_lines_so_that_no_secret_goes_in_halves() {
        let (mut printed, mut from) = (
            Printed::new(Secrets::new([&"tangerine".to_owned()].into_iter())),
            0,
        );
        printed.push(b"one\nkey tange");
        assert_eq!(printed.new_lines(&mut from, false), "one\n");
        assert_eq!(printed.new_lines(&mut from, false), "");
        printed.push(b"rine\nlast");
        assert_eq!(printed.new_lines(&mut from, false), "key [secret]\n");
        assert_eq!(printed.new_lines(&mut from, true), "last\n");
    }

    #[test]
    fn colours_leave_no_trace_and_show_no_secret() {
        let mut printed = Printed::new(Secrets::new([&"tangerine".to_owned()].into_iter()));
        printed.push(b"\x1b[35m\x1b[1;4mPOST\x1b[0m tan\x1b[1mgerine\x1b[m");
        assert_eq!(printed.text(0, 100), "POST [secret]");
    }

    #[test]
    fn indentation_is_no_quote() {
        let traceback = b"  File \"m.py\"\n                ^^^^\nValueError";
        assert!(!quotes(traceback, b"<a>\n                <b/></a>"));
        assert!(quotes(
            b"bad line: password = tangerine",
            b"x\npassword = tangerine\n"
        ));
    }

    #[test]
    fn an_attempt_gets_only_what_was_printed_since_it_began() {
        let mut printed = Printed::new(Secrets::default());
        printed.push(&[b'x'; 3 * KEPT_BYTES]);
        let from = printed.end();
        printed.push(b"mine\n");
        assert_eq!(printed.explain("it failed", from), "it failed: mine");
        assert_eq!(printed.explain("it failed", printed.end()), "it failed");
        assert!(printed.kept.len() <= 2 * KEPT_BYTES);
    }
}
