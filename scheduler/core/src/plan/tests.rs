//! Properties that hold for every plan, tested on random worlds.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::command::{Command, Deadline, ENTRY_VERSION, Entry, Join, Open, SetQuota, Spec, TaskResults};
use crate::event::Cause;
use crate::leader::health::failed_photos::FailedPhotos;
use crate::leader::health::streaks::Streaks;
use crate::leader::pace::Pace;
use crate::leader::{Cursors, ObserveFor, WorkerInfo, observe};
use crate::limits::{REASSIGN_MARGIN, REASSIGNMENTS_MAX};
use crate::plan::observation::{Observation, WorkerView};
use crate::records::rows::{Row, Rows};
use crate::reply::Reply;
use crate::state::State;
use crate::types::*;

use rules::{check_regives, check_rooms, check_seen, check_shares};

mod failed;
mod fair;
mod regions;
mod risk;
mod rules;
mod slow;
mod visits;

/// A job to open in a random world.
#[derive(Clone, Debug)]
struct JobCase {
    env: usize,
    photos: u64,
    priority: u8,
    deadline: Option<u64>,
    recogniser: usize,
    memory: u32,
}

/// A machine with one worker in a random world.
#[derive(Clone, Debug)]
struct Machine {
    slots: u32,
    recognisers: Vec<usize>,
    memory: u32,
    listens: bool,
}

/// A random world: its jobs and machines, and what happened before the plan under test.
#[derive(Clone, Debug)]
struct World {
    wishes: Vec<JobCase>,
    machines: Vec<Machine>,
    credit: u32,
    /// For each machine: how long it waits for an answer to a result, and how long a photo takes with each recogniser.
    /// Times are in µs; 0 means not measured.
    paces: Vec<(u64, [u64; 3])>,
    /// Maximum number of tasks of each run that the worker has started when the plan is made.
    started: u64,
    runs_max: usize,
    run_tasks_max: u64,
    /// For each environment: its weight, and how many tasks workers may hold for it; 0: it has no limit of its own.
    shares: [(u32, u64); 3],
    /// Earlier plans, as (n, fate). After each plan every n-th held task ended; `fate` decides which of them succeeded,
    /// failed or were handed back.
    past: Vec<(usize, u8)>,
}

fn world() -> impl Strategy<Value = World> {
    let deadline = prop::option::of(1u64..4);
    let wish = (
        0usize..3,
        1u64..30,
        0u8..3,
        deadline,
        0usize..3,
        prop::sample::select(vec![0u32, 300, 1000]),
    )
        .prop_map(|(env, photos, priority, deadline, recogniser, memory)| JobCase {
            env,
            photos,
            priority,
            deadline,
            recogniser,
            memory,
        });
    let recognisers = prop::collection::vec(0usize..3, 1..3);
    let machine = (1u32..6, recognisers, 0u32..3000, prop::bool::weighted(0.9)).prop_map(
        |(slots, recognisers, memory, listens)| Machine {
            slots,
            recognisers,
            memory,
            listens,
        },
    );
    // Make some photos slow, so that a plan can save time by moving tasks that wait behind them to other workers.
    let service = prop_oneof![2 => 0u64..20_000, 1 => 0u64..4_000_000];
    (
        prop::collection::vec(wish, 0..12),
        prop::collection::vec(machine, 0..6),
        1u32..4,
        (
            prop::collection::vec((0u64..5_000, prop::array::uniform3(service)), 6),
            0u64..4,
        ),
        prop_oneof![4 => Just(1024usize), 1 => 0usize..6],
        prop_oneof![3 => Just(100_000u64), 1 => 1u64..4],
        prop::array::uniform3((1u32..4, prop_oneof![3 => Just(0u64), 1 => 1u64..6])),
        prop::collection::vec((1usize..4, any::<u8>()), 0..4),
    )
        .prop_map(
            |(wishes, machines, credit, (paces, started), runs_max, run_tasks_max, shares, past)| World {
                wishes,
                machines,
                credit,
                paces,
                started,
                runs_max,
                run_tasks_max,
                shares,
                past,
            },
        )
}

const NAMES: [&str; 3] = ["noop", "shelf", "prices"];

/// Maximum number of photos that a worker may hold for each slot, whatever was measured.
const CREDIT_MOST: u32 = 6;

/// A state, the time of its last log entry, and the failures that a leader would remember.
struct Log {
    state: State,
    at: Time,
    failed: FailedPhotos,
    failing: Streaks,
}

/// An empty state.
fn log() -> Log {
    Log {
        state: State::new(),
        at: Time(1_000_000 * SECOND),
        failed: FailedPhotos::default(),
        failing: Streaks::default(),
    }
}

