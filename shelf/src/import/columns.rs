//! Finds out what a table is about, and which of its columns is which field. Start with [`Columns::of`].

use rebound_text::error::FileError;
use rebound_text::{Row, loose_name};
use strsim::osa_distance;

use super::money;
use super::names::Names;
use super::vocabulary::{BESIDE_DAY, BESIDE_PRICE, HARMLESS, LINK, PICTURE, PRICE, has_name};
use super::words::{Field, Kind, PLANS, Plan, SCOPE_FIELDS, SIGNS};

/// A column's name needs at least this many letters to be recognised despite one wrong letter. Shorter names are too
/// similar to others.
const SIMILAR_MIN: usize = 6;

/// The columns of one table.
#[derive(Clone, Debug)]
pub struct Columns {
    pub kind: Kind,
    /// True if the columns identify the table's kind. False if `kind` is only the closest match.
    pub is_sure: bool,
    pub all: Vec<Column>,
    /// Names of columns that match a field just as well as the column that was chosen for the field.
    rivals: Vec<(Field, String)>,
}

/// A column of a file.
#[derive(Clone, Debug)]
pub struct Column {
    /// The column's name in the file.
    pub name: String,
    /// The unit in the name, such as `cm`; empty: none.
    pub unit: String,
    /// `None`: the column is ignored.
    pub field: Option<Field>,
    /// True if it is safe to ignore the column: it describes a product or a store, or the customer says so.
    pub is_harmless: bool,
}

impl Columns {
    /// Determines the table's kind and each column's field from a header row. `None` if no column is known.
    pub fn of(header: &Row<'_>, names: &Names) -> Option<Columns> {
        let headings: Vec<Heading> = header.cells().map(|cell| Heading::of(cell, names)).collect();
        // Most rows are not headers: reject them before the slow search for similar names.
        if !headings.iter().any(|heading| heading.is_known) {
            return None;
        }
        let tables = PLANS.each_ref().map(|plan| assign(&headings, plan));
        let table = |kind: Kind| tables.iter().find(|table| table.kind == kind);
        // A list of products may well have a column such as `Sale price`, which alone makes no price list.
        let is_product_list = table(Kind::Products).is_some_and(|table| table.has(&[Field::Name]))
            && table(Kind::Prices).is_some_and(|table| !table.has(&SCOPE_FIELDS))
            && !headings.iter().any(|heading| heading.is_plain_price());
        let sure = SIGNS.iter().find_map(|(kind, groups)| {
            let table = table(*kind).filter(|_| *kind != Kind::Prices || !is_product_list)?;
            let is_shown = groups.iter().all(|group| table.has(group));
            is_shown.then(|| Columns {
                is_sure: true,
                ..table.clone()
            })
        });
        sure.or_else(|| tables.iter().rev().max_by_key(|table| table.known()).cloned())
    }

    /// The columns of a table whose kind is given. They are sure if none that this kind needs is missing.
    pub fn of_kind(header: &Row<'_>, names: &Names, kind: Kind) -> Columns {
        let headings: Vec<Heading> = header.cells().map(|cell| Heading::of(cell, names)).collect();
        let plan = &PLANS[kind as usize];
        let columns = assign(&headings, plan);
        Columns {
            is_sure: plan.needed.iter().all(|group| columns.has(group)),
            ..columns
        }
    }

    /// The columns that are ignored although they may matter, with their positions.
    pub fn unknown(&self) -> impl Iterator<Item = (usize, &Column)> {
        let all = self.all.iter().enumerate();
        all.filter(|(_, column)| column.field.is_none() && !column.is_harmless)
    }

    /// The name of a field's column; empty if there is none.
    pub fn name(&self, field: Field) -> &str {
        self.position(field).map_or("", |at| &self.all[at].name)
    }

    /// Number of columns whose field is known.
    pub fn known(&self) -> usize {
        self.all.iter().filter(|column| column.field.is_some()).count()
    }

    /// The position of the column that has this field.
    pub fn position(&self, field: Field) -> Option<usize> {
        self.all.iter().position(|column| column.field == Some(field))
    }

    /// True if one of the fields has a column.
    pub fn has(&self, fields: &[Field]) -> bool {
        fields.iter().any(|field| self.position(*field).is_some())
    }

    /// The names of the columns that are ignored, in quotes.
    pub fn ignored(&self) -> Vec<String> {
        let ignored = self.all.iter().filter(|column| column.field.is_none());
        let named = ignored.filter(|column| !column.name.is_empty());
        named.map(|column| format!("`{}`", column.name)).collect()
    }

