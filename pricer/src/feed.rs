//! Parsers for files with recorded prices and capacity. They detect the format from the content, not from the file
//! name.
//!
//! | format | recognised by |
//! |---|---|
//! | prices, CSV | columns `instance_type,zone,epoch_s,usd_per_hour` |
//! | on-demand prices, CSV | columns `instance_type,region,usd_per_hour`, optional `operating_system`, `currency` |
//! | spot advisor, CSV | columns `instance_type,region,interruption_band` |
//! | spot advisor, as AWS publishes it | JSON with the key `spot_advisor` |
//! | placement scores, CSV | columns `instance_type,zone,score_of_10` |
//! | EC2 | JSON of `aws ec2 describe-spot-price-history`, one page or several concatenated |
//! | SkyPilot's traces | JSON `{"metadata": {"gap_seconds": G}, "data": [machines up], "prices": […]}` |
//! | Bamboo's traces | lines `milliseconds,add\|remove,node`: machines that joined or left |
//!
//! SkyPilot and Bamboo are research projects that recorded how many spot machines were running. Each file may be
//! gzipped. Tables may have any form that [`rebound_text::Table`] reads. Files of spot prices may have `region` instead
//! of `zone`, and also the columns `on_demand`, `placement_score` and `interruption_free_score`.
//!
//! Start with [`parse`].

mod advisor;
mod bamboo;
mod ec2;
mod table;
mod traces;

use std::collections::BTreeMap;
use std::io::Read;

use rebound_core::types::{MicroUsd, Time};
use serde::Serialize;

use crate::advisor::Advice;
use crate::error::FileError;
use crate::file::too_large;
use crate::health::ReportedPrice;
use crate::limits::FILE_BYTES_MAX;
use crate::on_demand::OnDemand;
use crate::pool::ZoneNames;

const GZIP: [u8; 2] = [0x1f, 0x8b];
const KNOWN: &str = "write one of these formats: CSV with a header (instance_type,zone,epoch_s,usd_per_hour; \
                     instance_type,region,usd_per_hour; instance_type,region,interruption_band), JSON of `aws ec2 \
                     describe-spot-price-history` or of the Spot Instance Advisor, SkyPilot spot traces or Bamboo's ms,add|remove,node; each may be gzipped";

/// The format of a recorded file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// Spot prices of pools over time, as CSV.
    Prices,
    /// On-demand prices of types in regions, as CSV.
    OnDemand,
    /// Interruption bands of the spot advisor, or EC2's placement scores.
    Advisor,
    /// Output of `aws ec2 describe-spot-price-history`.
    Ec2,
    /// SkyPilot's traces: the number of running machines, counted at regular intervals.
    SpotTrace,
    /// Bamboo's traces: machines that were added and removed.
    Bamboo,
}

/// The spot prices read from a file, and any other market data in that file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prices {
    /// Reported prices, oldest first. They are not checked for plausibility yet.
    pub reported: Vec<ReportedPrice>,
    /// Number of skipped prices for each reason: another operating system, a local zone or an unknown region.
    pub skipped: BTreeMap<String, u64>,
    /// On-demand prices from the file that has the spot prices.
    pub on_demand: Option<OnDemand>,
    /// Placement scores and interruption bands from the file that has the spot prices.
    pub advice: Advice,
}

/// The number of machines of a pool over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    /// Number of counts (SkyPilot) or lines (Bamboo) read.
    pub rows: u64,
    /// Each change in the number of running machines: its time in µs since the start of the recording, and the new
    /// number.
    pub points: Vec<(u64, u32)>,
    /// End of the recording, in µs since its start.
    pub end: u64,
    /// Number of machines lost during the recording.
    pub lost: u64,
    /// Lifetimes of the lost machines in µs, in the order of their loss.
    pub lives: Vec<u64>,
    /// Lengths in µs of the periods without any machine. Only periods that began and ended within the recording count.
    pub downs: Vec<u64>,
    /// Price changes, if the file has prices: µs since the start, and the new price.
    pub prices: Vec<(u64, MicroUsd)>,
}

