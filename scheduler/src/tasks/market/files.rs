//! Loads market data from files: on-demand prices, EC2's interruption rates and placement scores, measured speeds, and
//! limits on which machines may be used.

use std::collections::BTreeSet;
use std::path::PathBuf;

use rebound_ec2::driver::Finding;
use rebound_ec2::region::Region;
use rebound_pricer::catalogue::Arch;
use rebound_pricer::eligible::Limits;
use rebound_pricer::error::FileError;
use rebound_pricer::feed::{Parsed, parse};
use rebound_pricer::file::{bytes, name, text};
use rebound_pricer::on_demand::OnDemand;
use rebound_pricer::pool::ZoneNames;
use rebound_pricer::throughput::Throughputs;
use rebound_pricer::tracker::MarketSetup;

use crate::config::MarketConfig;

/// The error for a file with market data that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// The file with market data cannot be read or parsed.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file is valid, but its kind of data does not belong in `market.files`. Or its on-demand prices, together
    /// with those of earlier files, exceed the maximum size of the price list.
    #[error("{path}: {why}")]
    Other {
        /// Path of the unsuitable file.
        path: PathBuf,
        /// What is wrong with the file. If the file holds the wrong kind of data, this also says which kinds are
        /// accepted.
        why: String,
    },
}

/// Loads all files with market data that the configuration names. Unless the file of limits names architectures, those
/// of the regions' images are allowed.
///
/// # Errors
///
/// The first file that cannot be used.
pub fn load(config: &MarketConfig, regions: &[Region]) -> Result<MarketSetup, FilesError> {
    let private = regions
        .iter()
        .filter(|region| region.public_addresses == Some(false));
    let mut all = MarketSetup {
        private_regions: private.map(|region| region.name.clone()).collect(),
        pools: config.pools.clone(),
        nat: config.nat,
        ..MarketSetup::default()
    };
    for path in &config.files {
        let other = |why: &str| FilesError::Other {
            path: path.clone(),
            why: why.to_owned(),
        };
        let (_, parsed) = parse(&name(path), bytes(path)?, &ZoneNames::new(), None)?;
        match parsed {
            Parsed::OnDemand(listed) => all.on_demand.merge(listed).map_err(|why| other(&why))?,
            Parsed::Advisor(advice) => all.advice.merge(advice),
            Parsed::Prices(_) | Parsed::Capacity(_) => {
                return Err(other(
                    "is a recording of spot prices or of capacity; name lists of on-demand prices and advisor's bands",
                ));
            }
        }
    }
    if let Some(path) = &config.throughput {
        all.throughputs = Throughputs::parse(&name(path), &text(path)?)?;
    }
    let mut names_archs = false;
    if let Some(path) = &config.limits {
        let text = text(path)?;
        all.limits = Limits::parse(&name(path), &text)?;
        names_archs = text
            .parse::<toml::Table>()
            .is_ok_and(|table| table.contains_key("archs"));
    }
    let archs: BTreeSet<Arch> = regions.iter().flat_map(Region::archs).collect();
    if !names_archs && !archs.is_empty() {
        all.limits.archs = archs.into_iter().collect();
    }
    Ok(all)
}

/// Checks for each of these EC2 regions, or for `only` one of them, whether there are on-demand prices. Without them
/// the cluster buys no machines there, not even spot machines.
pub fn check(regions: &[Region], only: Option<&str>, listed: &OnDemand) -> Vec<Finding> {
    let names = regions.iter().map(|region| &region.name);
    let asked = names.filter(|name| only.is_none_or(|only| only == *name));
    let finding = |region: &String| Finding {
        region: region.clone(),
        of: "on-demand prices".to_owned(),
        says: match listed.of_region(region).count() {
            0 => Err(format!(
                "no file in market.files has any, so nothing is bought here, not even spot: set market.fetch_prices = true, or run `rebound-pricer list --region {region} --dir DIR`, and add its file to market.files"
            )),
            types => Ok(format!("{types} instance types")),
        },
    };
    asked.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_images_choose_the_architectures_unless_the_limits_do() {
        let text = "name = 'eu-west-1'\ntemplate = 'lt-0a'\nversion = 1\nimages = { arm64 = 'ami-0a' }\nsubnets = {}";
        let regions = [toml::from_str::<Region>(text).expect("a region")];
        let dir = tempfile::tempdir().expect("a folder");
        let archs = |limits: &str, regions: &[Region]| {
            let path = dir.path().join("limits.toml");
            std::fs::write(&path, limits).expect("it is written");
            let config = MarketConfig {
                limits: Some(path),
                ..MarketConfig::default()
            };
            load(&config, regions).expect("it is valid").limits.archs
        };
        assert_eq!(archs("vcpu_max = 8", &regions), [Arch::Arm]);
        assert_eq!(archs("archs = ['x86_64']", &regions), [Arch::X86]);
        assert_eq!(archs("", &[]), [Arch::X86]);
    }
}
