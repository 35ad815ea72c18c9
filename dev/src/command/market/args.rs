//! The options that describe a replayed market, and their checks. `rebound dev` and the simulator share them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Command, FromArgMatches, ValueEnum};
use rebound_console::exit::Failure;
use rebound_console::output::parse_duration;
use rebound_core::types::{MicroUsd, SECOND, Time};
use rebound_pricer::feed::{self, Parsed, parse_time};
use rebound_pricer::file;
use rebound_pricer::limits::MACHINES_MAX;
use rebound_pricer::money::parse_usd;
use rebound_pricer::on_demand::{Listed, OnDemand};
use rebound_pricer::pool::{ZoneNames, regions};
use rebound_scheduler::config::CLOCK_RATE_MAX;
use rebound_sim::play::{POOL_ROOM, load, market};
use serde::Deserialize;

/// Longest run, in hours by the market's clock.
const HOURS_MAX: f64 = 24.0 * 31.0;
/// Largest value of `--kill-at-launches`.
const KILLS_MAX: u64 = 10_000;
/// Largest value of `--photo-seconds`, the median time for a photo on one vCPU or GPU.
const PHOTO_SECONDS_MAX: f64 = 600.0;

/// The rules by which EC2 takes spot machines back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Era {
    /// EC2 takes back machines whose bid is below the price, as it did until 2017
    Auction,
    /// EC2 takes machines back only where capacity runs out, whatever the price, as it has done since 2017
    Modern,
}

impl From<Era> for market::Era {
    fn from(era: Era) -> market::Era {
        match era {
            Era::Auction => market::Era::Auction,
            Era::Modern => market::Era::Modern,
        }
    }
}

/// How photos arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Load {
    /// 200 to 20 000 photos within a minute, then none for a while
    Waves,
    /// 120 photos a minute
    Steady,
    /// Every half hour 5 000 photos, alternately all at once and spread over one minute
    Bursts,
}

impl From<Load> for load::Load {
    fn from(load: Load) -> load::Load {
        match load {
            Load::Waves => load::Load::Waves,
            Load::Steady => load::Load::Steady,
            Load::Bursts => load::Load::Bursts,
        }
    }
}

/// A recorded or generated market to replay. Scenario files have the same fields, with _ for -.
#[derive(Clone, Debug, Args, Deserialize)]
#[serde(default)]
pub struct MarketArgs {
    /// A recording of spot prices. Or generated:auction or generated:modern: a market that is generated from the seed.
    /// Or a recording of capacity, as for --capacity; --on-demand then names its instance type and price. Or the Spot
    /// Instance Advisor's table of savings; --on-demand then names the price list
    #[arg(long, value_name = "FILE|generated:ERA")]
    pub market: Option<PathBuf>,
    /// Use only pools that match this pattern, for example 'm4.10xlarge@us-east-1*'. May be repeated; all pools by
    /// default
    #[arg(long, value_name = "PATTERN", requires = "market")]
    pub pools: Vec<String>,
    /// The on-demand price of a type in all regions, for example m4.10xlarge=2.394, or a file with a list of prices, as
    /// `rebound-pricer list` writes it. Prices of us-east-1 in 2016 are built in
    #[arg(long, value_name = "TYPE=USD|FILE", requires = "market")]
    pub on_demand: Vec<String>,
    /// A recording of how many machines were available. When it shows fewer machines, spot machines are taken back,
    /// whatever they cost. Takes a SkyPilot spot trace, Bamboo's ms,add|remove,node, or a folder of such files; may be
    /// repeated. Each recording goes to the pool of its zone, or else to the next pool that has none
    #[arg(long, value_name = "FILE|DIR", requires = "market")]
    pub capacity: Vec<PathBuf>,
    /// For recordings of a single machine: how many machines the pool has while that machine is available
    #[arg(long, value_name = "N", default_value_t = POOL_ROOM, requires = "market")]
    pub pool_machines: u32,
    /// The rules by which spot machines are taken back; by default those of the recording's time, and modern with
    /// --capacity. A generated market sets them itself
    #[arg(long, value_enum, requires = "market")]
    pub era: Option<Era>,
    /// Where in the recording to begin; by default where spot prices cross the on-demand price most often. For a
    /// generated market, the date at which it begins; by default one in the time that it is modelled on
    #[arg(long, value_name = "TIME", requires = "market")]
    pub from: Option<String>,
    /// How photos arrive
    #[arg(long, value_enum, default_value_t = Load::Waves, requires = "market")]
    pub load: Load,
    /// The deadline of each job, counted from its submission
    #[arg(long, value_name = "DURATION", default_value = "15m", requires = "market")]
    pub deadline: String,
    /// Median time for a photo on one vCPU or GPU, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 8.0, requires = "market")]
    pub photo_seconds: f64,
}

/// How `rebound dev` replays the market.
#[derive(Clone, Debug, Args)]
pub struct LiveArgs {
    /// How many times faster than real time the market runs
    #[arg(long, value_name = "N", default_value_t = 1, requires = "market")]
    pub speedup: u64,
    /// How many hours of the market to replay
    #[arg(long, value_name = "H", default_value_t = 1.0, requires = "market")]
    pub hours: f64,
    /// A policy: a file, or the name of one that ships with the program
    #[arg(long, value_name = "NAME", default_value = "default", requires = "market")]
    pub policy: String,
    /// Seed for the load, the machines' boot times, and a generated market
    #[arg(long, value_name = "N", default_value_t = 1, requires = "market")]
    pub seed: u64,
    /// Kill the leader (SIGKILL) this many times between a launch's commit and its call of the cloud, and as many times
    /// between the call and the commit of its outcome. The server restarts when another one leads. Turns off the brake
    /// on the cost of a photo
    #[arg(long, value_name = "N", default_value_t = 0, requires = "market")]
    pub kill_at_launches: u64,
    /// Let the servers use the API of Amazon's EC2, which the local cloud then imitates
    #[arg(long, requires = "market")]
    pub as_ec2: bool,
    /// Run even if the speed-up makes the run's times wrong by more than a twentieth of the deadline
    #[arg(long, requires = "market")]
    pub loose: bool,
}

