//! `rebound-pricer scores`: saves EC2's placement scores (how likely each zone has enough spot machines) in a dated
//! file, at most once a day.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use clap::Args;
use rebound_console::exit::Failure;
use rebound_ec2_program::scores::{TYPES_MIN, scores};
use rebound_pricer::file::{name, text};
use serde::Serialize;

use crate::aws_args::{AwsArgs, runtime};
use crate::output::Out;
use crate::prices;

/// Options of `scores`.
#[derive(Debug, Args)]
pub struct ScoresArgs {
    #[command(flatten)]
    aws: AwsArgs,
    /// An instance type that may be bought, as c5.large; at least three
    #[arg(long = "type", value_name = "TYPE", required = true)]
    types: Vec<String>,
    /// Number of machines wanted at once
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    machines: u32,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Row {
    zone: String,
    score: u64,
}

/// Runs `rebound-pricer scores`. If today's file exists, shows its scores and asks for no others.
///
/// # Errors
///
/// If there are fewer than three types, or EC2 returns an error for a region (no file is written then), or if today's
/// file cannot be read or written.
pub fn run(args: &ScoresArgs, out: &mut Out) -> Result<(), Failure> {
    let types: BTreeSet<&String> = args.types.iter().collect();
    if types.len() < TYPES_MIN {
        let why = format!(
            "--type: name at least {TYPES_MIN}: with fewer types EC2 returns low scores, whatever the capacity"
        );
        return Err(Failure::usage(why));
    }
    let path = args.aws.today("scores");
    if path.exists() {
        let file = name(&path);
        out.note(&format!(
            "{file} exists: remove it to ask again, which EC2 allows a few times a day"
        ));
        return show(&text(&path)?, out);
    }
    let runtime = runtime()?;
    let access = args.aws.access();
    let mut text = "instance_type,zone,score_of_10\n".to_owned();
    for region in &args.aws.regions {
        let found = runtime.block_on(scores(region, &args.types, args.machines, &access));
        for (zone, score) in found.map_err(|why| Failure::failed(format!("{region}: {why}")))? {
            for kind in &types {
                let _ = writeln!(text, "{kind},{zone},{score}");
            }
        }
    }
    prices::replace(&path, &text)?;
    show(&text, out)
}

/// Prints the placement scores in `text`, the content of a file that `rebound-pricer scores` wrote.
fn show(text: &str, out: &mut Out) -> Result<(), Failure> {
    let row = |line: &str| {
        let mut cells = line.split(',').skip(1);
        Some(Row {
            zone: cells.next()?.to_owned(),
            score: cells.next()?.parse().ok()?,
        })
    };
    let mut rows: Vec<Row> = text.lines().filter_map(row).collect();
    // The file repeats each zone's score for every instance type. Show it only once.
    rows.dedup();
    out.many(&rows, &["ZONE", "SCORE"], |row| {
        vec![row.zone.clone(), row.score.to_string()]
    })?;
    Ok(())
}
