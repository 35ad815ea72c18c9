//! Which files of a recogniser's folder belong to its version. Start with [`read`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;
use indicatif::HumanBytes;
use rebound_agent_protocol::manifest::{MANIFEST_FILE, Manifest};
use rebound_console::output::Out;
use walkdir::WalkDir;

use super::VersionError;
use super::tree::Tree;

/// Like `.gitignore`, and stronger. So it can also bring back what git ignores.
const IGNORE_FILE: &str = ".reboundignore";

/// What is left out is named from this size on, in bytes. Weights are often ignored, and then missed.
const NAMED_FROM_BYTES: u64 = 1 << 20;

/// How many files are named at most, and how many of an ignored folder are counted.
const NAMED_MAX: usize = 5;
const COUNTED_MAX: usize = 10_000;

/// Walks a folder without hidden files, what Python leaves there, and what is ignored.
pub fn walk(folder: &Path) -> WalkBuilder {
    // The files of folders above count only within a repository.
    let is_in_repository = folder.ancestors().any(|above| above.join(".git").exists());
    let mut walk = WalkBuilder::new(folder);
    walk.standard_filters(false)
        .git_ignore(true)
        .parents(is_in_repository)
        .require_git(is_in_repository)
        .add_custom_ignore_filename(IGNORE_FILE)
        .filter_entry(|entry| !is_never_wanted(entry.path()));
    walk
}

fn is_never_wanted(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with('.') || name == "__pycache__" || path.join("pyvenv.cfg").exists()
}

/// The files of a recogniser's folder. A link becomes a copy.
pub fn read(manifest: &Manifest) -> Result<Tree, VersionError> {
    let (folder, mut tree) = (manifest.dir().canonicalize()?, Tree::default());
    let listed = Vec::from_iter(manifest.files.iter().map(|file| folder.join(&file.name)));
    let mut insert = |path: &Path| {
        // A link could hand any file of this user to the cluster. The manifest's sha256 shows that this is meant.
        if path.is_symlink()
            && !listed.iter().any(|file| file == path)
            && !path.canonicalize()?.starts_with(&folder)
        {
            return Err(VersionError::Input(format!(
                "the link {} leads outside of the folder; put a copy there",
                path.display()
            )));
        }
        tree.insert(&folder, path, &path.metadata()?)
    };
    for entry in walk(&folder).follow_links(true).build().skip(1) {
        insert(
            entry
                .map_err(|error| VersionError::Input(error.to_string()))?
                .path(),
        )?;
    }
    // What the manifest names is wanted, whatever git thinks. Repositories often ignore *.jpg and *.onnx.
    let sample = manifest.self_test_photo();
    let sample = sample.and_then(|sample| Some(folder.join(sample.strip_prefix(manifest.dir()).ok()?)));
    listed.iter().chain(&sample).try_for_each(|file| insert(file))?;
    // The worker writes it. So a changed setting sends no layer again.
    tree.retain(|path, _| path != Path::new(MANIFEST_FILE));
    super::check_size(tree.bytes())?;
    Ok(tree)
}

/// Names the largest files that the version has, and the largest that it lacks. A mistake shows among them.
pub fn describe(manifest: &Manifest, tree: &Tree, out: &mut Out) -> Result<(), VersionError> {
    for (path, bytes) in largest(tree.large_files()) {
        out.note(&format!(
            "The version has {}, of {}.",
            path.display(),
            HumanBytes(bytes)
        ));
    }
    let (folder, mut ignored) = (manifest.dir().canonicalize()?, BTreeMap::new());
    let mut entries = WalkDir::new(&folder).min_depth(1).into_iter();
    while let Some(entry) = entries.next() {
        let Ok(entry) = entry else { continue };
        let path = entry.path().strip_prefix(&folder).unwrap_or(entry.path());
        if tree.has(path) {
            continue;
        }
        if entry.file_type().is_dir() {
            entries.skip_current_dir();
        }
        if !is_never_wanted(entry.path()) {
            let files = WalkDir::new(entry.path()).into_iter().flatten().take(COUNTED_MAX);
            let sizes = files
                .filter(|file| !file.file_type().is_dir())
                .filter_map(|file| file.path().metadata().ok());
            ignored.insert(path.to_owned(), sizes.map(|meta| meta.len()).sum::<u64>());
        }
    }
    for (path, bytes) in largest(
        ignored
            .into_iter()
            .filter(|(_, bytes)| *bytes >= NAMED_FROM_BYTES),
    ) {
        let (path, size) = (path.display(), HumanBytes(bytes));
        out.note(&format!(
            "The version lacks {path}, of {size}, which is ignored. If it is needed, write the line !{path} into {IGNORE_FILE}."
        ));
    }
    Ok(())
}

fn largest(files: impl Iterator<Item = (PathBuf, u64)>) -> Vec<(PathBuf, u64)> {
    let mut files = Vec::from_iter(files);
    files.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    files.truncate(NAMED_MAX);
    files
}
