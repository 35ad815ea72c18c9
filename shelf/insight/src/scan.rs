//! Computes a view. Start with [`Scan`].
//!
//! A scan goes back in time, so the first visit that it meets of a store is the latest. It decides which visit counts
//! before it applies filters: so a filter shows exactly the part of a total that grouping would.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use jiff::civil::Date;
use rebound_shelf::visit::SceneKind;

use crate::InsightError;
use crate::counted::{Counted, Marks, Pass};
use crate::day::Day;
use crate::file::Reader;
use crate::groups::{ByKey, Groups, Key};
use crate::prices::Prices;
use crate::query::{Dimension, Level, Plan, Query, View};
use crate::review::Tally;
use crate::rows::{Dictionaries, Rows};
use crate::tables::Table;

mod views;

use views::Fallback;

/// Most groups in all periods of a scan. Each takes 100 to 200 bytes.
const GROUPS_MAX: usize = 1_000_000;
/// Most [`Fallback`]s of one period. Each takes 20 bytes.
const FALLBACKS_MAX: usize = 20_000_000;
/// The scenes in the order of their codes.
pub(crate) const SCENES: [SceneKind; 4] = [
    SceneKind::Main,
    SceneKind::Display,
    SceneKind::Cooler,
    SceneKind::Other,
];

/// A day that a scan must read, and why.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    /// The day.
    pub date: Date,
    pub(crate) pass: Pass,
}

/// A view that is being computed. It holds one day and the sums, however many days there are.
pub struct Scan {
    pub(crate) plan: Plan,
    pub(crate) level: Level,
    pub(crate) dictionaries: Dictionaries,
    pub(crate) groups: Groups,
    /// All facings or displays on a group's shelves, and the number of these shelves. The key is [`Scan::shelves_of`].
    pub(crate) wholes: ByKey<[u64; 2]>,
    /// The dimensions of visits, those of their sections in [`View::Share`], and those of their rows.
    of_visits: Selection,
    of_sections: Selection,
    of_rows: Selection,
    /// The first day of the period that is being read.
    period: Option<(Date, Pass)>,
    /// By store, in this period.
    marks: Vec<Marks>,
    /// Those of the newest period, and in a comparison those of the pass before.
    other_marks: Option<Vec<Marks>>,
    fallbacks: Vec<Fallback>,
    /// Of this period.
    pub(crate) prices: Prices,
    /// By the first day of their period.
    pub(crate) tallies: BTreeMap<Date, Tally>,
}

/// Dimensions with their places in a key, and filters with their codes.
#[derive(Default)]
struct Selection {
    by: Vec<(usize, Dimension)>,
    filters: Vec<(Dimension, u32)>,
}

impl Selection {
    /// Completes a key from a row; `None` if a filter rejects the row.
    #[inline]
    fn key(&self, mut key: Key, rows: &Rows, row: usize) -> Option<Key> {
        if self.filters.iter().any(|(by, code)| rows.code(*by, row) != *code) {
            return None;
        }
        for (at, by) in &self.by {
            key.codes[*at] = rows.code(*by, row);
        }
        Some(key)
    }

    fn dimensions(&self) -> impl Iterator<Item = Dimension> {
        self.by
            .iter()
            .map(|(_, by)| *by)
            .chain(self.filters.iter().map(|(by, _)| *by))
    }
}

/// The columns of one file that the view needs.
struct Loaded {
    visits: Rows,
    /// Of [`Scan::table`].
    rows: Rows,
    /// For [`View::Share`], the rows of [`Table::Shares`].
    sections: Rows,
}

/// A visit as the views see it.
struct Visit<'a> {
    /// `None`: a filter rejects the visit.
    key: Option<Key>,
    /// The store's code; 0: not known.
    store: u32,
    counted: Counted<'a>,
    file: &'a Loaded,
    index: usize,
    rows: Range<usize>,
    shares: Range<usize>,
}

impl Scan {
    /// Checks a query. `newest` is its last day if it names none.
    pub fn new(view: View, query: Query, newest: Date) -> Result<Scan, InsightError> {
        Plan::new(view, query, newest).map(Scan::of)
    }

