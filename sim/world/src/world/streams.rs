//! Streams between agents and servers. If an agent cannot reach the leader, another server can relay its stream.

use rebound_agent::machine::Input as AgentInput;
use rebound_core::codec::agent as codec;
use rebound_core::replica::{Answer, ClientRequest, Input, Request, WorkerMessage};
use rebound_core::reply::RequestError;
use rebound_core::types::*;
use rebound_proto::v1::{self, agent_message, server_message::Body};

use super::{Requester, SimEvent, World};
use crate::agents::Stream;

/// While its stream is relayed, an agent tries to reach the leader directly at this interval, in µs.
const DIRECT_AFTER: u64 = 10 * SECOND;
/// Time between two keep-alive messages that the leader sends on each stream, in µs.
const WORKER_SIGN: u64 = SECOND;

impl World {
    /// Connects an agent to the next server. If this server is down or cut off, or cannot reach the leader to which it
    /// would relay, the agent tries another server after 100 ms.
    pub(super) fn connect(&mut self, agent: usize, epoch: u64) {
        let host = &self.agents[agent];
        if host.epoch != epoch || host.machine.is_none() || host.stream.is_some() {
            return;
        }
        let (node, server, unreached) = (host.node, host.next_server, host.unreached);
        let reachable = self.is_up(server) && self.net.linked(node, server);
        // A server relays the stream only if its leader is the server that the agent failed to reach. Otherwise it
        // tells the agent which server leads.
        let relays = self.relays_to(server).filter(|leader| unreached == Some(*leader));
        if !reachable || relays.is_some_and(|leader| !self.is_up(leader) || !self.net.linked(server, leader))
        {
            if !reachable {
                // Remember that the agent cannot reach this server. If it is the leader, another server will then relay
                // to it.
                self.agents[agent].unreached = Some(server);
            }
            self.agents[agent].next_server = self.next_server(server);
            self.schedule_after(100 * MILLISECOND, SimEvent::Connect { agent, epoch });
            return;
        }
        let end = relays.unwrap_or(server);
        let stream = Stream {
            number: self.next_stream,
            server: end,
            epoch: self.server(end).epoch,
            via: relays.map(|_| (server, self.host(server).epoch)),
        };
        self.next_stream += 1;
        if stream.via.is_some() {
            self.count("streams relayed");
            self.schedule_after(DIRECT_AFTER, SimEvent::TryDirect { agent, stream });
        }
        self.agents[agent].stream = Some(stream);
        self.agent_input(agent, AgentInput::Connected);
    }

    fn is_up(&mut self, server: u64) -> bool {
        self.server(server).replica.is_some() && self.server(server).paused_until <= self.now
    }

    /// The leader to which a server would relay a stream.
    fn relays_to(&mut self, server: u64) -> Option<u64> {
        let leader = self.server(server).replica.as_ref()?.status().leader?;
        Some(leader.0).filter(|leader| *leader != server)
    }

    /// Every `DIRECT_AFTER`, an agent with a relayed stream tries to reach the leader directly. If it can, it leaves
    /// the relay.
    pub(super) fn try_direct(&mut self, agent: usize, stream: Stream) {
        if self.agents[agent].stream != Some(stream) {
            return;
        }
        let node = self.agents[agent].node;
        if self.is_up(stream.server) && self.net.linked(node, stream.server) {
            self.count("relays left for the leader");
            self.agents[agent].next_server = stream.server;
            self.agents[agent].unreached = None;
            return self.broken(agent, stream);
        }
        self.schedule_after(DIRECT_AFTER, SimEvent::TryDirect { agent, stream });
    }

    /// True while both ends of a stream and the path between them are up.
    fn stream_is_alive(&mut self, agent: usize, stream: Stream) -> bool {
        let node = self.agents[agent].node;
        let server = self.server(stream.server);
        let up = server.replica.is_some() && server.epoch == stream.epoch;
        up && !self.torn.contains(&stream.number)
            && self.agents[agent].stream == Some(stream)
            && self.path_is_up(node, stream)
    }

