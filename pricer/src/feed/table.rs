//! CSV files with a header: spot prices, on-demand prices, interruption bands and placement scores.

use rebound_core::types::{MicroUsd, Time};
use rebound_text::{Row, Table};

use super::{Format, Prices, parse_time};
use crate::advisor::Advice;
use crate::error::FileError;
use crate::health::ReportedPrice;
use crate::money::{parse_micros, parse_usd, sanitised};
use crate::on_demand::{Listed, OnDemand, System};
use crate::pool::{ZoneNames, foreign, spot};

/// Longest name of a type, zone or region, in bytes.
const NAME_MAX: usize = 64;
/// Highest placement score in a CSV file of spot prices. These files follow the SpotLake archive, whose scores range
/// from 1 to 3.
const SCORES: u64 = 3;

/// Reads from the spot advisor's table what spot saves: region, instance type, and percent of the on-demand price.
///
/// # Errors
///
/// The first error in the file.
pub fn savings(file: &str, text: &str) -> Result<Vec<(String, String, u64)>, FileError> {
    let table = open(file, text)?;
    let (kind, region) = (table.column("instance_type")?, table.column("region")?);
    let saved = table.column("savings_pct")?;
    let one = |row: Result<Row<'_>, FileError>| {
        let row = row?;
        let percent = row.number(saved, "savings_pct")?.parse::<i64>().ok();
        // The advisor lists negative savings too. We never pay more than the on-demand price.
        let percent = percent
            .filter(|percent| *percent < 100)
            .map(|percent| percent.max(0).unsigned_abs());
        Ok((
            name_in(&row, region, "region", "us-east-1")?.to_owned(),
            name_in(&row, kind, "instance_type", "c5.large")?.to_owned(),
            percent.ok_or_else(|| row.error("savings_pct", "is no percentage", "write 0 to 99"))?,
        ))
    };
    table.map(one).collect()
}

/// Detects a CSV file's format by its header; `None` if it has no known header.
pub fn detect(file: &str, text: &str) -> Option<Format> {
    let table = Table::find(file, text, |first| format_of(first).is_some())?;
    format_of(&table.first)
}

fn format_of(header: &Row<'_>) -> Option<Format> {
    let all = |names: &[&str]| names.iter().all(|name| header.position(name).is_some());
    if all(&["instance_type", "zone", "score_of_10"]) {
        Some(Format::Advisor)
    } else if all(&["instance_type", "zone"]) || all(&["instance_type", "region", "epoch_s"]) {
        Some(Format::Prices)
    } else if all(&["instance_type", "region", "interruption_band"]) {
        Some(Format::Advisor)
    } else if all(&["instance_type", "region"]) {
        Some(Format::OnDemand)
    } else {
        None
    }
}

fn open<'a>(file: &'a str, text: &'a str) -> Result<Table<'a>, FileError> {
    Table::find(file, text, |first| format_of(first).is_some())
        .ok_or_else(|| FileError::at(file, 1, "", "is in an unknown format", super::KNOWN))
}

/// Reads the name of an instance type, zone or region from a cell. Only letters, digits, `.` and `-` are allowed.
fn name_in<'r>(row: &'r Row<'_>, column: usize, field: &str, like: &str) -> Result<&'r str, FileError> {
    let text = row.get(column);
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'.' || byte == b'-';
    if text.is_empty() || text.len() > NAME_MAX || !text.bytes().all(plain) {
        let problem = format!("`{}` is not a valid name", sanitised(text));
        return Err(row.error(field, problem, format!("write one such as {like}")));
    }
    Ok(text)
}

fn usd_in(row: &Row<'_>, column: usize, field: &str) -> Result<MicroUsd, FileError> {
    parse_usd(&row.number(column, field)?)
        .map_err(|problem| row.error(field, problem, "write USD an hour, such as 0.0312"))
}

