//! Reads what is printed on price tags. Start with [`Print::of`].

use crate::price::Price;

/// Signs and short names of currencies that stand before or after a price.
const CURRENCIES: [&str; 12] = [
    "€", "$", "£", "¥", "eur", "usd", "gbp", "chf", "fr.", "pln", "zł", "kr",
];
/// Words between the number of packs and their price, such as in `2 for 5`.
const FOR: [&str; 6] = ["for", "für", "fur", "pour", "por", "per"];

/// A text that may be on a price tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Print {
    /// `12,90`, `4.25` or `€ 3,49`.
    Price(Price),
    /// `2 for 5`: a tag, but not the price of one pack.
    Offer,
    /// `1299`: a price whose cents are printed smaller, or another number of three or four digits.
    Digits(Price),
}

impl Print {
    /// Reads a line of text; `None` if it is neither a price nor an offer. Numbers with a unit, such as `0,75 l`, are
    /// neither.
    pub fn of(text: &str) -> Option<Print> {
        let lower = text.to_lowercase();
        let mut bare = lower.trim().trim_end_matches('*');
        for currency in CURRENCIES {
            bare = bare.strip_prefix(currency).unwrap_or(bare).trim_start();
            bare = bare.strip_suffix(currency).unwrap_or(bare).trim_end();
        }
        let words: Vec<&str> = bare.split_whitespace().collect();
        match words.as_slice() {
            [count, word, price] if is_count(count) && FOR.contains(word) => {
                (is_count(price) || decimal(price).is_some()).then_some(Print::Offer)
            }
            [price] => decimal(price).map(Print::Price).or_else(|| digits(price)),
            // Text recognition may see a space before or after the decimal separator.
            [whole, cents] if whole.ends_with(['.', ',']) || cents.starts_with(['.', ',']) => {
                decimal(&format!("{whole}{cents}")).map(Print::Price)
            }
            [whole, cents] if cents.len() == 2 && is_count(whole) => digits(&format!("{whole}{cents}")),
            _ => None,
        }
    }
}

/// True for one or two digits.
fn is_count(text: &str) -> bool {
    (1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// A number with two decimals, or with a dash instead of them.
fn decimal(text: &str) -> Option<Price> {
    let (whole, cents) = text.split_once(['.', ','])?;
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
    let is_price = (3..=4).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    let (whole, cents) = text.split_at_checked(text.len().checked_sub(2)?)?;
    number(whole, cents).filter(|_| is_price).map(Print::Digits)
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
            ("1299", Some(Print::Digits(Price(1299)))),
            ("12 99", Some(Print::Digits(Price(1299)))),
            ("0,75 l", None),
            ("3,5 %", None),
            ("1,5", None),
            ("100 g = 0,89", None),
            ("24.12.2026", None),
            ("4006381333931", None),
            ("OO.OO", None),
            ("12", None),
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
