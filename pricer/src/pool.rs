//! Pools as text, and the regions of zones.
//!
//! A pool is written `TYPE@ZONE/MARKET`, for example `m4.10xlarge@use1-az4/spot`. Zone **ids** mean the same in every
//! account. Zone names (`us-east-1a`), which older recordings use, do not. A zone name is kept unless a map gives its
//! id. That is enough to replay a recording. To exclude pools with a zone name from purchases, set
//! `eligible::Limits::zone_ids_only`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use rebound_core::types::{Market, Pool};
use rebound_text::{Row, Table};

use crate::error::FileError;

/// Maps the zone names of one account to zone ids.
pub type ZoneNames = BTreeMap<String, String>;

/// Longest name of a type or a zone, in bytes.
const NAME_MAX: usize = 64;
const REGIONS: &str = include_str!("../data/regions.csv");

/// The region of a zone id (`euw1-az2`) or a zone name (`eu-west-1b`); `None` for other text.
pub fn region_of(zone: &str) -> Option<String> {
    if let Some((prefix, _)) = zone.split_once("-az") {
        return regions()
            .find(|(short, _)| *short == prefix)
            .map(|(_, region)| region.to_owned());
    }
    let region = zone.strip_suffix(|c: char| c.is_ascii_lowercase())?;
    regions()
        .any(|(_, known)| known == region)
        .then(|| region.to_owned())
}

/// All known regions: the prefix of the zone ids, such as `use1`, and the region's name.
pub fn regions() -> impl Iterator<Item = (&'static str, &'static str)> {
    static ALL: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
        let lines = REGIONS.lines().skip(1);
        lines.filter_map(|line| line.split_once(',')).collect()
    });
    ALL.iter().copied()
}

/// Whether `zone` is a zone id, which means the same in every account. Its region may be newer than [`regions`].
pub fn is_zone_id(zone: &str) -> bool {
    zone.split_once("-az").is_some_and(|(prefix, number)| {
        prefix.ends_with(|c: char| c.is_ascii_digit())
            && prefix.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && !number.is_empty()
            && number.bytes().all(|byte| byte.is_ascii_digit())
    })
}

/// Whether `zone` is a zone id in one of the known [`regions`].
fn is_known_zone_id(zone: &str) -> bool {
    is_zone_id(zone) && region_of(zone).is_some()
}

/// Reads a table of zone names and their ids, with or without a header. The first row with a zone id shows which
/// columns they are in; other columns are ignored.
///
/// # Errors
///
/// The first error, with its line.
pub fn zone_names(file: &str, text: &str) -> Result<ZoneNames, FileError> {
    let fix = "write name,id, such as us-east-1a,use1-az4";
    let is_header = |row: &Row<'_>| {
        let names = ["name", "zone_name", "ZoneName"];
        row.width() > 1 && names.iter().any(|name| row.position(name).is_some())
    };
    let rows: Vec<_> = match Table::find(file, text, is_header) {
        Some(table) => table.collect(),
        None => Table::without_header(file, text, |first| first.width() > 1)
            .ok_or_else(|| FileError::at(file, 1, "id", "is not a zone id", fix))?
            .collect(),
    };
    let mut columns = None;
    let mut names = ZoneNames::new();
    for row in rows {
        let row = row?;
        columns = columns.or_else(|| zone_columns(&row));
        let zone = columns.map(|(name, id)| (row.get(name), row.get(id)));
        let (name, id) = zone
            .filter(|(_, id)| is_known_zone_id(id))
            .ok_or_else(|| row.error("id", "is not a zone id", fix))?;
        if !is_plain(name) {
            return Err(row.error("name", "is not a zone name", fix));
        }
        names.insert(name.to_owned(), id.to_owned());
    }
    if names.is_empty() {
        Err(FileError::at(file, 1, "", "has no zones", fix))
    } else {
        Ok(names)
    }
}

