//! Makes a call to the cluster in one or more tries: follows the leader, waits when the server asks for it, and repeats
//! only what is safe to repeat. [`Client::call`] is the loop.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use rand::RngExt as _;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::error::{AttemptError, attempt_error};
use super::{Client, ClientError};
use crate::limits::{
    BYTES_PER_MS_MIN, CONNECT_TIMEOUT, HOPS_WITHOUT_PAUSE, PATIENCE_MAX, PAUSE_MAX, PAUSE_MIN,
    UNSEEN_BYTES_MAX,
};
use crate::route::Target;

/// Whether a request may be sent again after a try with an unknown outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Idempotent {
    /// The request is idempotent: it may be sent again.
    Yes,
    /// The request is sent again only after tries that certainly had no effect.
    No,
}

/// The time limits of a whole call, and of each try within it. A try goes on past its limit while its connection carries
/// data, and the call is not charged for that time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub call: Duration,
    /// Time limit of one try of a request that may be repeated. Other requests have only the whole call's limit.
    pub attempt: Duration,
    /// How much longer than the try's time limit the client waits for the answer.
    pub grace: Duration,
    /// A try ends after this time even if its connection is busy. Other calls may be all that keeps it so.
    pub longest: Duration,
}

/// The body of a request.
pub(super) trait Payload {
    /// Its size on the wire, roughly.
    fn bytes(&self) -> usize;

    /// The time for which it may lie in the buffers of a slow line, where the sender cannot see it move.
    fn unseen(&self) -> Duration {
        Duration::from_millis((self.bytes().min(UNSEEN_BYTES_MAX) / BYTES_PER_MS_MIN) as u64)
    }
}

impl<M: prost::Message> Payload for M {
    fn bytes(&self) -> usize {
        self.encoded_len()
    }
}

/// The retry state of one call: its deadline, its backoff and the errors so far.
struct RetryState {
    deadline: Instant,
    pauses: u32,
    /// How many redirects to the leader the call has followed since its last backoff pause.
    hops: u32,
    /// Addresses that could not be reached when last tried, with the error.
    unreached: BTreeMap<String, String>,
    /// How often each address has stayed silent until a time limit.
    silences: BTreeMap<String, u32>,
    last: Option<ClientError>,
}

impl Client {
    /// Repeats the request until it succeeds, an error makes another try useless or unsafe, or the call's time limit
    /// has passed. `make` builds the request from the try's time limit in µs, and `send` sends it.
    pub(super) async fn call<Q: Payload, A, Sent>(
        &self,
        idempotent: Idempotent,
        limits: Limits,
        make: impl Fn(u64) -> Q,
        send: impl Fn(Channel, Request<Q>) -> Sent,
    ) -> Result<A, ClientError>
    where
        Sent: Future<Output = Result<Response<A>, Status>>,
    {
        let deadline = Instant::now() + limits.call;
        let mut state = RetryState {
            deadline,
            pauses: 0,
            hops: 0,
            unreached: BTreeMap::new(),
            silences: BTreeMap::new(),
            last: None,
        };
        loop {
            let left = state.deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(state.give_up(limits.call));
            }
            let target = self.route.target();
            let address = &target.address;
            let (patience, begun) = (state.patience(address), Instant::now());
            let connection = match self.route.connection(address, left, patience).await {
                Ok(connection) => connection,
                Err(why) => {
                    if begun.elapsed() >= CONNECT_TIMEOUT {
                        state.note_silence(address);
                    }
                    tracing::debug!(%address, %why, "not reached");
                    state.unreached.insert(address.clone(), why);
                    self.after_no_connection(&mut state, address).await;
                    continue;
                }
            };
            state.unreached.remove(address);
            let limit = if idempotent == Idempotent::Yes {
                left.min(limits.attempt * patience)
            } else {
                left
            };
            let request = self.request_to(&target, make(as_us(limit)));
            let (silence, begun) = (limit + limits.grace + request.get_ref().unseen(), Instant::now());
            let sent = tokio::time::timeout(limits.longest.max(silence), send(connection.channel, request));
            let answer = connection
                .progress
                .watch(silence, sent)
                .await
                .ok()
                .and_then(Result::ok);
            state.deadline += begun.elapsed().saturating_sub(limit + limits.grace);
            match answer.inspect(|answer| self.learn(&target, answer)) {
                Some(Ok(answer)) => {
                    self.record_freshness(answer.metadata());
                    return Ok(answer.into_inner());
                }
                Some(Err(status)) => {
                    self.after_refusal(idempotent, &mut state, &target, &status)
                        .await?
                }
                None => self.after_timeout(idempotent, &mut state, address, limit).await?,
            }
        }
    }

    /// Chooses the next server after `address` could not be reached, and waits until the next try is due.
    async fn after_no_connection(&self, state: &mut RetryState, address: &str) {
        if self.route.relay_to(address) {
            return;
        }
        self.route.rotate_from(address);
        let configured = self.servers();
        if configured.last().is_some_and(|last| last == address)
            && configured.iter().all(|one| state.unreached.contains_key(one))
        {
            self.route.try_other_member();
        }
        state.pause(Duration::ZERO).await;
    }

    /// Handles a refused try: waits until the next one is due, or returns the error that ends the call.
    async fn after_refusal(
        &self,
        idempotent: Idempotent,
        state: &mut RetryState,
        target: &Target,
        status: &Status,
    ) -> Result<(), ClientError> {
        let address = target.address.as_str();
        tracing::debug!(%address, code = %status.code(), message = status.message(), "refused");
        if status.code() == tonic::Code::Unauthenticated {
            // The credentials may have been renewed: the next call opens a new connection with the newest ones.
            self.route.drop_channel(address);
        }
        match attempt_error(status) {
            AttemptError::Final(error) => return Err(error),
            AttemptError::NotLeader { leader, message } => {
                state.last = Some(ClientError::NoLeader {
                    message: format!("{address}: {message}"),
                });
                let may_follow = state.hops < HOPS_WITHOUT_PAUSE;
                if leader.is_some_and(|leader| may_follow && self.route.follow(target, leader)) {
                    state.hops += 1;
                    return Ok(());
                }
                self.route.rotate_from(address);
                state.pause(Duration::ZERO).await;
            }
            AttemptError::Overloaded { retry_after, message } => {
                let error = ClientError::Overloaded { message, retry_after };
                if Instant::now() + retry_after >= state.deadline {
                    return Err(error);
                }
                state.last = Some(error);
                state.pause(retry_after).await;
            }
            AttemptError::Unknown { message } => {
                self.route.drop_channel(address);
                let error = ClientError::Unknown {
                    message: format!("{address}: {message}"),
                };
                if idempotent == Idempotent::No {
                    return Err(error);
                }
                state.last = Some(error);
                self.route.rotate_from(address);
                state.pause(Duration::ZERO).await;
            }
            AttemptError::Timeout { message } => {
                let error = ClientError::Timeout {
                    message: format!("{address}: {message}"),
                };
                if idempotent == Idempotent::No {
                    return Err(error);
                }
                state.last = Some(error);
                state.pause(Duration::ZERO).await;
            }
        }
        Ok(())
    }

    async fn after_timeout(
        &self,
        idempotent: Idempotent,
        state: &mut RetryState,
        address: &str,
        limit: Duration,
    ) -> Result<(), ClientError> {
        tracing::debug!(%address, limit = limit.as_secs_f64(), "no answer");
        state.note_silence(address);
        self.route.drop_channel(address);
        self.route.rotate_from(address);
        let error = ClientError::Timeout {
            message: format!("{address} said nothing for {limit:.1?}"),
        };
        if idempotent == Idempotent::No {
            return Err(error);
        }
        state.last = Some(error);
        Ok(())
    }
}

