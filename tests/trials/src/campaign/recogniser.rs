//! A recogniser that runs a shell command.

use std::path::Path;

use rebound_client::file_uri;
use rebound_console::exit::Failure;
use rebound_dev::local::Layout;

use crate::bench::load::Photos;

/// Gives the agents a recogniser with this name, which runs the shell command `line` for each photo and answers `null`.
/// Returns a dummy photo for all tasks to use. `line` goes into a quoted TOML string without being escaped.
pub fn shell(layout: &mut Layout, dir: &Path, name: &str, line: &str) -> Result<Photos, Failure> {
    let failed = |error: std::io::Error| Failure::failed(format!("{}: {error}", dir.display()));
    let all = dir.join("recognisers");
    let folder = all.join(name);
    std::fs::create_dir_all(&folder).map_err(failed)?;
    let manifest = format!(
        "format = 1\nname = \"{name}\"\nkind = \"command\"\n\n[command]\nprogram = [\"/bin/sh\", \"-c\", \"{line}; echo null\"]\n"
    );
    std::fs::write(folder.join("manifest.toml"), manifest).map_err(failed)?;
    let photo = dir.join("photo.jpg");
    std::fs::write(&photo, b"no program looks at it").map_err(failed)?;
    layout.recogniser = Some((all, name.to_owned()));
    Ok(Photos::Same(file_uri(&photo)))
}
