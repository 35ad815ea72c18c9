//! Fills the cells that a pivot table leaves empty because they repeat the cell above. Start with [`Pivot::of`].
//!
//! An empty store also means "all stores". Only the table's shape tells the two apart, and not always: then the import
//! says what it has assumed.

use std::collections::BTreeSet;

use rebound_text::Row;

use super::noise::{is_total, subject};
use super::table::Table;
use super::words::{Field, Kind, PRODUCT_FIELDS, SCOPE_FIELDS};
use super::{EmptyCells, Notes};

/// The columns whose empty cells repeat the cell above, from left to right, each with its last value.
#[derive(Default)]
pub struct Pivot {
    labels: Vec<(usize, Field, String)>,
    /// The lines that have only labels, as a heading for the rows below.
    headings: BTreeSet<u64>,
}

/// How the first column with empty cells is filled.
#[derive(Default)]
struct Shape {
    /// How many rows have a label, and how many have none.
    named: usize,
    empty: usize,
    /// True if a row without a label stands between two with one.
    has_gap: bool,
    /// True if rows without a label are about the same thing, so that they cannot all be for all stores.
    has_repeats: bool,
    headings: BTreeSet<u64>,
}

impl Pivot {
    /// `chosen` is what the user has said about empty cells.
    pub fn of(table: &Table<'_>, chosen: Option<EmptyCells>, notes: &mut Notes) -> Pivot {
        let labels = labels(table);
        let Some((first, field, _)) = labels.first().filter(|_| chosen != Some(EmptyCells::Empty)) else {
            return Pivot::default();
        };
        let (kind, name) = (table.columns.kind, &table.columns.all[*first].name);
        let is_scope = kind.has_scope() && SCOPE_FIELDS.contains(field);
        // These lists need each label, so an empty cell can mean nothing else.
        let is_needed = matches!(kind, Kind::Planograms | Kind::Targets);
        let is_certain = is_needed || chosen == Some(EmptyCells::Above);
        let Some(shape) = shape(table, &labels).or_else(|| is_certain.then(Shape::default)) else {
            return Pivot::default();
        };
        let filled = format!("Empty cells of `{name}` were filled from above, as in a pivot table.");
        if let Some(line) = shape.headings.first() {
            notes.doubt(format!(
                "{filled} Rows that have only a label, as in line {line}, were taken for headings."
            ));
        } else if is_certain || is_scope && shape.has_repeats {
            notes.remark(filled);
        } else if PRODUCT_FIELDS.contains(field) || shape.has_gap && (is_scope || shape.empty > shape.named) {
            let meaning = if is_scope {
                "mean all stores"
            } else {
                "are meant to be empty"
            };
            notes.doubt(format!("{filled} If they {meaning}, add `--empty-cells empty`."));
        } else {
            if is_scope {
                notes.doubt(format!(
                    "Rows with an empty `{name}` are not limited by it. If they repeat the cell above, add \
                     `--empty-cells above`."
                ));
            }
            return Pivot::default();
        }
        Pivot {
            labels,
            headings: shape.headings,
        }
    }

    /// The values of a row's empty labels, up to the first label that it has. `None`: the row is only a heading.
    pub fn fill(&mut self, row: &Row<'_>) -> Option<Vec<(Field, &str)>> {
        let empty = self
            .labels
            .iter()
            .take_while(|(at, ..)| row.get(*at).is_empty())
            .count();
        for (at, _, last) in &mut self.labels[empty..] {
            row.get(*at).clone_into(last);
        }
        let filled = self.labels[..empty]
            .iter()
            .map(|(_, field, last)| (*field, last.as_str()));
        (!self.headings.contains(&row.line)).then(|| filled.collect())
    }
}

fn rows<'a>(table: &Table<'a>) -> impl Iterator<Item = Row<'a>> {
    let (header, subject) = (table.header.clone(), subject(&table.columns));
    let subject: Vec<usize> = subject
        .iter()
        .filter_map(|field| table.columns.position(*field))
        .collect();
    table.rows().flatten().filter(move |row| {
        let mut subjects = subject
            .iter()
            .map(|at| row.get(*at))
            .filter(|cell| !cell.is_empty());
        let is_sum = subjects
            .next()
            .map_or_else(|| row.cells().any(is_total), is_total);
        !is_sum && !row.cells().eq(header.cells())
    })
}

