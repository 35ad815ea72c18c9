//! Says which files and URLs belong to which product. Reads names of files, but no picture. Start with [`find`].

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rebound_shelf::catalogue::Catalogue;
use rebound_shelf::import::pictures::{Named, Owners, is_picture, is_url};
use rebound_text::plain_name;
use reqwest::Url;
use walkdir::WalkDir;

use crate::Problem;

/// Longest name of a picture in a message, in characters.
const SHOWN_MAX: usize = 300;

/// Where a picture is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    File(PathBuf),
    Url(String),
    /// A file that came in a request, with the name that its sender gave it.
    Upload {
        name: String,
        bytes: Bytes,
    },
}

impl Source {
    /// Names the picture without a URL's query and password, which may be secret.
    pub(crate) fn problem(&self, sku: &str, problem: &str) -> Problem {
        let picture = match self {
            Source::File(path) => path.display().to_string(),
            Source::Upload { name, .. } => name.clone(),
            Source::Url(text) => rebound_text::photo_uri(text),
        };
        Problem {
            sku: sku.to_owned(),
            picture: picture.chars().take(SHOWN_MAX).collect(),
            problem: problem.to_owned(),
        }
    }
}

/// What [`find`] found.
#[derive(Debug, Default)]
pub struct FoundPictures {
    /// For each SKU that has any, its pictures; the best to show comes first.
    pub pictures: BTreeMap<String, Vec<Source>>,
    /// Pictures in the folders that belong to no product.
    pub unmatched: Vec<String>,
    pub problems: Vec<Problem>,
}

/// Finds the products' pictures in `folders`, and adds those that lists have `named`. The URLs of a product that has a
/// picture in a folder are left out.
pub fn find(catalogue: &Catalogue, named: &[Named], folders: &[PathBuf]) -> FoundPictures {
    let mut found = FoundPictures::default();
    let mut disk = Disk::default();
    let mut ranked = Vec::new();
    let mut unmatched = BTreeSet::new();
    let owners = Owners::of(catalogue);
    let is_shown = |name: &OsStr| !name.to_string_lossy().starts_with('.') && name != "__MACOSX";
    for folder in folders {
        let walk = WalkDir::new(folder).follow_links(true).into_iter();
        for entry in walk.filter_entry(|entry| entry.depth() == 0 || is_shown(entry.file_name())) {
            let entry = entry.map_err(|error| {
                let path = Source::File(error.path().unwrap_or(folder).to_owned());
                let why = error
                    .io_error()
                    .map_or("it is a link to a folder above it".into(), ToString::to_string);
                found
                    .problems
                    .push(path.problem("", &format!("cannot be read: {why}")));
            });
            let Ok(entry) = entry else { continue };
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy());
            if entry.file_type().is_dir() || !is_picture(&name) {
                continue;
            }
            let inside = path
                .parent()
                .filter(|_| entry.depth() > 1)
                .and_then(Path::file_name);
            let [inside, stem] =
                [inside, path.file_stem()].map(|name| name.unwrap_or_default().to_string_lossy());
            match owners.find(&inside, &stem) {
                Some((sku, rank)) => ranked.push((sku, rank, path.to_owned())),
                None => drop(unmatched.insert(path.to_owned())),
            }
            disk.by_name.entry(fold(&name)).or_default().push(path.to_owned());
        }
    }
    ranked.sort();
    let in_folder: BTreeSet<&str> = ranked.iter().map(|(sku, ..)| *sku).collect();
    let listed = named.iter().map(|one| (one.sku.as_str(), disk.source(one)));
    let listed = listed.filter(|(sku, source)| matches!(source, Source::File(_)) || !in_folder.contains(sku));
    let matched = ranked.into_iter().map(|(sku, _, path)| (sku, Source::File(path)));
    let mut seen = BTreeSet::new();
    for (sku, source) in matched.chain(listed) {
        if seen.insert((sku, identity(&source))) {
            found.pictures.entry(sku.to_owned()).or_default().push(source);
        }
    }
    let used: BTreeSet<Source> = seen.into_iter().map(|(_, source)| source).collect();
    unmatched.retain(|path| !used.contains(&identity(&Source::File(path.clone()))));
    found.unmatched = unmatched.iter().map(|path| path.display().to_string()).collect();
    found
}

