//! A whole cluster for a test: three servers and any number of agents, each a process of its own on loopback, and the
//! program `rebound` to talk to them. All files are in one temporary directory. Start with [`Cluster`]; dropping it
//! ends all processes and deletes the directory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::binary;
use crate::port::free_ports;
use crate::process::{Finished, Process, run};
use crate::proxy::Proxy;
use crate::wait::{Deadline, poll_until};

/// Number of servers with which each cluster begins.
pub const SERVERS: usize = 3;
/// Longest wait for a condition in most tests, in seconds. On an idle machine a second or two is usually enough; a busy
/// one needs more.
pub const TIMEOUT_S: u64 = 60;
/// How many lines at the end of each log are printed when a test fails.
const LOG_LINES_SHOWN: usize = 25;
/// Words in the log of a process that panicked, or that ended because of a panic.
const PANIC_WORDS: [&str; 2] = ["panicked at", "panic: this server ends"];

/// What a test can change in the configuration of the first servers.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// TOML lines to add to each server's configuration.
    pub server_toml: String,
    /// Whether agents reach each server through a [`Proxy`], a proxy that the test can shut.
    pub proxies: bool,
}

/// The servers, three at first, their agents, and the folder with their files.
#[derive(Debug)]
pub struct Cluster {
    servers: Vec<Server>,
    agents: Vec<Agent>,
    proxies: Vec<Proxy>,
    /// The index of the server that `rebound` asks first.
    first: usize,
    dir: TempDir,
}

#[derive(Debug)]
struct Server {
    config: PathBuf,
    address: String,
    peer: String,
    log: PathBuf,
    process: Option<Process>,
    /// Whether the server is not a member of the cluster: not yet, or no longer.
    outside: bool,
}

#[derive(Debug)]
struct Agent {
    name: String,
    log: PathBuf,
    process: Option<Process>,
}

impl Cluster {
    /// Starts three servers, and waits for a leader. If another test of the same target directory runs a cluster, waits
    /// until that test has ended.
    ///
    /// # Panics
    ///
    /// If there is no leader within [`TIMEOUT_S`].
    pub fn start() -> Cluster {
        Cluster::start_with(&Options::default())
    }

