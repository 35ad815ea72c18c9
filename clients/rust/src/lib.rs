//! The client library of Rebound: typed calls that find the leader, retry where that is safe, and survive the loss of a
//! leader.
//!
//! Start with [`Client::connect`]. [`submit`] sends the photos of a store visit as one job, [`Client::wait_for`] waits
//! for its end, and [`Client::results`] reads what was recognised. Calls use the protocol's own messages,
//! [`rebound_proto::v1`].
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use rebound_client::{Client, Submission, file_uri, random_key, random_trace_id, submit};
//! use rebound_proto::v1::JobSpec;
//!
//! # async fn example() -> Result<(), rebound_client::ClientError> {
//! let client = Client::connect(vec!["127.0.0.1:7401".to_owned()], Duration::from_secs(10));
//! let submission = Submission {
//!     spec: JobSpec { name: "store 17".to_owned(), recogniser: "shelf-text".to_owned(), ..JobSpec::default() },
//!     photos: vec![file_uri("/photos/aisle-1.jpg".as_ref())],
//!     key: random_key().into(),
//!     trace_id: random_trace_id(),
//! };
//! let job = submit(&client, &submission).await?.job;
//! client.wait_for(job).await?;
//! let mut pages = client.all_results(job, 0);
//! while let Some(page) = pages.next().await? {
//!     for result in page {
//!         println!("photo {}: {} bytes", result.task, result.output.len());
//!     }
//! }
//! # Ok(())
//! # }
//! ```

mod access;
mod actor;
mod addresses;
mod backup;
mod call;
mod environment;
mod error;
mod files;
mod fleet;
mod insight;
mod inventory;
pub mod limits;
mod members;
mod recognisers;
mod results;
mod rolls;
mod route;
mod shelf;
mod submit;
mod token;
mod uploads;
mod uri;
mod vitals;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rebound_proto::v1::{
    AcceptClockReply, AcceptClockRequest, AppendReply, AppendRequest, CancelRequest, ChangeSettingsRequest,
    CloseRequest, DrainWorkerReply, DrainWorkerRequest, Environment, EnvironmentsRequest, FinalizeReply,
    FinalizeRequest, GetRequest, Job, JobReply, ListReply, ListRequest, MembersReply, MembersRequest,
    OpenReply, OpenRequest, PingReply, PingRequest, ResumeWorkerReply, ResumeWorkerRequest,
    SetEnvironmentRequest, Setting, SettingChange, SettingsRequest, StatusReply, StatusRequest, TaskReply,
    TaskRequest, TransferLeaderReply, TransferLeaderRequest, WatchRequest, Worker, WorkerLogReply,
    WorkerLogRequest, WorkersReply, WorkersRequest, jobs_client::JobsClient, operator_client::OperatorClient,
};
use rebound_proto::{ACTOR_KEY, AGE_KEY, ENVIRONMENT_KEY, INDEX_KEY, STALE_KEY};
use rebound_proto::{CLIENT_PROTOCOL, PROTOCOL_KEY};
use tonic::Request;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::transport::Channel;

use addresses::Observer;
use call::{Idempotent, Limits, as_us};
pub use environment::EnvironmentName;
pub use error::ClientError;
use error::{AttemptError, attempt_error};
pub use files::file_digest;
use limits::{ANSWER_BYTES_MAX, ATTEMPT_TIMEOUT, STATUS_TIMEOUT, TRY_TIME_MAX};
pub use rebound_tls::{
    Credentials, EnrolError, Invitation, InvitationError, Live, Security, WorkerClaims, enrol, renew,
    write_private,
};
pub use results::Results;
pub use route::Addresses;
use route::Route;
pub use submit::{Submission, Submitted, random_key, random_trace_id, submit, submit_with};
pub use token::Token;
pub use uri::file_uri;

/// The earlier name of [`Submission`].
#[deprecated(note = "use `Submission`")]
pub type Order = Submission;

/// The earlier name of [`Freshness`].
#[deprecated(note = "use `Freshness`")]
pub type Seen = Freshness;

