//! The working day that an estimate simulates. Start with [`Day`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clap::ValueEnum as _;
use rebound_console::exit::Failure;
use rebound_console::output::{exact_duration, parse_duration};
use rebound_core::limits::VISIT_DEADLINE;
use rebound_core::policy::{BuyingPolicy, HOUR};
use rebound_core::types::{MicroUsd, SECOND, Time, micros};
use rebound_dev::command::market::{photo, plain_scenario};
use rebound_pricer::bill;
use rebound_pricer::catalogue::{Arch, Catalogue, Kind};
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_sim::baseline::Baseline;
use rebound_sim::play::generated::begins;
use rebound_sim::play::listed::listed;
use rebound_sim::play::{Era, Outcome, Work};

use super::EstimateArgs;
use super::load::{Load, VISIT};
use crate::case::outcome;
use crate::{Policy, in_parallel, policies, tune};

const MINUTE: u64 = 60 * SECOND;
/// Of each size, only this many types are played. All are equally fast here, so dearer ones would only slow the run.
const TYPES_EACH: usize = 3;
/// Lambda's limits: its longest call in seconds, and its most memory in MiB.
const LAMBDA_MAX: (f64, u32) = (900.0, 10_240);

/// A region, an instance type, and the percent that spot saves.
type Saving = (String, String, u64);

/// The part of a working day that is played.
pub struct Day<'a> {
    args: &'a EstimateArgs,
    pub load: Load,
    /// The mean time of a photo.
    pub photo_seconds: f64,
    pub on_demand: OnDemand,
    savings: Vec<Saving>,
    work: Work,
    /// The wait or deadline that was asked for, in µs.
    wait: u64,
}

/// One way to run the workers.
pub struct Alternative {
    pub name: String,
    pub policy: Policy,
    deadline: u64,
}

impl Alternative {
    /// A policy that `--beside` names. It gets the caps of `default`.
    fn beside(name: &str, deadline: u64) -> Result<Alternative, Failure> {
        let both = policies(&["default".to_owned(), name.to_owned()]);
        let policy = both.map_err(|failure| failure.at("--beside"))?.swap_remove(1);
        let (buying, baseline) = (&policy.buying, policy.baseline.as_ref());
        let keeps_machines = buying.spares.is_some()
            || buying.schedules.iter().any(|schedule| schedule.at_least > 0)
            || baseline.is_some_and(Baseline::keeps_machines);
        let is_model = baseline.is_some_and(Baseline::is_foreign);
        let alternative = Alternative {
            name: format!("{}{name}", if is_model { "a model of " } else { "" }),
            policy,
            deadline,
        };
        if keeps_machines && !alternative.runs_all_month() {
            let why = format!(
                "{name} keeps machines while no photos come, but an estimate plays only working hours; play whole days with `rebound sim compare`"
            );
            return Err(Failure::usage(why).at("--beside"));
        }
        Ok(alternative)
    }

    /// True if the same machines run day and night.
    pub fn runs_all_month(&self) -> bool {
        (self.policy.baseline.as_ref()).is_some_and(|baseline| baseline.kind.name == "peak")
    }
}

fn failed(error: impl ToString) -> Failure {
    Failure::failed(error.to_string())
}

