//! Drives the simulated clients: each retries its request until it gets an answer or gives up.

use std::time::Duration;

use rebound_core::replica::{Answer, ClientRequest, Input, Request};
use rebound_core::reply::{CommandError, Reply, RequestError};
use rebound_core::types::*;

use super::{Requester, SimEvent, World};
use crate::clients::Step;
use crate::net::CLIENTS;

/// Of 1000 requests from clients, this many are sent a second time, to a random server.
const TWICE_PER_THOUSAND: u64 = 60;

/// A client that is told to wait asks again after at most this time, in µs.
const COMES_BACK_MAX: u64 = 3 * SECOND;

/// True if this refusal guarantees that the refused request has no effect, now or later. The client may still retry.
fn is_without_effect(refused: &RequestError) -> bool {
    matches!(
        refused,
        RequestError::NotLeader { .. }
            | RequestError::Timeout
            | RequestError::Overloaded { .. }
            | RequestError::Rejected(CommandError::Quota { .. } | CommandError::Full { .. })
    )
}

impl World {
    pub(super) fn client_request(&mut self, client: usize, tries: u64) {
        if self.clients[client].tries != tries {
            return;
        }
        let Some(request) = self.clients[client].request() else {
            return;
        };
        if self.gives_up(client) {
            return self.clients[client].refuse();
        }
        let now = self.now;
        self.clients[client].asks_since.get_or_insert(now);
        self.client_calls(client);
        let next = self.next_server(self.clients[client].server);
        let one = &mut self.clients[client];
        if one.request_id.is_some() {
            // The client's last question got no answer in time, so try the next server.
            one.server = next;
            one.unanswered += 1;
        } else {
            one.unanswered = 0;
        }
        one.tries += 1;
        let (server, tries, patience) = (one.server, one.tries, one.timeout());
        let ask = RequestId(self.next_request);
        self.clients[client].request_id = Some(ask.0);
        self.schedule_after(patience, SimEvent::ClientSends { client, tries });
        let requester = Requester::Client { client, tries };
        self.send_request(server, requester, client, 600 * MILLISECOND, request);
        if self.client_rng.within(0, 999) < TWICE_PER_THOUSAND {
            self.duplicate_request(client);
        }
    }

    /// True when the client gives up, which it does in two cases. It may abandon its open job instead of closing it. Or
    /// it still does not know whether its job was opened, and its idempotency key will soon expire.
    fn gives_up(&self, client: usize) -> bool {
        let (one, settings) = (&self.clients[client], self.faults.settings());
        let late = one
            .asks_since
            .is_some_and(|since| self.now - since > settings.key_for / 2);
        match one.step {
            Step::Open => late,
            Step::Close => one.abandons && settings.open_for <= 60 * SECOND,
            _ => false,
        }
    }

    /// Sends a request to a server. False if the request does not reach the server.
    pub(super) fn send_request(
        &mut self,
        server: u64,
        requester: Requester,
        client: usize,
        timeout: u64,
        request: Request,
    ) -> bool {
        let id = RequestId(self.next_request);
        self.next_request += 1;
        let reachable = self.net.linked(CLIENTS, server);
        if !reachable || self.net.delays().first.is_none() || self.server(server).replica.is_none() {
            return false;
        }
        self.requests.insert((server, id), requester);
        if matches!(request, Request::Query { stale: false, .. }) {
            self.reads.insert((server, id), self.checks.committed);
        }
        let by = Caller {
            environment: self.environment_of(requester).into(),
            actor: format!("client {client}"),
            from: String::new(),
        };
        let client_request = ClientRequest {
            is_tenant: Self::is_tenant(requester),
            id,
            by,
            trace: TraceId((client as u128).to_be_bytes()),
            timeout: (timeout > 0).then(|| Duration::from_micros(timeout)),
            request,
        };
        let client_request = Box::new(client_request);
        let (epoch, paused) = (
            self.server(server).epoch,
            self.server(server).paused_until > self.now,
        );
        if paused {
            self.count("questions to a server that stands still");
            self.schedule_at(
                self.now,
                SimEvent::RequestArrives {
                    server,
                    epoch,
                    request: client_request,
                },
            );
        } else {
            self.inputs(server, vec![Input::Client(client_request)]);
        }
        true
    }

