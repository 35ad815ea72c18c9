//! `rebound submit --skip-done`: leaves out the tasks whose result is at the destination.
//!
//! A task is the same if its file and all its own columns are. One result stands for one task, so equal rows each get one.

use std::collections::BTreeSet;
use std::hash::Hash as _;
use std::path::PathBuf;

use rebound_api::jobs::is_ended;
use rebound_client::Client;
use rebound_console::exit::Failure;
use rebound_console::output::counted;
use rebound_tables::{Cell, Column, Format, Kind, NULL, Schema, Table, name_in_part, quoted};
use rebound_text::hide_signature;
use xxhash_rust::xxh3::Xxh3;

use super::bulk::BulkArgs;
use crate::spec::{self, Tasks, ValueError};

/// How long one call waits for a job to change.
const POLL: std::time::Duration = std::time::Duration::from_secs(5);

/// DuckDB casts all parts to the types of the first, and so rounds 2.6 to 3 without a word.
const READ_BY_NAME: &str = "read the parts with `union_by_name = true`";

/// What the parts at a destination have.
#[derive(Default)]
struct Done {
    /// The key of each result without an error.
    keys: Vec<u128>,
    /// For a table without ids: whether such a result has this row number as its id.
    numbers: Vec<bool>,
    /// The columns that have another kind in some part.
    changed: BTreeSet<String>,
}

/// Applies `--skip-done`. Without it, only looks whether the destination has results. Returns notes for the user.
pub async fn skip(
    client: &Client,
    args: &BulkArgs,
    writers: &[u64],
    tasks: &mut Tasks,
) -> Result<Vec<String>, Failure> {
    let Some(to) = &args.to else { return Ok(Vec::new()) };
    if !args.skip_done {
        // The user need not have the right to list what the servers write.
        let has_results = !writers.is_empty() || parts(args, to).is_ok_and(|parts| !parts.is_empty());
        return Ok(Vec::from_iter(has_results.then(|| {
            format!(
                "Warning: {to} has results of other jobs, which stay. --skip-done leaves out what is there. If their \
                 columns have other types, {READ_BY_NAME}."
            )
        })));
    }
    for writer in writers {
        wait_for(client, *writer, to).await?;
    }
    let own = usize::from(tasks.is_numbered);
    let mut done = Done::default();
    done.numbers.resize(own * (tasks.count as usize + 1), false);
    for part in parts(args, to).map_err(|ValueError(why)| Failure::failed(format!("{to} {why}")))? {
        let copy = part
            .starts_with("s3://")
            .then(|| spec::download(&part))
            .transpose();
        let copy = copy.map_err(|ValueError(why)| Failure::failed(format!("{part} {why}")))?;
        let path = copy
            .as_ref()
            .map_or(PathBuf::from(&part), |copy| copy.to_path_buf());
        read_part(
            &part,
            &Table::open(&part, &path, Format::Parquet)?,
            &tasks.columns[own..],
            &mut done,
        )?;
    }
    let Done {
        keys: mut done,
        numbers,
        changed,
    } = done;
    done.sort_unstable();
    let schema = Schema::new(&tasks.columns)
        .map_err(|why| Failure::usage(format!("the tables together are one that {why}")))?;
    let (before, mut is_used, mut repeats_id) = (tasks.count, vec![false; done.len()], false);
    tasks.retain(|uri, row| {
        let Ok(cells) = schema.cells(row) else { return true };
        let key = key(&hide_signature(uri), &cells[own..]);
        let first = done.partition_point(|other| *other < key);
        let equal = done[first..].partition_point(|other| *other == key);
        let unused = first + is_used[first..first + equal].partition_point(|is_used| *is_used);
        let is_done = unused < first + equal;
        is_used
            .get_mut(unused)
            .into_iter()
            .for_each(|is_used| *is_used |= is_done);
        if !is_done && let Some(Cell::Number(number)) = cells.first() {
            repeats_id |= numbers.get(*number as usize) == Some(&true);
        }
        !is_done
    })?;
    let skipped = before - tasks.count;
    let mut notes = vec![format!(
        "{to} has the results of {skipped} of {}.",
        counted(before, "task")
    )];
    notes.extend(repeats_id.then(|| {
        "Warning: rows have moved or changed, and their ids are their numbers. So some ids will appear twice. A column \
         `id` in the table avoids that."
            .to_owned()
    }));
    notes.extend(
        changed
            .iter()
            .map(|name| format!("Warning: earlier results have another type of `{name}`: {READ_BY_NAME}.")),
    );
    Ok(notes)
}

