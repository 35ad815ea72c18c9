//! The one verdict that `rebound check`, CloudWatch, Prometheus and the map give: its figures and their thresholds.
//! Start with [`judge`].

use std::fmt;
use std::time::Duration;

use rebound_proto::v1::VitalsReply;
use rebound_proto::v1::alarm::Kind;

use crate::types::duration;

mod reply;
#[cfg(test)]
mod tests;

pub use reply::{trouble_alarm, vitals_reply};

/// A plugin's states, with their exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Nothing needs a person.
    Ok = 0,
    /// A person should look soon.
    Warning = 1,
    /// A person must act now.
    Critical = 2,
    /// The cluster was not judged.
    Unknown = 3,
}

impl State {
    /// The state with this exit code.
    pub fn of_level(level: u32) -> State {
        match level {
            0 => State::Ok,
            1 => State::Warning,
            2 => State::Critical,
            _ => State::Unknown,
        }
    }

    /// The name that plugins print.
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
/// How many of the avoided parts it names.
const AVOIDED_NAMED: usize = 3;

fn alarms(vitals: &VitalsReply, kind: Kind) -> f64 {
    vitals.alarms.iter().filter(|one| one.kind() == kind).count() as f64
}

fn millionths(value: u64) -> f64 {
    value as f64 / 1e6
}

#[rustfmt::skip]
const FIGURES: [Figure; 31] = [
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
    Figure { name: "overdue", unit: "s", limits: [Off, Above(600.0)], words: "a photo is overdue by {}",
        value: |v| Some(millionths(v.overdue_us)) },
    Figure { name: "stuck", unit: "", limits: [Off, Above(0.0)], words: "photos are not being read",
        value: |v| Some(u8::from(v.stuck).into()) },
    Figure { name: "avoided", unit: "", limits: [Off, Off], words: "avoided parts of the cloud: {}",
        value: |v| Some(v.avoided.len() as f64) },
];

/// A limit that the user has set for a figure.
#[derive(Clone, Debug)]
pub struct Threshold {
    figure: &'static str,
    limit: Limit,
}

impl Threshold {
    /// Reads `FIGURE=VALUE`. `parse_duration` reads a time with a unit.
    ///
    /// # Errors
    ///
    /// A sentence for the user, if the figure is unknown or the value does not fit it.
    pub fn parse(
        text: &str,
        parse_duration: fn(&str) -> Result<Duration, String>,
    ) -> Result<Threshold, String> {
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

/// How a cluster is doing. It prints as a plugin's text: the reasons, a summary, and performance data.
#[derive(Clone, Debug)]
pub struct Verdict {
    /// The state of the worst figure.
    pub state: State,
    /// What is wrong, the worst first, and then the causes. Risks, notes and avoided parts are named also under OK.
    pub reasons: Vec<String>,
    summary: String,
    data: Vec<String>,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for reason in &self.reasons {
            // A plugin's text is one line, which ends at the first bar.
            write!(f, "{}; ", reason.replace(['|', '\n'], " "))?;
        }
        write!(f, "{} | {}", self.summary, self.data.join(" "))
    }
}

/// Judges a cluster. The thresholds replace the defaults of their figures.
pub fn judge(vitals: &VitalsReply, warning: &[Threshold], critical: &[Threshold]) -> Verdict {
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
    let mut reasons: Vec<String> = problems.into_iter().map(|(_, words)| words).collect();
    reasons.extend(
        vitals
            .silent_servers
            .iter()
            .map(|id| format!("server {id} does not answer")),
    );
    let causes = vitals
        .backup_failures
        .first()
        .into_iter()
        .chain(vitals.losses.first())
        .chain(vitals.alarms.iter().take(ALARMS_NAMED).map(|one| &one.text));
    reasons.extend(causes.cloned());
    reasons.extend(vitals.notes.iter().cloned());
    let widest = vitals.avoided.iter().take(AVOIDED_NAMED);
    reasons.extend(widest.map(|avoided| format!("{} is avoided: {}", avoided.part, avoided.why)));
    let summary = format!(
        "server {} leads, {} of {} answer; workers: {}, waiting photos: {}",
        vitals.leader,
        vitals.servers.saturating_sub(vitals.silent_servers.len() as u64),
        vitals.servers,
        vitals.workers,
        vitals.photos_waiting
    );
    Verdict {
        state,
        reasons,
        summary,
        data,
    }
}
