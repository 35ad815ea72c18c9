//! Text and JSON that several commands share: a capacity pool, the reason for a launch, what a policy would have done,
//! and what a recogniser found.

use std::borrow::Cow;
use std::io;

use percent_encoding::percent_decode_str;
use rebound_core::leader;
use rebound_core::policy::Mode;
use rebound_proto::v1::{LaunchReason, Market, Pool, ScaleStatusReply, ScalingMode, TrialTally, WouldHave};
use serde::Serialize;
use serde_json::Value;

use crate::output::{Align, Out, Table, clean, counted, duration, time, time_opt, to_the_second};

/// A capacity pool as text, such as `m4.10xlarge@use1-az4/spot`, cleaned of control characters.
pub fn pool_text(pool: &Pool) -> String {
    let market = match pool.market() {
        Market::Spot => "spot",
        Market::OnDemand => "on-demand",
        Market::Unspecified => "none",
    };
    clean(&format!("{}@{}/{market}", pool.instance_type, pool.zone_id)).to_string()
}

/// The numbers that explain a launch of machines, for display.
#[derive(Serialize)]
pub struct ReasonView {
    photos: u64,
    missing: u64,
    due: String,
    ready_in_us: u64,
    wanted: u32,
    have: u32,
    capped: String,
    /// How many more machines of the launched kind were needed, but not bought because of the cap named in `capped`.
    left_out: u32,
    left_out_usd_per_hour: f64,
    ahead: String,
    usd_per_thousand: f64,
    instead_of: Option<String>,
    instead_of_usd_per_thousand: Option<f64>,
    not_chosen: String,
    escape: String,
    committed: bool,
}

/// Converts a launch's reason for display.
pub fn reason(because: &LaunchReason) -> ReasonView {
    let usd = |micro: u64| micro as f64 / 1e6;
    let instead = because.instead_of.as_ref();
    ReasonView {
        photos: because.photos,
        missing: because.missing,
        due: time(because.due_us),
        ready_in_us: because.ready_in_us,
        wanted: because.machines,
        have: because.have,
        capped: clean(&because.capped).to_string(),
        left_out: because.left_out,
        left_out_usd_per_hour: usd(because.left_out_micro_usd),
        ahead: clean(&because.ahead).to_string(),
        usd_per_thousand: usd(because.chosen_micro_usd),
        instead_of: instead.map(pool_text),
        instead_of_usd_per_thousand: instead.map(|_| usd(because.instead_of_micro_usd)),
        not_chosen: clean(&because.not_chosen).to_string(),
        escape: clean(&because.escape).to_string(),
        committed: because.committed,
    }
}

/// A clause that says why a launch chose its pool; empty if cost alone decided. If the best pool was not available,
/// `escape` names what differs in the chosen pool, such as `zone`. `committed` is true if the chosen pool's machines
/// are already paid for.
fn how(escape: &str, committed: bool) -> String {
    match (escape, committed) {
        (_, true) => "; paid for already".to_string(),
        ("", _) => String::new(),
        (escape, _) => format!("; the best pool was not available, so another {escape} was used"),
    }
}

/// Explains a launch to people: the numbers of [`ReasonView`], in sentences.
pub fn reason_lines(one: &ReasonView) -> Vec<String> {
    if !one.ahead.is_empty() {
        return vec![format!(
            "  for expected work: {}; {} needed, {} running or starting",
            one.ahead,
            counted(u64::from(one.wanted), "more machine"),
            one.have
        )];
    }
    let capped = match (one.capped.is_empty(), one.left_out) {
        (true, _) => String::new(),
        (false, 0) => format!("; stopped by {}", one.capped),
        (false, left_out) => format!(
            "; {} left out {}, for ${:.4} an hour",
            one.capped,
            counted(u64::from(left_out), "machine"),
            one.left_out_usd_per_hour
        ),
    };
    let instead = one.instead_of.as_ref().map_or_else(String::new, |pool| {
        let total = one.instead_of_usd_per_thousand.unwrap_or_default();
        format!("; not {pool} at ${total:.4}: {}", one.not_chosen)
    });
    let instead = format!("{}{instead}", how(&one.escape, one.committed));
    let due = to_the_second(&one.due);
    let photos = counted(one.photos, "photo");
    // If no photo would miss its deadline, the machines were bought because the time that they save is worth their
    // cost.
    let why = match one.missing {
        0 => format!("{photos} would be done in time; with more machines it takes until {due}"),
        missing => format!("{missing} of {photos} would miss the deadline {due}"),
    };
    vec![
        format!(
            "  {why}; a new machine takes {} to be ready; {} needed, {} running or starting{capped}",
            duration(one.ready_in_us),
            counted(u64::from(one.wanted), "more machine"),
            one.have,
        ),
        format!("  ${:.4} for a thousand photos{instead}", one.usd_per_thousand),
    ]
}

/// Totals of what a policy in mode `observe`, which buys nothing, would have done in mode `act`.
#[derive(Debug, Serialize)]
pub struct WouldView {
    /// When the leader began to count what the observing policy would have done; none if it has not begun.
    since: Option<String>,
    looks: u64,
    machines: u64,
    on_demand: u64,
    usd_per_hour: f64,
    let_go: u64,
}

impl WouldView {
    /// Converts the server's totals for display.
    pub fn of(wire: &WouldHave) -> WouldView {
        let asked = wire.asked.unwrap_or_default();
        WouldView {
            since: time_opt(wire.counted_from_us),
            looks: wire.looks,
            machines: asked.machines,
            on_demand: asked.on_demand,
            usd_per_hour: asked.an_hour_micro_usd as f64 / 1e6,
            let_go: asked.let_go,
        }
    }

