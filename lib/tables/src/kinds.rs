//! Finds the kind of a column from its values. A column gets a kind only if all its values keep their meaning in it.

use crate::Kind;

/// A float holds every integer up to this exactly.
const EXACT_MAX: u64 = 1 << 53;
/// A number with more digits than this, as text, is an identifier: no float needs so many.
const DIGITS_MAX: usize = 19;

/// Which sorts of values a column has had.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seen {
    booleans: bool,
    integers: bool,
    negative: bool,
    /// An integer that no float holds.
    inexact: bool,
    /// An integer that needs all 64 bits.
    unsigned: bool,
    floats: bool,
    texts: bool,
    others: bool,
}

impl Seen {
    /// Notes a value in JSON.
    pub fn json(&mut self, value: &str) {
        match value.as_bytes().first() {
            None | Some(b'n') => {}
            Some(b't' | b'f') => self.booleans = true,
            Some(b'"') => self.texts = true,
            Some(b'{' | b'[') => self.others = true,
            _ if value.contains(['.', 'e', 'E']) => self.floats = true,
            _ => self.others |= !self.integer(value),
        }
    }

    /// Notes a cell of a text file that is not empty, and tells whether it is a number. Its decimal point must be `.`.
    pub fn cell(&mut self, text: &str) -> bool {
        if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
            self.booleans = true;
            return false;
        }
        let is_float = is_float(text);
        let is_number = is_float || self.integer(text);
        self.floats |= is_float;
        self.texts |= !is_number;
        is_number
    }

    /// False unless the text is an integer of 64 bits in its usual spelling. `007` and `+49` are not.
    fn integer(&mut self, text: &str) -> bool {
        let (is_negative, digits) = text
            .strip_prefix('-')
            .map_or((false, text), |digits| (true, digits));
        let size = digits.parse::<u64>().ok().filter(|_| is_whole(digits));
        let Some(size) = size.filter(|size| !is_negative || (1..=1 << 63).contains(size)) else {
            return false;
        };
        self.integers = true;
        self.negative |= is_negative;
        self.inexact |= size > EXACT_MAX;
        self.unsigned |= !is_negative && size > i64::MAX as u64;
        true
    }

    /// The kind of these values; `mixed` if they have no common one.
    pub fn kind(self, mixed: Kind) -> Kind {
        let numbers = self.integers || self.floats;
        match (self.booleans, numbers, self.texts, self.others) {
            (false, false, _, false) => Kind::Text,
            (true, false, false, false) => Kind::Boolean,
            (false, true, false, false) if self.floats && !self.inexact => Kind::Float,
            (false, true, false, false) if !self.floats && !self.unsigned => Kind::Integer,
            (false, true, false, false) if !self.floats && !self.negative => Kind::Unsigned,
            _ => mixed,
        }
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_whole(text: &str) -> bool {
    is_digits(text) && (text == "0" || !text.starts_with('0'))
}

/// True for a number in JSON's spelling with a point, or with a signed exponent. `12e4` may be a code.
pub(crate) fn is_float(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (number, exponent) = unsigned
        .split_once(['e', 'E'])
        .map_or((unsigned, None), |(number, exponent)| (number, Some(exponent)));
    let (whole, decimals) = number
        .split_once('.')
        .map_or((number, None), |(whole, decimals)| (whole, Some(decimals)));
    let is_marked = decimals.is_some() || exponent.is_some_and(|exponent| exponent.starts_with(['+', '-']));
    is_marked
        && is_whole(whole)
        && decimals.is_none_or(is_digits)
        && exponent.is_none_or(|exponent| is_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent)))
        && number.trim_start_matches(['0', '.']).len() <= DIGITS_MAX + 1
}
