//! The processes of a cluster on this machine: starts, kills and restarts servers and agents. Start with
//! [`LocalCluster`].

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use rebound_client::{Client, ClientError};
use rebound_console::exit::Failure;
use rebound_proto::v1::StatusReply;
use rebound_scheduler::config::{Config, ListenConfig, MemberConfig, ReportsConfig, TlsConfig, WebConfig};
use tokio::net::TcpListener;
use tokio::time::Instant;

use super::Layout;
use super::port::ReservedPort;
use super::process::{Host, Process};
use super::proxy::Proxies;
use secrets::Secrets;

mod builds;

pub use builds::agent_program;

mod pauses;
mod secrets;

/// Shortest interval for polling a process or the cluster's status.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Timeout of one client call to the cluster. It is many times longer than a failover.
const CALL: Duration = Duration::from_secs(60);
/// The ports of a server that has a host of its own: for clients, other servers, metrics and the web.
const HOST_PORTS: Range<u16> = 7401..7405;
/// Longest wait until all agents have joined.
const JOIN_WITHIN: Duration = Duration::from_secs(60);

struct Server {
    config: PathBuf,
    data: PathBuf,
    log: PathBuf,
    host: Host,
    address: String,
    http: String,
    web: Option<String>,
    /// For upgrade tests: the path of the `rebound` program of another build, which this server runs. `None` means this
    /// build.
    build: Option<PathBuf>,
    process: Option<Process>,
    /// Whether a signal has stopped the server's process. [`LocalCluster::statuses`] leaves such a server out.
    paused: bool,
}

struct Agent {
    name: String,
    args: Vec<String>,
    data: PathBuf,
    host: Host,
    /// For upgrade tests: the path of the `rebound` program of another build. The agent runs the `rebound-agent` in the
    /// same folder. `None` means this build.
    build: Option<PathBuf>,
    process: Option<Process>,
}

/// All processes of a cluster on this machine.
pub struct LocalCluster {
    servers: Vec<Server>,
    agents: Vec<Agent>,
    /// The proxies between agents and servers, which can hold back what agents send.
    pub proxies: Proxies,
    secrets: Secrets,
    _ports: Vec<ReservedPort>,
}

impl LocalCluster {
    /// Starts the cluster's servers. Agents start later, with [`LocalCluster::start_workers`].
    pub async fn start(layout: &Layout, dir: &Path) -> Result<LocalCluster, Failure> {
        let proxies = Proxies::new();
        let mut members = Vec::new();
        let (mut ports, mut listens) = (Vec::new(), Vec::new());
        let place = |id: u64| {
            layout
                .server_hosts
                .get(id as usize - 1)
                .cloned()
                .unwrap_or_default()
        };
        for id in 1..=layout.servers {
            let address = place(id).address.unwrap_or(Ipv4Addr::LOCALHOST);
            let mut next = HOST_PORTS;
            let mut port = || {
                // A server with its own network namespace has all ports to itself, so use fixed ports without reserving
                // them.
                if !address.is_loopback() {
                    return Ok(SocketAddr::from((address, next.next().unwrap_or_default())).to_string());
                }
                let port = ReservedPort::at(address).map_err(no_port)?;
                let at = port.address.to_string();
                ports.push(port);
                Ok::<_, Failure>(at)
            };
            let (client, peer, http) = (port()?, port()?, port()?);
            let web = layout.web.then(port).transpose()?;
            let announced = if layout.proxies {
                let own = layout.own.unwrap_or(Ipv4Addr::LOCALHOST);
                let gate = TcpListener::bind((own, 0)).await.map_err(no_port)?;
                let at = gate.local_addr().map_err(no_port)?;
                proxies.open(gate, client.clone());
                at.to_string()
            } else {
                client.clone()
            };
            members.push(MemberConfig {
                id,
                peer: peer.clone(),
                client: announced,
            });
            listens.push(ListenConfig {
                client,
                peer,
                http,
                web,
                acme: None,
            });
        }
        let mut servers = Vec::new();
        let mut secrets = Secrets::new(layout.tls, dir);
        for (id, listen) in (1..).zip(listens) {
            let place = place(id);
            let beside = dir.join(format!("server-{id}"));
            let log = beside.with_extension("log");
            let data = place.data.clone().unwrap_or(beside);
            let (client, http) = (listen.client.clone(), listen.http.clone());
            let web = listen.web.clone();
            let config = config(layout, id, data.clone(), listen, members.clone());
            secrets.create(&config)?;
            let path = dir.join(format!("server-{id}.toml"));
            std::fs::write(&path, config.to_toml()).map_err(|error| no_file(&path, &error))?;
            servers.push(Server {
                config: path,
                data,
                log,
                host: place,
                address: client,
                http,
                web,
                build: None,
                process: None,
                paused: false,
            });
        }
        let agents = agents(layout, dir, &members);
        let mut cluster = LocalCluster {
            servers,
            agents,
            proxies,
            secrets,
            _ports: ports,
        };
        for at in 0..cluster.servers.len() {
            cluster.start_server(at, true)?;
        }
        Ok(cluster)
    }

