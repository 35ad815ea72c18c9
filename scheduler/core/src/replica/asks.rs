//! Handles questions: requests from clients, joining workers and other servers. Each gets an answer or a typed refusal
//! within its time limit. Start with [`Replica::question`].

use std::collections::{BTreeMap, BTreeSet};

use super::{Origin, Proposal, Replica, Shed, overload};
use crate::command::Command;
use crate::event::Event;
use crate::limits::*;
use crate::replica::io::*;
use crate::reply::{Refused, Rejected, Reply};
use crate::state::access::Subject;
use crate::types::*;
use crate::validate;
use crate::version::{ACCESS, AUDIT, RESUME};

/// A read that has not been answered yet.
struct Reading {
    ask: AskId,
    environment: String,
    read: Read,
    /// The number of the read-index request that checks this server's leadership for this read; 0 if none was made yet.
    /// raft's answer to that request or to a later one confirms the read.
    context: u64,
    /// The index that the state must have reached before the read is answered; `None` until the read is confirmed.
    at: Option<Index>,
}

/// All requests to this replica that have not been answered yet.
#[derive(Default)]
pub(super) struct Asks {
    open: BTreeMap<AskId, Mono>,
    by_time: BTreeSet<(Mono, AskId)>,
    /// Questions whose command is in raft's log: the command may still be applied.
    proposed: BTreeSet<AskId>,
    reads: Vec<Reading>,
    next_context: u64,
    asked_again: bool,
    watches: BTreeMap<JobId, BTreeMap<AskId, String>>,
    /// Workers that have just connected: each must get a desired set.
    pub(super) welcomed: BTreeSet<WorkerId>,
}

impl Asks {
    /// Records raft's answer to the read-index request with the number `context`: at the time of that request, this
    /// replica was the leader and `index` was committed.
    pub(super) fn confirmed(&mut self, context: u64, index: Index) {
        for read in self
            .reads
            .iter_mut()
            .filter(|read| read.context != 0 && read.context <= context)
        {
            read.at = Some(read.at.map_or(index, |at| at.min(index)));
        }
    }

    /// Removes all reads, also those that wait for a job to change, and returns their questions. Called when a leader
    /// steps down.
    pub(super) fn stop_reads(&mut self) -> Vec<AskId> {
        let mut asks: Vec<AskId> = std::mem::take(&mut self.reads)
            .into_iter()
            .map(|read| read.ask)
            .collect();
        asks.extend(
            std::mem::take(&mut self.watches)
                .into_values()
                .flat_map(BTreeMap::into_keys),
        );
        asks
    }

    /// Removes the watches (questions that wait until a job changes) among these questions. Returns the watched job and
    /// the asker's environment for each.
    fn stop_watching(&mut self, due: &BTreeSet<AskId>) -> BTreeMap<AskId, (JobId, String)> {
        let mut watched = BTreeMap::new();
        self.watches.retain(|job, asks| {
            let over: Vec<AskId> = asks.keys().filter(|ask| due.contains(ask)).copied().collect();
            let taken = over
                .into_iter()
                .filter_map(|ask| Some((ask, (*job, asks.remove(&ask)?))));
            watched.extend(taken);
            !asks.is_empty()
        });
        watched
    }

    /// µs left until a request times out; `None` if it has timed out or was answered.
    pub(super) fn remaining(&self, ask: AskId, now: Mono) -> Option<u64> {
        let deadline = self.open.get(&ask)?;
        deadline.0.checked_sub(now.0).filter(|waits| *waits > 0)
    }

    /// Notes that the command of a question is in raft's log.
    pub(super) fn proposed(&mut self, origin: Origin) {
        self.proposed.extend(origin.ask());
    }

    /// A new number for a read-index request, which checks that this server still leads. raft calls it the context.
    pub(super) fn new_context(&mut self) -> u64 {
        self.next_context += 1;
        self.next_context
    }

    /// Lets [`Replica::ask_reads`] ask raft again whether this server still leads, in case the last question was lost.
    pub(super) fn tick(&mut self) {
        self.asked_again = true;
    }
}

