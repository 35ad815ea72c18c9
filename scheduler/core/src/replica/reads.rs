//! Runs queries at the right moment. A linearizable read waits until raft has confirmed that this server still leads,
//! and until the state has caught up. A read that watches a job or a visit then waits until that changes.

use std::collections::{BTreeMap, BTreeSet};

use super::past::Waiter;
use super::visit_watches::{VisitWatch, VisitWatches};
use super::{Answer, Output, Replica};
use crate::event::Event;
use crate::limits::QUOTED_MAX;
use crate::plan::Uncapped;
use crate::query::{AnyQuery, Context, Freshness, GetJob, GetQuote, WatchVisit, uncapped_estimate};
use crate::reply::RequestError;
use crate::state::past::Found;
use crate::types::{Index, JobId, RequestId, Time};

/// A read that may run now.
pub(super) struct Read {
    pub(super) request_id: RequestId,
    environment: String,
    query: AnyQuery,
    is_stale: bool,
    /// False if a watch must be answered at once.
    may_wait: bool,
}

impl Read {
    pub(super) fn stale(request_id: RequestId, environment: String, query: AnyQuery) -> Read {
        let at_once = query
            .get()
            .map(|&GetJob { job, .. }| AnyQuery::new(GetJob { job, seen: 0 }));
        Read {
            request_id,
            environment,
            query: at_once.unwrap_or(query),
            is_stale: true,
            may_wait: false,
        }
    }

    pub(super) fn of_watch(
        VisitWatch {
            request_id,
            environment,
            query,
        }: VisitWatch,
        may_wait: bool,
    ) -> Read {
        Read {
            request_id,
            environment,
            query: AnyQuery::new(query),
            is_stale: false,
            may_wait,
        }
    }
}

/// A linearizable read that may not run yet.
struct PendingRead {
    read: Read,
    /// The number of the read-index request that checks this server's leadership for this read; 0 if none was made yet.
    /// raft's answer to that request or to a later one confirms the read.
    context: u64,
    /// The index that the state must have reached before the read is answered; `None` until the read is confirmed.
    at: Option<Index>,
}

/// All linearizable reads that have not been answered yet.
#[derive(Default)]
pub(super) struct Reads {
    waiting: Vec<PendingRead>,
    next_context: u64,
    asked_again: bool,
    /// For each watched job: the questions that wait for it, with their callers' environments.
    watches: BTreeMap<JobId, BTreeMap<RequestId, String>>,
    pub(super) visit_watches: VisitWatches,
}

impl Reads {
    /// Adds a read.
    pub(super) fn push(&mut self, request_id: RequestId, environment: String, query: AnyQuery) {
        self.waiting.push(PendingRead {
            read: Read {
                request_id,
                environment,
                query,
                is_stale: false,
                may_wait: true,
            },
            context: 0,
            at: None,
        });
    }

    /// Records raft's answer to the read-index request with the number `context`: at the time of that request, this
    /// replica was the leader and `index` was committed.
    pub(super) fn confirmed(&mut self, context: u64, index: Index) {
        for read in self
            .waiting
            .iter_mut()
            .filter(|read| read.context != 0 && read.context <= context)
        {
            read.at = Some(read.at.map_or(index, |at| at.min(index)));
        }
    }

    /// Removes all reads, also those that wait for a job to change, and returns their questions. Called when a leader
    /// steps down.
    pub(super) fn stop(&mut self) -> Vec<RequestId> {
        let mut asks: Vec<RequestId> = std::mem::take(&mut self.waiting)
            .into_iter()
            .map(|pending| pending.read.request_id)
            .collect();
        asks.extend(
            std::mem::take(&mut self.watches)
                .into_values()
                .flat_map(BTreeMap::into_keys),
        );
        asks.extend(
            self.visit_watches
                .take(|_| true)
                .iter()
                .map(|watch| watch.request_id),
        );
        asks
    }

    /// Removes the reads among these questions. For each that waited for a job to change, returns that job and the
    /// asker's environment.
    pub(super) fn forget(&mut self, due: &BTreeSet<RequestId>) -> BTreeMap<RequestId, (JobId, String)> {
        self.waiting
            .retain(|pending| !due.contains(&pending.read.request_id));
        let mut watched = BTreeMap::new();
        self.watches.retain(|job, asks| {
            let over: Vec<RequestId> = asks
                .keys()
                .filter(|request_id| due.contains(request_id))
                .copied()
                .collect();
            let taken = over
                .into_iter()
                .filter_map(|request_id| Some((request_id, (*job, asks.remove(&request_id)?))));
            watched.extend(taken);
            !asks.is_empty()
        });
        watched
    }

    /// A new number for a read-index request, which checks that this server still leads. raft calls it the context.
    pub(super) fn new_context(&mut self) -> u64 {
        self.next_context += 1;
        self.next_context
    }

    /// Lets [`Replica::request_read_index`] ask raft again whether this server still leads, in case the last question
    /// was lost.
    pub(super) fn tick(&mut self) {
        self.asked_again = true;
    }
}

