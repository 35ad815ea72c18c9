//! Reads the cells of one row as texts, numbers, dates and so on. Start with [`Cells`].
//!
//! Numbers that a spreadsheet has visibly damaged are refused, never repaired by guessing.

use jiff::civil::Date;
use rebound_text::error::FileError;
use rebound_text::{Row, loose_name, narrow, plain_name};

use super::columns::Columns;
use super::conventions::Conventions;
use super::known::Known;
use super::money::{self, Amount};
use super::vocabulary::{ALL_STORES, has_name};
use super::words::{Field, SCOPE_FIELDS};
use crate::catalogue::{Period, Scope};
use crate::price::Price;

mod codes;

pub use codes::is_placeholder;

/// Maximum number of characters of the text in a cell.
const TEXT_MAX: usize = 500;
/// Maximum number of texts in a cell that holds several.
const TEXTS_MAX: usize = 1000;
/// Smallest plausible width or height, in mm. Smaller numbers are usually in cm.
const SIDE_MIN_MM: f64 = 10.0;
/// Largest plausible width or height of a pack, in mm.
const SIDE_MAX_MM: f64 = 5000.0;

/// One row of a table whose columns are understood. A column that the table does not have is empty in every row.
pub struct Cells<'a> {
    pub row: &'a Row<'a>,
    pub columns: &'a Columns,
    /// Values that count instead of the row's own: from the rows above, the header of a matrix or the sheet's name.
    pub given: &'a [(Field, &'a str)],
    pub conventions: &'a Conventions,
    pub known: &'a Known<'a>,
}

