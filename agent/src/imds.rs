//! Client of EC2's instance metadata service (IMDS): the machine's signed identity, and notices that it will be taken
//! back. [`watch`] reports the notices.
//!
//! Only IMDSv2 is used: a PUT returns a token that each request must carry
//! (<https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/instancedata-data-retrieval.html>). EC2 announces an
//! interruption about two minutes before it happens, and recommends to poll every 5 seconds
//! (<https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/spot-instance-termination-notices.html>). It does not
//! guarantee that a notice arrives.

use std::time::Duration;

use rebound_proto::v1;
use reqwest::{Client, Method, StatusCode, Url, redirect};
use serde::Deserialize;
use thiserror::Error;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

/// Address of EC2's metadata service.
pub const ENDPOINT: &str = "http://169.254.169.254/";
/// How often to ask whether the machine will be taken back.
pub const WATCH_EVERY: Duration = Duration::from_secs(1);
/// Time limit of a request to the metadata service.
pub const TIMEOUT: Duration = Duration::from_secs(2);
/// Requested lifetime of an access token for the metadata service; EC2 allows up to six hours.
pub const TOKEN_FOR: Duration = Duration::from_secs(3_600);
/// Longest answer accepted from the metadata service, in bytes.
pub const ANSWER_BYTES_MAX: usize = 4_096;

const TOKEN_TTL: &str = "X-aws-ec2-metadata-token-ttl-seconds";
const TOKEN: &str = "X-aws-ec2-metadata-token";
const DOCUMENT: &str = "latest/dynamic/instance-identity/document";
const SIGNATURE: &str = "latest/dynamic/instance-identity/signature";
const ACTION: &str = "latest/meta-data/spot/instance-action";
const REBALANCE: &str = "latest/meta-data/events/recommendations/rebalance";

/// Why a request to the metadata service failed.
#[derive(Debug, Error)]
pub enum ImdsError {
    /// The metadata service is unreachable or did not answer in time.
    #[error("{path}: {error}")]
    Unreachable {
        /// The path that was requested from the service.
        path: String,
        /// The HTTP client's error.
        error: String,
    },
    /// The service's answer is invalid.
    #[error("{path}: {why}")]
    BadResponse {
        /// The path that was requested from the service.
        path: String,
        /// What is wrong with the service's answer.
        why: String,
    },
}

/// A notice from EC2 that the machine will or may be taken back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The cloud will stop, hibernate or terminate the machine.
    Ends {
        /// When the machine ends, in µs since 1970.
        at_us: u64,
    },
    /// A rebalance recommendation: the machine is more likely than others to be taken back.
    Rebalance,
}

/// A client of EC2's metadata service.
pub struct Imds {
    client: Client,
    base: Url,
    token: Option<(String, Instant)>,
}

#[derive(Deserialize)]
struct Action {
    action: String,
    time: String,
}

impl Imds {
    /// A client for the service at `base`, which must end with `/`.
    ///
    /// # Errors
    ///
    /// If the HTTP client cannot be set up.
    pub fn new(base: Url) -> Result<Imds, ImdsError> {
        rebound_tls::install_crypto_provider();
        let client = Client::builder()
            .no_proxy()
            // The service speaks no TLS, so the system need not have any certificates.
            .tls_certs_only([])
            .redirect(redirect::Policy::none())
            .timeout(TIMEOUT)
            .build();
        let client = client.map_err(|error| ImdsError::Unreachable {
            path: base.to_string(),
            error: error.to_string(),
        })?;
        Ok(Imds {
            client,
            base,
            token: None,
        })
    }

    /// The service's answer for a path; none if it has nothing there.
    ///
    /// # Errors
    ///
    /// If the service does not answer, or its answer is invalid.
    pub async fn get(&mut self, path: &str) -> Result<Option<String>, ImdsError> {
        // If a restarted service has forgotten the token, ask once more with a new one.
        for fresh in [false, true] {
            let token = self.token(fresh).await?;
            let (status, body) = self.request(Method::GET, path, (TOKEN, &token)).await?;
            match status {
                StatusCode::OK => return Ok(Some(body)),
                StatusCode::NOT_FOUND => return Ok(None),
                StatusCode::UNAUTHORIZED if !fresh => {}
                other => return Err(bad_response(path, format!("status {other}"))),
            }
        }
        Err(bad_response(path, "it rejects the token".to_owned()))
    }

    /// EC2's current notice about this machine, if any.
    ///
    /// # Errors
    ///
    /// As [`Imds::get`].
    pub async fn notice(&mut self) -> Result<Option<Notice>, ImdsError> {
        if let Some(body) = self.get(ACTION).await? {
            return parse_action(&body)
                .map(Some)
                .map_err(|why| bad_response(ACTION, why));
        }
        let rebalance = self.get(REBALANCE).await?;
        Ok(rebalance.map(|_| Notice::Rebalance))
    }

    /// The machine's identity document with EC2's signature; none if the service lacks either.
    ///
    /// # Errors
    ///
    /// As [`Imds::get`].
    pub async fn identity(&mut self) -> Result<Option<v1::Identity>, ImdsError> {
        let document = self.get(DOCUMENT).await?;
        let signature = self.get(SIGNATURE).await?;
        let both = document.zip(signature);
        Ok(both.map(|(document, signature)| v1::Identity { document, signature }))
    }

