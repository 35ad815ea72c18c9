//! Which draws count in a period, and with what weight. Start with [`Census`].

use std::collections::{BTreeMap, BTreeSet, HashMap};

use rebound_shelf::visit::SceneKind;
use serde::{Deserialize, Serialize};

use super::sample::{Draw, Label, Sample, Subject};
use crate::counted::{Counted, Marks};
use crate::query::Dimension::{
    self, Brand, Category, Chain, Channel, Own, Product, Region, Rep, Scene, Store,
};
use crate::rows::{Dictionaries, Rows};
use crate::scan::SCENES;
use crate::tables::{NOT_CHECKED, PRESENT, Table};
use crate::{Day, InsightError};

/// The first dimensions, in their order. The visit and the day follow.
const OF_VISITS: [Dimension; 5] = [Region, Chain, Channel, Store, Rep];

/// What a later visit replaces as a whole: a section, or the check of a product.
pub(super) struct Part {
    pub subject: Subject,
    /// Its facings, or 1 for a must-stock product that was found.
    pub size: u64,
    mark: u32,
    category: u32,
}

fn section_mark(category: u32, scene: u32) -> u32 {
    2 * (category * SCENES.len() as u32 + scene)
}

fn product_mark(product: u32) -> u32 {
    2 * product + 1
}

pub(super) struct Visit<'a> {
    pub id: &'a str,
    pub parts: &'a [Part],
    /// By [`OF_VISITS`].
    codes: [u32; 5],
    words: &'a Dictionaries,
}

/// Goes through a day's visits, the latest first. A file is unpacked only from its first visit to its last.
pub(super) fn walk(
    day: &Day<'_>,
    words: &mut Dictionaries,
    mut each: impl FnMut(Visit<'_>),
) -> Result<(), InsightError> {
    let mut files: Vec<Option<(Vec<u64>, [Rows; 3])>> = day.files.iter().map(|_| None).collect();
    let last: HashMap<usize, usize> = day.visits.iter().copied().collect();
    let mut parts = Vec::new();
    for &(at, index) in &day.visits {
        let file = &day.files[at];
        let (ids, tables) = match files[at].take() {
            Some(loaded) => loaded,
            None => (
                file.column(Table::Visits, "visit")?,
                [
                    words.load(file, Table::Visits, OF_VISITS.into_iter(), &[])?,
                    words.load(
                        file,
                        Table::Shares,
                        [Category, Scene].into_iter(),
                        &["category_facings"],
                    )?,
                    words.load(
                        file,
                        Table::Products,
                        [Product, Category].into_iter(),
                        &["own", "must_stock", "status", "in_doubt"],
                    )?,
                ],
            ),
        };
        parts.clear();
        add_sections(&mut parts, &tables[1], file.rows(Table::Shares, index));
        add_checks(&mut parts, &tables[2], file.rows(Table::Products, index));
        each(Visit {
            id: file.word(ids[index]),
            parts: &parts,
            codes: OF_VISITS.map(|by| tables[0].code(by, index)),
            words,
        });
        files[at] = (last[&at] != index).then_some((ids, tables));
    }
    Ok(())
}

fn add_sections(parts: &mut Vec<Part>, shares: &Rows, rows: std::ops::Range<usize>) {
    let [facings] = shares.numbers();
    for row in rows.filter(|row| shares.code(Scene, *row) < SceneKind::Other as u32) {
        let mark = section_mark(shares.code(Category, row), shares.code(Scene, row));
        parts.push(Part {
            subject: Subject::Facing,
            size: facings(row),
            mark,
            category: shares.code(Category, row),
        });
    }
    parts.dedup_by_key(|part| part.mark);
}

fn add_checks(parts: &mut Vec<Part>, products: &Rows, rows: std::ops::Range<usize>) {
    let [own, must_stock, status, in_doubt] = products.numbers();
    for row in rows {
        if own(row) + must_stock(row) > 0 && (status(row) != NOT_CHECKED || in_doubt(row) == 1) {
            let size = u64::from(must_stock(row) == 1 && status(row) == PRESENT);
            parts.push(Part {
                subject: Subject::Finding,
                size,
                mark: product_mark(products.code(Product, row)),
                category: products.code(Category, row),
            });
        }
    }
}

/// A draw that counts in a period.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Weighted {
    pub draw: Draw,
    /// For how many facings or findings it stands.
    pub weight: f64,
    /// What the facts say of its visit now, by dimension.
    visit: Vec<String>,
}

