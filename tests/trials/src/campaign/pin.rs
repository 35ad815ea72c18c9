//! Binds processes to one core: by CPU affinity, and also by a cgroup of their own if the kernel supports that.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rebound_console::exit::Failure;
use rebound_dev::local::{Host, bind_thread};

/// Where cgroups are mounted.
const ROOT: &str = "/sys/fs/cgroup";

/// One core for a group of processes. The cgroup is removed when this value is dropped.
pub struct Core {
    number: usize,
    group: Option<PathBuf>,
    how: &'static str,
}

impl Core {
    /// Selects core `number` for a group of processes. Creates a cgroup for them, named after `name`, if possible.
    pub fn take(number: usize, name: &str) -> Core {
        let name = format!("rebound-{}-{name}", std::process::id());
        let v2 = second(number, &name).map(|group| (Some(group), "cgroup v2, cpuset"));
        let v1 = |_| first(number, &name).map(|group| (Some(group), "cgroup v1, cpuset"));
        let (group, how) = v2.or_else(v1).unwrap_or((None, "sched_setaffinity"));
        Core { number, group, how }
    }

    /// How processes are bound to the core.
    pub fn how(&self) -> &'static str {
        self.how
    }

    /// The settings that start a new process on this core, and in its cgroup if there is one.
    pub fn host(&self) -> Host {
        Host {
            group: self.group.as_ref().map(|group| group.join("cgroup.procs")),
            core: Some(self.number),
            ..Host::default()
        }
    }

    /// Moves this process to the core, with all its threads.
    pub fn enter(&self) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::failed(format!("core {}: {error}", self.number));
        if let Some(group) = &self.group {
            fs::write(group.join("cgroup.procs"), std::process::id().to_string()).map_err(failed)?;
        }
        for thread in fs::read_dir("/proc/self/task").map_err(failed)?.flatten() {
            let id = thread.file_name().to_string_lossy().parse().unwrap_or(0);
            // Ignore errors: a thread that has just ended needs no core.
            let _ = bind_thread(id, self.number);
        }
        Ok(())
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        let Some(group) = &self.group else { return };
        // Move the remaining processes to the parent cgroup, because only an empty cgroup can be removed.
        let above = group.parent().unwrap_or(Path::new(ROOT)).join("cgroup.procs");
        for id in fs::read_to_string(group.join("cgroup.procs"))
            .unwrap_or_default()
            .lines()
        {
            let _ = fs::write(&above, id);
        }
        let _ = fs::remove_dir(group);
    }
}

/// Creates a group in cgroup v2 whose processes run on this core.
fn second(number: usize, name: &str) -> io::Result<PathBuf> {
    let root = Path::new(ROOT);
    let controllers = fs::read_to_string(root.join("cgroup.controllers"))?;
    if !controllers.split_whitespace().any(|one| one == "cpuset") {
        return Err(io::ErrorKind::Unsupported.into());
    }
    fs::write(root.join("cgroup.subtree_control"), "+cpuset")?;
    with_core(root.join(name), number)
}

/// Creates a group in cgroup v1 whose processes run on this core.
fn first(number: usize, name: &str) -> io::Result<PathBuf> {
    let root = Path::new(ROOT).join("cpuset");
    let memory = fs::read_to_string(root.join("cpuset.mems"))?;
    let group = root.join(name);
    fs::create_dir(&group)?;
    fs::write(group.join("cpuset.mems"), memory.trim())
        .and_then(|()| with_core(group.clone(), number))
        .inspect_err(|_| drop(fs::remove_dir(&group)))
}

fn with_core(group: PathBuf, number: usize) -> io::Result<PathBuf> {
    fs::create_dir_all(&group)?;
    fs::write(group.join("cpuset.cpus"), number.to_string()).inspect_err(|_| drop(fs::remove_dir(&group)))?;
    Ok(group)
}
