//! Servers: hands inputs to their replicas (`World::inputs`) and carries out the outputs (`World::output`).

use bytes::Bytes;
use rebound_core::codec::agent as codec;
use rebound_core::plan::plan;
use rebound_core::replica::{Answer, Input, Output, RaftRole};
use rebound_core::reply::RequestError;
use rebound_core::state::Voters;
use rebound_core::types::*;
use rebound_proto::v1::server_message::Body;

use super::{SimEvent, World, extra_reads};
use crate::agents::Stream;
use crate::check::records;
use crate::crash_points::CrashPoint;
use crate::faults::FaultKind;
use crate::hosts::StartError;
use crate::net::Delays;

/// A full check of the state takes time in proportion to its number of records, *n*. So it runs only once in *n* /
/// `RECORDS_PER_CHECK` replica calls that report events. The checks then cost about as much as the calls themselves.
const RECORDS_PER_CHECK: u64 = 8;

/// Who waits for a server's answer to a question.
#[derive(Clone, Copy)]
pub(crate) enum Requester {
    Client {
        client: usize,
        tries: u64,
    },
    Call {
        client: usize,
        call: usize,
    },
    Agent {
        agent: usize,
        stream: Stream,
    },
    Operator,
    Transfer,
    ExtraRead {
        client: usize,
        read: extra_reads::ExtraRead,
    },
    /// A reader of the queue that announces photos.
    Announced {
        ask: RequestId,
    },
    /// The part of the server that makes reports.
    Reporter,
    /// A rep of this environment, who uploads photos.
    Rep(&'static str),
    /// A caller from another environment, who asks about this client's job.
    OtherTenant {
        client: usize,
    },
}

impl World {
    /// Starts a server that is down, if its disk allows it. Otherwise tries again later, like a supervisor.
    pub(super) fn start_server(&mut self, id: u64) {
        let at = self.now;
        let server = self.server(id);
        if server.replica.is_some() || !server.is_present() {
            return;
        }
        let blocked = server.broken_until.max(server.shelved_until);
        if blocked > at {
            return self.schedule_at(blocked.min(at + SECOND), SimEvent::Start { server: id });
        }
        let unfit = server.disk.image().is_unfit();
        self.maybe_swap_build(id);
        match self.server(id).start(at) {
            Ok(()) => {
                if unfit {
                    self.checks
                        .violated(format!("C3: server {id} started from a damaged disk"));
                }
                let epoch = self.server(id).epoch;
                self.schedule_at(at, SimEvent::Wake { server: id, epoch });
            }
            Err(StartError::Outgrown) => self.outgrown(id, "older builds refused at their start"),
            Err(StartError::Damage(damage)) => {
                self.count("rot found by a start");
                if self.trace.is_on() {
                    self.trace
                        .line(at, &format!("s{id}"), "damage", &damage.to_string());
                }
                self.shelve(id);
            }
        }
    }

    pub(super) fn wake(&mut self, server: u64, epoch: u64) {
        if self.server(server).wake_at <= self.now {
            self.server(server).wake_at = u64::MAX;
        }
        self.input(server, epoch, Input::Tick);
    }

    /// Hands an input to a server. Drops the input if `epoch` is out of date: the server has crashed or stopped since
    /// the input was scheduled.
    pub(super) fn input(&mut self, server: u64, epoch: u64, input: Input) {
        if self.server(server).epoch == epoch {
            self.inputs(server, vec![input]);
        }
    }

    /// Hands inputs to a server: at once, or together with others that arrive within `gather_max`, so that one call
    /// takes them all.
    pub(super) fn inputs(&mut self, id: u64, inputs: Vec<Input>) {
        if self.server(id).replica.is_none() {
            return;
        }
        let first = self.server(id).inbox.is_empty();
        self.server(id).inbox.extend(inputs);
        let epoch = self.server(id).epoch;
        let gather_max = self.faults.load.gather_max;
        if gather_max == 0 {
            self.gathered(id, epoch);
        } else if first {
            let wait = self.sync_rng.within(0, gather_max);
            self.schedule_after(wait, SimEvent::Gathered { server: id, epoch });
        }
    }

    pub(super) fn gathered(&mut self, id: u64, epoch: u64) {
        if self.server(id).epoch != epoch || self.crash_if_armed(id, CrashPoint::BeforeCall) {
            return;
        }
        let at = self.now;
        let inputs = std::mem::take(&mut self.server(id).inbox);
        if let Some(out) = self.server(id).handle(at, inputs) {
            self.output(id, out);
        }
    }

