//! Corrects figures by the reviewed sample. Start with [`Estimate::new`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::census::{Tally, Weighted};
use super::mistakes::mistakes;
use super::sample::{Draw, Label, Subject};
use crate::answer::rounded;
use crate::counted::Pass;
use crate::groups::{Codes, Key};
use crate::query::{Dimension, Level, View};
use crate::{Answer, Scan, Span};

/// Fewest clear answers that give an estimate, and fewest visits that they must be from.
const ANSWERS_MIN: u64 = 20;
const VISITS_MIN: usize = 3;
/// The least part of the period that they must stand for.
const COVERAGE_MIN: f64 = 0.5;
/// A sample without an error may have missed this many, with a chance of 5 %: the rule of three.
const UNSEEN_ERRORS: f64 = 3.0;

/// How far a figure was reviewed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = ReviewStatus)]
pub enum Status {
    /// No answer is about it, or the review cannot correct it.
    #[default]
    Unchecked,
    /// It has fewer than 20 clear answers, they are from fewer than 3 visits, or `coverage` is below 0.5.
    TooFewAnswers,
    /// It has a value and an interval.
    Estimated,
}

impl Status {
    /// The name that JSON has.
    pub fn name(self) -> &'static str {
        ["unchecked", "too-few-answers", "estimated"][self as usize]
    }
}

/// What the review says about a figure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = ReviewEstimate)]
pub struct Estimate {
    /// Whether there is a value.
    pub status: Status,
    /// How many clear answers are about the figure.
    pub answers: u64,
    /// How often the answer was "cannot tell".
    pub unclear: u64,
    /// The corrected figure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// The lower end of its 90 % interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub low: Option<f64>,
    /// The upper end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub high: Option<f64>,
    /// About what part of the whole period clear answers stand for, from 0 to 1. The rest is taken to be like it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage: Option<f64>,
}

/// The 95th percentile of Student's t, by its series. It is 0.3 % too low at 2 degrees of freedom, and better above.
fn t_quantile(freedom: f64) -> f64 {
    [0.433_877, 0.983_002, 1.420_203, 1.523_769, 1.644_854]
        .into_iter()
        .fold(0.0, |sum, term| sum / freedom + term)
}

impl Estimate {
    /// Estimates a ratio of weighted sums. `term` gives what an answer adds above and below the line, if it belongs.
    ///
    /// The variance is that of the linearised ratio, with each visit as one observation.
    fn new(tally: &Tally, subject: Subject, term: impl Fn(&Weighted) -> Option<[f64; 2]>) -> Estimate {
        let (mut estimate, mut visits) = (Estimate::default(), BTreeMap::<_, [f64; 2]>::new());
        let (mut weights, mut squares) = (0.0, 0.0);
        for one in tally.answers.iter().filter(|one| one.draw.subject == subject) {
            let Some([above, below]) = term(one) else { continue };
            estimate.status = Status::TooFewAnswers;
            if one.draw.is_unclear() {
                estimate.unclear += 1;
                continue;
            }
            estimate.answers += 1;
            weights += one.weight;
            squares += one.weight * one.weight;
            let sums = visits.entry((one.draw.id.day, &one.draw.visit)).or_default();
            *sums = [sums[0] + one.weight * above, sums[1] + one.weight * below];
        }
        let [above, below] = [0, 1].map(|at: usize| visits.values().map(|sums| sums[at]).sum::<f64>());
        let coverage = rounded(tally.coverage[subject as usize].min(1.0));
        estimate.coverage = (estimate.status != Status::Unchecked).then_some(coverage);
        if estimate.answers < ANSWERS_MIN
            || visits.len() < VISITS_MIN
            || coverage < COVERAGE_MIN
            || below <= 0.0
        {
            return estimate;
        }
        let (ratio, count) = (above / below, visits.len() as f64);
        let residuals: f64 = visits
            .values()
            .map(|sums| (sums[0] - ratio * sums[1]).powi(2))
            .sum();
        let error = (residuals * count / (count - 1.0)).sqrt() / below;
        let seen = t_quantile(count - 1.0) * error;
        let unseen = UNSEEN_ERRORS * squares / (weights * weights);
        // `f64::hypot` needs glibc 2.35, which Amazon Linux 2023 lacks.
        let margin = (seen * seen + unseen * unseen).sqrt();
        let value = ratio.clamp(0.0, 1.0);
        Estimate {
            status: Status::Estimated,
            value: Some(value),
            low: Some((value - margin).max(0.0)),
            high: Some((value + margin).min(1.0)),
            ..estimate
        }
    }

    /// The estimate of `offset + factor * self`, rounded.
    fn scaled(self, offset: f64, factor: f64) -> Estimate {
        let [value, one, other] =
            [self.value, self.low, self.high].map(|end| end.map(|end| rounded(offset + factor * end)));
        let (low, high) = if factor < 0.0 { (other, one) } else { (one, other) };
        Estimate {
            value,
            low,
            high,
            ..self
        }
    }
}

/// For each figure of [`View::Accuracy`]: the label under which a facing counts, and whether the recogniser was right.
fn scores(draw: &Draw) -> [(Option<&Label>, bool); 5] {
    let (name, [product, brand]) = (draw.recognised.as_ref(), draw.hits());
    let named = name.filter(|name| !name.product.is_empty());
    [
        (name, product),
        (name, brand),
        (draw.truth(), brand),
        (named, product),
        (draw.truth(), named.is_some()),
    ]
}

impl View {
    /// True if answers can correct some of its figures.
    pub fn is_reviewed(self) -> bool {
        matches!(self, View::Share | View::Availability | View::Accuracy)
    }
}

