//! Decides which photos start, and which are fetched ahead.

use rebound_proto::agent::Step;
use rebound_proto::v1;

use super::limits::{MAX_CONCURRENCY, MAX_PREFETCH_PER_SLOT, PREFETCH_PER_SLOT};
use super::slots::RunningAttempt;
use super::work::TaskState;
use super::{Action, Failure, Machine, Now};

impl Machine {
    /// True if the spool has room for the result of one more task, besides those of the tasks in progress.
    pub(super) fn has_room(&self) -> bool {
        self.outbox
            .has_room_for(self.work.results_expected() + 1, self.result_bytes_max)
    }

    /// True if the spool is full: the worker begins no further task until the leader acknowledges a result.
    pub fn is_full(&self) -> bool {
        self.outbox.len() > 0 && !self.has_room()
    }

    fn may_begin(&self) -> bool {
        !self.orphaned && self.leave.is_none()
    }

    /// Starts the photos that can start, then fetches others ahead. Does nothing if no leader was heard for too long,
    /// or if the worker is leaving.
    pub(super) fn schedule(&mut self, now: Now, out: &mut Vec<Action>) {
        if !self.may_begin() {
            return;
        }
        self.start_ready(now, out);
        self.fetch_ahead(now, out);
    }

    /// Starts photos while there are free slots. Within a run photos start strictly in order, so that a heartbeat can
    /// report the progress of a run as one number. Only delayed photos are passed, and start when they have arrived.
    fn start_ready(&mut self, now: Now, out: &mut Vec<Action>) {
        let from = if self.has_arrived() {
            0
        } else {
            self.work.open_from
        };
        for run in from..self.work.runs.len() {
            loop {
                if !self.work.slots.has_room() {
                    return;
                }
                match self.start_next_of(run, now, out) {
                    Next::Started => {}
                    Next::Blocked => break,
                    // Start nothing else while a photo waits for resources. Otherwise photos that need fewer resources
                    // could starve it.
                    Next::NoResources => return,
                }
            }
        }
    }

    fn has_arrived(&self) -> bool {
        self.work.count(&[TaskState::Arrived]) > 0
    }

    fn start_next_of(&mut self, run: usize, now: Now, out: &mut Vec<Action>) -> Next {
        let (index, run) = (run, &self.work.runs[run]);
        let arrived = || run.states.iter().position(|state| *state == TaskState::Arrived);
        let at = self.has_arrived().then(arrived).flatten().unwrap_or(run.begun);
        let task = run.key(at);
        let Some(known) = self.work.specs.get(&run.spec) else {
            return Next::Blocked;
        };
        let can = match run.states.get(at) {
            Some(TaskState::Ready | TaskState::Arrived) => true,
            Some(TaskState::Waiting) => known.is_noop && self.has_room(),
            _ => false,
        };
        // Start a suspect only if a leader was heard recently. Otherwise the cluster may already have given it to
        // another worker.
        let cut_off = run.alone && self.now_us >= self.suspects_until();
        // A task that was stopped but is wanted again must wait until its old slot is free.
        if !can || cut_off || self.work.slots.is_running(task) {
            return Next::Blocked;
        }
        let (spec, uri, alone) = (known.spec.clone(), run.uri(at), run.alone);
        let attempt = RunningAttempt {
            task,
            resources: spec.resources.unwrap_or_default(),
            spec: run.spec,
            started_wall_us: now.wall_us,
            started_us: now.mono_us,
            stopping: false,
            loading: false,
            concurrency: if alone {
                1
            } else {
                spec.concurrency.max(1) as usize
            },
        };
        let Some(slot) = self.work.slots.occupy(attempt, &self.config.resources) else {
            return Next::NoResources;
        };
        self.work.set_at(index, at, TaskState::Running);
        self.timelines.record(task, Step::Reading, now.mono_us);
        out.push(Action::Start {
            slot: slot as u32,
            task,
            spec,
            uri,
            alone,
        });
        Next::Started
    }

