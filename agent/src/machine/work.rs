//! The tasks that the leader has assigned to this worker (the desired set), and the state of each. They come as runs
//! (ranges of a job's tasks), in the order in which the worker must do them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rebound_proto::v1;

use super::limits::{MAX_DESIRED_TASKS, MAX_SPECS};
use super::photos::{Photos, Uri};
use super::slots::Slots;
use super::{Action, NOOP, TaskKey};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TaskState {
    Waiting,
    Fetching,
    /// The task's photo was fetched.
    Ready,
    /// The fetch goes on, but the photo's source has a passing fault. Later tasks do not wait for this one.
    Delayed,
    /// The photo was fetched after a delay. The task starts as soon as a slot is free.
    Arrived,
    Running,
    /// The task has a result, spooled or already acknowledged. It keeps this state until a desired set omits the task.
    Over,
}

const STATES: usize = 7;

impl TaskState {
    /// The states of a task whose photo is on this machine or on its way, and that has not started.
    pub const WITH_PHOTO: [TaskState; 4] = [
        TaskState::Fetching,
        TaskState::Ready,
        TaskState::Delayed,
        TaskState::Arrived,
    ];

    /// True if later tasks of the run may start.
    fn is_passed(self) -> bool {
        !matches!(self, TaskState::Waiting | TaskState::Fetching | TaskState::Ready)
    }
}

/// A spec that the leader has sent, with a cached flag that says whether its recogniser is `noop`.
pub(super) struct CachedSpec {
    pub spec: Arc<v1::Spec>,
    /// True if the spec names the built-in recogniser `noop`, which needs no photo.
    pub is_noop: bool,
}

/// A run of the desired set. Its tasks are started in order.
pub(super) struct Run {
    pub job: u64,
    pub fence: u64,
    pub first: u64,
    pub spec: u64,
    /// True if the run consists of suspects. They run only while the agent is in contact with a leader.
    pub alone: bool,
    /// State of each task of the run, in order.
    pub states: Vec<TaskState>,
    pub photos: Arc<Photos>,
    /// Number of tasks at the start of the run that are running, finished or were delayed. It is also the offset of the
    /// next task to start in order.
    pub begun: usize,
    /// Number of tasks at the start of the run that are past the state `Waiting`. It is also the offset of the next
    /// photo to fetch.
    pub fetched: usize,
}

/// Sort key of a run: job, fence (`fence`), first task.
type RunKey = (u64, u64, u64);

impl Run {
    fn sort_key(&self) -> RunKey {
        (self.job, self.fence, self.first)
    }

    pub fn end(&self) -> u64 {
        self.first + self.states.len() as u64
    }

    pub fn key(&self, at: usize) -> TaskKey {
        TaskKey {
            job: self.job,
            fence: self.fence,
            task: self.first + at as u64,
        }
    }

    pub fn uri(&self, at: usize) -> Uri {
        Uri::of(&self.photos, self.first + at as u64)
    }

    /// Index in the job after the last task that has started in order. The leader may take back the tasks from there on.
    pub fn cursor(&self) -> u64 {
        let started = |state: &TaskState| matches!(state, TaskState::Running | TaskState::Over);
        let last = self.states[..self.begun].iter().rposition(started);
        self.first + last.map_or(0, |at| at as u64 + 1)
    }

    /// Cuts the run before `task`, and returns the tasks from there on as a run of their own.
    fn split_off(&mut self, task: u64) -> Run {
        let states = self.states.split_off((task - self.first) as usize);
        let mut rest = Run {
            first: task,
            states,
            photos: self.photos.clone(),
            ..*self
        };
        self.count_off();
        rest.count_off();
        rest
    }

    fn count_off(&mut self) {
        let first =
            |passes: fn(TaskState) -> bool| self.states.iter().take_while(|state| passes(**state)).count();
        self.begun = first(TaskState::is_passed);
        self.fetched = first(|state| state != TaskState::Waiting);
    }
}

pub(super) struct Work {
    /// Runs in the order of the desired set.
    pub runs: Vec<Run>,
    run_keys: BTreeMap<RunKey, usize>,
    /// Number of tasks in each state.
    counts: [usize; STATES],
    /// All runs before this index have no tasks left to start in order.
    pub open_from: usize,
    /// Specs sent on this stream, and older ones that are still in use.
    pub specs: BTreeMap<u64, CachedSpec>,
    pub slots: Slots,
}

