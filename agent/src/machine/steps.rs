//! Times the steps of each photo that is fetched, for `rebound task show`. The leader also sees in them that a download
//! crawls. Start with [`Timelines`].

use std::collections::BTreeMap;

use rebound_proto::agent::{STEPS, Step, Steps, UNDERWAY_MAX};
use rebound_proto::v1;

use super::TaskKey;
use super::work::{TaskState, Work};

#[derive(Debug, Default)]
struct Timeline {
    /// When each step began, in µs on the monotonic clock.
    began: [Option<u64>; STEPS],
    awaited: v1::Awaited,
    percent: u32,
}

impl Timeline {
    fn steps(&self, now_us: u64) -> Steps {
        let ago = |began: u64| u32::try_from(now_us.saturating_sub(began) / 1_000).unwrap_or(u32::MAX);
        self.began.map(|began| began.map_or(0, |began| ago(began).max(1)))
    }
}

/// The steps of all photos that are being fetched or read.
#[derive(Debug, Default)]
pub(super) struct Timelines {
    /// When each job's tasks with one fence came.
    assigned: BTreeMap<(u64, u64), u64>,
    photos: BTreeMap<TaskKey, Timeline>,
}

impl Timelines {
    /// Notes the new runs of a desired set, and forgets what it has taken away.
    pub fn follow(&mut self, work: &Work, now_us: u64) {
        let timed = work
            .runs
            .iter()
            .filter(|run| work.specs.get(&run.spec).is_some_and(|spec| !spec.is_noop));
        let since = |key| (key, self.assigned.get(&key).copied().unwrap_or(now_us));
        self.assigned = timed.map(|run| since((run.job, run.fence))).collect();
        self.photos.retain(|task, _| work.state(*task).is_some());
    }

    /// Begins a photo's timeline with its fetch.
    pub fn begin(&mut self, task: TaskKey, now_us: u64) {
        let mut timeline = Timeline::default();
        timeline.began[Step::Assigned as usize] = self.assigned.get(&(task.job, task.fence)).copied();
        self.photos.insert(task, timeline);
        self.record(task, Step::Fetching, now_us);
    }

    /// Notes that a photo begins a step, perhaps again.
    pub fn record(&mut self, task: TaskKey, step: Step, now_us: u64) {
        if let Some(timeline) = self.photos.get_mut(&task) {
            timeline.began[step as usize..].fill(None);
            timeline.began[step as usize] = Some(now_us);
        }
    }

    /// Notes what a photo's fetch waits for.
    pub fn awaits(&mut self, task: TaskKey, awaited: v1::Awaited, percent: u32) {
        if let Some(timeline) = self.photos.get_mut(&task) {
            (timeline.awaited, timeline.percent) = (awaited, percent);
        }
    }

    /// Ends a photo's timeline, and returns its steps.
    pub fn end(&mut self, task: TaskKey, now_us: u64) -> Steps {
        let timeline = self.photos.remove(&task);
        timeline.map_or_else(Steps::default, |timeline| timeline.steps(now_us))
    }

    /// The photos that are on their way, the oldest first.
    pub fn for_heartbeat(&self, work: &Work, now_us: u64) -> Vec<v1::Underway> {
        let is_underway = |task| work.state(task).is_some_and(|state| state != TaskState::Waiting);
        let mut all = Vec::from_iter(self.photos.iter().filter(|(task, _)| is_underway(**task)));
        all.sort_by_key(|(_, timeline)| timeline.began[Step::Fetching as usize]);
        let underway = all
            .into_iter()
            .take(UNDERWAY_MAX)
            .map(|(task, timeline)| v1::Underway {
                job: task.job,
                given: task.fence,
                task: task.task,
                steps_ms: timeline.steps(now_us).to_vec(),
                awaited: timeline.awaited.into(),
                percent: timeline.percent,
            });
        underway.collect()
    }
}
