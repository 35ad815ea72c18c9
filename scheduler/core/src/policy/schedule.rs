//! Operators' schedules. A schedule sets, at certain times, the minimum or maximum number of machines, or the instance
//! types to buy. Its start times are cron expressions in a time zone; the time zones' rules are built into the program.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::str::FromStr;

use croner::Cron;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use serde::{Deserialize, Serialize};

use crate::limits::{ENV_RULES_MAX, SCHEDULE_TEXT_MAX, SCHEDULE_TYPES_MAX, SCHEDULES_MAX};
use crate::reply::CommandError;
use crate::types::{SECOND, Time};

/// Longest duration of a schedule, in µs: a week.
const LASTS_MAX: u64 = 7 * 24 * 3_600 * SECOND;
/// The parts of a cron expression in their order, and the numbers that each may have.
const CRON_PARTS: [(&str, &str); 5] = [
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of month", "1 to 31"),
    ("month", "1 to 12"),
    ("day of week", "0 to 7"),
];
/// 2020-03-01. A cron expression that does not occur from then on is refused, because it never fires.
const SAMPLE: Time = Time(1_583_020_800 * SECOND);

/// Most cron expressions in the cache: those of all schedules, and two for the hours of each environment and the cluster.
const READ_MAX: usize = SCHEDULES_MAX + 2 * (ENV_RULES_MAX + 1);

thread_local! {
    /// A cache of parsed cron expressions, by their text. Each plan needs them several times, and parsing is slow.
    static READ: RefCell<BTreeMap<String, Option<Cron>>> = const { RefCell::new(BTreeMap::new()) };
}

/// One schedule: when it begins, how long it lasts, and the number or the types of machines that it asks for meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The schedule's name, for people.
    pub name: String,
    /// When the schedule begins, as a cron expression: minute, hour, day of month, month, day of week.
    pub cron: String,
    /// The time zone of `cron`, such as `Europe/Berlin`.
    pub time_zone: String,
    /// How long the schedule lasts each time, in µs.
    pub lasts: u64,
    /// The recogniser that the machines are for.
    pub recogniser: String,
    /// Minimum number of machines while the schedule is in force.
    pub at_least: u32,
    /// Maximum number of machines in total, whatever recogniser they run, while the schedule is in force. It holds even
    /// if deadlines are missed. `None`: no maximum.
    pub at_most: Option<u32>,
    /// While the schedule is in force, only these instance types are bought for the recogniser, and only they count for
    /// `at_least`; empty: all types. If several schedules are in force, the types of all of them are allowed.
    pub types: Vec<String>,
}

/// True if the name has the form of an instance type: a family, a dot, a size.
pub(super) fn is_type(name: &str) -> bool {
    let part = |part: &str| {
        let fits = |one: u8| one.is_ascii_lowercase() || one.is_ascii_digit() || one == b'-';
        !part.is_empty() && part.bytes().all(fits)
    };
    name.len() <= SCHEDULE_TEXT_MAX
        && name
            .split_once('.')
            .is_some_and(|(family, size)| part(family) && part(size))
}

/// Reads a cron expression. It skips a stray comma, as in `0 8,12, * * *`: stored policies may have one, and croner
/// refuses it.
fn parse_cron(text: &str) -> Option<Cron> {
    let tidy = |part: &str| {
        let entries: Vec<&str> = part.split(',').filter(|entry| !entry.is_empty()).collect();
        (!entries.is_empty()).then(|| entries.join(","))
    };
    let parts: Option<Vec<String>> = text.split_whitespace().map(tidy).collect();
    Cron::from_str(&parts?.join(" ")).ok()
}

/// Says which part of an invalid cron expression is wrong.
fn describe_error(cron: &str) -> String {
    let parts: Vec<&str> = cron.split_whitespace().collect();
    if parts.len() != CRON_PARTS.len() {
        return format!(
            "it has {} parts, not the 5 for minute, hour, day of month, month and day of week",
            parts.len()
        );
    }
    let is_wrong = |at: &usize| {
        let mut alone = ["*"; CRON_PARTS.len()];
        alone[*at] = parts[*at];
        parse_cron(&alone.join(" ")).is_none()
    };
    match (0..parts.len()).find(is_wrong) {
        Some(at) => {
            let (name, range) = CRON_PARTS[at];
            format!("the {name} is {:?}, but must be within {range}", parts[at])
        }
        None => "its parts do not fit together".to_owned(),
    }
}

