//! Runs a recogniser on this machine as an agent does, in a process `rebound-agent recognise`. Start with
//! [`Process::start`].

use std::path::Path;
use std::process::Command;

use rebound_agent_protocol::frame::{Action, MAX_RESULT_BYTES, Outcome, Request};
use rebound_agent_protocol::manifest::Manifest;
use rebound_agent_protocol::process;
use rebound_agent_protocol::usage::Usage;
use rebound_console::exit::Failure;
use rebound_console::sibling;

/// A recogniser's process with one thread. It ends when this is dropped.
pub struct Process {
    pub manifest: Manifest,
    child: process::Process,
}

impl Process {
    /// Starts the recogniser in `folder`, and waits until it has loaded its models.
    pub fn start(folder: &Path) -> Result<Process, Failure> {
        let manifest =
            Manifest::load(folder).map_err(|error| Failure::usage(error.to_string()).at("--recogniser"))?;
        let program = sibling::program("rebound-agent")?;
        let child = process::Process::start(
            Command::new(&program)
                .args(["recognise", "--recogniser"])
                .arg(folder),
        );
        let mut child =
            child.map_err(|error| Failure::failed(format!("cannot run {}: {error}", program.display())))?;
        child.load().map_err(|error| Failure::failed(error.message))?;
        Ok(Process { manifest, child })
    }

    /// Lets the recogniser work on one photo or picture. Fails only if the process has ended.
    pub fn request(&mut self, path: &Path, action: Action) -> Result<Outcome, Failure> {
        let request = Request {
            id: 0,
            path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
            max_photo_bytes: self.manifest.limits.max_photo_bytes,
            max_pixels: self.manifest.limits.max_pixels,
            max_result_bytes: MAX_RESULT_BYTES,
            timeout_ms: 0,
            spare_slots: 0,
            action,
            job: Default::default(),
            parameters: String::new(),
            task: Default::default(),
            row: String::new(),
        };
        let ended = || {
            Failure::failed(format!(
                "the recogniser ended while it worked on {}",
                path.display()
            ))
        };
        Ok(self.child.request(&request).ok_or_else(ended)?.outcome)
    }

    /// The processor time of the process and of its programs that have ended, in ms; `None` if Linux does not tell it.
    pub fn processor_ms(&self) -> Option<f64> {
        Usage::of(self.child.id()).map(|used| used.cpu().as_millis() as f64)
    }
}
