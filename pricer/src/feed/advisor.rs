//! Reads the file behind AWS's Spot Instance Advisor, `spot-advisor-data.json`.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::advisor::Advice;
use crate::error::FileError;

const FIX: &str = "download https://spot-bid-advisor.s3.amazonaws.com/spot-advisor-data.json again";

#[derive(Deserialize)]
struct Advisor {
    spot_advisor: BTreeMap<String, Region>,
}

#[derive(Deserialize)]
struct Region {
    #[serde(rename = "Linux", default)]
    linux: BTreeMap<String, Figures>,
}

#[derive(Deserialize)]
struct Figures {
    #[serde(rename = "s")]
    savings_percent: i64,
    #[serde(rename = "r")]
    band: u64,
}

/// True if this JSON is such a file.
pub fn is_one(text: &str) -> bool {
    text.contains("\"spot_advisor\"")
}

/// Each region and type for Linux, with its figures.
fn rows(file: &str, text: &str) -> Result<Vec<(String, String, Figures)>, FileError> {
    let wrong =
        |error: serde_json::Error| FileError::at(file, error.line() as u64, "", error.to_string(), FIX);
    let advisor: Advisor = serde_json::from_str(text).map_err(wrong)?;
    let of_region = |(name, region): (String, Region)| {
        let types = region.linux.into_iter();
        types.map(move |(kind, figures)| (name.clone(), kind, figures))
    };
    Ok(advisor.spot_advisor.into_iter().flat_map(of_region).collect())
}

/// The interruption bands.
pub fn advice(file: &str, text: &str) -> Result<Advice, FileError> {
    let mut all = Advice::default();
    for (region, kind, figures) in rows(file, text)? {
        let wrong = |why| FileError::whole(file, format!("{kind} in {region}: {why}"), FIX);
        all.record_band(&region, &kind, figures.band).map_err(wrong)?;
    }
    Ok(all)
}

/// See [`super::savings`]. The advisor lists negative savings too, but we never pay more than the on-demand price.
pub fn savings(file: &str, text: &str) -> Result<Vec<(String, String, u64)>, FileError> {
    let saved = |(region, kind, figures): (String, String, Figures)| match figures.savings_percent {
        percent @ ..100 => Ok((region, kind, percent.max(0).unsigned_abs())),
        percent => Err(FileError::whole(
            file,
            format!("{kind} in {region} cannot save {percent} %"),
            FIX,
        )),
    };
    rows(file, text)?.into_iter().map(saved).collect()
}

#[cfg(test)]
mod tests {
    use crate::feed::{Format, detect, savings};

    const FILE: &str = r#"{"instance_types": {}, "ranges": [], "global_rate": "<10%", "spot_advisor": {"eu-west-1": {
        "Windows": {"c5.large": {"s": 40, "r": 0}},
        "Linux": {"c5.large": {"s": 58, "r": 2}, "m1.small": {"s": -20, "r": 4}}}}}"#;

    #[test]
    fn the_file_of_aws_gives_the_figures_for_linux() {
        assert_eq!(detect("a.json", FILE), Ok(Format::Advisor));
        let saved = savings("a.json", FILE).unwrap();
        let saved = Vec::from_iter(saved.iter().map(|(_, kind, percent)| (kind.as_str(), *percent)));
        assert_eq!(saved, [("c5.large", 58), ("m1.small", 0)]);
        assert!(super::advice("a.json", FILE).is_ok());
        let error = super::advice("a.json", &FILE.replace("\"r\": 4", "\"r\": 9")).unwrap_err();
        assert!(error.to_string().contains("m1.small in eu-west-1"), "{error}");
    }
}
