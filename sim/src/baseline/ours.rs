//! Baselines that are variants of our own policy. [`NO_BOOT`] plans as if machines needed no time to boot; the
//! difference to our policy shows what it is worth to know boot times. [`FLOOR`] keeps a minimum number of machines,
//! all day or in certain hours; which number is best is known only in hindsight. Other variants need only settings, no
//! code: `default:spot=false` buys only on-demand machines, `default:on_demand=false` only spot machines, and
//! `default:share_percent=100` may put all machines into one pool.

use rebound_core::command::AheadReason;
use rebound_core::plan::Buy;
use rebound_core::policy::Schedule;
use rebound_core::types::SECOND;

use super::round::ScalingRound;
use super::{BaselineKind, Buyer, Setting, Settings};
use crate::play::RECOGNISER;

const HOUR: u64 = 3_600 * SECOND;

/// Our policy, but it sizes the fleet as if machines were ready immediately.
pub const NO_BOOT: BaselineKind = BaselineKind {
    name: "no-boot",
    about: "ours, sized as if a machine worked as soon as it is asked for",
    source: "an ablation: shows the benefit of taking the boot time of machines into account",
    settings: &[],
    ours: Some(|_, _| {}),
    make: |_, _| Box::new(AtOnce),
};

/// Our policy without some of its rules. It hides from the policy what a rule needs.
pub const WITHOUT: BaselineKind = BaselineKind {
    name: "without",
    about: "our policy without the rules that are set to 1",
    source: "ablations: they show what each rule is worth",
    settings: &[
        rule("running", "learning from photos that are still running"),
        rule("stragglers", "moving stragglers off large machines"),
        rule("pacing", "keeping to EC2's rate limit"),
        rule("stream", "expecting that photos keep coming"),
        rule("influx", "expecting the next seconds of a burst"),
        rule("resize", "replacing machines that are too large"),
        rule("cheaper", "replacing machines by cheaper ones"),
        rule("visits", "sizing the fleet for open visits"),
    ],
    ours: Some(|_, _| {}),
    make: |settings, _| Box::new(Without(settings.clone())),
};

const fn rule(name: &'static str, about: &'static str) -> Setting {
    Setting {
        name,
        about,
        usual: 0.0,
        bounds: (0.0, 1.0),
        tried: &[],
    }
}

/// Our policy, but it keeps a minimum number of machines, whatever the load: by default one, all day.
pub const FLOOR: BaselineKind = BaselineKind {
    name: "floor",
    about: "our policy with a minimum number of machines, all day or during certain hours",
    source: "minimum capacity of an Auto Scaling group; the best one is known in hindsight alone: sweep it",
    settings: &[
        Setting {
            name: "machines",
            about: "how many there are at least",
            usual: 1.0,
            bounds: (0.0, 100_000.0),
            tried: &[],
        },
        Setting {
            name: "open",
            about: "the hour of the day (UTC) at which they come",
            usual: 0.0,
            bounds: (0.0, 23.0),
            tried: &[],
        },
        Setting {
            name: "hours",
            about: "duration in hours",
            usual: 24.0,
            bounds: (1.0, 24.0),
            tried: &[],
        },
    ],
    ours: Some(|settings, scaling| {
        let cron = format!("0 {} * * *", settings.of("open") as u64);
        let (hours, machines) = (settings.of("hours") as u64, settings.of("machines") as u32);
        scaling.schedules.push(floor("floor", cron, hours, machines));
    }),
    make: |_, _| Box::new(AsItIs),
};

/// A schedule that keeps at least `machines` machines. It begins whenever the cron expression `cron` (UTC) says, and
/// lasts `hours` hours each time.
pub fn floor(name: &str, cron: String, hours: u64, machines: u32) -> Schedule {
    Schedule {
        name: name.to_owned(),
        cron,
        time_zone: "UTC".to_owned(),
        lasts: hours * HOUR,
        recogniser: RECOGNISER.to_owned(),
        at_least: machines,
        ..Schedule::default()
    }
}

struct AtOnce;

impl Buyer for AtOnce {
    fn decide(&mut self, round: &mut ScalingRound) {
        let now = round.now;
        round.delegate_to_policy(|fleet| {
            fleet.measured_ready = Some(1);
            for record in fleet.pools.values_mut() {
                record.ready.clear();
            }
            for unit in &mut fleet.units {
                unit.ready = now;
            }
        });
    }
}

struct Without(Settings);

impl Buyer for Without {
    fn decide(&mut self, round: &mut ScalingRound) {
        let lacks = |rule| self.0.of(rule) > 0.0;
        round.delegate_to_policy(|fleet| {
            if lacks("running") {
                fleet.needs.iter_mut().for_each(|need| need.slower = 0);
            }
            if lacks("stragglers") {
                let ages = fleet.units.iter_mut().filter_map(|unit| unit.oldest.as_mut());
                ages.for_each(|(_, running)| *running = 0);
            }
            if lacks("pacing") {
                fleet
                    .launchable
                    .values_mut()
                    .for_each(|machines| *machines = u32::MAX);
            }
            if lacks("stream") {
                fleet.forecasts.clear();
            }
            if lacks("influx") {
                fleet.urgency.soon.clear();
            }
            if lacks("resize") {
                fleet.done.clear();
            }
            if lacks("visits") {
                fleet.visits.clear();
            }
        });
        if lacks("cheaper") {
            let is_cheaper = |buy: &Buy| matches!(buy.reason.ahead, Some(AheadReason::Cheaper { .. }));
            round.scale.buy.retain(|buy| !is_cheaper(buy));
        }
    }
}

struct AsItIs;

impl Buyer for AsItIs {
    fn decide(&mut self, round: &mut ScalingRound) {
        round.delegate_to_policy(|_| {});
    }
}
