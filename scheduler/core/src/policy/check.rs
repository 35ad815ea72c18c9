//! Refuses buying policies that contradict themselves or make no sense. Start with [`BuyingPolicy::check`].

use super::schedule::{check_zone, is_type};
use super::*;
use crate::limits::{ALLOW_TYPES_MAX, COMMITMENTS_MAX, PHOTO_KB_MAX, SCHEDULE_TEXT_MAX};
use crate::reply::CommandError;

/// Upper limit for `spare`, in thousandths of the machines needed: a thousand times as many machines.
const SPARE_MAX: u32 = 1_000_000;

impl BuyingPolicy {
    /// Refuses a policy that contradicts itself or makes no sense, including its time zones and cron expressions. The
    /// server's API calls this before a policy is proposed. `apply` does not: builds may know different time zones and
    /// cron rules, and all replicas must agree.
    pub fn check(&self) -> Result<(), CommandError> {
        self.check_numbers()?;
        self.check_calendar()
    }

    /// The part of [`check`](Self::check) about time zones and cron expressions. A policy that another build has stored
    /// may fail it.
    pub fn check_calendar(&self) -> Result<(), CommandError> {
        let field = "week_zone";
        check_zone(&self.week_zone).map_err(|why| CommandError::Invalid { field, why })?;
        environment::check_hours(&self.environments)?;
        schedule::check(&self.schedules)
    }

    /// The part of [`check`](Self::check) that gives the same answer in every build, since it needs no time zones or
    /// cron.
    pub fn check_numbers(&self) -> Result<(), CommandError> {
        let no = |field: &'static str, why: String| Err(CommandError::Invalid { field, why });
        if let Some(threshold) = &self.threshold {
            if !(1..=WHOLE).contains(&threshold.high) {
                let why = format!(
                    "is {} of the on-demand price: it must be more than 0 % and at most 100 %",
                    percent(threshold.high)
                );
                return no("threshold.high", why);
            }
            if threshold.low > threshold.high {
                let why = format!(
                    "is above threshold.high ({}): a price between them would be both too expensive and acceptable",
                    percent(threshold.high)
                );
                return no("threshold.low", why);
            }
        }
        if self.spare > SPARE_MAX {
            return no(
                "spare",
                format!(
                    "is {}: it must be at most {}",
                    percent(self.spare),
                    percent(SPARE_MAX)
                ),
            );
        }
        if self.billing.volume.max(self.billing.address) > BESIDE_MAX {
            return no(
                "billing",
                "is more than a million dollars an hour for a volume or an address".to_owned(),
            );
        }
        let minutes = self
            .environments
            .iter()
            .map(|rule| rule.minute)
            .chain([self.minute]);
        if minutes.flatten().any(|minute| minute > BESIDE_MAX) {
            return no("minute", "is more than a million dollars".to_owned());
        }
        if !(SECOND..=HOUR).contains(&self.visit_wait()) {
            return no("visit_wait", "must be from a second to an hour".to_owned());
        }
        if self.try_share() > WHOLE {
            return no("try_percent", "is more than 100 %".to_owned());
        }
        if self.allow_types.len() > ALLOW_TYPES_MAX {
            return no("allow_types", format!("has more than {ALLOW_TYPES_MAX} patterns"));
        }
        if let Some(one) = self
            .allow_types
            .iter()
            .find(|one| *one != "*" && !is_type(&one.replace('*', "x")))
        {
            return no(
                "allow_types",
                format!("has {one:?}; write a type or a pattern, such as m4.large or m4.*"),
            );
        }
        if self.mode != Mode::Off && !self.spot && !self.on_demand {
            return no(
                "spot",
                "and on_demand are both false: no machine could be bought".to_owned(),
            );
        }
        if !(1..=WHOLE).contains(&self.share) {
            return no(
                "share",
                format!(
                    "is {}: it must be more than 0 % and at most 100 %",
                    percent(self.share)
                ),
            );
        }
        if self.breaker.share > WHOLE {
            return no(
                "breaker.share",
                format!("is {}: it must be 0 to 100 %", percent(self.breaker.share)),
            );
        }
        if self.caps.hour > self.caps.day {
            return no(
                "caps.hour",
                "is more than caps.day: an hour is part of a day".to_owned(),
            );
        }
        let times = [
            ("within", self.within),
            ("late_within", self.late_within),
            ("ready", self.ready),
            ("probe_first", self.probe_first),
            ("brakes.join_within", self.brakes.join_within),
            ("caps.committed", self.caps.committed),
            ("stale_after", self.stale_after),
            ("breaker.within", self.breaker.within),
            ("breaker.rest", self.breaker.rest),
        ];
        if self.week_zone.len() > SCHEDULE_TEXT_MAX {
            return no("week_zone", format!("is longer than {SCHEDULE_TEXT_MAX} bytes"));
        }
        schedule::check_numbers(&self.schedules)?;
        environment::check(&self.environments)?;
        self.check_choice()?;
        self.check_spares()?;
        match times.into_iter().find(|(_, time)| !(1..=DAY).contains(time)) {
            Some((field, time)) => no(
                field,
                format!("is {} s: it must be more than 0 and at most a day", time / SECOND),
            ),
            None if self.probe_max < self.probe_first => {
                no("probe_max", "is less than probe_first".to_owned())
            }
            None => Ok(()),
        }
    }

