//! Decides which product each pack is, if the recogniser has compared how packs look. Start with [`Naming::name`].
//!
//! 1. **Pictures.** The scores of a pack, of its equals on the photo and of its views on other photos are averaged. The
//!    other sizes of a design join them: see [`lookalikes`].
//! 2. **Words** on any of these packs change the odds, and may propose a product without a picture.
//! 3. **The rest** builds on what all packs are after that: the tag, the size, the neighbours, the planogram.
//!
//! Evidence adds up as logarithms of odds: see [`weights`]. The [`verdict`] says only what is sure.

mod belief;
mod context;
mod lookalikes;
mod size;
mod strangers;
mod tags;
#[cfg(test)]
mod tests;
pub mod verdict;
mod weights;
mod words;

use std::collections::BTreeMap;

use belief::Belief;
use context::{Context, Plan};
pub use lookalikes::Lookalikes;
use strangers::Strangers;
use weights::*;
use words::Words;

use crate::catalogue::{Product, Store};
use crate::read::{Index, Read};
use crate::report::rules::Rules;
use crate::seen::Object;
use crate::shelf::{Facing, ItemRef, Shelf};
use crate::visit::Visit;

/// Maximum number of products that are considered for one pack.
const CANDIDATES_MAX: usize = 10;
/// Maximum number of other packs, and of other photos, that count as views of one pack.
const VIEWS_MAX: usize = 12;
/// Packs have the same height if the smaller has at least this fraction of the larger's.
const SAME_HEIGHT: f64 = 0.8;

/// What was recorded of the packs and tags of one photo. It is empty if the packs were named in another way.
#[derive(Default)]
pub struct Clues<'a> {
    /// One for each of [`Shelf::facings`].
    pub packs: Vec<PackClues<'a>>,
    /// One for each of [`Shelf::tags`].
    pub tags: Vec<TagClues>,
    /// True if the packs were compared with the catalogue's pictures.
    pub has_gallery: bool,
}

/// What was recorded of one pack.
pub struct PackClues<'a> {
    pub object: &'a Object,
    pub words: Vec<Read>,
}

/// What was recorded of one price tag.
pub struct TagClues {
    pub words: Vec<Read>,
    /// True if the price is in so small a print that a digit may be misread.
    pub is_faint: bool,
}

/// The evidence about the packs of a visit.
pub struct Naming<'a> {
    index: &'a Index,
    visit: &'a Visit,
    lookalikes: Lookalikes<'a>,
    strangers: Strangers<'a>,
    photos: Vec<Photo<'a>>,
    /// `None` if there is nothing to name.
    store: Option<(Rules<'a>, Plan<'a>)>,
}

/// The evidence on one photo. `pictures` and `words` have one entry for each pack.
struct Photo<'a> {
    clues: &'a Clues<'a>,
    pictures: Vec<Belief<'a>>,
    words: Vec<Words<'a>>,
    tags: Vec<Words<'a>>,
}

/// What names are needed for.
#[derive(Clone, Copy, PartialEq)]
pub enum Purpose {
    /// To find how photos overlap. A lookalike's name serves as well as the right one.
    Alignment,
    Report,
}

/// A pack that shows what another one is: its photo, its index there, and its weight.
type View = (usize, usize, f64);