/// How much longer the client waits for an answer after the timeout that it gave the server has passed.
const ANSWER_GRACE: Duration = Duration::from_millis(250);
/// Like [`ANSWER_GRACE`], for calls that the server holds open until something changes.
const WATCH_GRACE: Duration = Duration::from_secs(2);

/// A client of one cluster. Clones share connections and the known leader; calls may run concurrently.
#[derive(Clone, Debug)]
pub struct Client {
    route: Arc<Route>,
    actor: MetadataValue<Ascii>,
    /// The token that authenticates the client if it has no certificate.
    token: Option<Token>,
    /// The environment of the client's calls. `None` means the environment of the client's credentials, or else the
    /// cluster's default environment.
    environment: Option<EnvironmentName>,
    timeout: Duration,
    /// How up to date the answer to the last read was. `None` unless the client accepts stale reads, which any server
    /// may answer.
    stale: Option<Arc<Mutex<Freshness>>>,
    observer: Option<Observer>,
}

/// How up to date the answer to a stale read is. The server that answers such a read may lag behind the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Freshness {
    /// Log index of the last entry that the answer reflects. It is 0 for callers that are restricted to one
    /// environment.
    pub index: u64,
    /// Time since a leader confirmed that the answering server was up to date; `None`: not known.
    pub age: Option<Duration>,
}

impl Client {
    /// A client of the cluster with these `host:port` addresses, without TLS. It connects at the first call. `timeout`
    /// limits most calls, including their retries. A request or answer that is still moving may take longer.
    pub fn connect(servers: Vec<String>, timeout: Duration) -> Self {
        Self::secure(servers, timeout, Security::Plain, None)
    }

    /// Like [`Self::connect`], with or without TLS, as `security` says. `token` is for clients that have no
    /// certificate: with TLS, it is sent with each call.
    pub fn secure(servers: Vec<String>, timeout: Duration, security: Security, token: Option<Token>) -> Self {
        Self {
            route: Arc::new(Route::new(servers, security)),
            token,
            actor: actor::actor(),
            environment: None,
            timeout,
            stale: None,
            observer: None,
        }
    }

    /// The same client in another environment.
    ///
    /// # Errors
    ///
    /// [`ClientError::Rejected`] if no environment can have this name: see [`EnvironmentName::new`].
    pub fn in_environment(&self, name: &str) -> Result<Self, ClientError> {
        Ok(self.clone().within(Some(EnvironmentName::new(name)?)))
    }

    /// This client in another environment. `None` means the environment of the client's credentials, or else the
    /// cluster's default environment.
    pub fn within(self, environment: Option<EnvironmentName>) -> Self {
        Self { environment, ..self }
    }

