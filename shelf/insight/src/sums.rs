//! Stored sums: the state of a scan that has read one whole period in fine groups. Start with [`CUTS`].
//!
//! A scan decides which visit counts before it groups and filters. So a query with fewer dimensions can add up these
//! groups, and gets exactly what the days would give. Nothing here knows the figures of a view.

use rebound_shelf::visit::SceneKind;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::InsightError;
use crate::counted::Pass;
use crate::file::{decode_block, encode_block};
use crate::groups::{Codes, Key, Sum};
use crate::lists::Span;
use crate::prices::{COUNTS_MAX, Count};
use crate::query::Dimension::{
    Brand, Category, Chain, Channel, Currency, Kind, Material, Own, Product, Region, Scene, Task,
};
use crate::query::{Dimension, Level, Plan, View};
use crate::scan::Scan;

/// Raise it when the same facts give other sums. A new figure or cut needs no new version.
const VERSION: u32 = 5;
/// Most groups in one file of sums.
const GROUPS_MAX: usize = 200_000;

/// A view, and the dimensions by which its sums are stored.
#[derive(Debug)]
pub(crate) struct Cut(View, &'static [Dimension]);

/// A query takes the first cut that answers it. Products are not split by chain, which would make too many groups.
pub(crate) const CUTS: &[Cut] = &[
    Cut(
        View::Distribution,
        &[Region, Chain, Channel, Own, Category, Brand],
    ),
    Cut(View::Distribution, &[Region, Own, Category, Brand, Product]),
    Cut(
        View::Availability,
        &[Region, Chain, Channel, Own, Category, Brand],
    ),
    Cut(View::Availability, &[Region, Own, Category, Brand, Product]),
    Cut(View::Share, &[Scene, Region, Chain, Channel, Own, Category]),
    Cut(
        View::Share,
        &[Scene, Region, Chain, Channel, Own, Category, Brand],
    ),
    Cut(View::Share, &[Scene, Region, Own, Category, Brand, Product]),
    // Each group has a count for each of its prices, so these have fewer dimensions.
    Cut(View::Prices, &[Currency, Own, Category, Brand, Product]),
    Cut(View::Prices, &[Currency, Region, Chain, Channel, Own]),
    Cut(View::Prices, &[Currency, Region, Own, Category, Brand, Product]),
    Cut(View::Execution, &[Region, Chain, Channel]),
    Cut(
        View::Execution,
        &[Task, Region, Chain, Channel, Own, Category, Brand],
    ),
    Cut(View::Execution, &[Task, Region, Own, Category, Brand, Product]),
    Cut(
        View::Displays,
        &[Region, Chain, Channel, Own, Brand, Kind, Material],
    ),
];

/// Describes how this build makes sums. It uses no others.
pub(crate) fn method() -> String {
    let figures = Vec::from_iter(CUTS.iter().flat_map(|cut| cut.0.figure_names()));
    format!("{VERSION} {CUTS:?} {figures:?}")
}

impl Cut {
    pub fn answers(&self, scan: &Scan) -> bool {
        self.0 == scan.plan.view
            && Level::of(self.0, self.1) == scan.level
            && scan.plan.dimensions().all(|by| self.1.contains(&by))
    }

    pub fn scan(&self, span: &Span) -> Scan {
        Scan::of(Plan {
            view: self.0,
            period: span.period,
            from: span.first,
            to: span.period.last_day(span.first),
            by: self.1.to_vec(),
            filters: Vec::new(),
            sort: None,
            limit: 0,
            offset: 0,
            compares: false,
        })
    }
}

/// A file has a [`seal`], and then this as one block.
#[derive(Serialize, Deserialize)]
struct Sums {
    /// An index into [`CUTS`].
    cut: usize,
    /// By dimension and code, the value and its name.
    words: Vec<Vec<(String, Option<String>)>>,
    /// In the order of their sums.
    groups: Vec<(Pass, Codes)>,
    sums: Vec<Sum>,
    wholes: Vec<((Pass, Codes), [u64; 2])>,
    prices: Vec<Count>,
}

/// Shows that a block is whole, and was made from this period's facts.
fn seal(span: &Span, block: &[u8]) -> [u8; 16] {
    xxh3_128(&[span.source.as_bytes(), block].concat()).to_le_bytes()
}

impl Scan {
    /// True if [`Scan::into_sums`] will give nothing, so that further days are in vain.
    pub fn is_too_large_to_store(&self) -> bool {
        self.has_more_groups(GROUPS_MAX) || self.prices.len() > COUNTS_MAX
    }

    /// Ends one of [`Span::scans`], and makes its file; `None` if that would be too large.
    pub fn into_sums(mut self, span: &Span) -> Result<Option<Vec<u8>>, InsightError> {
        let cut = CUTS
            .iter()
            .position(|cut| cut.0 == self.plan.view && cut.1 == self.plan.by);
        let Some(cut) = cut.filter(|_| !self.is_too_large_to_store()) else {
            return Ok(None);
        };
        self.add_fallbacks();
        let words = self.plan.by.iter().map(|by| {
            let dictionary = &self.dictionaries.0[*by as usize];
            let names = (0..).map(|code| dictionary.names.get(&code).cloned());
            dictionary.words.iter().cloned().zip(names).collect()
        });
        let mut groups = vec![(Pass::All, Codes::default()); self.groups.starts.len()];
        for (key, at) in &self.groups.starts {
            groups[at / self.groups.width] = (key.pass, key.codes);
        }
        let mut wholes = Vec::from_iter(self.wholes.iter().map(|(key, all)| ((key.pass, key.codes), *all)));
        wholes.sort_unstable();
        let block = encode_block(&Sums {
            cut,
            words: words.collect(),
            groups,
            sums: self.groups.sums,
            wholes,
            prices: self.prices.take(),
        })?;
        Ok(Some([&seal(span, &block)[..], &block].concat()))
    }

    /// Adds one of [`Scan::spans`] from the file that [`Span::sums_for`] names. If the file is damaged or another one,
    /// this changes nothing and returns false: add the days then.
    pub fn add_sums(&mut self, span: &Span, file: &[u8]) -> Result<bool, InsightError> {
        let sealed = file
            .split_first_chunk()
            .filter(|(found, block)| **found == seal(span, block));
        let stored = sealed.and_then(|(_, block)| decode_block::<Sums>(Some(&block)).ok());
        let Some(stored) = stored.filter(|stored| CUTS[stored.cut].answers(self)) else {
            return Ok(false);
        };
        let pass = if span.is_comparison() {
            Pass::After
        } else {
            Pass::All
        };
        let (period, width) = (self.go_to(span.first, pass), self.groups.width);
        let before = self.plan.before(period);
        let translations = self.translations(CUTS[stored.cut].1, stored.words);
        let scene_at = CUTS[stored.cut].1.iter().position(|by| *by == Scene);
        let scene_at = scene_at.filter(|_| !self.plan.counts(SceneKind::Display));
        let key = |(pass, from): (Pass, Codes), is_shelf: bool| {
            if scene_at.is_some_and(|at| from[at] == SceneKind::Display as u32) {
                return None;
            }
            let mut codes = Codes::default();
            for one in translations
                .iter()
                .filter(|one| !is_shelf || one.by.is_of_shelf())
            {
                let code = one.codes[from[one.from] as usize]?;
                if let Some(to) = one.to {
                    codes[to] = code;
                }
            }
            let period = if pass == Pass::Before { before? } else { period };
            Some(Key { period, pass, codes })
        };
        let starts = stored
            .groups
            .iter()
            .map(|codes| Some(self.groups.start(key(*codes, false)?)));
        let starts = Vec::from_iter(starts);
        for (at, [count, of]) in stored.sums.into_iter().enumerate() {
            if let Some(start) = starts[at / width] {
                self.groups.add(start + at % width, count, of);
            }
        }
        for (at, price, times) in stored.prices {
            if let Some(start) = starts[at as usize / width] {
                self.prices.add(start, price, times);
            }
        }
        for (codes, all) in stored.wholes {
            if let Some(key) = key(codes, true) {
                self.add_whole(key, all);
            }
        }
        self.check_size().map(|()| true)
    }

    /// Takes in the stored words and names of the dimensions that the query uses.
    fn translations(
        &mut self,
        cut: &[Dimension],
        words: Vec<Vec<(String, Option<String>)>>,
    ) -> Vec<Translation> {
        let all = cut.iter().copied().zip(words).enumerate();
        let used = all.filter(|(_, (by, _))| self.plan.uses(*by));
        used.map(|(from, (by, words))| {
            let dictionary = &mut self.dictionaries.0[by as usize];
            let filter = self.plan.filters.iter().find(|(one, _)| *one == by);
            let codes = words.into_iter().map(|(word, name)| {
                let code = dictionary.code(&word);
                if let Some(name) = name {
                    dictionary.names.entry(code).or_insert(name);
                }
                filter.is_none_or(|(_, wanted)| *wanted == word).then_some(code)
            });
            Translation {
                by,
                from,
                to: self.plan.by.iter().position(|one| *one == by),
                codes: codes.collect(),
            }
        })
        .collect()
    }
}

/// How one dimension gets from a stored key into the query's.
struct Translation {
    by: Dimension,
    from: usize,
    /// `None`: the query only filters by it.
    to: Option<usize>,
    /// The scan's code for each stored one; `None` if a filter rejects it.
    codes: Vec<Option<u32>>,
}
