//! Downloads backups and flights from one server's disk. A flight is a recording of what the leader's policy saw and
//! decided.

use rebound_proto::limits::FRAME_BYTES_MAX;
use rebound_proto::v1::{
    BackupRequest, FlightPart, FlightsRequest, ForgetPlaceReply, ForgetPlaceRequest, SnapshotFrame,
};
use tonic::transport::Channel;
use tonic::{Response, Status, Streaming};

use super::fleet::fleet;
use super::{Client, ClientError};
use crate::call::Idempotent;
use crate::limits::PATIENCE_MAX;
use crate::{one_try, operator};

impl Client {
    /// Asks the servers in turn for a backup, and downloads it from the first one that sends it.
    pub async fn backup(&self) -> Result<Streaming<SnapshotFrame>, ClientError> {
        let mut last = None;
        for address in self.servers() {
            match self.backup_of(address).await {
                Ok(frames) => return Ok(frames),
                // The other servers would refuse this caller too.
                Err(error @ ClientError::Denied { .. }) => return Err(error),
                Err(error) => last = Some(error),
            }
        }
        Err(last.unwrap_or_else(|| ClientError::Unreachable {
            message: "no server was named".to_owned(),
        }))
    }

    /// Downloads a backup from the server at `address`. Returns as soon as the server starts to send; the rest arrives
    /// as the stream is read.
    pub async fn backup_of(&self, address: &str) -> Result<Streaming<SnapshotFrame>, ClientError> {
        let request = self.request(BackupRequest {});
        let ask = async |channel| {
            let mut client = operator(channel).max_decoding_message_size(FRAME_BYTES_MAX);
            client.backup(request).await
        };
        self.ask_one(address, ask).await
    }

    /// Makes the cluster forget a place for automatic backups. If it `ends`, it must have left the settings. Otherwise it
    /// must be empty or replaced, and backups begin anew there. Not retried if the outcome is unknown.
    pub async fn forget_place(&self, place: &str, ends: bool) -> Result<ForgetPlaceReply, ClientError> {
        let make = |_| ForgetPlaceRequest {
            place: place.to_owned(),
            ends,
        };
        self.call(Idempotent::No, self.limits(), make, |c, r| async {
            operator(c).forget_place(r).await
        })
        .await
    }

    /// Downloads recordings of what the policy saw and decided while the server at `address` was the leader.
    pub async fn flights_of(&self, address: &str) -> Result<Streaming<FlightPart>, ClientError> {
        let request = self.request(FlightsRequest {});
        let ask = async |channel| fleet(channel).flights(request).await;
        self.ask_one(address, ask).await
    }

    /// Asks one server, without retries.
    async fn ask_one<A>(
        &self,
        address: &str,
        ask: impl AsyncFnOnce(Channel) -> Result<Response<Streaming<A>>, Status>,
    ) -> Result<Streaming<A>, ClientError> {
        let unreachable = |why| ClientError::Unreachable {
            message: format!("{address} ({why})"),
        };
        let connection = self.route.connection(address, self.timeout, PATIENCE_MAX).await;
        let asked = ask(connection.map_err(unreachable)?.channel);
        let answer = tokio::time::timeout(self.timeout, asked).await;
        let answer = answer.map_err(|_| ClientError::Timeout {
            message: format!("{address} said nothing for {:.1?}", self.timeout),
        })?;
        answer
            .map(Response::into_inner)
            .map_err(|status| one_try(address, &status))
    }
}