/// True if the text has the form of a zone's or an instance type's name.
fn is_plain(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'.' || byte == b'-';
    (1..=NAME_MAX).contains(&name.len()) && name.bytes().all(is_plain)
}

/// Finds the columns of `row` that hold a zone's name and its id. If no cell looks like a zone name and the row has two
/// columns, the one without the id counts as the name.
fn zone_columns(row: &Row<'_>) -> Option<(usize, usize)> {
    let id = row.cells().position(is_known_zone_id)?;
    let is_name = |cell: &str| !cell.contains("-az") && region_of(cell).is_some();
    let other = (row.width() == 2 && id < 2).then(|| 1 - id);
    Some((row.cells().position(is_name).or(other)?, id))
}

/// The spot pool of a type in a zone. A zone name becomes an id if `names` contains it. Some old recordings have one
/// price for a whole region: there, `zone` is the region's name, and the region counts as a single zone.
///
/// # Errors
///
/// A message for people, if a name is malformed or the zone's region is unknown.
pub fn spot(instance_type: &str, zone: &str, names: &ZoneNames) -> Result<Pool, String> {
    for name in [instance_type, zone] {
        if !is_plain(name) {
            return Err(format!("`{}` is not a valid name", crate::money::sanitised(name)));
        }
    }
    let zone_id = names.get(zone).map_or(zone, String::as_str);
    let whole = || regions().find(|(_, region)| *region == zone);
    let region = region_of(zone_id)
        .or_else(|| region_of(zone))
        .or_else(|| whole().map(|(_, region)| region.to_owned()))
        .ok_or_else(|| format!("`{}` is not a zone", crate::money::sanitised(zone)))?;
    Ok(Pool {
        region,
        zone_id: zone_id.to_owned(),
        instance_type: instance_type.to_owned(),
        market: Market::Spot,
    })
}

/// If `zone` is an EC2 zone that is not supported, returns the reason as text for the user. Local zones would need
/// their own subnets, and unknown regions, such as China's, their own account. `None` if the zone is supported, or if
/// `zone` is not a zone at all. `names` maps zone names to ids, as for [`spot`].
pub fn foreign(zone: &str, names: &ZoneNames) -> Option<String> {
    let zone = names.get(zone).map_or(zone, String::as_str);
    if region_of(zone).is_some() {
        return None;
    }
    let is_within = |place: &str| zone.strip_prefix(place).is_some_and(|rest| rest.starts_with('-'));
    if regions().any(|(prefix, region)| is_within(prefix) || is_within(region)) {
        return zone
            .ends_with(|c: char| c.is_ascii_alphanumeric())
            .then(|| "local zones".to_owned());
    }
    // Zone names look like cn-north-1a, zone ids like cnn1-az1.
    let region = match zone.split_once("-az") {
        Some((prefix, number)) => number.parse::<u8>().is_ok().then_some(prefix),
        None => zone
            .strip_suffix(|c: char| c.is_ascii_lowercase())
            .filter(|region| region.matches('-').count() >= 2),
    }?;
    let (letters, number) = region.split_at(region.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    let is_region = !number.is_empty()
        && letters.starts_with(|c: char| c.is_ascii_lowercase())
        && letters
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    is_region.then(|| format!("{region}, which is not a region that Rebound knows"))
}

/// The on-demand pool with the same instance type and zone as `pool`.
pub fn on_demand(pool: &Pool) -> Pool {
    Pool {
        market: Market::OnDemand,
        ..pool.clone()
    }
}

/// The spot pool with the same instance type and zone as `pool`.
pub fn on_spot(pool: &Pool) -> Pool {
    Pool {
        market: Market::Spot,
        ..pool.clone()
    }
}

/// Formats a pool as `m4.10xlarge@use1-az4/spot`.
pub fn text(pool: &Pool) -> String {
    format!(
        "{}@{}/{}",
        pool.instance_type,
        pool.zone_id,
        market_text(pool.market)
    )
}

/// `spot`, `on-demand`, or `none` for machines that are not EC2's.
pub fn market_text(market: Market) -> &'static str {
    match market {
        Market::Spot => "spot",
        Market::OnDemand => "on-demand",
        Market::None => "none",
    }
}

