//! Writes files below a job's destination: a prefix in S3, or a folder of this server.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rebound_aws::AwsError;
use rebound_aws::s3::{self, Buckets};
use rebound_service::backend::SendError;
use reqwest::Url;

/// The empty file that tests a destination. Readers of Parquet skip names that begin with `_`.
const PROBE: &str = "_rebound-check";

pub(super) async fn check(buckets: &Buckets, destination: &str) -> Result<(), SendError> {
    write(buckets, destination, PROBE, Bytes::new()).await?;
    // The servers need no right to delete. Without it, the file stays.
    match s3::parse(destination) {
        Some((bucket, prefix)) => drop(buckets.delete(bucket, &format!("{prefix}{PROBE}")).await),
        None => drop(tokio::fs::remove_file(folder(destination)?.join(PROBE)).await),
    }
    Ok(())
}

pub(super) async fn write(
    buckets: &Buckets,
    destination: &str,
    path: &str,
    content: Bytes,
) -> Result<(), SendError> {
    let failed = |detail: String| SendError {
        detail,
        ..SendError::from(format!("the servers cannot write to {destination}"))
    };
    if let Some((bucket, prefix)) = s3::parse(destination) {
        let written = buckets.write(bucket, &format!("{prefix}{path}"), content).await;
        return written.map_err(|error| match error {
            AwsError::Refused(_) => failed(format!(
                "{}. Does the bucket exist? On AWS, name the prefix in the module's `write_to`",
                error.to_string().trim_end_matches('.')
            )),
            _ => failed(error.to_string()),
        });
    }
    let (folder, path) = (folder(destination)?, path.to_owned());
    let written = tokio::task::spawn_blocking(move || write_file(&folder, &path, &content)).await;
    written
        .unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|error| failed(error.to_string()))
}

fn folder(destination: &str) -> Result<PathBuf, String> {
    let path = Url::parse(destination)
        .ok()
        .and_then(|url| url.to_file_path().ok());
    path.ok_or_else(|| format!("{destination} is neither a prefix in S3 nor a folder"))
}

/// A file has its name only when it is whole and on the disk.
fn write_file(folder: &Path, path: &str, content: &[u8]) -> io::Result<()> {
    // A folder that only the client's machine has must not be made here, where nobody would look for it.
    if !folder.is_dir() {
        return Err(io::Error::other(
            "the leading server has no such folder; all servers must see it under this path",
        ));
    }
    let path = folder.join(path);
    let parent = path.parent().unwrap_or(folder);
    fs::create_dir_all(parent)?;
    let partial = parent.join(format!(".{:016x}.partial", rand::random::<u64>()));
    let written = File::create_new(&partial)
        .and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all()));
    written
        .and_then(|()| fs::rename(&partial, &path))
        .inspect_err(|_| drop(fs::remove_file(&partial)))?;
    File::open(parent)?.sync_all()
}