impl Scan {
    /// Adds the answers of one of [`Scan::periods`].
    pub fn add_tally(&mut self, span: &Span, tally: Tally) {
        let (period, plan) = (self.plan.period_of(span.first), &self.plan);
        let by_category = plan.uses(Dimension::Category);
        let all = [&tally]
            .into_iter()
            .chain(tally.categories.values())
            .filter(|_| plan.view == View::Accuracy);
        let answers = all.flat_map(|part| part.answers.iter().map(move |answer| (part, answer)));
        for (part, one) in
            answers.filter(|(_, answer)| answer.draw.subject == Subject::Facing && !answer.draw.is_unclear())
        {
            for (figure, (name, is_right)) in scores(&one.draw).into_iter().enumerate() {
                let source = |name: &Label| {
                    tally
                        .categories
                        .get(&name.category)
                        .filter(|_| by_category)
                        .unwrap_or(&tally)
                };
                let Some(name) =
                    name.filter(|name| one.matches(name, &plan.filters) && std::ptr::eq(source(name), part))
                else {
                    continue;
                };
                let mut codes = Codes::default();
                for (code, by) in codes.iter_mut().zip(&plan.by) {
                    let dictionary = &mut self.dictionaries.0[*by as usize];
                    *code = dictionary.code(one.word(name, *by));
                    if *by == Dimension::Product {
                        dictionary.names.insert(*code, name.product_name.clone());
                    }
                }
                let at = self.groups.start(Key {
                    period,
                    pass: Pass::All,
                    codes,
                });
                self.groups.add(at + figure, is_right, true);
            }
        }
        self.tallies.insert(period, tally);
    }

    /// Adds what the review says.
    pub(crate) fn reviewed(&self, mut answer: Answer) -> Answer {
        let (plan, nothing) = (&self.plan, Tally::default());
        for row in answer
            .rows
            .iter_mut()
            .chain(&mut answer.changes)
            .filter(|_| !matches!(plan.view, View::Prices | View::Gaps | View::Repeated))
        {
            let mut slice = plan.filters.clone();
            slice.extend(plan.by.iter().map(|by| (*by, row.key[by.name()].clone())));
            let tally = self.tallies.get(&row.period).unwrap_or(&nothing).of(&slice);
            let accuracy = |at: usize| {
                Estimate::new(tally, Subject::Facing, |one| {
                    let (name, is_right) = scores(&one.draw)[at];
                    one.matches(name?, &slice).then_some([f64::from(is_right), 1.0])
                })
            };
            // The part of the findings with packs that is really there. The others count as right.
            let confirmed = Estimate::new(tally, Subject::Finding, |one| {
                let is_there = one.draw.truth().is_some();
                (one.draw.is_counted && one.matches(&one.draw.counted, &slice))
                    .then_some([f64::from(is_there), 1.0])
            });
            let with_packs = confirmed.value.map_or(1.0, |_| tally.with_packs(&slice));
            let found = |name: &str| row.figures.get(name).and_then(|figure| figure.count);
            // The plain availability still counts a finding that a later visit has left open. Its draws are put aside.
            let has_older = found("availability") != found("availability_at_least");
            for (name, figure) in &mut row.figures {
                let plain = figure.count.unwrap_or(0) as f64 / figure.of as f64;
                figure.review = Some(match name.as_str() {
                    "share" => self.share(tally, &slice, plain).scaled(0.0, 1.0),
                    "accuracy" => accuracy(0).scaled(0.0, 1.0),
                    "brand_accuracy" => accuracy(1).scaled(0.0, 1.0),
                    "brand_recall" => accuracy(2).scaled(0.0, 1.0),
                    "names_right" => accuracy(3).scaled(0.0, 1.0),
                    "packs_named" => accuracy(4).scaled(0.0, 1.0),
                    "availability" | "out_of_stock" if has_older => Estimate::default(),
                    "availability" | "availability_at_least" => {
                        confirmed.scaled(plain * (1.0 - with_packs), plain * with_packs)
                    }
                    "out_of_stock" | "out_of_stock_at_most" => {
                        let at_stake = (1.0 - plain) * with_packs;
                        confirmed.scaled(plain + at_stake, -at_stake)
                    }
                    // These rest on the same names, but nothing corrects them.
                    "targets_met" | "planogram" | "planogram_at_least" | "presence" | "score"
                    | "score_at_least" | "score_at_most" => Estimate::default(),
                    _ if plan.view == View::Distribution => Estimate::default(),
                    _ => continue,
                });
            }
        }
        if plan.view == View::Accuracy {
            answer.mistakes = Some(mistakes(
                self.tallies
                    .values()
                    .flat_map(|tally| &tally.of(&plan.filters).answers),
                &plan.filters,
            ));
        }
        answer
    }

    /// The difference estimator: the plain share plus the mean error, over the part that belongs on these shelves.
    fn share(&self, tally: &Tally, slice: &[(Dimension, String)], plain: f64) -> Estimate {
        let (shelves, owner): (Vec<_>, Vec<_>) = slice.iter().cloned().partition(|(by, _)| by.is_of_shelf());
        Estimate::new(tally, Subject::Facing, |one| {
            let counts = |label: &Label| {
                // The table of shares has no row for a product without a brand.
                let has_row =
                    self.level == Level::Products || label.product.is_empty() || !label.brand.is_empty();
                let is_here =
                    one.draw.is_counted && self.plan.counts(one.draw.scene) && one.matches(label, &shelves);
                [is_here && has_row && one.matches(label, &owner), is_here].map(f64::from)
            };
            let [part, whole] = counts(&one.draw.counted);
            let [true_part, true_whole] = one.draw.truth().map_or([0.0; 2], counts);
            (whole + true_whole > 0.0).then_some([plain * whole + true_part - part, true_whole])
        })
    }
}