/// The options that describe a market, after parsing.
pub struct MarketOptions {
    /// Time from a job's submission to its deadline, in µs.
    pub deadline: u64,
    /// Median time for a photo on one vCPU or GPU, in µs by the market's clock.
    pub photo: u64,
    /// Length of the run, in µs by the market's clock.
    pub length: u64,
    /// The time in the market at which the run begins; none if the user named none.
    pub from: Option<Time>,
    /// On-demand prices: the built-in ones, plus those from `--on-demand`, which take precedence.
    pub on_demand: OnDemand,
}

fn wrong<T>(flag: &str, why: String) -> Result<T, Failure> {
    Err(Failure::usage(format!("{flag} {why}")).at(flag))
}

impl LiveArgs {
    /// Checks the options that only `rebound dev` has.
    ///
    /// # Errors
    ///
    /// Which option is out of its bounds.
    pub fn check(&self) -> Result<(), Failure> {
        if !(1..=CLOCK_RATE_MAX).contains(&self.speedup) {
            return wrong("--speedup", format!("must be 1 to {CLOCK_RATE_MAX}"));
        }
        if self.kill_at_launches > KILLS_MAX {
            return wrong("--kill-at-launches", format!("must be at most {KILLS_MAX}"));
        }
        Ok(())
    }
}

/// Reads a file of on-demand prices.
fn listed(path: &Path) -> Result<OnDemand, Failure> {
    let wrong = |why: String| Failure::usage(why).at("--on-demand");
    let bytes = file::bytes(path);
    let bytes = bytes.map_err(|error| wrong(format!("{error}; or write TYPE=USD, such as m4.large=0.1")))?;
    let parsed = feed::parse(&file::name(path), bytes, &ZoneNames::new(), None);
    match parsed.map_err(|error| wrong(error.to_string()))? {
        (_, Parsed::OnDemand(list)) => Ok(list),
        _ => Err(wrong(format!("{}: has no on-demand prices", path.display()))),
    }
}

/// Converts the seconds for a photo to µs.
///
/// # Errors
///
/// When `seconds` is not positive, or too large.
pub fn photo(seconds: f64) -> Result<u64, Failure> {
    if seconds > 0.0 && seconds <= PHOTO_SECONDS_MAX {
        Ok((seconds * SECOND as f64) as u64)
    } else {
        wrong(
            "--photo-seconds",
            format!("is {seconds}: it must be more than 0 and at most {PHOTO_SECONDS_MAX}"),
        )
    }
}

impl Default for MarketArgs {
    /// Takes the default values from the clap attributes, so that they are defined only once.
    fn default() -> MarketArgs {
        let command = MarketArgs::augment_args(Command::new("defaults"));
        let none = command.get_matches_from(["defaults"]);
        MarketArgs::from_arg_matches(&none).expect("no option is required")
    }
}

impl MarketArgs {
    /// Parses and checks the options, for a run of this many hours.
    ///
    /// # Errors
    ///
    /// Which option is invalid, and what to write instead.
    pub fn check(&self, hours: f64) -> Result<MarketOptions, Failure> {
        if !(hours > 0.0 && hours <= HOURS_MAX) {
            return wrong("--hours", format!("must be more than 0 and at most {HOURS_MAX}"));
        }
        if !(1..=MACHINES_MAX).contains(&self.pool_machines) {
            return wrong("--pool-machines", format!("must be 1 to {MACHINES_MAX}"));
        }
        let deadline = parse_duration(&self.deadline)
            .map_err(|why| Failure::usage(format!("--deadline {why}")).at("--deadline"))?;
        if deadline < Duration::from_secs(1) {
            return wrong("--deadline", "must be at least 1s".to_owned());
        }
        let from = self.from.as_ref().map(|text| {
            parse_time(text)
                .or_else(|_| parse_time(&format!("{text}T00:00:00Z")))
                .map_err(|why| {
                    Failure::usage(format!("--from: {why}: write 2016-03-01T12:00:00Z")).at("--from")
                })
        });
        Ok(MarketOptions {
            deadline: u64::try_from(deadline.as_micros()).unwrap_or(u64::MAX),
            photo: photo(self.photo_seconds)?,
            length: (hours * 3_600.0 * SECOND as f64) as u64,
            from: from.transpose()?,
            on_demand: self.prices()?,
        })
    }

    fn prices(&self) -> Result<OnDemand, Failure> {
        let mut all = OnDemand::of_2016().map_err(|error| Failure::failed(error.to_string()))?;
        let mut own = OnDemand::new(None);
        for text in &self.on_demand {
            let bad = |why: &str| {
                Failure::usage(format!("{why}: write TYPE=USD, such as m4.large=0.1")).at("--on-demand")
            };
            let price = text.split_once('=').filter(|_| !Path::new(text).is_file());
            let Some((kind, price)) = price else {
                all.merge(listed(Path::new(text))?).map_err(Failure::usage)?;
                continue;
            };
            let price: MicroUsd = parse_usd(price).map_err(|why| bad(&why))?;
            for (_, region) in regions() {
                own.list(region, kind, Listed::Price(price))
                    .map_err(|why| bad(&why))?;
            }
        }
        all.merge(own).map_err(Failure::usage)?;
        Ok(all)
    }
}
