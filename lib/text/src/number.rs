//! Reads numbers as people write them, such as `1.234,5`, and rewrites them as `1234.5`.

use std::borrow::Cow;

/// [`short`] expands scientific notation only if the exponent's absolute value is at most this.
const EXPONENT_MAX: i32 = 18;

/// Whether the marks in a number (points, commas, apostrophes, spaces) stand before decimals or between thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marks {
    /// The text has no marks, or is not a number.
    None,
    /// The number has this mark before its decimals. Any other marks are between thousands.
    Decimal(char),
    /// All marks in the number are between thousands.
    Thousands,
    /// The number has a single mark, which may be before decimals or between thousands: `1,234`.
    Either(char),
}

/// Writes full-width digits, letters and signs, and the digits of Arabic, Persian, Hindi, Bengali and Thai, in ASCII.
/// Unlike Unicode's NFKC, it makes no digits of `²` or `½`. It drops the invisible marks of a text's direction.
pub fn narrow(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return Cow::Borrowed(text);
    }
    let ascii = |c: char| match u32::from(c) {
        code @ 0xff01..=0xff5e => char::from((code - 0xfee0) as u8),
        code @ (0x660..=0x669 | 0x6f0..=0x6f9 | 0xe50..=0xe59) => char::from(b'0' + (code % 16) as u8),
        code @ (0x966..=0x96f | 0x9e6..=0x9ef) => char::from(b'0' + (code % 16 - 6) as u8),
        // The Arabic decimal mark.
        0x66b => '.',
        // The comma of Chinese and Japanese lists.
        0x3001 => ',',
        _ => c,
    };
    let is_shown =
        |c: &char| !matches!(u32::from(*c), 0x61c | 0x200e | 0x200f | 0x202a..=0x202e | 0x2066..=0x2069);
    Cow::Owned(text.chars().filter(is_shown).map(ascii).collect())
}

/// Finds out what the marks in a number mean.
pub fn marks(text: &str) -> Marks {
    let bare = text.trim_start_matches(['-', '+']);
    let (digits, exponent) = bare.split_once(['e', 'E']).unwrap_or((bare, ""));
    let is_mark = |c: char| matches!(c, '.' | ',' | '\'' | '’') || c.is_whitespace();
    let found: Vec<char> = digits.chars().filter(|c| !c.is_ascii_digit()).collect();
    let Some(last) = found.last().copied() else {
        return Marks::None;
    };
    if !found.iter().copied().all(is_mark) || !digits.contains(|c: char| c.is_ascii_digit()) {
        return Marks::None;
    }
    let parts: Vec<&str> = digits.split(is_mark).collect();
    let are_thousands = |parts: &[&str]| match parts {
        [first, others @ ..] => {
            (1..=3).contains(&first.len())
                && !first.starts_with('0')
                && others.iter().all(|part| part.len() == 3)
        }
        [] => false,
    };
    let can_be_decimal = matches!(last, '.' | ',');
    match found.as_slice() {
        [_] if can_be_decimal => {
            if are_thousands(&parts) && exponent.is_empty() {
                Marks::Either(last)
            } else {
                Marks::Decimal(last)
            }
        }
        [others @ .., _] if can_be_decimal && !others.contains(&last) => {
            let is_one = others.iter().all(|other| *other == others[0]);
            if is_one && are_thousands(&parts[..parts.len() - 1]) {
                Marks::Decimal(last)
            } else {
                Marks::None
            }
        }
        all if all.iter().all(|mark| *mark == last) && are_thousands(&parts) => Marks::Thousands,
        _ => Marks::None,
    }
}

/// Rewrites a number with `.` as its decimal mark and without thousands separators. `decimal` is the decimal mark that
/// `text` uses, if any.
pub fn plain(text: &str, decimal: Option<char>) -> Cow<'_, str> {
    let has_others = text
        .chars()
        .any(|c| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '+' | '.'));
    if decimal == Some('.') && !has_others {
        return Cow::Borrowed(text);
    }
    let kept = text.chars().filter_map(|c| match c {
        c if Some(c) == decimal => Some('.'),
        c if c.is_ascii_alphanumeric() || matches!(c, '-' | '+') => Some(c),
        _ => None,
    });
    Cow::Owned(kept.collect())
}