    /// Starts the agents, and waits until all have joined.
    pub async fn start_workers(&mut self) -> Result<(), Failure> {
        self.invite_workers().await?;
        for at in 0..self.agents.len() {
            self.start_agent(at)?;
        }
        let until = Instant::now() + JOIN_WITHIN;
        loop {
            let workers = self.client().workers().await?;
            if workers.iter().filter(|worker| worker.state == "active").count() == self.agents.len() {
                return Ok(());
            }
            self.check_alive()?;
            if Instant::now() > until {
                return Err(Failure::timeout("the workers did not join in time"));
            }
            tokio::time::sleep(POLL_INTERVAL * 10).await;
        }
    }

    /// Starts or restarts the server at this index. `init` makes it create its data directory first.
    pub fn start_server(&mut self, at: usize, init: bool) -> Result<(), Failure> {
        let program = self.server_program(at)?;
        let server = &self.servers[at];
        let mut args = vec![
            "server".to_owned(),
            "--config".to_owned(),
            server.config.display().to_string(),
        ];
        if init {
            args.push("--init".to_owned());
            args.extend(self.secrets.invitation(at));
        }
        let server = &mut self.servers[at];
        let process = Process::start(&program, &args, &server.log, &server.host);
        server.process = Some(process.map_err(|error| no_file(&program, &error))?);
        server.paused = false;
        Ok(())
    }

    /// Starts or restarts the agent at this index.
    pub fn start_agent(&mut self, at: usize) -> Result<(), Failure> {
        let program = self.agent_program(at)?;
        let agent = &mut self.agents[at];
        let log = agent.data.with_extension("log");
        let process = Process::start(&program, &agent.args, &log, &agent.host);
        agent.process = Some(process.map_err(|error| no_file(&program, &error))?);
        Ok(())
    }

    /// Kills the server at this index with SIGKILL.
    pub fn kill_server(&mut self, at: usize) {
        if let Some(process) = self.servers[at].process.take() {
            process.kill();
        }
    }

    /// Restarts servers and agents that ended unexpectedly, for example because the user killed them. Returns how many
    /// it restarted.
    pub fn restart_dead(&mut self) -> Result<u64, Failure> {
        let mut ended = 0;
        for at in 0..self.servers.len() {
            if self.servers[at].process.as_mut().is_some_and(Process::has_ended) {
                self.start_server(at, false)?;
                ended += 1;
            }
        }
        for at in 0..self.agents.len() {
            if self.agents[at].process.as_mut().is_some_and(Process::has_ended) {
                self.start_agent(at)?;
                ended += 1;
            }
        }
        Ok(ended)
    }

    /// Restarts all servers that were killed by [`LocalCluster::kill_server`], or whose exit was seen by
    /// [`LocalCluster::await_exit`].
    pub fn restart_killed(&mut self) -> Result<(), Failure> {
        let down = |(_, server): &(usize, &Server)| server.process.is_none();
        let down: Vec<usize> = self
            .servers
            .iter()
            .enumerate()
            .filter(down)
            .map(|(at, _)| at)
            .collect();
        down.into_iter().try_for_each(|at| self.start_server(at, false))
    }

    /// Waits until the server at this index has ended by itself. Returns its exit status and the end of its log; none
    /// if it still runs after `within`, or did not run at all.
    pub async fn await_exit(&mut self, at: usize, within: Duration) -> Option<(ExitStatus, String)> {
        let until = Instant::now() + within;
        loop {
            let server = &mut self.servers[at];
            let process = server.process.as_mut()?;
            if let Some(status) = process.status() {
                let words = process.log_tail();
                server.process = None;
                return Some((status, words));
            }
            if Instant::now() > until {
                return None;
            }
            tokio::time::sleep(POLL_INTERVAL * 5).await;
        }
    }

    /// Kills the agent at this index with SIGKILL.
    pub fn kill_agent(&mut self, at: usize) {
        if let Some(process) = self.agents[at].process.take() {
            process.kill();
        }
    }

    /// The process id of the agent at this index, and the file of its spool; none if it does not run.
    pub fn agent(&self, at: usize) -> Option<(u32, PathBuf)> {
        let agent = self.agents.get(at)?;
        Some((agent.process.as_ref()?.id(), agent.data.join("spool")))
    }