    /// True while the network path between an agent and the server at the end of its stream is up. If another server
    /// relays the stream, that relay must also still regard the server at the end as its leader.
    fn path_is_up(&mut self, node: u64, stream: Stream) -> bool {
        let Some((via, epoch)) = stream.via else {
            return self.net.linked(node, stream.server);
        };
        self.net.linked(node, via)
            && self.net.linked(via, stream.server)
            && self.server(via).epoch == epoch
            && self.relays_to(via) == Some(stream.server)
    }

    /// A stream that lost a message carries nothing more. The agent learns that a little later.
    fn tear(&mut self, agent: usize, stream: Stream) {
        if self.torn.insert(stream.number) {
            self.streams.retain(|_, (_, one)| *one != stream);
            let wait = self.client_rng.within(100, 3_000) * MILLISECOND;
            self.schedule_after(wait, SimEvent::Broken { agent, stream });
        }
    }

    pub(super) fn arrives_at_server(&mut self, agent: usize, stream: Stream, message: v1::AgentMessage) {
        if !self.stream_is_alive(agent, stream) {
            return self.tear(agent, stream);
        }
        if let Some(agent_message::Body::Hello(hello)) = &message.body {
            let (join, session) = codec::hello(hello).expect("agents of this world speak well");
            let id = RequestId(self.next_request);
            self.next_request += 1;
            self.requests
                .insert((stream.server, id), Requester::Agent { agent, stream });
            let by = Caller {
                environment: "workers".into(),
                actor: join.name.clone(),
                from: String::new(),
            };
            let request = Request::Hello {
                join: Box::new(join),
                session,
            };
            let client_request = ClientRequest {
                is_tenant: false,
                id,
                by,
                trace: TraceId::default(),
                timeout: None,
                request,
            };
            return self.inputs(stream.server, vec![Input::Client(Box::new(client_request))]);
        }
        let worker = self
            .streams
            .iter()
            .find(|(_, (_, one))| *one == stream)
            .map(|((_, worker), _)| *worker);
        let report = codec::worker_message(message).expect("agents of this world speak well");
        if let (Some(worker), Some(report)) = (worker, report) {
            if let WorkerMessage::Heartbeat { spool_full: true, .. } = report {
                self.count("heartbeats with a full spool");
            }
            // Do not count this message for the lease check if it waited for a paused server and another server has
            // become leader since. The new leader never received the message.
            let host = self.host(stream.server);
            let waited = host.paused_until == self.now;
            if host.leads() && !(waited && self.checks.is_followed(ReplicaId(stream.server))) {
                self.checks.heard(worker, self.now);
            }
            if stream.via.is_some() && matches!(report, WorkerMessage::Results { .. }) {
                self.count("worked through a relay");
            }
            self.inputs(
                stream.server,
                vec![Input::Worker {
                    worker,
                    message: report,
                }],
            );
        }
    }

    pub(super) fn hello_answered(
        &mut self,
        agent: usize,
        stream: Stream,
        answer: Result<Answer, RequestError>,
    ) {
        if self.agents[agent].stream != Some(stream) {
            return;
        }
        match answer {
            Ok(Answer::Welcome {
                worker,
                cluster,
                term,
                now,
                orphan_for,
            }) => {
                if stream.via.is_none() {
                    self.agents[agent].unreached = None;
                }
                self.check_welcome(stream.server, agent, worker);
                self.streams.insert((stream.server, worker), (agent, stream));
                self.checks.heard(worker, self.now);
                self.send_on_stream(
                    agent,
                    stream,
                    Body::Welcome(codec::welcome(&cluster, worker, term, now, orphan_for)),
                );
                self.schedule_after(
                    WORKER_SIGN,
                    SimEvent::KeepAlive {
                        agent,
                        stream,
                        worker,
                    },
                );
            }
            other => {
                let hint = match other {
                    Err(RequestError::NotLeader { leader }) => leader.map(|id| id.0),
                    Err(RequestError::Rejected(_)) => {
                        self.count("twins turned away");
                        None
                    }
                    _ => None,
                };
                let next = self.next_server(stream.server);
                self.agents[agent].next_server = hint.unwrap_or(next);
                let way = self.net.delay();
                self.schedule_after(way, SimEvent::Broken { agent, stream });
            }
        }
    }

