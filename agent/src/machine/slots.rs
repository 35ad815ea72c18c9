//! Slots: the attempts that run now, and the resources that their specs reserve.

use std::collections::{BTreeMap, BTreeSet};

use rebound_proto::v1;

use super::TaskKey;

/// The attempt in a slot.
pub(super) struct RunningAttempt {
    pub task: TaskKey,
    pub resources: v1::Resources,
    pub spec: u64,
    pub started_wall_us: u64,
    /// When the attempt started, in µs on the monotonic clock.
    pub started_us: u64,
    /// True if the attempt was stopped: its outcome is ignored.
    pub stopping: bool,
}

pub(super) struct Slots {
    slots: Vec<Option<RunningAttempt>>,
    free: BTreeSet<usize>,
    busy: BTreeMap<TaskKey, usize>,
    /// Resources that the attempts in all slots reserve: thousandths of a CPU, MiB of memory, GPUs.
    used: [u64; 3],
}

fn amounts(resources: &v1::Resources) -> [u64; 3] {
    [resources.milli_cpu, resources.memory_mib, resources.gpus].map(u64::from)
}

impl Slots {
    pub fn new(count: u32) -> Slots {
        Slots {
            slots: (0..count).map(|_| None).collect(),
            free: (0..count as usize).collect(),
            busy: BTreeMap::new(),
            used: [0; 3],
        }
    }

    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn attempts(&self) -> impl Iterator<Item = &RunningAttempt> {
        self.slots.iter().flatten()
    }

    pub fn running(&self) -> usize {
        self.busy.len()
    }

    pub fn has_free(&self) -> bool {
        !self.free.is_empty()
    }

    pub fn is_running(&self, task: TaskKey) -> bool {
        self.busy.contains_key(&task)
    }

    /// Puts an attempt into the first free slot; `None` if all slots are taken.
    pub fn occupy(&mut self, attempt: RunningAttempt) -> Option<usize> {
        let slot = self.free.pop_first()?;
        self.busy.insert(attempt.task, slot);
        for (sum, one) in self.used.iter_mut().zip(amounts(&attempt.resources)) {
            *sum += one;
        }
        self.slots[slot] = Some(attempt);
        Some(slot)
    }

    /// Frees the slot of a task and returns what was in it.
    pub fn release(&mut self, task: TaskKey) -> Option<RunningAttempt> {
        let slot = self.busy.remove(&task)?;
        self.free.insert(slot);
        let held = self.slots[slot].take()?;
        for (sum, one) in self.used.iter_mut().zip(amounts(&held.resources)) {
            *sum -= one;
        }
        Some(held)
    }

    /// Marks a task's attempt as stopped and returns its slot.
    pub fn stop(&mut self, task: TaskKey) -> Option<usize> {
        let slot = *self.busy.get(&task)?;
        self.slots[slot].as_mut()?.stopping = true;
        Some(slot)
    }

    /// Whether a task fits beside the running ones. `need` is what the task requires, `have` the machine's total
    /// resources. On an idle machine every task fits: a task that needs more than the machine has would otherwise wait
    /// for ever.
    pub fn fits(&self, need: &v1::Resources, have: &v1::Resources) -> bool {
        let fits = |((used, need), have): ((&u64, u64), u64)| used + need <= have;
        let sums = self.used.iter().zip(amounts(need)).zip(amounts(have));
        self.busy.is_empty() || sums.into_iter().all(fits)
    }

    pub fn check(&self) {
        assert_eq!(self.free.len() + self.busy.len(), self.slots.len());
        let mut used = [0; 3];
        for (task, slot) in &self.busy {
            let held = self.slots[*slot].as_ref().expect("a busy slot holds something");
            assert_eq!(held.task, *task);
            for (sum, one) in used.iter_mut().zip(amounts(&held.resources)) {
                *sum += one;
            }
        }
        assert_eq!(used, self.used);
        assert!(self.free.iter().all(|slot| self.slots[*slot].is_none()));
    }
}