impl Weighted {
    /// Its value in a dimension, if it had this label.
    pub fn word<'a>(&'a self, label: &'a Label, by: Dimension) -> &'a str {
        match by {
            Category => &label.category,
            Brand => &label.brand,
            Product => &label.product,
            Scene => self.draw.scene.name(),
            Own => ["false", "true"][usize::from(label.own)],
            _ => self.visit.get(by as usize).map_or("", String::as_str),
        }
    }

    pub fn matches(&self, label: &Label, slice: &[(Dimension, String)]) -> bool {
        slice
            .iter()
            .all(|(by, word)| self.word(label, *by) == word.as_str())
    }
}

/// The answers that count in one period.
#[derive(Default, Serialize, Deserialize)]
pub struct Tally {
    pub(super) answers: Vec<Weighted>,
    /// All drawn findings, also the lost ones and those without an answer.
    findings: Vec<Weighted>,
    /// By subject, the part of the period that clear answers stand for. Findings without a pack are left out.
    pub(super) coverage: [f64; 2],
    /// The categories that have further answers, because they were reviewed alone. These speak for no other category.
    #[serde(default)]
    pub(super) categories: BTreeMap<String, Tally>,
}

impl Tally {
    /// The answers for a slice of the period.
    pub(super) fn of(&self, slice: &[(Dimension, String)]) -> &Tally {
        let category = slice.iter().find(|(by, _)| *by == Category);
        category
            .and_then(|(_, name)| self.categories.get(name))
            .unwrap_or(self)
    }

    /// The part of a slice's findings that has packs to review.
    pub(super) fn with_packs(&self, slice: &[(Dimension, String)]) -> f64 {
        let (mut part, mut all) = (0.0, 0.0);
        for one in self
            .findings
            .iter()
            .filter(|one| one.matches(&one.draw.counted, slice))
        {
            part += one.weight * f64::from(!one.draw.crops.is_empty());
            all += one.weight;
        }
        if all > 0.0 { part / all } else { 1.0 }
    }
}

/// Reads the days of one period. As in the views, a store counts by its latest visit.
#[derive(Default)]
pub struct Census {
    words: Dictionaries,
    /// By store.
    marks: Vec<Marks>,
    /// How many facings count, and how many findings, by the code of their category.
    sizes: BTreeMap<u32, [u64; 2]>,
    draws: Vec<Weighted>,
}

impl Census {
    /// Adds a day. The newest comes first.
    pub fn add(&mut self, day: &Day<'_>, sample: &Sample) -> Result<(), InsightError> {
        let Census {
            words,
            marks,
            sizes,
            draws,
        } = self;
        let (mut drawn, first) = (HashMap::<&str, Vec<(u32, &Draw)>>::new(), draws.len());
        for draw in &sample.draws {
            let mark = match draw.subject {
                Subject::Facing => section_mark(
                    words.0[Category as usize].code(&draw.counted.category),
                    draw.scene as u32,
                ),
                Subject::Finding => product_mark(words.0[Product as usize].code(&draw.counted.product)),
            };
            drawn.entry(&draw.visit).or_default().push((mark, draw));
        }
        walk(day, words, |visit| {
            let store = visit.codes[Store as usize] as usize;
            marks.resize_with(marks.len().max(store + 1), Marks::default);
            marks[0] = Marks::default();
            let mut counted = Counted {
                marks: &mut marks[store],
                other: None,
            };
            let own = drawn.remove(visit.id).unwrap_or_default();
            for part in visit
                .parts
                .iter()
                .filter(|part| counted.is_first(part.mark) && part.size > 0)
            {
                sizes.entry(part.category).or_default()[part.subject as usize] += part.size;
                for &(_, draw) in own.iter().filter(|(mark, _)| *mark == part.mark) {
                    let known = visit
                        .words
                        .0
                        .iter()
                        .zip(visit.codes)
                        .map(|(all, code)| all.words[code as usize].clone());
                    draws.push(Weighted {
                        draw: draw.clone(),
                        weight: draw.population as f64 / draw.drawn as f64,
                        visit: known
                            .chain([draw.visit.clone(), draw.id.day.to_string()])
                            .collect(),
                    });
                }
            }
        })?;
        draws[first..].sort_by_key(|one| one.draw.id);
        Ok(())
    }

