//! Makes layers of a container image. skopeo reads the registry or the archive, with the user's logins.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rebound_agent_protocol::layer::{self, LayerError, MAX_VERSION_BYTES};
use rebound_agent_protocol::manifest::{Arch, Kind, Manifest, Package, Target};
use rebound_console::output::Out;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::VersionError;
use super::cache::{self, Packed, Scratch};
use super::parts;

/// Places other than a registry that skopeo reads.
const TRANSPORTS: [&str; 6] = [
    "docker://",
    "docker-archive:",
    "docker-daemon:",
    "containers-storage:",
    "oci:",
    "oci-archive:",
];

/// The commands that images inherit from their base. They serve nothing.
const SHELLS: [&str; 6] = ["sh", "/bin/sh", "bash", "/bin/bash", "python", "python3"];

/// How labels begin that only images for SageMaker have.
const SAGEMAKER_LABELS: [&str; 2] = ["com.amazonaws.sagemaker", "com.amazonaws.ml.engines.sagemaker"];

/// The file in the cache with an image's [`Description`].
const DESCRIPTION: &str = "config.json";

/// An image, as the user has named it.
pub struct Image {
    pub name: String,
    /// Which to take if the name stands for several.
    pub arch: Arch,
}

#[derive(Deserialize)]
struct Index {
    config: Blob,
    layers: Vec<Blob>,
}

#[derive(Deserialize)]
struct Blob {
    digest: String,
}

/// An image's configuration, as the OCI image specification has it.
#[derive(Deserialize)]
pub struct Description {
    architecture: String,
    config: Option<Config>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Config {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    working_dir: Option<String>,
    user: Option<String>,
    volumes: Option<BTreeMap<PathBuf, IgnoredAny>>,
    labels: Option<BTreeMap<String, IgnoredAny>>,
    exposed_ports: Option<BTreeMap<String, IgnoredAny>>,
}

impl Image {
    /// The last part of the name, without tag or extension.
    pub fn short_name(&self) -> String {
        let rest = TRANSPORTS
            .iter()
            .find_map(|transport| self.name.strip_prefix(transport))
            .unwrap_or(&self.name);
        let last = rest.rsplit('/').next().unwrap_or(rest);
        last.split([':', '@', '.'])
            .next()
            .unwrap_or(last)
            .replace('_', "-")
            .to_lowercase()
    }

    /// Packs the image's layers, unless the cache has them.
    pub fn pack(&self, out: &mut Out) -> Result<(Packed, Description), VersionError> {
        let identity = match Path::new(&self.name).metadata() {
            Ok(file) if file.is_file() => {
                format!("{:?}", (file.dev(), file.ino(), file.ctime(), file.ctime_nsec()))
            }
            // The configuration has the digests of all layers.
            _ => self.skopeo(
                &["inspect", "--config", "--raw"],
                "--tls-verify=false",
                &[self.reference()?],
            )?,
        };
        let packed = Packed::get(&cache::key("image", identity), |folder| {
            out.note(&format!("Reading the image {}.", self.name));
            let scratch = Scratch::new()?;
            let copy = scratch.path.join("image");
            self.copy(&copy)?;
            let index: Index = read(&copy.join("manifest.json"))?;
            std::fs::copy(index.config.path(&copy)?, folder.join(DESCRIPTION))?;
            let (mut stored, mut room) = (Vec::new(), MAX_VERSION_BYTES);
            for (number, blob) in (1..).zip(&index.layers) {
                let path = blob.path(&copy)?;
                let layer = parts::write(folder, Target::Root, |to| {
                    layer::check(Tee(open(&path)?, to), room).map_err(|why| match why {
                        LayerError::TooLarge(_) => super::too_large(),
                        why => VersionError::Input(format!("layer {number} of the image is refused: {why}")),
                    })
                })?;
                room = room.saturating_sub(layer.layer.bytes);
                stored.push(layer);
            }
            Ok(stored)
        })?;
        let description = read(&packed.folder.join(DESCRIPTION))?;
        Ok((packed, description))
    }

    /// The image's name for skopeo.
    fn reference(&self) -> Result<String, VersionError> {
        let name = &self.name;
        let is_archive = [".tar", ".gz", ".tgz"]
            .iter()
            .any(|ending| name.ends_with(ending));
        match () {
            _ if Path::new(name).is_file() => Ok(format!("docker-archive:{name}")),
            _ if TRANSPORTS.iter().any(|transport| name.starts_with(transport)) => Ok(name.clone()),
            // No registry may be asked for what was meant as a file.
            _ if name.starts_with(['.', '/']) || is_archive => {
                Err(VersionError::Input(format!("{name}: no such file")))
            }
            _ => Ok(format!("docker://{name}")),
        }
    }