    /// Checks that no needed column is missing, and that it is clear which one is meant.
    ///
    /// # Errors
    ///
    /// If a column is missing, or if several may be meant. The error names the columns and what to do.
    pub fn check(&self, header: &Row<'_>) -> Result<(), FileError> {
        for group in PLANS[self.kind as usize].needed {
            let wanted = group[0].name();
            if !self.has(group) {
                let problem = format!(
                    "no column of this table of {} is known as `{wanted}`",
                    self.kind.name()
                );
                let fix = match self.ignored().as_slice() {
                    [] => format!("add the column `{wanted}`"),
                    columns => format!("rename {} to `{wanted}`, {MAP}", columns.join(" or ")),
                };
                return Err(header.error(wanted, problem, fix));
            }
            let used = group.iter().find(|field| self.position(**field).is_some());
            let rival = self.rivals.iter().find(|(field, _)| Some(field) == used);
            if let Some((field, rival)) = rival {
                let problem = format!("`{}` and `{rival}` may both be meant", self.name(*field));
                let fix = format!("rename the right column to `{}`, {MAP}", field.name());
                return Err(header.error(field.name(), problem, fix));
            }
        }
        Ok(())
    }
}

/// End of an error's advice. Instead of renaming a column, the user can add a table that maps columns to fields.
pub const MAP: &str = "or add a table with the columns `column` and `field` that says so";

/// The name of a column, prepared for comparing.
struct Heading {
    text: String,
    /// The normalised name: only its letters and digits, without accents.
    whole: String,
    /// The normalised name, like `whole`, but without the unit and without text in brackets.
    name: String,
    /// The name without words such as `effective`, and without words such as `promo` or `cents`.
    as_day: String,
    as_price: String,
    unit: String,
    /// True if the name belongs to a field of any kind of table, or is in the customer's own table of names.
    is_known: bool,
    /// The fields that the customer's own mapping table gives for this column; `None` means to ignore the column.
    named: Vec<Option<Field>>,
}

impl Heading {
    fn of(text: &str, names: &Names) -> Heading {
        // Drop text in brackets, because it only explains the column's name, as in `Name (as printed)`.
        let plain = text.split(['(', '[']).next().unwrap_or_default();
        let mut words = words(plain);
        // `Width in cm` ends with two such words.
        while words.len() > 1 && words.last().is_some_and(is_unit) {
            words.pop();
        }
        let without = |is_beside: &dyn Fn(&str) -> bool| -> String {
            let kept = words.iter().filter(|word| !is_beside(word));
            kept.map(|word| loose_name(word)).collect()
        };
        let as_day = without(&|word| has_name(BESIDE_DAY, &loose_name(word)));
        let as_price = without(&|word| {
            has_name(BESIDE_PRICE, &loose_name(word))
                || money::currency(word).is_some()
                || money::is_cents(word)
        });
        let unit = self::words(text).pop().filter(is_unit).unwrap_or_default();
        let (whole, name) = (loose_name(text), loose_name(&words.concat()));
        let name = as_picture(&name).unwrap_or(name);
        let named = names.get(text);
        let is_own = |field: &Field| field.name().replace('_', "") == whole;
        let mut fields = PLANS.iter().flat_map(|plan| plan.fields);
        let is_known =
            fields.any(|(field, groups)| is_own(field) || groups.iter().any(|names| has_name(names, &name)));
        Heading {
            is_known: is_known || !named.is_empty(),
            text: text.to_owned(),
            whole,
            name,
            as_day,
            as_price,
            unit: unit.to_lowercase().replace("percent", "%"),
            named,
        }
    }

    fn is_plain_price(&self) -> bool {
        has_name(PRICE, &self.name) || self.named.contains(&Some(Field::Price))
    }

    fn is_harmless(&self) -> bool {
        let describes = |plan: &Plan| {
            self.meanings(plan)
                .iter()
                .any(|(_, field)| !SCOPE_FIELDS.contains(field) && *field != Field::Rep)
        };
        !self.named.is_empty() && self.named.iter().all(Option::is_none)
            || has_name(HARMLESS, &self.name)
            || self.is_known
                && [Kind::Products, Kind::Stores]
                    .iter()
                    .any(|kind| describes(&PLANS[*kind as usize]))
    }