    pub(crate) fn of(plan: Plan) -> Scan {
        let view = plan.view;
        let mut dictionaries = Dictionaries::default();
        let mut selections = <[Selection; 3]>::default();
        let place = |by: &Dimension| {
            if by.is_of_visit() {
                2
            } else {
                usize::from(view == View::Share && by.is_of_shelf())
            }
        };
        for (at, by) in plan
            .by
            .iter()
            .enumerate()
            .filter(|(_, by)| **by != Dimension::Day)
        {
            selections[place(by)].by.push((at, *by));
            dictionaries.0[*by as usize].has_names = matches!(by, Dimension::Store | Dimension::Product);
        }
        for (by, value) in &plan.filters {
            let code = dictionaries.0[*by as usize].code(value);
            selections[place(by)].filters.push((*by, code));
        }
        let [of_rows, of_sections, of_visits] = selections;
        Scan {
            level: plan.level(),
            period: None,
            of_sections,
            plan,
            dictionaries,
            of_visits,
            of_rows,
            groups: Groups::new(view),
            wholes: ByKey::default(),
            marks: Vec::new(),
            other_marks: None,
            fallbacks: Vec::new(),
            prices: Prices::default(),
            tallies: BTreeMap::new(),
        }
    }

    /// The days that the scan needs. They include the period before the first, for comparison.
    pub fn days(&self) -> RangeInclusive<Date> {
        self.plan.before(self.plan.from).unwrap_or(self.plan.from)..=self.plan.to
    }

    /// Adds the next of the [steps](crate::Span::steps) of [`Scan::spans`].
    pub fn add(&mut self, Step { date, pass }: Step, day: &Day<'_>) -> Result<(), InsightError> {
        let mut key = Key {
            period: self.go_to(date, pass),
            pass,
            codes: Default::default(),
        };
        if let Some(at) = self.plan.by.iter().position(|by| *by == Dimension::Day) {
            key.codes[at] = self.dictionaries.0[Dimension::Day as usize].code(&date.to_string());
        }
        let (mut marks, other_marks, table) = (
            std::mem::take(&mut self.marks),
            self.other_marks.take(),
            self.table(),
        );
        let nothing = Marks::default();
        // A file is unpacked only from its first visit to its last, which saves memory and misses of the cache.
        let mut files: Vec<Option<Loaded>> = day.files.iter().map(|_| None).collect();
        let mut last = vec![0; files.len()];
        day.visits.iter().for_each(|(at, index)| last[*at] = *index);
        for &(at, index) in &day.visits {
            let file = match &mut files[at] {
                Some(file) => file,
                none => none.insert(self.load(&day.files[at])?),
            };
            marks.resize_with(
                self.dictionaries.0[Dimension::Store as usize].words.len(),
                Marks::default,
            );
            let store = file.visits.code(Dimension::Store, index);
            // Each visit without a store counts as a store of its own, which no other period has.
            marks[0] = Marks::default();
            let other = other_marks.as_ref().and_then(|all| all.get(store as usize));
            let other = (pass > Pass::Marks).then(|| other.unwrap_or(&nothing));
            let group = match other {
                Some(other) => other.group,
                None => self.of_visits.key(key, &file.visits, index).map(|key| key.codes),
            };
            let own = &mut marks[store as usize];
            if !own.is_visited {
                (own.is_visited, own.group) = (store > 0, group);
            }
            let visit = Visit {
                key: group
                    .filter(|_| pass != Pass::Marks)
                    .map(|codes| Key { codes, ..key }),
                store,
                counted: Counted { marks: own, other },
                file,
                index,
                rows: day.files[at].rows(table, index),
                shares: day.files[at].rows(Table::Shares, index),
            };
            match self.plan.view {
                _ if other.is_some_and(|other| !other.is_visited) => {}
                View::Accuracy => {}
                View::Share => self.add_shares(visit),
                View::Displays => self.add_displays(visit),
                View::Prices => self.add_prices(visit),
                View::Execution => self.add_execution(visit),
                View::Distribution | View::Availability | View::Gaps | View::Repeated => {
                    self.add_stock(visit)
                }
            }
            if index == last[at] {
                files[at] = None;
            }
        }
        (self.marks, self.other_marks) = (marks, other_marks);
        self.check_size()
    }

