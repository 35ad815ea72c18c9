//! What clients can change. Each change is a type that implements [`Write`], and that type fixes the type of the answer.
//! To let clients propose a new command, add it to the list in `commands!`.

use crate::command::{AuditedCall, Command, Open, Part, Sent, SetQuota};
use crate::leader::Outlook;
use crate::policy::BuyingPolicy;
use crate::records::Photos;
use crate::reply::{CommandError, Reply};
use crate::request::{Answer, Mismatch, Request};
use crate::state::cluster::access::{Purpose, Revocation, Role, SigningKey, Subject};
use crate::state::cluster::members::Founder;
use crate::state::cluster::rolls::RollCommand;
use crate::state::cluster::settings::Setting;
use crate::state::work::bulk::BulkStep;
use crate::state::work::jobs::Phase;
use crate::state::work::recognisers::RecogniserCommand;
use crate::state::work::resume::ResumeJob;
use crate::state::work::uploads::UploadCommand;
use crate::state::work::visits::VisitCommand;
use crate::types::{EntryId, Index, JobId, Pool, ReplicaId, Time, TraceId, WorkerId};
use crate::version::Build;

pub use crate::request::ClientCommand;

/// A request that changes something. Only the leader takes it.
pub trait Write: Send + 'static {
    /// The answer.
    type Output: Send + 'static;

    /// The request for the replica.
    fn into_request(self) -> Request;

    /// Reads the replica's answer to that request.
    fn output(answer: Answer) -> Result<Self::Output, Mismatch>;
}

/// A job that was opened.
#[derive(Clone, Debug)]
pub struct Opened {
    /// The job's id.
    pub job: JobId,
    /// The job's phase.
    pub phase: Phase,
    /// The offset of the job's next append.
    pub next_offset: u64,
    /// The trace id of the request that opened the job.
    pub trace: TraceId,
    /// True if an earlier request with the same idempotency key opened the job.
    pub repeated: bool,
    /// True if a live worker could run the job.
    pub placeable: bool,
    /// When the job will be done, as the leader estimates.
    pub outlook: Option<Outlook>,
}

/// Proof that the cluster takes writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pinged {
    /// The environment's number of probes so far.
    pub count: u64,
    /// The log index of this probe.
    pub index: Index,
}

/// A part of a document that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The id with which the remaining parts must be sent.
    pub upload: EntryId,
    /// After the last part, the number of the new revision; 0 before.
    pub revision: u64,
}

/// Permission to issue a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrolled {
    /// The certificate's serial number.
    pub serial: EntryId,
    /// Whose certificate it is.
    pub subject: Subject,
    /// The user's role; `None` for a worker.
    pub role: Option<Role>,
}

/// Implements [`Write`] for a type: how it becomes a request, and how the reply to that request becomes the output.
/// Without the second part, the output is `()`.
macro_rules! impl_write {
    ($type:ty, |$write:pat_param| $request:expr) => {
        impl_write!($type, |$write| $request, (): _reply => ());
    };
    ($type:ty, |$write:pat_param| $request:expr, $output:ty: $reply:pat => $value:expr) => {
        impl Write for $type {
            type Output = $output;

            fn into_request(self) -> Request {
                let $write = self;
                $request
            }

            fn output(answer: Answer) -> Result<$output, Mismatch> {
                match answer {
                    Answer::Applied { reply: $reply, .. } => Ok($value),
                    _ => Err(Mismatch::of::<Self>()),
                }
            }
        }
    };
}

