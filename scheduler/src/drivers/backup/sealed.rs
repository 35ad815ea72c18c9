//! Encrypted backups. The program [age](https://age-encryption.org) encrypts and decrypts them. So all kinds of keys
//! that age supports work, also keys on hardware tokens, and backups can be decrypted without Rebound. While a backup
//! is saved, nothing unencrypted reaches the disk.
//!
//! [`Sink`] writes a backup, and [`Decrypted`] reads an encrypted one.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// The program that encrypts and decrypts.
const AGE: &str = "age";
/// The first bytes of an encrypted backup.
pub(super) const SEALED: &[u8] = b"age-encryption.org/";

/// A new file, encrypted or not.
pub(super) enum Sink {
    /// Writes bytes to the file as they are.
    Plain(BufWriter<File>),
    /// Keeps the bytes as they are in memory.
    Memory(Vec<u8>),
    /// Sends bytes to a child process, which encrypts them and writes them to the file.
    Sealed {
        file: File,
        into: BufWriter<ChildStdin>,
        age: Child,
    },
}

impl Sink {
    /// Writes to `file`, which must be empty. Encrypts for each of the public keys in `keys`; without keys, does not
    /// encrypt.
    pub fn new(file: File, keys: &[String]) -> io::Result<Sink> {
        if keys.is_empty() {
            return Ok(Sink::Plain(BufWriter::new(file)));
        }
        let mut command = Command::new(age_program(AGE));
        for key in keys {
            command.args(["--recipient", key]);
        }
        command.stdin(Stdio::piped()).stdout(file.try_clone()?);
        let mut age = start(&mut command)?;
        let into = BufWriter::new(age.stdin.take().expect("it is piped"));
        Ok(Sink::Sealed { file, into, age })
    }

    pub fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Sink::Plain(file) => file.write_all(bytes),
            Sink::Memory(all) => all.write_all(bytes),
            Sink::Sealed { into, age, .. } => into.write_all(bytes).or_else(|error| {
                ended(age)?;
                Err(error)
            }),
        }
    }

    /// Waits until everything is on the disk.
    pub fn finish(self) -> io::Result<()> {
        match self {
            Sink::Memory(_) => Ok(()),
            Sink::Plain(mut file) => {
                file.flush()?;
                sync(file.get_ref())
            }
            Sink::Sealed {
                file,
                mut into,
                mut age,
            } => {
                // If `age` has failed, its failure explains more than the error of this flush. So check `age` before
                // returning the flush's error.
                let flushed = into.flush();
                drop(into);
                ended(&mut age)?;
                flushed?;
                sync(&file)
            }
        }
    }
}

/// Syncs a file. A pipe has nothing to sync.
fn sync(file: &File) -> io::Result<()> {
    if file.metadata()?.is_file() {
        file.sync_all()?;
    }
    Ok(())
}

/// The decrypted content of a file. Reading to its end fails if the key is wrong or the file was changed.
pub(super) struct Decrypted {
    out: ChildStdout,
    age: Child,
}

impl Decrypted {
    /// Decrypts `file` with the private key in the file `key`.
    pub fn new(file: &Path, key: &Path) -> io::Result<Decrypted> {
        let mut command = Command::new(age_program(AGE));
        command
            .arg("--decrypt")
            .arg("--identity")
            .arg(key)
            .arg("--")
            .arg(file);
        let mut age = start(command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
        let out = age.stdout.take().expect("it is piped");
        Ok(Decrypted { out, age })
    }
}

impl Read for Decrypted {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self.out.read(into)? {
            0 if !into.is_empty() => ended(&mut self.age).map(|()| 0),
            read => Ok(read),
        }
    }
}

impl Drop for Decrypted {
    fn drop(&mut self) {
        // If the reader stops early, `age` still runs: end it.
        let _ = self.age.kill();
        let _ = self.age.wait();
    }
}

fn start(command: &mut Command) -> io::Result<Child> {
    command.spawn().map_err(not_started)
}

/// One of age's programs: the one beside this program, where the archive has it, or else the system's.
pub(crate) fn age_program(name: &str) -> PathBuf {
    let beside = std::env::current_exe().map(|here| here.with_file_name(name));
    beside
        .ok()
        .filter(|path| path.is_file())
        .unwrap_or_else(|| name.into())
}

/// Explains why one of age's programs does not start.
pub(crate) fn not_started(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::NotFound => io::Error::new(
            error.kind(),
            "encrypted backups need the program `age`, which is not installed: `apt install age`",
        ),
        _ => error,
    }
}

/// Waits until `age` ends. If it failed, it has already said why: its messages go directly to the terminal, like its
/// requests for a hardware token.
fn ended(age: &mut Child) -> io::Result<()> {
    if age.wait()?.success() {
        Ok(())
    } else {
        Err(io::Error::other("the program `age` failed; it says why above"))
    }
}
