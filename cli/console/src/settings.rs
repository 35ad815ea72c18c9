//! Merges options, environment variables and settings files. The order of precedence is: options, environment
//! variables, the working directory's file, the user's file, the system's file. Start with [`resolve`].

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use clap::{ArgAction, Args};
use rebound_client::EnvironmentName;
use rebound_client::limits::{CALL_TIMEOUT, CALL_TIMEOUT_MAX};
use serde::Deserialize;

use crate::exit::Failure;
use crate::limits::SETTINGS_BYTES_MAX;
use crate::login::{self, Login};
use crate::output::{Format, parse_duration};

/// The options that all commands take.
#[derive(Clone, Debug, Default, Args)]
pub struct Global {
    /// Addresses of servers, host:port, separated by commas; one is enough [env: REBOUND_SERVERS] [default: those of
    /// `rebound login`, or else 127.0.0.1:7401]
    #[arg(
        long,
        global = true,
        value_name = "ADDRESSES",
        help_heading = "Global options"
    )]
    pub server: Option<String>,
    /// Folder with the certificate or token that tells servers who you are [env: REBOUND_CREDENTIALS] [default: that of
    /// `rebound login`]
    #[arg(long, global = true, value_name = "DIR", help_heading = "Global options")]
    pub credentials: Option<PathBuf>,
    /// Act in this environment. With credentials, only admins may name another one than their own [env:
    /// REBOUND_ENVIRONMENT] [default: that of the credentials]
    #[arg(long, global = true, value_name = "NAME", help_heading = "Global options")]
    pub in_environment: Option<String>,
    /// Output format [env: REBOUND_OUTPUT] [default: table]
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        value_name = "FORMAT",
        help_heading = "Global options"
    )]
    pub output: Option<Format>,
    /// Time limit of one call, including all retries. Data that still moves may take longer [env: REBOUND_TIMEOUT] [default: 10s]
    #[arg(long, global = true, value_name = "DURATION", help_heading = "Global options")]
    pub timeout: Option<String>,
    /// No colours [env: NO_COLOR]
    #[arg(long, global = true, help_heading = "Global options")]
    pub no_color: bool,
    /// Print only the essentials [env: REBOUND_TERSE]
    #[arg(short, long, global = true, help_heading = "Global options")]
    pub quiet: bool,
    /// Log on stderr what the command tries; give it twice to log more [env: REBOUND_VERBOSE]
    #[arg(short, long, global = true, action = ArgAction::Count, help_heading = "Global options")]
    pub verbose: u8,
}

/// The address of a server if no setting names one and `rebound login` has stored none.
pub const SERVER_DEFAULT: &str = "127.0.0.1:7401";

/// Where the value of a setting came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// No option, variable or file set the setting: its default is in force.
    Default,
    /// The command-line option of this name.
    Flag(&'static str),
    /// The environment variable of this name.
    Env(&'static str),
    /// The settings file at this path, or the file in which `rebound login` stored the servers.
    File(PathBuf),
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Flag(flag) => f.write_str(flag),
            Self::Env(name) => write!(f, "${name}"),
            Self::File(path) => write!(f, "{}", path.display()),
        }
    }
}

/// The value of a setting, and where it came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting<T> {
    /// The value of the setting that is in force.
    pub value: T,
    /// Where the setting's value came from.
    pub origin: Origin,
}

/// All settings in force.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `host:port` of the cluster's servers. One is enough; with more, commands still work when one server is down.
    pub servers: Setting<Vec<String>>,
    /// Folder with the certificate or token that tells servers who the user is. The default is the folder that `rebound
    /// login` wrote, if it exists.
    pub credentials: Setting<Option<PathBuf>>,
    /// How calls prove who the user is.
    pub login: Login,
    /// The environment (tenant) to send with each call. If `None`, calls use the environment of the user's credentials,
    /// or else `default`.
    pub environment: Setting<Option<EnvironmentName>>,
    /// The output format.
    pub output: Setting<Format>,
    /// Time limit of one call to the cluster, including all retries.
    pub timeout: Setting<Duration>,
    /// Whether colours may be shown on a terminal.
    pub color: Setting<bool>,
    /// Print no notes on stderr, and only the essential on stdout.
    pub quiet: Setting<bool>,
    /// How much to log on stderr. At 1, the command logs what it tries. At 2, libraries log too.
    pub verbose: Setting<u8>,
}

/// A settings file. Every field is optional.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsFile {
    servers: Option<Vec<String>>,
    credentials: Option<PathBuf>,
    environment: Option<String>,
    output: Option<String>,
    timeout: Option<String>,
    color: Option<bool>,
    quiet: Option<bool>,
    verbose: Option<u8>,
}