/// The columns that may group rows, and have a value in the first row and none in some other. There are none if the
/// first row lacks a label that others have, because a pivot table begins with all of them.
fn labels(table: &Table<'_>) -> Vec<(usize, Field, String)> {
    use Field::*;
    let columns = &table.columns;
    let subject = subject(columns)
        .iter()
        .filter_map(|field| columns.position(*field))
        .min();
    let may_group = |at: usize, field: Field| {
        let is_left = Some(at) < subject;
        match columns.kind {
            Kind::Products => is_left && matches!(field, Category | Manufacturer | Brand),
            Kind::Stores => is_left && SCOPE_FIELDS.contains(&field),
            Kind::Targets => field == Category,
            Kind::Planograms => {
                matches!(field, Planogram | Bay | Shelf) || field == Store && !columns.has(&[Planogram])
            }
            Kind::MustStock | Kind::Prices | Kind::Displays => {
                let is_only_number = PRODUCT_FIELDS.map(|field| columns.has(&[field])) != [true; 2];
                let groups_stores = PRODUCT_FIELDS.contains(&field)
                    && at == 0
                    && is_only_number
                    && columns.has(&SCOPE_FIELDS);
                groups_stores
                    || SCOPE_FIELDS.contains(&field)
                    || is_left && at > 0 && matches!(field, From | To)
            }
        }
    };
    let fields = columns.all.iter().enumerate();
    let fields = fields.filter_map(|(at, column)| Some((at, column.field?)));
    let candidates: Vec<(usize, Field)> = fields.filter(|(at, field)| may_group(*at, *field)).collect();
    let is_day = |field: &Field| matches!(field, From | To);
    let Some(first) = rows(table).next().filter(|_| !candidates.is_empty()) else {
        return Vec::new();
    };
    let mut varying = BTreeSet::new();
    for row in rows(table) {
        let differs = |(at, _): &&(usize, Field)| row.get(*at).is_empty() != first.get(*at).is_empty();
        varying.extend(candidates.iter().filter(differs).copied());
    }
    let is_late = |(at, field): &(usize, Field)| first.get(*at).is_empty() && !is_day(field);
    if varying.iter().any(is_late) {
        return Vec::new();
    }
    let labels = varying.into_iter().skip_while(|(_, field)| is_day(field));
    labels.map(|(at, field)| (at, field, String::new())).collect()
}

/// `None` if the table cannot be a pivot table.
fn shape(table: &Table<'_>, labels: &[(usize, Field, String)]) -> Option<Shape> {
    let columns = &table.columns;
    let (first, field, _) = labels.first()?;
    let positions = |fields: &[Field]| -> Vec<usize> {
        let at = fields.iter().filter_map(|field| columns.position(*field));
        at.filter(|at| at != first).collect()
    };
    let (subject, scope) = (positions(subject(columns)), positions(&SCOPE_FIELDS));
    let mut about = [
        subject.clone(),
        scope.clone(),
        positions(&[Field::From, Field::To, Field::Brand]),
    ]
    .concat();
    about.dedup();
    let mut shape = Shape::default();
    let (mut label, mut heading) = (String::new(), None);
    let (mut in_group, mut unlabelled) = (BTreeSet::new(), BTreeSet::new());
    for row in rows(table) {
        let cells = |positions: &[usize]| -> Vec<String> {
            positions.iter().map(|at| row.get(*at).to_owned()).collect()
        };
        let is_empty = |positions: &[usize]| positions.iter().all(|at| row.get(*at).is_empty());
        if row.get(*first).is_empty() {
            // A row that names a chain and no store is for that chain.
            let is_wider = *field == Field::Store && !is_empty(&scope);
            let has_inner_label = labels.len() > 1;
            if is_wider || !in_group.insert(cells(&about)) && !has_inner_label {
                return None;
            }
            shape.empty += 1;
            shape.has_repeats |= !unlabelled.insert(cells(&about));
            shape.headings.extend(heading.take());
        } else if row.get(*first) == label {
            return None;
        } else {
            row.get(*first).clone_into(&mut label);
            shape.named += 1;
            shape.has_gap |= shape.empty > 0;
            in_group = BTreeSet::from([cells(&about)]);
            heading = (!subject.is_empty() && is_empty(&subject)).then_some(row.line);
        }
    }
    Some(shape)
}
