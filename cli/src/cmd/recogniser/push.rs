//! `rebound recogniser push`: stores a version, and follows its trial.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rebound_agent_protocol::manifest::Arch;
use rebound_api::recognisers::VersionView;
use rebound_client::{Client, EnvironmentName};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Out, clean, parse_duration};
use rebound_console::wait;
use rebound_proto::v1::{PushRequest, RecogniserVersion, VersionState};
use tokio::sync::Notify;

use super::{audience, try_here};
use crate::versions::trial::{self, Failed, Measured};
use crate::versions::{Image, Source, Version};

/// The recognisers that can be pushed by name.
const SHIPPED: [&str; 4] = ["grocery81", "shelf", "shelf-large", "shelf-text"];

/// After a trial has run for so long, the user learns what it may be doing.
const SLOW_TRIAL: Duration = Duration::from_secs(20);

/// Options of `rebound recogniser push`.
#[derive(Debug, Args)]
pub struct PushArgs {
    /// A recogniser's folder, or the name of one that ships, such as shelf-large
    #[arg(required_unless_present = "image", value_name = "FOLDER|NAME")]
    folder: Option<PathBuf>,
    /// Run the program in this image: its name in a registry, or the archive that `docker save` wrote
    #[arg(long, value_name = "NAME|FILE")]
    image: Option<String>,
    /// The recogniser's name, for an image without a folder [default: the image's]
    #[arg(long, requires = "image", conflicts_with = "folder")]
    name: Option<String>,
    /// Which image to take if the registry has several [default: that for this machine]
    #[arg(long, requires = "image", value_parser = ["x86_64", "arm64"])]
    arch: Option<String>,
    /// Let only this environment use the version [default: all]
    #[arg(long, value_name = "NAME")]
    environment: Option<String>,
    /// Leave the name's meaning as it is. Only jobs that name NAME@PREFIX use the version
    #[arg(long)]
    keep_current: bool,
    /// Do not try the version on this machine first, for example because it is too large for it
    #[arg(long)]
    no_local_trial: bool,
    /// Do not wait for the trial on a worker
    #[arg(long)]
    detach: bool,
    /// Stop waiting for the trial after this time; exit 124
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "detach")]
    wait_timeout: Option<Duration>,
}

/// Runs `rebound recogniser push`.
pub async fn run(ctx: &mut Context, args: PushArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    // Learn before minutes of packing whether the cluster answers, and whether the user may push.
    client.missing_version_files(&["0".repeat(64)]).await?;
    let arch = match args.arch.as_deref() {
        Some("arm64") => Arch::Arm,
        Some(_) => Arch::X86,
        None => Arch::OURS,
    };
    let is_shipped = args.folder.as_ref().is_some_and(|named| !named.is_dir());
    let source = Source {
        folder: args.folder.map(|named| folder(ctx, named)).transpose()?,
        image: args.image.map(|name| Image { name, arch }),
        name: args.name,
    };
    let mut packed = Version::pack(source, &mut ctx.out)?;
    let measured = if args.no_local_trial || is_shipped {
        None
    } else {
        try_first(&mut packed, &mut ctx.out)?
    };
    if measured.is_none() {
        packed.describe_downloads(&mut ctx.out);
    }
    packed.check_room(&client).await?;
    let mut request = PushRequest {
        photo_us: measured
            .as_ref()
            .map_or(0, |measured| 1000 * measured.photo_ms.max(1)),
        environment: args.environment.unwrap_or_default(),
        keep_current: args.keep_current,
        ..packed.send(&client, &mut ctx.out).await?
    };
    if let Some(mib) = measured.and_then(|measured| measured.unstated_memory(&packed.manifest)) {
        ctx.out.note(&format!(
            "The manifest states no memory, so machines are filled by {mib} MiB."
        ));
        request.resources.get_or_insert_default().memory_mib = mib;
    }
    let gone = || Failure::failed("somebody has deleted the version meanwhile");
    let mut version = client.push_version(&request).await?.version.ok_or_else(gone)?;
    let label = version.recogniser.clone();
    let of_trial = ctx
        .client()
        .within(Some(EnvironmentName::new(&version.trial_environment)?));
    if !args.detach && matches!(version.state(), VersionState::OnTrial | VersionState::Paused) {
        let trial = follow(ctx, &of_trial, &version);
        let late = |_| {
            Failure::timeout(format!(
                "the trial of {label} goes on; `rebound recogniser list` shows its end"
            ))
        };
        tokio::time::timeout(args.wait_timeout.unwrap_or(Duration::MAX), trial)
            .await
            .map_err(late)??;
        let mut all = client.versions(&request.name).await?.into_iter();
        version = all
            .find(|version| version.digest == request.digest)
            .ok_or_else(gone)?;
    }
    if version.state() == VersionState::Broken {
        return Err(broken(ctx, &of_trial, &version).await);
    }
    if version.current_in.contains(&request.environment) {
        ctx.out.note(&format!(
            "New jobs and visits of {} use it.",
            audience(&request.environment)
        ));
    }
    ctx.out
        .one(&VersionView::from(version), |out, _| out.line(&label))?;
    Ok(Exit::Ok)
}

