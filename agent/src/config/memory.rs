//! How much memory this process may use: the machine's, or less if a cgroup says so.
//!
//! The standard library does the same for processors, in `available_parallelism`.

use std::path::{Path, PathBuf};

/// What is assumed if the system says nothing, in MiB.
const UNKNOWN_MIB: u32 = 1024;

/// The files in which a cgroup of version 2 or 1 has a limit, in bytes.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];

/// The memory of this process, in MiB.
pub(super) fn available_mib() -> u32 {
    least_mib(|path| std::fs::read_to_string(path).unwrap_or_default())
}

/// The least of the machine's memory and all limits. `read` gives a file's text, which is empty if there is none.
fn least_mib(read: impl Fn(&Path) -> String) -> u32 {
    let [info, groups, mounts] =
        ["/proc/meminfo", "/proc/self/cgroup", "/proc/self/mountinfo"].map(|path| read(Path::new(path)));
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let total_kib = total.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    let folders = mounts
        .lines()
        .filter_map(|mount| own_folders(mount, &groups))
        .flatten();
    let files = folders.flat_map(|folder| LIMIT_FILES.map(|name| folder.join(name)));
    let limits = files.filter_map(|file| read(&file).trim().parse::<u64>().ok());
    let least = limits.chain(total_kib.map(|kib| kib.saturating_mul(1024))).min();
    least
        .and_then(|bytes| u32::try_from(bytes >> 20).ok())
        .unwrap_or(UNKNOWN_MIB)
}

/// If this line of `mountinfo` is about cgroups that limit memory: the folders of this process's cgroup and of those
/// above it.
fn own_folders(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (place, kind) = mount.split_once(" - ")?;
    let controller = match kind.split(' ').next()? {
        "cgroup2" => "",
        "cgroup" if kind.split([' ', ',']).any(|option| option == "memory") => "memory",
        _ => return None,
    };
    let own = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers
            .split(',')
            .any(|one| one == controller)
            .then_some(path)
    })?;
    let mut fields = place.split(' ').skip(3);
    let (root, point) = (fields.next()?, Path::new(fields.next()?));
    // A container often sees only its own cgroup, at the top of the mount.
    let below = Path::new(own).strip_prefix(root).unwrap_or(Path::new(""));
    Some(below.ancestors().map(|group| point.join(group)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";

    fn mib(groups: &str, mounts: &str, limits: &[(&str, &str)]) -> u32 {
        least_mib(|path| {
            let limit = || {
                limits
                    .iter()
                    .find(|(name, _)| path == Path::new("/sys/fs/cgroup").join(name))
            };
            String::from(match path.to_str().unwrap() {
                "/proc/meminfo" => "MemTotal:       16777216 kB\nMemFree: 1 kB\n",
                "/proc/self/cgroup" => groups,
                "/proc/self/mountinfo" => mounts,
                _ => limit().map_or("", |(_, limit)| limit),
            })
        })
    }

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        assert_eq!(mib("0::/\n", V2, &[("memory.max", "max\n")]), 16_384);
        assert_eq!(mib("0::/\n", V2, &[("memory.max", "805306368\n")]), 768);
        let nested = [
            ("pods/memory.max", "2147483648\n"),
            ("pods/a/memory.max", "4294967296\n"),
            ("pods/b/memory.max", "1048576\n"),
        ];
        assert_eq!(mib("0::/pods/a/agent\n", V2, &nested), 2048);
    }

    #[test]
    fn cgroups_of_version_1_count_too() {
        let groups = "5:cpu,cpuacct:/other\n4:memory:/docker/ab\n0::/\n";
        let mounts = |root| format!("40 30 0:33 {root} /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory");
        let on_host = [
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/docker/ab/memory.limit_in_bytes", "536870912\n"),
        ];
        assert_eq!(mib(groups, &mounts("/"), &on_host), 512);
        assert_eq!(mib(groups, &mounts("/"), &on_host[..1]), 16_384);
        let inside = [("memory/memory.limit_in_bytes", "536870912\n")];
        assert_eq!(mib(groups, &mounts("/docker/ab"), &inside), 512);
    }
}