    /// Like [`Cluster::start`], with options.
    pub fn start_with(options: &Options) -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let ports: [u16; SERVERS * 3] = free_ports();
        let gate = |at| Proxy::in_front_of(&client_address(&ports, at));
        let proxies: Vec<Proxy> = (0..if options.proxies { SERVERS } else { 0 }).map(gate).collect();
        let announced: Vec<String> = proxies.iter().map(Proxy::address).collect();
        let servers = (0..SERVERS).map(|at| {
            let config = dir.path().join(format!("server-{}.toml", at + 1));
            let data = dir.path().join(format!("data-{}", at + 1));
            let toml = server_toml("shelves", at, &data, &ports, options);
            let toml = announced.iter().enumerate().fold(toml, |toml, (at, gate)| {
                let real = format!("client = \"{}\"\n", client_address(&ports, at));
                let head = toml.find("[[members]]").expect("there is a list of members");
                let (head, list) = toml.split_at(head);
                format!("{head}{}", list.replace(&real, &format!("client = \"{gate}\"\n")))
            });
            fs::write(&config, toml).expect("a file can be written");
            Server {
                config,
                address: client_address(&ports, at),
                peer: format!("127.0.0.1:{}", ports[at * 3 + 1]),
                log: dir.path().join(format!("server-{}.log", at + 1)),
                process: None,
                outside: false,
            }
        });
        let mut cluster = Cluster {
            servers: servers.collect(),
            agents: Vec::new(),
            proxies,
            first: 0,
            dir,
        };
        for at in 0..SERVERS {
            cluster.start_server(at, &["--init"]);
        }
        cluster.leader();
        cluster
    }

    /// The folder with all files of the cluster. Tests may put their own files there.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The data directory of the server at this index, from 0.
    pub fn data_dir(&self, at: usize) -> PathBuf {
        self.dir().join(format!("data-{}", at + 1))
    }

    /// The configuration file of the server at this index, from 0.
    pub fn config(&self, at: usize) -> &Path {
        &self.servers[at].config
    }

    /// Makes `rebound` ask the server at this index first.
    pub fn prefer_server(&mut self, at: usize) {
        self.first = at;
    }

    /// The addresses at which the member servers listen for clients, separated by commas. The list begins with the
    /// server that `rebound` should ask first.
    pub fn addresses(&self) -> String {
        let (before, from) = self.servers.split_at(self.first);
        let all: Vec<&str> = from
            .iter()
            .chain(before)
            .filter(|server| !server.outside)
            .map(|server| server.address.as_str())
            .collect();
        all.join(",")
    }

    /// The two addresses at which the server at this index listens: one for other servers, one for clients.
    pub fn server_addresses(&self, at: usize) -> (&str, &str) {
        (&self.servers[at].peer, &self.servers[at].address)
    }

    /// Changes the addresses at which a stopped server listens for peers and for clients, and updates its
    /// configuration.
    pub fn move_server(&mut self, at: usize, peer: &str, client: &str) {
        let server = &mut self.servers[at];
        let text = fs::read_to_string(&server.config).expect("it was written");
        let text = text.replace(&server.peer, peer).replace(&server.address, client);
        fs::write(&server.config, text).expect("it can be written");
        (server.peer, server.address) = (peer.to_owned(), client.to_owned());
    }

    /// Writes the configuration of another server with the id `number`, and returns its index. The server is not
    /// started, and no list of members contains it.
    pub fn one_more_server(&mut self, number: u64) -> usize {
        let ports: [u16; 3] = free_ports();
        let at = self.servers.len();
        let name = format!("server-{}", at + 1);
        let config = self.dir.path().join(format!("{name}.toml"));
        let [client, peer, http] = ports.map(|port| format!("127.0.0.1:{port}"));
        let text = format!(
            "cluster = \"shelves\"\nserver = {number}\ndata_dir = {:?}\n[listen]\nclient = \"{client}\"\n\
             peer = \"{peer}\"\nhttp = \"{http}\"\n[store]\ncache_mib = 8\nwrite_buffer_mib = 16\n",
            self.data_dir(at)
        );
        fs::write(&config, text).expect("a file can be written");
        self.servers.push(Server {
            config,
            address: client,
            peer,
            log: self.dir.path().join(format!("{name}.log")),
            process: None,
            outside: true,
        });
        at
    }

    /// The proxy through which agents reach the server at this index. A test can shut it.
    pub fn proxy(&mut self, at: usize) -> &mut Proxy {
        &mut self.proxies[at]
    }

    /// Tells this test helper whether to treat the server at this index as a member. Does not change the real members.
    pub fn set_member(&mut self, at: usize, belongs: bool) {
        self.servers[at].outside = !belongs;
    }

    /// The text in the log of the server at this index.
    #[track_caller]
    pub fn server_log(&self, at: usize) -> String {
        fs::read_to_string(&self.servers[at].log).expect("the log can be read")
    }

    /// Waits until the server at this index ends by itself. Returns its exit code.
    #[track_caller]
    pub fn server_ended(&mut self, at: usize) -> Option<i32> {
        let mut process = self.servers[at].process.take().expect("the server runs");
        process.wait(Deadline::seconds(TIMEOUT_S)).code()
    }

    /// Starts the server at this index. `more` holds additional command-line arguments.
    pub fn start_server(&mut self, at: usize, more: &[&str]) {
        let server = &mut self.servers[at];
        let mut command = command("rebound", self.dir.path());
        command
            .arg("server")
            .arg("--config")
            .arg(&server.config)
            .args(more);
        server.process = Some(spawn_logged(
            &format!("server {}", at + 1),
            &mut command,
            &server.log,
        ));
    }

    /// The largest amount of memory that the server at this index has used since it started, in bytes. Its
    /// program's code does not count, since that depends on the build.
    #[track_caller]
    pub fn server_peak_bytes(&self, at: usize) -> u64 {
        let process = self.servers[at].process.as_ref().expect("the server runs");
        let status = fs::read_to_string(format!("/proc/{}/status", process.id())).expect("Linux has it");
        let kib = |name: &str| -> u64 {
            let value = status.lines().find_map(|line| line.strip_prefix(name));
            let number = value.and_then(|value| value.trim().trim_end_matches(" kB").parse().ok());
            number.expect("a number of kB")
        };
        (kib("VmHWM:") - kib("RssFile:")) * 1024
    }

    /// Starts the server at this index again, after it has ended, with the data directory that is there.
    pub fn restart_server(&mut self, at: usize) {
        assert!(self.servers[at].process.is_none(), "server {} runs", at + 1);
        self.start_server(at, &[]);
    }

    /// Kills the server at this index with SIGKILL.
    pub fn kill_server(&mut self, at: usize) {
        let mut process = self.servers[at].process.take().expect("the server runs");
        process.kill();
    }

    /// Stops the server at this index with SIGTERM. Returns its exit code.
    pub fn stop_server(&mut self, at: usize) -> Option<i32> {
        let mut process = self.servers[at].process.take().expect("the server runs");
        process.signal(libc::SIGTERM);
        process.wait(Deadline::seconds(TIMEOUT_S)).code()
    }

    /// The answer of `operator status` as JSON; null if there is none.
    pub fn status(&self) -> Value {
        let done = self.rebound(&["operator", "status", "-o", "json"]);
        serde_json::from_str(&done.stdout).unwrap_or_default()
    }

    /// Waits for a leader that accepts calls. Returns its index, from 0.
    #[track_caller]
    pub fn leader(&self) -> usize {
        let poll = || {
            let status = self.status();
            let leader = status["leader"].as_u64()?;
            let ready = |server: &&Value| server["server"] == leader && server["ready"] == true;
            status["servers"].as_array()?.iter().find(ready)?;
            usize::try_from(leader).ok()?.checked_sub(1)
        };
        self.wait_for(poll, "a leader that is ready")
    }

    /// Restarts one server after the other with TLS, which stays optional for processes on this machine.
    #[track_caller]
    pub fn move_to_tls(&mut self) {
        for at in 0..SERVERS {
            let text = fs::read_to_string(self.config(at)).expect("it was written");
            let text = text.replace("[store]", "[tls]\nmode = \"optional\"\n[store]");
            fs::write(self.config(at), text).expect("it can be written");
            assert_eq!(self.stop_server(at), Some(0));
            let invitation = self.data_dir(0).join(format!("tls/invitation-{}", at + 1));
            match at {
                0 => self.start_server(at, &["--create-authority"]),
                _ => self.start_server(at, &["--invitation", &invitation.display().to_string()]),
            }
            self.converge();
        }
    }

    /// Waits until all servers of the cluster have applied the same entry, and checks that their digests are equal.
    #[track_caller]
    pub fn converge(&self) {
        let poll = || {
            let status = self.status();
            let servers = status["servers"].as_array()?.clone();
            let first = servers.first()?;
            let same = |field: &str| {
                servers
                    .iter()
                    .all(|server| server[field] == first[field] && !server[field].is_null())
            };
            let count = self.servers.iter().filter(|server| !server.outside).count();
            (servers.len() == count && same("applied")).then(|| (same("digest"), servers.clone()))
        };
        let (equal, servers) = self.wait_for(poll, "all servers at the same entry");
        assert!(equal, "their digests differ: {servers:#?}");
    }

    /// Starts an agent with this name, and waits until it has joined. `recognisers` is the folder that contains the
    /// recognisers' folders.
    #[track_caller]
    pub fn start_agent(&mut self, name: &str, slots: u32, recognisers: Option<&Path>, more: &[&str]) {
        let mut command = self.agent_command(name, slots, recognisers);
        command.args(more);
        self.start_agent_by(name, command);
    }

    /// Starts an agent with a command made by [`agent_command`](Cluster::agent_command), and waits until it has joined.
    #[track_caller]
    pub fn start_agent_by(&mut self, name: &str, mut command: Command) {
        let log = self.dir().join(format!("agent-{name}.log"));
        let process = Some(spawn_logged(&format!("agent {name}"), &mut command, &log));
        self.agents.retain(|agent| agent.name != name);
        self.agents.push(Agent {
            name: name.to_owned(),
            log,
            process,
        });
        self.wait_until(
            || {
                self.worker(name)
                    .is_some_and(|worker| worker["state"] == "active")
            },
            &format!("worker {name}"),
        );
    }

    /// The command that starts an agent of this cluster, for tests that change it first.
    pub fn agent_command(&self, name: &str, slots: u32, recognisers: Option<&Path>) -> Command {
        let mut command = command("rebound-agent", self.dir());
        let gates: Vec<String> = self.proxies.iter().map(Proxy::address).collect();
        let servers = if gates.is_empty() {
            self.addresses()
        } else {
            gates.join(",")
        };
        command.args(["run", "--server", &servers, "--name", name]);
        command.args(["--slots", &slots.to_string()]);
        command
            .arg("--data-dir")
            .arg(self.dir().join(format!("spool-{name}")));
        if let Some(folder) = recognisers {
            command.arg("--recognisers").arg(folder);
        }
        command
    }

    /// The process of the agent with this name.
    #[track_caller]
    pub fn agent(&mut self, name: &str) -> &mut Process {
        let agent = self.agents.iter_mut().find(|agent| agent.name == name);
        agent
            .and_then(|agent| agent.process.as_mut())
            .expect("the agent was started")
    }

    /// The text in the log of the agent with this name.
    #[track_caller]
    pub fn agent_log(&self, name: &str) -> String {
        let agent = self.agents.iter().find(|agent| agent.name == name);
        fs::read_to_string(&agent.expect("the agent was started").log).expect("the log can be read")
    }

    /// Waits until the agent with this name has ended. Returns its exit code.
    #[track_caller]
    pub fn agent_ended(&mut self, name: &str) -> Option<i32> {
        let code = self.agent(name).wait(Deadline::seconds(TIMEOUT_S)).code();
        self.agents
            .iter_mut()
            .find(|agent| agent.name == name)
            .expect("just waited for")
            .process = None;
        code
    }

    /// The worker with this name, as `worker show` prints it; none if that command fails, as for an unknown worker.
    pub fn worker(&self, name: &str) -> Option<Value> {
        let done = self.rebound(&["worker", "show", name, "-o", "json"]);
        serde_json::from_str(&done.stdout)
            .ok()
            .filter(|_| done.code == Some(0))
    }

    /// Runs `rebound` with these arguments against this cluster.
    #[track_caller]
    pub fn rebound(&self, args: &[&str]) -> Finished {
        let mut command = command("rebound", self.dir());
        command.env("REBOUND_SERVERS", self.addresses()).args(args);
        run(&mut command, Deadline::seconds(2 * TIMEOUT_S))
    }

    /// Like [`Cluster::rebound`], but with `-o json`. Checks the exit code, and returns the program's answer.
    #[track_caller]
    pub fn json(&self, code: i32, args: &[&str]) -> Value {
        let done = self.rebound(&[args, &["-o", "json"]].concat());
        assert_eq!(done.code, Some(code), "{args:?}: {done:?}");
        match serde_json::from_str(&done.stdout) {
            Ok(value) => value,
            Err(error) => panic!("{args:?} answered no JSON: {error}: {done:?}"),
        }
    }

    /// Runs `rebound submit` with these arguments, and checks the exit code. Returns the id of the first job.
    #[track_caller]
    pub fn submit(&self, code: i32, args: &[&str]) -> u64 {
        let answer = self.json(code, &[&["submit"], args].concat());
        answer[0]["job"]
            .as_u64()
            .unwrap_or_else(|| panic!("no job in {answer}"))
    }

    /// Waits until a job has ended, and checks the exit code of `rebound job wait`. Returns the job.
    #[track_caller]
    pub fn wait_job(&self, code: i32, job: u64) -> Value {
        let jobs = self.json(code, &["job", "wait", &job.to_string(), "--wait-timeout", "100s"]);
        jobs[0].clone()
    }

    /// All results of a job, in the order of its photos.
    #[track_caller]
    pub fn results(&self, job: u64) -> Vec<Value> {
        match self.json(0, &["job", "results", &job.to_string()]) {
            Value::Array(results) => results,
            other => panic!("results of job {job}: {other}"),
        }
    }

    /// Waits until `condition` holds, for at most [`TIMEOUT_S`].
    #[track_caller]
    pub fn wait_until(&self, mut condition: impl FnMut() -> bool, what: &str) {
        self.wait_for(|| condition().then_some(()), what);
    }

    /// Waits until `poll` returns something, for at most [`TIMEOUT_S`].
    #[track_caller]
    pub fn wait_for<T>(&self, poll: impl FnMut() -> Option<T>, what: &str) -> T {
        match poll_until(poll, Deadline::seconds(TIMEOUT_S)) {
            Some(found) => found,
            None => panic!("waited {TIMEOUT_S} s for {what}; status: {:#}", self.status()),
        }
    }

    /// Ends a test: checks that a job of five photos succeeds with `noop`, that no process has ended by itself, that
    /// the servers agree, and that nothing has panicked.
    #[track_caller]
    pub fn finish(self) {
        let photos: Vec<String> = (0..5).map(|at| format!("file:///after/{at}.jpg")).collect();
        let mut args = vec!["--recogniser", "noop", "--wait", "--wait-timeout", "60s"];
        args.extend(photos.iter().map(String::as_str));
        let answer = self.json(0, &[&["submit"], args.as_slice()].concat());
        assert_eq!(answer[0]["succeeded"], 5, "{answer}");
        self.close();
    }

    /// Like [`Cluster::finish`], but without the job, for tests that leave no agent running.
    #[track_caller]
    pub fn close(mut self) {
        self.converge();
        let servers = self.servers.iter_mut().map(|server| server.process.as_mut());
        let agents = self.agents.iter_mut().map(|agent| agent.process.as_mut());
        for process in servers.chain(agents).flatten() {
            assert_eq!(process.ended(), None, "process {} ended by itself", process.id());
        }
        for (log, text) in self.logs() {
            for words in PANIC_WORDS {
                assert!(!text.contains(words), "{} says {words:?}", log.display());
            }
        }
    }

    fn logs(&self) -> Vec<(PathBuf, String)> {
        let servers = self.servers.iter().map(|server| &server.log);
        let agents = self.agents.iter().map(|agent| &agent.log);
        let read = |log: &PathBuf| (log.clone(), fs::read_to_string(log).unwrap_or_default());
        servers.chain(agents).map(read).collect()
    }
}

