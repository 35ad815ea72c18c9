//! Takes questions from clients, joining workers and other servers. Each gets an answer or a typed refusal within its
//! time limit. Start with [`Replica::on_request`].

use std::collections::{BTreeMap, BTreeSet};

use super::past::Waiter;
use super::reads::Read;
use super::{Answer, ClientRequest, Origin, Output, Replica, Request, Shed, overload};
use crate::command::Command;
use crate::limits::*;
use crate::reply::{Reply, RequestError};
use crate::share::Share;
use crate::types::*;
use crate::validate;

/// All requests to this replica that have not been answered yet.
#[derive(Default)]
pub(super) struct OpenRequests {
    open: BTreeMap<RequestId, Mono>,
    by_time: BTreeSet<(Mono, RequestId)>,
    /// The environment of each open request of a tenant, and how many each environment has.
    homes: BTreeMap<RequestId, EnvId>,
    counts: BTreeMap<EnvId, u64>,
    /// Questions whose command is in raft's log: the command may still be applied.
    proposed: BTreeSet<RequestId>,
    /// Workers that have just connected: each must get a desired set.
    pub(super) welcomed: BTreeSet<WorkerId>,
}

impl OpenRequests {
    fn set_deadline(&mut self, request_id: RequestId, deadline: Mono) {
        if let Some(before) = self.open.insert(request_id, deadline) {
            self.by_time.remove(&(before, request_id));
        }
        self.by_time.insert((deadline, request_id));
    }

    /// Counts a tenant's request, and returns how many its environment has open.
    fn count(&mut self, request_id: RequestId, env: EnvId) -> u64 {
        let count = self.counts.entry(env).or_default();
        *count += u64::from(self.homes.insert(request_id, env).is_none());
        *count
    }

    /// µs left until a request times out; `None` if it has timed out or was answered.
    pub(super) fn remaining(&self, request_id: RequestId, now: Mono) -> Option<u64> {
        let deadline = self.open.get(&request_id)?;
        deadline.0.checked_sub(now.0).filter(|waits| *waits > 0)
    }

    /// Notes that the command of a question is in raft's log.
    pub(super) fn proposed(&mut self, origin: Origin) {
        self.proposed.extend(origin.request_id());
    }
}

impl Replica {
    /// Answers, queues or refuses a new question, or holds it until this leader is ready.
    pub(super) fn on_request(&mut self, request: Box<ClientRequest>, out: &mut Output) {
        let timeout = request
            .timeout
            .map_or(REQUEST_TIMEOUT, micros)
            .min(REQUEST_TIMEOUT_MAX);
        let deadline = Mono(self.now.mono.0.saturating_add(timeout));
        self.requests.set_deadline(request.id, deadline);
        let env = self.state.environments.find(&request.by.environment);
        let own = env
            .filter(|_| request.is_tenant)
            .map_or(0, |env| self.requests.count(request.id, env));
        let (all, max) = (
            self.requests.open.len() as u64,
            self.config.limits.requests as u64,
        );
        if all > max || Share::check(max, all, || self.state.sharing(), || own).is_err() {
            let refused = overload("too many requests at once", request.id, request.trace);
            self.refusals.record(self.now.mono, Shed::Proposals);
            return self.answer(request.id, Err(refused), out);
        }
        if matches!(request.request, Request::Query { stale: true, .. }) {
            return self.serve(request, out);
        }
        match &self.leader {
            None => {
                let leader = self.leader_id().filter(|id| *id != self.config.id);
                self.answer(request.id, Err(RequestError::NotLeader { leader }), out);
            }
            Some(_) if !self.may_serve(&request) => self.defer(request, out),
            Some(_) => self.serve(request, out),
        }
    }