/// A worker's report that one photo has ended: with success, or with a failure for this cause.
fn report(job: JobId, first: u64, fence: Fence, cause: Option<Cause>) -> TaskResults {
    TaskResults {
        job,
        first,
        fence,
        cause,
        rows: Rows::one(Row {
            started: Time(0),
            ended: Time(0),
            output: &[],
        }),
        logs: Vec::new(),
        is_excused: false,
        steps: Vec::new(),
        version: None,
    }
}

impl Log {
    fn apply(&mut self, command: Command) -> Reply {
        self.apply_as(0, command)
    }

    fn apply_as(&mut self, env: usize, command: Command) -> Reply {
        let reply = self.apply_unchecked(env, command);
        self.state.check();
        reply
    }

    /// Applies a command without a check of the whole state.
    fn apply_unchecked(&mut self, env: usize, command: Command) -> Reply {
        self.at.0 += 1_000;
        let entry = Entry {
            version: ENTRY_VERSION,
            at: self.at,
            by: Caller {
                environment: format!("env {env}"),
                actor: "tester".into(),
                from: String::new(),
            },
            trace: TraceId::default(),
            command,
        };
        let applied = self.state.apply(self.state.applied() + 1, 1, Some(&entry));
        self.state.take_changes();
        for event in &applied.events {
            if let Some(attempts) = self.failed.record(&self.state, event) {
                self.failing.record(&attempts, self.at.0);
            }
        }
        applied.reply.expect("a good command")
    }

    fn see(&self, world: &World) -> Observation {
        let number = |id| -> usize {
            let name = &self.state.workers.get(id).expect("live").join.name;
            name.parse().expect("a number")
        };
        let specs = self.specs();
        let paces: Vec<Pace> = world.paces.iter().map(|said| pace(said, &specs)).collect();
        let cursors: Vec<Cursors> = (0..paces.len()).map(|n| self.cursors(world, n)).collect();
        let known = |id| {
            let n = number(id);
            let (pace, cursors) = (Some(&paces[n]), Some(&cursors[n]));
            world.machines[n].listens.then_some(WorkerInfo {
                pace,
                cursors,
                ..WorkerInfo::default()
            })
        };
        observe(
            &self.state,
            self.state.now(),
            &policy(world),
            ObserveFor::Reassign,
            &[],
            &self.failed,
            known,
        )
    }

    /// The progress of a machine that has started up to `World::started` tasks of each run that it holds.
    fn cursors(&self, world: &World, machine: usize) -> Cursors {
        let mut cursors = Cursors::default();
        for (id, worker) in self.state.workers.iter_live() {
            if worker.join.name == machine.to_string() {
                for (key, run) in self.state.runs.of_worker(id) {
                    let started = (key.job.0 + run.fence.0) % (world.started + 1);
                    cursors.record(key.job, run.fence, run.first + started);
                }
            }
        }
        cursors
    }

    /// Specs of the existing jobs, with the recogniser of each.
    fn specs(&self) -> Vec<(SpecId, usize)> {
        let ids = (1..=self.state.applied()).map(JobId);
        let jobs = ids.filter_map(|id| self.state.jobs.get(id));
        let named = jobs.filter_map(|(_, job)| {
            let spec = self.state.specs.get(job.spec)?;
            Some((job.spec, NAMES.iter().position(|name| *name == spec.recogniser)?))
        });
        named.collect()
    }
}

/// What a machine reports as measured.
fn pace((answer, services): &(u64, [u64; 3]), specs: &[(SpecId, usize)]) -> Pace {
    Pace {
        answer: *answer,
        fetch: 0,
        running: BTreeMap::new(),
        service: specs
            .iter()
            .map(|(spec, name)| (*spec, services[*name]))
            .collect(),
        parallel: Default::default(),
    }
}

/// Builds the world through commands alone, so that every state can really occur.
fn build(world: &World) -> Log {
    let mut log = log();
    for (n, machine) in world.machines.iter().enumerate() {
        let recogniser = |n: &usize| Recogniser {
            name: NAMES[*n].into(),
            digest: Vec::new(),
            concurrency: 0,
            resources: Default::default(),
            inputs: None,
        };
        log.apply(Command::WorkerJoined(Box::new(Join {
            name: n.to_string(),
            nonce: 1,
            slots: machine.slots,
            resources: Resources {
                memory_mib: machine.memory,
                ..Resources::default()
            },
            pool: Pool::default(),
            recognisers: machine.recognisers.iter().map(recogniser).collect(),
            version: String::new(),
            up: 0,
            platform: None,
        })));
    }
    for (env, (weight, max)) in world.shares.iter().enumerate() {
        log.apply(Command::Environment(Box::new(SetQuota {
            name: format!("env {env}"),
            weight: Some(*weight),
            max_assigned: Some(*max),
            ..SetQuota::default()
        })));
    }
    for wish in &world.wishes {
        let photo = |n| format!("file:///{n}");
        log.apply_as(
            wish.env,
            Command::Open(Box::new(Open {
                priority: wish.priority,
                deadline: wish.deadline.map_or(Deadline::None, |hours| {
                    Deadline::At(Time(log.at.0 + hours * 3_600 * SECOND))
                }),
                spec: Spec {
                    recogniser: NAMES[wish.recogniser].into(),
                    resources: Resources {
                        memory_mib: wish.memory,
                        ..Resources::default()
                    },
                    ..Spec::default()
                },
                photos: (0..wish.photos).map(photo).collect(),
                close: true,
                ..Open::default()
            })),
        );
    }
    for (every, fate) in &world.past {
        let plan = plan(&policy(world), &log.see(world));
        log.apply(Command::ApplyPlan(plan));
        end_some(&mut log, *every, *fate);
        log.at.0 += SECOND;
    }
    log
}

