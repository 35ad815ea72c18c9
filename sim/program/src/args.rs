//! What to simulate (market, photos, policies), as command-line options or as a scenario file with the same fields.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::{Args, Command, FromArgMatches};
use rebound_console::exit::Failure;
use rebound_console::policy::{line_of, text_of};
use rebound_core::types::SECOND;
use rebound_dev::command::market::{MarketArgs, photo};
use rebound_pricer::catalogue::{Catalogue, Kind};
use rebound_proto::agent::NOOP_SPREAD;
use rebound_sim::play::load::Visits;
use rebound_sim::play::{Timing, Week, Work, measured_photo};
use serde::Deserialize;

use super::works::{OutageArgs, WorkArgs};

/// The longest boot of a machine that `--boot-seconds` accepts, in seconds.
const BOOT_SECONDS_MAX: f64 = 86_400.0;
/// Likewise for `--notice-seconds`. Each notice must come before the simulation ends.
const NOTICE_SECONDS_MAX: f64 = 3_600.0;
/// Fields of a scenario file that have no command-line option.
const FIELDS_ALONE: [&str; 8] = [
    "about",
    "source",
    "week",
    "visits",
    "types",
    "environment",
    "work",
    "outage",
];
/// Pairs of fields of which a file may have only one, because the second would be ignored.
const CONFLICTS: [(&str, &str); 9] = [
    ("arrivals", "load"),
    ("visits", "load"),
    ("week", "load"),
    ("work", "load"),
    ("work", "arrivals"),
    ("work", "visits"),
    ("work", "week"),
    ("known_speeds", "unmeasured"),
    ("work", "photos_each"),
];
/// Pairs of fields of which the first would be ignored without the second.
const NEEDS: [(&str, &str); 3] = [
    ("photos_each", "arrivals"),
    ("speed_column", "family_speeds"),
    ("usual_family", "family_speeds"),
];

