//! What head office can ask. Start with [`Query`].

use std::str::FromStr;

use jiff::ToSpan as _;
use jiff::civil::Date;
use rebound_shelf::visit::SceneKind;
use serde::de::IntoDeserializer as _;
use serde::de::value::Error as NameError;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::InsightError;

/// Most dimensions that a query may name.
const BY_MAX: usize = 3;
const ROWS_DEFAULT: u32 = 1_000;
const ROWS_MAX: u32 = 10_000;
/// How many weeks or months a query covers if it names no first day.
const PERIODS_DEFAULT: i32 = 12;

/// A question about all stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = InsightView)]
pub enum View {
    /// In what share of the stores is each product?
    Distribution,
    /// How much of what stores must stock is on the shelf?
    Availability,
    /// What share of the shelf do we and each competitor have?
    Share,
    /// What do products cost?
    Prices,
    /// How well do stores follow the plan, and what did reps do?
    Execution,
    /// Which stores lack what they must stock?
    Gaps,
    /// What is out of stock again and again?
    Repeated,
    /// How often is recognition right?
    Accuracy,
    /// Are the agreed displays and promotional material there, and whose others are?
    Displays,
}

/// The time that one row covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = InsightPeriod)]
pub enum Period {
    /// Monday to Sunday.
    #[default]
    Week,
    /// A month of the calendar.
    Month,
    /// The whole range of the query.
    All,
}

/// The order of the rows of one period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = InsightSort)]
pub enum Sort {
    /// By their keys.
    Key,
    /// The lowest main figure first.
    Lowest,
    /// The highest main figure first.
    Highest,
}

/// What rows are grouped or filtered by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Dimension {
    Region,
    Chain,
    Channel,
    Store,
    Rep,
    Visit,
    Day,
    Category,
    Brand,
    Product,
    Task,
    Currency,
    Scene,
    Kind,
    Material,
    /// Queries only filter by it.
    #[serde(skip)]
    Own,
}

impl Dimension {
    pub(crate) const COUNT: usize = Dimension::Own as usize + 1;

    /// The name of the dimension, and of its column.
    pub fn name(self) -> &'static str {
        [
            "region", "chain", "channel", "store", "rep", "visit", "day", "category", "brand", "product",
            "task", "currency", "scene", "kind", "material", "own",
        ][self as usize]
    }

    /// True if all facings of a category in one scene of a visit have the same value.
    pub(crate) fn is_of_shelf(self) -> bool {
        self.is_of_visit() || matches!(self, Dimension::Category | Dimension::Scene)
    }

    /// True if all rows of a visit have the same value.
    pub(crate) fn is_of_visit(self) -> bool {
        self as usize <= Dimension::Day as usize
    }
}

macro_rules! parse_by_name {
    ($($name:ty),*) => {$(
        impl FromStr for $name {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::deserialize(text.into_deserializer())
            }
        }
    )*};
}
parse_by_name!(View, Period, Sort, Dimension, crate::review::Verdict);

/// How to group and filter a view. Each filter is one exact value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Query {
    /// The time that one row covers; a week by default.
    #[param(inline)]
    pub period: Option<Period>,
    /// A day of the first period. By default the view has twelve periods.
    #[param(value_type = Option<String>, format = Date)]
    pub from: Option<Date>,
    /// A day of the last period; by default the newest day with facts.
    #[param(value_type = Option<String>, format = Date)]
    pub to: Option<Date>,
    /// Up to three of region, chain, channel, store, rep, visit, day, category, brand, product, task, scene, kind and
    /// material, with commas.
    pub by: Option<String>,
    /// Only stores of this sales region.
    pub region: Option<String>,
    /// Only stores of this chain.
    pub chain: Option<String>,
    /// Only stores of this channel.
    pub channel: Option<String>,
    /// Only the store with this number.
    pub store: Option<String>,
    /// Only visits of this rep.
    pub rep: Option<String>,
    /// Only this category.
    pub category: Option<String>,
    /// Only this brand.
    pub brand: Option<String>,
    /// Only the product with this SKU.
    pub product: Option<String>,
    /// Only actions with this task, in `execution`.
    pub task: Option<String>,
    /// Only this currency, in `prices`.
    pub currency: Option<String>,
    /// Only this scene, in `share`: main, display or cooler. Displays count only if the query names scenes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scene: Option<String>,
    /// Only this kind, in `displays`: `display`, or a kind of promotional material.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Only this promotional material, in `displays`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub material: Option<String>,
    /// False leaves out `changes` and `same_stores`, which is quicker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compare: Option<bool>,
    /// Only our own products, or only those of others.
    pub own: Option<bool>,
    /// The order within a period. The newest period comes first.
    #[param(inline)]
    pub sort: Option<Sort>,
    /// How many rows to give: 1 000 by default, 10 000 at most.
    pub limit: Option<u32>,
    /// How many rows to skip.
    pub offset: Option<u32>,
}

/// What a view counts. Only through this may a query's dimensions change how a row counts: so the groups of one query
/// add up to those of a coarser one at the same level.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    Visits,
    Shelves,
    Brands,
    Products,
}

impl Level {
    pub fn of(view: View, dimensions: &[Dimension]) -> Level {
        match view {
            View::Execution if dimensions.iter().all(|by| by.is_of_visit()) => Level::Visits,
            View::Share if dimensions.contains(&Dimension::Product) => Level::Products,
            View::Share if dimensions.contains(&Dimension::Brand) => Level::Brands,
            View::Share => Level::Shelves,
            _ => Level::Products,
        }
    }
}

/// A query that was checked, with its defaults.
pub(crate) struct Plan {
    pub view: View,
    pub period: Period,
    pub from: Date,
    pub to: Date,
    pub by: Vec<Dimension>,
    pub filters: Vec<(Dimension, String)>,
    pub sort: Option<Sort>,
    pub limit: usize,
    pub offset: usize,
    /// Whether the newest period is compared with the one before, in the same stores.
    pub compares: bool,
}