/// Ends every n-th held task: with success, with a failure, or handed back.
fn end_some(log: &mut Log, every: usize, fate: u8) {
    let mut ended: BTreeMap<WorkerId, Vec<TaskResults>> = BTreeMap::new();
    let workers: Vec<WorkerId> = log.state.workers.iter_live().map(|(id, _)| id).collect();
    for worker in workers {
        for (key, run) in log.state.runs.of_worker(worker) {
            for task in (run.first..=key.last).step_by(every) {
                let cause = match (u64::from(fate) + task) % 3 {
                    0 => None,
                    1 => Some(Cause::Released),
                    _ => Some(Cause::Fetch),
                };
                ended
                    .entry(worker)
                    .or_default()
                    .push(report(key.job, task, run.fence, cause));
            }
        }
    }
    for (worker, results) in ended {
        log.apply(Command::RecordResults { worker, results });
    }
}

fn policy(world: &World) -> PlacementLimits {
    PlacementLimits {
        credit_per_slot: world.credit,
        credit_max: CREDIT_MOST,
        runs_max: world.runs_max,
        run_tasks_max: world.run_tasks_max,
        ..PlacementLimits::default()
    }
}

/// Number of random cases for each property. `PROPTEST_CASES` overrides it; proptest reads that variable.
fn cases() -> u32 {
    /// The number that proptest uses if `PROPTEST_CASES` is not set.
    const UNSAID: u32 = 256;
    match ProptestConfig::default().cases {
        UNSAID => 10_000,
        said => said,
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() })]

    /// No worker gets more than its slots, credit and memory allow, or tasks that it cannot run. Only waiting tasks are
    /// assigned, and none twice. No task overtakes an earlier task of its environment that would have fitted on the
    /// same worker.
    #[test]
    fn plans_keep_within_their_world(world in world()) {
        let log = build(&world);
        let seen = log.see(&world);
        let plan = plan(&policy(&world), &seen);
        prop_assert_eq!(plan.at, seen.at);
        prop_assert!(plan.assign.len() <= world.runs_max);
        prop_assert!(plan.assign.iter().all(|a| (1..=world.run_tasks_max).contains(&a.count)));
        prop_assert!(no_task_twice(&plan));
        check_rooms(&seen, &plan)?;
        check_regives(&log.state, &seen, &plan)?;
        check_seen(&log.state, &seen)?;
        if plan.assign.len() < world.runs_max {
            check_shares(&seen, &plan)?;
        }
    }

    /// The same random world always gives the same plan.
    #[test]
    fn plans_repeat(world in world()) {
        let seen = build(&world).see(&world);
        let again = build(&world).see(&world);
        prop_assert_eq!(&seen, &again);
        prop_assert_eq!(plan(&policy(&world), &seen), plan(&policy(&world), &again));
    }

    /// The state accepts every assignment of a fresh plan. The next plan is then empty, unless the previous one said
    /// that there may be more to do. Even then, repeated planning must end with an empty plan.
    #[test]
    fn planning_reaches_a_fixed_point(world in world()) {
        let mut log = build(&world);
        // Let more time pass than any wait before another attempt, so that no photo becomes ready to assign between the
        // plans.
        log.at.0 += 60 * SECOND;
        log.apply(Command::Ping);
        for _ in 0..1_000 {
            let plan = super::plan(&policy(&world), &log.see(&world));
            let (more, pieces) = (plan.more, plan.assign.len() + plan.reassign.len());
            if pieces == 0 {
                break;
            }
            let reply = log.apply(Command::ApplyPlan(plan));
            prop_assert_eq!(reply, Reply::PlanApplied { runs: pieces, dropped: 0 });
            let next = super::plan(&policy(&world), &log.see(&world));
            prop_assert!(more || next.is_empty(), "{:?}", next);
        }
        let rest = super::plan(&policy(&world), &log.see(&world));
        prop_assert!(rest.is_empty(), "{:?}", rest);
    }
}
