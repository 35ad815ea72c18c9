//! Recognises rows that are no data: totals, lines of dashes and repeated headers. Start with [`is_noise`].

use rebound_text::{Row, loose_name};

use super::columns::Columns;
use super::known::Known;
use super::money::Amount;
use super::vocabulary::{TOTAL, has_name, words};
use super::words::{Field, Kind, PRODUCT_FIELDS};

/// A label of a total has at most this many bytes.
const LABEL_MAX: usize = 80;

/// True for `Grand Total`, `Tesco Total`, `Summe Nord` and the like. Some brands and products have such names too.
pub fn is_total(text: &str) -> bool {
    let is_word = |word: Option<String>| word.is_some_and(|word| has_name(TOTAL, &word));
    text.len() <= LABEL_MAX
        && has_letters(text)
        && (is_word(words(text).next()) || is_word(words(text).last()) || is_bare_total(text))
}

fn is_bare_total(text: &str) -> bool {
    has_name(TOTAL, &loose_name(text))
}

fn has_letters(text: &str) -> bool {
    text.contains(char::is_alphabetic) && Amount::of(text).is_none()
}

/// True for a line of dashes, and for a total without further cells. Such rows may be shorter than the header.
pub fn is_footer(row: &Row<'_>) -> bool {
    is_dashes(row) || row.width() == 1 && is_total(row.get(0))
}

fn is_dashes(row: &Row<'_>) -> bool {
    row.cells().all(|cell| cell.chars().all(|c| "-=_+: ".contains(c)))
}

/// The fields that say what a row of this table is about.
pub fn subject(columns: &Columns) -> &'static [Field] {
    match columns.kind {
        Kind::Targets if columns.has(&[Field::Brand]) => &[Field::Brand],
        Kind::Targets => &[Field::Category],
        _ if columns.has(&PRODUCT_FIELDS) => &PRODUCT_FIELDS,
        _ if columns.has(&[Field::Store]) => &[Field::Store],
        _ => &[
            Field::Chain,
            Field::Channel,
            Field::SalesRegion,
            Field::StoreGroup,
            Field::Brand,
        ],
    }
}

/// True if a row is a total, a line of dashes or the `header` again.
pub fn is_noise(row: &Row<'_>, header: &Row<'_>, columns: &Columns, known: &Known<'_>) -> bool {
    let mut read = (0..columns.all.len()).filter(|at| columns.all[*at].field.is_some());
    if is_dashes(row) || read.all(|at| row.get(at) == header.get(at)) {
        return true;
    }
    let subjects = subject(columns)
        .iter()
        .filter_map(|field| columns.position(*field));
    let Some(subject) = subjects.map(|at| row.get(at)).find(|cell| !cell.is_empty()) else {
        return row.cells().any(is_total);
    };
    let is_listed = || {
        known.product(subject).is_some()
            || known.named_by(subject).is_some()
            || known.spelling(Field::Brand, subject).is_some()
    };
    // A store `Total Leeds` has a name or a chain beside it, and a total has only numbers.
    let is_alone = || row.cells().filter(|cell| has_letters(cell)).all(is_total);
    let is_sum = || is_alone() || is_bare_total(subject) && columns.kind != Kind::Stores;
    // A spreadsheet may have added up the products' numbers too.
    let is_label = |cell: &str| is_bare_total(cell) && known.named_by(cell).is_none();
    let has_label = columns.kind.has_scope() && is_label(row.get(0)) && is_alone();
    (has_label || is_total(subject) && is_sum()) && !is_listed()
}
