//! The sections of a manifest for the kinds that run a program.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;

use super::ManifestError;
use super::range::in_range;

/// Maximum number of photos that one server takes at a time.
pub const MAX_CONCURRENCY: u32 = 64;

/// Maximum number of secrets of a recogniser.
pub const MAX_SECRETS: usize = 16;

/// The secret `NAME` comes from the environment variable with this prefix before its name.
pub const SECRET_PREFIX: &str = "REBOUND_SECRET_";

/// In a first load, the program gets the variable `NAME` from the variable with this prefix before that name.
pub const LENT_PREFIX: &str = "REBOUND_LENT_";

/// Least and greatest length of a secret, in bytes. A shorter one could not be told from other text, and so not hidden.
pub const SECRET_BYTES: std::ops::RangeInclusive<usize> = 8..=4096;

/// The manifest's section `[command]`: a recogniser that runs any program. The program gets the photo's path as its
/// last argument. It must print one JSON value, unless `silent` or `text` is set, and exit with status 0.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandSettings {
    /// The program, followed by its first arguments. It runs in the recogniser's folder. Its path must be absolute,
    /// unless the recogniser is pushed.
    #[serde(default)]
    pub program: Vec<PathBuf>,
    /// Limit of the program's address space, in MiB; absent: no limit.
    pub max_memory_mib: Option<u64>,
    /// True: the program's output is ignored, and exit status 0 means success, with the result `null`.
    #[serde(default)]
    pub silent: bool,
    /// True: what the program prints is the result as text, and need not be JSON.
    #[serde(default)]
    pub text: bool,
    /// See [`Takes::inputs`].
    pub inputs: Option<Vec<String>>,
    /// See [`Takes::sample`].
    pub sample: Option<PathBuf>,
    /// See [`Takes::sample_row`].
    pub sample_row: Option<toml::Table>,
}

/// What a program takes, and on what it is tried.
#[derive(Clone, Copy, Debug)]
pub struct Takes<'a> {
    /// The endings of its files, such as `wav`; `*` stands for all. Empty: it takes rows without files. `None`: photos.
    pub inputs: Option<&'a [String]>,
    /// The file in the recogniser's folder on which it is tried.
    pub sample: Option<&'a Path>,
    /// The row with which it is tried.
    pub sample_row: Option<&'a toml::Table>,
}

/// Maximum number of endings in `inputs`.
const MAX_INPUTS: u64 = 64;

impl Takes<'_> {
    fn check(self, file: &Path, section: &str) -> Result<(), ManifestError> {
        let wrong = |field: &str, problem: &str, fix: &str| {
            Err(ManifestError::new(
                file,
                &format!("{section}.{field}"),
                problem,
                fix,
            ))
        };
        let is_inside = |path: &Path| path.components().all(|part| matches!(part, Component::Normal(_)));
        if !self.sample.is_none_or(is_inside) {
            return wrong(
                "sample",
                "leads outside",
                "name a file in the recogniser's folder",
            );
        }
        let Some(inputs) = self.inputs else {
            return Ok(());
        };
        let is_ending = |ending: &String| {
            let letters = ending.trim_start_matches("*.").trim_start_matches('.');
            ending == "*"
                || ((1..=16).contains(&letters.len())
                    && letters
                        .bytes()
                        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'.'))
        };
        if !inputs.iter().all(is_ending) {
            return wrong(
                "inputs",
                "has what is no ending of a file's name",
                "write it like [\"wav\", \"mp3\"], or [\"*\"] for all",
            );
        }
        if inputs.is_empty() && self.sample_row.is_none() {
            return wrong(
                "sample_row",
                "is missing, and the model takes only rows",
                "write one like { text = \"a cat\" }",
            );
        }
        in_range(
            file,
            &format!("{section}.inputs"),
            inputs.len() as u64,
            0,
            MAX_INPUTS,
        )
    }
}

impl CommandSettings {
    pub(super) fn takes(&self) -> Takes<'_> {
        Takes {
            inputs: self.inputs.as_deref(),
            sample: self.sample.as_deref(),
            sample_row: self.sample_row.as_ref(),
        }
    }

    pub(super) fn check(&self, file: &Path, is_pushed: bool) -> Result<(), ManifestError> {
        self.takes().check(file, "command")?;
        if !is_pushed && !self.program.first().is_some_and(|program| program.is_absolute()) {
            let fix = "give the program's absolute path, then its arguments";
            return Err(ManifestError::new(
                file,
                "command.program",
                "names no program",
                fix,
            ));
        }
        let memory = self.max_memory_mib.unwrap_or(1);
        in_range(file, "command.max_memory_mib", memory, 1, 1 << 20)
    }
}

