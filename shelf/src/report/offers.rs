//! Tells the price tags of offers from the others. Start with [`is_offer`].

use crate::geometry::Area;
use crate::seen::{Object, Recognised};
use crate::visit::{Outcome, Photo};

use super::recognition::has_percent;

/// Words with which tags announce an offer.
const WORDS: &str = "offer sale promo promotion deal save was angebot aktion aktionspreis rabatt statt offre remise \
    oferta offerta aanbieding actie akcija promocja tilbud tarjous";
/// Some stores print all tags on yellow. A colour marks an offer only if this percentage of the visit's tags lacks it.
const PLAIN_LEAST: usize = 10;

/// True if the tag at this place has the words or the colour of an offer.
pub fn is_offer(photos: &[&Photo], photo: u32, tag: Area) -> bool {
    let Some(own) = seen(photos[photo as usize]) else {
        return false;
    };
    let mut words = own
        .words
        .iter()
        .filter(|word| Area::around(&word.corners).covered_by(tag) > 0.5);
    let objects = photos
        .iter()
        .filter_map(|photo| seen(photo))
        .flat_map(|seen| &seen.objects);
    let tags = objects.filter(|one| one.class == Object::TAG);
    words.any(|word| announces(&word.text))
        || (own.objects.iter().any(|one| one.area == tag && one.signal_colour)
            && has_percent(tags, PLAIN_LEAST, |one| !one.signal_colour))
}

fn seen(photo: &Photo) -> Option<&Recognised> {
    match &photo.outcome {
        Outcome::Seen(seen) => Some(seen),
        Outcome::Waiting | Outcome::Failed(_) | Outcome::Unusable(_) => None,
    }
}

/// True for `Angebot!` and `-30 %`, but not for `3.5 %`.
fn announces(text: &str) -> bool {
    let is_known = |word: &str| WORDS.split(' ').any(|known| known.eq_ignore_ascii_case(word));
    (text.starts_with(['-', '–', '−']) && text.ends_with('%'))
        || text.split(|c: char| !c.is_alphabetic()).any(is_known)
}
