//! The context that every command gets: the settings in force, the output, and clients of the cluster.

use std::io::{self, IsTerminal};

use clap::Args;
use rebound_client::Client;
use tracing_subscriber::EnvFilter;

use crate::exit::{Exit, Failure};
use crate::login::Login;
use crate::output::{Out, duration};
use crate::settings::Settings;

/// What every command gets: the settings, the output, and clients of the cluster.
pub struct Context {
    /// All settings in force.
    pub settings: Settings,
    /// Output on stdout, and notes on stderr.
    pub out: Out,
}

/// The option `--stale` of commands that read.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Stale {
    /// Take the answer of the first server that responds, leader or not, and show how old it may be
    #[arg(long)]
    stale: bool,
}

impl Context {
    /// A context whose output has the format that the settings ask for.
    pub fn new(settings: Settings) -> Self {
        let out = Out::new(settings.output.value, settings.color.value, settings.quiet.value);
        Self { settings, out }
    }

    /// A client for the servers and the environment in the settings.
    pub fn client(&self) -> Client {
        let Login { security, token, .. } = self.settings.login.clone();
        let servers = self.settings.servers.value.clone();
        let client = Client::secure(servers, self.settings.timeout.value, security, token);
        let login = self.settings.login.clone();
        let client = client.on_new_addresses(move |addresses| login.update_servers(addresses));
        client.within(self.settings.environment.value.clone())
    }

    /// A client for reads. If the user gave `--stale`, it accepts an older state from any server.
    pub fn reader(&self, stale: Stale) -> Client {
        if stale.stale {
            self.client().stale()
        } else {
            self.client()
        }
    }

    /// Prints how old the data that `client` read may be, if the user allowed stale reads.
    pub fn print_staleness(&mut self, client: &Client) {
        let Some(seen) = client.seen() else { return };
        let age = seen
            .age
            .map(|age| u64::try_from(age.as_micros()).unwrap_or(u64::MAX));
        self.out.note(&match (seen.index, age.map(duration)) {
            (0, Some(age)) => format!("The answer is {age} old."),
            (index, Some(age)) => format!("As of index {index}, {age} old."),
            (0, None) => "That server has not heard a leader since it started.".to_owned(),
            (index, None) => {
                format!("As of index {index}; that server has not heard a leader since it started.")
            }
        });
    }

    /// Runs an async command, after renewing the user's certificate if that is due. The command logs to stderr, at the
    /// level that `--verbose` selects.
    pub fn block_on<A>(
        &mut self,
        command: impl AsyncFnOnce(&mut Self, A) -> Result<Exit, Failure>,
        args: A,
    ) -> Result<Exit, Failure> {
        self.start_log();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build();
        let runtime = runtime.map_err(|error| Failure::failed(format!("cannot start threads: {error}")))?;
        runtime.block_on(async {
            self.settings.login.renew(&self.settings.servers.value).await;
            command(self, args).await
        })
    }

    fn start_log(&self) {
        let filter = match self.settings.verbose.value {
            0 => return,
            1 => EnvFilter::new("off,rebound=debug"),
            _ => EnvFilter::new("debug"),
        };
        let color = self.settings.color.value && io::stderr().is_terminal();
        // Ignore errors: `try_init` fails if this process already has a log subscriber, and that one then stays.
        let _ = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_ansi(color)
            .with_writer(io::stderr)
            .try_init();
    }
}
