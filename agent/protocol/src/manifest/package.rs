//! The section `[package]`, which `rebound recogniser push` adds to a manifest. It lists all that the version has, so
//! the manifest's digest covers every byte of it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// What a pushed version consists of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Package {
    /// The processors for which its programs were built; absent: it runs on all.
    pub arch: Option<Arch>,
    /// An image's program. It runs if the manifest names none.
    pub program: Vec<PathBuf>,
    /// The folder in which an image's program runs.
    pub workdir: Option<PathBuf>,
    /// An image's user, as `USER` or `USER:GROUP`; empty: root. Absent: nobody, whose home is `/tmp`.
    pub user: Option<String>,
    /// The folders that an image declares as volumes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<PathBuf>,
    /// The port that an image exposes.
    pub port: Option<u16>,
    /// A digest of the values of its secrets, so that a new secret makes a new version.
    pub secrets_sha256: Option<String>,
    /// Environment variables of its program.
    pub env: BTreeMap<String, String>,
    /// Later layers replace the files of earlier ones.
    pub layers: Vec<Layer>,
}

impl Package {
    /// True if the version brings all that its program needs. Otherwise the program sees the worker's `/usr`.
    pub fn has_root(&self) -> bool {
        self.layers.iter().any(|layer| layer.target == Target::Root)
    }
}

/// A tar archive, cut into parts; see [`crate::layer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Layer {
    /// Where its files belong.
    pub target: Target,
    /// The length of the archive.
    pub bytes: u64,
    /// The digests of its parts, in order. Each is a file of the file store, and one zstd frame.
    pub parts: Vec<String>,
}

/// Where the files of a layer belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// The recogniser's folder.
    Folder,
    /// The file system that the recogniser's program sees.
    Root,
    /// What the program's first load has added to that file system. It hides no other file.
    Downloads,
}

/// An architecture of processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Arch {
    /// Intel's and AMD's.
    #[serde(rename = "x86_64")]
    X86,
    /// Such as Graviton.
    #[serde(rename = "arm64")]
    Arm,
}

impl Arch {
    /// That of this program.
    pub const OURS: Arch = if cfg!(target_arch = "aarch64") {
        Arch::Arm
    } else {
        Arch::X86
    };
}
