//! Clusters of three servers inside the test's process. They run the test program's `PLUGIN`.

#![allow(
    dead_code,
    reason = "the shelf's tests use this module too, and each program uses a part"
)]

use std::future::Future;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use rebound_core::version::Build;
use rebound_proto::v1;
use rebound_proto::v1::jobs_client::JobsClient;
use rebound_proto::v1::operator_client::OperatorClient;
use rebound_proto::v1::shelf_client::ShelfClient;
use rebound_scheduler::node::{Handle, NodeStatus};
use rebound_scheduler::{Config, RunningServer, Server, telemetry};
use rebound_service::backend::Node as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::PLUGIN;

pub mod agent;
pub mod files;

/// Time limit of the waits that go through [`within`]: far longer than any of them takes, even on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
}

pub async fn within<F: Future>(what: &str, work: F) -> F::Output {
    match tokio::time::timeout(DEADLINE, work).await {
        Ok(done) => done,
        Err(_) => panic!("not within {DEADLINE:?}: {what}"),
    }
}

pub fn refusal(status: &Status) -> v1::Refusal {
    v1::Refusal::decode(status.details()).unwrap()
}

pub fn photos(count: u64) -> Vec<v1::Photo> {
    (0..count)
        .map(|n| v1::Photo {
            uri: format!("file:///photos/{n}.jpg"),
            row: String::new(),
        })
        .collect()
}

pub fn open_request(count: u64) -> v1::OpenRequest {
    let resources = v1::Resources {
        milli_cpu: 100,
        memory_mib: 10,
        gpus: 0,
    };
    let spec = v1::JobSpec {
        recogniser: "noop".into(),
        resources: Some(resources),
        ..v1::JobSpec::default()
    };
    v1::OpenRequest {
        spec: Some(spec),
        photos: photos(count),
        close: true,
        ..v1::OpenRequest::default()
    }
}

/// A new temporary directory, in memory if there is room. On a busy disk, slow writes can block all three servers until
/// they elect another leader. These tests need no protection against power failures.
pub fn scratch() -> tempfile::TempDir {
    const MEMORY: &str = "/dev/shm";
    const ROOM_MIB: u64 = 4_096;
    let df = Command::new("df")
        .args(["--output=avail", "-BM", MEMORY])
        .output();
    let said = df.map(|done| String::from_utf8_lossy(&done.stdout).into_owned());
    let free = said.unwrap_or_default();
    let free = free
        .lines()
        .last()
        .and_then(|free| free.trim().trim_end_matches('M').parse().ok());
    if free.is_some_and(|free: u64| free > ROOM_MIB) {
        tempfile::tempdir_in(MEMORY).unwrap()
    } else {
        tempfile::tempdir().unwrap()
    }
}

pub struct Cluster {
    dir: Arc<tempfile::TempDir>,
    configs: Vec<Config>,
    servers: Vec<Option<RunningServer>>,
}

/// Stops the servers that still run. RocksDB aborts a process that exits while one of its threads closes a database.
impl Drop for Cluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let stops = self.servers.drain(..).flatten().map(RunningServer::stop);
            let stopped = within("all servers to stop", futures_util::future::join_all(stops));
            tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(stopped));
        }
    }
}

impl Cluster {
    pub async fn start() -> Cluster {
        Cluster::start_with(|_| {}).await
    }

    /// Starts a cluster whose servers have these changes in their configuration.
    pub async fn start_with(change: impl Fn(&mut Config)) -> Cluster {
        Cluster::start_as(Build::ours(), change).await
    }

    /// Like [`Cluster::start_with`], with servers of the given build.
    pub async fn start_as(build: Build, change: impl Fn(&mut Config)) -> Cluster {
        telemetry::install();
        let dir = Arc::new(scratch());
        let mut configs = configs(dir.path());
        configs.iter_mut().for_each(change);
        let mut servers = Vec::new();
        for config in &configs {
            Server::init(config).unwrap();
            servers.push(Some(
                Server::start(config.clone(), build.clone(), PLUGIN)
                    .await
                    .unwrap(),
            ));
        }
        let cluster = Cluster {
            dir,
            configs,
            servers,
        };
        // The first two servers may elect a leader before the third one starts. Once the third one has caught up, it
        // knows the leader, too.
        within("the cluster's version", cluster.runs_at(build.versions.newest)).await;
        cluster.converge().await;
        cluster
    }

    /// Waits until the cluster runs at this version. A new cluster's leader is ready a tick before it sets the version.
    async fn runs_at(&self, version: u16) {
        loop {
            let leader = self.leader().await;
            let mut standing = self.handle(leader).watch();
            standing.mark_unchanged();
            let mut operator = self.operator(leader).await;
            let reply = operator.members(v1::MembersRequest::default()).await;
            if reply.is_ok_and(|reply| reply.get_ref().version == u32::from(version)) {
                return;
            }
            standing.changed().await.unwrap();
        }
    }

    pub fn addresses(&self) -> Vec<String> {
        self.configs
            .iter()
            .map(|config| config.listen.client.clone())
            .collect()
    }

