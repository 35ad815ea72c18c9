//! Scenario files, and the options on the command line that replace their fields. Start with [`File::read`].

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::builder::Resettable::Reset;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use rebound_console::exit::Failure;
use rebound_console::policy::{line_of, text_of};
use rebound_dev::command::market::MarketArgs;

use super::PlayArgs;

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

/// The options of a scenario that a command line has, without the defaults.
#[derive(Clone, Debug, Default)]
pub struct Typed(ArgMatches);

impl FromArgMatches for Typed {
    fn from_arg_matches(all: &ArgMatches) -> Result<Typed, clap::Error> {
        let mut typed = all.clone();
        for id in all.ids().map(clap::Id::as_str) {
            if all.value_source(id) == Some(ValueSource::DefaultValue) {
                // The id comes from these matches, so it is known.
                let _ = typed.try_clear_id(id);
            }
        }
        Ok(Typed(typed))
    }

    fn update_from_arg_matches(&mut self, all: &ArgMatches) -> Result<(), clap::Error> {
        *self = Typed::from_arg_matches(all)?;
        Ok(())
    }
}

impl Args for Typed {
    /// No option needs another one here, because a scenario file may have that as a field.
    fn augment_args(command: Command) -> Command {
        PlayArgs::augment_args(command).mut_args(|arg| arg.requires(Reset))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Typed::augment_args(command)
    }
}

impl Typed {
    /// The scenario that the options describe by themselves.
    ///
    /// # Errors
    ///
    /// If an option would have no effect.
    pub fn alone(&self) -> Result<PlayArgs, Failure> {
        self.over(PlayArgs::default(), &toml::Table::new())
    }

    fn fields(&self) -> BTreeSet<&str> {
        self.0.ids().map(clap::Id::as_str).collect()
    }

    /// Applies the options to `play`, which was made from the fields in `file`.
    fn over(&self, mut play: PlayArgs, file: &toml::Table) -> Result<PlayArgs, Failure> {
        let typed = self.fields();
        if typed.is_empty() {
            return Ok(play);
        }
        let wrong = |field: &str, why: String| {
            let option = option(field);
            Err(Failure::usage(format!("{option} {why}")).at(option))
        };
        let has = |field: &str| typed.contains(field) || file.contains_key(field);
        if let Some((field, needed)) = NEEDS
            .iter()
            .find(|(field, needed)| typed.contains(field) && !has(needed))
        {
            return wrong(field, format!("needs {}", option(needed)));
        }
        if let Some(works) = file.get("work").and_then(toml::Value::as_array) {
            let is_hidden = |field: &&str| {
                CONFLICTS.contains(&("work", *field)) || works.iter().all(|work| work.get(field).is_some())
            };
            if let Some(field) = typed.iter().copied().find(is_hidden) {
                return wrong(
                    field,
                    "has no effect: change each [[work]] of the scenario".to_owned(),
                );
            }
        }
        // An option also replaces the fields that would hide it.
        if typed.contains("load") || typed.contains("arrivals") {
            (play.arrivals, play.visits, play.week) = (None, None, None);
        }
        if typed.contains("photo_seconds") {
            play.throughput = None;
        }
        play.known_speeds &= !typed.contains("unmeasured");
        play.update_from_arg_matches(&self.0)
            .map_err(|error| Failure::usage(error.to_string()))?;
        if typed.contains("photos_each") && play.arrivals.is_none() {
            return wrong("photos_each", "needs --arrivals".to_owned());
        }
        Ok(play)
    }
}

fn option(field: &str) -> String {
    format!("--{}", field.replace('_', "-"))
}

/// Parses a scenario file. An error contains the line and what is wrong there.
fn parse(text: &str) -> Result<(PlayArgs, toml::Table), (usize, String)> {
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
    let play = PlayArgs {
        market,
        known_speeds,
        ..play
    };
    Ok((play, all))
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
    /// The options that replace fields.
    typed: Typed,
    /// The file's fields, and over them the options.
    pub play: PlayArgs,
}

impl File {
    /// Reads a scenario file, and applies the options in `typed`.
    ///
    /// # Errors
    ///
    /// What is wrong with the file, and in which line.
    pub fn read(path: &Path, typed: &Typed) -> Result<File, Failure> {
        let name = path.display();
        let wrong = |why: String| Failure::usage(format!("{name}: {why}")).at("SCENARIO");
        let text = text_of(path).map_err(wrong)?;
        let (mut play, fields) = parse(&text)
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
        let play = typed.over(play, &fields)?;
        let file = File {
            path,
            text,
            typed: typed.clone(),
            play,
        };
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
        if self.typed.fields().contains(key.as_str()) {
            let option = option(&key);
            let message = format!(
                "{option} {}",
                failure.message.trim_start_matches(&option).trim_start()
            );
            return Failure { message, ..failure };
        }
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
    use std::assert_matches;

    use rebound_dev::command::market::Load;
    use rebound_sim::play::POOL_ROOM;

    use super::*;

    fn typed(options: &str) -> Typed {
        let command = Typed::augment_args(Command::new("compare")).no_binary_name(true);
        Typed::from_arg_matches(&command.get_matches_from(options.split_whitespace())).unwrap()
    }

    fn read(text: &str) -> Result<File, Failure> {
        read_with(text, "")
    }

    fn read_with(text: &str, options: &str) -> Result<File, Failure> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("one.toml");
        std::fs::write(&path, text).unwrap();
        File::read(&path, &typed(options))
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
    fn options_replace_fields_and_defaults_do_not() {
        let text = "market = \"a\"\nhours = 2.0\narrivals = \"b\"\nthroughput = \"c\"\nknown_speeds = true\n";
        let with = |options: &str| read_with(text, options).unwrap().play;
        let play = with("--boot-seconds 300,400 --pools c5* --photos-each 2");
        assert_eq!((play.hours, play.photos_each), (2.0, 2.0));
        assert_eq!(play.boot_seconds, [300.0, 400.0]);
        assert_eq!(play.market.pools, ["c5*"]);
        assert!(play.known_speeds && play.arrivals.is_some() && play.throughput.is_some());
        let play = with("--load steady --photo-seconds 3 --unmeasured");
        assert_matches!(play.market.load, Load::Steady);
        assert!(!play.known_speeds && play.arrivals.is_none() && play.throughput.is_none());
    }

    #[test]
    fn an_option_without_effect_is_refused() {
        let works = "market = \"a\"\n[[work]]\ndeadline = \"1m\"\ngpus = 1\n[[work]]\ndeadline = \"1h\"\n";
        let wrong = |options: &str| read_with(works, options).err().map(|failure| failure.message);
        for option in ["--deadline 5m", "--load steady"] {
            assert!(wrong(option).unwrap().contains("has no effect"), "{option}");
        }
        assert_eq!(wrong("--gpus 2"), None);
        assert_eq!(
            wrong("--usual-family m5").unwrap(),
            "--usual-family needs --family-speeds"
        );
        let alone = typed("--market a --load steady --photos-each 2").alone();
        assert_eq!(alone.unwrap_err().message, "--photos-each needs --arrivals");
    }

    #[test]
    fn the_mistake_of_an_option_has_no_line() {
        let file = read_with("market = \"a\"\ndeadline = \"1m\"\n", "--deadline soon").unwrap();
        let failure = file.explain(Failure::usage("is not a time").at("--deadline"));
        assert_eq!(failure.message, "--deadline is not a time");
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
