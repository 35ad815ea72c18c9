//! The tables of facts and their columns. Files name their columns, so a column can be added: older files read as if
//! it were empty.

use rebound_shelf::visit::SceneKind;

/// What a column holds. In a file each cell is a whole number, and 0 is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An index into the file's words.
    Text,
    Count,
    /// A count that may be unknown: one more than the count.
    MaybeCount,
    Flag,
    /// A number that may be unknown: one more than the number times this scale.
    Scaled(u32),
}

/// The scale of prices.
pub(crate) const HUNDREDTHS: u32 = 100;
/// The scale of scores and targets.
pub(crate) const WHOLE: u32 = 10_000;

/// The words with which every file begins, so that scans can compare numbers.
pub(crate) const FIRST_WORDS: [&str; 8] = [
    "",
    "present",
    "missing",
    "not-checked",
    "not-seen",
    "done",
    "not-possible",
    "wrong",
];
pub(crate) const PRESENT: u64 = 1;
pub(crate) const MISSING: u64 = 2;
pub(crate) const NOT_CHECKED: u64 = 3;
pub(crate) const VERDICTS: [u64; 3] = [5, 6, 7];

/// What a cell of text means. Files from before scenes have only main shelves.
pub(crate) fn meaning<'a>(column: &str, word: &'a str) -> &'a str {
    match (column, word) {
        ("scene", "") => SceneKind::Main.name(),
        ("kind", "") => "display",
        _ => word,
    }
}

/// A table of facts. Each row belongs to a visit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Table {
    /// One row for each visit.
    Visits,
    /// Each product that the visit saw or looked for.
    Products,
    /// The facings of each brand in each category and scene. The rows of such a section are adjacent.
    Shares,
    /// The displays of each brand, and each promotional material.
    Displays,
    /// Each action and gap, with the rep's answer.
    Actions,
    /// Each answer of the rep, also to questions and to requests for photos.
    Answers,
}

impl Table {
    /// All tables.
    pub const ALL: [Table; 6] = [
        Table::Visits,
        Table::Products,
        Table::Shares,
        Table::Displays,
        Table::Actions,
        Table::Answers,
    ];

    /// The table's name in files and exports.
    pub fn name(self) -> &'static str {
        ["visits", "products", "shares", "displays", "actions", "answers"][self as usize]
    }

    pub(crate) fn columns(self) -> &'static [(&'static str, Kind)] {
        use Kind::{Count, Flag, MaybeCount, Scaled, Text};
        match self {
            Table::Visits => &[
                ("visit", Text),
                ("store", Text),
                ("store_name", Text),
                ("region", Text),
                ("chain", Text),
                ("channel", Text),
                ("rep", Text),
                ("sequence", Count),
                ("revision", Count),
                ("catalogue", Count),
                ("complete", Flag),
                ("score", Scaled(WHOLE)),
                ("facings_as_planned", Count),
                ("facings_planned", Count),
                ("displays_found", Count),
                ("displays_agreed", Count),
                ("products_found", MaybeCount),
                ("products_open", MaybeCount),
                ("products_missing", MaybeCount),
                ("products_due", MaybeCount),
                ("unanswered", MaybeCount),
                ("score_at_least", Scaled(WHOLE)),
                ("spot_check", Flag),
                ("products_on_word", MaybeCount),
                ("score_on_photos", Scaled(WHOLE)),
                ("facings_open", MaybeCount),
                ("displays_due", MaybeCount),
                ("displays_open", MaybeCount),
                ("displays_on_word", MaybeCount),
                ("score_at_most", Scaled(WHOLE)),
            ],
            Table::Products => &[
                ("product", Text),
                ("product_name", Text),
                ("brand", Text),
                ("category", Text),
                ("own", Flag),
                ("must_stock", Flag),
                ("status", Text),
                ("facings", Count),
                ("price", Scaled(HUNDREDTHS)),
                ("agreed_price", Scaled(HUNDREDTHS)),
                ("price_ok", Flag),
                ("currency", Text),
                ("offer", Flag),
                ("in_doubt", Flag),
                ("display_facings", Count),
                ("cooler_facings", Count),
                ("on_word", Flag),
                ("price_unread", Flag),
            ],
            Table::Shares => &[
                ("category", Text),
                ("brand", Text),
                ("own", Flag),
                ("facings", Count),
                ("category_facings", Count),
                ("target", Scaled(WHOLE)),
                ("uncertain", Flag),
                ("scene", Text),
                ("doubtful", MaybeCount),
                ("series", Count),
            ],
            Table::Displays => &[
                ("brand", Text),
                ("agreed", Count),
                ("found", Count),
                ("checked", Flag),
                ("own", Flag),
                ("kind", Text),
                ("material", Text),
                ("on_word", Count),
            ],
            Table::Actions => &[
                ("product", Text),
                ("product_name", Text),
                ("brand", Text),
                ("category", Text),
                ("own", Flag),
                ("task", Text),
                ("answer", Text),
            ],
            Table::Answers => &[
                ("task", Text),
                ("product", Text),
                ("product_name", Text),
                ("subject", Text),
                ("answer", Text),
            ],
        }
    }
}

/// A value on its way into a file.
#[derive(Clone, Copy)]
pub(crate) enum Cell<'a> {
    Text(&'a str),
    Number(u64),
}

impl Cell<'_> {
    pub fn of(number: impl Into<u64>) -> Self {
        Cell::Number(number.into())
    }

    /// A cell of [`Kind::MaybeCount`], or one of [`Kind::Scaled`] from a number that is scaled already.
    pub fn scaled(number: Option<u32>) -> Self {
        Cell::Number(number.map_or(0, |number| u64::from(number) + 1))
    }

    pub fn fraction(fraction: Option<f64>) -> Self {
        Cell::scaled(fraction.map(|fraction| (fraction * f64::from(WHOLE)).round() as u32))
    }
}
