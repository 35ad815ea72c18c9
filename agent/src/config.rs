//! The agent's settings: flags, environment variables and a TOML file. Flags override environment variables, and these
//! override the file. [`Options`] is what the user writes, [`Config`] the checked result.

pub(crate) mod values;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use rebound_proto::v1;
use rebound_tls::{Credentials, Invitation};
use reqwest::Url;
use serde::Deserialize;
use thiserror::Error;

use crate::address::{Address, AddressError, AllowedAddresses};
use crate::data_dir::{SERVERS_FILE, TLS_FOLDER};
use crate::link::MAX_SERVERS;
use crate::machine::limits::{DEFAULT_RESULT_BYTES, MAX_SLOTS};
use crate::noop::NOOP_BYTES;
use crate::recognise::child::MAX_THREADS;
pub use values::Int8;
use values::{
    checked_folders, checked_name, in_range, parse_allow_url, parse_endpoint, parse_give_up_after,
    parse_imds, parse_pool, parse_results,
};

/// Longest name of a machine, in bytes.
pub const MAX_NAME_BYTES: usize = 64;

/// Default limit for the number of results in the spool.
pub const DEFAULT_SPOOL_RESULTS: usize = 10_000;

/// Default limit for the size of the spool, in MiB.
pub const DEFAULT_SPOOL_MIB: usize = 64;

/// Default size limit of a fetched photo, in MiB. Each recogniser has its own limit as well.
pub const DEFAULT_PHOTO_MIB: u64 = 128;

/// Default limit for the disk space of downloaded photos, in MiB.
pub const DEFAULT_LOADED_MIB: u64 = 2048;

/// For how long a photo is fetched again by default while its source has a passing fault, in seconds.
pub const DEFAULT_RETRY_SOURCE_SECS: u64 = 300;

/// Upper bound of the setting `clock_rate`, which says how many times faster than real time a simulated spot market
/// runs.
pub const MAX_CLOCK_RATE: u64 = 3_600;

/// Upper bound of the setting `noop_us`. That setting is the median time, in µs, that the built-in recogniser `noop`
/// waits for each photo to imitate work.
pub const MAX_NOOP_US: u64 = 3_600_000_000;

/// Largest configuration file accepted, in bytes.
pub const MAX_CONFIG_BYTES: u64 = 256 * 1024;

/// Why the agent's settings cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The configuration file, or the file with the invitation, cannot be read.
    #[error("the configuration {path}: {error}")]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The operating system's error.
        error: std::io::Error,
    },
    /// The configuration file is not valid.
    #[error("the configuration {path}: {message}")]
    Parse {
        /// Path of the configuration file.
        path: PathBuf,
        /// What is wrong with the file, with the line number where there is one.
        message: String,
    },
    /// A server's address is malformed, or not allowed without credentials.
    #[error("--server: {0}")]
    Address(#[from] AddressError),
    /// A setting is missing, or its value is not allowed.
    #[error("--{flag}: {problem}")]
    Value {
        /// The setting's flag without its leading dashes; the configuration file writes `_` for `-`.
        flag: &'static str,
        /// What is wrong with the value, and what to write instead.
        problem: String,
    },
}

fn wrong(flag: &'static str, problem: impl Into<String>) -> ConfigError {
    ConfigError::Value {
        flag,
        problem: problem.into(),
    }
}

