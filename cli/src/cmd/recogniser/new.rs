//! `rebound recogniser new`: writes a folder that can be pushed as it is.

use std::fs;
use std::path::Path;

use rebound_agent_protocol::manifest::{MANIFEST_FILE, Manifest};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use serde_json::json;

use crate::versions::SAMPLE;

const MANIFEST: &str = r#"format = 1
name = "NAME"
kind = "server"
# Programs and libraries from conda-forge, such as "ffmpeg".
# system = []

[server]
program = ["python", "serve.py"]
# Each new version must read this photo before it gets others. Replace it with one of yours.
sample = "sample.jpg"
# For other files than photos, name their endings: inputs = ["wav", "mp3"]
# For rows of a table without files: inputs = []
# If the model reads a row's columns, give it one to be tried with: sample_row = { text = "a cat" }
# How many photos one process gets at a time. Raise it with `serve(..., batch=True)`.
concurrency = 1

# What one process needs. Machines are bought and filled by this. Without `memory_mib`, `push` measures it.
[resources]
milli_cpu = 1000

[limits]
photo_timeout_ms = 30000
"#;

const PROGRAM: &str = r#"# /// script
# dependencies = ["pillow"]
# ///
from PIL import Image
from rebound_client import serve

# Load your model here. What it downloads at its first load becomes part of the version.


def recognise(photo):
    image = Image.open(photo.file)
    return {"name": photo.name, "width": image.width, "height": image.height}


serve(recognise)
"#;

/// Runs `rebound recogniser new`.
pub fn run(ctx: &mut Context, folder: &Path) -> Result<Exit, Failure> {
    let (name, shown) = (
        folder.file_name().unwrap_or_default().to_string_lossy(),
        folder.display(),
    );
    if folder
        .read_dir()
        .is_ok_and(|mut entries| entries.next().is_some())
    {
        return Err(Failure::usage(format!("{shown} is not empty; name a new folder")));
    }
    let manifest = MANIFEST.replace("NAME", &name);
    if Manifest::parse(folder, manifest.as_bytes()).is_err() {
        return Err(Failure::usage(format!(
            "{name:?} is no name for a recogniser; use 1 to 64 of a-z, 0-9 and '-'"
        )));
    }
    let files = [
        (MANIFEST_FILE, manifest.as_bytes()),
        ("serve.py", PROGRAM.as_bytes()),
        ("sample.jpg", SAMPLE),
    ];
    let write = |(file, content): &(&str, &[u8])| fs::write(folder.join(file), content);
    let written = fs::create_dir_all(folder).and_then(|()| files.iter().try_for_each(write));
    written.map_err(|error| Failure::failed(format!("cannot write {shown}: {error}")))?;
    ctx.out.one(
        &json!({"name": name, "folder": folder.to_string_lossy()}),
        |out, _| {
            out.line(&format!(
                "Wrote {shown}. Put your model into serve.py, then: rebound recogniser try {shown}"
            ))
        },
    )?;
    Ok(Exit::Ok)
}