/// The market and the photos to play. A scenario file has the same fields, with _ in place of -; its paths are relative
/// to the file.
#[derive(Clone, Debug, Args, Deserialize)]
#[serde(default)]
pub struct PlayArgs {
    /// A description of the scenario, shown to people.
    #[arg(skip)]
    pub about: String,
    /// The source of the scenario's photo times and boot times, as text for the output. Empty if the scenario names no
    /// source; the output then calls the times "assumed".
    #[arg(skip)]
    pub source: String,
    /// The market, and the photos that arrive.
    #[command(flatten)]
    #[serde(skip)]
    pub market: MarketArgs,
    /// Length of the market to play, in hours
    #[arg(long, value_name = "H", default_value_t = 6.0, requires = "market")]
    pub hours: f64,
    /// Photos as in typical weeks, in place of `load`. `rebound sim fit` creates such weeks from recorded arrivals
    #[arg(skip)]
    pub week: Option<Week>,
    /// Single visits, in place of `load`
    #[arg(skip)]
    pub visits: Option<Visits>,
    /// A recording of arrivals, in place of --load: a table with the columns time,photos or minute,photos
    #[arg(long, value_name = "FILE", requires = "market", conflicts_with = "load")]
    pub arrivals: Option<PathBuf>,
    /// Number of photos to play for each photo in --arrivals
    #[arg(long, value_name = "X", default_value_t = 1.0, requires = "arrivals")]
    pub photos_each: f64,
    /// Measured speeds, as `rebound-agent bench --out` writes them. They replace --photo-seconds on the types in this
    /// table, and on all types without GPUs if it has a row for `other`
    #[arg(long, value_name = "FILE", requires = "market")]
    pub throughput: Option<PathBuf>,
    /// Name of the recogniser, as in the --throughput file and in policies
    #[arg(long, value_name = "NAME", default_value = "shelf-text", requires = "market")]
    pub recogniser: String,
    /// The tenant that sends the photos; `default` if not given
    #[arg(skip)]
    pub environment: Option<String>,
    /// The region of the photos. Machines elsewhere pay for their transfer
    #[arg(long, value_name = "REGION", requires = "market")]
    pub region: Option<String>,
    /// Standard deviation of the logarithm of a photo's time. With 1, one photo of a hundred takes ten times the median
    #[arg(long, value_name = "SIGMA", default_value_t = NOOP_SPREAD, requires = "market")]
    pub photo_sigma: f64,
    /// Seconds in which a new worker loads the model
    #[arg(long, value_name = "SECONDS", default_value_t = 0.0, requires = "market")]
    pub load_seconds: f64,
    /// Memory that a photo needs; 1024 if not given
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = 0,
        hide_default_value = true,
        requires = "market"
    )]
    pub memory_mib: u32,
    /// GPUs that a photo needs
    #[arg(long, value_name = "N", default_value_t = 0, requires = "market")]
    pub gpus: u32,
    /// Several kinds of photos, in place of `load`
    #[arg(skip)]
    pub work: Vec<WorkArgs>,
    /// Parts of the cloud that break for a time
    #[arg(skip)]
    pub outage: Vec<OutageArgs>,
    /// Seconds from a machine's state `running` until its agent starts: drawn between these two values
    #[arg(
        long,
        value_name = "FROM,TO",
        value_delimiter = ',',
        requires = "market",
        default_value = "25,45"
    )]
    pub boot_seconds: Vec<f64>,
    /// Photos come through S3 and a queue, and S3's notices take between these two numbers of seconds. The requests that
    /// AWS bills for that are counted
    #[arg(long, value_name = "FROM,TO", value_delimiter = ',', requires = "market")]
    pub notice_seconds: Option<Vec<f64>>,
    /// Percentage of spot machines that the cloud takes back in an hour, in addition to what recordings of capacity
    /// say. EC2's advisor gives 0.007 for quiet pools
    #[arg(long, value_name = "PERCENT", default_value_t = 0.0, requires = "market")]
    pub taken_percent: f64,
    /// The account's quota of vCPUs, for each region, market and class of types. A new account has 5
    #[arg(long, value_name = "N", requires = "market")]
    pub quota_vcpus: Option<u32>,
    /// Buy Graviton too
    #[arg(long, requires = "market")]
    pub arm64: bool,
    /// Begin like a new cluster, which knows no speeds and has to try types. This is the default
    #[arg(long, requires = "market")]
    pub unmeasured: bool,
    /// Begin like a cluster that has measured every type
    #[arg(long, requires = "market", conflicts_with = "unmeasured")]
    pub known_speeds: bool,
    /// How fast a vCPU of each family is: a table with the column `family`, and a score that is higher for faster ones
    #[arg(long, value_name = "FILE", requires = "market")]
    pub family_speeds: Option<PathBuf>,
    /// The column of --family-speeds with the scores; if not given, the one after `family`
    #[arg(long, value_name = "NAME", requires = "family_speeds")]
    pub speed_column: Option<String>,
    /// The family of --family-speeds on which photos take the time that is given for them
    #[arg(long, value_name = "FAMILY", default_value = "c5", requires = "family_speeds")]
    pub usual_family: String,
    /// Photos take up to this much more or less time on each family of types, as the seed decides
    #[arg(long, value_name = "PERCENT", default_value_t = 0, requires = "market")]
    pub families_differ_percent: u64,
    /// Slots of a worker on the server, which costs nothing here
    #[arg(long, value_name = "N", default_value_t = 0, requires = "market")]
    pub server_slots: u8,
    /// How long photos and boots take on single instance types, where that differs from the usual times
    #[arg(skip)]
    pub types: BTreeMap<String, TypeArgs>,
    /// Policies: files, names of shipped ones, or baselines, which are models of other systems (see `rebound sim
    /// policies`). If not given, the scenario's own, or default,threshold
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub policies: Vec<String>,
    /// Number of seeds. Each determines how long photos and boots take, and also the arrivals and the market unless
    /// they are recorded. If not given, the scenario's own number, or 20
    #[arg(long, value_name = "N")]
    pub seeds: Option<u64>,
    /// The first seed; 1 if not given
    #[arg(long, value_name = "N")]
    pub first: Option<u64>,
}

/// Photo and boot times of one instance type. For a time that is missing, the scenario's general value applies.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TypeArgs {
    /// Replaces [`MarketArgs::photo_seconds`] for this instance type.
    pub photo_seconds: Option<f64>,
    /// Replaces [`PlayArgs::boot_seconds`] for this instance type.
    pub boot_seconds: Option<Vec<f64>>,
    /// Who measured these times; shown to people.
    pub source: String,
}

