//! Commands that a follower accepts and forwards to the leader. There are two kinds. Requests for certificates are
//! forwarded because their caller may be unable to reach the leader. The others are the server's own notes of used
//! tokens and of calls for the audit log ([`crate::notes`]). Start with `Api::write`.

use rebound_core::command::Command;
use rebound_core::records::table::{decode, encode};
use rebound_core::replica::{Answer, Request as Asked};
use rebound_core::reply::{Refused, Reply};
use rebound_core::state::access::{Role, Subject};
use rebound_core::types::{Caller, ReplicaId};
use rebound_proto::v1;
use tokio::sync::Semaphore;
use tonic::{Code, Status};

use super::{Api, ENVIRONMENT, From, draw_trace, unavailable, unexpected};
use crate::gate::Scope;
use crate::node::Answered;
use crate::peers;

/// Maximum number of commands that this server passes on to the leader at once: each needs a connection.
static PASSED_ON: Semaphore = Semaphore::const_new(16);

/// The user or worker for whom a certificate was requested, and the role if it is a user.
type Ordered = (Subject, Option<Role>);

impl Api {
    /// Writes a command to the log. If this server does not lead, it asks the leader to do so.
    pub(super) async fn write(&self, from: &From, timeout: u64, command: Command) -> Result<Reply, Status> {
        let refused = match self
            .write_here(from.caller.clone(), from.limit(timeout), command.clone())
            .await
        {
            Ok(reply) => return reply,
            Err(refused) => refused,
        };
        if let Refused::NotLeader { leader: Some(leader) } = refused
            && leader != self.roster.own()
            && let Ok(_permit) = PASSED_ON.try_acquire()
        {
            let written = self.write_there(leader, &from.caller, &command).await;
            // If the leader is unreachable, or runs an older build without this call, answer "not leader". The caller
            // can then ask the leader directly.
            let failed = |status: &Status| matches!(status.code(), Code::Unimplemented | Code::Unavailable);
            if !written.as_ref().is_err_and(failed) {
                return written;
            }
        }
        Err(self.status(&refused))
    }

    async fn write_here(
        &self,
        by: Caller,
        timeout: u64,
        command: Command,
    ) -> Result<Result<Reply, Status>, Refused> {
        let asked = Asked::Access(Box::new(command));
        match self.handle.ask(by, draw_trace(), timeout, asked).await? {
            Answered::Core(Answer::Applied { reply, .. }) => Ok(Ok(reply)),
            other => Ok(Err(unexpected(&other))),
        }
    }

    async fn write_there(&self, leader: ReplicaId, by: &Caller, command: &Command) -> Result<Reply, Status> {
        let address = self.roster.peer_address(leader);
        let address = address.ok_or_else(|| unavailable("the leader's address is not known here"))?;
        let mut client = peers::client(&address, leader, self.roster.security())
            .await
            .map_err(|why| unavailable(&why))?;
        let request = v1::WriteRequest {
            hello: Some(self.roster.hello(leader)),
            environment: by.environment.clone(),
            actor: by.actor.clone(),
            from: by.from.clone(),
            command: encode(command).into(),
        };
        let reply = client.write(request).await?.into_inner();
        if reply.holder.is_empty() {
            return Ok(Reply::Done);
        }
        let (subject, role): Ordered = decode(&reply.holder).map_err(Status::internal)?;
        Ok(Reply::Enrolled {
            serial: reply.serial,
            subject,
            role,
        })
    }

    /// Writes a command that another server passes on. This server must lead.
    pub(crate) async fn write_for(&self, request: v1::WriteRequest) -> Result<v1::WriteReply, Status> {
        let command: Command = decode(&request.command).map_err(Status::invalid_argument)?;
        if !matches!(
            command,
            Command::Enrol { .. } | Command::SecretUsed { .. } | Command::AuditCalls(_)
        ) {
            return Err(Status::permission_denied(
                "servers pass on only orders for certificates, refused calls and uses of tokens",
            ));
        }
        let by = Caller {
            environment: request.environment,
            actor: request.actor,
            from: request.from,
        };
        let written = self.write_here(by, 0, command).await;
        match written.map_err(|refused| self.status(&refused))?? {
            Reply::Enrolled {
                serial,
                subject,
                role,
            } => Ok(v1::WriteReply {
                serial,
                holder: encode(&(subject, role)).into(),
            }),
            _ => Ok(v1::WriteReply::default()),
        }
    }

    /// Writes one of this server's notes (used tokens, or calls for the audit log) to the cluster's log. Returns false
    /// if the note must be sent again.
    pub(crate) async fn note(&self, command: &Command) -> bool {
        let from = From {
            caller: Caller {
                environment: ENVIRONMENT.to_owned(),
                actor: format!("server {}", self.roster.own()),
                from: String::new(),
            },
            transport_limit: None,
            stale: false,
            scope: Scope::All,
        };
        match self.write(&from, 0, command.clone()).await {
            Ok(_) => true,
            // A cluster at an older version has no audit log and rejects the note. A retry would be rejected too, so
            // count the note as written.
            Err(status) => matches!(status.code(), Code::InvalidArgument),
        }
    }
}
