//! The products that the recogniser gets wrong most often. Start with [`Mistake`].

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::census::Weighted;
use super::sample::Label;
use crate::Dimension;

/// Most products in the list.
const MISTAKES_MAX: usize = 20;

/// How a product has fared in the answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = ReviewMistake)]
pub struct Mistake {
    /// Its SKU.
    pub product: String,
    /// What it is called.
    pub name: String,
    /// Its packs that got no product's name.
    pub missed: u64,
    /// Its packs that got another product's name.
    pub confused: u64,
    /// How often something else got its name.
    pub claimed: u64,
    /// What is likely to help.
    pub help: Help,
}

/// A remedy, by a product's most frequent kind of mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = ReviewHelp)]
pub enum Help {
    /// It had no pack shot.
    Picture,
    /// Its packs do not look like its picture.
    NewerPicture,
    /// Its picture does not tell it from another product.
    AnotherSide,
    /// The packs that get its name need pictures of their own.
    LookAlikes,
}

pub(super) fn mistakes<'a>(
    answers: impl Iterator<Item = &'a Weighted>,
    filters: &[(Dimension, String)],
) -> Vec<Mistake> {
    let mut products = BTreeMap::<&str, (&Label, [u64; 3])>::new();
    for one in answers.filter(|one| !one.draw.is_unclear() && !one.draw.hits()[0]) {
        let Some(name) = &one.draw.recognised else {
            continue;
        };
        for (label, kind) in [
            (one.draw.truth(), usize::from(!name.product.is_empty())),
            (Some(name), 2),
        ] {
            if let Some(label) =
                label.filter(|label| !label.product.is_empty() && one.matches(label, filters))
            {
                let (known, counts) = products.entry(&label.product).or_insert((label, [0; 3]));
                counts[kind] += 1;
                if label.has_picture {
                    *known = label;
                }
            }
        }
    }
    let mut all = Vec::from_iter(products.into_values());
    all.sort_by_key(|(_, counts)| Reverse(counts.iter().sum::<u64>()));
    let mistake = |(label, [missed, confused, claimed]): (&Label, [u64; 3])| Mistake {
        product: label.product.clone(),
        name: label.product_name.clone(),
        missed,
        confused,
        claimed,
        help: if !label.has_picture {
            Help::Picture
        } else if claimed > missed.max(confused) {
            Help::LookAlikes
        } else if missed > confused {
            Help::NewerPicture
        } else {
            Help::AnotherSide
        },
    };
    all.into_iter().take(MISTAKES_MAX).map(mistake).collect()
}
