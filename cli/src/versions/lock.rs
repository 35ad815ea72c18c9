//! The locked packages of a Python recogniser, as they are installed into its version. Start with [`Lock::parse`].

use std::fmt::Write as _;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::{VersionError, folder};

/// The packages that must be built together, each with its name at conda-forge.
const TORCH: [(&str, &str); 3] = [
    ("torch", "pytorch"),
    ("torchvision", "torchvision"),
    ("torchaudio", "torchaudio"),
];

/// How the names of the packages begin that only a GPU needs. `nvidia-ml-py` is small, and programs import it.
const CUDA: [&str; 4] = ["nvidia-cu", "nvidia-nccl", "nvidia-nv", "cuda-"];

/// The content of a `pylock.toml`.
#[derive(Clone)]
pub struct Lock {
    rest: Table,
    packages: Vec<Table>,
    /// The packages that are files or folders of this machine.
    local: Vec<(String, PathBuf)>,
}

/// A part of PyTorch in its locked version.
pub struct Torch {
    pub on_pypi: &'static str,
    pub on_conda: &'static str,
    pub version: String,
}

fn text<'a>(package: &'a Table, field: &str) -> &'a str {
    package.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn is_cuda(package: &Table) -> bool {
    let name = text(package, "name");
    name == "triton" || CUDA.iter().any(|start| name.starts_with(start))
}

impl Lock {
    /// Reads the lock of this folder. Its local packages become copies, since workers lack the originals.
    pub fn parse(lock: &str, folder: &Path) -> Result<Lock, VersionError> {
        let unreadable =
            |error: toml::de::Error| VersionError::Input(format!("pylock.toml cannot be read: {error}"));
        let mut rest: Table = lock.parse().map_err(unreadable)?;
        // `Value::try_into` would turn dates into texts.
        let listed = rest.remove("packages");
        let listed = listed.iter().filter_map(Value::as_array).flatten();
        let mut packages = Vec::from_iter(listed.filter_map(Value::as_table).cloned());
        let mut local = Vec::new();
        for package in &mut packages {
            let name = text(package, "name").to_owned();
            let sources = package.iter_mut().flat_map(|(_, source)| match source {
                Value::Array(sources) => &mut sources[..],
                source => std::slice::from_mut(source),
            });
            for source in sources.filter_map(Value::as_table_mut) {
                source.remove("editable");
                if let Some(Value::String(path)) = source.get_mut("path") {
                    let missing =
                        |error| VersionError::Input(format!("the package {name} in {path}: {error}"));
                    let whole = folder.join(&*path).canonicalize().map_err(missing)?;
                    *path = whole.to_string_lossy().into_owned();
                    local.push((name.clone(), whole));
                }
            }
        }
        Ok(Lock {
            rest,
            packages,
            local,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.packages.is_empty()
    }

    /// The names of the local packages.
    pub fn local(&self) -> impl Iterator<Item = &str> {
        self.local.iter().map(|(name, _)| name.as_str())
    }

    /// A text that changes with each file of a local package. The lock has no digests of those.
    pub fn local_stamp(&self) -> String {
        // Building a package writes these.
        let is_built = |path: &Path| {
            path.iter()
                .any(|name| name == "build" || name.to_string_lossy().ends_with(".egg-info"))
        };
        let mut stamp = String::new();
        for (_, package) in &self.local {
            for file in folder::walk(package)
                .sort_by_file_path(Path::cmp)
                .build()
                .flatten()
            {
                let path = file.path().strip_prefix(package).unwrap_or(file.path());
                if let Some(meta) = file
                    .path()
                    .metadata()
                    .ok()
                    .filter(|meta| meta.is_file() && !is_built(path))
                {
                    let _ = writeln!(
                        stamp,
                        "{path:?} {} {} {}",
                        meta.len(),
                        meta.mtime(),
                        meta.mtime_nsec()
                    );
                }
            }
        }
        stamp
    }

    /// The parts of PyTorch, if that brings CUDA.
    pub fn torch_with_cuda(&self) -> Vec<Torch> {
        let find = |(on_pypi, on_conda)| {
            let package = self
                .packages
                .iter()
                .find(|package| text(package, "name") == on_pypi)?;
            // `+cu128` and the like name the build.
            let version = text(package, "version").split('+').next()?.to_owned();
            Some(Torch {
                on_pypi,
                on_conda,
                version,
            })
        };
        let has_cuda = self.packages.iter().any(is_cuda);
        TORCH.into_iter().filter(|_| has_cuda).filter_map(find).collect()
    }

    /// Leaves out what only a GPU needs, and the PyTorch that needs it.
    pub fn remove_cuda(&mut self) {
        let torch = self.torch_with_cuda();
        let is_torch = |package: &Table| torch.iter().any(|part| part.on_pypi == text(package, "name"));
        self.packages
            .retain(|package| !is_cuda(package) && !is_torch(package));
        // Entries for other platforms may name the removed ones.
        self.packages
            .iter_mut()
            .for_each(|package| drop(package.remove("dependencies")));
    }

    pub fn to_toml(&self) -> String {
        let mut all = self.rest.clone();
        all.insert("packages".into(), self.packages.clone().into());
        all.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(packages: &str) -> Lock {
        let entry = |package: &str| {
            let (name, version) = package.split_once('=').unwrap_or((package, "1"));
            format!("[[packages]]\nname = \"{name}\"\nversion = \"{version}\"\n")
        };
        Lock::parse(&String::from_iter(packages.split(' ').map(entry)), Path::new(".")).unwrap()
    }

    #[test]
    fn without_a_gpu_cuda_goes_and_so_does_the_pytorch_that_needs_it() {
        let left = |packages| {
            let mut lock = lock(packages);
            let torch = lock
                .torch_with_cuda()
                .into_iter()
                .map(|part| format!("{}={}", part.on_conda, part.version));
            let torch = Vec::from_iter(torch).join(" ");
            lock.remove_cuda();
            format!(
                "{torch}; {}",
                Vec::from_iter(lock.packages.iter().map(|package| text(package, "name"))).join(" ")
            )
        };
        assert_eq!(
            left(
                "cuda-toolkit nvidia-cublas nvidia-cudnn-cu12 nvidia-ml-py timm torch=2.8.0+cu128 torchvision=0.23 triton"
            ),
            "pytorch=2.8.0 torchvision=0.23; nvidia-ml-py timm"
        );
        assert_eq!(left("timm torch=2.8.0+cpu"), "; timm torch");
        assert_eq!(left("nvidia-nccl-cu12 xgboost"), "; xgboost");
    }
}
