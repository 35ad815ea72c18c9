//! A recogniser's folder and its `manifest.toml`; see [`Manifest::load`].
//!
//! The manifest states the kind of recogniser, its files with their sha256, how to prepare a photo, and limits. The
//! sha256 of the manifest itself is the version of the recogniser, and a job may ask for a certain version. Even a
//! changed comment in the manifest makes a new version.

mod check;
mod export;
mod package;
mod program;
mod range;
mod settings;

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use sha2::{Digest, Sha256};
use thiserror::Error;

use check::check;
pub use export::Export;
pub use package::{Arch, Layer, Package, Target};
pub use program::*;
pub use settings::*;

/// The manifest's file name in a recogniser's folder.
pub const MANIFEST_FILE: &str = "manifest.toml";

/// The photo in a recogniser's folder that it must read before an agent offers it. Optional.
pub const SELF_TEST_PHOTO: &str = "self-test.jpg";

/// The file with the texts that the result for [`SELF_TEST_PHOTO`] must contain, one on each line. Optional.
pub const SELF_TEST_TEXTS: &str = "self-test.txt";

/// The only format of manifests so far.
pub const MANIFEST_FORMAT: u32 = 1;

/// Largest manifest accepted, in bytes. That of a pushed version lists all parts of its layers.
pub const MAX_MANIFEST_BYTES: u64 = 256 * 1024;

/// Largest file of a recogniser, in bytes. Models are loaded into memory as a whole.
pub const MAX_FILE_BYTES: u64 = 1024 * 1024 * 1024;

/// Longest name of a recogniser, in bytes.
pub const MAX_NAME_BYTES: usize = 64;

/// Maximum number of files of a recogniser.
pub const MAX_FILES: usize = 16;

/// Largest photo that a manifest may allow, in bytes.
pub const MAX_PHOTO_BYTES: u64 = 1024 * 1024 * 1024;

/// Maximum number of pixels of a photo that a manifest may allow.
pub const MAX_PIXELS: u64 = 256_000_000;

/// Highest time limit per photo that a manifest may set, in milliseconds: two days.
pub const MAX_PHOTO_TIMEOUT_MS: u64 = 48 * HOUR_MS;

/// Agents that know no bulk jobs accept no longer time limit than this.
const HOUR_MS: u64 = 3_600_000;

/// An error in a recogniser's folder.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}: {field}{problem}; {fix}", file.display(), field = field_prefix(field))]
pub struct ManifestError {
    /// Path of the file at fault.
    pub file: PathBuf,
    /// What caused the error: a field or line of the manifest, or the role of a listed file, such as `model`. Empty if
    /// none of these applies.
    pub field: String,
    /// What is wrong with the file or field.
    pub problem: String,
    /// How to fix the problem.
    pub fix: String,
}

fn field_prefix(field: &str) -> String {
    if field.is_empty() {
        String::new()
    } else {
        format!("{field}: ")
    }
}

impl ManifestError {
    fn new(file: &Path, field: &str, problem: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            file: file.into(),
            field: field.into(),
            problem: problem.into(),
            fix: fix.into(),
        }
    }
}

/// Kinds of recognisers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// An ONNX model that returns a probability for each label.
    Classifier,
    /// Four ONNX models: they find packs, compare them with pictures of products, and find and read words.
    Shelf,
    /// Two ONNX models: one finds lines of text, the other reads them.
    ShelfText,
    /// A customer's own ONNX model that finds products, price tags and gaps.
    Detector,
    /// A program that gets the photo's path as its last argument and prints JSON.
    Command,
    /// A program that loads once, and gets photos over HTTP.
    Server,
    /// Does no work; the agent itself answers, without a process.
    Noop,
}

/// One file of a recogniser.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileEntry {
    /// Purpose of the file, e.g. `model` or `labels`.
    pub role: String,
    /// Name of the file in the recogniser's folder.
    pub name: String,
    /// The file's sha256, as 64 hex digits.
    pub sha256: String,
}

/// A recogniser's limits on the size of a photo and on the time to process it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Largest photo accepted, in bytes.
    pub max_photo_bytes: u64,
    /// Maximum number of pixels (width × height) that a photo may have.
    pub max_pixels: u64,
    /// Time limit per photo in milliseconds, unless the job sets one.
    pub photo_timeout_ms: u64,
    /// Time limit for loading the model in milliseconds; see [`Manifest::load_timeout`].
    pub load_timeout_ms: Option<u64>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_photo_bytes: 128 * 1024 * 1024,
            max_pixels: MAX_PIXELS,
            photo_timeout_ms: 30_000,
            load_timeout_ms: None,
        }
    }
}

