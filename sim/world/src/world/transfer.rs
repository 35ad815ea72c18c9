//! Leadership transfers: an operator asks for one, or a server that is about to stop resigns first. Meanwhile the old
//! or the new leader may crash or be cut off.

use rebound_core::replica::{Answer, Input, RaftRole, Request};
use rebound_core::reply::{CommandError, RequestError};
use rebound_core::types::*;

use super::{Requester, SimEvent, World};
use crate::disk::Loss;
use crate::faults::FaultKind;

/// How long a stopping server waits for another one to take over, in µs; the same as in `scheduler/src/node.rs`.
const RESIGN_TIMEOUT: u64 = 2 * SECOND;
/// How often a stopping server checks whether another server has taken over: the interval, in µs.
const POLL_INTERVAL: u64 = 10 * MILLISECOND;
/// Timeout of an operator's request for a leadership transfer, in µs. It is longer than the leader's own timeout for
/// the transfer, so that the leader can report the outcome.
const ANSWERED_IN: u64 = 10 * SECOND;
/// Half of the crashes that accompany a leadership transfer come within this many µs of its start. Most of these hit
/// while the transfer is under way.
const ENDS_WITHIN: u64 = 400 * MILLISECOND;
/// Crashes that accompany a leadership transfer come at most this long after its start, in µs. Half of them come after
/// `ENDS_WITHIN`.
const ENDS_LATER: u64 = 2 * SECOND;
/// How long the old or the new leader is cut off during a leadership transfer, in µs. This is longer than the timeout
/// of a transfer, so the old leader gives up.
const CUT_OFF: u64 = 3 * SECOND;

/// A stop or a crash that follows the start of a leadership transfer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// A server that resigned stops once another one leads, or at `until` at the latest.
    Stop {
        server: u64,
        epoch: u64,
        until: u64,
        down: u64,
    },
    /// A server crashes; `one` is its id. `from` is the server that hands leadership over, and `term` is the term in
    /// which that server led.
    End { one: u64, from: u64, term: Term },
}

impl World {
    /// Starts a leadership transfer in one of several ways.
    pub(super) fn start_transfer(&mut self) {
        let kind = FaultKind::Transfer;
        let others = |leader: &u64| self.present().iter().any(|one| one != leader);
        let Some(leader) = self.leader().filter(others) else {
            return;
        };
        let present = self.present();
        let heirs: Vec<u64> = present.into_iter().filter(|one| *one != leader).collect();
        let heir = self.fault_rng(kind).pick(&heirs).copied().unwrap_or(leader);
        let term = self.term_of(leader);
        self.count(kind.name());
        match self.fault_rng(kind).within(0, 3) {
            0 => {
                if self.fault_rng(kind).chance(250_000) {
                    self.cut_off(leader, CUT_OFF);
                }
                self.stop_gracefully(leader);
            }
            1 => self.request_transfer(leader, None),
            2 => {
                self.request_transfer(leader, Some(heir));
                if self.fault_rng(kind).chance(400_000) {
                    self.cut_off(heir, CUT_OFF);
                }
            }
            // Ask a random server, which may not even lead, to hand over to a random server.
            _ => {
                let (asked, to) = (self.any_server(kind), self.any_server(kind));
                self.request_transfer(asked, Some(to));
            }
        }
        if self.fault_rng(kind).chance(400_000) {
            let one = if self.fault_rng(kind).chance(500_000) {
                leader
            } else {
                heir
            };
            let wait = if self.fault_rng(kind).chance(500_000) {
                self.fault_rng(kind).scaled(MILLISECOND / 10, ENDS_WITHIN)
            } else {
                self.fault_rng(kind).within(ENDS_WITHIN, ENDS_LATER)
            };
            let from = leader;
            self.schedule_after(wait, SimEvent::Transfer(Step::End { one, from, term }));
        }
    }

    pub(super) fn term_of(&self, id: u64) -> Term {
        let replica = self.host(id).replica.as_ref();
        replica.map_or(0, |replica| replica.status().term)
    }

    fn request_transfer(&mut self, server: u64, to: Option<u64>) {
        let request = Request::Transfer(to.map(ReplicaId));
        self.send_request(server, Requester::Transfer, 0, ANSWERED_IN, request);
    }

    /// A server is asked to stop: it first hands leadership over, if another server can take it.
    fn stop_gracefully(&mut self, server: u64) {
        let down = self.length(FaultKind::Transfer);
        let (epoch, until) = (self.host(server).epoch, self.now + RESIGN_TIMEOUT);
        self.inputs(server, vec![Input::Resign]);
        let step = Step::Stop {
            server,
            epoch,
            until,
            down,
        };
        self.schedule_after(POLL_INTERVAL, SimEvent::Transfer(step));
    }

    pub(super) fn transfer_step(&mut self, step: Step) {
        match step {
            _ if self.calm => {}
            Step::Stop {
                server,
                epoch,
                until,
                down,
            } => self.stop_when_resigned(server, epoch, until, down),
            Step::End { one, from, term } => self.crash_during_transfer(one, from, term),
        }
    }

    fn stop_when_resigned(&mut self, server: u64, epoch: u64, until: u64, down: u64) {
        if self.host(server).epoch != epoch {
            return;
        }
        let Some(replica) = &self.host(server).replica else {
            return;
        };
        let status = replica.status();
        let handed_over = status.role != RaftRole::Leader && status.leader.is_some();
        if !handed_over && self.now < until {
            let step = Step::Stop {
                server,
                epoch,
                until,
                down,
            };
            return self.schedule_after(POLL_INTERVAL, SimEvent::Transfer(step));
        }
        self.count(if handed_over {
            "servers stopped that had handed over"
        } else {
            "servers stopped that found no heir"
        });
        self.crash_with(server, Loss::Nothing, FaultKind::Transfer, down);
    }

    fn crash_during_transfer(&mut self, one: u64, from: u64, term: Term) {
        let kind = FaultKind::Transfer;
        let down = self.length(kind);
        if self.host(one).replica.is_none() {
            return;
        }
        // The transfer is under way as long as the old leader still leads in its term.
        let is_on_its_way = self.leader() == Some(from) && self.term_of(from) == term;
        self.count(match (is_on_its_way, one == from) {
            (true, true) => "ends of a leader that hands over",
            (true, false) => "ends of a server that is to take over",
            (false, true) => "ends of a leader that has handed over",
            (false, false) => "ends of a server that has taken over",
        });
        let loss = if self.fault_rng(kind).chance(500_000) {
            Loss::Nothing
        } else {
            Loss::Batches
        };
        self.crash_with(one, loss, kind, down);
    }

    /// Checks and counts a server's answer to a request for a transfer.
    pub(super) fn transfer_answered(&mut self, server: u64, answer: &Result<Answer, RequestError>) {
        self.trace.operator(self.now, "is told", answer);
        let what = match answer {
            Ok(Answer::Leads(leader)) => {
                if !self.checks.has_led(*leader) {
                    let violation = format!("C4: server {server} says that {leader} leads, which never did");
                    self.checks.violated(violation);
                }
                if leader.0 == server {
                    "transfers to the leader itself"
                } else {
                    "leaderships handed over"
                }
            }
            Err(RequestError::Rejected(CommandError::Invalid { why, .. })) if why.contains("in time") => {
                "transfers given up"
            }
            Err(RequestError::Rejected(_)) => "transfers refused",
            Err(RequestError::Unknown) => "transfers of unknown outcome",
            _ => return,
        };
        self.count(what);
    }
}
