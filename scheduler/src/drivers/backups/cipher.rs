//! Encryption with the program age, as for [backup files](crate::drivers::backup).

use std::ffi::OsStr;
use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncWriteExt as _;

use crate::drivers::backup::{age_program, not_started};
use crate::drivers::place_error::PlaceError;

/// Encrypts with public keys.
#[tonic::async_trait]
pub trait Cipher: Send + Sync {
    /// A new private key.
    async fn new_key(&self) -> Result<Vec<u8>, PlaceError>;
    /// The public keys of the private ones in a file with this content.
    async fn public_keys(&self, private: &[u8]) -> Result<Vec<String>, PlaceError>;
    async fn encrypt(&self, recipients: &[String], content: &[u8]) -> Result<Vec<u8>, PlaceError>;
    /// Reports damage if a single bit has changed. `key` is the file with the private key.
    async fn decrypt(&self, key: &Path, piece: &[u8]) -> Result<Vec<u8>, PlaceError>;
}

pub(super) struct Age;

#[tonic::async_trait]
impl Cipher for Age {
    async fn new_key(&self) -> Result<Vec<u8>, PlaceError> {
        run("age-keygen", &[], &[]).await
    }

    async fn public_keys(&self, private: &[u8]) -> Result<Vec<String>, PlaceError> {
        let public = run("age-keygen", &["-y".as_ref()], private).await?;
        Ok(String::from_utf8_lossy(&public)
            .lines()
            .map(str::to_owned)
            .collect())
    }

    async fn encrypt(&self, recipients: &[String], content: &[u8]) -> Result<Vec<u8>, PlaceError> {
        let mut arguments: Vec<&OsStr> = Vec::new();
        for key in recipients {
            arguments.extend([OsStr::new("--recipient"), OsStr::new(key)]);
        }
        run("age", &arguments, content).await
    }

    async fn decrypt(&self, key: &Path, piece: &[u8]) -> Result<Vec<u8>, PlaceError> {
        let arguments = ["--decrypt".as_ref(), "--identity".as_ref(), key.as_os_str()];
        run("age", &arguments, piece).await
    }
}

/// Pipes `input` through one of age's programs.
async fn run(program: &str, arguments: &[&OsStr], input: &[u8]) -> Result<Vec<u8>, PlaceError> {
    let mut command = tokio::process::Command::new(age_program(program));
    command.args(arguments).kill_on_drop(true);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| not_started(error).to_string())?;
    let mut stdin = child.stdin.take().expect("it is piped");
    let (written, output) = tokio::join!(
        async move { stdin.write_all(input).await },
        child.wait_with_output()
    );
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        let first = said.lines().next().map(str::to_owned);
        let why = first.unwrap_or_else(|| format!("{program} ended with {}", output.status));
        // A program that was killed or has crashed says nothing about the piece.
        let is_damage = output.status.code() == Some(1) && arguments.contains(&OsStr::new("--decrypt"));
        return Err(if is_damage {
            PlaceError::Damaged(why)
        } else {
            PlaceError::Local(why)
        });
    }
    written.map_err(|error| format!("{program}: {error}"))?;
    Ok(output.stdout)
}
