//! Today's server on a copy of the data that an earlier build wrote. `tests/old-data/README.md` describes that data.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{TIMEOUT_S, command, spawn_logged};
use crate::{Deadline, Finished, Process, free_ports, run, tree, wait_until};

/// The folders of `tests/old-data`, one for each earlier build.
pub fn folders() -> Vec<PathBuf> {
    let entries = fs::read_dir(tree::root().join("tests/old-data")).expect("the folder can be listed");
    let paths = entries.map(|entry| entry.expect("the folder can be listed").path());
    let folders: Vec<PathBuf> = paths.filter(|path| path.join("answers.json").exists()).collect();
    assert!(!folders.is_empty(), "tests/old-data has no data");
    folders
}

/// A cluster of one server, in a temporary copy of one of the [`folders`].
#[derive(Debug)]
pub struct OldCluster {
    server: Option<Process>,
    address: String,
    /// Environment variables for all programs.
    variables: Vec<(&'static str, String)>,
    dir: TempDir,
}

impl OldCluster {
    /// Unpacks the data. The server does not run yet, and will run without TLS.
    pub fn unpack(folder: &Path) -> OldCluster {
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let mut tar = Command::new("tar");
        tar.arg("-xzf")
            .arg(folder.join("data.tar.gz"))
            .current_dir(dir.path());
        let done = run(&mut tar, Deadline::seconds(TIMEOUT_S));
        assert_eq!(done.code, Some(0), "{done:?}");

        let [client, peer, http] = free_ports().map(|port| format!("127.0.0.1:{port}"));
        let addresses = format!("client = \"{client}\"\npeer = \"{peer}\"\n");
        let config = format!(
            "cluster = \"old\"\nserver = 1\ndata_dir = \"data\"\n\
             [listen]\n{addresses}http = \"{http}\"\n[[members]]\nid = 1\n{addresses}"
        );
        fs::write(dir.path().join("server.toml"), config).expect("a file can be written");
        // A login counts only for the servers that it remembers, and the port is new.
        fs::write(dir.path().join("config/rebound/login/servers"), &client).expect("a file can be written");
        OldCluster {
            server: None,
            address: client,
            variables: Vec::new(),
            dir,
        }
    }

    /// The folder with `data`, `backup`, `config` and `server.toml`. All programs run in it.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Sets an environment variable for all programs that start from now on.
    pub fn set_variable(&mut self, name: &'static str, value: &str) {
        self.variables.push((name, value.to_owned()));
    }

    /// Starts the server, and waits until it answers. Stops it first if it runs.
    #[track_caller]
    pub fn start(&mut self) {
        self.server = None;
        let log = self.dir().join("server.log");
        let mut server = spawn_logged("server", &mut self.command("server --config server.toml"), &log);
        let serves = || {
            let ended = server.ended().is_some();
            assert!(!ended, "{}", fs::read_to_string(&log).unwrap_or_default());
            self.rebound("job list").code == Some(0)
        };
        wait_until(serves, Deadline::seconds(TIMEOUT_S), "the server");
        self.server = Some(server);
    }

    /// Runs `rebound` with the words of `line` against this cluster.
    #[track_caller]
    pub fn rebound(&self, line: &str) -> Finished {
        run(&mut self.command(line), Deadline::seconds(TIMEOUT_S))
    }

    /// Like [`OldCluster::rebound`], but with `-o json`. The command must succeed.
    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        let done = self.rebound(&format!("{line} -o json"));
        assert_eq!(done.code, Some(0), "{line}: {done:?}");
        serde_json::from_str(&done.stdout).expect("JSON was asked for")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = command("rebound", self.dir());
        command.env("REBOUND_SERVERS", &self.address);
        command.envs(self.variables.clone()).args(line.split(' '));
        command
    }
}