/// Says what is wrong with the name of a time zone.
pub(super) fn check_zone(name: &str) -> Result<(), String> {
    if zone_is_known(name) {
        return Ok(());
    }
    Err(format!("is {name:?}: write one such as Europe/Berlin or UTC"))
}

/// Says what is wrong with a cron expression. The time zone must be known.
pub(super) fn check_cron(text: &str, time_zone: &str) -> Result<(), String> {
    if next(text, time_zone, SAMPLE).is_some() {
        Ok(())
    } else if parse_cron(text).is_some() {
        Err(format!("is {text:?}: it never fires"))
    } else {
        let why = describe_error(text);
        Err(format!("is {text:?}: {why}; write one such as 45 8 * * 1-5"))
    }
}

/// The last time at which a cron expression fired, up to and including `until`.
pub(super) fn previous(cron: &str, time_zone: &str, until: Time) -> Option<Time> {
    search(cron, time_zone, until, |cron, at| {
        cron.find_previous_occurrence(at, true).ok()
    })
}

/// The first time at which a cron expression fires, from `from` on.
pub(super) fn next(cron: &str, time_zone: &str, from: Time) -> Option<Time> {
    search(cron, time_zone, from, |cron, at| {
        cron.find_next_occurrence(at, true).ok()
    })
}

fn search(
    cron: &str,
    time_zone: &str,
    at: Time,
    find: fn(&Cron, &ZonedDateTime) -> Option<ZonedDateTime>,
) -> Option<Time> {
    let at = zoned(at, TimeZone::get(time_zone).ok()?)?;
    let found = READ.with_borrow_mut(|read| {
        if !read.contains_key(cron) {
            if read.len() >= READ_MAX {
                read.clear();
            }
            read.insert(cron.to_owned(), parse_cron(cron));
        }
        find(read.get(cron)?.as_ref()?, &at)
    })?;
    u64::try_from(found.timestamp().as_microsecond()).ok().map(Time)
}

impl Schedule {
    /// True if the schedule is in force at `now`, or begins within `ahead` µs.
    pub fn is_active(&self, now: Time, ahead: u64) -> bool {
        let latest = Time(now.0.saturating_add(ahead));
        let begun = self.begun(latest);
        begun.is_some_and(|at| now.0 < at.0.saturating_add(self.lasts))
    }

    /// The last time that the schedule began, up to `until`.
    fn begun(&self, until: Time) -> Option<Time> {
        previous(&self.cron, &self.time_zone, until)
    }

    fn named(&self, why: String) -> String {
        format!("of {:?} {why}", self.name)
    }

    /// Checks the schedule's time zone and cron expression.
    fn check_words(&self) -> Result<(), CommandError> {
        let invalid = |field, why| CommandError::Invalid {
            field,
            why: self.named(why),
        };
        check_zone(&self.time_zone).map_err(|why| invalid("schedule.time_zone", why))?;
        check_cron(&self.cron, &self.time_zone).map_err(|why| invalid("schedule.cron", why))
    }

    fn check_types(&self) -> Result<(), CommandError> {
        let no = |field: &'static str, why: String| {
            let why = self.named(why);
            Err(CommandError::Invalid { field, why })
        };
        if self.types.len() > SCHEDULE_TYPES_MAX {
            let why = format!("are {}: {SCHEDULE_TYPES_MAX} at most", self.types.len());
            return no("schedule.types", why);
        }
        let again = |(at, one): (usize, &String)| self.types[..at].contains(one);
        match self.types.iter().find(|one| !is_type(one)) {
            Some(one) => no(
                "schedule.types",
                format!("have {one:?}, which is not an instance type; write one such as m4.large"),
            ),
            None if self.types.iter().enumerate().any(again) => {
                no("schedule.types", "name one twice".to_owned())
            }
            None if !self.types.is_empty() && self.recogniser.is_empty() => no(
                "schedule.recogniser",
                "is empty: types need to know what machines are for".to_owned(),
            ),
            None => Ok(()),
        }
    }

    fn check_numbers(&self) -> Result<(), CommandError> {
        let no = |field: &'static str, why: String| {
            let why = self.named(why);
            Err(CommandError::Invalid { field, why })
        };
        let texts = [&self.name, &self.cron, &self.time_zone, &self.recogniser];
        if texts.iter().any(|text| text.len() > SCHEDULE_TEXT_MAX) {
            let why = format!("or another text of the schedule is longer than {SCHEDULE_TEXT_MAX} bytes");
            return no("schedule.name", why);
        }
        if !(SECOND..=LASTS_MAX).contains(&self.lasts) {
            let why = format!("is {} s: it must be a second to a week", self.lasts / SECOND);
            return no("schedule.lasts", why);
        }
        self.check_types()?;
        match self.at_most {
            None if self.at_least == 0 && self.types.is_empty() => no(
                "schedule.at_least",
                "and at_most are not set, nor are types: it would change nothing".to_owned(),
            ),
            Some(max) if max < self.at_least => no(
                "schedule.at_most",
                format!("is {max}, less than at_least {}", self.at_least),
            ),
            _ if self.at_least > 0 && self.recogniser.is_empty() => no(
                "schedule.recogniser",
                "is empty: at_least needs a recogniser for its machines".to_owned(),
            ),
            _ => Ok(()),
        }
    }
}