impl PlayArgs {
    /// Sentences for people that say how long photos and boots are assumed to take, and who measured that.
    pub fn sources(&self) -> Vec<String> {
        let by = |source: &str| {
            if source.is_empty() {
                "assumed".to_owned()
            } else {
                source.to_owned()
            }
        };
        let photos = match &self.throughput {
            Some(table) => format!(
                "Photos take as long as {} was measured to take ({})",
                self.recogniser,
                table.file_name().unwrap_or_default().display()
            ),
            None => format!(
                "Half of all photos take less than {} s of a vCPU or GPU",
                self.market.photo_seconds
            ),
        };
        let usual = format!(
            "{photos}, and boots {} s: {}.",
            self.boot_seconds
                .iter()
                .map(f64::to_string)
                .collect::<Vec<_>>()
                .join(" to "),
            by(&self.source)
        );
        let one = |(kind, own): (&String, &TypeArgs)| {
            let photo = own.photo_seconds.map(|seconds| format!(" photos {seconds} s"));
            let boot = own
                .boot_seconds
                .as_ref()
                .map(|seconds| format!(" boots {seconds:?} s"));
            format!(
                "On {kind}{}{}: {}.",
                photo.unwrap_or_default(),
                boot.unwrap_or_default(),
                by(&own.source)
            )
        };
        std::iter::once(usual).chain(self.types.iter().map(one)).collect()
    }
}

impl Default for PlayArgs {
    /// The defaults of the options, taken from their definitions.
    fn default() -> PlayArgs {
        let command = PlayArgs::augment_args(Command::new("defaults"));
        let none = command.get_matches_from(["defaults"]);
        PlayArgs::from_arg_matches(&none).expect("no option is required")
    }
}

impl PlayArgs {
    /// How long photos and boots usually take, and how long on the instance types that have times of their own.
    ///
    /// # Errors
    ///
    /// When a value makes no sense.
    pub fn timings(&self) -> Result<(Timing, BTreeMap<String, Timing>), Failure> {
        let usual = Timing {
            photo: photo(self.market.photo_seconds)?,
            boot: boot(&self.boot_seconds)?,
        };
        let one = |(kind, own): (&String, &TypeArgs)| {
            let here = |failure: Failure| failure.at(format!("--types.{kind}"));
            let timing = Timing {
                photo: own.photo_seconds.map_or(Ok(usual.photo), photo).map_err(here)?,
                boot: own
                    .boot_seconds
                    .as_deref()
                    .map_or(Ok(usual.boot), boot)
                    .map_err(here)?,
            };
            Ok((kind.clone(), timing))
        };
        let types = self.types.iter().map(one).collect::<Result<_, Failure>>()?;
        Ok((usual, types))
    }

    /// How long S3's notices take, in µs; `None` if photos do not come through a queue.
    pub fn notices_take(&self) -> Result<Option<(u64, u64)>, Failure> {
        let parse = |seconds| between(seconds, NOTICE_SECONDS_MAX, "--notice-seconds");
        self.notice_seconds.as_deref().map(parse).transpose()
    }
}

impl PlayArgs {
    /// Sets the time per photo of each instance type in `kinds` from the --throughput table, unless the scenario's
    /// `[types]` section sets it. Returns the types that have a time in neither place.
    ///
    /// # Errors
    ///
    /// When the table cannot be read.
    pub fn measured(
        &self,
        kinds: &BTreeSet<&str>,
        usual: Timing,
        types: &mut BTreeMap<String, Timing>,
    ) -> Result<Vec<String>, Failure> {
        let Some(table) = self.speeds()? else {
            return Ok(Vec::new());
        };
        let catalogue = Catalogue::built_in().map_err(|error| Failure::failed(error.to_string()))?;
        let work = Work {
            recogniser: self.recogniser.clone(),
            sigma: self.photo_sigma,
            ..Work::default()
        };
        let has_gpu = |kind: &&str| catalogue.spec(kind).is_some_and(|spec| spec.kind == Kind::Gpu);
        let (has_cpus, mut lacks) = (!kinds.iter().all(has_gpu), Vec::new());
        for kind in kinds {
            let own = self.types.get(*kind).and_then(|own| own.photo_seconds);
            match measured_photo(&table, &work, &catalogue, kind) {
                _ if own.is_some() => {}
                Some(photo) => types.entry((*kind).to_owned()).or_insert(usual).photo = photo,
                // Machines with GPUs are bought only where the market has no others.
                None if has_cpus && has_gpu(kind) => {}
                None => lacks.push((*kind).to_owned()),
            }
        }
        Ok(lacks)
    }
}

fn boot(seconds: &[f64]) -> Result<(u64, u64), Failure> {
    between(seconds, BOOT_SECONDS_MAX, "--boot-seconds")
}

/// The two times of an option, in µs.
fn between(seconds: &[f64], max: f64, option: &str) -> Result<(u64, u64), Failure> {
    let us = |seconds: f64| (seconds * SECOND as f64) as u64;
    match seconds {
        [from, to] if 0.0 <= *from && from <= to && *to <= max => Ok((us(*from), us(*to))),
        _ => Err(Failure::usage(format!(
            "must be two numbers, the lesser first, from 0 to {max}: 25,45"
        ))
        .at(option)),
    }
}