impl Work {
    pub fn new(slots: u32) -> Work {
        Work {
            runs: Vec::new(),
            run_keys: BTreeMap::new(),
            counts: [0; STATES],
            open_from: 0,
            specs: BTreeMap::new(),
            slots: Slots::new(slots),
        }
    }

    /// Number of tasks in any of these states.
    pub fn count(&self, states: &[TaskState]) -> usize {
        states.iter().map(|state| self.counts[*state as usize]).sum()
    }

    pub fn tasks(&self) -> usize {
        self.counts.iter().sum()
    }

    pub fn has_waiting(&self) -> bool {
        self.count(&[TaskState::Waiting]) + self.count(&TaskState::WITH_PHOTO) > 0
    }

    /// How many tasks have not started, without those that wait for their source.
    pub fn ahead(&self) -> usize {
        self.count(&[TaskState::Waiting, TaskState::Fetching, TaskState::Ready])
    }

    /// How many results the work in progress may still produce.
    pub fn results_expected(&self) -> usize {
        self.count(&TaskState::WITH_PHOTO) + self.count(&[TaskState::Running])
    }

    /// For each job with delayed photos, how many it has.
    pub fn delayed(&self) -> BTreeMap<u64, u32> {
        let mut jobs = BTreeMap::new();
        if self.count(&[TaskState::Delayed]) > 0 {
            for run in &self.runs {
                for _ in run.states.iter().filter(|state| **state == TaskState::Delayed) {
                    *jobs.entry(run.job).or_default() += 1;
                }
            }
        }
        jobs
    }

    /// Index of a task's run, and of the task in that run.
    pub fn find(&self, key: TaskKey) -> Option<(usize, usize)> {
        let (_, run) = self
            .run_keys
            .range(..=(key.job, key.fence, key.task))
            .next_back()?;
        let found = &self.runs[*run];
        let here = found.job == key.job && found.fence == key.fence && key.task < found.end();
        here.then(|| (*run, (key.task - found.first) as usize))
    }

    pub fn state(&self, key: TaskKey) -> Option<TaskState> {
        self.find(key).map(|(run, at)| self.runs[run].states[at])
    }

    pub fn set(&mut self, key: TaskKey, state: TaskState) {
        if let Some((run, at)) = self.find(key) {
            self.set_at(run, at, state);
        }
    }

    pub fn set_at(&mut self, run: usize, at: usize, state: TaskState) {
        let run = &mut self.runs[run];
        let before = std::mem::replace(&mut run.states[at], state);
        self.counts[before as usize] -= 1;
        self.counts[state as usize] += 1;
        let states = &run.states;
        let begun = |at: &usize| states.get(*at).is_some_and(|state| state.is_passed());
        let fetched = |at: &usize| states.get(*at).is_some_and(|state| *state != TaskState::Waiting);
        run.begun += (run.begun..).take_while(begun).count();
        run.fetched += (run.fetched..).take_while(fetched).count();
        while self
            .runs
            .get(self.open_from)
            .is_some_and(|run| run.begun == run.states.len())
        {
            self.open_from += 1;
        }
    }

    /// Stops running suspects, and puts their tasks back into the state `Waiting`.
    pub fn stop_suspects(&mut self, out: &mut Vec<Action>) {
        self.stop_running(|run| run.alone, out);
    }

    /// Stops all running attempts, and puts their tasks back into the state `Waiting`.
    pub fn stop_all(&mut self, out: &mut Vec<Action>) {
        self.stop_running(|_| true, out);
    }

    fn stop_running(&mut self, which: impl Fn(&Run) -> bool, out: &mut Vec<Action>) {
        for run in self.runs.iter_mut().filter(|run| which(run)) {
            for at in 0..run.states.len() {
                let task = run.key(at);
                if run.states[at] == TaskState::Running
                    && let Some(slot) = self.slots.stop(task)
                {
                    let slot = slot as u32;
                    out.push(Action::Stop { slot, task });
                    run.states[at] = TaskState::Waiting;
                }
            }
            run.count_off();
        }
        self.index();
    }

    /// True if a recogniser is working on a suspect.
    pub fn runs_suspect(&self) -> bool {
        let runs = |run: &Run| run.alone && run.states.contains(&TaskState::Running);
        self.runs.iter().any(runs)
    }

    pub fn forget_unused_specs(&mut self) {
        let used: BTreeSet<u64> = self.runs.iter().map(|run| run.spec).collect();
        self.specs.retain(|id, _| used.contains(id));
    }

