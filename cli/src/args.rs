//! The command line of `rebound`: its commands and global options. Start with [`Command`].

use clap::{Parser, Subcommand};
use rebound_console::program::{CommandLine, EXITS};
use rebound_console::settings::Global;
use rebound_console::version::VERSION;

use crate::cmd;
use crate::cmd::delegate::DelegatedArgs;

/// Raft-replicated job scheduler for photo recognition in bursts.
#[derive(Debug, Parser)]
#[command(name = "rebound", version = VERSION, after_help = EXITS, max_term_width = 110)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub struct Cli {
    /// The options that every command takes.
    #[command(flatten)]
    pub global: Global,
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

impl CommandLine for Cli {
    type Command = Command;

    fn split(self) -> (Global, Command) {
        (self.global, self.command)
    }

    fn with_help(program: clap::Command) -> clap::Command {
        crate::help::grouped(program)
    }

    /// A server has its own file, and its service may not be allowed to read a user's. It also runs
    /// `rebound operator backup verify`.
    fn reads_settings(command: &Command) -> bool {
        !matches!(
            command,
            Command::Server(_) | Command::Operator(cmd::operator::OperatorCommand::Backup(_))
        )
    }

    /// Whether the command accepts HTML as its output format. True for `rebound report` and for all of `rebound sim`.
    /// The program `rebound-sim` does its own check, and refuses HTML for subcommands that cannot write it.
    fn has_pages(command: &Command) -> bool {
        matches!(command, Command::Sim(_) | Command::Report(_))
    }
}

/// The commands of `rebound`, in the order of its help. [`crate::help`] says where each group begins.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Submit photos: a job specification, a directory, a glob, an S3 prefix, a list of photos, or - for stdin
    Submit(cmd::submit::SubmitArgs),
    /// The report of a store visit: what is missing on the shelves, what is wrong, and what to do now
    Report(cmd::shelf::ReportArgs),
    /// Store visits: open, add, close, list, answer
    #[command(subcommand)]
    Visit(cmd::shelf::VisitCommand),
    /// Uploaded photos: show, set, delete
    #[command(subcommand)]
    Uploads(cmd::uploads::UploadsCommand),
    /// Jobs: list, show, explain, watch, wait, cancel, retry, rerun, compare, results, download, report
    #[command(subcommand)]
    Job(cmd::job::JobCommand),
    /// Tasks: the photos of a job, with their logs
    #[command(subcommand)]
    Task(cmd::task::TaskCommand),
    /// What should be on the shelves (products, stores, prices, planograms): import, export, check, show, rollback
    #[command(subcommand)]
    Catalogue(cmd::catalogue::CatalogueCommand),
    /// All stores over time: distribution, availability, share of shelf, prices, execution
    #[command(subcommand)]
    Insight(Box<cmd::insight::InsightCommand>),
    /// The daily report: photos, the share in time, costs, savings, and what needs attention
    Daily(cmd::daily::DailyArgs),
    /// Where reports are sent: show, set, remove, test
    #[command(subcommand)]
    Webhook(cmd::shelf::WebhookCommand),
    /// Exchange an invitation for a certificate. Later commands use it, and know the cluster's servers
    Login(cmd::login::LoginArgs),
    /// Show who the cluster takes you for: name, role, environment, and when your login expires
    Whoami,
    /// Print a link that signs a browser in, and its QR code
    Web(cmd::web::WebArgs),
    /// People and programs that may use the cluster: add, list, revoke
    #[command(subcommand)]
    User(cmd::user::UserCommand),
    /// Your own models, as versions in the cluster: new, push, list, use, delete
    #[command(subcommand)]
    Recogniser(cmd::recogniser::RecogniserCommand),
    /// The audit log, which says who changed what and who was refused: list, verify, export, keep
    #[command(subcommand)]
    Audit(cmd::audit::AuditCommand),
    /// Workers: list, show, explain, drain, resume, token
    #[command(subcommand)]
    Worker(cmd::worker::WorkerCommand),
    /// Machines that the cluster buys: status, explain, events, forecast, set, freeze, thaw
    #[command(subcommand)]
    Scale(cmd::scale::ScaleCommand),
    /// The policy that decides what is bought, when and where: show, validate, plan, apply, history, rollback, shadow
    Policy(cmd::policy::PolicyArgs),
    /// EC2's capacity pools: their history, and bans
    #[command(subcommand)]
    Pool(cmd::pool::PoolCommand),
    /// Prices of capacity pools, and the cost of a thousand photos in each
    #[command(subcommand)]
    Market(cmd::market::MarketCommand),
    /// What machines cost: report, commitments
    #[command(subcommand)]
    Cost(cmd::cost::CostCommand),
    /// All servers, workers, volumes, images, snapshots, addresses and buckets, with owner and cost: diff
    Inventory(cmd::inventory::InventoryArgs),
    /// The cloud account that servers buy machines in: check
    #[command(subcommand)]
    Cloud(cmd::cloud::CloudCommand),
    /// The cluster itself: status, members, add, move, remove, transfer-leader, upgrade, snapshot, settings,
    /// environment, ping, accept-clock
    #[command(subcommand)]
    Operator(cmd::operator::OperatorCommand),
    /// Check the cluster as a Nagios or Icinga plugin: one line with performance data, and their exit codes
    Check(cmd::check::CheckArgs),
    /// Run one server of a cluster
    Server(cmd::server::ServerArgs),
    /// Run a worker: starts `rebound-agent`, which has its own options
    Agent(DelegatedArgs),
    /// See Rebound at work: it buys spot machines in a played cloud, reads shelf photos, and rebounds to on-demand
    Demo(rebound_dev::command::demo::DemoArgs),
    /// Run a whole cluster on this machine, send a burst of photos through it, and print its figures
    Dev(Box<rebound_dev::command::DevArgs>),
    /// Simulate what buying policies cost (run, compare, sweep, advise, fit, record, replay, policies), and the cluster
    /// under faults (fuzz)
    Sim(DelegatedArgs),
    /// Sample photos: render, score, score-visits
    #[command(subcommand)]
    Photos(rebound_dev::photos::command::PhotosCommand),
    /// Measure a cluster of real processes on this machine: throughput, latency, queue, history, failover, agents, reports, visits
    Bench(DelegatedArgs),
    /// Inject faults into a cluster of real processes on this machine: power-cut, network, pause, disk-full, clock,
    /// overload, soak, upgrade
    Campaign(DelegatedArgs),
    /// Show this program's settings, or check a server's configuration
    #[command(subcommand)]
    Config(cmd::config::ConfigCommand),
    /// Print a completion script for a shell
    Completion(cmd::completion::CompletionArgs),
    /// Write manual pages of all commands into a folder
    #[command(hide = true)]
    Man(cmd::completion::ManArgs),
    /// Print this program's version
    Version,
}
