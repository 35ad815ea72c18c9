//! Tables with one column for each store or product, and a mark or number where the two meet. Start with
//! [`Matrix::find`].

use rebound_text::error::FileError;

use super::cells::{Cells, clean, unquoted, yes_or_no};
use super::columns::Columns;
use super::known::{Known, is_year};
use super::names::Names;
use super::noise::is_total;
use super::table::{Content, Table};
use super::vocabulary::announces_stores;
use super::words::{Field, Kind, PRODUCT_FIELDS, SCOPE_FIELDS};

/// What the rows or the columns of a matrix stand for.
#[derive(Clone, Copy, PartialEq)]
pub enum Axis {
    Products,
    Stores,
    Brands,
    Categories,
}

/// The axes of the rows and of the columns, and the list that such a matrix is. A must-stock matrix with prices in its
/// cells is a price list.
const SHAPES: [(Axis, Axis, Kind); 6] = [
    (Axis::Products, Axis::Stores, Kind::MustStock),
    (Axis::Stores, Axis::Products, Kind::MustStock),
    (Axis::Stores, Axis::Brands, Kind::Displays),
    (Axis::Brands, Axis::Stores, Kind::Displays),
    (Axis::Categories, Axis::Brands, Kind::Targets),
    (Axis::Brands, Axis::Categories, Kind::Targets),
];

impl Axis {
    fn fields(self) -> &'static [Field] {
        match self {
            Axis::Products => &PRODUCT_FIELDS,
            Axis::Stores => &SCOPE_FIELDS,
            Axis::Brands => &[Field::Brand],
            Axis::Categories => &[Field::Category],
        }
    }

    /// What a text names on this axis, as the cell of an ordinary table would say it.
    fn find(self, text: &str, known: &Known<'_>) -> Option<(Field, String)> {
        let (text, field) = (clean(unquoted(text)), self.fields()[0]);
        let name = match self {
            Axis::Stores => {
                let scope = known.mentioned_in(&text)?;
                return Some((scope.field()?, scope.name().to_owned()));
            }
            // As in `4711 Kefir` and `Kefir (4711)`.
            Axis::Products => known.product(&text).or_else(|| {
                let mut ends = [
                    text.split(' ').next()?,
                    text.rsplit('(').next()?.trim_end_matches(')'),
                ]
                .into_iter();
                ends.find_map(|number| {
                    known
                        .product(number)
                        .filter(|_| number.contains(|c: char| c.is_ascii_digit()))
                })
            }),
            Axis::Brands | Axis::Categories => known.spelling(field, &text),
        };
        Some((field, name?.to_owned()))
    }

    /// True if the text names something on any axis.
    pub fn is_on_any(text: &str, known: &Known<'_>) -> bool {
        let axes = [Axis::Products, Axis::Stores, Axis::Brands, Axis::Categories];
        axes.iter().any(|axis| axis.find(text, known).is_some())
    }
}

/// The columns of a matrix that hold its values.
pub struct Matrix {
    /// The field that the cells fill.
    pub value: Field,
    /// Each column's position, and the field and value that its name stands for.
    pub columns: Vec<(usize, Field, String)>,
}

impl Matrix {
    /// The matrix in a table, and the table's other columns. `chosen` is the kind that the user has given.
    pub fn find(
        table: &Table<'_>,
        names: &Names,
        known: &Known<'_>,
        chosen: Option<Kind>,
    ) -> Option<(Columns, Matrix)> {
        // Planograms have many columns of numbers, but never one for each store.
        if table.columns.is_sure && table.columns.kind == Kind::Planograms {
            return None;
        }
        table.columns.unknown().next()?;
        let mut shapes = SHAPES.into_iter().filter(|(.., kind)| {
            chosen.is_none_or(|chosen| chosen == *kind || (chosen, *kind) == (Kind::Prices, Kind::MustStock))
        });
        shapes.find_map(|(down, across, kind)| {
            let has_products = Columns::of_kind(&table.header, names, Kind::MustStock).has(&PRODUCT_FIELDS);
            let mut columns = Columns::of_kind(&table.header, names, kind);
            if columns.has(across.fields()) || has_products && down != Axis::Products {
                return None;
            }
            let cells = value_columns(table, across, kind, known, chosen)?;
            let has_money = cells.iter().any(|(at, ..)| table.content(*at) == Content::Money);
            if chosen == Some(Kind::Prices) || chosen.is_none() && kind == Kind::MustStock && has_money {
                columns = Columns::of_kind(&table.header, names, Kind::Prices);
            }
            if !columns.has(down.fields()) {
                let (at, field) = key_column(table, down, known)?;
                columns.all[at].field = Some(field);
            }
            columns.is_sure = true;
            let mut matrix = Matrix {
                value: match columns.kind {
                    Kind::Prices => Field::Price,
                    Kind::Displays => Field::Displays,
                    Kind::Targets => Field::FacingShare,
                    _ => Field::MinFacings,
                },
                columns: cells,
            };
            // A plain column of prices beside those of the chains is for all other stores.
            let plain = columns.position(Field::Price).filter(|_| across == Axis::Stores);
            matrix
                .columns
                .extend(plain.map(|at| (at, Field::Store, String::new())));
            Some((columns, matrix))
        })
    }