    /// True if this leader can answer the request now. It must have applied an entry of its own term. For some requests
    /// it must also know which servers are unreachable. Requests that depend on the cluster's version must wait until a
    /// new cluster is initialised. So must settings, which that step would overwrite, and jobs, which they limit.
    fn may_serve(&self, asked: &ClientRequest) -> bool {
        let request = &asked.request;
        let needs_begin = match request {
            Request::Command(command) => command.command().since() > crate::version::FIRST,
            Request::Open(_) | Request::Resume { .. } | Request::Settings(_) | Request::Environment(_) => {
                true
            }
            _ => false,
        };
        let has_begun = !self.state.members.is_empty();
        self.is_ready()
            && self.knows_who_is_silent(request)
            && (has_begun || !needs_begin)
            && !self.waits_for_move(asked)
    }

    /// Queues a request until this new leader can answer it. Refuses the request if the queue is over its limit in
    /// bytes.
    fn defer(&mut self, request: Box<ClientRequest>, out: &mut Output) {
        if self.deferred.bytes() <= self.config.limits.propose_bytes_waiting {
            return self.deferred.push(request);
        }
        let refused = overload(
            "too many requests wait for a new leader",
            request.id,
            request.trace,
        );
        self.refusals.record(self.now.mono, Shed::Proposals);
        self.answer(request.id, Err(refused), out);
    }

    /// Processes the requests that were queued while this new leader was not ready. Refuses them if it has lost
    /// leadership.
    pub(super) fn serve_deferred(&mut self, out: &mut Output) {
        self.past.has_moved = false;
        if self.leader.is_some() && !self.is_ready() {
            return;
        }
        for request in self.deferred.take() {
            if !self.is_ready() {
                let leader = self.leader_id().filter(|id| *id != self.config.id);
                self.answer(request.id, Err(RequestError::NotLeader { leader }), out);
            } else if !self.may_serve(&request) {
                self.deferred.push(request);
            } else {
                self.serve(request, out);
            }
        }
    }

    /// Routes a question. A write first waits for the past visits that it needs.
    fn serve(&mut self, request: Box<ClientRequest>, out: &mut Output) {
        let env = self.state.environments.find(&request.by.environment);
        match env.and_then(|env| self.state.lookup_for(env, &request.request, self.clock_now())) {
            Some(lookup) => self.look_up(lookup, Waiter::Write(request), out),
            None => self.route(*request, out),
        }
    }

    /// Passes a question on to what handles its request.
    pub(super) fn route(&mut self, client_request: ClientRequest, out: &mut Output) {
        let ClientRequest {
            id,
            by,
            is_tenant,
            trace,
            request,
            ..
        } = client_request;
        if let Err(rejected) = validate::caller(&by) {
            return self.answer(id, Err(rejected.into()), out);
        }
        match request {
            Request::Query { query, stale: false } => self.reads.push(id, by.environment, query),
            Request::Query { query, stale: true } => {
                _ = self.begin_read(Read::stale(id, by.environment, query), out)
            }
            Request::Hello { join, session } => self.on_hello(id, by, join, session, out),
            Request::Open(open) => self.request_open(id, by, is_tenant, trace, open, out),
            Request::Transfer(to) => self.request_transfer(id, to, out),
            request => match self.command_for(&by, request) {
                Ok(Some(command)) => match self.state.check_shares(&by.environment, &command) {
                    Ok(()) => self.propose_for(Origin::Request(id), by, trace, command, out),
                    Err(rejected) => self.answer(id, Err(rejected.into()), out),
                },
                Ok(None) => self.answer(id, Ok(Answer::applied(Reply::Done)), out),
                Err(refused) => self.answer(id, Err(refused), out),
            },
        }
    }