/// Decides the value of every setting. `env` looks up an environment variable.
pub fn resolve(flags: &Global, env: &dyn Fn(&str) -> Option<String>) -> Result<Settings, Failure> {
    resolve_with(flags, env, &read_files(env)?)
}

/// The settings that the options and the defaults give, without variables, files or a login.
pub fn of_options(flags: &Global) -> Result<Settings, Failure> {
    resolve_with(flags, &|_| None, &[])
}

fn resolve_with(
    flags: &Global,
    env: &dyn Fn(&str) -> Option<String>,
    files: &[(PathBuf, SettingsFile)],
) -> Result<Settings, Failure> {
    let layers = Layers { env, files };
    let text = |text: &str| Ok(text.to_string());
    let servers = layers.resolve(
        ("--server", flags.server.clone()),
        ("REBOUND_SERVERS", &text),
        |file| file.servers.as_ref().map(|servers| servers.join(",")),
        SERVER_DEFAULT.to_string(),
    )?;
    let output = layers.resolve(
        ("--output", flags.output.map(|format| format.name().to_string())),
        ("REBOUND_OUTPUT", &text),
        |file| file.output.clone(),
        Format::Table.name().to_string(),
    )?;
    let timeout = layers.resolve(
        ("--timeout", flags.timeout.clone()),
        ("REBOUND_TIMEOUT", &text),
        |file| file.timeout.clone(),
        format!("{}s", CALL_TIMEOUT.as_secs()),
    )?;
    let path = |text: &str| Ok(Some(PathBuf::from(text)));
    let credentials = layers.resolve(
        ("--credentials", flags.credentials.clone().map(Some)),
        ("REBOUND_CREDENTIALS", &path),
        |file| file.credentials.clone().map(Some),
        None,
    )?;
    let environment = layers.resolve(
        ("--in-environment", flags.in_environment.clone()),
        ("REBOUND_ENVIRONMENT", &text),
        |file| file.environment.clone(),
        String::new(),
    )?;
    let servers = checked(servers, "servers", |text| addresses(&text))?;
    let (login, servers) = login::open(
        credentials.value.as_deref(),
        login::folder(env).as_deref(),
        servers,
    )?;
    let credentials = match (&credentials.value, &login.folder) {
        (None, Some(folder)) => Setting {
            value: Some(folder.clone()),
            origin: Origin::File(folder.clone()),
        },
        _ => credentials,
    };
    let off = |text: &str| Ok(text.is_empty());
    let verbosity = |text: &str| {
        text.parse()
            .map_err(|_| "must be a number from 0 to 2".to_string())
    };
    Ok(Settings {
        servers,
        credentials,
        login,
        environment: checked(environment, "environment", |text| environment_name(&text))?,
        output: checked(output, "output", |text| format(&text))?,
        timeout: checked(timeout, "timeout", |text| call_timeout(&text))?,
        color: layers.resolve(
            ("--no-color", flags.no_color.then_some(false)),
            ("NO_COLOR", &off),
            |file| file.color,
            true,
        )?,
        quiet: layers.resolve(
            ("--quiet", flags.quiet.then_some(true)),
            ("REBOUND_TERSE", &parse_bool),
            |file| file.quiet,
            false,
        )?,
        verbose: layers.resolve(
            ("--verbose", (flags.verbose > 0).then_some(flags.verbose)),
            ("REBOUND_VERBOSE", &verbosity),
            |file| file.verbose,
            0,
        )?,
    })
}

/// Where settings come from if no option sets them: environment variables, then files.
struct Layers<'a> {
    env: &'a dyn Fn(&str) -> Option<String>,
    files: &'a [(PathBuf, SettingsFile)],
}

type ReadEnv<'a, T> = (&'static str, &'a dyn Fn(&str) -> Result<T, String>);

impl Layers<'_> {
    fn resolve<T>(
        &self,
        (flag, given): (&'static str, Option<T>),
        (name, read): ReadEnv<'_, T>,
        in_file: impl Fn(&SettingsFile) -> Option<T>,
        default: T,
    ) -> Result<Setting<T>, Failure> {
        if let Some(value) = given {
            return Ok(Setting {
                value,
                origin: Origin::Flag(flag),
            });
        }
        // An empty environment variable counts as unset, as the NO_COLOR convention says.
        if let Some(text) = (self.env)(name).filter(|text| !text.is_empty()) {
            let value = read(&text)
                .map_err(|why| Failure::usage(format!("${name}: {why}, not {text:?}")).at(name))?;
            return Ok(Setting {
                value,
                origin: Origin::Env(name),
            });
        }
        for (path, file) in self.files {
            if let Some(value) = in_file(file) {
                return Ok(Setting {
                    value,
                    origin: Origin::File(path.clone()),
                });
            }
        }
        Ok(Setting {
            value: default,
            origin: Origin::Default,
        })
    }
}