/// Reads spot prices over time from a CSV file. If it has no column `zone`, the prices are those of whole regions.
///
/// # Errors
///
/// The first error in the file.
pub fn prices(file: &str, text: &str, names: &ZoneNames) -> Result<Prices, FileError> {
    let table = open(file, text)?;
    let kind = table.column("instance_type")?;
    let place = match table.first.position("zone") {
        Some(_) => "zone",
        None => "region",
    };
    let zone = table.column(place)?;
    let epoch = table.column("epoch_s")?;
    let price = table.column("usd_per_hour")?;
    let on_demand = table.first.position("on_demand");
    let score = table.first.position("placement_score");
    let calm = table.first.position("interruption_free_score");
    let mut all = Prices::default();
    let mut listed = OnDemand::default();
    let mut newest = Time(0);
    for row in table {
        let row = row?;
        let name = name_in(&row, kind, "instance_type", "c5.large")?;
        let zone_text = name_in(&row, zone, place, "use1-az4")?;
        if let Some(what) = foreign(zone_text, names) {
            *all.skipped.entry(what).or_default() += 1;
            continue;
        }
        let pool = spot(name, zone_text, names).map_err(|problem| {
            row.error(
                place,
                problem,
                "write a zone id as use1-az4, or a name as us-east-1a",
            )
        })?;
        let at = parse_time(&row.number(epoch, "epoch_s")?).map_err(|problem| {
            row.error(
                "epoch_s",
                problem,
                "write seconds since 1970 UTC, or a time as 2016-02-25T10:38:07Z",
            )
        })?;
        let micros = parse_micros(&row.number(price, "usd_per_hour")?)
            .map_err(|problem| row.error("usd_per_hour", problem, "write USD an hour, such as 0.0312"))?;
        if let Some(column) = on_demand.filter(|column| !row.get(*column).is_empty()) {
            let price = usd_in(&row, column, "on_demand")?;
            listed
                .list(&pool.region, name, Listed::Price(price))
                .map_err(|problem| row.error("on_demand", problem, "split the file"))?;
            newest = newest.max(at);
        }
        if let Some(column) = score.filter(|column| !row.get(*column).is_empty()) {
            let value = row.number(column, "placement_score")?.parse().unwrap_or(0);
            all.advice
                .record_score(&pool.zone_id, name, value, SCORES)
                .map_err(|problem| row.error("placement_score", problem, "write 1, 2 or 3"))?;
        }
        if let Some(column) = calm.filter(|column| !row.get(*column).is_empty()) {
            let band = calm_band(&row.number(column, "interruption_free_score")?).ok_or_else(|| {
                let problem = format!("`{}` is not a score", sanitised(row.get(column)));
                row.error(
                    "interruption_free_score",
                    problem,
                    "write 1.0, 1.5, 2.0, 2.5 or 3.0",
                )
            })?;
            all.advice
                .record_band(&pool.region, name, band)
                .map_err(|problem| row.error("interruption_free_score", problem, "write 1.0 to 3.0"))?;
        }
        all.reported.push(ReportedPrice {
            pool,
            at,
            micros,
            line: row.line,
        });
    }
    all.reported.sort_by_key(|told| told.at);
    if !listed.is_empty() {
        all.on_demand = Some(listed.dated(newest));
    }
    Ok(all)
}

/// Converts the interruption-free score of the SpotLake archive to the spot advisor's band, in steps of 0.5: 3.0 is
/// band 0 (fewest interruptions), 1.0 is band 4.
fn calm_band(text: &str) -> Option<u64> {
    let halves = parse_micros(text).ok()? / 500_000;
    u64::try_from(6 - halves).ok().filter(|band| *band <= 4)
}

/// Reads on-demand prices of types in regions from a CSV file.
///
/// # Errors
///
/// The first error in the file.
pub fn on_demand(file: &str, text: &str, as_of: Option<Time>) -> Result<OnDemand, FileError> {
    let table = open(file, text)?;
    let kind = table.column("instance_type")?;
    let region = table.column("region")?;
    let currency = table.first.position("currency");
    let price = match currency {
        Some(_) => table
            .first
            .position("price_per_hour")
            .map_or_else(|| table.column("usd_per_hour"), Ok)?,
        None => table.column("usd_per_hour")?,
    };
    let system = table.first.position("operating_system");
    let mut all = OnDemand::new(as_of);
    for row in table {
        let row = row?;
        let name = name_in(&row, kind, "instance_type", "c5.large")?;
        let place = name_in(&row, region, "region", "us-east-1")?;
        let listed = match system.map(|column| System::parse(row.get(column))) {
            Some(System::Other(system)) => Listed::OtherSystem(system),
            Some(System::Linux) | None => match currency.map(|column| row.get(column)) {
                Some(other) if other != "USD" => Listed::OtherCurrency(sanitised(other)),
                _ => Listed::Price(usd_in(&row, price, "usd_per_hour")?),
            },
        };
        all.list(place, name, listed)
            .map_err(|problem| row.error("", problem, "split the file by region"))?;
    }
    Ok(all)
}

/// Reads the spot advisor's interruption bands, or placement scores, from a CSV file.
///
/// # Errors
///
/// The first error in the file.
pub fn advisor(file: &str, text: &str) -> Result<Advice, FileError> {
    let table = open(file, text)?;
    if let Some(score) = table.first.position("score_of_10") {
        return scores(table, score);
    }
    let kind = table.column("instance_type")?;
    let region = table.column("region")?;
    let band = table.column("interruption_band")?;
    let mut all = Advice::default();
    for row in table {
        let row = row?;
        let name = name_in(&row, kind, "instance_type", "c5.large")?;
        let place = name_in(&row, region, "region", "us-east-1")?;
        let fix = "write the advisor's band, 0 (<5 %) to 4 (>20 %)";
        let value = row.number(band, "interruption_band")?.parse().map_err(|_| {
            row.error(
                "interruption_band",
                format!("`{}` is not a number", sanitised(row.get(band))),
                fix,
            )
        })?;
        all.record_band(place, name, value)
            .map_err(|problem| row.error("interruption_band", problem, fix))?;
    }
    Ok(all)
}

fn scores(table: Table<'_>, score: usize) -> Result<Advice, FileError> {
    let kind = table.column("instance_type")?;
    let zone = table.column("zone")?;
    let mut all = Advice::default();
    for row in table {
        let row = row?;
        let name = name_in(&row, kind, "instance_type", "c5.large")?;
        let place = name_in(&row, zone, "zone", "use1-az4")?;
        let value = row.number(score, "score_of_10")?.parse().unwrap_or(0);
        all.record_score(place, name, value, 10)
            .map_err(|problem| row.error("score_of_10", problem, "write 1 to 10"))?;
    }
    Ok(all)
}
