//! The program `rebound-trials`: measures how fast a cluster of real processes is on this machine, and which faults it
//! withstands. `rebound bench` and `rebound campaign` start it.

mod bench;
mod campaign;
mod commands;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::program::{self, CommandLine, EXITS};
use rebound_console::settings::Global;
use rebound_console::version::VERSION;

/// The same as in `rebound`, whose client the benchmarks stand for.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Benchmarks, and campaigns of faults, against real processes on this machine.
#[derive(Debug, Parser)]
#[command(name = "rebound", version = VERSION, after_help = EXITS, max_term_width = 110)]
#[command(subcommand_required = true, arg_required_else_help = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Measure a cluster of real processes on this machine: throughput, latency, queue, history, failover, agents, reports, visits
    #[command(subcommand)]
    Bench(commands::bench::BenchCommand),
    /// Inject faults into a cluster of real processes on this machine: power-cut, network, pause, disk-full, clock,
    /// overload, soak, upgrade
    #[command(subcommand)]
    Campaign(commands::campaign::CampaignCommand),
}

impl CommandLine for Cli {
    type Command = Command;

    fn split(self) -> (Global, Command) {
        (self.global, self.command)
    }
}

fn main() -> ExitCode {
    program::main::<Cli>(run)
}

fn run(ctx: &mut Context, command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Bench(command) => ctx.block_on(commands::bench::run, command),
        Command::Campaign(command) => ctx.block_on(commands::campaign::run, command),
    }
}