    /// Says how the matrix was read.
    pub fn remark(&self) -> String {
        let (count, field) = (self.columns.len(), self.columns[0].1.name());
        format!(
            "This is a matrix of {count} columns, one for each `{field}`. A number in a cell is the `{}`.",
            self.value.name()
        )
    }

    /// The value that a cell gives to the field [`Matrix::value`]. Empty: a mere mark, so the field keeps what the row
    /// says. `None`: the cell asks for nothing.
    pub fn read<'t>(&self, cells: &Cells<'_>, text: &'t str) -> Result<Option<&'t str>, FileError> {
        let mark = clean(&rebound_text::narrow(unquoted(text))).to_lowercase();
        let is_count = Content::of(&mark) == Content::Count;
        match (self.value, yes_or_no(&mark)) {
            _ if mark.is_empty() => Ok(None),
            (Field::Price | Field::FacingShare, _) => Ok(Some(text)),
            (Field::Displays, _) if is_count => Ok(Some(text)),
            (_, Some(false)) => Ok(None),
            // `o` is yes in French, and "optional" in many lists.
            (Field::Displays, Some(true)) if mark != "o" => Ok(Some("1")),
            (_, Some(true)) if mark != "o" => Ok(Some("")),
            _ if is_count => Ok(Some(text)),
            _ => {
                let problem = format!("`{text}` is neither a mark nor a small number");
                Err(cells.error(self.value, problem, "write x or a number, or empty the cell"))
            }
        }
    }
}

/// The columns whose names are on the axis, and those beside them that look the same. `None` if there are none.
fn value_columns(
    table: &Table<'_>,
    axis: Axis,
    kind: Kind,
    known: &Known<'_>,
    chosen: Option<Kind>,
) -> Option<Vec<(usize, Field, String)>> {
    let (mut listed, mut unlisted) = (Vec::new(), Vec::new());
    for (at, column) in table.columns.unknown() {
        let (content, name) = (table.content(at), clean(unquoted(&column.name)));
        match axis.find(&name, known) {
            // A column `Tesco` may also hold that retailer's own product numbers.
            Some(_) if content == Content::Number && kind != Kind::Targets && chosen.is_none() => {}
            Some((field, name)) => listed.push((at, field, name)),
            None if name.is_empty() || is_total(&name) || content == Content::Text => {}
            None => unlisted.push((at, axis.fields()[0], name)),
        }
    }
    let is_money = |at: usize| table.content(at) == Content::Money;
    if let Some((first, field, name)) = listed.first() {
        // A single column such as `Online` or `Large pack` may just describe the rows.
        let is_exact = axis != Axis::Stores || known.named_by(&table.columns.all[*first].name).is_some();
        let is_telling = match table.content(*first) {
            Content::Empty | Content::Text => false,
            Content::Money => true,
            _ => is_exact || is_numbered(name),
        };
        if listed.len() == 1 && !is_telling {
            return None;
        }
        let is_alike = |at: usize, other: &str| {
            (at > *first || is_numbered(other))
                && is_numbered(other) == is_numbered(name)
                && is_money(at) == is_money(*first)
        };
        unlisted.retain(|(at, _, other)| {
            is_alike(*at, other) && (chosen.is_some() || table.content(*at) != Content::Number)
        });
        unlisted.iter_mut().for_each(|(_, unknown, _)| *unknown = *field);
    } else {
        // Without the list of stores or products, only numbers above marks show a matrix.
        let is_marked = |at: usize, name: &str| match table.content(at) {
            Content::Mark | Content::Empty => true,
            Content::Count => !is_year(name),
            _ => false,
        };
        let is_asked_for = chosen.is_some() && !table.columns.has(&[Field::Price, Field::MinFacings]);
        unlisted.retain(|(at, _, name)| is_asked_for || is_numbered(name) && is_marked(*at, name));
        let has_values = unlisted
            .iter()
            .any(|(at, ..)| table.content(*at) != Content::Empty);
        let is_most = 2 * unlisted.len() >= table.columns.unknown().count();
        if kind != Kind::MustStock || unlisted.len() < 2 || !has_values || !is_most {
            return None;
        }
    }
    listed.extend(unlisted);
    listed.sort();
    Some(listed)
}

/// True for `0101`, `S0101` and `Store 7`, but not for `Vitamin B2`.
fn is_numbered(name: &str) -> bool {
    let digits = name.chars().filter(char::is_ascii_digit).count();
    let letters = name.chars().filter(|c| c.is_alphabetic()).count();
    digits > 0
        && (digits >= letters || announces_stores(name) || name.starts_with(|c: char| c.is_ascii_digit()))
}

/// The first column whose cells are mostly on the axis, for a matrix whose corner has no known name.
fn key_column(table: &Table<'_>, axis: Axis, known: &Known<'_>) -> Option<(usize, Field)> {
    (0..table.header.width().min(3)).find_map(|at| {
        let found: Vec<_> = table
            .values(at)
            .filter_map(|cell| axis.find(cell, known))
            .collect();
        let (field, _) = found.first()?;
        (2 * found.len() > table.values(at).count()).then_some((at, *field))
    })
}
