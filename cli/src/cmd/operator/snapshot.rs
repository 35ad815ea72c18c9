//! `rebound operator snapshot`: saves and checks backups of a cluster, and creates the data directories of a new
//! cluster from one.

mod save;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use rand::RngExt as _;
use rebound_client::Credentials;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{counted, time, to_the_second};
use rebound_scheduler::config::{Config, Driver, TlsMode};
use rebound_scheduler::drivers::backup::{BackupError, Contents};
use rebound_scheduler::drivers::credentials::KeptAuthority;
use rebound_scheduler::drivers::restore::{RestoreError, restore};
use rebound_scheduler::drivers::store::StoreError;
use rebound_scheduler::tasks::backups::UNREACHABLE;
use serde::Serialize;

use super::Context;
use save::{SaveArgs, save};

/// Why a saved backup may not be current, as far as its file tells.
const UNCONFIRMED: &str = "no leader confirmed it when it was saved";

/// The subcommands of `rebound operator snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Save a backup of the running cluster
    Save(SaveArgs),
    /// Create the data directory of one server of a new cluster from a backup
    Restore(RestoreArgs),
    /// Show which cluster a backup is of, at which log index it was made, and how much it contains
    Inspect(Backup),
    /// Check a backup: verify every checksum, and recompute every digest
    Verify(Backup),
}

/// A backup to read.
#[derive(Debug, Args)]
pub struct Backup {
    /// The backup file, or - for stdin
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The file with your private key, if the backup is encrypted
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

impl Backup {
    fn read(&self, ctx: &mut Context) -> Result<Contents, Failure> {
        let contents = Contents::read(&self.file, self.key.as_deref()).map_err(|error| bad_file(&error))?;
        if contents.unconfirmed {
            warn_unconfirmed(ctx, UNCONFIRMED);
        }
        Ok(contents)
    }
}

/// Options of `rebound operator snapshot restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    backup: Backup,
    /// The server's configuration, with the members of the new cluster. The data directory that it names must be empty
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Identifies this restore, since a backup can be restored more than once. Leave it out for the first server: the
    /// command draws a token and prints it. Pass that token for each other server of the new cluster
    #[arg(long, value_name = "TOKEN")]
    token: Option<String>,
    /// Keep the old cluster's certificate authority, so that nobody has to join again: a copy of the tls folder of any
    /// of its servers
    #[arg(long, value_name = "DIR")]
    keep_authority: Option<PathBuf>,
}

/// Runs a `rebound operator snapshot` command.
pub async fn run(ctx: &mut Context, command: SnapshotCommand) -> Result<Exit, Failure> {
    match command {
        SnapshotCommand::Save(args) => save(ctx, &args).await,
        SnapshotCommand::Restore(args) => offline(ctx, move |ctx| restore_one(ctx, &args)),
        SnapshotCommand::Inspect(backup) => offline(ctx, move |ctx| inspect(ctx, &backup)),
        SnapshotCommand::Verify(backup) => offline(ctx, move |ctx| verify(ctx, &backup)),
    }
}

/// Runs blocking work on files inside the async runtime.
fn offline(
    ctx: &mut Context,
    work: impl FnOnce(&mut Context) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    tokio::task::block_in_place(|| work(ctx))
}

/// Warns on stderr, even with `--quiet`, that a backup may not be current.
fn warn_unconfirmed(ctx: &mut Context, why: &str) {
    // Ignore errors: the flush at the end of the command reports them.
    let _ = ctx.out.flush();
    eprintln!(
        "Warning: this backup may not be current, and may lack the newest jobs and results: {}.",
        rebound_console::output::clean(why)
    );
}

fn bad_file(error: &BackupError) -> Failure {
    if let BackupError::OtherVersion { .. } = error {
        return Failure {
            exit: Exit::OtherVersion,
            kind: "other_version",
            message: error.to_string(),
            field: None,
        };
    }
    Failure::failed(error.to_string())
}

