//! Converts audit records to and from their protobuf messages.

use rebound_proto::v1;

use crate::state::audit::{AuditRecord, ChainHash, Span};
use crate::types::Time;

/// The message with a page of the audit log.
pub fn reply(records: Vec<AuditRecord>, span: &Span) -> v1::AuditReply {
    v1::AuditReply {
        records: records.into_iter().map(record).collect(),
        oldest: span.first,
        next: span.next,
        before: span.before.to_vec().into(),
        last: span.last.to_vec().into(),
        days: span.keep,
    }
}

fn record(one: AuditRecord) -> v1::AuditRecord {
    v1::AuditRecord {
        number: one.number,
        index: one.index,
        at_us: one.at.0,
        environment: one.environment,
        actor: one.actor,
        from: one.from,
        action: one.action,
        what: one.what,
        refused: one.refused,
        hash: one.hash.to_vec().into(),
    }
}

/// Reads a record that a client received, so that the client can check its hash.
pub fn read(wire: v1::AuditRecord) -> AuditRecord {
    AuditRecord {
        number: wire.number,
        index: wire.index,
        at: Time(wire.at_us),
        environment: wire.environment,
        actor: wire.actor,
        from: wire.from,
        action: wire.action,
        what: wire.what,
        refused: wire.refused,
        hash: link(&wire.hash),
    }
}

/// Reads a hash from a message. A hash of the wrong length becomes zeros, which match no record.
pub fn link(bytes: &[u8]) -> ChainHash {
    bytes.try_into().unwrap_or_default()
}
