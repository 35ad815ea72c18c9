//! Makes a version of a folder or an image, tries it, and sends it to the cluster. Start with [`Version::pack`].
//!
//! The same input gives the same version. Large files and packages get layers of their own, so that a new version
//! packs, sends, stores and unpacks only what has changed. All layers wait in a cache on this machine.

mod cache;
mod conda;
mod downloads;
mod folder;
mod image;
mod lock;
mod parts;
mod python;
mod s3;
mod send;
mod tree;
pub mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rebound_agent_protocol::layer::MAX_VERSION_BYTES;
use rebound_agent_protocol::manifest::{
    MANIFEST_FILE, Manifest, ManifestError, Package, SELF_TEST_PHOTO, Target, read_secrets,
};
use rebound_client::{ClientError, file_digest};
use rebound_console::exit::Failure;
use rebound_console::output::Out;
use serde::Serialize;

use cache::Packed;
pub use image::Image;
use parts::Stored;

/// The sample of a version that has none of its own: a drawn shelf.
pub const SAMPLE: &[u8] = include_bytes!("../../agent/recognisers/shelf/self-test.jpg");

/// What a version is made of: a folder, an image, or both.
pub struct Source {
    pub folder: Option<PathBuf>,
    pub image: Option<Image>,
    /// The name of a recogniser that has no folder.
    pub name: Option<String>,
}

/// Why no version was made.
#[derive(Debug, thiserror::Error)]
pub enum VersionError {
    /// The folder or the image is unfit.
    #[error("{0}")]
    Input(String),
    /// Something on this machine has failed, as the text says.
    #[error("{0}")]
    Failed(String),
    #[error("cannot pack the version: {0}")]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Cluster(#[from] ClientError),
}

impl From<VersionError> for Failure {
    fn from(error: VersionError) -> Failure {
        match error {
            VersionError::Input(why) => Failure::usage(why),
            VersionError::Cluster(error) => error.into(),
            other => Failure::failed(other.to_string()),
        }
    }
}

/// A version whose layers are in this machine's cache.
pub struct Version {
    /// The user's manifest, and its text.
    pub manifest: Manifest,
    text: String,
    /// The section that the manifest gets, without its layers.
    package: Package,
    /// The program to try if the image's does not start with the argument `serve`.
    other_program: Option<Vec<PathBuf>>,
    secrets: BTreeMap<String, String>,
    root: Option<Packed>,
    downloads: Option<Packed>,
    /// The name of its downloads in the cache. It stays the same while the user works on the model.
    downloads_key: String,
    folder: Vec<Packed>,
}

impl Version {
    /// Checks the source, and packs what the cache lacks.
    pub fn pack(source: Source, out: &mut Out) -> Result<Version, VersionError> {
        let empty = tempfile::tempdir()?;
        let folder = source.folder.as_deref().unwrap_or(empty.path());
        let text = match (&source.folder, &source.image) {
            (None, Some(image)) => {
                let name = toml::Value::from(source.name.unwrap_or_else(|| image.short_name()));
                format!("format = 1\nname = {name}\nkind = \"server\"\n")
            }
            _ if !folder.join(MANIFEST_FILE).exists() => {
                let why = format!(
                    "{} has no {MANIFEST_FILE}; `rebound recogniser new` writes an example",
                    folder.display()
                );
                return Err(VersionError::Input(why));
            }
            _ => Manifest::text(folder).map_err(wrong)?,
        };
        let mut package = Package::default();
        let manifest = Manifest::parse(folder, with_package(&text, &package)?.as_bytes()).map_err(wrong)?;
        check(&manifest, source.image.is_some())?;
        let secrets = read_secrets(&manifest.secrets).map_err(VersionError::Input)?;
        // A wrong folder must be refused before minutes of other work.
        folder::read(&manifest)?;

        cache::sweep()?;
        let (root, other_program) = match &source.image {
            Some(image) => {
                let (packed, description) = image.pack(out)?;
                (Some(packed), description.apply(&manifest, &mut package)?)
            }
            None => (python::pack(&manifest, &mut package, out)?, None),
        };
        if root.is_none() && manifest.has_program() {
            out.note("The program will see each worker's own /usr. To bring the tools that it needs, name them in `system`.");
        }
        // Python's lock file is in the folder by now.
        let mut own = folder::read(&manifest)?;
        folder::describe(&manifest, &own, out)?;
        if manifest.self_test_photo().is_none() {
            own.add(SELF_TEST_PHOTO, SAMPLE);
        }
        package.arch = package
            .arch
            .or_else(|| own.arch().filter(|_| manifest.has_program()));
        let origin = (
            source.folder.as_deref().map(Path::canonicalize).transpose()?,
            source.image.map(|image| image.name),
        );
        let downloads_key = cache::key(&format!("downloads-{}", manifest.name), format!("{origin:?}"));
        let version = Version {
            folder: own.pack_each(Target::Folder)?,
            downloads: Packed::find(&downloads_key)?,
            manifest,
            text,
            package,
            other_program,
            secrets,
            root,
            downloads_key,
        };
        check_size(version.unpacked_bytes())?;
        Ok(version)
    }