impl Replica {
    /// Asks raft once for all waiting reads whether this server still leads. Asks again at each tick, since the
    /// question may be lost.
    pub(super) fn request_read_index(&mut self) {
        let again = std::mem::take(&mut self.reads.asked_again);
        let ready = self.leader.as_ref().is_some_and(|leader| leader.ready);
        let wanted = self
            .reads
            .waiting
            .iter()
            .any(|read| read.at.is_none() && (again || read.context == 0));
        if !ready || !wanted {
            return;
        }
        let context = self.reads.new_context();
        for read in self.reads.waiting.iter_mut().filter(|read| read.context == 0) {
            read.context = context;
        }
        self.raft.read_index(context.to_be_bytes().to_vec());
    }

    /// Answers reads that are confirmed and that the state has caught up with.
    pub(super) fn answer_reads(&mut self, out: &mut Output) {
        let applied = self.state.applied();
        let (due, rest) = std::mem::take(&mut self.reads.waiting)
            .into_iter()
            .partition(|read| read.at.is_some_and(|index| index <= applied));
        self.reads.waiting = rest;
        for PendingRead { read, .. } in due {
            self.begin_read(read, out);
        }
    }

    /// Runs a read, or returns true if it first waits for past visits.
    pub(super) fn begin_read(&mut self, read: Read, out: &mut Output) -> bool {
        let Some(lookup) = read.query.lookup(&self.context(&read.environment)) else {
            self.finish_read(read, Found::NOTHING, out);
            return false;
        };
        self.look_up(lookup, Waiter::Read(read), out);
        true
    }

    /// Answers a read, or lets it wait for a change.
    pub(super) fn finish_read(&mut self, read: Read, past: &Found, out: &mut Output) {
        let Read {
            request_id,
            environment,
            query,
            is_stale,
            may_wait,
        } = read;
        let may_wait = may_wait && self.leader.is_some();
        if may_wait && let Some(query) = query.get::<WatchVisit>() {
            let watch = VisitWatch {
                request_id,
                environment: environment.clone(),
                query: query.clone(),
            };
            if watch.must_wait(&self.state) {
                return self.reads.visit_watches.push(watch);
            }
        }
        if let (Some(quote), Some(leader)) = (query.get::<GetQuote>(), &mut self.leader)
            && let Some(demand) = quote.demand(&self.state, &environment)
        {
            leader.quoted.retain(|known| *known != demand);
            leader.quoted.insert(0, demand);
            leader.quoted.truncate(QUOTED_MAX);
        }
        if may_wait
            && let Some(&GetJob { job: id, seen }) = query.get()
            && let Some(env) = self.state.environments.find(&environment)
            && let Some(job) = self.state.jobs.get_in(env, id)
        {
            if job.changed <= seen && (job.phase.is_live() || self.state.is_delivering(env, id, job)) {
                self.reads
                    .watches
                    .entry(id)
                    .or_default()
                    .insert(request_id, environment);
                return;
            }
            if seen == 0 {
                self.refresh_outlooks(env, job.spec);
            }
        }
        let freshness = is_stale.then(|| Freshness {
            index: self.state.applied(),
            age: self.age(),
        });
        let answer = self.run(&environment, &query, past, freshness);
        self.answer(request_id, answer, out);
    }

    /// Answers the questions that wait for a job to change, if one of these events changed the job.
    pub(super) fn notify_watchers(&mut self, events: &[Event], out: &mut Output) {
        if self.reads.watches.is_empty() {
            return;
        }
        let jobs: BTreeSet<JobId> = events.iter().filter_map(|event| event.job).collect();
        for job in jobs {
            for (request_id, environment) in self.reads.watches.remove(&job).into_iter().flatten() {
                let answer = self.watched(&environment, job);
                self.answer(request_id, answer, out);
            }
        }
    }

    /// The answer that ends a watch: the job as it is now.
    pub(super) fn watched(&self, environment: &str, job: JobId) -> Result<Answer, RequestError> {
        self.run(
            environment,
            &AnyQuery::new(GetJob { job, seen: 1 }),
            Found::NOTHING,
            None,
        )
    }

    fn run(
        &self,
        environment: &str,
        query: &AnyQuery,
        past: &Found,
        freshness: Option<Freshness>,
    ) -> Result<Answer, RequestError> {
        let mut cx = Context {
            past,
            ..self.context(environment)
        };
        if freshness.is_some() {
            cx.replication = None;
        }
        let output = query.run(&cx)?;
        Ok(Answer::Output { output, freshness })
    }

    /// What monitoring reads, as far as this server knows it.
    pub fn vitals(&self) -> crate::query::Vitals {
        crate::query::Vitals::of(&self.context(""))
    }

    fn context<'a>(&'a self, environment: &'a str) -> Context<'a> {
        Context {
            environment,
            state: &self.state,
            past: Found::NOTHING,
            leader: self.leader.as_ref(),
            replication: Some(self),
            now: self.clock_now(),
            estimated_now: match self.leader {
                Some(_) => self.clock_now(),
                None => self.clock(),
            },
            market: &self.told,
            elapsed: self.elapsed,
            clock_rate: self.config.clock_rate,
        }
    }

    /// The cluster's time, as far as this server knows it.
    pub(super) fn clock_now(&self) -> Time {
        match &self.leader {
            Some(leader) => leader.clock.peek(self.now),
            None => self.state.now(),
        }
    }

    /// Photos that will be late because of caps, and what the policy would buy without caps. `None` if no cap makes
    /// photos late, or if this server does not lead.
    pub fn uncapped(&self) -> Option<Uncapped> {
        uncapped_estimate(&self.context(""))
    }
}