    pub(super) fn keep_alive(&mut self, agent: usize, stream: Stream, worker: WorkerId) {
        let standing = self.streams.get(&(stream.server, worker)) == Some(&(agent, stream));
        if standing && self.server(stream.server).epoch == stream.epoch {
            self.send_on_stream(agent, stream, Body::Answers(v1::Answers::default()));
            self.schedule_after(
                WORKER_SIGN,
                SimEvent::KeepAlive {
                    agent,
                    stream,
                    worker,
                },
            );
        }
    }

    pub(super) fn arrives_at_agent(&mut self, agent: usize, stream: Stream, message: v1::ServerMessage) {
        if self.stream_is_alive(agent, stream) {
            self.agent_input(agent, AgentInput::Server(message));
        } else {
            self.tear(agent, stream);
        }
    }

    /// The agent learns that its stream is gone, and connects again soon.
    pub(super) fn broken(&mut self, agent: usize, stream: Stream) {
        if self.agents[agent].stream != Some(stream) {
            return;
        }
        self.agents[agent].stream = None;
        self.streams.retain(|_, (_, one)| *one != stream);
        self.sent.remove(&stream.number);
        self.agent_input(agent, AgentInput::Disconnected);
        let epoch = self.agents[agent].epoch;
        let wait = self.client_rng.within(20, 300) * MILLISECOND;
        self.schedule_after(wait, SimEvent::Connect { agent, epoch });
    }

    /// The server closes a worker's stream.
    pub(super) fn disconnect_worker(&mut self, server: u64, worker: WorkerId) {
        if let Some((agent, stream)) = self.streams.remove(&(server, worker)) {
            let way = self.net.delay();
            self.schedule_after(way, SimEvent::Broken { agent, stream });
        }
    }

    /// A server has crashed: all its streams break, and their agents learn that a little later.
    pub(super) fn break_streams_of(&mut self, server: u64) {
        self.streams.retain(|(of, _), _| *of != server);
        for agent in 0..self.agents.len() {
            let of_it =
                |stream: &Stream| stream.server == server || stream.via.is_some_and(|(via, _)| via == server);
            if let Some(stream) = self.agents[agent].stream.filter(of_it) {
                self.streams.retain(|_, (_, one)| *one != stream);
                let wait = self.client_rng.within(1, 500) * MILLISECOND;
                self.schedule_after(wait, SimEvent::Broken { agent, stream });
            }
        }
    }

    /// Sends a server's message to a worker.
    pub(super) fn send_to_worker(&mut self, server: u64, worker: WorkerId, body: Body) {
        if let Some((agent, stream)) = self.streams.get(&(server, worker)).copied() {
            self.send_on_stream(agent, stream, body);
        }
    }

    fn send_on_stream(&mut self, agent: usize, stream: Stream, body: Body) {
        let at = self.stream_time(agent, stream, true);
        let message = Box::new(v1::ServerMessage { body: Some(body) });
        let event = SimEvent::ToAgent {
            agent,
            stream,
            message,
        };
        self.schedule_at(at, event);
    }

    /// Sends an agent's message to the server at the end of its stream.
    pub(super) fn send_to_server(&mut self, agent: usize, stream: Stream, message: v1::AgentMessage) {
        let at = self.stream_time(agent, stream, false);
        let event = SimEvent::ToServer {
            agent,
            stream,
            message: Box::new(message),
        };
        self.schedule_at(at, event);
    }

    /// The arrival time, in µs, of a message that is sent on this stream now. Messages of one stream keep their order.
    pub(super) fn stream_time(&mut self, agent: usize, stream: Stream, to_agent: bool) -> u64 {
        let mut hops = vec![self.agents[agent].node];
        hops.extend(stream.via.map(|(via, _)| via));
        hops.push(stream.server);
        if to_agent {
            hops.reverse();
        }
        let mut at = self.now;
        for hop in hops.windows(2) {
            let way = self.net.delay();
            at = self.net.through(hop[0], hop[1], at + way);
        }
        let busy = self.busy.entry((stream.number, to_agent)).or_default();
        *busy = at.max(*busy);
        *busy
    }
}
