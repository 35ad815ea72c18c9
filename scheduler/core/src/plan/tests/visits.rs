//! How long a visit takes beside a backfill.

use super::*;
use crate::command::Inherit;
use crate::limits::{PRIORITY_DEFAULT, URGENT_PHOTOS_MAX, VISIT_DEADLINE};
use crate::state::work::visits::VISIT_LABEL;
use crate::state::work::worker_load::in_order;

/// Ticks that a photo takes in its slot. New work reaches a worker one tick after its results.
const SERVICE: u64 = 10;

/// The photos in a worker's slots, with their fences and their ends.
type Slots = BTreeMap<(JobId, u64), (Fence, u64)>;

/// Workers that start their photos in the order of the desired set.
struct Shop {
    log: Log,
    tick: u64,
    slots: u32,
    running: BTreeMap<WorkerId, Slots>,
}

impl Shop {
    fn new(workers: u32, slots: u32) -> Shop {
        let mut log = log();
        for number in 0..workers {
            log.apply(Command::WorkerJoined(Box::new(Join {
                name: number.to_string(),
                nonce: 1,
                slots,
                resources: cores(slots),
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
            })));
        }
        let running = log
            .state
            .workers
            .iter_live()
            .map(|(id, _)| (id, BTreeMap::new()))
            .collect();
        Shop {
            log,
            tick: 0,
            slots,
            running,
        }
    }

    fn open(&mut self, env: usize, photos: u64, open: Open) -> JobId {
        let open = Open {
            spec: Spec {
                recogniser: "noop".into(),
                resources: cores(1),
                ..Spec::default()
            },
            photos: (0..photos).map(|_| "file:///p").collect(),
            close: true,
            ..open
        };
        match self.log.apply_unchecked(env, Command::Open(Box::new(open))) {
            Reply::Opened { job, .. } => job,
            reply => panic!("{reply:?}"),
        }
    }

    fn bulk(&mut self, env: usize, photos: u64, priority: u8) -> JobId {
        let deadline = Deadline::In(24 * 3_600 * SECOND);
        self.open(
            env,
            photos,
            Open {
                priority,
                deadline,
                ..Open::default()
            },
        )
    }

    fn visit(&mut self, photos: u64) -> JobId {
        let open = Open {
            labels: vec![(VISIT_LABEL.into(), "monday".into())],
            inherit: Inherit {
                priority: true,
                deadline: true,
            },
            ..Open::default()
        };
        self.open(0, photos, open)
    }

    fn step(&mut self) {
        self.tick += 1;
        let (log, limits) = (&mut self.log, PlacementLimits::default());
        let pace = Pace {
            answer: MILLISECOND,
            service: log
                .state
                .jobs
                .live()
                .map(|(.., job)| (job.spec, SECOND))
                .collect(),
            ..Pace::default()
        };
        let known = |_| {
            Some(WorkerInfo {
                pace: Some(&pace),
                ..WorkerInfo::default()
            })
        };
        let seen = observe(
            &log.state,
            log.at,
            &limits,
            ObserveFor::Assign,
            &[],
            &log.failed,
            known,
        );
        log.apply_unchecked(0, Command::ApplyPlan(plan(&limits, &seen)));
        for (&worker, running) in &mut self.running {
            running.retain(|&(job, task), &mut (fence, end)| {
                if end == self.tick {
                    let results = vec![report(job, task, fence, None)];
                    log.apply_unchecked(0, Command::RecordResults { worker, results });
                }
                end > self.tick
            });
            for (key, run) in in_order(&log.state, worker) {
                for task in run.first..=key.last {
                    if running.len() < self.slots as usize {
                        running
                            .entry((key.job, task))
                            .or_insert((run.fence, self.tick + SERVICE));
                    }
                }
            }
        }
    }

    /// Ticks until the job is done.
    fn finish(&mut self, job: JobId) -> u64 {
        let began = self.tick;
        while self.log.state.jobs.get(job).unwrap().1.phase.is_live() {
            assert!(self.tick - began < 100 * SERVICE, "job {job} waits for ever");
            self.step();
        }
        self.tick - began
    }
}

fn cores(count: u32) -> Resources {
    Resources {
        milli_cpu: 1_000 * count,
        ..Resources::default()
    }
}

#[test]
fn beside_a_million_photos_a_visit_waits_at_most_one_photo_longer() {
    for (workers, slots, owner) in [(1, 1, 0), (1, 2, 0), (3, 4, 0), (1, 1, 1), (1, 2, 1), (3, 4, 1)] {
        let (mut idle, mut busy) = (Shop::new(workers, slots), Shop::new(workers, slots));
        for _ in 0..10 {
            busy.bulk(owner, 100_000, PRIORITY_DEFAULT);
        }
        for photos in [1, 4, 12, 30] {
            let visit = idle.visit(photos);
            let alone = idle.finish(visit);
            for pause in 2 * SERVICE..3 * SERVICE {
                (0..pause).for_each(|_| busy.step());
                let visit = busy.visit(photos);
                let beside = busy.finish(visit);
                assert!(
                    beside <= alone + SERVICE,
                    "{photos} photos, {workers} × {slots} slots, backfill of {owner}: {beside} ticks, alone {alone}"
                );
            }
        }
    }
}

#[test]
fn a_late_visit_still_goes_before_bulk_work() {
    for owner in [0, 1] {
        let mut shop = Shop::new(1, 1);
        shop.bulk(owner, 1_000, PRIORITY_DEFAULT);
        shop.step();
        let visit = shop.visit(4);
        shop.log.at.0 += VISIT_DEADLINE + SECOND;
        let overdue = shop.log.state.overdue_at(shop.log.at).unwrap();
        assert_eq!(shop.log.apply_unchecked(0, overdue), Reply::Overdue { late: 4 });
        assert_eq!(shop.finish(visit), 5 * SERVICE);
    }
}

#[test]
fn a_higher_priority_goes_before_a_visit_of_its_environment() {
    let mut shop = Shop::new(1, 1);
    let job = shop.bulk(0, 6, 90);
    shop.step();
    shop.visit(4);
    assert_eq!(shop.finish(job), 6 * SERVICE);
}

#[test]
fn a_backfill_of_visits_leaves_other_environments_their_share() {
    let mut shop = Shop::new(1, 1);
    shop.visit(2 * URGENT_PHOTOS_MAX);
    let job = shop.bulk(1, 10, PRIORITY_DEFAULT);
    assert!(shop.finish(job) <= 21 * SERVICE);
}
