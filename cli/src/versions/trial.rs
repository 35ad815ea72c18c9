//! Runs a version on this machine, in the process and the sandbox that a worker gives it. Start with [`run`].
//!
//! It runs without a network first. Only if that fails for what may be a download, a first load gets the network.

mod failed;

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rebound_agent_protocol::frame::{FailureCause, MAX_RESULT_BYTES, Outcome, Request};
use rebound_agent_protocol::manifest::{
    Arch, LENT_PREFIX, MAX_PHOTO_TIMEOUT_MS, Manifest, SELF_TEST_PHOTO, Target,
};
use rebound_agent_protocol::process::Process;
use rebound_agent_protocol::usage::{Usage, memory_below};
use rebound_agent_protocol::version::Folders;
use rebound_console::output::{Out, clean};
use rebound_console::sibling;
use serde::Serialize;

use super::cache::Scratch;
use super::{Version, VersionError};
use crate::cmd::delegate::AGENT;
pub use failed::Failed;

/// A trial gives a photo ten times its limit, and a minute at least. So the user learns how long it needs.
const PATIENCE: u64 = 10;
const PATIENCE_MS_MIN: u64 = 60_000;

/// A photo that took less is read again, since the first also pays for warming up.
const READ_AGAIN_BELOW_MS: u64 = 10_000;

/// After 45 s of loading, the trial tells the user what the model may be doing.
const SLOW_AFTER: Duration = Duration::from_secs(45);
const SLOW_LOAD: &str = "It still loads. A wrong `port` or `ping_path`, or a server that hides an error, looks the same until \
     `load_timeout_ms` is over. Then you get its log.";
const SLOW_FIRST_LOAD: &str = "It still downloads or loads. It gets time for as long as its files grow.";

/// How often the memory is measured.
const SAMPLE_EVERY: Duration = Duration::from_millis(100);

/// What workers assume for a server whose manifest states no memory, in MiB.
const UNSTATED_MIB: u64 = 1024;

/// What a version has done with a photo.
#[derive(Serialize)]
pub struct Measured {
    pub output: serde_json::Value,
    /// The end of what the program has printed.
    pub log: String,
    pub load_ms: u64,
    pub first_photo_ms: u64,
    /// The time of a later photo.
    pub photo_ms: u64,
    /// The most that its processes have held together.
    pub memory_mib: u64,
}

impl Measured {
    /// The memory to plan with, in MiB. Other photos may need more than this one.
    fn memory_with_margin(&self) -> u64 {
        (self.memory_mib * 5 / 4).next_multiple_of(128)
    }

    /// The memory that the cluster must know, for a program whose manifest states none and which needs more than usual.
    pub fn unstated_memory(&self, manifest: &Manifest) -> Option<u32> {
        let is_needed = manifest.has_program() && manifest.resources.memory_mib == 0;
        let mib = Some(self.memory_with_margin()).filter(|mib| is_needed && *mib > UNSTATED_MIB)?;
        mib.try_into().ok()
    }

    /// The limit of the manifest that the version does not keep, and what to write instead.
    pub fn objection(&self, manifest: &Manifest) -> Option<String> {
        let (stated_mib, limit_ms) = (
            u64::from(manifest.resources.memory_mib),
            manifest.limits.photo_timeout_ms,
        );
        let longest_ms = self.first_photo_ms.max(self.photo_ms);
        if stated_mib != 0 && self.memory_mib > stated_mib {
            return Some(format!(
                "it needs {} MiB, and its manifest states {stated_mib}; machines are filled by that number, so write \
                 `memory_mib = {}` under [resources]",
                self.memory_mib,
                self.memory_with_margin()
            ));
        }
        (longest_ms > limit_ms).then(|| {
            let advised = (2 * longest_ms).next_multiple_of(1000).min(MAX_PHOTO_TIMEOUT_MS);
            format!(
                "the photo took {longest_ms} ms, and its limit is {limit_ms}; write `photo_timeout_ms = {advised}` under [limits]"
            )
        })
    }
}