    /// The same client with stale reads: any server answers most reads itself, from the log entries that it has
    /// applied.
    pub fn stale(&self) -> Self {
        Self {
            stale: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// How up to date the answer to the last read was. Before the first read, its log index is 0. `None` unless this is
    /// a [`Self::stale`] client.
    pub fn seen(&self) -> Option<Freshness> {
        let seen = self.stale.as_ref()?;
        Some(*seen.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn record_freshness(&self, metadata: &MetadataMap) {
        let number = |key: &str| metadata.get(key)?.to_str().ok()?.parse().ok();
        if let Some(seen) = &self.stale
            && let Some(index) = number(INDEX_KEY)
        {
            let age = number(AGE_KEY).map(Duration::from_micros);
            *seen.lock().unwrap_or_else(PoisonError::into_inner) = Freshness { index, age };
        }
    }

    /// The addresses with which this client was created.
    pub fn servers(&self) -> &[String] {
        self.route.servers()
    }

    /// Opens a job. After an unknown outcome, the call is retried only if the request has an idempotency key.
    pub async fn open(&self, request: OpenRequest) -> Result<OpenReply, ClientError> {
        let repeat = if request.idempotency_key.is_empty() {
            Idempotent::No
        } else {
            Idempotent::Yes
        };
        self.call(
            repeat,
            self.limits(),
            |timeout_us| OpenRequest {
                timeout_us,
                ..request.clone()
            },
            |c, r| async { jobs(c).open(r).await },
        )
        .await
    }

    /// Adds photos to an open job. `request.offset` makes the call safe to repeat.
    pub async fn append(&self, request: AppendRequest) -> Result<AppendReply, ClientError> {
        self.call(
            Idempotent::Yes,
            self.limits(),
            |timeout_us| AppendRequest {
                timeout_us,
                ..request.clone()
            },
            |c, r| async { jobs(c).append(r).await },
        )
        .await
    }

    /// Closes a job: it has `total` photos and accepts no more.
    pub async fn close(&self, job: u64, total: u64) -> Result<Job, ClientError> {
        let make = |timeout_us| CloseRequest {
            timeout_us,
            job,
            total,
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            jobs(c).close(r).await
        })
        .await
        .and_then(the_job)
    }

    /// Cancels a job; results that are not recorded yet are lost.
    pub async fn cancel(&self, job: u64) -> Result<Job, ClientError> {
        let make = |timeout_us| CancelRequest { timeout_us, job };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            jobs(c).cancel(r).await
        })
        .await
        .and_then(the_job)
    }

    /// A job in its current state.
    pub async fn get(&self, job: u64) -> Result<Job, ClientError> {
        let make = |timeout_us| GetRequest { timeout_us, job };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            jobs(c).get(r).await
        })
        .await
        .and_then(the_job)
    }

    /// Returns the job as soon as it has a change newer than the log index `seen`. If nothing changes for about the
    /// duration `poll`, returns the job unchanged.
    pub async fn watch(&self, job: u64, seen: u64, poll: Duration) -> Result<Job, ClientError> {
        let make = |limit_us: u64| WatchRequest {
            timeout_us: limit_us.min(as_us(poll)),
            job,
            seen,
        };
        let limits = Limits {
            call: self.timeout + poll,
            attempt: poll,
            grace: WATCH_GRACE,
            ..self.limits()
        };
        self.call(Idempotent::Yes, limits, make, |c, r| async {
            jobs(c).watch(r).await
        })
        .await
        .and_then(the_job)
    }

    /// A page of jobs, newest first, with ids below `before` (0: start with the newest).
    pub async fn list(&self, before: u64, limit: u32) -> Result<ListReply, ClientError> {
        let request = ListRequest {
            before,
            limit,
            ..ListRequest::default()
        };
        self.find(&request).await
    }

    /// A page of the jobs that match the request's filters. A server of an earlier version ignores the filters and may
    /// return other jobs, so check each.
    pub async fn find(&self, request: &ListRequest) -> Result<ListReply, ClientError> {
        let make = |timeout_us| ListRequest {
            timeout_us,
            ..request.clone()
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            jobs(c).list(r).await
        })
        .await
    }

    /// One task of a job.
    pub async fn task(&self, job: u64, task: u64) -> Result<TaskReply, ClientError> {
        self.read_task(job, task, false).await
    }

    /// Like [`Client::task`], with what the recogniser printed during each attempt.
    pub async fn task_with_logs(&self, job: u64, task: u64) -> Result<TaskReply, ClientError> {
        self.read_task(job, task, true).await
    }

    async fn read_task(&self, job: u64, task: u64, with_logs: bool) -> Result<TaskReply, ClientError> {
        let make = |timeout_us| TaskRequest {
            timeout_us,
            job,
            task,
            with_logs,
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            jobs(c).task(r).await
        })
        .await
    }

    /// Connected workers, and the last 1 000 that left or were lost.
    pub async fn workers(&self) -> Result<Vec<Worker>, ClientError> {
        Ok(self.workers_reply().await?.workers)
    }

    /// Like [`Client::workers`]; the answer also says whether the caller may see all workers.
    pub async fn workers_reply(&self) -> Result<WorkersReply, ClientError> {
        let make = |timeout_us| WorkersRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).workers(r).await
        })
        .await
    }

    /// Drains a worker: it accepts nothing new, finishes what it runs, and ends. Pass its id, or 0 and its name.
    pub async fn drain(&self, worker: u64, name: &str) -> Result<DrainWorkerReply, ClientError> {
        let make = |timeout_us| DrainWorkerRequest {
            timeout_us,
            worker,
            name: name.to_string(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).drain_worker(r).await
        })
        .await
    }

    /// Cancels a worker's drain. Pass the worker's id, or 0 and its name. Refused if the worker has ended or is ending
    /// for another reason. Also refused if the cluster bought the worker's machine, because draining such a machine
    /// starts its release.
    pub async fn resume(&self, worker: u64, name: &str) -> Result<ResumeWorkerReply, ClientError> {
        let make = |timeout_us| ResumeWorkerRequest {
            timeout_us,
            worker,
            name: name.to_string(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).resume_worker(r).await
        })
        .await
    }

    /// The last lines of a worker's log. Pass the worker's id or name.
    pub async fn worker_log(&self, worker: &str) -> Result<WorkerLogReply, ClientError> {
        let make = |timeout_us| WorkerLogRequest {
            timeout_us,
            worker: worker.to_owned(),
        };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).worker_log(r).await
        })
        .await
    }

    /// Increments a counter through the log, to prove that the cluster accepts writes. Not retried if the outcome is
    /// unknown.
    pub async fn ping(&self) -> Result<PingReply, ClientError> {
        let make = |timeout_us| PingRequest { timeout_us };
        self.call(Idempotent::No, self.limits(), make, |c, r| async {
            operator(c).ping(r).await
        })
        .await
    }

    /// Sets the cluster's clock forward to the leader's wall clock in one step; it never sets the clock back. Without
    /// this call, a running cluster ignores a wall clock that differs from the cluster's clock by more than ten
    /// minutes. Not retried if the outcome is unknown.
    pub async fn accept_clock(&self) -> Result<AcceptClockReply, ClientError> {
        let make = |timeout_us| AcceptClockRequest { timeout_us };
        self.call(Idempotent::No, self.limits(), make, |c, r| async {
            operator(c).accept_clock(r).await
        })
        .await
    }

    /// The cluster's settings: limits that are the same on all servers, such as the lease.
    pub async fn settings(&self) -> Result<Vec<Setting>, ClientError> {
        let make = |timeout_us| SettingsRequest { timeout_us };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).settings(r).await
        });
        Ok(reply.await?.settings)
    }

    /// Makes all these changes or none; returns all settings.
    pub async fn change_settings(&self, changes: Vec<SettingChange>) -> Result<Vec<Setting>, ClientError> {
        let make = |timeout_us| ChangeSettingsRequest {
            timeout_us,
            changes: changes.clone(),
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).change_settings(r).await
        });
        Ok(reply.await?.settings)
    }

    /// Usage and limits of the environments that the caller may see: all of them, or only its own.
    pub async fn environments(&self) -> Result<Vec<Environment>, ClientError> {
        let make = |timeout_us| EnvironmentsRequest { timeout_us };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).environments(r).await
        });
        Ok(reply.await?.environments)
    }

    /// Changes an environment's weight and limits, or creates the environment with them. Returns all environments.
    pub async fn set_environment(
        &self,
        change: SetEnvironmentRequest,
    ) -> Result<Vec<Environment>, ClientError> {
        let make = |timeout_us| SetEnvironmentRequest {
            timeout_us,
            ..change.clone()
        };
        let reply = self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).set_environment(r).await
        });
        Ok(reply.await?.environments)
    }

    /// The servers of the cluster, as the leader sees them.
    pub async fn members(&self) -> Result<MembersReply, ClientError> {
        let make = |timeout_us| MembersRequest { timeout_us };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).members(r).await
        })
        .await
    }

    /// Makes the server `to` the leader. If `to` is 0, the cluster chooses the server, and the call is not retried when
    /// its outcome is unknown: a second transfer could move leadership on to a third server.
    pub async fn transfer_leader(&self, to: u64) -> Result<TransferLeaderReply, ClientError> {
        let repeat = if to == 0 { Idempotent::No } else { Idempotent::Yes };
        let make = |timeout_us| TransferLeaderRequest { timeout_us, to };
        self.call(repeat, self.limits(), make, |c, r| async {
            operator(c).transfer_leader(r).await
        })
        .await
    }

    /// Raises the cluster's version to `version`; 0 means the newest version that any server supports. Refused unless
    /// all servers are up and support that version. Safe to repeat.
    pub async fn finalize(&self, version: u32) -> Result<FinalizeReply, ClientError> {
        let make = |timeout_us| FinalizeRequest { timeout_us, version };
        self.call(Idempotent::Yes, self.limits(), make, |c, r| async {
            operator(c).finalize(r).await
        })
        .await
    }

    /// Status of the server at `address`. One try, at most [`STATUS_TIMEOUT`].
    pub async fn status_of(&self, address: &str) -> Result<StatusReply, ClientError> {
        let limit = self.timeout.min(STATUS_TIMEOUT);
        self.at(address, limit, StatusRequest {}, |c, r| async {
            operator(c).status(r).await
        })
        .await
    }

    /// The settings and the last log lines of the server at `address`. One try.
    pub async fn diagnosis_of(&self, address: &str) -> Result<rebound_proto::v1::DiagnoseReply, ClientError> {
        let request = rebound_proto::v1::DiagnoseRequest {};
        self.at(address, self.timeout, request, |c, r| async {
            operator(c).diagnose(r).await
        })
        .await
    }

    /// Like [`Self::ping`], but asks only the server at `address`. Makes one try with the timeout `limit`, and does not
    /// follow a redirect to the leader.
    pub async fn ping_at(&self, address: &str, limit: Duration) -> Result<PingReply, ClientError> {
        let request = PingRequest {
            timeout_us: as_us(limit),
        };
        self.at(address, limit, request, |c, r| async {
            operator(c).ping(r).await
        })
        .await
    }

    fn limits(&self) -> Limits {
        Limits {
            call: self.timeout,
            attempt: ATTEMPT_TIMEOUT,
            grace: ANSWER_GRACE,
            longest: TRY_TIME_MAX,
        }
    }

    fn request<Q>(&self, body: Q) -> Request<Q> {
        let mut request = Request::new(body);
        let metadata = request.metadata_mut();
        metadata.insert(ACTOR_KEY, self.actor.clone());
        metadata.insert(PROTOCOL_KEY, MetadataValue::from(CLIENT_PROTOCOL));
        if self.stale.is_some() {
            metadata.insert(STALE_KEY, MetadataValue::from_static("1"));
        }
        // Send the token only over TLS: whoever reads an unencrypted connection could use it too.
        if let (Some(token), Security::Tls(_)) = (&self.token, self.route.security()) {
            metadata.insert("authorization", token.header());
        }
        if let Some(environment) = &self.environment {
            metadata.insert(ENVIRONMENT_KEY, environment.header());
        }
        request
    }
}

