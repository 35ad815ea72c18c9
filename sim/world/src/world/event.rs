//! The events of the simulated world, and which method handles each.

use bytes::Bytes;
use rebound_agent::machine::Input as AgentInput;
use rebound_core::plan::Plan;
use rebound_core::replica::{Answer, ClientRequest, Input};
use rebound_core::reply::RequestError;
use rebound_core::state::past::Lookup;
use rebound_core::types::*;
use rebound_proto::v1;

use super::{World, buying, intake, liveness, reports, transfer};
use crate::agents::Stream;
use crate::disk::Image;
use crate::faults::FaultKind;

/// An event in the simulated world.
pub(crate) enum SimEvent {
    /// A raft message arrives at a server.
    Peer {
        from: u64,
        to: u64,
        bytes: Bytes,
    },
    /// The timer of a server's replica fires.
    Wake {
        server: u64,
        epoch: u64,
    },
    /// A server handles the inputs that have gathered in its inbox.
    Gathered {
        server: u64,
        epoch: u64,
    },
    /// Somebody asks a server to commit an entry, to see whether the cluster takes writes.
    Probe,
    /// The data that a replica asked to persist has become durable on its server's disk.
    Synced {
        server: u64,
        epoch: u64,
        order: u64,
        id: PersistId,
        installs: bool,
        sends: Vec<(ReplicaId, Bytes)>,
    },
    /// A server's policy has computed a plan.
    Planned {
        server: u64,
        epoch: u64,
        plan: Plan,
    },
    /// A server's store reads past visits.
    LookUp {
        server: u64,
        epoch: u64,
        id: LookupId,
        lookup: Lookup,
    },
    /// A server's store reads entries that a follower has missed.
    ReadMissed {
        server: u64,
        epoch: u64,
        missed: rebound_core::replica::MissedEntries,
    },
    /// A server sends a visit's report again, unless the log says by now that the report was sent.
    Resend(reports::Resend),
    /// A server has sent half of a snapshot. It may crash at this point.
    SnapshotHalf {
        server: u64,
        epoch: u64,
    },
    /// A snapshot arrives at a server, whole or cut short.
    Snapshot {
        whole: bool,
        from: u64,
        from_epoch: u64,
        to: u64,
        message: Bytes,
        image: Box<Image>,
    },
    /// A server learns whether the snapshot that it sent has arrived.
    SnapshotDone {
        server: u64,
        epoch: u64,
        to: ReplicaId,
        ok: bool,
    },
    /// An agent's timer fires.
    AgentWake {
        agent: usize,
        epoch: u64,
    },
    /// An agent connects to the next server.
    Connect {
        agent: usize,
        epoch: u64,
    },
    /// A message from a server arrives at an agent.
    ToAgent {
        agent: usize,
        stream: Stream,
        message: Box<v1::ServerMessage>,
    },
    /// A message from an agent arrives at its server.
    ToServer {
        agent: usize,
        stream: Stream,
        message: Box<v1::AgentMessage>,
    },
    /// The leader sends a keep-alive message on an agent's stream.
    KeepAlive {
        agent: usize,
        stream: Stream,
        worker: WorkerId,
    },
    /// An agent whose stream is relayed by another server tries to reach the leader directly.
    TryDirect {
        agent: usize,
        stream: Stream,
    },
    /// An agent learns that its stream is gone.
    Broken {
        agent: usize,
        stream: Stream,
    },
    /// An agent's fetch of a photo, or its recognition, has ended.
    Worked {
        agent: usize,
        epoch: u64,
        input: Box<AgentInput>,
    },
    /// A client sends a request, for the first time or as a retry.
    ClientSends {
        client: usize,
        tries: u64,
    },
    /// A paused server resumes and reads a request that arrived during the pause.
    RequestArrives {
        server: u64,
        epoch: u64,
        request: Box<ClientRequest>,
    },
    /// A client receives an answer.
    Answered {
        client: usize,
        tries: u64,
        answer: Box<Result<Answer, RequestError>>,
    },
    /// Somebody reads a job (`Read`) or cancels one (`ForeignCancel`).
    Read,
    ForeignCancel,
    /// A caller other than the job's client receives an answer.
    CallAnswered {
        client: usize,
        call: usize,
        answer: Box<Result<Answer, RequestError>>,
    },
    /// A fault of this kind strikes.
    Fault(FaultKind),
    /// The leader is cut off from the other servers, again and again until this time.
    Churn {
        until: u64,
    },
    /// A server starts again.
    Start {
        server: u64,
    },
    /// An agent starts again.
    StartAgent {
        agent: usize,
    },
    /// Servers greet each other again, as if their connections had been broken and renewed.
    Handshake,
    /// The operator acts: it looks at the cluster's members, quotas and policy, and asks for changes.
    Operate,
    /// A job reaches a leader that has just written a `Sleep`.
    BehindSleep {
        server: u64,
    },
    /// A removed or refused server stops for good.
    Dismissed {
        server: u64,
        epoch: u64,
    },
    /// A server stops or crashes after a leadership transfer has begun.
    Transfer(transfer::Step),
    /// Something happens in the cloud or to a bought machine.
    Buying(buying::Step),
    /// Something happens in the liveness mode.
    Liveness(liveness::Step),
    /// Something happens in the queue that announces photos, or to its readers.
    Intake(intake::Step),
    /// Undoes the network cut whose id is `reason`.
    RestoreLinks {
        reason: u64,
    },
    /// The storm ends: no more faults begin.
    Calm,
    /// Checks whether everything has converged, once the period of faults (the storm) has ended.
    CheckConverged,
}

