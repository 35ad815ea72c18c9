//! `rebound operator snapshot save`: downloads a backup, and finds out whether it is current.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use rebound_client::limits::FRAME_WAIT;
use rebound_client::{Client, ClientError};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{clean, counted};
use rebound_console::settings::Origin;
use rebound_core::replica::snapshot::{SnapshotMeta, read_meta};
use rebound_proto::v1::snapshot_frame::Body;
use rebound_proto::v1::{MembersReply, SnapshotFrame};
use rebound_scheduler::drivers::backup::{BackupWriter, STANDARD_STREAM};
use serde::Serialize;
use tokio::time::Instant;
use tonic::Streaming;

use super::{bad_file, warn_unconfirmed};

/// Pause between two looks whether a server has caught up.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Options of `rebound operator snapshot save`.
#[derive(Debug, Args)]
pub struct SaveArgs {
    /// The file to create, or - for stdout. It must not exist yet; only its owner may read it
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The server to copy from; by default one that has everything that the cluster has acknowledged
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// Encrypt the backup for this public key, such as age1…; repeatable. Needs the program `age`
    #[arg(long = "for", value_name = "KEY")]
    keys: Vec<String>,
    /// Fail with exit code 7 unless a leader confirms that the backup is current. Without this, such a backup is saved
    /// with a warning
    #[arg(long)]
    require_current: bool,
}

#[derive(Serialize)]
struct Saved {
    file: PathBuf,
    cluster: String,
    index: u64,
    term: u64,
    digest: String,
    bytes: u64,
    /// True if the backup has all that the cluster had acknowledged when the command began.
    current: bool,
}

pub(super) async fn save(ctx: &mut Context, args: &SaveArgs) -> Result<Exit, Failure> {
    let to_stdout = args.file == Path::new(STANDARD_STREAM);
    if to_stdout && io::stdout().is_terminal() {
        return Err(Failure::usage("a backup is not text; name a file, or pipe it to a program").at("FILE"));
    }
    if !to_stdout && args.file.exists() {
        let message = format!("{}: is there already; name a new file", args.file.display());
        return Err(Failure::usage(message).at("FILE"));
    }
    let download = Download::start(ctx, args.from.as_deref()).await?;
    let doubt = download.doubt.clone();
    if let Some(why) = doubt.as_ref().filter(|_| args.require_current) {
        return Err(Failure {
            exit: Exit::NoLeader,
            kind: "not_current",
            ..Failure::failed(format!(
                "no backup was saved, because it may not be current: {why}"
            ))
        });
    }
    let (about, bytes) = if to_stdout {
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let writer = BackupWriter::to(stdout, &args.file, &args.keys).map_err(|error| bad_file(&error))?;
        download.write(writer).await?
    } else {
        download.write_file(&args.file, &args.keys).await?
    };
    let saved = Saved {
        file: args.file.clone(),
        cluster: about.cluster.0,
        index: about.index,
        term: about.term,
        digest: format!("{:032x}", about.digest),
        bytes,
        current: doubt.is_none(),
    };
    let line = format!(
        "Saved cluster {} at index {} to {}: {}.",
        clean(&saved.cluster),
        saved.index,
        saved.file.display(),
        counted(saved.bytes, "byte")
    );
    if to_stdout {
        ctx.out.note(&line);
    } else {
        ctx.out.one(&saved, |out, _| out.line(&line))?;
    }
    if let Some(why) = doubt {
        warn_unconfirmed(ctx, &why);
    }
    Ok(Exit::Ok)
}

/// A backup that a server has begun to send.
struct Download {
    head: SnapshotFrame,
    frames: Streaming<SnapshotFrame>,
    /// Why the backup may lack something that the cluster has acknowledged.
    doubt: Option<String>,
}

impl Download {
    /// Asks the leader where the log ends, and begins the download from a server that has applied that much. If there
    /// is none, takes the server that has applied most.
    async fn start(ctx: &mut Context, from: Option<&str>) -> Result<Download, Failure> {
        let servers = &mut ctx.settings.servers;
        if from.is_some() && servers.origin == Origin::Default {
            servers.value.clear();
        }
        servers.value.extend(from.map(str::to_owned));
        let answering = answering_servers(ctx, from).await;
        if !answering.is_empty() {
            // A server that is cut off knows no leader, but it knows the other members.
            ctx.settings.servers.value = answering;
        }
        let client = ctx.client();
        let mut sources = from.map_or_else(|| client.servers().to_vec(), |from| vec![from.to_owned()]);
        let log = match client.members().await {
            Err(error @ ClientError::Denied { .. }) => return Err(error.into()),
            log => log,
        };
        if let Ok(log) = &log
            && let Some(at) = caught_up(&client, &sources, log.last_index, ctx.settings.timeout.value).await
        {
            sources.swap(0, at);
        }
        let mut frames = client.backup_of(&sources[0]).await;
        for address in &sources[1..] {
            if frames.is_err() {
                frames = client.backup_of(address).await;
            }
        }
        let mut frames = frames?;
        let mut head = next_frame(&mut frames).await?.unwrap_or_default();
        let Some(Body::Head(body)) = &mut head.body else {
            return Err(Failure::failed("the server sent no backup; try again"));
        };
        let doubt = match log {
            Ok(log) => lag(&read_meta(&body.message).map_err(Failure::failed)?, &log),
            Err(error) => Some(format!("no leader has confirmed it ({error})")),
        };
        body.unconfirmed = doubt.is_some();
        Ok(Download { head, frames, doubt })
    }

