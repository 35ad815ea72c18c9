//! Simulated workers: each has a machine name, a process, and perhaps a session and a stream.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::command::{Join, TaskResults};
use rebound_core::event::Cause;
use rebound_core::leader::{Cursors, Pace};
use rebound_core::limits::WORKER_HEARTBEAT;
use rebound_core::records::{Row, Rows, RowsBuilder};
use rebound_core::replica::Desired;
use rebound_core::replica::*;
use rebound_core::reply::RequestError;
use rebound_core::types::*;

use super::{Requester, Stage};

/// One worker of a simulated cluster.
pub struct SimWorker {
    /// The request that the worker's process sends to join the cluster.
    pub join: Join,
    /// True if the worker sends no heartbeats, although its stream is open.
    pub silent: bool,
    /// Time of the worker's next heartbeat, in µs.
    pub next_word: u64,
    session: Option<(ClusterId, WorkerId)>,
    /// The server at the other end of the worker's stream; `None` if it has no stream.
    stream: Option<u64>,
    /// For each task that the worker was ever given, the latest fence that it received.
    fences: BTreeMap<(JobId, u64), Fence>,
    /// The worker's measurements in µs: the time from sending results to the answer, the time for fetching a photo, and
    /// the time for processing one (the same for all specs).
    pub measured: (u64, u64, u64),
    specs: BTreeSet<SpecId>,
    /// For each run, the task after the last one that the worker has started.
    pub started: BTreeMap<(JobId, Fence), u64>,
}

impl SimWorker {
    /// A worker whose process has not connected.
    pub fn new(join: Join) -> SimWorker {
        SimWorker {
            join,
            silent: false,
            next_word: 0,
            session: None,
            stream: None,
            fences: BTreeMap::new(),
            measured: (0, 0, 0),
            specs: BTreeSet::new(),
            started: BTreeMap::new(),
        }
    }

    /// Simulates a restart of the worker's agent: the session is forgotten, but fences that the old process received
    /// stay known from its spool.
    pub fn begin_again(&mut self, join: Join) {
        (self.join, self.session, self.stream) = (join, None, None);
    }

    /// The speed that the worker reports.
    pub fn pace(&self) -> Pace {
        let (answer, fetch, service) = self.measured;
        Pace {
            answer,
            fetch,
            service: self.specs.iter().map(|spec| (*spec, service)).collect(),
            running: BTreeMap::new(),
            parallel: Default::default(),
        }
    }

    /// The progress in its runs that the worker reports.
    pub fn cursors(&self) -> Cursors {
        let mut cursors = Cursors::default();
        for ((job, given), next) in &self.started {
            cursors.record(*job, *given, *next);
        }
        cursors
    }

    /// The latest fence that the worker received for a task.
    pub fn fence(&self, job: JobId, task: u64) -> Option<Fence> {
        self.fences.get(&(job, task)).copied()
    }
}

impl Stage {
    /// A worker opens a stream, and names its earlier session if it had one.
    pub fn hello(&mut self, name: &str, server: u64) {
        let seat = self.workers.get_mut(name).expect("a worker of this stage");
        seat.stream = None;
        let (join, session) = (Box::new(seat.join.clone()), seat.session.clone());
        let request = Request::Hello { join, session };
        self.question(server, Requester::Worker(name.to_owned()), "default", 0, request);
    }

    /// A worker sends a report. False if it has no stream.
    pub fn speak(&mut self, name: &str, message: WorkerMessage) -> bool {
        let seat = self.workers.get_mut(name).expect("a worker of this stage");
        let (Some(server), Some((_, worker))) = (seat.stream, seat.session.clone()) else {
            return false;
        };
        seat.next_word = self.now + WORKER_HEARTBEAT;
        self.inbox(server).push(Input::Worker { worker, message });
        true
    }

    /// Sends all heartbeats that are due.
    pub(super) fn workers_speak(&mut self) {
        let due: Vec<String> = self
            .workers
            .iter()
            .filter(|(_, seat)| !seat.silent && seat.next_word <= self.now)
            .map(|(name, _)| name.clone())
            .collect();
        for name in due {
            let heartbeat = WorkerMessage::Heartbeat {
                running: 0,
                spooled: 0,
                spool_full: false,
                pace: self.workers[&name].pace(),
                cursors: self.workers[&name].cursors(),
                at_risk: false,
            };
            self.speak(&name, heartbeat);
        }
    }

    pub(super) fn welcomed(&mut self, name: &str, server: u64, answer: Result<Answer, RequestError>) {
        let now = self.now;
        let seat = self.workers.get_mut(name).expect("a worker of this stage");
        if let Ok(Answer::Welcome { worker, cluster, .. }) = answer {
            seat.session = Some((cluster, worker));
            seat.stream = Some(server);
            seat.next_word = now + WORKER_HEARTBEAT;
        }
    }

    pub(super) fn told(&mut self, server: u64, worker: WorkerId, desired: &Desired) {
        let Some(name) = self.seat_of(server, worker) else {
            return;
        };
        let seat = self.workers.get_mut(&name).expect("just found");
        seat.specs.extend(desired.specs.keys());
        for run in &desired.runs {
            let tasks = run.first..=run.last;
            seat.fences.extend(tasks.map(|task| ((run.job, task), run.fence)));
        }
    }

    pub(super) fn hang_up(&mut self, server: u64, worker: WorkerId) {
        if let Some(name) = self.seat_of(server, worker) {
            self.workers.get_mut(&name).expect("just found").stream = None;
            let line = format!("server {server} hangs up on {}", self.names.worker(worker));
            self.say(line);
        }
    }

    /// Ends all streams to a server that has stopped or leads no more.
    pub(super) fn streams_end(&mut self, server: u64) {
        for seat in self.workers.values_mut() {
            if seat.stream == Some(server) {
                seat.stream = None;
            }
        }
    }

    /// Name of the worker that has this session with this server.
    pub(super) fn seat_of(&self, server: u64, worker: WorkerId) -> Option<String> {
        let of = |seat: &SimWorker| {
            seat.stream == Some(server) && seat.session.as_ref().is_some_and(|(_, id)| *id == worker)
        };
        let found = self.workers.iter().find(|(_, seat)| of(seat));
        found.map(|(name, _)| name.clone())
    }
}

/// The same report with one more task, whose result has this size.
pub fn longer(report: &TaskResults, bytes: usize) -> TaskResults {
    let mut builder = RowsBuilder::default();
    report.rows.iter().for_each(|row| builder.push(row));
    builder.push(Row {
        started: Time(0),
        ended: Time(0),
        output: &vec![b'x'; bytes],
    });
    let rows = builder.finish();
    TaskResults {
        rows,
        ..report.clone()
    }
}

/// A report of one attempt.
pub fn report(job: JobId, task: u64, fence: Fence, cause: Option<Cause>, bytes: usize) -> TaskResults {
    TaskResults {
        job,
        first: task,
        fence,
        cause,
        rows: Rows::one(Row {
            started: Time(0),
            ended: Time(0),
            output: &vec![b'x'; bytes],
        }),
        logs: Vec::new(),
        is_excused: false,
        steps: Vec::new(),
        version: None,
    }
}
