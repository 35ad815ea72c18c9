//! Prepares for work that needs root: namespaces, disks and packet rules. The process moves into its own mount
//! namespace and, if requested, its own network namespace. Both disappear when the process ends, and the host's mounts
//! and packet rules stay untouched.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rebound_console::exit::Failure;

/// This environment variable is set once the process has re-executed itself in its own namespaces.
const INSIDE: &str = "REBOUND_CAMPAIGN_INSIDE";

/// Checks that this process runs as root and that the programs in `tools` exist. Then re-executes the process (`exec`)
/// in its own namespaces, unless it is in them already. An error says which step failed.
pub fn enter(namespaces: &[&str], tools: &[&str]) -> Result<(), String> {
    if uzers::get_effective_uid() != 0 {
        return Err("needs root".to_owned());
    }
    for tool in ["unshare"].iter().chain(tools) {
        if !is_there(tool) {
            return Err(format!("needs the program {tool}"));
        }
    }
    if std::env::var_os(INSIDE).is_some() {
        return Ok(());
    }
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let error = Command::new("unshare")
        .args(["--mount", "--propagation", "private"])
        .args(namespaces)
        .arg("--")
        .arg(own)
        .args(std::env::args_os().skip(1))
        .env(INSIDE, "1")
        // No proxy reaches the servers in there.
        .env("NO_PROXY", "*")
        .exec();
    Err(format!("cannot enter namespaces of its own: {error}"))
}

fn is_there(tool: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(tool).is_file())
}

/// Runs a tool and returns its output.
pub fn run(line: &[&str]) -> Result<String, Failure> {
    let (tool, args) = line.split_first().expect("a tool is named");
    let said = |error: String| Failure::failed(format!("{}: {error}", line.join(" ")));
    let done = Command::new(tool)
        .args(args)
        .output()
        .map_err(|error| said(error.to_string()))?;
    if done.status.success() {
        Ok(String::from_utf8_lossy(&done.stdout).trim().to_owned())
    } else {
        Err(said(String::from_utf8_lossy(&done.stderr).trim().to_owned()))
    }
}
