//! The process that runs one recogniser; [`child_main`] is its entry point.
//!
//! It ends when its stdin is closed, and when its parent dies. For Linux, the parent is the *thread* that started it,
//! so start it from a thread that lives as long as the agent.
//!
//! A recogniser of kind `command` or `server` runs a program, and this process must end the program before it ends
//! itself. Therefore, while the program runs, the kernel does not kill this process when the parent dies. Instead, this
//! process notices that its stdin is closed, and ends the program and then itself.

use std::fs::File;
use std::io::{self, BufReader};
use std::os::fd::{AsRawFd, FromRawFd};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use image::RgbImage;
use rebound_agent_protocol::frame::{
    self, Action, Failure, FailureCause, FrameError, FromChild, MAX_RESULT_BYTES, Outcome, Reply, Request,
};
use rebound_agent_protocol::gallery::{GalleryFile, MAX_DESCRIPTOR_BYTES, PictureKind};
use rebound_agent_protocol::manifest::{DetectorSettings, Manifest, ReaderSettings, Settings};
use rebound_agent_protocol::process::LoadError;
use rebound_jpeg::Upright;

use super::Recogniser;
use super::classifier::Classifier;
use super::command::Command;
use super::detector::Detector;
use super::photo::{self, PhotoLimits};
use super::request::ready;
use super::sandbox::Network;
use super::server;
use super::session;
use super::shelf::Shelf;
use super::shelf_text::ShelfText;
use super::{crop, tree};

/// Maximum number of threads that a recogniser may use for one photo.
pub const MAX_THREADS: usize = 256;

/// Arguments of the recogniser process.
#[derive(Clone, Debug, Default)]
pub struct ChildArgs {
    /// The recogniser's folder.
    pub recogniser: PathBuf,
    /// Threads that the recogniser uses for one photo, 1 to [`MAX_THREADS`].
    pub threads: usize,
    /// The GPUs that the recogniser may use, as CUDA counts them. ONNX models run on the first.
    pub gpus: Vec<i32>,
    /// The folder in which the process makes its temporary folder.
    pub scratch: PathBuf,
    /// Set for a first load, on the machine of who pushes: the folder that gets the files which the program adds.
    pub downloads: Option<PathBuf>,
}

impl ChildArgs {
    /// The network that a program in a sandbox gets.
    pub fn network(&self) -> Network {
        self.downloads.as_ref().map_or(Network::Own, |_| Network::Machine)
    }
}

/// Runs the recogniser process until it ends. Its stdout carries only messages to the agent (see [`frame`]).
pub fn child_main(args: &ChildArgs) -> ExitCode {
    if let Err(message) = end_with_parent() {
        eprintln!("rebound-agent recognise: {message}");
        return ExitCode::FAILURE;
    }
    lower_priority();
    set_process_name();
    let mut output = match keep_stdout_for_frames() {
        Ok(output) => output,
        Err(error) => {
            eprintln!("rebound-agent recognise: stdout cannot be reserved for frames: {error}");
            return ExitCode::FAILURE;
        }
    };
    let Err(LoadError { message, log }) = run(args, &mut output) else {
        return ExitCode::SUCCESS;
    };
    eprintln!("rebound-agent recognise: {message}");
    let message = Failure::recogniser(message).message;
    // Ignore errors: an agent that has stopped reading still sees the exit status.
    let _ = frame::write(&mut output, &FromChild::Fatal { message, log });
    ExitCode::FAILURE
}

