//! An AWS account on this machine, simulated by [moto](https://docs.getmoto.org). If moto cannot be installed, the
//! tests that need it are skipped.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use rebound_needs::Need;
use serde_json::Value;

use crate::cluster::without_ours;
use crate::tree;

/// Installs moto if necessary. Returns the path of the Python program that can run it; none if moto cannot be
/// installed.
pub fn python() -> Option<PathBuf> {
    let script = tree::root().join("deploy/setup.sh");
    let done = Command::new("bash")
        .arg(script)
        .args(["python", "--moto"])
        .output();
    let done = done.expect("there is a shell");
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    match said.lines().last().filter(|_| done.status.success()) {
        Some(path) => Some(PathBuf::from(path)),
        None => {
            let why = String::from_utf8_lossy(&done.stderr);
            Need::MOTO.skip(why.lines().last().unwrap_or("cannot be installed"));
            None
        }
    }
}

/// A simulated AWS account. It ends when it is [closed](Account::close) or dropped.
pub struct Account {
    process: Child,
    says: BufReader<ChildStdout>,
    /// Names and addresses in the account, for the cluster's configuration: `address`, `region`, `queue`, `notices`.
    pub has: Value,
}

impl Account {
    /// Starts a new account, with its files in `dir`.
    pub fn open(python: &Path, dir: &Path) -> Account {
        let log = std::fs::File::create(dir.join("moto.log")).expect("a file can be made");
        let mut command = Command::new(python);
        without_ours(&mut command);
        let mut process = command
            .arg(tree::root().join("tests/reference/moto_account.py"))
            // The agents on the account's machines access S3 with these credentials.
            .envs([("AWS_ACCESS_KEY_ID", "local"), ("AWS_SECRET_ACCESS_KEY", "local")])
            .current_dir(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .expect("Python starts");
        let mut says = BufReader::new(process.stdout.take().expect("it is piped"));
        let has = read(&mut says, dir);
        Account { process, says, has }
    }

    /// Sends a command to the account. `tests/reference/moto_account.py` describes the commands.
    pub fn send(&mut self, what: &Value) {
        let to = self.process.stdin.as_mut().expect("it is open");
        writeln!(to, "{what}").expect("it reads");
    }

    /// Sends a command to the account, and returns the account's answer.
    pub fn request(&mut self, dir: &Path, what: &Value) -> Value {
        self.send(what);
        read(&mut self.says, dir)
    }

    /// Ends the account with everything that runs in it. Returns what it contained at the end: `machines`, `results`.
    pub fn close(mut self, dir: &Path) -> Value {
        drop(self.process.stdin.take());
        let had = read(&mut self.says, dir);
        self.process.wait().expect("it ends");
        had
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn read(says: &mut BufReader<ChildStdout>, dir: &Path) -> Value {
    let mut line = String::new();
    says.read_line(&mut line).expect("a pipe can be read");
    serde_json::from_str(&line).unwrap_or_else(|error| {
        let log = std::fs::read_to_string(dir.join("moto.log")).unwrap_or_default();
        panic!("moto said {line:?} ({error})\n{log}")
    })
}
