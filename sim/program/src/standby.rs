//! Ways to keep machines ready for bursts of photos that may come. `rebound sim advise` tries them.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use rebound_core::policy::Schedule;
use rebound_core::policy::{BuyingPolicy, Spares};
use rebound_core::types::{MicroUsd, SECOND, Time};
use rebound_sim::baseline::floor;
use rebound_sim::play::week::weekday;
use rebound_sim::play::{Scenario, SimMarket, Wave};

const HOUR: u64 = 3_600 * SECOND;
const DAY: u64 = 24 * HOUR;
/// The busy hours of a day are the shortest stretch of hours in which at least this percentage of all photos arrives.
const BUSY: u64 = 95;
/// If more hours of the day than this are busy, machines are kept all day.
const OPEN_MAX: usize = 18;
/// Time from the start of a stopped machine until it works, in µs. Used until the cluster has measured this time.
const START: u64 = 45 * SECOND;
const DAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];

/// One way to keep machines: stopped ones, running ones, or both.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StandbyOption {
    /// The name of this way to keep machines, shown to people.
    pub name: String,
    /// The burst of photos for which the policy keeps spare machines, stopped or running. The policy keeps the fewest
    /// and cheapest machines that finish this burst by its deadline.
    pub spares: Option<Spares>,
    /// The schedule of machines that are kept running.
    pub floor: Option<Schedule>,
}

impl StandbyOption {
    /// Adds these kept machines to a policy.
    pub fn add_to(&self, policy: &mut BuyingPolicy) {
        policy.spares = self.spares.clone().or_else(|| policy.spares.take());
        policy.schedules.extend(self.floor.clone());
    }

    /// Lowest possible cost of the machines that are kept running, in USD: their hours times the lowest price that any
    /// pool ever has. Zero if pools have limited capacity, because fewer machines than planned may then run.
    pub fn least_usd(&self, market: &SimMarket, (from, until): (Time, Time)) -> f64 {
        let Some(floor) = self.floor.as_ref().filter(|_| market.capacities.is_empty()) else {
            return 0.0;
        };
        let hours = (from.0..until.0).step_by(HOUR as usize);
        let hours = hours.filter(|at| floor.is_active(Time(*at), 0)).count() as u64;
        let spot = market.spot.values().flatten().map(|step| step.price);
        let least = spot.chain(market.on_demand.values().copied()).min();
        least.map_or(0.0, |least| {
            MicroUsd(least.0 * hours * u64::from(floor.at_least)).dollars()
        })
    }

    /// The lines that a policy's file needs to keep these machines.
    pub fn toml(&self) -> String {
        let seconds = |us: u64| us / SECOND;
        let mut text = String::new();
        // The results of `writeln!` are ignored below: writing to a string cannot fail.
        if let Some(one) = &self.spares {
            let (within, start) = (seconds(one.within), seconds(one.start));
            let _ = writeln!(
                text,
                "[spares]\nrecogniser = \"{}\"\nphotos = {}\nwithin = \"{within}s\"\nstart = \"{start}s\"",
                one.recogniser, one.photos
            );
        }
        if let Some(one) = &self.floor {
            let _ = writeln!(
                text,
                "[[schedule]]\nname = \"{}\"\ncron = \"{}\"\ntime_zone = \"{}\"\nlasts = \"{}s\"\nrecogniser = \"{}\"\nat_least = {}",
                one.name,
                one.cron,
                one.time_zone,
                seconds(one.lasts),
                one.recogniser,
                one.at_least
            );
        }
        text
    }
}

/// Hours of the day (UTC) in which most photos arrive, and the days on which they do.
#[derive(Clone, Debug, PartialEq, Eq)]
struct BusyHours {
    first: u64,
    hours: u64,
    /// The days on which photos arrive, as positions in [`DAYS`]; empty: every day, or the period is shorter than a
    /// week.
    days: Vec<usize>,
}

impl BusyHours {
    const ALWAYS: BusyHours = BusyHours {
        first: 0,
        hours: 24,
        days: Vec::new(),
    };

