//! What a product's name says once sizes, counts and packaging are left out. Start with [`Design::of`].

use std::borrow::Cow;

use icu_normalizer::DecomposingNormalizerBorrowed;
use rebound_text::{loose_name, plain_name};

use super::vocabulary::{Role, role};
use crate::catalogue::Product;

/// A product's brand, line and flavour.
pub struct Design {
    /// Normalised, so that all spellings are equal.
    pub brand: String,
    /// The words that tell it from the brand's other designs: normalised, sorted, and with spaces between them.
    pub words: String,
    /// What is left of the name, as the customer wrote it.
    text: String,
}

impl Design {
    pub fn of(product: &Product) -> Design {
        rebound_memory::checkpoint();
        let [name, size, brand] =
            [&product.name, &product.size, &product.brand].map(|text| usual_width(text));
        let (name, size) = (tokens(&name), tokens(&size));
        let brand_words: Vec<String> = tokens(&brand).into_iter().map(|one| one.word).collect();
        let brand = brand_words.concat();
        let (mut words, mut text, mut follows) = (Vec::new(), String::new(), false);
        for (at, token) in name.iter().enumerate() {
            let is_brand = token.word == brand || brand_words.contains(&token.word);
            let is_kept = is_brand && token.role != Role::Number || !is_about_size(&name, at, &size);
            if is_kept {
                let keeps_gap = follows && !token.gap.contains(['(', ')', '[', ']']);
                text.extend([if keeps_gap { token.gap } else { " " }, token.text]);
                if !is_brand && !matches!(token.role, Role::Filler | Role::Link) {
                    words.push(token.stem());
                }
            }
            follows = is_kept;
        }
        if words.is_empty() && brand.is_empty() {
            text = format!("{} {}", product.sku, product.name);
            words.push(product.sku.clone());
        }
        words.sort();
        words.dedup();
        Design {
            brand,
            words: words.join(" "),
            text,
        }
    }

    /// The product's stated family, or else what is left of its name; after the brand if it lacks that.
    pub fn family_name(&self, product: &Product) -> String {
        let name = if product.family.is_empty() {
            self.text.trim()
        } else {
            &product.family
        };
        let (name, brand) = (usual_width(name), usual_width(&product.brand));
        if normalised(&name).contains(&normalised(&brand)) {
            name.into_owned()
        } else {
            format!("{brand} {name}").trim_end().to_owned()
        }
    }

    /// True if one name only shortens the other: it abbreviates words, or leaves out a few that name no variety.
    pub fn may_be(&self, other: &Design) -> bool {
        let shortens = |short: &str, long: &str| {
            let is_in = |word: &str, words: &str| {
                words
                    .split_whitespace()
                    .any(|other| abbreviates(word, other) || abbreviates(other, word))
            };
            let (shared, extra): (Vec<_>, Vec<_>) =
                long.split_whitespace().partition(|word| is_in(word, short));
            short.split_whitespace().all(|word| is_in(word, long))
                && extra.len() <= shared.len()
                && extra.iter().all(|word| role(word) == Role::Word)
        };
        self.brand == other.brand
            && (shortens(&self.words, &other.words) || shortens(&other.words, &self.words))
    }
}

/// True for equal words, for `choc` and `chocolate`, and for `hny` and `honey`.
fn abbreviates(short: &str, long: &str) -> bool {
    let mut letters = long.chars();
    short == long
        || role(short) == Role::Word
            && short.chars().count() > 1
            && short.chars().next() == long.chars().next()
            && short.chars().all(|letter| letters.any(|other| other == letter))
}

/// Replaces full-width and half-width forms. Other compatibility forms stay, or `™` would become a part of its word.
fn usual_width(text: &str) -> Cow<'_, str> {
    let is_form = |c: char| matches!(c, '\u{3000}' | '\u{ff01}'..='\u{ffee}');
    if !text.contains(is_form) {
        return Cow::Borrowed(text);
    }
    let mut usual = String::new();
    for c in text.chars() {
        if is_form(c) {
            usual.push_str(&DecomposingNormalizerBorrowed::new_nfkd().normalize(&c.to_string()));
        } else {
            usual.push(c);
        }
    }
    Cow::Owned(plain_name(&usual))
}