/// Why this machine cannot run the version, if it cannot.
pub fn obstacle(version: &Version) -> Option<String> {
    if version.package.arch.is_some_and(|arch| arch != Arch::OURS) {
        return Some("it is built for other processors".into());
    }
    let check = if version.manifest.has_program() {
        "check-sandbox"
    } else {
        "--version"
    };
    let mut agent = Command::new(sibling::program(AGENT).ok()?);
    match agent.arg(check).output() {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(format!(
            "there is no sandbox: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )),
        Err(error) => Some(format!("{AGENT} must be beside this program: {error}")),
    }
}

/// Shows what the model printed, with a bar before each line.
pub fn show_log(log: &str, out: &mut Out) {
    for line in log.lines() {
        out.note(&format!("| {}", clean(line)));
    }
}

/// True if the version asks for more GPUs than this machine has.
pub fn lacks_gpus(manifest: &Manifest) -> bool {
    gpus(manifest).count() < manifest.resources.gpus as usize
}

fn gpus(manifest: &Manifest) -> impl Iterator<Item = u32> {
    (0..manifest.resources.gpus).take_while(|gpu| Path::new(&format!("/dev/nvidia{gpu}")).exists())
}

/// Has the version read a photo, or its sample. That may add downloads to it, or change how its image is started.
pub fn run(
    version: &mut Version,
    photo: Option<&Path>,
    out: &mut Out,
) -> Result<Result<Measured, Failed>, VersionError> {
    let tried = with_downloads(version, photo, out)?;
    match (tried, version.other_program.take()) {
        (Err(failed), Some(other)) if failed.is_in_load => {
            out.note(
                "The image does not start with the argument `serve`, as on SageMaker. Trying without it.",
            );
            let first = std::mem::replace(&mut version.package.program, other);
            let tried = with_downloads(version, photo, out)?;
            if tried.as_ref().is_err_and(|failed| failed.is_in_load) {
                version.package.program = first;
            }
            Ok(tried.map_err(|second| second.after(failed)))
        }
        (tried, _) => Ok(tried),
    }
}

fn with_downloads(
    version: &mut Version,
    photo: Option<&Path>,
    out: &mut Out,
) -> Result<Result<Measured, Failed>, VersionError> {
    let offline = match measure(version, photo, out)? {
        Err(failed)
            if version.manifest.has_program() && failed.may_need_network(version.downloads.is_some()) =>
        {
            failed
        }
        tried => return Ok(tried),
    };
    out.note("It fails without a network. So it loads once with this machine's, and what it downloads becomes part of it.");
    let (scratch, added) = (Scratch::new()?, Scratch::new()?);
    let (mut process, sample) = start(version, &scratch, Some(&added.path))?;
    // Only the sample: a photo of the user could leave traces in the version.
    let online = load(&mut process, SLOW_FIRST_LOAD, out);
    let online = online.and_then(|_| read(&mut process, &sample, &version.manifest, MAX_PHOTO_TIMEOUT_MS));
    process.finish()?;
    // A load that broke off has only a part of its files. One that met a typing mistake need not get them again.
    let is_whole = !online
        .as_ref()
        .is_err_and(|failed| failed.is_in_load && !failed.is_mistake());
    let tried = if is_whole && version.keep_downloads(&added.path, out)? {
        measure(version, photo, out)?
    } else {
        Err(offline)
    };
    Ok(tried.map_err(|offline| match online {
        Err(online) if online.is_in_load || (photo.is_none() && !offline.is_in_load) => online,
        _ => offline,
    }))
}

/// Runs the version as a worker would.
fn measure(
    version: &Version,
    photo: Option<&Path>,
    out: &mut Out,
) -> Result<Result<Measured, Failed>, VersionError> {
    let (manifest, scratch) = (&version.manifest, Scratch::new()?);
    let (mut process, mut path) = start(version, &scratch, None)?;
    if let Some(photo) = photo {
        // From its namespace, the process may not open all that the user may.
        let folder = scratch.path.join("photo");
        path = folder.join(photo.file_name().unwrap_or_default());
        std::fs::create_dir(folder)?;
        std::fs::copy(photo, &path)?;
    }
    let (id, limit_ms) = (process.id(), manifest.limits.photo_timeout_ms);
    let limit_ms = (PATIENCE * limit_ms).clamp(PATIENCE_MS_MIN, MAX_PHOTO_TIMEOUT_MS);
    let memory = || {
        if manifest.has_program() {
            memory_below(id)
        } else {
            Usage::of(id).map_or(0, |usage| usage.peak_rss)
        }
    };
    let (tried, bytes) = peak_during(memory, || {
        let load_ms = load(&mut process, SLOW_LOAD, out)?;
        let first = read(&mut process, &path, manifest, limit_ms)?;
        let photo_ms = match first.photo_ms {
            ..READ_AGAIN_BELOW_MS => read(&mut process, &path, manifest, limit_ms)?.photo_ms,
            slow => slow,
        };
        Ok(Measured {
            load_ms,
            photo_ms,
            ..first
        })
    });
    Ok(tried.map(|measured| Measured {
        memory_mib: bytes.div_ceil(1 << 20),
        ..measured
    }))
}

/// Waits until the process has loaded, and returns how many ms that took. Says `if_slow` if it takes long.
fn load(process: &mut Process, if_slow: &str, out: &mut Out) -> Result<u64, Failed> {
    let (done, loaded) = mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(move || done.send(process.load()));
        let loaded = loaded.recv_timeout(SLOW_AFTER).or_else(|_| {
            out.note(if_slow);
            loaded.recv()
        });
        Ok(loaded.expect("the thread answers")?)
    })
}