    pub(super) fn peer(&mut self, from: u64, to: u64, bytes: Bytes) {
        if self.net.open(from, to) && self.accepts_peer(from, to) {
            self.check_heard(from, &bytes);
            self.checks.received(ReplicaId(to), &bytes);
            self.mix(&[bytes.len() as u64, xxhash_rust::xxh3::xxh3_64(&bytes)]);
            self.inputs(to, vec![Input::Peer(bytes)]);
        }
    }

    /// Carries out a replica's output, step by step. The server's process may crash at each step.
    fn output(&mut self, id: u64, mut out: Output) {
        if out.halt.is_some() {
            return self.outgrown(id, "older builds stopped by an entry");
        }
        self.check_after(id, &out);
        let epoch = self.server(id).epoch;
        if self.crash_if_armed(id, CrashPoint::BeforeSend) {
            return;
        }
        let sends = std::mem::take(&mut out.send);
        if self.crash_mid_send(id, &sends, CrashPoint::MidSend) {
            return;
        }
        self.send(id, sends);
        if let Some(persist) = out.persist.take()
            && !self.persist(id, epoch, persist)
        {
            return;
        }
        if !self.deliver_output(id, out, epoch) || self.crash_if_armed(id, CrashPoint::AfterCall) {
            return;
        }
        self.notice_removal(id);
        self.wake_in_time(id, epoch);
    }

    /// Carries out these parts of a replica's output: answers, messages to workers, plans, orders, calls to the cloud
    /// and snapshots. They may be sent as soon as the output's data is written to disk, synced or not. False if the
    /// server crashed meanwhile.
    fn deliver_output(&mut self, id: u64, out: Output, epoch: u64) -> bool {
        if !out.replies.is_empty() && self.crash_if_armed(id, CrashPoint::BeforeReplies) {
            return false;
        }
        let half = out.replies.len() / 2;
        for (at, (ask, answer)) in out.replies.into_iter().enumerate() {
            if at == half && at > 0 && self.crash_if_armed(id, CrashPoint::MidReplies) {
                return false;
            }
            self.on_reply(id, ask, answer);
        }
        for (worker, desired) in out.desired {
            if !self.desired(id, worker, &desired) {
                return false;
            }
        }
        for (worker, judged) in out.verdicts {
            self.send_to_worker(id, worker, Body::Answers(codec::verdicts(&judged)));
        }
        for worker in out.disconnect {
            self.disconnect_worker(id, worker);
        }
        if out.disconnect_all || out.events.iter().any(|event| event.fact.raises_version()) {
            let all = self.streams.keys().filter(|(server, _)| *server == id);
            let workers: Vec<WorkerId> = all.map(|(_, worker)| *worker).collect();
            workers
                .into_iter()
                .for_each(|worker| self.disconnect_worker(id, worker));
        }
        if let Some(seen) = out.plan {
            self.count_shares(&seen);
            let mut plan = plan(&self.server(id).config.placement, &seen);
            if let Some(fleet) = &seen.fleet {
                self.check_scale_plan(seen.now, fleet, &plan.scale);
            }
            self.outdate_plan(&seen, &mut plan);
            let max = if self.calm {
                3 * MILLISECOND
            } else {
                self.faults.load.plan_max
            };
            let took = self.client_rng.within(100, max.max(100));
            self.schedule_after(
                took,
                SimEvent::Planned {
                    server: id,
                    epoch,
                    plan,
                },
            );
        }
        self.order_lookups(id, epoch, out.lookups);
        self.order_missed(id, epoch, out.missed);
        self.run_document_tasks(id, out.document_tasks);
        if !self.call_cloud(id, epoch, out.calls) {
            return false;
        }
        out.snapshots
            .into_iter()
            .all(|order| self.send_snapshot(id, epoch, order))
    }

    fn wake_in_time(&mut self, id: u64, epoch: u64) {
        let now = self.now;
        let server = self.server(id);
        let Some(replica) = &server.replica else { return };
        let at = server.clocks.when(replica.wake_at()).max(now);
        if at < server.wake_at {
            server.wake_at = at;
            self.schedule_at(at, SimEvent::Wake { server: id, epoch });
        }
    }

