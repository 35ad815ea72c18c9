//! What `rebound submit` does for photos of a visit: it labels their jobs, and says what became of the visit.

use clap::Args;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_console::output::clean;
use rebound_core::limits::{LABELS_MAX, NAME_BYTES_MAX};
use rebound_core::state::visits::{
    DATE_LABEL, REP_LABEL, REPLACES_LABEL, SCENE_LABEL, STORE_LABEL, TODAY_LABEL, VISIT_LABEL, parse_date,
};
use rebound_proto::v1::{self, Label};
use rebound_shelf::report::Report;
use rebound_shelf::visit::{SceneKind, short_name};

use crate::spec::{self, ValueError};

/// The options of `rebound submit` about the visit.
#[derive(Debug, Args)]
pub struct VisitArgs {
    /// The store visit that the photos belong to: `rebound report` shows what is on its shelves. The same as --label
    /// visit=NAME
    #[arg(long, value_name = "NAME")]
    visit: Option<String>,
    /// The number of the visited store in the catalogue. The same as --label store=NUMBER
    #[arg(long, value_name = "NUMBER", requires = "visit")]
    store: Option<String>,
    /// Who visits the store [default: you]
    #[arg(long, value_name = "NAME", requires = "visit")]
    rep: Option<String>,
    /// The date in the store, such as 2026-12-28. Another date is another visit [default: today on this machine]
    #[arg(long, value_name = "DATE", value_parser = visit_date, requires = "visit")]
    date: Option<Date>,
    /// The photos replace this earlier photo of the visit: its file name or its URI
    #[arg(long, value_name = "PHOTO", requires = "visit")]
    replaces: Option<String>,
    /// What the photos show [default: the main shelf, unless they show too little of it]
    #[arg(long, value_parser = SceneKind::LABELS, requires = "visit")]
    scene: Option<String>,
}

impl VisitArgs {
    /// The labels that these options stand for.
    pub fn labels(self) -> Result<Vec<Label>, Failure> {
        let all = [
            (VISIT_LABEL, self.visit),
            (STORE_LABEL, self.store),
            (REP_LABEL, self.rep),
            (SCENE_LABEL, self.scene),
            (DATE_LABEL, self.date.map(|date| date.to_string())),
        ];
        let given = all
            .into_iter()
            .filter_map(|(key, value)| Some(label(key, &value?)));
        given.chain(self.replaces.as_deref().map(replaces)).collect()
    }
}

/// The label that an option of the same name sets.
pub fn label(key: &str, value: &str) -> Result<Label, Failure> {
    let label = spec::label(&format!("{key}={value}"));
    label.map_err(|ValueError(why)| Failure::usage(format!("--{key}: {why}")).at(format!("--{key}")))
}

/// The label of a job whose photos replace this earlier photo.
pub fn replaces(photo: &str) -> Result<Label, Failure> {
    label(REPLACES_LABEL, &short_name(photo, NAME_BYTES_MAX))
}

/// Parses a date on the command line.
pub fn date(text: &str) -> Result<Date, String> {
    parse_date(text).ok_or_else(|| "write a date such as 2026-12-28".to_owned())
}

/// Parses the date of a new visit. Tomorrow passes, because the store may be in another time zone.
pub fn visit_date(text: &str) -> Result<Date, String> {
    let (date, today) = (date(text)?, today());
    if (date - today).get_days() > 1 {
        return Err(format!("a visit cannot be in the future; today is {today}"));
    }
    Ok(date)
}

/// Today's date on this machine: in the zone that `TZ` names, or else in the system's.
pub fn today() -> Date {
    let named = std::env::var("TZ").ok().and_then(|name| {
        let name = name.trim_start_matches(':');
        TimeZone::get(name).or_else(|_| TimeZone::posix(name)).ok()
    });
    let system = || TimeZone::tzif("local", &std::fs::read("/etc/localtime").ok()?).ok();
    let zone = named.or_else(system).unwrap_or(TimeZone::UTC);
    zone.to_datetime(Timestamp::now()).date()
}

/// Gives the job of a visit today's date, if it has none and the cluster would take another from UTC.
pub fn add_local_date(labels: &mut Vec<Label>) {
    if value(labels, VISIT_LABEL).is_none()
        || value(labels, DATE_LABEL).or(value(labels, TODAY_LABEL)).is_some()
        || labels.len() >= LABELS_MAX
    {
        return;
    }
    let today = today();
    if today != TimeZone::UTC.to_datetime(Timestamp::now()).date() {
        let (key, value) = (TODAY_LABEL.to_owned(), today.to_string());
        labels.push(Label { key, value });
    }
}

fn value<'a>(labels: &'a [Label], key: &str) -> Option<&'a str> {
    let label = labels.iter().find(|label| label.key == key);
    label.map(|label| label.value.as_str())
}

/// Says what the user should know about the visit of a job that was just accepted. The job stands whatever happens
/// here, and older servers do not know the call, so errors are ignored.
pub async fn tell(ctx: &mut Context, labels: &[Label], job: u64) {
    if value(labels, VISIT_LABEL).is_none() {
        return;
    }
    let request = v1::GetVisitRequest {
        job,
        ..Default::default()
    };
    let Ok(reply) = ctx.client().visit(request).await else {
        return;
    };
    warn(ctx, &reply);
    if let (Some(name), Some(visit)) = (value(labels, REPLACES_LABEL), &reply.visit)
        && let Ok(reply) = ctx.client().report(&visit.visit, 0).await
        && let Ok(report) = serde_json::from_slice::<Report>(&reply.report)
    {
        // Once the new photo is read, the report no longer lists the old one.
        let mut photos = report.shelves.iter();
        if !photos.any(|photo| photo.is_named(name) || (photo.job == job && photo.shelf.is_some())) {
            let warning = format!("Warning: the visit has no photo {name}, so nothing is replaced.");
            ctx.out.note(&clean(&warning));
        }
    }
}

/// Warns if the catalogue lacks the visit's store, and says so if its name alone does not find it.
pub fn warn(ctx: &mut Context, reply: &v1::VisitReply) {
    let Some(visit) = &reply.visit else { return };
    if reply.unknown_store {
        let problem = match visit.store.as_str() {
            "" => "the visit names no store".to_owned(),
            store => format!("store {store} is unknown: it is not in the catalogue"),
        };
        let warning =
            format!("Warning: {problem}. Only rules for all stores are checked, and there is no score.");
        ctx.out.note(&clean(&warning));
    }
    if visit.visit != visit.name {
        ctx.out.note(&clean(&format!(
            "Name this visit {} in other commands.",
            visit.visit
        )));
    }
}
