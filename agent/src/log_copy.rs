//! Keeps the last lines of this process's log, which the agent sends to the leader for `rebound worker logs`.

use std::io;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use rebound_proto::log_tail::LogTail;
use rebound_proto::v1;

fn tail() -> MutexGuard<'static, LogTail> {
    static TAIL: LazyLock<Mutex<LogTail>> = LazyLock::new(Mutex::default);
    TAIL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Adds to the copy. Each write must have whole lines.
pub struct Writer;

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for line in String::from_utf8_lossy(bytes).lines() {
            tail().push(&rebound_text::hide_signatures(line));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The message with the lines after the first `sent`, if there are any. Counts them as sent.
pub fn unsent(sent: &mut usize) -> Option<v1::AgentMessage> {
    let tail = tail();
    let lines = tail.after(std::mem::replace(sent, tail.pushed()));
    (!lines.is_empty()).then_some(v1::AgentMessage {
        body: Some(v1::agent_message::Body::Log(v1::LogLines { lines })),
    })
}