impl<'a> Naming<'a> {
    /// `clues` has one entry for each photo of the visit.
    pub fn new(clues: &'a [Clues<'a>], index: &'a Index, store: &Store, visit: &'a Visit) -> Naming<'a> {
        let catalogue = index.catalogue();
        let picture = |look: &PackClues<'_>| {
            let Object {
                class,
                confidence,
                candidates,
                ..
            } = look.object;
            let scores = candidates
                .iter()
                .take(CANDIDATES_MAX)
                .map(|it| (&it.sku, it.score));
            let scores = scores.chain([(class, *confidence)]);
            Belief::new(scores.filter_map(|(sku, score)| Some((catalogue.product(sku)?, score))))
        };
        let photo = |clues: &'a Clues<'a>| Photo {
            clues,
            pictures: clues.packs.iter().map(picture).collect(),
            words: clues
                .packs
                .iter()
                .map(|look| Words::new(&look.words, index))
                .collect(),
            tags: clues
                .tags
                .iter()
                .map(|tag| Words::new(&tag.words, index))
                .collect(),
        };
        let mut photos: Vec<Photo<'a>> = clues.iter().map(photo).collect();
        let compared = photos.iter().filter(|photo| photo.clues.has_gallery);
        let compared = Vec::from_iter(compared.flat_map(|photo| &photo.pictures));
        let strangers = Strangers::new(index, visit, &compared);
        for picture in photos.iter_mut().flat_map(|photo| &mut photo.pictures) {
            strangers.discount(picture);
        }
        let pictured = photos
            .iter()
            .flat_map(|photo| &photo.pictures)
            .flat_map(Belief::iter);
        let worded = photos
            .iter()
            .flat_map(|photo| photo.words.iter().chain(&photo.tags));
        let skus = pictured
            .chain(worded.filter_map(|words| words.product))
            .flat_map(|(it, _)| index.relatives(&it.sku).take(CANDIDATES_MAX).chain([it]))
            .map(|it| it.sku.as_str());
        let has_packs = clues.iter().any(|clues| !clues.packs.is_empty());
        let store = has_packs.then(|| {
            (
                Rules::new(catalogue, store, visit.day, skus),
                Plan::of(catalogue, store),
            )
        });
        Naming {
            index,
            visit,
            lookalikes: Lookalikes::new(index, visit),
            strangers,
            photos,
            store,
        }
    }

    /// Names the facings, and gives facings and gaps their tags. Facings that are marked as duplicates count as views
    /// of one pack.
    pub fn name(&self, shelves: &mut [Option<Shelf>], purpose: Purpose) {
        let Some((rules, plan)) = &self.store else {
            return;
        };
        let views = self.views(shelves);
        for (at, (shelf, views)) in shelves.iter_mut().zip(&views).enumerate() {
            let (photo, looks) = (&self.photos[at], &self.photos[at].clues.packs);
            let Some(shelf) = shelf.as_mut().filter(|shelf| shelf.facings.len() == looks.len()) else {
                continue;
            };
            let is_wary = purpose == Purpose::Report && photo.clues.has_gallery;
            let brand = |pack: usize, belief: &Belief<'a>| {
                let read = views[pack]
                    .iter()
                    .find_map(|&(photo, pack, _)| self.photos[photo].words[pack].brand);
                let both = verdict::likeliest_brand(belief, self.strangers.likelihood)
                    .into_iter()
                    .chain(read);
                both.max_by_key(|(_, percent)| *percent)
            };
            let write =
                |shelf: &mut Shelf, beliefs: &[Belief<'_>], least: u8, ceiling: &dyn Fn(&Product) -> f64| {
                    for (facing, belief) in shelf.facings.iter_mut().zip(beliefs) {
                        verdict::write(facing, belief, least, ceiling, self.index);
                    }
                };
            let find_tags = |shelf: &mut Shelf, beliefs: &[Belief<'_>], for_brands: &[Belief<'a>]| {
                for (pack, (facing, belief)) in shelf.facings.iter_mut().zip(for_brands).enumerate() {
                    facing.likeliest_brand =
                        brand(pack, belief).map(|(brand, percent)| (brand.to_owned(), percent));
                }
                write(shelf, beliefs, verdict::LIKELY, &|_| 1.0);
                tags::assign(shelf, looks);
            };
            let seen: Vec<Belief<'_>> = views.iter().map(|views| self.seen(views, is_wary)).collect();
            find_tags(shelf, &seen, &seen);
            let (mut beliefs, mut for_brands) = (seen.clone(), Vec::new());
            let context = Context::new(&shelf.facings, looks, &seen);
            for (pack, belief) in beliefs.iter_mut().enumerate() {
                if let Some(tag) = shelf.facings[pack].tag.map(|tag| tag as usize) {
                    let agrees = |product: &Product| rules.agrees(&product.sku, shelf.tags[tag].reading()?);
                    self.weigh_tag(photo, belief, tag, agrees);
                }
                // A pack of another size is still of the same brand, so the brand is judged without the size.
                let (evidence, mut any_size) = (context.evidence(pack, self.index, plan), belief.clone());
                any_size.weigh(&evidence);
                for_brands.push(any_size);
                size::weigh(belief, pack, &shelf.facings, &seen, self.index);
                belief.weigh(evidence);
            }
            find_tags(shelf, &beliefs, &for_brands);
            for tag in shelf.gaps.iter().filter_map(|gap| gap.tag) {
                let listed = rules
                    .must_stock
                    .keys()
                    .filter_map(|sku| self.index.catalogue().product(sku));
                let words = photo.tags.get(tag as usize);
                shelf.tags[tag as usize].sku = words
                    .and_then(|words| words.likeliest(listed))
                    .map(|product| product.sku.clone());
            }
            tags::forget_misread(shelf, &photo.clues.tags, rules);
            if is_wary {
                write(shelf, &beliefs, verdict::NAMED, &|product| {
                    self.lookalikes.ceiling(product)
                });
                if self.strangers.likelihood < 0.5 {
                    context::extend_brands(&mut shelf.facings, self.index);
                }
            }
        }
    }

    /// For each pack of each photo: the pack itself, the same pack on other photos, and the nearest packs of its group.
    fn views(&self, shelves: &[Option<Shelf>]) -> Vec<Vec<Vec<View>>> {
        let facings = |photo: usize| {
            let facings = shelves[photo].iter().flat_map(|shelf| &shelf.facings);
            facings.zip(&self.photos[photo].clues.packs).enumerate()
        };
        let counted = |photo: usize, pack: usize, facing: &Facing| {
            let (photo, index) = (photo as u32, pack as u32);
            facing.duplicate_of.unwrap_or(ItemRef { photo, index })
        };
        let weight = |facing: &Facing| if facing.is_cut { CUT_VIEW } else { 1.0 };
        let mut same: BTreeMap<ItemRef, Vec<View>> = BTreeMap::new();
        for photo in 0..shelves.len() {
            for (pack, (facing, _)) in facings(photo) {
                let view = (photo, pack, SECOND_VIEW * weight(facing));
                same.entry(counted(photo, pack, facing)).or_default().push(view);
            }
        }
        let views = |photo: usize, pack: usize, facing: &Facing, clues: &PackClues<'_>| {
            let group = facings(photo).filter(|(other, (theirs, their_look))| {
                let is_equal = clues.object.group.is_some() && clues.object.group == their_look.object.group;
                is_equal && *other != pack && is_same_height(facing, theirs)
            });
            let mut group: Vec<View> = group
                .map(|(other, (it, _))| (photo, other, EQUAL_VIEW * weight(it)))
                .collect();
            group.sort_by_key(|(_, other, _)| other.abs_diff(pack));
            group.truncate(VIEWS_MAX);
            let second = same[&counted(photo, pack, facing)]
                .iter()
                .filter(|view| view.0 != photo);
            let own = [(photo, pack, weight(facing))].into_iter();
            own.chain(second.take(VIEWS_MAX).copied()).chain(group).collect()
        };
        let of_photo = |photo: usize| {
            facings(photo)
                .map(|(pack, (it, clues))| views(photo, pack, it, clues))
                .collect()
        };
        (0..shelves.len()).map(of_photo).collect()
    }

    /// What a pack may be by the pictures and words of its views. The first view is the pack itself.
    fn seen(&self, views: &[View], with_relatives: bool) -> Belief<'a> {
        let pictures = views
            .iter()
            .map(|&(photo, pack, weight)| (&self.photos[photo].pictures[pack], weight));
        let mut belief = Belief::mean(&pictures.collect::<Vec<_>>());
        belief.truncate(CANDIDATES_MAX);
        let count: f64 = views.iter().map(|view| view.2).sum();
        belief.sharpen(1.0 + FURTHER_VIEWS * (1.0 - 1.0 / count.max(1.0)));
        if with_relatives {
            belief = self.lookalikes.spread(&belief);
        }
        let read = views.iter().enumerate().map(|(at, &(photo, pack, _))| {
            let photo = &self.photos[photo];
            (photo, &photo.words[pack], if at == 0 { 1.0 } else { EQUAL_WORDS })
        });
        let read: Vec<_> = read.filter(|(_, words, _)| !words.is_empty()).collect();
        for (photo, words, weight) in &read {
            self.propose(photo, &mut belief, words, *weight);
        }
        // The same word on five equal packs is one piece of evidence, so only the strongest view counts.
        belief.weigh(|product| {
            let each = read
                .iter()
                .map(|(_, words, weight)| weight * words.evidence(product));
            each.reduce(f64::max).unwrap_or(0.0)
        });
        belief
    }

    /// Adds the product that the words name to what a pack may be. `factor` lessens its odds.
    fn propose(&self, photo: &Photo<'a>, belief: &mut Belief<'a>, words: &Words<'a>, factor: f64) {
        if let Some((product, odds)) = words.product {
            let was_compared = photo.clues.has_gallery && self.visit.has_picture(product);
            belief.propose(
                product,
                factor * odds * if was_compared { UNLIKE_PICTURE } else { 1.0 },
            );
        }
    }

    /// Adds the evidence of a pack's tag. `agrees` says whether the tag has a product's agreed price.
    fn weigh_tag(
        &self,
        photo: &Photo<'a>,
        belief: &mut Belief<'a>,
        tag: usize,
        agrees: impl Fn(&Product) -> Option<bool>,
    ) {
        let words = &photo.tags[tag];
        self.propose(photo, belief, words, TAG_NAME);
        belief.weigh(|product| {
            let is_coded = words.coded.is_some_and(|coded| coded.sku == product.sku);
            let named = TAG_WORDS * words.evidence(product);
            let price = agrees(product).map_or(0.0, |agrees| if agrees { AGREED_PRICE } else { OTHER_PRICE });
            price + if is_coded { named.max(TAG_CODE) } else { named }
        });
    }
}

/// True if two packs may have the same height. Perspective changes heights from row to row, so only packs of one row
/// can be told apart.
fn is_same_height(one: &Facing, other: &Facing) -> bool {
    let [ours, theirs] = [one, other].map(|facing| f64::from(facing.area.height()));
    one.is_cut || other.is_cut || one.row != other.row || ours.min(theirs) >= SAME_HEIGHT * ours.max(theirs)
}
