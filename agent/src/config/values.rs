//! Checks and parses single settings.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use rebound_aws::s3;
use rebound_proto::v1;
use reqwest::Url;
use serde::Deserialize;

use super::{ConfigError, MAX_NAME_BYTES, wrong};
use crate::imds;

/// Maximum number of URLs that `--allow-url` may name.
pub const MAX_ALLOWED: usize = 64;

/// When the agent uses quantised models.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Int8 {
    /// If the machine has no GPU, its processor has instructions for 8-bit integers, and a check at the start finds
    /// that the quantised models are faster and give the same results.
    #[default]
    Auto,
    /// Without a check.
    Always,
    /// Never.
    Never,
    /// If the quantised models give the same results, on any processor and at any speed. Tests use this value.
    #[value(hide = true)]
    Equal,
}

/// Parses one URL of `--allow-url`. The error says what is wrong with it.
pub fn parse_allowed(text: &str) -> Result<Url, String> {
    let say = |why: &str| {
        format!("{text:?} {why}; give the beginning of URLs, for example https://photos.example/visits/")
    };
    let url = Url::parse(text).map_err(|error| say(&format!("is not a URL ({error})")))?;
    if !matches!(url.scheme(), "http" | "https" | "s3") || url.host().is_none() {
        return Err(say("does not begin with http://, https:// or s3:// and a name"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(say("has a user name in it"));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(say("has a query or a fragment"));
    }
    if !url.path().ends_with('/') {
        return Err(say("does not end with /"));
    }
    Ok(url)
}

pub(super) fn in_range<T: PartialOrd + std::fmt::Display>(
    flag: &'static str,
    value: T,
    least: T,
    max: T,
) -> Result<T, ConfigError> {
    if value < least || value > max {
        return Err(wrong(
            flag,
            format!("{value} is out of range; give {least} to {max}"),
        ));
    }
    Ok(value)
}

pub(super) fn checked_name(name: Option<String>) -> Result<String, ConfigError> {
    let host = || std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.unwrap_or_else(host).trim().to_string();
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.chars().any(char::is_control) {
        let problem =
            format!("{name:?} is not a name; give 1 to {MAX_NAME_BYTES} bytes without control characters");
        return Err(wrong("name", problem));
    }
    Ok(name)
}

pub(super) fn parse_allow_url(texts: &[String]) -> Result<Vec<Url>, ConfigError> {
    if texts.len() > MAX_ALLOWED {
        let problem = format!("{} URLs; at most {MAX_ALLOWED} are taken", texts.len());
        return Err(wrong("allow-url", problem));
    }
    let parsed = texts.iter().map(|text| parse_allowed(text));
    parsed
        .collect::<Result<_, _>>()
        .map_err(|problem| wrong("allow-url", problem))
}

pub(super) fn parse_results(text: &str) -> Result<(String, String), ConfigError> {
    let place = s3::parse(text).filter(|_| text.ends_with('/'));
    let place = place.map(|(bucket, prefix)| (bucket.to_owned(), prefix.to_owned()));
    place.ok_or_else(|| {
        let problem = format!("{text:?} is not a place in S3; give a URL, for example s3://shelf-results/");
        wrong("results", problem)
    })
}

pub(super) fn parse_endpoint(text: &str) -> Result<Url, ConfigError> {
    let url = Url::parse(text).ok();
    let fits = |url: &Url| matches!(url.scheme(), "http" | "https") && url.has_host();
    url.filter(fits).ok_or_else(|| {
        let problem = format!(
            "{text:?} is not the address of an S3 service; give a URL, for example http://127.0.0.1:5000"
        );
        wrong("s3-endpoint", problem)
    })
}

pub(super) fn parse_give_up_after(text: &str) -> Result<Duration, ConfigError> {
    let units = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400)];
    let time = units.into_iter().find_map(|(unit, seconds)| {
        let count: u32 = text.strip_suffix(unit)?.parse().ok()?;
        Some(Duration::from_secs(seconds) * count)
    });
    time.filter(|time| !time.is_zero()).ok_or_else(|| {
        let problem =
            format!("{text:?} is not a time; give a whole number above 0 with s, m, h or d, such as 30m");
        wrong("give-up-after", problem)
    })
}

pub(super) fn parse_imds(text: &str) -> Result<Url, ConfigError> {
    let text = if text == "ec2" { imds::ENDPOINT } else { text };
    let url = Url::parse(text).ok();
    let fits = |url: &Url| url.scheme() == "http" && url.has_host() && url.path().ends_with('/');
    url.filter(fits).ok_or_else(|| {
        let problem =
            format!("{text:?} is not a metadata service; give ec2, or http://HOST/ with a / at its end");
        wrong("imds", problem)
    })
}

pub(super) fn parse_pool(text: &str) -> Result<v1::Pool, ConfigError> {
    let problem = || {
        wrong(
            "pool",
            format!("{text:?} is not a pool; give REGION/ZONE-ID/INSTANCE-TYPE/spot or …/on-demand"),
        )
    };
    let parts: Vec<&str> = text.split('/').collect();
    let [region, zone_id, instance_type, market] = parts[..] else {
        return Err(problem());
    };
    if [region, zone_id, instance_type]
        .iter()
        .any(|part| part.is_empty())
    {
        return Err(problem());
    }
    let market = match market {
        "spot" => v1::Market::Spot,
        "on-demand" => v1::Market::OnDemand,
        _ => return Err(problem()),
    };
    let [region, zone_id, instance_type] = [region, zone_id, instance_type].map(str::to_string);
    Ok(v1::Pool {
        region,
        zone_id,
        instance_type,
        market: market.into(),
    })
}

pub(super) fn checked_folders(folders: Vec<PathBuf>) -> Result<Vec<PathBuf>, ConfigError> {
    match folders.iter().find(|folder| !folder.is_absolute()) {
        Some(folder) => {
            let problem = format!("{} does not begin with /; give the whole path", folder.display());
            Err(wrong("allow-folder", problem))
        }
        None => Ok(folders),
    }
}

/// The memory that this process may use, in MiB; 1 GiB if the system says nothing.
pub(super) fn memory_mib() -> u32 {
    let least = rebound_memory::limits().iter().map(|limit| limit.max >> 20).min();
    least.and_then(|mib| u32::try_from(mib).ok()).unwrap_or(1024)
}
