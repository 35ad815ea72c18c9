//! The language of the test scripts in `tests/scripts`: each variant of [`Command`] is one command.

mod access;
pub mod player;
mod values;

use values::{Amount, Filler, ServerName, Size, Span, Tasks};

/// A command of a script. Positional arguments come first, in the order of the fields.
#[derive(goldenscript::Command)]
pub enum Command {
    /// Starts this number of servers with empty disks, and waits until one leads. `log_keep`: when this many applied
    /// entries are in the log, the older half of them is deleted. `version`: the cluster's version; by default the
    /// first one.
    Servers {
        count: u64,
        #[arg(key)]
        log_keep: Option<u64>,
        #[arg(key)]
        version: Option<u16>,
    },
    /// Lets this number of ticks (50 ms each) pass.
    Tick(u64),
    /// Lets time pass, such as `10s` or `250ms`. Workers send a heartbeat every second unless they are silent.
    Advance(Span),
    /// Pauses all servers and workers for this time.
    Pause(Span),
    /// Waits until there is a leader that is not cut off from the other servers.
    Elect,

    /// Cuts a server's power. Servers are given by number, or as `leader`.
    Crash(ServerName),
    /// Starts a crashed server again from its disk.
    Start(u64),
    /// Separates a server from the other servers; clients and workers still reach it.
    Cut(ServerName),
    /// Reconnects all servers.
    Heal,
    /// Holds back messages between servers.
    Hold,
    /// Delivers the held messages; those that they cause are held again.
    Deliver,
    /// Drops the held messages.
    Drop,
    /// Stops holding messages back.
    Release,
    /// Makes a server's disk write only on `sync`; `slow=false` returns to immediate writes.
    Disk {
        who: ServerName,
        #[arg(key)]
        slow: bool,
    },
    /// Makes a server's disk complete all pending writes.
    Sync(ServerName),
    /// Shows the status of each server.
    Status,
    /// Shows how up to date a server's local state is: the last log entry that it has applied, and the state's age. The
    /// server uses this state to answer reads without the leader.
    Stale(ServerName),
    /// Starts a new server with an empty disk.
    Join(u64),
    /// Deletes a server's disk and starts the server again under the same id.
    Wipe(u64),
    /// The operator adds a server. `replace` names the server that it replaces.
    Add {
        server: u64,
        #[arg(key)]
        replace: Option<u64>,
        #[arg(key)]
        timeout: Option<Span>,
    },
    /// The operator removes a server.
    Remove {
        server: u64,
        #[arg(key)]
        at: Option<ServerName>,
    },
    /// The operator transfers leadership to the best follower, or to the given server.
    Transfer {
        #[arg(key)]
        to: Option<u64>,
    },
    /// Tells a server that it is about to stop.
    Resign(ServerName),
    /// Shows the cluster's members.
    Members,

