//! Reads AWS's Cost and Usage Report: what was billed for a cluster's machines, hour by hour.
//!
//! Source: "Data dictionary" in the Cost and Usage Reports user guide. Older reports and AWS Data Exports name the same
//! columns differently; both forms are accepted.

use std::collections::BTreeMap;

use rebound_core::types::{MicroUsd, SECOND, Time};
use rebound_text::{Row, Table};
use serde_json::Value;

use crate::error::FileError;
use crate::feed::{parse_time, text};
use crate::money::sanitised;

/// Names of the column that holds the start of a billed hour: first in older reports, then in AWS Data Exports.
const BEGINS: [&str; 2] = ["lineItem/UsageStartDate", "line_item_usage_start_date"];
/// Names of the column that holds a billed item's cost: first in older reports, then in AWS Data Exports.
const COST: [&str; 2] = ["lineItem/UnblendedCost", "line_item_unblended_cost"];
/// The column with tags. Older reports have a column for the cluster's tag alone. AWS Data Exports have one column with
/// all tags, as a JSON object.
const TAG: [&str; 2] = ["resourceTags/user:rebound-cluster", "resource_tags"];
/// The key of the cluster's tag in the JSON object with all tags.
const TAG_KEY: &str = "user_rebound_cluster";
const HOUR: u64 = 3_600 * SECOND;

/// Millionths of USD billed for resources with the cluster's tag, by the start of each hour. Negative items, such as
/// AWS's refunds, are subtracted in their hour.
///
/// # Errors
///
/// Which line is wrong, or which column is missing.
pub fn billed(file: &str, bytes: Vec<u8>, cluster: &str) -> Result<BTreeMap<Time, u64>, FileError> {
    let text = text(file, bytes)?;
    let position = |header: &Row<'_>, names: [&str; 2]| names.iter().find_map(|name| header.position(name));
    let table = Table::find(file, &text, |row| {
        [BEGINS, COST]
            .into_iter()
            .any(|names| position(row, names).is_some())
    });
    let report = "name a Cost and Usage Report with hours and resource ids";
    let missing =
        |names: [&str; 2], fix: &str| FileError::whole(file, format!("has no column {}", names[0]), fix);
    let table = table.ok_or_else(|| missing(BEGINS, report))?;
    let column = |names, fix: &str| position(&table.first, names).ok_or_else(|| missing(names, fix));
    let (begins, cost) = (column(BEGINS, report)?, column(COST, report)?);
    let tag = column(
        TAG,
        "activate the tag rebound-cluster for bills: it is there from then on",
    )?;
    let mut sums: BTreeMap<Time, f64> = BTreeMap::new();
    for row in table {
        let row = row?;
        let wrong = |name: &str, problem| row.error(name, problem, "export the report anew");
        if !is_of(row.get(tag), cluster).map_err(|why| wrong(TAG[1], why))? {
            continue;
        }
        let at = parse_time(row.get(begins)).map_err(|why| wrong(BEGINS[0], why))?;
        let dollars = row
            .number(cost, COST[0])?
            .parse::<f64>()
            .ok()
            .filter(|dollars| dollars.is_finite());
        let dollars = dollars.ok_or_else(|| {
            wrong(
                COST[0],
                format!("`{}` is not a number of dollars", sanitised(row.get(cost))),
            )
        })?;
        // Many items cost a fraction of a cent, so add them up before rounding.
        *sums.entry(Time(at.0 / HOUR * HOUR)).or_default() += dollars;
    }
    let micros = |dollars: f64| MicroUsd::from_dollars(dollars).0;
    Ok(sums
        .into_iter()
        .map(|(at, dollars)| (at, micros(dollars)))
        .collect())
}

/// True if the text of a tag column names this cluster. The text is the cluster's name itself, or a JSON object with
/// all tags.
///
/// # Errors
///
/// If the text looks like a JSON object but is not one.
fn is_of(tags: &str, cluster: &str) -> Result<bool, String> {
    if !tags.starts_with('{') {
        return Ok(tags == cluster);
    }
    let all: Value =
        serde_json::from_str(tags).map_err(|_| format!("`{}` is not a JSON object", sanitised(tags)))?;
    Ok(all[TAG_KEY] == cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLDER: &str = "identity/LineItemId,lineItem/UsageStartDate,lineItem/UnblendedCost,resourceTags/user:rebound-cluster\n\
        a,2026-01-02T03:00:00Z,0.0000004,shelves-1\nb,2026-01-02T03:00:00Z,0.0960000000,shelves-1\n\
        c,2026-01-02T03:00:00Z,9,shelves-2\nd,2026-01-02T03:00:00Z,9,\ne,2026-01-02T04:00:00Z,1.2E-3,shelves-1\n\
        f,2026-01-02T04:00:00Z,-0.0002,shelves-1\n";
    const EXPORT: &str = "line_item_unblended_cost,line_item_usage_start_date,resource_tags\n\
        0.5,2026-01-02 03:00:00Z,\"{\"\"user_rebound_cluster\"\":\"\"shelves-1\"\",\"\"user_name\"\":\"\"a\"\"}\"\n7,2026-01-02T03:00:00Z,{}\n";

    fn read(text: &str) -> Result<Vec<u64>, String> {
        let all = billed("report.csv", text.as_bytes().to_vec(), "shelves-1");
        all.map(|all| all.into_values().collect())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn hours_of_one_cluster_are_added_up_in_both_forms() {
        assert_eq!(read(OLDER), Ok(vec![96_000, 1_000]));
        assert_eq!(read(EXPORT), Ok(vec![500_000]));
    }

    #[test]
    fn what_a_report_lacks_is_said() {
        let none = read("lineItem/UsageStartDate,lineItem/UnblendedCost\n").expect_err("no tag");
        assert!(none.contains("activate the tag rebound-cluster"), "{none}");
        let other = read("a,b\n1,2\n").expect_err("another file");
        assert!(other.contains("has no column lineItem/UsageStartDate"), "{other}");
        let bad = read(&OLDER.replace("0.0960000000", "free")).expect_err("no number");
        assert!(
            bad.starts_with("report.csv:3: lineItem/UnblendedCost: `free`"),
            "{bad}"
        );
        let map = "line_item_unblended_cost,line_item_usage_start_date,resource_tags\n\
                   0.5,2026-01-02T03:00:00Z,{user_rebound_cluster=shelves-1}\n";
        assert_eq!(
            read(map).expect_err("no JSON"),
            "report.csv:2: resource_tags: `{user_rebound_cluster=shelves-1}` is not a JSON object: export the report anew"
        );
    }
}
