//! Opens the market for a run: from recordings, or from the pricer's generators and a seed. Start with [`Source`].

use std::path::{Path, PathBuf};

use rebound_console::exit::Failure;
use rebound_console::output::time;
use rebound_core::types::{MicroUsd, Time};
use rebound_pricer::feed::{self, Format};
use rebound_pricer::file;
use rebound_pricer::on_demand::Listed;
use rebound_sim::play::MarketError;
use rebound_sim::play::capacity::{Placed, Recording, SPOT_PERMILLE, market, place};
use rebound_sim::play::generated::{begins, generated};
use rebound_sim::play::listed::listed;

use super::{MarketArgs, MarketOptions, window};
use crate::cloud::{Era, SimMarket};

/// The prefix that names of generated markets have.
const GENERATED: &str = "generated:";

/// Maximum number of files in a folder of capacity recordings.
const FILES_MAX: usize = 1_000;
/// Maximum number of pools that are listed, each with its recording of capacity, in the notes for the user.
const PLACED_SHOWN: usize = 32;

/// A market that is ready to be replayed.
pub struct OpenedMarket {
    /// The market to replay.
    pub played: SimMarket,
    /// The time in the market at which the run begins.
    pub from: Time,
    /// Notes for people on the recordings: irregular prices, and which pool uses which recording of capacity.
    pub notes: Vec<String>,
}

/// The market that `--market` names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A file of recorded spot prices.
    Recorded(PathBuf),
    /// Recordings of capacity: a file or a folder.
    Capacity(PathBuf),
    /// A market generated from a seed. The era selects the rules: EC2's former auctions, or its modern spot market.
    Generated(Era),
    /// The Spot Instance Advisor's table: a region, a type, and the percent that spot saves. The seed draws the rest.
    Listed(Vec<(String, String, u64)>),
}

impl Source {
    /// Parses the value of `--market`. `era` is the value of `--era`.
    ///
    /// # Errors
    ///
    /// If the name is not a known generated market, or contradicts `--era`.
    pub fn of(market: &Path, era: Option<Era>) -> Result<Source, Failure> {
        let name = market.to_str().and_then(|text| text.strip_prefix(GENERATED));
        let named = match name {
            None => return Source::of_file(market),
            Some("auction") => Era::Auction,
            Some("modern") => Era::Modern,
            Some(_) => {
                let name = market.display();
                return Err(Failure::usage(format!(
                    "--market {name} is not a market: write {GENERATED}auction or {GENERATED}modern, or ./{name} for a file \
                     of that name"
                ))
                .at("--market"));
            }
        };
        match era {
            Some(era) if era != named => Err(Failure::usage(format!(
                "--era contradicts --market {}, which says the era itself: leave --era out",
                market.display()
            ))
            .at("--era")),
            _ => Ok(Source::Generated(named)),
        }
    }

    /// A file that cannot be read counts as a recording, so that opening it gives the error.
    fn of_file(path: &Path) -> Result<Source, Failure> {
        if path.is_dir() {
            return Ok(Source::Capacity(path.to_owned()));
        }
        let name = file::name(path);
        let text = file::bytes(path).and_then(|bytes| feed::text(&name, bytes));
        let text = text.unwrap_or_default();
        match feed::detect(&name, &text) {
            Ok(Format::Advisor) => feed::savings(&name, &text)
                .map(Source::Listed)
                .map_err(|error| Failure::usage(error.to_string()).at("--market")),
            Ok(Format::SpotTrace | Format::Bamboo) => Ok(Source::Capacity(path.to_owned())),
            _ => Ok(Source::Recorded(path.to_owned())),
        }
    }

    /// Opens the market, and chooses where the run begins.
    ///
    /// # Errors
    ///
    /// What is wrong with the files, or with the pools, prices or times that were asked for.
    pub fn open(
        &self,
        own: &MarketArgs,
        options: &MarketOptions,
        seed: u64,
    ) -> Result<OpenedMarket, Failure> {
        let from = match self {
            Source::Recorded(path) => return open_recorded(path, false, own, options),
            Source::Capacity(path) => return open_recorded(path, true, own, options),
            _ if !own.capacity.is_empty() => {
                let why = "--capacity is for recorded prices: a generated market draws its own; leave --capacity out";
                return Err(Failure::usage(why).at("--capacity"));
            }
            Source::Generated(era) => begins(*era),
            Source::Listed(_) => own
                .market
                .as_deref()
                .and_then(|path| feed::date_in(&file::name(path)))
                .unwrap_or(begins(Era::Modern)),
        };
        let from = options.from.unwrap_or(from);
        let played = self
            .of_seed(own, options, from, seed)?
            .expect("only a recording has no seed");
        Ok(OpenedMarket {
            played,
            from,
            notes: Vec::new(),
        })
    }