fn one_try(address: &str, status: &tonic::Status) -> ClientError {
    match attempt_error(status) {
        AttemptError::Final(error) => error,
        // The asked server could not pass the call on.
        AttemptError::NotLeader { message, .. } if status.code() == tonic::Code::Unavailable => {
            ClientError::Unreachable {
                message: format!("{address} ({message})"),
            }
        }
        AttemptError::NotLeader { message, .. } => ClientError::NoLeader {
            message: format!("{address}: {message}"),
        },
        AttemptError::Overloaded { retry_after, message } => ClientError::Overloaded { message, retry_after },
        AttemptError::Unknown { message } => ClientError::Unknown {
            message: format!("{address}: {message}"),
        },
        AttemptError::Timeout { message } => ClientError::Timeout {
            message: format!("{address}: {message}"),
        },
    }
}

fn jobs(channel: Channel) -> JobsClient<Channel> {
    JobsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn operator(channel: Channel) -> OperatorClient<Channel> {
    OperatorClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn the_job(reply: JobReply) -> Result<Job, ClientError> {
    reply.job.ok_or_else(|| ClientError::Internal {
        message: "an answer without its job".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_environment_that_cannot_exist_is_refused() {
        let client = Client::connect(vec!["127.0.0.1:1".into()], Duration::from_secs(1));
        let named = client.in_environment("shops-2").expect("a name");
        assert_eq!(
            named.environment.map(|name| name.header()),
            Some(MetadataValue::from_static("shops-2"))
        );
        for name in ["läden", "two\nlines"] {
            let refused = client.in_environment(name).map(|_| ());
            assert!(
                matches!(&refused, Err(ClientError::Rejected { field, .. }) if field == "environment"),
                "{name:?}: {refused:?}"
            );
        }
    }
}