    fn check_after(&mut self, id: u64, out: &Output) {
        let replica = self.servers[id as usize - 1]
            .replica
            .as_ref()
            .expect("it has just answered");
        let status = replica.status();
        let disk = &self.servers[id as usize - 1].disk;
        for (index, digest) in out.persist.iter().flat_map(|persist| &persist.digests) {
            self.checks.same_state(ReplicaId(id), *index, *digest);
        }
        self.checks.observe(ReplicaId(id), self.now, &status, &out.events);
        self.checks.log(disk, &status);
        let wall = self.servers[id as usize - 1].clocks.now(self.now).wall;
        self.checks.backoffs_end(self.now, wall, &status, replica.state());
        let leads = status.role == RaftRole::Leader;
        self.checks.fresh.record(id, self.now, status.committed, leads);
        if !out.events.is_empty() {
            self.unchecked += 1;
            if self.unchecked * RECORDS_PER_CHECK >= disk.image().records() {
                self.unchecked = 0;
                records::check(replica.state());
                self.checks.save_counts(replica.state());
            }
        }
        for (_, environment) in replica.state().environments.iter() {
            self.checks.check_quotas(environment);
        }
        let (environments, jobs) = (&replica.state().environments, &replica.state().jobs);
        self.checks.cluster(environments.waiting(), jobs.live_bytes());
        self.check_quorum(id, status.committed);
        self.check_version(id);
        let digest = status.digest.0;
        self.mix(&[
            id,
            status.term,
            status.applied,
            digest as u64,
            (digest >> 64) as u64,
        ]);
        if status.role == RaftRole::Leader {
            self.count_leader_event(status.term, out);
            if self.trace.is_on() {
                for event in &out.events {
                    self.trace
                        .line(self.now, "-", "fact", &format!("{:?}", event.fact));
                }
            }
        }
        self.check_fleet_facts(&out.events);
        self.count_results(id, &out.events);
        self.count_output(id, out);
        if let Some(intake) = &mut self.intake {
            intake.record(out);
        }
    }

    /// Checks invariant C3: every entry that a server knows to be committed is durable on a majority.
    fn check_quorum(&mut self, id: u64, committed: Index) {
        let before = self.host(id).voters.1.clone();
        self.note_voters(id);
        if committed <= self.checks.committed {
            return;
        }
        self.checks.committed = committed;
        let on_majority = |ids: &[ReplicaId]| {
            let mut durable: Vec<Index> = ids.iter().map(|id| self.durable(id.0)).collect();
            durable.sort_unstable();
            (durable.len().checked_sub(1)).map_or(Index::MAX, |last| durable[last / 2])
        };
        let agreed = |voters: &Voters| on_majority(&voters.incoming).min(on_majority(&voters.outgoing));
        // Accept a majority of either the old or the new voters: the entries that the replica has just committed may
        // have changed the set of voters.
        let on_disks = agreed(&before).max(agreed(&self.host(id).voters.1));
        if on_disks < committed {
            self.checks.violated(format!(
                "C3: server {id} took entry {committed} as committed; a majority has up to {on_disks} on disk"
            ));
        }
    }

    fn note_voters(&mut self, id: u64) {
        let server = &mut self.servers[id as usize - 1];
        let Some(state) = server.replica.as_ref().map(|replica| replica.state()) else {
            return;
        };
        let changed = state.meta().members_changed;
        if changed != server.voters.0 {
            server.voters = (changed, state.members.voters());
            self.checks.quorums.record(changed, &server.voters.1);
        }
    }

    /// The last log index that is durable on a server's disk, or was on the disk that it lost.
    fn durable(&self, id: u64) -> Index {
        let server = self.host(id);
        server.lost.unwrap_or_else(|| server.disk.durable().last_index())
    }

    pub(super) fn send(&mut self, from: u64, messages: Vec<(ReplicaId, Bytes)>) {
        for (to, bytes) in messages {
            self.check_promise(from, &bytes);
            let Delays { first, copy } = self.net.delays();
            if first.is_none() {
                self.count(FaultKind::Loss.name());
            }
            if copy.is_some() {
                self.count(FaultKind::Copies.name());
            }
            for way in first.into_iter().chain(copy) {
                if way >= 5 * MILLISECOND && !self.calm {
                    self.count(FaultKind::Delay.name());
                }
                let at = self.net.through(from, to.0, self.now + way);
                let (to, bytes) = (to.0, bytes.clone());
                self.schedule_at(at, SimEvent::Peer { from, to, bytes });
            }
        }
    }