    /// Moves on to the period that has this day, and returns its first day.
    pub(crate) fn go_to(&mut self, date: Date, pass: Pass) -> Date {
        let period = self.plan.period_of(date);
        if Some((period, pass)) != self.period {
            self.end_period();
            self.period = Some((period, pass));
        }
        period
    }

    /// True if there are more groups than `most`. A comparison may have each once more.
    pub(crate) fn has_more_groups(&self, most: usize) -> bool {
        let compares = self.period.is_some_and(|(_, pass)| pass != Pass::All);
        self.groups.starts.len() > most * (1 + usize::from(compares)) || self.fallbacks.len() > FALLBACKS_MAX
    }

    pub(crate) fn check_size(&self) -> Result<(), InsightError> {
        if self.has_more_groups(GROUPS_MAX) {
            let why = format!("this makes more than {GROUPS_MAX} rows; add a filter, or ask for less time");
            return Err(InsightError::Invalid("by", why));
        }
        Ok(())
    }

    /// The table whose rows the view adds up.
    fn table(&self) -> Table {
        match self.plan.view {
            View::Share if self.level != Level::Products => Table::Shares,
            View::Execution => Table::Actions,
            View::Displays => Table::Displays,
            _ => Table::Products,
        }
    }

    fn load(&mut self, file: &Reader<'_>) -> Result<Loaded, InsightError> {
        let (view, table) = (self.plan.view, self.table());
        let (once_by, numbers): (_, &[&str]) = match view {
            View::Share => (
                Dimension::Category,
                &[
                    "own",
                    "facings",
                    "target",
                    "display_facings",
                    "cooler_facings",
                    "doubtful",
                ],
            ),
            View::Prices => (
                Dimension::Product,
                &["price", "agreed_price", "price_ok", "offer", "price_unread"],
            ),
            View::Execution => (Dimension::Product, &["answer"]),
            View::Displays => (Dimension::Brand, &["agreed", "found", "checked", "on_word"]),
            _ => (
                Dimension::Product,
                &["own", "must_stock", "status", "in_doubt", "on_word"],
            ),
        };
        let figures: &[&str] = match view {
            View::Execution => &views::EXECUTION_COLUMNS,
            View::Displays => &["spot_check"],
            _ => &[],
        };
        let also_by = (view == View::Displays).then_some(Dimension::Material);
        let words = &mut self.dictionaries;
        Ok(Loaded {
            visits: words.load(
                file,
                Table::Visits,
                self.of_visits.dimensions().chain([Dimension::Store]),
                figures,
            )?,
            rows: words.load(
                file,
                table,
                self.of_rows.dimensions().chain([once_by]).chain(also_by),
                numbers,
            )?,
            sections: match view {
                View::Share => words.load(
                    file,
                    Table::Shares,
                    [once_by, Dimension::Scene].into_iter(),
                    &["category_facings", "uncertain", "series"],
                )?,
                _ => Rows::default(),
            },
        })
    }

    /// Where the sums of a row's group begin; `None` if a filter rejects the row.
    #[inline]
    fn group(&mut self, visit: Option<Key>, rows: &Rows, row: usize) -> Option<usize> {
        Some(self.groups.start(self.of_rows.key(visit?, rows, row)?))
    }

    pub(crate) fn add_whole(&mut self, key: Key, [things, shelves]: [u64; 2]) {
        let whole = self.wholes.entry(key).or_default();
        *whole = [whole[0] + things, whole[1] + shelves];
    }

    /// The key under which [`Scan::wholes`] has the denominator of a group.
    pub(crate) fn shelves_of(&self, mut key: Key) -> Key {
        for (code, by) in key.codes.iter_mut().zip(&self.plan.by) {
            if !by.is_of_shelf() {
                *code = 0;
            }
        }
        key
    }

    pub(crate) fn end_period(&mut self) {
        self.add_fallbacks();
        let marks = std::mem::take(&mut self.marks);
        if self
            .period
            .is_some_and(|(_, pass)| pass != Pass::All || self.other_marks.is_none())
        {
            self.other_marks = Some(marks);
        }
        // The sums of a comparison hold the prices of both its periods.
        if self.period.is_none_or(|(_, pass)| pass != Pass::Before) {
            self.prices.settle(&mut self.groups);
        }
    }
}
