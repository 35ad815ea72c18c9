//! Errors of the data directory.

use std::path::{Path, PathBuf};

use rebound_core::state::NEWER;

/// Why a data directory cannot be used, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The data directory is missing or has no database.
    #[error("data_dir {}: is empty or missing; start with --init to begin a cluster, with --join to join one, or correct the path", .0.display())]
    Empty(PathBuf),
    /// The data directory should be empty, but is not.
    #[error("data_dir {}: is not empty, and existing data is never overwritten; name an empty one, or move this one away. To go on with its data, start the server without --init", .0.display())]
    NotEmpty(PathBuf),
    /// The data directory belongs to another cluster.
    #[error("data_dir {}: belongs to cluster {found}, not to one named {expected}; name this cluster's own directory", dir.display())]
    OtherCluster {
        dir: PathBuf,
        found: String,
        expected: String,
    },
    /// The data directory belongs to another server.
    #[error("data_dir {}: belongs to server {found}, not {expected}; each server has its own directory", dir.display())]
    OtherServer { dir: PathBuf, found: u64, expected: u64 },
    /// A build with another storage format wrote the data directory.
    #[error("data_dir {}: has format {found}, this build reads {expected}", dir.display())]
    OtherFormat { dir: PathBuf, found: u64, expected: u64 },
    /// Another process has the data directory open.
    #[error("data_dir {}: another process has it open; stop that one, or name another directory", .0.display())]
    Locked(PathBuf),
    /// The data directory is damaged or incomplete.
    #[error("data_dir {}: {what} is unreadable: {why}", dir.display())]
    Corrupt {
        dir: PathBuf,
        what: &'static str,
        why: String,
    },
    /// Data that was synced has disappeared from the data directory.
    #[error("data_dir {}: its write-ahead log ends at {last}, although {synced} writes were synced: the disk lost or damaged acknowledged data, so this server must not continue; replace it with a server of a new id and an empty directory (rebound operator add --replace)", dir.display())]
    Forgot { dir: PathBuf, last: u64, synced: u64 },
    /// The data directory's cluster runs at a newer version than this build knows.
    #[error("data_dir {}: {NEWER}", .0.display())]
    Newer(PathBuf),
    /// The disk or RocksDB reported an error.
    #[error("data_dir {}: {why}", dir.display())]
    Failed { dir: PathBuf, why: String },
}

/// Converts an error of RocksDB or the file system.
pub(crate) fn failed(dir: &Path, why: impl std::fmt::Display) -> StoreError {
    let why = why.to_string();
    if why.contains("lock") && (why.contains("LOCK") || why.contains("hold")) {
        StoreError::Locked(dir.to_owned())
    } else {
        StoreError::Failed {
            dir: dir.to_owned(),
            why,
        }
    }
}