impl RetryState {
    fn note_silence(&mut self, address: &str) {
        *self.silences.entry(address.to_owned()).or_default() += 1;
    }

    /// The factor for the time limits of the next try at `address`. It doubles after every second silence there: one
    /// may be a dead server behind a load balancer, but more suggest a slow line.
    fn patience(&self, address: &str) -> u32 {
        let silences = self.silences.get(address).copied().unwrap_or(0);
        2u32.saturating_pow(silences / 2).min(PATIENCE_MAX)
    }

    /// Sleeps before the next try for the backoff or the duration `wanted`, whichever is longer, but not past the
    /// call's deadline. The backoff grows with each pause up to [`PAUSE_MAX`]. It has jitter, so that clients do not
    /// all retry at the same time.
    async fn pause(&mut self, wanted: Duration) {
        let doubled = PAUSE_MIN.saturating_mul(1 << self.pauses.min(8)).min(PAUSE_MAX);
        let jittered = doubled.mul_f64(rand::rng().random_range(0.5..1.0));
        self.pauses += 1;
        self.hops = 0;
        let until = (Instant::now() + wanted.max(jittered)).min(self.deadline);
        tokio::time::sleep_until(until).await;
    }

    fn give_up(self, limit: Duration) -> ClientError {
        let unreached: Vec<String> = self
            .unreached
            .iter()
            .map(|(address, why)| format!("{address} ({why})"))
            .collect();
        match self.last {
            // Some tries reached a server: report its answer first, then the addresses that were unreachable.
            Some(ClientError::NoLeader { message }) if !unreached.is_empty() => ClientError::NoLeader {
                message: format!("{message}; not reached: {}", unreached.join(", ")),
            },
            Some(ClientError::Unknown { message }) if !unreached.is_empty() => ClientError::Unknown {
                message: format!("{message}; then not reached: {}", unreached.join(", ")),
            },
            Some(error) => error,
            None if unreached.is_empty() => ClientError::Timeout {
                message: format!("the limit was {limit:?}"),
            },
            None => ClientError::Unreachable {
                message: format!(
                    "{}; is the cluster running, and are these its addresses (--server, REBOUND_SERVERS)?",
                    unreached.join(", ")
                ),
            },
        }
    }
}

/// The duration in microseconds, the protocol's unit of time.
pub(super) fn as_us(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
