//! What a whole column shows about how its cells are written. Start with [`Conventions::of`].

use std::collections::{BTreeMap, BTreeSet};

use rebound_text::{loose_name, narrow};

use super::Notes;
use super::cells::{has_check_digit, is_digits, unquoted};
use super::date::DateOrder;
use super::money;
use super::table::Table;
use super::vocabulary::{BESIDE_PRICE, has_name};
use super::words::{Field, Kind};

/// Barcodes without a check digit have this many digits, besides leading zeros.
const SHORT_BARCODE: std::ops::RangeInclusive<usize> = 7..=12;
/// The largest tolerance that is taken for a fraction in a column of percentages. One of 0.5 % is quite possible.
const TOLERANCE_FRACTION_MAX: f64 = 0.25;

/// How the cells of one table are written.
#[derive(Default)]
pub struct Conventions {
    /// `None`: each date must show it.
    pub dates: Option<DateOrder>,
    /// True if a column that is named with `%` has 0.25 for 25 %, as spreadsheets save it without its format.
    pub has_fractions: bool,
    pub lacks_check_digits: bool,
    money: BTreeMap<Field, Money>,
}

/// What the name of a column says about its prices.
#[derive(Clone, Default)]
pub struct Money {
    /// The currency's sign or code; empty: none.
    pub sign: String,
    pub is_cents: bool,
}

impl Conventions {
    /// `dates` is the order that the user has given.
    pub fn of(table: &Table<'_>, dates: Option<DateOrder>, notes: &mut Notes) -> Conventions {
        Conventions {
            dates: dates.or_else(|| date_order(table, notes)),
            has_fractions: has_fractions(table, notes),
            // Other lists find their products with and without check digits.
            lacks_check_digits: table.columns.kind == Kind::Products && lacks_check_digits(table, notes),
            money: money(table, notes),
        }
    }

    pub fn money(&self, field: Field) -> Money {
        self.money.get(&field).cloned().unwrap_or_default()
    }
}

/// The cells of a field that are not empty.
fn cells<'t>(table: &'t Table<'_>, field: Field) -> impl Iterator<Item = String> + 't {
    let column = table.columns.position(field).into_iter();
    let cells = column.flat_map(|at| {
        table
            .rows()
            .flatten()
            .map(move |row| narrow(unquoted(row.get(at))).into_owned())
    });
    cells.filter(|cell| !cell.is_empty())
}

/// The order that the table's dates show, unless they contradict each other.
fn date_order(table: &Table<'_>, notes: &mut Notes) -> Option<DateOrder> {
    let dates: BTreeSet<String> = cells(table, Field::From).chain(cells(table, Field::To)).collect();
    let mut shown = dates
        .iter()
        .filter_map(|date| Some((DateOrder::shown_by(date)?, date)));
    let (order, example) = shown.next()?;
    if shown.any(|(other, _)| other != order) {
        return None;
    }
    let first = if order == DateOrder::DayFirst {
        "day"
    } else {
        "month"
    };
    notes.remark(format!("Dates have the {first} first, as `{example}` shows."));
    Some(order)
}

fn has_fractions(table: &Table<'_>, notes: &mut Notes) -> bool {
    let limits = [
        (Field::FacingShare, 1.0),
        (Field::Tolerance, TOLERANCE_FRACTION_MAX),
    ];
    let column = limits.into_iter().find_map(|(field, max)| {
        let column = &table.columns.all[table.columns.position(field)?];
        (column.unit == "%").then_some((field, max, &column.name))
    });
    let Some((field, max, name)) = column else {
        return false;
    };
    let numbers = cells(table, field).filter_map(|cell| cell.replace(',', ".").parse::<f64>().ok());
    let numbers: Vec<f64> = numbers.collect();
    let has_fractions =
        numbers.iter().all(|number| *number <= max) && numbers.iter().any(|number| number.fract() != 0.0);
    if has_fractions {
        notes.doubt(format!(
            "All numbers of `{name}` are small, so 0.2 was read as 20 %. If it is 0.2 %, write the sign % in the cells."
        ));
    }
    has_fractions
}

/// True if most barcodes are short and end with a wrong digit. One in ten would end with the right one by chance.
fn lacks_check_digits(table: &Table<'_>, notes: &mut Notes) -> bool {
    let (mut all, mut wrong) = (0, 0);
    for cell in cells(table, Field::Gtin).filter(|cell| is_digits(cell)) {
        let digits = cell.trim_start_matches('0');
        if digits.len() > *SHORT_BARCODE.end() {
            return false;
        }
        all += 1;
        wrong += usize::from(SHORT_BARCODE.contains(&digits.len()) && !has_check_digit(digits));
    }
    // A single wrong barcode may be a slip.
    let lacks = wrong > 1 && 3 * wrong >= 2 * all;
    if lacks {
        notes.remark("The barcodes have no check digit, so it was added.");
    }
    lacks
}

fn money(table: &Table<'_>, notes: &mut Notes) -> BTreeMap<Field, Money> {
    let mut all = BTreeMap::new();
    for field in [Field::Price, Field::MinPrice, Field::MaxPrice, Field::Tolerance] {
        let name = table.columns.name(field);
        let is_gap = |c: char| c.is_whitespace() || "()[]_,/-".contains(c);
        let words = || name.split(is_gap);
        let sign = words().find(|word| !word.is_empty() && money::currency(word).is_some());
        let mut own = Money {
            sign: sign.unwrap_or_default().to_owned(),
            is_cents: words().any(money::is_cents),
        };
        // A tolerance without a unit has that of the price.
        if field == Field::Tolerance && own.sign.is_empty() && !own.is_cents {
            own = all.get(&Field::Price).cloned().unwrap_or_default();
        }
        // Brackets may say that it is another price, such as `(net)` or `(per case)`.
        let is_understood = |word: &str| {
            has_name(BESIDE_PRICE, &loose_name(word))
                || money::currency(word).is_some()
                || money::is_cents(word)
        };
        let brackets = name.split_once(['(', '[']).filter(|_| field != Field::Tolerance);
        if brackets.is_some_and(|(_, inside)| !inside.split(is_gap).all(is_understood)) {
            notes.doubt(format!(
                "`{name}` was read as the price of one pack on the shelf's tag."
            ));
        }
        all.insert(field, own);
    }
    all
}
