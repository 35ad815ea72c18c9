//! Settings for rolls of the servers, for their sizes, and for new images of workers.

use jiff::{Span, SpanRelativeTo};
use rebound_core::policy::{BuyingPolicy, Schedule};
use rebound_core::reply::CommandError;
use rebound_core::types::{SECOND, Time};
use rebound_ec2::roll::USUAL_SIZE;
use rebound_pricer::catalogue::Catalogue;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{CloudConfig, Driver};

/// A length of time in µs. A file has it with a unit, such as `"90s"` or `"7d"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period(pub u64);

impl Serialize for Period {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format!("{}s", self.0 / SECOND))
    }
}

impl<'de> Deserialize<'de> for Period {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Period, D::Error> {
        let span = String::deserialize(deserializer)?.parse::<Span>();
        let length = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
        let seconds = length
            .ok()
            .and_then(|length| u32::try_from(length.as_secs()).ok());
        let period = seconds.filter(|seconds| *seconds > 0);
        let period = period.map(|seconds| Period(u64::from(seconds) * SECOND));
        period.ok_or_else(|| {
            D::Error::custom("write a second or more with a unit, such as \"90s\", \"15m\" or \"7d\"")
        })
    }
}

/// The servers' instance type at certain times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SizeSchedule {
    /// When the roll to this type begins, as a cron expression.
    pub cron: String,
    /// The time zone of `cron`.
    pub time_zone: String,
    /// After how long the roll back to the usual type begins.
    pub lasts: Period,
    /// The instance type, of the same architecture as the usual one.
    #[serde(rename = "type")]
    pub instance_type: String,
}

impl SizeSchedule {
    fn schedule(&self) -> Schedule {
        Schedule {
            name: self.instance_type.clone(),
            cron: self.cron.clone(),
            time_zone: self.time_zone.clone(),
            lasts: self.lasts.0,
            recogniser: "servers".to_owned(),
            types: vec![self.instance_type.clone()],
            ..Schedule::default()
        }
    }
}

/// How the leader replaces the servers' machines, and the images of workers. Must be the same on all servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RollConfig {
    /// The region of the servers; by default the first `[[cloud.region]]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// How long a roll waits for a step before it goes back; at least four times `steady`.
    pub timeout: Period,
    /// How long a server must keep up before it counts as healthy; also the pause between two groups of replaced
    /// workers.
    pub steady: Period,
    /// Whether the newest stock image becomes a generation of workers.
    pub stock_images: bool,
    /// The shortest time between two generations from stock images.
    pub images_every: Period,
    /// Whether a schedule may roll a cluster of one or two servers, which stops meanwhile.
    pub downtime: bool,
    /// The servers' instance type at certain times. Of several that are in force, the first one counts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub schedule: Vec<SizeSchedule>,
}

impl Default for RollConfig {
    fn default() -> RollConfig {
        RollConfig {
            region: None,
            timeout: Period(15 * 60 * SECOND),
            steady: Period(30 * SECOND),
            stock_images: false,
            images_every: Period(7 * 24 * 3_600 * SECOND),
            downtime: false,
            schedule: Vec::new(),
        }
    }
}

impl RollConfig {
    /// The size that the servers are to have at this time.
    pub fn size_at(&self, now: Time) -> &str {
        let in_force = self.schedule.iter().find(|one| one.schedule().is_active(now, 0));
        in_force.map_or(USUAL_SIZE, |one| &one.instance_type)
    }

    pub(super) fn check(&self, cloud: &CloudConfig) -> Result<(), (String, String)> {
        let fault = |field: &str, why: &str| Err((format!("roll{field}"), why.to_owned()));
        if cloud.driver != Driver::Ec2 {
            return fault("", "needs driver = \"ec2\" in [cloud]");
        }
        if self
            .region
            .as_ref()
            .is_some_and(|own| cloud.region.iter().all(|one| one.name != *own))
        {
            return fault(".region", "must be the name of a [[cloud.region]]");
        }
        if self.timeout.0 < 4 * self.steady.0 {
            return fault(".timeout", "must be at least four times as long as steady");
        }
        let catalogue = Catalogue::built_in().map_err(|error| ("roll".to_owned(), error.to_string()))?;
        for (at, one) in self.schedule.iter().enumerate() {
            if catalogue.spec(&one.instance_type).is_none() {
                let why = "is no instance type that this build knows; write one such as \"m6a.large\"";
                return fault(&format!(".schedule[{at}].type"), why);
            }
            let policy = BuyingPolicy {
                schedules: vec![one.schedule()],
                ..BuyingPolicy::default()
            };
            if let Err(CommandError::Invalid { field, why }) = policy.check() {
                return fault(&field.replace("schedule", &format!(".schedule[{at}]")), &why);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEEK: &str =
        "[[schedule]]\ncron = '0 6 * * 1'\ntime_zone = 'Europe/Berlin'\nlasts = '4d 14h'\ntype = 'm6a.large'";

    fn fault(text: &str) -> String {
        let cloud = CloudConfig {
            driver: Driver::Ec2,
            ..CloudConfig::default()
        };
        let config: RollConfig = toml::from_str(text).unwrap();
        config.check(&cloud).err().unwrap_or_default().0
    }

    #[test]
    fn the_size_follows_the_clock_of_its_zone_into_summer_time() {
        let config: RollConfig = toml::from_str(WEEK).unwrap();
        let size = |at: &str| {
            config.size_at(Time(
                at.parse::<jiff::Timestamp>().unwrap().as_microsecond() as u64
            ))
        };
        // Summer time begins on Sunday, 28 March 2027.
        assert_eq!(size("2027-03-22T04:59:00Z"), USUAL_SIZE);
        assert_eq!(size("2027-03-22T05:00:00Z"), "m6a.large");
        assert_eq!(size("2027-03-26T18:59:00Z"), "m6a.large");
        assert_eq!(size("2027-03-26T19:00:00Z"), USUAL_SIZE);
        assert_eq!(size("2027-03-29T03:59:00Z"), USUAL_SIZE);
        assert_eq!(size("2027-03-29T04:00:00Z"), "m6a.large");
        assert_eq!(
            toml::from_str::<RollConfig>(&toml::to_string(&config).unwrap()).unwrap(),
            config
        );
    }

    #[test]
    fn each_fault_names_its_field() {
        assert_eq!(fault(WEEK), "");
        assert_eq!(fault(&WEEK.replace("0 6", "0 26")), "roll.schedule[0].cron");
        assert_eq!(fault(&WEEK.replace("Europe/", "")), "roll.schedule[0].time_zone");
        assert_eq!(fault(&WEEK.replace("4d", "8d")), "roll.schedule[0].lasts");
        assert_eq!(
            fault(&WEEK.replace("m6a.large", "large")),
            "roll.schedule[0].type"
        );
        assert_eq!(fault("timeout = '1m'"), "roll.timeout");
        assert_eq!(fault("region = 'eu-west-1'"), "roll.region");
        for period in ["30", "'30'", "'0s'", "'-5m'", "'1 month'"] {
            assert!(
                toml::from_str::<RollConfig>(&format!("steady = {period}")).is_err(),
                "{period}"
            );
        }
    }
}
