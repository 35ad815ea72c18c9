//! The benchmark's two outputs: a CSV table of measured speeds, and a text table for people. The pricer, the servers
//! and the simulator read the CSV table (docs/costs/PRICES.md).

use std::fmt::Write as _;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use super::BenchResult;

/// Instance type of the fallback row, which applies to all types that have no row of their own.
pub const OTHER: &str = "other";

/// Header line of the CSV table of speeds. Programs that read the table need the first three columns; in the row
/// [`OTHER`] they also need `vcpus`. The column `processor` is only for people.
const HEADER: &str = "instance_type,recogniser,photos_per_hour,vcpus,processor";

/// Longest name of an instance type, in bytes.
const MAX_TYPE_BYTES: usize = 64;

/// Checks the name of an instance type.
///
/// # Errors
///
/// If the name is empty or too long, or has characters other than lower-case letters, digits, `.` and `-`.
pub fn check_type(name: &str) -> Result<(), String> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '.' | '-');
    if !name.is_empty() && name.len() <= MAX_TYPE_BYTES && name.chars().all(plain) {
        Ok(())
    } else {
        Err(format!(
            "--type: {name:?} is not an instance type; give one such as c7i.xlarge"
        ))
    }
}

/// Writes the speed that was measured with the most slots to the table at `path`. It replaces the row of the same type
/// and recogniser.
///
/// # Errors
///
/// If the file cannot be read or written, or has a different header line.
pub fn write(path: &Path, result: &BenchResult) -> Result<(), String> {
    let wrong = |problem: String| format!("--out: {}: {problem}", path.display());
    let before = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read.map_err(|error| wrong(error.to_string()))?,
    };
    let table = with_row(&before, result).map_err(wrong)?;
    fs::write(path, table).map_err(|error| wrong(error.to_string()))
}

fn with_row(before: &str, result: &BenchResult) -> Result<String, String> {
    let mut lines = before.lines();
    if lines.next().is_some_and(|header| header != HEADER) {
        return Err(format!(
            "is not a table of speeds: its first line is not {HEADER}"
        ));
    }
    let key = format!("{},{},", result.instance_type, result.recogniser);
    let fastest = result.rows.last().map_or(0.0, |row| row.photos_per_second);
    let photos_per_hour = (fastest * 3_600.0).round().max(1.0);
    let processor = result.processor.replace([',', '"'], " ");
    let row = format!("{key}{photos_per_hour},{},{processor}", result.vcpus);
    let others = lines.filter(|line| !line.starts_with(&key) && !line.is_empty());
    let mut rows: Vec<&str> = others.chain([row.as_str()]).collect();
    rows.sort_unstable();
    Ok(format!("{HEADER}\n{}\n", rows.join("\n")))
}

/// The measurement as a table for people.
pub fn text_table(result: &BenchResult) -> String {
    let mut text = format!(
        "{} on {} processors ({}), {} different photos\n\n{:>5} {:>9} {:>14} {:>11} {:>15}\n",
        result.recogniser,
        result.vcpus,
        result.processor,
        result.photos,
        "SLOTS",
        "PHOTOS/S",
        "CPU S A PHOTO",
        "MEMORY MIB",
        "FIRST RESULT S"
    );
    for row in &result.rows {
        let memory = row.memory_mib.map_or("-".to_owned(), |mib| mib.to_string());
        let _ = writeln!(
            text,
            "{:>5} {:>9.2} {:>14.3} {memory:>11} {:>15.2}",
            row.slots, row.photos_per_second, row.cpu_seconds, row.first_result_seconds
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::Row;

    fn measured(instance_type: &str, photos_per_second: f64) -> BenchResult {
        let row = |slots, photos_per_second| Row {
            slots,
            photos_per_second,
            cpu_seconds: 1.5,
            memory_mib: Some(400),
            first_result_seconds: 2.0,
            recognised: 9,
            others: 0.0,
        };
        BenchResult {
            recogniser: "shelf-text".into(),
            digest: String::new(),
            instance_type: instance_type.into(),
            processor: "Model, 2 GHz".into(),
            vcpus: 2,
            photos: 4,
            rows: vec![row(1, 0.1), row(2, photos_per_second)],
        }
    }

    #[test]
    fn a_new_measurement_replaces_the_old_row_and_keeps_the_others() {
        let one = with_row("", &measured("c5.large", 1.0)).unwrap();
        let two = with_row(&one, &measured("other", 0.25)).unwrap();
        let all = with_row(&two, &measured("c5.large", 1.5)).unwrap();
        let expected = format!(
            "{HEADER}\nc5.large,shelf-text,5400,2,Model  2 GHz\nother,shelf-text,900,2,Model  2 GHz\n"
        );
        assert_eq!(all, expected);
        assert!(with_row("zone,price\n", &measured("c5.large", 1.0)).is_err());
    }

    #[test]
    fn types_are_names() {
        assert!(check_type("u-6tb1.112xlarge").is_ok() && check_type(OTHER).is_ok());
        assert!(check_type("c5,large").is_err() && check_type("").is_err());
    }
}