/// Parses a scenario file. An error contains the line and what is wrong there.
fn parse(text: &str) -> Result<PlayArgs, (usize, String)> {
    let wrong = |error: toml::de::Error| {
        let before = error.span().map_or("", |span| &text[..span.start]);
        (
            before.matches('\n').count() + 1,
            error.message().replace('\n', " "),
        )
    };
    // Parse the file twice: `PlayArgs` and `MarketArgs` each take their own fields and ignore those of the other.
    let play: PlayArgs = toml::from_str(text).map_err(wrong)?;
    let market: MarketArgs = toml::from_str(text).map_err(wrong)?;
    let all: toml::Table = toml::from_str(text).map_err(wrong)?;
    let options = PlayArgs::augment_args(Command::new("fields"));
    let is_known = |key: &str| {
        let is_option = options.get_arguments().any(|option| option.get_id() == key);
        is_option || FIELDS_ALONE.contains(&key)
    };
    if let Some(key) = all.keys().find(|key| !is_known(key)) {
        return Err((line_of(text, key), format!("unknown field `{key}`")));
    }
    let has = |key: &str| all.contains_key(key);
    if let Some((first, second)) = CONFLICTS.iter().find(|(first, second)| has(first) && has(second)) {
        return Err((
            line_of(text, second),
            format!("`{first}` replaces `{second}`: keep one of them"),
        ));
    }
    if let Some((first, second)) = NEEDS.iter().find(|(first, second)| has(first) && !has(second)) {
        return Err((line_of(text, first), format!("`{first}` needs `{second}`")));
    }
    let known_speeds = play.known_speeds || has("unmeasured") && !play.unmeasured;
    Ok(PlayArgs {
        market,
        known_speeds,
        ..play
    })
}

/// The failure for a scenario in `folder` that names a third-party recording which this machine lacks.
fn lacking_recording(play: &PlayArgs, folder: &Path) -> Option<Failure> {
    let markets = play.market.market.iter().map(|path| ("--market", path));
    let capacities = play.market.capacity.iter().map(|path| ("--capacity", path));
    let arrivals = play.arrivals.iter().map(|path| ("--arrivals", path));
    let of_works = play
        .work
        .iter()
        .filter_map(|work| Some(("--work", work.arrivals.as_ref()?)));
    let speeds = play.family_speeds.iter().map(|path| ("--family-speeds", path));
    let (option, path) = markets
        .chain(capacities)
        .chain(arrivals)
        .chain(of_works)
        .chain(speeds)
        .find(|(_, path)| {
            path.ancestors().any(|above| above.ends_with("shared/data")) && !folder.join(path).exists()
        })?;
    let why = format!(
        "{} is missing. This recording does not come with Rebound: docs/internals/data.md says where it is from",
        path.display()
    );
    Some(Failure::usage(why).at(option))
}

/// A scenario file and its content.
#[derive(Clone, Debug)]
pub struct File {
    /// The scenario file's path.
    pub path: PathBuf,
    /// The scenario file's text.
    text: String,
    /// The fields that were parsed from the scenario file.
    pub play: PlayArgs,
}

impl File {
    /// Reads a scenario file.
    ///
    /// # Errors
    ///
    /// What is wrong with the file, and in which line.
    pub fn read(path: &Path) -> Result<File, Failure> {
        let name = path.display();
        let wrong = |why: String| Failure::usage(format!("{name}: {why}")).at("SCENARIO");
        let text = text_of(path).map_err(wrong)?;
        let mut play = parse(&text)
            .map_err(|(line, why)| Failure::usage(format!("{name}:{line}: {why}")).at("SCENARIO"))?;
        let folder = path.parent().unwrap_or(Path::new(""));
        let lacking = lacking_recording(&play, folder);
        let beside = |path: &mut PathBuf| {
            // A generated market has a name such as `generated:modern`, not a path.
            if !path.to_string_lossy().starts_with("generated:") {
                *path = folder.join(&path);
            }
        };
        play.market.market.iter_mut().for_each(beside);
        play.market.capacity.iter_mut().for_each(beside);
        play.arrivals.iter_mut().for_each(beside);
        play.throughput.iter_mut().for_each(beside);
        play.family_speeds.iter_mut().for_each(beside);
        play.work
            .iter_mut()
            .filter_map(|work| work.arrivals.as_mut())
            .for_each(beside);
        let lists = play.market.on_demand.iter_mut().filter(|one| !one.contains('='));
        lists.for_each(|list| *list = folder.join(&*list).to_string_lossy().into_owned());
        let path = path.to_owned();
        let file = File { path, text, play };
        if let Some(failure) = lacking {
            return Err(file.explain(failure));
        }
        match file.play.market.market {
            Some(_) => Ok(file),
            None => Err(file.explain(
                Failure::usage("is missing; name a recording of prices, or generated:modern").at("--market"),
            )),
        }
    }