    /// Checks invariant C3: a server sends a vote, or acknowledges entries, only once the vote or the entries are
    /// durable on its disk.
    fn check_promise(&mut self, from: u64, bytes: &Bytes) {
        let server = &self.servers[from as usize - 1];
        // Messages of a server that lost its disk are checked on arrival instead (`check_heard`), because the other
        // servers may refuse these messages.
        if server.lost.is_none() {
            self.checks.promise(ReplicaId(from), server.disk.durable(), bytes);
        }
    }

    /// Simulates a crash in the middle of sending. If a crash is planned for this server at `point`, and there are at
    /// least two messages, sends half of them, crashes the server and returns true.
    pub(super) fn crash_mid_send(
        &mut self,
        id: u64,
        messages: &[(ReplicaId, Bytes)],
        point: CrashPoint,
    ) -> bool {
        if messages.len() < 2 || !self.is_armed(id, point) {
            return false;
        }
        self.send(id, messages[..messages.len() / 2].to_vec());
        self.crash_if_armed(id, point)
    }

    /// Checks invariant O5: a server refuses a job because of its deadline only if other work is pending. Such work is
    /// an unfinished photo, or an entry that is in the log or on its way there. Work also counts if it was pending just
    /// before this call of the replica: the call first answers requests and then applies entries, which may finish that
    /// work.
    fn check_refusal(&mut self, server: u64, ask: RequestId, answer: &Result<Answer, RequestError>) {
        let Err(RequestError::Overloaded { what, .. }) = answer else {
            return;
        };
        if !what.contains("deadline") {
            return;
        }
        self.count("submits refused for their deadline");
        let of_server = (server, RequestId(0))..=(server, RequestId(u64::MAX));
        let mut others = self
            .requests
            .range(of_server)
            .filter(|((_, other), _)| *other != ask);
        let asked = others.any(|(_, requester)| {
            matches!(
                requester,
                Requester::Client { .. } | Requester::Announced { .. } | Requester::Rep(_)
            )
        });
        let host = self.server(server);
        if host.replica.is_some() && !asked && host.waited + host.backlog() == 0 {
            let violation =
                format!("O5: server {server} refused a submit for its deadline, and nothing waits");
            self.checks.violated(violation);
        }
    }

    /// Checks invariant C5: the answer to a read includes every entry that any server knew to be committed when the
    /// question was asked.
    fn check_read(&mut self, server: u64, ask: RequestId, answer: &Result<Answer, RequestError>) {
        let Some(committed) = self.reads.remove(&(server, ask)).filter(|_| answer.is_ok()) else {
            return;
        };
        self.count("reads compared with what was committed");
        let replica = self.server(server).replica.as_ref();
        let applied = replica.map_or(0, |replica| replica.state().applied());
        if applied < committed {
            let violation = format!(
                "C5: server {server} answered a read from index {applied}; {committed} was committed when it was asked"
            );
            self.checks.violated(violation);
        }
    }

    fn on_reply(&mut self, server: u64, ask: RequestId, answer: Result<Answer, RequestError>) {
        self.count_reply(&answer);
        self.check_refusal(server, ask, &answer);
        self.check_outlook(server, &answer);
        self.check_read(server, ask, &answer);
        let answer = Box::new(answer);
        match self.requests.remove(&(server, ask)) {
            Some(Requester::Client { client, tries }) => {
                if let Some(way) = self.net.delays().first {
                    let event = SimEvent::Answered {
                        client,
                        tries,
                        answer,
                    };
                    self.schedule_after(way, event);
                }
            }
            Some(Requester::Call { client, call }) => {
                if let Some(way) = self.net.delays().first {
                    let event = SimEvent::CallAnswered { client, call, answer };
                    self.schedule_after(way, event);
                }
            }
            Some(Requester::Agent { agent, stream }) => self.hello_answered(agent, stream, *answer),
            Some(Requester::ExtraRead { client, read }) => {
                self.on_extra_read_reply(server, client, read, &answer)
            }
            Some(Requester::OtherTenant { client }) => self.check_other_tenant_reply(client, &answer),
            Some(Requester::Announced { ask }) => self.visit_answered(server, ask, *answer),
            Some(Requester::Transfer) => self.transfer_answered(server, &answer),
            Some(Requester::Operator) => self.on_operator_reply(&answer),
            Some(Requester::Reporter | Requester::Rep(_)) | None => {}
        }
    }
}
