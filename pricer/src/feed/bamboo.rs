//! Traces of the Bamboo project: machines that joined or left an autoscaling group, with one line
//! `milliseconds,add|remove,node` for each event.

use std::collections::BTreeMap;

use rebound_text::{Row, Table};

use super::Capacity;
use crate::error::FileError;
use crate::money::sanitised;

enum Change {
    Add,
    Remove,
}

fn change(row: &Row<'_>) -> Option<Change> {
    match row.get(1).to_ascii_lowercase().as_str() {
        "add" => Some(Change::Add),
        "remove" => Some(Change::Remove),
        _ => None,
    }
}

fn milliseconds(row: &Row<'_>) -> Result<Option<u64>, FileError> {
    Ok(row.number(0, "ms")?.parse().ok())
}

/// The rows of a Bamboo trace; `None` if the text is something else.
pub fn find<'a>(file: &'a str, text: &'a str) -> Option<impl Iterator<Item = Result<Row<'a>, FileError>>> {
    Table::without_header(file, text, |row| {
        milliseconds(row).is_ok_and(|ms| ms.is_some()) && change(row).is_some()
    })
}

/// Reads a Bamboo trace. Lifetimes of machines are exact, since each line names its node.
///
/// # Errors
///
/// The first error in the file.
pub fn capacity(file: &str, text: &str) -> Result<Capacity, FileError> {
    let mut changes: Vec<(u64, i64)> = Vec::new();
    let mut up: BTreeMap<String, u64> = BTreeMap::new();
    let mut lives = Vec::new();
    for row in find(file, text).into_iter().flatten() {
        let row = row?;
        let bad = |field: &str, problem: String, fix: &str| row.error(field, problem, fix);
        let at = milliseconds(&row)?.and_then(|at| at.checked_mul(1_000));
        let at = at.ok_or_else(|| {
            let problem = format!("`{}` is not a number", sanitised(row.get(0)));
            bad("ms", problem, "write milliseconds, such as 480000")
        })?;
        if changes.last().is_some_and(|(last, _)| *last > at) {
            return Err(bad("ms", "goes back in time".into(), "sort the lines by time"));
        }
        let node = row.get(2);
        if node.is_empty() {
            return Err(bad("node", "is missing".into(), "write ms,add|remove,node"));
        }
        match change(&row) {
            Some(Change::Add) => {
                if up.insert(node.to_owned(), at).is_some() {
                    let problem = format!("{} is there already", sanitised(node));
                    return Err(bad("node", problem, "a node is added once before it is removed"));
                }
                changes.push((at, 1));
            }
            Some(Change::Remove) => {
                let since = up.remove(node).ok_or_else(|| {
                    let problem = format!("{} is not there", sanitised(node));
                    bad("node", problem, "a node is removed after it was added")
                })?;
                lives.push(at - since);
                changes.push((at, -1));
            }
            None => {
                let problem = format!("`{}` is not a valid change", sanitised(row.get(1)));
                return Err(bad("change", problem, "write add or remove"));
            }
        }
    }
    let end = changes.last().map_or(0, |(at, _)| *at);
    let mut all = Capacity::from_changes(&changes, end);
    all.lives = lives;
    all.rows = changes.len() as u64;
    Ok(all)
}
