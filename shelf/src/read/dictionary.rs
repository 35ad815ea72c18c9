//! Numbers all terms of a catalogue, and finds long words even with one wrong letter. Start with [`Dictionary::exact`]
//! and [`Dictionary::near`].

use std::collections::HashMap;

use strsim::levenshtein;
use xxhash_rust::xxh3::xxh3_64;

use super::terms::Term;

/// Shortest word, in letters, that is found with one wrong letter. Among shorter words, too many differ by one letter
/// only: `milk` and `silk`.
const GUESSED_MIN: usize = 5;
/// Longest word, in letters, that is found with one wrong letter.
const GUESSED_MAX: usize = 32;

/// Shortest word, in bytes, that is recognised despite two additional letters before or behind it.
const WITHIN_MIN: usize = 6;
/// Limits for splitting text whose spaces were missed, in bytes: `JOINED_MAX` is the longest such text, and `PART_MIN`
/// the shortest resulting word. Shorter words occur inside too many longer ones.
const JOINED_MAX: usize = 48;
const PART_MIN: usize = 4;

/// The number of a term in a [`Dictionary`].
pub type TermId = u32;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Dictionary {
    terms: Vec<Term>,
    /// Only looked up, never iterated, so its order does not matter.
    ids: HashMap<Term, TermId>,
    /// For each long word: hashes of the word, and of each variant with one letter deleted. Two words that differ by
    /// one letter have a hash in common. Sorted.
    digests: Vec<(u32, TermId)>,
}

impl Dictionary {
    /// The number of `term`, which is added if it is new. Call [`Dictionary::seal`] after the last one.
    pub fn add(&mut self, term: Term) -> TermId {
        let next = self.terms.len() as TermId;
        *self.ids.entry(term).or_insert_with_key(|term| {
            self.terms.push(term.clone());
            next
        })
    }

    /// Prepares the dictionary for finding words with a wrong letter.
    pub fn seal(&mut self) {
        self.digests.clear();
        for (id, term) in self.terms.iter().enumerate() {
            let digests = digests(term, GUESSED_MIN).map(|digest| (digest, id as TermId));
            self.digests.extend(digests);
            rebound_memory::checkpoint();
        }
        self.digests.sort_unstable();
    }

    /// How many terms there are. Their numbers are below this.
    pub fn len(&self) -> usize {
        self.terms.len()
    }

    pub fn term(&self, id: TermId) -> Option<&Term> {
        self.terms.get(id as usize)
    }

    /// The number of exactly this term.
    pub fn exact(&self, term: &Term) -> Option<TermId> {
        self.ids.get(term).copied()
    }

    /// Splits `term` into known words, in case text recognition has missed the spaces. `None` if `term` is a known
    /// word, or does not consist of known words. Allows a stray letter at one end, because a pack's edge may look like
    /// a letter.
    pub fn parts(&self, term: &Term) -> Option<Vec<Term>> {
        let text = term.text.as_str();
        if term.is_amount || text.len() > JOINED_MAX || self.exact(term).is_some() {
            return None;
        }
        let first = text.chars().next()?.len_utf8();
        let last = text.chars().next_back()?.len_utf8();
        let texts = [text, &text[first..], &text[..text.len() - last]];
        let words = |text| self.split(text).filter(|words| words.len() > 1);
        texts.into_iter().find_map(words).or_else(|| self.within(text))
    }

    /// The known word that remains if two letters are dropped from one end of `text`. They may come from the next pack.
    fn within(&self, text: &str) -> Option<Vec<Term>> {
        let (from, _) = text.char_indices().nth(2)?;
        let (to, _) = text.char_indices().nth_back(1)?;
        let long = [&text[from..], &text[..to]]
            .into_iter()
            .filter(|text| text.len() >= WITHIN_MIN);
        let known = long.map(word).find(|word| self.exact(word).is_some());
        known.map(|word| vec![word])
    }

