//! The client of the local cloud: a simulated cloud that `rebound dev` runs on this machine, reached over HTTP on
//! loopback. That cloud is a separate process because, like EC2, it must outlive each of the servers that call it.
//!
//! `POST /call` takes a [`CloudCall`] and returns a [`CloudOutcome`], both as JSON. `GET /prices?since=µs` returns spot
//! prices in a format that the pricer reads. `GET /bill` returns what was billed for each hour.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::types::Time;
use rebound_pricer::feed::{Parsed, parse};
use rebound_pricer::health::ReportedPrice;
use rebound_pricer::limits::FILE_BYTES_MAX;
use rebound_pricer::pool::ZoneNames;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{CallError, Cloud};

/// Time limit of one request to the simulated cloud.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest response of the simulated cloud, in bytes; lists of prices may be longer.
pub const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A client of the simulated cloud.
#[derive(Clone, Copy, Debug)]
pub struct Local {
    address: SocketAddr,
}

impl Local {
    /// Creates a client for the simulated cloud at this loopback address.
    pub fn new(address: SocketAddr) -> Local {
        Local { address }
    }

    /// Reads at most `max` bytes. A read changes nothing, so it does not matter whether a failed one was sent.
    async fn get(&self, path: &str, max: usize) -> Result<Bytes, String> {
        match timeout(CALL_TIMEOUT, self.request(Method::GET, path, Bytes::new(), max)).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(CallError::Unsent(why) | CallError::Unknown(why))) => Err(why),
            Err(_) => Err(format!("{}: no answer in time", self.address)),
        }
    }

    async fn request(&self, method: Method, path: &str, body: Bytes, max: usize) -> Result<Bytes, CallError> {
        let unsent = |error: &dyn std::fmt::Display| CallError::Unsent(format!("{}: {error}", self.address));
        let unknown =
            |error: &dyn std::fmt::Display| CallError::Unknown(format!("{}: {error}", self.address));
        let stream = TcpStream::connect(self.address)
            .await
            .map_err(|error| unsent(&error))?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| unsent(&error))?;
        tokio::spawn(connection);
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, self.address.to_string())
            .body(Full::new(body))
            .map_err(|error| unsent(&error))?;
        let answer = sender
            .send_request(request)
            .await
            .map_err(|error| unknown(&error))?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), max).collect().await;
        let body = body.map_err(|error| unknown(&error))?.to_bytes();
        match status {
            StatusCode::OK => Ok(body),
            status => Err(CallError::Unknown(format!("{}: status {status}", self.address))),
        }
    }
}

#[tonic::async_trait]
impl Cloud for Local {
    async fn call(&self, call: &CloudCall) -> CloudOutcome {
        let body = match serde_json::to_vec(call) {
            Ok(body) => body.into(),
            Err(error) => {
                return CloudOutcome::Refused {
                    why: format!("the call cannot be written: {error}"),
                };
            }
        };
        let asked = self.request(Method::POST, "/call", body, ANSWER_BYTES_MAX);
        match timeout(CALL_TIMEOUT, asked).await {
            Ok(Ok(answer)) => serde_json::from_slice(&answer).unwrap_or_else(|error| {
                tracing::warn!(%error, "the cloud's answer is not valid");
                CloudOutcome::Failed {
                    why: error.to_string(),
                }
            }),
            Ok(Err(CallError::Unsent(why))) => {
                tracing::warn!(why, "the cloud was not reached");
                CloudOutcome::Retry { after: 0 }
            }
            Ok(Err(CallError::Unknown(why))) => {
                tracing::warn!(why, "the outcome of a call to the cloud is unknown");
                CloudOutcome::Failed { why }
            }
            Err(_) => CloudOutcome::Failed {
                why: "no answer in time".to_owned(),
            },
        }
    }

    async fn bill(&self) -> Result<Vec<(u64, u64)>, String> {
        let answer = self.get("/bill", ANSWER_BYTES_MAX).await?;
        serde_json::from_slice(&answer).map_err(|error| error.to_string())
    }

    async fn prices(&self, since: Time) -> Result<Vec<ReportedPrice>, String> {
        let path = format!("/prices?since={}", since.0);
        let max = usize::try_from(FILE_BYTES_MAX).unwrap_or(usize::MAX);
        let answer = self.get(&path, max).await?;
        if answer.is_empty() {
            return Ok(Vec::new());
        }
        match parse("prices", answer.to_vec(), &ZoneNames::new(), None) {
            Ok((_, Parsed::Prices(prices))) => Ok(prices.reported),
            Ok(_) => Err("what the cloud answers has no prices".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }
}