/// Waits until an ended job has written its last results. Refuses a job that runs.
async fn wait_for(client: &Client, id: u64, to: &str) -> Result<(), Failure> {
    let mut job = client.get(id).await?;
    while let Some(delivery) = job.delivery.as_ref().filter(|delivery| !delivery.complete) {
        if !is_ended(job.state()) || !delivery.error.is_empty() {
            return Err(Failure::failed(format!(
                "job {id} still writes to {to}; wait for it, or cancel it"
            )));
        }
        job = client.watch(id, job.changed, POLL).await?;
    }
    Ok(())
}

/// The URIs or paths of the parts at the destination.
fn parts(args: &BulkArgs, to: &str) -> Result<Vec<String>, ValueError> {
    let mut parts = Vec::new();
    match args.folder() {
        Some(folder) => {
            let pattern = format!(
                "{}/part-*.parquet",
                glob::Pattern::escape(&folder.to_string_lossy())
            );
            for path in glob::glob(&pattern).map_err(|error| error.to_string())? {
                parts.push(path.map_err(|error| error.to_string())?.display().to_string());
            }
        }
        None => spec::list(&format!("{to}part-*.parquet"), |uri, _| {
            parts.push(uri.to_owned());
            Ok(())
        })?,
    }
    Ok(parts)
}

/// Adds the results without an error.
fn read_part(name: &str, part: &Table, columns: &[Column], done: &mut Done) -> Result<(), Failure> {
    let place = |wanted: &str| {
        let at = part.columns.iter().position(|column| column.name == wanted);
        at.ok_or_else(|| {
            Failure::usage(format!(
                "{name} has no column {wanted}, so it belongs to another table: choose another destination"
            ))
        })
    };
    let mut places = Vec::new();
    for column in columns {
        let at = place(&name_in_part(&column.name))?;
        if part.columns[at].kind != column.kind {
            done.changed.insert(column.name.clone());
        }
        places.push((at, column.kind()));
    }
    let (uri, error, id) = (place("uri")?, place("error")?, place("id").ok());
    part.read(|_, values| {
        if values[error] != NULL {
            return Ok(());
        }
        let cells: Option<Vec<Cell>> = places
            .iter()
            .map(|(at, kind)| cell(*kind, &values[*at]))
            .collect();
        let uri = serde_json::from_str::<String>(&values[uri]).unwrap_or_default();
        done.keys.extend(cells.map(|cells| key(&uri, &cells)));
        if let Some(number) = id.and_then(|id| done.numbers.get_mut(values[id].parse::<usize>().ok()?)) {
            *number = true;
        }
        Ok(())
    })
}

/// A stored value in the kind that its column has now. One new row can turn a column of CSV into floats or text.
fn cell(kind: Kind, value: &str) -> Option<Cell> {
    Cell::parse(kind, value).or_else(|| match kind {
        Kind::Text => Cell::parse(kind, &quoted(value)),
        _ => Cell::parse(kind, value.strip_suffix(".0").unwrap_or(value.trim_matches('"'))),
    })
}

fn key(uri: &str, cells: &[Cell]) -> u128 {
    let mut hasher = Xxh3::new();
    (uri, cells).hash(&mut hasher);
    hasher.digest128()
}
