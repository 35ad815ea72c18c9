//! What a pack looks like, in so few bytes that a result can carry it. Start with [`Look`].

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use serde::{Deserialize, Serialize};

/// The length of a look without its tag, in bytes.
const BYTES: usize = 64;

/// A fingerprint of a pack: the more two packs are alike, the more of its bits agree. It lets servers group packs of
/// different photos without a model. JSON has the tag and the bits in base64.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Look {
    /// Stands for the describer. Only looks of one describer can be compared.
    tag: u8,
    bits: [u8; BYTES],
}

impl Look {
    /// From this likeness on, two packs probably have the same design.
    pub const SAME: f32 = 0.63;

    pub fn new(tag: u8, bits: [u8; BYTES]) -> Look {
        Look { tag, bits }
    }

    /// True if the same describer has made both.
    pub fn is_comparable(&self, other: &Look) -> bool {
        self.tag == other.tag
    }

    /// The look in numbered pieces of 24 bits. Two views of a pack often share a piece, and unrelated packs seldom.
    pub(crate) fn pieces(&self) -> impl Iterator<Item = u32> {
        let pieces = (0..).zip(self.bits.as_chunks().0);
        pieces.map(|(number, &[a, b, c])| u32::from_le_bytes([number, a, b, c]))
    }

    /// 1 for equal looks, about 0 for unrelated packs, and 0 for looks of different describers.
    pub fn likeness(&self, other: &Look) -> f32 {
        if !self.is_comparable(other) {
            return 0.0;
        }
        let words = self.bits.as_chunks().0.iter().zip(other.bits.as_chunks().0);
        let differing = words.map(|(a, b)| (u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b)).count_ones());
        1.0 - 2.0 * differing.sum::<u32>() as f32 / (8 * BYTES) as f32
    }
}

impl From<Look> for String {
    fn from(look: Look) -> String {
        BASE64_STANDARD_NO_PAD.encode([&[look.tag], &look.bits[..]].concat())
    }
}

impl TryFrom<String> for Look {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Look, Self::Error> {
        let bytes = BASE64_STANDARD_NO_PAD.decode(text).unwrap_or_default();
        let [tag, bits @ ..] = <[u8; 1 + BYTES]>::try_from(bytes).or(Err("a look is 65 bytes in base64"))?;
        Ok(Look { tag, bits })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_are_alike_by_their_bits_and_only_within_one_describer() {
        let look = Look::new(1, [0; BYTES]);
        let others =
            [(1, 0), (1, 0b11), (1, 0b1111), (2, 0)].map(|(tag, byte)| Look::new(tag, [byte; BYTES]));
        assert_eq!(others.map(|other| look.likeness(&other)), [1.0, 0.5, 0.0, 0.0]);
    }

    #[test]
    fn a_look_survives_its_text_and_other_texts_are_refused() {
        let look = Look::new(7, std::array::from_fn(|at| at as u8));
        assert_eq!(Look::try_from(String::from(look.clone())), Ok(look));
        assert!(Look::try_from("AAAA".to_owned()).is_err());
    }
}