/// What one process of the recogniser needs; 0: not stated. They hold for each job that states none of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Resources {
    /// CPU, in thousandths of a core.
    pub milli_cpu: u32,
    /// Memory, in MiB.
    pub memory_mib: u32,
    /// Whole GPUs.
    pub gpus: u32,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    format: u32,
    name: String,
    kind: Kind,
    #[serde(default)]
    limits: Limits,
    #[serde(default)]
    resources: Resources,
    #[serde(default)]
    files: Vec<FileEntry>,
    classifier: Option<ClassifierSettings>,
    shelf: Option<ShelfSettings>,
    objects: Option<ObjectsSettings>,
    detector: Option<DetectorSettings>,
    reader: Option<ReaderSettings>,
    command: Option<CommandSettings>,
    server: Option<ServerSettings>,
    #[serde(default)]
    secrets: Vec<String>,
    #[serde(default)]
    system: Vec<String>,
    package: Option<Package>,
}

/// Settings specific to the kind of recogniser.
#[derive(Clone, Debug)]
pub enum Settings {
    /// Settings of a recogniser of [`Kind::Classifier`].
    Classifier(ClassifierSettings),
    /// Settings of a recogniser of [`Kind::Shelf`], and those with which it reads words.
    Shelf(ShelfSettings, (DetectorSettings, ReaderSettings)),
    /// Settings of the two models of a [`Kind::ShelfText`] recogniser: one finds lines of text, the other reads them.
    ShelfText(DetectorSettings, ReaderSettings),
    /// Settings of a recogniser of [`Kind::Detector`]. If it also reads words, it has the settings of `shelf-text` too.
    Detector(ObjectsSettings, Option<(DetectorSettings, ReaderSettings)>),
    /// Settings of a recogniser of [`Kind::Command`].
    Command(CommandSettings),
    /// Settings of a recogniser of [`Kind::Server`].
    Server(ServerSettings),
    /// A recogniser of [`Kind::Noop`] has no settings.
    Noop,
}

/// A recogniser's folder with a valid manifest. The other files have not been read.
#[derive(Clone, Debug)]
pub struct Manifest {
    /// Name of the recogniser and of its folder.
    pub name: String,
    /// Kind of recogniser.
    pub kind: Kind,
    /// Limits for the photos that the recogniser gets.
    pub limits: Limits,
    /// What one of its processes needs.
    pub resources: Resources,
    /// The recogniser's files, without the manifest itself.
    pub files: Vec<FileEntry>,
    /// Settings specific to the kind of recogniser.
    pub settings: Settings,
    /// The names of the secrets that its program gets.
    pub secrets: Vec<String>,
    /// The packages of conda-forge that `push` adds to its file system.
    pub system: Vec<String>,
    /// Set if it is a pushed version.
    pub package: Option<Package>,
    dir: PathBuf,
    digest: [u8; 32],
}

impl Manifest {
    /// Reads and checks the manifest in `dir`, but not the other files; see [`Self::verify_files`].
    pub fn load(dir: &Path) -> Result<Self, ManifestError> {
        let bytes = read_bounded(&dir.join(MANIFEST_FILE), "", MAX_MANIFEST_BYTES)?;
        Self::parse(dir, &bytes)
    }

    /// The text of the manifest in `dir`, unchecked.
    pub fn text(dir: &Path) -> Result<String, ManifestError> {
        let file = dir.join(MANIFEST_FILE);
        decode(&file, &read_bounded(&file, "", MAX_MANIFEST_BYTES)?)
    }

    /// Like [`Self::load`], for a manifest that is not in `dir` yet.
    pub fn parse(dir: &Path, bytes: &[u8]) -> Result<Self, ManifestError> {
        let file = dir.join(MANIFEST_FILE);
        let text = &decode(&file, bytes)?;
        let document: Document = toml::from_str(text).map_err(|error| {
            let line = error
                .span()
                .map_or(0, |span| text[..span.start].matches('\n').count() + 1);
            let problem = error.message().trim_end().replace('\n', " ");
            let is_misplaced = |field: &&str| problem.starts_with(&format!("unknown field `{field}`"));
            let fix = if ["secrets", "system"].iter().any(is_misplaced) {
                "move that line above the first section"
            } else {
                "correct that line"
            };
            ManifestError::new(&file, &format!("line {line}"), problem, fix)
        })?;
        let settings = check(&file, dir, &document)?;
        Ok(Self {
            name: document.name,
            kind: document.kind,
            limits: document.limits,
            resources: document.resources,
            files: document.files,
            settings,
            secrets: document.secrets,
            system: document.system,
            package: document.package,
            dir: dir.into(),
            digest: Sha256::digest(bytes).into(),
        })
    }