    /// Adds to a failure the scenario file's name and the number of the line that the failure is about.
    pub fn explain(&self, failure: Failure) -> Failure {
        let Some(field) = failure
            .field
            .as_deref()
            .and_then(|field| field.strip_prefix("--"))
        else {
            return failure;
        };
        let key = if field.starts_with("types.") {
            field.to_owned()
        } else {
            field.replace('-', "_")
        };
        let line = line_of(&self.text, &key);
        Failure {
            message: format!("{}:{line}: {key}: {}", self.path.display(), failure.message),
            field: Some(key),
            ..failure
        }
    }
}

#[cfg(test)]
mod tests {
    use rebound_sim::play::POOL_ROOM;

    use super::*;

    fn read(text: &str) -> Result<File, Failure> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("one.toml");
        std::fs::write(&path, text).unwrap();
        File::read(&path)
    }

    #[test]
    fn a_scenario_says_what_options_say() {
        let file = read("market = \"prices.csv\"\nhours = 72.0\npolicies = [\"keda\"]\n").unwrap();
        let market = file.play.market;
        assert_eq!((file.play.hours, market.pool_machines), (72.0, POOL_ROOM));
        assert!(market.market.as_ref().unwrap().ends_with("prices.csv"));
        assert!(market.market.unwrap().is_absolute(), "beside the file");
        let file = read("market = \"generated:modern\"\n").unwrap();
        assert_eq!(file.play.market.market.unwrap(), Path::new("generated:modern"));
    }

    #[test]
    fn measured_speeds_replace_assumed_ones() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("speeds.csv");
        let table = "instance_type,recogniser,photos_per_hour,vcpus\nother,shelf-text,7200,2\nc5.large,shelf-text,9000,2\n";
        std::fs::write(&path, table).unwrap();
        let mut play = PlayArgs {
            throughput: Some(path),
            ..PlayArgs::default()
        };
        let own = TypeArgs {
            photo_seconds: Some(3.0),
            ..TypeArgs::default()
        };
        play.types.insert("m5.large".to_owned(), own);
        let (usual, mut types) = play.timings().unwrap();
        let kinds = BTreeSet::from(["c5.large", "c5.xlarge", "m5.large", "p3.2xlarge"]);
        let lacks = play.measured(&kinds, usual, &mut types).unwrap();
        // In the throughput table, a photo takes a mean of 0.8 s on a vCPU of c5.large and 1 s on other types. The
        // results are medians, which are 2 % shorter. For m5.large, the scenario sets the time itself.
        let ms = |kind: &str| types[kind].photo / 1_000;
        assert_eq!(
            (ms("c5.large"), ms("c5.xlarge"), ms("m5.large")),
            (784, 980, 3_000)
        );
        assert!(lacks.is_empty(), "{lacks:?}");
        let lacks = play
            .measured(&BTreeSet::from(["p3.2xlarge"]), usual, &mut types)
            .unwrap();
        assert_eq!(lacks, ["p3.2xlarge"], "nothing was measured on a GPU");
    }

    #[test]
    fn mistakes_have_a_line() {
        let wrong = |text: &str| read(text).unwrap_err().message;
        assert!(wrong("market = \"a\"\nhour = 3\n").contains("one.toml:2: unknown field `hour`"));
        let table = wrong("market = \"a\"\n\n[type.\"c5.large\"]\nphoto_seconds = 3\n");
        assert!(table.contains("one.toml:3: unknown field `type`"), "{table}");
        assert!(wrong("\nload = \"tides\"\n").contains("one.toml:2:"));
        assert!(wrong("hours = 3.0\n").contains("market: is missing"));
        let file = read("market = \"a\"\n\ndeadline = \"soon\"\n").unwrap();
        let failure = file.explain(Failure::usage("is not a time").at("--deadline"));
        assert!(
            failure.message.ends_with("one.toml:3: deadline: is not a time"),
            "{failure:?}"
        );
    }
}
