//! Computes a view. Start with [`Scan`].
//!
//! A scan goes back in time, so the first visit that it meets of a store is the latest. It decides which visit counts
//! before it applies filters: so a filter shows exactly the part of a total that grouping would.

use std::ops::{Range, RangeInclusive};

use jiff::civil::Date;

use crate::InsightError;
use crate::day::Day;
use crate::file::Reader;
use crate::groups::{ByKey, Counted, Groups, Key};
use crate::query::{Dimension, Plan, Query, View};
use crate::rows::{Dictionaries, Rows};
use crate::tables::{MISSING, NOT_CHECKED, PRESENT, Table, VERDICTS, WHOLE};

/// Most groups in all periods of a scan. Each takes 100 to 200 bytes.
const GROUPS_MAX: usize = 1_000_000;

/// A view that is being computed. It holds one day and the sums, however many days there are.
pub struct Scan {
    pub(crate) plan: Plan,
    pub(crate) dictionaries: Dictionaries,
    pub(crate) groups: Groups,
    /// For [`View::Share`], all facings of a group's shelves, by [`Scan::shelves_of`].
    pub(crate) facings: ByKey<u64>,
    /// The dimensions of visits, and those of their rows.
    of_visits: Selection,
    of_rows: Selection,
    period: Date,
    /// By store, in this period.
    counted: Vec<Counted>,
    /// This period's prices: where the group's sums begin in the upper half, and the price in the lower.
    prices: Vec<u64>,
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
    /// Of [`Scan::table`]. The first number is `own`.
    rows: Rows,
    /// For [`View::Share`], the facings of each category.
    categories: Rows,
}

/// A visit as the views see it.
struct Visit<'a> {
    /// `None`: a filter rejects the visit.
    key: Option<Key>,
    counted: &'a mut Counted,
    file: &'a Loaded,
    index: usize,
    rows: Range<usize>,
    shares: Range<usize>,
}

impl Scan {
    /// Checks a query. `newest` is its last day if it names none.
    pub fn new(view: View, query: Query, newest: Date) -> Result<Scan, InsightError> {
        let plan = Plan::new(view, query, newest)?;
        let mut dictionaries = Dictionaries::default();
        // Code 0 is the unknown store.
        dictionaries.0[Dimension::Store as usize].code("");
        let mut selections = [Selection::default(), Selection::default()];
        for (at, by) in plan
            .by
            .iter()
            .enumerate()
            .filter(|(_, by)| **by != Dimension::Day)
        {
            selections[usize::from(by.is_of_visit())].by.push((at, *by));
        }
        for (by, value) in &plan.filters {
            let code = dictionaries.0[*by as usize].code(value);
            selections[usize::from(by.is_of_visit())]
                .filters
                .push((*by, code));
        }
        let [of_rows, of_visits] = selections;
        Ok(Scan {
            period: plan.to,
            plan,
            dictionaries,
            of_visits,
            of_rows,
            groups: Groups::new(view),
            facings: ByKey::default(),
            counted: Vec::new(),
            prices: Vec::new(),
        })
    }

    /// The days that the scan needs. They include the period before the first, for comparison.
    pub fn days(&self) -> RangeInclusive<Date> {
        self.plan.before(self.plan.from).unwrap_or(self.plan.from)..=self.plan.to
    }

    /// Adds one of [`Scan::days`]. The newest must come first.
    pub fn add(&mut self, date: Date, day: &Day<'_>) -> Result<(), InsightError> {
        let period = self.plan.period_of(date);
        if period != self.period {
            self.end_period();
            self.period = period;
        }
        let mut key = Key {
            period,
            codes: Default::default(),
        };
        if let Some(at) = self.plan.by.iter().position(|by| *by == Dimension::Day) {
            key.codes[at] = self.dictionaries.0[Dimension::Day as usize].code(&date.to_string());
        }
        let files = day.files.iter().map(|file| self.load(file));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let stores = self.dictionaries.0[Dimension::Store as usize].words.len();
        let (mut counted, table) = (std::mem::take(&mut self.counted), self.table());
        counted.resize(stores, Counted::default());
        for &(at, index) in &day.visits {
            let file = &files[at];
            // Each visit without a store counts as a store of its own.
            counted[0] = Counted::default();
            let visit = Visit {
                key: self.of_visits.key(key, &file.visits, index),
                counted: &mut counted[file.visits.code(Dimension::Store, index) as usize],
                file,
                index,
                rows: day.files[at].rows(table, index),
                shares: day.files[at].rows(Table::Shares, index),
            };
            match self.plan.view {
                View::Share => self.add_shares(visit),
                View::Prices => self.add_prices(visit),
                View::Execution => self.add_execution(visit),
                View::Distribution | View::Availability | View::Gaps | View::Repeated => {
                    self.add_stock(visit)
                }
            }
        }
        self.counted = counted;
        if self.groups.starts.len() > GROUPS_MAX {
            let why = format!("this makes more than {GROUPS_MAX} rows; add a filter, or ask for less time");
            return Err(InsightError::Invalid("by", why));
        }
        Ok(())
    }

