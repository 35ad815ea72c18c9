//! `rebound job compare`: how the answers of two versions for the same photos differ, and what each has cost.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use rebound_api::jobs::{ResultView, is_ended};
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::limits::JOBS_AT_ONCE;
use rebound_console::output::{Align, Table};
use rebound_console::shown::photo_name;
use rebound_console::wait::named;
use rebound_core::types::MicroUsd;
use rebound_proto::v1::Job;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::results::summary;

/// How many photos with different answers are shown.
const EXAMPLES: usize = 10;

/// Runs `rebound job compare`.
pub async fn run(ctx: &mut Context, old: u64, new: u64) -> Result<Exit, Failure> {
    let client = ctx.client();
    let answers = async |job| Answers::of(&client, &[ended(&client, job).await?]).await;
    let (old, new) = tokio::try_join!(answers(old), answers(new))?;
    print(ctx, &old, &new)?;
    Ok(Exit::Ok)
}

/// The job, if it has ended.
pub async fn ended(client: &Client, id: u64) -> Result<Job, Failure> {
    let job = Some(client.get(id).await?).filter(|job| is_ended(job.state()));
    job.ok_or_else(|| {
        Failure::failed(format!(
            "job {id} has not ended; `rebound job wait {id}` waits for that"
        ))
    })
}

/// As much of the results of some jobs as a comparison needs.
pub struct Answers {
    totals: Totals,
    photos: Vec<Answer>,
}

#[derive(Clone, Serialize)]
struct Totals {
    jobs: Vec<u64>,
    /// As `NAME@PREFIX`, where the version is known.
    recognisers: BTreeSet<String>,
    succeeded: u64,
    failed: u64,
    /// The mean time of a photo on its worker.
    ms_a_photo: Option<u64>,
    /// What the jobs have cost on bought machines.
    usd: f64,
    usd_a_thousand: Option<f64>,
}

struct Answer {
    uri: String,
    summary: String,
    /// Digests of the answer, and of the answer without its numbers. A failed photo has none.
    digests: Option<[[u8; 32]; 2]>,
}

impl Answer {
    fn new(result: ResultView) -> Answer {
        let digest = |value: &Value| Sha256::digest(value.to_string()).into();
        let digests = |output: &Value| [false, true].map(|hides| digest(&canonical(output, hides)));
        Answer {
            summary: summary(&result),
            digests: result.output.as_ref().map(digests),
            uri: result.uri,
        }
    }
}

/// The value with sorted keys, and without its scores and boxes if `hides` is set. New weights change all of those.
fn canonical(value: &Value, hides: bool) -> Value {
    match value {
        Value::Number(number) if hides && number.is_f64() => Value::Null,
        Value::Array(items) if hides && items.iter().all(Value::is_number) => items.len().into(),
        Value::Array(items) => items.iter().map(|item| canonical(item, hides)).collect(),
        Value::Object(fields) => {
            let sorted =
                BTreeMap::from_iter(fields.iter().map(|(key, field)| (key, canonical(field, hides))));
            sorted.into_iter().collect()
        }
        other => other.clone(),
    }
}

impl Answers {
    /// Reads the results of ended jobs.
    pub async fn of(client: &Client, jobs: &[Job]) -> Result<Answers, Failure> {
        let (mut recognisers, mut photos, mut times) = (BTreeSet::new(), Vec::new(), Vec::new());
        let read = async |job: &Job| {
            let asked = job.spec.as_ref().map_or("", |spec| &spec.recogniser);
            let name = asked.split('@').next().unwrap_or(asked);
            let (mut pages, mut all) = (client.all_results(job.id, 0), Vec::new());
            while let Some(page) = pages.next().await? {
                all.extend(ResultView::all(job.id, page).into_iter().map(|result| {
                    let label = result.version.as_ref().map(|version| format!("{name}@{version}"));
                    let label = label.or_else(|| result.output.is_some().then(|| asked.to_owned()));
                    (label, result.ms, Answer::new(result))
                }));
            }
            Ok::<_, Failure>(all)
        };
        let mut all = stream::iter(jobs).map(read).buffered(JOBS_AT_ONCE);
        while let Some(of_job) = all.next().await {
            for (label, ms, answer) in of_job? {
                recognisers.extend(label);
                times.extend(ms);
                photos.push(answer);
            }
        }
        let sum = |part: fn(&Job) -> u64| jobs.iter().map(part).sum::<u64>();
        let usd = MicroUsd(sum(|job| job.cost_micro_usd)).dollars();
        let totals = Totals {
            jobs: jobs.iter().map(|job| job.id).collect(),
            recognisers,
            succeeded: sum(|job| job.succeeded),
            failed: sum(|job| job.failed),
            ms_a_photo: times.iter().sum::<u64>().checked_div(times.len() as u64),
            usd,
            usd_a_thousand: (usd > 0.0 && !photos.is_empty()).then(|| 1000.0 * usd / photos.len() as f64),
        };
        Ok(Answers { totals, photos })
    }