    async fn token(&mut self, fresh: bool) -> Result<String, ImdsError> {
        if let Some((token, until)) = &self.token
            && !fresh
            && Instant::now() < *until
        {
            return Ok(token.clone());
        }
        let path = "latest/api/token";
        let ttl = TOKEN_FOR.as_secs().to_string();
        let (status, token) = self.request(Method::PUT, path, (TOKEN_TTL, &ttl)).await?;
        if status != StatusCode::OK || token.is_empty() {
            return Err(bad_response(path, format!("status {status}")));
        }
        // Renew the token well before it expires.
        self.token = Some((token.clone(), Instant::now() + TOKEN_FOR / 2));
        Ok(token)
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        header: (&str, &str),
    ) -> Result<(StatusCode, String), ImdsError> {
        let unreachable = |error: reqwest::Error| ImdsError::Unreachable {
            path: path.to_owned(),
            error: error.without_url().to_string(),
        };
        let url = self
            .base
            .join(path)
            .map_err(|error| bad_response(path, error.to_string()))?;
        let request = self.client.request(method, url).header(header.0, header.1);
        let mut answer = request.send().await.map_err(unreachable)?;
        let status = answer.status();
        let mut body = Vec::new();
        while let Some(piece) = answer.chunk().await.map_err(unreachable)? {
            body.extend_from_slice(&piece);
            if body.len() > ANSWER_BYTES_MAX {
                return Err(bad_response(path, format!("more than {ANSWER_BYTES_MAX} bytes")));
            }
        }
        let body = String::from_utf8(body).map_err(|_| bad_response(path, "no text".to_owned()))?;
        Ok((status, body))
    }
}

fn bad_response(path: &str, why: String) -> ImdsError {
    ImdsError::BadResponse {
        path: path.to_owned(),
        why,
    }
}

/// Parses the body of EC2's interruption notice (`instance-action`). Stop, hibernate and terminate are treated alike:
/// after each of them the machine can no longer work.
fn parse_action(body: &str) -> Result<Notice, String> {
    let action: Action = serde_json::from_str(body).map_err(|error| error.to_string())?;
    let at_us = parse_time(&action.time).ok_or_else(|| format!("{:?} is not a time", action.time))?;
    match action.action.as_str() {
        "terminate" | "stop" | "hibernate" => Ok(Notice::Ends { at_us }),
        other => Err(format!("{other:?} is not an action")),
    }
}

/// Parses a time as EC2 writes it, such as `2026-11-23T05:55:29Z`, into µs since 1970. Also accepts milliseconds, which
/// the simulated cloud of `rebound dev --market` writes.
fn parse_time(text: &str) -> Option<u64> {
    let (text, ms) = match text.split_once('.') {
        None => (text.to_owned(), 0),
        Some((seconds, rest)) => {
            let digits = rest.strip_suffix('Z').filter(|digits| digits.len() == 3)?;
            (format!("{seconds}Z"), digits.parse::<u16>().ok()?)
        }
    };
    let shape = text.len() == 20
        && text.bytes().enumerate().all(|(at, byte)| match at {
            4 | 7 => byte == b'-',
            10 => byte == b'T',
            13 | 16 => byte == b':',
            19 => byte == b'Z',
            _ => byte.is_ascii_digit(),
        });
    let number = |from: usize, to: usize| text.get(from..to)?.parse::<u64>().ok();
    let (year, month, day) = (number(0, 4)?, number(5, 7)?, number(8, 10)?);
    let (hour, minute, second) = (number(11, 13)?, number(14, 16)?, number(17, 19)?);
    if !shape || year < 1970 || !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    if hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    // The days-from-civil algorithm: years start in March, so that a leap day is the last day of the year.
    let (y, m) = if month > 2 {
        (year, month - 3)
    } else {
        (year - 1, month + 9)
    };
    let days = y * 365 + y / 4 - y / 100 + y / 400 + (m * 153 + 2) / 5 + day - 1;
    let days = days.checked_sub(719_468)?;
    Some((((days * 24 + hour) * 60 + minute) * 60 + second) * 1_000_000 + u64::from(ms) * 1_000)
}

/// Polls the metadata service, and sends a notice to `tell` if it differs from the last one sent. Ends when the
/// receiver is dropped.
pub async fn watch(mut imds: Imds, every: Duration, tell: mpsc::Sender<Notice>) {
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut told, mut fails) = (None, false);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = tell.closed() => return,
        }
        match imds.notice().await {
            Ok(notice) => {
                fails = false;
                if let Some(new) = notice.filter(|new| told != Some(*new)) {
                    match new {
                        Notice::Ends { at_us } => info!(at_us, "the machine will be taken back"),
                        Notice::Rebalance => {
                            info!("EC2 recommends to rebalance: the machine may be taken back, and works on")
                        }
                    }
                    told = Some(new);
                    if tell.send(new).await.is_err() {
                        return;
                    }
                }
            }
            Err(error) => {
                if !fails {
                    warn!(%error, "the machine's metadata service does not answer");
                }
                fails = true;
            }
        }
    }
}

#[cfg(test)]
mod tests;
