//! The progress of a connection that speaks HTTP/2.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::{Progress, STEP_BYTES};

/// The length of HTTP/2's ping. A server that hangs in a call still sends those.
const PING_BYTES: usize = 17;

/// A connection that notes each sign that the other end sends or takes data.
///
/// A write is such a sign only if it had to wait. Other writes merely fill a buffer, also on a dead line.
pub struct Connection<S> {
    inner: S,
    progress: Progress,
    is_full: bool,
}

impl Progress {
    /// The same connection, which notes its progress here.
    pub fn connection<S>(&self, inner: S) -> Connection<S> {
        Connection {
            inner,
            progress: self.clone(),
            is_full: false,
        }
    }
}

impl<S> Connection<S> {
    fn wrote<T>(&mut self, written: Poll<T>) -> Poll<T> {
        if std::mem::replace(&mut self.is_full, written.is_pending()) && written.is_ready() {
            self.progress.moved(STEP_BYTES);
        }
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(cx, into))?;
        if into.filled().len() - before != PING_BYTES {
            self.progress.moved(STEP_BYTES);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.inner).poll_write(cx, from);
        self.wrote(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        from: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.inner).poll_write_vectored(cx, from);
        self.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