impl<'a> Day<'a> {
    /// # Errors
    ///
    /// Which option makes no sense.
    pub fn new(args: &'a EstimateArgs) -> Result<Day<'a>, Failure> {
        let (on_demand, all) = (
            bill::on_demand().map_err(failed)?,
            bill::spot_savings().map_err(failed)?,
        );
        let savings = Vec::from_iter(all.iter().filter(|(region, ..)| *region == args.region).cloned());
        if savings.is_empty() || on_demand.of_region(&args.region).next().is_none() {
            let regions = BTreeSet::from_iter(all.iter().map(|(region, ..)| region.as_str()));
            let known = Vec::from_iter(
                regions
                    .into_iter()
                    .filter(|region| on_demand.of_region(region).next().is_some()),
            );
            let why = format!(
                "no prices are known in {}; write one of {}",
                args.region,
                known.join(", ")
            );
            return Err(Failure::usage(why).at("--region"));
        }
        let name = args
            .recogniser
            .to_possible_value()
            .map(|value| value.get_name().to_owned());
        let photo_seconds = args.photo_seconds.or_else(|| measured_seconds(&name?));
        let photo_seconds = photo_seconds.ok_or_else(|| failed("the recogniser's speed is not built in"))?;
        let us = photo(photo_seconds)?;
        let usual = args
            .reps
            .map_or(15 * MINUTE, |_| BuyingPolicy::default().visit_wait());
        let wait = args.wait.as_deref().map(parse_duration).transpose();
        let wait = wait
            .map_err(|why| Failure::usage(why.to_string()).at("--wait"))?
            .map_or(usual, micros);
        let longest = if args.reps.is_some() { HOUR } else { 24 * HOUR };
        if wait <= us.max(SECOND) || wait > longest {
            let why = format!(
                "must be longer than a second and than a photo, which takes {photo_seconds:.1} s, and at most {}",
                exact_duration(longest)
            );
            return Err(Failure::usage(why).at("--wait"));
        }
        let mut work = Work {
            region: args.region.clone(),
            load: args.load_seconds * SECOND,
            photos_per_job: args.reps.map(|_| 1),
            opens_visits: args.reps.map(|_| VISIT.0),
            ..Work::default()
        };
        (work.resources.memory_mib, work.resources.gpus) = (args.memory_mib, args.gpu.into());
        let catalogue = Catalogue::built_in().map_err(failed)?;
        let savings = cheapest(savings, &work, &catalogue, &on_demand);
        if savings.is_empty() {
            let option = if args.gpu { "--gpu" } else { "--memory-mib" };
            return Err(Failure::usage(format!("no type in {} has that", args.region)).at(option));
        }
        Ok(Day {
            args,
            load: Load::new(args)?,
            photo_seconds,
            on_demand,
            savings,
            work,
            wait,
        })
    }

    /// The settings that were asked for, then others, and at last machines for the peak.
    pub fn alternatives(&self) -> Result<Vec<Alternative>, Failure> {
        let all = policies(&["default".to_owned(), "peak".to_owned()])?;
        let (photo, has_reps) = (
            (self.photo_seconds * SECOND as f64) as u64,
            self.args.reps.is_some(),
        );
        let ours = |wait: u64, minute: Option<MicroUsd>| {
            let (mut policy, text) = (all[0].clone(), exact_duration(wait));
            (policy.buying.visit_wait, policy.buying.minute) = (has_reps.then_some(wait), minute);
            let (name, deadline) = match minute {
                _ if has_reps => (format!("visit_wait = {text}"), VISIT_DEADLINE.max(wait)),
                None => (format!("deadline {text}"), wait),
                Some(_) => (format!("deadline {text}, minute_usd = 0"), wait),
            };
            Alternative {
                name,
                policy,
                deadline,
            }
        };
        let others = if has_reps {
            [10 * SECOND, 30 * SECOND, 2 * MINUTE]
        } else {
            [5 * MINUTE, 15 * MINUTE, HOUR]
        };
        let others = others
            .into_iter()
            .filter(|wait| *wait > photo && !(has_reps && *wait == self.wait));
        let mut alternatives = vec![ours(self.wait, None)];
        alternatives.extend(others.map(|wait| ours(wait, (!has_reps).then_some(MicroUsd(0)))));
        let beside = self
            .args
            .beside
            .iter()
            .map(|name| Alternative::beside(name, alternatives[0].deadline));
        let mut beside = beside.collect::<Result<Vec<_>, _>>()?;
        if beside
            .iter()
            .any(|alternative| tune::sweep(&alternative.policy).is_some())
        {
            let ours = self.play(&alternatives[0], 1)?;
            let tuned = beside
                .into_iter()
                .map(|alternative| self.at_its_best(alternative, &ours));
            beside = tuned.collect::<Result<_, _>>()?;
        }
        alternatives.extend(beside);
        alternatives.push(Alternative {
            name: "machines for the peak".to_owned(),
            policy: all[1].clone(),
            deadline: self.wait.max(2 * photo),
        });
        Ok(alternatives)
    }

    /// Another policy. A model of another system gets the settings that do best beside `ours`.
    fn at_its_best(&self, given: Alternative, ours: &Outcome) -> Result<Alternative, Failure> {
        let Some(names) = tune::sweep(&given.policy) else {
            return Ok(given);
        };
        let all = names.iter().map(|name| Alternative::beside(name, given.deadline));
        let mut all = all.collect::<Result<Vec<_>, _>>()?;
        let outcomes = in_parallel(&all, None, |alternative| self.play(alternative, 1))?;
        let wait = self.args.reps.map(|_| (0, self.wait));
        let further = Vec::from_iter(2..=self.args.seeds);
        let again = |at: usize| in_parallel(&further, None, |seed| self.play(&all[at], *seed));
        let best = tune::best(outcomes, ours, wait, again)?;
        Ok(best.map_or(given, |at| all.swap_remove(at)))
    }

    /// True if Lambda can run the model.
    pub fn fits_lambda(&self) -> bool {
        !self.args.gpu && self.photo_seconds < LAMBDA_MAX.0 && self.args.memory_mib <= LAMBDA_MAX.1
    }

    /// Plays the day in a market, and with arrivals, that the seed draws.
    pub fn play(&self, alternative: &Alternative, seed: u64) -> Result<Outcome, Failure> {
        let from = begins(Era::Modern);
        let span = (from, Time(from.0 + self.load.lasts));
        let market = listed(&self.savings, seed, span, &[], &self.on_demand).map_err(failed)?;
        let median = (self.photo_seconds * SECOND as f64 / self.work.mean_over_median()) as u64;
        let mut scenario = plain_scenario(
            Arc::new(market),
            span,
            alternative.deadline,
            median.max(1),
            alternative.policy.buying.clone(),
        );
        scenario.waves = self.load.waves(seed, from, alternative.runs_all_month());
        // The module gives workers in the servers' region no public address.
        scenario.policy.billing = scenario.policy.billing.of_machine(true);
        scenario.works = vec![self.work.clone()];
        (scenario.seed, scenario.baseline) = (seed, alternative.policy.baseline.clone());
        scenario.boot = (25 * SECOND, 45 * SECOND);
        scenario.step = scenario.step.max(SECOND);
        outcome(&scenario)
    }
}

/// The types that a cluster would buy for this work: those of each size with the lowest spot price, and the one with the
/// lowest price on demand.
fn cheapest(savings: Vec<Saving>, work: &Work, catalogue: &Catalogue, on_demand: &OnDemand) -> Vec<Saving> {
    let mut sizes: BTreeMap<u32, Vec<(u64, u64, Saving)>> = BTreeMap::new();
    for saving in savings {
        let (region, kind, percent) = &saving;
        let is_usual = catalogue.spec(kind).is_some_and(|spec| {
            let wanted = if work.resources.gpus > 0 {
                Kind::Gpu
            } else {
                Kind::Cpu
            };
            spec.kind == wanted
                && spec.arch == Arch::X86
                && !spec.is_old
                && !spec.metal
                && spec.memory_mib >= 2_048
        });
        let slots = work.parallel(catalogue, kind);
        if let Some(Listed::Price(price)) = on_demand.get(region, kind).filter(|_| is_usual && slots > 0) {
            sizes
                .entry(slots)
                .or_default()
                .push((price.0 * (100 - percent), price.0, saving));
        }
    }
    let of_size = |mut types: Vec<(u64, u64, Saving)>| {
        types.sort();
        let on_demand = types.iter().map(|(_, price, _)| *price).min();
        let each = types.into_iter().enumerate();
        each.filter(move |(at, (_, price, _))| *at < TYPES_EACH || Some(*price) == on_demand)
            .map(|(_, (.., saving))| saving)
    };
    sizes.into_values().flat_map(of_size).collect()
}

/// The mean seconds of a photo on one vCPU, as measured for a recogniser that ships.
fn measured_seconds(recogniser: &str) -> Option<f64> {
    let mut rows = include_str!("../../../../scenarios/shelf.csv")
        .lines()
        .map(|line| Vec::from_iter(line.split(',')));
    let row = rows.find(|row| row.get(1) == Some(&recogniser))?;
    let number = |at: usize| row.get(at)?.parse::<f64>().ok();
    Some(3_600.0 * number(3)? / number(2)?)
}
