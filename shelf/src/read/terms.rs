//! Turns printed text into terms: normalised words, which compare equal however they were written or read. Start with
//! [`terms`].

use std::borrow::Cow;

use icu_normalizer::DecomposingNormalizerBorrowed;

/// One word, or an amount such as `500 g`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term {
    pub text: String,
    /// True for numbers and sizes. They must match exactly, because one wrong character gives another size.
    pub is_amount: bool,
}

/// Units of weight and volume: the unit as printed, the unit that amounts are compared in, and how many thousandths of
/// that unit it is.
const UNITS: [(&str, &str, u64); 9] = [
    ("mg", "g", 1),
    ("g", "g", 1000),
    ("gr", "g", 1000),
    ("kg", "g", 1_000_000),
    ("ml", "ml", 1000),
    ("cl", "ml", 10_000),
    ("dl", "ml", 100_000),
    ("l", "ml", 1_000_000),
    ("oz", "oz", 1000),
];

/// Maximum number of digits before the decimal point, and after it, in a number with a unit. Longer numbers are
/// barcodes and the like.
const DIGITS_MAX: usize = 6;

/// Longest word, in letters. The rest of longer ones is left out.
const LETTERS_MAX: usize = 64;

/// The terms of a text, in their order. Case, accents, punctuation and letters that text recognition mixes up (`0` and
/// `O`; `1`, `I` and `l`) make no difference; `0,5 l`, `500ml` and `50 cl` are the same amount.
pub fn terms(text: &str) -> Vec<Term> {
    let raw = split(text);
    let mut terms = Vec::with_capacity(raw.len());
    let mut rest = raw.as_slice();
    while let [word, others @ ..] = rest {
        rest = others;
        let end = word
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(word.len());
        let (number, unit) = word.split_at(end);
        let next = others.first().map_or("", String::as_str);
        let term = match (number, unit) {
            ("", word) => plain(word),
            (number, "") if amount(number, next).is_some() => {
                rest = &others[1..];
                amount(number, next).unwrap_or_else(|| plain(word))
            }
            (number, "") => Term {
                text: number.to_owned(),
                is_amount: true,
            },
            (number, unit) => amount(number, unit).unwrap_or_else(|| plain(word)),
        };
        terms.push(term);
    }
    terms
}

/// The last weight or volume in a text, such as `Chips 180 g`: its thousandths, and its unit.
pub fn amount_in(text: &str) -> Option<(f64, String)> {
    terms(text)
        .iter()
        .rev()
        .filter(|term| term.is_amount)
        .find_map(|term| {
            let (number, unit) = term.text.split_at(term.text.find(char::is_alphabetic)?);
            Some((number.parse().ok()?, unit.to_owned()))
        })
}

/// The text's words in small letters without accents. Points and commas stay only within numbers, as points.
fn split(text: &str) -> Vec<String> {
    let text: Cow<'_, str> = if text.is_ascii() {
        text.into()
    } else {
        DecomposingNormalizerBorrowed::new_nfkd().normalize(text)
    };
    let mut words = Vec::new();
    let mut word = String::new();
    let mut letters = text.chars().peekable();
    let mut end = |word: &mut String| {
        if let Some((end, _)) = word.char_indices().nth(LETTERS_MAX) {
            word.truncate(end);
        }
        words.push(std::mem::take(word));
    };
    while let Some(letter) = letters.next() {
        let before_digit = letters.peek().is_some_and(char::is_ascii_digit);
        let within_number = before_digit && word.ends_with(|c: char| c.is_ascii_digit());
        match letter {
            '\'' | '’' | '´' | '`' | '\u{300}'..='\u{36f}' => {}
            '.' | ',' if within_number => word.push('.'),
            // Split multipacks at the `x`: `6x0,33 l` becomes the two amounts `6` and `0.33 l`.
            'x' | 'X' | '×' if within_number => end(&mut word),
            'ß' => word.push_str("ss"),
            letter if letter.is_alphanumeric() => word.extend(letter.to_lowercase()),
            _ if word.is_empty() => {}
            _ => end(&mut word),
        }
    }
    if !word.is_empty() {
        end(&mut word);
    }
    words
}

fn plain(word: &str) -> Term {
    let alike = |letter| match letter {
        '0' => 'o',
        '1' | 'l' => 'i',
        other => other,
    };
    Term {
        text: word.chars().map(alike).collect(),
        is_amount: false,
    }
}

/// Builds the term for an amount such as `500 g`; `None` if the unit is unknown, or the number is malformed or too
/// long.
fn amount(number: &str, unit: &str) -> Option<Term> {
    let (_, common, thousandths) = UNITS.iter().find(|(printed, ..)| *printed == unit)?;
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    if whole.len() > DIGITS_MAX || decimals.len() > DIGITS_MAX {
        return None;
    }
    let scale = 10_u64.pow(decimals.len() as u32);
    let digits: u64 = format!("{whole}{decimals}").parse().ok()?;
    Some(Term {
        text: format!("{}{common}", digits * thousandths / scale),
        is_amount: true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<String> {
        terms(text).into_iter().map(|term| term.text).collect()
    }

    #[test]
    fn equal_words_are_equal_however_they_are_written() {
        for (one, other) in [
            ("Crème Brûlée", "CREME  BRULEE"),
            ("Kellogg’s", "KELLOGGS"),
            ("Coca-Cola", "coca cola"),
            ("MILKY 100", "MlLKY 100"),
            ("B0LVERDE", "Bolverde"),
            ("Weißbier", "WEISSBIER"),
            ("ｍｉｌｋ", "milk"),
            ("0,5 l", "500ML"),
            ("1.5 kg", "1500 g"),
            ("6x0,33l", "6 330 ml"),
        ] {
            assert_eq!(texts(one), texts(other), "{one} and {other}");
        }
    }

    #[test]
    fn amounts_are_told_from_words() {
        let amounts = |text: &str| -> Vec<bool> { terms(text).iter().map(|term| term.is_amount).collect() };
        assert_eq!(amounts("Soda 0,5 l"), [false, true]);
        assert_eq!(amounts("7up 500 g 12 pieces"), [false, true, true, false]);
        assert_ne!(texts("500 g"), texts("500 ml"));
        assert_eq!(texts("1.2.3 l"), ["1.2.3", "i"]);
    }

    #[test]
    fn any_text_has_terms() {
        for text in [
            "",
            " ",
            ".,.",
            "1.",
            "99999999999999999999 kg",
            "0.00000000000000000001 l",
            "\u{301}",
            "١٢ كغ",
        ] {
            assert!(terms(text).iter().all(|term| !term.text.is_empty()), "{text}");
        }
    }
}