fn normalised(text: &str) -> String {
    if text.is_ascii() {
        let mut letters = text.to_ascii_lowercase();
        letters.retain(|c| c.is_ascii_alphanumeric());
        letters
    } else {
        loose_name(text)
    }
}

/// A word, a number or a sign. `12X375G` is four of them.
struct Token<'a> {
    /// What stands between the previous token and this one.
    gap: &'a str,
    text: &'a str,
    /// The normalised text.
    word: String,
    role: Role,
}

impl Token<'_> {
    /// The same for singular and plural, and for `Käse` and `KAESE`.
    fn stem(&self) -> String {
        let singular = self
            .word
            .strip_suffix('s')
            .filter(|rest| rest.len() > 2 && self.role == Role::Word);
        let (mut stem, mut last) = (singular.unwrap_or(&self.word).to_owned(), ' ');
        stem.retain(|c| !matches!((std::mem::replace(&mut last, c), c), ('a' | 'o' | 'u', 'e')));
        stem
    }
}

fn tokens(mut rest: &str) -> Vec<Token<'_>> {
    const SIGNS: [char; 4] = ['%', '+', '×', '*'];
    let is_digit = |c: char| c.is_ascii_digit();
    let is_letter = |c: char| c.is_alphanumeric() && !is_digit(c) || matches!(c, '\'' | '’' | '´' | '`');
    let mut all = Vec::new();
    while let Some((start, first)) = rest
        .char_indices()
        .find(|(_, c)| c.is_alphanumeric() || SIGNS.contains(c))
    {
        let (gap, from) = rest.split_at(start);
        let end = from.char_indices().skip(1).find(|&(at, c)| match c {
            '.' | ',' => !(is_digit(first) && from[at + 1..].starts_with(is_digit)),
            _ => !(is_digit(first) && is_digit(c) || is_letter(first) && is_letter(c)),
        });
        let text;
        (text, rest) = from.split_at(end.map_or(from.len(), |(at, _)| at));
        let word = if is_letter(first) {
            normalised(text)
        } else {
            text.replace(',', ".")
        };
        all.push(Token {
            gap,
            text,
            role: role(&word),
            word,
        });
    }
    all
}

/// True if a token belongs to a size, a count or the packaging. Other numbers name a variety, as in `Milk 3.5 %`.
fn is_about_size(name: &[Token<'_>], at: usize, size: &[Token<'_>]) -> bool {
    use Role::*;
    if matches!(name[at].role, Word | Variety) {
        return false;
    }
    let near = |by: isize| name.get(at.checked_add_signed(by)?);
    let gap = |by| near(by).map_or(" ", |token| token.gap);
    match [-2, -1, 0, 1, 2].map(|by| near(by).map_or(Word, |token| token.role)) {
        [_, _, Number, Percent, _] => false,
        // In `Stage 2 x6` and `Stage 2 pack of 6`, the count is the later number.
        [_, _, Number, Times, Number] => gap(1).is_empty() || !gap(2).is_empty(),
        [_, _, Number, Pack, Link] if near(3).is_some_and(|token| token.role == Number) => false,
        // `12/16 oz`
        [_, _, Number, Number, Unit] if gap(1) == "/" => true,
        // `GR 500`, but not the stage in `800 g 2`.
        [Number, Unit | Pack, Number, Word | Variety, _] => false,
        [_, _, Pack | Container, _, _]
        | [_, _, Number, Unit | Times | Pack, _]
        | [_, Times | Unit | Pack, Number, _, _]
        | [Pack | Container, Link, Number, _, _]
        | [_, Number, Unit | Times, _, _]
        | [Number, Unit | Container, Unit, _, _]
        | [_, _, Unit | Times, Number, _]
        | [_, Pack | Container, Link, Number, _]
        | [_, _, Link, Number, Unit | Times]
        | [_, _, Link | Bulk, Pack | Container, _]
        | [_, _, Link, Link, Pack | Container] => true,
        // `12 fl oz`
        [_, _, Number, Container, Unit] => true,
        [_, _, Number, _, _] => size.iter().any(|token| token.word == name[at].word),
        _ => false,
    }
}