fn checked<T>(
    setting: Setting<String>,
    field: &str,
    read: impl Fn(String) -> Result<T, String>,
) -> Result<Setting<T>, Failure> {
    let Setting { value, origin } = setting;
    match read(value) {
        Ok(value) => Ok(Setting { value, origin }),
        Err(why) => Err(Failure::usage(format!("{field} (from {origin}): {why}")).at(field)),
    }
}

fn parse_bool(text: &str) -> Result<bool, String> {
    match text {
        "1" | "true" | "yes" => Ok(true),
        "0" | "false" | "no" => Ok(false),
        _ => Err("must be 1 or 0".into()),
    }
}

fn format(text: &str) -> Result<Format, String> {
    Format::from_str(text, false).map_err(|_| format!("must be table, json, jsonl or html, not {text:?}"))
}

fn environment_name(text: &str) -> Result<Option<EnvironmentName>, String> {
    match text {
        "" => Ok(None),
        name => EnvironmentName::new(name)
            .map(Some)
            .map_err(|_| format!("no environment can have the name {name:?}")),
    }
}

fn call_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    if timeout.is_zero() || timeout > CALL_TIMEOUT_MAX {
        return Err(format!(
            "must be more than 0s and at most {}s, not {text}",
            CALL_TIMEOUT_MAX.as_secs()
        ));
    }
    Ok(timeout)
}

fn addresses(text: &str) -> Result<Vec<String>, String> {
    let list: Vec<String> = text
        .split(',')
        .map(str::trim)
        .filter(|s| !s.is_empty())
        .map(String::from)
        .collect();
    if list.is_empty() {
        return Err(format!(
            "names no server; write host:port, such as {SERVER_DEFAULT}"
        ));
    }
    match list.iter().find(|address| !is_address(address)) {
        Some(bad) => Err(format!(
            "{bad:?} is not host:port; write it like {SERVER_DEFAULT}"
        )),
        None => Ok(list),
    }
}

fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else {
        return false;
    };
    let bare = host
        .strip_prefix('[')
        .and_then(|h| h.strip_suffix(']'))
        .unwrap_or(host);
    let host_ok = !bare.is_empty()
        && bare
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
    // A host with a colon is an IPv6 address, which needs brackets.
    host_ok
        && (bare.len() != host.len() || !host.contains(':'))
        && port.parse::<u16>().is_ok_and(|port| port != 0)
}

/// Reads the settings files that exist: the working directory's, the user's, the system's. If `$REBOUND_CONFIG` is set,
/// only that file is read, and it must exist.
fn read_files(env: &dyn Fn(&str) -> Option<String>) -> Result<Vec<(PathBuf, SettingsFile)>, Failure> {
    let set = |name: &str| env(name).filter(|text| !text.is_empty()).map(PathBuf::from);
    if let Some(path) = set("REBOUND_CONFIG") {
        let file = read_file(&path)?;
        let file =
            file.ok_or_else(|| Failure::usage(format!("$REBOUND_CONFIG: {} is not there", path.display())))?;
        return Ok(vec![(path, file)]);
    }
    let home = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
    let paths = [
        Some(PathBuf::from("./.rebound.toml")),
        home.map(|home| home.join("rebound/config.toml")),
        Some(PathBuf::from("/etc/rebound/config.toml")),
    ];
    let mut files = Vec::new();
    for path in paths.into_iter().flatten() {
        // Skip a file in a folder that this user may not enter, as after `runuser` in root's home.
        if path.symlink_metadata().is_ok()
            && let Some(file) = read_file(&path)?
        {
            files.push((path, file));
        }
    }
    Ok(files)
}

fn read_file(path: &Path) -> Result<Option<SettingsFile>, Failure> {
    let bad = |why: String| Failure::usage(format!("{}: {why}", path.display()));
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(bad(format!("cannot be read: {error}"))),
    };
    let mut bytes = Vec::new();
    let read = file.take(SETTINGS_BYTES_MAX + 1).read_to_end(&mut bytes);
    read.map_err(|error| bad(format!("cannot be read: {error}")))?;
    if bytes.len() as u64 > SETTINGS_BYTES_MAX {
        return Err(bad(format!("is longer than {} KiB", SETTINGS_BYTES_MAX >> 10)));
    }
    let text = rebound_text::text(&path.display().to_string(), bytes)
        .map_err(|error| Failure::usage(error.to_string()))?;
    toml::from_str(&text).map(Some).map_err(|error| {
        let line = error
            .span()
            .and_then(|span| text.get(..span.start))
            .map_or(1, |head| head.matches('\n').count() + 1);
        Failure::usage(format!("{}:{line}: {}", path.display(), error.message()))
    })
}

#[cfg(test)]
#[path = "settings_tests.rs"]
mod tests;
