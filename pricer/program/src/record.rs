//! `rebound-pricer record`: appends EC2's spot prices to one file per region. Each run also fetches what earlier runs
//! missed, up to 90 days back: EC2 keeps no older prices.

use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Read as _, Seek as _, SeekFrom, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use rebound_console::exit::Failure;
use rebound_core::types::{MicroUsd, SECOND, Time};
use rebound_ec2_program::prices::History;
use rebound_pricer::book::{Bounds, PriceBook, PriceError};
use rebound_pricer::error::FileError;
use rebound_pricer::feed::{self, Parsed};
use rebound_pricer::file::{bytes, name};
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::limits::{ABSURD_BATCH_PERMILLE, POINTS_MAX};
use rebound_pricer::on_demand::OnDemand;
use rebound_pricer::pool::{ZoneNames, is_selected};
use rebound_pricer::series::RecordOutcome;
use serde::Serialize;

use crate::aws_args::{AwsArgs, runtime};
use crate::output::{Out, time};
use crate::prices;

/// How far back EC2 returns prices, in µs.
const KEPT_FOR: u64 = 90 * 86_400 * SECOND;
/// Time span of one query to EC2 and of one write to the file, in µs.
const WINDOW: u64 = 7 * 86_400 * SECOND;

/// Options of `record`.
#[derive(Debug, Args)]
pub struct RecordArgs {
    #[command(flatten)]
    aws: AwsArgs,
    /// Pools, as 'c5.*@*'; may be repeated; all if not given. Always use the same patterns for a folder: earlier prices
    /// of pools added later are not fetched
    #[arg(long, value_name = "PATTERN")]
    pools: Vec<String>,
    /// Lists of on-demand prices, used to detect implausible spot prices
    #[arg(long = "file", short = 'f', value_name = "FILE")]
    files: Vec<PathBuf>,
}

#[derive(Serialize)]
struct Row {
    region: String,
    file: String,
    /// Number of price changes appended to the file.
    added: u64,
    /// Number of implausible prices left out of the file.
    refused: usize,
    until: Option<String>,
}

/// Runs `rebound-pricer record`.
///
/// # Errors
///
/// If anything fails. After a failure in one region, the other regions are still recorded.
pub fn run(args: &RecordArgs, out: &mut Out) -> Result<(), Failure> {
    let runtime = runtime()?;
    std::fs::create_dir_all(&args.aws.dir)
        .map_err(|error| Failure::failed(format!("{}: cannot be made: {error}", name(&args.aws.dir))))?;
    let (mut rows, mut failed) = (Vec::new(), Vec::new());
    for region in &args.aws.regions {
        match runtime.block_on(record(args, region)) {
            Ok(row) => rows.push(row),
            Err(failure) => failed.push(failure),
        }
    }
    out.many(&rows, &["REGION", "FILE", "ADDED", "REFUSED", "UNTIL"], |row| {
        vec![
            row.region.clone(),
            row.file.clone(),
            row.added.to_string(),
            row.refused.to_string(),
            row.until.clone().unwrap_or_else(|| "-".into()),
        ]
    })?;
    let last = failed.pop();
    failed.iter().for_each(|failure| out.note(&failure.message));
    last.map_or(Ok(()), Err)
}

