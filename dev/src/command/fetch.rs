//! Downloads recognisers by name on first use. This is needed after `cargo install`, which installs only the programs.
//! Rebound's packages already contain the recognisers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rebound_console::exit::Failure;
use rebound_console::sibling;

/// The script that fetches ONNX Runtime and models through the machine's own Python, and checks their digests.
const SETUP: &str = include_str!("../../../deploy/setup.sh");
/// The recognisers that can be fetched, with the files that the project has of them: the manifests, which have the
/// digests of all models, and the models that the project trains itself. The script fetches the others.
const KNOWN: [(&str, &str, &[u8]); 4] = [
    (
        "shelf",
        "manifest.toml",
        include_bytes!("../../../agent/recognisers/shelf/manifest.toml"),
    ),
    (
        "shelf",
        "finder.onnx",
        include_bytes!("../../../agent/recognisers/shelf/finder.onnx"),
    ),
    (
        "shelf",
        "describer.onnx",
        include_bytes!("../../../agent/recognisers/shelf/describer.onnx"),
    ),
    (
        "shelf-text",
        "manifest.toml",
        include_bytes!("../../../agent/recognisers/shelf-text/manifest.toml"),
    ),
];

/// Fetches the recogniser `name` and ONNX Runtime, unless both are there already. Returns the folder with all fetched
/// recognisers; none if no recogniser of this name can be fetched.
pub fn fetch(name: &str, note: &mut dyn FnMut(&str)) -> Result<Option<PathBuf>, Failure> {
    let is_manifest = |(known, file, _): &&(&str, &str, &[u8])| (*known, *file) == (name, "manifest.toml");
    let Some((_, _, manifest)) = KNOWN.iter().find(is_manifest) else {
        return Ok(None);
    };
    let cache = cache()?;
    let folder = cache.join("recognisers");
    let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", folder.display()));
    fs::create_dir_all(&folder).map_err(failed)?;
    let kept = folder.join(name);
    let is_same = fs::read(kept.join("manifest.toml")).is_ok_and(|kept| kept == *manifest);
    let has_runtime = cache.join("onnxruntime/libonnxruntime.so").exists();
    if is_same && is_whole(&kept) && has_runtime {
        return Ok(Some(folder));
    }
    note(&format!(
        "Fetching the recogniser {name} and ONNX Runtime into {} (40 MB, once)",
        cache.display()
    ));
    // The setup script writes into the project tree that contains it. So run a copy of it in a temporary folder that is
    // laid out like the project.
    let place = tempfile::tempdir_in(&cache).map_err(failed)?;
    let (script, models) = (
        place.path().join("deploy/setup.sh"),
        place.path().join("agent/recognisers").join(name),
    );
    fs::create_dir_all(place.path().join("deploy")).map_err(failed)?;
    fs::write(&script, SETUP).map_err(failed)?;
    for (recogniser, file, bytes) in KNOWN {
        let folder = models.with_file_name(recogniser);
        fs::create_dir_all(&folder).map_err(failed)?;
        fs::write(folder.join(file), bytes).map_err(failed)?;
    }
    for part in ["runtime", "models"] {
        run(&script, part)?;
    }
    // Remove any outdated or damaged copy of the recogniser. Then move the new copy into place atomically, so that no
    // other process sees it incomplete. If another process installed a complete copy first, use that.
    let _ = fs::remove_dir_all(&kept);
    match fs::rename(&models, &kept) {
        Err(error) if !is_whole(&kept) => Err(failed(error)),
        _ => Ok(Some(folder)),
    }
}

/// The recogniser that the agent makes of `shelf` and a model from its hub.
pub const LARGE: &str = "shelf-large";

/// Makes [`LARGE`] in the folder of recognisers that has `shelf`, and returns that folder. If this user may not write there,
/// it makes both in the cache.
pub fn large(mut folder: PathBuf) -> Result<PathBuf, Failure> {
    if tempfile::tempfile_in(&folder).is_err() {
        let own = cache()?.join("large");
        let copy = || {
            fs::create_dir_all(own.join("shelf"))?;
            fs::read_dir(folder.join("shelf"))?.try_for_each(|entry| {
                let entry = entry?;
                fs::copy(entry.path(), own.join("shelf").join(entry.file_name())).map(drop)
            })
        };
        copy().map_err(|error| Failure::failed(format!("{}: {error}", own.display())))?;
        folder = own;
    }
    let mut agent = Command::new(sibling::program("rebound-agent")?);
    match agent
        .args(["fetch", LARGE, "--recognisers"])
        .arg(&folder)
        // This command's own answer goes to stdout.
        .stdout(std::io::stderr())
        .status()
    {
        Ok(ended) if ended.success() => Ok(folder),
        Ok(_) => Err(Failure::failed(format!("`rebound-agent fetch {LARGE}` failed"))),
        Err(error) => Err(Failure::failed(format!("cannot run rebound-agent: {error}"))),
    }
}

/// Whether a recogniser's folder has its manifest and all files that the manifest names. In a clone of the project,
/// `shelf` and `shelf-text` lack the models that read words until `make models` has run.
pub fn is_whole(recogniser: &Path) -> bool {
    let manifest = fs::read_to_string(recogniser.join("manifest.toml"));
    let manifest = manifest.ok().and_then(|text| text.parse::<toml::Table>().ok());
    let files = |manifest: &toml::Table| -> Option<Vec<PathBuf>> {
        let files = manifest.get("files")?.as_array()?.iter();
        let names = files.filter_map(|file| file.get("name")?.as_str());
        Some(names.map(|name| recogniser.join(name)).collect())
    };
    manifest.is_some_and(|manifest| {
        files(&manifest)
            .unwrap_or_default()
            .iter()
            .all(|file| file.exists())
    })
}

fn run(script: &Path, part: &str) -> Result<(), Failure> {
    let mut command = Command::new("bash");
    // Discard the script's stdout: `rebound` reserves stdout for its own output. The script's messages for people go to
    // stderr.
    command.arg(script).arg(part).stdout(Stdio::null());
    let ended = command
        .status()
        .map_err(|error| Failure::failed(format!("cannot run bash: {error}")))?;
    if ended.success() {
        Ok(())
    } else {
        Err(Failure::failed(
            "the recogniser could not be fetched: that needs the network and the system package python3-venv. The package \
             of Rebound has it in /opt/rebound/recognisers, and a clone in agent/recognisers after `make models`. Name \
             such a folder with --recognisers",
        ))
    }
}

/// The folder for fetched files. Agents look for ONNX Runtime there, too.
pub fn cache() -> Result<PathBuf, Failure> {
    let named = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let cache = named("XDG_CACHE_HOME").or_else(|| Some(named("HOME")?.join(".cache")));
    let none = || Failure::failed("no folder for fetched recognisers: set HOME or XDG_CACHE_HOME");
    Ok(cache.ok_or_else(none)?.join("rebound"))
}
