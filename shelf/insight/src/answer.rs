//! The answer to a query. Start with [`Answer`].

use std::cmp::Ordering;
use std::collections::BTreeMap;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::counted::Pass;
use crate::groups::{Key, Sum, Unit};
use crate::query::{Dimension, Level, Period, Sort, View};
use crate::review::{Estimate, Mistake};
use crate::scan::Scan;
use crate::tables::{HUNDREDTHS, WHOLE};

/// How many rows [`Answer::changes`] has at most.
const CHANGES_MAX: usize = 10;
/// At how many checks a product must have been missing for [`View::Repeated`].
const REPEATED_MIN: u64 = 2;

/// A view, as a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = InsightAnswer)]
pub struct Answer {
    /// The view that was asked for.
    pub view: View,
    /// The time that one row covers.
    pub period: Period,
    /// The first day of the first period.
    #[schema(value_type = String, format = Date)]
    pub from: Date,
    /// The last day of the last period.
    #[schema(value_type = String, format = Date)]
    pub to: Date,
    /// The dimensions of each row's key.
    pub by: Vec<String>,
    /// The names of the figures, the main one first.
    pub figures: Vec<String>,
    /// True if some of the facts are invented.
    pub invented: bool,
    /// How many rows there are without `limit` and `offset`.
    pub total: usize,
    /// The rows, the newest period first.
    pub rows: Vec<Row>,
    /// The rows of the newest period whose main figure changed most in the same stores. A change counts more if more was
    /// measured. What is open is no change.
    pub changes: Vec<Row>,
    /// Only in `accuracy`: the products with most mistakes in the whole range.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mistakes: Option<Vec<Mistake>>,
}

/// The figures of one group in one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = InsightRow)]
pub struct Row {
    /// The period's first day.
    #[schema(value_type = String, format = Date)]
    pub period: Date,
    /// The value of each dimension. An empty one is not known.
    pub key: BTreeMap<String, String>,
    /// What the key's store and product are called.
    pub names: BTreeMap<String, String>,
    /// The figures that were measured, by name.
    pub figures: BTreeMap<String, Figure>,
}

/// A number with what it rests on.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = InsightFigure)]
pub struct Figure {
    /// A price, or a share or score from 0 to 1.
    pub value: f64,
    /// The numerator of a share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The denominator, or how many prices or scores there are.
    pub of: u64,
    /// In a figure that ends with `_at_least` or `_at_most`: how many of `of` are open. They count as bad news.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open: Option<u64>,
    /// In such a figure: how many of `of` count as good news only on the rep's word. In a score: how many stores have
    /// some of that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_word: Option<u64>,
    /// The value in the period before, which may be from other stores.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<f64>,
    /// The value less the one before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<f64>,
    /// The agreed share, on the shelves that have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<f64>,
    /// Only in the newest period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub same_stores: Option<Comparison>,
    /// For figures that rest on the names of packs: the figure after the review of a random sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub review: Option<Estimate>,
}

/// A figure over what this period and the one before have both measured in the same store.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = InsightComparison)]
pub struct Comparison {
    /// The value in this period.
    pub value: f64,
    /// The value in the period before.
    pub before: f64,
    /// The value less the one before.
    pub change: f64,
    /// The denominator in this period.
    pub of: u64,
    /// How many of `of` are open.
    pub open: u64,
    /// How many were open in the period before.
    pub open_before: u64,
}

impl Unit {
    fn value(self, [count, of]: Sum) -> Option<f64> {
        let divisor = match self {
            Unit::Ratio => of as f64,
            Unit::Mean => of as f64 * f64::from(WHOLE),
            Unit::Price => f64::from(2 * HUNDREDTHS),
        };
        (of > 0).then(|| rounded(count as f64 / divisor))
    }
}

pub(crate) fn rounded(number: f64) -> f64 {
    (number * 1e6).round() / 1e6
}

impl Scan {
    /// The answer from the days that were added. `invented` says whether some of their facts are.
    pub fn finish(mut self, invented: bool) -> Answer {
        self.end_period();
        let plan = &self.plan;
        if plan.by.iter().all(|by| by.is_of_shelf()) {
            // Shelves without any of the facings have a share of 0.
            for key in self.wholes.keys() {
                self.groups.start(*key);
            }
        }
        let least = match plan.view {
            View::Gaps => 1,
            // By visit, it lists the checks behind a row.
            View::Repeated if !plan.uses(Dimension::Visit) => REPEATED_MIN,
            _ => 0,
        };
        // Only the figures about actions can be split by product.
        let figures = if plan.view == View::Execution && self.level != Level::Visits {
            3..6
        } else {
            0..plan.view.figures().len()
        };
        let main = plan.view.shown(figures.start);
        let unit = plan.view.figures()[main].1;
        let keys = self
            .groups
            .starts
            .keys()
            .filter(|key| key.pass == Pass::All && key.period >= plan.from);
        // A group is empty if an earlier visit has checked all that its own did not.
        let keys = keys.filter(|key| figures.clone().any(|at| self.sum(**key, at)[1] > 0));
        let mut rows: Vec<(Key, Sum)> = keys.map(|key| (*key, self.sum(*key, main))).collect();
        rows.retain(|(_, [count, _])| *count >= least);
        let by_value = |one: Sum, other: Sum, sign: f64| {
            let [one, other] = [one, other].map(|sum| unit.value(sum).map_or(f64::MAX, |value| sign * value));
            one.total_cmp(&other)
        };
        let order = |(key, sum): &(Key, Sum), (other, other_sum): &(Key, Sum)| {
            let within = || match plan.sort {
                Some(Sort::Lowest) => by_value(*sum, *other_sum, 1.0),
                Some(Sort::Highest) => by_value(*sum, *other_sum, -1.0),
                None if least > 0 => other_sum[0].cmp(&sum[0]),
                Some(Sort::Key) | None => Ordering::Equal,
            };
            other
                .period
                .cmp(&key.period)
                .then_with(within)
                .then_with(|| self.words(*key).cmp(self.words(*other)))
        };
        rows.sort_unstable_by(order);
        let newest = rows.iter().take_while(|(key, _)| key.period == rows[0].0.period);
        let mut changes: Vec<_> = newest
            .filter_map(|(key, _)| Some((self.weight_of_change(*key, figures.start)?, *key)))
            .collect();
        changes.sort_by(|one, other| other.0.total_cmp(&one.0));
        self.reviewed(Answer {
            mistakes: None,
            view: plan.view,
            period: plan.period,
            from: plan.from,
            to: plan.to,
            by: plan.by.iter().map(|by| by.name().to_owned()).collect(),
            figures: plan.view.figures()[figures]
                .iter()
                .map(|(name, _)| (*name).to_owned())
                .collect(),
            invented,
            total: rows.len(),
            rows: rows
                .iter()
                .skip(plan.offset)
                .take(plan.limit)
                .map(|(key, _)| self.row(*key))
                .collect(),
            changes: changes
                .iter()
                .take(CHANGES_MAX)
                .map(|(_, key)| self.row(*key))
                .collect(),
        })
    }

