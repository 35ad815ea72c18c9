//! Slots: the attempts that run now, and the resources that their specs reserve.
//!
//! A slot stands for one process. It holds one attempt, or several of one spec if the process takes that many. They
//! reserve the spec's resources once.

use std::collections::{BTreeMap, BTreeSet};

use rebound_proto::v1;

use super::TaskKey;

/// An attempt in a slot.
pub(super) struct RunningAttempt {
    pub task: TaskKey,
    pub resources: v1::Resources,
    pub spec: u64,
    pub started_wall_us: u64,
    /// When the attempt started, in µs on the monotonic clock.
    pub started_us: u64,
    /// True if the attempt was stopped: its outcome is ignored.
    pub stopping: bool,
    /// True while it waits for its recogniser to load.
    pub loading: bool,
    /// How many attempts its slot may hold.
    pub concurrency: usize,
}

pub(super) struct Slots {
    slots: Vec<Vec<RunningAttempt>>,
    free: BTreeSet<usize>,
    /// The slots in use that have room for a further attempt.
    open: BTreeSet<usize>,
    busy: BTreeMap<TaskKey, usize>,
    /// Resources that the attempts in all slots reserve: thousandths of a CPU, MiB of memory, GPUs.
    used: [u64; 3],
}

fn amounts(resources: &v1::Resources) -> [u64; 3] {
    [resources.milli_cpu, resources.memory_mib, resources.gpus].map(u64::from)
}

/// For how many photos of a spec a machine has the resources.
pub fn places(spec: &v1::Spec, have: &v1::Resources) -> u64 {
    let needs = amounts(&spec.resources.unwrap_or_default()).into_iter();
    let each = needs
        .zip(amounts(have))
        .filter_map(|(need, have)| have.checked_div(need));
    each.min().unwrap_or(u64::MAX)
}

impl Slots {
    pub fn new(count: u32) -> Slots {
        Slots {
            slots: (0..count).map(|_| Vec::new()).collect(),
            open: BTreeSet::new(),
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

    /// False if no attempt of any spec can start.
    pub fn has_room(&self) -> bool {
        !self.free.is_empty() || !self.open.is_empty()
    }

    pub fn is_running(&self, task: TaskKey) -> bool {
        self.busy.contains_key(&task)
    }

    /// Puts an attempt into a slot whose process takes it too, or else into the first free slot. `None` if there is
    /// neither, or if a free slot lacks the resources. `have` is the machine's total.
    pub fn occupy(&mut self, attempt: RunningAttempt, have: &v1::Resources) -> Option<usize> {
        let takes = |slot: &usize| attempt.concurrency > 1 && self.slots[*slot][0].spec == attempt.spec;
        let slot = match self.open.iter().copied().find(takes) {
            Some(slot) => slot,
            None if self.fits(&attempt.resources, have) => self.free.pop_first()?,
            None => return None,
        };
        if self.slots[slot].is_empty() {
            for (sum, one) in self.used.iter_mut().zip(amounts(&attempt.resources)) {
                *sum += one;
            }
        }
        self.busy.insert(attempt.task, slot);
        self.slots[slot].push(attempt);
        self.update_open(slot);
        Some(slot)
    }

    fn update_open(&mut self, slot: usize) {
        match &self.slots[slot][..] {
            held @ [first, ..] if held.len() < first.concurrency => self.open.insert(slot),
            _ => self.open.remove(&slot),
        };
    }

    /// Takes a task's attempt out of its slot.
    pub fn release(&mut self, task: TaskKey) -> Option<RunningAttempt> {
        let slot = self.busy.remove(&task)?;
        let at = self.slots[slot].iter().position(|held| held.task == task)?;
        let held = self.slots[slot].remove(at);
        if self.slots[slot].is_empty() {
            self.free.insert(slot);
            for (sum, one) in self.used.iter_mut().zip(amounts(&held.resources)) {
                *sum -= one;
            }
        }
        self.update_open(slot);
        Some(held)
    }

    pub fn attempt_mut(&mut self, task: TaskKey) -> Option<&mut RunningAttempt> {
        self.slots[*self.busy.get(&task)?]
            .iter_mut()
            .find(|held| held.task == task)
    }

    /// Marks a task's attempt as stopped and returns its slot.
    pub fn stop(&mut self, task: TaskKey) -> Option<usize> {
        self.attempt_mut(task)?.stopping = true;
        self.busy.get(&task).copied()
    }

    /// How many photos of a spec can run at a time on a machine with the resources `have`.
    pub fn parallel(&self, spec: &v1::Spec, have: &v1::Resources) -> u32 {
        places(spec, have).clamp(1, self.slots.len() as u64) as u32 * spec.concurrency.max(1)
    }

    /// Whether a task fits beside the running ones. `need` is what the task requires, `have` the machine's total
    /// resources. On an idle machine every task fits: a task that needs more than the machine has would otherwise wait
    /// for ever.
    fn fits(&self, need: &v1::Resources, have: &v1::Resources) -> bool {
        let fits = |((used, need), have): ((&u64, u64), u64)| used + need <= have;
        let sums = self.used.iter().zip(amounts(need)).zip(amounts(have));
        self.busy.is_empty() || sums.into_iter().all(fits)
    }

    pub fn check(&self) {
        assert_eq!(self.attempts().count(), self.busy.len());
        let mut used = [0; 3];
        for (slot, held) in self.slots.iter().enumerate() {
            assert_eq!(self.free.contains(&slot), held.is_empty());
            let room = held.first().map_or(0, |first| first.concurrency);
            assert!(held.len() <= room && self.open.contains(&slot) == (held.len() < room));
            assert!(
                held.iter()
                    .all(|other| other.spec == held[0].spec && self.busy[&other.task] == slot)
            );
            for (sum, one) in used
                .iter_mut()
                .zip(held.iter().take(1).flat_map(|first| amounts(&first.resources)))
            {
                *sum += one;
            }
        }
        assert_eq!(used, self.used);
    }
}
