//! What callers ask of a replica, and what it answers. Callers that want a typed answer build their requests from a
//! [`Query`] or a [`Write`](crate::write::Write).

use std::time::Duration;

use crate::command::{Command, Join, Open, SetQuota};
use crate::leader::Outlook;
use crate::query::{AnyOutput, AnyQuery, Freshness, Query};
use crate::records::photos::Photos;
use crate::reply::{CommandError, Reply};
use crate::state::cluster::members::Founder;
use crate::state::cluster::settings::Setting;
use crate::types::*;
use crate::version::Build;

/// A request, with its caller.
pub struct ClientRequest {
    /// Identifies the question: its answer carries the same id.
    pub id: RequestId,
    /// Who asks.
    pub by: Caller,
    /// True if the caller sees only its own environment. A refusal must then say nothing about the others.
    pub is_tenant: bool,
    /// The caller's trace id, or a random one if the caller sent none.
    pub trace: TraceId,
    /// How soon the question must be answered, at most [`crate::limits::REQUEST_TIMEOUT_MAX`]; `None` means
    /// [`crate::limits::REQUEST_TIMEOUT`].
    pub timeout: Option<Duration>,
    /// What is asked.
    pub request: Request,
}

/// What can be asked of a replica.
pub enum Request {
    /// Opens a job.
    Open(Box<Open>),
    /// Adds photos to an open job.
    Append { job: JobId, offset: u64, photos: Photos },
    /// Closes a job: no more photos will come.
    Close { job: JobId, total: u64 },
    /// Closes a job whose visit is known to lack photos. The visit is then partial.
    ClosePartial { job: JobId, total: u64 },
    /// Cancels a job and keeps the results that it has.
    Cancel { job: JobId },
    /// Gives a worker no new work. `name` identifies the worker when the id is 0.
    Drain { worker: WorkerId, name: String },
    /// Takes back a drain. `name` identifies the worker when the id is 0.
    Resume { worker: WorkerId, name: String },
    /// Adds one to a replicated counter: proof that the cluster takes writes.
    Ping,
    /// Sets the cluster's clock forward to the leader's wall clock at once.
    AcceptClock,
    /// Changes settings of the cluster.
    Settings(Vec<(Setting, u64)>),
    /// Changes an environment's allotment: its limits and its weight.
    Environment(Box<SetQuota>),
    /// Proposes a command as it is, such as a change of the buying policy, of a user or of a document.
    Command(ClientCommand),
    /// A read. The leader answers it after a quorum check, so it is linearizable. With `stale`, any replica answers it
    /// at once from what it has applied.
    Query { query: AnyQuery, stale: bool },
    /// An agent's first message on a stream, with its previous session if it had one.
    Hello {
        join: Box<Join>,
        session: Option<(ClusterId, WorkerId)>,
    },
    /// Adds a server to the cluster, optionally in place of another.
    AddMember {
        new: Founder,
        replaces: Option<ReplicaId>,
    },
    /// Changes the addresses of a server. The incarnation in the request is ignored.
    MoveMember(Founder),
    /// Removes a server from the cluster. A leader that is to remove itself hands leadership over instead, and the
    /// caller asks its successor again.
    RemoveMember(ReplicaId),
    /// A server that starts for the first time says who it is, and asks whether it was added.
    Join { new: Founder, build: Build },
    /// Moves leadership to this server; `None`: to the best candidate.
    Transfer(Option<ReplicaId>),
    /// Raises the cluster to this version; `None`: to the newest that any server knows. Refused unless all servers know
    /// it.
    FinalizeUpgrade(Option<u16>),
}

impl Request {
    /// A linearizable read.
    pub fn read(query: impl Query) -> Request {
        Request::Query {
            query: AnyQuery::new(query),
            stale: false,
        }
    }

    /// Proposes a command as it is, unless only the cluster itself may propose it.
    pub fn command(command: Command) -> Result<Request, CommandError> {
        command.try_into().map(Request::Command)
    }

    /// A read that any replica answers, with a [`Freshness`].
    pub fn stale(query: impl Query) -> Request {
        Request::Query {
            query: AnyQuery::new(query),
            stale: true,
        }
    }

    /// Estimated memory use of the request, in bytes.
    pub fn bytes(&self) -> usize {
        /// Allowance in bytes for all that is not counted below.
        const HEAD: usize = 512;
        HEAD + match self {
            Request::Open(open) => open.photos.packed().len(),
            Request::Append { photos, .. } => photos.packed().len(),
            Request::Command(command) => command.command().bytes(),
            _ => 0,
        }
    }
}

/// A command that clients may propose. [`crate::write`] lists them, and only its types make one.
#[derive(Clone, Debug)]
pub struct ClientCommand(pub(crate) Box<Command>);

impl ClientCommand {
    /// The command.
    pub fn command(&self) -> &Command {
        &self.0
    }
}

/// An answer to a question.
#[derive(Debug)]
pub enum Answer {
    /// The reply to an applied command. If the command opened a job, `placeable` says whether a live worker could run
    /// the job, and `outlook` estimates when it will be done. For all other commands they are true and `None`.
    Applied {
        reply: Reply,
        placeable: bool,
        outlook: Option<Outlook>,
    },
    /// The output of a query, and for a stale read how fresh it is.
    Output {
        output: AnyOutput,
        freshness: Option<Freshness>,
    },
    /// The worker has a live session: a new one, or its previous one.
    Welcome {
        worker: WorkerId,
        cluster: ClusterId,
        term: Term,
        now: Time,
        /// After this time without a word from any leader, the worker must start no new photos.
        orphan_for: Duration,
    },
    /// The server that leads after the transfer.
    Leads(ReplicaId),
}

impl Answer {
    /// The answer to a command that opened no job.
    pub fn applied(reply: Reply) -> Answer {
        Answer::Applied {
            reply,
            placeable: true,
            outlook: None,
        }
    }

    /// The output of a query, if this is one and it is a `T`.
    pub fn output<T: 'static>(&self) -> Option<&T> {
        match self {
            Answer::Output { output, .. } => output.get(),
            _ => None,
        }
    }

    /// Takes the output of a `Q`.
    pub fn into_output<Q: Query>(self) -> Result<Q::Output, Mismatch> {
        let output = match self {
            Answer::Output { output, .. } => output.take(),
            _ => None,
        };
        output.ok_or(Mismatch::of::<Q>())
    }

    /// How fresh the answer to a stale read is; `None` for all other answers.
    pub fn freshness(&self) -> Option<Freshness> {
        match self {
            Answer::Output { freshness, .. } => *freshness,
            _ => None,
        }
    }
}

/// An answer was taken for that of another request. It is always a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the replica's answer does not fit the request {0}")]
pub struct Mismatch(&'static str);

impl Mismatch {
    pub(crate) fn of<R>() -> Mismatch {
        Mismatch(std::any::type_name::<R>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_at_least_as_large_as_its_photos() {
        let append = |count: u64| Request::Append {
            job: JobId(1),
            offset: 0,
            photos: (0..count).map(|at| format!("file:///{at:072}")).collect(),
        };
        assert!(append(100).bytes() >= append(0).bytes() + 100 * 80);
    }
}
