//! Packs files of this machine into layers. Start with [`Tree`].
//!
//! An archive has no owners and no times, and its entries are sorted. So equal files give equal layers.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rebound_agent_protocol::layer::MAX_ENTRIES;
use rebound_agent_protocol::manifest::{Arch, Target};
use tar::{EntryType, Header};
use walkdir::WalkDir;

use super::VersionError;
use super::cache::{self, Packed};
use super::parts::{self, Stored};

/// A file or a Python package of at least this many bytes gets a layer of its own.
const OWN_LAYER_BYTES: u64 = 8 << 20;

/// The time of all files: the start of 2000. Zip files and some programs cannot handle 1970.
const MODIFIED: u64 = 946_684_800;

#[derive(Debug)]
enum Entry {
    Folder,
    File {
        source: PathBuf,
        bytes: u64,
        is_program: bool,
        /// It changes whenever the content does.
        #[expect(dead_code, reason = "the key in the cache is made of the debug text")]
        stamp: [i64; 3],
    },
    Link(PathBuf),
    Given(&'static [u8]),
}

/// Files, by their paths in a version.
#[derive(Default)]
pub struct Tree(BTreeMap<PathBuf, Entry>);

impl Tree {
    /// A folder that becomes a part of a program's file system. Links stay links.
    pub fn of_root(root: &Path) -> Result<Tree, VersionError> {
        let mut tree = Tree::default();
        for entry in WalkDir::new(root).min_depth(1) {
            let entry = entry.map_err(io::Error::from)?;
            tree.insert(root, entry.path(), &entry.path().symlink_metadata()?)?;
        }
        Ok(tree)
    }

    /// Adds what lies at `source`, under `root`.
    pub fn insert(&mut self, root: &Path, source: &Path, meta: &Metadata) -> Result<(), VersionError> {
        let entry = match () {
            _ if self.0.len() as u64 >= MAX_ENTRIES => {
                return Err(VersionError::Input(format!(
                    "{} has more than {MAX_ENTRIES} files",
                    root.display()
                )));
            }
            _ if meta.is_dir() => Entry::Folder,
            _ if meta.is_symlink() => Entry::Link(source.read_link()?),
            _ if meta.is_file() => Entry::File {
                source: source.to_owned(),
                bytes: meta.len(),
                is_program: meta.mode() & 0o111 != 0,
                stamp: [meta.ino() as i64, meta.ctime(), meta.ctime_nsec()],
            },
            _ => return Ok(()),
        };
        self.0
            .insert(source.strip_prefix(root).unwrap_or(source).to_owned(), entry);
        Ok(())
    }

    pub fn add(&mut self, name: &str, content: &'static [u8]) {
        self.0.insert(name.into(), Entry::Given(content));
    }

    pub fn has(&self, path: &Path) -> bool {
        self.0.contains_key(path)
    }

    /// Keeps the paths that `is_wanted` likes. It also gets the length of a file, and `None` for a folder or a link.
    pub fn retain(&mut self, mut is_wanted: impl FnMut(&Path, Option<u64>) -> bool) {
        self.0.retain(|path, entry| {
            is_wanted(path, matches!(entry, Entry::File { .. }).then(|| entry.bytes()))
        });
    }

    /// The length of all files together.
    pub fn bytes(&self) -> u64 {
        self.0.values().map(Entry::bytes).sum()
    }

    /// The files that get layers of their own, with their lengths.
    pub fn large_files(&self) -> impl Iterator<Item = (PathBuf, u64)> {
        let files = self.0.iter().map(|(path, entry)| (path.clone(), entry.bytes()));
        files.filter(|(_, bytes)| *bytes >= OWN_LAYER_BYTES)
    }

    /// The processors for which its programs and libraries were built, if that is one kind.
    pub fn arch(&self) -> Option<Arch> {
        let of = |entry: &Entry| {
            let Entry::File { source, .. } = entry else {
                return None;
            };
            let mut head = [0; 20];
            File::open(source)
                .and_then(|mut file| file.read_exact(&mut head))
                .ok()?;
            match head {
                [0x7f, b'E', b'L', b'F', .., 62, 0] => Some(Arch::X86),
                [0x7f, b'E', b'L', b'F', .., 183, 0] => Some(Arch::Arm),
                _ => None,
            }
        };
        let mut found = self.0.values().filter_map(of);
        found.next().filter(|first| found.all(|other| other == *first))
    }