    /// The generated market of another seed, which begins at `from`. `None` for a recorded market, which has no seed.
    ///
    /// # Errors
    ///
    /// What is wrong with the pools or prices that were asked for.
    pub fn of_seed(
        &self,
        own: &MarketArgs,
        options: &MarketOptions,
        from: Time,
        seed: u64,
    ) -> Result<Option<SimMarket>, Failure> {
        let hours = (from, Time(from.0.saturating_add(options.length)));
        let drawn = match self {
            Source::Recorded(_) | Source::Capacity(_) => return Ok(None),
            Source::Generated(era) => generated(*era, seed, hours, &own.pools, &options.on_demand),
            Source::Listed(savings) => listed(savings, seed, hours, &own.pools, &options.on_demand),
        };
        // These errors are about the chosen pools.
        drawn
            .map(Some)
            .map_err(|error| Failure::usage(error.to_string()).at("--pools"))
    }
}

/// Opens a recorded market. It consists of recorded prices, plus any recordings of capacity from `--capacity`, or of
/// recordings of capacity alone.
fn open_recorded(
    path: &Path,
    is_capacity: bool,
    own: &MarketArgs,
    options: &MarketOptions,
) -> Result<OpenedMarket, Failure> {
    // If an error mentions `--pools` or `--on-demand`, blame that option instead of `--market`.
    let wrong = |error: MarketError| {
        let blamed = ["--pools", "--on-demand"]
            .into_iter()
            .find(|name| error.0.contains(name));
        Failure::usage(error.to_string()).at(blamed.unwrap_or("--market"))
    };
    let mut notes = Vec::new();
    let (mut played, recordings) = if is_capacity {
        if !own.capacity.is_empty() {
            let why = "--market is a recording of capacity itself; leave --capacity out";
            return Err(Failure::usage(why).at("--capacity"));
        }
        let recordings = read(path, "--market")?;
        let (kind, price) = the_type(own, options)?;
        notes.push(format!(
            "The market is the capacity of {kind}, as if of {}; where a recording has no prices, spot costs {} % of on-demand",
            time(begins(Era::Modern).0),
            SPOT_PERMILLE / 10
        ));
        let played = market(&recordings, (kind, price), &own.pools).map_err(wrong)?;
        (played, recordings)
    } else {
        let all = own.capacity.iter().map(|path| read(path, "--capacity"));
        let recordings = all.collect::<Result<Vec<_>, _>>()?.concat();
        let modern = (!recordings.is_empty()).then_some(Era::Modern);
        let era = own.era.map(Into::into).or(modern);
        let (played, remarks) = SimMarket::load(path, &own.pools, &options.on_demand, era).map_err(wrong)?;
        notes.extend(remarks);
        (played, recordings)
    };
    let from = window(&played, options)?;
    if !recordings.is_empty() {
        let hours = (from, Time(from.0.saturating_add(options.length)));
        let placed = place(&mut played, &recordings, own.pool_machines, hours);
        notes.extend(recording_notes(&placed, played.span.0, own.pool_machines));
    }
    Ok(OpenedMarket { played, from, notes })
}

/// Notes for people: which pool uses which recording of capacity, and from what time on.
fn recording_notes(placed: &[Placed], first: Time, machines: u32) -> Vec<String> {
    let mut all: Vec<String> = placed.iter().take(PLACED_SHOWN).map(Placed::to_string).collect();
    if placed.len() > PLACED_SHOWN {
        all.push(format!("… and {} pools more", placed.len() - PLACED_SHOWN));
    }
    all.push(format!(
        "Recordings of capacity begin with the market's first price, {}, and anew when they end; one machine there stands for \
         {machines}",
        time(first.0)
    ));
    all
}