/// Whether `text` matches `pattern`, in which `*` stands for any text.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = text.strip_prefix(parts.next().unwrap_or_default()) else {
        return false;
    };
    let mut last = None;
    for part in parts {
        if let Some(before) = last.replace(part) {
            match rest.find(before) {
                Some(at) => rest = rest.get(at + before.len()..).unwrap_or_default(),
                None => return false,
            }
        }
    }
    last.map_or(rest.is_empty(), |end| rest.ends_with(end))
}

/// Whether a pattern matches the pool's text `TYPE@ZONE/MARKET`, with or without `/MARKET`. An empty list of patterns
/// matches every pool. A pattern may name the region instead of the zone, because zone ids do not begin with the
/// region's name.
pub fn is_selected(patterns: &[String], pool: &Pool) -> bool {
    if patterns.is_empty() {
        return true;
    }
    let of_region = Pool {
        zone_id: pool.region.clone(),
        ..pool.clone()
    };
    let names = [text(pool), text(&of_region)];
    let one = |pattern: &String| {
        names.iter().any(|whole| {
            let short = whole.split('/').next().unwrap_or_default();
            matches_pattern(pattern, whole) || matches_pattern(pattern, short)
        })
    };
    patterns.iter().any(one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_have_their_regions() {
        let table = [
            ("use1-az4", Some("us-east-1")),
            ("us-east-1a", Some("us-east-1")),
            ("apse7-az1", Some("ap-southeast-7")),
            ("us-gov-west-1b", Some("us-gov-west-1")),
            ("mars1-az1", None),
            ("mars-1a", None),
            ("us-east-1", None),
            ("", None),
        ];
        for (zone, region) in table {
            assert_eq!(region_of(zone).as_deref(), region, "{zone}");
        }
        assert!(is_zone_id("use1-az4") && !is_zone_id("us-east-1a") && !is_zone_id("use1-az"));
        assert!(is_zone_id("xxw9-az1") && !is_zone_id("use1-bos1-az1"));
        assert_eq!(region_of("apse6-az2").as_deref(), Some("ap-southeast-6"));
    }

    #[test]
    fn zone_names_are_read_from_any_columns() {
        let wanted = ZoneNames::from([
            ("eu-west-1a".to_owned(), "euw1-az3".to_owned()),
            ("eu-west-1b".to_owned(), "euw1-az1".to_owned()),
        ]);
        for text in [
            "eu-west-1a,euw1-az3\neu-west-1b,euw1-az1\n",
            "name,id\neu-west-1a,euw1-az3\neu-west-1b,euw1-az1\n",
            "euw1-az3;eu-west-1a\neuw1-az1;eu-west-1b\n",
            "id,name\neuw1-az3,eu-west-1a\neuw1-az1,eu-west-1b\n",
            "eu-west-1\teu-west-1a\tavailable\teuw1-az3\neu-west-1\teu-west-1b\tavailable\teuw1-az1\n",
            "Our zones\nState,ZoneId,ZoneName\navailable,euw1-az3,eu-west-1a\navailable,euw1-az1,eu-west-1b\n",
        ] {
            assert_eq!(zone_names("zones.csv", text), Ok(wanted.clone()), "{text}");
        }
        let any = zone_names("zones.csv", "left,euw1-az3\n").unwrap();
        assert_eq!(any["left"], "euw1-az3");
    }

    #[test]
    fn zones_without_an_id_are_refused() {
        for (text, line) in [
            ("", 1),
            ("eu-west-1a\n", 1),
            ("eu-west-1a,euw1-3\neu-west-1b,euw1-az1\n", 1),
            ("name,id\neu-west-1a,euw1-az3\neuw1-az1,eu-west-1b\n", 3),
        ] {
            let error = zone_names("zones.csv", text).unwrap_err().to_string();
            let wanted =
                format!("zones.csv:{line}: id: is not a zone id: write name,id, such as us-east-1a,use1-az4");
            assert_eq!(error, wanted, "{text}");
        }
    }

    #[test]
    fn zones_without_a_name_are_refused() {
        let error = |text: &str| zone_names("zones.csv", text).unwrap_err().to_string();
        let fix = "write name,id, such as us-east-1a,use1-az4";
        for name in ["", "Left hand", "eu-west-1a\u{1b}[0m"] {
            let text = format!("name,id\n{name},euw1-az3\n");
            assert_eq!(
                error(&text),
                format!("zones.csv:2: name: is not a zone name: {fix}"),
                "{name}"
            );
        }
        assert_eq!(error("name,id\n"), format!("zones.csv:1: has no zones: {fix}"));
    }

    #[test]
    fn a_zone_name_becomes_an_id_where_it_is_known() {
        let names = ZoneNames::from([("us-east-1a".to_owned(), "use1-az4".to_owned())]);
        let known = spot("m4.large", "us-east-1a", &names).unwrap();
        assert_eq!(text(&known), "m4.large@use1-az4/spot");
        let other = spot("m4.large", "us-east-1b", &names).unwrap();
        assert_eq!(text(&on_demand(&other)), "m4.large@us-east-1b/on-demand");
        assert!(spot("m4.large", "nowhere", &names).is_err());
    }

    #[test]
    fn a_region_without_zones_is_one_zone() {
        let pool = spot("m1.large", "eu-west-1", &ZoneNames::new()).unwrap();
        assert_eq!(text(&pool), "m1.large@eu-west-1/spot");
        assert_eq!(pool.region, "eu-west-1");
        assert!(is_selected(&["*@eu-west-1*".to_owned()], &pool) && !is_zone_id(&pool.zone_id));
    }

    #[test]
    fn zones_elsewhere_are_told_from_mistakes() {
        let why = |zone| foreign(zone, &ZoneNames::new());
        for zone in ["us-east-1-bos-1a", "use1-bos1-az1", "us-east-1-wl1-bos-wlz-1"] {
            assert_eq!(why(zone).as_deref(), Some("local zones"), "{zone}");
        }
        for (zone, region) in [
            ("cn-north-1a", "cn-north-1"),
            ("cnn1-az1", "cnn1"),
            ("me-west-1a", "me-west-1"),
            ("sa-west-1b", "sa-west-1"),
        ] {
            assert!(why(zone).is_some_and(|why| why.starts_with(region)), "{zone}");
        }
        for zone in ["us-east-1a", "use1-az4", "moon", "us-east-1", "", "-az1", "a-b-c"] {
            assert_eq!(why(zone), None, "{zone}");
        }
    }

    #[test]
    fn patterns_choose_pools() {
        let pool = spot("m4.10xlarge", "us-east-1a", &ZoneNames::new()).unwrap();
        for pattern in [
            "m4.10xlarge@us-east-1*",
            "m4*",
            "*",
            "*@us-east-1a",
            "m4*1a/spot",
            "*east*",
        ] {
            assert!(is_selected(&[pattern.to_owned()], &pool), "{pattern}");
        }
        for pattern in ["m4", "*1b", "m4.10xlarge@us-west*", "*/on-demand"] {
            assert!(!is_selected(&[pattern.to_owned()], &pool), "{pattern}");
        }
        assert!(is_selected(&[], &pool));
    }

    #[test]
    fn patterns_name_zone_ids_by_their_region() {
        let pool = spot("m4.10xlarge", "use1-az4", &ZoneNames::new()).unwrap();
        for (pattern, fits) in [
            ("m4.10xlarge@us-east-1*", true),
            ("*@us-east-1/spot", true),
            ("*@use1-az4", true),
            ("*@us-east-1a", false),
            ("*@us-east-2*", false),
            ("*@us-east-1/on-demand", false),
        ] {
            assert_eq!(is_selected(&[pattern.to_owned()], &pool), fits, "{pattern}");
        }
    }
}
