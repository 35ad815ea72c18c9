//! Calls of the `Insight` service: head office's views of all finished visits.

use std::time::Duration;

use bytes::Bytes;
use rebound_proto::v1;
use rebound_proto::v1::insight_client::InsightClient;
use tonic::transport::Channel;

use crate::call::{Idempotent, Limits};
use crate::limits::ANSWER_BYTES_MAX;
use crate::{Client, ClientError};

/// Time limit of a view, which may wait for its turn.
const VIEW_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit of a call that goes through all days.
const ALL_DAYS_TIMEOUT: Duration = Duration::from_secs(600);

impl Client {
    /// Computes a view, and returns it as JSON. `query` is a JSON object with its parameters, or empty.
    pub async fn insight(&self, view: &str, query: &str) -> Result<Bytes, ClientError> {
        let make = |timeout_us| v1::InsightViewRequest {
            timeout_us,
            view: view.to_owned(),
            query: query.to_owned(),
        };
        let reply = self.call(Idempotent::Yes, self.at_least(VIEW_TIMEOUT), make, |c, r| async {
            insight(c).view(r).await
        });
        Ok(reply.await?.json)
    }

    /// A page of the stores that were not visited.
    pub async fn unvisited(&self, request: v1::UnvisitedRequest) -> Result<v1::UnvisitedReply, ClientError> {
        let make = |timeout_us| v1::UnvisitedRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::Yes, self.at_least(VIEW_TIMEOUT), make, |c, r| async {
            insight(c).unvisited(r).await
        })
        .await
    }

    /// The days that have facts, with their files.
    pub async fn insight_days(&self) -> Result<v1::InsightDaysReply, ClientError> {
        let make = |timeout_us| v1::InsightDaysRequest { timeout_us };
        self.call(Idempotent::Yes, self.at_least(VIEW_TIMEOUT), make, |c, r| async {
            insight(c).days(r).await
        })
        .await
    }

    /// Has all reports that still exist taken in again. Does not wait for that.
    pub async fn rebuild_insight(&self) -> Result<v1::RebuildInsightReply, ClientError> {
        let make = |timeout_us| v1::RebuildInsightRequest { timeout_us };
        self.call(
            Idempotent::Yes,
            self.at_least(ALL_DAYS_TIMEOUT),
            make,
            |c, r| async { insight(c).rebuild(r).await },
        )
        .await
    }

    /// Replaces the environment's invented visits, and returns how many there are now.
    pub async fn invent_visits(&self, stores: u32, months: u32) -> Result<u64, ClientError> {
        let make = |timeout_us| v1::InventVisitsRequest {
            timeout_us,
            stores,
            months,
        };
        let reply = self.call(
            Idempotent::Yes,
            self.at_least(ALL_DAYS_TIMEOUT),
            make,
            |c, r| async { insight(c).invent(r).await },
        );
        Ok(reply.await?.visits)
    }

    pub(crate) fn at_least(&self, attempt: Duration) -> Limits {
        Limits {
            call: self.timeout.max(attempt),
            attempt,
            ..self.limits()
        }
    }
}

fn insight(channel: Channel) -> InsightClient<Channel> {
    InsightClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}