fn run(args: &ChildArgs, output: &mut File) -> Result<(), LoadError> {
    if !(1..=MAX_THREADS).contains(&args.threads) {
        return Err(format!("--threads {}: give 1 to {MAX_THREADS}", args.threads).into());
    }
    let begun = Instant::now();
    let manifest = Manifest::load(&args.recogniser).map_err(|error| error.to_string())?;
    if let Some(settings) = manifest.server() {
        outlive_parent();
        return server::run(&manifest, settings, args, output);
    }
    let mut recogniser = LoadedRecogniser::load(&manifest, args)?;
    match frame::write(output, &ready(&manifest, begun)).and_then(|()| serve(&mut recogniser, output)) {
        // The agent is gone, so nobody can receive an error.
        Err(FrameError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        served => served.map_err(|error| error.to_string().into()),
    }
}

fn serve(recogniser: &mut LoadedRecogniser, output: &mut File) -> Result<(), FrameError> {
    let mut input = BufReader::new(io::stdin().lock());
    while let Some(request) = frame::read::<Request>(&mut input)? {
        // If the agent is gone, the reply fails too.
        let tell = |text| drop(frame::write(output, &FromChild::Printed { id: request.id, text }));
        let reply = recogniser.answer(&request, tell);
        frame::write(output, &FromChild::Reply(reply))?;
    }
    Ok(())
}

/// A loaded recogniser that takes one photo at a time.
enum LoadedRecogniser {
    OnPixels(PixelRecogniser),
    Command(Box<Command>),
}

impl LoadedRecogniser {
    fn load(manifest: &Manifest, args: &ChildArgs) -> Result<Self, String> {
        let gpu = args.gpus.first().copied();
        let mut worker = match &manifest.settings {
            Settings::Noop | Settings::Server(_) => {
                return Err("a recogniser of this kind needs no process".into());
            }
            Settings::Command(settings) => Self::Command(Box::new(Command::load(manifest, settings, args)?)),
            Settings::Classifier(settings) => {
                let environment = session::environment_on(gpu)?;
                let loaded = Classifier::load(manifest, settings, &environment, args.threads)?;
                Self::on_pixels(loaded)
            }
            Settings::Shelf(settings, words) => {
                let environment = session::environment_on(gpu)?;
                let loaded = Shelf::load(manifest, settings, words, &environment, args.threads)?;
                Self::on_pixels(loaded)
            }
            Settings::ShelfText(detector, reader) => {
                let environment = session::environment_on(gpu)?;
                let loaded = ShelfText::load(manifest, detector, reader, &environment, args.threads)?;
                Self::on_pixels(loaded)
            }
            Settings::Detector(settings, words) => {
                let environment = session::environment_on(gpu)?;
                let load = |(detector, reader): &(DetectorSettings, ReaderSettings)| {
                    ShelfText::load(manifest, detector, reader, &environment, args.threads)
                };
                let reader = words.as_ref().map(load).transpose()?;
                let loaded = Detector::load(manifest, settings, reader, &environment, args.threads)?;
                Self::on_pixels(loaded)
            }
        };
        // The self-test shows a broken model too, and only a GPU's setup could make a photo miss its time limit.
        if let Self::OnPixels(loaded) = &mut worker
            && (gpu.is_some() || manifest.self_test_photo().is_none())
        {
            warm_up(&mut *loaded.recogniser)?;
        }
        Ok(worker)
    }

    fn on_pixels(recogniser: impl Recogniser + 'static) -> Self {
        Self::OnPixels(PixelRecogniser {
            recogniser: Box::new(recogniser),
            gallery: None,
        })
    }

    fn answer(&mut self, request: &Request, tell: impl FnMut(String)) -> Reply {
        let max_bytes = request.max_result_bytes.min(MAX_RESULT_BYTES);
        let mut reply = match self {
            Self::OnPixels(loaded) => Reply::new(request.id, loaded.read(request, max_bytes)),
            Self::Command(_) if request.action != Action::Recognise => {
                let failure = Failure::recogniser("a recogniser of kind command uses no pictures");
                Reply::new(request.id, Err(failure))
            }
            Self::Command(command) => {
                outlive_parent();
                let reply = command.answer(request, io::stdin().as_raw_fd(), tell);
                tree::kill_children();
                end_with_parent().map_or_else(
                    |why| Reply::new(request.id, Err(Failure::recogniser(why))),
                    |()| reply,
                )
            }
        };
        if let Outcome::Ok(value) = &reply.outcome
            && let len = serde_json::to_vec(value).map_or(usize::MAX, |bytes| bytes.len())
            && len > max_bytes
        {
            let message = format!("the result has {len} bytes; at most {max_bytes} are allowed");
            reply.outcome = Outcome::Error(Failure::new(FailureCause::ResultTooLarge, message));
        }
        reply
    }
}

/// A recogniser that works on decoded photos, and the digest of the gallery that it has.
struct PixelRecogniser {
    recogniser: Box<dyn Recogniser>,
    gallery: Option<String>,
}

impl PixelRecogniser {
    fn read(&mut self, request: &Request, max_bytes: usize) -> Result<serde_json::Value, Failure> {
        if request.action == Action::Describe(PictureKind::Name) {
            let name = std::fs::read_to_string(&request.path);
            let name = name.map_err(|why| Failure::fetch(format!("the name cannot be read: {why}")))?;
            return Ok(hex::encode(self.recogniser.describe_name(&name)?).into());
        }
        let limits = PhotoLimits {
            max_bytes: request.max_photo_bytes,
            max_pixels: request.max_pixels,
        };
        self.recogniser.use_spare_slots(request.spare_slots);
        self.answer(&request.action, &photo::open(&request.path, limits)?, max_bytes)
    }

    fn answer(
        &mut self,
        action: &Action,
        photo: &Upright,
        max_bytes: usize,
    ) -> Result<serde_json::Value, Failure> {
        let gallery = match action {
            Action::Recognise => None,
            Action::RecogniseWith(file) => Some(file),
            Action::Describe(kind) => {
                let descriptor = self.recogniser.describe(&photo.image, *kind)?;
                if descriptor.len() > MAX_DESCRIPTOR_BYTES {
                    let why = format!("the descriptor has more than {MAX_DESCRIPTOR_BYTES} bytes");
                    return Err(Failure::new(FailureCause::ResultTooLarge, why));
                }
                return Ok(hex::encode(descriptor).into());
            }
            Action::Cut(crops) => {
                let problems = crops.iter().map(|(edges, to)| {
                    crop::write(&photo.image, edges.map(|edge| edge / photo.reduction), to).err()
                });
                return Ok(problems
                    .map(|problem| problem.map(|failure| failure.message))
                    .collect());
            }
        };
        self.switch_to(gallery)?;
        if photo.reduction == 1 {
            return self.recogniser.recognise(&photo.image, max_bytes);
        }
        // Leave room for one more digit in each number of a place.
        let mut result = self.recogniser.recognise(&photo.image, max_bytes / 8 * 7)?;
        photo::enlarge_places(&mut result, photo);
        Ok(result)
    }

    /// Gives the recogniser this gallery, unless it has it. After a failure it has none, never the one before: that may
    /// belong to another environment.
    fn switch_to(&mut self, file: Option<&GalleryFile>) -> Result<(), Failure> {
        if self.gallery.as_ref() == file.map(|file| &file.digest) {
            return Ok(());
        }
        self.recogniser.use_gallery(None)?;
        self.gallery = None;
        let Some(file @ GalleryFile { digest, path, .. }) = file else {
            return Ok(());
        };
        let unreadable =
            |error| Failure::recogniser(format!("the gallery {} cannot be read: {error}", path.display()));
        let gallery = file.read().map_err(unreadable)?;
        self.recogniser.use_gallery(Some((digest.clone(), gallery)))?;
        self.gallery = Some(digest.clone());
        Ok(())
    }
}

/// Warms up the recogniser on a black photo. That way a broken model fails at startup, and the first real photo does
/// not have to wait for one-time setup.
fn warm_up(recogniser: &mut dyn Recogniser) -> Result<(), String> {
    /// Width and height of the black photo used for warm-up, in pixels.
    const SIDE: u32 = 256;
    let tried = recogniser.recognise(&RgbImage::new(SIDE, SIDE), MAX_RESULT_BYTES);
    tried.map(drop).map_err(|failure| failure.message)
}

/// Lowers the priority of this process. A recogniser uses all the CPU that it can get, and must not delay the agent or
/// a server on the same machine.
fn lower_priority() {
    /// Niceness of a recogniser process; 19 would be the lowest priority. It is kept small: at 10, the kernel preempts
    /// the process even when another CPU is idle, which costs 8 % of throughput with one slot on two CPUs.
    const NICENESS: libc::c_int = 2;
    // SAFETY: only changes this process's priority; lowering it is always allowed.
    unsafe { libc::nice(NICENESS) };
}

/// Sets the name that tools such as `top` show for this process. Otherwise it would be `exe`, because the agent starts
/// its children as `/proc/self/exe`.
fn set_process_name() {
    // SAFETY: the kernel copies the name, which ends with a zero byte.
    unsafe { libc::prctl(libc::PR_SET_NAME, c"rebound-agent".as_ptr()) };
}

/// Asks the kernel to kill this process when its parent dies.
fn end_with_parent() -> Result<(), String> {
    // SAFETY: these calls do not touch this process's memory.
    unsafe {
        let parent = libc::getppid();
        if libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) != 0 {
            return Err(format!(
                "cannot be tied to its parent: {}",
                io::Error::last_os_error()
            ));
        }
        // The parent may have died before the `prctl` call above, and then the kernel sends no signal.
        if libc::getppid() != parent {
            return Err("its parent is gone".into());
        }
    }
    Ok(())
}

/// Undoes [`end_with_parent`]: the parent's death no longer kills this process.
fn outlive_parent() {
    // SAFETY: the call does not touch this process's memory. It cannot fail with this argument.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, 0) };
}

/// Returns a duplicate of stdout for messages to the agent. Redirects stdout itself to stderr, so that what libraries
/// print cannot corrupt those messages.
fn keep_stdout_for_frames() -> io::Result<File> {
    let stdout = io::stdout().as_raw_fd();
    // SAFETY: the descriptors are open, and the file takes ownership of the new one.
    unsafe {
        let frames = libc::fcntl(stdout, libc::F_DUPFD_CLOEXEC, 3);
        if frames < 0 {
            return Err(io::Error::last_os_error());
        }
        let frames = File::from_raw_fd(frames);
        if libc::dup2(io::stderr().as_raw_fd(), stdout) < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(frames)
    }
}
