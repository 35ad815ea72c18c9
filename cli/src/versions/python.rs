//! Gives a recogniser its interpreter, its locked packages and those of the system, so that workers install nothing.
//!
//! uv locks and installs. `root.py` then adds the interpreter and the libraries of this machine that they need.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use glob::{Pattern, glob};
use rebound_agent_protocol::manifest::{Arch, Manifest, Package, Target};
use rebound_agent_protocol::version::FOLDER;
use rebound_console::output::Out;

use super::cache::{self, Packed, Scratch};
use super::lock::{Lock, Torch};
use super::tree::Tree;
use super::{VersionError, conda};

const ROOT: &str = include_str!("root.py");
const SERVER: &str = include_str!("../../../clients/python/rebound_client/server.py");

/// The lock file in a recogniser's folder. It keeps the versions of packages from one push to the next.
const LOCK: &str = "pylock.toml";

/// The files that may name a folder's packages, in the order in which they count.
const LISTS: [&str; 2] = ["requirements.txt", "pyproject.toml"];

/// What scripts take for granted. A program that is not in Python gets these with its `system`.
const BASICS: [&str; 4] = ["bash", "coreutils", "grep", "sed"];

/// Packs the file system of a program in Python, or of one that names system packages. `None` for others.
pub fn pack(
    manifest: &Manifest,
    package: &mut Package,
    out: &mut Out,
) -> Result<Option<Packed>, VersionError> {
    let project = Project::of(manifest);
    if !project.is_python && manifest.system.is_empty() {
        return Ok(None);
    }
    if let (Some(script), Some(list)) = (
        &project.script,
        LISTS.iter().find(|list| project.folder.join(list).exists()),
    ) {
        out.note(&format!(
            "The header of {script} names its packages, so {list} does not count."
        ));
    }
    let scratch = Scratch::new()?;
    let root = Root(scratch.path.join("root"));
    let text = project.lock(&root)?;
    let lock = Lock::parse(&text, project.folder)?;
    let (system, wants_gpu) = (&manifest.system, manifest.resources.gpus > 0);
    let has_conda = !wants_gpu && !lock.torch_with_cuda().is_empty() && conda::is_installed();
    let choices = format!("{:?}", (system, wants_gpu, has_conda, project.is_python));
    let interpreter = fs::read_to_string(root.venv().join("pyvenv.cfg"))?;
    let inputs = [&text, &lock.local_stamp(), &choices, &interpreter, ROOT, SERVER].concat();
    let packed = Packed::get(&cache::key("python", inputs), |folder| {
        out.note("Packing Python and its packages. Later trials and pushes skip this until they change.");
        project.install(manifest, lock, &root, has_conda, out)?;
        Tree::of_root(&root.0)?.pack(Target::Root, folder)
    })?;

    let files = packed.files()?;
    let cuda = format!(
        "{}/opt/venv/lib/*/site-packages/nvidia",
        Pattern::escape(&files.to_string_lossy())
    );
    if !wants_gpu && glob(&cuda).is_ok_and(|mut found| found.next().is_some()) {
        out.note(&format!(
            "The version has gigabytes of CUDA, since PyTorch's index gave no build for processors. With micromamba it \
             would not: {}. To ask that index again, delete {}.",
            conda::HOW,
            packed.folder.display()
        ));
    }

    package.arch = Some(Arch::OURS);
    let mut set = |name: &str, value: String| package.env.insert(name.into(), value);
    if files.join(conda::PREFIX.trim_start_matches('/')).exists() {
        set("PATH", format!("/opt/venv/bin:{}/bin:/usr/bin", conda::PREFIX));
        set("LD_LIBRARY_PATH", format!("{}/lib", conda::PREFIX));
    } else {
        set("PATH", "/opt/venv/bin:/usr/bin".into());
    }
    // The project itself is not installed, so that an edit does not pack all packages again.
    if project.folder.join("pyproject.toml").exists() && project.folder.join("src").is_dir() {
        set("PYTHONPATH", format!("/{FOLDER}/src"));
    }
    Ok(Some(packed))
}

/// The folder that becomes a program's file system.
struct Root(PathBuf);

impl Root {
    fn venv(&self) -> PathBuf {
        self.0.join("opt/venv")
    }

    fn python(&self) -> PathBuf {
        self.venv().join("bin/python")
    }
}

/// A recogniser's folder, as uv sees it.
struct Project<'a> {
    folder: &'a Path,
    /// The program's script, if it names its packages itself as PEP 723 says.
    script: Option<String>,
    /// The wanted version of Python, such as `3.12` or `>=3.11`.
    python: Option<String>,
    is_python: bool,
}

impl<'a> Project<'a> {
    fn of(manifest: &'a Manifest) -> Self {
        let (folder, program) = (manifest.dir(), manifest.program());
        let version = program
            .first()
            .and_then(|word| word.to_str()?.strip_prefix("python"));
        let mut scripts = program
            .iter()
            .filter(|word| word.extension().is_some_and(|ending| ending == "py"));
        let stated = scripts.find_map(|script| {
            let metadata = metadata(&fs::read_to_string(folder.join(script)).ok()?)?;
            Some((script.to_str()?.to_owned(), metadata))
        });
        let has_list = LISTS.iter().chain([&LOCK]).any(|list| folder.join(list).exists());
        let required = stated
            .as_ref()
            .and_then(|(_, metadata)| metadata.get("requires-python")?.as_str());
        let python = version
            .filter(|version| version.contains('.'))
            .or(required)
            .map(str::to_owned);
        Project {
            is_python: manifest.has_program() && (version.is_some() || stated.is_some() || has_list),
            folder,
            script: stated.map(|(script, _)| script),
            python,
        }
    }