/// Format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Plain text for people.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// All settings, from flags, environment variables or the file.
#[derive(Debug, Clone, Default, Args, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub struct Options {
    /// Servers of the cluster, host:port; without credentials only loopback addresses
    #[arg(
        long,
        env = "REBOUND_SERVERS",
        value_delimiter = ',',
        value_name = "HOST:PORT,…"
    )]
    #[serde(default)]
    pub server: Vec<String>,

    /// Folder with the certificate that this machine shows to servers; default: tls in --data-dir, if it is there
    #[arg(long, env = "REBOUND_AGENT_CREDENTIALS", value_name = "DIR")]
    pub credentials: Option<PathBuf>,

    /// File with the invitation that `rebound worker token create` printed. With it this machine gets its first
    /// certificate, and a new one whenever servers refuse its own
    #[arg(long, env = "REBOUND_INVITATION", value_name = "FILE")]
    pub invitation: Option<PathBuf>,

    /// The machine's own name, at most 64 bytes; default: the host name
    #[arg(long, env = "REBOUND_AGENT_NAME")]
    pub name: Option<String>,

    /// How many photos recognisers work on at a time; default: one for each CPU
    #[arg(long)]
    pub slots: Option<u32>,

    /// Folder for the agent's files, such as results that the cluster has not acknowledged; each agent needs its own
    #[arg(long, env = "REBOUND_AGENT_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Folder that contains one folder for each recogniser
    #[arg(long, env = "REBOUND_RECOGNISERS", value_name = "DIR")]
    pub recognisers: Option<PathBuf>,

    /// A recogniser to offer, which must load; repeatable; default: all that load (`noop` is always offered)
    #[arg(long, value_name = "NAME")]
    #[serde(default)]
    pub recogniser: Vec<String>,

    /// When to use a recogniser's quantised models, which are in the folder NAME-int8 beside its own; default: auto
    #[arg(long, value_enum, value_name = "WHEN")]
    pub int8: Option<Int8>,

    /// Threads that a recogniser uses for one photo; default: 1
    #[arg(long)]
    pub threads_per_slot: Option<usize>,

    /// CPU for recognisers, in thousandths of a CPU; default: all CPUs that the agent's cgroup allows
    #[arg(long)]
    pub milli_cpu: Option<u32>,

    /// Memory for recognisers; default: all memory that the agent's cgroup allows
    #[arg(long, value_name = "MIB")]
    pub memory_mib: Option<u32>,

    /// Memory limit of each recogniser process; 0: no limit; default: same as --memory-mib
    #[arg(long, value_name = "MIB")]
    pub child_memory_mib: Option<u64>,

    /// Number of GPUs for recognisers; default: 0
    #[arg(long)]
    pub gpus: Option<u32>,

    /// The machine's capacity pool: REGION/ZONE-ID/INSTANCE-TYPE/spot or …/on-demand
    #[arg(long)]
    pub pool: Option<String>,

    /// Maximum size of a fetched photo; default: 128, or up to 1024 if its recogniser's manifest allows more
    #[arg(long, value_name = "MIB")]
    pub max_photo_mib: Option<u64>,

    /// Allow photos from http(s) or S3 URLs below this one, which must end with / (s3://bucket/ allows a whole bucket,
    /// and s3://*/ all buckets);
    /// repeatable; default: none
    #[arg(long, env = "REBOUND_ALLOW_URL", value_delimiter = ',', value_name = "URL,…")]
    #[serde(default)]
    pub allow_url: Vec<String>,

    /// Allow file:// photos only from this folder and those below it; repeatable; default: any file except the agent's
    /// own and the system's
    #[arg(
        long,
        env = "REBOUND_ALLOW_FOLDER",
        value_delimiter = ',',
        value_name = "DIR,…"
    )]
    #[serde(default)]
    pub allow_folder: Vec<PathBuf>,

    /// For how long a photo is fetched again while its source is busy, before an attempt fails. If the source gives no
    /// photo at all, none fails; default: 300
    #[arg(long, value_name = "SECONDS")]
    pub retry_source_secs: Option<u64>,

    /// End with exit code 12 after this time without contact to a leader, such as 90s, 30m or 2h; default: wait for ever
    #[arg(long, env = "REBOUND_GIVE_UP_AFTER", value_name = "DURATION")]
    pub give_up_after: Option<String>,

    /// Also store each result in S3 below this URL, which must end with /, as CLUSTER/JOB/TASK; this happens before the
    /// cluster records the result
    #[arg(long, env = "REBOUND_RESULTS", value_name = "URL")]
    pub results: Option<String>,

    /// Use this service instead of Amazon's S3
    #[arg(long, env = "REBOUND_S3_ENDPOINT", value_name = "URL")]
    pub s3_endpoint: Option<String>,

    /// Maximum disk space for downloaded photos at a time; default: 2048
    #[arg(long, value_name = "MIB")]
    pub max_loaded_mib: Option<u64>,

    /// Maximum number of results kept until the cluster acknowledges them; default: 10000
    #[arg(long, value_name = "N")]
    pub spool_max_results: Option<usize>,

    /// Maximum size of all results kept until the cluster acknowledges them; default: 64
    #[arg(long, value_name = "MIB")]
    pub spool_max_mib: Option<usize>,

    /// Length of the answer of `noop`, for benchmarks
    #[arg(long, value_name = "BYTES", hide = true)]
    pub noop_bytes: Option<usize>,

    /// File from which `noop` cuts its answers, for benchmarks
    #[arg(long, value_name = "FILE", hide = true)]
    pub noop_text: Option<PathBuf>,

    /// Median duration of `noop`, in µs: imitates recognition in simulated markets
    #[arg(long, value_name = "US", hide = true)]
    pub noop_us: Option<u64>,

    /// Metadata service for the machine's identity, and for notices that it will be taken back; `ec2` for EC2's own;
    /// default: none
    #[arg(long, env = "REBOUND_IMDS", value_name = "URL")]
    pub imds: Option<String>,

    /// Speed of the simulated market, as a multiple of real time: the time between a notice and the machine's end is
    /// that much shorter
    #[arg(long, value_name = "N", hide = true)]
    pub clock_rate: Option<u64>,

    /// How long the machine had been up when this process started, in µs; for simulated machines, where the system's
    /// uptime is that of the host
    #[arg(long, value_name = "US", hide = true)]
    pub up_us: Option<u64>,

    /// What to log, for example info or rebound_agent=debug
    #[arg(long, env = "REBOUND_LOG", value_name = "FILTER")]
    pub log: Option<String>,

    /// Format of log lines
    #[arg(long, value_enum)]
    pub log_format: Option<LogFormat>,

    /// The file from which settings were read.
    #[arg(skip)]
    #[serde(skip)]
    pub file: Option<PathBuf>,
}