    fn copy(&self, folder: &Path) -> Result<(), VersionError> {
        let (file, mut source) = (Path::new(&self.name), self.reference()?);
        // Some versions of skopeo read no compressed archive.
        if file.is_file() && self.name.ends_with("gz") {
            let plain = folder.with_extension("tar");
            if io::copy(
                &mut open(file)?.take(MAX_VERSION_BYTES),
                &mut File::create(&plain)?,
            )? == MAX_VERSION_BYTES
            {
                return Err(super::too_large());
            }
            source = format!("docker-archive:{}", plain.display());
        }
        let places = [source, format!("dir:{}", folder.display())];
        self.skopeo(&["copy", "--quiet"], "--src-tls-verify=false", &places)
            .map(drop)
    }

    /// Runs a command of skopeo on these places, of which the first is the image. `plain` is its flag for plain HTTP.
    fn skopeo(&self, command: &[&str], plain: &str, places: &[String]) -> Result<String, VersionError> {
        let arch = if self.arch == Arch::Arm { "arm64" } else { "amd64" };
        let mut skopeo = Command::new("skopeo");
        skopeo
            .args(["--override-os", "linux", "--override-arch", arch])
            .args(command);
        // Docker too lets a registry on this machine speak plain HTTP.
        skopeo.args(
            places[0]
                .strip_prefix("docker://")
                .is_some_and(is_local)
                .then_some(plain),
        );
        super::run(
            skopeo.args(places),
            "an image needs it, and your distribution has it as a package",
        )
    }
}

fn is_local(name: &str) -> bool {
    let registry = name.split_once('/').map_or("", |(registry, _)| registry);
    let host = registry
        .rsplit_once(':')
        .map_or(registry, |(host, _)| host)
        .trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

impl Blob {
    fn path(&self, folder: &Path) -> Result<PathBuf, VersionError> {
        let hex = self
            .digest
            .strip_prefix("sha256:")
            .filter(|hex| hex::decode(hex).is_ok());
        Ok(folder.join(hex.ok_or_else(|| {
            VersionError::Input("the image names a file by something else than a sha256".into())
        })?))
    }
}

impl Description {
    /// Notes in `package` how the program is run. Returns another way to start it, if the image leaves that open.
    pub fn apply(
        self,
        manifest: &Manifest,
        package: &mut Package,
    ) -> Result<Option<Vec<PathBuf>>, VersionError> {
        package.arch = Some(match &*self.architecture {
            "amd64" => Arch::X86,
            "arm64" => Arch::Arm,
            other => {
                return Err(VersionError::Input(format!(
                    "the image is for {other:?}; workers run amd64 and arm64"
                )));
            }
        });
        let config = self.config.unwrap_or_default();
        let has_label = |start| {
            config
                .labels
                .iter()
                .flatten()
                .any(|(label, _)| label.starts_with(start))
        };
        let (entry, own) = (
            config.entrypoint.unwrap_or_default(),
            config.cmd.unwrap_or_default(),
        );
        let with = |arguments: &[String]| Vec::from_iter(entry.iter().chain(arguments).map(PathBuf::from));
        // SageMaker starts each image with this argument, and Docker with the image's own.
        let (served, is_shell) = (
            with(&["serve".into()]),
            matches!(&own[..], [word] if SHELLS.contains(&&**word)),
        );
        let mut other = None;
        package.program = match manifest.server().and_then(|server| server.arguments.as_ref()) {
            Some(arguments) => with(arguments),
            None if manifest.kind == Kind::Command => with(&own),
            None if is_shell || SAGEMAKER_LABELS.into_iter().any(has_label) => served,
            None if own.is_empty() => {
                other = Some(with(&[])).filter(|words| !words.is_empty() && manifest.program().is_empty());
                served
            }
            None => with(&own),
        };
        package.user = Some(config.user.unwrap_or_default());
        package.volumes = config.volumes.unwrap_or_default().into_keys().collect();
        package.workdir = Some(Path::new("/").join(config.working_dir.unwrap_or_default()));
        let variables = config
            .env
            .iter()
            .flatten()
            .filter_map(|variable| variable.split_once('='));
        package.env = variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        // SageMaker's servers would load the model once for each processor of the machine.
        for name in ["SAGEMAKER_MODEL_SERVER_WORKERS", "MODEL_SERVER_WORKERS"] {
            package
                .env
                .entry(name.into())
                .or_insert(manifest.concurrency().to_string());
        }
        let exposed = config.exposed_ports.unwrap_or_default().into_keys();
        let ports = exposed.filter_map(|port| port.trim_end_matches("/tcp").parse::<u16>().ok());
        package.port = ports.min_by_key(|port| (*port != 8080, *port));
        Ok(other)
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T, VersionError> {
    let parsed = serde_json::from_reader(BufReader::new(File::open(path)?));
    parsed.map_err(|error| VersionError::Input(format!("the image's description cannot be read: {error}")))
}

/// A layer's archive, which may be compressed.
fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    let mut file = BufReader::with_capacity(1 << 18, File::open(path)?);
    Ok(match file.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(file)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(file)?),
        _ => Box::new(file),
    })
}

/// Writes all that is read.
struct Tee<R, W>(R, W);

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.write_all(&buffer[..count])?;
        Ok(count)
    }
}
