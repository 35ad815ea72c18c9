//! `rebound job compare`: how the answers of two versions for the same photos differ, and what each has cost.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use rebound_api::jobs::{ResultView, is_ended};
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::limits::JOBS_AT_ONCE;
use rebound_console::output::{Align, Table};
use rebound_console::wait::named;
use rebound_core::types::MicroUsd;
use rebound_proto::input;
use rebound_proto::v1::{Job, TaskResult};
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::results::{input_name, summary};

/// How many photos with different answers are shown.
const EXAMPLES: usize = 10;

/// So many numbers of each answer are kept, to tell how far they have moved.
const NUMBERS_MAX: usize = 256;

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
    /// The task's URI and row.
    input: String,
    summary: String,
    /// Digests of the answer, and of the answer without its numbers. A failed photo has none.
    digests: Option<[[u8; 32]; 2]>,
    /// The first [`NUMBERS_MAX`] of its numbers.
    numbers: Vec<f64>,
}

impl Answer {
    fn new(input: String, result: &ResultView) -> Answer {
        let digest = |value: &Value| Sha256::digest(value.to_string()).into();
        let digests = |output: &Value| [false, true].map(|hides| digest(&canonical(output, hides)));
        let mut numbers = Vec::new();
        result
            .output
            .iter()
            .for_each(|output| add_numbers(&canonical(output, false), &mut numbers));
        Answer {
            input,
            summary: summary(result),
            digests: result.output.as_ref().map(digests),
            numbers,
        }
    }
}

fn add_numbers(value: &Value, numbers: &mut Vec<f64>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| add_numbers(item, numbers)),
        Value::Object(fields) => fields.values().for_each(|field| add_numbers(field, numbers)),
        other => numbers.extend(other.as_f64().filter(|_| numbers.len() < NUMBERS_MAX)),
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
                let input = |result: &TaskResult| input::join(&result.uri, &result.row).into_owned();
                let inputs = Vec::from_iter(page.iter().map(input));
                all.extend(
                    ResultView::all(job.id, page)
                        .iter()
                        .zip(inputs)
                        .map(|(result, input)| {
                            let label = result.version.as_ref().map(|version| format!("{name}@{version}"));
                            let label = label.or_else(|| result.output.is_some().then(|| asked.to_owned()));
                            (label, result.ms, Answer::new(input, result))
                        }),
                );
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

    /// The URI and the row of each task, in order.
    pub fn inputs(&self) -> impl Iterator<Item = &str> {
        self.photos.iter().map(|answer| answer.input.as_str())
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
    /// Over the answers that differ in numbers alone; absent if there are none.
    moved: Option<Moved>,
    examples: Vec<Example<'a>>,
}

/// How far numbers have moved. Each answer counts with its largest difference.
#[derive(Debug, PartialEq, Serialize)]
struct Moved {
    median: f64,
    most: f64,
}

fn moved<'a>(pairs: impl Iterator<Item = (&'a [f64], &'a [f64])>) -> Option<Moved> {
    let largest = |(old, new): (&[f64], &[f64])| {
        old.iter()
            .zip(new)
            .map(|(old, new)| (old - new).abs())
            .fold(0.0, f64::max)
    };
    let mut moves = Vec::from_iter(pairs.map(largest));
    moves.sort_by(f64::total_cmp);
    Some(Moved {
        most: *moves.last()?,
        median: moves[moves.len() / 2],
    })
}

#[derive(Serialize)]
struct Example<'a> {
    uri: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    row: Option<Value>,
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
    let before = BTreeMap::from_iter(old.photos.iter().map(|answer| (&answer.input, answer)));
    let pairs = new
        .photos
        .iter()
        .filter_map(|new| Some((*before.get(&new.input)?, new)));
    let mut changes = Vec::from_iter(pairs.map(|(old, new)| {
        let change = match (old.digests, new.digests) {
            (Some(_), None) => Change::Fails,
            (None, Some(_)) => Change::Succeeds,
            (Some([_, old]), Some([_, new])) if old != new => Change::Answer,
            (old, new) if old != new => Change::Scores,
            _ => Change::None,
        };
        (change, (old, new))
    }));
    changes.sort_by_key(|(change, _)| std::cmp::Reverse(*change));
    let count = |kind| changes.iter().filter(|(change, _)| *change == kind).count();
    let of_scores = changes.iter().filter(|(change, _)| *change == Change::Scores);
    let changed = changes.iter().filter(|(change, _)| *change != Change::None);
    let example = |(_, (old, new)): &(Change, (&'a Answer, &'a Answer))| {
        let (uri, row) = input::split(&new.input);
        Example {
            uri,
            row: serde_json::from_str(row).ok(),
            old: &old.summary,
            new: &new.summary,
        }
    };
    Comparison {
        old: &old.totals,
        new: &new.totals,
        photos: changes.len(),
        differ: count(Change::Scores) + count(Change::Answer),
        differ_beyond_scores: count(Change::Answer),
        fail_now: count(Change::Fails),
        succeed_now: count(Change::Succeeds),
        moved: moved(of_scores.map(|(_, (old, new))| (&*old.numbers, &*new.numbers))),
        examples: changed.take(EXAMPLES).map(example).collect(),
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
        if let Some(Moved { median, most }) = found.moved {
            let short = |number: f64| format!("{number:.2e}").parse().unwrap_or(number);
            out.line(&format!("Where only numbers differ, they have moved by {} in the median, and by {} at most.", short(median), short(most)))?;
        }
        if found.examples.is_empty() {
            return Ok(());
        }
        let mut table = Table::new(&["PHOTO", "OLD", "NEW"].map(left));
        for example in &found.examples {
            table.row([&input_name(example.uri, example.row.as_ref()), example.old, example.new]);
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
    fn each_answer_counts_with_its_largest_move() {
        let pairs: [(&[f64], &[f64]); 3] = [(&[1.0, 5.0], &[1.5, 1.0]), (&[0.0], &[0.25]), (&[2.0], &[1.0])];
        assert_eq!(
            moved(pairs.into_iter()),
            Some(Moved {
                median: 1.0,
                most: 4.0
            })
        );
        assert_eq!(moved(std::iter::empty()), None);
    }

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