/// The agent's settings after all checks.
#[derive(Debug, Clone)]
pub struct Config {
    /// Addresses of the cluster's servers; empty only if the data directory has some.
    pub servers: Vec<Address>,
    /// Folder with the machine's certificate, or where its first one will be stored.
    pub credentials: PathBuf,
    /// The file with the invitation. It is read whenever the machine needs one, so an operator can replace it.
    pub invitation: Option<PathBuf>,
    /// The file from which settings were read.
    pub file: Option<PathBuf>,
    /// The machine's own name, 1 to [`MAX_NAME_BYTES`] bytes.
    pub name: String,
    /// How many photos recognisers work on at a time, 1 to [`MAX_SLOTS`].
    pub slots: u32,
    /// Folder for the agent's files, such as the spool and downloaded photos. Each agent needs its own.
    pub data_dir: PathBuf,
    /// Folder that contains the recognisers' folders.
    pub recognisers: Option<PathBuf>,
    /// Names of the recognisers to offer; each of them must load. If empty, the agent offers every recogniser that
    /// loads.
    pub wanted: Vec<String>,
    /// When to use quantised models.
    pub int8: Int8,
    /// Threads that a recogniser uses for one photo, 1 to [`MAX_THREADS`].
    pub threads: usize,
    /// CPU, memory and GPUs for recognisers.
    pub resources: v1::Resources,
    /// Memory limit of each recogniser process, in MiB; raised to [`runner::MIN_CHILD_MEMORY_MIB`] if lower. `None`: no
    /// limit.
    pub child_memory_mib: Option<u64>,
    /// The machine's capacity pool: region, zone, instance type and market.
    pub pool: Option<v1::Pool>,
    /// Largest photo that is fetched, in bytes.
    pub max_photo_bytes: u64,
    /// Photos are downloaded only if their URL starts with one of these.
    pub allow_url: Vec<Url>,
    /// Local photos must lie below one of these folders, unless there are none.
    pub allow_folder: Vec<PathBuf>,
    /// For how long a photo is fetched again while its source has a passing fault.
    pub retry_source_for: Duration,
    /// The agent ends after this time without contact to a leader; `None`: it waits for ever.
    pub give_up_after: Option<Duration>,
    /// S3 bucket and key prefix for copies of the results; `None`: no copies.
    pub results: Option<(String, String)>,
    /// S3 service to use instead of Amazon's.
    pub s3_endpoint: Option<Url>,
    /// Maximum disk space for downloaded photos at a time, in bytes. If `max_photo_bytes` is larger, that value applies
    /// instead, so that one photo always fits.
    pub max_loaded_bytes: u64,
    /// Maximum number of results in the spool, at least 1.
    pub spool_max_results: usize,
    /// Maximum size of all results in the spool, in bytes.
    pub spool_max_bytes: usize,
    /// Length of `noop`'s answer in bytes, 1 to [`DEFAULT_RESULT_BYTES`].
    pub noop_bytes: usize,
    /// File from which `noop` cuts its answers; see [`Noop::answer`](crate::noop::Noop::answer).
    pub noop_text: Option<PathBuf>,
    /// Median time that the built-in recogniser `noop` waits for each photo, in µs, to imitate work; 0: it does not
    /// wait.
    pub noop_us: u64,
    /// URL of EC2's metadata service, which provides the machine's identity document and interruption notices. `None`:
    /// the agent does not use the service.
    pub imds: Option<Url>,
    /// Speed of the simulated market as a multiple of real time, 1 to [`MAX_CLOCK_RATE`]; 1 in real operation.
    pub clock_rate: u64,
    /// How long the machine had been up when this process started, in µs; `None`: ask the operating system.
    pub up_us: Option<u64>,
}

