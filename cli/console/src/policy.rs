//! Reads buying policies from TOML files. The files use everyday units, such as dollars and percent. Start with
//! [`load`].

use std::io::Read;
use std::path::Path;

use rebound_core::policy::Schedule;
use rebound_core::policy::{BuyingPolicy, Commitment, Escape, Foresight, Mode, Spares, Threshold};
use rebound_core::policy::{Terms, volume_price};
use rebound_core::reply::CommandError;
use rebound_core::types::MicroUsd;
use rebound_pricer::catalogue::Catalogue;
use serde::Deserialize;

use crate::exit::{Failure, sentence};
use crate::output::parse_duration;
use environment::EnvironmentTable;

/// Largest policy file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;
/// Largest percentage in a policy.
const PERCENT_MAX: f64 = 100_000.0;
/// Largest amount in a policy, in USD.
const USD_MAX: f64 = 1e9;
/// The policies that ship with the program, by name.
const SHIPPED: [(&str, &str); 2] = [
    ("default", include_str!("../../../policies/default.toml")),
    ("threshold", include_str!("../../../policies/threshold.toml")),
];

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ModeName {
    Off,
    Observe,
    Act,
}

impl ModeName {
    fn to_core(self) -> Mode {
        match self {
            ModeName::Off => Mode::Off,
            ModeName::Observe => Mode::Observe,
            ModeName::Act => Mode::Act,
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    mode: Option<ModeName>,
    template: Option<u32>,
    spot: Option<bool>,
    on_demand: Option<bool>,
    within: Option<String>,
    late_within: Option<String>,
    ready: Option<String>,
    spare_percent: Option<f64>,
    share_percent: Option<f64>,
    grown_percent: Option<f64>,
    again: Option<String>,
    probe_first: Option<String>,
    probe_max: Option<String>,
    keep_percent: Option<f64>,
    stale_after: Option<String>,
    threshold: Option<ThresholdTable>,
    #[serde(default)]
    caps: CapsTable,
    #[serde(default)]
    brakes: BrakesTable,
    #[serde(default)]
    breaker: BreakerTable,
    #[serde(default)]
    schedule: Vec<ScheduleTable>,
    foresight: Option<ForesightName>,
    week_zone: Option<String>,
    photo_kb: Option<u32>,
    away_saving_percent: Option<f64>,
    escape: Option<Vec<EscapeName>>,
    #[serde(default)]
    commitment: Vec<CommitmentTable>,
    #[serde(default)]
    environment: Vec<EnvironmentTable>,
    spares: Option<SparesTable>,
    minute_usd: Option<f64>,
    visit_wait: Option<String>,
    try_percent: Option<f64>,
    download_mb: Option<u32>,
    #[serde(default)]
    uploads_may_leave: bool,
    #[serde(default)]
    allow_types: Vec<String>,
    #[serde(default)]
    billing: BillingTable,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct BillingTable {
    volume_gib: Option<u32>,
    volume_usd: Option<f64>,
    address_usd: Option<f64>,
    first_hour_free: Option<bool>,
    hourly: Option<bool>,
}

impl BillingTable {
    fn to_core(&self, or: Terms) -> Result<Terms, FieldError> {
        let by_size = self.volume_gib.map_or(or.volume, volume_price);
        Ok(Terms {
            volume: MicroUsd(amount("billing.volume_usd", self.volume_usd, by_size.0)?),
            address: MicroUsd(amount("billing.address_usd", self.address_usd, or.address.0)?),
            first_hour_free: self.first_hour_free.unwrap_or(or.first_hour_free),
            hourly: self.hourly.unwrap_or(or.hourly),
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SparesTable {
    recogniser: String,
    photos: u32,
    within: String,
    start: String,
}

impl SparesTable {
    fn to_core(&self) -> Result<Spares, FieldError> {
        Ok(Spares {
            recogniser: self.recogniser.clone(),
            photos: self.photos,
            within: time("spares.within", Some(&self.within), 0)?,
            start: time("spares.start", Some(&self.start), 0)?,
        })
    }
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum EscapeName {
    Market,
    Zone,
    Type,
    Size,
    Region,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CommitmentTable {
    region: String,
    #[serde(default)]
    zone_id: String,
    #[serde(rename = "type")]
    instance_type: String,
    machines: u32,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ForesightName {
    Off,
    Watch,
    Act,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScheduleTable {
    name: String,
    cron: String,
    time_zone: String,
    lasts: String,
    #[serde(default)]
    recogniser: String,
    #[serde(default)]
    at_least: u32,
    at_most: Option<u32>,
    #[serde(default)]
    types: Vec<String>,
}

impl ScheduleTable {
    fn to_core(&self) -> Result<Schedule, FieldError> {
        Ok(Schedule {
            name: self.name.clone(),
            cron: self.cron.clone(),
            time_zone: self.time_zone.clone(),
            lasts: time("schedule.lasts", Some(&self.lasts), 0)?,
            recogniser: self.recogniser.clone(),
            at_least: self.at_least,
            at_most: self.at_most,
            types: check_instance_types(&self.types)?,
        })
    }
}

/// Checks that all instance types of a schedule are known: a mistyped type would silently never be bought.
fn check_instance_types(types: &[String]) -> Result<Vec<String>, FieldError> {
    let field = "schedule.types";
    let catalogue = Catalogue::built_in().map_err(|error| (field, error.to_string()))?;
    match types.iter().find(|one| catalogue.spec(one).is_none()) {
        Some(one) => Err((field, format!("have {one:?}, which is not a known instance type"))),
        None => Ok(types.to_vec()),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ThresholdTable {
    high_percent: f64,
    high_for: String,
    low_percent: f64,
    low_for: String,
    hold: String,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct CapsTable {
    instances: Option<u32>,
    vcpus: Option<u32>,
    hour_usd: Option<f64>,
    day_usd: Option<f64>,
    committed: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct BrakesTable {
    canary: Option<u32>,
    never_joined: Option<u32>,
    join_within: Option<String>,
    launches: Option<u32>,
    photo_cost: Option<u32>,
    bill_apart_percent: Option<f64>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct BreakerTable {
    taken: Option<u32>,
    share_percent: Option<f64>,
    within: Option<String>,
    rest: Option<String>,
}

/// A policy as read from its file. The policy's mode (`off`, `observe` or `act`) decides whether the cluster buys
/// machines. A file that omits the mode must not turn buying on or off, so the caller passes a fallback mode to
/// [`LoadedPolicy::or`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedPolicy {
    policy: BuyingPolicy,
    mode: Option<Mode>,
    /// Which caps the file sets: on machines, on vCPUs, on dollars an hour and on dollars a day.
    caps: [bool; 4],
}

impl LoadedPolicy {
    /// The mode that the policy file sets; none if it sets none.
    pub fn mode(&self) -> Option<Mode> {
        self.mode
    }

    /// The policy that results from applying this file to a cluster whose current policy is `now`. If the file omits
    /// the mode, or a cap on machines, vCPUs or money, the current value stays. Otherwise a newer build with higher
    /// default caps would let the cluster spend more.
    pub fn applied_to(mut self, now: &BuyingPolicy) -> BuyingPolicy {
        let (own, now_caps) = (&mut self.policy.caps, &now.caps);
        let [instances, vcpus, hour, day] = self.caps;
        own.instances = if instances {
            own.instances
        } else {
            now_caps.instances
        };
        own.vcpus = if vcpus { own.vcpus } else { now_caps.vcpus };
        own.hour = if hour { own.hour } else { now_caps.hour };
        own.day = if day { own.day } else { now_caps.day };
        self.or(now.mode)
    }

    /// True if the file sets its mode and all caps, so that [`after`](Self::applied_to) takes nothing from the policy
    /// in force.
    pub fn is_whole(&self) -> bool {
        self.mode.is_some() && self.caps == [true; 4]
    }

    /// The policy, with this mode if its file sets none.
    pub fn or(self, mode: Mode) -> BuyingPolicy {
        BuyingPolicy {
            mode: self.mode.unwrap_or(mode),
            ..self.policy
        }
    }
}

/// A field with an invalid value, and why it is invalid.
type FieldError = (&'static str, String);

/// Loads a policy from a file, or one that ships with the program by its name. Changes of single fields may follow the
/// name of a shipped policy: `default:keep_percent=50`.
///
/// # Errors
///
/// What is wrong with the file or the policy.
pub fn load(name: &str) -> Result<LoadedPolicy, Failure> {
    let shipped = |name: &str| {
        SHIPPED
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, text)| *text)
    };
    if let Some(text) = shipped(name) {
        return parse(text, name);
    }
    let mut changes = name.split(':');
    if let Some(text) = changes.next().and_then(shipped) {
        return change::changed(text, name, &changes.collect::<Vec<_>>());
    }
    let path = Path::new(name);
    let shipped = SHIPPED.map(|(name, _)| name).join(", ");
    let wrong =
        |why: String| Failure::usage(format!("{name}: {why}; name a file, or one of {shipped}")).at("policy");
    let text = text_of(path).map_err(wrong)?;
    parse(&text, name)
}

/// Reads a hand-written file, such as a policy, as text.
///
/// # Errors
///
/// Why the file cannot be read. A file of more than 64 KiB is refused.
pub fn text_of(path: &Path) -> Result<String, String> {
    let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
    let mut bytes = Vec::new();
    let read = file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(|error| error.to_string())? as u64 > FILE_BYTES_MAX {
        Err(format!("has more than {FILE_BYTES_MAX} bytes"))
    } else {
        rebound_text::decode(bytes).map_err(|error| format!("line {}: {error}", error.line))
    }
}

/// Parses a policy; `name` is the file's name in error messages.
///
/// # Errors
///
/// As [`load`].
pub fn parse(text: &str, name: &str) -> Result<LoadedPolicy, Failure> {
    let file: File = toml::from_str(text).map_err(|error| {
        let line = error
            .span()
            .map_or(1, |span| text[..span.start].matches('\n').count() + 1);
        Failure::usage(format!("{name}:{line}: {}", error.message().replace('\n', " ")))
    })?;
    let policy = file.to_policy().and_then(|policy| match policy.check() {
        Ok(()) => Ok(policy),
        Err(CommandError::Invalid { field, why }) => Err((named(field), why)),
        Err(CommandError::TooMany { field, limit, .. }) => {
            Err((field, format!("is given more than {limit} times")))
        }
        Err(other) => Err(("mode", other.to_string())),
    });
    let policy = policy.map_err(|(field, why)| {
        let line = line_of(text, field);
        Failure::usage(format!("{name}:{line}: {}", sentence(field, &why))).at(field)
    })?;
    let mode = file.mode.map(ModeName::to_core);
    let caps = &file.caps;
    Ok(LoadedPolicy {
        policy,
        mode,
        caps: [
            caps.instances.is_some(),
            caps.vcpus.is_some(),
            caps.hour_usd.is_some(),
            caps.day_usd.is_some(),
        ],
    })
}

/// The name that policy files use for this field of [`BuyingPolicy`].
fn named(field: &'static str) -> &'static str {
    match field {
        "threshold.high" => "threshold.high_percent",
        "threshold.low" => "threshold.low_percent",
        "caps.hour" => "caps.hour_usd",
        "caps.day" => "caps.day_usd",
        "share" => "share_percent",
        "spare" => "spare_percent",
        "billing" => "billing.volume_usd",
        "away_saving" => "away_saving_percent",
        "minute" => "minute_usd",
        "breaker.share" => "breaker.share_percent",
        other => other,
    }
}

/// The number of the line that sets `field` in a policy file, from 1; 1 if the file does not have the field.
pub fn line_of(text: &str, field: &str) -> usize {
    let (table, key) = field.split_once('.').unwrap_or(("", field));
    let mut inside = "";
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            inside = name.trim_matches(['[', ']', ' ']);
            if table.is_empty() && inside.split('.').next() == Some(key) {
                return at + 1;
            }
            // The field has a table of its own, such as [types."m4.large"].
            if inside
                .split_once('.')
                .is_some_and(|(of, own)| of == table && own.trim_matches('"') == key)
            {
                return at + 1;
            }
        }
        let is_key = line.split_once('=').is_some_and(|(name, _)| name.trim() == key);
        if inside == table && is_key {
            return at + 1;
        }
    }
    1
}

fn time(field: &'static str, text: Option<&String>, else_: u64) -> Result<u64, FieldError> {
    let Some(text) = text else { return Ok(else_) };
    let parsed = parse_duration(text).map_err(|why| (field, why))?;
    u64::try_from(parsed.as_micros()).map_err(|_| (field, "is too long".to_owned()))
}

/// Converts a field's percentage to thousandths of the whole. A missing value becomes `else_`.
fn percent(field: &'static str, value: Option<f64>, else_: u32) -> Result<u32, FieldError> {
    let Some(value) = value else { return Ok(else_) };
    if (0.0..=PERCENT_MAX).contains(&value) {
        Ok((value * 10.0).round() as u32)
    } else {
        Err((field, format!("is {value}: write percent, 0 to {PERCENT_MAX}")))
    }
}

/// Converts a field's dollars to millionths of USD. A missing value becomes `else_`.
fn amount(field: &'static str, value: Option<f64>, else_: u64) -> Result<u64, FieldError> {
    let Some(value) = value else { return Ok(else_) };
    if (0.0..=USD_MAX).contains(&value) {
        Ok(MicroUsd::from_dollars(value).0)
    } else {
        Err((field, format!("is {value}: write dollars, 0 or more")))
    }
}

/// Converts a field from dollars to millionths of USD. The field says how much it is worth to finish a thousand photos
/// one minute sooner.
fn minute(field: &'static str, value: Option<f64>) -> Result<Option<MicroUsd>, FieldError> {
    let given = value.map(|value| amount(field, Some(value), 0));
    Ok(given.transpose()?.map(MicroUsd))
}

impl File {
    fn to_policy(&self) -> Result<BuyingPolicy, FieldError> {
        let mut own = BuyingPolicy::default();
        // A policy file without a mode may be used in any mode, so check it as strictly as for `act`.
        own.mode = self.mode.map_or(Mode::Act, ModeName::to_core);
        own.template = self.template.unwrap_or(own.template);
        own.spot = self.spot.unwrap_or(own.spot);
        own.on_demand = self.on_demand.unwrap_or(own.on_demand);
        own.within = time("within", self.within.as_ref(), own.within)?;
        own.late_within = time("late_within", self.late_within.as_ref(), own.late_within)?;
        own.ready = time("ready", self.ready.as_ref(), own.ready)?;
        own.spare = percent("spare_percent", self.spare_percent, own.spare)?;
        own.share = percent("share_percent", self.share_percent, own.share)?;
        own.grown = percent("grown_percent", self.grown_percent, own.grown)?;
        own.again = time("again", self.again.as_ref(), own.again)?;
        own.probe_first = time("probe_first", self.probe_first.as_ref(), own.probe_first)?;
        own.probe_max = time("probe_max", self.probe_max.as_ref(), own.probe_max)?;
        own.keep = percent("keep_percent", self.keep_percent, own.keep)?;
        own.stale_after = time("stale_after", self.stale_after.as_ref(), own.stale_after)?;
        own.threshold = self.threshold.as_ref().map(ThresholdTable::to_core).transpose()?;
        let caps = &self.caps;
        own.caps.instances = caps.instances.unwrap_or(own.caps.instances);
        own.caps.vcpus = caps.vcpus.unwrap_or(own.caps.vcpus);
        own.caps.hour = amount("caps.hour_usd", caps.hour_usd, own.caps.hour)?;
        own.caps.day = amount("caps.day_usd", caps.day_usd, own.caps.day)?;
        own.caps.committed = time("caps.committed", caps.committed.as_ref(), own.caps.committed)?;
        let brakes = &self.brakes;
        own.brakes.canary = brakes.canary.unwrap_or(own.brakes.canary);
        own.brakes.never_joined = brakes.never_joined.unwrap_or(own.brakes.never_joined);
        own.brakes.join_within = time(
            "brakes.join_within",
            brakes.join_within.as_ref(),
            own.brakes.join_within,
        )?;
        own.brakes.launches = brakes.launches.unwrap_or(own.brakes.launches);
        own.brakes.photo_cost = brakes.photo_cost.unwrap_or(own.brakes.photo_cost);
        own.brakes.bill_apart = percent(
            "brakes.bill_apart_percent",
            brakes.bill_apart_percent,
            own.brakes.bill_apart,
        )?;
        let breaker = &self.breaker;
        own.breaker.taken = breaker.taken.unwrap_or(own.breaker.taken);
        own.breaker.share = percent("breaker.share_percent", breaker.share_percent, own.breaker.share)?;
        own.breaker.within = time("breaker.within", breaker.within.as_ref(), own.breaker.within)?;
        own.breaker.rest = time("breaker.rest", breaker.rest.as_ref(), own.breaker.rest)?;
        let schedules = self.schedule.iter().map(ScheduleTable::to_core);
        own.schedules = schedules.collect::<Result<_, FieldError>>()?;
        own.foresight = match self.foresight {
            None => own.foresight,
            Some(ForesightName::Off) => Foresight::Off,
            Some(ForesightName::Watch) => Foresight::Watch,
            Some(ForesightName::Act) => Foresight::Act,
        };
        own.week_zone = self.week_zone.clone().unwrap_or(own.week_zone);
        self.choice(&mut own)?;
        Ok(own)
    }
}

impl File {
    /// Copies the policy file's remaining fields into the policy `own`; the method `scaling` converts the other fields.
    /// Most of the fields here decide in which pools machines are bought.
    fn choice(&self, own: &mut BuyingPolicy) -> Result<(), FieldError> {
        own.photo_kb = self.photo_kb.unwrap_or(own.photo_kb);
        own.away_saving = percent("away_saving_percent", self.away_saving_percent, own.away_saving)?;
        let escape = |name: &EscapeName| match name {
            EscapeName::Market => Escape::Market,
            EscapeName::Zone => Escape::Zone,
            EscapeName::Type => Escape::Type,
            EscapeName::Size => Escape::Size,
            EscapeName::Region => Escape::Region,
        };
        if let Some(names) = &self.escape {
            own.escape = names.iter().map(escape).collect();
        }
        let commitment = |one: &CommitmentTable| Commitment {
            region: one.region.clone(),
            zone_id: one.zone_id.clone(),
            instance_type: one.instance_type.clone(),
            machines: one.machines,
        };
        own.commitments = self.commitment.iter().map(commitment).collect();
        own.environments = self
            .environment
            .iter()
            .map(EnvironmentTable::to_core)
            .collect::<Result<_, FieldError>>()?;
        own.environments.sort_by(|a, b| a.name.cmp(&b.name));
        own.spares = self.spares.as_ref().map(SparesTable::to_core).transpose()?;
        own.billing = self.billing.to_core(own.billing)?;
        own.allow_types.clone_from(&self.allow_types);
        own.minute = minute("minute_usd", self.minute_usd)?;
        let wait = self
            .visit_wait
            .as_ref()
            .map(|wait| time("visit_wait", Some(wait), 0));
        own.visit_wait = wait.transpose()?;
        let share = self
            .try_percent
            .map(|share| percent("try_percent", Some(share), 0));
        own.try_share = share.transpose()?;
        (own.download_mb, own.uploads_may_leave) = (self.download_mb, self.uploads_may_leave);
        Ok(())
    }
}

impl ThresholdTable {
    fn to_core(&self) -> Result<Threshold, FieldError> {
        Ok(Threshold {
            high: percent("threshold.high_percent", Some(self.high_percent), 0)?,
            high_for: time("threshold.high_for", Some(&self.high_for), 0)?,
            low: percent("threshold.low_percent", Some(self.low_percent), 0)?,
            low_for: time("threshold.low_for", Some(&self.low_for), 0)?,
            hold: time("threshold.hold", Some(&self.hold), 0)?,
        })
    }
}

mod change;
mod environment;
pub mod fields;
#[cfg(test)]
mod tests;
