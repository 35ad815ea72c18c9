//! Reads SkyPilot's spot traces: the number of running machines, sampled at regular intervals. Some traces also have
//! prices.

use serde::Deserialize;

use super::Capacity;
use crate::error::FileError;
use crate::limits::MACHINES_MAX;
use crate::money::parse_usd;

/// Longest accepted interval between two samples of a trace, in seconds.
const GAP_MAX: u64 = 86_400;

#[derive(Deserialize)]
struct Trace {
    metadata: Metadata,
    data: Vec<Machines>,
    #[serde(default)]
    prices: Vec<serde_json::Number>,
}

#[derive(Deserialize)]
struct Metadata {
    gap_seconds: serde_json::Number,
}

/// The number of running machines in one sample of a trace.
#[derive(Deserialize)]
#[serde(try_from = "serde_json::Number")]
struct Machines(u32);

impl TryFrom<serde_json::Number> for Machines {
    type Error = String;

    fn try_from(number: serde_json::Number) -> Result<Self, String> {
        let count = whole(&number).and_then(|count| u32::try_from(count).ok());
        let count = count.ok_or_else(|| format!("{number} is not a number of machines"))?;
        Ok(Self(count))
    }
}

/// Whether JSON text looks like a SkyPilot trace, judged by its first keys.
pub fn is_one(text: &str) -> bool {
    let head = &text[..text.floor_char_boundary(4_096)];
    let any = ["\"metadata\"", "\"data\""]
        .iter()
        .any(|member| head.contains(member));
    any && !head.contains("\"SpotPriceHistory\"")
}

/// Reads a SkyPilot trace.
///
/// # Errors
///
/// The first error in the file.
pub fn capacity(file: &str, text: &str) -> Result<Capacity, FileError> {
    let trace: Trace = serde_json::from_str(text).map_err(|error| {
        let fix = "write {\"metadata\": {\"gap_seconds\": 600}, \"data\": [machines up at each tick]}";
        FileError::at(file, error.line() as u64, "", error.to_string(), fix)
    })?;
    let gap = seconds(&trace.metadata.gap_seconds).ok_or_else(|| {
        let problem = format!("{} is not a valid tick", trace.metadata.gap_seconds);
        FileError::at(
            file,
            0,
            "metadata.gap_seconds",
            problem,
            "write whole seconds, 1 to 86400",
        )
    })?;
    if trace.data.is_empty() {
        return Err(FileError::at(
            file,
            0,
            "data",
            "is empty",
            "write the machines up at each tick",
        ));
    }
    let ticks = trace.data.len();
    if !trace.prices.is_empty() && trace.prices.len() != ticks {
        let problem = format!("has {} values, data has {ticks}", trace.prices.len());
        return Err(FileError::at(
            file,
            0,
            "prices",
            problem,
            "write one for each tick, or none",
        ));
    }
    if let Some((tick, Machines(units))) = trace
        .data
        .iter()
        .enumerate()
        .find(|(_, Machines(units))| *units > MACHINES_MAX)
    {
        let problem = format!("{units} is more than {MACHINES_MAX} machines");
        return Err(FileError::at(
            file,
            0,
            &format!("data[{tick}]"),
            problem,
            "write the machines up at each tick",
        ));
    }
    let mut changes = Vec::new();
    let mut before = 0;
    for (tick, Machines(units)) in trace.data.iter().enumerate() {
        let by = i64::from(*units) - before;
        if by != 0 || tick == 0 {
            changes.push((tick as u64 * gap, by));
        }
        before = i64::from(*units);
    }
    let mut all = Capacity::from_changes(&changes, ticks as u64 * gap);
    all.rows = ticks as u64;
    for (tick, price) in trace.prices.iter().enumerate() {
        let price = parse_usd(&price.to_string()).map_err(|problem| {
            FileError::at(
                file,
                0,
                &format!("prices[{tick}]"),
                problem,
                "write USD an hour, such as 0.918",
            )
        })?;
        if all.prices.last().is_none_or(|(_, last)| *last != price) {
            all.prices.push((tick as u64 * gap, price));
        }
    }
    Ok(all)
}

/// Converts a trace's sampling interval from seconds to µs; `None` unless it is a whole number from 1 to [`GAP_MAX`].
fn seconds(number: &serde_json::Number) -> Option<u64> {
    whole(number)
        .filter(|seconds| (1..=GAP_MAX).contains(seconds))
        .map(|seconds| seconds * 1_000_000)
}

/// Reads a JSON number as an integer. Also accepts forms like 600.0, which some traces use.
fn whole(number: &serde_json::Number) -> Option<u64> {
    let text = number.to_string();
    text.strip_suffix(".0").unwrap_or(&text).parse().ok()
}