impl Options {
    /// Fills in the settings that neither a flag nor an environment variable sets, from the TOML file at `path`.
    pub fn over_file(mut self, path: &Path) -> Result<Options, ConfigError> {
        let read = |error| ConfigError::Read {
            path: path.into(),
            error,
        };
        let size = std::fs::metadata(path).map_err(read)?.len();
        if size > MAX_CONFIG_BYTES {
            let message = format!("it has {size} bytes; at most {MAX_CONFIG_BYTES} are read");
            return Err(ConfigError::Parse {
                path: path.into(),
                message,
            });
        }
        let text = rebound_text::decode(std::fs::read(path).map_err(read)?).map_err(|error| {
            let message = format!("line {}: {error}", error.line);
            ConfigError::Parse {
                path: path.into(),
                message,
            }
        })?;
        let file: Options = toml::from_str(&text).map_err(|error| ConfigError::Parse {
            path: path.into(),
            message: error.to_string(),
        })?;
        if self.server.is_empty() {
            self.server = file.server;
        }
        if self.recogniser.is_empty() {
            self.recogniser = file.recogniser;
        }
        if self.allow_url.is_empty() {
            self.allow_url = file.allow_url;
        }
        if self.allow_folder.is_empty() {
            self.allow_folder = file.allow_folder;
        }
        Ok(Options {
            file: Some(path.to_owned()),
            allow_folder: self.allow_folder,
            retry_source_secs: self.retry_source_secs.or(file.retry_source_secs),
            give_up_after: self.give_up_after.or(file.give_up_after),
            allow_url: self.allow_url,
            server: self.server,
            recogniser: self.recogniser,
            credentials: self.credentials.or(file.credentials),
            invitation: self.invitation.or(file.invitation),
            name: self.name.or(file.name),
            slots: self.slots.or(file.slots),
            data_dir: self.data_dir.or(file.data_dir),
            recognisers: self.recognisers.or(file.recognisers),
            int8: self.int8.or(file.int8),
            threads_per_slot: self.threads_per_slot.or(file.threads_per_slot),
            milli_cpu: self.milli_cpu.or(file.milli_cpu),
            memory_mib: self.memory_mib.or(file.memory_mib),
            child_memory_mib: self.child_memory_mib.or(file.child_memory_mib),
            gpus: self.gpus.or(file.gpus),
            pool: self.pool.or(file.pool),
            max_photo_mib: self.max_photo_mib.or(file.max_photo_mib),
            max_loaded_mib: self.max_loaded_mib.or(file.max_loaded_mib),
            results: self.results.or(file.results),
            s3_endpoint: self.s3_endpoint.or(file.s3_endpoint),
            spool_max_results: self.spool_max_results.or(file.spool_max_results),
            spool_max_mib: self.spool_max_mib.or(file.spool_max_mib),
            noop_bytes: self.noop_bytes.or(file.noop_bytes),
            noop_text: self.noop_text.or(file.noop_text),
            noop_us: self.noop_us.or(file.noop_us),
            imds: self.imds.or(file.imds),
            clock_rate: self.clock_rate.or(file.clock_rate),
            up_us: self.up_us.or(file.up_us),
            log: self.log.or(file.log),
            log_format: self.log_format.or(file.log_format),
        })
    }