impl Cells<'_> {
    /// The text of a cell as in the file, but without the quoting that makes a spreadsheet treat it as text.
    fn raw(&self, field: Field) -> &str {
        let given = self.given.iter().find(|(given, _)| *given == field);
        let own = || self.columns.position(field).map_or("", |at| self.row.get(at));
        unquoted(given.map_or_else(own, |(_, text)| text))
    }

    /// The bytes of text in the cells that are read.
    pub fn bytes(&self) -> usize {
        let fields = self.columns.all.iter().filter_map(|column| column.field);
        let given = self.given.iter().map(|(_, text)| text.len());
        fields.map(|field| self.raw(field).len()).chain(given).sum()
    }

    /// An error in a cell.
    pub fn error(&self, field: Field, problem: impl Into<String>, fix: impl Into<String>) -> FileError {
        self.row.error(self.error_name(field), problem, fix)
    }

    /// A name or other text, with single spaces and composed accents. Numbers, days and marks get ASCII digits.
    pub fn text(&self, field: Field) -> Result<String, FileError> {
        use Field::*;
        let text = match field {
            Gtin | Width | Height | Own | MustStock | MinFacings | Priority | From | To | Price
            | MinPrice | MaxPrice | Tolerance | Currency | Bay | Shelf | Position | Facings | FacingShare
            | Weight | Displays => clean(&narrow(self.raw(field))),
            _ => clean(self.raw(field)),
        };
        self.checked(field, text)
    }

    fn checked(&self, field: Field, text: String) -> Result<String, FileError> {
        if text.chars().count() > TEXT_MAX {
            return Err(self.error(
                field,
                "is too long",
                format!("write at most {TEXT_MAX} characters"),
            ));
        }
        if ERRORS.contains(&text.as_str()) {
            let problem = format!("`{text}` is an error of the spreadsheet");
            return Err(self.error(field, problem, "correct the formula, or empty the cell"));
        }
        Ok(text)
    }

    /// A text that must be there.
    pub fn needed(&self, field: Field) -> Result<String, FileError> {
        let text = self.text(field)?;
        if text.is_empty() {
            return Err(self.error(field, "is empty", "write a value, or delete the row"));
        }
        Ok(text)
    }

    /// Several texts, separated by semicolons, vertical bars or line breaks. `\;` and `\|` belong to a text.
    pub fn texts(&self, field: Field) -> Result<Vec<String>, FileError> {
        let mut is_escaped = false;
        let parts = self.raw(field).split(|c| {
            let is_separator = !is_escaped && matches!(c, ';' | '|' | '\n');
            is_escaped = c == '\\';
            is_separator
        });
        let parts =
            parts.map(|part| self.checked(field, clean(&part.replace("\\;", ";").replace("\\|", "|"))));
        let mut parts = parts.collect::<Result<Vec<String>, FileError>>()?;
        parts.retain(|part| !part.is_empty());
        parts.sort();
        parts.dedup();
        if parts.len() > TEXTS_MAX {
            return Err(self.error(field, "has too many texts", format!("write at most {TEXTS_MAX}")));
        }
        Ok(parts)
    }

    /// Reads `text`, a cell or a part of it, as a number of at least 0; `None`: it is empty.
    pub fn number(&self, field: Field, text: &str) -> Result<Option<f64>, FileError> {
        if text.is_empty() {
            return Ok(None);
        }
        let plain = self.row.plain_number(text, self.error_name(field))?;
        let number = plain
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite() && *number >= 0.0);
        match number {
            Some(number) => Ok(Some(number)),
            None => Err(self.error(field, format!("`{text}` is not a number"), "write digits only")),
        }
    }

    fn error_name(&self, field: Field) -> &str {
        Some(self.columns.name(field))
            .filter(|name| !name.is_empty())
            .unwrap_or(field.name())
    }

    /// Reads a whole number from 1 to a million. `empty` is the default for an empty cell; if the default is 0, the
    /// cell may contain 0 too.
    pub fn count(&self, field: Field, empty: u32) -> Result<u32, FileError> {
        let text = self.text(field)?;
        // A number format may add words, as in `Shelf 2` and `3 facings`.
        let digits = text.trim_matches(|c: char| c.is_alphabetic() || c == ' ');
        match self.number(field, if digits.is_empty() { &text } else { digits })? {
            None => Ok(empty),
            Some(number) if number.fract() == 0.0 && (f64::from(empty.min(1))..=1e6).contains(&number) => {
                Ok(number as u32)
            }
            Some(_) => {
                let fix = "write a whole number from 1 to 1000000";
                Err(self.error(field, format!("`{text}` is not possible here"), fix))
            }
        }
    }

    /// A width or height in mm; 0: not known. The unit may stand in the cell or in the column's name.
    pub fn side(&self, field: Field) -> Result<u32, FileError> {
        let text = self.text(field)?;
        let digits = text.trim_end_matches(|c: char| c.is_alphabetic() || c == ' ');
        let unit = match text[digits.len()..].trim() {
            "" => self.unit(field).to_owned(),
            unit => unit.to_lowercase(),
        };
        let factor = match unit.as_str() {
            "" | "mm" => 1.0,
            "cm" => 10.0,
            "m" => 1000.0,
            "in" | "inch" | "inches" | "zoll" => 25.4,
            _ => {
                return Err(self.error(
                    field,
                    format!("`{unit}` is not a length"),
                    "write the length in mm",
                ));
            }
        };
        let side = self.number(field, digits)?.unwrap_or_default() * factor;
        if side != 0.0 && !(SIDE_MIN_MM..=SIDE_MAX_MM).contains(&side) {
            let problem = format!("`{text}` is {side} mm, which no pack has");
            let fix = format!(
                "write mm, or name the column `{} (cm)` if it is in cm",
                self.error_name(field)
            );
            return Err(self.error(field, problem, fix));
        }
        Ok(side.round() as u32)
    }

    /// The unit in a column's name; empty: none.
    pub fn unit(&self, field: Field) -> &str {
        let column = self
            .columns
            .position(field)
            .map(|at| self.columns.all[at].unit.as_str());
        column.unwrap_or_default()
    }

    /// The size of a pack. A bare number gets the unit in the column's name.
    pub fn size(&self) -> Result<String, FileError> {
        let (text, unit) = (self.text(Field::Size)?, self.unit(Field::Size));
        let is_bare = !unit.is_empty() && is_digits(&narrow(&text).replace(['.', ','], ""));
        Ok(if is_bare {
            format!("{} {unit}", narrow(&text))
        } else {
            text
        })
    }

    /// Reads a price and the code of its currency, which may be in the cell, in a column of its own or in the column's
    /// name. `None` if the cell is empty.
    pub fn price(&self, field: Field) -> Result<Option<(Price, String)>, FileError> {
        let text = self.text(field)?;
        self.amount(field, without_plus_minus(&text))
    }

    /// The lowest and the highest price, from two columns or from a cell such as `1.79 - 2.19`.
    pub fn price_range(&self) -> Result<[Option<(Price, String)>; 2], FileError> {
        let text = self.text(Field::Price)?;
        let has_digit = |text: &str| text.contains(|c: char| c.is_ascii_digit());
        Ok(match text.split_once(['-', '–']) {
            Some((low, high)) if has_digit(low) && has_digit(high) && Amount::of(&text).is_none() => {
                [self.amount(Field::Price, low)?, self.amount(Field::Price, high)?]
            }
            _ => [self.price(Field::MinPrice)?, self.price(Field::MaxPrice)?],
        })
    }

    fn amount(&self, field: Field, text: &str) -> Result<Option<(Price, String)>, FileError> {
        if text.is_empty() {
            return Ok(None);
        }
        let wrong = || {
            self.error(
                field,
                format!("`{text}` is not a price"),
                "write a price such as 12.90",
            )
        };
        let mut amount = Amount::of(text).ok_or_else(wrong)?;
        let (in_column, heading) = (self.currency()?, self.conventions.money(field));
        let in_cell = money::currency(&amount.sign).unwrap_or_default();
        if !in_cell.is_empty() && !in_column.is_empty() && in_cell != in_column {
            let problem = format!("`{text}` is not in {in_column}, the row's currency");
            return Err(self.error(field, problem, "correct one of them"));
        }
        let is_cents = money::is_cents(&amount.sign) || amount.sign.is_empty() && heading.is_cents;
        let signs = [amount.sign.clone(), in_column.clone(), heading.sign.clone()];
        amount.drop_thousands_mark(
            signs
                .iter()
                .find(|sign| !sign.is_empty())
                .map_or("", String::as_str),
        );
        let number = self.number(field, &amount.digits)?.ok_or_else(wrong)?;
        if is_cents && number.fract() != 0.0 && field != Field::Tolerance {
            let problem = format!("`{text}` should be cents, but has decimals");
            return Err(self.error(field, problem, "write whole cents, or name no cents"));
        }
        let price = Price::from_number(if is_cents { number / 100.0 } else { number }).ok_or_else(wrong)?;
        let codes = [
            in_column,
            in_cell,
            money::currency(&heading.sign).unwrap_or_default(),
        ];
        Ok(Some((
            price,
            codes
                .into_iter()
                .find(|code| !code.is_empty())
                .unwrap_or_default(),
        )))
    }

    /// The code in the column of currencies; empty: not given.
    fn currency(&self) -> Result<String, FileError> {
        let text = self.text(Field::Currency)?;
        let unlisted = || (text.len() == 3 && text.is_ascii()).then(|| text.to_uppercase());
        money::currency(&text).or_else(unlisted).ok_or_else(|| {
            let problem = format!("`{text}` is not a currency");
            self.error(Field::Currency, problem, "write a code such as EUR")
        })
    }

    /// A percentage, if the cell or the column's name says that it is one.
    pub fn percent(&self, field: Field) -> Result<Option<f64>, FileError> {
        let text = self.text(field)?;
        let text = without_plus_minus(&text);
        match text.strip_suffix('%') {
            Some(digits) => self.number(field, digits.trim()),
            None if self.unit(field) == "%" => {
                let factor = if self.conventions.has_fractions {
                    100.0
                } else {
                    1.0
                };
                Ok(self.number(field, text)?.map(|number| number * factor))
            }
            None => Ok(None),
        }
    }

    /// Reads a share, in thousandths. A file may have 25 or 0.25 for 25 %, because spreadsheets store 25 % as 0.25. The
    /// second value tells which form was assumed: true for 25, false for 0.25, `None` if the file says that it is a
    /// percentage.
    pub fn share(&self, field: Field) -> Result<(u32, Option<bool>), FileError> {
        let text = self.text(field)?;
        let (percent, is_percent) = match self.percent(field)? {
            Some(percent) => (percent, None),
            None => match self.number(field, &text)?.unwrap_or_default() {
                share if share <= 1.0 => (share * 100.0, Some(false)),
                percent => (percent, Some(true)),
            },
        };
        if percent > 100.0 {
            return Err(self.error(
                field,
                format!("`{text}` is more than 100 %"),
                "write at most 100 %",
            ));
        }
        Ok(((percent * 10.0).round() as u32, is_percent))
    }

    /// Yes or no; empty is no.
    pub fn yes(&self, field: Field) -> Result<bool, FileError> {
        let text = self.text(field)?.to_lowercase();
        let wrong = || {
            self.error(
                field,
                format!("`{text}` is neither yes nor no"),
                "write yes or no",
            )
        };
        yes_or_no(&text).ok_or_else(wrong)
    }

    /// The days on which the row applies.
    pub fn period(&self) -> Result<Period, FileError> {
        let period = Period {
            from: self.date(Field::From)?,
            to: self.date(Field::To)?,
        };
        match (period.from, period.to) {
            (Some(from), Some(to)) if to < from => {
                Err(self.error(Field::To, format!("{to} is before {from}"), "write a later day"))
            }
            _ => Ok(period),
        }
    }

    fn date(&self, field: Field) -> Result<Option<Date>, FileError> {
        let text = self.text(field)?;
        if text.is_empty() || NO_DAY.contains(&text.to_lowercase().as_str()) {
            return Ok(None);
        }
        let day = super::date::read(&text, self.conventions.dates);
        day.map(Some).map_err(|problem| {
            let fix = "write the day like 2026-12-31, or add `--dates day-first` or `--dates month-first`";
            self.error(field, problem, fix)
        })
    }

    /// The stores that the row is for: those that it lists, or else those that have all that it names, such as a chain
    /// and a group. All stores if it names nothing.
    pub fn scopes(&self) -> Result<Scopes, FileError> {
        let mut named = Vec::new();
        for field in SCOPE_FIELDS {
            let text = self.text(field)?;
            if text.is_empty() {
                continue;
            }
            let listed = self.known.scope(field, &text);
            if listed.is_none() && is_all_stores(&text) {
                continue;
            }
            if field == Field::Store {
                return self.stores(&text, listed).map(Scopes::Named);
            }
            named.push(listed.unwrap_or_else(|| Scope::of(field, &text)));
        }
        match named.as_slice() {
            [] => Ok(Scopes::Named(vec![Scope::AllStores])),
            [_] => Ok(Scopes::Named(named)),
            [first, .., last] => self.known.stores_in(&named).map(Scopes::Combined).ok_or_else(|| {
                let problem = format!(
                    "the list of stores does not say which are both `{}` and `{}`",
                    first.name(),
                    last.name()
                );
                let fix = "import the stores with these columns, or empty one of the cells";
                self.error(last.field().unwrap_or(Field::Store), problem, fix)
            }),
        }
    }

    /// The stores in a cell, which may list several. `listed` is the one that the whole cell names.
    fn stores(&self, text: &str, listed: Option<Scope>) -> Result<Vec<Scope>, FileError> {
        if let Some(listed) = listed {
            return Ok(vec![listed]);
        }
        let text = self.plain_code(Field::Store, text)?;
        let parts = text
            .split([',', ';', '|'])
            .map(str::trim)
            .filter(|part| !part.is_empty());
        let store = |part| {
            let code = self.as_code(Field::Store, part)?;
            Ok(self
                .known
                .scope(Field::Store, &code)
                .unwrap_or(Scope::Store(code)))
        };
        parts.map(store).collect()
    }
}

