//! A fake text recogniser, for tests in which a real one would be too slow. It takes the words from a photo's ground
//! truth and adds mistakes. Start with [`Reader::read`].

use rebound_shelf::seen::{Photo, Recognised, Word};

use super::rng::Rng;
use super::truth::Truth;

/// A fake text recogniser, defined by its error rates. They are in thousandths of all words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader {
    /// Words that are not found at all.
    pub missed: u32,
    /// How many of 1000 words are read with one wrong letter or digit, or without their last character.
    pub misread: u32,
}

impl Default for Reader {
    /// Error rates a little higher than those of `shelf-text`, which reads 99.7 % of the brands on rendered photos.
    fn default() -> Reader {
        Reader {
            missed: 5,
            misread: 5,
        }
    }
}

/// Pairs of characters that look alike: the printed character, and the one that the reader returns by mistake.
const ALIKE: [(char, char); 14] = [
    ('O', '0'),
    ('0', 'O'),
    ('I', 'l'),
    ('1', '7'),
    ('7', '1'),
    ('E', 'F'),
    ('R', 'P'),
    ('N', 'M'),
    ('U', 'V'),
    ('B', '8'),
    ('S', '5'),
    ('5', '6'),
    ('9', '8'),
    ('3', '8'),
];

impl Reader {
    /// Makes no mistake.
    pub const PERFECT: Reader = Reader {
        missed: 0,
        misread: 0,
    };

    /// Returns the words on a photo in the output format of the recogniser `shelf-text`. The same seed gives the same
    /// mistakes on the same photo.
    pub fn read(&self, truth: &Truth, seed: u64) -> Recognised {
        let mut rng = Rng::of_photo(seed, 0);
        let mut words = Vec::new();
        for printed in &truth.words {
            let (missed, misread) = (rng.below(1000), rng.below(1000));
            let confidence = f64::from(rng.between(900, 999)) / 1000.0;
            if missed < self.missed {
                continue;
            }
            let text = if misread < self.misread {
                misread_one(&mut rng, &printed.text)
            } else {
                printed.text.clone()
            };
            words.push(Word {
                text,
                confidence,
                corners: printed.corners.map(|corner| corner.map(|at| at.round() as i32)),
            });
        }
        Recognised {
            words,
            photo: Some(Photo {
                width: truth.width,
                height: truth.height,
                sharpness: 0.8,
                brightness: 0.5,
                glare: 0.0,
            }),
            ..Recognised::default()
        }
    }
}

/// Misreads a text: replaces one character by a similar-looking one. If no character has a look-alike, drops the last
/// character instead.
fn misread_one(rng: &mut Rng, text: &str) -> String {
    let mut letters: Vec<char> = text.chars().collect();
    let alike = |letter: &char| ALIKE.iter().find(|(from, _)| from == letter).map(|(_, to)| *to);
    let places: Vec<usize> = (0..letters.len())
        .filter(|at| alike(&letters[*at]).is_some())
        .collect();
    match rng.pick(&places) {
        Some(at) => letters[*at] = alike(&letters[*at]).unwrap_or_default(),
        None => _ = letters.pop(),
    }
    letters.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fonts::Fonts;
    use crate::visit::Visit;
    use crate::visit::assortment::Assortment;

    #[test]
    fn a_reader_makes_as_many_mistakes_as_asked() {
        let fonts = Fonts::load().expect("the built-in fonts are fonts");
        let visit = Visit::new(1, 1, (1600, 1200), &Assortment::new(1, &fonts), &fonts);
        let poor = Reader {
            missed: 200,
            misread: 100,
        };
        let (mut printed, mut read, mut right) = (0, 0, 0);
        for (photo, truth) in (0..).zip(&visit.photos) {
            let recognised = Reader::PERFECT.read(truth, photo);
            let texts = |recognised: &Recognised| {
                recognised
                    .words
                    .iter()
                    .map(|word| word.text.clone())
                    .collect::<Vec<_>>()
            };
            let words: Vec<String> = truth.words.iter().map(|word| word.text.clone()).collect();
            assert_eq!(texts(&recognised), words);
            let recognised = poor.read(truth, photo);
            assert_eq!(recognised, poor.read(truth, photo), "a seed repeats");
            printed += words.len();
            read += recognised.words.len();
            right += recognised
                .words
                .iter()
                .filter(|word| words.contains(&word.text))
                .count();
        }
        let part = |some: usize, all: usize| some as f64 / all as f64;
        assert!((0.75..0.85).contains(&part(read, printed)), "{read} of {printed}");
        assert!((0.85..0.95).contains(&part(right, read)), "{right} of {read}");
    }
}
