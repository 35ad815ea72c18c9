//! Reads what is printed on price tags. Start with [`Print::of`].

use crate::price::Price;

/// Signs and short names of currencies that stand before or after a price.
const CURRENCIES: [&str; 15] = [
    "€", "$", "£", "eur", "usd", "gbp", "chf", "fr.", "pln", "zł", "kr", "kč", "฿", "元", "lei",
];
/// Signs of currencies without cents. A number with one of them is whole.
const WHOLE_CURRENCIES: [&str; 5] = ["¥", "￥", "円", "₩", "원"];
/// Words between the number of packs and their price, such as in `2 for 5`.
const FOR: [&str; 6] = ["for", "für", "fur", "pour", "por", "per"];
/// What marks the price of a kilogram, a litre or the like, without spaces.
const PER_UNIT: [&str; 9] = ["/kg", "/l", "/100", "/oz", "kg=", "l=", "g=", "per", "当"];
/// Maximum number of digits of a price. Longer numbers are codes.
const DIGITS_MAX: usize = 5;
/// A reduced price is at least this fraction of the old one.
const REDUCED_LEAST: f64 = 0.7;

/// A text that may be on a price tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Print {
    /// `12,90`, `€ 3,49`, `12,-` or `¥198`.
    Price(Price),
    /// `12 90`: a whole number, and cents that were read apart from it.
    Raised(Price),
    /// `2 for 5`: a tag, but not the price of one pack.
    Offer,
    /// `1299`: a whole price, a price whose cents are printed smaller, or another number.
    Digits(u32),
    /// `1,280`: a whole price, or a number with three decimals.
    Thousands(u32),
    /// A number that surely is a whole part, and has no cents behind it.
    Whole(u32),
    /// A whole part with cents that are unread.
    CentsUnread(u32),
}

impl Print {
    /// Reads an [`Object::tag_price`](crate::seen::Object::tag_price).
    pub fn of_tag(price: &str) -> Option<Print> {
        match price.split_once('.') {
            None => integer(price).map(Print::Whole),
            Some((whole, "??")) => integer(whole).map(Print::CentsUnread),
            Some(_) => decimal(price).map(Print::Price),
        }
    }

    /// Reads a line of text; `None` if it is neither a price nor an offer. Numbers with a unit, such as `0,75 l`, are
    /// neither.
    pub fn of(text: &str) -> Option<Print> {
        // Most texts are words.
        text.find(|c: char| c.is_ascii_digit())?;
        let lower = text.to_lowercase();
        let bare = without(&lower, &CURRENCIES);
        let whole = without(bare, &WHOLE_CURRENCIES);
        if whole != bare {
            let units = || integer(whole).map(|units| Price(100 * units));
            return decimal(whole).or_else(units).map(Print::Price);
        }
        let words: Vec<&str> = bare.split_whitespace().collect();
        match words.as_slice() {
            [count, word, price] if is_count(count) && FOR.contains(word) => {
                (is_count(price) || decimal(price).is_some()).then_some(Print::Offer)
            }
            [price] => decimal(price).map(Print::Price).or_else(|| digits(price)),
            // Text recognition may see a space before or after the decimal separator, or before raised cents.
            [one, other] => Print::with_cents(one, other).or_else(|| reduced(one, other)),
            _ => None,
        }
    }

    /// True if a text has a digit, or a dash that may stand for zeros.
    pub fn has_digits(text: &str) -> bool {
        text.contains(|c: char| c.is_ascii_digit() || c == '-')
    }

    /// The price of a whole number and its cents, which were read apart.
    pub fn with_cents(whole: &str, cents: &str) -> Option<Print> {
        if !Print::has_digits(whole) || !Print::has_digits(cents) {
            return None;
        }
        let [whole, cents] = [whole, cents].map(str::to_lowercase);
        let [whole, cents] = [&whole, &cents].map(|part| without(part, &CURRENCIES));
        let bare = [
            whole.trim_end_matches(['.', ',']),
            cents.trim_start_matches(['.', ',']),
        ];
        let price = decimal(&bare.join("."));
        price.map(if bare == [whole, cents] {
            Print::Raised
        } else {
            Print::Price
        })
    }
}

/// The new price, if it was read in one line with the old one. Two prices that differ more may be a unit price.
fn reduced(one: &str, other: &str) -> Option<Print> {
    let (one, other) = (decimal(one)?, decimal(other)?);
    let (new, old) = (one.min(other), one.max(other));
    (new.number() >= REDUCED_LEAST * old.number()).then_some(Print::Price(new))
}

