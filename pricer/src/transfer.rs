//! Cost of sending photos from their bucket to machines.
//!
//! The prices are in `data/transfer.csv`, based on EC2's public price pages: USD per GB out of a region to another one,
//! and USD per GB through a NAT gateway of the region (empty if unknown). If a region is missing in the file, the cost
//! of sending its photos to another region is unknown, so they are processed only in their own region. Within a region,
//! only a NAT gateway between S3 and EC2 costs money. The transfer of results is not counted, since they are small.

use std::collections::BTreeMap;

use rebound_core::policy::is_region;
use rebound_core::types::MicroUsd;
use rebound_text::Table;
use serde::{Deserialize, Serialize};

use crate::error::FileError;
use crate::money::{parse_usd, ratio, sanitised};

/// The column with the price per GB that leaves a region.
const OUT: &str = "out_usd_per_gb";
/// The column with the price per GB that passes through a NAT gateway.
const NAT: &str = "nat_usd_per_gb";

const BUILT_IN: &str = include_str!("../data/transfer.csv");
/// Bytes in a GB. EC2 bills by 2^30 bytes. With this smaller unit, the computed cost is never too low.
const GB: u64 = 1_000_000_000;
/// Transfer between these two regions costs half the usual price, according to EC2's price page.
const NEIGHBOURS: [&str; 2] = ["us-east-1", "us-east-2"];

/// Whether photos pass through a NAT gateway. S3's gateway endpoint avoids it for free, but only within its own region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Nat {
    /// Never: the agents have public addresses.
    None,
    /// Only photos from another region pass through NAT: the agents are in private subnets with S3's gateway endpoint.
    #[default]
    Away,
    /// All photos pass through NAT: the agents are in private subnets without S3's gateway endpoint.
    Always,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Rates {
    out: MicroUsd,
    nat: Option<MicroUsd>,
}

/// Why the cost of a transfer is unknown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Unpriced {
    /// The price of data that leaves this region is unknown.
    Out(String),
    /// The price of this region's NAT gateways is unknown.
    Nat(String),
}

/// Transfer cost of a thousand photos, in millionths of USD.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Cost {
    /// Cost of the transfer between regions.
    pub transfer: MicroUsd,
    /// Cost of the NAT gateway.
    pub nat: MicroUsd,
}

/// Prices of data transfer by region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfers {
    rates: BTreeMap<String, Rates>,
}

impl Transfers {
    /// Reads the built-in prices of data transfer.
    ///
    /// # Errors
    ///
    /// If the table is damaged. A test proves that it is not.
    pub fn built_in() -> Result<Self, FileError> {
        Self::parse("transfer.csv", BUILT_IN)
    }

    /// Reads a table of transfer prices with the columns of the built-in one.
    ///
    /// # Errors
    ///
    /// The first error, with its line.
    pub fn parse(file: &str, text: &str) -> Result<Self, FileError> {
        let fix = "write region,out_usd_per_gb,nat_usd_per_gb, such as us-east-1,0.02,0.045";
        let table = Table::find(file, text, |header| header.position(OUT).is_some());
        let table = table.ok_or_else(|| FileError::at(file, 1, "", "has no header that is known", fix))?;
        let (region, out, nat) = (table.column("region")?, table.column(OUT)?, table.column(NAT)?);
        let mut rates = BTreeMap::new();
        for row in table {
            let row = row?;
            let usd = |column, name| {
                parse_usd(&row.number(column, name)?).map_err(|problem| row.error(name, problem, fix))
            };
            let nat = (!row.get(nat).is_empty()).then(|| usd(nat, NAT)).transpose()?;
            let out = usd(out, OUT)?;
            let name = row.get(region);
            if !name.contains('-') || !is_region(name) {
                let problem = format!("`{}` is not a region's code", sanitised(name));
                return Err(row.error("region", problem, fix));
            }
            rates.insert(name.to_owned(), Rates { out, nat });
        }
        Ok(Self { rates })
    }