    /// The index of the agent with this name.
    pub fn agent_named(&self, name: &str) -> Option<usize> {
        self.agents.iter().position(|agent| agent.name == name)
    }

    /// The servers' addresses for clients, `host:port`.
    pub fn addresses(&self) -> Vec<String> {
        self.servers.iter().map(|server| server.address.clone()).collect()
    }

    /// The address where the server at this index serves its metrics over HTTP.
    pub fn http(&self, at: usize) -> &str {
        &self.servers[at].http
    }

    /// The addresses of the servers' web listeners, `host:port`; none without [`Layout::web`].
    pub fn web_addresses(&self) -> Vec<String> {
        self.servers
            .iter()
            .filter_map(|server| server.web.clone())
            .collect()
    }

    /// The log file of the server at this index.
    pub fn log(&self, at: usize) -> PathBuf {
        self.servers[at].log.clone()
    }

    /// The names and process ids of all running servers and agents.
    pub fn pids(&self) -> Vec<(String, u32)> {
        let servers = self
            .servers
            .iter()
            .enumerate()
            .map(|(at, one)| (format!("server {}", at + 1), &one.process));
        let agents = self.agents.iter().map(|one| (one.name.clone(), &one.process));
        servers
            .chain(agents)
            .filter_map(|(name, process)| Some((name, process.as_ref()?.id())))
            .collect()
    }

    /// The servers' data directories.
    pub fn data_dirs(&self) -> Vec<PathBuf> {
        self.servers.iter().map(|server| server.data.clone()).collect()
    }

    /// A client for all servers of the cluster.
    pub fn client(&self) -> Client {
        Client::secure(self.addresses(), CALL, self.secrets.admin(), None)
    }

    /// The status of each server that answers, with its index. Skips servers that are down or paused.
    pub async fn statuses(&self) -> Vec<(usize, StatusReply)> {
        let client = self.client();
        let mut found = Vec::new();
        for (at, server) in self
            .servers
            .iter()
            .enumerate()
            .filter(|(_, server)| server.process.is_some() && !server.paused)
        {
            if let Ok(status) = client.status_of(&server.address).await {
                found.push((at, status));
            }
        }
        found
    }

