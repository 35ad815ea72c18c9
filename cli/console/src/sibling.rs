//! Finds and runs the other Rebound programs that are installed with this one. `rebound` delegates some commands to
//! them.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::exit::{Exit, Failure};
use crate::tree::{self, Tree};

/// The path of the program with this name, in this program's folder.
///
/// # Errors
///
/// If the path of this program cannot be found out.
pub fn program(name: &str) -> Result<PathBuf, Failure> {
    let here = std::env::current_exe()
        .map_err(|error| Failure::failed(format!("cannot find this program: {error}")))?;
    // If this program was started through a link, use the folder of the program itself, not that of the link.
    Ok(here.parent().unwrap_or(Path::new(".")).join(name))
}

/// Replaces this process by the program with this name. Returns only if that fails. `lack` is the part of the error
/// message that tells the user how to install the program.
///
/// # Errors
///
/// Why the program cannot be run.
pub fn exec(name: &str, args: impl IntoIterator<Item = OsString>, lack: &str) -> Result<Exit, Failure> {
    let path = program(name)?;
    let error = Command::new(&path).args(args).exec();
    Err(Failure::failed(format!(
        "cannot run {}: {error}; {lack}",
        path.display()
    )))
}

/// The commands and options of the program with this name; none if it is not installed or does not answer.
pub fn tree_of(name: &str) -> Option<Tree> {
    let said = Command::new(program(name).ok()?)
        .arg(tree::OPTION)
        .output()
        .ok()?;
    serde_json::from_slice(&said.stdout).ok()
}