impl Drop for Cluster {
    /// Kills all processes of the cluster at once. The agents' recognisers end with them, and the directory is deleted.
    fn drop(&mut self) {
        let servers = self.servers.iter_mut().map(|server| server.process.as_mut());
        let agents = self.agents.iter_mut().map(|agent| agent.process.as_mut());
        for process in agents.chain(servers).flatten() {
            process.signal(libc::SIGKILL);
        }
        if std::thread::panicking() {
            for (log, text) in self.logs() {
                let lines: Vec<&str> = text.lines().collect();
                let last = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
                eprintln!("--- {}, its last lines:\n{}", log.display(), last.join("\n"));
            }
        }
    }
}

/// A command that runs one of the project's programs in `dir`, unaffected by the settings of the user who runs the
/// tests.
pub fn command(name: &str, dir: &Path) -> Command {
    let mut command = Command::new(binary(name));
    without_ours(&mut command);
    command
        .env("XDG_CONFIG_HOME", dir)
        .env("NO_COLOR", "1")
        .current_dir(dir);
    command
}

/// Keeps a command from inheriting environment variables whose names begin with `REBOUND_`.
pub(crate) fn without_ours(command: &mut Command) {
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().starts_with("REBOUND_") {
            command.env_remove(variable);
        }
    }
}

