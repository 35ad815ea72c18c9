//! `rebound photos score-visits`: compares reports with the truth of rendered visits. Start with [`VisitScore::add`].

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use rebound_shelf::report::{FORMAT, Report, ShareKind, Task};
use serde::Serialize;

use super::truth::{VISIT_FORMAT, VisitTruth};

/// Compare reports with the truth of the visits that they are about.
#[derive(Clone, Debug, clap::Args)]
pub struct ScoreArgs {
    /// The reports as JSON, one after the other; - reads them from stdin
    #[arg(value_name = "REPORTS")]
    pub reports: PathBuf,
    /// The folder with the rendered visits
    #[arg(long, value_name = "DIR")]
    pub truth: PathBuf,
}

/// A brand's reported share of facings counts as close to the truth if it is off by at most this many percentage
/// points. In a category with fewer than 50 facings, one miscounted facing already exceeds this.
const POINTS_CLOSE: f64 = 2.0;

/// The score over all reports.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct VisitScore {
    pub visits: u64,
    /// The score for each kind of action, such as `refill`.
    pub actions: BTreeMap<&'static str, MatchCounts>,
    pub all_actions: MatchCounts,
    pub questions: Questions,
    pub shares: ShareError,
    pub positions: Positions,
    /// The actions that reports lack, and the reported actions that are not in the truth.
    pub mistakes: Vec<Mistake>,
}

/// Counts of expected, reported and correct actions or boxes, with precision and recall.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct MatchCounts {
    /// How many the truth has.
    pub expected: u64,
    /// How many the reports have.
    pub reported: u64,
    /// How many both have.
    pub right: u64,
    /// The fraction of the reported ones that are correct, 0 to 1; `None` if none was reported.
    pub precision: Option<f64>,
    /// The fraction of the expected ones that were reported, 0 to 1; `None` if none was expected.
    pub recall: Option<f64>,
}

/// The reports' questions "Is this product here?".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Questions {
    /// Questions about products that the rep should refill or place. Each counts as that action, reported and right.
    pub missing: u64,
    /// Questions about products that are on the photos. They claim nothing, so they do not count as actions.
    pub present: u64,
    /// Questions about products whose shelves no photo shows. They do not count as actions either.
    pub elsewhere: u64,
}

/// The error of the reported shares, in percentage points. A share is a brand's part of the facings of its category.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct ShareError {
    /// How many shares were compared.
    pub compared: u64,
    /// How many of the compared shares are off by at most [`POINTS_CLOSE`].
    pub within_2_points: u64,
    /// How many shares are off by more than 2 percentage points, but are marked as uncertain in their report.
    pub called_uncertain: u64,
    pub mean: f64,
    pub largest: f64,
    #[serde(skip)]
    sum: f64,
}

/// How accurately the reports count the facings that stand in their planogram position. Reports give only one count for
/// each shelf, so mistakes on one shelf may cancel out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Positions {
    pub planned: u64,
    pub right: u64,
    /// `right / planned`, 0 to 1; `None`: nothing was planned.
    pub share: Option<f64>,
}

/// A wrong or missing action.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mistake {
    pub visit: String,
    /// True if the report lacks an expected action, false if the report has an unexpected one.
    pub missing: bool,
    #[serde(flatten)]
    pub task: Task,
    pub sku: String,
    pub name: String,
}

/// Why no score could be computed.
#[derive(Debug, thiserror::Error)]
pub enum ScoreError {
    #[error("{path} cannot be read: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{path}: report {number} is invalid: {source}; give reports as JSON, one after the other")]
    NoReport {
        path: PathBuf,
        number: usize,
        source: serde_json::Error,
    },
    #[error("{path}: report {number} has format {format}, this program knows {FORMAT}; make the report anew")]
    ReportFormat {
        path: PathBuf,
        number: usize,
        format: u32,
    },
    #[error("{0} holds no report; give reports as JSON, one after the other")]
    Empty(PathBuf),
    #[error("{path} is not a ground truth of a visit: {source}; render the visits anew")]
    BadTruth {
        path: PathBuf,
        source: serde_json::Error,
    },
    #[error("{path} has format {format}, this program knows {VISIT_FORMAT}; render the visits anew")]
    TruthFormat { path: PathBuf, format: u32 },
    #[error(
        "{folder} has no visit to store {store:?}; give the folder that the visits were rendered into as --truth"
    )]
    NoTruth { folder: PathBuf, store: String },
}

