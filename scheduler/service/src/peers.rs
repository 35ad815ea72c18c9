//! What followers pass on to the leader: requests for certificates, because the caller may be unable to reach the
//! leader, and what their [audit queue](crate::audit_queue) holds.

use std::time::Duration;

use rebound_core::command::Command;
use rebound_core::records::table::{decode, encode};
use rebound_core::reply::{Reply, RequestError};
use rebound_core::types::{Caller, ReplicaId};
use rebound_core::write::{ClientCommand, Enrolled};
use rebound_proto::v1;
use tokio::sync::Semaphore;

use crate::authz::Rule;
use crate::backend::{NodeError, Origin};
use crate::calls;
use crate::context::{CallContext, DEFAULT_ENVIRONMENT};
use crate::error::{ApiError, ErrorCode};
use crate::service::{Service, audited};

/// Maximum number of commands that this server passes on to the leader at once: each needs a connection.
static PASSED_ON: Semaphore = Semaphore::const_new(16);
/// How long a call waits for its audit record to be written.
const AUDIT_WAIT: Duration = Duration::from_secs(1);

calls! {
    /// The calls of other servers.
    Peers(Service);
    "Peers/Write", Rule::Server => write(v1::WriteRequest) -> v1::WriteReply;
}

async fn write(
    service: &Service,
    _: &CallContext,
    request: v1::WriteRequest,
) -> Result<v1::WriteReply, ApiError> {
    let command: Command =
        decode(&request.command).map_err(|why| ApiError::new(ErrorCode::InvalidArgument, why))?;
    if !matches!(
        command,
        Command::Enrol { .. } | Command::SecretUsed { .. } | Command::AuditCalls(_)
    ) {
        return Err(ApiError::denied(
            "servers pass on only orders for certificates, refused calls and uses of tokens",
        ));
    }
    let mut origin = Origin::internal(&request.environment, &request.actor);
    origin.by.from = request.from;
    let enrolled = write_here(service, origin, command.try_into()?).await?;
    Ok(
        enrolled.map_or_else(v1::WriteReply::default, |one| v1::WriteReply {
            serial: one.serial,
            holder: encode(&(one.subject, one.role)).into(),
        }),
    )
}

impl Service {
    /// Writes a command to the log. If this server does not lead, it asks the leader to do so. Returns the holder if the
    /// command has ordered a certificate.
    pub(crate) async fn write_anywhere(
        &self,
        origin: Origin,
        command: ClientCommand,
    ) -> Result<Option<Enrolled>, ApiError> {
        let (by, encoded) = (origin.by.clone(), encode(command.command()));
        let written = write_here(self, origin, command).await;
        if let Err(NodeError::Refused(RequestError::NotLeader { leader: Some(leader) })) = written
            && leader != self.host.id()
            && let Ok(_permit) = PASSED_ON.try_acquire()
        {
            let passed = write_there(self, leader, by, encoded).await;
            // If the leader is unreachable, or runs an older build without this call, answer "not leader". The caller
            // can then ask the leader directly.
            let failed =
                |error: &ApiError| matches!(error.code, ErrorCode::Unimplemented | ErrorCode::Unavailable);
            if !passed.as_ref().is_err_and(failed) {
                return passed;
            }
        }
        Ok(written?)
    }

    /// Writes what the audit queue collects to the cluster's log. Runs as long as this server.
    pub async fn write_audit_queue(&self) {
        self.audit_queue().run(|command| write_note(self, command)).await;
    }

    /// Records a rare call at once, so that the record neither waits behind refused calls nor is lost with this server.
    /// Without a leader, the record goes into the audit queue.
    pub(crate) async fn audit_now(&self, call: &CallContext, name: &str) {
        let note = audited(call, name, "");
        let written = write_note(self, Command::AuditCalls(vec![note.clone()]));
        if tokio::time::timeout(AUDIT_WAIT, written).await != Ok(true) {
            self.audit_queue().call(note);
        }
    }
}

async fn write_here(
    service: &Service,
    origin: Origin,
    command: ClientCommand,
) -> Result<Option<Enrolled>, NodeError> {
    let Reply::Enrolled {
        serial,
        subject,
        role,
    } = service.node.write(origin, command).await?
    else {
        return Ok(None);
    };
    Ok(Some(Enrolled {
        serial,
        subject,
        role,
    }))
}

async fn write_there(
    service: &Service,
    leader: ReplicaId,
    by: Caller,
    command: Vec<u8>,
) -> Result<Option<Enrolled>, ApiError> {
    let request = v1::WriteRequest {
        hello: None,
        environment: by.environment,
        actor: by.actor,
        from: by.from,
        command: command.into(),
    };
    let v1::WriteReply { serial, holder } = service.host.write_at(leader, request).await?;
    if holder.is_empty() {
        return Ok(None);
    }
    let (subject, role) = decode(&holder).map_err(|why| ApiError::new(ErrorCode::Internal, why))?;
    Ok(Some(Enrolled {
        serial,
        subject,
        role,
    }))
}

/// False if the note must be sent again.
async fn write_note(service: &Service, command: Command) -> bool {
    let origin = Origin::internal(DEFAULT_ENVIRONMENT, &format!("server {}", service.host.id()));
    let written = async { service.write_anywhere(origin, command.try_into()?).await };
    // A cluster at an older version has no audit log and rejects the note. A retry would be rejected too, so count
    // the note as written.
    written
        .await
        .err()
        .is_none_or(|error| error.code == ErrorCode::InvalidArgument)
}
