//! `rebound submit --skip-done`: leaves out the tasks whose result is at the destination.
//!
//! A task is the same if its file and all its own columns are. One result stands for one task, so equal rows each get one.

use std::hash::Hash as _;
use std::path::PathBuf;

use rebound_api::jobs::is_ended;
use rebound_client::Client;
use rebound_console::exit::Failure;
use rebound_console::output::counted;
use rebound_tables::{Cell, Column, Format, Kind, NULL, Schema, Table, kind_name, name_in_part};
use rebound_text::hide_signature;
use xxhash_rust::xxh3::Xxh3;

use super::bulk::BulkArgs;
use crate::spec::{self, Tasks, ValueError};

/// How long one call waits for a job to change.
const POLL: std::time::Duration = std::time::Duration::from_secs(5);

/// Applies `--skip-done`. Without it, only looks whether the destination has results. Returns a note for the user.
pub async fn skip(
    client: &Client,
    args: &BulkArgs,
    writers: &[u64],
    tasks: &mut Tasks,
) -> Result<Option<String>, Failure> {
    let Some(to) = &args.to else { return Ok(None) };
    if !args.skip_done {
        // The user need not have the right to list what the servers write.
        let has_results = !writers.is_empty() || parts(args, to).is_ok_and(|parts| !parts.is_empty());
        return Ok(has_results.then(|| {
            format!(
                "Warning: {to} has results of other jobs, which stay. --skip-done leaves out what is there."
            )
        }));
    }
    for writer in writers {
        wait_for(client, *writer, to).await?;
    }
    let own = usize::from(tasks.is_numbered);
    let mut done = Vec::new();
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
    done.sort_unstable();
    let schema = Schema::new(&tasks.columns)
        .map_err(|why| Failure::usage(format!("the tables together are one that {why}")))?;
    let (before, mut is_used) = (tasks.count, vec![false; done.len()]);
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
        !is_done
    })?;
    Ok(Some(format!(
        "{to} has the results of {} of {}.",
        before - tasks.count,
        counted(before, "task")
    )))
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

/// Adds the key of each result without an error.
fn read_part(name: &str, part: &Table, columns: &[Column], done: &mut Vec<u128>) -> Result<(), Failure> {
    let place = |wanted: &str, kind: Kind| {
        let at = part
            .columns
            .iter()
            .position(|column| column.name == wanted && column.kind() == kind);
        at.map(|at| (at, kind)).ok_or_else(|| {
            let kind = kind_name(kind);
            Failure::usage(format!("{name} has no column {wanted} of the kind {kind}, so it belongs to another table: choose another destination"))
        })
    };
    let places = columns
        .iter()
        .map(|column| place(&name_in_part(&column.name), column.kind()));
    let places = places.collect::<Result<Vec<_>, _>>()?;
    let ((uri, _), (error, _)) = (place("uri", Kind::Text)?, place("error", Kind::Text)?);
    part.read(|_, values| {
        let cells: Option<Vec<Cell>> = places
            .iter()
            .map(|(at, kind)| Cell::parse(*kind, &values[*at]))
            .collect();
        let uri = serde_json::from_str::<String>(&values[uri]).unwrap_or_default();
        done.extend(
            cells
                .filter(|_| values[error] == NULL)
                .map(|cells| key(&uri, &cells)),
        );
        Ok(())
    })
}

fn key(uri: &str, cells: &[Cell]) -> u128 {
    let mut hasher = Xxh3::new();
    (uri, cells).hash(&mut hasher);
    hasher.digest128()
}