    /// Stops or cancels what is in progress for the tasks of a run that left the desired set.
    fn drop_run(&mut self, run: &Run, out: &mut Vec<Action>) {
        for (at, state) in run.states.iter().enumerate() {
            let task = run.key(at);
            match state {
                TaskState::Waiting | TaskState::Over => {}
                TaskState::Fetching | TaskState::Ready | TaskState::Delayed | TaskState::Arrived => {
                    out.push(Action::Forget { task })
                }
                TaskState::Running => {
                    if let Some(slot) = self.slots.stop(task) {
                        let slot = slot as u32;
                        out.push(Action::Stop { slot, task });
                    }
                }
            }
        }
    }

    /// Drops all work, because the session ended.
    pub fn clear(&mut self, out: &mut Vec<Action>) {
        let runs = std::mem::take(&mut self.runs);
        self.index();
        self.specs.clear();
        runs.iter().for_each(|run| self.drop_run(run, out));
    }

    /// The first error in a desired set, if any.
    fn validate(&self, desired: &v1::Desired) -> Option<String> {
        let tasks: u64 = desired.runs.iter().map(|run| u64::from(run.count)).sum();
        if tasks > MAX_DESIRED_TASKS as u64 {
            return Some(format!(
                "a desired set of {tasks} tasks; at most {MAX_DESIRED_TASKS} are taken"
            ));
        }
        let new = |spec: &&v1::Spec| !self.specs.contains_key(&spec.id);
        if self.specs.len() + desired.specs.iter().filter(new).count() > MAX_SPECS {
            return Some(format!("more than {MAX_SPECS} specs on one stream"));
        }
        let fault = desired
            .runs
            .iter()
            .find_map(|run| self.validate_run(run, desired));
        fault.or_else(|| overlap(&desired.runs))
    }

    fn validate_run(&self, run: &v1::Run, desired: &v1::Desired) -> Option<String> {
        let job = run.job;
        let known =
            self.specs.contains_key(&run.spec) || desired.specs.iter().any(|spec| spec.id == run.spec);
        if !known {
            let spec = run.spec;
            return Some(format!(
                "a run of job {job} needs spec {spec}, which was not sent on this stream"
            ));
        }
        let Some(end) = run.first.checked_add(run.count.into()).filter(|_| run.count > 0) else {
            return Some(format!(
                "a run of job {job} has no tasks, or goes past the last number"
            ));
        };
        let first = TaskKey {
            job,
            fence: run.given,
            task: run.first,
        };
        let held = self.find(first).is_some_and(|(at, _)| end <= self.runs[at].end());
        (!held && run.photos.is_none())
            .then(|| format!("a run of job {job} needs photo URIs that were not sent on this stream"))
    }

    /// Replaces the current desired set. `is_spooled` tells whether a task has a result that was not acknowledged.
    pub fn adopt(
        &mut self,
        mut desired: v1::Desired,
        is_spooled: impl Fn(TaskKey) -> bool,
        out: &mut Vec<Action>,
    ) -> Result<(), String> {
        if let Some(fault) = self.validate(&desired) {
            return Err(fault);
        }
        let mut said = Vec::with_capacity(desired.runs.len());
        for run in &mut desired.runs {
            let photos = run.photos.take();
            let photos = photos.map(|photos| Photos::read(run.first, run.count, photos).map(Arc::new));
            let fault = |why| format!("a run of job {} {why}", run.job);
            said.push(photos.transpose().map_err(fault)?);
        }
        for spec in desired.specs {
            self.specs.insert(spec.id, cached_spec(spec));
        }
        let before = std::mem::take(&mut self.runs);
        let mut before: BTreeMap<RunKey, Run> = before.into_iter().map(|run| (run.sort_key(), run)).collect();
        for (run, photos) in desired.runs.iter().zip(said) {
            let run = assemble(run, photos, &mut before, &is_spooled, out);
            self.runs.push(run);
        }
        before.values().for_each(|run| self.drop_run(run, out));
        self.index();
        Ok(())
    }

    fn index(&mut self) {
        let places = self.runs.iter().enumerate();
        self.run_keys = places.map(|(at, run)| (run.sort_key(), at)).collect();
        self.counts = [0; STATES];
        for state in self.runs.iter().flat_map(|run| &run.states) {
            self.counts[*state as usize] += 1;
        }
        let open = |run: &Run| run.begun < run.states.len();
        self.open_from = self.runs.iter().position(open).unwrap_or(self.runs.len());
    }