    /// The sha256 of the manifest file: the recogniser's identity.
    pub fn digest(&self) -> [u8; 32] {
        self.digest
    }

    /// True if the recogniser runs a program of its own, and not models in ONNX Runtime.
    pub fn has_program(&self) -> bool {
        matches!(self.kind, Kind::Command | Kind::Server)
    }

    /// True if the recogniser's program must run in a sandbox.
    pub fn needs_sandbox(&self) -> bool {
        self.has_program() && self.package.is_some()
    }

    /// True if each of its processes gets a network with only a loopback interface. A fixed port needs that too, or the
    /// first process would take it.
    pub fn needs_own_network(&self) -> bool {
        self.needs_sandbox() || self.server().is_some_and(|server| server.port.is_some())
    }

    /// The settings of a recogniser of kind `server`.
    pub fn server(&self) -> Option<&ServerSettings> {
        match &self.settings {
            Settings::Server(settings) => Some(settings),
            _ => None,
        }
    }

    /// The program and its arguments; empty if the recogniser has none.
    pub fn program(&self) -> &[PathBuf] {
        match (&self.settings, &self.package) {
            (Settings::Command(CommandSettings { program, .. }), _)
            | (Settings::Server(ServerSettings { program, .. }), _)
                if !program.is_empty() =>
            {
                program
            }
            (_, Some(package)) => &package.program,
            _ => &[],
        }
    }

    /// How many photos one of its processes takes at a time.
    pub fn concurrency(&self) -> u32 {
        self.server().map_or(1, |server| server.concurrency)
    }

    /// How long its model may load. By default a server has ten minutes. Other kinds have one minute, or the time of a
    /// photo if that is longer, because they warm up on one.
    pub fn load_timeout(&self) -> Duration {
        let usual = match self.kind {
            Kind::Server => 600_000,
            _ => self.limits.photo_timeout_ms.max(60_000),
        };
        Duration::from_millis(self.limits.load_timeout_ms.unwrap_or(usual))
    }

    /// True if the recogniser compares packs with the pictures of the job's environment, so that it needs a gallery.
    pub fn uses_pictures(&self) -> bool {
        self.kind == Kind::Shelf
    }

    /// True if the recogniser also compares packs with the names of products, so that its gallery needs these.
    pub fn describes_names(&self) -> bool {
        self.uses_pictures() && self.files.iter().any(|file| file.role == "siglip-text")
    }

    /// [`Manifest::digest`] in lower-case hex.
    pub fn digest_hex(&self) -> String {
        hex::encode(self.digest)
    }