    pub(super) fn on_client_reply(
        &mut self,
        client: usize,
        tries: u64,
        answer: Result<Answer, RequestError>,
    ) {
        if self.clients[client].tries != tries {
            return;
        }
        if answer.as_ref().is_err_and(is_without_effect) {
            self.discard_client_call(client);
        }
        match answer {
            Ok(Answer::Applied { reply, .. }) => {
                self.clients[client].request_id = None;
                self.client_returns(client, super::readers::of_reply(&reply));
                self.client_knows(client, reply);
                self.advance_client(client, MILLISECOND);
            }
            Err(RequestError::NotLeader { leader: Some(leader) }) => {
                let one = &mut self.clients[client];
                one.request_id = None;
                one.server = leader.0;
                self.advance_client(client, 10 * MILLISECOND);
            }
            // The environment has used up its quota: the request had no effect, and there will be room later.
            Err(RequestError::Rejected(CommandError::Quota { .. })) => {
                self.count("quotas met");
                self.clients[client].request_id = None;
                self.advance_client(client, SECOND);
            }
            // The cluster is full, or would miss the job's deadline. The refusal says when the client may retry.
            Err(
                RequestError::Rejected(CommandError::Full { retry_after, .. })
                | RequestError::Overloaded { retry_after, .. },
            ) => {
                self.clients[client].request_id = None;
                self.advance_client(client, micros(retry_after).min(COMES_BACK_MAX));
            }
            Err(RequestError::Rejected(why)) => {
                self.clients[client].request_id = None;
                self.client_returns(client, super::readers::of_rejection(&why));
                match why {
                    CommandError::NotOpen { .. }
                    | CommandError::WrongTotal { .. }
                    | CommandError::NotFound { .. } => self.clients[client].refuse(),
                    why => {
                        let violation = format!("O4: a good request of client {client} was rejected: {why}");
                        self.checks.violated(violation);
                    }
                }
            }
            // After any other answer, the client waits as if it had got none, and then asks again.
            _ => {}
        }
    }

    fn advance_client(&mut self, client: usize, wait: u64) {
        let tries = self.clients[client].tries;
        self.schedule_after(wait, SimEvent::ClientSends { client, tries });
    }

    fn client_knows(&mut self, client: usize, reply: Reply) {
        if let Reply::Opened { job, .. } = &reply {
            self.check_own(client, *job);
        }
        let one = &mut self.clients[client];
        match reply {
            Reply::Opened {
                job,
                next_offset,
                repeated,
                ..
            } => {
                let before = *one.job.get_or_insert(job);
                one.advance(next_offset);
                if before != job {
                    let violation = format!("J1: client {client}'s key made jobs {before} and {job}");
                    self.checks.violated(violation);
                }
                if repeated {
                    self.count("repeated submits answered");
                }
            }
            Reply::Appended { next_offset } => one.advance(next_offset),
            Reply::Job { .. } => one.advance(0),
            _ => {}
        }
    }

    /// Checks invariant J1: the idempotency keys of two clients never lead to the same job.
    fn check_own(&mut self, client: usize, job: JobId) {
        let others = self.clients.iter().enumerate().filter(|(at, _)| *at != client);
        let other = others.into_iter().find(|(_, other)| other.job == Some(job));
        if let Some((other, _)) = other {
            let violation = format!("J1: the keys of clients {client} and {other} made one job, {job}");
            self.checks.violated(violation);
        }
    }

    /// True when no client has anything left to ask.
    pub(super) fn clients_done(&self) -> bool {
        self.clients
            .iter()
            .all(|one| one.step == Step::Done && one.request().is_none())
    }

    /// Asks a random server to commit an entry that only raises a counter, to see whether the cluster takes writes. A
    /// server that does not lead answers with the leader's id.
    pub(super) fn probe(&mut self) {
        if self.faults.load.probe_every == 0 {
            return;
        }
        let present = self.present();
        let server = self.client_rng.pick(&present).copied().unwrap_or(1);
        let id = RequestId(self.next_request);
        self.next_request += 1;
        let by = Caller {
            environment: "_probe".into(),
            actor: "probe".into(),
            from: String::new(),
        };
        let request = ClientRequest {
            is_tenant: false,
            id,
            by,
            trace: TraceId::default(),
            timeout: Some(Duration::from_millis(200)),
            request: Request::Ping,
        };
        if self.server(server).paused_until <= self.now {
            self.inputs(server, vec![Input::Client(Box::new(request))]);
        }
        self.schedule_after(self.faults.load.probe_every, SimEvent::Probe);
    }
}
