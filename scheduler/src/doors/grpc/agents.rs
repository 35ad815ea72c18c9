//! The streams of agents. Each worker has one stream to the leader, directly or relayed by another server.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use rebound_core::codec::agent;
use rebound_core::replica::Request as Asked;
use rebound_core::types::TraceId;
use rebound_proto::{RELAY_KEY, v1};
use rebound_service::backend::Origin;
use rebound_service::worker_logs::LogSink;
use rebound_service::{ApiError, CallContext, ErrorCode, Principal, Service};
use rebound_tls::{Proof, Who};
use tonic::codegen::{Body, BoxFuture, Service as HttpService, StdError};
use tonic::metadata::MetadataValue;
use tonic::server::{Grpc, NamedService, StreamingService};
use tonic::{Code, Request, Response, Status, Streaming};

use super::guard::{Guard, context};
use super::relay::{Outgoing, Relays};
use super::streams::first_message;
use super::wire::{AGENT_MESSAGE_BYTES_MAX, AgentMessage, DESIRED_BYTES_MAX, RawCodec, decoded};
use crate::doors::conn_limits::{ConnHandle, Remote};
use crate::drivers::status::to_status;
use crate::node::Handle;
use crate::node::link::Link;
use crate::telemetry;

/// The path of `Session`, the only call of the service `Agents`.
const SESSION_PATH: &str = "/rebound.v1.Agents/Session";
/// Longest wait for the replica to accept an agent's stream, in µs.
const WELCOME_TIMEOUT: u64 = 5_000_000;

/// The service `Agents`. This replaces the code that tonic would generate, which cannot use the codec [`RawCodec`].
#[derive(Clone)]
pub struct AgentStreams {
    pub guard: Guard,
    pub handle: Handle,
    pub relays: Relays,
    /// Maximum number of messages that wait for one agent.
    pub queue_messages: usize,
}

impl AgentStreams {
    /// Serves an agent's stream as the leader, from the first message on. The stream comes from the agent itself or
    /// through another server. `machine` is the machine that the agent's certificate names; it is empty if no
    /// certificate names one.
    pub(super) async fn serve<S>(
        &self,
        call: &CallContext,
        machine: &str,
        first: v1::AgentMessage,
        incoming: S,
    ) -> Result<Outgoing, Status>
    where
        S: Stream<Item = Result<v1::AgentMessage, Status>> + Send + Unpin + 'static,
    {
        let Some(v1::agent_message::Body::Hello(hello)) = first.body else {
            return Err(Status::invalid_argument("hello: must be the first message"));
        };
        if !machine.is_empty() && hello.name != machine {
            let why = format!(
                "hello: name: this is the certificate of machine {machine:?}, not of {:?}",
                hello.name
            );
            return Err(Status::permission_denied(why));
        }
        let service = &self.guard.service;
        service.check_identity(&hello, machine).map_err(to_status)?;
        let (join, session) = agent::hello(&hello).map_err(to_status)?;
        let asked = Asked::Hello {
            join: Box::new(join),
            session,
        };
        let (link, out) = Link::new(self.queue_messages);
        let origin = Origin {
            trace: TraceId::default(),
            is_tenant: false,
            ..call.origin(WELCOME_TIMEOUT)
        };
        let greeted = self.handle.hello(origin, asked, link.clone()).await;
        greeted.map_err(|refused| to_status(service.with_leader(refused.into())))?;
        let log = service.worker_logs.open(link.worker(), hello.name);
        let listening = listen(self.handle.clone(), link.clone(), log, service.clone(), incoming);
        tokio::spawn(async move {
            telemetry::streams(1.0);
            listening.await;
            telemetry::streams(-1.0);
        });
        Ok(Box::pin(link.stream(out).map(|message| {
            message.map(AgentMessage::Own).map_err(to_status)
        })))
    }

