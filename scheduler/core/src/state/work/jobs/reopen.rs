//! Keeps a job open for longer, and makes a cancelled one live again.

use super::*;

impl Jobs {
    /// Moves the time at which the cluster closes an open job.
    pub(crate) fn keep_open(&mut self, env: EnvId, id: JobId, until: Time) {
        let job = self.table.get_mut(&(env, id)).expect("an open job");
        self.closing.remove(&(job.close_at, id));
        job.close_at = until;
        self.closing.insert((until, id));
    }

    /// The ranges of a job's tasks within `tasks` that have ended, or with `has_ended` false those that have not.
    pub(crate) fn ranges(
        &self,
        (env, id): (EnvId, JobId),
        tasks: Range<u64>,
        has_ended: bool,
    ) -> impl Iterator<Item = Range<u64>> + '_ {
        let mut page = (u64::MAX, None);
        let mut is_wanted = move |task: u64| {
            let number = task / PAGE_TASKS;
            if page.0 != number {
                page = (number, self.pages.get(&(env, id, number)));
            }
            let end = page
                .1
                .map_or(TaskEnd::Unended, |page| page.get(task % PAGE_TASKS));
            (end != TaskEnd::Unended) == has_ended
        };
        let mut next = tasks.start;
        std::iter::from_fn(move || {
            let from = (next..tasks.end).find(|task| is_wanted(*task))?;
            next = (from..tasks.end)
                .find(|task| !is_wanted(*task))
                .unwrap_or(tasks.end);
            Some(from..next)
        })
    }

    /// Makes a cancelled job a closed one with this spec. Its tasks that have not ended get this deadline, and are no
    /// longer late. [`Jobs::requeue`] must follow.
    pub(crate) fn reopen(&mut self, env: EnvId, id: JobId, spec: SpecId, due: Option<Time>) {
        let job = self.table.get(&(env, id)).expect("a cancelled job");
        // Tasks can be left behind only while they are late, so their appends stay late.
        let last_behind = job
            .behind
            .last()
            .and_then(|(_, to)| self.append_of(env, id, to - 1));
        let late_to = last_behind.map_or(0, |(first, append)| first + append.count);
        let forgiven = self.unended_in(env, id, late_to..job.late_to);
        let job = self.table.get_mut(&(env, id)).expect("just found");
        self.ended.remove(&(job.ended.take().expect("it has ended"), id));
        (job.phase, job.spec, job.late_to) = (Phase::Closed, spec, late_to);
        (job.deadline, job.deadline_in, job.late) = (due, None, job.late - forgiven);
        self.live_bytes += job.bytes;
        *self.live_bytes_of.entry(env).or_default() += job.bytes;
        let appends = self.appends.range((env, id, 0)..=(env, id, u64::MAX));
        for (key, mut append) in Vec::from_iter(appends.map(|(key, append)| (*key, *append))) {
            let first = key.2;
            if first >= late_to {
                append.due = due;
                self.due.extend(due.map(|due| (due, env, id, first)));
            }
            self.appends.insert(key, append);
            let unended = self.unended_in(env, id, first..first + append.count);
            add_to(&mut self.backlog, spec, append.due, unended);
        }
    }
}
