//! Commands that wait to be proposed, in two classes: the cluster's own commands (results, plans, leases, joining
//! workers) and clients' requests. The cluster's own commands go first. But each call of `handle` may propose a limited
//! number of bytes, and a part of that limit is reserved for requests. So neither class can starve the other.

use std::collections::VecDeque;

use super::{Origin, Proposal};
use crate::leader::refusals::jitter;
use crate::limits::{BUSY_AGE, OVERLOAD_RETRY, OWN_PART};
use crate::reply::RequestError;
use crate::types::{RequestId, TraceId};

/// The waiting commands of one class, in order: the cluster's own commands, or clients' requests.
#[derive(Default)]
struct Class {
    queue: VecDeque<(u64, Proposal)>,
    bytes: usize,
}

impl Class {
    fn pop(&mut self) -> Option<(u64, Proposal)> {
        let first = self.queue.pop_front()?;
        self.bytes -= first.1.bytes;
        Some(first)
    }
}

/// All commands that wait to be proposed.
#[derive(Default)]
pub(super) struct ProposalQueue {
    own: Class,
    clients: Class,
}

impl ProposalQueue {
    fn class(&mut self, proposal: &Proposal) -> &mut Class {
        match proposal.origin {
            // A retirement must not overtake the writes that count on its visits.
            Origin::Request(_) | Origin::Retire | Origin::Recall(_) => &mut self.clients,
            Origin::Hello(..) | Origin::Results | Origin::Plan | Origin::Scale | Origin::Duty => {
                &mut self.own
            }
        }
    }

    /// Adds a command that waits from `now` on, in µs since the replica started.
    pub fn push(&mut self, now: u64, proposal: Proposal) {
        let class = self.class(&proposal);
        class.bytes += proposal.bytes;
        class.queue.push_back((now, proposal));
    }

    /// Puts a command back at the head of its queue.
    pub fn put_back(&mut self, since: u64, proposal: Proposal) {
        let class = self.class(&proposal);
        class.bytes += proposal.bytes;
        class.queue.push_front((since, proposal));
    }

    /// Removes the next command, and returns it with the time since which it has waited. `max`: how many bytes one
    /// call of `handle` may propose; `spent`: how many it has proposed so far.
    pub fn pop(&mut self, spent: usize, max: usize) -> Option<(u64, Proposal)> {
        let own_first = spent < max - max / OWN_PART || self.clients.queue.is_empty();
        let (first, then) = if own_first {
            (&mut self.own, &mut self.clients)
        } else {
            (&mut self.clients, &mut self.own)
        };
        first.pop().or_else(|| then.pop())
    }

    /// Size of the cluster's own waiting commands, in bytes.
    pub fn own_bytes(&self) -> usize {
        self.own.bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = &Proposal> {
        let both = self.own.queue.iter().chain(&self.clients.queue);
        both.map(|(_, proposal)| proposal)
    }

    /// True if the waiting commands take more than `most / 2` bytes, or the oldest client request has waited for longer
    /// than [`BUSY_AGE`].
    pub fn is_busy(&self, now: u64, max: usize) -> bool {
        let oldest = self.clients.queue.front().map_or(now, |(since, _)| *since);
        self.own.bytes + self.clients.bytes > max / 2 || now.saturating_sub(oldest) > BUSY_AGE
    }

    /// Why no more commands of this origin are accepted; `None` if they are accepted. A client's request is refused if
    /// all waiting commands exceed `max` bytes, or if the oldest request has waited for longer than `age`. A joining
    /// worker is refused only if the cluster's own commands exceed `max` bytes, since workers reduce the load.
    pub fn is_overloaded(&self, origin: Origin, now: u64, max: usize, age: u64) -> Option<&'static str> {
        let oldest = self.clients.queue.front().map_or(now, |(since, _)| *since);
        let asked = matches!(origin, Origin::Request(_));
        if self.own.bytes + if asked { self.clients.bytes } else { 0 } > max {
            Some("too many entries wait to be written")
        } else if !asked {
            None
        } else if now.saturating_sub(oldest) > age {
            Some("requests wait too long to be written")
        } else {
            None
        }
    }
}

