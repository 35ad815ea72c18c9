//! Runs the simulations of many seeds, on one or several threads, and sums up their results. Start with [`run`].

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, mpsc};
use std::thread;

use rebound_sim::rng::Rng;

use crate::check::records;
use crate::commands::COUNTERS;
use crate::coverage;
use crate::faults::{FaultFilter, Faults};
use crate::liveness::{self, Toll, case::Case};
use crate::trace::Sink;
use crate::world::{Counters, Outcome, World};

/// The results of a fuzz run.
#[derive(Default)]
pub struct Summary {
    /// Number of seeds that were run.
    pub seeds: u64,
    /// Virtual time that all seeds took together, in µs.
    pub virtual_us: u64,
    /// How many times each counted event happened in all seeds, by name.
    pub counters: Counters,
    /// Outcomes of seeds that broke an invariant.
    pub failed: Vec<Outcome>,
    /// Seeds that gave a different trace when run again.
    pub differing: Vec<u64>,
    /// Number of seeds that were run a second time, to check that a seed always gives the same trace.
    pub twice: u64,
    /// What single broken parts have cost, in the liveness mode.
    pub tolls: Vec<Toll>,
}

impl Summary {
    /// Names of the counted events that must occur in at least one seed, but occurred in none. A run of fewer than
    /// [`coverage::ALL_WITHIN`] seeds need only apply each command.
    pub fn missing(&self) -> Vec<&'static str> {
        let mut missing = coverage::missing(&self.counters);
        missing.retain(|what| self.seeds >= coverage::ALL_WITHIN || COUNTERS.contains(what));
        missing
    }
}

/// Which seeds to run, and how.
#[derive(Clone, Debug)]
pub struct Run {
    /// The first seed to run.
    pub first: u64,
    /// Number of seeds to run.
    pub count: u64,
    /// How many of the first seeds to run a second time, to check that a seed always gives the same trace.
    pub twice: u64,
    /// Number of threads.
    pub threads: usize,
    /// The kinds of faults that may strike.
    pub choice: FaultFilter,
}