/// Refuses schedules that contradict themselves or make no sense.
pub fn check(all: &[Schedule]) -> Result<(), CommandError> {
    check_numbers(all)?;
    all.iter().try_for_each(Schedule::check_words)
}

/// Makes only those checks of [`check`] that need neither time zones nor cron expressions. They have the same result in
/// every build, so `apply` can make them.
pub fn check_numbers(all: &[Schedule]) -> Result<(), CommandError> {
    if all.len() > SCHEDULES_MAX {
        return Err(CommandError::TooMany {
            field: "schedule",
            limit: SCHEDULES_MAX as u64,
            what: "schedules",
        });
    }
    all.iter().try_for_each(Schedule::check_numbers)
}

fn zoned(at: Time, zone: TimeZone) -> Option<ZonedDateTime> {
    let at = Timestamp::from_microsecond(i64::try_from(at.0).ok()?).ok()?;
    Some(at.to_zoned_datetime(zone))
}

/// True if this time zone is known.
pub fn zone_is_known(name: &str) -> bool {
    name.len() <= SCHEDULE_TEXT_MAX && TimeZone::get(name).is_ok()
}

/// Number of quarter hours in a week.
pub const QUARTERS: u64 = 7 * 24 * 4;
/// A quarter hour, in µs.
pub const QUARTER: u64 = 900 * SECOND;

/// The quarter hour of the week at this instant, in a time zone; 0 begins on Monday at midnight. An unknown zone counts
/// as UTC.
pub fn quarter_of(at: Time, time_zone: &str) -> u16 {
    let zone = TimeZone::get(time_zone).unwrap_or(TimeZone::UTC);
    let Some(at) = zoned(at, zone) else { return 0 };
    let day = at.weekday().to_monday_zero_offset() as u16;
    (day * 24 + at.hour() as u16) * 4 + at.minute() as u16 / 15
}

#[cfg(test)]
mod tests {
    use super::*;

    fn weekdays() -> Schedule {
        Schedule {
            name: "opening".into(),
            cron: "45 8 * * 1-5".into(),
            time_zone: "Europe/Berlin".into(),
            lasts: 3_600 * SECOND,
            recogniser: "shelf".into(),
            at_least: 4,
            at_most: None,
            types: Vec::new(),
        }
    }

    fn at(text: &str) -> Time {
        let at: Timestamp = text.parse().expect("a time");
        Time(at.as_microsecond() as u64)
    }

    #[test]
    fn it_holds_on_its_days_by_its_own_clock_and_a_little_before() {
        let one = weekdays();
        let ahead = 120 * SECOND;
        // A Friday in summer, when Berlin is two hours ahead of UTC.
        assert!(!one.is_active(at("2026-07-03T06:42:59Z"), ahead));
        assert!(one.is_active(at("2026-07-03T06:43:00Z"), ahead));
        assert!(one.is_active(at("2026-07-03T07:44:59Z"), ahead));
        assert!(!one.is_active(at("2026-07-03T07:45:00Z"), ahead));
        assert!(!one.is_active(at("2026-07-04T07:00:00Z"), ahead), "a Saturday");
        // In winter Berlin is one hour ahead of UTC.
        assert!(one.is_active(at("2026-12-04T07:45:00Z"), 0));
        assert!(!one.is_active(at("2026-12-04T07:00:00Z"), 0));
    }