    /// Writes the parts of all layers into one folder.
    pub fn pack(self, target: Target, folder: &Path) -> Result<Vec<Stored>, VersionError> {
        let write = |entries: Vec<_>| parts::write(folder, target, |to| archive(&entries, to));
        self.layers(target).into_iter().map(write).collect()
    }

    /// Gives each layer its own entry in the cache. So a changed script does not pack the weights again.
    pub fn pack_each(self, target: Target) -> Result<Vec<Packed>, VersionError> {
        let pack = |entries: Vec<_>| {
            let write = |folder: &Path| Ok(vec![parts::write(folder, target, |to| archive(&entries, to))?]);
            Packed::get(&cache::key("files", format!("{entries:?}")), write)
        };
        self.layers(target).into_iter().map(pack).collect()
    }

    /// One layer for each large unit, and one for the rest. No two have the same file.
    fn layers(self, target: Target) -> Vec<Vec<(PathBuf, Entry)>> {
        let mut sizes = BTreeMap::<PathBuf, u64>::new();
        for (path, entry) in &self.0 {
            *sizes.entry(unit(target, path)).or_default() += entry.bytes();
        }
        let mut layers = BTreeMap::<_, Vec<_>>::new();
        for (path, entry) in self.0 {
            let large = Some(unit(target, &path)).filter(|unit| sizes[unit] >= OWN_LAYER_BYTES);
            layers.entry(large).or_default().push((path, entry));
        }
        let mut layers = Vec::from_iter(layers.into_values());
        // Workers unpack a few layers at a time, so the longest should begin first.
        layers.sort_by_cached_key(|entries| {
            std::cmp::Reverse(entries.iter().map(|(_, entry)| entry.bytes()).sum::<u64>())
        });
        layers
    }
}

/// What changes together with a file. In a root that is a Python package, a library of conda-forge, the interpreter, or
/// the other libraries. Elsewhere it is the file alone.
fn unit(target: Target, path: &Path) -> PathBuf {
    let depth = match path.iter().position(|name| name == "site-packages") {
        _ if target != Target::Root => usize::MAX,
        Some(at) => at + 2,
        None if path.starts_with("opt/conda") => 4,
        None => 2,
    };
    path.iter().take(depth).collect()
}

fn archive(entries: &[(PathBuf, Entry)], to: &mut dyn Write) -> Result<(), VersionError> {
    let mut archive = tar::Builder::new(to);
    for (path, entry) in entries {
        let packed = entry.append(path, &mut archive);
        packed.map_err(|error| VersionError::Failed(format!("cannot pack {}: {error}", path.display())))?;
    }
    Ok(archive.finish()?)
}

impl Entry {
    fn bytes(&self) -> u64 {
        match self {
            Entry::File { bytes, .. } => *bytes,
            Entry::Given(content) => content.len() as u64,
            Entry::Folder | Entry::Link(_) => 0,
        }
    }

    fn append(&self, path: &Path, archive: &mut tar::Builder<impl Write>) -> io::Result<()> {
        let mut header = Header::new_gnu();
        header.set_size(self.bytes());
        header.set_mtime(MODIFIED);
        header.set_mode(
            if matches!(self, Entry::Folder | Entry::File { is_program: true, .. }) {
                0o755
            } else {
                0o644
            },
        );
        match self {
            Entry::Folder => {
                header.set_entry_type(EntryType::Directory);
                archive.append_data(&mut header, path, io::empty())
            }
            Entry::Link(target) => {
                header.set_entry_type(EntryType::Symlink);
                archive.append_link(&mut header, path, target)
            }
            Entry::Given(content) => archive.append_data(&mut header, path, *content),
            Entry::File { source, bytes, .. } => {
                let mut file = io::BufReader::with_capacity(1 << 18, File::open(source)?).take(*bytes);
                archive.append_data(&mut header, path, &mut file)?;
                if file.limit() > 0 || source.metadata()?.len() != *bytes {
                    return Err(io::Error::other("it has changed meanwhile"));
                }
                Ok(())
            }
        }
    }
}