    /// Opens a job with photos and closes it, unless `open` is set. `key` is the idempotency key.
    Submit {
        job: String,
        #[arg(key)]
        photos: u64,
        #[arg(key)]
        key: Option<Filler>,
        #[arg(key, optional)]
        open: bool,
        #[arg(key, optional)]
        priority: u8,
        #[arg(key)]
        deadline: Option<Span>,
        #[arg(key)]
        recogniser: Option<String>,
        #[arg(key, optional)]
        attempts: u32,
        /// If true, tasks that miss the deadline are dropped, but not while a worker holds them.
        #[arg(key, optional)]
        drop_late: bool,
        #[arg(key, optional)]
        memory: u32,
        #[arg(key, optional)]
        labels: u64,
        /// Minimum length of each photo's URI, in bytes: shorter ones are filled up.
        #[arg(key, optional)]
        uri: Size,
        #[arg(key)]
        content: Option<String>,
        #[arg(key)]
        env: Option<String>,
        #[arg(key)]
        at: Option<ServerName>,
        #[arg(key)]
        timeout: Option<Span>,
    },
    /// Adds photos to a job, by default at its end; `offset` sets another position.
    Append {
        job: String,
        #[arg(key)]
        photos: u64,
        #[arg(key)]
        offset: Option<u64>,
        /// Name that the photos' URIs are made of; by default the job's name.
        #[arg(key)]
        content: Option<String>,
        #[arg(key)]
        env: Option<String>,
    },
    /// Closes a job to further photos.
    Close {
        job: String,
        #[arg(key)]
        total: u64,
    },
    /// Cancels a job.
    Cancel {
        job: String,
        #[arg(key)]
        env: Option<String>,
    },
    /// Shows a job.
    Get {
        job: String,
        #[arg(key)]
        at: Option<ServerName>,
        #[arg(key)]
        env: Option<String>,
        #[arg(key)]
        timeout: Option<Span>,
    },
    /// Waits until a job changes, and shows it.
    Watch {
        job: String,
        #[arg(key)]
        timeout: Option<Span>,
    },
    /// Shows a task; if several are given, only the first.
    Task(Tasks),
    /// Shows the jobs of the environment `default`, newest first.
    Jobs,
    /// Shows all workers.
    Workers,
    /// Writes a small entry to the log, `times` times.
    Count {
        #[arg(key)]
        times: Option<u64>,
        #[arg(key)]
        at: Option<ServerName>,
        #[arg(key)]
        timeout: Option<Span>,
    },
    /// The operator drains a worker.
    Drain(String),
    /// The operator changes a setting.
    Set(String, Amount),
    /// Shows the settings that differ from their defaults.
    Settings,
    /// The operator changes an environment's limits and weight.
    Allot {
        name: String,
        #[arg(key)]
        weight: Option<u32>,
        #[arg(key)]
        waiting: Option<u64>,
        #[arg(key)]
        jobs: Option<u64>,
        #[arg(key)]
        given: Option<u64>,
    },
    /// Shows all environments.
    Environments,
    /// An admin creates a user of the environment `default`, or changes the user's role.
    User(String, String),
    /// An admin revokes a user of the environment `default`.
    Revoke(String),
    /// An admin adds a secret: a login code for a user, or a token for machines that join as workers.
    Secret {
        secret: String,
        #[arg(key)]
        user: Option<String>,
        #[arg(key)]
        lasts: Span,
        #[arg(key)]
        uses: u32,
    },
    /// Somebody redeems a secret for a certificate, for the machine `worker` if one is named.
    Enrol {
        secret: String,
        #[arg(key)]
        worker: Option<String>,
    },
    /// Shows all users, workers and secrets.
    Access,

    /// A worker opens a stream and introduces itself. Change `process` to simulate a restarted agent.
    Hello {
        worker: String,
        #[arg(key)]
        slots: Option<u32>,
        #[arg(key)]
        recognisers: Option<String>,
        #[arg(key)]
        memory: Option<u32>,
        #[arg(key)]
        process: Option<u64>,
        #[arg(key)]
        at: Option<ServerName>,
    },
    /// A worker sends a heartbeat. `full`: its spool is full. `answer`, `fetch` and `service` are the times that it
    /// measured: until results are answered, to fetch a photo, and to process one. Later heartbeats repeat them.
    Heartbeat {
        worker: String,
        #[arg(key, optional)]
        full: bool,
        #[arg(key)]
        answer: Option<Span>,
        #[arg(key)]
        fetch: Option<Span>,
        #[arg(key)]
        service: Option<Span>,
        /// The worker's progress in a run. The worker has started every task of the run up to the last task in this
        /// range.
        #[arg(key)]
        started: Option<Tasks>,
    },
    /// A worker reports attempts: successes, or failures if a cause is given. `given` is the fence; by default the
    /// latest one that the worker received for the task.
    Result {
        worker: String,
        tasks: Tasks,
        #[arg(key)]
        given: Option<String>,
        #[arg(key)]
        cause: Option<String>,
        /// Size of the recogniser's output, in bytes.
        #[arg(key, optional)]
        size: Size,
    },
    /// A worker says that it is about to end; `empty`: it has nothing left to do or to report.
    Leave {
        worker: String,
        #[arg(key, optional)]
        empty: bool,
    },
    /// A worker stops sending heartbeats, although its stream stays open.
    Silent(String),
    /// A silent worker sends heartbeats again.
    Speak(String),
}
