//! Whether another server can be reached, and why not: see [`Health`].

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// A server that has sent nothing for this long is out of reach. One that runs sends two frames a second.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A stream that has lasted this long works. The other server says nothing on a stream unless it refuses it.
const STREAM_PROVEN: Duration = Duration::from_secs(1);

/// The state of the connections to and from one other server.
pub(super) struct Health {
    inner: Mutex<Inner>,
    connected: Notify,
}

struct Inner {
    heard: Instant,
    /// Why the last stream to the server ended.
    failure: Option<String>,
    /// When the present stream to the server was opened.
    opened: Option<Instant>,
}

impl Health {
    pub fn new(now: Instant) -> Health {
        let inner = Inner {
            heard: now,
            failure: None,
            opened: None,
        };
        Health {
            inner: Mutex::new(inner),
            connected: Notify::new(),
        }
    }

    /// The server has sent a frame.
    pub fn heard(&self, now: Instant) {
        self.inner().heard = now;
    }

    /// The server has opened a stream to this one. So it runs, and [`Health::pause`] ends.
    pub fn connected(&self) {
        self.connected.notify_waiters();
    }

    /// A stream to the server is open.
    pub fn opened(&self, now: Instant) {
        self.inner().opened = Some(now);
    }

    /// A stream to the server has ended, or could not be opened.
    pub fn failed(&self, why: &str) {
        let mut inner = self.inner();
        (inner.failure, inner.opened) = (Some(why.to_owned()), None);
    }

    /// Waits before the next try to connect. A server that has restarted gets no entries until then.
    pub async fn pause(&self, longest: Duration) {
        let _ = tokio::time::timeout(longest, self.connected.notified()).await;
    }

    /// Why the server is out of reach; `None` if messages pass both ways.
    pub fn fault(&self, now: Instant) -> Option<String> {
        let inner = self.inner();
        let works = inner.opened.is_some_and(|opened| now - opened >= STREAM_PROVEN);
        let failure = inner.failure.clone().filter(|_| !works);
        let silence = now - inner.heard;
        failure.or_else(|| {
            (silence > SILENCE_MAX).then(|| format!("it has sent nothing for {} s", silence.as_secs()))
        })
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::poll;

    use super::*;

    #[test]
    fn a_server_is_out_of_reach_unless_messages_pass_both_ways() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let health = Health::new(start);
        assert_eq!(health.fault(at(1)), None);
        health.failed("refused");
        health.heard(at(2));
        health.opened(at(2));
        assert_eq!(health.fault(at(2)).as_deref(), Some("refused"));
        assert_eq!(health.fault(at(4)), None);
        assert_eq!(
            health.fault(at(9)).as_deref(),
            Some("it has sent nothing for 7 s")
        );
    }

    #[tokio::test]
    async fn a_server_that_connects_is_called_back_at_once() {
        let health = Health::new(Instant::now());
        let mut pause = std::pin::pin!(health.pause(Duration::from_secs(3600)));
        assert!(poll!(&mut pause).is_pending());
        health.connected();
        assert!(poll!(&mut pause).is_ready());
    }
}