impl Plan {
    pub fn new(view: View, query: Query, newest: Date) -> Result<Plan, InsightError> {
        let invalid = |field, why: &str| Err(InsightError::Invalid(field, why.to_owned()));
        let names = query
            .by
            .iter()
            .flat_map(|by| by.split(','))
            .filter(|name| !name.is_empty());
        let by: Result<Vec<Dimension>, _> = names.map(|name| name.trim().parse()).collect();
        let mut by = by.map_err(|why: NameError| InsightError::Invalid("by", why.to_string()))?;
        if by.len() > BY_MAX || (1..by.len()).any(|at| by[..at].contains(&by[at])) {
            return invalid("by", "name at most three dimensions, each once");
        }
        let limit = query.limit.unwrap_or(ROWS_DEFAULT);
        if !(1..=ROWS_MAX).contains(&limit) {
            return invalid("limit", &format!("must be 1 to {ROWS_MAX}"));
        }
        let asked = query.period.unwrap_or_default();
        let to = query.to.unwrap_or(newest.max(query.from.unwrap_or(newest)));
        let from = query.from.unwrap_or(match asked {
            Period::Month => to.first_of_month().saturating_sub((PERIODS_DEFAULT - 1).months()),
            Period::Week | Period::All => Period::Week
                .first_day(to)
                .saturating_sub((PERIODS_DEFAULT - 1).weeks()),
        });
        if from > to {
            return invalid("from", "must not be after the last day");
        }
        let is_list = matches!(view, View::Gaps | View::Repeated);
        if is_list && by.is_empty() {
            by = vec![Dimension::Store, Dimension::Product];
        }
        if view == View::Prices && !by.contains(&Dimension::Currency) {
            by.push(Dimension::Currency);
        }
        let filters = [
            (Dimension::Region, query.region),
            (Dimension::Chain, query.chain),
            (Dimension::Channel, query.channel),
            (Dimension::Store, query.store),
            (Dimension::Rep, query.rep),
            (Dimension::Category, query.category),
            (Dimension::Brand, query.brand),
            (Dimension::Product, query.product),
            (Dimension::Task, query.task),
            (Dimension::Currency, query.currency),
            (Dimension::Scene, query.scene),
            (Dimension::Kind, query.kind),
            (Dimension::Material, query.material),
            (Dimension::Own, query.own.map(|own| own.to_string())),
        ];
        let mut plan = Plan {
            view,
            period: if is_list { Period::All } else { asked },
            from: asked.first_day(from),
            to: asked.last_day(to),
            compares: query.compare != Some(false)
                && !by.contains(&Dimension::Visit)
                && !by.contains(&Dimension::Day),
            by,
            filters: filters
                .into_iter()
                .filter_map(|(by, value)| Some((by, value?)))
                .collect(),
            sort: query.sort,
            limit: limit as usize,
            offset: query.offset.unwrap_or(0) as usize,
        };
        if plan.uses(Dimension::Task) && view != View::Execution {
            return invalid("task", "only the view execution has tasks");
        }
        if plan.uses(Dimension::Currency) && view != View::Prices {
            return invalid("currency", "only the view prices has currencies");
        }
        if plan.uses(Dimension::Scene) && view != View::Share {
            return invalid("scene", "only the view share has scenes");
        }
        let (foreign, why) = match view {
            View::Displays => (
                [Dimension::Category, Dimension::Product],
                "displays have only brands, kinds and materials",
            ),
            _ => (
                [Dimension::Kind, Dimension::Material],
                "only the view displays has kinds and materials",
            ),
        };
        if let Some(by) = foreign.into_iter().find(|by| plan.uses(*by)) {
            return invalid(by.name(), why);
        }
        let whose = [Dimension::Brand, Dimension::Product, Dimension::Own];
        if view == View::Share && !whose.into_iter().any(|by| plan.uses(by)) {
            plan.filters.push((Dimension::Own, true.to_string()));
        }
        Ok(plan)
    }

    /// The dimensions of groups and filters.
    pub fn dimensions(&self) -> impl Iterator<Item = Dimension> {
        self.by
            .iter()
            .copied()
            .chain(self.filters.iter().map(|(by, _)| *by))
    }

    pub fn uses(&self, dimension: Dimension) -> bool {
        self.dimensions().any(|used| used == dimension)
    }

    /// Displays are no part of the share of shelf. They count only if the query tells scenes apart.
    pub fn counts(&self, scene: SceneKind) -> bool {
        scene != SceneKind::Display || self.uses(Dimension::Scene)
    }

    pub fn level(&self) -> Level {
        Level::of(self.view, &Vec::from_iter(self.dimensions()))
    }

    /// The first day of the period that has this day.
    pub fn period_of(&self, day: Date) -> Date {
        if self.period == Period::All {
            self.from
        } else {
            self.period.first_day(day)
        }
    }

    /// The first day of the period before the one that begins on this day.
    pub fn before(&self, first: Date) -> Option<Date> {
        let last = first.yesterday().ok().filter(|_| self.period != Period::All)?;
        Some(self.period.first_day(last))
    }
}

impl Period {
    pub(crate) fn first_day(self, day: Date) -> Date {
        match self {
            Period::Week => day.saturating_sub(day.weekday().to_monday_zero_offset().days()),
            Period::Month => day.first_of_month(),
            Period::All => day,
        }
    }

    pub(crate) fn last_day(self, day: Date) -> Date {
        match self {
            Period::Week => self.first_day(day).saturating_add(6.days()),
            Period::Month => day.last_of_month(),
            Period::All => day,
        }
    }
}