    /// The shortest stretch of hours of the day in which [`BUSY`] percent of the photos arrive. [`BusyHours::ALWAYS`]
    /// if the period is shorter than a day, or if that stretch is longer than [`OPEN_MAX`] hours.
    fn of(waves: &[Wave], (from, until): (Time, Time)) -> BusyHours {
        if until.0.saturating_sub(from.0) < DAY {
            return BusyHours::ALWAYS;
        }
        let mut by_hour = [0; 24];
        for wave in waves {
            by_hour[(wave.at.0 / HOUR % 24) as usize] += wave.photos;
        }
        let enough = by_hour.iter().sum::<u64>() * BUSY / 100;
        let within = |(hours, first): &(usize, usize)| {
            let window = by_hour.iter().cycle().skip(*first).take(*hours);
            window.sum::<u64>() >= enough
        };
        let all = (1..=OPEN_MAX).flat_map(|hours| (0..24).map(move |first| (hours, first)));
        let Some((hours, first)) = all.into_iter().find(within) else {
            return BusyHours::ALWAYS;
        };
        // Photos after midnight belong to the day on which the busy hours began.
        let since = |wave: &Wave| wave.at.0.saturating_sub(first as u64 * HOUR);
        let meanwhile = waves
            .iter()
            .map(since)
            .filter(|since| since % DAY < hours as u64 * HOUR);
        let days: BTreeSet<usize> = meanwhile.map(|since| weekday(Time(since))).collect();
        let is_known = until.0.saturating_sub(from.0) >= 7 * DAY && days.len() < 7;
        BusyHours {
            first: first as u64,
            hours: hours as u64,
            days: days.into_iter().filter(|_| is_known).collect(),
        }
    }

    /// A schedule that keeps this many machines running in the hours and on the days of `self`.
    fn floor(&self, machines: u64) -> Schedule {
        // Cron counts days from Sunday, [`DAYS`] from Monday.
        let days: Vec<String> = self.days.iter().map(|day| ((day + 1) % 7).to_string()).collect();
        let days = if days.is_empty() {
            "*".to_owned()
        } else {
            days.join(",")
        };
        let cron = format!("0 {} * * {days}", self.first);
        floor(
            &self.to_string(),
            cron,
            self.hours,
            u32::try_from(machines).unwrap_or(u32::MAX),
        )
    }
}

impl std::fmt::Display for BusyHours {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if *self == BusyHours::ALWAYS {
            return to.write_str("always");
        }
        let last = (self.first + self.hours) % 24;
        write!(to, "from {} to {last} o'clock (UTC)", self.first)?;
        let days: Vec<&str> = self.days.iter().map(|day| DAYS[*day]).collect();
        if days.is_empty() {
            Ok(())
        } else {
            write!(to, " on {}", days.join(", "))
        }
    }
}

