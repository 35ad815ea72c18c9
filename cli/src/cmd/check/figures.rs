//! The figures that `rebound check` judges, and their thresholds. Start with [`judge`].

use std::fmt;
use std::str::FromStr;

use rebound_console::output::{duration, parse_duration};
use rebound_proto::v1::VitalsReply;
use rebound_proto::v1::alarm::Kind;

/// A plugin's states, with their exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

impl State {
    pub fn name(self) -> &'static str {
        match self {
            State::Ok => "OK",
            State::Warning => "WARNING",
            State::Critical => "CRITICAL",
            State::Unknown => "UNKNOWN",
        }
    }
}

/// Which values are bad.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Limit {
    Off,
    Above(f64),
    Below(f64),
}

use Limit::{Above, Below, Off};

impl Limit {
    fn is_broken_by(self, value: f64) -> bool {
        match self {
            Off => false,
            Above(limit) => value > limit,
            Below(limit) => value < limit,
        }
    }
}

/// The limit as a range in performance data.
impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Off => Ok(()),
            Above(limit) => write!(f, "{limit}"),
            Below(limit) => write!(f, "{limit}:"),
        }
    }
}

struct Figure {
    name: &'static str,
    /// `s` for seconds, or empty.
    unit: &'static str,
    /// The defaults for WARNING and CRITICAL.
    limits: [Limit; 2],
    /// What to say if a limit is broken; `{}` stands for the value.
    words: &'static str,
    /// `None`: the cluster has no such thing. Infinite: it has never happened.
    value: fn(&VitalsReply) -> Option<f64>,
}

const DAY: f64 = 86_400.0;
/// How many of the servers' alarms the line names.
const ALARMS_NAMED: usize = 12;

fn alarms(vitals: &VitalsReply, kind: Kind) -> f64 {
    vitals.alarms.iter().filter(|one| one.kind() == kind).count() as f64
}

fn millionths(value: u64) -> f64 {
    value as f64 / 1e6
}

#[rustfmt::skip]
const FIGURES: [Figure; 28] = [
    Figure { name: "silent_servers", unit: "", limits: [Above(0.0), Off], words: "silent servers: {}",
        value: |v| Some(v.silent_servers.len() as f64) },
    Figure { name: "late", unit: "", limits: [Above(0.0), Above(1_000.0)], words: "late photos: {}",
        value: |v| Some(v.photos_late as f64) },
    Figure { name: "waiting", unit: "", limits: [Off, Off], words: "waiting photos: {}",
        value: |v| Some(v.photos_waiting as f64) },
    Figure { name: "running", unit: "", limits: [Off, Off], words: "running photos: {}",
        value: |v| Some(v.photos_running as f64) },
    Figure { name: "oldest", unit: "s", limits: [Off, Off], words: "a photo has waited for {}",
        value: |v| Some(millionths(v.oldest_photo_us)) },
    Figure { name: "workers", unit: "", limits: [Off, Off], words: "workers: {}",
        value: |v| Some(v.workers as f64) },
    Figure { name: "unhealthy_workers", unit: "", limits: [Above(0.0), Off], words: "unhealthy workers: {}",
        value: |v| Some(v.unhealthy_workers as f64) },
    Figure { name: "machines", unit: "", limits: [Off, Off], words: "machines: {}",
        value: |v| Some(v.machines as f64) },
    Figure { name: "usd_per_hour", unit: "", limits: [Off, Off], words: "machines cost ${} an hour",
        value: |v| Some(millionths(v.microusd_per_hour)) },
    Figure { name: "shortage", unit: "", limits: [Above(0.0), Off], words: "photos will be late, and nothing may be bought",
        value: |v| Some(u8::from(v.shortage).into()) },
    Figure { name: "braked", unit: "", limits: [Off, Above(0.0)], words: "a brake stops launches",
        value: |v| Some(u8::from(v.braked).into()) },
    Figure { name: "frozen", unit: "", limits: [Off, Off], words: "launches are frozen",
        value: |v| Some(u8::from(v.frozen).into()) },
    Figure { name: "undelivered", unit: "s", limits: [Above(900.0), Above(14_400.0)], words: "a report is undelivered for {}",
        value: |v| Some(millionths(v.undelivered_us)) },
    Figure { name: "backup", unit: "s", limits: [Off, Off], words: "age of the last backup: {}",
        value: |v| Some(v.backup_age_us.map_or(f64::INFINITY, millionths)) },
    Figure { name: "backup_lag", unit: "s", limits: [Above(600.0), Above(3_600.0)], words: "the backups are {} behind",
        value: |v| v.backup_lag_us.map(millionths) },
    Figure { name: "backup_failures", unit: "", limits: [Off, Above(0.0)], words: "failures of backups: {}",
        value: |v| v.backup_lag_us.map(|_| v.backup_failures.len() as f64) },
    Figure { name: "clock_offset", unit: "s", limits: [Above(60.0), Above(600.0)], words: "the cluster's clock is off by {}",
        value: |v| Some(millionths(v.clock_off_us.unsigned_abs())) },
    Figure { name: "certificate", unit: "s", limits: [Below(7.0 * DAY), Below(2.0 * DAY)], words: "the leader's certificate expires in {}",
        value: |v| v.certificate_left_us.map(millionths) },
    Figure { name: "authority", unit: "s", limits: [Below(90.0 * DAY), Below(14.0 * DAY)], words: "an authority expires in {}",
        value: |v| v.authority_left_us.map(millionths) },
    Figure { name: "token", unit: "s", limits: [Below(7.0 * DAY), Off], words: "a token expires in {}",
        value: |v| v.token_left_us.map(millionths) },
    Figure { name: "lost", unit: "", limits: [Off, Above(0.0)], words: "lost files and damaged documents: {}",
        value: |v| Some(v.lost as f64) },
    Figure { name: "full", unit: "", limits: [Off, Above(0.0)], words: "limits that are reached: {}",
        value: |v| Some(alarms(v, Kind::Full)) },
    Figure { name: "quota", unit: "", limits: [Above(0.0), Off], words: "quotas above 80 %: {}",
        value: |v| Some(alarms(v, Kind::Quota)) },
    Figure { name: "disk", unit: "", limits: [Above(0.0), Off], words: "disks above 80 %: {}",
        value: |v| Some(alarms(v, Kind::Disk)) },
    Figure { name: "memory", unit: "", limits: [Above(0.0), Off], words: "servers above 80 % of their memory: {}",
        value: |v| Some(alarms(v, Kind::Memory)) },
    Figure { name: "settings", unit: "", limits: [Above(0.0), Off], words: "settings that differ: {}",
        value: |v| Some(alarms(v, Kind::Settings)) },
    Figure { name: "failures", unit: "", limits: [Above(0.0), Off], words: "kinds of failures: {}",
        value: |v| Some(alarms(v, Kind::Failures)) },
    Figure { name: "risks", unit: "", limits: [Off, Off], words: "risks in the set-up: {}",
        value: |v| Some(alarms(v, Kind::Risk)) },
];

