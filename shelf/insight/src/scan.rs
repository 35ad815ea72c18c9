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
use crate::prices::Prices;
use crate::query::{Dimension, Level, Plan, Query, View};
use crate::rows::{Dictionaries, Rows};
use crate::tables::{MISSING, NOT_CHECKED, PRESENT, Table, VERDICTS, WHOLE};

/// Most groups in all periods of a scan. Each takes 100 to 200 bytes.
const GROUPS_MAX: usize = 1_000_000;

/// A view that is being computed. It holds one day and the sums, however many days there are.
pub struct Scan {
    pub(crate) plan: Plan,
    pub(crate) level: Level,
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
    /// Of this period.
    pub(crate) prices: Prices,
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
        Plan::new(view, query, newest).map(Scan::of)
    }

    pub(crate) fn of(plan: Plan) -> Scan {
        let view = plan.view;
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
            dictionaries.0[*by as usize].has_names = matches!(by, Dimension::Store | Dimension::Product);
        }
        for (by, value) in &plan.filters {
            let code = dictionaries.0[*by as usize].code(value);
            selections[usize::from(by.is_of_visit())]
                .filters
                .push((*by, code));
        }
        let [of_rows, of_visits] = selections;
        Scan {
            level: plan.level(),
            period: plan.to,
            plan,
            dictionaries,
            of_visits,
            of_rows,
            groups: Groups::new(view),
            facings: ByKey::default(),
            counted: Vec::new(),
            prices: Prices::default(),
        }
    }

    /// The days that the scan needs. They include the period before the first, for comparison.
    pub fn days(&self) -> RangeInclusive<Date> {
        self.plan.before(self.plan.from).unwrap_or(self.plan.from)..=self.plan.to
    }

    /// Adds one of [`Scan::days`]. The newest must come first.
    pub fn add(&mut self, date: Date, day: &Day<'_>) -> Result<(), InsightError> {
        let mut key = Key {
            period: self.go_to(date),
            codes: Default::default(),
        };
        if let Some(at) = self.plan.by.iter().position(|by| *by == Dimension::Day) {
            key.codes[at] = self.dictionaries.0[Dimension::Day as usize].code(&date.to_string());
        }
        let (mut counted, table) = (std::mem::take(&mut self.counted), self.table());
        // A file is unpacked only from its first visit to its last, which saves memory and misses of the cache.
        let mut files: Vec<Option<Loaded>> = day.files.iter().map(|_| None).collect();
        let mut last = vec![0; files.len()];
        day.visits.iter().for_each(|(at, index)| last[*at] = *index);
        for &(at, index) in &day.visits {
            let file = match &mut files[at] {
                Some(file) => file,
                none => none.insert(self.load(&day.files[at])?),
            };
            counted.resize_with(
                self.dictionaries.0[Dimension::Store as usize].words.len(),
                Counted::default,
            );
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
            if index == last[at] {
                files[at] = None;
            }
        }
        self.counted = counted;
        self.check_size()
    }

    /// Moves on to the period that has this day, and returns its first day.
    pub(crate) fn go_to(&mut self, date: Date) -> Date {
        let period = self.plan.period_of(date);
        if period != self.period {
            self.end_period();
            self.period = period;
        }
        period
    }

    pub(crate) fn check_size(&self) -> Result<(), InsightError> {
        if self.groups.starts.len() > GROUPS_MAX {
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
            _ => Table::Products,
        }
    }

    fn load(&mut self, file: &Reader<'_>) -> Result<Loaded, InsightError> {
        let (view, table) = (self.plan.view, self.table());
        let (once_by, numbers): (_, &[&str]) = match view {
            View::Share => (Dimension::Category, &["own", "facings", "target"]),
            View::Prices => (Dimension::Product, &["price", "agreed_price", "price_ok"]),
            View::Execution => (Dimension::Product, &["answer"]),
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
        Some(self.groups.start(self.of_rows.key(visit?, rows, row)?))
    }

    fn add_stock(&mut self, visit: Visit<'_>) {
        let (view, rows) = (self.plan.view, &visit.file.rows);
        let [own, must_stock, status] = rows.numbers();
        for row in visit.rows {
            let must_stock = must_stock(row) == 1;
            // Nobody looks for other makers' products, so they are never absent.
            if own(row) == 0 && !must_stock {
                continue;
            }
            let status = status(row);
            let is_checked = status != NOT_CHECKED;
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
        let [price, agreed, is_ok] = rows.numbers();
        for row in visit.rows {
            if price(row) > 0
                && visit.counted.is_first(rows.code(Dimension::Product, row))
                && let Some(at) = self.group(visit.key, rows, row)
            {
                self.prices
                    .add(at, u32::try_from(price(row) - 1).unwrap_or(u32::MAX), 1);
                self.groups.add(at + 3, is_ok(row), agreed(row) > 0);
            }
        }
    }

    fn add_shares(&mut self, visit: Visit<'_>) {
        let Loaded { rows, categories, .. } = visit.file;
        let ([own, facings, target], [all]) = (rows.numbers(), categories.numbers());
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
            let all = all(first);
            *self.facings.entry(key).or_default() += all;
            // For others' brands, and for ours.
            let mut has_target = [false; 2];
            for row in visit
                .rows
                .clone()
                .filter(|row| rows.code(Dimension::Category, *row) == category)
            {
                let Some(at) = self.group(Some(key), rows, row) else {
                    continue;
                };
                let (facings, has_target) = (facings(row), &mut has_target[usize::from(own(row) == 1)]);
                self.groups.add(at, facings, false);
                if let Some(target) = target(row).checked_sub(1) {
                    self.groups
                        .add(at + 1, facings * u64::from(WHOLE) >= target * all, true);
                    // The targets of several brands on one shelf add up.
                    self.groups
                        .add(at + 2, target * all, if *has_target { 0 } else { all });
                    *has_target = self.level == Level::Shelves;
                }
            }
        }
    }

    /// The key under which [`Scan::facings`] has the denominator of a group.
    pub(crate) fn shelves_of(&self, mut key: Key) -> Key {
        for (code, by) in key.codes.iter_mut().zip(&self.plan.by) {
            if !by.is_of_shelf() {
                *code = 0;
            }
        }
        key
    }

    fn add_execution(&mut self, visit: Visit<'_>) {
        let [score, as_planned, planned, found, agreed] =
            visit.file.visits.numbers().map(|of| of(visit.index));
        let [answer] = visit.file.rows.numbers();
        let sums = [
            [score.saturating_sub(1), score.min(1)],
            [as_planned, planned],
            [found, agreed],
        ];
        for (figure, [count, of]) in sums.into_iter().enumerate() {
            if of > 0
                && self.level == Level::Visits
                && visit.counted.is_first(figure as u32)
                && let Some(key) = visit.key
            {
                let at = self.groups.start(key);
                self.groups.add(at + figure, count, of);
            }
        }
        for row in visit.rows {
            if let Some(at) = self.group(visit.key, &visit.file.rows, row) {
                for (figure, verdict) in (sums.len()..).zip(VERDICTS) {
                    self.groups.add(at + figure, answer(row) == verdict, true);
                }
            }
        }
    }

    pub(crate) fn end_period(&mut self) {
        self.counted.clear();
        self.prices.settle(&mut self.groups);
    }
}