/// Runs `rebound photos score-visits`.
pub fn run(args: &ScoreArgs) -> Result<VisitScore, ScoreError> {
    let reports = if args.reports == Path::new("-") {
        reports(io::stdin().lock(), &args.reports)
    } else {
        reports(BufReader::new(open(&args.reports)?), &args.reports)
    }?;
    let truths = truths(&args.truth)?;
    let mut score = VisitScore::default();
    for (store, report) in reports {
        let truth = truths.get(&store).ok_or_else(|| ScoreError::NoTruth {
            folder: args.truth.clone(),
            store,
        })?;
        score.add(truth, &report);
    }
    Ok(score)
}

/// Reads the reports, by store. If a store has several, the report with the highest revision counts.
fn reports(json: impl Read, path: &Path) -> Result<BTreeMap<String, Report>, ScoreError> {
    let mut reports: BTreeMap<String, Report> = BTreeMap::new();
    let stream = serde_json::Deserializer::from_reader(json).into_iter::<Report>();
    for (number, report) in (1..).zip(stream) {
        let path = || path.to_owned();
        let report = report.map_err(|source| ScoreError::NoReport {
            path: path(),
            number,
            source,
        })?;
        if report.format != FORMAT {
            return Err(ScoreError::ReportFormat {
                path: path(),
                number,
                format: report.format,
            });
        }
        let latest = reports.get(&report.store.store).map(|other| other.revision);
        if latest.is_none_or(|latest| latest <= report.revision) {
            reports.insert(report.store.store.clone(), report);
        }
    }
    if reports.is_empty() {
        Err(ScoreError::Empty(path.to_owned()))
    } else {
        Ok(reports)
    }
}

/// Reads the `truth.json` in each subfolder of `folder`, by store.
fn truths(folder: &Path) -> Result<BTreeMap<String, VisitTruth>, ScoreError> {
    let unread = |source| ScoreError::Read {
        path: folder.to_owned(),
        source,
    };
    let mut truths = BTreeMap::new();
    for entry in std::fs::read_dir(folder).map_err(unread)? {
        let path = entry.map_err(unread)?.path().join("truth.json");
        if !path.is_file() {
            continue;
        }
        let truth = serde_json::from_reader(BufReader::new(open(&path)?));
        let truth: VisitTruth = truth.map_err(|source| ScoreError::BadTruth {
            path: path.clone(),
            source,
        })?;
        if truth.format != VISIT_FORMAT {
            return Err(ScoreError::TruthFormat {
                path,
                format: truth.format,
            });
        }
        truths.insert(truth.store.clone(), truth);
    }
    Ok(truths)
}

fn open(path: &Path) -> Result<File, ScoreError> {
    File::open(path).map_err(|source| ScoreError::Read {
        path: path.to_owned(),
        source,
    })
}

impl VisitScore {
    /// Adds the report of one visit.
    pub fn add(&mut self, truth: &VisitTruth, report: &Report) {
        self.visits += 1;
        self.add_actions(truth, report);
        self.shares.add(truth, report);
        self.positions.add(truth, report);
    }

    fn add_actions(&mut self, truth: &VisitTruth, report: &Report) {
        let mut expected: Vec<_> = truth.actions.iter().collect();
        let mut mistake = |missing, task: &Task, sku: &str, name: &str| {
            self.mistakes.push(Mistake {
                visit: truth.visit.clone(),
                missing,
                task: task.clone(),
                sku: sku.to_owned(),
                name: name.to_owned(),
            });
        };
        let mut counts: Vec<(&'static str, [u64; 3])> = Vec::new();
        for action in &report.actions {
            let is_same = |other: &&super::truth::Action| {
                other.sku == action.sku && is_same_action(&other.task, &action.task)
            };
            let found = expected.iter().position(is_same);
            match found {
                Some(at) => _ = expected.swap_remove(at),
                None => mistake(false, &action.task, &action.sku, &action.name),
            }
            counts.push((kind(&action.task), [0, 1, u64::from(found.is_some())]));
        }
        for question in &report.questions {
            let is_missing = |action: &&super::truth::Action| {
                action.sku == question.sku && matches!(action.task, Task::Refill | Task::Place)
            };
            if let Some(at) = expected.iter().position(is_missing) {
                self.questions.missing += 1;
                counts.push((kind(&expected.swap_remove(at).task), [0, 1, 1]));
            } else if truth.facings.iter().any(|facing| facing.sku == question.sku) {
                self.questions.present += 1;
            } else {
                self.questions.elsewhere += 1;
            }
        }
        for action in expected {
            mistake(true, &action.task, &action.sku, &action.name);
        }
        counts.extend(truth.actions.iter().map(|action| (kind(&action.task), [1, 0, 0])));
        for (kind, count) in counts {
            self.actions.entry(kind).or_default().add(count);
            self.all_actions.add(count);
        }
    }
}

/// The name of an action's kind, as in the report's JSON.
pub fn kind(task: &Task) -> &'static str {
    match task {
        Task::Refill => "refill",
        Task::Place => "place",
        Task::MoreFacings { .. } => "more-facings",
        Task::Move { .. } => "move",
        Task::CorrectPrice { .. } => "correct-price",
    }
}

