//! Learns the cluster's addresses from answers, and makes calls to one specific server.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rebound_proto::RELAY_KEY;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::route::{Addresses, Target};
use crate::{Client, ClientError, one_try};

/// See [`Client::on_new_addresses`].
#[derive(Clone)]
pub(super) struct Observer(Arc<dyn Fn(&Addresses) + Send + Sync>);

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

impl Client {
    /// This client, which calls `store` when a server first names the members, and whenever they change. A client tries
    /// the members if none of its own addresses answers. Store them to find the cluster after a restart, too.
    pub fn on_new_addresses(self, store: impl Fn(&Addresses) + Send + Sync + 'static) -> Self {
        Self {
            observer: Some(Observer(Arc::new(store))),
            ..self
        }
    }

    /// Takes the members that an answer or a refusal names.
    pub(super) fn learn<A>(&self, from: &Target, answer: &Result<Response<A>, Status>) {
        let metadata = answer.as_ref().map_or_else(Status::metadata, Response::metadata);
        if let (Some(news), Some(observer)) = (self.route.learn(&from.address, metadata), &self.observer) {
            observer.0(&news);
        }
    }

    /// A request that the server at the target's address passes on, if the target needs that.
    pub(super) fn request_to<Q>(&self, target: &Target, body: Q) -> Request<Q> {
        let mut request = self.request(body);
        if let Some(member) = target.relay.as_ref().and_then(|member| member.parse().ok()) {
            request.metadata_mut().insert(RELAY_KEY, member);
        }
        request
    }

    /// Makes one try at the server with this address.
    pub(super) async fn at<Q, A, Sent>(
        &self,
        address: &str,
        limit: Duration,
        request: Q,
        send: impl Fn(Channel, Request<Q>) -> Sent,
    ) -> Result<A, ClientError>
    where
        Sent: Future<Output = Result<Response<A>, Status>>,
    {
        let asked = async {
            let unreachable = |why| ClientError::Unreachable {
                message: format!("{address} ({why})"),
            };
            let (target, channel) = self.route.reach(address, limit).await.map_err(unreachable)?;
            let answer = send(channel, self.request_to(&target, request)).await;
            self.learn(&target, &answer);
            answer.map_err(|status| one_try(address, &status))
        };
        let answer = tokio::time::timeout(limit, asked).await.unwrap_or_else(|_| {
            Err(ClientError::Timeout {
                message: format!("{address} said nothing for {limit:.1?}"),
            })
        });
        if matches!(
            answer,
            Err(ClientError::Unknown { .. } | ClientError::Timeout { .. })
        ) {
            self.route.drop_channel(address);
        }
        answer.map(Response::into_inner)
    }
}
