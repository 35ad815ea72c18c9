//! Finds out which stores a table of rules is for, where no known column says it. Start with [`find`].
//!
//! A rule that loses its scope applies to all stores. So whatever may narrow the rules is either understood, or becomes
//! a doubt.

use std::collections::BTreeSet;

use super::Notes;
use super::cells::{clean, is_all_stores, is_digits};
use super::columns::MAP;
use super::known::Known;
use super::table::{Content, Table};
use super::vocabulary::{ABOUT_DAYS, NOT_ON_TAG, announces_stores, has_word};
use super::words::{Field, Kind, SCOPE_FIELDS};
use crate::catalogue::Scope;

/// Maximum number of columns that a doubt names.
const NAMES_MAX: usize = 5;

/// Gives fields to columns by their cells, and returns the stores that the sheet's name stands for. `siblings` are the
/// names of the file's other sheets with this kind of list.
pub fn find(table: &mut Table<'_>, siblings: &[&str], known: &Known<'_>, notes: &mut Notes) -> Option<Scope> {
    let kind = table.columns.kind;
    match kind {
        Kind::Products | Kind::Stores => return None,
        Kind::Planograms => return known.named_by(&table.sheet.tab),
        _ => {}
    }
    let titles = table.titles();
    let has_days = table.columns.has(&[Field::From, Field::To]);
    if let Some(title) = titles
        .iter()
        .find(|title| !has_days && has_word(ABOUT_DAYS, title))
    {
        notes.doubt(format!("The rules hold on all days, whatever `{title}` says. To limit them, add the columns `from` and `to`."));
    }
    if kind.has_scope() {
        ignore_descriptions(table, known);
        name_by_cells(table, known, notes);
    }
    doubt_unknown_columns(table, notes);
    let tab = &table.sheet.tab;
    let in_header = table.matrix.iter().flat_map(|matrix| &matrix.columns);
    let in_header = in_header
        .into_iter()
        .any(|(_, field, _)| SCOPE_FIELDS.contains(field));
    if in_header {
        return None;
    }
    if let Some(scope) = known.named_by(tab).filter(|_| kind.has_scope()) {
        notes.remark(format!(
            "The sheet's name says that its rules are for {}.",
            scope.name()
        ));
        return Some(scope);
    }
    if table.columns.has(&SCOPE_FIELDS) || is_all_stores(tab) && !tab.is_empty() {
        return None;
    }
    let fix = if kind.has_scope() {
        "To narrow them, add a column `store`, `chain` or `store_group`."
    } else {
        "Targets cannot be narrowed."
    };
    let sibling = siblings.iter().find_map(|tab| known.mentioned_in(tab)?.field());
    let guess = known.mentioned_in(tab).or_else(|| Some(Scope::of(sibling?, tab)));
    if let Some(scope) = guess.filter(|_| kind.has_scope() && !siblings.is_empty()) {
        notes.doubt(format!(
            "The sheet's name was taken to mean that its rules are only for {}. If not, rename the sheet to `all`.",
            scope.name()
        ));
        return Some(scope);
    }
    let mut texts = [tab, table.sheet.stem()]
        .map(str::to_owned)
        .into_iter()
        .chain(titles.clone());
    if let Some(scope) = texts.find_map(|text| known.mentioned_in(&text)) {
        let name = scope.name();
        notes.doubt(format!(
            "The rules are for all stores, although a name or title mentions {name}. {fix}"
        ));
    } else if let Some(title) = titles.iter().find(|title| announces_stores(title)) {
        notes.doubt(format!(
            "The rules are for all stores, whatever `{title}` says. {fix}"
        ));
    } else if !siblings.is_empty() {
        notes.doubt(format!(
            "The rules are for all stores, because no store, chain or group is called `{tab}`. {fix}"
        ));
    }
    None
}

/// Ignores a column of regions or groups that no store has, if it only describes the rules: another column names their
/// stores, or all rows have the same value.
fn ignore_descriptions(table: &mut Table<'_>, known: &Known<'_>) {
    for field in [Field::SalesRegion, Field::StoreGroup] {
        let Some(at) = table.columns.position(field) else {
            continue;
        };
        let is_listed = table.values(at).any(|name| known.scope(field, name).is_some());
        let names: BTreeSet<String> = table.rows().flatten().map(|row| row.get(at).to_owned()).collect();
        let is_uniform = field == Field::SalesRegion && names.len() == 1;
        let is_described = is_uniform || table.columns.has(&[Field::Chain, Field::Channel]);
        if is_described && !is_listed && !known.has(field) && table.columns.name(field) != field.name() {
            table.columns.all[at].field = None;
        }
    }
}

/// Takes an unknown column for stores, chains or the like if most of its cells name one.
fn name_by_cells(table: &mut Table<'_>, known: &Known<'_>, notes: &mut Notes) {
    for at in unknown(table) {
        // Small numbers are in too many columns.
        let is_telling = |cell: &&str| !is_digits(cell) || cell.len() > 2;
        let found = table.values(at).filter(is_telling);
        let fields: Vec<Field> = found
            .filter_map(|cell| known.named_by(&clean(cell))?.field())
            .collect();
        let named = table.values(at).filter(|cell| !is_all_stores(cell)).count();
        if let Some(field) = fields
            .first()
            .filter(|field| 2 * fields.len() > named && !table.columns.has(&[**field]))
        {
            let column = &mut table.columns.all[at];
            column.field = Some(*field);
            notes.remark(format!(
                "The cells of `{}` show that it is the column `{}`.",
                column.name,
                field.name()
            ));
        }
    }
}

/// The positions of the columns that are ignored although they have cells that may narrow a rule.
pub fn unknown(table: &Table<'_>) -> Vec<usize> {
    let in_matrix = table.matrix.iter().flat_map(|matrix| &matrix.columns);
    let in_matrix: BTreeSet<usize> = in_matrix.map(|(at, ..)| *at).collect();
    // Costs in a price list narrow nothing. In another list, any amounts may show that it is a price list.
    let is_telling = |at: &usize| match table.content(*at) {
        Content::Empty => false,
        Content::Money => {
            table.columns.kind != Kind::Prices || !has_word(NOT_ON_TAG, &table.columns.all[*at].name)
        }
        _ => true,
    };
    let all = table.columns.unknown().map(|(at, _)| at);
    all.filter(|at| !in_matrix.contains(at))
        .filter(is_telling)
        .collect()
}

fn doubt_unknown_columns(table: &Table<'_>, notes: &mut Notes) {
    let name = |at: usize| match table.columns.all[at].name.as_str() {
        "" => format!("column {}", at + 1),
        name => format!("`{name}`"),
    };
    let all = unknown(table);
    let mut names: Vec<String> = all.iter().copied().take(NAMES_MAX).map(name).collect();
    names.extend((all.len() > NAMES_MAX).then(|| format!("{} more", all.len() - NAMES_MAX)));
    if !names.is_empty() {
        notes.doubt(format!(
            "Columns were ignored that may limit the {} to some stores or days: {}. Give them known names, {MAP}; there \
             you can also mark them as `ignored`.",
            table.columns.kind.name(),
            names.join(", "),
        ));
    }
}