async fn record(args: &RecordArgs, region: &str) -> Result<Row, Failure> {
    let now = crate::now();
    let path = args.aws.dir.join(format!("{region}.csv"));
    let (mut file, text) = open(&path)?;
    let mut book = PriceBook::new(Bounds {
        points_per_pool: POINTS_MAX,
        ..Bounds::default()
    });
    let mut on_demand = OnDemand::default();
    for list in &args.files {
        let (_, parsed) = feed::parse(&name(list), bytes(list)?, &ZoneNames::new(), None)?;
        let Parsed::OnDemand(listed) = parsed else {
            let fix = "name a list of instance_type,region,usd_per_hour";
            return Err(FileError::whole(&name(list), "has no on-demand prices", fix).into());
        };
        on_demand.merge(listed).map_err(Failure::usage)?;
    }
    book.set_on_demand(on_demand);
    let known = known(&path, text)?;
    let begins = Time(now.0.saturating_sub(KEPT_FOR));
    let mut since = known.last().map_or(begins, |last| last.at);
    for told in &known {
        // Ignore any error from the price book: this price was already checked when it was written to the file.
        let _ = book.record(&told.pool, told.at, told.micros, now);
    }
    let history = History::new(region, &args.aws.access()).await;
    let mut row = Row {
        region: region.to_owned(),
        file: name(&path),
        added: 0,
        refused: 0,
        until: known.last().map(|last| time(last.at)),
    };
    while since < now {
        let until = Time(now.0.min(since.0 + WINDOW));
        let told = history.between(since, until).await;
        let told = told.map_err(|why| Failure::failed(format!("{region}: {why}")))?;
        let own = told
            .into_iter()
            .filter(|told| is_selected(&args.pools, &told.pool));
        let (mut refused, mut new, mut all) = (Vec::new(), Vec::new(), 0);
        for told in own {
            all += 1;
            match book.record(&told.pool, told.at, told.micros, now) {
                Ok(RecordOutcome::Changed) => new.push(told),
                Ok(RecordOutcome::Same | RecordOutcome::Late) => {}
                Err(why) => refused.push((told, why)),
            }
        }
        check_plausible(region, all, &refused)?;
        write(&mut file, &new).map_err(|error| cannot(&path, &error))?;
        row.added += new.len() as u64;
        row.refused += refused.len();
        row.until = new.last().map(|last| time(last.at)).or(row.until);
        since = until;
    }
    Ok(row)
}

/// Rejects EC2's whole response if too many of its prices are implausible.
fn check_plausible(region: &str, all: u64, refused: &[(ReportedPrice, PriceError)]) -> Result<(), Failure> {
    let Some((first, why)) = refused
        .first()
        .filter(|_| refused.len() as u64 * 1_000 > all * ABSURD_BATCH_PERMILLE)
    else {
        return Ok(());
    };
    let first = format!("{} in {}: {why}", first.pool.instance_type, first.pool.zone_id);
    Err(Failure::failed(format!(
        "{region}: {} of {all} prices are implausible ({first}), so none of this answer is recorded",
        refused.len()
    )))
}

fn cannot(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("{}: cannot be written: {error}", name(path)))
}

/// Opens or creates a region's file, cuts an incomplete last line that an aborted run may have left, and returns the
/// content.
fn open(path: &Path) -> Result<(File, Vec<u8>), Failure> {
    let open = || -> std::io::Result<(File, Vec<u8>)> {
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        // Lock the file: two runs at the same time would both append the same prices.
        file.try_lock()?;
        let mut text = Vec::new();
        file.read_to_end(&mut text)?;
        let ours = prices::HEADER.as_bytes();
        if !text.starts_with(ours) && !ours.starts_with(&text) {
            return Err(std::io::Error::other(
                "this file was not written by this command; choose another folder",
            ));
        }
        let whole = text
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |at| at + 1);
        text.truncate(whole);
        file.set_len(whole as u64)?;
        file.seek(SeekFrom::End(0))?;
        if text.is_empty() {
            file.write_all(ours)?;
        }
        Ok((file, text))
    };
    open().map_err(|error| cannot(path, &error))
}

/// The recorded prices of a file, oldest first.
fn known(path: &Path, text: Vec<u8>) -> Result<Vec<ReportedPrice>, Failure> {
    if text.is_empty() || text == prices::HEADER.as_bytes() {
        return Ok(Vec::new());
    }
    match feed::parse(&name(path), text, &ZoneNames::new(), None)? {
        (_, Parsed::Prices(prices)) => Ok(prices.reported),
        _ => {
            let fix = "name a folder of files that this command wrote";
            Err(FileError::whole(&name(path), "has no spot prices", fix).into())
        }
    }
}

fn write(file: &mut File, new: &[ReportedPrice]) -> std::io::Result<()> {
    let mut to = BufWriter::new(&mut *file);
    for told in new {
        prices::write(&mut to, &told.pool, told.at, MicroUsd(told.micros.unsigned_abs()))?;
    }
    to.flush()?;
    drop(to);
    file.sync_data()
}