    /// Handles a new stream of an agent. If the agent cannot reach the leader and asks for a relay, this server relays
    /// the stream to the leader. Otherwise this server serves the stream if it leads, or else refuses it and names the
    /// leader.
    async fn session(&self, request: Request<Streaming<Bytes>>) -> Result<Response<Outgoing>, Status> {
        let (metadata, mut extensions, mut incoming) = request.into_parts();
        let call = context(&mut extensions)?;
        let machine = match call.principal() {
            Principal::Holder(Who::Worker(machine)) => machine.clone(),
            _ => String::new(),
        };
        let remote = extensions
            .get::<ConnHandle>()
            .map(ConnHandle::remote)
            .unwrap_or_default();
        let first = first_message(&mut incoming).await?;
        if let Some(relay) = self.relays.route(&metadata).await? {
            let by = call.caller();
            let head = v1::RelayHead {
                environment: by.environment,
                actor: by.actor,
                machine,
                from: by.from,
            };
            let relayed = self.relays.open(relay, head, first, incoming).await?;
            let mut response = Response::new(self.while_valid(remote, relayed));
            // This header tells the agent that its stream is relayed. An agent that asked for a relay gets no such
            // header if this server has become the leader meanwhile and serves the stream itself.
            let yes = MetadataValue::from_static("1");
            response.metadata_mut().insert(RELAY_KEY, yes);
            return Ok(response);
        }
        let incoming = incoming.map(|message| decoded(message?));
        let attended = self.serve(&call, &machine, decoded(first)?, incoming).await;
        let attended = attended.inspect_err(|refusal| {
            if refusal.code() == Code::PermissionDenied {
                self.guard
                    .service
                    .audit(&call, "Agents/Session", refusal.message());
            }
        })?;
        Ok(Response::new(self.while_valid(remote, attended)))
    }

    /// Ends an agent's stream when the agent's certificate is no longer valid. The agent then connects again, with a
    /// newer certificate if it has one.
    fn while_valid(&self, remote: Remote, outgoing: Outgoing) -> Outgoing {
        let authn = self.guard.authn.clone();
        Box::pin(outgoing.take_until(async move {
            let Proof::Certificate(certificate) = &*remote.proof else {
                return std::future::pending().await;
            };
            let why = authn.ends(certificate).await;
            tracing::info!(name = %certificate.name, why, "an agent's stream ends with its certificate");
        }))
    }
}

/// Passes an agent's messages to the replica, its log to `log`, and what only memory keeps to the service, until either side ends
/// the agent's stream.
async fn listen<S>(handle: Handle, link: Arc<Link>, log: LogSink, service: Arc<Service>, mut incoming: S)
where
    S: Stream<Item = Result<v1::AgentMessage, Status>> + Send + Unpin,
{
    let worker = link.worker();
    loop {
        let message = tokio::select! {
            () = link.ended() => return,
            message = incoming.next() => message.transpose(),
        };
        let report = match message {
            Ok(Some(v1::AgentMessage {
                body: Some(v1::agent_message::Body::Log(new)),
            })) => {
                log.extend(&new.lines);
                continue;
            }
            Ok(Some(v1::AgentMessage {
                body: Some(v1::agent_message::Body::Start(times)),
            })) => {
                service.worker_starts.record(worker, times);
                continue;
            }
            Ok(Some(v1::AgentMessage {
                body: Some(v1::agent_message::Body::Printed(printed)),
            })) => {
                service.running_logs.record(worker, &printed);
                continue;
            }
            Ok(Some(message)) => agent::worker_message(message),
            Ok(None) => return link.close(None),
            Err(status) => {
                tracing::info!(%worker, why = status.message(), "an agent's stream broke");
                return link.close(None);
            }
        };
        match report {
            Ok(None) => {}
            Ok(Some(report)) => {
                if !handle.report(worker, &link, report).await {
                    return link.close(None);
                }
            }
            Err(rejected) => {
                tracing::warn!(%worker, why = %rejected, "an agent's message was refused");
                return link.close(Some(ApiError::new(
                    ErrorCode::InvalidArgument,
                    rejected.to_string(),
                )));
            }
        }
    }
}

impl NamedService for AgentStreams {
    const NAME: &'static str = v1::agents_server::SERVICE_NAME;
}

impl StreamingService<Bytes> for AgentStreams {
    type Response = AgentMessage;
    type ResponseStream = Outgoing;
    type Future = BoxFuture<Response<Outgoing>, Status>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let streams = self.clone();
        Box::pin(async move { streams.session(request).await })
    }
}

impl<B> HttpService<http::Request<B>> for AgentStreams
where
    B: Body + Send + 'static,
    B::Error: Into<StdError> + Send + 'static,
{
    type Response = http::Response<tonic::body::Body>;
    type Error = !;
    type Future = BoxFuture<Self::Response, !>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let service = self.clone();
        if let Some(connection) = request.extensions().get::<ConnHandle>() {
            connection.is_agents();
        }
        Box::pin(async move {
            if request.uri().path() != SESSION_PATH {
                return Ok(Status::unimplemented("Agents has Session alone").into_http());
            }
            let mut grpc = Grpc::new(RawCodec)
                .max_decoding_message_size(AGENT_MESSAGE_BYTES_MAX)
                .max_encoding_message_size(DESIRED_BYTES_MAX);
            Ok(grpc.streaming(service, request).await)
        })
    }
}

#[cfg(test)]
mod tests;
