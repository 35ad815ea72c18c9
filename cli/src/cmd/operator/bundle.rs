//! `rebound operator bundle`: one file with all that somebody needs who is asked for help. A part that cannot be had
//! holds its error instead, because the cluster is probably not well.

use std::fs::File;
use std::io;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::future::join_all;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use tokio::process::Command;

/// The commands whose output it has. None shows a photo, a result or a secret.
const COMMANDS: [&str; 13] = [
    "check",
    "operator status",
    "operator members",
    "operator upgrade show",
    "operator settings show",
    "operator environment list",
    "policy show",
    "scale status",
    "scale events",
    "pool list",
    "worker list",
    "recogniser list",
    "job list --all-environments",
];
/// The options that say which cluster is meant, and how to reach it.
const PASSED_ON: [&str; 3] = ["--server", "--credentials", "--timeout"];

pub async fn run(ctx: &mut Context, to: &Path) -> Result<Exit, Failure> {
    let unwritable =
        |error: io::Error| Failure::failed(format!("{} cannot be written: {error}", to.display()));
    let file = File::create_new(to).map_err(unwritable)?;
    let client = ctx.client();
    let (mut files, servers) =
        tokio::join!(join_all(COMMANDS.map(output_of)), super::fetch_statuses(&client));
    let mut lacking = Vec::new();
    for server in servers {
        let name = server.status.map_or_else(
            || server.address.replace(':', "-"),
            |status| status.server.to_string(),
        );
        match client.diagnosis_of(&server.address).await {
            Ok(found) => {
                files.push((format!("server-{name}.toml"), found.settings.into_bytes()));
                files.push((
                    format!("server-{name}.log"),
                    (found.log.join("\n") + "\n").into_bytes(),
                ));
            }
            Err(error) => {
                lacking.push(format!(
                    "It lacks the log of the server at {}: {error}",
                    server.address
                ));
                files.push((
                    format!("server-{name}.log"),
                    format!("error: {error}\n").into_bytes(),
                ));
            }
        }
    }
    write(file, &files).map_err(unwritable)?;
    let written = serde_json::json!({ "file": to, "lacking": lacking });
    ctx.out.one(&written, |out, _| {
        out.line(&format!(
            "Wrote {}. It has no secret and no photo, but it names your servers, buckets, jobs and users.",
            to.display()
        ))?;
        lacking.iter().try_for_each(|words| out.line(words))
    })?;
    Ok(Exit::Ok)
}

/// A file's name, and all that the command prints.
async fn output_of(command: &str) -> (String, Vec<u8>) {
    let own = Vec::from_iter(std::env::args());
    let is_passed_on = |at: &usize| {
        let name = own[*at].split('=').next().unwrap_or_default();
        PASSED_ON.contains(&name) || PASSED_ON.contains(&own[at - 1].as_str())
    };
    let output = async {
        Command::new(std::env::current_exe()?)
            .args(command.split(' '))
            .args((1..own.len()).filter(is_passed_on).map(|at| &own[at]))
            .args(["--output", "table", "--no-color"])
            .output()
            .await
    };
    let printed = output.await.map(|output| [output.stdout, output.stderr].concat());
    let words = command.split(' ').filter(|word| !word.starts_with('-'));
    let name = format!("{}.txt", Vec::from_iter(words).join("-"));
    (
        name,
        printed.unwrap_or_else(|error| format!("error: {error}\n").into_bytes()),
    )
}

fn write(to: File, files: &[(String, Vec<u8>)]) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(to, Compression::default()));
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(std::time::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs()));
        archive.append_data(&mut header, format!("rebound-bundle/{name}"), &content[..])?;
    }
    archive.into_inner()?.finish()?.sync_all()
}
