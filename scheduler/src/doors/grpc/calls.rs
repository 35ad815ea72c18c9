//! Passes each gRPC call on to the service's call of the same name. The messages stay encoded here.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use rebound_proto::{AGE_KEY, INDEX_KEY};
use rebound_service::Calls;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use super::guard::{call_name, context};
use super::streams::Replies;
use super::wire::BytesCodec;
use crate::doors::middleware::Answer;
use crate::drivers::status::{from_status, to_status};

/// Serves any of the calls, with these limits on the length of a message. A guard must stand in front of it.
#[derive(Clone)]
pub(super) struct CallService {
    pub calls: Arc<Calls>,
    pub request_bytes_max: usize,
    pub answer_bytes_max: usize,
}

impl Service<http::Request<Body>> for CallService {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = Answer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Answer {
        let (calls, uri) = (self.calls.clone(), request.uri().clone());
        let mut grpc = Grpc::new(BytesCodec)
            .max_decoding_message_size(self.request_bytes_max)
            .max_encoding_message_size(self.answer_bytes_max);
        Box::pin(async move {
            // On the wire, a single message is a stream with one message.
            let run = service_fn(|request| pass_on(&calls, call_name(&uri), request));
            Ok(grpc.streaming(run, request).await)
        })
    }
}

/// The response to a stale read has its freshness in the metadata.
async fn pass_on(
    calls: &Calls,
    name: &str,
    request: Request<Streaming<Bytes>>,
) -> Result<Response<Replies<Bytes>>, Status> {
    let (_, mut extensions, messages) = request.into_parts();
    let call = context(&mut extensions)?;
    let reply = calls
        .run(name, &call, messages.map_err(from_status).boxed())
        .await;
    let mut response = Response::new(reply.map_err(to_status)?.map_err(to_status).boxed());
    if let Some(freshness) = call.freshness() {
        let metadata = response.metadata_mut();
        metadata.insert(INDEX_KEY, freshness.index.into());
        if let Some(age) = freshness.age {
            metadata.insert(AGE_KEY, (age.as_micros() as u64).into());
        }
    }
    Ok(response)
}
