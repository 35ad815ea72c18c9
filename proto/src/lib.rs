//! Messages between servers, agents and clients, generated from `rebound/v1/*.proto` (`make proto`).
//!
//! This crate holds no domain types: `rebound_core::codec` converts messages to them and checks the values.

pub mod agent;
pub mod compression;
pub mod input;
pub mod limits;
pub mod log_tail;
mod upload;

use bytes::Bytes;

use limits::DOCUMENT_PART_BYTES_MAX;
pub use upload::{UPLOAD_FORMAT_FIELD, UPLOAD_OFFSET_FIELD, UploadUri};

/// The `.proto` files as an encoded `FileDescriptorSet`, with comments. Servers describe their calls from it (gRPC
/// reflection).
pub static DESCRIPTORS: &[u8] = include_bytes!("v1.binpb");

/// The version of the clients' protocol that this build speaks, in servers and in the client library.
pub const CLIENT_PROTOCOL: u32 = 1;
/// The metadata key that carries the clients' protocol version. A call without the key is accepted.
pub const PROTOCOL_KEY: &str = "rebound-protocol";
/// Metadata key: the name that the caller claims. A server that checks credentials replaces it with the name from the
/// credentials. Otherwise nothing verifies the name, so it grants no rights and is only shown to people.
pub const ACTOR_KEY: &str = "rebound-actor";
/// Metadata key: the environment in which the caller wants to act. A server that checks credentials lets only admins
/// name an environment other than their own.
pub const ENVIRONMENT_KEY: &str = "rebound-environment";
/// Metadata key; its value does not matter. It says that the caller accepts a stale answer: the asked server answers
/// from the log entries that it has applied so far.
pub const STALE_KEY: &str = "rebound-stale";
/// Metadata key of a stale read's answer: log index of the last entry that the answer includes; 0 for callers who may
/// see only their own environment.
pub const INDEX_KEY: &str = "rebound-index";
/// Metadata key of a stale read's answer: how many µs old the answer is at most; missing if unknown.
pub const AGE_KEY: &str = "rebound-age-us";
/// Metadata key: the client address of a member that the caller cannot reach. The asked server passes the call on to
/// that member. It passes an agent's stream on only to the leader, and then sets the same key in its answer.
pub const RELAY_KEY: &str = "rebound-relay";
/// A value of [`RELAY_KEY`] for clients: whichever server leads.
pub const RELAY_TO_LEADER: &str = "leader";
/// Metadata key of each answer to an admitted client: the members' client addresses, separated by commas.
pub const SERVERS_KEY: &str = "rebound-servers";

/// Splits a document's content into parts; empty content gives one empty part. Yields each part's number, its
/// bytes, and whether it is the last part.
pub fn document_parts(content: &Bytes) -> impl Iterator<Item = (u32, Bytes, bool)> + '_ {
    let last = content.len().saturating_sub(1) / DOCUMENT_PART_BYTES_MAX;
    (0..=last).map(move |number| {
        let from = number * DOCUMENT_PART_BYTES_MAX;
        let to = (from + DOCUMENT_PART_BYTES_MAX).min(content.len());
        (number as u32, content.slice(from..to), number == last)
    })
}

/// The digest in hex of the file that a result stands for, if the recogniser's answer was large or binary.
pub fn answer_file(result: &[u8]) -> Option<&str> {
    let digest = result.strip_prefix(br#"{"answer_file":""#)?.get(..64)?;
    str::from_utf8(digest)
        .ok()
        .filter(|_| digest.iter().all(u8::is_ascii_hexdigit))
}

/// Messages of the protocol's version 1.
#[rustfmt::skip]
#[allow(clippy::all, missing_docs)]
pub mod v1;
