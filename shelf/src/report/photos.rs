//! Which photos of a visit count, and in which order. Start with [`distinct`].

use std::collections::BTreeSet;

use crate::seen::Recognised;
use crate::visit::{Outcome, Photo};

/// The photos of a visit without repetitions, in an order that does not depend on how they arrived.
///
/// Two photos are the same if they have the same URI, or if the recogniser gave the same non-empty result for both. If
/// a URI was read twice with different results, its photo was replaced, and the latest result counts.
pub fn distinct(photos: &[Photo]) -> Vec<&Photo> {
    let mut sorted: Vec<&Photo> = photos.iter().collect();
    sorted.sort_by_key(|photo| (&photo.uri, photo.job, photo.task));
    let mut contents = BTreeSet::new();
    sorted
        .chunk_by(|a, b| a.uri == b.uri)
        .filter_map(latest)
        .filter(|photo| match &photo.outcome {
            Outcome::Seen(seen) if *seen != Recognised::default() => contents.insert(content(seen)),
            _ => true,
        })
        .collect()
}

/// Chooses which of several photos with the same URI the report uses: the one with the latest result. If several have
/// that same result, chooses the first of them, so that sending a photo again changes nothing.
fn latest<'a>(same: &[&'a Photo]) -> Option<&'a Photo> {
    let latest = same.iter().max_by_key(|photo| match photo.outcome {
        Outcome::Failed(_) | Outcome::Unusable(_) => 0,
        Outcome::Waiting => 1,
        Outcome::Seen(_) => 2,
    })?;
    same.iter().find(|photo| photo.outcome == latest.outcome).copied()
}

/// Turns the recogniser's result for a photo into a sortable key, which is used to detect duplicate photos.
fn content(recognised: &Recognised) -> impl Ord {
    let words: Vec<_> = recognised
        .words
        .iter()
        .map(|word| (word.text.as_str(), word.corners, word.confidence.to_bits()))
        .collect();
    let objects: Vec<_> = recognised
        .objects
        .iter()
        .map(|object| (object.class.as_str(), object.area, object.confidence.to_bits()))
        .collect();
    let photo = recognised.photo.map(|photo| {
        let measured = [photo.sharpness, photo.brightness, photo.glare].map(f64::to_bits);
        (photo.width, photo.height, measured)
    });
    (words, objects, photo)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seen::Word;

    fn photo(uri: &str, job: u64, outcome: Outcome) -> Photo {
        Photo {
            job,
            task: 0,
            uri: uri.into(),
            outcome,
        }
    }

    fn showing(text: &str) -> Outcome {
        let word = Word {
            text: text.into(),
            confidence: 0.5,
            corners: [[0, 0], [9, 0], [9, 5], [0, 5]],
        };
        Outcome::Seen(Recognised {
            words: vec![word],
            ..Recognised::default()
        })
    }

    fn kept(photos: &[Photo]) -> Vec<(&str, u64)> {
        distinct(photos)
            .into_iter()
            .map(|photo| (photo.uri.as_str(), photo.job))
            .collect()
    }

    #[test]
    fn a_photo_that_is_sent_again_counts_once() {
        let mut photos = vec![
            photo("b", 1, showing("TEA")),
            photo("a", 2, showing("OATS")),
            photo("b", 3, showing("TEA")),
            photo("c", 4, showing("OATS")),
            photo("a", 5, Outcome::Waiting),
            photo("d", 6, Outcome::Failed("damaged".into())),
            photo("d", 7, Outcome::Waiting),
        ];
        assert_eq!(kept(&photos), [("a", 2), ("b", 1), ("d", 7)]);
        photos.reverse();
        assert_eq!(kept(&photos), [("a", 2), ("b", 1), ("d", 7)]);
    }

    #[test]
    fn a_photo_that_replaces_another_under_its_name_counts() {
        let photos = [photo("a", 2, showing("OATS")), photo("a", 1, showing("TEA"))];
        assert_eq!(kept(&photos), [("a", 2)]);
    }

    #[test]
    fn photos_of_which_nothing_was_recorded_are_all_kept() {
        let nothing = || Outcome::Seen(Recognised::default());
        assert_eq!(
            kept(&[photo("a", 1, nothing()), photo("b", 1, nothing())]).len(),
            2
        );
    }
}