    /// Waits until a leader accepts calls. Returns its index and its status.
    pub async fn leader(&mut self, within: Duration) -> Result<(usize, StatusReply), Failure> {
        let until = Instant::now() + within;
        loop {
            let mut ready: Vec<_> = self
                .statuses()
                .await
                .into_iter()
                .filter(|(_, status)| status.ready)
                .collect();
            ready.sort_by_key(|(_, status)| status.term);
            if let Some(leader) = ready.pop() {
                return Ok(leader);
            }
            self.check_alive()?;
            if Instant::now() > until {
                return Err(Failure::timeout("no leader was elected in time"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the server at this index has applied everything that the leader has applied by now.
    pub async fn await_caught_up(&mut self, at: usize, within: Duration) -> Result<(), Failure> {
        let (_, leader) = self.leader(within).await?;
        let until = Instant::now() + within;
        while Instant::now() < until {
            let statuses = self.statuses().await;
            if statuses
                .iter()
                .any(|(one, status)| *one == at && status.applied >= leader.applied)
            {
                return Ok(());
            }
            self.check_alive()?;
            tokio::time::sleep(POLL_INTERVAL * 2).await;
        }
        Err(Failure::timeout(format!("server {} did not catch up", at + 1)))
    }

    /// Waits until the cluster is idle: all servers have applied the same entries, all agents have joined and report
    /// empty spools, and all jobs are done. Returns the leader's last status.
    pub async fn await_idle(&mut self, within: Duration) -> Result<StatusReply, Failure> {
        let until = Instant::now() + within;
        loop {
            let statuses = self.statuses().await;
            let leader = statuses
                .iter()
                .find(|(_, status)| status.ready)
                .map(|(_, status)| status.clone());
            if let Some(leader) = leader {
                let same = statuses.len() == self.servers.len()
                    && statuses
                        .iter()
                        .all(|(_, status)| status.applied == leader.applied);
                let done = leader.tasks_waiting + leader.tasks_given + leader.jobs_open == 0;
                let agents = self.agents.iter().filter(|agent| agent.process.is_some()).count() as u64;
                let heard = leader.workers == agents && leader.results_spooled == 0;
                if same && done && heard && leader.proposed == 0 {
                    return Ok(leader);
                }
            }
            self.check_alive()?;
            if Instant::now() > until {
                let seen = statuses.iter().map(|(at, s)| {
                    let (role, applied) = (&s.role, s.applied);
                    format!(
                        "server {}: {role} at {applied}, {} spooled, {} open",
                        at + 1,
                        s.results_spooled,
                        s.tasks_given
                    )
                });
                let seen = seen.collect::<Vec<_>>().join("; ");
                return Err(Failure::timeout(format!(
                    "the cluster did not finish all its work in time: {seen}"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL * 5).await;
        }
    }

    /// Fails if a server or an agent has ended by itself.
    pub fn check_alive(&mut self) -> Result<(), Failure> {
        let servers = self
            .servers
            .iter_mut()
            .map(|one| (one.data.display().to_string(), &mut one.process));
        let agents = self
            .agents
            .iter_mut()
            .map(|one| (one.data.display().to_string(), &mut one.process));
        for (name, process) in servers.chain(agents) {
            if let Some(process) = process
                && process.has_ended()
            {
                return Err(Failure::failed(format!(
                    "{name} ended by itself:\n{}",
                    process.log_tail()
                )));
            }
        }
        Ok(())
    }

    /// Ends all agents. They finish the photos in their recognisers and hand back their other tasks.
    pub async fn stop_agents(&mut self) {
        (0..self.agents.len()).for_each(|at| self.resume_agent(at));
        end(self
            .agents
            .iter_mut()
            .filter_map(|agent| agent.process.take())
            .collect())
        .await;
    }

    /// Ends all processes of the cluster, agents first.
    pub async fn stop(&mut self) {
        (0..self.servers.len()).for_each(|at| self.resume(at));
        self.stop_agents().await;
        end(self
            .servers
            .iter_mut()
            .filter_map(|server| server.process.take())
            .collect())
        .await;
    }
}

/// Asks these processes to end, then waits for each.
async fn end(processes: Vec<Process>) {
    let ended = tokio::task::spawn_blocking(move || {
        processes.iter().for_each(Process::terminate);
        for process in processes {
            let _ = process.wait();
        }
    });
    let _ = ended.await;
}

fn config(
    layout: &Layout,
    id: u64,
    data_dir: PathBuf,
    listen: ListenConfig,
    members: Vec<MemberConfig>,
) -> Config {
    Config {
        cluster: layout.cluster.clone(),
        server: id,
        data_dir,
        plant: String::new(),
        listen,
        tls: TlsConfig {
            mode: layout.tls,
            folder: None,
        },
        boot: None,
        log: layout.log.clone(),
        store: layout.store.clone(),
        limits: layout.limits.clone(),
        logging: layout.logging.clone(),
        cloud: layout.cloud.clone(),
        market: layout.market.clone(),
        queue: Vec::new(),
        roll: None,
        cloudwatch: None,
        sleep: None,
        daily: None,
        reports: ReportsConfig::default(),
        files: Default::default(),
        backups: Default::default(),
        web: WebConfig {
            plain: layout.web,
            ..WebConfig::default()
        },
        clock: layout.clock,
        members,
    }
}

fn agents(layout: &Layout, dir: &Path, members: &[MemberConfig]) -> Vec<Agent> {
    let servers = members
        .iter()
        .map(|member| member.client.as_str())
        .collect::<Vec<_>>()
        .join(",");
    let agent = |number: u64| {
        let (name, data) = (format!("worker-{number}"), dir.join(format!("worker-{number}")));
        let mut flags: Vec<String> = ["run", "--server", &servers, "--name", &name, "--slots"]
            .map(String::from)
            .into();
        flags.push(layout.slots.to_string());
        flags.extend(["--data-dir".into(), data.display().to_string()]);
        if let Some((dir, recogniser)) = &layout.recogniser {
            flags.extend(["--recognisers".into(), dir.display().to_string()]);
            flags.extend(["--recogniser".into(), recogniser.clone()]);
        }
        flags.extend(layout.agent_flags.iter().cloned().chain(super::allow_buckets()));
        Agent {
            name,
            args: flags,
            data,
            host: layout
                .agent_hosts
                .get(number as usize - 1)
                .cloned()
                .unwrap_or_default(),
            build: None,
            process: None,
        }
    };
    (1..=layout.workers).map(agent).collect()
}

fn no_port(error: std::io::Error) -> Failure {
    Failure::failed(format!("no free port on this machine: {error}"))
}

fn no_file(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("{}: {error}", path.display()))
}

/// Turns a client's error into a failure that names what was asked for.
pub fn call_failed(what: &str) -> impl Fn(ClientError) -> Failure + '_ {
    move |error| Failure::failed(format!("{what}: {error}"))
}