/// Tries the version on this machine, so that a mistake costs no upload. `None` if only a worker can tell.
fn try_first(version: &mut Version, out: &mut Out) -> Result<Option<Measured>, Failure> {
    if let Some(why) = trial::obstacle(version) {
        out.note(&format!("Only a worker tries the version, since here {why}."));
        if version.manifest.has_program() {
            out.note("Workers have no network, so the version must have all its weights.");
        }
        return Ok(None);
    }
    // Without its GPUs the trial proves nothing, but it may still get the weights.
    let lacks_gpus = trial::lacks_gpus(&version.manifest);
    match trial::run(version, None, out)? {
        _ if lacks_gpus => out.note("This machine lacks the GPUs, so only the trial on a worker counts."),
        Ok(measured) => return try_here::judge(version, &measured, out).map(|()| Some(measured)),
        Err(failed) if failed.why.contains("ONNX Runtime") && !version.manifest.has_program() => {
            out.note("Only a worker tries the version, since this machine lacks ONNX Runtime.");
        }
        Err(failed) => return Err(try_here::failure(version, &failed, out)),
    }
    Ok(None)
}

/// The folder that the user has named, or that of a recogniser that ships.
pub fn folder(ctx: &mut Context, named: PathBuf) -> Result<PathBuf, Failure> {
    match SHIPPED.into_iter().find(|name| named == Path::new(name)) {
        _ if named.is_dir() => Ok(named),
        Some(name) => Ok(rebound_dev::command::recognisers(ctx, None, name)?.join(name)),
        None => Err(Failure::usage(format!(
            "{} is no folder, and none of {}; `rebound recogniser new` makes one",
            named.display(),
            SHIPPED.join(", ")
        ))),
    }
}

async fn follow(ctx: &mut Context, client: &Client, version: &RecogniserVersion) -> Result<(), Failure> {
    ctx.out.note(&format!(
        "Job {} tries {} on its sample.",
        version.trial_job, version.recogniser
    ));
    let (job, out) = (version.trial_job, RefCell::new(&mut ctx.out));
    let (mut said, has_begun) = (String::new(), Notify::new());
    let ended = wait::follow(client, job, |job| {
        if !job.waiting_for.is_empty() && job.waiting_for != said {
            said.clone_from(&job.waiting_for);
            out.borrow_mut().note(&format!("It waits: {}.", clean(&said)));
        }
        if job.given > 0 {
            has_begun.notify_one();
        }
        Ok(())
    });
    let reassure = async {
        has_begun.notified().await;
        tokio::time::sleep(SLOW_TRIAL).await;
        out.borrow_mut().note(&format!(
            "A worker still fetches or loads it. A wrong `port` or `ping_path` looks the same until the time for loading \
             is over. To end the trial: rebound job cancel {job} --in-environment {}",
            clean(&version.trial_environment)
        ));
        std::future::pending().await
    };
    tokio::select! {
        ended = ended => ended.map(drop),
        never = reassure => never,
    }
}

/// Shows what a version printed during its trial, and returns the failure.
async fn broken(ctx: &mut Context, client: &Client, version: &RecogniserVersion) -> Failure {
    let logs = client
        .task_with_logs(version.trial_job, 0)
        .await
        .map(|task| task.logs);
    let log = logs.unwrap_or_default().pop().unwrap_or_default().text;
    let why = version.why.lines().next_back().unwrap_or_default();
    Failed::on_photo(why.to_owned(), log).show(&mut ctx.out);
    Failure::failed(format!(
        "{} has failed its trial, and gets no photos: {why}",
        version.recogniser
    ))
}