    pub fn check(&self) {
        self.slots.check();
        assert_eq!(self.run_keys.len(), self.runs.len());
        let mut counts = [0; STATES];
        for (at, run) in self.runs.iter().enumerate() {
            assert_eq!(self.run_keys.get(&run.sort_key()), Some(&at));
            let states = &run.states;
            states.iter().for_each(|state| counts[*state as usize] += 1);
            let begun = |state: &&TaskState| state.is_passed();
            assert_eq!(run.begun, states.iter().take_while(begun).count());
            let fetched = |state: &&TaskState| **state != TaskState::Waiting;
            assert_eq!(run.fetched, states.iter().take_while(fetched).count());
            assert!(at >= self.open_from || run.begun == states.len());
        }
        assert_eq!(counts, self.counts);
    }
}

fn cached_spec(spec: v1::Spec) -> CachedSpec {
    let name = spec.recogniser.split('@').next();
    CachedSpec {
        is_noop: name == Some(NOOP) && spec.version.is_empty(),
        spec: Arc::new(spec),
    }
}

/// Looks for two runs that share a task; returns an error message if there are any.
fn overlap(runs: &[v1::Run]) -> Option<String> {
    let mut places: Vec<(RunKey, u32)> = runs
        .iter()
        .map(|run| ((run.job, run.given, run.first), run.count))
        .collect();
    places.sort_unstable();
    let meet = |pair: &&[(RunKey, u32)]| {
        let [((job, given, first), count), (next, _)] = pair else {
            return false;
        };
        (*job, *given) == (next.0, next.1) && next.2 - first < u64::from(*count)
    };
    let found = places.windows(2).find(meet)?;
    Some(format!("two runs of job {} overlap", found[0].0.0))
}

/// Builds one run of the new desired set. `before` holds the runs of the previous set. Tasks that are in both sets keep
/// their state and are removed from `before`. So after all runs are built, `before` holds only the tasks to drop.
fn assemble(
    wanted: &v1::Run,
    said: Option<Arc<Photos>>,
    before: &mut BTreeMap<RunKey, Run>,
    is_spooled: &impl Fn(TaskKey) -> bool,
    out: &mut Vec<Action>,
) -> Run {
    let end = wanted.first + u64::from(wanted.count);
    let mut run = match take_out(wanted, wanted.first, end, before) {
        Some(part) => part,
        None => Run {
            job: wanted.job,
            fence: wanted.given,
            first: wanted.first,
            spec: wanted.spec,
            alone: wanted.alone,
            states: Vec::with_capacity(wanted.count as usize),
            photos: said.clone().expect("photos that nobody had were said"),
            begun: 0,
            fetched: 0,
        },
    };
    (run.spec, run.alone) = (wanted.spec, wanted.alone);
    run.photos = said.unwrap_or(run.photos);
    let of_one_part = run.end() == end;
    while run.end() < end {
        match take_out(wanted, run.end(), end, before) {
            Some(part) => run.states.extend(part.states),
            None => {
                let task = run.key(run.states.len());
                run.states.push(if is_spooled(task) {
                    TaskState::Over
                } else {
                    TaskState::Waiting
                });
            }
        }
    }
    if !of_one_part {
        keep_in_order(&mut run, out);
    }
    run.count_off();
    run
}

/// Ensures that a run's photos are fetched in order. After the first task in the state `Waiting`, cancels all fetches
/// and drops all fetched photos; those tasks go back to `Waiting`.
fn keep_in_order(run: &mut Run, out: &mut Vec<Action>) {
    let waits = |state: &TaskState| *state == TaskState::Waiting;
    let from = run.states.iter().position(waits).unwrap_or(run.states.len());
    for at in from..run.states.len() {
        if matches!(run.states[at], TaskState::Fetching | TaskState::Ready) {
            out.push(Action::Forget { task: run.key(at) });
            run.states[at] = TaskState::Waiting;
        }
    }
}

/// Removes from `before` the part of an old run that starts at index `task`, and returns it. The part stops before
/// index `end`, or earlier if the old run ends earlier.
fn take_out(wanted: &v1::Run, task: u64, end: u64, before: &mut BTreeMap<RunKey, Run>) -> Option<Run> {
    let place = before
        .range((wanted.job, wanted.given, 0)..=(wanted.job, wanted.given, task))
        .next_back()
        .filter(|(_, run)| task < run.end())
        .map(|(place, _)| *place)?;
    let mut run = before.remove(&place)?;
    if run.first < task {
        let rest = run.split_off(task);
        before.insert(place, std::mem::replace(&mut run, rest));
    }
    if end < run.end() {
        let rest = run.split_off(end);
        before.insert(rest.sort_key(), rest);
    }
    Some(run)
}