/// The parsed content of a recorded file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parsed {
    /// Spot prices of pools over time.
    Prices(Prices),
    /// On-demand prices of types in regions.
    OnDemand(OnDemand),
    /// The spot advisor's interruption bands, or placement scores.
    Advisor(Advice),
    /// Number of running machines of a pool over time.
    Capacity(Capacity),
}

/// The text of a file, which may be gzipped.
///
/// # Errors
///
/// If the gzip data is damaged, the content is too large, or its encoding is unknown.
pub fn text(file: &str, bytes: Vec<u8>) -> Result<String, FileError> {
    rebound_text::text(file, decompress(file, bytes)?)
}

/// Builds messages that tell the user how many rows of a file were skipped, and why.
pub fn left_out(file: &str, skipped: &BTreeMap<String, u64>) -> Vec<String> {
    let note = |(what, count)| format!("{file}: {count} prices for {what} left out");
    skipped.iter().map(note).collect()
}

/// Decompresses `bytes` if they are gzipped.
///
/// # Errors
///
/// If the gzip data is damaged, or the content is too large.
pub fn decompress(file: &str, bytes: Vec<u8>) -> Result<Vec<u8>, FileError> {
    let mut text = bytes;
    if text.starts_with(&GZIP) {
        let packed = std::mem::take(&mut text);
        flate2::read::MultiGzDecoder::new(packed.as_slice())
            .take(FILE_BYTES_MAX + 1)
            .read_to_end(&mut text)
            .map_err(|error| {
                FileError::whole(file, format!("cannot be unpacked: {error}"), "copy the file anew")
            })?;
    }
    if text.len() as u64 > FILE_BYTES_MAX {
        return Err(too_large(file));
    }
    Ok(text)
}

/// Reads a list of on-demand prices. Its date comes from the file name.
///
/// # Errors
///
/// The first error in the file.
pub fn on_demand_list(file: &str, text: &str) -> Result<OnDemand, FileError> {
    table::on_demand(file, text, date_in(file))
}

/// Reads the spot advisor's savings, from CSV or from AWS's own file: a region, a type, and the percent that spot saves.
///
/// # Errors
///
/// The first error in the file.
pub fn savings(file: &str, text: &str) -> Result<Vec<(String, String, u64)>, FileError> {
    if advisor::is_one(text) {
        advisor::savings(file, text)
    } else {
        table::savings(file, text)
    }
}

/// Detects the format of a file with the content `text`.
///
/// # Errors
///
/// If the format is unknown.
pub fn detect(file: &str, text: &str) -> Result<Format, FileError> {
    match text.trim_start().chars().next() {
        None => Err(FileError::whole(file, "is empty", KNOWN)),
        Some('{') if traces::is_one(text) => Ok(Format::SpotTrace),
        Some('{') if advisor::is_one(text) => Ok(Format::Advisor),
        Some('{') => Ok(Format::Ec2),
        Some(_) if bamboo::find(file, text).is_some() => Ok(Format::Bamboo),
        Some(_) => table::detect(file, text)
            .ok_or_else(|| FileError::at(file, 1, "", "is in an unknown format", KNOWN)),
    }
}

/// Reads a file of any format. `as_of` is the date of an on-demand list; `None` takes the date from the file's name.
///
/// # Errors
///
/// The first error in the file.
pub fn parse(
    file: &str,
    bytes: Vec<u8>,
    names: &ZoneNames,
    as_of: Option<Time>,
) -> Result<(Format, Parsed), FileError> {
    let text = &text(file, bytes)?;
    let format = detect(file, text)?;
    let parsed = match format {
        Format::Prices => Parsed::Prices(table::prices(file, text, names)?),
        Format::Ec2 => Parsed::Prices(ec2::prices(file, text, names)?),
        Format::OnDemand => Parsed::OnDemand(table::on_demand(file, text, as_of.or_else(|| date_in(file)))?),
        Format::Advisor if advisor::is_one(text) => Parsed::Advisor(advisor::advice(file, text)?),
        Format::Advisor => Parsed::Advisor(table::advisor(file, text)?),
        Format::SpotTrace => Parsed::Capacity(traces::capacity(file, text)?),
        Format::Bamboo => Parsed::Capacity(bamboo::capacity(file, text)?),
    };
    Ok((format, parsed))
}