/// True if both tasks ask the rep to do the same. Ignores what the tasks say was found on the shelf, such as the wrong
/// price.
fn is_same_action(one: &Task, other: &Task) -> bool {
    match (one, other) {
        (Task::MoreFacings { want: one, .. }, Task::MoreFacings { want: other, .. }) => one == other,
        (Task::CorrectPrice { agreed: one, .. }, Task::CorrectPrice { agreed: other, .. }) => one == other,
        _ => one == other,
    }
}

impl MatchCounts {
    pub(crate) fn add(&mut self, [expected, reported, right]: [u64; 3]) {
        self.expected += expected;
        self.reported += reported;
        self.right += right;
        self.precision = part(self.right, self.reported);
        self.recall = part(self.right, self.expected);
    }
}

impl ShareError {
    fn add(&mut self, truth: &VisitTruth, report: &Report) {
        let points = |facings: u32, of: u32| 100.0 * f64::from(facings) / f64::from(of.max(1));
        let truth: BTreeMap<_, _> = truth
            .shares
            .iter()
            .map(|share| ((&*share.category, &*share.brand), points(share.facings, share.of)))
            .collect();
        let reported: BTreeMap<_, _> = report
            .shares
            .iter()
            .filter(|share| share.kind == ShareKind::Brand && share.facings.count > 0)
            .map(|share| {
                (
                    (&*share.category, &*share.name),
                    points(share.facings.count, share.facings.of),
                )
            })
            .collect();
        let uncertain = report.shares.iter().filter(|share| share.uncertain);
        let uncertain: BTreeSet<&str> = uncertain.map(|share| &*share.category).collect();
        let brands: BTreeSet<_> = truth.keys().chain(reported.keys()).collect();
        for brand in brands {
            let [truth, reported] =
                [&truth, &reported].map(|shares| shares.get(brand).copied().unwrap_or(0.0));
            let off = (truth - reported).abs();
            self.compared += 1;
            // Allow for floating-point rounding: an error of exactly 2 points may come out slightly larger.
            let is_close = off < POINTS_CLOSE + 1e-9;
            self.within_2_points += u64::from(is_close);
            self.called_uncertain += u64::from(!is_close && uncertain.contains(brand.0));
            self.sum += off;
            self.mean = self.sum / self.compared as f64;
            self.largest = self.largest.max(off);
        }
    }
}

impl Positions {
    fn add(&mut self, truth: &VisitTruth, report: &Report) {
        let mut reported = BTreeMap::new();
        for check in &report.planograms {
            for shelf in &check.shelves {
                reported.insert(
                    (&*check.planogram, shelf.bay, shelf.shelf),
                    shelf.right_position.count,
                );
            }
        }
        for shelf in &truth.positions {
            // If the report leaves a shelf out, all planned facings of that shelf count as wrong.
            let count = reported.get(&(&*shelf.planogram, shelf.bay, shelf.shelf));
            let wrong = count.map_or(shelf.planned, |count| {
                count.abs_diff(shelf.right).min(shelf.planned)
            });
            self.planned += u64::from(shelf.planned);
            self.right += u64::from(shelf.planned - wrong);
        }
        self.share = part(self.right, self.planned);
    }
}

fn part(some: u64, all: u64) -> Option<f64> {
    (all > 0).then(|| some as f64 / all as f64)
}

#[cfg(test)]
mod tests;
