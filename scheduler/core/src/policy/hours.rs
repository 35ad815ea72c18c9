//! Working hours, of an environment or of the whole cluster. See [`Hours`].

use serde::{Deserialize, Serialize};

use super::schedule::{check_cron, check_zone, next, previous};
use crate::limits::SCHEDULE_TEXT_MAX;
use crate::types::{SECOND, Time};

/// When to wake and when to go to sleep, as two cron expressions. Whichever fired last holds. Both go by the clock of
/// the time zone, so a night in which summer time begins or ends is an hour shorter or longer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hours {
    /// When work begins, such as `0 7 * * 1-5`.
    pub wake: String,
    /// When work ends, such as `0 19 * * 1-5`.
    pub sleep: String,
    /// The time zone of both, such as `Europe/Berlin`.
    pub time_zone: String,
}

impl Hours {
    /// When the sleep that goes on at `now` began, and when it ends; `None` in working hours.
    pub fn sleep_at(&self, now: Time) -> Option<(Time, Time)> {
        let began = previous(&self.sleep, &self.time_zone, Time(now.0 / SECOND * SECOND))?;
        let ends = next(&self.wake, &self.time_zone, began)?;
        (now < ends).then_some((began, ends))
    }

    /// True if no text is too long to be stored. Unlike [`Hours::check`], it gives the same answer in every build.
    pub(super) fn fits(&self) -> bool {
        [&self.wake, &self.sleep, &self.time_zone]
            .iter()
            .all(|text| text.len() <= SCHEDULE_TEXT_MAX)
    }

    /// Checks the time zone and both cron expressions.
    ///
    /// # Errors
    ///
    /// The wrong field's name, and what is wrong.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        check_zone(&self.time_zone).map_err(|why| ("time_zone", why))?;
        check_cron(&self.wake, &self.time_zone).map_err(|why| ("wake", why))?;
        check_cron(&self.sleep, &self.time_zone).map_err(|why| ("sleep", why))?;
        if self.wake.split_whitespace().eq(self.sleep.split_whitespace()) {
            return Err(("sleep", "is the same as wake, so there is no sleep".to_owned()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn hours(wake: &str, sleep: &str, time_zone: &str) -> Hours {
        Hours {
            wake: wake.into(),
            sleep: sleep.into(),
            time_zone: time_zone.into(),
        }
    }

    /// When the sleep that goes on at `now` ends; empty in working hours.
    fn until(hours: &Hours, now: &str) -> String {
        let now = Time(now.parse::<Timestamp>().unwrap().as_microsecond() as u64);
        let text = |at: Time| Timestamp::from_microsecond(at.0 as i64).unwrap().to_string();
        hours
            .sleep_at(now)
            .map_or_else(String::new, |(_, ends)| text(ends))
    }

    #[test]
    fn nights_and_weekends_are_outside_the_hours() {
        // Going to sleep again on Saturday and Sunday changes nothing.
        for sleep in ["0 19 * * 1-5", "0 19 * * *"] {
            let office = hours("0 7 * * 1-5", sleep, "Europe/Berlin");
            // 2026-12-03 is a Thursday.
            for (now, ends) in [
                ("2026-12-03T17:59:59.9Z", ""),
                ("2026-12-03T18:00:00Z", "2026-12-04T06:00:00Z"),
                ("2026-12-04T05:59:59.9Z", "2026-12-04T06:00:00Z"),
                ("2026-12-04T06:00:00Z", ""),
                ("2026-12-04T18:00:00.5Z", "2026-12-07T06:00:00Z"),
                ("2026-12-06T12:00:00Z", "2026-12-07T06:00:00Z"),
            ] {
                assert_eq!(until(&office, now), ends, "{now}");
            }
        }
    }

    #[test]
    fn hours_keep_to_the_local_clock_when_summer_time_begins_and_ends() {
        let berlin = hours("0 7 * * 1-5", "0 19 * * 1-5", "Europe/Berlin");
        let sydney = hours("0 7 * * 1-5", "0 19 * * 1-5", "Australia/Sydney");
        let night_shift = hours("0 22 * * *", "0 6 * * *", "America/New_York");
        for (hours, now, ends) in [
            // Weekends of 59 and of 61 hours.
            (&berlin, "2026-03-27T18:00:00Z", "2026-03-30T05:00:00Z"),
            (&berlin, "2026-03-30T05:00:00Z", ""),
            (&berlin, "2026-10-23T17:00:00Z", "2026-10-26T06:00:00Z"),
            (&berlin, "2026-10-26T05:30:00Z", "2026-10-26T06:00:00Z"),
            (&sydney, "2026-04-03T08:00:00Z", "2026-04-05T21:00:00Z"),
            (&sydney, "2026-10-02T09:00:00Z", "2026-10-04T20:00:00Z"),
            // Shifts of 7 and of 9 hours.
            (&night_shift, "2026-03-08T09:59:00Z", ""),
            (&night_shift, "2026-03-08T10:00:00Z", "2026-03-09T02:00:00Z"),
            (&night_shift, "2026-11-01T10:59:00Z", ""),
            (&night_shift, "2026-11-01T11:00:00Z", "2026-11-02T03:00:00Z"),
        ] {
            assert_eq!(until(hours, now), ends, "{now} in {}", hours.time_zone);
        }
    }

    #[test]
    fn a_time_that_the_clock_skips_or_repeats_counts_once() {
        let early = hours("30 2 * * *", "0 19 * * *", "Europe/Berlin");
        let late = hours("0 7 * * *", "30 2 * * *", "Europe/Berlin");
        for (hours, now, ends) in [
            // On 2026-03-29, 02:00 becomes 03:00.
            (&early, "2026-03-29T00:00:00Z", "2026-03-29T01:00:00Z"),
            (&early, "2026-03-29T01:00:00Z", ""),
            (&late, "2026-03-29T00:59:00Z", ""),
            (&late, "2026-03-29T01:00:00Z", "2026-03-29T05:00:00Z"),
            // On 2026-10-25, 03:00 becomes 02:00. The second 02:15 is after the first 02:30.
            (&early, "2026-10-25T00:15:00Z", "2026-10-25T00:30:00Z"),
            (&early, "2026-10-25T01:15:00Z", ""),
            (&late, "2026-10-25T00:15:00Z", ""),
            (&late, "2026-10-25T01:15:00Z", "2026-10-25T06:00:00Z"),
        ] {
            assert_eq!(until(hours, now), ends, "{now}, waking at {}", hours.wake);
        }
    }

    #[test]
    fn the_wrong_field_is_named() {
        let field = |wake, sleep, zone| hours(wake, sleep, zone).check().map_err(|(field, _)| field);
        assert_eq!(field("0 7 * * *", "0 19 * * *", "UTC"), Ok(()));
        assert_eq!(field("0 7 * * *", "0 19 * * *", "Berlin"), Err("time_zone"));
        assert_eq!(field("07:00", "0 19 * * *", "UTC"), Err("wake"));
        assert_eq!(field("0 7 30 2 *", "0 19 * * *", "UTC"), Err("wake"));
        assert_eq!(field("0 7 * * *", "", "UTC"), Err("sleep"));
        assert_eq!(field("0 7 * * *", "0  7 * * *", "UTC"), Err("sleep"));
    }
}
