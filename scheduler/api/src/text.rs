//! How views write times, bytes and text that other people chose.

use std::borrow::Cow;

pub use rebound_core::types::duration;

pub use crate::clean::clean;

/// Formats µs since 1970 as RFC 3339 in UTC, with a fraction of a second if there is one. A time after the year 9999
/// becomes text such as `300000000000000000 µs after 1970`.
pub fn time(us: u64) -> String {
    rebound_pricer::feed::time_text(rebound_core::types::Time(us))
}

/// Like [`time`], but none if `us` is 0, which stands for no time.
pub fn time_opt(us: u64) -> Option<String> {
    (us != 0).then(|| time(us))
}

/// The bytes as lower-case hex digits; none if there are no bytes.
pub fn hex_opt(bytes: &[u8]) -> Option<String> {
    (!bytes.is_empty()).then(|| hex::encode(bytes))
}

/// The text; none if it is empty.
pub fn text_opt(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Removes the fraction of a second from a timestamp at the start of `text`, since people do not need it. Text that
/// does not start with a timestamp in RFC 3339 stays unchanged.
pub fn to_the_second(text: &str) -> Cow<'_, str> {
    const SECOND: usize = "2026-11-22T00:00:00".len();
    let is_time = |(at, byte): (usize, u8)| match at {
        4 | 7 => byte == b'-',
        10 => byte == b'T',
        13 | 16 => byte == b':',
        _ => byte.is_ascii_digit(),
    };
    let fraction = text.split_at_checked(SECOND).and_then(|(whole, rest)| {
        let rest = rest
            .strip_prefix('.')?
            .trim_start_matches(|c: char| c.is_ascii_digit());
        let fits = whole.bytes().enumerate().all(is_time) && rest.starts_with('Z');
        fits.then(|| format!("{whole}{rest}"))
    });
    fraction.map_or(Cow::Borrowed(text), Cow::Owned)
}

/// A number with its noun, for nouns with a regular plural: `1 photo`, `2 photos`.
pub fn counted(n: u64, thing: &str) -> String {
    let plural = if n == 1 { "" } else { "s" };
    format!("{n} {thing}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rfc_3339() {
        assert_eq!(time(0), "1970-01-01T00:00:00Z");
        assert_eq!(time(1_795_305_600_250_000), "2026-11-22T00:00:00.25Z");
        assert_eq!(time(u64::MAX), format!("{} µs after 1970", u64::MAX));
        assert_eq!(time_opt(0), None);
    }
}
