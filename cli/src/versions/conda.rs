//! Installs packages of conda-forge into a version, with micromamba. That needs no root, and works on each distribution.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::VersionError;

/// Where the program finds the packages.
pub const PREFIX: &str = "/opt/conda";

pub const HOW: &str = "https://mamba.readthedocs.io says how to install it";

pub fn is_installed() -> bool {
    Command::new("micromamba").arg("--version").output().is_ok()
}

/// Installs these packages and this version of Python, such as `3.12`, into a version's root. Returns the interpreter.
pub fn install(root: &Path, python: &str, packages: &[String]) -> Result<PathBuf, VersionError> {
    let prefix = root.join(PREFIX.trim_start_matches('/'));
    let mut micromamba = Command::new("micromamba");
    micromamba.args([
        "create",
        "--yes",
        "--quiet",
        "--no-pyc",
        "--override-channels",
        "--channel",
        "conda-forge",
    ]);
    micromamba
        .args(["--relocate-prefix", PREFIX, "--prefix"])
        .arg(&prefix);
    // Otherwise the folder is noted in the user's list of environments.
    micromamba
        .env("CONDA_REGISTER_ENVS", "false")
        .env("MAMBA_REGISTER_ENVS", "false");
    micromamba.arg(format!("python={python}")).args(packages);
    super::run(
        &mut micromamba,
        &format!("the packages under `system` need it, and {HOW}"),
    )?;
    Ok(prefix.join("bin/python"))
}