/// The ways to keep machines that are tried for a scenario. There are three kinds. The first keeps enough spare
/// machines for 50, 90 or 100 % of the waves (groups of photos that arrive close together). The second keeps machines
/// running, all day or in the busy hours. The third combines a few running machines with spares for 90 % of the waves.
pub fn options(scenario: &Scenario) -> Vec<StandbyOption> {
    let mut waves: Vec<u64> = scenario.waves.iter().map(|wave| wave.photos).collect();
    waves.sort_unstable();
    let Some(last) = waves.len().checked_sub(1) else {
        return Vec::new();
    };
    let size = |tenths: usize| waves[(waves.len() * tenths / 10).min(last)];
    let spares = |photos: u64| StandbyOption {
        name: format!("spares for {photos} photos"),
        spares: Some(Spares {
            recogniser: scenario.works[0].recogniser.clone(),
            photos: u32::try_from(photos).unwrap_or(u32::MAX),
            within: scenario.deadline,
            start: START,
        }),
        floor: None,
    };
    let floor = |open: &BusyHours, machines: u64| StandbyOption {
        name: match machines {
            1 => format!("1 machine {open}"),
            _ => format!("{machines} machines {open}"),
        },
        spares: None,
        floor: Some(Schedule {
            recogniser: scenario.works[0].recogniser.clone(),
            ..open.floor(machines)
        }),
    };
    let stopped: BTreeSet<u64> = [5, 9, 10].map(size).into();
    let stopped = stopped.into_iter().map(spares);
    // `work` is the number of vCPUs that suffice for nine in ten waves of photos. Try two fleet sizes that provide this
    // many: one assumes 8 vCPUs per machine, the other 2.
    let work = size(9) * scenario.photo / scenario.deadline.max(1);
    let few = work.div_ceil(8);
    let some: BTreeSet<u64> = [few, work.div_ceil(2)].into();
    let open = BusyHours::of(&scenario.waves, (scenario.from, scenario.until));
    let hours = [&BusyHours::ALWAYS, &open];
    let hours = &hours[usize::from(open == BusyHours::ALWAYS)..];
    let running = hours
        .iter()
        .flat_map(|open| some.iter().map(|machines| floor(open, *machines)));
    let (few, rest) = (floor(&open, few), spares(size(9)));
    let both = StandbyOption {
        name: format!("{}, {}", few.name, rest.name),
        spares: rest.spares,
        floor: few.floor,
    };
    stopped.chain(running).chain([both]).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rebound_core::policy::Mode;
    use rebound_core::policy::{Step, Terms};
    use rebound_core::types::MicroUsd;
    use rebound_sim::play::Era;

    use super::*;

    fn wave(hour: u64, photos: u64) -> Wave {
        Wave {
            at: Time(hour * HOUR),
            photos,
            over: 0,
            work: 0,
        }
    }

    #[test]
    fn machines_are_there_in_the_hours_and_on_the_days_of_photos() {
        // Photos arrive around midnight on a Thursday and on a Friday, and a few at noon.
        let waves = [
            wave(22, 900),
            wave(25, 900),
            wave(36, 10),
            wave(46, 900),
            wave(49, 9),
        ];
        let day = BusyHours::of(&waves, (Time(0), Time(2 * DAY)));
        assert_eq!((day.first, day.hours, &day.days[..]), (22, 4, &[][..]));
        let weeks = BusyHours::of(&waves, (Time(0), Time(14 * DAY)));
        assert_eq!(weeks.days, [3, 4]);
        assert_eq!(
            weeks.to_string(),
            "from 22 to 2 o'clock (UTC) on Thursday, Friday"
        );
        assert_eq!(weeks.floor(3).cron, "0 22 * * 4,5");
        let round: Vec<Wave> = (0..24).map(|hour| wave(hour, 9)).collect();
        assert_eq!(BusyHours::of(&round, (Time(0), Time(DAY))), BusyHours::ALWAYS);
        assert_eq!(BusyHours::of(&waves, (Time(0), Time(DAY - 1))), BusyHours::ALWAYS);
    }

    #[test]
    fn what_machines_cost_at_least_is_known_where_there_are_plenty() {
        let pool = rebound_pricer::pool::spot("c5.large", "euw1-az1", &BTreeMap::new()).expect("a pool");
        let step = |price| Step {
            at: Time(0),
            price: MicroUsd(price),
        };
        let mut market = SimMarket {
            era: Era::Modern,
            spot: [(pool.clone(), vec![step(40_000), step(30_000)])].into(),
            on_demand: [(pool.clone(), MicroUsd(100_000))].into(),
            capacities: BTreeMap::new(),
            terms: Terms::default(),
            span: (Time(0), Time(1)),
        };
        let hours = BusyHours {
            first: 7,
            hours: 12,
            days: Vec::new(),
        };
        let option = StandbyOption {
            floor: Some(hours.floor(10)),
            ..StandbyOption::default()
        };
        let two_days = (Time(0), Time(2 * DAY));
        assert_eq!(option.least_usd(&market, two_days), 7.2);
        assert_eq!(StandbyOption::default().least_usd(&market, two_days), 0.0);
        market.capacities.insert(pool, vec![(Time(0), 2)]);
        assert_eq!(
            option.least_usd(&market, two_days),
            0.0,
            "nobody would have so many"
        );
    }

    #[test]
    fn what_is_kept_can_be_written_into_a_policy() {
        let mut option = StandbyOption {
            floor: Some(BusyHours::ALWAYS.floor(2)),
            ..StandbyOption::default()
        };
        option.spares = Some(Spares {
            recogniser: "shelf".to_owned(),
            photos: 500,
            within: 60 * SECOND,
            start: START,
        });
        let read = rebound_console::policy::parse(&option.toml(), "kept").expect("a policy");
        let read = read.or(Mode::Act);
        let mut own = BuyingPolicy::default();
        option.add_to(&mut own);
        assert_eq!((read.spares, read.schedules), (own.spares, own.schedules));
    }
}
