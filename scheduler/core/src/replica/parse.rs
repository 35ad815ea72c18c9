//! Encodes entries, and reads raft's encoded messages and entries, also for code outside this package.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry as RaftEntry, EntryType, HardState, Message, MessageType};

use super::{RecoverError, members};
use crate::command::Entry;
use crate::records::table::{RECORD_FORMAT, decode, encode_versioned};
use crate::types::{Index, ReplicaId, Term};
use crate::version::{AUDIT, FIRST, NEXT};

/// Index, term and content of an encoded entry of raft's log, for tools that read logs. [`decode_entry`] decodes the
/// content.
pub fn parse_log_entry(bytes: &Bytes) -> Result<(Index, Term, Bytes), RecoverError> {
    let entry = RaftEntry::parse_from_carllerche_bytes(bytes).map_err(|_| RecoverError::Unreadable("log"))?;
    let content = members::content(&entry).clone();
    Ok((entry.index, entry.term, content))
}

/// Encodes an entry for raft's log. From version [`AUDIT`] on, `by.from` (the caller's IP address) follows the entry.
/// That is a frozen format: new fields use [`Added`](crate::records::Added).
pub fn encode_entry(entry: &Entry) -> Vec<u8> {
    let (bytes, since) = if entry.version < AUDIT {
        encode_versioned(entry)
    } else {
        encode_versioned(&(entry, &entry.by.from))
    };
    assert!(
        since <= entry.version,
        "a field of version {since} in an entry of version {}",
        entry.version
    );
    bytes
}

/// Decodes an entry from raft's log; `None` for raft's own empty entries.
pub fn decode_entry(data: &[u8]) -> Result<Option<Entry>, &'static str> {
    if data.is_empty() {
        return Ok(None);
    }
    match entry_version(data) {
        Some(version) if !(FIRST..=NEXT).contains(&version) => {
            Err("an entry of a version this build does not know")
        }
        Some(version) if version >= AUDIT => {
            let (mut entry, from) = decode::<(Entry, String)>(data)?;
            entry.by.from = from;
            Ok(Some(entry))
        }
        _ => decode(data).map(Some),
    }
}

/// The version of an entry. It is the first field in every version, so that older builds can read it.
pub fn entry_version(content: &[u8]) -> Option<u16> {
    let (format, rest) = content.split_first()?;
    let version = postcard::take_from_bytes(rest).ok().map(|(version, _)| version);
    version.filter(|_| *format == RECORD_FORMAT)
}

/// True if an encoded entry of raft's log changes the cluster's membership. False for the entry that initialises the
/// cluster. Used by the fault simulator's checks.
pub fn changes_members(bytes: &Bytes) -> bool {
    let entry = RaftEntry::parse_from_carllerche_bytes(bytes);
    entry.is_ok_and(|entry| entry.get_entry_type() != EntryType::EntryNormal)
}

/// Term, vote and commit index of an encoded hard state of raft. For the fault simulator's checks.
pub fn parse_hard_state(bytes: &[u8]) -> Result<(Term, u64, Index), RecoverError> {
    let mut hard = HardState::default();
    hard.merge_from_bytes(bytes)
        .map_err(|_| RecoverError::Unreadable("hard state"))?;
    Ok((hard.term, hard.vote, hard.commit))
}

/// What a server promises in a message to a peer. The fault simulator checks that a promise is on the sender's disk
/// before the message leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The sender votes for `to` in this term.
    Vote { term: Term, to: ReplicaId },
    /// The sender has all entries up to `index`, as the leader of this term has them.
    Has { term: Term, index: Index },
}

/// The promise that a message to a peer makes, if any.
pub fn parse_promise(message: &[u8]) -> Option<Promise> {
    let kinds = [
        MessageType::MsgAppendResponse,
        MessageType::MsgRequestVoteResponse,
    ];
    if !kinds
        .iter()
        .any(|kind| message.starts_with(&[FIELD_1_VARINT, *kind as u8]))
    {
        return None;
    }
    let message = Message::parse_from_bytes(message)
        .ok()
        .filter(|message| !message.reject)?;
    Some(match message.get_msg_type() {
        MessageType::MsgRequestVoteResponse => Promise::Vote {
            term: message.term,
            to: ReplicaId(message.to),
        },
        _ => Promise::Has {
            term: message.term,
            index: message.index,
        },
    })
}

/// The first byte of a message whose kind is not 0: the tag of protobuf field 1, a varint.
const FIELD_1_VARINT: u8 = 1 << 3;

/// True if a peer message is an append. Servers send all appends on one connection, which keeps their order. This reads
/// only the first field, the message's kind, which is always written when it is not 0.
pub fn is_append(message: &[u8]) -> bool {
    message.starts_with(&[FIELD_1_VARINT, MessageType::MsgAppend as u8])
}

/// A short description of a peer message, for traces.
pub fn describe_message(message: &[u8]) -> String {
    let bytes = message.len();
    let Ok(message) = Message::parse_from_bytes(message) else {
        return format!("unreadable, {bytes} bytes");
    };
    let kind = format!("{:?}", message.get_msg_type());
    let mut words = format!("{} term {}", kind.trim_start_matches("Msg"), message.term);
    let last = message.entries.last();
    let more = [
        (
            message.index != 0,
            format!(", index {} of term {}", message.index, message.log_term),
        ),
        (
            last.is_some(),
            format!(", entries to {}", last.map_or(0, |entry| entry.index)),
        ),
        (message.commit != 0, format!(", commit {}", message.commit)),
        (message.reject, format!(", refused, hint {}", message.reject_hint)),
    ];
    more.iter()
        .filter(|(is, _)| *is)
        .for_each(|(_, more)| words.push_str(more));
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_and_acknowledgements_are_promises_unless_they_refuse() {
        let promise = |kind, reject| {
            let mut message = Message {
                from: 1,
                to: 2,
                term: 3,
                index: 4,
                reject,
                ..Message::default()
            };
            message.set_msg_type(kind);
            parse_promise(&message.write_to_bytes().unwrap())
        };
        use MessageType::*;
        let (term, to, index) = (3, ReplicaId(2), 4);
        assert_eq!(
            promise(MsgRequestVoteResponse, false),
            Some(Promise::Vote { term, to })
        );
        assert_eq!(
            promise(MsgAppendResponse, false),
            Some(Promise::Has { term, index })
        );
        assert_eq!(promise(MsgRequestVoteResponse, true), None);
        assert_eq!(promise(MsgHeartbeatResponse, false), None);
    }

    #[test]
    fn appends_are_told_from_the_rest() {
        let bytes = |kind| {
            let mut message = Message {
                from: 1,
                to: 2,
                term: 3,
                ..Message::default()
            };
            message.set_msg_type(kind);
            message.write_to_bytes().unwrap()
        };
        assert!(is_append(&bytes(MessageType::MsgAppend)));
        use MessageType::*;
        for kind in [
            MsgHup,
            MsgAppendResponse,
            MsgHeartbeat,
            MsgRequestVote,
            MsgSnapshot,
        ] {
            assert!(!is_append(&bytes(kind)), "{kind:?}");
        }
        assert!(!is_append(&[]));
    }
}
