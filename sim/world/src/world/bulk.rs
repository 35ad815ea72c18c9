//! A user submits, cancels and resumes bulk jobs. Their results are written by any server, however little it knows.

use rebound_core::command::{Deadline, Open, Spec};
use rebound_core::replica::Request;
use rebound_core::state::bulk::{BulkStep, BulkTerms};
use rebound_core::state::{Phase, ResumeJob, State};
use rebound_core::types::{JobId, MicroUsd, SECOND};
use rebound_core::write::{Deliver, Write};
use rebound_sim::rng::Rng;

use super::{Requester, World};

const NAME: &str = "table";
/// Each time the operator acts: the chance that the user does something, in ppm.
const ACTS_PPM: u64 = 500_000;
/// The user submits no more while so many jobs have something to do.
const AT_ONCE: usize = 2;

fn rows(tasks: std::ops::Range<u64>) -> impl Iterator<Item = String> {
    tasks.map(|task| format!("\t{{\"id\":{task}}}"))
}

fn submit(rng: &mut Rng, has_prices: bool) -> Request {
    let total = rng.within(1, 16);
    let first = if rng.chance(700_000) {
        total
    } else {
        rng.within(0, total)
    };
    let terms = BulkTerms {
        total,
        columns: vec![("id".into(), 2)],
        destination: "s3://results/".into(),
        max_cost: MicroUsd(if has_prices && rng.chance(500_000) {
            rng.scaled(1, 1_000)
        } else {
            0
        }),
    };
    let open = Open {
        name: NAME.into(),
        spec: Spec {
            recogniser: "noop".into(),
            row_bytes: 4_096,
            is_bulk: true,
            drop_late: rng.chance(200_000),
            ..Spec::default()
        },
        deadline: if rng.chance(500_000) {
            Deadline::In(rng.scaled(SECOND, 100 * SECOND))
        } else {
            Deadline::None
        },
        photos: rows(0..first).collect(),
        close: first == total,
        bulk: Some(Box::new(terms)),
        ..Open::default()
    };
    open.into_request()
}

/// The next step of each job that is open or lacks something at its destination, as far as this state shows.
fn next_steps(state: &State, rows_max: u64) -> Vec<Request> {
    let steps = state.bulk.unsettled().filter_map(|(env, job, bulk)| {
        let (record, tasks, number) = (
            state.jobs.get(job)?.1,
            state.unwritten(env, job, rows_max),
            bulk.parts,
        );
        let step = match record.phase {
            Phase::Open if record.tasks < bulk.terms.total => {
                return Some(Request::Append {
                    job,
                    offset: record.tasks,
                    photos: rows(record.tasks..bulk.terms.total).collect(),
                });
            }
            Phase::Open => {
                return Some(Request::Close {
                    job,
                    total: record.tasks,
                });
            }
            _ if !bulk.writing.is_empty() => BulkStep::PartWritten { number },
            _ if !tasks.is_empty() => BulkStep::BeginPart { number, tasks },
            Phase::Closed => return None,
            phase => BulkStep::Settle {
                is_marked: phase == Phase::Done,
            },
        };
        Some(Deliver { job, step }.into_request())
    });
    steps.collect()
}

fn jobs_in(state: &State, phase: Phase) -> Vec<JobId> {
    let own = state
        .jobs
        .all_before(JobId(u64::MAX))
        .filter(|(.., job)| job.name == NAME && job.phase == phase);
    own.map(|(_, job, _)| job).collect()
}

impl World {
    pub(super) fn work_in_bulk(&mut self, rng: &mut Rng) {
        let Some(state) = self.newest_state().filter(|_| self.faults.features.bulk) else {
            return;
        };
        let mut requests = Vec::new();
        // A leader that has lost its place may still write beside the new one.
        for _ in 0..1 + u64::from(rng.chance(200_000)) {
            let writer = rng.pick(&self.servers).and_then(|server| server.replica.as_ref());
            requests.extend(
                writer
                    .into_iter()
                    .flat_map(|replica| next_steps(replica.state(), rng.within(1, 8))),
            );
        }
        if !self.calm && rng.chance(ACTS_PPM) {
            requests.extend(match rng.within(0, 3) {
                0 => rng
                    .pick(&jobs_in(state, Phase::Closed))
                    .map(|job| Request::Cancel { job: *job }),
                1 => rng.pick(&jobs_in(state, Phase::Cancelled)).map(|job| {
                    let max_cost = rng.chance(500_000).then_some(MicroUsd(0));
                    ResumeJob {
                        job: *job,
                        max_cost,
                        ..ResumeJob::default()
                    }
                    .into_request()
                }),
                _ => (state.bulk.unsettled().count() < AT_ONCE).then(|| submit(rng, self.buying.is_some())),
            });
        }
        for request in requests {
            if let Some(leader) = self.leader() {
                self.send_request(leader, Requester::Rep("default"), 0, SECOND, request);
            }
        }
    }
}