/// Starts a process whose output is appended to the file `log`. `name` is for error messages.
#[track_caller]
pub fn spawn_logged(name: &str, command: &mut Command, log: &Path) -> Process {
    let file = File::options().create(true).append(true).open(log);
    let file = file.expect("a log can be opened");
    command.stdin(std::process::Stdio::null());
    command.stdout(file.try_clone().expect("a file can be cloned"));
    command.stderr(file);
    Process::spawn(name, command)
}

fn client_address(ports: &[u16], at: usize) -> String {
    format!("127.0.0.1:{}", ports[at * 3])
}

/// The configuration, as TOML, of the server at this index in the cluster `name`.
pub fn server_toml(name: &str, at: usize, data: &Path, ports: &[u16], options: &Options) -> String {
    let address = |at: usize| format!("\"127.0.0.1:{}\"", ports[at]);
    let members = (0..SERVERS).map(|member| {
        let (client, peer) = (address(member * 3), address(member * 3 + 1));
        format!(
            "[[members]]\nid = {}\npeer = {peer}\nclient = {client}\n",
            member + 1
        )
    });
    format!(
        "cluster = \"{name}\"\nserver = {}\ndata_dir = {:?}\n[listen]\nclient = {}\npeer = {}\nhttp = {}\n\
         [store]\ncache_mib = 8\nwrite_buffer_mib = 16\n{}\n{}",
        at + 1,
        data,
        address(at * 3),
        address(at * 3 + 1),
        address(at * 3 + 2),
        options.server_toml,
        members.collect::<String>()
    )
}