    /// Checks a request that [`Self::serve`] has no special way for, and makes its command; `None` if nothing needs to
    /// change.
    fn command_for(&mut self, by: &Caller, request: Request) -> Result<Option<Command>, RequestError> {
        Ok(Some(match request {
            Request::Append { job, offset, photos } => {
                let spec = self
                    .state
                    .jobs
                    .get(job)
                    .and_then(|(_, job)| self.state.specs.get(job.spec));
                // `apply` refuses an append to a job that does not exist.
                validate::photos(&photos, spec.map_or(0, |spec| spec.row_bytes))?;
                self.state.check_places(&by.environment, offset, &photos)?;
                Command::Append { job, offset, photos }
            }
            Request::Close { job, total } => Command::Close {
                job,
                total,
                partial: false,
            },
            Request::ClosePartial { job, total } => {
                // An older cluster has no partial visits.
                let partial = self.state.version() >= crate::version::VISITS;
                Command::Close { job, total, partial }
            }
            Request::Cancel { job } => Command::Cancel { job },
            Request::Drain { worker, name } => Command::WorkerDrain {
                worker: self.drain_target(worker, &name)?,
            },
            Request::Resume { worker, name } => Command::WorkerResume {
                worker: self.resume_target(worker, &name)?,
            },
            Request::Settings(changes) => {
                self.state.meta().settings.with(&changes)?;
                self.known_to_all(Command::Settings(changes))?
            }
            Request::Environment(change) => {
                validate::quota(&change)?;
                self.known_to_all(Command::Environment(change))?
            }
            Request::Command(command) => {
                self.check_command(&command.0)?;
                self.in_real_time(*command.0)?
            }
            Request::Ping => Command::Ping,
            Request::AcceptClock => {
                self.state.may_accept_clock(self.now.wall)?;
                Command::AcceptClock { wall: self.now.wall }
            }
            Request::AddMember { new, replaces } => return Ok(self.request_add(&new, replaces)?),
            Request::MoveMember(server) => return Ok(self.request_move(server)?),
            Request::RemoveMember(server) => return self.request_remove(server),
            Request::Join { new, build } => return Ok(self.request_join(&new, &build)?),
            Request::FinalizeUpgrade(to) => return Ok(self.request_upgrade(to)?),
            Request::Query { .. } | Request::Hello { .. } | Request::Open(_) | Request::Transfer(_) => {
                unreachable!("`ask` handles these")
            }
        }))
    }

    /// Answers a question, unless it was answered before.
    pub(super) fn answer(
        &mut self,
        request_id: RequestId,
        answer: Result<Answer, RequestError>,
        out: &mut Output,
    ) {
        if let Some(deadline) = self.requests.open.remove(&request_id) {
            self.requests.by_time.remove(&(deadline, request_id));
            self.requests.proposed.remove(&request_id);
            if let Some(env) = self.requests.homes.remove(&request_id) {
                self.requests.counts.entry(env).and_modify(|count| *count -= 1);
            }
            out.replies.push((request_id, answer));
        }
    }

    /// Ends requests that have timed out. A request that waits for a job to change gets the job's current state. A
    /// request whose command is already in the log gets an unknown outcome, because the command may still be applied.
    pub(super) fn expire_requests(&mut self, out: &mut Output) {
        let now = self.now.mono;
        let due = self
            .requests
            .by_time
            .iter()
            .take_while(|(deadline, _)| *deadline <= now);
        let mut due: BTreeSet<RequestId> = due.map(|(_, request_id)| *request_id).collect();
        if due.is_empty() {
            return;
        }
        // Remove all watches in one pass: thousands of clients that watch the same jobs can time out together.
        let mut watched = self.reads.forget(&due);
        let unchanged = self
            .reads
            .visit_watches
            .take(|watch| due.contains(&watch.request_id));
        for watch in unchanged {
            let request_id = watch.request_id;
            if self.begin_read(Read::of_watch(watch, false), out) {
                due.remove(&request_id);
                self.requests
                    .set_deadline(request_id, Mono(now.0 + REQUEST_TIMEOUT));
            }
        }
        self.deferred.forget(&due);
        for request_id in due {
            let answer = match watched.remove(&request_id) {
                Some((job, environment)) => self.watched(&environment, job),
                None if self.requests.proposed.contains(&request_id) || self.transfers_for(request_id) => {
                    Err(RequestError::Unknown)
                }
                None => Err(RequestError::Timeout),
            };
            self.answer(request_id, answer, out);
        }
    }
}