/// The stores that a row is for.
pub enum Scopes {
    Named(Vec<Scope>),
    /// Each store that has all that the row names. A row that names such a store itself wins over this one.
    Combined(Vec<Scope>),
}

/// True for an empty cell, and for what people write for "all stores".
pub fn is_all_stores(text: &str) -> bool {
    text == "*" || is_blank(text) || has_name(ALL_STORES, &loose_name(text))
}

/// Reads a yes or a no in lower case; empty is no.
pub fn yes_or_no(text: &str) -> Option<bool> {
    let yes = "yes y true 1 x ja j wahr oui o vrai si sí s verdadero ✓ ✔ ✔\u{fe0f} ✅ ☑ √ • ● ■";
    let no = "no n false 0 - nein falsch non faux falso";
    if has_name(yes, text) {
        return Some(true);
    }
    (text.is_empty() || has_name(no, text)).then_some(false)
}

/// Removes what keeps a spreadsheet from taking text for a number or a formula: `'0012`, `="0012"`.
pub fn unquoted(text: &str) -> &str {
    let formula = text.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    // The apostrophe of `'t Hoekje` and `'s-Gravenhage` belongs to the name.
    let is_dutch = ["'t ", "'s ", "'s-"].iter().any(|start| text.starts_with(start));
    formula
        .or(text.strip_prefix('\'').filter(|_| !is_dutch))
        .unwrap_or(text)
}

