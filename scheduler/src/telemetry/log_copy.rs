//! Keeps the last lines of this server's log, for `rebound operator bundle`.

use std::io;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use rebound_proto::log_tail::LogTail;

pub(crate) fn tail() -> MutexGuard<'static, LogTail> {
    static TAIL: LazyLock<Mutex<LogTail>> = LazyLock::new(Mutex::default);
    TAIL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Adds to the copy. Each write must have whole lines.
pub(super) struct Writer;

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes);
        text.lines()
            .for_each(|line| tail().push(&rebound_text::hide_signatures(line)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
