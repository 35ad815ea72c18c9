//! `rebound recogniser`: the versions of recognisers that live in the cluster.

mod new;
mod push;
mod try_here;

use std::path::PathBuf;

use clap::Subcommand;
use rebound_api::recognisers::VersionView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table, clean, duration, to_the_second};
use rebound_proto::v1::RecogniserVersion;

/// The subcommands of `rebound recogniser`.
#[derive(Debug, Subcommand)]
pub enum RecogniserCommand {
    /// Write a folder with a small recogniser in Python, to put your model into
    New {
        /// The new folder. Its name becomes the recogniser's
        folder: PathBuf,
    },
    /// Run a model on this machine as a worker would, and print its answer, time and memory. It needs no cluster
    ///
    /// If the model fails without a network, it loads once with this machine's. What it downloads becomes part of the
    /// version. The exit code is 1 if the model fails, or needs more memory or time than its manifest states.
    Try(try_here::TryArgs),
    /// Try a version here, store it in the cluster, try it on a worker, and use it for new jobs and visits
    ///
    /// It prints the version as NAME@PREFIX. A version that fails its trial is not used, and the command shows why. A
    /// Python folder needs `uv`, and an image needs `skopeo`.
    Push(push::PushArgs),
    /// List the pushed versions, with what each has read and cost
    List {
        /// Only the versions of this recogniser
        name: Option<String>,
    },
    /// Choose the version that a name means for new jobs and visits. Those that are open keep theirs
    Use {
        /// NAME@PREFIX; only NAME with --back or --installed
        recogniser: String,
        /// Go back to the version that the name meant before
        #[arg(long)]
        back: bool,
        /// Use no pushed version: workers run what they have installed under this name. With --environment, that
        /// environment follows the choice for all again
        #[arg(long, conflicts_with = "back")]
        installed: bool,
        /// Choose for this environment alone [default: for all that have no choice of their own]
        #[arg(long, value_name = "NAME")]
        environment: Option<String>,
    },
    /// Delete versions that no name means and no live job uses
    Delete {
        /// Each as NAME@PREFIX
        #[arg(required = true)]
        versions: Vec<String>,
    },
}

/// Runs a `rebound recogniser` command.
pub async fn run(ctx: &mut Context, command: RecogniserCommand) -> Result<Exit, Failure> {
    match command {
        RecogniserCommand::New { folder } => new::run(ctx, &folder),
        RecogniserCommand::Try(args) => try_here::run(ctx, args),
        RecogniserCommand::Push(args) => push::run(ctx, args).await,
        RecogniserCommand::List { name } => list(ctx, &name.unwrap_or_default()).await,
        RecogniserCommand::Use {
            recogniser,
            back,
            installed,
            environment,
        } => {
            let environment = environment.unwrap_or_default();
            if recogniser.contains('@') == (back || installed) {
                return Err(
                    Failure::usage("give NAME@PREFIX, or NAME with --back or --installed").at("recogniser"),
                );
            }
            let chosen = if back {
                previous(ctx, &recogniser, &environment).await?
            } else {
                recogniser
            };
            choose(ctx, &chosen, &environment).await
        }
        RecogniserCommand::Delete { versions } => delete(ctx, &versions).await,
    }
}

async fn list(ctx: &mut Context, name: &str) -> Result<Exit, Failure> {
    let views = Vec::from_iter(
        ctx.client()
            .versions(name)
            .await?
            .into_iter()
            .map(VersionView::from),
    );
    ctx.out.many(&views, |out, views| out.table(&mut table(views)))?;
    for view in views.iter().filter(|view| view.why.is_some()) {
        let why = view
            .why
            .iter()
            .flat_map(|why| why.lines())
            .next_back()
            .unwrap_or_default();
        ctx.out
            .note(&format!("{} is broken: {}", view.recogniser, clean(why)));
    }
    if views.is_empty() {
        ctx.out
            .note("No version is pushed. `rebound worker list` shows the recognisers that are installed.");
    }
    Ok(Exit::Ok)
}

fn table(views: &[VersionView]) -> Table {
    let left = ["VERSION", "STATE", "IN USE", "FOR", "ARCH", "PUSHED"].map(|name| (name, Align::Left));
    let right = ["MIB", "LOAD", "PHOTOS", "USD"].map(|name| (name, Align::Right));
    let mut table = Table::new(&[&left[..], &right].concat());
    let environments = |names: &[String]| match names {
        [] => "-".to_owned(),
        names => names.join(" ").replace('*', "all"),
    };
    for view in views {
        table.row([
            &view.recogniser,
            view.state,
            &environments(&view.current_in),
            &environments(&view.environments),
            view.platform
                .as_ref()
                .and_then(|platform| platform.arch)
                .unwrap_or("any"),
            &to_the_second(view.pushed_at.as_deref().unwrap_or("-")),
            &view.bytes.div_ceil(1 << 20).to_string(),
            &duration(view.load_ms * 1_000),
            &view.photos.to_string(),
            &format!("{:.4}", view.usd),
        ]);
    }
    table
}

/// The version that a name meant before its present one.
async fn previous(ctx: &Context, name: &str, environment: &str) -> Result<String, Failure> {
    let mut versions = ctx.client().versions(name).await?.into_iter();
    let was_meant = |version: &RecogniserVersion| version.previous_in.iter().any(|at| at == environment);
    let none = || {
        format!(
            "{name} has meant no other version for {}; see `rebound recogniser list {name}`",
            audience(environment)
        )
    };
    Ok(versions
        .find(was_meant)
        .ok_or_else(|| Failure::failed(none()))?
        .recogniser)
}

async fn choose(ctx: &mut Context, recogniser: &str, environment: &str) -> Result<Exit, Failure> {
    let version = ctx.client().use_version(recogniser, environment).await?.version;
    let audience = audience(environment);
    ctx.out
        .one(&version.map(VersionView::from), |out, view| match view {
            Some(view) => out.line(&format!(
                "New jobs and visits of {audience} use {}.",
                view.recogniser
            )),
            None => out.line(&format!(
                "No version of {} is chosen for {audience} now.",
                clean(recogniser)
            )),
        })?;
    Ok(Exit::Ok)
}

async fn delete(ctx: &mut Context, labels: &[String]) -> Result<Exit, Failure> {
    let (client, mut views) = (ctx.client(), Vec::new());
    for label in labels {
        views.extend(client.delete_version(label).await?.version.map(VersionView::from));
        ctx.out.note(&format!("{} is deleted.", clean(label)));
    }
    ctx.out.many(&views, |_, _| Ok(()))?;
    Ok(Exit::Ok)
}

/// Whom a choice concerns, in words.
fn audience(environment: &str) -> String {
    match environment {
        "" => "all environments".to_owned(),
        own => format!("environment {}", clean(own)),
    }
}
