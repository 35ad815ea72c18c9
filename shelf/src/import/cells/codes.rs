//! Reads the numbers of products, stores and barcodes, in which each digit matters.

use jiff::civil::Date;
use rebound_text::error::FileError;
use rebound_text::narrow;

use super::{Cells, NOTHING, check_digit, has_check_digit, is_digits};
use crate::import::known::as_whole_number;
use crate::import::words::Field;

/// Maximum length of an identifier such as a SKU, in bytes.
const CODE_MAX: usize = 50;
/// Spreadsheets keep this many digits of a number.
const DIGITS_MAX: usize = 15;
/// How a long number ends once a spreadsheet has rounded it.
const ROUNDED_END: &str = "000000";
/// What people and programs write in place of a number, besides [`NOTHING`]: without spaces, brackets and a last point.
/// A brand may have such a name.
const NO_CODE: &str = "na n.a n/d n.d k.a n.v nan inf -inf infinity none nil \\n undefined unknown missing empty blank \
     notavailable notapplicable tba tbc tbd t.b.a t.b.c t.b.d #nv unbekannt keine fehlt inconnu vide desconocido enblanco";

impl Cells<'_> {
    /// Reads an identifier, such as a product or store number. It may have letters and leading zeros.
    pub fn code(&self, field: Field) -> Result<String, FileError> {
        self.as_code(field, &self.text(field)?)
    }

    pub(super) fn as_code(&self, field: Field, text: &str) -> Result<String, FileError> {
        let text = self.plain_code(field, text)?;
        if text.len() > CODE_MAX {
            return Err(self.error(
                field,
                "is too long",
                format!("write at most {CODE_MAX} characters"),
            ));
        }
        // Programs that read numbers as decimals write 4711 as `4711.0`.
        let whole = text.strip_suffix(".0").filter(|whole| is_digits(whole));
        Ok(whole.unwrap_or(&text).to_owned())
    }

    /// An identifier with ASCII digits. Refuses a placeholder, and what a spreadsheet has rounded or taken for a date.
    pub(super) fn plain_code(&self, field: Field, text: &str) -> Result<String, FileError> {
        if self.known.is_in_use(field, text) {
            return Ok(text.to_owned());
        }
        if self.lacks_number(field, text) {
            let problem = format!("`{text}` stands for a missing number");
            let fix = format!("write the number, or delete the row; if this is the number, write `'{text}`");
            return Err(self.error(field, problem, fix));
        }
        let text = narrow(text).into_owned();
        let scientific = text.split_once(['E', 'e']).filter(|(mantissa, exponent)| {
            let digits = mantissa.replace([',', '.'], "");
            let is_written = exponent.starts_with('+') || text.contains([',', '.']);
            is_digits(&digits) && is_digits(exponent.trim_start_matches('+')) && is_written
        });
        if let Some((mantissa, exponent)) = scientific {
            return all_digits(mantissa, exponent).ok_or_else(|| self.shortened(field, &text));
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
        Ok(text)
    }

    /// The number under a barcode, in its form with 8, 13 or 14 digits; empty: not given.
    pub fn gtin(&self) -> Result<String, FileError> {
        let text = self.text(Field::Gtin)?;
        if text.is_empty() || is_placeholder(&text) {
            return Ok(String::new());
        }
        let text = self.as_code(Field::Gtin, &text)?.replace([' ', '-'], "");
        let text = as_whole_number(&text).unwrap_or(text);
        let digits = text.trim_start_matches('0');
        if !text.is_empty() && !is_digits(&text) || digits.len() > 14 {
            let problem = format!("`{text}` is not the number of a barcode");
            return Err(self.error(Field::Gtin, problem, "write 8 to 14 digits, or nothing"));
        }
        // `6.41E+12` becomes 6410000000000 when its file is saved as a workbook.
        let is_round = digits.ends_with(ROUNDED_END) && digits.trim_end_matches('0').len() >= 3;
        if digits.len() >= 12 && is_round && !has_check_digit(digits) {
            return Err(self.shortened(Field::Gtin, &text));
        }
        let digits = match check_digit(digits) {
            Some(last) if self.conventions.lacks_check_digits => format!("{digits}{last}"),
            _ => digits.to_owned(),
        };
        Ok(match digits.len() {
            0 => String::new(),
            1..=8 => format!("{digits:0>8}"),
            length => format!("{digits:0>width$}", width = length.max(13)),
        })
    }

    /// The product's number in the list of products, whether the row names it by SKU, barcode or name. If the list
    /// lacks the product: the row's SKU, or its barcode number if it has no SKU.
    pub fn product(&self) -> Result<String, FileError> {
        let (sku, gtin) = (self.text(Field::Sku)?, self.gtin()?);
        match (self.known.product(&sku), self.known.product_with_barcode(&gtin)) {
            (Some(by_sku), Some(by_gtin)) if by_sku != by_gtin => {
                let problem =
                    format!("`{sku}` is product {by_sku}, but the barcode is that of product {by_gtin}");
                let fix =
                    "correct one of them, or mark the column with a retailer's own numbers as `ignored`";
                Err(self.error(Field::Sku, problem, fix))
            }
            (Some(listed), _) | (None, Some(listed)) => Ok(listed.to_owned()),
            (None, None) if (sku.is_empty() || self.lacks_number(Field::Sku, &sku)) && !gtin.is_empty() => {
                Ok(self.known.product(&gtin).map_or(gtin, str::to_owned))
            }
            (None, None) => self.as_code(Field::Sku, &self.needed(Field::Sku)?),
        }
    }

    /// True if the row has something like `n/a` in place of this number.
    pub fn has_placeholder(&self, field: Field) -> bool {
        self.lacks_number(field, self.raw(field))
    }

    /// True for a placeholder, unless it is in use or has an apostrophe before it: `NA` may be the store in Naples.
    fn lacks_number(&self, field: Field, text: &str) -> bool {
        let is_quoted = |at| self.row.get(at).starts_with('\'');
        is_placeholder(text)
            && !self.known.is_in_use(field, text)
            && !self.columns.position(field).is_some_and(is_quoted)
    }

    fn shortened(&self, field: Field, text: &str) -> FileError {
        let problem = format!("`{text}` is a number that a spreadsheet has shortened");
        let fix = "format the column as text or as a number without decimals, and enter the whole number";
        self.error(field, problem, fix)
    }
}