    pub fn data_dir(&self, at: usize) -> &std::path::Path {
        &self.configs[at].data_dir
    }

    pub fn handle(&self, at: usize) -> &Handle {
        self.servers[at].as_ref().unwrap().handle()
    }

    pub fn standing(&self, at: usize) -> NodeStatus {
        self.servers[at].as_ref().unwrap().handle().status()
    }

    /// Waits for a leader that is ready; returns its position among the servers.
    pub async fn leader(&self) -> usize {
        let alive = self
            .servers
            .iter()
            .enumerate()
            .filter_map(|(at, server)| Some((at, server.as_ref()?)));
        let waits = alive.map(|(at, server)| {
            let mut standing = server.handle().watch();
            Box::pin(async move {
                standing.wait_for(|standing| standing.status.ready).await.unwrap();
                at
            })
        });
        within("a leader", futures_util::future::select_all(waits))
            .await
            .0
    }

    /// Waits until all servers have applied the same entry, and checks that the digests of their states are equal.
    pub async fn converge(&self) {
        let all = within("all servers at one entry", self.at_one_entry()).await;
        let target = all[0].status.applied;
        for standing in &all {
            assert_eq!(standing.status.digest, all[0].status.digest, "at entry {target}");
        }
    }

    /// Waits until all servers have applied the log up to the same index, and returns the status of each. A new leader
    /// writes entries of its own, so the servers may differ again soon after.
    async fn at_one_entry(&self) -> Vec<NodeStatus> {
        loop {
            let all: Vec<NodeStatus> = (0..3).map(|at| self.standing(at)).collect();
            let target = all.iter().map(|standing| standing.status.applied).max().unwrap();
            if all.iter().all(|standing| standing.status.applied == target) {
                return all;
            }
            for server in self.servers.iter().flatten() {
                let mut standing = server.handle().watch();
                let reached = standing.wait_for(|standing| standing.status.applied >= target);
                drop(reached.await.unwrap());
            }
        }
    }

    pub async fn stop(&mut self, at: usize) {
        within("a stop", self.servers[at].take().unwrap().stop()).await;
    }

    pub async fn restart(&mut self, at: usize) {
        self.servers[at] = Some(
            Server::start(self.configs[at].clone(), Build::ours(), PLUGIN)
                .await
                .unwrap(),
        );
    }

    /// Stops all servers. Returns their data directories, and the folder that contains them; dropping this folder
    /// deletes it.
    pub async fn stop_all(mut self) -> (Arc<tempfile::TempDir>, Vec<PathBuf>) {
        // Stop the leader last. If it stopped earlier, it would hand leadership over, and the new leader would write an
        // entry that the old one never gets.
        let leader = self.leader().await;
        for at in (0..3).filter(|at| *at != leader).chain([leader]) {
            if self.servers[at].is_some() {
                self.stop(at).await;
            }
        }
        (
            self.dir.clone(),
            self.configs
                .iter()
                .map(|config| config.data_dir.clone())
                .collect(),
        )
    }

    pub async fn jobs(&self, at: usize) -> JobsClient<Channel> {
        let channel = channel(&self.configs[at].listen.client).await.unwrap();
        JobsClient::new(channel).max_decoding_message_size(8 << 20)
    }

    /// A client of the calls about shelf reports.
    pub async fn shelf(&self, at: usize) -> ShelfClient<Channel> {
        ShelfClient::new(channel(&self.configs[at].listen.client).await.unwrap())
    }

    pub async fn operator(&self, at: usize) -> OperatorClient<Channel> {
        OperatorClient::new(channel(&self.configs[at].listen.client).await.unwrap())
    }

    /// Raises the cluster's version. The leader refuses until it has heard from the server that started last.
    pub async fn finalize(&self, leader: usize, request: v1::FinalizeRequest) {
        let mut operator = self.operator(leader).await;
        let raised = async { while operator.finalize(request).await.is_err() {} };
        within("the new version", raised).await;
    }

    /// Opens a job with this number of photos at the leader; returns its id and its number of tasks.
    pub async fn submit(&self, count: u64) -> (u64, u64) {
        let request = v1::OpenRequest {
            idempotency_key: format!("{:?}", std::time::Instant::now()).into_bytes().into(),
            ..open_request(count)
        };
        let call = async || {
            let mut jobs = self.jobs(self.leader().await).await;
            jobs.open(request.clone()).await
        };
        let opened = within("an open", again(call)).await;
        assert_eq!(opened.trace_id.len(), 16);
        (opened.job, count)
    }

    /// Like [`Cluster::submit`], but appends the photos in several calls. `parts` has the number of photos in each.
    pub async fn submit_in_parts(&self, parts: &[u64]) -> (u64, u64) {
        let mut jobs = self.jobs(self.leader().await).await;
        let open = v1::OpenRequest {
            close: false,
            photos: Vec::new(),
            ..open_request(0)
        };
        let job = jobs.open(open).await.unwrap().into_inner().job;
        let mut offset = 0;
        for count in parts {
            let append = v1::AppendRequest {
                job,
                offset,
                photos: photos(*count),
                timeout_us: 0,
            };
            offset = jobs.append(append).await.unwrap().into_inner().next_offset;
        }
        let close = v1::CloseRequest {
            job,
            total: offset,
            timeout_us: 0,
        };
        let closed = jobs.close(close).await.unwrap().into_inner().job.unwrap();
        assert_eq!((closed.id, closed.tasks), (job, offset));
        (job, offset)
    }