    /// The table whose rows the view adds up.
    fn table(&self) -> Table {
        match self.plan.view {
            View::Share if !self.plan.uses(Dimension::Product) => Table::Shares,
            View::Execution => Table::Actions,
            _ => Table::Products,
        }
    }

    fn load(&mut self, file: &Reader<'_>) -> Result<Loaded, InsightError> {
        let (view, table) = (self.plan.view, self.table());
        let (once_by, numbers): (_, &[&str]) = match view {
            View::Share => (Dimension::Category, &["own", "facings", "target"]),
            View::Prices => (Dimension::Product, &["own", "price", "agreed_price", "price_ok"]),
            View::Execution => (Dimension::Product, &["own", "answer"]),
            _ => (Dimension::Product, &["own", "must_stock", "status"]),
        };
        let figures = [
            "score",
            "facings_as_planned",
            "facings_planned",
            "displays_found",
            "displays_agreed",
        ];
        let figures = if view == View::Execution {
            &figures[..]
        } else {
            &[]
        };
        let words = &mut self.dictionaries;
        Ok(Loaded {
            visits: words.load(
                file,
                Table::Visits,
                self.of_visits.dimensions().chain([Dimension::Store]),
                figures,
            )?,
            rows: words.load(file, table, self.of_rows.dimensions().chain([once_by]), numbers)?,
            categories: match view {
                View::Share => {
                    words.load(file, Table::Shares, [once_by].into_iter(), &["category_facings"])?
                }
                _ => Rows::default(),
            },
        })
    }

    /// Where the sums of a row's group begin; `None` if a filter rejects the row.
    #[inline]
    fn group(&mut self, visit: Option<Key>, rows: &Rows, row: usize) -> Option<usize> {
        if self
            .plan
            .own
            .is_some_and(|own| u64::from(own) != rows.numbers[0][row])
        {
            return None;
        }
        Some(self.groups.start(self.of_rows.key(visit?, rows, row)?))
    }

    fn add_stock(&mut self, visit: Visit<'_>) {
        let (view, rows) = (self.plan.view, &visit.file.rows);
        for row in visit.rows {
            let [own, must_stock, status] = rows.get(row);
            let (must_stock, is_checked) = (must_stock == 1, status != NOT_CHECKED);
            // Nobody looks for other makers' products, so they are never absent.
            if own == 0 && !must_stock {
                continue;
            }
            let is_latest = is_checked && visit.counted.is_first(rows.code(Dimension::Product, row));
            let counts = match view {
                View::Distribution => is_latest,
                View::Gaps => must_stock && is_latest,
                View::Repeated => must_stock && is_checked,
                _ => must_stock,
            };
            let Some(at) = counts.then(|| self.group(visit.key, rows, row)).flatten() else {
                continue;
            };
            let (is_present, is_missing) = (status == PRESENT, status == MISSING);
            match view {
                View::Distribution => {
                    self.groups.add(at, is_present, true);
                    self.groups.add(at + 1, is_present && must_stock, must_stock);
                }
                View::Availability => {
                    self.groups.add(at, is_present && is_latest, is_latest);
                    self.groups.add(at + 1, is_missing && is_latest, is_latest);
                    self.groups.add(at + 2, is_checked, true);
                }
                _ => self.groups.add(at, is_missing, true),
            }
        }
    }