/// A refusal because of overload. Its retry delay has jitter, so that refused callers do not all return together. The
/// jitter is a hash of `request_id` and `trace`, since the core draws no random numbers.
pub(super) fn overload(what: &'static str, request_id: RequestId, trace: TraceId) -> RequestError {
    RequestError::Overloaded {
        what,
        retry_after: jitter(OVERLOAD_RETRY, request_id, trace),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::types::Caller;

    fn of(origin: Origin, bytes: usize) -> Proposal {
        Proposal {
            origin,
            by: Caller::default(),
            trace: TraceId::default(),
            command: Command::Ping,
            bytes,
        }
    }

    fn order(waiting: &mut ProposalQueue, max: usize) -> Vec<usize> {
        let (mut spent, mut order) = (0, Vec::new());
        while let Some((_, proposal)) = waiting.pop(spent, max) {
            spent += proposal.bytes;
            order.push(proposal.bytes);
        }
        order
    }

    #[test]
    fn results_go_before_submits_and_leave_them_a_part() {
        let mut waiting = ProposalQueue::default();
        for n in 0..4 {
            waiting.push(0, of(Origin::Request(RequestId(n)), 10));
            waiting.push(0, of(Origin::Results, 31));
        }
        assert_eq!(waiting.own_bytes(), 124);
        // After the second result, three quarters of the 80 bytes are used up. The rest is reserved for clients'
        // requests.
        assert_eq!(order(&mut waiting, 80), [31, 31, 10, 10, 10, 10, 31, 31]);
        assert_eq!(waiting.own_bytes(), 0);
    }

    #[test]
    fn too_much_or_too_old_is_overload() {
        const AGE: u64 = 7;
        let (client, worker) = (Origin::Request(RequestId(1)), Origin::Hello(RequestId(1), 1));
        let mut waiting = ProposalQueue::default();
        assert_eq!(waiting.is_overloaded(client, u64::MAX, 0, AGE), None);
        waiting.push(5, of(client, 10));
        assert_eq!(waiting.is_overloaded(client, 5 + AGE, 10, AGE), None);
        assert!(waiting.is_overloaded(client, 6 + AGE, 10, AGE).is_some());
        assert!(waiting.is_overloaded(client, 5, 9, AGE).is_some());
        // A joining worker is accepted although clients' requests have waited too long.
        assert_eq!(waiting.is_overloaded(worker, 6 + AGE, 9, AGE), None);
        // Workers' results that wait to be proposed cause overload only by their size, however old they are. That
        // overload refuses both clients and joining workers.
        let mut waiting = ProposalQueue::default();
        waiting.push(0, of(Origin::Results, 10));
        for who in [client, worker] {
            assert_eq!(waiting.is_overloaded(who, u64::MAX, 10, AGE), None);
            assert!(waiting.is_overloaded(who, 0, 9, AGE).is_some());
        }
    }

    #[test]
    fn half_of_what_may_wait_is_busy_and_so_is_what_waits_for_long() {
        let mut waiting = ProposalQueue::default();
        waiting.push(5, of(Origin::Request(RequestId(1)), 30));
        waiting.push(5, of(Origin::Results, 20));
        assert!(!waiting.is_busy(5, 100) && waiting.is_busy(5, 99));
        assert!(!waiting.is_busy(5 + BUSY_AGE, 100) && waiting.is_busy(6 + BUSY_AGE, 100));
    }

    #[test]
    fn who_is_refused_comes_back_at_its_own_time() {
        let after = |request_id| match overload("", RequestId(request_id), TraceId::default()) {
            RequestError::Overloaded { retry_after, .. } => crate::types::micros(retry_after),
            _ => 0,
        };
        let times: std::collections::BTreeSet<u64> = (0..100).map(after).collect();
        assert!(times.len() > 90);
        assert_eq!(after(7), after(7));
        let within = OVERLOAD_RETRY / 2..OVERLOAD_RETRY / 2 + OVERLOAD_RETRY;
        assert!(times.iter().all(|us| within.contains(us)));
    }
}
