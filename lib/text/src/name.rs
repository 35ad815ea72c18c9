//! Normalises names before they are compared.

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

/// Composes accents (Unicode NFC) and turns white space into single spaces, so that names that look equal are equal.
/// For example, macOS saves `ä` as `a` and a separate accent, and spreadsheets save non-breaking spaces.
pub fn plain_name(name: &str) -> String {
    let words: Vec<&str> = name.split_whitespace().collect();
    ComposingNormalizerBorrowed::new_nfc()
        .normalize(&words.join(" "))
        .into_owned()
}

/// Like [`plain_name`], and without the characters that show nothing. With those, a name could pass for another.
pub fn visible_name(name: &str) -> String {
    // The joiners 200C and 200D change how some scripts look, but not the Latin one.
    let has_joiners = !name
        .chars()
        .all(|letter| letter < '\u{250}' || !letter.is_alphabetic());
    let is_invisible = |letter: char| match letter {
        '\u{200c}' | '\u{200d}' => !has_joiners,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{180e}' | '\u{3164}' | '\u{feff}' => true,
        '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' => true,
        _ => matches!(letter, '\u{fe00}'..='\u{fe0f}' | '\u{e0000}'..='\u{e01ef}'),
    };
    plain_name(&name.replace(is_invisible, ""))
}

/// Only the letters and digits of a name, in lower case and without accents: `Größe (mm)` becomes `grossemm`. Compares
/// names that people write in different ways, such as the headers of their tables.
pub fn loose_name(name: &str) -> String {
    let parts = DecomposingNormalizerBorrowed::new_nfd().normalize(name);
    // The two voicing marks of Japanese make another word, so they stay.
    let is_kept = |c: &char| c.is_alphanumeric() || matches!(c, '\u{3099}' | '\u{309a}');
    let letters: String = parts.chars().filter(is_kept).collect();
    letters.to_lowercase().replace('ß', "ss")
}

/// A text as searches compare it: without case, accents and apostrophes. Unlike [`loose_name`], it keeps words apart.
pub fn folded(text: &str) -> String {
    let bare = text.replace(['\'', '`', '´', '‘', '’'], "");
    let parts = DecomposingNormalizerBorrowed::new_nfkd().normalize(&bare);
    let mut folded = String::with_capacity(parts.len());
    for letter in parts.to_lowercase().chars() {
        match letter {
            '\u{300}'..='\u{36f}' => {}
            'ß' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'đ' => folded.push('d'),
            'ı' => folded.push('i'),
            'ł' => folded.push('l'),
            'ø' => folded.push('o'),
            other => folded.push(other),
        }
    }
    folded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_look_equal_are_equal() {
        assert_eq!(plain_name(" Ka\u{308}se\u{a0}jung "), "Käse jung");
        assert_eq!(plain_name("Käse jung"), "Käse jung");
        assert_ne!(plain_name("Käse"), plain_name("Kase"));
    }

    #[test]
    fn headers_in_different_spellings_are_the_same_loose_name() {
        for name in ["Art.-Größe", "ART GRÖSSE", "art_gro\u{308}ße "] {
            assert_eq!(loose_name(name), "artgrosse", "{name}");
        }
        assert_eq!(loose_name("—"), "");
        assert_ne!(loose_name("パン"), loose_name("バン"));
    }
}