thread_local! {
    /// Where in the code this thread last panicked.
    static PLACE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Stops this process from printing panics. A panic in a simulation is reported as a violation instead, with the file
/// and line of the panic.
pub fn keep_panics_quiet() {
    std::panic::set_hook(Box::new(|panic| {
        let place = panic
            .location()
            .map(|at| format!(" ({}:{})", short(at.file()), at.line()));
        PLACE.set(place.unwrap_or_default());
    }));
}

/// Shortens the path of a source file in Cargo's registry: it then begins with the crate's name. Other paths stay as
/// they are.
fn short(file: &str) -> &str {
    match file.split_once("/registry/src/") {
        Some((_, of_crate)) => of_crate.split_once('/').map_or(of_crate, |(_, path)| path),
        None => file,
    }
}

/// Describes a seed's load, faults and limits without running it. Print this before a run, because the run may hang or
/// end the whole process.
pub fn faults_of(seed: u64, filter: &FaultFilter) -> String {
    if filter.liveness {
        return Case::of_seed(seed).to_string();
    }
    Faults::of_seed(&Rng::new(seed), filter).to_string()
}

/// Runs one seed. A failed assertion counts as a violation.
pub fn run_seed(seed: u64, filter: &FaultFilter) -> Outcome {
    guarded(seed, filter, |world| world)
}

/// Runs one seed, and gives `sink` one line for each event; see [`crate::trace`].
pub fn trace_seed(seed: u64, filter: &FaultFilter, sink: Sink) -> Outcome {
    guarded(seed, filter, |world| world.traced(sink))
}

fn guarded(seed: u64, filter: &FaultFilter, prepare: impl FnOnce(World) -> World) -> Outcome {
    let run = || {
        if filter.liveness {
            liveness::run(seed, prepare)
        } else {
            prepare(World::new(seed, filter)).run()
        }
    };
    let panic = match std::panic::catch_unwind(AssertUnwindSafe(run)) {
        Ok(outcome) => return outcome,
        Err(panic) => panic,
    };
    let tripped = records::tripped();
    let what = panic
        .downcast_ref::<String>()
        .cloned()
        .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap_or_default();
    Outcome {
        seed,
        faults: faults_of(seed, filter),
        kinds: Faults::of_seed(&Rng::new(seed), filter)
            .kinds
            .into_keys()
            .collect(),
        toll: None,
        trace: 0,
        virtual_us: 0,
        counters: Counters::new(),
        violations: vec![match tripped {
            Some(record) => format!("check of {record}: {what}{}", PLACE.take()),
            None => format!("assertion: {what}{}", PLACE.take()),
        }],
        tripped,
    }
}

/// Runs seeds in order on several threads, as long as `go_on` returns true. Calls `each` with every outcome as it
/// arrives. Calls `begins` with all running seeds whenever a seed starts. So the last such call names any seed that
/// hangs or ends the process.
pub fn run(
    run: &Run,
    go_on: impl Fn() -> bool + Sync,
    begins: impl Fn(&BTreeSet<u64>) + Sync,
    mut each: impl FnMut(&Outcome),
) -> Summary {
    let next = AtomicU64::new(run.first);
    let under_way = Mutex::new(BTreeSet::new());
    let (sender, receiver) = mpsc::channel();
    let mut summary = Summary::default();
    thread::scope(|scope| {
        for _ in 0..run.threads.max(1) {
            let (next, under_way, begins) = (&next, &under_way, &begins);
            let (sender, go_on) = (sender.clone(), &go_on);
            scope.spawn(move || {
                let changes = |change: &dyn Fn(&mut BTreeSet<u64>)| {
                    change(&mut under_way.lock().unwrap_or_else(PoisonError::into_inner));
                };
                while go_on() {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= run.first + run.count {
                        break;
                    }
                    changes(&|seeds| {
                        seeds.insert(seed);
                        begins(seeds);
                    });
                    let outcome = run_seed(seed, &run.choice);
                    let again = seed < run.first + run.twice;
                    let again = again.then(|| run_seed(seed, &run.choice).trace);
                    changes(&|seeds| _ = seeds.remove(&seed));
                    if sender.send((outcome, again)).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);
        for (outcome, again) in receiver {
            each(&outcome);
            summary.add(outcome, again);
        }
    });
    summary.failed.sort_by_key(|outcome| outcome.seed);
    summary
}

impl Summary {
    fn add(&mut self, outcome: Outcome, again: Option<u64>) {
        self.seeds += 1;
        self.tolls.extend(outcome.toll.clone());
        self.virtual_us += outcome.virtual_us;
        for (what, count) in &outcome.counters {
            *self.counters.entry(what).or_default() += count;
        }
        if let Some(again) = again {
            self.twice += 1;
            if again != outcome.trace {
                self.differing.push(outcome.seed);
            }
        }
        if !outcome.violations.is_empty() {
            self.failed.push(outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::FaultKind;

    #[test]
    fn what_a_seed_brings_is_known_before_it_runs() {
        for seed in 1..=20 {
            let world = World::new(seed, &FaultFilter::default());
            assert_eq!(faults_of(seed, &FaultFilter::default()), world.faults.to_string());
        }
    }

    /// In this seed the cloud throttles the start for 27 s, and then its lists.
    #[test]
    fn a_spare_that_started_late_is_kept_for_its_billed_minute() {
        let violations = run_seed(3095, &FaultFilter::default()).violations;
        assert!(violations.is_empty(), "{violations:#?}");
    }

    /// In this seed a bad photo raises the memory of all, and bought machines offer less than the market says.
    #[test]
    fn memory_that_no_machine_has_is_given_up() {
        let violations = run_seed(11_510_127, &FaultFilter::default()).violations;
        assert!(violations.is_empty(), "{violations:#?}");
    }

    /// In this seed a bad photo raises the memory too, and then only a worker that nobody bought is large enough.
    #[test]
    fn failed_photos_do_not_wait_for_a_machine_that_is_never_bought() {
        let violations = run_seed(12_760_099, &FaultFilter::default()).violations;
        assert!(violations.is_empty(), "{violations:#?}");
    }

    /// In this seed the only agent says hello just before the new cluster gets its version.
    #[test]
    fn a_worker_that_joins_while_the_version_rises_takes_pushed_versions() {
        let violations = run_seed(12_830_515, &FaultFilter::default()).violations;
        assert!(violations.is_empty(), "{violations:#?}");
    }

    /// `make check` runs this after a change of the core. The next test has other seeds.
    #[test]
    fn six_seeds_hold_the_invariants() {
        let seeds = Run {
            first: 61,
            count: 6,
            twice: 0,
            threads: 2,
            choice: FaultFilter::default(),
        };
        if let Some(outcome) = run(&seeds, || true, |_| {}, |_| {}).failed.first() {
            panic!(
                "{:#?}\nrepeat it with: rebound sim fuzz --seed {}",
                outcome.violations, outcome.seed
            );
        }
    }

    #[test]
    fn the_model_drops_a_plan_for_a_version_that_was_paused_meanwhile() {
        let seed = Run {
            first: 67,
            count: 1,
            twice: 0,
            threads: 1,
            choice: FaultFilter::default(),
        };
        let summary = run(&seed, || true, |_| {}, |_| {});
        assert_eq!(summary.failed.first().map(|outcome| &outcome.violations), None);
        let case = "plans overtaken by a pause";
        assert!(
            summary.counters.contains_key(case),
            "choose a seed for which `rebound sim fuzz` counts {case:?}"
        );
    }

    /// Runs only a few seeds, so that it can be part of the normal tests. `make fuzz` runs more.
    #[test]
    fn seeds_hold_the_invariants_and_repeat() {
        let seeds = Run {
            first: 1,
            count: 60,
            twice: 4,
            threads: 2,
            choice: FaultFilter::default(),
        };
        let begun = Mutex::new(BTreeSet::new());
        let begins = |under_way: &BTreeSet<u64>| {
            assert!(under_way.len() <= seeds.threads);
            begun.lock().expect("nobody panicked").extend(under_way);
        };
        let summary = run(&seeds, || true, begins, |_| {});
        assert_eq!(
            begun.into_inner().expect("nobody panicked"),
            (1..=60).collect(),
            "each seed is named before it runs"
        );
        for outcome in &summary.failed {
            println!(
                "seed {}: {}\n{:#?}",
                outcome.seed, outcome.faults, outcome.violations
            );
        }
        assert!(
            summary.failed.is_empty(),
            "repeat one with: rebound sim fuzz --seed {}",
            summary.failed[0].seed
        );
        assert_eq!(
            summary.differing,
            Vec::<u64>::new(),
            "these seeds gave two traces"
        );
        // A short run cannot reach every rare case that is counted, but it must contain each kind of fault, each
        // command, and the start of a spare.
        let never: Vec<_> = FaultKind::ALL
            .iter()
            .map(|(kind, ..)| kind.name())
            .chain(summary.missing())
            .chain(["machines started again"])
            .filter(|name| !summary.counters.contains_key(name))
            .collect();
        assert_eq!(never, Vec::<&str>::new(), "counters: {:?}", summary.counters);
    }
}