/// Like [`find`], among uploaded files, given by their names with any folders. It never leads to a file of this machine or
/// to a URL: what a list names counts only if exactly one upload has that file name.
pub fn find_uploaded(
    catalogue: &Catalogue,
    named: &[Named],
    uploads: &BTreeMap<String, Bytes>,
) -> FoundPictures {
    let source = |name: &str| Source::Upload {
        name: name.to_owned(),
        bytes: uploads[name].clone(),
    };
    let owners = Owners::of(catalogue);
    let mut by_name: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut ranked = Vec::new();
    for name in uploads.keys() {
        let mut parts = name.rsplit(['/', '\\']);
        let (file, folder) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let stem = file.rsplit_once('.').map_or(file, |(stem, _)| stem);
        ranked.extend(
            owners
                .find(folder, stem)
                .map(|(sku, rank)| (sku, rank, name.as_str())),
        );
        by_name.entry(fold(file)).or_default().push(name);
    }
    ranked.sort();
    let mut chosen: Vec<(&str, &str)> = ranked.into_iter().map(|(sku, _, name)| (sku, name)).collect();
    let matched: BTreeSet<&str> = chosen.iter().map(|(sku, _)| *sku).collect();
    let mut found = FoundPictures::default();
    for one in named {
        let file = one.picture.rsplit(['/', '\\']).next().unwrap_or_default();
        match by_name.get(&fold(file)).map(Vec::as_slice) {
            Some(&[name]) => chosen.push((&one.sku, name)),
            _ if matched.contains(one.sku.as_str()) => {}
            _ => {
                let why = "is not among the uploaded files, or several have its name; servers load no URLs";
                found
                    .problems
                    .push(Source::Url(one.picture.clone()).problem(&one.sku, why));
            }
        }
    }
    let mut seen = BTreeSet::new();
    for (sku, name) in chosen.into_iter().filter(|pair| seen.insert(*pair)) {
        found
            .pictures
            .entry(sku.to_owned())
            .or_default()
            .push(source(name));
    }
    let used: BTreeSet<&str> = seen.into_iter().map(|(_, name)| name).collect();
    found.unmatched = uploads
        .keys()
        .filter(|name| !used.contains(name.as_str()))
        .cloned()
        .collect();
    found
}

/// The same for all paths to one file.
fn identity(source: &Source) -> Source {
    match source {
        Source::File(path) => Source::File(path.canonicalize().unwrap_or_else(|_| path.clone())),
        Source::Url(_) | Source::Upload { .. } => source.clone(),
    }
}

/// A file's name as Windows and macOS compare it.
fn fold(name: &str) -> String {
    plain_name(name).to_lowercase()
}

/// Finds files whose paths were written on another machine.
#[derive(Default)]
struct Disk {
    /// For each folder that was looked into, its entries by their folded names.
    listed: BTreeMap<PathBuf, BTreeMap<String, PathBuf>>,
    /// The files in the folders of pictures, by their folded names.
    by_name: BTreeMap<String, Vec<PathBuf>>,
}

impl Disk {
    /// The URL or file that a list means. A path that leads nowhere may mean the one file of that name in the folders.
    fn source(&mut self, named: &Named) -> Source {
        let file = Url::parse(&named.picture)
            .ok()
            .filter(|url| url.scheme() == "file");
        let text = match file.and_then(|url| url.to_file_path().ok()) {
            Some(path) => path.to_string_lossy().into_owned(),
            None if is_url(&named.picture) || named.picture.contains("://") => {
                return Source::Url(named.picture.clone());
            }
            None => named.picture.replace('\\', "/"),
        };
        let path = Path::new(&named.list)
            .parent()
            .unwrap_or(Path::new(""))
            .join(&text);
        let found = self.in_any_case(&path).or_else(|| {
            let all = self.by_name.get(&fold(text.rsplit('/').next()?))?;
            (all.len() == 1).then(|| all[0].clone())
        });
        Source::File(found.unwrap_or(path))
    }

    fn in_any_case(&mut self, path: &Path) -> Option<PathBuf> {
        if path.exists() {
            return Some(path.to_owned());
        }
        let mut found = PathBuf::from(".");
        for part in path {
            let next = found.join(part);
            found = if next.exists() {
                next
            } else {
                let entries = self.listed.entry(found).or_insert_with_key(|folder| {
                    let all = std::fs::read_dir(folder).into_iter().flatten().flatten();
                    all.map(|entry| (fold(&entry.file_name().to_string_lossy()), entry.path()))
                        .collect()
                });
                entries.get(&fold(&part.to_string_lossy()))?.clone()
            };
        }
        Some(found)
    }
}

