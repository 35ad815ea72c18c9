//! `rebound-pricer`: shows prices, risk and ranking of EC2's capacity pools from recorded files, and makes such
//! recordings. Output is tables or JSON.

mod aws_args;
mod fit;
mod import;
mod list;
mod load;
mod output;
mod prices;
mod rank;
mod record;
mod scores;
mod watch;

use std::process::ExitCode;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Parser, Subcommand, ValueEnum};
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::Format;
use rebound_console::program::{bad_command_line, end_as};
use rebound_core::types::Time;

use output::Out;

const NAME: &str = "rebound-pricer";

/// Prices, risk and rank of EC2's capacity pools
///
/// Input files hold recorded prices and lists. The format is detected from their content: CSV with a header, JSON of
/// `aws ec2 describe-spot-price-history`, SkyPilot spot traces, Bamboo; each may be gzipped.
#[derive(Debug, Parser)]
#[command(name = NAME, version, propagate_version = true)]
struct Cli {
    /// Output format. With json, `watch --follow` prints one value for each event
    #[arg(short, long, global = true, value_parser = formats(), default_value = "table", env = "REBOUND_OUTPUT")]
    output: Format,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Ranks pools by dollars for a thousand photos, with each part of the cost
    Rank(rank::RankArgs),
    /// Shows when prices cross a threshold, and when feeds fail
    Watch(watch::WatchArgs),
    /// Compares generated markets with recorded ones; writes profiles and series
    Fit(fit::FitArgs),
    /// Shows what files contain, finds implausible prices, and writes prices in one format
    Import(import::ImportArgs),
    /// Fetches spot prices from EC2 and appends new ones to REGION.csv
    Record(record::RecordArgs),
    /// Fetches on-demand prices from AWS and writes on-demand-DATE.csv
    List(list::ListArgs),
    /// Fetches EC2's placement scores (how likely each zone has enough spot machines) and writes scores-DATE.csv
    Scores(scores::ScoresArgs),
}

fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return bad_command_line(NAME, &error),
    };
    let mut out = Out::new(cli.output);
    let result = match &cli.command {
        Command::Rank(args) => rank::run(args, &mut out),
        Command::Watch(args) => watch::run(args, &mut out),
        Command::Fit(args) => fit::run(args, &mut out),
        Command::Import(args) => import::run(args, &mut out),
        Command::Record(args) => record::run(args, &mut out),
        Command::List(args) => list::run(args, &mut out),
        Command::Scores(args) => scores::run(args, &mut out),
    };
    let written = out.finish(result.is_ok()).map_err(Failure::from);
    end_as(NAME, result.and(written).map(|()| Exit::Ok), cli.output)
}

/// Parses the name of an output format. This program writes no HTML.
fn formats() -> impl TypedValueParser<Value = Format> {
    let all = [Format::Table, Format::Json, Format::Jsonl];
    PossibleValuesParser::new(all.iter().filter_map(Format::to_possible_value))
        .try_map(|name| Format::from_str(&name, false))
}

/// The wall clock. Only this function of the program reads it.
#[expect(
    clippy::disallowed_methods,
    reason = "the program, not the library, knows what time it is"
)]
fn now() -> Time {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Time(since.map_or(0, |since| u64::try_from(since.as_micros()).unwrap_or(u64::MAX)))
}
