//! Runs a recogniser process and exchanges frames with it.

use std::fs;
use std::io::{BufReader, Cursor, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rebound_agent::recognise::runtime;
use rebound_agent_protocol::frame::{self, FromChild, Outcome, Request};
use rebound_needs::Need;

/// Longest wait for one answer of the recogniser process.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Folder of a recogniser that belongs to the project.
pub fn recogniser(name: &str) -> PathBuf {
    rebound_needs::root().join("agent/recognisers").join(name)
}

/// Whether ONNX Runtime is installed. If not, records that the test is skipped.
pub fn runtime_is_here() -> bool {
    Need::ONNX_RUNTIME.met(runtime::find().is_ok())
}

/// Like [`runtime_is_here`], but this recogniser must also have the models that read words.
pub fn can_read_words(name: &str) -> bool {
    runtime_is_here() && Need::MODELS.met(recogniser(name).join("rec.onnx").exists())
}

/// A small picture, encoded in the given format.
pub fn encoded_photo(format: image::ImageFormat) -> Vec<u8> {
    let photo = image::RgbImage::from_fn(320, 240, |x, y| image::Rgb([x as u8, y as u8, (x ^ y) as u8]));
    let mut bytes = Cursor::new(Vec::new());
    photo.write_to(&mut bytes, format).unwrap();
    bytes.into_inner()
}

/// A recogniser of kind `command` in `dir` that runs a shell script with the photo's path as `$0`.
pub fn command_recogniser(dir: &Path, script: &str) -> PathBuf {
    let folder = dir.join("scripted");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("script.sh"), script).unwrap();
    let manifest = "format = 1\nname = \"scripted\"\nkind = \"command\"\n\
                    [command]\nprogram = [\"/bin/sh\", \"-c\", '. ./script.sh']\n";
    fs::write(folder.join("manifest.toml"), manifest).unwrap();
    folder
}

/// The next event from the recogniser process.
pub enum ChildEvent {
    Message(FromChild),
    End,
}

/// A recogniser process; killed when dropped.
pub struct Child {
    process: std::process::Child,
    to: Option<ChildStdin>,
    from: mpsc::Receiver<ChildEvent>,
    next_id: u64,
    pub spare_slots: usize,
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Child {
    fn start(folder: &Path, arguments: &[&str], variables: &[(&str, &str)]) -> Self {
        let mut process = Command::new(env!("CARGO_BIN_EXE_rebound-agent"))
            .arg("recognise")
            .arg("--recogniser")
            .arg(folder)
            .args(arguments)
            .envs(variables.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        let (say, from) = mpsc::channel();
        std::thread::spawn(move || {
            while let Ok(Some(message)) = frame::read::<FromChild>(&mut output) {
                if say.send(ChildEvent::Message(message)).is_err() {
                    return;
                }
            }
            let _ = say.send(ChildEvent::End);
        });
        let to = process.stdin.take();
        Self {
            process,
            to,
            from,
            next_id: 1,
            spare_slots: 0,
        }
    }

    /// Starts a recogniser process and waits until its model is loaded.
    pub fn ready(folder: &Path, threads: usize) -> Self {
        Self::ready_with(folder, &["--threads", &threads.to_string()])
    }

    /// Starts a recogniser process with these arguments and waits until its model is loaded.
    pub fn ready_with(folder: &Path, arguments: &[&str]) -> Self {
        let mut child = Self::start(folder, arguments, &[]);
        match child.next() {
            ChildEvent::Message(FromChild::Ready { name, .. }) => {
                assert_eq!(
                    Some(name.as_str()),
                    folder.file_name().and_then(|name| name.to_str())
                );
            }
            ChildEvent::Message(other) => panic!("it said {other:?} first"),
            ChildEvent::End => panic!("it ended before it was ready"),
        }
        child
    }

    /// Starts a recogniser process that must fail to load; returns its message and exit status.
    pub fn fatal(folder: &Path, variables: &[(&str, &str)]) -> (String, Option<i32>) {
        let mut child = Self::start(folder, &[], variables);
        match child.next() {
            ChildEvent::Message(FromChild::Fatal { message, .. }) => (message, child.close()),
            ChildEvent::Message(other) => panic!("it said {other:?}"),
            ChildEvent::End => panic!("it ended without a word"),
        }
    }

    pub fn next(&mut self) -> ChildEvent {
        self.from
            .recv_timeout(TIMEOUT)
            .expect("the recogniser says nothing")
    }

    pub fn ask(&mut self, path: &Path) -> Outcome {
        self.ask_all(path, 20 * 1024 * 1024, 0)
    }

    pub fn ask_with_limit(&mut self, path: &Path, max_photo_bytes: u64) -> Outcome {
        self.ask_all(path, max_photo_bytes, 0)
    }

    pub fn ask_within(&mut self, path: &Path, timeout_ms: u64) -> Outcome {
        self.ask_all(path, 20 * 1024 * 1024, timeout_ms)
    }

    pub fn ask_to(&mut self, action: frame::Action, path: &Path) -> Outcome {
        self.request(action, path, 20 * 1024 * 1024, 0)
    }

    fn ask_all(&mut self, path: &Path, max_photo_bytes: u64, timeout_ms: u64) -> Outcome {
        self.request(frame::Action::Recognise, path, max_photo_bytes, timeout_ms)
    }

    fn request(
        &mut self,
        action: frame::Action,
        path: &Path,
        max_photo_bytes: u64,
        timeout_ms: u64,
    ) -> Outcome {
        let id = self.next_id;
        self.next_id += 1;
        let request = Request {
            id,
            path: path.into(),
            max_photo_bytes,
            max_pixels: 50_000_000,
            max_result_bytes: frame::MAX_RESULT_BYTES,
            timeout_ms,
            action,
            spare_slots: self.spare_slots,
            job: Default::default(),
            parameters: String::new(),
            task: Default::default(),
            row: String::new(),
        };
        frame::write(self.to.as_mut().expect("it is open"), &request).unwrap();
        match self.next() {
            ChildEvent::Message(FromChild::Reply(reply)) => {
                assert_eq!(reply.id, id);
                reply.outcome
            }
            ChildEvent::Message(other) => panic!("it said {other:?}"),
            ChildEvent::End => panic!("it ended while it held {}", path.display()),
        }
    }

    pub fn send_raw(&mut self, bytes: &[u8]) {
        self.to.as_mut().expect("it is open").write_all(bytes).unwrap();
    }

    /// Closes the process's stdin and returns its exit status.
    pub fn close(mut self) -> Option<i32> {
        self.to = None;
        while !matches!(self.next(), ChildEvent::End) {}
        self.process.wait().unwrap().code()
    }
}