/// True for a text such as `€/kg` or `1 l =`.
pub fn is_per_unit(text: &str) -> bool {
    let text = text.to_lowercase().replace(' ', "");
    PER_UNIT.iter().any(|mark| text.contains(mark))
}

/// True for a short text that is mostly digits, and neither a percentage nor an amount.
pub fn may_be_price(text: &str) -> bool {
    let (digits, all) = (
        text.matches(|c: char| c.is_ascii_digit()).count(),
        text.chars().count(),
    );
    (1..=DIGITS_MAX).contains(&digits) && 2 * digits >= all && !text.ends_with(['%', 'g', 'l', 'G', 'L'])
}

/// The text without these signs at its ends.
fn without<'a>(text: &'a str, signs: &[&str]) -> &'a str {
    signs
        .iter()
        .fold(text.trim().trim_end_matches('*'), |bare, sign| {
            let bare = bare.strip_prefix(sign).unwrap_or(bare);
            bare.strip_suffix(sign).unwrap_or(bare).trim()
        })
}

/// True for one or two digits.
fn is_count(text: &str) -> bool {
    (1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// A number with two decimals, or with a dash instead of them.
fn decimal(text: &str) -> Option<Price> {
    let (whole, cents) = text.split_once(['.', ',', '€'])?;
    let cents = if matches!(cents, "-" | "–" | "—") {
        "00"
    } else {
        cents
    };
    let has_digit = text.contains(|c: char| c.is_ascii_digit());
    let is_price = has_digit && (1..=4).contains(&whole.chars().count()) && cents.chars().count() == 2;
    number(whole, cents).filter(|_| is_price)
}

fn digits(text: &str) -> Option<Print> {
    let number = integer(text)?;
    match text.as_bytes() {
        // No whole price begins with 0.
        [b'0', _, _] => Some(Print::Raised(Price(number))),
        [b'0', ..] => None,
        // A separator of thousands: there are no cents.
        [.., b'.' | b',', _, _, _] => Some(Print::Thousands(number)),
        _ => Some(Print::Digits(number)),
    }
}

/// A number such as `198` or `1,280`.
fn integer(text: &str) -> Option<u32> {
    let digits = match text.split_once(['.', ',']) {
        Some((thousands, rest)) if is_count(thousands) && rest.len() == 3 => format!("{thousands}{rest}"),
        _ => text.to_owned(),
    };
    let is_number = digits.len() <= DIGITS_MAX && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number)
}

/// The price with these digits. Text recognition mixes up some letters and digits.
fn number(whole: &str, cents: &str) -> Option<Price> {
    let digit = |letter| match letter {
        'o' => '0',
        'i' | 'l' | '|' => '1',
        other => other,
    };
    let digits: String = whole.chars().chain(cents.chars()).map(digit).collect();
    let is_number = digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number).map(Price)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prices_are_read_and_other_numbers_are_not() {
        let price = |cents| Some(Print::Price(Price(cents)));
        for (text, wanted) in [
            ("12,90", price(1290)),
            ("4.25", price(425)),
            ("€ 3,49", price(349)),
            ("3,49€*", price(349)),
            ("CHF 4.-", price(400)),
            ("0,99", price(99)),
            ("I2,9O", price(1290)),
            ("4, 25", price(425)),
            ("2 for 5", Some(Print::Offer)),
            ("3 für 4,99 €", Some(Print::Offer)),
            ("1299", Some(Print::Digits(1299))),
            ("12", Some(Print::Digits(12))),
            ("1,280", Some(Print::Thousands(1280))),
            ("12 99", Some(Print::Raised(Price(1299)))),
            ("099", Some(Print::Raised(Price(99)))),
            ("1€99", price(199)),
            ("12,-", price(1200)),
            ("¥198", price(19800)),
            ("1,280円", price(128_000)),
            ("16.61 13.29", price(1329)),
            ("1,49 0,99", None),
            ("-30%", None),
            ("0,750", None),
            ("10 ml", None),
            ("3,98 €/kg", None),
            ("0,75 l", None),
            ("3,5 %", None),
            ("1,5", None),
            ("100 g = 0,89", None),
            ("24.12.2026", None),
            ("4006381333931", None),
            ("OO.OO", None),
            ("KORVIN", None),
            ("", None),
            ("€", None),
            ("é1", None),
            ("٣٫٤٩", None),
        ] {
            assert_eq!(Print::of(text), wanted, "{text}");
        }
    }
}