    fn words(&self, key: Key) -> impl Iterator<Item = &String> {
        let codes = self.plan.by.iter().zip(key.codes);
        codes.map(|(by, code)| &self.dictionaries.0[*by as usize].words[code as usize])
    }

    fn sum(&self, key: Key, figure: usize) -> Sum {
        let [count, of] = self
            .groups
            .starts
            .get(&key)
            .map_or([0, 0], |at| self.groups.sums[at + figure]);
        let whole = |at: usize| {
            self.wholes
                .get(&self.shelves_of(key))
                .map_or(0, |whole| whole[at])
        };
        [count, self.plan.view.whole_of(figure).map_or(of, whole)]
    }

    fn sum_before(&self, key: Key, figure: usize) -> Sum {
        match self.plan.before(key.period) {
            Some(period) => self.sum(Key { period, ..key }, figure),
            None => [0, 0],
        }
    }

    /// The sums of a figure in the same stores: in the key's period, and in the one before.
    fn compared(&self, key: Key, figure: usize) -> [Sum; 2] {
        [
            self.sum(
                Key {
                    pass: Pass::After,
                    ..key
                },
                figure,
            ),
            self.sum_before(
                Key {
                    pass: Pass::Before,
                    ..key
                },
                figure,
            ),
        ]
    }

    /// Chance moves a figure by about one over the root of its denominator. So a change is weighted by that root, and
    /// a single store does not top the list.
    fn weight_of_change(&self, key: Key, figure: usize) -> Option<f64> {
        let view = self.plan.view;
        let change = |figure: usize| {
            let (unit, [now, before]) = (view.figures()[figure].1, self.compared(key, figure));
            let (value, earlier) = (unit.value(now)?, unit.value(before)?);
            let scale = if unit == Unit::Price {
                value.max(earlier)
            } else {
                1.0
            };
            Some((value - earlier) / scale * (now[1].min(before[1]) as f64).sqrt())
        };
        let plain = change(figure)?;
        // Two plain scores may have different parts. So the bound must have moved the same way.
        let bound = if view == View::Execution {
            change(view.shown(figure))?
        } else {
            plain
        };
        (plain * bound > 0.0).then(|| plain.abs().min(bound.abs()))
    }

    fn row(&self, key: Key) -> Row {
        let figure = |(at, (name, unit)): (usize, &(&str, Unit))| {
            let sum = self.sum(key, at);
            let (value, before) = (unit.value(sum)?, unit.value(self.sum_before(key, at)));
            let has_target = self.plan.view == View::Share && at == 0;
            let view = self.plan.view;
            let open = Some(at + view.bounds()).filter(|open| *open >= view.figures().len());
            let same_stores = || {
                let [now, earlier] = self.compared(key, at);
                let (value, before) = (unit.value(now)?, unit.value(earlier)?);
                let [[open, _], [open_before, _]] = open.map(|at| self.compared(key, at)).unwrap_or_default();
                Some(Comparison {
                    value,
                    before,
                    change: rounded(value - before),
                    of: now[1],
                    open,
                    open_before,
                })
            };
            let figure = Figure {
                open: open.map(|at| self.sum(key, at)[0]),
                on_word: open.map(|at| self.sum(key, at)[1]),
                same_stores: same_stores(),
                review: None,
                value,
                count: (*unit == Unit::Ratio).then_some(sum[0]),
                of: sum[1],
                before,
                change: before.map(|before| rounded(value - before)),
                target: has_target
                    .then(|| Unit::Mean.value(self.sum(key, view.figures().len())))
                    .flatten(),
            };
            Some(((*name).to_owned(), figure))
        };
        let by = || self.plan.by.iter();
        let names = by().zip(key.codes).filter_map(|(by, code)| {
            let name = self.dictionaries.0[*by as usize].names.get(&code)?;
            Some((by.name().to_owned(), name.clone()))
        });
        Row {
            period: key.period,
            key: by()
                .map(|by| by.name().to_owned())
                .zip(self.words(key).cloned())
                .collect(),
            names: names.collect(),
            figures: self
                .plan
                .view
                .figures()
                .iter()
                .enumerate()
                .filter_map(figure)
                .collect(),
        }
    }
}