    /// The totals as one line for people.
    pub fn words(&self) -> String {
        let Some(since) = &self.since else {
            return "nothing yet: the policy observes, and has not looked at machines".to_owned();
        };
        format!(
            "launched {} since {}, {} of them on demand, for ${:.4} an hour in total, and released {}",
            counted(self.machines, "machine"),
            to_the_second(since),
            self.on_demand,
            self.usd_per_hour,
            self.let_go
        )
    }
}

/// Totals of a policy, for display: how many machines it asked for, what these cost an hour, and how many it released.
#[derive(Serialize)]
pub struct Tally {
    machines: u64,
    on_demand: u64,
    usd_per_hour: f64,
    let_go: u64,
}

impl From<&leader::Tally> for Tally {
    fn from(own: &leader::Tally) -> Tally {
        Tally {
            machines: own.machines,
            on_demand: own.on_demand,
            usd_per_hour: own.an_hour as f64 / 1e6,
            let_go: own.let_go,
        }
    }
}

/// Prints the totals of the policy in force (`live`) beside those of another policy (`trial`). `name` is the heading of
/// the other policy's column.
pub fn side_by_side(out: &mut Out, name: &'static str, live: &Tally, trial: &Tally) -> io::Result<()> {
    let columns = [
        ("", Align::Left),
        ("IN FORCE", Align::Right),
        (name, Align::Right),
    ];
    let mut table = Table::new(&columns);
    let mut row = |name: &str, of: fn(&Tally) -> String| {
        table.row([name.to_owned(), of(live), of(trial)]);
    };
    row("machines asked for", |one| one.machines.to_string());
    row("on demand", |one| one.on_demand.to_string());
    row("$ an hour", |one| format!("{:.4}", one.usd_per_hour));
    row("machines let go", |one| one.let_go.to_string());
    out.table(&mut table)
}

impl Tally {
    /// Converts the server's totals for display. All are 0 if the server sent none.
    pub fn of(wire: Option<&TrialTally>) -> Tally {
        let wire = wire.copied().unwrap_or_default();
        Tally {
            machines: wire.machines,
            on_demand: wire.on_demand,
            usd_per_hour: wire.an_hour_micro_usd as f64 / 1e6,
            let_go: wire.let_go,
        }
    }
}

/// The mode of the policy in force.
pub fn mode(now: &ScaleStatusReply) -> Mode {
    match now.policy.as_ref().map(|policy| policy.mode()) {
        Some(ScalingMode::Act) => Mode::Act,
        Some(ScalingMode::Observe) => Mode::Observe,
        _ => Mode::Off,
    }
}

/// The name of the mode of the policy in force.
pub fn mode_name(reply: &ScaleStatusReply) -> &'static str {
    match mode(reply) {
        Mode::Act => "act",
        Mode::Observe => "observe",
        Mode::Off => "off",
    }
}

/// The URI of a photo for people: a file's plain path, or any other URI unchanged.
pub fn photo(uri: &str) -> Cow<'_, str> {
    match uri.strip_prefix("file://") {
        Some(path) => percent_decode_str(path)
            .decode_utf8()
            .unwrap_or(Cow::Borrowed(uri)),
        None => Cow::Borrowed(uri),
    }
}

/// The name of a photo's file, from its URI: `käse.jpg` for `file:///shelves/k%C3%A4se.jpg`.
pub fn photo_name(uri: &str) -> Cow<'_, str> {
    let name = uri.rsplit('/').next().unwrap_or(uri);
    percent_decode_str(name)
        .decode_utf8()
        .unwrap_or(Cow::Borrowed(name))
}

/// The most likely label and its probability, if the recogniser's output is of the kind `labels`.
pub fn top_label(output: &Value) -> Option<(&str, f64)> {
    if output.get("kind")? != "labels" {
        return None;
    }
    let top = output.get("top")?.get(0)?;
    Some((
        top.get("label")?.as_str()?,
        top.get("p").and_then(Value::as_f64).unwrap_or_default(),
    ))
}

/// The words and the recogniser's confidence in each, if its output is of the kind `words`. The output of a detector
/// has another kind, even if it includes words.
pub fn words(output: &Value) -> Option<impl Iterator<Item = (&str, f64)>> {
    if output.get("kind")? != "words" {
        return None;
    }
    let words = output.get("words")?.as_array()?;
    Some(words.iter().filter_map(|word| {
        let text = word.get("text")?.as_str()?;
        Some((
            text,
            word.get("confidence").and_then(Value::as_f64).unwrap_or_default(),
        ))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_launch_says_whether_photos_would_be_late() {
        let line = |missing| {
            let because = LaunchReason {
                photos: 500,
                missing,
                ..LaunchReason::default()
            };
            reason_lines(&reason(&because)).remove(0)
        };
        assert!(line(300).contains("300 of 500 photos would miss the deadline"));
        assert!(line(0).contains("500 photos would be done in time"));
    }

    #[test]
    fn photos_have_the_names_of_their_files() {
        let uri = "file:///shop%201/k%C3%A4se.jpg";
        assert_eq!(
            (&*photo(uri), &*photo_name(uri)),
            ("/shop 1/käse.jpg", "käse.jpg")
        );
        let uri = "https://photos.example/a%20b.jpg";
        assert_eq!((&*photo(uri), &*photo_name(uri)), (uri, "a b.jpg"));
        assert_eq!(photo_name("s3://b/%ff.jpg"), "%ff.jpg", "it is not UTF-8");
    }
}