    /// The URIs of the photos, in order.
    pub fn uris(&self) -> impl Iterator<Item = &str> {
        self.photos.iter().map(|answer| answer.uri.as_str())
    }
}

#[derive(Serialize)]
struct Comparison<'a> {
    old: &'a Totals,
    new: &'a Totals,
    /// The photos that both have. The next four numbers are parts of it.
    photos: usize,
    /// Both have answered, and not the same.
    differ: usize,
    /// The part of `differ` that stays without fractions and lists of numbers.
    differ_beyond_scores: usize,
    fail_now: usize,
    succeed_now: usize,
    examples: Vec<Example<'a>>,
}

#[derive(Serialize)]
struct Example<'a> {
    uri: &'a str,
    old: &'a str,
    new: &'a str,
}

/// How the answers for one photo differ, the gravest last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    None,
    Scores,
    Succeeds,
    Answer,
    Fails,
}

fn compare<'a>(old: &'a Answers, new: &'a Answers) -> Comparison<'a> {
    let before = BTreeMap::from_iter(old.photos.iter().map(|answer| (&answer.uri, answer)));
    let pairs = new
        .photos
        .iter()
        .filter_map(|new| Some((*before.get(&new.uri)?, new)));
    let mut changes = Vec::from_iter(pairs.map(|(old, new)| {
        let change = match (old.digests, new.digests) {
            (Some(_), None) => Change::Fails,
            (None, Some(_)) => Change::Succeeds,
            (Some([_, old]), Some([_, new])) if old != new => Change::Answer,
            (old, new) if old != new => Change::Scores,
            _ => Change::None,
        };
        let (uri, old, new) = (&*new.uri, &*old.summary, &*new.summary);
        (change, Example { uri, old, new })
    }));
    changes.sort_by_key(|(change, _)| std::cmp::Reverse(*change));
    let count = |kind| changes.iter().filter(|(change, _)| *change == kind).count();
    Comparison {
        old: &old.totals,
        new: &new.totals,
        photos: changes.len(),
        differ: count(Change::Scores) + count(Change::Answer),
        differ_beyond_scores: count(Change::Answer),
        fail_now: count(Change::Fails),
        succeed_now: count(Change::Succeeds),
        examples: (changes.into_iter().take(EXAMPLES))
            .filter_map(|(change, example)| (change != Change::None).then_some(example))
            .collect(),
    }
}

/// Prints how the new answers differ from the old ones.
pub fn print(ctx: &mut Context, old: &Answers, new: &Answers) -> Result<(), Failure> {
    ctx.out.one(&compare(old, new), |out, found| {
        let left = |name| (name, Align::Left);
        let right = ["SUCCEEDED", "FAILED", "MS A PHOTO", "USD", "USD A THOUSAND"].map(|name| (name, Align::Right));
        let mut table = Table::new(&[&["JOB", "RECOGNISER"].map(left)[..], &right].concat());
        for totals in [found.old, found.new] {
            table.row([
                &named(&totals.jobs),
                &Vec::from_iter(totals.recognisers.iter().cloned()).join(" "),
                &totals.succeeded.to_string(),
                &totals.failed.to_string(),
                &totals.ms_a_photo.map_or("-".into(), |ms| ms.to_string()),
                &format!("{:.4}", totals.usd),
                &totals.usd_a_thousand.map_or("-".into(), |usd| format!("{usd:.4}")),
            ].map(String::as_str));
        }
        out.table(&mut table)?;
        out.line(&format!(
            "\n{} of {} answers differ, {} of them in more than scores and boxes. {} fail now, and {} succeed now.",
            found.differ, found.photos, found.differ_beyond_scores, found.fail_now, found.succeed_now
        ))?;
        if found.examples.is_empty() {
            return Ok(());
        }
        let mut table = Table::new(&["PHOTO", "OLD", "NEW"].map(left));
        for example in &found.examples {
            table.row([&*photo_name(example.uri), example.old, example.new]);
        }
        out.line("")?;
        out.table(&mut table)
    })?;
    if old.totals.usd == 0.0 || new.totals.usd == 0.0 {
        ctx.out
            .note("Only time on machines that the cluster has bought counts as cost.");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn other_scores_and_boxes_are_told_from_other_labels_and_counts() {
        let old = json!({"packs": 3, "top": [{"label": "milk", "p": 0.9, "box": [1, 2, 3, 4]}]});
        let same = |new: Value| [false, true].map(|hides| canonical(&old, hides) == canonical(&new, hides));
        let with = |packs, label, p, x| json!({"top": [{"box": [x, 2, 3, 4], "p": p, "label": label}], "packs": packs});
        assert_eq!(same(with(3, "milk", 0.9, 1)), [true, true]);
        assert_eq!(same(with(3, "milk", 0.8, 0)), [false, true]);
        assert_eq!(same(with(3, "juice", 0.9, 1)), [false, false]);
        assert_eq!(same(with(4, "milk", 0.9, 1)), [false, false]);
    }
}