    /// Writes the backup; returns its description and its length in bytes.
    async fn write(mut self, mut writer: BackupWriter) -> Result<(SnapshotMeta, u64), Failure> {
        writer.put(&self.head).map_err(|error| bad_file(&error))?;
        while !writer.is_whole()
            && let Some(frame) = next_frame(&mut self.frames).await?
        {
            writer.put(&frame).map_err(|error| bad_file(&error))?;
        }
        writer.finish().map_err(|error| bad_file(&error))
    }

    /// Like [`Download::write`]. The file appears only when it is whole and survives a loss of power.
    async fn write_file(self, file: &Path, keys: &[String]) -> Result<(SnapshotMeta, u64), Failure> {
        let mut part = file.as_os_str().to_owned();
        part.push(format!(".part-{}", std::process::id()));
        let part = Path::new(&part);
        let placed = async {
            let writer = BackupWriter::create(part, keys).map_err(|error| bad_file(&error))?;
            let written = self.write(writer).await?;
            persist(part, file).map_err(|error| Failure::failed(format!("{}: {error}", file.display())))?;
            Ok::<_, Failure>(written)
        };
        placed.await.inspect_err(|_| {
            // Ignore errors: the partial backup may not even exist.
            let _ = fs::remove_file(part);
        })
    }
}

/// The addresses of the servers that answer, beginning with the one that has applied most. With `from`, only those of
/// its cluster.
async fn answering_servers(ctx: &Context, from: Option<&str>) -> Vec<String> {
    let views = super::super::fetch_statuses(&ctx.client()).await;
    let mut all: Vec<_> = views
        .iter()
        .filter_map(|view| Some((&view.address, view.status.as_ref()?)))
        .collect();
    let named = all.iter().find(|(address, _)| Some(address.as_str()) == from);
    if let Some(&(_, named)) = named {
        all.retain(|(_, status)| status.cluster == named.cluster);
    }
    all.sort_by_key(|(_, status)| Reverse(status.applied));
    all.into_iter().map(|(address, _)| address.clone()).collect()
}

/// Waits until one of the servers has applied the log up to `index`, and returns its position in `servers`.
async fn caught_up(client: &Client, servers: &[String], index: u64, limit: Duration) -> Option<usize> {
    let until = Instant::now() + limit;
    loop {
        let statuses = join_all(servers.iter().map(|address| client.status_of(address))).await;
        let mut applied = statuses
            .iter()
            .map(|status| status.as_ref().ok().map(|one| one.applied));
        let found = applied.position(|applied| applied >= Some(index));
        if found.is_some() || Instant::now() >= until {
            return found;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Says how a backup falls short of the log that the leader has described.
fn lag(backup: &SnapshotMeta, log: &MembersReply) -> Option<String> {
    // Older servers do not name their cluster.
    if !log.cluster.is_empty() && log.cluster != backup.cluster.0 {
        return Some(format!("the leader belongs to another cluster, {}", log.cluster));
    }
    (backup.index < log.last_index).then(|| {
        format!(
            "its server is at index {}, and the leader at {}",
            backup.index, log.last_index
        )
    })
}

async fn next_frame(frames: &mut Streaming<SnapshotFrame>) -> Result<Option<SnapshotFrame>, Failure> {
    let frame = tokio::time::timeout(FRAME_WAIT, frames.message()).await;
    let frame = frame.map_err(|_| {
        Failure::timeout(
            "the server stopped sending its backup; try again, or name another server with --from",
        )
    })?;
    frame.map_err(|status| Failure::failed(format!("the backup broke off; try again: {}", status.message())))
}

/// Renames the finished backup from `part` to `file`, and makes that survive a loss of power.
fn persist(part: &Path, file: &Path) -> io::Result<()> {
    fs::rename(part, file)?;
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}
