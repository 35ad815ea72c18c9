//! Records the history of calls about each job, for the linearizability check. The calls come from the job's client,
//! and from other callers who read the job, cancel it, or repeat the client's request.

use rebound_core::query::{GetJob, JobView};
use rebound_core::replica::{Answer, Request};
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::types::*;

use super::tenants::STRANGERS_PPM;
use super::{Calls, Requester, SimEvent, World};
use crate::history::job::{self, Op};
use crate::history::{Call, Verdict, check};
use crate::hosts::EPOCH;

/// Callers other than a job's own client choose among the newest job and this many jobs before it.
const ABOUT: u64 = 12;
/// Once a job has had this many calls, only its own client makes more. Each call slows down the linearizability check,
/// which searches for a valid order of all calls.
const CALLS_MAX: usize = 120;

impl World {
    pub(super) fn moment(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    fn begin_call(&mut self, client: usize, op: Op) -> usize {
        let from = self.moment();
        self.calls[client].push(Call { from, end: None, op });
        self.calls[client].len() - 1
    }

    /// Records in the job's history that the client sends its current request. If earlier tries got no answer, all of
    /// them together count as one more call with an unknown outcome. One call is enough, because a request takes effect
    /// only once, however often it is sent.
    pub(super) fn client_calls(&mut self, client: usize) {
        let Some(ask) = self.clients[client].history_op() else {
            return;
        };
        let one = &self.clients[client];
        match (one.call, one.tried) {
            (Some(call), true) => self.calls[client][call].from = self.moment(),
            (earlier, _) => {
                self.clients[client].tried = earlier.is_some();
                self.clients[client].call = Some(self.begin_call(client, ask));
            }
        }
    }

    pub(super) fn client_returns(&mut self, client: usize, answer: Option<job::Answer>) {
        let until = self.moment();
        self.clients[client].tried = false;
        self.clients[client].asks_since = None;
        if let Some(call) = self.clients[client].call.take() {
            self.calls[client][call].end = answer.map(|answer| (until, answer));
        }
    }

    /// Notes that the client's last try had no effect. An earlier try that got no answer stays in the history as a call
    /// of its own.
    pub(super) fn discard_client_call(&mut self, client: usize) {
        if self.clients[client].tried {
            return;
        }
        if let Some(call) = self.clients[client].call.take() {
            self.discard_call(client, call);
            self.count("tries that promised to have no effect");
        }
    }

    /// Sends a duplicate of the client's current request to a random server.
    pub(super) fn duplicate_request(&mut self, client: usize) {
        let one = &self.clients[client];
        let (Some(request), Some(ask)) = (one.request(), one.history_op()) else {
            return;
        };
        self.count("questions asked twice at once");
        self.call(client, ask, request, 600 * MILLISECOND);
    }

    fn call(&mut self, client: usize, op: Op, request: Request, timeout: u64) {
        let present = self.present();
        let server = self.client_rng.pick(&present).copied().unwrap_or(1);
        let call = self.begin_call(client, op);
        let requester = Requester::Call { client, call };
        if !self.send_request(server, requester, client, timeout, request) {
            self.calls[client].pop();
        }
    }

    /// Picks one of the newest jobs whose ids are known. Returns its client and its id.
    fn some_job(&mut self) -> Option<(usize, JobId)> {
        let known =
            |client: &usize| self.clients[*client].job.is_some() && self.calls[*client].len() < CALLS_MAX;
        let mut known: Vec<usize> = (0..self.clients.len()).filter(known).collect();
        known.sort_by_key(|client| std::cmp::Reverse(self.clients[*client].job));
        let last = (known.len() as u64).checked_sub(1)?;
        let client = known[self.client_rng.within(0, last.min(ABOUT)) as usize];
        Some((client, self.clients[client].job?))
    }

    /// Somebody reads a job from any server, and sometimes waits until it changes.
    pub(super) fn read(&mut self) {
        if let Some((client, job)) = self.some_job() {
            if self.client_rng.chance(STRANGERS_PPM) {
                self.other_tenant_request(client, job);
            }
            self.maybe_extra_read(client, job);
            let watch = self.client_rng.chance(200_000);
            let seen = if watch { Index::MAX } else { 0 };
            let request = Request::read(GetJob { job, seen });
            let timeout = self.client_rng.within(200, 3_000) * MILLISECOND;
            self.call(client, Op::Get, request, timeout);
        }
        if !self.calm {
            let every = self.faults.load.read_every;
            let wait = self.client_rng.within(every / 2, every * 3 / 2);
            self.schedule_after(wait, SimEvent::Read);
        }
    }

    /// Somebody other than the client cancels a job, and does not repeat the request.
    pub(super) fn foreign_cancel(&mut self) {
        if self.calm {
            return;
        }
        if let Some((client, job)) = self.some_job() {
            self.clients[client].cancels = true;
            self.call(client, Op::Cancel, Request::Cancel { job }, 600 * MILLISECOND);
        }
        let every = self.faults.load.cancel_every;
        let wait = self.client_rng.within(every / 2, every * 3 / 2);
        self.schedule_after(wait, SimEvent::ForeignCancel);
    }

    pub(super) fn call_answered(&mut self, client: usize, call: usize, answer: Result<Answer, RequestError>) {
        let until = self.moment();
        let answer = match answer {
            Ok(Answer::Applied { reply, .. }) => of_reply(&reply),
            Ok(answer) => {
                let view: &JobView = answer.output().expect("a job was read");
                Some(job::Answer::View {
                    tasks: view.job.tasks,
                    ended: view.job.succeeded + view.job.failed,
                    phase: view.job.phase,
                    changed: view.job.changed,
                })
            }
            Err(RequestError::Rejected(why)) => of_rejection(&why),
            // The call may still take effect at any later time.
            Err(RequestError::Unknown) => None,
            // The call had no effect and will have none.
            _ => return self.discard_call(client, call),
        };
        self.calls[client][call].end = answer.map(|answer| (until, answer));
    }

    /// Removes a call that had no effect from the linearizability check. To do so, turns it into a read without an
    /// answer, which that check ignores.
    fn discard_call(&mut self, client: usize, call: usize) {
        self.calls[client][call].op = Op::Get;
        self.calls[client][call].end = None;
    }

    /// Checks invariant C5: each job's history is linearizable.
    pub(super) fn check_histories(&mut self) {
        let settings = self.faults.settings();
        // Jobs close and expire by the cluster's clock, which may have been set forward.
        let clock = self.newest_state().map_or(0, |state| state.now().0);
        let passed = self.now.max(clock.saturating_sub(EPOCH as u64));
        let model = job::Job {
            closes_itself: settings.open_for < passed,
            forgets: settings.retention < passed,
        };
        for (client, calls) in self.calls.iter().enumerate() {
            // A read without an answer says nothing about the job.
            let calls: Vec<_> = calls
                .iter()
                .filter(|call| call.end.is_some() || call.op != Op::Get)
                .cloned()
                .collect();
            let Some(violation) = broken(client, check(&model, &calls), &calls) else {
                continue;
            };
            self.checks.violated(violation);
        }
    }
}

/// The violation to report after the check of a job's history, if any. A history that is too long to check is reported
/// too, because it may not be linearizable.
fn broken(client: usize, verdict: Verdict, calls: &Calls) -> Option<String> {
    match verdict {
        Verdict::Linearizable => None,
        Verdict::TooLong => Some(format!(
            "C5: the history of client {client}'s job was not checked: the search for an order of its {} calls takes too many steps",
            calls.len()
        )),
        Verdict::Not { explained } => Some(format!(
            "C5: the history of client {client}'s job is not linearizable: {explained} of {} calls fit: {calls:?}",
            calls.len()
        )),
    }
}

/// Converts a server's reply to an answer in a job's history.
pub(super) fn of_reply(reply: &Reply) -> Option<job::Answer> {
    match reply {
        Reply::Opened {
            repeated,
            next_offset,
            phase,
            ..
        } => Some(job::Answer::Opened {
            repeated: *repeated,
            next: *next_offset,
            phase: *phase,
        }),
        Reply::Appended { next_offset } => Some(job::Answer::Appended { next: *next_offset }),
        Reply::Job { .. } => Some(job::Answer::Done),
        _ => None,
    }
}

/// Converts a server's rejection to an answer in a job's history.
pub(super) fn of_rejection(why: &CommandError) -> Option<job::Answer> {
    match why {
        CommandError::NotFound { .. } => Some(job::Answer::NotFound),
        CommandError::NotOpen { phase, .. } => Some(job::Answer::NotOpen { phase: *phase }),
        CommandError::WrongTotal { have, .. } => Some(job::Answer::WrongTotal { have: *have }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_that_was_not_checked_fails_its_seed() {
        let broken = |verdict| broken(3, verdict, &Calls::new());
        assert_eq!(broken(Verdict::Linearizable), None);
        for verdict in [Verdict::TooLong, Verdict::Not { explained: 7 }] {
            let violation = broken(verdict).expect("it breaks");
            assert_eq!(crate::shrink::id(&violation), "C5", "{violation}");
        }
    }
}