#[derive(Serialize)]
struct Inspected {
    file: PathBuf,
    format: u32,
    cluster: String,
    version: u16,
    index: u64,
    term: u64,
    digest: String,
    /// The cluster's clock at the backup's last entry.
    as_of: String,
    /// True if no leader confirmed that the backup was current.
    unconfirmed: bool,
    members: Vec<u64>,
    bytes: u64,
    live_records: u64,
    kept_records: u64,
    environments: u64,
    jobs: u64,
    tasks: u64,
    tasks_waiting: u64,
    tasks_given: u64,
    workers: u64,
}

impl Inspected {
    fn of(file: &Path, contents: &Contents) -> Inspected {
        let (about, state) = (&contents.about, &contents.state);
        let (jobs, tasks) = state.job_counts();
        let sum = |of: fn(&rebound_core::state::Environment) -> u64| {
            state
                .environments
                .iter()
                .map(|(_, environment)| of(environment))
                .sum()
        };
        Inspected {
            file: file.to_owned(),
            format: rebound_scheduler::drivers::backup::FILE_FORMAT,
            cluster: about.cluster.0.clone(),
            version: about.version,
            index: about.index,
            term: about.term,
            digest: format!("{:032x}", about.digest),
            as_of: time(state.now().0),
            unconfirmed: contents.unconfirmed,
            members: about.members.iter().map(|id| id.0).collect(),
            bytes: contents.bytes,
            live_records: contents.records,
            kept_records: contents.kept,
            environments: state.environments.iter().count() as u64,
            jobs,
            tasks,
            tasks_waiting: sum(|environment| environment.counts.waiting),
            tasks_given: sum(|environment| environment.counts.assigned),
            workers: state.workers.live_count() as u64,
        }
    }
}

fn inspect(ctx: &mut Context, backup: &Backup) -> Result<Exit, Failure> {
    let contents = backup.read(ctx)?;
    let view = Inspected::of(&backup.file, &contents);
    ctx.out.one(&view, |out, view| {
        let members: Vec<String> = view.members.iter().map(u64::to_string).collect();
        out.line(&format!(
            "Cluster   {} at version {}",
            rebound_console::output::clean(&view.cluster),
            view.version
        ))?;
        out.line(&format!("Index     {} of term {}", view.index, view.term))?;
        out.line(&format!("As of     {}", to_the_second(&view.as_of)))?;
        out.line(&format!("Digest    {}", view.digest))?;
        out.line(&format!("Members   {}", members.join(", ")))?;
        out.line(&format!(
            "Jobs      {}, with {}: {} wait, {} given",
            view.jobs,
            counted(view.tasks, "photo"),
            view.tasks_waiting,
            view.tasks_given
        ))?;
        out.line(&format!("Workers   {}", view.workers))?;
        out.line(&format!(
            "Records   {} live, {} kept; {} in format {}",
            view.live_records,
            view.kept_records,
            counted(view.bytes, "byte"),
            view.format
        ))
    })?;
    Ok(Exit::Ok)
}

fn verify(ctx: &mut Context, backup: &Backup) -> Result<Exit, Failure> {
    let (file, contents) = (&backup.file, backup.read(ctx)?);
    let differences = contents.differences();
    if !differences.is_empty() {
        let what = differences.join("; ");
        return Err(Failure::failed(format!("{}: is damaged: {what}", file.display())));
    }
    let about = &contents.about;
    let answer = serde_json::json!({
        "file": file, "whole": true, "cluster": about.cluster.0, "index": about.index,
        "digest": format!("{:032x}", about.digest), "unconfirmed": contents.unconfirmed,
    });
    ctx.out.one(&answer, |out, _| {
        out.line(&format!(
            "{} is intact: cluster {} at index {}, digest {:032x}.",
            file.display(),
            rebound_console::output::clean(&about.cluster.0),
            about.index,
            about.digest
        ))
    })?;
    Ok(Exit::Ok)
}