/// True for a text that says that there is no number: `n/a`, `NaN`, `???`, or a spreadsheet's error in any language.
pub fn is_placeholder(text: &str) -> bool {
    // LibreOffice numbers its errors.
    if text.is_empty() || text.contains(|c: char| ('1'..='9').contains(&c)) {
        return text.strip_prefix("Err:").is_some_and(is_digits);
    }
    let text = narrow(text).to_lowercase().replace(char::is_whitespace, "");
    let bare = text.trim_matches(['(', ')', '[', ']', '<', '>', '.']);
    bare.chars().all(|c| "-–—−_.…?#/".contains(c))
        || text.starts_with('#') && text.contains(['/', '!', '?'])
        || NO_CODE
            .split(' ')
            .chain(NOTHING)
            .any(|word| word == bare || word == text)
}

/// The digits of a number such as `1.001E+03`, if it shows them all.
fn all_digits(mantissa: &str, exponent: &str) -> Option<String> {
    let (whole, fraction) = mantissa.split_once([',', '.']).unwrap_or((mantissa, ""));
    let (shown, rest) = fraction.split_at_checked(exponent.parse().ok()?)?;
    let digits = [whole, shown].concat();
    let is_whole = is_digits(&digits) && rest.bytes().all(|digit| digit == b'0');
    (is_whole && digits.len() <= DIGITS_MAX && !digits.ends_with(ROUNDED_END)).then_some(digits)
}