    /// Checks the fields that decide where machines are bought.
    fn check_choice(&self) -> Result<(), CommandError> {
        let no = |field: &'static str, why: String| Err(CommandError::Invalid { field, why });
        if !(1..=PHOTO_KB_MAX).contains(&self.photo_kb) {
            let why = format!("is {}: it must be 1 to {PHOTO_KB_MAX}", self.photo_kb);
            return no("photo_kb", why);
        }
        if self.away_saving >= WHOLE {
            let why = format!(
                "is {}: it must be 0 to {}",
                percent(self.away_saving),
                percent(WHOLE - 1)
            );
            return no("away_saving", why);
        }
        let again = |(at, step): (usize, &Escape)| self.escape[..at].contains(step);
        if self.escape.iter().enumerate().any(again) {
            return no("escape", "names something twice".to_owned());
        }
        if self.commitments.len() > COMMITMENTS_MAX {
            return no(
                "commitment",
                format!("is given more than {COMMITMENTS_MAX} times"),
            );
        }
        for (at, one) in self.commitments.iter().enumerate() {
            if !is_region(&one.region) {
                let why = format!("is {:?}; write one as eu-central-1", one.region);
                return no("commitment.region", why);
            }
            let of = |one: &Commitment| (one.region.clone(), one.zone_id.clone(), one.instance_type.clone());
            let same = |other: &Commitment| of(other) == of(one);
            if one.zone_id.len() > SCHEDULE_TEXT_MAX {
                let why = format!("is longer than {SCHEDULE_TEXT_MAX} bytes");
                return no("commitment.zone_id", why);
            }
            if self.commitments[..at].iter().any(same) {
                let why = format!("{} in {} is given twice", one.instance_type, one.region);
                return no("commitment.type", why);
            }
            if one.instance_type.is_empty() || one.machines == 0 {
                return no(
                    "commitment.machines",
                    "is 0, or of no type: leave it out".to_owned(),
                );
            }
        }
        Ok(())
    }

    fn check_spares(&self) -> Result<(), CommandError> {
        let no = |field: &'static str, why: String| Err(CommandError::Invalid { field, why });
        let Some(spares) = &self.spares else { return Ok(()) };
        let day = |time: u64| (1..=DAY).contains(&time);
        let a_day = |time: u64| format!("is {} s: it must be more than 0 and at most a day", time / SECOND);
        if !(1..=SCHEDULE_TEXT_MAX).contains(&spares.recogniser.len()) {
            no(
                "spares.recogniser",
                format!(
                    "has {} bytes: 1 to {SCHEDULE_TEXT_MAX} name one",
                    spares.recogniser.len()
                ),
            )
        } else if spares.photos == 0 {
            no(
                "spares.photos",
                "is 0: leave [spares] out where nothing is kept".to_owned(),
            )
        } else if !day(spares.within) {
            no("spares.within", a_day(spares.within))
        } else if !day(spares.start) {
            no("spares.start", a_day(spares.start))
        } else if !self.on_demand {
            no(
                "spares",
                "need on-demand machines, but on_demand is false".to_owned(),
            )
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(change: impl Fn(&mut BuyingPolicy)) -> &'static str {
        let mut policy = BuyingPolicy {
            mode: Mode::Act,
            ..BuyingPolicy::default()
        };
        change(&mut policy);
        policy.check().map_or_else(|rejected| rejected.field(), |()| "")
    }

    #[test]
    fn what_contradicts_itself_is_refused_by_its_field() {
        let threshold = Threshold {
            high: 800,
            high_for: MINUTE,
            low: 700,
            low_for: MINUTE,
            hold: 30 * MINUTE,
        };
        assert_eq!(field(|_| ()), "");
        assert_eq!(field(|one| one.threshold = Some(threshold)), "");
        assert_eq!(
            field(|one| one.threshold = Some(Threshold {
                high: 1_001,
                ..threshold
            })),
            "threshold.high"
        );
        assert_eq!(
            field(|one| one.threshold = Some(Threshold {
                low: 801,
                ..threshold
            })),
            "threshold.low"
        );
        assert_eq!(field(|one| (one.spot, one.on_demand) = (false, false)), "spot");
        assert_eq!(field(|one| one.share = 0), "share");
        assert_eq!(field(|one| one.caps.hour = one.caps.day + 1), "caps.hour");
        assert_eq!(field(|one| one.ready = 0), "ready");
        assert_eq!(field(|one| one.caps.committed = DAY + 1), "caps.committed");
        assert_eq!(field(|one| one.probe_max = one.probe_first - 1), "probe_max");
    }
}