    fn add_prices(&mut self, visit: Visit<'_>) {
        let rows = &visit.file.rows;
        for row in visit.rows {
            let [_, price, agreed, is_ok] = rows.get(row);
            if price > 0
                && visit.counted.is_first(rows.code(Dimension::Product, row))
                && let Some(at) = self.group(visit.key, rows, row)
            {
                self.prices
                    .push((at as u64) << 32 | (price - 1).min(u32::MAX.into()));
                self.groups.add(at + 3, is_ok, agreed > 0);
            }
        }
    }

    fn add_shares(&mut self, visit: Visit<'_>) {
        let Loaded { rows, categories, .. } = visit.file;
        let is_split = self
            .plan
            .by
            .iter()
            .any(|by| matches!(by, Dimension::Brand | Dimension::Product));
        for first in visit.shares {
            let category = categories.code(Dimension::Category, first);
            let is_latest = visit.counted.is_first(category);
            let is_other = |(by, code): &(Dimension, u32)| *by == Dimension::Category && *code != category;
            let Some(mut key) = visit
                .key
                .filter(|_| is_latest && !self.of_rows.filters.iter().any(is_other))
            else {
                continue;
            };
            if let Some(at) = self.plan.by.iter().position(|by| *by == Dimension::Category) {
                key.codes[at] = category;
            }
            // A shelf without the brand belongs to the denominator too.
            let [all] = categories.get(first);
            *self.facings.entry(key).or_default() += all;
            if !is_split {
                self.groups.start(key);
            }
            let mut has_target = false;
            for row in visit
                .rows
                .clone()
                .filter(|row| rows.code(Dimension::Category, *row) == category)
            {
                let Some(at) = self.group(Some(key), rows, row) else {
                    continue;
                };
                let [_, facings, target] = rows.get(row);
                self.groups.add(at, facings, false);
                if let Some(target) = target.checked_sub(1) {
                    self.groups
                        .add(at + 1, facings * u64::from(WHOLE) >= target * all, true);
                    // The targets of several brands on one shelf add up.
                    self.groups
                        .add(at + 2, target * all, if has_target { 0 } else { all });
                    has_target = !is_split;
                }
            }
        }
    }

    /// The key under which [`Scan::facings`] has the denominator of a group.
    pub(crate) fn shelves_of(&self, mut key: Key) -> Key {
        for (code, by) in key.codes.iter_mut().zip(&self.plan.by) {
            if matches!(by, Dimension::Brand | Dimension::Product) {
                *code = 0;
            }
        }
        key
    }

    /// True if the query is about whole visits, and not about some of their products or tasks.
    pub(crate) fn is_of_visits(&self) -> bool {
        self.plan.own.is_none() && self.of_rows.dimensions().next().is_none()
    }

    fn add_execution(&mut self, visit: Visit<'_>) {
        let [score, as_planned, planned, found, agreed] = visit.file.visits.get(visit.index);
        let sums = [
            [score.saturating_sub(1), score.min(1)],
            [as_planned, planned],
            [found, agreed],
        ];
        for (figure, [count, of]) in sums.into_iter().enumerate() {
            if of > 0
                && self.is_of_visits()
                && visit.counted.is_first(figure as u32)
                && let Some(key) = visit.key
            {
                let at = self.groups.start(key);
                self.groups.add(at + figure, count, of);
            }
        }
        for row in visit.rows {
            if let Some(at) = self.group(visit.key, &visit.file.rows, row) {
                let [_, answer] = visit.file.rows.get(row);
                for (figure, verdict) in (sums.len()..).zip(VERDICTS) {
                    self.groups.add(at + figure, answer == verdict, true);
                }
            }
        }
    }

    pub(crate) fn end_period(&mut self) {
        self.counted.clear();
        self.prices.sort_unstable();
        for prices in self.prices.chunk_by(|one, other| one >> 32 == other >> 32) {
            let (at, last) = ((prices[0] >> 32) as usize, prices.len() - 1);
            let price = |at: usize| prices[at] & u64::from(u32::MAX);
            let twice = [
                price(last / 2) + price(last.div_ceil(2)),
                2 * price(0),
                2 * price(last),
            ];
            for (figure, twice) in twice.into_iter().enumerate() {
                self.groups.sums[at + figure] = [twice, prices.len() as u64];
            }
        }
        self.prices.clear();
    }
}
