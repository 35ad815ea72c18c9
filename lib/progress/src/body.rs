//! The progress of an HTTP body.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Frame, SizeHint};

use crate::{Progress, STEP_BYTES};

/// A body that notes how much of it was taken. It gives its bytes in small pieces, since an HTTP client takes a piece
/// only when it has sent most of the earlier ones.
pub struct Body<B> {
    inner: B,
    rest: Bytes,
    progress: Progress,
}

impl Progress {
    /// The same body, which notes its progress here.
    pub fn body<B>(&self, inner: B) -> Body<B> {
        Body {
            inner,
            rest: Bytes::new(),
            progress: self.clone(),
        }
    }
}

impl<B: http_body::Body<Data = Bytes> + Unpin> http_body::Body for Body<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        while self.rest.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut self.inner).poll_frame(cx)?) else {
                return Poll::Ready(None);
            };
            match frame.into_data() {
                Ok(bytes) => self.rest = bytes,
                Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
            }
        }
        let length = self.rest.len().min(STEP_BYTES);
        self.progress.moved(length);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let inner = self.inner.size_hint().exact();
        inner.map_or_else(SizeHint::default, |bytes| {
            SizeHint::with_exact(bytes + self.rest.len() as u64)
        })
    }
}