    /// The fields that this column may stand for in one kind of table (`plan`), each with a rank: 0 is the best.
    fn meanings(&self, plan: &Plan) -> Vec<(usize, Field)> {
        if !self.named.is_empty() {
            let fields = self.named.iter().flatten();
            let own = fields.filter(|named| plan.fields.iter().any(|(field, _)| field == *named));
            return own.map(|field| (0, *field)).collect();
        }
        let is_own = |field: &Field| field.name().replace('_', "") == self.whole;
        if let Some((field, _)) = plan.fields.iter().find(|(field, _)| is_own(field)) {
            return vec![(0, *field)];
        }
        let ranks = plan.fields.iter().filter_map(|(field, groups)| {
            let rank = |name| groups.iter().position(|names| has_name(names, name));
            let shorter = match field {
                _ if self.is_known => None,
                Field::From | Field::To => rank(&self.as_day),
                Field::Price | Field::MinPrice | Field::MaxPrice | Field::Tolerance => rank(&self.as_price),
                _ => None,
            };
            let rank = rank(&self.name).or(shorter.map(|rank| rank + groups.len()))?;
            Some((rank + 1, *field))
        });
        let ranks: Vec<(usize, Field)> = ranks.collect();
        if !ranks.is_empty() || self.is_known || self.name.chars().count() < SIMILAR_MIN {
            return ranks;
        }
        let is_similar = |groups: &[&str]| {
            let mut names = groups.iter().flat_map(|names| names.split(' '));
            names.any(|name| name.len().abs_diff(self.name.len()) <= 1 && osa_distance(name, &self.name) <= 1)
        };
        // `Store 7` and `Cluster A` are no slips of the pen, but columns of a matrix.
        let is_numbered = self.name.ends_with(|c: char| c.is_ascii_digit())
            || words(&self.text).last().is_some_and(|word| word.len() == 1);
        let is_axis = |field: &Field| SCOPE_FIELDS.contains(field) || *field == Field::Sku;
        let similar = plan
            .fields
            .iter()
            .find(|(field, groups)| is_similar(groups) && !(is_numbered && is_axis(field)));
        similar
            .map(|(field, _)| (usize::MAX, *field))
            .into_iter()
            .collect()
    }
}

/// The plain name of a column of pictures, such as `image` for `image2url`.
fn as_picture(name: &str) -> Option<String> {
    let name = name.replace(|c: char| c.is_ascii_digit(), "");
    let links = LINK.split(' ').chain([""]);
    let mut rests = links
        .flat_map(|link| [name.strip_suffix(link), name.strip_prefix(link)])
        .flatten();
    rests.find(|rest| has_name(PICTURE, rest)).map(str::to_owned)
}

fn words(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '%' && c != '€');
    words.filter(|word| !word.is_empty()).collect()
}

fn is_unit(word: &&str) -> bool {
    UNITS.contains(&word.to_lowercase().as_str())
}

/// Assigns the fields of one kind of table (`plan`) to columns, unambiguous columns first. For example, `Artikel` can
/// mean a product's name or number: it gets the name if an `Artikelnummer` column took the number, and the number if a
/// `Bezeichnung` column took the name.
fn assign(headings: &[Heading], plan: &Plan) -> Columns {
    let meanings: Vec<_> = headings.iter().map(|heading| heading.meanings(plan)).collect();
    let mut fields: Vec<Option<Field>> = vec![None; headings.len()];
    let mut rivals = Vec::new();
    for (field, _) in plan.fields {
        let ranks = meanings
            .iter()
            .enumerate()
            .filter_map(|(at, meanings)| match meanings.as_slice() {
                [(rank, only)] if only == field => Some((*rank, at)),
                _ => None,
            });
        let ranks: Vec<(usize, usize)> = ranks.collect();
        // Pictures are the one field that may have several columns.
        if *field == Field::Picture {
            ranks.iter().for_each(|(_, at)| fields[*at] = Some(*field));
            continue;
        }
        let Some((best, at)) = ranks.iter().min().copied() else {
            continue;
        };
        fields[at] = Some(*field);
        let equal = ranks.iter().filter(|(rank, other)| *rank == best && *other != at);
        rivals.extend(equal.map(|(_, other)| (*field, headings[*other].text.clone())));
    }
    for (at, meanings) in meanings
        .iter()
        .enumerate()
        .filter(|(_, meanings)| meanings.len() > 1)
    {
        let free = meanings.iter().find(|(_, field)| !fields.contains(&Some(*field)));
        fields[at] = free.map(|(_, field)| *field);
    }
    let columns = headings.iter().zip(fields).map(|(heading, field)| Column {
        name: heading.text.clone(),
        unit: heading.unit.clone(),
        field,
        is_harmless: heading.is_harmless(),
    });
    Columns {
        kind: plan.kind,
        is_sure: false,
        all: columns.collect(),
        rivals,
    }
}

/// Units in the names of columns.
const UNITS: [&str; 20] = [
    "mm", "cm", "m", "in", "inch", "inches", "zoll", "eur", "€", "usd", "chf", "gbp", "%", "percent", "g",
    "kg", "ml", "cl", "l", "oz",
];