    fn packed(&self) -> impl Iterator<Item = &Packed> {
        self.root.iter().chain(&self.downloads).chain(&self.folder)
    }

    fn layers(&self) -> impl Iterator<Item = &Stored> {
        self.packed().flat_map(|packed| &packed.layers)
    }

    /// What it takes in the cluster, in bytes.
    pub fn stored_bytes(&self) -> u64 {
        self.layers().map(|stored| stored.bytes).sum()
    }

    /// What it takes on a worker's disk, in bytes.
    pub fn unpacked_bytes(&self) -> u64 {
        self.layers().map(|stored| stored.layer.bytes).sum()
    }

    fn parts(&self) -> BTreeSet<String> {
        self.layers()
            .flat_map(|stored| stored.layer.parts.clone())
            .collect()
    }

    /// The manifest as workers get it. Its digest names the version.
    fn whole_manifest(&self) -> Result<String, VersionError> {
        // The parts salt the digest, so that one table of guesses does not fit all versions.
        let salted = serde_json::json!([self.parts(), self.secrets]).to_string();
        let package = Package {
            layers: self.layers().map(|stored| stored.layer.clone()).collect(),
            secrets_sha256: (!self.secrets.is_empty()).then(|| file_digest(salted.as_bytes())),
            ..self.package.clone()
        };
        let text = with_package(&self.text, &package)?;
        Manifest::parse(self.manifest.dir(), text.as_bytes()).map_err(wrong)?;
        Ok(text)
    }
}

/// Refuses a manifest that does not fit its folder or its image.
fn check(manifest: &Manifest, has_image: bool) -> Result<(), VersionError> {
    manifest.verify_files().map_err(wrong)?;
    let why = match manifest.self_test_photo() {
        Some(sample) if !sample.is_file() => &format!("the sample {} is missing", sample.display()),
        _ if !manifest.has_program() && (has_image || !manifest.system.is_empty()) => {
            "an image and `system` need the kind `server` or `command`"
        }
        _ if has_image && !manifest.system.is_empty() => "an image brings its own packages; remove `system`",
        _ if !has_image && manifest.has_program() && manifest.program().is_empty() => {
            "the manifest names no program; add `program`, or push an --image"
        }
        _ => return Ok(()),
    };
    Err(VersionError::Input(why.to_owned()))
}

/// The user's manifest, followed by the section `[package]`.
fn with_package(manifest: &str, package: &Package) -> Result<String, VersionError> {
    #[derive(Serialize)]
    struct Section<'a> {
        package: &'a Package,
    }
    let section =
        toml::to_string(&Section { package }).map_err(|error| VersionError::Failed(error.to_string()))?;
    Ok(format!("{manifest}\n{section}"))
}

fn wrong(error: ManifestError) -> VersionError {
    VersionError::Input(error.to_string())
}

fn check_size(unpacked_bytes: u64) -> Result<(), VersionError> {
    if unpacked_bytes > MAX_VERSION_BYTES {
        return Err(too_large());
    }
    Ok(())
}

fn too_large() -> VersionError {
    VersionError::Input(format!(
        "a version may unpack to at most {} GiB",
        MAX_VERSION_BYTES >> 30
    ))
}

/// Runs another program to its end, and returns its stdout. `how` says how to install it.
fn run(command: &mut std::process::Command, how: &str) -> Result<String, VersionError> {
    let name = Path::new(command.get_program())
        .file_name()
        .unwrap_or_default()
        .display()
        .to_string();
    let output = command.output();
    let output =
        output.map_err(|error| VersionError::Failed(format!("cannot run {name}: {error}; {how}")))?;
    if !output.status.success() {
        // These programs explain their errors over many lines.
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        return Err(VersionError::Failed(format!(
            "{name} has failed, as it says above"
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
