//! Finds the best settings of the models of other systems, by a sweep. Start with [`tuned`].

use std::collections::BTreeSet;

use rebound_console::exit::Failure;
use rebound_sim::play::Outcome;

use super::{Case, Policy, in_parallel, policies};

/// A combination is in time if its share of late photos exceeds the least by at most this, in thousandths.
const LATER_MAX: u64 = 1;

/// The case's policies, each model of another system with its [`best`] settings. The sweep plays in coarse steps of
/// time.
///
/// # Errors
///
/// What is wrong with the market or a policy.
pub fn tuned(case: &Case, threads: Option<usize>) -> Result<Vec<Policy>, Failure> {
    let (given, seed) = (case.policies()?, case.seeds().start);
    let mut names = Vec::from_iter(given.iter().map(|policy| policy.name.clone()));
    let sweeps = Vec::from_iter(given.iter().map(sweep));
    // All are loaded together, so that they get the same caps as in the comparison.
    let all = policies(&Vec::from_iter(
        names.iter().chain(sweeps.iter().flatten().flatten()).cloned(),
    ))?;
    let played = Vec::from_iter(all.iter().take(1).chain(all.iter().skip(names.len())));
    let runs = in_parallel(&played, threads, |policy| {
        case.play_roughly(policy, seed, u64::MAX)
    })?;
    let mut trials = played.iter().zip(runs);
    let Some((_, ours)) = trials.next() else {
        return Ok(given);
    };
    let scenario = case.scenario(&all[0], seed)?;
    let visits = scenario.works.iter().position(|work| work.opens_visits.is_some());
    let wait = visits.map(|work| (work, all[0].buying.visit_wait()));
    let further = Vec::from_iter(case.seeds().skip(1));
    for (name, sweep) in names.iter_mut().zip(&sweeps) {
        let own = trials.by_ref().take(sweep.as_ref().map_or(0, Vec::len));
        let (candidates, outcomes): (Vec<&Policy>, _) =
            own.map(|(policy, run)| (*policy, run.outcome)).unzip();
        let again = |at: usize| {
            in_parallel(&further, threads, |seed| {
                Ok(case.play_roughly(candidates[at], *seed, u64::MAX)?.outcome)
            })
        };
        if let Some(at) = best(outcomes, &ours.outcome, wait, again)? {
            name.clone_from(&candidates[at].name);
        }
    }
    policies(&names)
}

/// The names of all combinations of settings to try; `None` if there is nothing to tune.
pub fn sweep(policy: &Policy) -> Option<Vec<String>> {
    let foreign = policy
        .baseline
        .as_ref()
        .filter(|baseline| baseline.is_foreign())?;
    Some(foreign.kind.sweep(&policy.name)).filter(|sweep| sweep.iter().any(|name| *name != policy.name))
}

/// The position of the best of `all`, which are outcomes under the first seed. One that beats `ours` comes first: it is
/// cheaper, has no more late photos, and no higher median age. Otherwise it is the cheapest of those that are in time.
///
/// `wait` has a work with visits, and the wait that its reps should have. Settings that reach it, or else come nearest,
/// count as in time. Many reach it by luck, so `again` plays the winner under the further seeds, and their mean counts.
///
/// # Errors
///
/// Those of `again`.
pub fn best(
    mut all: Vec<Outcome>,
    ours: &Outcome,
    wait: Option<(usize, u64)>,
    again: impl Fn(usize) -> Result<Vec<Outcome>, Failure>,
) -> Result<Option<usize>, Failure> {
    let mut confirmed = BTreeSet::new();
    loop {
        let winner = winner(&all, ours, wait);
        let (Some(at), Some((work, _))) = (winner.filter(|at| confirmed.insert(*at)), wait) else {
            return Ok(winner);
        };
        let (further, first) = (again(at)?, &mut all[at]);
        let mean = |first: u64, of: &dyn Fn(&Outcome) -> u64| {
            (first + further.iter().map(of).sum::<u64>()) / (1 + further.len() as u64)
        };
        first.age.p50_us = mean(first.age.p50_us, &|outcome| outcome.age.p50_us);
        let p95 = &mut first.works[work].wait_after_wave.p95_us;
        *p95 = mean(*p95, &|outcome| outcome.works[work].wait_after_wave.p95_us);
    }
}

fn winner(all: &[Outcome], ours: &Outcome, wait: Option<(usize, u64)>) -> Option<usize> {
    let least = all.iter().map(|outcome| outcome.late_photos).min()?;
    let rank = |outcome: &Outcome| {
        let is_sooner = outcome.late_photos <= ours.late_photos && outcome.age.p50_us <= ours.age.p50_us;
        let beats = is_sooner && outcome.micro_usd < ours.micro_usd;
        let is_late = outcome.late_photos > least + outcome.photos * LATER_MAX / 1_000;
        let waits = wait.map(|(work, wanted)| outcome.works[work].wait_after_wave.p95_us.max(wanted));
        (!beats, is_late, waits, outcome.micro_usd)
    };
    (0..all.len()).min_by_key(|at| rank(&all[*at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_combination_that_is_left_still_gets_its_settings() {
        let all = policies(&["batch:photos=4".into(), "batch:photos=4:benchmarked=0".into()]).unwrap();
        assert_eq!(sweep(&all[0]), Some(vec!["batch:photos=4:benchmarked=1".into()]));
        assert_eq!(sweep(&all[1]), None);
    }

    #[test]
    fn the_best_settings_are_those_that_beat_us_or_else_the_cheapest_in_time() {
        let outcome = |micro_usd, late_photos, p50_us| {
            let mut outcome = Outcome {
                micro_usd,
                late_photos,
                photos: 1_000,
                ..Outcome::default()
            };
            outcome.age.p50_us = p50_us;
            outcome
        };
        let all = [outcome(50, 80, 300), outcome(70, 0, 200), outcome(90, 0, 90)];
        assert_eq!(winner(&all, &outcome(100, 0, 100), None), Some(2));
        assert_eq!(winner(&all, &outcome(80, 0, 100), None), Some(1));
    }

    #[test]
    fn settings_that_keep_the_wait_only_under_the_first_seed_do_not_win() {
        let outcome = |micro_usd, p95_us| {
            let mut outcome = Outcome {
                micro_usd,
                works: vec![Default::default()],
                ..Outcome::default()
            };
            outcome.works[0].wait_after_wave.p95_us = p95_us;
            outcome
        };
        let (lucky, steady, dear) = (outcome(50, 29), outcome(70, 25), outcome(90, 10));
        let again = |at: usize| Ok(vec![outcome(0, [80, 33][at])]);
        let best = best(vec![lucky, steady, dear], &outcome(0, 0), Some((0, 30)), again);
        assert_eq!(best.ok(), Some(Some(1)));
    }
}
