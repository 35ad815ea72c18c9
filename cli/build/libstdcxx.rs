//! Lets a program with RocksDB run on the libstdc++ of GCC 11, as on Amazon Linux 2023, wherever it was built.
//!
//! RocksDB needs one symbol that GCC 12 gave a new version: `std::condition_variable::wait`. So this links that one
//! object of the static library. The whole library would need a newer glibc, for `arc4random`.
//! `deploy/check-symbols.sh` checks the result.

use std::env::{var, var_os};
use std::path::PathBuf;
use std::process::Command;

const OBJECT: &str = "condition_variable.o";

pub fn main() {
    for name in ["CXX", "ROCKSDB_LIB_DIR", "ROCKSDB_STATIC"] {
        println!("cargo::rerun-if-env-changed={name}");
    }
    // A shared RocksDB finds its own libstdc++, which may be newer. The object would load the system's first.
    if var_os("ROCKSDB_LIB_DIR").is_some() && var_os("ROCKSDB_STATIC").is_none() {
        return;
    }
    let is_native_gnu =
        var("TARGET").is_ok_and(|target| target.ends_with("linux-gnu") && var("HOST") == Ok(target));
    if is_native_gnu && let Some(object) = extract() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

/// Copies the object out of the compiler's static library. `None` if the system has no such library.
fn extract() -> Option<PathBuf> {
    let out = PathBuf::from(var_os("OUT_DIR")?);
    let compiler = var_os("CXX").unwrap_or_else(|| "c++".into());
    let library = Command::new(compiler)
        .arg("-print-file-name=libstdc++.a")
        .output()
        .ok()?;
    let library = String::from_utf8(library.stdout).ok()?;
    let mut unpack = Command::new("ar");
    unpack
        .args(["x", library.trim(), OBJECT])
        .current_dir(&out)
        .output()
        .ok()?;
    Some(out.join(OBJECT)).filter(|object| object.is_file())
}