/// Declares writes for which the leader makes the command: `Name { fields } => request;`. For an output, add
/// `, Type: reply => value`.
macro_rules! requests {
    ($(
        $(#[$doc:meta])* $name:ident $({ $($field:ident: $type:ty),* })? => $request:expr
        $(, $output:ty: $reply:pat => $value:expr)?;
    )*) => {$(
        declare!($(#[$doc])* $name $({ $($field: $type),* })?);
        impl_write!($name, |$name { $($($field),*)? }| $request $(, $output: $reply => $value)?);
    )*};
}

/// Declares the commands that clients may propose as they are: `Name { fields };`, as in [`Command`]. For an output,
/// add `-> Type: reply => value`.
macro_rules! commands {
    ($($name:ident $({ $($field:ident: $type:ty),* })? $(-> $output:ty: $reply:pat => $value:expr)?;)*) => {
        $(
            declare!(#[doc = concat!("Proposes [`Command::", stringify!($name), "`].")] $name $({ $($field: $type),* })?);
            impl_write!($name, |write| Request::Command(write.into()) $(, $output: $reply => $value)?);

            impl From<$name> for ClientCommand {
                fn from($name { $($($field),*)? }: $name) -> ClientCommand {
                    ClientCommand(Box::new(Command::$name $({ $($field),* })?))
                }
            }
        )*

        /// For a command that arrives encoded. Rejects those that only the cluster itself may propose.
        impl TryFrom<Command> for ClientCommand {
            type Error = CommandError;

            fn try_from(command: Command) -> Result<ClientCommand, CommandError> {
                match command {
                    $(Command::$name { .. } |)* Command::AuditCalls(_) | Command::Document(_) | Command::Visit(_) | Command::Upload(_) => {
                        Ok(ClientCommand(Box::new(command)))
                    }
                    _ => Err(CommandError::Invalid {
                        field: "command",
                        why: "is not one that clients may propose".to_owned(),
                    }),
                }
            }
        }
    };
}

/// Declares the struct of a write.
macro_rules! declare {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $name;
    };
    ($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty),* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $name { $(pub $field: $type),* }
    };
}

commands! {
    SetPolicy { policy: Box<BuyingPolicy>, check: Option<Index> };
    Shadow { policy: Option<Box<BuyingPolicy>> };
    Freeze { why: Option<String> };
    Thaw;
    Ban { pool: Pool, until: Option<Time>, why: String };
    UserSet { environment: String, name: String, role: Role };
    UserRevoke { environment: String, name: String };
    SecretAdd { hash: [u8; 32], purpose: Purpose, lasts: u64, uses: u32, authority: String };
    Revoke { what: Revocation };
    SecretUsed { hash: [u8; 32] };
    Delegated { command: Box<Command> };
    SetSigningKey { key: SigningKey };
    SignIn { hash: [u8; 32] };
    SignOut { user: Subject, session: Time };
    Person { user: Subject, change: Box<crate::state::access::PersonChange> };
    Enrol { hash: Option<[u8; 32]>, subject: Option<Subject>, until: Option<Time> }
        -> Enrolled: Reply::Enrolled { serial, subject, role } => Enrolled { serial, subject, role };
    AuditFor { days: u32 };
    DocumentSent { environment: String, name: String, revision: u64, sent: Sent };
}

requests! {
    /// Adds photos to an open job. The output is the offset of the next append.
    Append { job: JobId, offset: u64, photos: Photos } => Request::Append { job, offset, photos },
        u64: Reply::Appended { next_offset } => next_offset;
    /// Closes a job: no more photos will come.
    Close { job: JobId, total: u64 } => Request::Close { job, total };
    /// Closes a job whose visit is known to lack photos. The visit is then partial.
    ClosePartial { job: JobId, total: u64 } => Request::ClosePartial { job, total };
    /// Cancels a job and keeps the results that it has.
    Cancel { job: JobId } => Request::Cancel { job };
    /// Records a step of writing a bulk job's results.
    Deliver { job: JobId, step: BulkStep } => Request::Command(ClientCommand(Box::new(Command::Bulk { job, step })));
    /// Gives a worker no new work. `name` identifies the worker when the id is 0.
    Drain { worker: WorkerId, name: String } => Request::Drain { worker, name };
    /// Takes back a drain. `name` identifies the worker when the id is 0.
    Resume { worker: WorkerId, name: String } => Request::Resume { worker, name };
    /// Adds one to a replicated counter: proof that the cluster takes writes.
    Ping => Request::Ping, Pinged: Reply::Pinged { count, index } => Pinged { count, index };
    /// Sets the cluster's clock forward to the leader's wall clock. The output is the new time.
    AcceptClock => Request::AcceptClock, Time: Reply::Clock { now } => now;
    /// Changes settings of the cluster.
    ChangeSettings { changes: Vec<(Setting, u64)> } => Request::Settings(changes);
    /// Adds a server to the cluster, optionally in place of another.
    AddMember { new: Founder, replaces: Option<ReplicaId> } => Request::AddMember { new, replaces };
    /// Changes the addresses of a server.
    MoveMember { server: Founder } => Request::MoveMember(server);
    /// Removes a server from the cluster.
    RemoveMember { server: ReplicaId } => Request::RemoveMember(server);
    /// A server that starts for the first time asks whether it was added.
    JoinCluster { new: Founder, build: Build } => Request::Join { new, build };
    /// Raises the cluster to this version; `None`: to the newest that any server knows.
    FinalizeUpgrade { to: Option<u16> } => Request::FinalizeUpgrade(to);
}

impl_write!(SetQuota, |allot| Request::Environment(Box::new(allot)));
impl_write!(ClientCommand, |command| Request::Command(command), Reply: reply => reply);
impl_write!(AuditCalls, |calls| Request::Command(calls.into()));
impl_write!(
    Part,
    |part| Request::Command(part.into()),
    Written: Reply::Written { upload, revision } => Written { upload, revision }
);
impl_write!(RollCommand, |command| Request::Command(ClientCommand(Box::new(
    Command::Roll(Box::new(command))
))));
impl_write!(RecogniserCommand, |command| Request::Command(ClientCommand(
    Box::new(Command::Recogniser(Box::new(command)))
)));
impl_write!(ResumeJob, |resume| Request::Command(ClientCommand(Box::new(
    Command::ResumeJob(Box::new(resume))
))));
impl_write!(UploadCommand, |command| Request::Command(ClientCommand(
    Box::new(Command::Upload(command))
)));
impl_write!(
    VisitCommand,
    |command| Request::Command(ClientCommand(Box::new(Command::Visit(Box::new(command))))),
    String: Reply::Visit { id } => id
);

/// Proposes [`Command::AuditCalls`].
#[derive(Clone, Debug)]
pub struct AuditCalls {
    /// The calls to record.
    pub calls: Vec<AuditedCall>,
}

impl From<AuditCalls> for ClientCommand {
    fn from(write: AuditCalls) -> ClientCommand {
        ClientCommand(Box::new(Command::AuditCalls(write.calls)))
    }
}

impl From<Part> for ClientCommand {
    fn from(part: Part) -> ClientCommand {
        ClientCommand(Box::new(Command::Document(Box::new(part))))
    }
}

impl Write for Open {
    type Output = Opened;

    fn into_request(self) -> Request {
        Request::Open(Box::new(self))
    }

    fn output(answer: Answer) -> Result<Opened, Mismatch> {
        match answer {
            Answer::Applied {
                reply:
                    Reply::Opened {
                        job,
                        phase,
                        next_offset,
                        trace,
                        repeated,
                    },
                placeable,
                outlook,
            } => Ok(Opened {
                job,
                phase,
                next_offset,
                trace,
                repeated,
                placeable,
                outlook,
            }),
            _ => Err(Mismatch::of::<Self>()),
        }
    }
}

/// Moves leadership to this server; `None`: to the best candidate. The output is the server that leads afterwards.
#[derive(Clone, Debug)]
pub struct Transfer {
    /// The next leader.
    pub to: Option<ReplicaId>,
}

impl Write for Transfer {
    type Output = ReplicaId;

    fn into_request(self) -> Request {
        Request::Transfer(self.to)
    }

    fn output(answer: Answer) -> Result<ReplicaId, Mismatch> {
        match answer {
            Answer::Leads(leader) => Ok(leader),
            _ => Err(Mismatch::of::<Self>()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_cannot_propose_the_commands_of_the_cluster() {
        assert!(ClientCommand::try_from(Command::Thaw).is_ok());
        for own in [
            Command::MembersSettle,
            Command::FinalizeUpgrade { to: 2 },
            Command::WorkerLost { worker: WorkerId(1) },
        ] {
            assert_eq!(ClientCommand::try_from(own).unwrap_err().field(), "command");
        }
    }

    #[test]
    fn the_answer_to_another_request_is_a_mismatch() {
        let appended = || Answer::applied(Reply::Appended { next_offset: 3 });
        assert_eq!(Append::output(appended()), Ok(3));
        assert!(Ping::output(appended()).unwrap_err().to_string().contains("Ping"));
    }
}
