//! `rebound completion`: completion scripts for shells. `rebound man`: manual pages.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::{Args, Command, CommandFactory, ValueEnum};
use clap_complete::{Shell, generate};
use rebound_console::exit::{Exit, Failure};
use rebound_console::sibling::tree_of;

use crate::args::Cli;
use crate::cmd::delegate::{SIM, TRIALS};

/// Options of `rebound completion`.
#[derive(Debug, Args)]
pub struct CompletionArgs {
    /// The shell; for bash: `source <(rebound completion bash)`
    #[arg(value_enum)]
    shell: KnownShell,
}

/// Options of `rebound man`.
#[derive(Debug, Args)]
pub struct ManArgs {
    /// A folder for the manual pages; made if it is not there
    #[arg(value_name = "DIR")]
    dir: PathBuf,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum KnownShell {
    Bash,
    Zsh,
    Fish,
}

/// Prints the completion script of a shell.
pub fn run(args: &CompletionArgs) -> Result<Exit, Failure> {
    let shell = match args.shell {
        KnownShell::Bash => Shell::Bash,
        KnownShell::Zsh => Shell::Zsh,
        KnownShell::Fish => Shell::Fish,
    };
    let mut script = Vec::new();
    generate(shell, &mut whole(), "rebound", &mut script);
    io::stdout().write_all(&script)?;
    Ok(Exit::Ok)
}

/// The clap command of this program, with the commands of `rebound-sim` and `rebound-trials` if they are installed.
fn whole() -> Command {
    let others = [SIM, TRIALS].into_iter().filter_map(tree_of);
    others.fold(Cli::command(), |own, other| other.complete(own))
}

/// Writes a manual page for each command into a folder.
pub fn man(args: &ManArgs) -> Result<Exit, Failure> {
    let failed = |error: io::Error| Failure::failed(format!("{}: {error}", args.dir.display()));
    std::fs::create_dir_all(&args.dir).map_err(failed)?;
    clap_mangen::generate_to(whole(), &args.dir).map_err(failed)?;
    Ok(Exit::Ok)
}