    /// Makes an empty virtual environment, brings the folder's [`LOCK`] up to date, and returns its text.
    fn lock(&self, root: &Root) -> Result<String, VersionError> {
        let (venv, python) = (&root.venv(), &root.python());
        let has = |name: &str| self.folder.join(name).exists();
        let wanted = self.python.iter().flat_map(|version| ["--python", version]);
        self.uv(
            &Vec::from_iter(["venv", "--relocatable"].into_iter().chain(wanted)),
            Some(venv),
        )?;
        let export = [
            "export",
            "--locked",
            "--no-header",
            "--no-editable",
            "--output-file",
            LOCK,
        ];
        match (&self.script, LISTS.into_iter().find(|list| has(list))) {
            (Some(script), _) if has(&format!("{script}.lock")) => {
                self.uv(&[&export[..], &["--script", script]].concat(), None)?;
            }
            (None, _) if has("uv.lock") => {
                self.uv(&[&export[..], &["--no-dev", "--no-emit-project"]].concat(), None)?
            }
            (script, list) => {
                if let Some(list) = script.as_deref().or(list) {
                    self.uv(
                        &[
                            "pip",
                            "compile",
                            list,
                            "--no-header",
                            "--output-file",
                            LOCK,
                            "--python",
                        ],
                        Some(python),
                    )?;
                }
            }
        }
        Ok(if has(LOCK) {
            fs::read_to_string(self.folder.join(LOCK))?
        } else {
            String::new()
        })
    }

    /// Installs all packages into a root that has an empty virtual environment, and completes it.
    fn install(
        &self,
        manifest: &Manifest,
        mut lock: Lock,
        root: &Root,
        has_conda: bool,
        out: &mut Out,
    ) -> Result<(), VersionError> {
        let (mut system, mut from_index) = (manifest.system.clone(), Vec::new());
        system.extend(BASICS.into_iter().filter(|_| !self.is_python).map(String::from));
        if manifest.resources.gpus == 0 {
            let torch = lock.torch_with_cuda();
            let pins = Vec::from_iter(
                torch
                    .iter()
                    .map(|part| format!("{}=={}", part.on_pypi, part.version)),
            );
            let mut note = |source: &str| {
                out.note(&format!(
                    "The manifest asks for no GPU, so PyTorch comes {source}."
                ))
            };
            if torch.is_empty() {
                lock.remove_cuda();
            } else if self
                .install_torch(root, &pins)
                .arg("--dry-run")
                .output()?
                .status
                .success()
            {
                note("without CUDA, from its own index");
                lock.remove_cuda();
                from_index = pins;
            } else if has_conda {
                note("without CUDA, from conda-forge. Its version there may be older than the locked one");
                lock.remove_cuda();
                system.extend(torch.iter().map(
                    |Torch {
                         on_conda, version, ..
                     }| format!("{on_conda}<={version}=cpu*"),
                ));
            }
        }
        if !system.is_empty() {
            let asked = ["-c", "import sysconfig; print(sysconfig.get_python_version())"];
            let version = super::run(Command::new(root.python()).args(asked), "")?;
            // Its libraries need its own interpreter.
            let interpreter = conda::install(&root.0, version.trim(), &system)?;
            fs::remove_dir_all(root.venv())?;
            self.uv(
                &[
                    "venv",
                    "--relocatable",
                    "--python",
                    &interpreter.to_string_lossy(),
                ],
                Some(&root.venv()),
            )?;
        }
        if !lock.is_empty() {
            let file = root.0.with_file_name(LOCK);
            fs::write(&file, lock.to_toml())?;
            let file = file.to_string_lossy();
            // uv would take a local package from its cache until `pyproject.toml` changes.
            let anew = lock.local().flat_map(|name| ["--reinstall-package", name]);
            let sync = ["pip", "sync", &file].into_iter().chain(anew).chain(["--python"]);
            self.uv(&Vec::from_iter(sync), Some(&root.python()))?;
        }
        if !from_index.is_empty() {
            super::run(&mut self.install_torch(root, &from_index), "")?;
        }
        let mut complete = Command::new(root.python());
        complete.args(["-I", "-B", "-c", ROOT]).arg(&root.0).arg(SERVER);
        super::run(complete.arg(std::env::current_exe()?).args(&manifest.system), "").map(drop)
    }

    /// The command that installs these parts of PyTorch in their builds for processors.
    fn install_torch(&self, root: &Root, pins: &[String]) -> Command {
        let mut uv = Command::new("uv");
        uv.current_dir(self.folder).args([
            "pip",
            "install",
            "--no-deps",
            "--torch-backend",
            "cpu",
            "--python",
        ]);
        uv.arg(root.python()).args(pins);
        uv
    }

    fn uv(&self, arguments: &[&str], last: Option<&Path>) -> Result<(), VersionError> {
        let mut uv = Command::new("uv");
        uv.current_dir(self.folder).args(arguments).args(last);
        super::run(
            &mut uv,
            "a Python recogniser needs it, and `pip install uv` installs it",
        )
        .map(drop)
    }
}

/// The block `# /// script` of a script. It is empty if it is no TOML, and uv then says what is wrong.
fn metadata(script: &str) -> Option<toml::Table> {
    let mut lines = script
        .lines()
        .skip_while(|line| line.trim_end() != "# /// script");
    lines.next()?;
    let block = lines.take_while(|line| line.trim_end() != "# ///");
    let text = String::from_iter(block.flat_map(|line| [line.trim_start_matches('#'), "\n"]));
    Some(text.parse().unwrap_or_default())
}