/// A limit that the user has set for a figure.
#[derive(Clone, Debug)]
pub struct Threshold {
    figure: &'static str,
    limit: Limit,
}

impl FromStr for Threshold {
    type Err = String;

    fn from_str(text: &str) -> Result<Threshold, String> {
        let (name, value) = text
            .split_once('=')
            .ok_or("write FIGURE=VALUE, such as late=100")?;
        let figure = FIGURES.iter().find(|figure| figure.name == name).ok_or_else(|| {
            let names = FIGURES.map(|figure| figure.name).join(", ");
            format!("no such figure; there are {names}")
        })?;
        let number = |text: &str| match text.parse::<f64>() {
            Ok(number) if number.is_finite() && number >= 0.0 => Ok(number),
            Err(_) if figure.unit == "s" => parse_duration(text).map(|time| time.as_secs_f64()),
            _ => Err("write a number that is 0 or more, or off".to_owned()),
        };
        let limit = match value.strip_suffix(':') {
            _ if value == "off" => Off,
            Some(least) => Below(number(least)?),
            None if matches!(figure.limits[0], Below(_)) => {
                return Err(format!("less is worse here, so end with a colon: {text}:"));
            }
            None => Above(number(value)?),
        };
        Ok(Threshold {
            figure: figure.name,
            limit,
        })
    }
}

impl Figure {
    fn say(&self, value: f64) -> String {
        let shown = if value.is_infinite() {
            "none is known".to_owned()
        } else if self.unit == "s" {
            duration((value * 1e6) as u64)
        } else {
            value.to_string()
        };
        self.words.replace("{}", &shown)
    }
}