#[cfg(test)]
mod tests {
    use rebound_shelf::import::{File, read};

    use super::*;

    /// Makes the files, imports the list as `lists/a.csv`, and returns the pictures by SKU and the unmatched ones.
    fn found(list: &str, files: &[&str], folders: &[&str]) -> (Vec<String>, Vec<String>) {
        let root = tempfile::tempdir().unwrap();
        for file in files
            .iter()
            .chain(&["lists/a.csv"])
            .map(|file| root.path().join(file))
        {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        let top = format!("{}/", root.path().display());
        let file = File {
            name: format!("{top}lists/a.csv"),
            bytes: list.replace("TOP/", &top).into(),
        };
        let import = read(&[file]).unwrap();
        let folders: Vec<PathBuf> = folders.iter().map(|folder| root.path().join(folder)).collect();
        let found = find(&import.lists, &import.pictures, &folders);
        assert_eq!(found.problems, []);
        let pictures = found.pictures.iter().flat_map(|(sku, sources)| {
            let names = sources.iter().map(|source| source.problem(sku, "").picture);
            names.map(move |name| format!("{sku} {name}"))
        });
        let short = |name: String| name.replace(&top, "");
        (
            pictures.map(short).collect(),
            found.unmatched.into_iter().map(short).collect(),
        )
    }

    #[test]
    fn paths_start_at_the_list_and_may_come_from_windows() {
        let list = "sku,name,picture\n1,A,..\\Bilder\\KÄSE.JPG\n2,B,b.png\n3,C,file://TOP/c%20d.png\n4,D,gone.png\n\
                    5,E,https://ada:secret@shop.example/e.png?key=secret\n";
        let (pictures, _) = found(list, &["bilder/Ka\u{308}se.jpg", "lists/b.png", "c d.png"], &[]);
        let wanted = [
            "1 lists/../bilder/Ka\u{308}se.jpg",
            "2 lists/b.png",
            "3 c d.png",
            "4 lists/gone.png",
            "5 https://shop.example/e.png",
        ];
        assert_eq!(pictures, wanted);
    }

    #[test]
    fn a_folder_wins_over_urls_and_has_the_files_that_a_list_names() {
        let list = "sku,name,picture\n1,A,http://shop.example/a.png;../p/1.png\n2,B,http://shop.example/b.png\n\
                    3,C,C:\\Bilder\\Quark.png\n";
        let files = [
            "p/1_2.png",
            "p/1.png",
            "p/z/1-front.png",
            "p/quark.png",
            "p/9.png",
            "p/notes.txt",
            "p/._2.png",
            "p/__MACOSX/2.png",
        ];
        let (pictures, unmatched) = found(list, &files, &["p"]);
        let wanted = [
            "1 p/1.png",
            "1 p/z/1-front.png",
            "1 p/1_2.png",
            "2 http://shop.example/b.png",
            "3 p/quark.png",
        ];
        assert_eq!(pictures, wanted);
        assert_eq!(unmatched, ["p/9.png"]);
    }

    #[test]
    fn lists_lead_only_to_uploaded_files() {
        let product = |sku: &str| rebound_shelf::catalogue::Product {
            sku: sku.into(),
            ..Default::default()
        };
        let catalogue = Catalogue {
            products: ["1001", "1002", "1003", "1004"].map(product).into(),
            ..Catalogue::default()
        };
        let named = [
            ("1002", r"C:\shots\Kefir.JPG"),
            ("1003", "Cargo.toml"),
            ("1004", "https://example.com/a.jpg?key=secret"),
        ];
        let named = named.map(|(sku, picture)| Named {
            sku: sku.into(),
            list: "products.csv".into(),
            picture: picture.into(),
        });
        let uploads = ["shots/1001.jpg", "kefir.jpg", "logo.png"].map(|name| (name.to_owned(), Bytes::new()));
        let found = find_uploaded(&catalogue, &named, &uploads.into());
        assert_eq!(found.pictures.keys().collect::<Vec<_>>(), ["1001", "1002"]);
        assert_eq!(found.unmatched, ["logo.png"]);
        let missing: Vec<&str> = found.problems.iter().map(|one| one.picture.as_str()).collect();
        assert_eq!(missing, ["Cargo.toml", "https://example.com/a.jpg"]);
    }
}