    fn fetch_ahead(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.work.count(&[TaskState::Waiting]) == 0 {
            return;
        }
        for run in self.work.open_from..self.work.runs.len() {
            let spec = self.work.runs[run].spec;
            if self.work.specs.get(&spec).is_none_or(|known| known.is_noop) {
                continue;
            }
            let failure = self.cannot_run(spec);
            let max = self.work.slots.len() * self.prefetch_per_slot(spec);
            while self.work.runs[run].fetched < self.work.runs[run].states.len() {
                if !self.may_fetch(run, max) || !self.has_room() {
                    return;
                }
                let at = self.work.runs[run].fetched;
                let task = self.work.runs[run].key(at);
                if let Some(failure) = &failure {
                    self.spool_failure(now, task, failure.clone(), out);
                    continue;
                }
                let uri = self.work.runs[run].uri(at);
                self.work.set_at(run, at, TaskState::Fetching);
                self.timings.start_fetch(task, now.mono_us);
                self.timelines.begin(task, now.mono_us);
                out.push(Action::Fetch { task, uri });
            }
        }
    }

    /// True if fewer than `max` photos are fetched ahead. Those of older runs that this run has overtaken do not count:
    /// they would start first, because only they are there.
    fn may_fetch(&self, run: usize, max: usize) -> bool {
        const AHEAD: [TaskState; 2] = [TaskState::Fetching, TaskState::Ready];
        let (ahead, runs) = (self.work.count(&AHEAD), &self.work.runs[run..]);
        let overtaken = runs
            .iter()
            .filter(|other| other.fence < runs[0].fence)
            .flat_map(|other| &other.states[other.begun..other.fetched])
            .filter(|state| AHEAD.contains(state));
        ahead < self.work.slots.len() * MAX_PREFETCH_PER_SLOT
            && (ahead < max || ahead - overtaken.count() < max)
    }

    /// How many photos to fetch ahead per slot, so that the next photo is there when a slot becomes free.
    fn prefetch_per_slot(&self, spec: u64) -> usize {
        let longer = self.timings.fetch_us().saturating_sub(1);
        let times = longer.checked_div(self.timings.service_us(spec)).unwrap_or(0);
        let times = usize::try_from(times).unwrap_or(usize::MAX);
        let concurrency = self
            .work
            .specs
            .get(&spec)
            .map_or(1, |known| known.spec.concurrency.max(1));
        let ahead = PREFETCH_PER_SLOT
            .saturating_add(times)
            .saturating_mul(concurrency as usize);
        ahead.min(MAX_PREFETCH_PER_SLOT)
    }

    /// Fills in what the manifest of an installed recogniser says, as far as the spec leaves it open.
    pub(super) fn complete(&self, spec: &mut v1::Spec) {
        let name = spec.recogniser.split('@').next();
        let mut installed = self.config.recognisers.iter().filter(|_| spec.version.is_empty());
        if let Some(installed) = installed.find(|installed| Some(&*installed.name) == name) {
            spec.concurrency = installed.concurrency;
            if let Some(stated) = installed.resources {
                let own = spec.resources.get_or_insert_default();
                let or = |own: u32, stated: u32| if own == 0 { stated } else { own };
                own.milli_cpu = or(own.milli_cpu, stated.milli_cpu);
                own.memory_mib = or(own.memory_mib, stated.memory_mib);
                own.gpus = or(own.gpus, stated.gpus);
            }
        }
        spec.concurrency = spec.concurrency.min(MAX_CONCURRENCY);
    }

    fn cannot_run(&self, spec: u64) -> Option<Failure> {
        let spec = &self.work.specs.get(&spec)?.spec;
        if !spec.version.is_empty() {
            return None;
        }
        let (name, pin) = spec.recogniser.split_once('@').unwrap_or((&spec.recogniser, ""));
        let message = match self.config.recognisers.iter().find(|here| here.name == name) {
            Some(here) if is_pinned_by(&here.digest, pin) => return None,
            Some(_) => format!(
                "this worker's {name} is a different version than the requested {}",
                spec.recogniser
            ),
            None => format!("this worker has no recogniser {name:?}"),
        };
        Some(Failure::new(v1::Cause::Recogniser, message))
    }
}

/// Result of trying to start the next photo of a run.
enum Next {
    Started,
    /// The run's next photo may not start yet, or the run has no more photos.
    Blocked,
    /// The machine lacks a free slot or free resources for the run's next photo.
    NoResources,
}

/// Whether a recogniser with this digest has the version that a job asks for. `pin` is the beginning of that version's
/// digest, in hex. An empty `pin` allows every version.
fn is_pinned_by(digest: &[u8], pin: &str) -> bool {
    let nibbles = digest.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    pin.len() <= 2 * digest.len()
        && pin
            .chars()
            .zip(nibbles)
            .all(|(digit, nibble)| digit.to_digit(16) == Some(nibble.into()))
}
