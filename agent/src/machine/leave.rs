//! Leaving the cluster: return unstarted tasks, finish running ones, wait for the answers to the last results, exit.

use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body as Say;

use super::completion::truncate_message;
use super::limits::{LEAVE_ANSWERS_US, LEAVE_WORK_US};
use super::session::{LinkState, send};
use super::work::TaskState;
use super::{Action, Failure, Machine, Now, TaskKey};

pub(super) struct Departure {
    why: String,
    /// Deadline for running attempts, in µs on the monotonic clock. It is set on SIGTERM, because a service manager
    /// soon kills the process, and on a notice that the cloud takes the machine back. It is `u64::MAX` (no deadline) if
    /// the worker is only being drained.
    work_until_us: u64,
    /// Since when all recognisers have been idle, in µs on the monotonic clock; `None` while any of them is working.
    idle_us: Option<u64>,
    /// When the cloud will take the machine back, in µs on the monotonic clock; `None`: there was no notice.
    reclaimed_at_us: Option<u64>,
    /// True once the process was asked to end (SIGTERM or SIGINT). The next such request ends it at once.
    announced: bool,
}

impl Departure {
    /// Whether the worker leaves only because the cluster drained it.
    fn is_drain(&self) -> bool {
        self.work_until_us == u64::MAX && self.reclaimed_at_us.is_none()
    }
}

impl Machine {
    /// True if the worker leaves because its process was told to end or its machine will be taken back, not because the
    /// cluster drained it.
    pub fn must_leave(&self) -> bool {
        self.leave.as_ref().is_some_and(|leave| !leave.is_drain())
    }

    /// Called when a new session begins. If the cluster was draining this worker, that drain applied only to the old
    /// worker id. So the worker now leaves as it does after SIGTERM: it has a deadline, and the cluster cannot make it
    /// stay.
    pub(super) fn leave_again(&mut self, now: Now) {
        if let Some(leave) = self.leave.as_mut().filter(|leave| leave.is_drain()) {
            leave.work_until_us = now.mono_us.saturating_add(LEAVE_WORK_US);
        }
    }

    /// The cluster has cancelled the drain: the worker stays, unless it has another reason to leave.
    pub(super) fn cancel_drain(&mut self) {
        if self.leave.as_ref().is_some_and(Departure::is_drain) {
            self.leave = None;
        }
    }

    /// Starts to leave the cluster. `hurried` is true if the process was asked to end, and false if the cluster drained
    /// the worker. After a second request to end, the process exits at once.
    pub(super) fn leave(&mut self, now: Now, why: String, hurried: bool, out: &mut Vec<Action>) {
        let work_until_us = if hurried {
            now.mono_us.saturating_add(LEAVE_WORK_US)
        } else {
            u64::MAX
        };
        if let Some(leave) = &mut self.leave {
            if leave.announced {
                return self.exit(out);
            }
            // The worker is already leaving, after a drain or a notice from the cloud. Keep the existing deadline if it
            // is earlier than the new one.
            let was_drain = leave.is_drain();
            leave.work_until_us = leave.work_until_us.min(work_until_us);
            leave.announced = hurried;
            if was_drain && hurried {
                // During a drain, the worker waits without a time limit for its last results to be acknowledged. After
                // a signal, that wait has a time limit. Restart its timer, so that the time already waited does not
                // count.
                leave.idle_us = None;
                // Tell the leader that this agent leaves for good, so that the leader does not try to cancel the drain.
                self.announce_leaving(now, out);
            }
            return;
        }
        self.leave = Some(Departure {
            why: truncate_message(why),
            work_until_us,
            idle_us: None,
            reclaimed_at_us: None,
            announced: hurried,
        });
        self.announce_leaving(now, out);
    }

    /// The cloud will take the machine back: accept nothing new, finish what fits into the time left, and leave.
    pub(super) fn on_interruption_notice(&mut self, now: Now, within_us: u64, out: &mut Vec<Action>) {
        let taken_us = now.mono_us.saturating_add(within_us);
        let work_until_us = taken_us
            .saturating_sub(self.config.notice_margin_us)
            .max(now.mono_us);
        let leave = self.leave.get_or_insert_with(|| Departure {
            why: "its machine will be taken back".to_owned(),
            work_until_us,
            idle_us: None,
            reclaimed_at_us: None,
            announced: false,
        });
        leave.work_until_us = leave.work_until_us.min(work_until_us);
        if leave.reclaimed_at_us.is_none_or(|before| taken_us < before) {
            leave.reclaimed_at_us = Some(taken_us);
            self.announce_leaving(now, out);
        }
    }