    /// The known words that make up a text without spaces.
    fn split(&self, text: &str) -> Option<Vec<Term>> {
        // For each offset up to which the text consists of known words: the offset at which the last of these words
        // begins.
        let mut begins: Vec<Option<usize>> = vec![None; text.len() + 1];
        for from in (0..text.len()).filter(|from| text.is_char_boundary(*from)) {
            if from > 0 && begins[from].is_none() {
                continue;
            }
            for to in (from + PART_MIN..=text.len()).filter(|to| text.is_char_boundary(*to)) {
                if begins[to].is_none() && self.exact(&word(&text[from..to])).is_some() {
                    begins[to] = Some(from);
                }
            }
        }
        let mut words = Vec::new();
        let mut to = text.len();
        while to > 0 {
            let from = begins[to]?;
            words.push(word(&text[from..to]));
            to = from;
        }
        words.reverse();
        Some(words)
    }

    /// The numbers of the long words that differ from `term` by one letter: a wrong, a missing or an additional one.
    /// Sorted.
    pub fn near(&self, term: &Term) -> Vec<TermId> {
        let mut found = Vec::new();
        // `term` may lack a letter, so it may be one letter shorter than the shortest word that is found.
        for digest in digests(term, GUESSED_MIN - 1) {
            let from = self.digests.partition_point(|(other, _)| *other < digest);
            let equal = self.digests[from..]
                .iter()
                .take_while(|(other, _)| *other == digest);
            found.extend(equal.map(|(_, id)| *id));
        }
        found.sort_unstable();
        found.dedup();
        found.retain(|id| levenshtein(&self.terms[*id as usize].text, &term.text) == 1);
        found
    }
}

/// Hashes of a word and of each variant with one letter deleted; none for amounts, and for words that are too short or
/// too long.
fn digests(term: &Term, shortest: usize) -> impl Iterator<Item = u32> {
    let letters = term.text.chars().count();
    let is_guessed = !term.is_amount && (shortest..=GUESSED_MAX).contains(&letters);
    let whole = is_guessed.then(|| xxh3_64(term.text.as_bytes()) as u32);
    let shorter = term
        .text
        .char_indices()
        .filter(move |_| is_guessed)
        .map(|(at, letter)| {
            let (before, after) = (&term.text[..at], &term.text[at + letter.len_utf8()..]);
            xxh3_64([before, after].concat().as_bytes()) as u32
        });
    whole.into_iter().chain(shorter)
}

fn word(text: &str) -> Term {
    Term {
        text: text.to_owned(),
        is_amount: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dictionary(words: &[&str]) -> Dictionary {
        let mut dictionary = Dictionary::default();
        for text in words {
            dictionary.add(word(text));
        }
        dictionary.seal();
        dictionary
    }

    #[test]
    fn one_wrong_letter_is_allowed_in_long_words() {
        let dictionary = dictionary(&["korvin", "veldra", "milk", "köstlich"]);
        for (read, wanted) in [
            ("korvim", Some("korvin")),
            ("korvn", Some("korvin")),
            ("koorvin", Some("korvin")),
            ("köstiich", Some("köstlich")),
            ("korvin", None),
            ("corvim", None),
            ("silk", None),
        ] {
            let near = dictionary.near(&word(read));
            let texts: Vec<&str> = near
                .iter()
                .map(|id| dictionary.term(*id).unwrap().text.as_str())
                .collect();
            assert_eq!(texts, Vec::from_iter(wanted), "{read}");
        }
    }

    #[test]
    fn words_without_spaces_are_parted() {
        let dictionary = dictionary(&["korvin", "lemon", "lemonade", "sun"]);
        let parts = |text: &str| {
            dictionary.parts(&word(text)).map(|parts| {
                parts
                    .into_iter()
                    .map(|part| part.text)
                    .collect::<Vec<_>>()
                    .join(" ")
            })
        };
        assert_eq!(
            parts("korvinkorvinlemonade").as_deref(),
            Some("korvin korvin lemonade")
        );
        assert_eq!(parts("akorvinkorvin").as_deref(), Some("korvin korvin"));
        assert_eq!(parts("korvinkorvink").as_deref(), Some("korvin korvin"));
        assert_eq!(parts("korvinis").as_deref(), Some("korvin"));
        assert_eq!(parts("iakorvin").as_deref(), Some("korvin"));
        for text in ["korvin", "korvinx", "sunkorvin", &"lemon".repeat(100)] {
            assert_eq!(parts(text), None, "{text}");
        }
    }
}