/// The digit that completes the digits of a barcode. Weighted 1 and 3 in turn from the right, all digits then add up to a
/// multiple of 10. `None` if the text is no number.
pub fn check_digit(digits: &str) -> Option<char> {
    let weighted = digits.bytes().rev().zip([3, 1].into_iter().cycle());
    let sum: u32 = weighted
        .map(|(digit, weight)| u32::from(digit & 15) * weight)
        .sum();
    char::from_digit((10 - sum % 10) % 10, 10).filter(|_| is_digits(digits))
}

/// True if the last digit of a barcode is the check digit of the others.
pub fn has_check_digit(digits: &str) -> bool {
    let mut rest = digits.chars();
    rest.next_back()
        .is_some_and(|last| check_digit(rest.as_str()) == Some(last))
}

/// Removes the sign before a tolerance.
fn without_plus_minus(text: &str) -> &str {
    let rest = ["±", "+/-", "+-"].iter().find_map(|sign| text.strip_prefix(sign));
    rest.unwrap_or(text).trim()
}

/// What people and programs write for a period without a first or last day.
const NO_DAY: [&str; 9] = [
    "open",
    "ongoing",
    "offen",
    "unbefristet",
    "until further notice",
    "0",
    "00.00.0000",
    "0000-00-00",
    "00000000",
];

/// What spreadsheets show for formulas that failed.
const ERRORS: [&str; 11] = [
    "#N/A", "#NV", "#REF!", "#BEZUG!", "#VALUE!", "#WERT!", "#DIV/0!", "#NAME?", "#NUM!", "#ZAHL!", "#NULL!",
];

/// Normalises spaces and accents, and removes control characters. A placeholder such as `n/a` becomes empty.
pub fn clean(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    let is_invisible = |c: &char| c.is_control() || matches!(c, '\u{200b}' | '\u{feff}');
    let text: String = plain_name(text).chars().filter(|c| !is_invisible(c)).collect();
    if NOTHING.contains(&text.to_lowercase().as_str()) {
        String::new()
    } else {
        text
    }
}

/// True if the text is empty, a placeholder or an error of the spreadsheet.
pub fn is_blank(text: &str) -> bool {
    clean(text).is_empty() || ERRORS.contains(&text)
}

/// Placeholders that mean an empty cell.
const NOTHING: [&str; 6] = ["-", "–", "n/a", "null", "(blank)", "(leer)"];

pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