/// Expands scientific notation and drops an all-zero fraction: `1.5e3` and `1500.00` both become `1500`. Other text
/// stays as it is, and so does a number whose exponent is beyond [`EXPONENT_MAX`].
pub fn short(text: Cow<'_, str>) -> Cow<'_, str> {
    let is_whole = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((digits, exponent)) = text.split_once(['e', 'E']) {
        let (sign, digits) = digits.split_at(usize::from(digits.starts_with('-')));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let all = format!("{whole}{fraction}");
        return match exponent.parse::<i32>() {
            Ok(exponent) if is_whole(&all) && (-EXPONENT_MAX..=EXPONENT_MAX).contains(&exponent) => {
                let point = whole.len() as i32 + exponent;
                let zeros = |count: i32| "0".repeat(count.max(0) as usize);
                let padded = format!("{}{all}{}", zeros(1 - point), zeros(point - all.len() as i32));
                let (whole, fraction) = padded.split_at(point.max(1) as usize);
                match fraction.trim_end_matches('0') {
                    "" => format!("{sign}{whole}"),
                    fraction => format!("{sign}{whole}.{fraction}"),
                }
                .into()
            }
            _ => text,
        };
    }
    match text.split_once('.') {
        Some((whole, fraction))
            if is_whole(whole.trim_start_matches('-'))
                && is_whole(fraction)
                && fraction.trim_matches('0').is_empty() =>
        {
            whole.to_owned().into()
        }
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn exponents_and_empty_decimals_go() {
        for (text, wanted) in [
            ("3.12E-02", "0.0312"),
            ("-8e-05", "-0.00008"),
            ("1.5e+02", "150"),
            ("1.2345E2", "123.45"),
            ("1E0", "1"),
            ("12.0", "12"),
            ("-12.0", "-12"),
            ("0.130", "0.130"),
            ("1.5E999", "1.5E999"),
            ("1E-2147483648", "1E-2147483648"),
            ("free", "free"),
            ("Eden", "Eden"),
        ] {
            assert_eq!(short(text.into()), wanted, "{text}");
        }
    }

    #[test]
    fn marks_mean_what_their_places_say() {
        for (text, wanted) in [
            ("1234", Marks::None),
            ("c5.large", Marks::None),
            ("2026-03-01", Marks::None),
            ("01.03.2026", Marks::None),
            (".", Marks::None),
            ("0,0312", Marks::Decimal(',')),
            ("0.031", Marks::Decimal('.')),
            ("-12,5", Marks::Decimal(',')),
            (",5", Marks::Decimal(',')),
            ("1234,567", Marks::Decimal(',')),
            ("3,125E-02", Marks::Decimal(',')),
            ("1.234,567", Marks::Decimal(',')),
            ("1,234,567.8", Marks::Decimal('.')),
            ("1\u{a0}234,5", Marks::Decimal(',')),
            ("1'234.5", Marks::Decimal('.')),
            ("1.234.567", Marks::Thousands),
            ("12 345", Marks::Thousands),
            ("1,234", Marks::Either(',')),
            ("2.394", Marks::Either('.')),
            ("1,2,3", Marks::None),
            ("12,34,567.8", Marks::None),
            ("1 2", Marks::None),
        ] {
            assert_eq!(marks(text), wanted, "{text}");
        }
    }

    #[test]
    fn numbers_become_plain() {
        assert_eq!(plain("-1.234,5", Some(',')), "-1234.5");
        assert_eq!(plain("12 345", None), "12345");
        assert_eq!(plain("3,125E-02", Some(',')), "3.125E-02");
        assert_matches!(plain("0.0312", Some('.')), Cow::Borrowed(_));
    }
}