    /// Regions with a known price for outgoing data.
    pub fn regions(&self) -> impl Iterator<Item = &str> {
        self.rates.keys().map(String::as_str)
    }

    /// Cost of sending a thousand photos of `photo_bytes` each from a bucket in `from` to a machine in `to`.
    ///
    /// # Errors
    ///
    /// If the price of sending data out of `from`, or that of the NAT gateway in `to`, is needed and not known.
    pub fn of_thousand(&self, from: &str, to: &str, photo_bytes: u64, nat: Nat) -> Result<Cost, Unpriced> {
        let away = from != to;
        let bytes = photo_bytes.saturating_mul(1_000);
        let mut cost = Cost::default();
        if away {
            let rates = self
                .rates
                .get(from)
                .ok_or_else(|| Unpriced::Out(from.to_owned()))?;
            let near = NEIGHBOURS.contains(&from) && NEIGHBOURS.contains(&to);
            let a_gb = if near { rates.out.0 / 2 } else { rates.out.0 };
            cost.transfer = MicroUsd(ratio(bytes, a_gb, GB));
        }
        if nat == Nat::Always || (away && nat == Nat::Away) {
            let rate = self.rates.get(to).and_then(|rates| rates.nat);
            let a_gb = rate.ok_or_else(|| Unpriced::Nat(to.to_owned()))?;
            cost.nat = MicroUsd(ratio(bytes, a_gb.0, GB));
        }
        Ok(cost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    #[test]
    fn data_that_stays_costs_nothing() {
        let all = Transfers::built_in().unwrap();
        let cost = |from, to, nat| all.of_thousand(from, to, 3 * MB, nat);
        assert_eq!(cost("us-east-1", "us-east-1", Nat::Away), Ok(Cost::default()));
        let nat_only = cost("us-east-1", "us-east-1", Nat::Always).unwrap();
        assert_eq!((nat_only.transfer.0, nat_only.nat.0), (0, 135_000));
        // A thousand photos are 3 GB. Each GB costs 0.02 USD between the regions and 0.048 USD in the NAT gateway.
        let away = cost("us-east-1", "eu-west-1", Nat::Away).unwrap();
        assert_eq!((away.transfer.0, away.nat.0), (60_000, 144_000));
        assert_eq!(
            cost("us-east-1", "us-east-2", Nat::None).unwrap().transfer.0,
            30_000
        );
        // The region that the data leaves sets the price.
        assert_eq!(
            cost("sa-east-1", "us-east-1", Nat::None).unwrap().transfer.0,
            414_000
        );
    }

    #[test]
    fn what_has_no_price_is_not_free() {
        let all = Transfers::built_in().unwrap();
        let cost = |from, to, nat| all.of_thousand(from, to, 3 * MB, nat);
        let unknown = Unpriced::Out("mars-1".into());
        assert_eq!(cost("mars-1", "us-east-1", Nat::None), Err(unknown));
        let unknown = Unpriced::Nat("af-south-1".into());
        assert_eq!(cost("us-east-1", "af-south-1", Nat::Away), Err(unknown));
        assert_eq!(cost("mars-1", "mars-1", Nat::Away), Ok(Cost::default()));
    }

    #[test]
    fn a_bad_table_is_told_with_its_line() {
        let bad = "region,out_usd_per_gb,nat_usd_per_gb\nus-east-1,0.02,\nus-east-2,-1,\n";
        let error = Transfers::parse("t.csv", bad).unwrap_err();
        assert_eq!((error.line, error.field.as_str()), (3, "out_usd_per_gb"));
        assert!(
            error
                .to_string()
                .starts_with("t.csv:3: out_usd_per_gb: `-1` is negative")
        );
        for region in ["Europe (Ireland)", "EU-WEST-1", ""] {
            let named = format!("region,out_usd_per_gb,nat_usd_per_gb\n{region},0.02,\n");
            let error = Transfers::parse("t.csv", &named).unwrap_err().to_string();
            let wanted = format!("t.csv:2: region: `{region}` is not a region's code: write region,");
            assert!(error.starts_with(&wanted), "{error}");
        }
    }
}
