//! `rebound-pricer import`: shows what files contain, finds implausible prices, and converts prices to one format.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use rebound_console::exit::Failure;
use rebound_pricer::book::PriceBook;
use rebound_pricer::feed::Format;
use rebound_pricer::file::name;
use rebound_pricer::limits::FAULTS_REPORTED_MAX;
use rebound_pricer::pool::is_zone_id;
use serde::Serialize;

use crate::load::{Files, Inputs};
use crate::output::{Out, time};
use crate::prices;

/// Options of `import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    files: Files,
    /// Leaves out implausible prices instead of rejecting the file
    #[arg(long)]
    skip_bad: bool,
    /// Writes all spot prices to this CSV file, gzipped if the name ends in .gz
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Serialize)]
struct FileRow {
    file: String,
    format: Format,
    rows: u64,
    pools: usize,
    from: Option<String>,
    until: Option<String>,
    skipped: u64,
    refused: u64,
}

/// Runs `rebound-pricer import`.
///
/// # Errors
///
/// Exit 2 if a file is invalid, or contains an implausible price and --skip-bad is not set.
pub fn run(args: &ImportArgs, out: &mut Out) -> Result<(), Failure> {
    let loaded = args.files.load(crate::now())?;
    if !args.skip_bad && !loaded.refused.is_empty() {
        return Err(bad_prices(&loaded, out));
    }
    let rows: Vec<FileRow> = loaded
        .files
        .iter()
        .map(|read| FileRow {
            file: read.file.clone(),
            format: read.format,
            rows: read.rows,
            pools: read.pools,
            from: read.span.map(|(from, _)| time(from)),
            until: read.span.map(|(_, until)| time(until)),
            skipped: read.skipped.values().sum(),
            refused: loaded
                .refused
                .iter()
                .filter(|(file, ..)| *file == read.file)
                .count() as u64,
        })
        .collect();
    let head = [
        "FILE", "FORMAT", "ROWS", "POOLS", "FROM", "UNTIL", "SKIPPED", "REFUSED",
    ];
    out.many(&rows, &head, |row| {
        let or_dash = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".into());
        vec![
            row.file.rsplit('/').next().unwrap_or_default().to_owned(),
            format!("{:?}", row.format),
            row.rows.to_string(),
            row.pools.to_string(),
            or_dash(&row.from),
            or_dash(&row.until),
            row.skipped.to_string(),
            row.refused.to_string(),
        ]
    })?;
    notes(&loaded, out);
    match &args.out {
        Some(path) => write(&loaded.book, path, out),
        None => Ok(()),
    }
}

fn bad_prices(inputs: &Inputs, out: &mut Out) -> Failure {
    let tell = |index: usize| {
        inputs.refused.get(index).map(|(file, told, why)| {
            let line = if told.line > 0 {
                format!(":{}", told.line)
            } else {
                String::new()
            };
            let fix = "correct it, or leave such prices out with --skip-bad";
            format!("{file}{line}: usd_per_hour: {why}: {fix}")
        })
    };
    for text in (1..FAULTS_REPORTED_MAX).filter_map(tell) {
        out.note(&text);
    }
    let more = inputs.refused.len().saturating_sub(FAULTS_REPORTED_MAX);
    if more > 0 {
        out.note(&format!("… and {more} more"));
    }
    Failure::usage(tell(0).unwrap_or_default())
}

fn notes(inputs: &Inputs, out: &mut Out) {
    inputs.left_out(out);
    let named = inputs
        .book
        .pools()
        .filter(|(pool, _)| !is_zone_id(&pool.zone_id))
        .count();
    if named > 0 {
        out.note(&format!(
            "{named} pools have zone names, which differ between accounts. Map them to ids with --zones."
        ));
    }
    let (_, dropped) = inputs.book.points();
    if dropped > 0 {
        out.note(&format!(
            "{dropped} older changes of price are not kept: histories are bounded."
        ));
    }
}

fn write(book: &PriceBook, path: &Path, out: &mut Out) -> Result<(), Failure> {
    let file = name(path);
    let written = std::fs::File::create(path).and_then(|to| write_to(to, book, file.ends_with(".gz")));
    let lines = written.map_err(|error| Failure::failed(format!("{file}: cannot be written: {error}")))?;
    out.note(&format!("{file}: {lines} prices written"));
    Ok(())
}

/// Writes all spot prices, gzipped if `gzip` is true, and returns their number.
fn write_to(to: impl Write, book: &PriceBook, gzip: bool) -> io::Result<u64> {
    let mut to = BufWriter::new(to);
    if !gzip {
        let lines = write_lines(&mut to, book)?;
        to.flush()?;
        return Ok(lines);
    }
    let mut packed = GzEncoder::new(to, Compression::default());
    let lines = write_lines(&mut packed, book)?;
    // Finish the gzip stream explicitly. The encoder would also finish it when dropped, but would ignore errors.
    packed.finish()?.flush()?;
    Ok(lines)
}

fn write_lines(to: &mut impl Write, book: &PriceBook) -> io::Result<u64> {
    to.write_all(prices::HEADER.as_bytes())?;
    let mut lines = 0;
    for (pool, series) in book.pools() {
        for point in series.points() {
            prices::write(to, pool, point.at, point.price)?;
            lines += 1;
        }
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use rebound_core::types::Time;
    use rebound_pricer::pool::{ZoneNames, spot};

    use super::*;

    #[test]
    fn a_file_whose_last_byte_finds_no_room_is_not_written() {
        let mut book = PriceBook::default();
        let pool = spot("c5.large", "euw1-az1", &ZoneNames::new()).expect("a zone");
        book.record(&pool, Time(0), 38_000, Time(0))
            .expect("a sound price");
        for gzip in [false, true] {
            let mut whole = Vec::new();
            assert_eq!(write_to(&mut whole, &book, gzip).expect("memory has room"), 1);
            let mut room = vec![0; whole.len() - 1];
            assert!(write_to(&mut room[..], &book, gzip).is_err(), "gzip: {gzip}");
        }
    }
}