    /// Checks the settings and fills in defaults.
    pub fn check(self) -> Result<Config, ConfigError> {
        let data_dir = self
            .data_dir
            .ok_or_else(|| wrong("data-dir", "give a folder of the agent's own"))?;
        let credentials = self.credentials.unwrap_or_else(|| data_dir.join(TLS_FOLDER));
        let invitation = match self.invitation.as_deref().map(read_invitation).transpose() {
            // A machine that has its certificate can work without the invitation.
            Err(_) if Credentials::are_in(&credentials) => None,
            read => read?,
        };
        let reach = if invitation.is_some() || Credentials::are_in(&credentials) {
            AllowedAddresses::Everywhere
        } else {
            AllowedAddresses::ThisMachine
        };
        let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u32);
        let memory_mib = self.memory_mib.unwrap_or_else(values::memory_mib);
        let named = match (&invitation, self.server.is_empty()) {
            (Some(invitation), true) => &invitation.servers,
            _ => &self.server,
        };
        let mut servers = named
            .iter()
            .map(|text| Address::parse(text, reach))
            .collect::<Result<Vec<_>, _>>()?;
        servers.dedup();
        if servers.is_empty() && !data_dir.join(SERVERS_FILE).is_file() {
            return Err(wrong(
                "server",
                "give the cluster's servers, for example 127.0.0.1:7401,127.0.0.1:7402",
            ));
        }
        if servers.len() > MAX_SERVERS {
            return Err(wrong(
                "server",
                format!("{} servers; at most {MAX_SERVERS} are tried", servers.len()),
            ));
        }
        if !self.recogniser.is_empty()
            && self.recognisers.is_none()
            && self.recogniser.iter().any(|name| name != "noop")
        {
            return Err(wrong(
                "recognisers",
                "give the folder that holds the recognisers named by --recogniser",
            ));
        }
        let child_memory = self.child_memory_mib.unwrap_or(memory_mib.into());
        Ok(Config {
            servers,
            name: checked_name(self.name)?,
            slots: in_range("slots", self.slots.unwrap_or(cpus.min(MAX_SLOTS)), 1, MAX_SLOTS)?,
            credentials,
            invitation: self.invitation,
            file: self.file,
            data_dir,
            recognisers: self.recognisers,
            wanted: self.recogniser,
            int8: self.int8.unwrap_or_default(),
            threads: in_range(
                "threads-per-slot",
                self.threads_per_slot.unwrap_or(1),
                1,
                MAX_THREADS,
            )?,
            resources: v1::Resources {
                milli_cpu: self.milli_cpu.unwrap_or(cpus.saturating_mul(1000)),
                memory_mib,
                gpus: self.gpus.unwrap_or(0),
            },
            child_memory_mib: Some(child_memory).filter(|mib| *mib > 0),
            pool: self.pool.as_deref().map(parse_pool).transpose()?,
            max_photo_bytes: in_range(
                "max-photo-mib",
                self.max_photo_mib.unwrap_or(DEFAULT_PHOTO_MIB),
                1,
                1 << 20,
            )? << 20,
            allow_url: parse_allow_url(&self.allow_url)?,
            allow_folder: checked_folders(self.allow_folder)?,
            retry_source_for: Duration::from_secs(in_range(
                "retry-source-secs",
                self.retry_source_secs.unwrap_or(DEFAULT_RETRY_SOURCE_SECS),
                0,
                86_400,
            )?),
            results: self.results.as_deref().map(parse_results).transpose()?,
            s3_endpoint: self.s3_endpoint.as_deref().map(parse_endpoint).transpose()?,
            max_loaded_bytes: in_range(
                "max-loaded-mib",
                self.max_loaded_mib.unwrap_or(DEFAULT_LOADED_MIB),
                1,
                1 << 20,
            )? << 20,
            spool_max_results: in_range(
                "spool-max-results",
                self.spool_max_results.unwrap_or(DEFAULT_SPOOL_RESULTS),
                1,
                1_000_000,
            )?,
            spool_max_bytes: in_range(
                "spool-max-mib",
                self.spool_max_mib.unwrap_or(DEFAULT_SPOOL_MIB),
                1,
                1 << 16,
            )? << 20,
            noop_bytes: in_range(
                "noop-bytes",
                self.noop_bytes.unwrap_or(NOOP_BYTES),
                1,
                DEFAULT_RESULT_BYTES,
            )?,
            noop_text: self.noop_text.clone(),
            noop_us: in_range("noop-us", self.noop_us.unwrap_or(0), 0, MAX_NOOP_US)?,
            imds: self.imds.as_deref().map(parse_imds).transpose()?,
            clock_rate: in_range("clock-rate", self.clock_rate.unwrap_or(1), 1, MAX_CLOCK_RATE)?,
            up_us: self.up_us,
            give_up_after: self
                .give_up_after
                .as_deref()
                .map(parse_give_up_after)
                .transpose()?,
        })
    }
}

/// Reads the invitation in a file.
pub fn read_invitation(path: &Path) -> Result<Invitation, ConfigError> {
    let text = std::fs::read_to_string(path).map_err(|error| ConfigError::Read {
        path: path.into(),
        error,
    })?;
    text.parse()
        .map_err(|error: rebound_tls::InvitationError| wrong("invitation", error.to_string()))
}

#[cfg(test)]
#[path = "config_tests.rs"]
mod tests;