    #[test]
    fn a_stray_comma_does_not_stop_a_stored_schedule() {
        let schedule = Schedule {
            cron: "45 ,8,,12, * * 1-5,".into(),
            ..weekdays()
        };
        assert!(schedule.is_active(at("2026-07-03T10:50:00Z"), 0));
        assert!(!schedule.is_active(at("2026-07-03T09:50:00Z"), 0));
        check(&[schedule]).expect("it can be applied again");
    }

    #[test]
    fn a_wrong_cron_expression_says_which_part_is_wrong() {
        for (cron, why) in [
            ("0 25 * * *", "the hour is \"25\", but must be within 0 to 23"),
            ("0 8 * 13 1-5", "the month is \"13\", but must be within 1 to 12"),
            (
                "0 8 * * jan",
                "the day of week is \"jan\", but must be within 0 to 7",
            ),
            ("0 , * * *", "the hour is \",\", but must be within 0 to 23"),
            ("0 8 * *", "it has 4 parts"),
            ("", "it has 0 parts"),
        ] {
            let one = Schedule {
                cron: cron.into(),
                ..weekdays()
            };
            let rejected = check(&[one]).expect_err(cron).to_string();
            assert!(rejected.contains(why), "{rejected}");
        }
    }

    #[test]
    fn what_makes_no_sense_is_refused_by_its_field() {
        let field = |change: &dyn Fn(&mut Schedule)| {
            let mut one = weekdays();
            change(&mut one);
            check(&[one]).map_or_else(|rejected| rejected.field(), |()| "")
        };
        assert_eq!(field(&|_| ()), "");
        assert_eq!(field(&|one| one.cron = "61 8 * * *".into()), "schedule.cron");
        assert_eq!(
            field(&|one| one.cron = "0 8 30 2 *".into()),
            "schedule.cron",
            "never"
        );
        assert_eq!(
            field(&|one| one.time_zone = "Berlin".into()),
            "schedule.time_zone"
        );
        assert_eq!(field(&|one| one.lasts = 0), "schedule.lasts");
        assert_eq!(field(&|one| one.at_least = 0), "schedule.at_least");
        assert_eq!(field(&|one| one.at_most = Some(3)), "schedule.at_most");
        assert_eq!(field(&|one| one.recogniser.clear()), "schedule.recogniser");
        let of = |types: &[&str]| types.iter().map(|one| one.to_string()).collect::<Vec<_>>();
        let only = |one: &mut Schedule| (one.at_least, one.types) = (0, of(&["m4.large", "u-6tb1.metal"]));
        assert_eq!(field(&only), "", "types alone change something");
        for types in [
            &["m4"][..],
            &["m4."],
            &["M4.large"],
            &["m4.large", "m4.large"],
            &[""],
        ] {
            assert_eq!(field(&|one| one.types = of(types)), "schedule.types", "{types:?}");
        }
        let many: Vec<String> = (0..=SCHEDULE_TYPES_MAX).map(|n| format!("m{n}.large")).collect();
        assert_eq!(field(&|one| one.types.clone_from(&many)), "schedule.types");
        assert_eq!(field(&|one| one.types = many[1..].to_vec()), "");
        let nobodys = |one: &mut Schedule| {
            only(one);
            one.recogniser.clear();
        };
        assert_eq!(field(&nobodys), "schedule.recogniser");
        assert_eq!(
            field(&|one| one.name = "x".repeat(SCHEDULE_TEXT_MAX + 1)),
            "schedule.name"
        );
        assert!(check(&vec![weekdays(); SCHEDULES_MAX + 1]).is_err());
    }

    #[test]
    fn quarters_of_the_week_begin_on_monday_by_the_zones_clock() {
        assert_eq!(quarter_of(at("2026-07-06T00:00:00Z"), "UTC"), 0);
        assert_eq!(quarter_of(at("2026-07-05T22:00:00Z"), "Europe/Berlin"), 0);
        assert_eq!(quarter_of(at("2026-07-06T09:14:59Z"), "UTC"), 36);
        assert_eq!(
            u64::from(quarter_of(at("2026-07-05T23:59:59Z"), "UTC")),
            QUARTERS - 1
        );
    }
}
