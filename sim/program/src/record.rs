//! `rebound sim record`: copies the flight recordings of a running cluster's servers, for replays.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use rebound_client::Client;
use rebound_client::limits::FRAME_WAIT;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::counted;
use rebound_scheduler::drivers::recording::ENDING;
use serde::Serialize;

/// Options of `rebound sim record`: where to store the recordings.
#[derive(Debug, Args)]
pub struct RecordArgs {
    /// An empty folder, or one that does not exist yet
    #[arg(value_name = "FOLDER")]
    pub folder: PathBuf,
}

#[derive(Serialize)]
struct Recorded {
    folder: PathBuf,
    servers: usize,
    files: usize,
    bytes: u64,
    /// Servers whose recordings could not be copied completely, and why.
    missing: Vec<String>,
}

/// Runs `rebound sim record`.
pub async fn run(ctx: &mut Context, folder: PathBuf) -> Result<Exit, Failure> {
    let wrong = |error: std::io::Error| Failure::usage(format!("{}: {error}", folder.display())).at("FOLDER");
    fs::create_dir_all(&folder).map_err(wrong)?;
    if fs::read_dir(&folder).map_err(wrong)?.next().is_some() {
        let why = format!("{}: is not empty; name another folder", folder.display());
        return Err(Failure::usage(why).at("FOLDER"));
    }
    let client = ctx.client();
    // Ask every server: each recorded only what it saw while it led.
    let members = client.members().await?;
    let mut done = Recorded {
        folder: folder.clone(),
        servers: 0,
        files: 0,
        bytes: 0,
        missing: Vec::new(),
    };
    for member in members.members {
        let own = folder.join(format!("server-{}", member.server));
        match download(&client, &member.client_address, &own).await {
            Ok((files, bytes)) => {
                done.servers += 1;
                done.files += files;
                done.bytes += bytes;
            }
            Err(failure) => done
                .missing
                .push(format!("server {}: {}", member.server, failure.message)),
        }
    }
    ctx.out.one(&done, |out, done| {
        out.line(&format!(
            "{} of {} with {} in {}",
            counted(done.files as u64, "flight"),
            counted(done.servers as u64, "server"),
            counted(done.bytes, "byte"),
            done.folder.display()
        ))?;
        done.missing
            .iter()
            .try_for_each(|one| out.line(&format!("missing: {one}")))
    })?;
    ctx.out
        .note(&format!("Next: rebound sim replay {}", folder.display()));
    Ok(if done.missing.is_empty() {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

/// Copies one server's recordings. Returns the number of files and of bytes.
async fn download(client: &Client, address: &str, folder: &Path) -> Result<(usize, u64), Failure> {
    let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", folder.display()));
    let mut parts = client.flights_of(address).await?;
    fs::create_dir_all(folder).map_err(failed)?;
    let (mut names, mut bytes) = (BTreeSet::new(), 0);
    loop {
        let part = tokio::time::timeout(FRAME_WAIT, parts.message()).await;
        let part =
            part.map_err(|_| Failure::timeout("it stopped sending its flight recordings; try again"))?;
        let part = part.map_err(|status| Failure::failed(format!("it broke off: {}", status.message())))?;
        let Some(part) = part else { break };
        let path = folder.join(file_name(&part.name)?);
        let opened = if names.insert(part.name) {
            File::create(&path)
        } else {
            File::options().append(true).open(&path)
        };
        let mut file = opened.map_err(failed)?;
        file.write_all(&part.bytes).map_err(failed)?;
        bytes += part.bytes.len() as u64;
    }
    Ok((names.len(), bytes))
}

/// Checks a file name that a server sent: only a recording's plain name is accepted, so that the file stays in its
/// folder.
fn file_name(name: &str) -> Result<&str, Failure> {
    let plain = name
        .strip_suffix(ENDING)
        .and_then(|name| name.strip_suffix('.'))
        .filter(|name| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit()));
    match plain {
        Some(_) => Ok(name),
        None => Err(Failure::failed(
            "the server sent a file name that no recording has",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_stay_in_their_folder() {
        assert!(file_name("00000000000000000009.flight").is_ok());
        for wrong in ["../9.flight", "/9.flight", ".flight", "9.sh", "9flight", ""] {
            assert!(file_name(wrong).is_err(), "{wrong}");
        }
    }
}
