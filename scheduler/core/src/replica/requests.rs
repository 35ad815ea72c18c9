//! Takes questions from clients, joining workers and other servers. Each gets an answer or a typed refusal within its
//! time limit. Start with [`Replica::question`].

use std::collections::{BTreeMap, BTreeSet};

use super::{Answer, Origin, Output, Question, Replica, Request, Shed, overload};
use crate::command::Command;
use crate::limits::*;
use crate::reply::{Refused, Reply};
use crate::types::*;
use crate::validate;

/// All requests to this replica that have not been answered yet.
#[derive(Default)]
pub(super) struct Asks {
    open: BTreeMap<AskId, Mono>,
    by_time: BTreeSet<(Mono, AskId)>,
    /// Questions whose command is in raft's log: the command may still be applied.
    proposed: BTreeSet<AskId>,
    /// Workers that have just connected: each must get a desired set.
    pub(super) welcomed: BTreeSet<WorkerId>,
}

impl Asks {
    /// µs left until a request times out; `None` if it has timed out or was answered.
    pub(super) fn remaining(&self, ask: AskId, now: Mono) -> Option<u64> {
        let deadline = self.open.get(&ask)?;
        deadline.0.checked_sub(now.0).filter(|waits| *waits > 0)
    }

    /// Notes that the command of a question is in raft's log.
    pub(super) fn proposed(&mut self, origin: Origin) {
        self.proposed.extend(origin.ask());
    }
}

impl Replica {
    /// Answers, queues or refuses a new question, or holds it until this leader is ready.
    pub(super) fn question(&mut self, question: Box<Question>, out: &mut Output) {
        let timeout = question.timeout.map_or(ASK_TIMEOUT, micros).min(ASK_TIMEOUT_MAX);
        let deadline = Mono(self.now.mono.0.saturating_add(timeout));
        self.asks.open.insert(question.ask, deadline);
        self.asks.by_time.insert((deadline, question.ask));
        if self.asks.open.len() > self.config.limits.asks {
            let refused = overload("too many requests at once", question.ask, question.trace);
            self.refusals.note(self.now.mono, Shed::Proposals);
            return self.answer(question.ask, Err(refused), out);
        }
        if matches!(question.request, Request::Query { stale: true, .. }) {
            return self.ask(*question, out);
        }
        match &self.leader {
            None => {
                let leader = self.leader_id().filter(|id| *id != self.config.id);
                self.answer(question.ask, Err(Refused::NotLeader { leader }), out);
            }
            Some(_) if !self.may_ask(&question.request) => self.hold(question, out),
            Some(_) => self.ask(*question, out),
        }
    }

    /// True if this leader can answer the request now. It must have applied an entry of its own term. For some requests
    /// it must also know which servers are unreachable. Requests that depend on the cluster's version must wait until a
    /// new cluster is initialised.
    fn may_ask(&self, request: &Request) -> bool {
        let needs_version = match request {
            Request::Command(command) => command.command().since() > crate::version::FIRST,
            Request::Resume { .. } => true,
            _ => false,
        };
        let has_begun = !self.state.members.is_empty();
        self.is_ready() && self.knows_who_is_silent(request) && (has_begun || !needs_version)
    }

    /// Queues a request until this new leader can answer it. Refuses the request if the queue is over its limit in
    /// bytes.
    fn hold(&mut self, question: Box<Question>, out: &mut Output) {
        if self.held.bytes() <= self.config.limits.propose_bytes_waiting {
            return self.held.push(question);
        }
        let refused = overload(
            "too many requests wait for a new leader",
            question.ask,
            question.trace,
        );
        self.refusals.note(self.now.mono, Shed::Proposals);
        self.answer(question.ask, Err(refused), out);
    }

    /// Processes the requests that were queued while this new leader was not ready. Refuses them if it has lost
    /// leadership.
    pub(super) fn take_held(&mut self, out: &mut Output) {
        if self.leader.is_some() && !self.is_ready() {
            return;
        }
        for question in self.held.take() {
            match self.is_ready() {
                true if !self.may_ask(&question.request) => self.held.push(question),
                true => self.ask(*question, out),
                false => {
                    let leader = self.leader_id().filter(|id| *id != self.config.id);
                    self.answer(question.ask, Err(Refused::NotLeader { leader }), out);
                }
            }
        }
    }

