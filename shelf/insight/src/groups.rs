//! The sums of a scan. Start with [`Groups`].

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash, Hasher};

use jiff::civil::Date;

use crate::counted::Pass;
use crate::query::View;

/// A code for each dimension of a scan. Stored sums have more dimensions than a query may name.
pub(crate) type Codes = [u32; 7];

/// Names a group: the first day of its period, and the codes of the query's dimensions and of a currency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub period: Date,
    pub pass: Pass,
    pub codes: Codes,
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let (period, [a, b, c, d, e, f, g]) = (self.period, self.codes.map(u64::from));
        let day = (period.year() as u64) << 16 | (period.month() as u64) << 8 | period.day() as u64;
        state.write_u64((self.pass as u64) << 62 ^ day << 32 ^ a);
        state.write_u64(b ^ (c << 11) ^ (d << 22) ^ (e << 33) ^ (f << 44) ^ (g << 55));
    }
}

/// A scan looks up a key for each row, and the standard hash would take most of its time. Keys are codes that the scan
/// hands out, so nobody can choose them to collide.
#[derive(Default)]
pub(crate) struct CodeHasher(pub u64);

impl Hasher for CodeHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64((*byte).into()));
    }

    fn write_u64(&mut self, codes: u64) {
        self.0 = (self.0.rotate_left(23) ^ codes).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 32)
    }
}

pub(crate) type ByKey<T> = HashMap<Key, T, BuildHasherDefault<CodeHasher>>;

/// A numerator and its denominator.
pub(crate) type Sum = [u64; 2];

/// How a [`Sum`] becomes a figure.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Ratio,
    /// The numerator is a sum of ten-thousandths.
    Mean,
    /// The numerator is twice a price in hundredths, so that a median is whole. The denominator counts the prices.
    Price,
}

impl View {
    /// The names of the view's figures, the main one first.
    pub fn figure_names(self) -> impl Iterator<Item = &'static str> {
        self.figures().iter().map(|(name, _)| *name)
    }

    /// The index of the figure that people see in the place of this one: its bound, if it has one.
    pub(crate) fn shown(self, figure: usize) -> usize {
        let name = self.figures()[figure].0;
        let is_bound = |other: &str| matches!(other.strip_prefix(name), Some("_at_least" | "_at_most"));
        self.figure_names().position(is_bound).unwrap_or(figure)
    }

    /// The names of the figures for people, each with that of the figure whose numbers they see.
    pub fn shown_names(self) -> impl Iterator<Item = [&'static str; 2]> {
        let all = self.figures();
        // `uncertain` is the same for all brands on a shelf, so people get `doubtful` instead.
        (0..all.len() - self.bounds())
            .filter(move |at| all[*at].0 != "uncertain")
            .map(move |at| [all[at].0, all[self.shown(at)].0])
    }

    /// How many of the last figures are bounds: they count what is open as bad news. Only `score_at_most` counts it as
    /// good news.
    pub(crate) fn bounds(self) -> usize {
        match self {
            View::Distribution | View::Availability => 2,
            View::Execution => 4,
            View::Prices | View::Displays => 1,
            _ => 0,
        }
    }

    /// For a figure whose denominator is the same for all brands: its index in a [whole](crate::Scan::wholes).
    pub(crate) fn whole_of(self, figure: usize) -> Option<usize> {
        match self.figures().get(figure)?.0 {
            "share" | "display_share" => Some(0),
            "presence" => Some(1),
            _ => None,
        }
    }

    /// The view's figures, the main one first.
    pub(crate) fn figures(self) -> &'static [(&'static str, Unit)] {
        use Unit::{Mean, Price, Ratio};
        match self {
            View::Distribution => &[
                ("distribution", Ratio),
                ("must_stock", Ratio),
                ("distribution_at_least", Ratio),
                ("must_stock_at_least", Ratio),
            ],
            View::Availability => &[
                ("availability", Ratio),
                ("out_of_stock", Ratio),
                ("checked", Ratio),
                ("availability_at_least", Ratio),
                ("out_of_stock_at_most", Ratio),
            ],
            View::Share => &[
                ("share", Ratio),
                ("targets_met", Ratio),
                ("uncertain", Ratio),
                ("doubtful", Ratio),
                ("presence", Ratio),
            ],
            View::Displays => &[
                ("displays", Ratio),
                ("display_share", Ratio),
                ("displays_at_least", Ratio),
            ],
            View::Prices => &[
                ("median", Price),
                ("lowest", Price),
                ("highest", Price),
                ("compliance", Ratio),
                ("compliance_at_least", Ratio),
            ],
            View::Execution => &[
                ("score", Mean),
                ("planogram", Ratio),
                ("displays", Ratio),
                ("done", Ratio),
                ("not_possible", Ratio),
                ("wrong", Ratio),
                ("score_at_least", Mean),
                ("planogram_at_least", Ratio),
                ("displays_at_least", Ratio),
                ("score_at_most", Mean),
            ],
            View::Accuracy => &[
                ("accuracy", Ratio),
                ("brand_accuracy", Ratio),
                ("brand_recall", Ratio),
                ("names_right", Ratio),
                ("packs_named", Ratio),
            ],
            View::Gaps | View::Repeated => &[("out_of_stock", Ratio)],
        }
    }
}

/// For each group, a sum for each figure of the view. Then each [bound](View::bounds) has one with what is open and
/// what rests on the rep's word, and [`View::Share`] one for the target.
pub(crate) struct Groups {
    /// Where each group's sums begin.
    pub starts: ByKey<usize>,
    pub sums: Vec<Sum>,
    pub width: usize,
    /// The group that was asked for last. Adjacent rows often share theirs.
    last: Option<(Key, usize)>,
}

impl Groups {
    pub fn new(view: View) -> Groups {
        Groups {
            starts: ByKey::default(),
            sums: Vec::new(),
            last: None,
            width: view.figures().len() + view.bounds() + usize::from(view == View::Share),
        }
    }

    /// Where a group's sums begin. Makes the group if it is new.
    #[inline]
    pub fn start(&mut self, key: Key) -> usize {
        if let Some((_, start)) = self.last.filter(|(last, _)| *last == key) {
            return start;
        }
        let start = *self.starts.entry(key).or_insert_with(|| {
            self.sums.resize(self.sums.len() + self.width, [0, 0]);
            self.sums.len() - self.width
        });
        self.last = Some((key, start));
        start
    }

    pub fn add(&mut self, at: usize, count: impl Into<u64>, of: impl Into<u64>) {
        let sum = &mut self.sums[at];
        *sum = [
            sum[0].saturating_add(count.into()),
            sum[1].saturating_add(of.into()),
        ];
    }
}