impl World {
    /// Until when an event must wait because its host is paused; `None` if it need not wait.
    pub(super) fn held_until(&self, event: &SimEvent) -> Option<u64> {
        let until = match event {
            SimEvent::Peer { to, .. } | SimEvent::Snapshot { to, .. } => self.host(*to).paused_until,
            SimEvent::Wake { server, .. }
            | SimEvent::Synced { server, .. }
            | SimEvent::Gathered { server, .. }
            | SimEvent::RequestArrives { server, .. }
            | SimEvent::LookUp { server, .. }
            | SimEvent::ReadMissed { server, .. }
            | SimEvent::Planned { server, .. }
            | SimEvent::Resend(reports::Resend { server, .. })
            | SimEvent::SnapshotDone { server, .. }
            | SimEvent::Intake(intake::Step::Reply { server, .. })
            | SimEvent::Buying(buying::Step::Answered { server, .. }) => self.host(*server).paused_until,
            SimEvent::ToServer { stream, .. } | SimEvent::KeepAlive { stream, .. } => {
                self.host(stream.server).paused_until
            }
            SimEvent::ToAgent { agent, .. }
            | SimEvent::AgentWake { agent, .. }
            | SimEvent::Connect { agent, .. }
            | SimEvent::Broken { agent, .. }
            | SimEvent::TryDirect { agent, .. }
            | SimEvent::Worked { agent, .. } => self.agents[*agent].paused_until,
            _ => return None,
        };
        (until > self.now).then_some(until)
    }

    pub(super) fn dispatch(&mut self, event: SimEvent) {
        self.trace.event(self.now, &event);
        match event {
            SimEvent::Peer { from, to, bytes } => self.peer(from, to, bytes),
            SimEvent::Wake { server, epoch } => self.wake(server, epoch),
            SimEvent::Gathered { server, epoch } => self.gathered(server, epoch),
            SimEvent::Probe => self.probe(),
            SimEvent::Synced {
                server,
                epoch,
                order,
                id,
                installs,
                sends,
            } => self.synced(server, epoch, order, id, installs, sends),
            SimEvent::Planned { server, epoch, plan } => self.input(server, epoch, Input::Planned(plan)),
            SimEvent::LookUp {
                server,
                epoch,
                id,
                lookup,
            } => self.look_up(server, epoch, id, &lookup),
            SimEvent::ReadMissed {
                server,
                epoch,
                missed,
            } => self.read_missed(server, epoch, missed),
            SimEvent::Resend(report) => self.resend_report(report),
            SimEvent::SnapshotHalf { server, epoch } => self.snapshot_half_sent(server, epoch),
            SimEvent::Snapshot {
                whole,
                from,
                from_epoch,
                to,
                message,
                image,
            } => self.on_snapshot_arrival(whole, (from, from_epoch), to, message, *image),
            SimEvent::SnapshotDone {
                server,
                epoch,
                to,
                ok,
            } => self.snapshot_done(server, epoch, to, ok),
            SimEvent::AgentWake { agent, epoch } => self.agent_wake(agent, epoch),
            SimEvent::Connect { agent, epoch } => self.connect(agent, epoch),
            SimEvent::ToAgent {
                agent,
                stream,
                message,
            } => self.arrives_at_agent(agent, stream, *message),
            SimEvent::ToServer {
                agent,
                stream,
                message,
            } => self.arrives_at_server(agent, stream, *message),
            SimEvent::KeepAlive {
                agent,
                stream,
                worker,
            } => self.keep_alive(agent, stream, worker),
            SimEvent::TryDirect { agent, stream } => self.try_direct(agent, stream),
            SimEvent::Broken { agent, stream } => self.broken(agent, stream),
            SimEvent::Worked { agent, epoch, input } => self.worked(agent, epoch, *input),
            SimEvent::ClientSends { client, tries } => self.client_request(client, tries),
            SimEvent::RequestArrives {
                server,
                epoch,
                request,
            } => self.input(server, epoch, Input::Client(request)),
            SimEvent::Answered {
                client,
                tries,
                answer,
            } => self.on_client_reply(client, tries, *answer),
            SimEvent::Read => self.read(),
            SimEvent::ForeignCancel => self.foreign_cancel(),
            SimEvent::CallAnswered { client, call, answer } => self.call_answered(client, call, *answer),
            SimEvent::Fault(kind) => self.fault(kind),
            SimEvent::Churn { until } => self.churn(until),
            SimEvent::Start { server } => self.start_server(server),
            SimEvent::StartAgent { agent } => self.start_agent(agent),
            SimEvent::Handshake => self.handshake_all(),
            SimEvent::Operate => self.operate(),
            SimEvent::BehindSleep { server } => self.submit_behind_sleep(server),
            SimEvent::Dismissed { server, epoch } => self.dismissed(server, epoch),
            SimEvent::Transfer(step) => self.transfer_step(step),
            SimEvent::Buying(step) => self.buying_step(step),
            SimEvent::Liveness(step) => self.liveness_step(step),
            SimEvent::Intake(step) => self.intake_step(step),
            SimEvent::RestoreLinks { reason } => self.net.restore(reason),
            SimEvent::Calm => self.end_storm(),
            SimEvent::CheckConverged => self.finish_if_converged(),
        }
    }
}
