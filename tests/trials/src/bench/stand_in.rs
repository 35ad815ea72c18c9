//! Stand-ins for agents, so that a small machine can give a leader thousands. Each has its own certificate and
//! connection, and tells the leader what an agent with one slot would. It has no spool, and follows no new leader. Start
//! with [`run`].

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;
use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body as ToServer;
use rebound_proto::v1::agents_client::AgentsClient;
use rebound_proto::v1::server_message::Body as ToAgent;
use rebound_tls::{Invitation, Live, Security, WorkerClaims, enrol};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::Endpoint;

use super::QUIET_WITHIN;

/// The leader's time to answer, as a stand-in reports it, in µs.
const ANSWER_US: u64 = 10_000;
const OUTPUT: &[u8] = &[b'0'; 64];

/// Why a stand-in has ended.
pub type Ended = Box<dyn Error + Send + Sync>;

/// A job, a fence and a task.
type Attempt = (u64, u64, u64);

/// Joins the first server of the invitation, and reads photos of `photo_us` µs on average until the stream breaks.
pub async fn run(invitation: Arc<Invitation>, name: String, photo_us: u64) -> Result<(), Ended> {
    let claims = WorkerClaims {
        machine: name.clone(),
        identity: None,
    };
    let enrolled = enrol(&invitation, claims, QUIET_WITHIN).await?;
    let security = Security::Tls(Arc::new(Live::new(enrolled.credentials)?));
    let endpoint = Endpoint::from_shared(format!("http://{}", invitation.servers[0]))?.tcp_nodelay(true);
    let mut client = AgentsClient::new(rebound_tls::connect(&endpoint, &security, None).await?);
    let (sender, outgoing) = mpsc::unbounded_channel();
    let send = |body| {
        sender
            .send(v1::AgentMessage { body: Some(body) })
            .map_err(|_| "the stream is closed")
    };
    send(ToServer::Hello(hello(name)))?;
    let mut incoming = client
        .session(UnboundedReceiverStream::new(outgoing))
        .await?
        .into_inner();
    let Some(ToAgent::Welcome(welcome)) = incoming.message().await?.and_then(|message| message.body) else {
        return Err("the leader has sent no welcome".into());
    };
    let mut heartbeats = interval(Duration::from_micros(welcome.heartbeat_us));
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut slot = Slot {
        photo_us,
        ..Slot::default()
    };
    loop {
        let ends = slot.fill();
        tokio::select! {
            message = incoming.message() => {
                if let Some(ToAgent::Desired(desired)) = message?.ok_or("the stream has ended")?.body {
                    slot.desired = desired;
                }
            }
            _ = heartbeats.tick() => send(ToServer::Heartbeat(slot.heartbeat()))?,
            () = sleep_until(ends.unwrap_or_else(Instant::now)), if ends.is_some() => {
                send(ToServer::Results(slot.finish()))?;
            }
        }
    }
}

fn hello(name: String) -> v1::Hello {
    v1::Hello {
        protocol: 1,
        name,
        boot_nonce: 1,
        slots: 1,
        resources: Some(v1::Resources {
            milli_cpu: 2_000,
            memory_mib: 4_000,
            gpus: 0,
        }),
        recognisers: vec![v1::RecogniserRef {
            name: "noop".into(),
            ..Default::default()
        }],
        version: "stand-in".into(),
        ..Default::default()
    }
}

/// A stand-in's only slot, and the photos that wait for it.
#[derive(Default)]
struct Slot {
    photo_us: u64,
    desired: v1::Desired,
    begun: BTreeSet<Attempt>,
    /// The photo in the slot, and when it ends.
    running: Option<(Attempt, Instant)>,
}

impl Slot {
    /// The first task of a run that has not begun.
    fn next_of(&self, run: &v1::Run) -> Option<u64> {
        (run.first..run.first + u64::from(run.count))
            .find(|task| !self.begun.contains(&(run.job, run.given, *task)))
    }

    /// Begins a photo if the slot is free. Returns when the slot's photo ends.
    fn fill(&mut self) -> Option<Instant> {
        if self.running.is_none() {
            let mut runs = self.desired.runs.iter();
            let attempt = runs.find_map(|run| Some((run.job, run.given, self.next_of(run)?)))?;
            let us = rand::rng().random_range(self.photo_us / 2..=self.photo_us * 3 / 2);
            self.begun.insert(attempt);
            self.running = Some((attempt, Instant::now() + Duration::from_micros(us)));
        }
        self.running.map(|(_, ends)| ends)
    }

    fn finish(&mut self) -> v1::Results {
        let run = self.running.take().map(|((job, given, first), _)| v1::ResultRun {
            job,
            first,
            given,
            count: 1,
            outputs: OUTPUT.into(),
            output_bytes: vec![OUTPUT.len() as u32],
            started_us: vec![0],
            took_us: vec![self.photo_us],
            ..Default::default()
        });
        v1::Results {
            runs: Vec::from_iter(run),
            ..Default::default()
        }
    }

    fn heartbeat(&self) -> v1::Heartbeat {
        let started = self.desired.runs.iter().map(|run| v1::Started {
            job: run.job,
            first: run.first,
            given: run.given,
            next: self.next_of(run).unwrap_or(run.first + u64::from(run.count)),
        });
        let pace = self.desired.runs.first().map(|run| v1::Pace {
            spec: run.spec,
            service_us: self.photo_us,
            ..Default::default()
        });
        v1::Heartbeat {
            running: self.running.is_some().into(),
            generation: self.desired.generation,
            started: started.collect(),
            answer_us: ANSWER_US,
            paces: Vec::from_iter(pace),
            ..Default::default()
        }
    }
}