/// The manifest's section `[server]`: a program that loads once, and then answers over HTTP.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ServerSettings {
    /// The program, followed by its arguments. `$PORT` in them stands for the port on which it must listen.
    pub program: Vec<PathBuf>,
    /// What an image's entry point gets in place of the image's own arguments.
    pub arguments: Option<Vec<String>>,
    /// How many photos it gets at a time.
    pub concurrency: u32,
    /// See [`Takes::inputs`].
    pub inputs: Option<Vec<String>>,
    /// See [`Takes::sample`].
    pub sample: Option<PathBuf>,
    /// See [`Takes::sample_row`].
    pub sample_row: Option<toml::Table>,
    /// The port of a program that does not read `$PORT`.
    pub port: Option<u16>,
    /// The path that answers `GET` with 200 once the model is loaded.
    pub ping_path: String,
    /// The path that gets each photo by `POST`.
    pub path: String,
    /// If set, the photo is sent as a file in this field of a form, and not as the request's whole body.
    pub form_field: Option<String>,
    /// If set, this JSON is the request's body, with the encoded photo in place of `$BASE64`.
    pub json: Option<String>,
    /// Further environment variables of the program. `$PORT` stands for the port here too.
    pub env: BTreeMap<String, String>,
}

impl Default for ServerSettings {
    fn default() -> Self {
        Self {
            program: Vec::new(),
            arguments: None,
            concurrency: 1,
            inputs: None,
            sample: None,
            sample_row: None,
            port: None,
            ping_path: "/ping".to_owned(),
            path: "/invocations".to_owned(),
            form_field: None,
            json: None,
            env: BTreeMap::new(),
        }
    }
}

impl ServerSettings {
    pub(super) fn takes(&self) -> Takes<'_> {
        Takes {
            inputs: self.inputs.as_deref(),
            sample: self.sample.as_deref(),
            sample_row: self.sample_row.as_ref(),
        }
    }

    pub(super) fn check(&self, file: &Path, is_pushed: bool) -> Result<(), ManifestError> {
        self.takes().check(file, "server")?;
        let wrong = |field: &str, problem: &str, fix: &str| {
            Err(ManifestError::new(file, &format!("server.{field}"), problem, fix))
        };
        if !is_pushed && self.program.is_empty() {
            return wrong(
                "program",
                "names no program",
                "give the program, then its arguments",
            );
        }
        if self.arguments.is_some() && !self.program.is_empty() {
            return wrong(
                "arguments",
                "is only for an image's program",
                "add them to `program`",
            );
        }
        for (field, path) in [("ping_path", &self.ping_path), ("path", &self.path)] {
            if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
                return wrong(field, "is not a path", "begin it with /, and use no spaces");
            }
        }
        if !self.form_field.as_deref().is_none_or(is_variable) {
            return wrong("form_field", "is not a name", "use letters, digits and _");
        }
        if self
            .json
            .as_ref()
            .is_some_and(|json| !json.contains("$BASE64") || self.form_field.is_some())
        {
            return wrong(
                "json",
                "does not say where the photo goes",
                "write $BASE64 there, and set no `form_field`",
            );
        }
        if !self.env.keys().all(|name| is_variable(name)) {
            return wrong("env", "has a key that is not a name", "use letters, digits and _");
        }
        in_range(
            file,
            "server.port",
            self.port.unwrap_or(1).into(),
            1,
            u16::MAX.into(),
        )?;
        let (concurrency, max) = (self.concurrency.into(), MAX_CONCURRENCY.into());
        in_range(file, "server.concurrency", concurrency, 1, max)
    }
}

pub(super) fn check_system(file: &Path, packages: &[String]) -> Result<(), ManifestError> {
    // Anything else could be an option, a file or another channel.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.=<>!*, ".contains(&byte);
    let is_name = |name: &&String| name.starts_with(char::is_alphanumeric) && name.bytes().all(is_plain);
    match packages.iter().find(|name| !is_name(name)) {
        Some(name) => {
            let fix = "name a package of conda-forge, as in \"ffmpeg\" or \"ffmpeg=7.1\"";
            Err(ManifestError::new(
                file,
                "system",
                format!("{name:?} is no package"),
                fix,
            ))
        }
        None => Ok(()),
    }
}

pub(super) fn check_secrets(file: &Path, names: &[String]) -> Result<(), ManifestError> {
    if let Some(name) = names.iter().find(|name| !is_variable(name)) {
        let fix = format!("give only names, and put each value into the variable {SECRET_PREFIX}NAME");
        // The text may be the secret itself.
        let problem = format!("an entry of {} bytes is not a name", name.len());
        return Err(ManifestError::new(file, "secrets", problem, fix));
    }
    in_range(file, "secrets", names.len() as u64, 0, MAX_SECRETS as u64)
}

/// The values of these secrets, from this process's environment. The error says which one is missing or unfit.
pub fn read_secrets(names: &[String]) -> Result<BTreeMap<String, String>, String> {
    let read = |name: &String| match std::env::var(format!("{SECRET_PREFIX}{name}")) {
        Ok(value) if SECRET_BYTES.contains(&value.len()) => Ok((name.clone(), value)),
        Ok(_) => Err(format!(
            "the secret in {SECRET_PREFIX}{name} must have {} to {} bytes",
            SECRET_BYTES.start(),
            SECRET_BYTES.end()
        )),
        Err(_) => Err(format!(
            "the manifest names the secret {name}: put its value into the variable {SECRET_PREFIX}{name}"
        )),
    };
    names.iter().map(read).collect()
}

fn is_variable(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    (1..=64).contains(&name.len()) && name.bytes().all(is_plain)
}
