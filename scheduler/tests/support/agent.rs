//! An agent that reports a result for each photo immediately, and reconnects when the leader changes.

use std::collections::BTreeSet;

use bytes::Bytes;
use rebound_proto::compression::compress;
use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body as Say;
use rebound_proto::v1::agents_client::AgentsClient;
use rebound_proto::v1::galleries_client::GalleriesClient;
use rebound_proto::v1::server_message::Body as Heard;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;

use super::channel;
use super::files::{digest, upload};

const NAME: &str = "agent-1";
/// Like `file:///bytes/`, but the agent compresses the output.
pub const COMPRESSED: &str = "file:///compressed/";

/// The answer for this photo is too large for the log, so the agent stores it as a file.
pub const LARGE: &str = "file:///large";

pub fn large_answer() -> Vec<u8> {
    (0..5_000_000_u32).map(|at| (at % 251) as u8).collect()
}

/// The agent's output for a photo; `file:///bytes/N` produces N bytes.
pub fn output(uri: &str) -> Bytes {
    if uri == LARGE {
        return format!(r#"{{"answer_file":"{}"}}"#, digest(&large_answer())).into();
    }
    if let Some(length) = uri
        .strip_prefix("file:///bytes/")
        .or(uri.strip_prefix(COMPRESSED))
    {
        return vec![b'x'; length.parse().unwrap()].into();
    }
    format!(r#"{{"seen":"{uri}","words":[]}}"#).into()
}

pub struct Agent {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Agent {
    /// Starts an agent that runs in the background until it is stopped.
    pub fn start(servers: Vec<String>) -> Agent {
        let (stop, mut stopped) = watch::channel(false);
        let task = tokio::spawn(async move {
            let work = async {
                let mut session = (String::new(), 0);
                for server in servers.iter().cycle() {
                    let _ = serve(server, &mut session).await;
                    tokio::task::yield_now().await;
                }
            };
            tokio::select! {
                _ = stopped.wait_for(|stop| *stop) => {}
                () = work => {}
            }
        });
        Agent { stop, task }
    }

    pub async fn stop(self) {
        self.stop.send_replace(true);
        self.task.await.unwrap();
    }
}

/// Opens a stream to a server, and reports a result for each assigned photo until the stream ends.
async fn serve(server: &str, session: &mut (String, u64)) -> Result<(), Box<dyn std::error::Error>> {
    let mut client = AgentsClient::new(channel(server).await?);
    let (say, said) = mpsc::channel(64);
    say.send(v1::AgentMessage {
        body: Some(Say::Hello(hello(session))),
    })
    .await?;
    let mut heard = client.session(ReceiverStream::new(said)).await?.into_inner();
    let mut reported = BTreeSet::new();
    while let Some(message) = heard.message().await? {
        match message.body {
            Some(Heard::Welcome(welcome)) => *session = (welcome.cluster, welcome.worker),
            Some(Heard::Desired(desired)) => {
                assert_eq!(desired.cluster, session.0);
                store_large_answers(server, &desired).await?;
                let runs = results(desired, &mut reported);
                if !runs.is_empty() {
                    let results = v1::Results {
                        runs,
                        ..v1::Results::default()
                    };
                    say.send(v1::AgentMessage {
                        body: Some(Say::Results(results)),
                    })
                    .await?;
                }
            }
            // The server sends an empty message about every second; answer it with a heartbeat, which renews the lease.
            Some(Heard::Answers(answers)) if answers.runs.is_empty() => {
                let heartbeat = v1::Heartbeat::default();
                say.send(v1::AgentMessage {
                    body: Some(Say::Heartbeat(heartbeat)),
                })
                .await?;
            }
            _ => {}
        }
    }
    Ok(())
}

async fn store_large_answers(server: &str, desired: &v1::Desired) -> Result<(), Box<dyn std::error::Error>> {
    for run in &desired.runs {
        if run
            .photos
            .as_ref()
            .is_some_and(|photos| photos.uris.contains(LARGE))
        {
            let claim = v1::Claim {
                worker: NAME.into(),
                job: run.job,
                given: run.given,
                lease: 0,
            };
            let mut files = GalleriesClient::new(channel(server).await?);
            files.put(upload(&large_answer(), Some(claim))).await?;
        }
    }
    Ok(())
}

fn results(desired: v1::Desired, reported: &mut BTreeSet<(u64, u64, u64)>) -> Vec<v1::ResultRun> {
    let mut results = Vec::new();
    for run in desired.runs {
        // The leader sends a run's photos only once per stream. If they are missing, this agent has already reported
        // their results.
        let photos = run.photos.unwrap_or_default();
        let mut at = 0;
        for (task, bytes) in (run.first..).zip(photos.uri_bytes) {
            let uri = &photos.uris[at..at + bytes as usize];
            at += bytes as usize;
            if reported.insert((run.job, task, run.given)) {
                let (outputs, compressed_outputs) = match output(uri) {
                    output if uri.starts_with(COMPRESSED) => (Bytes::new(), compress(&output).unwrap()),
                    output => (output, Bytes::new()),
                };
                results.push(v1::ResultRun {
                    job: run.job,
                    first: task,
                    given: run.given,
                    count: 1,
                    output_bytes: vec![(outputs.len() + compressed_outputs.len()) as u32],
                    outputs,
                    compressed_outputs,
                    started_us: vec![0],
                    took_us: vec![0],
                    ..v1::ResultRun::default()
                });
            }
        }
    }
    results
}

pub fn hello(session: &(String, u64)) -> v1::Hello {
    v1::Hello {
        protocol: 1,
        name: NAME.into(),
        boot_nonce: 5,
        cluster: session.0.clone(),
        worker: session.1,
        slots: 4,
        resources: Some(v1::Resources {
            milli_cpu: 4_000,
            memory_mib: 1_000,
            gpus: 0,
        }),
        recognisers: vec![v1::RecogniserRef {
            name: "noop".into(),
            digest: Bytes::new(),
            concurrency: 0,
            resources: None,
            inputs: None,
        }],
        version: "test".into(),
        ..v1::Hello::default()
    }
}
