//! The streams of agents. Each worker has one stream to the leader, directly or relayed by another server.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use rebound_core::codec::agent;
use rebound_core::replica::Request as Asked;
use rebound_proto::v1;
use rebound_tls::{Proof, Who};
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Response, Status, Streaming};

use super::wire::{Word, decoded};
use super::{Api, From};
use crate::entrance::{Place, Remote};
use crate::gate::Principal;
use crate::node::Handle;
use crate::node::link::Link;
use crate::relay::{Outgoing, RELAY_KEY};
use crate::telemetry;

/// Longest wait for an agent's first message.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for the replica to accept an agent's stream, in µs.
const WELCOME_TIMEOUT: u64 = 5_000_000;

impl Api {
    /// Serves an agent's stream as the leader, from the first message on. The stream comes from the agent itself or
    /// through another server. `machine` is the machine that the agent's certificate names; it is empty if no
    /// certificate names one.
    pub(crate) async fn attend<S>(
        &self,
        from: &From,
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
        if let Some(identities) = &self.identities {
            identities.check(&hello)?;
        }
        let (join, session) = agent::hello(&hello).map_err(|rejected| self.rejected(rejected))?;
        let asked = Asked::Hello {
            join: Box::new(join),
            session,
        };
        let (link, out) = Link::new(self.config.limits.agent_queue_messages as usize);
        let greeted = self
            .handle
            .greet(
                from.caller.clone(),
                from.limit(WELCOME_TIMEOUT),
                asked,
                link.clone(),
            )
            .await;
        greeted.map_err(|refused| self.status(&refused))?;
        let listening = listen(self.handle.clone(), link.clone(), incoming);
        tokio::spawn(async move {
            telemetry::streams(1.0);
            listening.await;
            telemetry::streams(-1.0);
        });
        Ok(Box::pin(link.stream(out).map(|message| message.map(Word::Own))))
    }
}

/// Waits for the first message of an agent's stream; an error if none comes in time.
pub(crate) async fn first_word<M, S>(incoming: &mut S) -> Result<M, Status>
where
    S: Stream<Item = Result<M, Status>> + Unpin,
{
    let first = tokio::time::timeout(HELLO_TIMEOUT, incoming.next()).await;
    let first = first.map_err(|_| Status::deadline_exceeded("hello: the agent said nothing"))?;
    first.unwrap_or_else(|| Err(Status::invalid_argument("hello: must be the first message")))
}

impl Api {
    /// Handles a new stream of an agent. If the agent cannot reach the leader and asks for a relay, this server relays
    /// the stream to the leader. Otherwise this server serves the stream if it leads, or else refuses it and names the
    /// leader.
    pub(super) async fn session(
        &self,
        request: Request<Streaming<Bytes>>,
    ) -> Result<Response<Outgoing>, Status> {
        let from = From::of(&request);
        let (metadata, extensions, mut incoming) = request.into_parts();
        let machine = match extensions.get::<Principal>() {
            Some(Principal::Holder(Who::Worker(machine))) => machine.clone(),
            _ => String::new(),
        };
        let remote = extensions.get::<Place>().map(Place::remote).unwrap_or_default();
        let first = first_word(&mut incoming).await?;
        if let Some(relay) = self.relays.route(&metadata).await? {
            let head = v1::RelayHead {
                environment: from.caller.environment,
                actor: from.caller.actor,
                machine,
                from: from.caller.from,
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
        let attended = self.attend(&from, &machine, decoded(first)?, incoming).await;
        let attended = attended.inspect_err(|refusal| {
            if refusal.code() == Code::PermissionDenied {
                self.note_call(&from, "Agents/Session".to_owned(), refusal.message());
            }
        })?;
        Ok(Response::new(self.while_valid(remote, attended)))
    }

    /// Ends an agent's stream when the agent's certificate is no longer valid. The agent then connects again, with a
    /// newer certificate if it has one.
    fn while_valid(&self, remote: Remote, outgoing: Outgoing) -> Outgoing {
        let known = self.known.clone();
        Box::pin(outgoing.take_until(async move {
            let Proof::Certificate(certificate) = &*remote.proof else {
                return std::future::pending().await;
            };
            let why = known.ends(certificate).await;
            tracing::info!(name = %certificate.name, why, "an agent's stream ends with its certificate");
        }))
    }
}

/// Passes an agent's messages to the replica until either side ends the agent's stream.
async fn listen<S>(handle: Handle, link: Arc<Link>, mut incoming: S)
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
            Ok(Some(message)) => agent::report(message),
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
                return link.close(Some(Status::invalid_argument(rejected.to_string())));
            }
        }
    }
}
