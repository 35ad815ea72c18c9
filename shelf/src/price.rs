//! Prices as they stand on price tags and in customers' files.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A price in hundredths of its currency: 1290 is 12.90. In JSON it is a number such as `12.9`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Price(pub u32);

impl Price {
    /// The price in whole currency units, such as `12.9`.
    pub fn number(self) -> f64 {
        f64::from(self.0) / 100.0
    }

    /// Rounds an amount such as `12.9` to hundredths; `None` if it is negative, too large or not finite.
    pub fn from_number(number: f64) -> Option<Price> {
        let hundredths = (number * 100.0).round();
        (0.0..=f64::from(u32::MAX))
            .contains(&hundredths)
            .then_some(Price(hundredths as u32))
    }
}

impl fmt::Display for Price {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:02}", self.0 / 100, self.0 % 100)
    }
}

impl Serialize for Price {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            to.serialize_f64(self.number())
        } else {
            to.serialize_u32(self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Price {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Price, D::Error> {
        if from.is_human_readable() {
            let number = f64::deserialize(from)?;
            Price::from_number(number).ok_or_else(|| serde::de::Error::custom("not a price"))
        } else {
            u32::deserialize(from).map(Price)
        }
    }
}

/// What was read of a price: all of it, or only its whole part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The lowest price that it may be.
    pub price: Price,
    pub cents_unread: bool,
}

impl Reading {
    /// A price of which only the whole part is known.
    pub fn of_whole(whole: u32) -> Reading {
        Reading {
            price: Price(whole.saturating_mul(100)),
            cents_unread: true,
        }
    }

    /// The least distance that it can have from a price.
    pub fn distance(self, other: Price) -> Price {
        let highest = self
            .price
            .0
            .saturating_add(if self.cents_unread { 99 } else { 0 });
        Price(other.0.abs_diff(other.0.clamp(self.price.0, highest)))
    }

    /// The middle of what it may be, in whole currency units.
    pub(crate) fn number(self) -> f64 {
        self.price.number() + if self.cents_unread { 0.5 } else { 0.0 }
    }
}

impl From<Price> for Reading {
    fn from(price: Price) -> Reading {
        Reading {
            price,
            cents_unread: false,
        }
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.cents_unread {
            write!(f, "{}.??", self.price.0 / 100)
        } else {
            self.price.fmt(f)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prices_survive_json_to_the_cent() {
        for cents in [0, 1, 5, 99, 100, 1290, 123_456_789, u32::MAX] {
            let json = serde_json::to_string(&Price(cents)).unwrap();
            assert_eq!(
                serde_json::from_str::<Price>(&json).unwrap(),
                Price(cents),
                "{json}"
            );
        }
        assert_eq!(Price(1290).to_string(), "12.90");
        assert!(serde_json::from_str::<Price>("-1").is_err());
    }
}
