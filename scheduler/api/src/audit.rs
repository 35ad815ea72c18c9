//! Records of the audit log.

use rebound_core::state::audit::AuditRecord;
use rebound_core::types::Time;
use serde::{Deserialize, Serialize};

use crate::text::time;

/// The JSON form of an audit record. Exported files use it too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordView {
    pub number: u64,
    pub index: u64,
    pub at: String,
    pub at_us: u64,
    pub environment: String,
    pub actor: String,
    pub from: String,
    pub action: String,
    pub what: String,
    pub refused: String,
    pub hash: String,
}

impl From<AuditRecord> for RecordView {
    fn from(one: AuditRecord) -> RecordView {
        RecordView {
            number: one.number,
            index: one.index,
            at: time(one.at.0),
            at_us: one.at.0,
            hash: hex::encode(one.hash),
            environment: one.environment,
            actor: one.actor,
            from: one.from,
            action: one.action,
            what: one.what,
            refused: one.refused,
        }
    }
}

impl RecordView {
    /// The record itself, so that its hash can be checked.
    pub fn record(self) -> AuditRecord {
        let hash = hex::decode(&self.hash).unwrap_or_default();
        AuditRecord {
            number: self.number,
            index: self.index,
            at: Time(self.at_us),
            environment: self.environment,
            actor: self.actor,
            from: self.from,
            action: self.action,
            what: self.what,
            refused: self.refused,
            hash: hash.try_into().unwrap_or_default(),
        }
    }
}