    /// Passes a question on to what handles its request.
    fn ask(&mut self, question: Question, out: &mut Output) {
        let Question {
            ask,
            by,
            is_tenant,
            trace,
            request,
            ..
        } = question;
        if let Err(rejected) = validate::caller(&by) {
            return self.answer(ask, Err(rejected.into()), out);
        }
        match request {
            Request::Query { query, stale: false } => self.reads.push(ask, by.environment, query),
            Request::Query { query, stale: true } => self.answer_stale(ask, &by.environment, query, out),
            Request::Hello { join, session } => self.hello(ask, by, join, session, out),
            Request::Open(open) => self.ask_open(ask, by, is_tenant, trace, open, out),
            Request::Transfer(to) => self.ask_transfer(ask, to, out),
            request => match self.command_for(request) {
                Ok(Some(command)) => self.propose_for(Origin::Ask(ask), by, trace, command, out),
                Ok(None) => self.answer(ask, Ok(Answer::applied(Reply::Done)), out),
                Err(refused) => self.answer(ask, Err(refused), out),
            },
        }
    }

    /// Checks a request that [`Self::ask`] has no special way for, and makes its command; `None` if nothing needs to
    /// change.
    fn command_for(&mut self, request: Request) -> Result<Option<Command>, Refused> {
        Ok(Some(match request {
            Request::Append { job, offset, photos } => {
                validate::photos(&photos)?;
                Command::Append { job, offset, photos }
            }
            Request::Close { job, total } => Command::Close { job, total },
            Request::Cancel { job } => Command::Cancel { job },
            Request::Drain { worker, name } => Command::WorkerDrain {
                worker: self.drain_target(worker, &name)?,
            },
            Request::Resume { worker, name } => Command::WorkerResume {
                worker: self.resume_target(worker, &name)?,
            },
            Request::Settings(changes) => {
                self.state.meta().settings.with(&changes)?;
                Command::Settings(changes)
            }
            Request::Environment(change) => {
                validate::allot(&change)?;
                Command::Environment(change)
            }
            Request::Command(command) => {
                self.check_command(&command.0)?;
                *command.0
            }
            Request::Count => Command::Count,
            Request::AcceptClock => Command::AcceptClock { wall: self.now.wall },
            Request::AddMember { new, replaces } => return Ok(self.ask_add(&new, replaces)?),
            Request::MoveMember(server) => return Ok(self.ask_move(server)?),
            Request::RemoveMember(server) => return self.ask_remove(server),
            Request::Join { new, build } => return Ok(self.ask_join(&new, &build)?),
            Request::Upgrade(to) => return Ok(self.ask_upgrade(to)?),
            Request::Query { .. } | Request::Hello { .. } | Request::Open(_) | Request::Transfer(_) => {
                unreachable!("`ask` handles these")
            }
        }))
    }

    /// Answers a question, unless it was answered before.
    pub(super) fn answer(&mut self, ask: AskId, answer: Result<Answer, Refused>, out: &mut Output) {
        if let Some(deadline) = self.asks.open.remove(&ask) {
            self.asks.by_time.remove(&(deadline, ask));
            self.asks.proposed.remove(&ask);
            out.replies.push((ask, answer));
        }
    }

    /// Ends requests that have timed out. A request that waits for a job to change gets the job's current state. A
    /// request whose command is already in the log gets an unknown outcome, because the command may still be applied.
    pub(super) fn expire_asks(&mut self, out: &mut Output) {
        let now = self.now.mono;
        let due = self
            .asks
            .by_time
            .iter()
            .take_while(|(deadline, _)| *deadline <= now);
        let due: BTreeSet<AskId> = due.map(|(_, ask)| *ask).collect();
        if due.is_empty() {
            return;
        }
        // Remove all watches in one pass: thousands of clients that watch the same jobs can time out together.
        let mut watched = self.reads.forget(&due);
        self.held.forget(&due);
        for ask in due {
            let answer = match watched.remove(&ask) {
                Some((job, environment)) => self.watched(&environment, job),
                None if self.asks.proposed.contains(&ask) || self.transfers_for(ask) => Err(Refused::Unknown),
                None => Err(Refused::Timeout),
            };
            self.answer(ask, answer, out);
        }
    }
}
