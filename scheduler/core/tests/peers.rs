//! Messages that a correct peer would never send to the server that receives them.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use rebound_core::types::*;

use crate::stage::Stage;

/// A heartbeat which claims that its receiver has the log up to `commit`, and that all of it is committed.
fn heartbeat(from: u64, to: u64, term: Term, commit: Index) -> Bytes {
    let mut message = Message {
        from,
        to,
        term,
        commit,
        ..Message::default()
    };
    message.set_msg_type(MessageType::MsgHeartbeat);
    Bytes::from(message.write_to_bytes().expect("it can be written"))
}

/// A server that lost its disk may still receive messages that assume its old log. It must survive them, so that it
/// learns why the other servers refuse it.
#[test]
fn a_heartbeat_for_what_a_server_was_before_it_lost_its_disk_is_dropped() {
    let mut stage = Stage::founded(3, |_| {});
    let leader = stage.leader().expect("somebody leads");
    let wiped = leader % 3 + 1;
    let status = stage.replica(leader).expect("it is up").status();
    stage.wipe(wiped);
    stage.hand(wiped, heartbeat(leader, wiped, status.term, status.committed));
    stage.settle();
    let status = stage.replica(wiped).expect("it lives").status();
    assert_eq!((status.committed, status.leader), (0, None));
}
