//! An environment that submits ten times its share does not delay the other environments by more than what workers
//! prefetch.

use std::collections::BTreeMap;

use super::*;
use crate::state::work::jobs::Phase;

/// Number of slots of the only worker.
const SLOTS: u64 = 8;
/// Number of ticks that a photo takes in its slot.
const SERVICE: u64 = 40;
/// Number of environments; the last one is the greedy one.
const ENVIRONMENTS: u64 = 4;
/// Number of ticks in which photos arrive.
const TICKS: u64 = 4_000;

/// A photo that a worker holds.
struct AssignedPhoto {
    job: JobId,
    given: Fence,
    started: Option<u64>,
}

struct Harness {
    log: Log,
    worker: WorkerId,
    held: Vec<AssignedPhoto>,
    /// For each job of one photo: when it arrived and its environment.
    came: BTreeMap<JobId, (u64, u64)>,
    /// Number of ticks between each photo's arrival and its start, by environment.
    waits: BTreeMap<u64, Vec<u64>>,
}

impl Harness {
    fn open() -> Harness {
        let mut log = log();
        let reply = log.apply_unchecked(
            0,
            Command::WorkerJoined(Box::new(Join {
                name: "w".into(),
                nonce: 1,
                slots: SLOTS as u32,
                resources: Resources::default(),
                pool: Pool::default(),
                recognisers: vec![Recogniser {
                    name: "noop".into(),
                    digest: Vec::new(),
                    concurrency: 0,
                    resources: Default::default(),
                    inputs: None,
                }],
                version: String::new(),
                up: 0,
                platform: None,
            })),
        );
        let Reply::Joined { worker } = reply else {
            panic!("{reply:?}")
        };
        Harness {
            log,
            worker,
            held: Vec::new(),
            came: BTreeMap::new(),
            waits: BTreeMap::new(),
        }
    }

    /// Submits a photo to the environment `of`. Its waiting time is recorded for the environment `env`.
    fn submit(&mut self, env: u64, of: u64, tick: u64) {
        let open = Open {
            spec: Spec {
                recogniser: "noop".into(),
                ..Spec::default()
            },
            photos: ["file:///p"].into_iter().collect(),
            close: true,
            ..Open::default()
        };
        let reply = self
            .log
            .apply_unchecked(of as usize, Command::Open(Box::new(open)));
        let Reply::Opened { job, .. } = reply else {
            panic!("{reply:?}")
        };
        self.came.insert(job, (tick, env));
    }

    /// Ends the photos that are done, makes and applies a plan, and starts photos in free slots.
    fn tick(&mut self, tick: u64) {
        let over = |photo: &AssignedPhoto| photo.started.is_some_and(|at| at + SERVICE <= tick);
        for ended in self.held.extract_if(.., |photo| over(photo)) {
            let report = report(ended.job, 0, ended.given, None);
            let (worker, results) = (self.worker, vec![report]);
            self.log
                .apply_unchecked(0, Command::RecordResults { worker, results });
            let (_, job) = self.log.state.jobs.get(ended.job).expect("it is kept");
            assert_eq!(job.phase, Phase::Done);
        }
        let seen = observe(
            &self.log.state,
            self.log.at,
            &PlacementLimits::default(),
            ObserveFor::Assign,
            &[],
            &self.log.failed,
            |_| Some(WorkerInfo::default()),
        );
        let plan = plan(&PlacementLimits::default(), &seen);
        let fence = Fence(self.log.state.applied() + 1);
        self.held.extend(plan.assign.iter().map(|a| AssignedPhoto {
            job: a.job,
            given: fence,
            started: None,
        }));
        self.log.apply_unchecked(0, Command::ApplyPlan(plan));
        for photo in self.held.iter_mut().take(SLOTS as usize) {
            if photo.started.is_none() {
                photo.started = Some(tick);
                let (came, env) = self.came[&photo.job];
                self.waits.entry(env).or_default().push(tick - came);
            }
        }
    }
}

/// The 99th percentile of the waiting times, in ticks, of the modest environments. Each of them submits nine tenths of
/// its share, while the greedy one submits `greed` times its own share. If `apart` is false, all of them submit as one
/// environment.
fn p99_beside(greed: u64, apart: bool) -> u64 {
    let mut harness = Harness::open();
    // The fair share in photos: what the slots do in the whole time, divided by the number of environments.
    let share = TICKS * SLOTS / SERVICE / ENVIRONMENTS;
    for tick in 0..TICKS {
        for env in 0..ENVIRONMENTS {
            let wants = if env == ENVIRONMENTS - 1 {
                share * greed
            } else {
                share * 9 / 10
            };
            // Each environment's photos arrive evenly over the time, with an offset between environments.
            let by = |tick: u64| (tick * wants + env * TICKS / ENVIRONMENTS) / TICKS;
            for _ in by(tick)..by(tick + 1) {
                harness.submit(env, if apart { env } else { 0 }, tick);
            }
        }
        harness.tick(tick);
    }
    harness.log.state.check();
    let modest = harness.waits.iter().filter(|(env, _)| **env < ENVIRONMENTS - 1);
    let mut waits: Vec<u64> = modest.flat_map(|(_, waits)| waits.iter().copied()).collect();
    waits.sort_unstable();
    waits[waits.len() * 99 / 100]
}

#[test]
fn ten_times_a_share_delays_nobody_else() {
    let at_its_share = p99_beside(1, true);
    let (apart, together) = (p99_beside(10, true), p99_beside(10, false));
    // The others may wait a little longer, because they queue behind the photos that workers have prefetched for the
    // greedy environment, one for each slot.
    assert!(
        apart <= at_its_share + 2 * SERVICE,
        "{apart} ticks, {at_its_share} before"
    );
    // If all submit as one environment, the greedy environment's whole queue is ahead of the others' photos.
    assert!(together > 10 * SERVICE, "{together} ticks");
}