impl Replica {
    /// Answers, queues or refuses a new question, or holds it until this leader is ready.
    pub(super) fn question(&mut self, question: Box<Question>, out: &mut Output) {
        let timeout = match question.timeout {
            0 => ASK_TIMEOUT,
            asked => asked.min(ASK_TIMEOUT_MAX),
        };
        let deadline = Mono(self.now.mono.0.saturating_add(timeout));
        self.asks.open.insert(question.ask, deadline);
        self.asks.by_time.insert((deadline, question.ask));
        if self.asks.open.len() > self.config.limits.asks {
            let refused = overload("too many requests at once", question.ask, question.trace);
            self.refusals.note(self.now.mono, Shed::Proposals);
            return self.answer(question.ask, Err(refused), out);
        }
        if matches!(question.request, Request::Stale(_)) {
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
        let needs_version = matches!(
            request,
            Request::Access(_) | Request::Document(_) | Request::Resume { .. }
        );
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
        let command = match request {
            Request::Read(read) => {
                let reading = Reading {
                    ask,
                    environment: by.environment,
                    read,
                    context: 0,
                    at: None,
                };
                return self.asks.reads.push(reading);
            }
            Request::Stale(read) => return self.answer_stale(ask, &by, &read, out),
            Request::Hello { join, session } => return self.hello(ask, by, join, session, out),
            Request::Open(open) => return self.ask_open(ask, by, is_tenant, trace, open, out),
            Request::Append { job, offset, photos } => match validate::photos(&photos) {
                Ok(()) => Command::Append { job, offset, photos },
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Close { job, total } => Command::Close { job, total },
            Request::Cancel { job } => Command::Cancel { job },
            Request::Drain { worker, name } => match self.drain_target(worker, &name) {
                Ok(worker) => Command::WorkerDrain { worker },
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Resume { worker, name } => match self.resume_target(worker, &name) {
                Ok(worker) => Command::WorkerResume { worker },
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Settings(changes) => match self.state.meta().settings.with(&changes) {
                Ok(_) => Command::Settings(changes),
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Steer(command) => {
                match self.must_run_at(command.since(), "a policy can say what time is worth") {
                    Ok(()) => *command,
                    Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
                }
            }
            Request::Access(command) => match self.may_change_access(&command) {
                Ok(()) => *command,
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Document(command) => match self.may_write(&command) {
                Ok(()) => *command,
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Environment(change) => match validate::allot(&change) {
                Ok(()) => Command::Environment(change),
                Err(rejected) => return self.answer(ask, Err(rejected.into()), out),
            },
            Request::Count => Command::Count,
            Request::AcceptClock => Command::AcceptClock { wall: self.now.wall },
            Request::AddMember { new, replaces } => {
                let asked = self.ask_add(&new, replaces).map_err(Refused::Rejected);
                return self.propose_or_done(ask, by, trace, asked, out);
            }
            Request::MoveMember(server) => {
                let asked = self.ask_move(server).map_err(Refused::Rejected);
                return self.propose_or_done(ask, by, trace, asked, out);
            }
            Request::RemoveMember(server) => {
                let asked = self.ask_remove(server);
                return self.propose_or_done(ask, by, trace, asked, out);
            }
            Request::Join { new, build } => {
                let asked = self.ask_join(&new, &build).map_err(Refused::Rejected);
                return self.propose_or_done(ask, by, trace, asked, out);
            }
            Request::Transfer(to) => return self.ask_transfer(ask, to, out),
            Request::Upgrade(to) => {
                let asked = self.ask_upgrade(to).map_err(Refused::Rejected);
                return self.propose_or_done(ask, by, trace, asked, out);
            }
        };
        self.propose_for(Origin::Ask(ask), by, trace, command, out);
    }

    fn drain_target(&self, worker: WorkerId, name: &str) -> Result<WorkerId, Rejected> {
        let found = if worker.0 == 0 {
            self.state.workers.named(name)
        } else {
            Some(worker)
        };
        let unknown = Rejected::NotFound {
            what: "worker",
            id: worker.0,
        };
        found
            .filter(|id| self.state.workers.live(*id).is_some())
            .ok_or(unknown)
    }

    /// Finds the worker whose drain a request wants to cancel. Refuses the request if the worker's agent is shutting
    /// down for a reason other than the drain.
    fn resume_target(&self, worker: WorkerId, name: &str) -> Result<WorkerId, Rejected> {
        self.must_run_at(RESUME, "a drain can be taken back")?;
        let worker = self.drain_target(worker, name)?;
        let heard = self.leader.as_ref().and_then(|leader| leader.heard.get(&worker));
        match heard.is_some_and(|heard| heard.leaving) {
            true => Err(Rejected::Invalid {
                field: "worker",
                why: "its agent was told to end, and cannot stay".to_owned(),
            }),
            false => Ok(worker),
        }
    }

    /// Checks a command about users, secrets or the audit log. A secret that cannot be redeemed is refused here too, so
    /// that guesses are not written to the log.
    fn may_change_access(&self, command: &Command) -> Result<(), Rejected> {
        match command.since() {
            AUDIT => self.must_run_at(AUDIT, "it has an audit log")?,
            _ => self.must_run_at(ACCESS, "it knows users and secrets")?,
        }
        validate::access(command)?;
        match command {
            Command::Enrol {
                hash: Some(hash),
                subject,
            } => self
                .state
                .redeems(self.state.now(), hash, subject.as_ref())
                .map(drop),
            Command::Enrol {
                hash: None,
                subject: Some(Subject::Worker { machine }),
            } => self.state.vouches_for(machine),
            _ => Ok(()),
        }
    }

    /// Handles an agent's first message on a stream. If the agent's session is still live, it continues. Otherwise the
    /// agent joins through a log entry, or is refused.
    fn hello(
        &mut self,
        ask: AskId,
        by: Caller,
        join: Box<crate::command::Join>,
        session: Option<(ClusterId, WorkerId)>,
        out: &mut Output,
    ) {
        if let Err(rejected) = validate::join(&join) {
            return self.answer(ask, Err(rejected.into()), out);
        }
        if self.config.own_machines && !self.is_own(&join) {
            let why = "no launch of this cluster started such a machine".to_owned();
            let field = "name";
            return self.answer(ask, Err(Rejected::Invalid { field, why }.into()), out);
        }
        let alive = session
            .filter(|(cluster, _)| *cluster == self.config.cluster)
            .and_then(|(_, worker)| {
                let live = self.state.workers.live(worker)?;
                (live.join.name == join.name && live.join.nonce == join.nonce).then_some(worker)
            });
        match alive {
            Some(worker) => self.welcome(ask, worker, out),
            None if self.is_twin(&join) => {
                self.answer(ask, Err(Rejected::NameTaken.into()), out);
            }
            None => {
                let command = Command::WorkerJoined(join);
                self.propose_for(Origin::Hello(ask), by, TraceId::default(), command, out);
            }
        }
    }

    /// True if the worker's machine exists and comes from a launch of this cluster, in the pool that the worker names.
    fn is_own(&self, join: &crate::command::Join) -> bool {
        let machine = self.state.machines.get(&InstanceId(join.name.clone()));
        machine.is_some_and(|one| one.is_live() && !one.is_orphan() && one.pool == join.pool)
    }

    /// True if another process with the worker's name spoke at most three heartbeats ago. Two workers with one name
    /// would end each other's sessions in turn. A restarted agent gets in once its predecessor has been silent for
    /// longer.
    fn is_twin(&self, join: &crate::command::Join) -> bool {
        let Some(named) = self.state.workers.named(&join.name) else {
            return false;
        };
        let other = self
            .state
            .workers
            .get(named)
            .is_some_and(|worker| worker.join.nonce != join.nonce);
        other
            && self
                .leader
                .as_ref()
                .is_some_and(|leader| leader.spoke_lately(named, self.elapsed))
    }

    fn welcome(&mut self, ask: AskId, worker: WorkerId, out: &mut Output) {
        let (elapsed, now) = (self.elapsed, self.state.now());
        let Some(leader) = &mut self.leader else { return };
        leader.hear(worker, elapsed, None);
        // Forget the worker's progress: it reports its progress again on the new stream.
        leader.cursors.remove(&worker);
        let heard = leader.heard.get_mut(&worker).expect("just heard");
        // Until the worker reports its spool, assume that it holds a result.
        (heard.full, heard.leaving, heard.spooled) = (false, false, heard.spooled.max(1));
        leader.plan_wanted = true;
        let (cluster, term) = (self.config.cluster.clone(), leader.term);
        let orphan_for = self.state.meta().settings.orphan_for();
        self.asks.welcomed.insert(worker);
        self.answer(
            ask,
            Ok(Answer::Welcome {
                worker,
                cluster,
                term,
                now,
                orphan_for,
            }),
            out,
        );
    }

    /// Queues a command for a caller that waits, or refuses the request if this leader is overloaded.
    pub(super) fn propose_for(
        &mut self,
        origin: Origin,
        by: Caller,
        trace: TraceId,
        command: Command,
        out: &mut Output,
    ) {
        let most = self.config.limits.propose_bytes_waiting;
        self.propose_within(most, origin, by, trace, command, out);
    }

    /// Queues a command unless more than `most` bytes are waiting or requests wait too long. Returns true if it was
    /// queued.
    pub(super) fn propose_within(
        &mut self,
        most: usize,
        origin: Origin,
        by: Caller,
        trace: TraceId,
        command: Command,
        out: &mut Output,
    ) -> bool {
        let age = self.config.limits.overload_age;
        let overloaded = self.waiting.is_overloaded(origin, self.elapsed, most, age);
        if let (Some(what), Some(ask)) = (overloaded, origin.ask()) {
            self.refusals.note(self.now.mono, Shed::Proposals);
            self.answer_origin(origin, Err(overload(what, ask, trace)), out);
            return false;
        }
        let bytes = crate::replica::command_bytes(&command);
        let proposal = Proposal {
            origin,
            by,
            trace,
            command,
            bytes,
        };
        self.waiting.push(self.elapsed, proposal);
        true
    }

    /// Answers the question that a command came from, if it came from one.
    pub(super) fn answer_origin(&mut self, origin: Origin, reply: Result<Reply, Refused>, out: &mut Output) {
        match (origin, reply) {
            (Origin::Hello(ask), Ok(Reply::Joined { worker })) => self.welcome(ask, worker, out),
            (Origin::Ask(ask) | Origin::Hello(ask), reply) => {
                let reply = self.submit_ended(ask, reply);
                let answer = reply.map(|reply| Answer::Applied {
                    placeable: self.placeable(&reply),
                    outlook: self.outlook_of(&reply),
                    reply,
                });
                self.answer(ask, answer, out);
            }
            (Origin::Report | Origin::Plan | Origin::Scale | Origin::Duty, _) => {}
        }
    }

    /// For a job that was just opened: true if a live worker could run it. True for all other replies.
    fn placeable(&self, reply: &Reply) -> bool {
        let Reply::Opened { job, .. } = reply else {
            return true;
        };
        let mut workers = self.state.workers.iter_live();
        let job = self.state.jobs.get(*job);
        job.is_some_and(|(_, job)| workers.any(|(_, worker)| self.state.may_run(&worker.join, job.spec)))
    }

    /// Answers a question, unless it was answered before.
    pub(super) fn answer(&mut self, ask: AskId, answer: Result<Answer, Refused>, out: &mut Output) {
        if let Some(deadline) = self.asks.open.remove(&ask) {
            self.asks.by_time.remove(&(deadline, ask));
            self.asks.proposed.remove(&ask);
            out.replies.push((ask, answer));
        }
    }

    /// Asks raft once for all waiting reads whether this server still leads. Asks again at each tick, since the
    /// question may be lost.
    pub(super) fn ask_reads(&mut self, _out: &mut Output) {
        let again = std::mem::take(&mut self.asks.asked_again);
        let ready = self.leader.as_ref().is_some_and(|leader| leader.ready);
        let wanted = self
            .asks
            .reads
            .iter()
            .any(|read| read.at.is_none() && (again || read.context == 0));
        if !ready || !wanted {
            return;
        }
        self.asks.next_context += 1;
        let context = self.asks.next_context;
        for read in self.asks.reads.iter_mut().filter(|read| read.context == 0) {
            read.context = context;
        }
        self.raft.read_index(context.to_be_bytes().to_vec());
    }

    /// Answers reads that are confirmed and that the state has caught up with.
    pub(super) fn answer_reads(&mut self, out: &mut Output) {
        let applied = self.state.applied();
        let (due, rest) = std::mem::take(&mut self.asks.reads)
            .into_iter()
            .partition(|read| read.at.is_some_and(|index| index <= applied));
        self.asks.reads = rest;
        for reading in due {
            self.answer_read(reading, out);
        }
    }

    fn answer_read(&mut self, reading: Reading, out: &mut Output) {
        let Reading {
            ask,
            environment,
            read,
            ..
        } = reading;
        if let Read::Job { job, seen } = read
            && let Some(view) = self.job_view(&environment, job)
            && view.job.changed <= seen
            && view.job.phase.is_live()
        {
            self.asks.watches.entry(job).or_default().insert(ask, environment);
            return;
        }
        if let Read::Job { job, seen: 0 } = read
            && let Some((env, job)) = self.state.jobs.get(job)
        {
            self.look_ahead(env, job.spec);
        }
        let answer = self.look(&environment, &read).map_err(Refused::Rejected);
        self.answer(ask, answer, out);
    }

    /// Answers the questions that wait for a job to change, if one of these events changed the job.
    pub(super) fn watchers_of(&mut self, events: &[Event], out: &mut Output) {
        if self.asks.watches.is_empty() {
            return;
        }
        let jobs: BTreeSet<JobId> = events.iter().filter_map(|event| event.job).collect();
        for job in jobs {
            for (ask, environment) in self.asks.watches.remove(&job).into_iter().flatten() {
                let answer = self
                    .look(&environment, &Read::Job { job, seen: 1 })
                    .map_err(Refused::Rejected);
                self.answer(ask, answer, out);
            }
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
        let mut watched = self.asks.stop_watching(&due);
        self.asks.reads.retain(|read| !due.contains(&read.ask));
        self.held.forget(&due);
        for ask in due {
            let answer = match watched.remove(&ask) {
                Some((job, environment)) => self
                    .look(&environment, &Read::Job { job, seen: 1 })
                    .map_err(Refused::Rejected),
                None if self.asks.proposed.contains(&ask) || self.transfers_for(ask) => Err(Refused::Unknown),
                None => Err(Refused::Timeout),
            };
            self.answer(ask, answer, out);
        }
    }
}
