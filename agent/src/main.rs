//! `rebound-agent`, the worker program. Its hidden subcommand `recognise` runs one recogniser in a child process.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use rebound_agent::agent::StartError;
use rebound_agent::bench::{self, BenchArgs};
use rebound_agent::config::{LogFormat, Options};
use rebound_agent::log_copy;
use rebound_agent::recognise::siglip::install::{self, FetchArgs};
use rebound_agent::recognise::{ChildArgs, child_main, sandbox};
use tracing::{Level, error};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;

/// Exit status for wrong arguments or settings.
const USAGE: u8 = 2;
/// Exit status after `--give-up-after` without a leader.
const GAVE_UP: u8 = 12;

/// The worker of Rebound: takes photos from the cluster, runs recognisers on them, and reports the results.
#[derive(Parser)]
#[command(name = "rebound-agent", version = rebound_agent::agent::VERSION, args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: RunArgs,
}

#[derive(Subcommand)]
enum Command {
    /// Work until SIGTERM or SIGINT (the default)
    Run(Box<RunArgs>),
    /// Measure how many photos a second this machine recognises, and the time and memory it needs; takes a minute
    Bench(Box<BenchArgs>),
    /// Make the recogniser shelf-large: download SigLIP 2 (1.5 GB), check it and convert it, once; needs 3 GB of memory
    Fetch(FetchArgs),
    /// Run one recogniser that reads requests on stdin and answers on stdout (started by the agent itself)
    #[command(hide = true)]
    Recognise {
        /// The recogniser's folder
        #[arg(long, value_name = "DIR")]
        recogniser: PathBuf,
        /// Threads for each photo
        #[arg(long, default_value_t = 1)]
        threads: usize,
        /// Number of a GPU that the recogniser may use; default: the processor runs its models
        #[arg(long, value_name = "N")]
        gpu: Vec<i32>,
        /// Where a program gets its temporary folder
        #[arg(long, value_name = "DIR", default_value_os_t = std::env::temp_dir())]
        scratch: PathBuf,
        /// A first load: the program gets this machine's network, and the files that it adds go into this folder
        #[arg(long, value_name = "DIR")]
        downloads: Option<PathBuf>,
    },
    /// Check that this machine can run pushed programs in a sandbox
    CheckSandbox,
}

#[derive(Args)]
struct RunArgs {
    /// A TOML file with any of these settings, with `_` in place of `-`; flags override it
    #[arg(long, env = "REBOUND_AGENT_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
}

fn main() -> ExitCode {
    abort_on_panic();
    let cli = Cli::parse();
    match cli.command {
        Some(Command::Recognise {
            recogniser,
            threads,
            gpu: gpus,
            scratch,
            downloads,
        }) => child_main(&ChildArgs {
            recogniser,
            threads,
            gpus,
            scratch,
            downloads,
        }),
        Some(Command::CheckSandbox) => match sandbox::try_out() {
            Ok(()) => ExitCode::SUCCESS,
            Err(why) => {
                eprintln!("{why}");
                ExitCode::FAILURE
            }
        },
        Some(Command::Run(args)) => run(*args),
        Some(Command::Bench(args)) => run_to_end("bench", bench::run(&args)),
        Some(Command::Fetch(args)) => run_to_end("fetch", async {
            eprintln!(
                "The recogniser is ready in {}",
                install::run(&args).await?.display()
            );
            Ok(())
        }),
        None => run(cli.run),
    }
}

/// Aborts the process on a panic, because a panic is a broken invariant. The spool survives.
fn abort_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        report(info);
        std::process::abort();
    }));
}

fn run(args: RunArgs) -> ExitCode {
    let options = match args.config {
        Some(path) => args.options.over_file(&path),
        None => Ok(args.options),
    };
    let checked = options.and_then(|options| {
        let log = (options.log.clone(), options.log_format.unwrap_or_default());
        Ok((log, options.check()?))
    });
    let ((filter, format), config) = match checked {
        Ok(checked) => checked,
        Err(error) => return usage(&error.to_string()),
    };
    if let Err(problem) = start_log(filter.as_deref().unwrap_or("info"), format) {
        return usage(&problem);
    }
    let runtime = match one_thread() {
        Ok(runtime) => runtime,
        Err(error) => {
            error!(%error, "no runtime");
            return ExitCode::FAILURE;
        }
    };
    let outcome = runtime.block_on(rebound_agent::agent::run(config));
    // Exit without waiting for a fetch that hangs in the kernel.
    runtime.shutdown_background();
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error @ StartError::GaveUp(_)) => {
            error!(%error, "the agent gives up");
            ExitCode::from(GAVE_UP)
        }
        Err(error) => {
            let error = rebound_alarms::with_remedy(&error);
            error!(%error, "the agent cannot run");
            ExitCode::FAILURE
        }
    }
}

/// Runs a subcommand that ends by itself, and prints its error.
fn run_to_end(command: &str, work: impl Future<Output = Result<(), String>>) -> ExitCode {
    let ended = start_log("warn", LogFormat::Text).and_then(|()| {
        let runtime = one_thread().map_err(|error| format!("no runtime: {error}"))?;
        runtime.block_on(work)
    });
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("rebound-agent {command}: {problem}");
            ExitCode::FAILURE
        }
    }
}

/// Runs everything on the calling thread: recogniser processes die with the thread that started them. One thread is
/// enough for the agent.
fn one_thread() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

fn usage(problem: &str) -> ExitCode {
    eprintln!("rebound-agent: {problem}");
    ExitCode::from(USAGE)
}

fn start_log(filter: &str, format: LogFormat) -> Result<(), String> {
    let filter = rebound_alarms::log_filter(filter, "rebound_agent", &[]);
    let filter = EnvFilter::try_new(filter).map_err(|error| format!("--log: {error}"))?;
    // Libraries may print requests and keys at the lower levels, so those stay on this machine.
    let copy = (|| log_copy::Writer).with_max_level(Level::INFO);
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr.and(copy));
    match format {
        LogFormat::Json => builder.json().init(),
        LogFormat::Text => builder.with_ansi(false).init(),
    }
    Ok(())
}