/// The single instance type that `--on-demand` names, with its price. Recordings of capacity do not contain the type.
fn the_type<'a>(own: &'a MarketArgs, options: &MarketOptions) -> Result<(&'a str, MicroUsd), Failure> {
    let named = match own.on_demand.as_slice() {
        [named] => named.split_once('='),
        _ => None,
    };
    let Some((kind, _)) = named else {
        let why = "a recording of capacity has no type: give one --on-demand TYPE=USD, as p3.2xlarge=3.06";
        return Err(Failure::usage(why).at("--on-demand"));
    };
    match options.on_demand.get("us-east-1", kind) {
        Some(Listed::Price(price)) => Ok((kind, *price)),
        _ => Err(Failure::usage(format!("{kind} has no price")).at("--on-demand")),
    }
}

fn bytes(path: &Path, option: &'static str) -> Result<Vec<u8>, Failure> {
    file::bytes(path).map_err(|error| Failure::usage(error.to_string()).at(option))
}

/// Reads one recording of capacity, or all recordings in a folder, sorted by name.
fn read(path: &Path, option: &'static str) -> Result<Vec<Recording>, Failure> {
    let wrong = |why: String| Failure::usage(format!("{}: {why}", path.display())).at(option);
    let mut files = vec![path.to_owned()];
    if path.is_dir() {
        let entries = std::fs::read_dir(path).map_err(|error| wrong(error.to_string()))?;
        let entries = entries.take(FILES_MAX + 1).flatten();
        files = entries
            .map(|entry| entry.path())
            .filter(|file| file.is_file())
            .collect();
        files.sort();
    }
    if !(1..=FILES_MAX).contains(&files.len()) {
        return Err(wrong(format!(
            "has no recordings, or more than {FILES_MAX} files"
        )));
    }
    let one = |file: &PathBuf| {
        let recording = Recording::parse(&file.display().to_string(), bytes(file, option)?);
        recording.map_err(|error| Failure::usage(error.to_string()).at(option))
    };
    files.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(market: &str, era: Option<Era>) -> Result<Source, Failure> {
        Source::of(Path::new(market), era)
    }

    #[test]
    fn markets_are_files_or_generated() {
        let (auction, modern) = (Source::Generated(Era::Auction), Source::Generated(Era::Modern));
        assert_eq!(of("generated:auction", None).ok(), Some(auction.clone()));
        assert_eq!(of("generated:modern", None).ok(), Some(modern));
        assert_eq!(of("generated:auction", Some(Era::Auction)).ok(), Some(auction));
        for file in ["spot.csv.gz", "./generated:foo", "generated"] {
            let recorded = Source::Recorded(file.into());
            assert_eq!(of(file, Some(Era::Modern)).ok(), Some(recorded), "{file}");
        }
    }

    #[test]
    fn the_content_tells_capacity_from_prices() {
        let folder = tempfile::tempdir().unwrap();
        let is_capacity = |path: &Path| matches!(Source::of(path, None), Ok(Source::Capacity(_)));
        assert!(is_capacity(folder.path()));
        let file = folder.path().join("market");
        for (text, expected) in [
            (r#"{"metadata": {"gap_seconds": 600}, "data": [1]}"#, true),
            ("480000,add,a\n490000,add,b\n", true),
            ("instance_type,zone\n", false),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(is_capacity(&file), expected, "{text}");
        }
    }

    #[test]
    fn wrong_words_and_contradictions_are_refused_with_their_option() {
        for wrong in ["generated:foo", "generated:", "generated:Modern"] {
            let failure = of(wrong, None).expect_err("no such market");
            assert_eq!(failure.field.as_deref(), Some("--market"));
            assert!(
                failure.message.contains("generated:modern"),
                "{}",
                failure.message
            );
            assert!(
                failure.message.contains(&format!("./{wrong}")),
                "{}",
                failure.message
            );
        }
        for (market, era) in [
            ("generated:auction", Era::Modern),
            ("generated:modern", Era::Auction),
        ] {
            let failure = of(market, Some(era)).expect_err("two eras");
            assert_eq!(failure.field.as_deref(), Some("--era"));
            assert!(failure.message.contains(market), "{}", failure.message);
            assert!(failure.message.contains("leave --era out"), "{}", failure.message);
        }
    }
}