    /// Waits until these jobs have ended, and checks that all their tasks succeeded.
    pub async fn finish(&self, submitted: &[(u64, u64)]) {
        for (job, tasks) in submitted {
            let done = within("a job's end", self.watch_to_end(*job)).await;
            assert_eq!(
                (done.state(), done.succeeded),
                (v1::JobState::Done, *tasks),
                "{done:?}"
            );
        }
    }

    pub async fn watch_to_end(&self, job: u64) -> v1::Job {
        let mut seen = 0;
        loop {
            let call = async || {
                let mut jobs = self.jobs(self.leader().await).await;
                jobs.watch(v1::WatchRequest {
                    timeout_us: 1_000_000,
                    job,
                    seen,
                })
                .await
            };
            let found = again(call).await.job.unwrap();
            if found.state() == v1::JobState::Done {
                return found;
            }
            seen = found.changed;
        }
    }

    /// All results of these jobs, read in pages of 5.
    pub async fn all_results(&self, submitted: &[(u64, u64)]) -> Vec<(u64, v1::TaskResult)> {
        let mut all = Vec::new();
        let mut jobs = self.jobs(self.leader().await).await;
        for (job, _) in submitted {
            let mut first = 0;
            loop {
                let request = v1::ResultsRequest {
                    job: *job,
                    first,
                    limit: 5,
                    ..v1::ResultsRequest::default()
                };
                let page = jobs.results(request).await.unwrap().into_inner();
                for result in page.results {
                    assert_eq!(result.outcome(), v1::Outcome::Succeeded);
                    assert_eq!(
                        result.output,
                        agent::output(&result.uri),
                        "the agent's own words come back"
                    );
                    all.push((*job, result));
                }
                first = page.next;
                if first == 0 {
                    break;
                }
            }
        }
        let (job, result) = all.last().unwrap();
        let task = v1::TaskRequest {
            timeout_us: 0,
            job: *job,
            task: result.task,
            with_logs: false,
        };
        let task = jobs.task(task).await.unwrap().into_inner();
        assert_eq!(
            (task.state.as_str(), task.result.as_ref()),
            ("succeeded", Some(result))
        );
        all
    }

    /// Sends a plain GET request to the server at position `at`; returns the status and the body.
    pub async fn http(&self, at: usize, path: &str) -> (u16, String) {
        let mut stream = tokio::net::TcpStream::connect(&self.configs[at].listen.http)
            .await
            .unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        within("an answer over HTTP", stream.read_to_string(&mut answer))
            .await
            .unwrap();
        let code = answer.split(' ').nth(1).unwrap().parse().unwrap();
        let body = answer.split_once("\r\n\r\n").unwrap().1.to_owned();
        (code, body)
    }
}

/// Repeats a call as long as it fails because there is no leader or the leader is changing.
async fn again<A>(call: impl AsyncFn() -> Result<tonic::Response<A>, Status>) -> A {
    loop {
        match call().await {
            Ok(answer) => return answer.into_inner(),
            Err(status) if matches!(status.code(), Code::FailedPrecondition | Code::Unavailable) => {
                tokio::task::yield_now().await;
            }
            Err(status) => panic!("{status}"),
        }
    }
}

pub async fn channel(address: &str) -> Result<Channel, tonic::transport::Error> {
    Channel::from_shared(format!("http://{address}"))
        .unwrap()
        .connect()
        .await
}

/// Reserves a loopback address for the lifetime of this process. Its socket stays bound, so the system gives the port
/// to nobody else. Only a server that asks for exactly this port gets it.
fn held_address() -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    std::mem::forget(socket);
    address.to_string()
}

/// Configurations of three servers in `dir`, with reserved ports.
pub fn configs(dir: &std::path::Path) -> Vec<Config> {
    let addresses: Vec<String> = (0..9).map(|_| held_address()).collect();
    let address = |at: usize| &addresses[at];
    let mut members = String::new();
    for at in 0..3 {
        let (peer, client) = (address(at * 3), address(at * 3 + 1));
        members += &format!(
            "[[members]]\nid = {}\npeer = \"{peer}\"\nclient = \"{client}\"\n",
            at + 1
        );
    }
    let config = |at: usize| {
        let (id, peer, client, http) = (at + 1, address(at * 3), address(at * 3 + 1), address(at * 3 + 2));
        let text = format!(
            "cluster = \"test\"\nserver = {id}\ndata_dir = \"{}\"\n[listen]\nclient = \"{client}\"\n\
             peer = \"{peer}\"\nhttp = \"{http}\"\n[log]\nkeep = 16\narchive = true\n{members}",
            dir.join(id.to_string()).display()
        );
        Config::parse(&text, std::path::Path::new("test.toml")).unwrap()
    };
    (0..3).map(config).collect()
}