    /// Tells the leader that this worker leaves, and when its machine will be taken back. Repeated on each new stream.
    pub(super) fn announce_leaving(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.link == LinkState::Up
            && let Some(leave) = &self.leave
        {
            if let Some(taken_us) = leave.reclaimed_at_us {
                let within_us = taken_us.saturating_sub(now.mono_us);
                out.push(send(Say::Noticed(v1::Noticed { within_us })));
            }
            out.push(send(Say::Leaving(v1::Leaving {
                why: leave.why.clone(),
                empty: false,
                drained: leave.is_drain(),
            })));
        }
    }

    /// If the cloud will take the machine back, stops all attempts that are still running at the deadline
    /// `work_until_us`. Their tasks are handed back to the cluster like tasks that never started.
    pub(super) fn stop_late(&mut self, now: Now, out: &mut Vec<Action>) {
        let Some(leave) = &mut self.leave else { return };
        let Some(taken_us) = leave.reclaimed_at_us else {
            return;
        };
        if now.mono_us >= leave.work_until_us && leave.work_until_us < taken_us {
            // From now until the machine is taken back, the worker only waits for the answers to its last results.
            leave.work_until_us = taken_us;
            self.work.stop_all(out);
        }
    }

    /// If the worker is leaving, hands unstarted tasks back to the cluster. Each becomes a result with the cause
    /// `Released`, as long as the spool has room. A stopped suspect is handed back only after its recogniser has ended,
    /// so that it never runs on two workers at once.
    pub(super) fn release_waiting(&mut self, now: Now, out: &mut Vec<Action>) {
        let Some(leave) = &self.leave else { return };
        let message = format!("the worker leaves: {}", leave.why);
        let mut unstarted: Vec<(TaskKey, TaskState)> = Vec::new();
        if self.work.has_waiting() {
            for run in &self.work.runs {
                let tasks = run.states.iter().enumerate();
                let tasks = tasks.map(|(at, state)| (run.key(at), *state));
                unstarted.extend(tasks.filter(|(key, _)| !run.alone || !self.work.slots.is_running(*key)));
            }
        }
        unstarted.retain(|(_, state)| !matches!(state, TaskState::Running | TaskState::Over));
        // Tasks whose photo is fetched or being fetched come first: they have already reserved their room in the spool.
        unstarted.sort_by_key(|(_, state)| *state == TaskState::Waiting);
        for (key, state) in unstarted {
            if state == TaskState::Waiting && !self.has_room() {
                break;
            }
            if state != TaskState::Waiting {
                self.timings.forget(key);
                out.push(Action::Forget { task: key });
            }
            let failure = Failure::new(v1::Cause::Released, message.clone());
            self.spool_failure(now, key, failure, out);
        }
    }

    /// The next deadline of a leaving worker, in µs on the monotonic clock. At that time either the process exits, or
    /// [`Self::stop_late`] stops the running attempts and sets a later deadline. `None` if the worker is not leaving.
    /// Also `None` if it is only being drained: it then waits without a timeout until its last results are
    /// acknowledged.
    pub(super) fn leave_deadline(&self) -> Option<u64> {
        let leave = self.leave.as_ref().filter(|leave| !leave.is_drain())?;
        let answers = leave
            .idle_us
            .map_or(u64::MAX, |idle| idle.saturating_add(LEAVE_ANSWERS_US));
        Some(leave.work_until_us.min(answers))
    }

    /// Ends the process of a leaving worker when nothing is left to do, or when its time is up.
    pub(super) fn end_leaving(&mut self, now: Now, out: &mut Vec<Action>) {
        let idle = self.running() == 0;
        let is_up = self.link == LinkState::Up;
        let empty = idle && self.outbox.len() == 0 && !self.work.has_waiting();
        let Some(leave) = self.leave.as_mut() else { return };
        if idle {
            leave.idle_us.get_or_insert(now.mono_us);
        }
        if empty && is_up {
            out.push(send(Say::Leaving(v1::Leaving {
                why: leave.why.clone(),
                empty: true,
                drained: leave.is_drain(),
            })));
        }
        let nobody_to_tell = self.session.is_none() && self.outbox.len() == 0;
        let late = self.leave_deadline().is_some_and(|until| now.mono_us >= until);
        if (empty && (is_up || nobody_to_tell)) || late {
            self.exit(out);
        }
    }

    fn exit(&mut self, out: &mut Vec<Action>) {
        self.exited = true;
        out.push(Action::Exit);
    }
}