    /// For each batch and subject: the draws that take an answer, in their order. Then their weight, by subject.
    pub(super) fn strata(&self) -> (Vec<Vec<&Weighted>>, [f64; 2]) {
        let (mut asked, mut sizes) = (Vec::<&Weighted>::new(), [0.0; 2]);
        for one in &self.draws {
            if one.draw.is_answered() || !(one.draw.is_lost || one.draw.crops.is_empty()) {
                sizes[one.draw.subject as usize] += one.weight;
                asked.push(one);
            }
        }
        let key = |one: &Weighted| (one.draw.id.day, one.draw.id.batch, one.draw.subject);
        let strata = asked.chunk_by(|one, next| key(one) == key(next));
        (strata.map(Vec::from).collect(), sizes)
    }

    /// The part of the period that counts in this category.
    pub fn of_category(&self, name: &str) -> Census {
        let mut sizes = self.sizes.clone();
        sizes.retain(|code, _| self.words.0[Category as usize].words[*code as usize] == name);
        let draws = self
            .draws
            .iter()
            .filter(|weighted| weighted.draw.counted.category == name);
        Census {
            sizes,
            draws: draws.cloned().collect(),
            ..Census::default()
        }
    }

    /// Weighs the answers.
    pub fn tally(&self) -> Tally {
        let mut tally = self.tally_in_turn();
        let answered = self
            .draws
            .iter()
            .map(|weighted| &weighted.draw)
            .filter(|draw| draw.is_answered());
        for name in BTreeSet::from_iter(answered.map(|draw| &draw.counted.category)) {
            let own = self.of_category(name).tally_in_turn();
            if own.answers.len()
                > tally
                    .answers
                    .iter()
                    .filter(|answer| answer.draw.counted.category == *name)
                    .count()
            {
                tally.categories.insert(name.clone(), own);
            }
        }
        tally
    }

    /// Answers behind a draw without an answer do not count yet: somebody has chosen them.
    fn tally_in_turn(&self) -> Tally {
        let is_finding = |one: &&Weighted| one.draw.subject == Subject::Finding && one.draw.is_counted;
        let mut tally = Tally {
            findings: self.draws.iter().filter(is_finding).cloned().collect(),
            ..Tally::default()
        };
        let in_turn = |asked: &[&Weighted]| asked.iter().take_while(|one| one.draw.is_answered()).count();
        let ((strata, sizes), mut answers) = (self.strata(), [0.0f64; 2]);
        for asked in &strata {
            answers[asked[0].draw.subject as usize] += in_turn(asked) as f64;
        }
        let with_packs = [1.0, tally.with_packs(&[])];
        for asked in &strata {
            let (answered, at) = (in_turn(asked), asked[0].draw.subject as usize);
            // The queue reaches a small batch only by chance. Its one answer also stands for those that got none.
            let least = if answered == 1 {
                sizes[at] / answers[at]
            } else {
                0.0
            };
            for &one in &asked[..answered] {
                let weight = f64::max(least, one.weight * asked.len() as f64 / answered as f64);
                if one.draw.is_counted && !one.draw.is_unclear() {
                    tally.coverage[at] += weight
                        / (self.sizes.values().map(|sizes| sizes[at]).sum::<u64>() as f64 * with_packs[at]);
                }
                tally.answers.push(Weighted {
                    weight,
                    ..one.clone()
                });
            }
        }
        tally
    }
}