/// Does the work, and also returns the highest value that `sample` had meanwhile.
fn peak_during<T>(sample: impl Fn() -> u64 + Sync, work: impl FnOnce() -> T) -> (T, u64) {
    let ((is_working, working), sample) = (mpsc::channel::<()>(), &sample);
    std::thread::scope(|scope| {
        let watcher = scope.spawn(move || {
            let mut peak = 0;
            while working.recv_timeout(SAMPLE_EVERY) == Err(RecvTimeoutError::Timeout) {
                peak = peak.max(sample());
            }
            peak.max(sample())
        });
        let done = work();
        drop(is_working);
        (done, watcher.join().unwrap_or_default())
    })
}

/// Lays the version out in `scratch`, and starts its process. Also returns the path of its sample. With a folder for
/// `downloads` it is a first load, which starts without earlier downloads.
fn start(
    version: &Version,
    scratch: &Scratch,
    downloads: Option<&Path>,
) -> Result<(Process, PathBuf), VersionError> {
    let folders = Folders(&scratch.path);
    let own = version
        .folder
        .iter()
        .map(|packed| packed.files())
        .collect::<Result<Vec<_>, _>>()?;
    let own = Vec::from_iter(own.iter().map(|files| (Target::Folder, files.as_path())));
    folders.fill(&own, version.whole_manifest()?.as_bytes())?;
    let earlier = version.downloads.as_ref().filter(|_| downloads.is_none());
    for (target, packed) in [
        (Target::Root, version.root.as_ref()),
        (Target::Downloads, earlier),
    ] {
        if let Some(packed) = packed {
            symlink(packed.files()?, folders.tree(target))?;
        }
    }
    let manifest = &version.manifest;
    let cores = if manifest.has_program() {
        manifest.resources.milli_cpu.div_ceil(1_000)
    } else {
        1
    };
    let mut agent =
        Command::new(sibling::program(AGENT).map_err(|failure| VersionError::Failed(failure.message))?);
    agent.args([
        "recognise",
        "--threads",
        &cores.max(1).to_string(),
        "--recogniser",
    ]);
    agent
        .arg(folders.recogniser())
        .arg("--scratch")
        .arg(&scratch.path);
    agent.args(gpus(manifest).map(|gpu| format!("--gpu={gpu}")));
    agent.env("ORT_DISABLE_TELEMETRY", "1");
    match downloads {
        Some(folder) => {
            let lent = version.lent_variables().into_iter();
            agent.arg("--downloads").arg(folder);
            agent.envs(lent.map(|(name, value)| (format!("{LENT_PREFIX}{name}"), value)))
        }
        // It only repeats the error that it answers with.
        None => agent.stderr(Stdio::null()),
    };
    let sample = manifest.takes().and_then(|takes| takes.sample);
    let sample = folders
        .recogniser()
        .join(sample.unwrap_or(SELF_TEST_PHOTO.as_ref()));
    Ok((Process::start(&mut agent)?, sample))
}

/// Has a loaded process read a photo once.
fn read(
    process: &mut Process,
    photo: &Path,
    manifest: &Manifest,
    timeout_ms: u64,
) -> Result<Measured, Failed> {
    let begun = Instant::now();
    let request = Request {
        path: photo.to_owned(),
        max_photo_bytes: manifest.limits.max_photo_bytes,
        max_pixels: manifest.limits.max_pixels,
        max_result_bytes: MAX_RESULT_BYTES,
        timeout_ms,
        row: manifest.sample_row(),
        ..Request::default()
    };
    let reply = process.request(&request);
    let reply = reply
        .ok_or_else(|| Failed::on_photo("its process ended while it held the photo".into(), String::new()))?;
    let photo_ms = begun.elapsed().as_millis() as u64;
    match reply.outcome {
        Outcome::Ok(output) => Ok(Measured {
            output,
            log: reply.log,
            load_ms: 0,
            first_photo_ms: photo_ms,
            photo_ms,
            memory_mib: 0,
        }),
        Outcome::Error(failure) if failure.cause == FailureCause::Timeout => Err(Failed::on_photo(
            format!("{}; see `limits.photo_timeout_ms`", failure.message),
            reply.log,
        )),
        Outcome::Error(failure) => Err(Failed::on_photo(failure.message, reply.log)),
    }
}
