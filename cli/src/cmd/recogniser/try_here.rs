//! `rebound recogniser try`: runs a model on this machine as a worker would.

use std::path::PathBuf;

use clap::Args;
use indicatif::HumanBytes;
use rebound_agent_protocol::manifest::Arch;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Out, duration};

use crate::versions::trial::{self, Failed, Measured};
use crate::versions::{Image, Source, Version};

/// Options of `rebound recogniser try`.
#[derive(Debug, Args)]
pub struct TryArgs {
    /// A recogniser's folder, or the name of one that ships. With --image it may be left out
    #[arg(required_unless_present = "image", value_name = "FOLDER|NAME")]
    folder: Option<PathBuf>,
    /// The file to read [default: the recogniser's sample]
    photo: Option<PathBuf>,
    /// Run the program in this image: its name in a registry, or the archive that `docker save` wrote
    #[arg(long, value_name = "NAME|FILE")]
    image: Option<String>,
}

/// Runs `rebound recogniser try`.
pub fn run(ctx: &mut Context, args: TryArgs) -> Result<Exit, Failure> {
    let (folder, photo) = match (args.folder, args.photo) {
        (Some(file), None) if args.image.is_some() && file.is_file() => (None, Some(file)),
        named => named,
    };
    if let Some(photo) = photo.as_ref().filter(|photo| !photo.is_file()) {
        return Err(Failure::usage(format!("{} is no file", photo.display())));
    }
    let source = Source {
        folder: folder.map(|named| super::push::folder(ctx, named)).transpose()?,
        image: args.image.map(|name| Image {
            name,
            arch: Arch::OURS,
        }),
        name: None,
    };
    let out = &mut ctx.out;
    let mut version = Version::pack(source, out)?;
    if let Some(why) = trial::obstacle(&version) {
        return Err(Failure::failed(format!(
            "this machine cannot run {}: {why}",
            version.manifest.name
        )));
    }
    if trial::lacks_gpus(&version.manifest) {
        out.note("This machine lacks the GPUs that the manifest asks for.");
    }
    let tried = trial::run(&mut version, photo.as_deref(), out)?;
    let measured = tried.map_err(|failed| failure(&version, &failed, out))?;
    trial::show_log(&measured.log, out);
    out.one(&measured, |out, measured| out.line(&measured.output.to_string()))?;
    judge(&version, &measured, out).map(|()| Exit::Ok)
}

/// Shows why a trial on this machine has failed.
pub fn failure(version: &Version, failed: &Failed, out: &mut Out) -> Failure {
    version.describe_downloads(out);
    failed.show(out);
    Failure::failed(format!(
        "{} has failed its trial on this machine: {}",
        version.manifest.name, failed.why
    ))
}

/// Says what was measured. Fails if the manifest's limits are too low for that.
pub fn judge(version: &Version, measured: &Measured, out: &mut Out) -> Result<(), Failure> {
    let [load, first, later] =
        [measured.load_ms, measured.first_photo_ms, measured.photo_ms].map(|ms| duration(ms * 1_000));
    version.describe_downloads(out);
    out.note(&format!(
        "It loads in {load}, reads a photo in {later} (the first in {first}), and needs {} MiB of memory. It takes {} in \
         the cluster, and {} on a worker.",
        measured.memory_mib,
        HumanBytes(version.stored_bytes()),
        HumanBytes(version.unpacked_bytes())
    ));
    let objection = measured.objection(&version.manifest);
    objection.map_or(Ok(()), |why| {
        Err(Failure::failed(format!("{}: {why}", version.manifest.name)))
    })
}