/// The state of a cluster, and the text for it: what is wrong, the worst first, then a summary and performance data.
pub fn judge(vitals: &VitalsReply, warning: &[Threshold], critical: &[Threshold]) -> (State, String) {
    let (mut problems, mut data) = (Vec::new(), Vec::new());
    for figure in &FIGURES {
        let Some(value) = (figure.value)(vitals) else {
            continue;
        };
        let limit = |given: &[Threshold], default| {
            let last = given.iter().rfind(|one| one.figure == figure.name);
            last.map_or(default, |one| one.limit)
        };
        let (warn, crit) = (
            limit(warning, figure.limits[0]),
            limit(critical, figure.limits[1]),
        );
        if crit.is_broken_by(value) {
            problems.push((State::Critical, figure.say(value)));
        } else if warn.is_broken_by(value) {
            problems.push((State::Warning, figure.say(value)));
        }
        if value.is_finite() {
            data.push(format!("{}={value}{};{warn};{crit};0", figure.name, figure.unit));
        }
    }
    problems.sort_by_key(|(state, _)| std::cmp::Reverse(*state));
    let state = problems.first().map_or(State::Ok, |(state, _)| *state);
    let mut parts: Vec<String> = problems.into_iter().map(|(_, words)| words).collect();
    parts.extend(
        vitals
            .silent_servers
            .iter()
            .map(|id| format!("server {id} does not answer")),
    );
    // A plugin's text is one line, which ends at the first bar.
    let causes = vitals
        .backup_failures
        .first()
        .into_iter()
        .chain(vitals.losses.first())
        .chain(vitals.alarms.iter().take(ALARMS_NAMED).map(|one| &one.text));
    parts.extend(causes.map(|why| why.replace(['|', '\n'], " ")));
    parts.push(format!(
        "server {} leads, {} of {} answer; workers: {}, waiting photos: {}",
        vitals.leader,
        vitals.servers.saturating_sub(vitals.silent_servers.len() as u64),
        vitals.servers,
        vitals.workers,
        vitals.photos_waiting
    ));
    (state, format!("{} | {}", parts.join("; "), data.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(vitals: &VitalsReply, warning: &str, critical: &str) -> (State, String) {
        let parse = |text: &str| -> Vec<Threshold> {
            text.split_terminator(',')
                .map(|one| one.parse().unwrap())
                .collect()
        };
        judge(vitals, &parse(warning), &parse(critical))
    }

    #[test]
    fn one_silent_server_is_a_warning_unless_the_user_says_otherwise() {
        let mut vitals = VitalsReply {
            leader: 1,
            servers: 3,
            ..VitalsReply::default()
        };
        assert_eq!(judged(&vitals, "", "").0, State::Ok);
        vitals.silent_servers.push(3);
        let (state, text) = judged(&vitals, "", "");
        assert_eq!(state, State::Warning);
        assert!(
            text.contains("server 3 does not answer; server 1 leads, 2 of 3 answer"),
            "{text}"
        );
        assert!(
            text.contains("| silent_servers=1;0;;0 late=0;0;1000;0 "),
            "{text}"
        );
        assert_eq!(judged(&vitals, "silent_servers=off", "").0, State::Ok);
        assert_eq!(judged(&vitals, "", "silent_servers=0").0, State::Critical);
    }

    #[test]
    fn no_backup_at_all_is_older_than_any_limit() {
        let mut vitals = VitalsReply::default();
        let (state, text) = judged(&vitals, "backup=26h", "");
        assert_eq!(state, State::Warning);
        assert!(
            text.contains("none is known") && !text.contains("backup="),
            "{text}"
        );
        vitals.backup_age_us = Some(3_600_000_000);
        let (state, text) = judged(&vitals, "backup=26h", "");
        assert_eq!(state, State::Ok);
        assert!(text.contains("backup=3600s;93600;;0"), "{text}");
    }

    #[test]
    fn the_worst_problem_comes_first() {
        let vitals = VitalsReply {
            photos_late: 1,
            authority_left_us: Some(1),
            ..VitalsReply::default()
        };
        let (state, text) = judged(&vitals, "workers=1:", "");
        assert_eq!(state, State::Critical);
        assert!(
            text.starts_with("an authority expires") && text.contains("; late photos: 1; workers: 0;"),
            "{text}"
        );
    }

    #[test]
    fn a_loss_is_critical_and_named() {
        let vitals = VitalsReply {
            lost: 1,
            losses: vec!["a photo is lost: north/1".into()],
            ..VitalsReply::default()
        };
        let (state, text) = judged(&vitals, "", "");
        assert!(state == State::Critical && text.contains("north/1"), "{text}");
    }

    #[test]
    fn bad_thresholds_are_refused() {
        for bad in [
            "late", "soon=1", "late=", "late=-1", "late=nan", "late=5m", "backup=x", "token=7d",
        ] {
            assert!(bad.parse::<Threshold>().is_err(), "{bad}");
        }
    }
}
