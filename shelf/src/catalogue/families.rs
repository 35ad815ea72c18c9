//! A family is one design in all its sizes and forms. Start with [`Catalogue::families`].
//!
//! A catalogue stores only the stated families, and which pictures are alike. Proposals follow from that and from the
//! names, so none outlasts the name or the picture that it rests on.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use super::{Catalogue, Product};
use design::Design;

mod design;
#[cfg(test)]
mod tests;
mod vocabulary;

/// A picture that more products have is a placeholder. Pictures also join at most this many differing names.
const JOINED_MAX: usize = 12;
/// A stated family with more differing names than this is probably a category.
const NAMES_MAX: usize = 3;

/// A family of several products that the customer has not stated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Proposal {
    pub family: String,
    pub skus: Vec<String>,
}

impl Catalogue {
    /// The name of each product's family, in the order of the products. Products are of one family if these are equal.
    pub fn families(&self) -> Vec<String> {
        let designs: Vec<Design> = self.products.iter().map(Design::of).collect();
        let mut firsts = HashMap::new();
        let first_of = |at: usize| match self.products[at].family.as_str() {
            "" => *firsts
                .entry((&designs[at].words, &designs[at].brand))
                .or_insert(at),
            _ => at,
        };
        let firsts: Vec<usize> = (0..designs.len()).map(first_of).collect();
        let joined = self.joined_by_pictures(&designs, &firsts);
        // For each name in small letters: its spelling under each brand.
        let mut taken: HashMap<String, HashMap<&str, String>> = HashMap::new();
        let name_of = |first: &usize| {
            let at = joined.get(first).map_or(*first, |group| group[0]);
            let (product, design) = (&self.products[at], &designs[at]);
            let name = design.family_name(product);
            let brands = taken.entry(name.to_lowercase()).or_default();
            let name = match brands.len() {
                0 => name,
                others => format!("{name} ({})", others + 1),
            };
            brands.entry(&design.brand).or_insert(name).clone()
        };
        firsts.iter().map(name_of).collect()
    }

    /// The families of several products that are not wholly stated, sorted by name.
    pub fn proposed_families(&self) -> Vec<Proposal> {
        let mut all: BTreeMap<String, Vec<&Product>> = BTreeMap::new();
        for (family, product) in self.families().into_iter().zip(&self.products) {
            all.entry(family).or_default().push(product);
        }
        all.retain(|_, members| members.len() > 1 && members.iter().any(|one| one.family.is_empty()));
        let proposals = all.into_iter().map(|(family, members)| Proposal {
            family,
            skus: members.iter().map(|one| one.sku.clone()).collect(),
        });
        proposals.collect()
    }

    /// The stated families that look like categories.
    pub(crate) fn broad_families(&self) -> BTreeSet<&str> {
        let mut names: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for product in self.products.iter().filter(|one| !one.family.is_empty()) {
            let Design { brand, words, .. } = Design::of(product);
            names
                .entry((product.family.as_str(), brand))
                .or_default()
                .insert(words);
        }
        names.retain(|_, names| names.len() > NAMES_MAX);
        names.into_keys().map(|(family, _)| family).collect()
    }

    /// The groups that pictures make of the `firsts`, under each of their members. The longest name leads a group.
    fn joined_by_pictures(&self, designs: &[Design], firsts: &[usize]) -> BTreeMap<usize, Vec<usize>> {
        let mut shown: BTreeMap<&String, Vec<usize>> = BTreeMap::new();
        for (product, first) in self.products.iter().zip(firsts) {
            for picture in product.pictures.iter().filter(|_| product.family.is_empty()) {
                shown.entry(picture).or_default().push(*first);
            }
        }
        shown.retain(|_, products| products.len() <= JOINED_MAX);
        let alike = self
            .alike
            .iter()
            .filter_map(|[a, b]| shown.get(a).zip(shown.get(b)));
        let mut groups: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (these, those) in shown.values().map(|same| (same, same)).chain(alike) {
            for pair in these.iter().flat_map(|a| those.iter().map(|b| [*a, *b])) {
                let [a, b] = pair.map(|at| groups.get(&at).cloned().unwrap_or_else(|| vec![at]));
                // All names must agree, or a short name would join two flavours.
                let agrees = |one: &usize| b.iter().all(|other| designs[*one].may_be(&designs[*other]));
                if a != b && a.len() + b.len() <= JOINED_MAX && a.iter().all(agrees) {
                    let mut group = [a, b].concat();
                    group.sort_by_key(|at| (std::cmp::Reverse(designs[*at].words.len()), *at));
                    groups.extend(group.iter().map(|at| (*at, group.clone())));
                }
            }
        }
        groups
    }
}
