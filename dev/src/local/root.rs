//! Prepares for work that needs root: namespaces, disks and packet rules. This work happens in this process's own mount
//! namespace and, if requested, network namespace. Both end with the process. The machine's own mounts and packet rules
//! stay as they are.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rebound_console::exit::Failure;

/// The environment variable that marks the process inside the namespaces.
const INSIDE: &str = "REBOUND_CAMPAIGN_INSIDE";

/// Makes sure that this process runs as root in its own namespaces, and that these tools exist. If the process is not
/// in the namespaces yet, it starts its program there from the beginning (`exec`). An error says why it cannot.
pub fn enter(namespaces: &[&str], tools: &[&str]) -> Result<(), String> {
    // SAFETY: it only reads the process' own id.
    if unsafe { libc::geteuid() } != 0 {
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
    match done.status.success() {
        true => Ok(String::from_utf8_lossy(&done.stdout).trim().to_owned()),
        false => Err(said(String::from_utf8_lossy(&done.stderr).trim().to_owned())),
    }
}
