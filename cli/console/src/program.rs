//! How each program starts and ends: [`main`] parses the command line, loads the settings, runs the command, and
//! returns its exit code.

use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind;

use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::output::{self, Format};
use crate::settings::{self, Global};
use crate::tree::{self, Tree};
use crate::{ignored, usage_error};

/// The name with which error messages begin.
const NAME: &str = "rebound";

/// The end of each program's help: the exit codes, and where settings come from.
pub const EXITS: &str = "Exit codes: 0 ok, 1 failed, 2 usage, 3 accepted but no worker can run it now, 4 not found, 5 denied, \
6 conflict, 7 no leader or unreachable, 8 overloaded, 9 some photos failed, 10 server must not start again, 11 build too old for its cluster, 124 timeout.\n\
Settings: options, then the environment, then the file $REBOUND_CONFIG, or ./.rebound.toml, \
$XDG_CONFIG_HOME/rebound/config.toml, /etc/rebound/config.toml; `rebound config show` lists them.";

/// The command line of one of the programs, as clap parses it.
pub trait CommandLine: Parser {
    /// The type of the program's subcommands.
    type Command;

    /// Splits the command line into the global options and the subcommand.
    fn split(self) -> (Global, Self::Command);

    /// Prepares the program's own help. Called only if the command line names no command to run.
    fn with_help(program: clap::Command) -> clap::Command {
        program
    }

    /// False for a subcommand that must not depend on a user's settings files, variables or login.
    fn reads_settings(_: &Self::Command) -> bool {
        true
    }

    /// Whether this subcommand can write its output as an HTML page.
    fn has_pages(_: &Self::Command) -> bool {
        false
    }
}

/// Starts a program: parses its command line, loads the settings, and calls `run` with the subcommand.
pub fn main<C: CommandLine>(run: impl FnOnce(&mut Context, C::Command) -> Result<Exit, Failure>) -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|arg| arg == tree::OPTION) {
        return end(Tree::of(&C::command()).print(), Format::Table);
    }
    let (global, command) = match C::try_parse() {
        Ok(line) => line.split(),
        Err(error) => {
            let error = C::with_help(C::command())
                .try_get_matches()
                .err()
                .unwrap_or(error);
            let words: Vec<String> = words().collect();
            return bad_command_line(NAME, &usage_error::explained(error, &C::command(), &words));
        }
    };
    let settings = if C::reads_settings(&command) {
        settings::resolve(&global, &|name| std::env::var(name).ok())
    } else {
        settings::of_options(&global)
    };
    let settings = match settings {
        Ok(settings) => settings,
        Err(failure) => return end(Err(failure), requested_format()),
    };
    let format = settings.output.value;
    if format == Format::Html && !C::has_pages(&command) {
        let why = "html is for rebound report, and for rebound sim run, compare and sweep; leave --output out, or write json";
        return end(Err(Failure::usage(why).at("--output")), format);
    }
    let mut ctx = Context::new(settings);
    for note in ignored::notes(C::command, &Vec::from_iter(words())) {
        ctx.out.note(&note);
    }
    let result = run(&mut ctx, command);
    let flushed = ctx.out.flush().map_err(Failure::from);
    end(result.and_then(|exit| flushed.map(|()| exit)), format)
}

/// Converts the result of a command to the exit code of the process. Prints the failure, if there is one.
pub fn end(result: Result<Exit, Failure>, format: Format) -> ExitCode {
    end_as(NAME, result, format)
}

/// Like [`end`], for a program whose messages begin with its own name.
pub fn end_as(program: &str, result: Result<Exit, Failure>, format: Format) -> ExitCode {
    match result {
        Ok(exit) => exit.into(),
        Err(failure) => {
            failure.report(program, format);
            failure.exit.into()
        }
    }
}

/// Handles an error from clap's parser, and returns the exit code. If the user asked for help or the version, prints it
/// and returns 0. Anything else is a usage error, which is printed as JSON if the user chose a JSON format.
pub fn bad_command_line(program: &str, error: &clap::Error) -> ExitCode {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        // Ignore errors: a user who closed stdout does not want the help.
        let _ = error.print();
        return Exit::Ok.into();
    }
    if matches!(requested_format(), Format::Table | Format::Html) {
        let _ = error.print();
        return Exit::Usage.into();
    }
    let text = error.render().to_string();
    end_as(
        program,
        Err(Failure::usage(text.trim().trim_start_matches("error: "))),
        requested_format(),
    )
}

/// The words of the command line, with the program's name first.
pub(crate) fn words() -> impl Iterator<Item = String> {
    std::env::args_os().map(|arg| arg.to_string_lossy().into_owned())
}

/// The output format that the user asked for, when the command line as a whole cannot be parsed.
pub fn requested_format() -> Format {
    let args: Vec<String> = words().collect();
    let env = std::env::var("REBOUND_OUTPUT").unwrap_or_default();
    output::requested_format(&args, &env)
}