    /// The recogniser's folder.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// What its program takes; `None` if it has no program.
    pub fn takes(&self) -> Option<Takes<'_>> {
        match &self.settings {
            Settings::Command(settings) => Some(settings.takes()),
            Settings::Server(settings) => Some(settings.takes()),
            _ => None,
        }
    }

    /// The endings of the files that it takes, in lower case; `None` if the manifest does not say.
    pub fn inputs(&self) -> Option<Vec<String>> {
        let plain = |ending: &String| {
            ending
                .trim_start_matches("*.")
                .trim_start_matches('.')
                .to_ascii_lowercase()
        };
        Some(self.takes()?.inputs?.iter().map(plain).collect())
    }

    /// False if it takes only rows.
    pub fn takes_files(&self) -> bool {
        self.takes()
            .and_then(|takes| takes.inputs)
            .is_none_or(|endings| !endings.is_empty())
    }

    /// The row with which it is tried, as JSON; empty if it has none.
    pub fn sample_row(&self) -> String {
        let row = self.takes().and_then(|takes| takes.sample_row);
        row.and_then(|row| serde_json::to_string(row).ok())
            .unwrap_or_default()
    }

    /// True if only an agent that knows bulk jobs can read this manifest.
    pub fn needs_bulk(&self) -> bool {
        let is_new = |takes: Takes<'_>| takes.inputs.is_some() || takes.sample_row.is_some();
        self.limits.photo_timeout_ms > HOUR_MS
            || self.takes().is_some_and(is_new)
            || matches!(&self.settings, Settings::Command(command) if command.text || command.sample.is_some())
    }

    /// The path of the photo on which the recogniser is tried: the `sample` of a program, or else its
    /// [`SELF_TEST_PHOTO`] if it has one.
    pub fn self_test_photo(&self) -> Option<PathBuf> {
        let named = self.takes().and_then(|takes| takes.sample);
        let usual = || Some(self.dir.join(SELF_TEST_PHOTO)).filter(|path| path.exists());
        named.map(|name| self.dir.join(name)).or_else(usual)
    }

    /// A value that changes when the manifest or a listed file is written or replaced. It costs no read.
    pub fn stamp(&self) -> Vec<Option<(u64, u64, i64, i64)>> {
        let names = self.files.iter().map(|entry| entry.name.as_str());
        let stamp = |name| {
            let meta = fs::metadata(self.dir.join(name)).ok()?;
            Some((meta.ino(), meta.len(), meta.mtime(), meta.mtime_nsec()))
        };
        names.chain([MANIFEST_FILE]).map(stamp).collect()
    }

    /// Reads every file, and checks that it has the sha256 given in the manifest.
    pub fn verify_files(&self) -> Result<(), ManifestError> {
        self.files
            .iter()
            .try_for_each(|entry| self.read_entry(entry).map(drop))
    }

    /// Contents of the file with this role, after a check of its sha256.
    pub fn read_file(&self, role: &str) -> Result<Vec<u8>, ManifestError> {
        let entry = self.files.iter().find(|entry| entry.role == role);
        let entry = entry.ok_or_else(|| {
            let manifest = self.dir.join(MANIFEST_FILE);
            ManifestError::new(
                &manifest,
                "files",
                format!("no file has the role {role:?}"),
                "add one with its sha256",
            )
        })?;
        self.read_entry(entry)
    }

    fn read_entry(&self, entry: &FileEntry) -> Result<Vec<u8>, ManifestError> {
        let path = self.dir.join(&entry.name);
        let bytes = read_bounded(&path, &entry.role, MAX_FILE_BYTES)?;
        let found = hex::encode(Sha256::digest(&bytes));
        if !found.eq_ignore_ascii_case(&entry.sha256) {
            let problem = format!(
                "its sha256 is {found}, but {MANIFEST_FILE} names {}",
                entry.sha256
            );
            let fix = format!(
                "bring the right {} back, or name its sha256 in {MANIFEST_FILE} if it was meant to change",
                entry.name
            );
            return Err(ManifestError::new(&path, &entry.role, problem, fix));
        }
        Ok(bytes)
    }
}

/// Loads the manifests in all sub-folders of `dir` that have one, sorted by name. If `dir` cannot be read, the list
/// holds one error.
pub fn discover(dir: &Path) -> Vec<Result<Manifest, ManifestError>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) => {
            let fix = "name the folder that holds the recognisers' folders";
            return vec![Err(ManifestError::new(
                dir,
                "",
                format!("cannot be listed: {error}"),
                fix,
            ))];
        }
    };
    let mut folders: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    folders.retain(|folder| folder.join(MANIFEST_FILE).exists());
    folders.sort();
    folders.iter().map(|folder| Manifest::load(folder)).collect()
}

fn decode(file: &Path, bytes: &[u8]) -> Result<String, ManifestError> {
    rebound_text::decode(bytes.to_vec()).map_err(|error| {
        let line = format!("line {}", error.line);
        ManifestError::new(file, &line, error.problem, "save it as UTF-8")
    })
}

fn read_bounded(path: &Path, field: &str, max: u64) -> Result<Vec<u8>, ManifestError> {
    let gone = |error: std::io::Error| {
        let fix = if field.is_empty() {
            "name a recogniser's folder"
        } else {
            "bring the file, see deploy/setup.sh"
        };
        ManifestError::new(path, field, format!("cannot be read: {error}"), fix)
    };
    let meta = fs::metadata(path).map_err(gone)?;
    if !meta.is_file() {
        return Err(ManifestError::new(
            path,
            field,
            "is not a regular file",
            "put a file there",
        ));
    }
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(max + 1).read_to_end(&mut bytes))
        .map_err(gone)?;
    if bytes.len() as u64 > max {
        return Err(ManifestError::new(
            path,
            field,
            format!("is larger than {max} bytes"),
            "use a smaller file",
        ));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests;
