//! Reads dollars from text into integer amounts. Prices are read exactly, never through a float.

use rebound_core::types::MicroUsd;

/// Largest accepted amount, in millionths of USD: no machine costs more than a million dollars an hour.
const LARGEST: i64 = 1_000_000_000_000;

/// Reads a decimal number of dollars into millionths, rounding beyond six decimals. Accepts negative amounts, so that
/// the caller can report what is wrong with them.
///
/// # Errors
///
/// A message for people, if `text` is not a plain decimal number or is too large.
pub fn parse_micros(text: &str) -> Result<i64, String> {
    let bare = text.trim();
    let (negative, digits) = match bare.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, bare),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if (whole.is_empty() && fraction.is_empty()) || !all_digits(whole) || !all_digits(fraction) {
        return Err(format!("`{}` is not a number of dollars", sanitised(text)));
    }
    let mut micros: i64 = 0;
    for digit in whole.bytes() {
        micros = micros.saturating_mul(10).saturating_add(i64::from(digit - b'0'));
    }
    let mut places = fraction.bytes().map(|digit| i64::from(digit - b'0'));
    for _ in 0..6 {
        micros = micros
            .saturating_mul(10)
            .saturating_add(places.next().unwrap_or(0));
    }
    if places.next().unwrap_or(0) >= 5 {
        micros = micros.saturating_add(1);
    }
    if micros > LARGEST {
        return Err(format!("`{}` is more than a million dollars", sanitised(text)));
    }
    Ok(if negative { -micros } else { micros })
}

/// Reads an amount of dollars that must be greater than zero.
///
/// # Errors
///
/// A message for people, if `text` is no such amount.
pub fn parse_usd(text: &str) -> Result<MicroUsd, String> {
    match parse_micros(text)? {
        0 => Err("0 is not a price".into()),
        micros => u64::try_from(micros)
            .map(MicroUsd)
            .map_err(|_| format!("`{}` is negative", sanitised(text))),
    }
}

/// `part` of `whole` in permille, rounded and saturating; 0 if `whole` is 0.
pub fn permille(part: u64, whole: u64) -> u64 {
    ratio(part, 1_000, whole)
}

/// `a` × `b` ÷ `by`, rounded and saturating; 0 if `by` is 0.
pub fn ratio(a: u64, b: u64, by: u64) -> u64 {
    if by == 0 {
        return 0;
    }
    let by = u128::from(by);
    let scaled = (u128::from(a) * u128::from(b) + by / 2) / by;
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

/// Makes text from files safe for messages: shortens it and removes control characters.
pub fn sanitised(text: &str) -> String {
    const LONGEST: usize = 40;
    let mut clean: String = text
        .chars()
        .filter(|c| !c.is_control())
        .take(LONGEST + 1)
        .collect();
    if clean.chars().count() > LONGEST {
        clean = clean.chars().take(LONGEST).collect();
        clean.push('…');
    }
    clean
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn dollars_are_read_exactly() {
        let table = [
            ("0.0312", 31_200),
            ("1", 1_000_000),
            (".5", 500_000),
            ("2.", 2_000_000),
            ("-0.2", -200_000),
            ("0", 0),
            ("0.0000005", 1),
            ("0.0000004", 0),
            ("0.0130000000", 13_000),
        ];
        for (text, micros) in table {
            assert_eq!(parse_micros(text), Ok(micros), "{text}");
        }
        for text in [
            "",
            ".",
            "-",
            "1e3",
            "NaN",
            "0,5",
            "$1",
            "1.2.3",
            "+1",
            "99999999999999999999",
        ] {
            assert!(parse_micros(text).is_err(), "{text}");
        }
        assert!(parse_usd("0.0").is_err());
        assert!(parse_usd("-1").is_err());
    }

    proptest! {
        #[test]
        fn what_is_shown_is_read_back(micros in 0u64..1_000_000_000_000) {
            prop_assert_eq!(parse_micros(&MicroUsd(micros).price_text()), Ok(micros as i64));
        }

        #[test]
        fn any_text_is_read_or_refused(text in ".{0,60}") {
            let _ = parse_micros(&text);
            prop_assert!(sanitised(&text).chars().count() <= 41);
        }
    }
}
