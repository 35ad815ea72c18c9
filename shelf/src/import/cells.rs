//! Reads the cells of one row as texts, numbers, dates and so on. Start with [`Cells`].
//!
//! Numbers that a spreadsheet has visibly damaged are refused, never repaired by guessing.

use jiff::civil::Date;
use rebound_text::error::FileError;
use rebound_text::{Row, plain_name};

use super::columns::Columns;
use super::words::Field;
use crate::catalogue::{Period, Scope};
use crate::price::Price;

/// Maximum number of characters of the text in a cell.
const TEXT_MAX: usize = 500;
/// Maximum length of an identifier such as a SKU, in bytes.
const CODE_MAX: usize = 50;
/// Maximum number of texts in a cell that holds several.
const TEXTS_MAX: usize = 100;
/// Smallest plausible width or height, in mm. Smaller numbers are usually in cm.
const SIDE_MIN_MM: f64 = 10.0;
/// Largest plausible width or height of a pack, in mm.
const SIDE_MAX_MM: f64 = 5000.0;

/// One row of a table whose columns are understood. A column that the table does not have is empty in every row.
pub struct Cells<'a> {
    pub row: &'a Row<'a>,
    pub columns: &'a Columns,
}

impl Cells<'_> {
    /// The text of a cell as in the file, but without the quoting that makes a spreadsheet treat it as text.
    fn raw(&self, field: Field) -> &str {
        let text = self
            .columns
            .position(field)
            .map(|at| self.row.get(at))
            .unwrap_or_default();
        // Two ways to keep a spreadsheet from turning text into a number: `'0012` and `="0012"`.
        let formula = text.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
        formula.or(text.strip_prefix('\'')).unwrap_or(text)
    }

    /// An error in a cell.
    pub fn error(&self, field: Field, problem: impl Into<String>, fix: impl Into<String>) -> FileError {
        let column = self
            .columns
            .position(field)
            .map(|at| self.columns.all[at].name.as_str());
        self.row.error(column.unwrap_or(field.name()), problem, fix)
    }

    /// A name or other text, with single spaces and composed accents.
    pub fn text(&self, field: Field) -> Result<String, FileError> {
        let text = clean(self.raw(field));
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
        match text.is_empty() {
            true => Err(self.error(field, "is empty", "write a value, or delete the row")),
            false => Ok(text),
        }
    }

    /// Several texts, separated by semicolons, vertical bars or line breaks.
    pub fn texts(&self, field: Field) -> Result<Vec<String>, FileError> {
        self.text(field)?;
        let parts = self.raw(field).split([';', '|', '\n']).map(clean);
        let mut parts: Vec<String> = parts.filter(|part| !part.is_empty()).collect();
        parts.sort();
        parts.dedup();
        match parts.len() > TEXTS_MAX {
            true => Err(self.error(field, "has too many texts", format!("write at most {TEXTS_MAX}"))),
            false => Ok(parts),
        }
    }

    /// Reads an identifier, such as a product or store number. It may have letters and leading zeros.
    pub fn code(&self, field: Field) -> Result<String, FileError> {
        let text = self.text(field)?;
        self.check_code(field, &text)?;
        if text.len() > CODE_MAX {
            return Err(self.error(
                field,
                "is too long",
                format!("write at most {CODE_MAX} characters"),
            ));
        }
        // Programs that read numbers as decimals write 4711 as `4711.0`.
        let whole = text.strip_suffix(".0").filter(|whole| is_digits(whole));
        Ok(whole.map(str::to_owned).unwrap_or(text))
    }

    /// Refuses an identifier that a spreadsheet has converted to scientific notation or to a date.
    fn check_code(&self, field: Field, text: &str) -> Result<(), FileError> {
        let rounded = text.split_once(['E', 'e']).is_some_and(|(digits, exponent)| {
            let digits = digits.replace([',', '.'], "");
            let is_written = exponent.starts_with('+') || text.contains([',', '.']);
            is_digits(&digits) && is_digits(exponent.trim_start_matches('+')) && is_written
        });
        if rounded {
            let problem = format!("`{text}` is a number that a spreadsheet has shortened");
            let fix = "format the column as text or as a number without decimals, and enter the whole number";
            return Err(self.error(field, problem, fix));
        }
        let is_date = text.len() == 10 && text.as_bytes()[4] == b'-' && text.parse::<Date>().is_ok();
        if is_date {
            let problem = format!("`{text}` is a date, perhaps made by a spreadsheet");
            return Err(self.error(
                field,
                problem,
                "format the column as text, and enter the number again",
            ));
        }
        Ok(())
    }

    /// The number under a barcode, in its form with 8, 13 or 14 digits; empty: not given.
    pub fn gtin(&self) -> Result<String, FileError> {
        let text = self.code(Field::Gtin)?.replace([' ', '-'], "");
        let digits = text.trim_start_matches('0');
        if !text.is_empty() && !is_digits(&text) || digits.len() > 14 {
            let problem = format!("`{text}` is not the number of a barcode");
            return Err(self.error(Field::Gtin, problem, "write 8 to 14 digits, or nothing"));
        }
        Ok(match digits.len() {
            0 => String::new(),
            1..=8 => format!("{digits:0>8}"),
            length => format!("{digits:0>width$}", width = length.max(13)),
        })
    }

    /// The product's identifier: the row's SKU, or its barcode number if it has no SKU.
    pub fn product(&self) -> Result<String, FileError> {
        let (sku, gtin) = (self.code(Field::Sku)?, self.gtin()?);
        match (sku.is_empty(), gtin.is_empty()) {
            (true, true) => self.needed(Field::Sku),
            (true, false) => Ok(gtin),
            _ => Ok(sku),
        }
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
        let column = self
            .columns
            .position(field)
            .map(|at| self.columns.all[at].name.as_str());
        column.unwrap_or(field.name())
    }

    /// Reads a whole number from 1 to a million. `empty` is the default for an empty cell; if the default is 0, the
    /// cell may contain 0 too.
    pub fn count(&self, field: Field, empty: u32) -> Result<u32, FileError> {
        let text = self.text(field)?;
        match self.number(field, &text)? {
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
            "in" | "inch" | "zoll" => 25.4,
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

    /// Reads a price and its currency, which may be in the cell or in the column's name; `None` if the cell is empty.
    pub fn price(&self, field: Field) -> Result<Option<(Price, String)>, FileError> {
        let text = self.text(field)?;
        let is_sign = |c: char| c.is_alphabetic() || c == ' ' || "€$£".contains(c);
        let digits = text.trim_matches(is_sign);
        let sign = text.replacen(digits, "", 1);
        let wrong = || {
            self.error(
                field,
                format!("`{text}` is not a price"),
                "write a price such as 12.90",
            )
        };
        let (Some(number), Some(currency)) = (self.number(field, digits)?, currency(&sign)) else {
            return if text.is_empty() { Ok(None) } else { Err(wrong()) };
        };
        let price = Price::from_number(number).ok_or_else(wrong)?;
        let named = || self::currency(self.unit(field)).unwrap_or_default();
        Ok(Some((
            price,
            if currency.is_empty() { named() } else { currency },
        )))
    }

    /// The code of a currency; empty: not given.
    pub fn currency(&self, field: Field) -> Result<String, FileError> {
        let text = self.text(field)?;
        currency(&text).ok_or_else(|| {
            self.error(
                field,
                format!("`{text}` is not a currency"),
                "write a code such as EUR",
            )
        })
    }

    /// A percentage, if the cell or the column's name says that it is one.
    pub fn percent(&self, field: Field) -> Result<Option<f64>, FileError> {
        let text = self.text(field)?;
        let digits = text.strip_suffix('%');
        match digits.is_some() || self.unit(field) == "%" {
            true => self.number(field, digits.unwrap_or(&text).trim()),
            false => Ok(None),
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
        match percent <= 100.0 {
            true => Ok(((percent * 10.0).round() as u32, is_percent)),
            false => Err(self.error(
                field,
                format!("`{text}` is more than 100 %"),
                "write at most 100 %",
            )),
        }
    }

    /// Yes or no; empty is no.
    pub fn yes(&self, field: Field) -> Result<bool, FileError> {
        let text = self.text(field)?.to_lowercase();
        match text.as_str() {
            "yes" | "y" | "true" | "1" | "x" | "ja" | "j" | "wahr" | "oui" | "o" | "vrai" | "si" | "sí"
            | "s" | "verdadero" | "✓" | "✔" => Ok(true),
            "" | "no" | "n" | "false" | "0" | "-" | "nein" | "falsch" | "non" | "faux" | "falso" => Ok(false),
            _ => Err(self.error(
                field,
                format!("`{text}` is neither yes nor no"),
                "write yes or no",
            )),
        }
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
        if text.is_empty() {
            return Ok(None);
        }
        super::date::read(&text).map(Some).map_err(|problem| {
            self.error(
                field,
                problem,
                "write the day like 2026-12-31, or save the table as XLSX",
            )
        })
    }

    /// The stores that the row is for. All stores if nothing is given.
    pub fn scope(&self) -> Result<Scope, FileError> {
        let given = |text: String| Some(text).filter(|text| !ALL.contains(&text.to_lowercase().as_str()));
        let store = given(self.code(Field::Store)?);
        let (chain, channel) = (given(self.text(Field::Chain)?), given(self.text(Field::Channel)?));
        match (store, chain, channel) {
            (Some(store), ..) => Ok(Scope::Store(store)),
            (None, Some(_), Some(_)) => {
                let problem = "both a chain and a channel are given";
                Err(self.error(Field::Channel, problem, "empty one of them, or list the stores"))
            }
            (None, Some(chain), None) => Ok(Scope::Chain(chain)),
            (None, None, Some(channel)) => Ok(Scope::Channel(channel)),
            (None, None, None) => Ok(Scope::AllStores),
        }
    }
}

/// What people write for "all stores".
const ALL: [&str; 7] = ["", "*", "all", "alle", "tous", "todos", "todas"];

/// What spreadsheets show for formulas that failed.
const ERRORS: [&str; 11] = [
    "#N/A", "#NV", "#REF!", "#BEZUG!", "#VALUE!", "#WERT!", "#DIV/0!", "#NAME?", "#NUM!", "#ZAHL!", "#NULL!",
];

/// Normalises spaces and accents, and removes control characters. A placeholder such as `n/a` becomes empty.
fn clean(text: &str) -> String {
    let text: String = plain_name(text).chars().filter(|c| !c.is_control()).collect();
    match NOTHING.contains(&text.to_lowercase().as_str()) {
        true => String::new(),
        false => text,
    }
}

/// True if the text is empty, a placeholder or an error of the spreadsheet.
pub fn is_blank(text: &str) -> bool {
    clean(text).is_empty() || ERRORS.contains(&text)
}

/// Placeholders that mean an empty cell.
const NOTHING: [&str; 4] = ["-", "–", "n/a", "null"];

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The code of a currency; `None` if the text is no currency. Empty for `$`, because many countries have a dollar.
fn currency(sign: &str) -> Option<String> {
    match sign.trim() {
        "" | "$" => Some(String::new()),
        "€" => Some("EUR".into()),
        "£" => Some("GBP".into()),
        code if code.len() == 3 && code.is_ascii() => Some(code.to_uppercase()),
        _ => None,
    }
}