fn restore_one(ctx: &mut Context, args: &RestoreArgs) -> Result<Exit, Failure> {
    let config = Config::load(&args.config).map_err(|error| Failure::usage(error.to_string()))?;
    let kept = args
        .keep_authority
        .as_ref()
        .map(|folder| KeptAuthority::read(folder, &config));
    let kept = kept.transpose();
    let kept = kept.map_err(|error| Failure::usage(error.to_string()).at("--keep-authority"))?;
    let token = args.token.clone().unwrap_or_else(draw_token);
    let restored =
        restore(&args.backup.file, args.backup.key.as_deref(), &config, &token).map_err(refused)?;
    if let Some(kept) = &kept {
        kept.install(&config).map_err(|error| {
            Failure::failed(format!(
                "{error}; remove the new data directory, and restore again"
            ))
        })?;
    }
    if restored.unconfirmed {
        warn_unconfirmed(ctx, UNCONFIRMED);
    }
    let about = &restored.about;
    let answer = serde_json::json!({
        "cluster": restored.cluster, "from": about.cluster.0, "index": about.index, "token": token,
        "digest": format!("{:032x}", about.digest), "digest_after": format!("{:032x}", restored.digest.0),
        "tasks_requeued": restored.tasks, "data_dir": config.data_dir,
    });
    ctx.out.one(&answer, |out, _| {
        out.line(&format!(
            "Restored index {} of {} as cluster {} in {}: {} back in the queue.",
            about.index,
            rebound_console::output::clean(&about.cluster.0),
            restored.cluster,
            config.data_dir.display(),
            counted(restored.tasks, "photo")
        ))
    })?;
    let same = kept.as_ref().map_or("", |_| " and --keep-authority");
    let others = format!("--token {token}{same}");
    note_next_steps(
        ctx,
        &config,
        &about.cluster.0,
        args.token.is_none().then_some(others.as_str()),
    );
    Ok(Exit::Ok)
}

/// A new token for a restore.
pub(super) fn draw_token() -> String {
    format!("{:016x}", rand::rng().random::<u64>())
}

/// The failure of a command that restores.
pub(super) fn refused(error: RestoreError) -> Failure {
    let message = error.to_string();
    match error {
        RestoreError::NoMembers => Failure::usage(message).at("members"),
        RestoreError::Place(..) => Failure::usage(message).at("data_dir"),
        RestoreError::Token => Failure::usage(message).at("--token"),
        RestoreError::Store(StoreError::NotEmpty(_)) => Failure::usage(message).at("data_dir"),
        RestoreError::Failed(error) if error.may_pass() => Failure {
            kind: UNREACHABLE,
            ..Failure::failed(format!("{message}. This is no sign of damage; try again later"))
        },
        RestoreError::Backup(_) | RestoreError::Store(_) | RestoreError::Failed(_) => {
            Failure::failed(message)
        }
    }
}

/// Says what follows the restore of a backup of the cluster `from`. `others` are the options that the other servers
/// need, if this is the first one.
pub(super) fn note_next_steps(ctx: &mut Context, config: &Config, from: &str, others: Option<&str>) {
    if config.cloud.driver == Driver::Ec2 && config.cloud.machines_of.is_none() {
        ctx.out.note(&format!(
            "The machines on EC2 and the account's permissions still belong to cluster {0}. If that cluster is gone for good, take them over: write machines_of = \"{0}\" into [cloud] of each server's file. Never do this while it still runs.",
            rebound_console::output::clean(from)
        ));
    }
    if let Some(options) = others.filter(|_| config.members.len() > 1) {
        ctx.out.note(&format!(
            "Next: restore the same backup on each other server of the new cluster, with {options}."
        ));
    }
    ctx.out.note(how_to_start(config));
}

/// Says how restored servers are started.
fn how_to_start(config: &Config) -> &'static str {
    let has_credentials = Credentials::are_in(&config.tls.folder(&config.data_dir));
    if config.tls.mode == TlsMode::Off || has_credentials {
        return "When all servers are restored, start them without --init.";
    }
    "When all servers are restored, start the first one with --create-authority and the others with --invitation FILE, \
     all without --init. People and workers then need new invitations. To spare them that, restore with \
     --keep-authority instead."
}