/// The date in a file's name (`2025-03-02`, or `2025-03` for the first of the month), at midnight UTC.
pub fn date_in(file: &str) -> Option<Time> {
    let name = file.rsplit(['/', '\\']).next().unwrap_or(file);
    let parts: Vec<&str> = name.split(|c: char| !c.is_ascii_digit()).collect();
    let number =
        |part: &str, digits: usize| (part.len() == digits).then(|| part.parse::<i16>().ok()).flatten();
    let (at, year) = parts
        .iter()
        .enumerate()
        .find_map(|(at, part)| Some((at, number(part, 4).filter(|year| (2006..2100).contains(year))?)))?;
    let month = number(parts.get(at + 1)?, 2)?;
    let day = parts.get(at + 2).and_then(|part| number(part, 2)).unwrap_or(1);
    let date = jiff::civil::Date::new(year, i8::try_from(month).ok()?, i8::try_from(day).ok()?).ok()?;
    let second = date
        .to_zoned_datetime(jiff::tz::TimeZone::UTC)
        .ok()?
        .timestamp()
        .as_second();
    Some(Time(u64::try_from(second).ok()? * 1_000_000))
}

/// A time in RFC 3339 (UTC), with microseconds if there are any. Times after the year 9999 are shown in µs since 1970.
pub fn time_text(at: Time) -> String {
    i64::try_from(at.0)
        .ok()
        .and_then(|micros| jiff::Timestamp::from_microsecond(micros).ok())
        .map_or_else(|| format!("{} µs after 1970", at.0), |stamp| stamp.to_string())
}

/// Reads an RFC 3339 time as EC2 writes it, or whole seconds since 1970.
///
/// # Errors
///
/// Returns an error message if the text is not a plausible time.
pub fn parse_time(text: &str) -> Result<Time, String> {
    let bad = || format!("`{}` is not a time", crate::money::sanitised(text));
    let micros = match text.trim().parse::<i64>() {
        Ok(seconds) => seconds.checked_mul(1_000_000).ok_or_else(bad)?,
        Err(_) => text
            .trim()
            .parse::<jiff::Timestamp>()
            .map_err(|_| bad())?
            .as_microsecond(),
    };
    match u64::try_from(micros) {
        // Accept only the years 2006 to 2199. EC2 did not exist earlier, and a larger value is probably in milliseconds
        // instead of seconds.
        Ok(micros) if (1_136_073_600_000_000..7_258_118_400_000_000).contains(&micros) => Ok(Time(micros)),
        _ => Err(bad()),
    }
}

impl Capacity {
    /// Builds the history of a pool's machine count. Each change is a time and the number of machines added (positive)
    /// or removed (negative). To compute lifetimes, it assumes that the oldest machine is lost first.
    pub(crate) fn from_changes(changes: &[(u64, i64)], end: u64) -> Self {
        let mut all = Self {
            end,
            ..Self::default()
        };
        let mut up = std::collections::VecDeque::new();
        let mut empty_since = None;
        for (at, by) in changes {
            for _ in 0..*by {
                up.push_back(*at);
            }
            for _ in *by..0 {
                if let Some(since) = up.pop_front() {
                    all.lost += 1;
                    all.lives.push(at.saturating_sub(since));
                }
            }
            let units = u32::try_from(up.len()).unwrap_or(u32::MAX);
            match all.points.last_mut() {
                Some(last) if last.0 == *at => last.1 = units,
                Some(last) if last.1 == units => {}
                _ => all.points.push((*at, units)),
            }
            if units > 0 {
                all.downs
                    .extend(empty_since.take().map(|since| at.saturating_sub(since)));
            } else if all.lost > 0 && empty_since.is_none() {
                empty_since = Some(*at);
            }
        }
        all
    }
}

#[cfg(test)]
mod tests;
